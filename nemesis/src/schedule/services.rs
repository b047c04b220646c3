//! The targets of faults in a system of several services.
//!
//! | `targets` | meaning |
//! |---|---|
//! | `"app"`, `["app-1", "db"]` | the nodes of these services, and these nodes |
//! | `"db.leader"` | the node that leads that service when the fault is installed |
//! | `"app.rolling"` | every node of that service, one after the other |
//! | `"app->db"` | the connections that `app` opens to `db` |

use tribunal_adapter::node_names::declared_stack;
use tribunal_adapter::stack::StackService;

use super::{ScheduledFault, Targets};
use crate::vocabulary::{Node, Role, ServiceEdge, Shape};

/// Returns the nodes of a service, or the node with this name.
pub(crate) fn nodes_named(name: &str) -> Result<Vec<Node>, String> {
    // The stack is the list of the system's services, which the program declares for the whole
    // process once it has loaded the system. Its lasting nodes are those that keep running, unlike
    // a job that runs once at the start.
    match declared_stack() {
        Some(stack) => stack.lasting_nodes(name),
        None => Err(format!("there is no service `{name}`")),
    }
}

/// Parses targets that name a service.
pub(super) fn parse_targets(word: &str) -> Result<Targets, String> {
    if word.contains(ServiceEdge::ARROW) {
        return word.parse().map(Targets::Edge);
    }
    match word.split_once('.') {
        None => nodes_named(word).map(Targets::Nodes),
        Some((service, "leader")) => Ok(Targets::LeaderOf(service.to_owned())),
        Some((service, "rolling")) => Ok(Targets::RollingOf(service.to_owned())),
        Some((service, other)) => Err(format!(
            "expected \"{service}.leader\" or \"{service}.rolling\", found {other:?} after the service"
        )),
    }
}

impl ServiceEdge {
    /// Returns the nodes that call, and the nodes that respond. Fails if the system has no such
    /// edge.
    pub fn ends(&self) -> Result<(Vec<Node>, Vec<Node>), String> {
        let (callers, callees) = (nodes_named(&self.caller)?, nodes_named(&self.callee)?);
        if callers.iter().any(|node| callees.contains(node)) {
            return Err(format!(
                "expected different nodes at the two ends, found {self}; a partition cuts \
                 the nodes of one service apart"
            ));
        }
        Ok((callers, callees))
    }
}

impl ScheduledFault {
    /// Returns the part of this fault that hits one service, so that it can be checked against that
    /// service's contract. The service's nodes then count from 1. Returns `None` if the fault does
    /// not touch the service. A fault on connections such as `app->db` counts as a fault on the end
    /// that responds.
    pub fn within(&self, service: &StackService) -> Option<ScheduledFault> {
        // A system that names no services has a single, nameless one, with all the nodes.
        if service.own_name().is_none() {
            return Some(self.clone());
        }

        let within_service = |nodes: &[Node]| {
            let positions = nodes.iter().filter_map(|node| service.position_of(*node));
            let positions: Vec<Node> = positions.collect();
            (!positions.is_empty()).then_some(Targets::Nodes(positions))
        };
        let targets = match &self.targets {
            Targets::All | Targets::Rolling | Targets::Role(_) => self.targets.clone(),
            Targets::Nodes(nodes) => within_service(nodes)?,
            Targets::Edge(edge) => {
                let (_callers, callees) = edge.ends().ok()?;
                within_service(&callees)?
            }
            Targets::LeaderOf(name) if *name == service.name => Targets::Role(Role::Leader),
            Targets::RollingOf(name) if *name == service.name => Targets::Rolling,
            Targets::LeaderOf(_) | Targets::RollingOf(_) => return None,
        };

        // The contract limits the number of nodes that are cut off. If a partition has a shape,
        // that count takes the targets for one side of a cluster, and counts the smaller side. That
        // would be wrong here: the targets are cut off from all other services, even if they are
        // most nodes of this one. So drop the shape, and all targets count.
        //
        // A bridge must keep its shape. Its target is not cut off: that is the one node that keeps
        // all its links.
        let shape = self.shape.filter(|shape| *shape == Shape::Bridge);
        Some(ScheduledFault {
            targets,
            shape,
            ..self.clone()
        })
    }
}
