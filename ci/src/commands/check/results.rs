//! The results that the stages of a check collect. The stages are simulations and searches. Only
//! [`super::verdict`] turns the results into a verdict.
//!
//! A *written* search is one that the system predefines; the others are *generated*. A *seed*
//! stands for one random simulation, and *fails* if it violates a property. With `--shard`, several
//! hosts each run one *shard* of the check.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_search::check::Omissions;
use tribunal_search::registry::System;
use tribunal_search::report::{PropertyKind, PropertyResult, Verdict};
use tribunal_search::{Bounds, Limit, Report};

use super::frontier::{CompleteSearch, Frontier};
use super::generated::GeneratedRun;
use super::seeds::CheckSeeds;

/// The results of all stages so far.
pub struct CheckResults<'a> {
    pub system: &'a dyn System,
    /// The merged report of all written searches, or the report of a generated search with a
    /// violation.
    pub report: Report,
    /// True if there are no written searches, so that `report` merges the generated ones instead.
    pub is_all_generated: bool,
    /// The widest complete searches.
    pub frontier: Frontier,
    pub requests: Requests,
    pub gaps: Gaps,
    /// The goals that some generated search missed although it was wide enough for them.
    pub due_goals: BTreeSet<&'static str>,
    /// Remarks that change no verdict.
    pub notes: Vec<String>,
    /// The things that the searches left out, apart from the states beyond their bounds.
    pub omissions: Omissions,
    /// The number of written searches that never began, as after Ctrl-C or a violation.
    pub not_begun: usize,
    /// The written searches that check no liveness property, such as that the cluster can always
    /// recover.
    pub without_liveness: Vec<&'static str>,
    /// The written searches that check a single property.
    pub of_one_property: Vec<&'static str>,
    pub seeds: CheckSeeds<'a>,
    pub generated: Option<GeneratedRun>,
    /// The command that repeats the search with the violation, or else the check.
    pub repeat: String,
    /// The goals that no search of this shard has reached. Those of another shard may.
    pub missed_goals: Vec<&'static str>,
    /// True if the user chose bounds, which may be too tight for anything to happen.
    pub has_own_bounds: bool,
    /// True if this is one of several shards, none of which needs to cover everything.
    pub is_shard: bool,
    /// True if the searches so far allow further stages to run.
    pub goes_on: bool,
}

/// Records whether the complete searches allowed client requests, and whether any were made.
#[derive(Default)]
pub struct Requests {
    pub are_allowed: bool,
    pub are_made: bool,
}

impl Requests {
    pub fn are_missing(&self) -> bool {
        self.are_allowed && !self.are_made
    }
}

/// The ways in which the generated searches fell short of a verdict.
#[derive(Default)]
pub struct Gaps {
    /// The limit, of the user or of the host, that stopped the searches.
    pub limit: Option<String>,
    /// The first property that a search could not decide, and the command of that search.
    pub undecided: Option<(&'static str, String)>,
    /// True if all searches are generated, and every search with a write was too large.
    pub lacks_write: bool,
    /// True if all searches are generated, and nothing but faults happened in them.
    pub lacks_work: bool,
}

impl CheckResults<'_> {
    /// Returns the frontier, if generated searches ran. Otherwise the report names its few
    /// searches.
    pub fn widened_frontier(&self) -> Option<&Frontier> {
        self.generated.as_ref().map(|_| &self.frontier)
    }

    /// Records a search that visited all its states. `reached` holds the event counts of its
    /// longest paths. The search joins the frontier only if it checked all properties
    /// (`judges_all`).
    pub fn add_complete(&mut self, search: CompleteSearch, reached: &[Bounds], judges_all: bool) {
        let has_requests = |it: &Bounds| it.get(Limit::Operations) > 0 || it.get(Limit::Reads) > 0;
        // `reached` is empty for a system that is not modelled as nodes with clients. It has no
        // events to count.
        self.requests.are_allowed |= !reached.is_empty() && has_requests(&search.bounds);
        self.requests.are_made |= reached.iter().any(has_requests);

        let is_event = |it: &Bounds, limit| limit != Limit::InFlight && it.get(limit) > 0;
        // A system that can have writes must show some event to join the frontier. A system without
        // clients may do all its work from the initial state, with no counted event.
        let needs_events = self.system.lacks(Limit::Operations).is_none();
        let has_events =
            |it: &&Bounds| !needs_events || Limit::ALL.into_iter().any(|limit| is_event(it, limit));
        for &bounds in reached.iter().filter(|_| judges_all).filter(has_events) {
            self.frontier.add(CompleteSearch { bounds, ..search });
        }
    }

    /// The time of all stages.
    pub fn time(&self) -> Duration {
        let generated = self.further_searches().map_or(0.0, |run| run.seconds);
        self.report.time + self.seeds.time() + Duration::from_secs_f64(generated)
    }

    /// The generated searches, unless the report counts them already.
    pub fn further_searches(&self) -> Option<&GeneratedRun> {
        self.generated.as_ref().filter(|_| !self.is_all_generated)
    }

    /// Replaces the results with the violation of a generated search.
    pub fn refute(&mut self, report: Report, repeat: String) {
        // Drop a failed seed that violated the same property, because the search's path is shorter.
        self.seeds.defer_to(&report);
        self.report = report;
        self.is_all_generated = false;
        self.repeat = repeat;
        self.goes_on = false;
    }

    /// Returns the properties that are checked only with `--property`, and that no search checked.
    pub fn on_request(&self) -> Vec<&'static str> {
        let mut names = self.omissions.on_request.clone();
        for judged in &self.report.properties {
            names.remove(judged.name);
        }
        Vec::from_iter(names)
    }

    /// Marks the goals that neither a search nor a seed reached. Unless `are_all_due`, a goal
    /// counts only if some search was wide enough for it.
    pub fn require_goals(&mut self, are_all_due: bool) {
        // The work that is missing might have reached the goals.
        let gaps = &self.gaps;
        let has_gaps = gaps.undecided.is_some() || gaps.lacks_write || gaps.lacks_work;
        if has_gaps || self.seeds.unfinished().is_some() {
            return;
        }

        for goal in &mut self.report.properties {
            let is_missed =
                (goal.kind, goal.result) == (PropertyKind::Sometimes, PropertyResult::NotTested);
            let is_due = are_all_due || self.due_goals.contains(goal.name);
            if is_missed && is_due && !self.seeds.has_reached(goal.name) {
                goal.result = PropertyResult::NotReached;
                self.goes_on = false;
            }
        }
    }

    /// Passes on the result of a stage. After a seed has failed, an error only becomes a note, so
    /// that the seed's violation is still reported.
    pub fn tolerate_error_after_failed_seed(
        &mut self,
        further_work: anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match further_work {
            Err(error) if self.seeds.failed().is_some() => {
                self.notes
                    .push(format!("the searches ended with an error: {error}"));
                Ok(())
            }
            result => result,
        }
    }

    /// Returns whether the verdict is still open, so that the next stage may run.
    pub fn is_open(&self) -> bool {
        self.goes_on && !self.seeds.has_ended()
    }

    /// Returns whether a limit ended a search before any violation was found.
    pub fn can_resume(&self) -> bool {
        self.report.is_cut_short && self.verdict() != Verdict::Invalid
    }
}
