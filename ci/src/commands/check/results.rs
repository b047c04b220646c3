//! The results of `tribunal check`, while it runs. Its stages, which are searches and simulations,
//! add to one `CheckResults` for as long as that `is_open`. Only [`super::verdict`] turns the
//! results into a verdict.
//!
//! A check has the searches that the system *predefines*, and *generates* further ones with ever
//! wider bounds. A *seed* stands for one random simulation, and *fails* if it violates a property.
//! With `--shard`, several hosts each run one shard of the check.
//!
//! Predefined searches check their own goals. A system without them has its goals checked at the
//! end, by `require_goals`: some generated search or seed must have reached each.

mod start;

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_search::check::Omissions;
use tribunal_search::registry::System;
use tribunal_search::report::{PropertyKind, PropertyResult, Verdict};
use tribunal_search::{Bounds, Limit, Report};

use super::frontier::{CompleteSearch, Frontier};
use super::generated::GeneratedRun;
use super::seeds::CheckSeeds;

/// The numbers of events of each kind on one path, such as one write and two crashes. They have the
/// same form as bounds.
type EventCounts = Bounds;

/// The results of all stages so far.
pub struct CheckResults<'a> {
    pub system: &'a dyn System,
    /// One of three reports:
    ///
    /// - that of a generated search with a violation, after `refute`;
    /// - the merged report of the generated searches, if `is_all_generated`;
    /// - otherwise, the merged report of the predefined searches.
    pub report: Report,
    /// True if `report` merges the generated searches. That is so if there are no predefined
    /// searches, until a violation replaces the report.
    pub is_all_generated: bool,
    /// The widest complete searches.
    pub frontier: Frontier,
    /// Shows if no client ever sent a request, in which case the searches have proved little.
    pub requests: Requests,
    /// The reasons for an unknown verdict that the generated searches have given.
    pub gaps: Gaps,
    /// The goals for which some generated search was wide enough, but which it missed. Another
    /// search or a seed must reach them, even if the user chose the bounds.
    pub due_goals: BTreeSet<&'static str>,
    /// Remarks that change no verdict.
    pub notes: Vec<String>,
    /// The things that the searches left out, such as a part of the protocol or an optional
    /// property.
    pub omissions: Omissions,
    /// The number of predefined searches that never began, as after Ctrl-C or a violation.
    pub not_begun: usize,
    /// The predefined searches that check no liveness property, such as that the cluster can always
    /// recover.
    pub without_liveness: Vec<&'static str>,
    /// The predefined searches that check a single property.
    pub of_one_property: Vec<&'static str>,
    /// The simulations and their results.
    pub seeds: CheckSeeds<'a>,
    /// The totals of the generated searches, if any have run.
    pub generated: Option<GeneratedRun>,
    /// The command that repeats the search with the violation, or else the check.
    pub repeat: String,
    /// Only with `--shard`: the goals that no predefined search of this shard has reached. Another
    /// shard may reach them, so they are left to `tribunal merge`.
    pub missed_goals: Vec<&'static str>,
    /// True if the user chose bounds, which may be too tight for anything to happen.
    pub has_own_bounds: bool,
    /// True if this is one of several shards, none of which needs to cover everything.
    pub is_shard: bool,
    /// False once a search has ended the check, by a violation, a missed goal or a limit. The seeds
    /// can end it too, and `is_open` covers both.
    pub goes_on: bool,
}

/// Records whether the complete searches allowed client requests, and whether any were made.
#[derive(Default)]
pub struct Requests {
    pub are_allowed: bool,
    pub are_made: bool,
}

impl Requests {
    /// Returns whether the bounds allowed requests, but no client sent one.
    pub fn are_missing(&self) -> bool {
        self.are_allowed && !self.are_made
    }
}

/// The ways in which the generated searches fell short of a verdict. The last two mean that the
/// searches were too small to find any bug.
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

    /// Records a search that visited all its states. It joins the frontier only if it checked all
    /// properties.
    ///
    /// The frontier must not claim events that the bounds allowed, but that never happened. Say
    /// that the bounds allow a write and a crash, but no leader is elected, so no write happens.
    /// The frontier should then say only "1 crash". So it gets `reached` instead of the bounds.
    /// `reached` has the Pareto-maximal event counts of the search's paths.
    pub fn add_complete(
        &mut self,
        search: CompleteSearch,
        reached: &[EventCounts],
        checks_all_properties: bool,
    ) {
        let has_requests = |it: &Bounds| it.get(Limit::Operations) > 0 || it.get(Limit::Reads) > 0;
        // `reached` is empty for a system that is not modelled as nodes with clients. It has no
        // events to count.
        self.requests.are_allowed |= !reached.is_empty() && has_requests(&search.bounds);
        self.requests.are_made |= reached.iter().any(has_requests);

        // A path without any event says nothing about a system with clients. But a system without
        // clients may do all its work from the initial state, with no counted event.
        let why_no_writes = self.system.lacks(Limit::Operations);
        let has_clients = why_no_writes.is_none();
        let is_worth_naming = |path: &&EventCounts| !has_clients || has_any_event(path);
        if checks_all_properties {
            for &bounds in reached.iter().filter(is_worth_naming) {
                self.frontier.add(CompleteSearch { bounds, ..search });
            }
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

    /// Fails the goals that neither a search nor a seed reached. All goals are due unless the user
    /// chose the bounds, which may put some out of reach. Only `due_goals` are required then.
    ///
    /// Before this stage, such a goal is only `NotTested`, because a wider search may still reach
    /// it. This turns it into `NotReached`, which makes the verdict invalid.
    pub fn require_goals(&mut self, are_all_due: bool) {
        // If some work is missing, that work might have reached the goals. `gaps.limit` needs no
        // test, because a limit ends the check before this stage.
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
        stage_result: anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match stage_result {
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

    /// Returns whether the check is worth continuing later: a limit ended a search before any
    /// violation was found.
    pub fn can_resume(&self) -> bool {
        self.report.is_cut_short && self.verdict() != Verdict::Invalid
    }
}

/// Returns whether a path had any counted event. Messages in flight are a limit, but not an event.
fn has_any_event(path: &EventCounts) -> bool {
    let has_happened = |limit: Limit| limit != Limit::InFlight && path.get(limit) > 0;
    Limit::ALL.into_iter().any(has_happened)
}
