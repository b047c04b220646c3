//! Tracks the highest incarnation (the number of its start) that each peer has shown.
//!
//! A peer with a lower incarnation is an old process whose successor already runs, or has an older
//! copy of its data folder. None of its messages may reach the state machine. The same incarnation
//! may appear again after a broken link.
//!
//! Older copies can have any incarnation, so `folders.rs` has its own rules for them.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tribunal_machine::NodeId;
use tribunal_machine::folders::FolderId;

#[derive(Debug, Default)]
pub(super) struct PeerIncarnations {
    highest: Mutex<BTreeMap<NodeId, u64>>,
    /// The folder whose starts `highest` counts.
    folders: Mutex<BTreeMap<NodeId, FolderId>>,
}

impl PeerIncarnations {
    /// Notes a peer's accepted folder. Returns whether it replaces another one, whose incarnation
    /// is then forgotten.
    pub(super) fn note_folder(&self, peer: NodeId, folder: FolderId) -> bool {
        let earlier = self.folders.lock().insert(peer, folder);
        let is_replaced = earlier.is_some_and(|earlier| earlier != folder);
        if is_replaced {
            self.highest.lock().remove(&peer);
        }
        is_replaced
    }

    /// Notes a peer's incarnation. Returns the reason to refuse it, if there is one.
    pub(super) fn refusal(&self, peer: NodeId, incarnation: u64) -> Option<String> {
        let mut highest = self.highest.lock();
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

    #[test]
    fn a_folder_that_replaces_a_mistyped_one_may_have_had_fewer_starts() {
        let (seen, peer) = (PeerIncarnations::default(), NodeId(2));
        assert!(!seen.note_folder(peer, FolderId(9)));
        assert_eq!(seen.refusal(peer, 3), None);

        assert!(seen.note_folder(peer, FolderId(1)));
        assert_eq!(seen.refusal(peer, 2), None);
    }
}
