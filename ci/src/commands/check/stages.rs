//! Runs the stages of `tribunal check` in order, until one settles the verdict.
//!
//! The flags decide which of these stages a check has:
//!
//! 1. `FirstSeeds`: a few random simulations of larger clusters, each called a *seed*. They come
//!    first because they find most bugs within a second.
//! 2. `Written`: the searches that the system predefines, each called a `Profile`.
//! 3. `Generated`: searches with ever wider bounds, until a budget of states is spent.
//! 4. `LastSeeds`: the bulk of the simulations.
//! 5. `Goals`: requires that the goals were reached, if stage 2 has not done that.
//! 6. `MoreSeeds` and `MoreSearches`: more of stages 4 and 3, until the time of `--for` is up.
//!
//! A violation ends the check, with one exception. If a first seed *fails* (violates a property),
//! the searches still get a few seconds, because their counterexample would be shorter.

use std::collections::BTreeSet;
use std::time::Instant;

use tribunal_search::Report;
use tribunal_search::bounds::Profile;
use tribunal_search::check::{Omissions, SearchJournal};
use tribunal_search::registry::System;
use tribunal_search::report::Verdict;

use super::frontier::Frontier;
use super::generated::Generation;
use super::request::{CheckRequest, Stage};
use super::results::{CheckResults, Gaps, Requests};
use super::searches::{self, SearchPlan};
use super::seeds::CheckSeeds;
use crate::commands::watchdog::Findings;

/// The number of states that the searches get after one of the first seeds has failed: a few
/// seconds' work. If they find a violation too, its path is shorter.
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
            let done = self.run_stage(stage, &mut results, &mut generation);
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
        let has_failed_seed = results.seeds.failed().is_some();
        match stage {
            // The first two arms run even after a failed seed, to look for a shorter
            // counterexample.
            Stage::Written { may_give_up } => self.run_predefined(may_give_up, results),
            // Generated searches look for one only if there are no predefined searches to do so.
            Stage::Generated if has_failed_seed && results.is_all_generated => {
                let mut generation = Generation::new(self, &results.report)?;
                generation.limit_to(STATES_AFTER_SEED);
                generation.run_usual(results)
            }
            // The stages below run only until a violation, a limit or Ctrl-C has ended the check.
            _ if !results.is_open() => Ok(()),

            Stage::FirstSeeds(count) => results.seeds.run_first(count),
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

    /// Returns the empty results from which the stages start. `CheckResults` explains each field.
    pub fn no_results(self) -> CheckResults<'a> {
        let CheckPlan {
            request, system, ..
        } = self;
        CheckResults {
            system,
            report: Report::without_searches(system, &request.options),
            is_all_generated: request.profiles.is_empty(),
            frontier: Frontier::new(system.settings(), request.options.bounds.nodes),
            requests: Requests::default(),
            gaps: Gaps::default(),
            due_goals: BTreeSet::new(),
            notes: Vec::new(),
            omissions: Omissions::default(),
            not_begun: 0,
            without_liveness: self.names_of(|profile| profile.skips_liveness),
            of_one_property: self.names_of(|profile| profile.property.is_some()),
            seeds: CheckSeeds::new(request, self.findings.clone(), self.began),
            generated: None,
            // The empty name selects the whole check, not one of its searches.
            repeat: request.command.line(""),
            missed_goals: Vec::new(),
            has_own_bounds: request.command.model.bounds.are_given(),
            is_shard: request.shard.is_some(),
            goes_on: true,
        }
    }

    /// Runs the system's predefined searches, and adds their results. With `may_give_up`, a search
    /// that grows far beyond its usual size is abandoned.
    fn run_predefined(
        self,
        may_give_up: bool,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<()> {
        let request = self.request;
        let states_max = match results.seeds.failed() {
            Some(_) => Some(STATES_AFTER_SEED),
            // The user has pressed Ctrl-C during the seeds, so the searches must end at once.
            None if results.seeds.is_interrupted() => Some(0),
            None => None,
        };
        let searched = searches::run(SearchPlan {
            system: self.system,
            profiles: &request.profiles,
            commands: &request.command.lines(&request.profiles),
            options: &request.options,
            folder: request.checkpoints.as_deref(),
            may_give_up,
            states_max,
            journal: self.journal,
            findings: self.findings,
            began: self.began,
        })?;

        let mut report = searched.report;
        // Drop a failed seed if a search violated the same property, because the search's path is
        // shorter.
        results.seeds.defer_to(&report);
        // Another shard may reach the goals that this one missed. So they are no violation here,
        // and `tribunal merge` decides when it joins the shards.
        if results.is_shard {
            results.missed_goals = report.defer_goals();
        }
        // Record the searches that visited all their states, for the frontier.
        for complete in searched.complete {
            results.add_complete(complete.search, &complete.reached, complete.judges_all);
        }

        // A verdict can be unknown for three reasons:
        //
        // - A search was abandoned for its size. Later stages may still find a violation.
        // - A search ended, but could not decide a property. The same applies.
        // - Ctrl-C, time or memory cut a search short. That must end the later stages too.
        let was_abandoned = searched.has_overgrown;
        let is_only_undecided = !report.is_cut_short;
        results.goes_on = match report.verdict {
            Verdict::Valid => true,
            Verdict::Unknown(_) => was_abandoned || is_only_undecided,
            Verdict::Invalid => false,
        };

        let has_begun =
            |profile: &Profile| report.profiles.iter().any(|it| it.name == profile.name);
        results.not_begun = request.profiles.iter().filter(|it| !has_begun(it)).count();
        results.omissions = searched.omissions;
        // The command of the search with the violation, or of the whole check if there is none.
        results.repeat = request.command.line(searched.refuting);
        results.report = report;
        Ok(())
    }

    /// Returns the names of the predefined searches that `is_meant` accepts. Returns none with
    /// `--property`, which overrides the searches' choice of properties.
    fn names_of(self, is_meant: fn(&Profile) -> bool) -> Vec<&'static str> {
        if self.request.options.property.is_some() {
            return Vec::new();
        }
        let meant = self
            .request
            .profiles
            .iter()
            .filter(|profile| is_meant(profile));
        meant.map(|profile| profile.name).collect()
    }
}
