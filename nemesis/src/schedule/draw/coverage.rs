//! Makes the faults of one kind hit every node once before they hit one again.

use std::collections::BTreeSet;

use crate::schedule::Targets;
use crate::vocabulary::Node;

/// Tracks the nodes that one kind of fault has yet to hit. A *round* ends when every node has been
/// hit.
pub(super) struct NodeCoverage {
    nodes: Node,
    /// The maximum number of nodes that one fault can hit without touching a majority.
    most: usize,
    /// The nodes that were not hit in this round.
    missed: BTreeSet<Node>,
    /// True if later faults must hit the remaining nodes. That holds only in the first round, and
    /// if there is time.
    must_complete: bool,
    /// The number of faults of this kind that remain to be placed, including the next. `place_slot`
    /// counts it down.
    pub faults_left: usize,
}

impl NodeCoverage {
    pub fn new(nodes: usize, most: usize, must_complete: bool) -> NodeCoverage {
        let nodes = nodes as Node;
        NodeCoverage {
            nodes,
            most,
            missed: (1..=nodes).collect(),
            must_complete: must_complete && most > 0,
            faults_left: 0,
        }
    }

    pub fn expect_faults(&mut self, count: usize) {
        self.faults_left = count;
        // A single fault would have to hit all nodes at once.
        self.must_complete &= count > 1;
    }

    /// Returns the number of nodes that the next fault must hit for the first time.
    pub fn least(&self) -> usize {
        // The next fault must take the nodes that the later faults cannot cover.
        let later = self.most * self.faults_left.saturating_sub(1);
        match self.must_complete {
            true => self.missed.len().saturating_sub(later),
            false => 0,
        }
    }

    /// Divides nodes into the nodes that were not hit in this round, and the others.
    pub fn split(&self, nodes: Vec<Node>) -> (Vec<Node>, Vec<Node>) {
        let is_missed = |node: &Node| self.missed.contains(node);
        nodes.into_iter().partition(is_missed)
    }

    pub fn record_hit(&mut self, targets: &Targets) {
        match targets {
            // The node of a role is not known in advance. The other targets appear only after
            // conversion to the whole system.
            Targets::Role(_) | Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_) => {}
            Targets::All | Targets::Rolling => self.missed.clear(),
            Targets::Nodes(nodes) => self.missed.retain(|node| !nodes.contains(node)),
        }
        if self.missed.is_empty() {
            self.missed = (1..=self.nodes).collect();
            self.must_complete = false;
        }
    }
}
