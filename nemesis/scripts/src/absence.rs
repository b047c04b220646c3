//! The nodes that are cut off. That follows from the links, however a step has named them.

use std::collections::BTreeSet;

use tribunal_adapter::node_names::declared_stack;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{FaultKind, Node};

/// The weight of a whole service. A node of the largest cluster still has some of it.
const SERVICE_WEIGHT: usize = 1000;

/// The state of the processes and links of a system.
#[derive(Default)]
pub(crate) struct Topology {
    /// The nodes that are dead, paused or otherwise out of order.
    pub down: Vec<Node>,
    /// Two nodes cannot talk if their link is cut in either direction.
    cut: BTreeSet<(Node, Node)>,
    /// The nodes that faults were aimed at, in their order. Of two equal sides, theirs is cut off.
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

        if fault.links.is_empty() {
            self.aimed_at.extend(hit);
        }
        self.aimed_at.extend(fault.links.iter().map(|link| link.0));
    }

    /// The nodes that are down or cut off. Those of the latest fault come last.
    pub fn away(&self, node_count: Node) -> Vec<Node> {
        // A minority stays one if the other side dies, and a node that is down connects nobody.
        let mut present = self.main_group((1..=node_count).collect());
        present.retain(|node| !self.down.contains(node));
        let present = self.main_group(present);

        let mut away = Vec::from_iter((1..=node_count).filter(|node| !present.contains(node)));
        away.sort_by_key(|node| self.aimed_at.iter().rposition(|it| it == node));
        away
    }

    /// The largest group of these nodes that reach each other, directly or through others.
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

/// Each service counts the same, or a large store would never be cut off from a small application.
fn weight_of(group: &[Node]) -> usize {
    let Some(stack) = declared_stack() else {
        return group.len();
    };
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
    fn of_equal_sides_the_named_one_is_away() {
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
