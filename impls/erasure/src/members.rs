//! The rules for changing the members of the erasure-coded store. All nodes apply the same changes,
//! through a replicated log.
//!
//! An erasure code splits each value (*text*) into k + `parity` pieces, any k of which restore it.
//! Each piece belongs to one node, its *holder*. The holders that are not excluded are the
//! *keepers*, and with n of them, a quorum is ⌈(n + k) / 2⌉. A version of a text is *finished* once
//! a quorum has stored its pieces. A keeper *knows* a finished version if it has heard of it, even
//! without having a piece.
//!
//! One change of the keepers is safe by itself, because the quorums before and after it have k
//! nodes in common. Take five keepers and k = 2. A write reaches four of them. After one has left,
//! a read asks three of the remaining four, and at least two of those have a piece.
//!
//! Two changes in a row may lose that overlap. So after each change, every keeper *repairs*: it
//! reads all texts that it knows, and stores their pieces on the current keepers. The next change
//! usually waits for these repairs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal_own::{NodeId, Object, Setup};

use super::code::Code;
use super::piece_holders;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Change {
    /// The node was silent. This is the unsafe predecessor of `Leave`: it can exclude the only node
    /// that knows a text. Logs of earlier releases have it, so its rule must stay as it is.
    Out(NodeId),
    /// The node has returned. This is the predecessor of `Return`, and can wait for repairs that
    /// need the node. Its rule must stay too.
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
        let holders = &piece_holders(setup);
        let code = Code::from_setup(setup);
        match change {
            Change::Repaired(changes, _) => changes == self.changes,
            Change::Damaged(_) => true,
            Change::Leave(node) => {
                self.do_enough_remain(node, holders) && self.can_spare(node, holders, code)
            }
            // A return should not wait for the repairs, because they may need the node.
            Change::Return(node) => {
                self.out.contains(&node)
                    && (self.will_quorums_know_all(holders, code)
                        || self.is_single_change(node, holders))
            }
            Change::Out(node) => self.can_spare(node, holders, code),
            Change::In(node) => self.out.contains(&node) && self.is_single_change(node, holders),
        }
    }

    fn keepers_among(&self, holders: &[NodeId]) -> impl Iterator<Item = NodeId> {
        holders
            .iter()
            .copied()
            .filter(|node| !self.out.contains(node))
    }

    /// Returns whether enough keepers remain if `node` leaves.
    ///
    /// Suppose that only n1 remains, and stores a new text. No other node knows that text. If n2
    /// then returns, and n1 leaves before it has repaired, the text is gone. So two keepers must
    /// remain. A cluster of two nodes may shrink to one, but only if the leaving node has finished
    /// its own repairs.
    fn do_enough_remain(&self, node: NodeId, holders: &[NodeId]) -> bool {
        let do_two_remain = self.keepers_among(holders).count() > 2;
        let is_repaired_pair = holders.len() == 2 && self.has_repaired(node);
        do_two_remain || is_repaired_pair
    }

    /// Returns whether `node` is a keeper, and the others can restore every text without it.
    ///
    /// Only the others must have finished their repairs. A whole quorum knows each finished
    /// version, so one of them has repaired it, unless `node` was once the only keeper.
    fn can_spare(&self, node: NodeId, holders: &[NodeId], code: Code) -> bool {
        let is_keeper = holders.contains(&node) && !self.out.contains(&node);
        let has_spare_piece = self.out.len() < code.parity;
        let mut others = self.keepers_among(holders).filter(|keeper| *keeper != node);
        is_keeper && has_spare_piece && others.all(|keeper| self.has_repaired(keeper))
    }

    /// Returns whether every version will be at most one change old if `node` returns.
    fn is_single_change(&self, node: NodeId, holders: &[NodeId]) -> bool {
        // The return of the last node to leave only undoes that change. Every version was then
        // written under one of these two sets of keepers, which are one change apart.
        let undoes_last_change = self.gone == Some(node);
        let mut keepers = self.keepers_among(holders);
        undoes_last_change || keepers.all(|keeper| self.has_repaired(keeper))
    }

    /// Returns whether, after a return, each quorum has a keeper that knows each finished version.
    /// One such keeper is enough: a read learns of the version from it, and then waits for k
    /// pieces, even if that takes more than a quorum.
    ///
    /// At least k keepers know each finished version. A quorum has learnt of it, and that is more
    /// than k nodes while any keeper can be spared. Only one of them can leave before the next
    /// repairs. So a quorum must leave out fewer than k keepers. With five keepers after the return
    /// and k = 3, a quorum is four, and leaves out one.
    fn will_quorums_know_all(&self, holders: &[NodeId], code: Code) -> bool {
        let k = code.data;
        let n_after_return = self.keepers_among(holders).count() + 1;
        let left_out_by_quorum = (n_after_return - k) / 2;
        left_out_by_quorum < k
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
