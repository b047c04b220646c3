//! Decides whether a system must go on serving while some of its nodes stay away.
//!
//! To survive a fault, a system only has to recover afterwards. To serve during the fault is a
//! further promise, which has its own key:
//!
//! ```text
//! [contract]
//! stands = { kill = "minority" }
//! serves-without = "one"
//! ```
//!
//! With five nodes, this system must serve while one node is killed, but not while two are. Each
//! service has its own contract, which applies to its own nodes.

use tribunal_adapter::Extent;
use tribunal_adapter::stack::{Duty, StackService};
use tribunal_nemesis::Node;
use tribunal_nemesis::schedule::LastFault;

use crate::system::SystemPlan;

impl SystemPlan {
    /// Returns whether the system must serve during the fault that ends a schedule. That needs both
    /// `stands` and `serves-without`.
    pub fn must_serve(&self, last: &LastFault) -> bool {
        let away = last.nodes();
        let survives =
            |system: &SystemPlan, hit: usize| hit <= system.fault_budget().of(last.fault);
        let mut services = self.services_alone().into_iter();
        services.all(|(service, plan)| survives(&plan, nodes_within(&service, away).len()))
            && survives(self, away.len())
            && self.serves_without(away)
    }

    /// Returns whether the other nodes promise to serve while these are gone.
    pub fn serves_without(&self, away: &[Node]) -> bool {
        self.services_alone().into_iter().all(|(service, plan)| {
            let lost = nodes_within(&service, away);
            let can_spare_its_nodes = plan.info.serves_without(plan.nodes, &lost);

            // Say that an app uses a database, which loses a node and survives that. Clients are
            // served only if the app turns to another database node. So the service with the
            // clients must have a `serves-without` of its own, even if it loses no node.
            let needs_promise = service.duty == Duty::Clients && self.info.is_composed();
            let has_promise = plan.info.contract.serves_without != Extent::None;
            can_spare_its_nodes && (has_promise || !needs_promise)
        })
    }
}

/// Returns the positions within a service of those `nodes` that belong to it.
fn nodes_within(service: &StackService, nodes: &[Node]) -> Vec<Node> {
    let positions = nodes.iter().filter_map(|node| service.position_of(*node));
    positions.collect()
}
