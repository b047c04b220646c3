//! Runs the stages of a check in order, until one settles the verdict.
//!
//! A *seed* stands for one random simulation, and *fails* if it violates a property. A *written*
//! search is one that the system predefines. *Generated* searches get ever wider bounds from the
//! check itself, and a `Generation` runs them.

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
    /// The journal of the searches that this shard finished before a restart.
    pub journal: Option<&'a SearchJournal>,
    pub findings: &'a Findings,
    pub began: Instant,
}

impl<'a> CheckPlan<'a> {
    pub fn run(self) -> anyhow::Result<CheckResults<'a>> {
        let mut results = self.no_results();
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
            // Even after a failed seed, the first searches run, because they may find a shorter
            // counterexample.
            Stage::Written { may_give_up } => self.run_written(may_give_up, results),
            // Without written searches, a few generated ones look for that shorter counterexample.
            Stage::Generated if has_failed_seed && results.is_all_generated => {
                let mut generation = Generation::new(self, &results.report)?;
                generation.limit_to(STATES_AFTER_SEED);
                generation.run_usual(results)
            }
            // The stages below run only while the verdict is open.
            _ if !results.is_open() => Ok(()),

            Stage::FirstSeeds(count) => results.seeds.run_first(count),
            Stage::Generated => {
                let generation = generation.insert(Generation::new(self, &results.report)?);
                generation.run_usual(results)
            }
            Stage::LastSeeds(count) => results.seeds.run_last(count),
            Stage::Goals { are_all_due } => {
                results.require_goals(are_all_due);
                Ok(())
            }
            Stage::MoreSeeds { until } => {
                let left = until.saturating_sub(self.began.elapsed());
                // Seeds get half of the time of `--for`, and further searches the rest.
                results.seeds.run_until(until / 2, left)
            }
            Stage::MoreSearches { until } => {
                let generation = generation.as_mut().expect("the usual ones come first");
                generation.run_until(until, results)
            }
        }
    }

    /// Returns the empty results from which the stages start.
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
    /// that grows far beyond its usual size (is *overgrown*) is abandoned.
    fn run_written(self, may_give_up: bool, results: &mut CheckResults<'_>) -> anyhow::Result<()> {
        let request = self.request;
        let states_max = match results.seeds.failed() {
            Some(_) => Some(STATES_AFTER_SEED),
            None => results.seeds.is_interrupted().then_some(0),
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
        // Another shard may reach these goals, so leave them to `merge`.
        if results.is_shard {
            results.missed_goals = report.defer_goals();
        }
        for complete in searched.complete {
            results.add_complete(complete.search, &complete.reached, complete.judges_all);
        }

        // Later stages may still find a violation that an abandoned or undecided search missed.
        results.goes_on = match report.verdict {
            Verdict::Valid => true,
            Verdict::Unknown(_) => searched.has_overgrown || !report.is_cut_short,
            Verdict::Invalid => false,
        };

        let has_begun =
            |profile: &Profile| report.profiles.iter().any(|it| it.name == profile.name);
        results.not_begun = request.profiles.iter().filter(|it| !has_begun(it)).count();
        results.omissions = searched.omissions;
        results.repeat = request.command.line(searched.refuting);
        results.report = report;
        Ok(())
    }

    /// Returns the names of the searches that `is_meant` accepts. Returns none with `--property`,
    /// which overrides the searches' choice of properties.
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
