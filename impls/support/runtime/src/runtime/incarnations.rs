//! Tracks the highest incarnation (the number of its start) that each peer has shown.
//!
//! A peer with a lower incarnation has either lost its promises, because its data folder was
//! restored to an earlier state, or is an old process whose successor already runs. None of its
//! messages may reach the state machine. The same incarnation may appear again after a broken link.
//!
//! Two processes with copies of a folder can have the same incarnation. This is not noticed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tribunal_machine::NodeId;

#[derive(Debug, Default)]
pub(super) struct PeerIncarnations {
    highest: Mutex<BTreeMap<NodeId, u64>>,
}

impl PeerIncarnations {
    /// Notes a peer's incarnation. Returns the reason to refuse it, if there is one.
    pub(super) fn refusal(&self, peer: NodeId, incarnation: u64) -> Option<String> {
        let mut highest = self.highest.lock().unwrap_or_else(PoisonError::into_inner);
        let known = highest.entry(peer).or_default();
        if incarnation < *known {
            return Some(format!(
                "incarnation {incarnation} of {peer} is over: incarnation {known} was here"
            ));
        }
        *known = incarnation;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incarnation_may_return_and_rise_but_never_fall() {
        let seen = PeerIncarnations::default();
        let (two, three) = (NodeId(2), NodeId(3));
        for (peer, incarnation) in [(two, 4), (two, 4), (two, 6), (three, 1)] {
            assert_eq!(seen.refusal(peer, incarnation), None);
        }
        let why = seen.refusal(two, 5).unwrap();
        assert_eq!(why, "incarnation 5 of n2 is over: incarnation 6 was here");
        assert_eq!(seen.refusal(two, 6), None, "a refusal changes nothing");
    }
}
