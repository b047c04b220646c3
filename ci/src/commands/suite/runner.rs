//! Runs one entry of a suite. An entry has a command, an expected verdict, and perhaps seeds, of
//! which `at_least` must have that verdict. By default all must.
//!
//! `run` executes the command seed after seed, until the entry is *met* (enough seeds had the
//! verdict) or *lost* (too few can still have it). With three seeds, `at_least = 2` and the
//! expected verdict invalid:
//!
//! | verdicts so far | state |
//! |---|---|
//! | invalid, invalid | met, so the third seed is skipped |
//! | valid, valid | lost, so the third seed is skipped |
//! | valid, invalid | open, so the third seed decides |
//!
//! There are two special cases. With `every_seed`, no seed is skipped, to measure how often they
//! find a bug. With `at_least = 0`, any verdict will do, but every seed must have one.
//!
//! `SeedTally` makes that decision. `SeedResults` also keeps the details of the seeds that are
//! worth showing, and makes one `EntryResult` from them.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use serde::{Deserialize, Serialize, Serializer};
use tribunal_plan::folder;
use tribunal_report::files::CAMPAIGN;
use tribunal_report::junit::TestCase;
use tribunal_report::saved::SavedReport;
use tribunal_report::scenarios::{self, ScenarioReport};
use tribunal_report::summary::{FailureGroup, ResultRow};
use tribunal_terminal::exit::{Conclusion, first_lines};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{joined, shell_word};
use tribunal_terminal::program;
use tribunal_terminal::units::unix_ms;

use super::baseline::EntryFigures;
use super::bug_table::{self, DetectionRate};
use super::file::SuiteEntry;
use super::show::{details, outcome};
use super::shrink::{FailingRun, ShrinkOutcome};
use super::{KeepRuns, SuiteArgs};
use crate::commands::child::{self, ChildOutput};

/// The way in which one command of a suite ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ending {
    Verdict(Conclusion),
    /// The command ended with an error that a retry would not change.
    Error,
    Interrupted,
    #[default]
    NotRun,
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Ending::Verdict(verdict) => verdict.word(),
            Ending::Error => "error",
            Ending::Interrupted => "interrupted",
            Ending::NotRun => "not run",
        })
    }
}

