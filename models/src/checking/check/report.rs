//! Writes the report of one search: the result of each property, and what the search has left out.
//!
//! A search without a violation may still have shown nothing. So a property *holds* only if the
//! search was complete, and something happened that could have violated the property. Without such
//! an event, the property is *not tested*.
//!
//! A *recovery property* is a liveness property. It demands that the cluster can still reach a good
//! state once faults stop, which takes a small search, a *query*, from each state. A query that
//! stays undecided makes the verdict unknown.

use std::collections::BTreeSet;

use super::ClusterCheck;
use super::counterexample::PathViolation;
use crate::checking::dead_audit::DeadAudit;
use crate::checking::extras::Omissions;
use crate::checking::judge::{ABOUT_DEAD_MESSAGES, BUILT_IN, NO_STUCK_STATE};
use crate::checking::recovery::RecoveryCheck;
use crate::checking::search::SearchEnd;
use crate::definition::bounds::{Granularity, Limit};
use crate::erased::dyn_system::{CheckKind, HistoryCheck};
use crate::reductions::shortcuts::Shortcut;
use crate::results::report::{PropertyReport, PropertyResult, Report, Verdict};

impl ClusterCheck<'_> {
    pub(super) fn report(&self, end: &SearchEnd, violations: &[PathViolation]) -> Report {
        let mut report = self.run.report(end, self.properties(end, violations));
        report.from = self.prefix.as_ref().map(|prefix| prefix.name);
        // This field counts the states that the queries of recovery properties have visited.
        report.states_on_ways = self
            .model
            .recovery_checks()
            .map(RecoveryCheck::state_count)
            .sum();
        report.never = self.unused_limits(end);
        if let Some(cache) = &self.model.cache {
            report.messages = cache.handled_kinds().into_values().collect();
        }

        // An undecided recovery property turns a valid verdict into an unknown one.
        let undecided = self
            .model
            .recovery_checks()
            .find(|recovery| recovery.undecided_count() > 0);
        if let (Verdict::Valid, Some(recovery)) = (&report.verdict, undecided) {
            let (name, open) = (recovery.property, recovery.undecided_count());
            let why = format!("{name} could not be decided in {open} states");
            report.verdict = Verdict::Unknown(why);
        }
        report
    }

    /// Returns the result of each property and each goal.
    fn properties(&self, end: &SearchEnd, violations: &[PathViolation]) -> Vec<PropertyReport> {
        let is_complete = end.stop.is_none() && violations.is_empty();
        let mut reports = Vec::new();
        for (name, about) in self.judged_properties() {
            let violation = violations.iter().find(|it| it.broken.property == name);
            let recovery = self.model.recovery_checks().find(|it| it.property == name);
            let is_undecided = recovery.is_some_and(|it| it.undecided_count() > 0);
            let mut report = PropertyReport {
                count: recovery.map(RecoveryCheck::query_count),
                why: recovery
                    .and_then(RecoveryCheck::first_undecided)
                    .map(str::to_owned),
                ..PropertyReport::always(name, about, is_complete && !is_undecided)
            };

            // A property that nothing could have violated is reported as not tested.
            let has_applied = recovery.is_none_or(|it| it.query_count() > 0);
            let is_tested = || has_applied && self.is_tested(name, end);
            if report.result == PropertyResult::Holds && !is_tested() {
                report.result = PropertyResult::NotTested;
            }
            if let Some(violation) = violation {
                self.add_counterexample(&mut report, violation);
            }
            reports.push(report);
        }

        self.add_goals(&mut reports, end, is_complete);
        reports
    }

    /// Returns the name and the description of each property that this search checks.
    fn judged_properties(&self) -> Vec<(&'static str, &'static str)> {
        let own = self.model.properties.iter().map(|it| (it.name, it.about));
        // A message is *dead* if the system declares it harmless forever. A search usually drops
        // such messages. Only one that delivers them can check this property.
        let delivers_dead = self.model.checks_dead_messages && !self.options.reductions.dead;
        let dead = delivers_dead.then_some(ABOUT_DEAD_MESSAGES);
        let mut all: Vec<_> = own.chain(BUILT_IN).chain(dead).collect();
        all.retain(|(name, _)| self.model.checks_property(name));
        all
    }

    /// Returns whether anything happened that could have contradicted the property.
    fn is_tested(&self, name: &str, end: &SearchEnd) -> bool {
        let mut properties = self.model.properties.iter();
        let property = properties.find(|property| property.name == name);
        match property.map(|property| property.check) {
            Some(CheckKind::History(kind)) => {
                // Linearizability (`Order`) needs a result that could be wrong, such as a read's.
                // The other kind, Fail Means Never, says that a refused operation never takes
                // effect. That also needs a request that was refused, or had an unknown outcome.
                let seen = self.model.system.answer_flags();
                seen.has_result && (seen.has_failure || kind == HistoryCheck::Order)
            }
            // This search has skipped the recovery properties.
            Some(CheckKind::Recoverable(_)) if self.model.recoveries.is_empty() => false,
            // No Stuck State is built in, so the system does not list it. If the system exempts
            // some states from it, it was tested only if some state had work left.
            None if name == NO_STUCK_STATE && (self.spec.exemption)(name).is_some() => {
                end.coverage.has_owed_step
            }
            _ => {
                // Any other property lists the events that it needs, such as a crash. The bounds
                // must allow each, unless it has happened anyway, as it may in the prefix.
                let is_met = |(limit, amount): &(Limit, u8)| {
                    self.options.bounds.get(*limit) >= *amount || self.is_limit_used(end, *limit)
                };
                (self.spec.needs)(name).iter().all(is_met)
            }
        }
    }

    /// Returns whether an event of this kind happened, in the search or in its prefix.
    fn is_limit_used(&self, end: &SearchEnd, limit: Limit) -> bool {
        // `coverage.spent` has the limits that some step has used up a unit of. Writes and reads
        // are never there, because their limits only set the length of the clients' plan.
        if let Limit::Operations | Limit::Reads = limit {
            return (end.coverage.most_events.iter()).any(|events| events.get(limit) > 0);
        }
        let mut spent = self.prefix_actions().map(|it| it.step.spent_limit());
        end.coverage.spent.contains(&limit) || spent.any(|it| it == Some(limit))
    }

    /// Returns the kinds of events that the system supports but that never happened.
    fn unused_limits(&self, end: &SearchEnd) -> Vec<Limit> {
        let can_happen = |limit: Limit| match limit {
            // This limits the size of the network, and is no event.
            Limit::InFlight => false,
            Limit::Elections | Limit::Timers => self.spec.ever_allows(limit),
            _ => self.spec.lacks(limit).is_none(),
        };
        let is_unused = |limit: &Limit| !self.is_limit_used(end, *limit) && can_happen(*limit);
        Limit::ALL.into_iter().filter(is_unused).collect()
    }

    /// Lists what the search has left out, so that the report can say so.
    pub(super) fn omissions(&self, end: &SearchEnd, audit: Option<&DeadAudit>) -> Omissions {
        let mut omissions = Omissions {
            unsearched: self.spec.unsearched,
            reductions: self.reduction_names(audit),
            ..Omissions::default()
        };
        if end.coverage.has_hit_own_bound {
            omissions.own_bound = Some(self.spec.own_bound);
        }
        if self.model.only.is_none() {
            let all = self.model.system.properties().into_iter();
            let optional = all.filter(|property| property.is_optional);
            omissions.on_request = optional.map(|property| property.name).collect();
        }
        omissions
    }

    /// Returns the names of the reductions that apply to this search.
    fn reduction_names(&self, audit: Option<&DeadAudit>) -> BTreeSet<&'static str> {
        use Shortcut::*;
        let model = &self.model;
        // Only a staged write to disk takes a step of its own, which a reduction could skip.
        let is_staged = self.options.granularity == Granularity::Staged;
        let idle_steps = [IgnoredMessages, Refusals, IdleCrashes, IdleTimeouts];
        let all = [
            ("losses", model.uses(Losses) && model.start.network.is_bag()),
            ("dead messages", audit.is_some_and(DeadAudit::has_drops)),
            ("idle steps", idle_steps.iter().any(|it| model.uses(*it))),
            (
                "harmless persists",
                model.uses(HarmlessPersists) && is_staged,
            ),
            (
                "symmetry",
                self.options.reductions.symmetry && model.system.is_symmetric(),
            ),
            ("copies", self.model.allows_set()),
        ];
        let applied = all.into_iter().filter(|(_, applies)| *applies);
        applied.map(|(name, _)| name).collect()
    }
}
