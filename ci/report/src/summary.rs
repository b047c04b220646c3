//! The summary of many results. Failures come first, in groups of the same kind, with the commands
//! that repeat them.
//!
//! `soak` and `run --seed-count` write it for their runs. `merge` writes it for everything that
//! several hosts found, so a "run" here can also be an entry of a suite or a search of a check.
//!
//! The parts of a summary, with the functions that write them:
//!
//! ```text
//! 5 runs in 4 m: 2 invalid, 0 unknown, 3 valid            `heading`
//!
//! invalid: raft: linearizability: A stale read, 2 runs    `list_runs`: each `FailureGroup`,
//!     A stale read: key 1 held 23 before …
//!     seed 7: tribunal replay …
//!     seed 9: tribunal replay …
//!
//! seed  ok  fail  info  faults  seconds  run              and a table of the valid runs
//! …
//!
//! total:   …                                              `remarks`
//! ```
//!
//! Results come in through `add_run`, `add_group` and `merge`. `show` gives the text for the
//! terminal, with long lists cut, and `full_text` the text for the file.
//!
//! The summary of a soak also says what it covered. A *choice* is one value of one option that the
//! soak varies from run to run, such as the workload `set` or the fault `kill`.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tabled::builder::Builder;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, joined, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, Time, plural};

use super::assertions::AssertionTotal;
use super::counts::OpCounts;
use super::coverage::Coverage;
use super::files::{CAMPAIGN, VERDICT};
use super::hosts::Hosts;
use super::moment_summary::MomentSummary;
use super::run::{Check, RunNote, RunReport, ThinKind};
use super::totals::Totals;

/// The most valid runs that the terminal lists. If there are more, it only counts them.
const VALID_SHOWN: usize = 20;

/// The number of runs that the terminal shows of each `FailureGroup`.
const GROUP_SHOWN: usize = 5;

/// The number of the rarest trigger points that the terminal shows.
const MOMENTS_SHOWN: usize = 8;

#[derive(Default, Serialize, Deserialize)]
pub struct Summary {
    pub verdicts: VerdictCounts,
    /// The requested kinds of fault that have not taken effect yet. The caller fills in all of
    /// them, and `add_run` removes those of each run.
    #[serde(skip)]
    pub missed: BTreeSet<String>,
    /// The invalid and unknown runs, in a group for each kind of failure. The invalid groups come
    /// first, and among them the largest.
    pub kinds: Vec<FailureGroup>,
    #[serde(default, skip_serializing_if = "Totals::is_empty")]
    pub totals: Totals,
    /// The programs that the runs tested, with their versions.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub programs: BTreeSet<String>,
    /// The notes on what the runs tested little or not at all. They outlast the folders of valid
    /// runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<NoteGroup>,
    /// The number of runs with each choice. A kind of fault counts only if it took effect.
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub covered: Coverage,
    /// For each system, the trigger points (*moments*) that its soaks know. `merge` reads them from
    /// their own files.
    #[serde(skip_deserializing, skip_serializing_if = "Vec::is_empty")]
    pub moments: Vec<MomentSummary>,
    /// The runs that the time limit `--for` has cut short, one for each soak at most. They have no
    /// verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut_runs: Vec<CutRun>,
    /// The choices that a soak had no time for. Other shards may have covered them.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub untried: Option<UntriedChoices>,
    /// The assertions in the user's programs that must come true at least once, each with the
    /// number of runs in which it did.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<AssertionTotal>,
    /// True if an assertion that no run has met makes the verdict unknown.
    #[serde(skip)]
    pub needs_assertions: bool,
    /// Valid runs whose folders still exist.
    #[serde(skip)]
    pub valid: Vec<ResultRow>,
    #[serde(skip)]
    pub time: Duration,
    /// The number of runs that were requested, as with `--seed-count`. `None` for a soak.
    #[serde(skip)]
    pub planned: Option<u32>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct VerdictCounts {
    pub invalid: u32,
    pub unknown: u32,
    pub valid: u32,
}

/// A run that was under way when the time of its soak was up.
#[derive(Serialize, Deserialize)]
pub struct CutRun {
    pub seed: u64,
    /// The time that the run had, and an estimate of the time that it needed.
    pub seconds: f64,
    pub seconds_needed: f64,
}

/// The choices that no run of a soak had.
#[derive(Serialize)]
pub struct UntriedChoices {
    /// Their number.
    pub choices: u64,
    /// The least time for a soak that covers all choices, at the pace of this one.
    pub seconds_needed: f64,
}

/// The notes of one kind from several runs, which say that a run tested too little.
#[derive(Serialize, Deserialize)]
pub struct NoteGroup {
    /// The subject of the notes, such as a low rate of operations.
    pub kind: ThinKind,
    /// The note of the first run, and its seed.
    pub note: String,
    pub seed: u64,
    /// The number of such notes in all runs.
    pub count: u64,
}

/// Runs of one system that failed in the same way. `Summary::add_group` also takes valid runs in
/// this form.
#[derive(Serialize, Deserialize)]
pub struct FailureGroup {
    /// The system's name, including that of a seeded bug.
    pub system: String,
    /// The way in which the runs failed, such as `linearizability: A stale read`.
    pub kind: String,
    pub verdict: Conclusion,
    pub runs: Vec<ResultRow>,
}

/// The result of one run, one entry of a suite, or one search.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ResultRow {
    /// The name of a suite's entry or of a search. Runs have a seed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The violation, or the reason why the verdict is unknown.
    pub why: String,
    #[serde(skip_serializing_if = "Hosts::is_empty")]
    pub hosts: Hosts,
    pub operations: OpCounts,
    /// The number of faults that had an effect, as in `3 of 5`.
    pub faults: String,
    /// The kinds of those faults, as in `kill, pause`.
    pub struck: String,
    pub seconds: f64,
    pub began_unix_ms: u64,
    /// The run's folder.
    pub run: PathBuf,
    /// The command that repeats it.
    pub replay: String,
}

