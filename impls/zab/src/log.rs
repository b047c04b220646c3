use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Zxid;
use tribunal_machine::object::Call;
use tribunal_machine::weight::Weigh;

/// One transaction: an entry of the replicated history, which is Zab's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// The transaction's ID: its epoch, and its number in that epoch.
    pub zxid: Zxid,
    /// The command that the object executes once it is committed.
    pub call: Call,
}

impl Weigh for Txn {
    fn weight(&self) -> u64 {
        self.call.weight()
    }
}

/// The transactions of a node. The transactions up to the history's base are deleted. In the names
/// of the methods, *behind* means after.
///
/// Two histories that contain the same zxid are equal up to it, because one leader created that
/// transaction at the end of its own history. They may begin at different points.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct History {
    base: Zxid,
    /// The transactions after `base`. Copies of a node share them, because models copy and compare
    /// a node at most of its steps.
    txns: Arc<Vec<Txn>>,
}

impl History {
    /// An empty history that begins after `base`.
    pub fn behind(base: Zxid) -> Self {
        let txns = Arc::default();
        History { base, txns }
    }

    /// The last deleted transaction.
    pub fn base(&self) -> Zxid {
        self.base
    }

    /// The last transaction, or the base if there is none.
    pub fn last(&self) -> Zxid {
        self.txns.last().map_or(self.base, |txn| txn.zxid)
    }

    /// All transactions, in order.
    pub fn txns(&self) -> &[Txn] {
        &self.txns
    }

    /// The number of transactions up to `zxid`.
    pub fn count_to(&self, zxid: Zxid) -> usize {
        self.txns.partition_point(|txn| txn.zxid <= zxid)
    }

    /// The transactions after `after`, up to `to`.
    pub fn between(&self, after: Zxid, to: Zxid) -> &[Txn] {
        let end = self.count_to(to);
        &self.txns[self.count_to(after).min(end)..end]
    }

    /// The last transaction up to `zxid`, or the base if there is none.
    pub fn floor(&self, zxid: Zxid) -> Zxid {
        let before = self.count_to(zxid).checked_sub(1);
        before.map_or(self.base, |place| self.txns[place].zxid)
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

    /// Deletes all transactions up to `base`.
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
