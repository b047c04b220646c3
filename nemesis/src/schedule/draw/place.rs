//! A *place* is a part of the system for which random faults are generated: a single cluster, a
//! service, or an edge between two services.
//!
//! Within a service, a fault gets its nodes and options as if that service were the whole system,
//! by the service's own contract. Two faults never hit one service at the same time.

use super::stack::{EdgeOptions, ServiceOptions};
use crate::fault::ExitEffect;
use crate::rng::FaultRng;
use crate::schedule::{ScheduleOptions, ScheduledFault, Targets};
use crate::vocabulary::FaultKind;

#[derive(Default)]
pub(super) struct Place<'a> {
    /// The name of the service or edge. Empty for a single cluster.
    pub name: String,
    /// The options for a system of only this place, whose nodes count from 1.
    pub options: ScheduleOptions,
    /// The services that a fault here has to itself: the place's own service, or the caller and the
    /// callee.
    pub claims: &'a [String],
    /// True if the user limits the nodes of all places together. Faults that take nodes away then
    /// do not overlap, so that each can keep to the limit.
    pub has_shared_limit: bool,
    pub service: Option<&'a ServiceOptions>,
    pub edge: Option<&'a EdgeOptions>,
}

impl Place<'_> {
    pub fn cluster(options: &ScheduleOptions) -> Self {
        Place {
            options: options.clone(),
            ..Place::default()
        }
    }

    /// Returns whether the place can have several faults at the same time, which only a single
    /// cluster can.
    pub fn allows_overlap(&self) -> bool {
        self.claims.is_empty()
    }

    /// Returns the time that nodes get to recover from a fault. Faults that take turns, one after
    /// another with a rest in between, use their own time instead.
    pub fn guard_ms(&self) -> u64 {
        // Room is scarcer where faults cannot overlap, and in a short workload. So the guard takes
        // at most 5 % of the workload.
        let most = if self.allows_overlap() { 500 } else { 300 };
        (self.options.duration.as_millis() as u64 / 20).min(most)
    }

    /// Returns whether a fault here must not overlap the fault `theirs` at the `other` place,
    /// whichever nodes they take.
    pub fn excludes(&self, fault: FaultKind, other: &Place, theirs: FaultKind) -> bool {
        if self.name == other.name {
            return !self.allows_overlap();
        }
        let both_take_nodes = fault.info().takes_nodes_away && theirs.info().takes_nodes_away;
        self.has_shared_limit && both_take_nodes
            || self.needs(fault, other, theirs)
            || other.needs(theirs, self, fault)
    }

    /// Returns whether a fault here needs a service that the fault at the `other` place hits.
    fn needs(&self, fault: FaultKind, other: &Place, theirs: FaultKind) -> bool {
        let is_hit = |service: &String| other.claims.contains(service);
        let may_restart = fault.info().ends != ExitEffect::Never;
        let mut starts_after = self.service.iter().flat_map(|it| &it.starts_after);

        // A fault on links reaches into other services, and would hide faults on their traffic.
        let hides = fault.is_on_links() && (theirs.is_on_links() || theirs.is_on_clients());
        // An exclusive fault, which is `damage`, needs every other node to be free of faults.
        hides
            || fault.def().is_exclusive
            || self.claims.iter().any(is_hit)
            || may_restart && starts_after.any(is_hit)
    }

    /// Converts the targets of a fault from this place's own numbering to that of the whole system.
    pub fn targets_in_system(&self, fault: &ScheduledFault, rng: &mut FaultRng) -> Targets {
        if let Some(EdgeOptions { edge, callers, .. }) = self.edge {
            // Half of the time, hit only one caller, which can then fall behind the others. Lost
            // responses need many requests, so they always hit all callers.
            let mut edge = edge.clone();
            if fault.fault != FaultKind::LostAnswers && callers.len() > 1 && rng.below(2) == 0 {
                edge.caller = rng.one_of(callers);
            }
            return Targets::Edge(edge);
        }

        let within = fault.targets.clone();
        let Some(ServiceOptions { service, .. }) = self.service else {
            return within;
        };
        match within {
            Targets::All => Targets::Nodes(service.nodes().collect()),
            Targets::Rolling => Targets::RollingOf(service.name.clone()),
            // Only built-in systems have other roles, and they have no services.
            Targets::Role(_) => Targets::LeaderOf(service.name.clone()),
            Targets::Nodes(positions) => {
                let nodes = positions.into_iter().filter_map(|it| service.node_at(it));
                Targets::Nodes(nodes.collect())
            }
            Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_) => within,
        }
    }
}
