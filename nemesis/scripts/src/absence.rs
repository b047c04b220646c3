//! Works out which nodes are *away*: down, or cut off from the main group. This follows from the
//! links, however a step has named them.
//!
//! The player of scripts and their dry run (`outline`) both use this, so that a step such as
//! `old = leader` chooses among the nodes that are not away.

use std::collections::BTreeSet;

use tribunal_adapter::node_names::declared_stack;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{FaultKind, Node};

/// The weight of a whole service, which its nodes share. It is large enough that a node of the
/// largest cluster still gets some.
const SERVICE_WEIGHT: usize = 1000;

/// The state of the processes and links of a system.
#[derive(Default)]
pub(crate) struct Topology {
    /// The nodes that are dead, paused or otherwise out of order.
    pub down: Vec<Node>,
    /// The links that are cut. Two nodes cannot talk if their link is cut in either direction.
    cut: BTreeSet<(Node, Node)>,
    /// The nodes that faults targeted, in the order of the faults. Of two equal sides, the targeted
    /// one counts as cut off.
    aimed_at: Vec<Node>,
}

impl Topology {
    /// Adds a fault that is in place, with the nodes that it has hit and the links that it cuts.
    pub fn add(&mut self, fault: &ScheduledFault, hit: &[Node], cut: Vec<(Node, Node)>) {
        if !fault.fault.info().takes_nodes_away {
            return;
        }
        if fault.fault != FaultKind::Partition {
            self.down.extend(hit);
        }
        self.cut.extend(cut);

        // A fault that lists its links counts as targeting the first end of each: `partition n1 n2`
        // targets n1.
        if fault.links.is_empty() {
            self.aimed_at.extend(hit);
        }
        self.aimed_at.extend(fault.links.iter().map(|link| link.0));
    }

    /// Returns the nodes that are down or cut off. The targets of the latest fault come last.
    pub fn away(&self, node_count: Node) -> Vec<Node> {
        // Find the main group twice. First with all nodes, because a minority stays one even if the
        // other side dies. Then without the nodes that are down, because they connect nobody.
        let mut present = self.main_group((1..=node_count).collect());
        present.retain(|node| !self.down.contains(node));
        let present = self.main_group(present);

        let mut away = Vec::from_iter((1..=node_count).filter(|node| !present.contains(node)));
        away.sort_by_key(|node| self.aimed_at.iter().rposition(|it| it == node));
        away
    }

    /// Returns the largest group of these nodes that reach each other, directly or through others.
    fn main_group(&self, mut rest: Vec<Node>) -> Vec<Node> {
        let mut groups = Vec::new();
        while let Some(first) = rest.pop() {
            let mut group = vec![first];
            let mut visited = 0;
            while let Some(&node) = group.get(visited) {
                group.extend(rest.extract_if(.., |other| self.can_talk(node, *other)));
                visited += 1;
            }
            groups.push(group);
        }

        let main = groups.into_iter().max_by_key(|group| {
            let is_spared = group.iter().all(|node| !self.aimed_at.contains(node));
            (weight_of(group), is_spared)
        });
        main.unwrap_or_default()
    }

    fn can_talk(&self, one: Node, other: Node) -> bool {
        !self.cut.contains(&(one, other)) && !self.cut.contains(&(other, one))
    }
}

/// Returns the size of a group, with each service counting the same. Otherwise a large store would
/// never be cut off from a small application.
fn weight_of(group: &[Node]) -> usize {
    // The stack is the list of the system's services. Without one, all nodes count the same.
    let Some(stack) = declared_stack() else {
        return group.len();
    };
    // Only the services that keep running count, and not the jobs of the start.
    let shares = stack.lasting_services().map(|service| {
        let members = service.nodes().filter(|node| group.contains(node));
        SERVICE_WEIGHT * members.count() / usize::from(service.count)
    });
    shares.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn away(node_count: Node, cut: &[(Node, Node)], down: &[Node], aimed_at: &[Node]) -> Vec<Node> {
        let topology = Topology {
            down: down.to_vec(),
            cut: cut.iter().copied().collect(),
            aimed_at: aimed_at.to_vec(),
        };
        topology.away(node_count)
    }

    #[test]
    fn the_smaller_side_is_away_whichever_was_named() {
        assert_eq!(away(3, &[(1, 3), (3, 2)], &[], &[1, 2]), [3]);
        assert_eq!(away(3, &[(1, 3), (3, 2)], &[1, 2], &[]), [1, 2, 3]);
    }

    #[test]
    fn the_named_side_is_away_if_both_sides_are_equal() {
        assert_eq!(away(2, &[(1, 2)], &[], &[1]), [1]);
        assert_eq!(away(2, &[(1, 2)], &[], &[2]), [2]);
    }

    #[test]
    fn a_node_is_present_until_its_last_neighbour_dies() {
        let cut = [(1, 2), (1, 3), (1, 4)];
        assert!(away(5, &cut, &[], &[1]).is_empty());
        assert_eq!(away(5, &cut, &[5], &[1, 5]), [1, 5]);
    }
}
