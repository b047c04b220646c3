//! The rules for changing the members of the erasure-coded store. All nodes apply the same changes,
//! through a replicated log.
//!
//! The store splits each value (*text*) into pieces, one for each *keeper*: a node that stores
//! pieces and is not excluded. With n keepers, and k pieces to restore a text, a quorum is
//! ⌈(n + k) / 2⌉. A version of a text is *finished* once a quorum has stored its pieces. A keeper
//! *knows* a text if it has heard of a finished version, even without holding a piece.
//!
//! One change of the keepers is safe by itself: quorums of ⌈(n + k) / 2⌉ before it and
//! ⌈(n - 1 + k) / 2⌉ after it have k nodes in common. So a read still finds enough pieces of
//! earlier writes. Two changes in a row may lose that. So after each change, every keeper
//! *repairs*: it reads all texts that it knows, and stores their pieces on the current keepers. The
//! next change usually waits for these repairs.
//!
//! Take five keepers and k = 2. A write reaches four of them. After one has left, a read asks three
//! of the remaining four, and at least two of those have a piece. The rules are:
//!
//! | change | allowed if |
//! |---|---|
//! | `Out` | all other keepers have repaired, and the code has a spare piece for each excluded node |
//! | `Leave` | `Out` is allowed, and either two keepers remain, or there are only two nodes and both have repaired |
//! | `In` | all keepers have repaired, or the node was the last to leave |
//! | `Return` | `In` is allowed, or the new quorum leaves out fewer than k keepers |
//!
//! The store proposes only `Leave` and `Return`. Logs of earlier releases have `Out` and `In`,
//! whose rules must therefore stay as they are.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal_own::{NodeId, Object, Setup};

use super::code::Code;
use super::piece_holders;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Change {
    /// The node was silent. Only logs of earlier releases have this, and they must keep their
    /// meaning.
    Out(NodeId),
    /// The node has returned. Like `Out`, only logs of earlier releases have this.
    In(NodeId),
    /// The node's disk has damaged pieces.
    Damaged(NodeId),
    /// The node has repaired all texts that it knows, since the change with this number.
    Repaired(u64, NodeId),
    /// The node was silent for too long.
    Leave(NodeId),
    /// The node has returned.
    Return(NodeId),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members {
    /// The number of changes so far.
    pub changes: u64,
    /// The excluded nodes.
    pub out: BTreeSet<NodeId>,
    /// The nodes that have not finished their repairs.
    repairing: BTreeSet<NodeId>,
    /// The last node that was excluded, unless any node has returned since.
    gone: Option<NodeId>,
}

impl Members {
    pub fn has_repaired(&self, node: NodeId) -> bool {
        !self.repairing.contains(&node)
    }

    /// Returns whether all nodes keep pieces, and no known piece is missing.
    pub fn are_whole(&self) -> bool {
        self.out.is_empty() && self.repairing.is_empty()
    }

    /// Returns whether a change is safe in this state.
    pub fn allows(&self, change: Change, setup: &Setup) -> bool {
        // `holders` has the keepers and the excluded nodes. `n` and `k` are as in the module's
        // text.
        let holders = piece_holders(setup);
        let k = Code::from_setup(setup).data;
        let keepers = holders.iter().filter(|node| !self.out.contains(node));
        let n = keepers.clone().count();
        let mut repairing = keepers.filter(|node| !self.has_repaired(**node));
        match change {
            Change::Repaired(changes, _) => changes == self.changes,
            Change::Damaged(_) => true,
            // The leaving node need not have finished its own repairs. Each finished version is
            // known to a whole quorum, so another keeper knows the same text, and has repaired it.
            // `Leave` handles the case of a single keeper.
            Change::Out(node) => {
                holders.contains(&node)
                    && !self.out.contains(&node)
                    && self.out.len() < Code::from_setup(setup).parity
                    && repairing.all(|keeper| *keeper == node)
            }
            // The return of the last node to leave only undoes that change. Every version was then
            // written under one of these two sets of keepers, which are one change apart.
            Change::In(node) => {
                let undoes_last_change = self.gone == Some(node);
                self.out.contains(&node) && (undoes_last_change || repairing.next().is_none())
            }
            // Suppose that only n1 remains, and stores a new text. No other node knows that text.
            // If n2 then returns, and n1 leaves before it has repaired, the text is gone. So two
            // keepers must remain. A cluster of two nodes may shrink to one, but only if the
            // leaving node has finished its own repairs too.
            Change::Leave(node) => {
                let do_two_remain = n > 2;
                let is_repaired_pair = holders.len() == 2 && self.has_repaired(node);
                (do_two_remain || is_repaired_pair) && self.allows(Change::Out(node), setup)
            }
            // A return should not wait for the repairs, because they may need the node. At least k
            // keepers know each finished version. So if a quorum leaves out fewer than k, it
            // includes one of them, and the return is safe at once.
            Change::Return(node) => {
                // After the return, there are n + 1 keepers, and a quorum has ⌈(n + 1 + k) / 2⌉.
                let left_out_by_quorum = (n + 1 - k) / 2;
                let is_safe_at_once = self.out.contains(&node) && left_out_by_quorum < k;
                is_safe_at_once || self.allows(Change::In(node), setup)
            }
        }
    }

    fn apply_change(&mut self, change: Change, setup: &Setup) {
        match change {
            Change::Repaired(_, node) => {
                self.repairing.remove(&node);
                return;
            }
            // The keepers stay the same. This counts as a change only to start the repairs, which
            // replace the damaged pieces.
            Change::Damaged(_) => {}
            Change::Out(node) | Change::Leave(node) => {
                self.out.insert(node);
                self.gone = Some(node);
            }
            Change::In(node) | Change::Return(node) => {
                self.out.remove(&node);
                self.gone = None;
            }
        }
        self.changes += 1;
        // After every change, all nodes must repair again.
        self.repairing = piece_holders(setup).into_iter().collect();
    }
}

impl Object for Members {
    type State = Members;
    type Call = Change;
    type Return = bool;

    /// Refuses every change. The allowed changes depend on the setup: see [`Object::perform_at`].
    fn perform(_: &mut Members, _: &Change) -> bool {
        false
    }

    fn perform_at(members: &mut Members, change: &Change, setup: &Setup) -> bool {
        let allows = members.allows(*change, setup);
        if allows {
            members.apply_change(*change, setup);
        }
        allows
    }

    /// Returns the sample call with this number, which `Object` requires for models. The store
    /// itself proposes its changes.
    fn change(number: u64) -> Change {
        Change::Out(NodeId(number as u8 + 1))
    }
}
