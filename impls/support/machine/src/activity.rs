//! A failure detector for state machines without a clock.

use std::collections::BTreeSet;

use crate::machine::NodeId;
use crate::sorted::Set;

/// The peers that were heard since the last *roll call*, which is the method `call`. A state
/// machine holds a roll call whenever one of its timers expires, and suspects all peers that are
/// missing. So it always suspects stopped nodes in the end. It also suspects other nodes by mistake
/// while messages take longer than this timer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ActivityTracker {
    heard: Set<NodeId>,
}

impl ActivityTracker {
    /// Notes that a peer was heard.
    pub fn hear(&mut self, from: NodeId) {
        self.heard.insert(from);
    }

    /// Holds a roll call: returns the peers that were heard since the previous one, and starts
    /// again.
    pub fn call(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.heard).iter().copied().collect()
    }
}

#[doc(hidden)] // former names
pub use self::ActivityTracker as RollCall;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_is_silent_between_two_calls_is_missing() {
        let mut roll = ActivityTracker::default();
        roll.hear(NodeId(2));
        roll.hear(NodeId(3));
        roll.hear(NodeId(2));
        assert_eq!(roll.call(), [NodeId(2), NodeId(3)].into());
        roll.hear(NodeId(3));
        assert_eq!(roll.call(), [NodeId(3)].into());
        assert!(roll.call().is_empty());
    }
}
