//! The log of a Zab node, which the paper calls its *history*: transactions in the order of their
//! zxids.
//!
//! Compaction replaces the oldest transactions with a snapshot, and deletes them from the history.
//! The zxid of the last of them stays as the history's *base*. With zxids written as
//! `epoch.counter`:
//!
//! ```text
//!   1.1  1.2 | 1.3  3.1  3.2      base() = 1.2         count_to(3.1) = 2
//!   deleted  | kept               last() = 3.2         floor(2.7) = 1.3
//! ```
//!
//! "Up to" always includes the given zxid, and "after" excludes it. In the names of methods,
//! *behind* means after.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Zxid;
use tribunal_machine::object::Call;
use tribunal_machine::weight::Weigh;

/// One transaction: an entry of the history.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// The transaction's ID: its epoch, and its number in that epoch.
    pub zxid: Zxid,
    /// The command that the replicated state machine executes once the transaction is committed.
    pub call: Call,
}

// The weight is the approximate size, which limits how much is sent at once.
impl Weigh for Txn {
    fn weight(&self) -> u64 {
        self.call.weight()
    }
}

/// The transactions that a node has not yet compacted.
///
/// Two histories that contain the same zxid are equal up to it, because one leader created that
/// transaction at the end of its own history. Their bases may differ, since each node compacts by
/// itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct History {
    /// The zxid of the last compacted transaction, or `0.0` if there is none.
    base: Zxid,
    /// The transactions after `base`. The model checker clones and compares a node at most steps.
    /// To make that cheap, clones share this list until one of them changes it.
    txns: Arc<Vec<Txn>>,
}

impl History {
    /// An empty history that begins after `base`.
    pub fn behind(base: Zxid) -> Self {
        let txns = Arc::default();
        History { base, txns }
    }

    /// The zxid of the last compacted transaction.
    pub fn base(&self) -> Zxid {
        self.base
    }

    /// The zxid of the last transaction, or the base if there is none.
    pub fn last(&self) -> Zxid {
        self.txns.last().map_or(self.base, |txn| txn.zxid)
    }

    /// All transactions after the base, in order.
    pub fn txns(&self) -> &[Txn] {
        &self.txns
    }

    /// The number of transactions after the base, up to `zxid`.
    pub fn count_to(&self, zxid: Zxid) -> usize {
        self.txns.partition_point(|txn| txn.zxid <= zxid)
    }

    /// The transactions after `after`, up to `to`. Empty if `after` is the later of the two.
    pub fn between(&self, after: Zxid, to: Zxid) -> &[Txn] {
        let end = self.count_to(to);
        let start = self.count_to(after).min(end);
        &self.txns[start..end]
    }

    /// The zxid of the last transaction up to `zxid`, or the base if there is none.
    ///
    /// A leader calls this with the last zxid of a follower, to find the last transaction that both
    /// have. The follower must truncate its history there.
    pub fn floor(&self, zxid: Zxid) -> Zxid {
        let last_index = self.count_to(zxid).checked_sub(1);
        last_index.map_or(self.base, |index| self.txns[index].zxid)
    }

    /// Adds transactions at the end.
    pub fn extend(&mut self, txns: &[Txn]) {
        Arc::make_mut(&mut self.txns).extend_from_slice(txns);
    }

    /// Deletes all transactions after `zxid`.
    pub fn truncate_behind(&mut self, zxid: Zxid) {
        let kept = self.count_to(zxid);
        Arc::make_mut(&mut self.txns).truncate(kept);
    }

    /// Compacts the history: deletes all transactions up to `base`, and makes that the new base.
    pub fn begin_behind(&mut self, base: Zxid) {
        let dropped = self.count_to(base);
        Arc::make_mut(&mut self.txns).drain(..dropped);
        self.base = base;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zxid(epoch: u32, counter: u32) -> Zxid {
        Zxid { epoch, counter }
    }

    fn history(zxids: &[Zxid]) -> History {
        let mut history = History::default();
        for zxid in zxids {
            let (zxid, call) = (*zxid, Call::Register);
            history.extend(&[Txn { zxid, call }]);
        }
        history
    }

    fn zxids(txns: &[Txn]) -> Vec<Zxid> {
        txns.iter().map(|txn| txn.zxid).collect()
    }

    #[test]
    fn the_last_transaction_that_two_histories_share_is_found_by_its_zxid() {
        let history = history(&[zxid(1, 1), zxid(1, 2), zxid(3, 1)]);
        let floors = [zxid(0, 0), zxid(1, 2), zxid(2, 7), zxid(3, 1), zxid(4, 1)];
        assert_eq!(
            floors.map(|last| history.floor(last)),
            [zxid(0, 0), zxid(1, 2), zxid(1, 2), zxid(3, 1), zxid(3, 1)]
        );
    }

    #[test]
    fn a_range_excludes_its_first_zxid_and_includes_its_last() {
        let history = history(&[zxid(1, 1), zxid(1, 2), zxid(3, 1)]);
        let between = |after, to| zxids(history.between(after, to));
        assert_eq!(between(zxid(1, 1), zxid(3, 1)), [zxid(1, 2), zxid(3, 1)]);
        assert_eq!(between(zxid(0, 0), zxid(1, 1)), [zxid(1, 1)]);
        assert_eq!(between(zxid(3, 1), zxid(1, 1)), []);
    }

    #[test]
    fn a_history_that_begins_later_ends_where_it_did() {
        let mut history = history(&[zxid(1, 1), zxid(1, 2)]);
        history.begin_behind(zxid(1, 1));
        assert_eq!(zxids(history.txns()), [zxid(1, 2)]);
        history.begin_behind(zxid(1, 2));
        assert_eq!((history.base(), history.last()), (zxid(1, 2), zxid(1, 2)));
        assert_eq!(history.floor(zxid(2, 1)), zxid(1, 2));
    }

    #[test]
    fn a_truncated_history_keeps_what_it_is_cut_behind() {
        let mut history = history(&[zxid(1, 1), zxid(1, 2), zxid(2, 1)]);
        history.truncate_behind(zxid(1, 2));
        assert_eq!(history.last(), zxid(1, 2));
        history.truncate_behind(zxid(0, 0));
        assert_eq!(history.last(), zxid(0, 0));
    }
}