impl Summary {
    /// Counts a run. `time` is the time of all runs so far. Returns the number of runs that have
    /// failed in the same way, or `None` for a valid run.
    pub fn add_run(&mut self, report: &RunReport, time: Duration) -> Option<usize> {
        self.time = time;
        self.totals.add(Totals::of_run(report));
        for fault in report.faults.iter().filter(|fault| fault.effective) {
            self.missed.remove(fault.fault.name());
        }

        for total in report.assertions.iter().filter_map(AssertionTotal::of_run) {
            total.add_to(&mut self.assertions);
        }

        self.programs.insert(report.program.to_string());
        for note in &report.notes {
            if let RunNote::Thin(note) = note {
                self.add_note(NoteGroup {
                    kind: note.kind.clone(),
                    note: note.text.to_string(),
                    seed: report.seed,
                    count: 1,
                });
            }
        }

        let bug = report.bug.as_deref();
        self.add_group(FailureGroup {
            system: system_label(&report.system, bug),
            kind: failure_kind(report),
            verdict: report.verdict,
            runs: vec![ResultRow::new(report)],
        })
    }

    pub fn add_cut_run(&mut self, run: CutRun, time: Duration) {
        self.time = time;
        self.cut_runs.push(run);
    }

    /// Fills in `untried`: counts the choices that no run had, and estimates the `--for` that would
    /// cover all of them.
    ///
    /// A run has one value of most options. So if 2 workloads and 1 size are untried, at least 2
    /// more runs are needed. But only a run with random options makes choices, and a soak also has
    /// runs that target trigger points. So the estimate counts only the random runs.
    pub fn estimate_untried(&mut self, random_runs_begun: u32) {
        // The option of each untried choice, such as [workload, workload, sizes].
        let untried = self.covered.untried();
        let by_option = untried.chunk_by(|one, other| one == other);
        let missing_runs = by_option.map(<[_]>::len).max().unwrap_or(0);
        // A run that was begun may have ended without a verdict.
        let random_runs = self.verdicts.total().min(random_runs_begun);
        if missing_runs == 0 || random_runs == 0 {
            return;
        }

        // A longer soak would make more targeted runs too. So include their time in the time per
        // random run.
        let unfinished_seconds: f64 = self.cut_runs.iter().map(|run| run.seconds).sum();
        let per_run = (self.time.as_secs_f64() - unfinished_seconds) / f64::from(random_runs);
        self.untried = Some(UntriedChoices {
            choices: untried.len() as u64,
            seconds_needed: per_run * (f64::from(random_runs) + missing_runs as f64),
        });
    }

