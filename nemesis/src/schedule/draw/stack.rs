//! The options for a *stack*, a system of several services, and the places that they describe. A
//! *place* is a part of the system for which faults are generated: a service, or the edge from one
//! service to another.

use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_adapter::stack::StackService;

use super::{Place, create_generators, generate, turns};
use crate::schedule::{DrawError, Schedule, ScheduleOptions};
use crate::vocabulary::{FaultKind, Node, ServiceEdge};

/// The options for generating the schedule of several services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StackOptions {
    /// The options for the whole system: the kinds of fault, the length of the workload, the pace,
    /// and the limit on the nodes that may be down, paused or cut off in all services together.
    pub common: ScheduleOptions,
    /// The services that faults may hit.
    pub services: Vec<ServiceOptions>,
    /// The edges that faults may hit.
    pub edges: Vec<EdgeOptions>,
}

/// The faults of one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceOptions {
    /// The service's name and nodes.
    pub service: StackService,
    /// The options for a system of only this service, whose nodes count from 1.
    pub options: ScheduleOptions,
    /// For each kind of fault that may hit only some nodes, these nodes, counted from 1.
    pub only: BTreeMap<FaultKind, Vec<Node>>,
    /// The services that must be free of faults while a node of this service starts.
    pub starts_after: Vec<String>,
}

/// The faults of one edge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdgeOptions {
    /// The caller and the callee.
    pub edge: ServiceEdge,
    /// The kinds of fault that may hit the edge.
    pub faults: Vec<FaultKind>,
    /// The services at the ends of the edge.
    pub services: [String; 2],
    /// The nodes of the calling service. A fault on `app->db` sometimes hits the connections of
    /// only one of them, as in `app-2->db`.
    pub callers: Vec<String>,
}

impl StackOptions {
    /// Returns the duration that a run needs so that every place gets every kind of fault once,
    /// which is called a *round* here. With many places and kinds, that would take too long. So the
    /// time is capped at about a minute. The cap is raised if it is too short for every place to
    /// get some fault, and for every kind to hit some place.
    pub fn time_for_round(&self) -> Duration {
        // The duration depends neither on the seed, nor on whether a fault may roll through the
        // nodes one after the other.
        let (any_seed, may_roll) = (0, false);
        match create_generators(any_seed, &self.common, &self.places(), may_roll) {
            Ok(generators) => {
                let fault_free = Duration::from_millis(self.common.fault_free_ms());
                fault_free + turns::time_for_round(&generators)
            }
            Err(_) => Duration::ZERO,
        }
    }

    fn places(&self) -> Vec<Place<'_>> {
        let common = &self.common;
        // True if the user limits the nodes that may be away in all services together.
        let has_shared_limit = common.budget.all.is_some();
        let services = self.services.iter().map(|service| Place {
            name: service.service.name.clone(),
            options: service.options.clone(),
            // A fault *claims* services, which no other fault may hit at the same time. That of a
            // service claims only the service, and that of an edge claims both ends.
            claims: std::slice::from_ref(&service.service.name),
            has_shared_limit,
            service: Some(service),
            edge: None,
        });

        // A fault hits an edge as a whole, like a cluster of one node without roles.
        let edges = self.edges.iter().map(|edge| Place {
            name: edge.edge.to_string(),
            options: ScheduleOptions {
                strengths: common.strengths.clone(),
                ..ScheduleOptions::new(&edge.faults, &[], 1, common.duration)
            },
            claims: &edge.services,
            has_shared_limit,
            service: None,
            edge: Some(edge),
        });
        services.chain(edges).collect()
    }
}

/// Generates a schedule for several services. The same seed and options give the same schedule.
///
/// Every requested kind of fault occurs at least once, or the error says why not.
pub fn draw_stack(seed: u64, options: &StackOptions) -> Result<Schedule, DrawError> {
    generate(seed, &options.common, &options.places())
}

#[cfg(test)]
mod tests;
