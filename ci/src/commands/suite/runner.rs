//! Runs one entry of a suite. An entry has a command, an expected verdict, and perhaps seeds, of
//! which `at_least` must have that verdict. By default all must.
//!
//! `run` executes the command seed after seed, until the `SeedTally` has decided the entry.
//! `SeedResults` keeps the details of the seeds that are worth showing, and makes one `EntryResult`
//! from them. In the end, the folders of runs that are not needed are removed.

mod entry_result;
mod tally;

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use tribunal_catalog::has_only_processes;
use tribunal_plan::folder;
use tribunal_report::files::CAMPAIGN;
use tribunal_report::pending_runs::{self, PendingRuns};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;

use self::entry_result::command_line;
pub use self::entry_result::{Ending, EntryResult, SeedsMet};
use self::tally::SeedTally;
use super::baseline::EntryFigures;
use super::bug_table::{self, DetectionRate};
use super::file::SuiteEntry;
use super::shrink::FailingRun;
use super::{KeepRuns, SuiteArgs};
use crate::commands::child::{self, ChildOutput};

/// Runs the seeds of an entry. `index` is its position among the entries that this suite runs.
/// Its runs add themselves to `pending`.
pub async fn run(
    index: usize,
    entry: &SuiteEntry,
    args: &SuiteArgs,
    pending: Option<&PendingRuns>,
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
        let output = run_retrying(&words, entry, pending, interrupt).await?;
        results.add(command, &output, interrupt.is_set());
    }

    let mut result = results.deciding_result();
    result.seconds = began.elapsed().as_secs_f64();
    results.clean_up(&mut result, args);
    Ok(result)
}

/// Sends the runs of a command to the suite's folder, unless it names its own.
fn add_out_folder(words: &mut Vec<String>, out: &Path) {
    let makes_runs = matches!(&*words[0], "run" | "crashes" | "replay" | "findings")
        || words[0] == "simulate" && words.get(1).is_some_and(|it| has_only_processes(it));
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
    /// A result that says that nothing ran. Each seed's result takes the entry's fields from it.
    template: EntryResult,
    /// The last result with the expected verdict.
    last_expected: Option<EntryResult>,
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
            tally: SeedTally::new(seeds, entry.at_least.unwrap_or(seeds)),
            template: EntryResult {
                place: index,
                ..EntryResult::not_run(entry)
            },
            last_expected: None,
            unexpected: None,
            runs: Vec::new(),
            times: Vec::new(),
            quickest: None,
        }
    }

    /// Returns whether the remaining seeds are not needed. With `every_seed`, none is skipped, to
    /// measure how often they find a bug.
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
            ..self.template.clone()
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
        self.last_expected = Some(result);
    }

    fn add_unexpected(&mut self, result: EntryResult) {
        if matches!(result.verdict, Ending::Verdict(_)) {
            self.times.push(None);
        }

        let is_settled = self
            .unexpected
            .as_ref()
            .is_some_and(|earlier| self.is_worth_keeping(earlier));
        if !is_settled {
            self.unexpected = Some(result);
        }
    }

    /// Returns whether an unexpected result stays the one to report, whatever later seeds do.
    fn is_worth_keeping(&self, result: &EntryResult) -> bool {
        if self.tally.accepts_any_verdict() {
            // Only an error fails such an entry.
            return result.verdict == Ending::Error;
        }
        // An unknown verdict says too little, and gives way to the next unexpected result.
        result.verdict != Ending::Verdict(Conclusion::Unknown)
    }

    /// Returns the result of the seed that decided the entry, with the counts of all seeds.
    fn deciding_result(&self) -> EntryResult {
        let tally = self.tally;
        // An entry that accepts any verdict can be met without an expected result.
        let mut result = match (&self.last_expected, &self.unexpected) {
            (Some(expected), _) if tally.is_met() => expected.clone(),
            (_, Some(unexpected)) => unexpected.clone(),
            (Some(expected), None) => expected.clone(),
            (None, None) => self.template.clone(),
        };
        if !tally.is_met() && !tally.is_lost() && result.verdict != Ending::NotRun {
            // The remaining seeds could still have decided the entry either way.
            result.verdict = Ending::Interrupted;
        }

        if tally.seeds > 1 || self.entry.every_seed {
            result.seeds = Some(SeedsMet {
                met: tally.expected,
                run: tally.expected + tally.unexpected,
                at_least: tally.at_least,
            });
        }
        if self.entry.every_seed {
            result.found = Some(DetectionRate::new(&self.entry.command, self.times.clone()));
        }
        result
    }

    /// With `--shrink`, stores the run to shrink in `result.failing`. Then removes the folders of
    /// the other runs, unless `--keep` asks for them.
    fn clean_up(self, result: &mut EntryResult, args: &SuiteArgs) {
        let is_kept = match args.keep {
            KeepRuns::All => true,
            KeepRuns::None => false,
            KeepRuns::Failed => !self.tally.is_met(),
        };
        if args.shrink.is_some() {
            let run = run_to_shrink(result, self.quickest.map(|(_, run)| run));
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

/// Returns the `quickest` violation if the entry expects one, and otherwise its unexpected
/// violation, if any.
fn run_to_shrink(result: &EntryResult, quickest: Option<PathBuf>) -> Option<PathBuf> {
    if result.expected == Conclusion::Invalid {
        return quickest;
    }
    if result.verdict != Ending::Verdict(Conclusion::Invalid) {
        return None;
    }
    // Shrinking needs a campaign file. The folders of `crashes`, and of a counterexample
    // that was replayed from a model, have none.
    result.run.clone().filter(|it| it.join(CAMPAIGN).exists())
}

/// Runs one command, and retries it while its verdict is unknown.
async fn run_retrying(
    words: &[String],
    entry: &SuiteEntry,
    pending: Option<&PendingRuns>,
    interrupt: &Interrupt,
) -> anyhow::Result<ChildOutput> {
    let variables = Vec::from_iter(pending.map(|list| (pending_runs::VARIABLE, list.file())));
    let mut retries = 0;
    loop {
        let mut stop = interrupt.clone();
        let limit = entry.timeout.0;
        let mut output = child::run(words, &variables, limit, stop.wait(), Stdio::piped()).await?;
        if let Some(pending) = pending.filter(|_| output.report.verdict.is_none()) {
            add_seen_violation(&mut output, pending);
        }

        let is_unknown = matches!(output.report.verdict, None | Some(Conclusion::Unknown));
        let is_error = output.report.error.is_some();
        if !is_unknown || is_error || retries >= entry.retries || interrupt.is_set() {
            return Ok(output);
        }
        retries += 1;
    }
}

/// Makes a command without a verdict invalid, if it saw a violation before its time limit or its
/// error.
fn add_seen_violation(output: &mut ChildOutput, pending: &PendingRuns) {
    let certain = pending
        .violation()
        .filter(|it| it.verdict == Conclusion::Invalid);
    let Some(row) = certain.and_then(|mut group| group.runs.pop()) else {
        return;
    };

    let ending = output.explain().unwrap_or_default();
    output.failure = Some(format!("{}\nthen: {ending}", row.why));
    output.report.verdict = Some(Conclusion::Invalid);
    output.report.run = Some(row.run);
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
}