    /// Returns the `--for` that a soak needs, if it was too short for a single run.
    pub fn time_for_first_run(&self) -> Option<Time> {
        if self.verdicts.total() > 0 {
            return None;
        }
        let needed = self.cut_runs.iter().map(|run| run.seconds_needed);
        needed.reduce(f64::max).map(to_time_limit)
    }

    fn why_no_run(&self) -> String {
        match self.time_for_first_run() {
            Some(needed) => format!("no run finished in time; try --for {needed}"),
            None => "no run finished".to_owned(),
        }
    }

    fn add_note(&mut self, new: NoteGroup) {
        let mut known = self.notes.iter_mut();
        match known.find(|known| known.kind == new.kind) {
            Some(known) => known.count += new.count,
            None => self.notes.push(new),
        }
    }

    /// Returns the assertions that no run has met.
    pub fn unmet_assertions(&self) -> impl Iterator<Item = &AssertionTotal> {
        self.assertions.iter().filter(|it| it.runs == 0)
    }

    /// Returns the lines about all runs: their totals, what they covered, their notes, assertions
    /// and programs.
    pub fn remarks(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.totals.is_empty() {
            lines.push(format!("total:   {}", self.totals));
        }
        lines.extend(self.covered.lines());
        if let Some(untried) = &self.untried {
            let choices = plural(untried.choices, "choice");
            let needed = to_time_limit(untried.seconds_needed);
            lines.push(format!(
                "untried: {choices}; covering all needs at least --for {needed}"
            ));
        }
        lines.extend(self.moments.iter().flat_map(MomentSummary::lines));
        for run in &self.cut_runs {
            let (seed, spent) = (run.seed, HumanTime(to_duration(run.seconds)));
            let needed = to_time_limit(run.seconds_needed);
            lines.push(format!(
                "cut:     seed {seed} does not count: --for ended it after {spent}, and it needs up to {needed}"
            ));
        }
        for NoteGroup {
            note, seed, count, ..
        } in &self.notes
        {
            let when = match count {
                1 => format!("seed {seed}"),
                _ => format!("{count} times, first with seed {seed}"),
            };
            lines.push(format!("note:    {when}: {note}"));
        }
        for total in self.assertions.iter().filter(|it| it.runs > 0) {
            lines.push(format!(
                "met:     {total}, in {}",
                plural(total.runs, "run")
            ));
        }
        for total in self.unmet_assertions() {
            lines.push(format!("not met: {total}"));
        }
        for program in &self.programs {
            lines.push(format!("program: {program}"));
        }
        lines
    }

    /// Adds runs with the same result. Returns the number of runs that have failed in this way so
    /// far, or `None` for valid runs.
    pub fn add_group(&mut self, new: FailureGroup) -> Option<usize> {
        *self.verdicts.count_mut(new.verdict) += new.runs.len() as u32;
        if new.verdict == Conclusion::Valid {
            self.valid.extend(new.runs);
            return None;
        }

        let identity = |it: &FailureGroup| (it.verdict, it.system.clone(), it.kind.clone());
        let mut count = new.runs.len();
        match self
            .kinds
            .iter_mut()
            .find(|it| identity(it) == identity(&new))
        {
            Some(known) => {
                count += known.runs.len();
                known.runs.extend(new.runs);
            }
            None => self.kinds.push(new),
        }

        // `Invalid` is the greatest verdict.
        let worst_first = |it: &FailureGroup| std::cmp::Reverse((it.verdict, it.runs.len()));
        self.kinds.sort_by_key(worst_first);
        Some(count)
    }

