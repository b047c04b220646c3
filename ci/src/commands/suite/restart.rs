//! The result file of a suite, or of one *part* (a shard) of it. `tribunal merge` joins such files.
//!
//! A CI scheduler starts a part again when its host is lost. So the file is written after each
//! *entry* (one command of the suite), and a new start *takes over* the results so far instead of
//! running those entries again. A part that had finished runs all its entries again, because that
//! is how a fix is tested.
//!
//! An entry has two results. Its `verdict` is that of its command. Its `conclusion()` says whether
//! that verdict was the expected one: valid if the entry passed, and invalid if it failed.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use serde_json::json;
use tribunal_report::part_lock::PartLock;
use tribunal_report::pending_runs::PendingRuns;
use tribunal_report::shard::ShardResult;
use tribunal_report::summary::{FailureGroup, Summary};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::units::{format_utc, plural};

use super::SuiteArgs;
use super::file::SuiteEntry;
use super::runner::{Ending, EntryResult, SeedsMet};
use crate::commands::killed_runs;

/// The pause after a save, as a multiple of its time. Each save writes all results, so a suite of
/// many quick entries would otherwise spend most of its time there.
const PAUSE_PER_SAVE: u32 = 20;

/// The longest pause. A restart repeats the entries that have passed in it.
const PAUSE_MAX: Duration = Duration::from_secs(10);

pub struct SuitePart {
    result: ShardResult,
    lock: PartLock,
    began: Instant,
    /// The earliest time for saving results that have no failure.
    pub next_save: Instant,
    /// The time that earlier starts have spent.
    seconds_before: f64,
    is_interrupted: bool,
    /// The results from before a restart, which are kept and not run again.
    pub taken_over: Vec<EntryResult>,
}

/// An entry that has passed or failed. An entry that was unknown, or ended with an error, is run
/// again instead.
#[derive(Serialize, Deserialize)]
struct DecidedEntry {
    /// The entry's position in the part. The name would not do, since two files can have entries
    /// of the same name.
    place: usize,
    verdict: Conclusion,
    seconds: f64,
    began_unix_ms: u64,
    run: Option<PathBuf>,
    command: String,
    reason: Option<String>,
    /// The number of seeds that had the expected verdict, of those that ran.
    seeds: Option<SeedsMet>,
    /// The differences from the suite's baseline that failed the entry.
    changed: Vec<String>,
    failure_kind: Option<String>,
}

impl SuitePart {
    /// Begins the part with these `entries`, and takes over its earlier results if it is being
    /// restarted.
    pub async fn begin(
        empty: ShardResult,
        entries: &[SuiteEntry],
        args: &SuiteArgs,
        interrupt: &Interrupt,
    ) -> anyhow::Result<SuitePart> {
        let mut part = SuitePart {
            lock: empty.lock_in(&args.out)?,
            result: empty,
            began: Instant::now(),
            next_save: Instant::now(),
            seconds_before: 0.0,
            is_interrupted: false,
            taken_over: Vec::new(),
        };
        if args.shard.is_some() {
            killed_runs::check(&part.lock, interrupt).await?;
            if let Some(earlier) = part.result.read_earlier(&part.lock)? {
                part.go_on_from(earlier, entries, args.save_baseline);
            }
        }

        let taken_over = part.taken_over.clone();
        part.set_progress(&taken_over);
        part.set_results(&taken_over);
        part.result.save_and_settle(&part.lock)?;
        Ok(part)
    }

    /// Notes that an entry is about to run, if a single violation would fail it.
    pub fn add_pending_runs(
        &self,
        place: usize,
        entry: &SuiteEntry,
    ) -> anyhow::Result<Option<PendingRuns>> {
        let seeds = entry.seeds.as_ref().map_or(1, |seeds| seeds.0.len());
        let tolerates_failures = entry.at_least.is_some_and(|needed| needed < seeds);
        if entry.expected == Conclusion::Invalid || tolerates_failures {
            return Ok(None);
        }

        let FailureGroup {
            system, mut runs, ..
        } = EntryResult::not_run(entry).to_group();
        PendingRuns::create(&self.lock, place, system, runs.remove(0)).map(Some)
    }

