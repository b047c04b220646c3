//! Says which faults, leader and connections each service of a plan has. A plain cluster counts as
//! one service.
//!
//! The connections between services are first guessed from `depends-on`. `with_observed` replaces
//! the guess once the system has started.

use tribunal_nemesis::schedule::Targets;
use tribunal_nemesis::{FaultKind, Node, Role, ServiceEdge};

use crate::Plan;
use crate::edges::ObservedStart;
use crate::roles::KnownRoles;
use crate::time::LoadTime;

impl Plan {
    /// Returns the kinds of fault of this plan that may hit a node.
    pub fn kinds_for(&self, node: Node) -> Vec<FaultKind> {
        // Only a system with named services has different faults for different nodes.
        let Some(by_service) = self.faults.stack_options(self.draw_setting()) else {
            return self.faults.kinds.0.clone();
        };
        let mut services = by_service.services.into_iter();
        let of_node = services.find(|it| it.service.nodes().contains(&node));
        of_node.map_or_else(Vec::new, |it| it.options.faults)
    }

    /// Returns the target for the leader among the peers of a node, if they report one.
    pub fn leader_of(&self, node: Node) -> Option<Targets> {
        let services = self.system.services_alone();
        let (service, service_plan) = services.iter().find(|(it, _)| it.nodes().contains(&node))?;
        let leader = service
            .own_name()
            .map_or(Targets::Role(Role::Leader), |name| {
                Targets::LeaderOf(name.to_owned())
            });
        KnownRoles::of(&service_plan.info)
            .roles
            .contains(&Role::Leader)
            .then_some(leader)
    }

    /// Revises the plan once the system has started. `observed` says which services connect to
    /// which, and how long each took to start.
    pub fn with_observed(&self, observed: ObservedStart) -> Plan {
        let faults = self.faults.with_observed(observed, self.draw_setting());

        // The load may have grown to make room for faults on connections that were only guessed
        // from `depends-on`. So go back to its usual length, and let it grow again for the real
        // connections. Keep any minimum (`least`), such as a soak sets for a run with damaged
        // files.
        let mut time = self.time;
        if time.can_grow {
            time.length = LoadTime::usual(self.load.workload)
                .at_least(time.least)
                .length;
        }
        Plan {
            time: time.with_room_for(&faults, &self.system, self.seed),
            faults,
            ..self.clone()
        }
    }

    /// Returns the pairs of services in which one was seen to connect to the other during the
    /// start.
    pub fn observed_edges(&self) -> Vec<ServiceEdge> {
        let stack = self.system.services();
        let edges = self.faults.observed.iter().flat_map(|it| it.edges(&stack));
        edges
            .map(|it| ServiceEdge::new(&it.caller.name, &it.callee.name))
            .collect()
    }
}