    /// Adds the runs of another summary. The caller combines `time`, `missed` and `moments`.
    pub fn merge(&mut self, other: Summary) {
        // `add_group` counts the failed runs below. Valid runs need their count, since `other` may
        // not have a row for each.
        self.verdicts.valid += other.verdicts.valid;
        self.valid.extend(other.valid);
        self.totals.add(other.totals);
        self.programs.extend(other.programs);
        self.covered.merge(other.covered);
        self.cut_runs.extend(other.cut_runs);
        for total in other.assertions {
            total.add_to(&mut self.assertions);
        }
        for note in other.notes {
            self.add_note(note);
        }
        for group in other.kinds {
            self.add_group(group);
        }
    }

    /// Resumes a soak that was stopped and started again. Call this before adding any run. The
    /// caller must fill in `earlier.time` and `earlier.missed`, which are saved outside the
    /// summary.
    pub fn go_on_from(&mut self, mut earlier: Summary) {
        self.time = earlier.time;
        // The earlier runs have already removed from `missed` the faults that took effect. Without
        // earlier runs, keep the list with which this start began.
        if earlier.verdicts.total() > 0 {
            self.missed = std::mem::take(&mut earlier.missed);
        }
        self.merge(earlier);
    }

    pub fn rows(&self) -> impl Iterator<Item = &ResultRow> {
        let failed = self.kinds.iter().flat_map(|group| &group.runs);
        failed.chain(&self.valid)
    }

    /// Returns the verdict on all runs, with the reasons if it is unknown. It is invalid if any run
    /// is. Otherwise it is unknown if any run is, if no run finished, or if a required fault or
    /// assertion never happened.
    pub fn verdict(&self) -> (Conclusion, Option<String>) {
        let worst = self.kinds.first().map(|group| group.verdict);
        let rows = self.kinds.iter().flat_map(|group| &group.runs);
        let reasons = rows.map(|row| format!("{}: {}", row.title(), row.why));
        let no_run = (self.verdicts.total() == 0).then(|| self.why_no_run());
        let tested_too_little = no_run.or_else(|| self.what_never_happened());
        let reasons: Vec<String> = reasons.take(GROUP_SHOWN).chain(tested_too_little).collect();
        match worst {
            Some(Conclusion::Invalid) => (Conclusion::Invalid, None),
            _ if reasons.is_empty() => (Conclusion::Valid, None),
            _ => (Conclusion::Unknown, Some(reasons.join("; "))),
        }
    }

    /// Names the kinds of fault and the assertions that at least one run should have had.
    fn what_never_happened(&self) -> Option<String> {
        let mut clauses = Vec::new();
        if !self.missed.is_empty() {
            let kinds = joined(&self.missed, " and no ");
            clauses.push(format!("no {kinds} took effect in any run"));
        }

        let mut unmet = self.unmet_assertions().filter(|_| self.needs_assertions);
        if let Some(first) = unmet.next() {
            clauses.push(match unmet.count() as u64 {
                0 => format!("no run met the {first}"),
                more => format!(
                    "no run met the {first}, nor {}",
                    plural(more, "other assertion")
                ),
            });
        }
        (!clauses.is_empty()).then(|| clauses.join("; "))
    }

    /// Returns the first line, with the numbers of runs by verdict.
    pub fn heading(&self) -> String {
        let runs = self.verdicts.total();
        let of_planned = match self.planned.filter(|planned| *planned != runs) {
            None => String::new(),
            Some(planned) => format!(" of {planned}"),
        };
        let noun = match self.planned.unwrap_or(runs) {
            1 => "run",
            _ => "runs",
        };
        let (time, verdicts) = (HumanTime(self.time), self.verdicts);
        let shortfall = match self.time_for_first_run() {
            Some(_) => Some(self.why_no_run()),
            None => self.what_never_happened(),
        };
        let shortfall = shortfall.map_or_else(String::new, |shortfall| format!("; {shortfall}"));
        format!("{runs}{of_planned} {noun} in {time}: {verdicts}{shortfall}")
    }

