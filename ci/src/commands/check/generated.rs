//! Runs the generated searches of `tribunal check`. They come after the searches that the system
//! *predefines* (its `profiles`), or replace these if it has none.
//!
//! Nobody knows which bounds an unknown bug needs. So a [`Generator`] begins with tiny searches,
//! and widens each *complete* one, which visited all its states, by one *feature*: a write, a
//! timeout, a fault or a setting. `run_batches` repeats three steps:
//!
//! 1. Ask the generator for a batch of searches.
//! 2. Run them in parallel, each on one core (the module `batch`).
//! 3. Add each outcome to the results, and tell the generator (the module `recording`).
//!
//! The loop ends at a violation, or at a limit such as Ctrl-C. A check enters it in two ways.
//! `run_usual` goes on until a *budget* of states is spent. With `--for`, `run_until` later
//! continues without a budget, until that time is up.
//!
//! The module `setup` fits the generator to the user's flags, and `too_small` keeps searches that
//! could find no bug from making the check valid.

mod batch;
mod recording;
mod setup;
mod too_small;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use serde::Serialize;
use tribunal_search::check::SearchOutcome;
use tribunal_search::generator::{Generator, PairCoverage};
use tribunal_search::{CheckError, Report};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;

use self::batch::{Batch, reached_limit};
use self::too_small::Evidence;
use super::bound_args::BoundSet;
use super::results::CheckResults;
use super::stages::CheckPlan;

/// The maximum number of searches that may leave a *recovery property* undecided. Such a property
/// says that from every state, some path without faults leads to progress. The verdict is unknown
/// after the first such search, and each takes seconds. But a later one may refute the property.
const UNDECIDED_MAX: usize = 4;

/// The totals of the generated searches, for the report. The names are those of its JSON, in which
/// *whole* means complete.
#[derive(Clone, Debug, Default, Serialize)]
pub struct GeneratedRun {
    /// The number of searches that began.
    pub searches: u64,
    /// The number of complete searches, which visited all their states.
    pub whole: u64,
    /// The number of complete searches that began after a prefix.
    pub scripted: u64,
    /// The number of complete searches in which disk writes are instant.
    pub atomic: u64,
    pub states: u64,
    /// The states of the complete searches.
    pub whole_states: u64,
    pub seconds: f64,
    /// The pairs of features that occurred together in some state, and those that did not.
    pub pairs: PairCoverage,
    /// The reason why the searches ended before the time of `--for` was up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
}

type SearchResult = Result<SearchOutcome, CheckError>;

/// The generated searches of one check.
pub struct Generation<'a> {
    /// The system, and the user's request with its options.
    plan: CheckPlan<'a>,
    generator: Generator,
    totals: GeneratedRun,
    evidence: Evidence,
    /// The number of searches that left a recovery property undecided.
    undecided_searches: usize,
    /// True if a time limit, and not a budget of states, ends the searches.
    ends_in_time: bool,
    /// The properties whose far-fetched violations have had a note; see `recording`.
    dismissed: BTreeSet<&'static str>,
}

impl<'a> Generation<'a> {
    /// Prepares the generated searches. `predefined` is the report of the predefined searches.
    pub fn new(plan: CheckPlan<'a>, predefined: &Report) -> anyhow::Result<Self> {
        Ok(Generation {
            plan,
            generator: setup::generator_for(plan, predefined)?,
            totals: GeneratedRun::default(),
            evidence: Evidence::default(),
            undecided_searches: 0,
            ends_in_time: false,
            dismissed: BTreeSet::new(),
        })
    }

    /// Replaces the budget with a smaller one.
    pub fn limit_to(&mut self, states: u64) {
        self.generator
            .set_budget(states.min(self.generator.budget()));
    }

    /// Runs ever wider searches until the budget is spent. If a limit stops them earlier, the check
    /// is incomplete.
    pub fn run_usual(&mut self, results: &mut CheckResults<'_>) -> anyhow::Result<()> {
        if let Some(why) = self.run_batches(self.plan.request.options.timeout, results)? {
            results.gaps.limit = Some(why);
            results.notes.extend(self.advice_on_time());
            results.report.is_cut_short = true;
            results.goes_on = false;
        }
        if results.goes_on {
            self.evidence
                .require_meaningful_search(self.totals.searches, results)?;
        }
        Ok(())
    }

