//! Finds the nodes that a `start` step of a scenario starts, and the faults that it ends by that.
//! After `kill old`, for example, `start old` ends the kill.

use tribunal_nemesis::{Node, node_name};

use super::HeldPart;
use crate::names::{Naming, RoundNames};
use crate::start_step::{ENDING_KINDS, StartStep};

impl StartStep {
    /// Returns the nodes that this step starts, each with the index of the fault that took it down.
    /// The `unstarted` nodes have never run, and have no such fault. `start all` means all nodes
    /// that are down.
    pub(crate) fn find_nodes(
        &self,
        held: &[HeldPart<'_>],
        unstarted: &[Node],
        names: &RoundNames,
    ) -> Result<Vec<(Node, Option<usize>)>, String> {
        // The faults that leave their nodes dead: `kill`, `terminate` and `power-loss`.
        let kills = Vec::from_iter(
            held.iter()
                .filter(|it| ENDING_KINDS.contains(&it.step.kind())),
        );

        // 1. Find the nodes that the step means. Match by the fault's target word first, because
        //    after `kill leader`, no node has that role.
        let kills_with_word = kills
            .iter()
            .filter(|it| self.nodes == "all" || it.step.target() == self.nodes);
        let mut nodes = Vec::from_iter(kills_with_word.flat_map(|it| it.nodes.clone()));
        if self.nodes == "all" {
            nodes.extend(unstarted);
        }
        if nodes.is_empty() {
            if Naming::of_role(&self.nodes).is_some() && names.nodes(&self.nodes).is_err() {
                return Err(format!(
                    "a node that is down has no role; name it before its fault: `old = {}`",
                    self.nodes
                ));
            }
            nodes = names.nodes(&self.nodes)?;
        }

        // 2. Find the fault of each node. A fault ends as a whole, so the step must start all its
        //    nodes.
        let mut found = Vec::new();
        for node in &nodes {
            match kills.iter().find(|it| it.nodes.contains(node)) {
                Some(fault) if fault.is_within(&nodes) => found.push((*node, Some(fault.index))),
                Some(fault) => {
                    return Err(format!(
                        "the nodes of `{}` can only start together",
                        fault.step
                    ));
                }
                None if unstarted.contains(node) => found.push((*node, None)),
                None => {
                    let (name, nodes) = (node_name(*node), &self.nodes);
                    return Err(format!(
                        "expected nodes that are down; put `kill {nodes}` before it, or give the scenario \
                         `down = [\"{name}\"]`"
                    ));
                }
            }
        }
        Ok(found)
    }
}