    pub fn show(&self) -> String {
        self.render(GROUP_SHOWN, VALID_SHOWN, MOMENTS_SHOWN)
    }

    pub fn full_text(&self) -> String {
        self.render(usize::MAX, usize::MAX, usize::MAX) + "\n"
    }

    /// Returns the whole summary, with limits on the runs of each group, the valid runs, and the
    /// trigger points.
    fn render(&self, group_max: usize, valid_max: usize, moments_max: usize) -> String {
        let mut text = format!(
            "{}\n\n{}",
            self.heading(),
            self.list_runs(group_max, valid_max)
        );
        for moments in &self.moments {
            text = format!("{}\n\n{}", text.trim_end(), moments.table(moments_max));
        }
        let text = format!("{}\n\n{}", text.trim_end(), self.remarks().join("\n"));
        text.trim_end().to_owned()
    }

    /// Returns a line with the command that shrinks the worst failure, if that failure is a run.
    pub fn shrink_hint(&self) -> String {
        let worst = self.kinds.first();
        let worst = worst.filter(|group| group.verdict == Conclusion::Invalid);
        let run = worst.map(|group| &group.runs[0].run);
        // `shrink` needs the campaign file that a run leaves in its folder, and the verdict that a
        // killed run lacks.
        let run = run.filter(|run| run.join(CAMPAIGN).exists() && run.join(VERDICT).exists());
        run.map_or_else(String::new, |run| {
            format!("\nsmaller: {} shrink {}", program::name(), shell_path(run))
        })
    }

    /// Lists only the failed runs.
    pub fn failures(&self) -> String {
        self.list_failures(GROUP_SHOWN).trim_end().to_owned()
    }

    /// Lists the failures, and then the valid runs. If there are more valid runs than `valid_max`,
    /// they are only counted.
    fn list_runs(&self, group_max: usize, valid_max: usize) -> String {
        let mut text = self.list_failures(group_max);
        if self.valid.len() > valid_max {
            let _ = write!(text, "the {} others are valid", self.valid.len());
        } else if !self.valid.is_empty() {
            text += &self.valid_table();
        }
        text.trim_end().to_owned()
    }

    /// Lists up to `group_max` runs of each kind of failure, with a blank line after each group.
    fn list_failures(&self, group_max: usize) -> String {
        let mut text = String::new();
        for group in &self.kinds {
            let FailureGroup {
                system,
                kind,
                verdict,
                runs,
            } = group;
            let count = match runs.len() {
                1 => String::new(),
                count => format!(", {count} runs"),
            };
            let why = runs[0].why_with_hosts();
            let _ = writeln!(text, "{verdict}: {system}: {kind}{count}\n    {why}");
            for row in runs.iter().take(group_max) {
                let _ = writeln!(text, "    {}: {}", row.title(), row.replay);
            }
            if runs.len() > group_max {
                let _ = writeln!(text, "    and {} more", runs.len() - group_max);
            }
            text.push('\n');
        }
        text
    }

    fn valid_table(&self) -> String {
        let mut table = Builder::default();
        table.push_record(["seed", "ok", "fail", "info", "faults", "seconds", "run"]);
        for row in &self.valid {
            let OpCounts { ok, fail, info } = row.operations;
            table.push_record([
                row.seed.unwrap_or_default().to_string(),
                ok.to_string(),
                fail.to_string(),
                info.to_string(),
                row.faults.clone(),
                format!("{:.1}", row.seconds),
                row.run.display().to_string(),
            ]);
        }
        output::table(table)
    }
}

impl VerdictCounts {
    pub fn count_mut(&mut self, verdict: Conclusion) -> &mut u32 {
        match verdict {
            Conclusion::Invalid => &mut self.invalid,
            Conclusion::Unknown => &mut self.unknown,
            Conclusion::Valid => &mut self.valid,
        }
    }

    pub fn total(self) -> u32 {
        self.invalid + self.unknown + self.valid
    }