    /// Suggests `--bounds narrow` if the time limit ended a check with the usual bounds.
    fn advice_on_time(&self) -> Option<String> {
        let is_late = self.plan.began.elapsed() >= self.plan.request.options.timeout?;
        let is_usual = self.plan.request.command.model.bounds.base == BoundSet::Usual;
        let advice = "a check widens for about a minute; `--bounds narrow` is quicker";
        (is_late && is_usual).then(|| advice.to_owned())
    }

    /// Continues without a budget, and with random mixes of features, until the check has taken
    /// `time`.
    pub fn run_until(
        &mut self,
        time: Duration,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<()> {
        let request = self.plan.request;
        // Each value of `--salt` and each shard gets its own random sequence.
        let (shard_number, _) = request.part();
        self.generator
            .go_on(request.options.salt.rotate_left(32) ^ shard_number as u64);
        self.ends_in_time = true;

        let mut why = self.run_batches(Some(time), results)?;
        if self.undecided_searches >= UNDECIDED_MAX {
            why.get_or_insert(format!(
                "ended after {} undecided searches",
                self.undecided_searches
            ));
        }
        if self.plan.began.elapsed() < time
            && let Some(run) = &mut results.generated
        {
            run.ended_early = why;
        }
        Ok(())
    }

    /// Runs batch after batch. If Ctrl-C, the time limit or a lack of memory stops them, returns
    /// that reason. `time` is the limit on the whole check.
    fn run_batches(
        &mut self,
        time: Option<Duration>,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<Option<String>> {
        let (interrupt, _runtime) = Interrupt::listen_blocking("no further search begins")?;
        let line = Mutex::new(ProgressLine::new());
        let began = Instant::now();

        let mut stop_reason = None;
        while stop_reason.is_none() && results.goes_on && self.undecided_searches < UNDECIDED_MAX {
            // Read this first, because the next batch reserves more of the budget.
            let spent = self.generator.spent();
            let searches = self.generator.next_batch();
            if searches.is_empty() {
                break;
            }

            let batch = Batch {
                plan: self.plan,
                so_far: &self.totals,
                headline: results.frontier.headline(),
                end: self.expected_end(began, spent, time),
                searches: &searches,
                time,
                interrupt: &interrupt,
                line: &line,
                needed: AtomicUsize::new(searches.len()),
            };
            for (search, result) in searches.iter().zip(batch.run()) {
                stop_reason = stop_reason.or(self.record_search(search, result, results)?);
            }
            stop_reason = stop_reason.or_else(|| reached_limit(self.plan, time, &interrupt));
        }

        line.into_inner().expect("no thread has panicked").finish();
        self.totals.seconds += began.elapsed().as_secs_f64();
        self.totals.pairs = self.generator.coverage();
        if self.totals.searches > 0 {
            results.generated = Some(self.totals.clone());
        }
        // Without predefined searches, the check's report is made of the generated ones.
        if results.is_all_generated {
            // The searches ran in parallel, so use the elapsed time and not the sum of theirs.
            results.report.time = Duration::from_secs_f64(self.totals.seconds);
            if let Some(largest) = results.frontier.largest() {
                results.report.bounds = largest.bounds.named(results.report.settings);
            }
        }
        Ok(stop_reason)
    }

    /// Estimates when the searches will end, for the progress line. They have `spent` this many
    /// states of the budget since `began`, and are assumed to keep that pace.
    fn expected_end(&self, began: Instant, spent: u64, time: Option<Duration>) -> Option<Instant> {
        if self.ends_in_time {
            return self.plan.began.checked_add(time?);
        }
        let seconds = began.elapsed().as_secs_f64() * self.generator.budget() as f64 / spent as f64;
        began.checked_add(Duration::try_from_secs_f64(seconds).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;

    use tribunal_search::Limit;

    use crate::commands::check::tests::request;

    /// These combinations once refuted a correct protocol.
    #[test]
    fn damage_that_a_system_does_not_promise_to_survive_is_not_injected() {
        let system = tribunal_catalog::model("erasure").unwrap();
        let alone = request("erasure --damages=1 --set=keepers=1 --host=atomic");
        let options = alone.unwrap().options;
        let report = system.check(&options, &mut |_| ControlFlow::Continue(()));
        let report = report.unwrap();
        assert_eq!(report.violated().count(), 0, "{report:?}");
        assert!(report.never.contains(&Limit::Damages), "{report:?}");
    }
}
