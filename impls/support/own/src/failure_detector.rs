//! A failure detector that needs no clock.

use std::collections::BTreeMap;

use tribunal_machine::NodeId;

/// A failure detector that counts the ticks since each other node was heard. It may suspect a slow
/// node by mistake, so safety must not depend on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FailureDetector(BTreeMap<NodeId, u8>);

impl FailureDetector {
    /// Counts one more tick of silence for each peer. After `patience` silent ticks, a node is
    /// suspected.
    pub fn tick(&mut self, peers: impl Iterator<Item = NodeId>, patience: u8) {
        for peer in peers {
            let silence = self.0.entry(peer).or_default();
            *silence = patience.min(silence.saturating_add(1));
        }
    }

    /// Notes that a node was heard.
    pub fn hear(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Returns whether a node has been silent for `patience` ticks.
    pub fn suspects(&self, node: NodeId, patience: u8) -> bool {
        self.0.get(&node).is_some_and(|ticks| *ticks >= patience)
    }
}

#[doc(hidden)] // former names
pub use self::FailureDetector as Watch;