    pub fn add(&mut self, other: VerdictCounts) {
        self.invalid += other.invalid;
        self.unknown += other.unknown;
        self.valid += other.valid;
    }
}

impl fmt::Display for VerdictCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (invalid, unknown, valid) = (self.invalid, self.unknown, self.valid);
        write!(f, "{invalid} invalid, {unknown} unknown, {valid} valid")
    }
}

impl ResultRow {
    fn new(report: &RunReport) -> ResultRow {
        let failed_check = report.first_check(Conclusion::Invalid);
        let violation =
            failed_check.map(|check| check_sentence(check).unwrap_or(&check.about).to_owned());
        let effective = report.faults.iter().filter(|fault| fault.effective);
        let struck: BTreeSet<String> = effective.clone().map(|it| it.fault.to_string()).collect();
        ResultRow {
            name: String::new(),
            seed: Some(report.seed),
            why: violation
                .or_else(|| report.reason.clone())
                .unwrap_or_default(),
            hosts: report.hosts.clone(),
            operations: report.operations,
            faults: format!("{} of {}", effective.count(), report.faults.len()),
            struck: joined(struck, ", "),
            seconds: report.seconds,
            began_unix_ms: report.began_unix_ms,
            run: report.run.clone(),
            replay: report.replay.clone(),
        }
    }

    pub fn why_with_hosts(&self) -> String {
        self.hosts.label_in(&self.why)
    }

    pub fn title(&self) -> String {
        let seed = self.seed.map(|seed| format!("seed {seed}"));
        seed.unwrap_or_else(|| self.name.clone())
    }
}

/// Converts seconds from a file, which may be any number. An impossible one becomes zero.
fn to_duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

/// Rounds seconds up to a value that the user can pass to `--for`.
fn to_time_limit(seconds: f64) -> Time {
    Time::rounded_up(to_duration(seconds))
}

fn check_sentence(check: &Check) -> Option<&str> {
    check.says.as_deref().or(check.reason.as_deref())
}

/// Returns a system's name, with that of its seeded bug if it has one.
pub fn system_label(system: &str, bug: Option<&str>) -> String {
    joined([system].into_iter().chain(bug), " ")
}

