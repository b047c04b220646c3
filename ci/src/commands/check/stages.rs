//! Runs the stages of `tribunal check` in order, until one settles the verdict.
//!
//! The flags decide which of these stages a check has:
//!
//! 1. `FirstSeeds`: a few random simulations of larger clusters, each with its own seed. They come
//!    first because they find most bugs within a second.
//! 2. `Written`: the searches that the system predefines; see the module `predefined`.
//! 3. `Generated`: searches with ever wider bounds, until a budget of states is spent.
//! 4. `LastSeeds`: the bulk of the simulations.
//! 5. `Goals`: requires that the goals were reached, if stage 2 has not done that.
//! 6. `MoreSeeds` and `MoreSearches`: more of stages 4 and 3, until the time of `--for` is up.
//!
//! A violation ends the check, with one exception. If one of the first simulations finds it, the
//! searches still get a few seconds, because their counterexample would be shorter.

mod predefined;

use std::time::Instant;

use tribunal_search::check::SearchJournal;
use tribunal_search::registry::System;

use super::generated::Generation;
use super::request::{CheckRequest, Stage};
use super::results::CheckResults;
use crate::commands::watchdog::Findings;

/// The number of states that the searches get after a simulation has found a violation: a few
/// seconds' work.
const STATES_AFTER_SEED: u64 = 300_000;

/// A check that is ready to begin.
#[derive(Clone, Copy)]
pub struct CheckPlan<'a> {
    pub request: &'a CheckRequest,
    pub system: &'a dyn System,
    /// With `--shard`, the outcomes of finished searches, so that a restart need not repeat them.
    pub journal: Option<&'a SearchJournal>,
    /// The violations so far, for the watchdog thread. That thread prints them if it has to end the
    /// check, as when a protocol's handler never returns.
    pub findings: &'a Findings,
    pub began: Instant,
}

impl<'a> CheckPlan<'a> {
    pub fn run(self) -> anyhow::Result<CheckResults<'a>> {
        let mut results = self.no_results();
        // The state of the generated searches, from which `MoreSearches` continues.
        let mut generation = None;
        for &stage in &self.request.stages {
            if !may_run(stage, &results) {
                continue;
            }
            let done = self.run_stage(stage, &mut results, &mut generation);
            // An error in a search, such as endless states, must not hide a simulation's violation.
            results.tolerate_error_after_failed_seed(done)?;
        }
        Ok(results)
    }

    fn run_stage(
        self,
        stage: Stage,
        results: &mut CheckResults<'a>,
        generation: &mut Option<Generation<'a>>,
    ) -> anyhow::Result<()> {
        match stage {
            Stage::FirstSeeds(count) => results.seeds.run_first(count),
            Stage::Written { may_give_up } => self.run_predefined(may_give_up, results),
            Stage::Generated if must_generate_after_violation(results) => {
                let mut generation = Generation::new(self, &results.report)?;
                generation.limit_to(STATES_AFTER_SEED);
                generation.run_usual(results)
            }
            // `run_usual` runs generated searches until their budget of states is spent.
            Stage::Generated => {
                let generation = generation.insert(Generation::new(self, &results.report)?);
                generation.run_usual(results)
            }
            Stage::LastSeeds(count) => results.seeds.run_last(count),
            // `are_all_due` is false if the user's bounds may make some goals unreachable.
            Stage::Goals { are_all_due } => {
                results.require_goals(are_all_due);
                Ok(())
            }
            // Both `until`s are the whole duration of `--for`. All seeds together get half of it,
            // and further searches the rest.
            Stage::MoreSeeds { until } => {
                let time_for_all_seeds = until / 2;
                let time_left = until.saturating_sub(self.began.elapsed());
                results.seeds.run_until(time_for_all_seeds, time_left)
            }
            Stage::MoreSearches { until } => {
                let generation = generation.as_mut().expect("the usual ones come first");
                generation.run_until(until, results)
            }
        }
    }
}

fn may_run(stage: Stage, results: &CheckResults<'_>) -> bool {
    match stage {
        // This stage limits itself if the simulations have ended the check.
        Stage::Written { .. } => true,
        Stage::Generated if must_generate_after_violation(results) => true,
        // The check is open until a violation, a limit or Ctrl-C, in a search or a simulation.
        _ => results.is_open(),
    }
}

/// Returns whether a simulation has found a violation, and there are no predefined searches to look
/// for a shorter counterexample.
fn must_generate_after_violation(results: &CheckResults<'_>) -> bool {
    results.seeds.failed().is_some() && results.is_all_generated
}
