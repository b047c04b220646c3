//! The locks of a shard, the keys that one node owns.
//!
//! Wait-die (Rosenkrantz, Stearns & Lewis, "System Level Concurrency Control for Distributed
//! Database Systems", 1978): a transaction waits only for younger ones, and dies (is aborted) if an
//! older one is in its way. So there are no deadlocks, on one node or across nodes, and no node has
//! to look for them. Here, a transaction also dies if an older one waits for the lock. Otherwise,
//! younger transactions could forever overtake one that needs many locks.
//!
//! A transaction requests all its locks on a shard at once, each in the strongest mode that it will
//! need, and gets all or none. So there are no lock upgrades, and a waiting transaction holds no
//! locks here.

use std::collections::BTreeMap;

use super::{Key, Operation, TxnId};

/// The mode of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mode {
    /// For reads: any number of transactions can hold it.
    Shared,
    /// For all other operations: only one transaction can hold it, without shared locks.
    Exclusive,
}

/// The locks that a transaction holds or requests.
pub type Locks = BTreeMap<Key, Mode>;

/// Returns the locks that `operations` need, each in the strongest mode for its key.
pub(super) fn needed(operations: &[Operation]) -> Locks {
    let mut locks = Locks::new();
    for operation in operations {
        let mode = match operation.is_read() {
            true => Mode::Shared,
            false => Mode::Exclusive,
        };
        let lock = locks.entry(operation.key()).or_insert(mode);
        *lock = mode.max(*lock);
    }
    locks
}

/// The held and the requested locks of a shard. The maps are ordered by [`TxnId`], which is the
/// transactions' age.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LockTable {
    held: BTreeMap<TxnId, Locks>,
    waiting: BTreeMap<TxnId, Locks>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LockGrants {
    pub(super) granted: Vec<TxnId>,
    pub(super) died: Vec<TxnId>,
}

impl LockTable {
    /// Queues a transaction's request for locks. [`LockTable::grant_or_die`] returns the result.
    pub(super) fn request(&mut self, txn: TxnId, locks: Locks) {
        self.waiting.insert(txn, locks);
    }

    /// Gives a transaction these locks, without checking for conflicts.
    pub(super) fn hold(&mut self, txn: TxnId, locks: Locks) {
        self.held.insert(txn, locks);
    }

    pub(super) fn release(&mut self, txn: TxnId) {
        self.held.remove(&txn);
        self.waiting.remove(&txn);
    }

    pub(super) fn release_shared(&mut self, txn: TxnId) {
        if let Some(locks) = self.held.get_mut(&txn) {
            locks.retain(|_, mode| *mode == Mode::Exclusive);
        }
    }

    /// Grants all possible locks, oldest transaction first. Returns the transactions that got their
    /// locks, and those that must die. With `waits_always`, a seeded bug, none dies.
    pub(super) fn grant_or_die(&mut self, waits_always: bool) -> LockGrants {
        let mut grants = LockGrants::default();
        for (txn, locks) in std::mem::take(&mut self.waiting) {
            // The older transactions that still wait are already back in `self.waiting`, so they
            // count as blockers.
            let blockers: Vec<TxnId> = self.blockers(txn, &locks).collect();
            if blockers.is_empty() {
                self.held.insert(txn, locks);
                grants.granted.push(txn);
            } else if waits_always || blockers.iter().all(|other| *other > txn) {
                // All blockers are younger (have greater ids), so this transaction may wait.
                self.waiting.insert(txn, locks);
            } else {
                grants.died.push(txn);
            }
        }
        grants
    }

    /// The holders of conflicting locks, and the older transactions that request them.
    fn blockers(&self, txn: TxnId, locks: &Locks) -> impl Iterator<Item = TxnId> {
        let others = self.held.iter().chain(self.waiting.range(..txn));
        let rivals = others.filter(|(_, theirs)| is_conflict(locks, theirs));
        rivals.map(|(other, _)| *other)
    }

    pub(super) fn by_key(&self) -> BTreeMap<Key, BTreeMap<TxnId, Mode>> {
        let mut keys = BTreeMap::<Key, BTreeMap<TxnId, Mode>>::new();
        for (txn, locks) in &self.held {
            for (key, mode) in locks {
                keys.entry(*key).or_default().insert(*txn, *mode);
            }
        }
        keys
    }

    /// Pairs of a waiting transaction, and one that it waits for.
    pub(super) fn waits_for(&self) -> impl Iterator<Item = (TxnId, TxnId)> {
        let waiting = self.waiting.iter();
        waiting.flat_map(|(txn, locks)| self.blockers(*txn, locks).map(|other| (*txn, other)))
    }
}