/// Describes how a run failed: `linearizability: A stale read`.
pub fn failure_kind(report: &RunReport) -> String {
    let Some(check) = report.first_check(report.verdict) else {
        return String::new();
    };
    match &check.kind {
        Some(kind) => format!("{}: {kind}", check.checker),
        None => check.checker.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_come_first_with_their_reasons_and_replay_commands() {
        let row = |seed: u64| ResultRow {
            seed: Some(seed),
            why: "<b>a stale read</b>".to_owned(),
            run: PathBuf::from(format!("runs/raft-0001-seed{seed}")),
            replay: format!("tribunal replay runs/raft-0001-seed{seed}"),
            ..ResultRow::default()
        };
        let kind = |kind: &str, verdict, seeds: &[u64]| FailureGroup {
            system: "raft".to_owned(),
            kind: kind.to_owned(),
            verdict,
            runs: seeds.iter().copied().map(row).collect(),
        };
        let summary = Summary {
            verdicts: VerdictCounts {
                invalid: 2,
                unknown: 1,
                valid: 2,
            },
            kinds: vec![
                kind("linearizability", Conclusion::Invalid, &[7, 9]),
                kind("activity", Conclusion::Unknown, &[3]),
            ],
            valid: [1, 2].map(row).into(),
            time: Duration::from_secs(9000),
            planned: Some(6),
            ..Summary::default()
        };
        let text = summary.heading() + "\n\n" + &summary.list_runs(1, 1);
        let begins = "5 of 6 runs in 2 h 30 m: 2 invalid, 1 unknown, 2 valid\n\n\
                      invalid: raft: linearizability, 2 runs\n    <b>a stale read</b>\n    \
                      seed 7: tribunal replay runs/raft-0001-seed7\n    and 1 more\n\n\
                      unknown: raft: activity\n";
        assert!(text.starts_with(begins), "{text}");
        assert!(text.ends_with("the 2 others are valid"), "{text}");
        assert!(summary.full_text().contains("raft-0001-seed9"));
        assert!(summary.full_text().contains("runs/raft-0001-seed2"));
        assert_eq!(summary.verdict(), (Conclusion::Invalid, None));
    }

    #[test]
    fn a_kind_of_fault_needs_an_effect_in_one_run_of_all() {
        let mut summary = Summary {
            verdicts: VerdictCounts {
                valid: 2,
                ..VerdictCounts::default()
            },
            missed: BTreeSet::from(["power-loss".to_owned()]),
            ..Summary::default()
        };
        let why = "no power-loss took effect in any run";
        assert!(summary.heading().ends_with(why), "{}", summary.heading());
        let unknown = (Conclusion::Unknown, Some(why.to_owned()));
        assert_eq!(summary.verdict(), unknown);
        summary.missed.clear();
        assert_eq!(summary.verdict(), (Conclusion::Valid, None));
    }

    #[test]
    fn untried_choices_are_counted_with_the_time_for_their_runs() {
        use crate::coverage::DrawnOption::{Sizes, Workload};

        let mut summary = Summary::default();
        summary.verdicts.valid = 2;
        summary.covered.add(Workload.with("register"), 2);
        for choice in [
            Workload.with("set"),
            Workload.with("log"),
            Sizes.with("large"),
        ] {
            summary.covered.add(choice, 0);
        }
        let cut = CutRun {
            seed: 3,
            seconds: 5.0,
            seconds_needed: 29.5,
        };
        summary.add_cut_run(cut, Duration::from_secs(45));
        summary.estimate_untried(2);

        let expected = "untried: 3 choices; covering all needs at least --for 81s\n\
                        cut:     seed 3 does not count: --for ended it after 5.0 s, and it needs up to 30s";
        assert!(summary.show().ends_with(expected), "{}", summary.show());
        assert_eq!(summary.verdict(), (Conclusion::Valid, None));
    }

    #[test]
    fn an_assertion_must_be_met_in_one_run_of_a_soak() {
        let part = |runs| {
            let mut summary = Summary::default();
            summary.verdicts.valid = 1;
            summary.assertions.push(AssertionTotal {
                kind: tribunal_adapter::antithesis::AssertionKind::Sometimes,
                message: "a log is cut".to_owned(),
                runs,
            });
            serde_json::from_value::<Summary>(serde_json::to_value(summary).unwrap()).unwrap()
        };
        let mut all = part(0);
        assert_eq!(all.verdict(), (Conclusion::Valid, None));
        all.needs_assertions = true;
        let why = "no run met the sometimes `a log is cut`".to_owned();
        assert_eq!(all.verdict(), (Conclusion::Unknown, Some(why)));

        all.merge(part(1));
        assert_eq!(all.verdict(), (Conclusion::Valid, None));
        assert!(
            all.show()
                .ends_with("met:     sometimes `a log is cut`, in 1 run")
        );
    }

    #[test]
    fn notes_of_one_kind_are_counted_together_and_survive_a_merge() {
        let part = |seed: u64, notes: &[(ThinKind, &str)]| {
            let mut summary = Summary::default();
            for (kind, note) in notes {
                summary.add_note(NoteGroup {
                    kind: kind.clone(),
                    note: (*note).to_owned(),
                    seed,
                    count: 1,
                });
            }
            serde_json::from_value::<Summary>(serde_json::to_value(summary).unwrap()).unwrap()
        };
        let refused = |text| (ThinKind::RefusedFinalReads, text);
        let unmet = (
            ThinKind::NoSuccessUnder("kill".to_owned()),
            "none of 8 took effect",
        );
        let mut all = part(4, &[refused("n2 refused its final reads: <busy>")]);
        all.merge(part(5, &[refused("n3 refused its final reads: no"), unmet]));

        let expected = "note:    2 times, first with seed 4: n2 refused its final reads: <busy>\n\
                        note:    seed 5: none of 8 took effect";
        assert!(all.show().ends_with(expected), "{}", all.show());
    }
}