impl Serialize for Ending {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Ending {
    /// Classifies a command's report. After an interrupt, only a violation counts as a verdict.
    fn of(report: &SavedReport, is_interrupted: bool) -> Ending {
        match report.verdict {
            Some(Conclusion::Invalid) => Ending::Verdict(Conclusion::Invalid),
            None if report.error.is_some() => Ending::Error,
            _ if is_interrupted => Ending::Interrupted,
            verdict => Ending::Verdict(verdict.unwrap_or(Conclusion::Unknown)),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct EntryResult {
    pub name: String,
    pub expected: Conclusion,
    /// The ending of the seed that decided the entry.
    pub verdict: Ending,
    pub seconds: f64,
    /// The folder of the deciding run, if it was kept.
    pub run: Option<PathBuf>,
    pub command: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The number of seeds that had the expected verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seeds: Option<SeedsMet>,
    /// The share of seeds that found the bug and how fast, with `every_seed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<DetectionRate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<ShrinkOutcome>,
    /// The differences from the baseline that fail the entry. The baseline is a file with earlier
    /// results, which `--compare` names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<String>,
    /// The differences from the baseline that do not fail the entry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The scenarios of the deciding run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scenarios: Vec<ScenarioReport>,
    /// The way in which the entry failed, in words that other entries may share.
    #[serde(skip)]
    pub failure_kind: Option<String>,
    /// The measurements that a baseline records, such as the number of states.
    #[serde(skip)]
    pub figures: EntryFigures,
    /// The fastest failing run, if it is to be shrunk.
    #[serde(skip)]
    pub failing: Option<FailingRun>,
    /// The entry's position among those that this suite or shard runs.
    #[serde(skip)]
    pub place: usize,
    #[serde(skip)]
    pub began_unix_ms: u64,
    /// The words of the entry's command as the file has them. `command` is the line that repeats
    /// the deciding seed.
    #[serde(skip)]
    pub words: Vec<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SeedsMet {
    pub met: usize,
    /// The number of seeds with a verdict. The others were not needed.
    pub run: usize,
    pub at_least: usize,
}

/// Counts the outcomes of an entry's seeds.
#[derive(Clone, Copy, Debug, Default)]
struct SeedTally {
    seeds: usize,
    /// The entry's `at_least`: the number of seeds that must have the expected verdict.
    required: usize,
    /// The number of seeds with the expected verdict.
    met: usize,
    /// The number of seeds with another verdict.
    missed: usize,
    /// The number of seeds that ended with an error that a retry would not change.
    errors: usize,
}

impl SeedTally {
    fn add(&mut self, ending: Ending, expected: Conclusion) {
        match ending {
            Ending::Verdict(verdict) if verdict == expected => self.met += 1,
            Ending::Verdict(_) => self.missed += 1,
            Ending::Error => self.errors += 1,
            Ending::Interrupted | Ending::NotRun => {}
        }
    }

    /// Returns whether enough seeds had the expected verdict. If any verdict will do (`required` is
    /// 0), every seed must have one.
    fn is_met(self) -> bool {
        match self.required {
            0 => self.met + self.missed == self.seeds,
            required => self.met >= required,
        }
    }

    /// Returns whether the entry fails whatever the remaining seeds do.
    fn is_lost(self) -> bool {
        match self.required {
            0 => self.errors > 0,
            required => self.missed + self.errors > self.seeds - required,
        }
    }
}

impl EntryResult {
    pub fn not_run(entry: &SuiteEntry) -> EntryResult {
        EntryResult {
            name: entry.name.clone(),
            expected: entry.expected,
            verdict: Ending::NotRun,
            command: command_line(&entry.command),
            began_unix_ms: unix_ms(),
            words: entry.command.clone(),
            ..EntryResult::default()
        }
    }

    /// Returns whether any verdict is acceptable (`at_least = 0`).
    pub fn expects_nothing(&self) -> bool {
        self.seeds.is_some_and(|seeds| seeds.at_least == 0)
    }

    /// Returns valid if the verdict was as expected, invalid if not, and unknown if there was none.
    pub fn conclusion(&self) -> Conclusion {
        match self.verdict {
            _ if !self.changed.is_empty() => Conclusion::Invalid,
            Ending::Interrupted | Ending::NotRun => Conclusion::Unknown,
            Ending::Error => Conclusion::Invalid,
            Ending::Verdict(_) if self.expects_nothing() => Conclusion::Valid,
            Ending::Verdict(verdict) if verdict == self.expected => Conclusion::Valid,
            Ending::Verdict(Conclusion::Unknown) => Conclusion::Unknown,
            Ending::Verdict(_) => Conclusion::Invalid,
        }
    }

    pub fn test_case(&self) -> TestCase {
        let mut output = Vec::from_iter(self.shrunk.as_ref().map(ShrinkOutcome::full_text));
        if !self.scenarios.is_empty() {
            output.push(format!(
                "reached: {}",
                scenarios::summarize(&self.scenarios)
            ));
        }
        output.extend(scenarios::describe_unreached(&self.scenarios));

        TestCase {
            verdict: (self.verdict != Ending::NotRun).then(|| self.conclusion()),
            message: outcome(self),
            details: details(self).join("\n"),
            output: output.join("\n"),
            ..TestCase::valid(self.name.clone(), self.seconds)
        }
    }

    /// Returns the result in the form in which [`crate::commands::merge`] joins those of several
    /// shards: as a group of failures with a single row.
    pub fn to_group(&self) -> FailureGroup {
        let reason = first_lines(self.reason.as_deref().unwrap_or_default(), 1);
        let kind = self.failure_kind.clone().unwrap_or_else(|| outcome(self));
        let faults = bug_table::flag_value(&self.words, "--faults");
        let row = ResultRow {
            name: self.name.clone(),
            why: format!("{}. {reason}", outcome(self)),
            struck: faults.unwrap_or_default().to_owned(),
            seconds: self.seconds,
            began_unix_ms: self.began_unix_ms,
            run: self.run.clone().unwrap_or_default(),
            replay: self.command.clone(),
            ..ResultRow::default()
        };
        FailureGroup {
            system: bug_table::system_name(&self.words),
            kind,
            verdict: self.conclusion(),
            runs: vec![row],
        }
    }
}

fn command_line(words: &[String]) -> String {
    let words = joined(words.iter().map(shell_word), " ");
    format!("{} {words}", program::name())
}

/// Runs the seeds of an entry. `index` is its position among the entries that this suite runs.
pub async fn run(
    index: usize,
    entry: &SuiteEntry,
    args: &SuiteArgs,
    interrupt: &Interrupt,
) -> anyhow::Result<EntryResult> {
    let began = Instant::now();
    // An entry without seeds runs once, without `--seed`.
    let seeds: Vec<Option<u64>> = match &entry.seeds {
        Some(seeds) => seeds.0.iter().copied().map(Some).collect(),
        None => vec![None],
    };
    let mut results = SeedResults::new(index, entry, seeds.len());

    for seed in seeds {
        if interrupt.is_set() || results.is_decided() {
            break;
        }
        let mut words = entry.command.clone();
        if let Some(seed) = seed {
            child::add_flags(&mut words, ["--seed".to_owned(), seed.to_string()]);
        }
        // The command that the user is shown lacks the suite's `--out`.
        let command = command_line(&words);

        add_out_folder(&mut words, &args.out);
        let output = run_retrying(&words, entry, interrupt).await?;
        results.add(command, &output, interrupt.is_set());
    }

    let mut result = results.deciding_result();
    result.seconds = began.elapsed().as_secs_f64();
    results.keep_needed_runs(&mut result, args);
    Ok(result)
}

/// Sends the runs of a command to the suite's folder, unless it names its own.
fn add_out_folder(words: &mut Vec<String>, out: &Path) {
    let makes_runs = matches!(&*words[0], "run" | "crashes" | "replay" | "findings");
    if makes_runs && !child::has_flag(words, "--out", "-o") {
        child::add_flags(
            words,
            ["--out".to_owned(), out.to_string_lossy().into_owned()],
        );
    }
}

/// The results of the seeds of one entry so far.
struct SeedResults<'a> {
    entry: &'a SuiteEntry,
    tally: SeedTally,
    /// The last result with the expected verdict, or one that says that nothing ran.
    last_expected: EntryResult,
    /// The most informative unexpected result.
    unexpected: Option<EntryResult>,
    /// The folders of all runs.
    runs: Vec<PathBuf>,
    /// For each seed with a verdict, the seconds until the expected verdict, or `None` if it had
    /// another.
    times: Vec<Option<f64>>,
    /// The run that had the expected verdict soonest, with its seconds.
    quickest: Option<(f64, PathBuf)>,
}

impl<'a> SeedResults<'a> {
    fn new(index: usize, entry: &'a SuiteEntry, seeds: usize) -> Self {
        SeedResults {
            entry,
            tally: SeedTally {
                seeds,
                required: entry.at_least.unwrap_or(seeds),
                ..SeedTally::default()
            },
            last_expected: EntryResult {
                place: index,
                ..EntryResult::not_run(entry)
            },
            unexpected: None,
            runs: Vec::new(),
            times: Vec::new(),
            quickest: None,
        }
    }

    /// Returns whether the remaining seeds are not needed.
    fn is_decided(&self) -> bool {
        !self.entry.every_seed && (self.tally.is_met() || self.tally.is_lost())
    }

    fn add(&mut self, command: String, output: &ChildOutput, is_interrupted: bool) {
        let report = &output.report;
        let ending = Ending::of(report, is_interrupted);
        let result = EntryResult {
            verdict: ending,
            run: report.run.clone(),
            command,
            reason: output.explain(),
            scenarios: output.report.scenarios.clone(),
            failure_kind: report.failure_kind(),
            figures: EntryFigures::new(report, self.entry.expected),
            ..self.last_expected.clone()
        };
        self.tally.add(ending, self.entry.expected);
        self.runs.extend(report.run.clone());

        if ending == Ending::Verdict(self.entry.expected) {
            self.add_expected(result, bug_table::seconds_to_fail(report));
        } else {
            self.add_unexpected(result);
        }
    }

    fn add_expected(&mut self, result: EntryResult, seconds: Option<f64>) {
        self.times.push(seconds);
        if let (Some(seconds), Some(run)) = (seconds, &result.run)
            && self
                .quickest
                .as_ref()
                .is_none_or(|(fewest, _)| seconds < *fewest)
        {
            self.quickest = Some((seconds, run.clone()));
        }
        self.last_expected = result;
    }

    fn add_unexpected(&mut self, result: EntryResult) {
        if matches!(result.verdict, Ending::Verdict(_)) {
            self.times.push(None);
        }

        // Keep the first unexpected result, unless it was only unknown.
        let is_outranked = |earlier: &EntryResult| match self.tally.required {
            // If any verdict is fine, only an error is worth reporting.
            0 => earlier.verdict != Ending::Error,
            _ => earlier.verdict == Ending::Verdict(Conclusion::Unknown),
        };
        if self.unexpected.as_ref().is_none_or(is_outranked) {
            self.unexpected = Some(result);
        }
    }

    /// Returns the result of the seed that decided the entry, with the counts of all seeds.
    fn deciding_result(&self) -> EntryResult {
        let tally = self.tally;
        // With `at_least = 0`, the tally can be met although no seed had the expected verdict.
        // There is then no expected result to show.
        let mut result = match &self.unexpected {
            Some(unexpected) if !tally.is_met() || tally.met == 0 => unexpected.clone(),
            _ => self.last_expected.clone(),
        };
        if !tally.is_met() && !tally.is_lost() && result.verdict != Ending::NotRun {
            // The remaining seeds could still have decided the entry either way.
            result.verdict = Ending::Interrupted;
        }

        if tally.seeds > 1 || self.entry.every_seed {
            result.seeds = Some(SeedsMet {
                met: tally.met,
                run: tally.met + tally.missed,
                at_least: tally.required,
            });
        }
        if self.entry.every_seed {
            result.found = Some(DetectionRate::new(&self.entry.command, self.times.clone()));
        }
        result
    }

    /// With `--shrink`, chooses the run to shrink, and stores it in `result.failing`. That is the
    /// quickest violation if one was expected, and otherwise the unexpected violation. Then removes
    /// the folders of the other runs, unless `--keep` asks for them.
    fn keep_needed_runs(self, result: &mut EntryResult, args: &SuiteArgs) {
        let is_kept = match args.keep {
            KeepRuns::All => true,
            KeepRuns::None => false,
            KeepRuns::Failed => !self.tally.is_met(),
        };
        if args.shrink.is_some() && self.entry.expected == Conclusion::Invalid {
            result.failing = self.quickest.map(|(_, run)| FailingRun { run, is_kept });
        } else if args.shrink.is_some() && result.verdict == Ending::Verdict(Conclusion::Invalid) {
            // Shrinking needs a campaign file. The folders of `crashes`, and of a counterexample
            // that was replayed from a model, have none.
            let run = result.run.clone().filter(|it| it.join(CAMPAIGN).exists());
            result.failing = run.map(|run| FailingRun { run, is_kept });
        }
        if is_kept {
            return;
        }

        let to_shrink = result.failing.as_ref().map(|failing| &failing.run);
        for run in self.runs.iter().filter(|run| Some(*run) != to_shrink) {
            folder::remove(&args.out, run);
        }
        result.run = None;
    }
}

/// Runs one command, and retries it while its verdict is unknown.
async fn run_retrying(
    words: &[String],
    entry: &SuiteEntry,
    interrupt: &Interrupt,
) -> anyhow::Result<ChildOutput> {
    let mut retries = 0;
    loop {
        let mut stop = interrupt.clone();
        let output = child::run(words, entry.timeout.0, stop.wait(), Stdio::piped()).await?;
        let is_unknown = matches!(output.report.verdict, None | Some(Conclusion::Unknown));
        let is_error = output.report.error.is_some();
        if !is_unknown || is_error || retries >= entry.retries || interrupt.is_set() {
            return Ok(output);
        }
        retries += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_keeps_its_own_folder_in_every_spelling() {
        let with_folder = |command: &str| {
            let mut words: Vec<String> = command.split(' ').map(str::to_owned).collect();
            add_out_folder(&mut words, Path::new("suite"));
            words.join(" ")
        };

        for flag in ["--out mine", "--out=mine", "-o mine", "-omine"] {
            let command = format!("run raft {flag}");
            assert_eq!(with_folder(&command), command);
        }
        assert_eq!(
            with_folder("run . -- pytest -o log"),
            "run . --out suite -- pytest -o log"
        );
    }

    #[test]
    fn every_seed_needs_a_verdict_even_if_none_must_meet_the_expectation() {
        let [valid, unknown, invalid] =
            [Conclusion::Valid, Conclusion::Unknown, Conclusion::Invalid].map(Ending::Verdict);
        for (required, verdicts, is_met, is_lost) in [
            (0, &[valid, unknown, invalid][..], true, false),
            (0, &[valid, invalid, Ending::Error], false, true),
            (0, &[valid, invalid, Ending::Interrupted], false, false),
            (0, &[], false, false),
            (2, &[invalid, invalid, Ending::Error], true, false),
            (2, &[invalid, Ending::Interrupted], false, false),
            (2, &[invalid, Ending::Error, valid], false, true),
        ] {
            let mut tally = SeedTally {
                seeds: 3,
                required,
                met: 0,
                missed: 0,
                errors: 0,
            };
            let expected = Conclusion::Invalid;
            verdicts.iter().for_each(|it| tally.add(*it, expected));
            let seen = (tally.is_met(), tally.is_lost());
            assert_eq!(seen, (is_met, is_lost), "{required} {verdicts:?}");
        }
    }
}
