//! The membership: all nodes agree, through a log, on which of them are *keepers* that store pieces
//! of the values (*texts*). Below, n is the number of keepers, and k the number of pieces that
//! restore a text. In the code, they are `count` and `data`.
//!
//! Only one node leaves or returns at a time. So a read still finds enough pieces of earlier writes:
//! quorums of ⌈(n + k) / 2⌉ before the change and ⌈(n - 1 + k) / 2⌉ after it have k nodes in common.
//!
//! A node leaves only when all missing pieces are restored. A return must not wait for that,
//! because the repairs may need the node. A return is safe at once if it restores the previous
//! state. It is also safe if a quorum leaves out fewer than k keepers: at least k keepers know each
//! finished version, so one of them is in the quorum.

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
    /// The last node that was excluded, if there was no change since.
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
        let places = piece_holders(setup);
        let data = Code::from_setup(setup).data;
        let keepers = places.iter().filter(|node| !self.out.contains(node));
        let count = keepers.clone().count();
        let mut waits = keepers.filter(|node| !self.has_repaired(**node));
        match change {
            Change::Repaired(changes, _) => changes == self.changes,
            Change::Damaged(_) => true,
            // The leaving node need not have finished its own repairs. The remaining keepers know
            // the same texts, because a quorum knows each finished version.
            Change::Out(node) => {
                places.contains(&node)
                    && !self.out.contains(&node)
                    && self.out.len() < Code::from_setup(setup).parity
                    && waits.all(|waits| *waits == node)
            }
            Change::In(node) => {
                self.out.contains(&node) && (self.gone == Some(node) || waits.next().is_none())
            }
            // A single keeper is the only node to know its texts, until it has repaired them for
            // another. So a single keeper may remain only if there are just two nodes, and both
            // know all texts.
            Change::Leave(node) => {
                let is_spare = count > 2 || places.len() == 2 && self.has_repaired(node);
                is_spare && self.allows(Change::Out(node), setup)
            }
            Change::Return(node) => {
                // After the return, there are n + 1 keepers, and a quorum has ⌈(n + 1 + k) / 2⌉. So
                // it leaves out ⌊(n + 1 - k) / 2⌋. If that is less than k, the return is safe at
                // once.
                let beyond_quorum = (count + 1 - data) / 2;
                self.out.contains(&node) && beyond_quorum < data
                    || self.allows(Change::In(node), setup)
            }
        }
    }

    fn apply_change(&mut self, change: Change, setup: &Setup) {
        match change {
            Change::Repaired(_, node) => {
                self.repairing.remove(&node);
                return;
            }
            // All nodes write the texts that they know again, and repeat their open operations.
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