    /// Resumes from the file of an earlier start.
    fn go_on_from(&mut self, earlier: ShardResult, entries: &[SuiteEntry], saves_baseline: bool) {
        let decided: Vec<DecidedEntry> = earlier.read_progress().unwrap_or_default();
        for (place, entry) in entries.iter().enumerate() {
            // The file has only verdicts, and no measurements. So run an entry again if a new
            // baseline needs its measurements, or if it measures how often and how fast its seeds
            // find a bug.
            if let Some(known) = decided.iter().find(|it| it.place == place)
                && !saves_baseline
                && !entry.every_seed
            {
                self.taken_over.push(known.to_result(entry));
            }
        }

        if !self.taken_over.is_empty() {
            self.result.began_unix_ms = earlier.began_unix_ms;
            self.seconds_before = earlier.seconds;
            eprintln!(
                "note: this part began at {}, and goes on after {}; to begin anew, remove {}",
                format_utc(earlier.began_unix_ms),
                plural(self.taken_over.len() as u64, "result"),
                shell_path(self.lock.part_file())
            );
        }

        // An entry that failed earlier might pass this time, and that failure must not get lost. So
        // the file keeps it in a separate list, unless it was taken over and so is among the
        // results anyway.
        let is_taken_over = |name: &str| {
            let mut same = self.taken_over.iter().filter(|it| it.name == name);
            same.any(|it| it.conclusion() == Conclusion::Invalid)
        };
        self.result
            .keep_violations_of(earlier, |row| is_taken_over(&row.name));
        if let Some(note) = self.result.describe_earlier_violations(&self.lock) {
            eprintln!("note: {note}");
        }
    }

    /// Saves these results, and as `progress` those of them that a restart may take over.
    pub fn save_so_far(&mut self, results: &[EntryResult]) -> anyhow::Result<()> {
        let began = Instant::now();
        self.set_progress(results);
        self.set_results(results);
        self.result.save(&self.lock)?;

        self.next_save = Instant::now() + (began.elapsed() * PAUSE_PER_SAVE).min(PAUSE_MAX);
        Ok(())
    }

    fn set_progress(&mut self, results: &[EntryResult]) {
        self.result.progress = json!(Vec::from_iter(results.iter().filter_map(DecidedEntry::of)));
    }

    /// Records that a signal has stopped the entries.
    pub fn note_interrupt(&mut self) {
        self.is_interrupted = true;
    }

    /// Saves all results. The progress for a restart is kept only after an interrupt.
    pub fn finish(&mut self, results: &[EntryResult]) -> anyhow::Result<()> {
        // Even after an interrupt, every entry has a result: those that did not run are unknown.
        self.result.is_complete = true;
        if !self.is_interrupted {
            self.result.progress = serde_json::Value::Null;
        }
        self.set_results(results);
        self.result.save(&self.lock)
    }

    fn set_results(&mut self, results: &[EntryResult]) {
        let mut summary = Summary::default();
        for result in results {
            summary.add_group(result.to_group());
        }

        self.result.seconds = self.seconds_before + self.began.elapsed().as_secs_f64();
        self.result.valid = summary.valid.clone();
        self.result.summary = summary;
    }
}

impl DecidedEntry {
    fn of(result: &EntryResult) -> Option<DecidedEntry> {
        let Ending::Verdict(verdict) = result.verdict else {
            return None;
        };
        if result.conclusion() == Conclusion::Unknown {
            return None;
        }
        Some(DecidedEntry {
            place: result.place,
            verdict,
            seconds: result.seconds,
            began_unix_ms: result.began_unix_ms,
            run: result.run.clone(),
            command: result.command.clone(),
            reason: result.reason.clone(),
            seeds: result.seeds,
            changed: result.changed.clone(),
            failure_kind: result.failure_kind.clone(),
        })
    }

    fn to_result(&self, entry: &SuiteEntry) -> EntryResult {
        EntryResult {
            place: self.place,
            verdict: Ending::Verdict(self.verdict),
            seconds: self.seconds,
            began_unix_ms: self.began_unix_ms,
            run: self.run.clone(),
            command: self.command.clone(),
            reason: self.reason.clone(),
            seeds: self.seeds,
            changed: self.changed.clone(),
            failure_kind: self.failure_kind.clone(),
            notes: vec!["this result is from an earlier start of the part".to_owned()],
            ..EntryResult::not_run(entry)
        }
    }
}