fn is_conflict(one: &Locks, other: &Locks) -> bool {
    one.iter().any(|(key, mode)| {
        let theirs = other.get(key);
        theirs.is_some_and(|theirs| (*mode).max(*theirs) == Mode::Exclusive)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tribunal_machine::machine::NodeId;

    fn txn(stamp: u64) -> TxnId {
        TxnId {
            stamp,
            coordinator: NodeId(1),
            incarnation: 1,
        }
    }

    fn locks(shared: &[Key], exclusive: &[Key]) -> Locks {
        let shared = shared.iter().map(|key| (*key, Mode::Shared));
        let exclusive = exclusive.iter().map(|key| (*key, Mode::Exclusive));
        shared.chain(exclusive).collect()
    }

    /// Requests locks. Returns the stamps of the transactions that are granted theirs, and of those
    /// that die.
    fn ask(table: &mut LockTable, stamp: u64, locks: Locks) -> (Vec<u64>, Vec<u64>) {
        table.request(txn(stamp), locks);
        settle(table)
    }

    fn settle(table: &mut LockTable) -> (Vec<u64>, Vec<u64>) {
        let grants = table.grant_or_die(false);
        let stamps = |txns: Vec<TxnId>| txns.into_iter().map(|txn| txn.stamp).collect();
        (stamps(grants.granted), stamps(grants.died))
    }

    #[test]
    fn an_exclusive_lock_has_one_holder_and_a_shared_lock_many() {
        let mut table = LockTable::default();
        assert_eq!(ask(&mut table, 5, locks(&[1, 2], &[])), (vec![5], vec![]));
        assert_eq!(ask(&mut table, 6, locks(&[1], &[3])), (vec![6], vec![]));
        assert_eq!(ask(&mut table, 7, locks(&[], &[2])), (vec![], vec![7]));
        assert_eq!(ask(&mut table, 8, locks(&[3], &[])), (vec![], vec![8]));
    }

    #[test]
    fn the_older_waits_and_the_younger_dies() {
        let mut table = LockTable::default();
        assert_eq!(ask(&mut table, 5, locks(&[], &[1])), (vec![5], vec![]));
        assert_eq!(ask(&mut table, 4, locks(&[], &[1])), (vec![], vec![]));
        assert_eq!(table.waits_for().collect::<Vec<_>>(), [(txn(4), txn(5))]);
        // A waiting transaction blocks younger ones too.
        assert_eq!(ask(&mut table, 6, locks(&[1], &[])), (vec![], vec![6]));
        table.release(txn(5));
        assert_eq!(settle(&mut table), (vec![4], vec![]));
    }

    #[test]
    fn a_waiting_transaction_dies_if_an_older_one_blocks_it() {
        let mut table = LockTable::default();
        assert_eq!(ask(&mut table, 9, locks(&[], &[1])), (vec![9], vec![]));
        assert_eq!(ask(&mut table, 5, locks(&[], &[1, 2])), (vec![], vec![]));
        assert_eq!(ask(&mut table, 4, locks(&[2], &[])), (vec![4], vec![5]));
    }

    #[test]
    fn a_transaction_gets_all_its_locks_or_none() {
        let mut table = LockTable::default();
        assert_eq!(ask(&mut table, 5, locks(&[], &[1])), (vec![5], vec![]));
        assert_eq!(ask(&mut table, 4, locks(&[], &[1, 2])), (vec![], vec![]));
        assert_eq!(table.by_key().keys().collect::<Vec<_>>(), [&1]);
        table.release(txn(5));
        assert_eq!(settle(&mut table), (vec![4], vec![]));
        assert_eq!(table.by_key().keys().collect::<Vec<_>>(), [&1, &2]);
    }

    #[test]
    fn shared_locks_can_go_first() {
        let mut table = LockTable::default();
        assert_eq!(ask(&mut table, 5, locks(&[1], &[2])), (vec![5], vec![]));
        table.release_shared(txn(5));
        assert_eq!(ask(&mut table, 6, locks(&[], &[1])), (vec![6], vec![]));
        assert_eq!(ask(&mut table, 7, locks(&[2], &[])), (vec![], vec![7]));
    }

    #[test]
    fn the_strongest_lock_that_is_needed_is_asked_for() {
        let read = |key| Operation::Read { key };
        let write = |key| Operation::Write { key, value: 1 };
        let operations = [read(1), write(2), read(2), read(3), write(3)];
        assert_eq!(needed(&operations), locks(&[1], &[2, 3]));
    }
}
