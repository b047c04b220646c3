//! Finds the keys whose order of versions the reads do not reveal, and guesses that order.
//!
//! For example, T1 and T2 both write a register without reading it, so either version may be the
//! earlier one. Most stores order versions by real time. So if T1 committed first, the guess is a
//! write-write edge from T1 to T2.

use super::{INITIAL, KeyRead, TxnOp, VersionIndex, txn_of};
use crate::sort::sort_by_u64;
use crate::transactions::graph::{EdgeSink, RW, WW};
use crate::transactions::level::{Guarantee, Level};

impl VersionIndex<'_> {
    /// The number of keys whose version order is unknown.
    pub(in super::super) fn unordered_keys(&self, level: Level) -> usize {
        let keys = 0..self.all.keys.len() as u32;
        keys.filter(|&key| self.is_unordered(key, level)).count()
    }

    /// Returns true if the level depends on an order of the key's versions that is unknown.
    fn is_unordered(&self, key: u32, level: Level) -> bool {
        use Guarantee::*;
        if self.all.is_list(key) {
            // Reads give the order of all appends that they saw. The other appends come after
            // those, and at most levels their order does not matter.
            //
            // These two levels allow write skew, a cycle of two read-write edges. But if both of
            // its transactions also append to this list, then either order of the appends adds a
            // write-write edge that closes a forbidden cycle.
            return matches!(
                level.guarantee,
                SnapshotIsolation | ParallelSnapshotIsolation
            ) && self.unread_appends(key).len() > 1;
        }

        // Two versions of a register have a known order only if a transaction read one and wrote
        // the other. So the whole order is known only if these links form a single chain, without
        // forks or doubts.
        let register = &self.keys[key as usize];
        register.loses_updates || !register.ambiguous.is_empty() || self.count_chains(key) > 1
    }

    /// The number of chains of known successors among a register's versions. A chain begins with
    /// each writer that is not known to have read another write.
    fn count_chains(&self, key: u32) -> usize {
        let reads = self.reads[self.reads_of(key)].iter();
        let extends_chain =
            |read: &&KeyRead| read.updates && read.is_sound && read.version != INITIAL;
        let mut extenders = reads.filter(extends_chain).map(|read| read.txn).peekable();
        let writers = self.writers(key, &|write| write.is_final);
        // Both lists are sorted by transaction, so one pass matches them.
        let begins = |&&(txn, _): &&TxnOp| {
            while extenders.next_if(|&it| it < txn).is_some() {}
            extenders.peek() != Some(&txn)
        };
        writers.iter().filter(begins).count()
    }

    /// Adds the certain edges and the guessed edges. If this graph has no forbidden cycle, the
    /// level holds, and no search is needed.
    ///
    /// The version of every read must be known, which may not be the case if a value was written
    /// twice.
    pub(in super::super) fn relate_guessed(&self, level: Level, sink: &mut EdgeSink) {
        self.relate_all(level.keeps_to, sink);
        let keys = 0..self.all.keys.len() as u32;
        for key in keys.filter(|&key| self.is_unordered(key, level)) {
            self.relate_by_guess(key, sink);
        }
    }

    /// Orders the writers of a key whose order is unknown by the time of their commits.
    fn relate_by_guess(&self, key: u32, sink: &mut EdgeSink) {
        let is_list = self.all.is_list(key);
        // Reads show the order of a list's appends, so guess only for those that were never read.
        // For a register, guess for each transaction's last write to it (`is_final`).
        let mut writers = self.writers(key, &|write| {
            if is_list {
                !write.is_read
            } else {
                write.is_final
            }
        });
        sort_by_u64(&mut writers, |&(txn, _)| {
            let txn = &self.all.txns[txn as usize];
            crate::transactions::commit_event(txn).unwrap_or(txn.invoked)
        });
        for pair in writers.windows(2) {
            sink.add(WW, pair[0], pair[1]);
        }
        if is_list {
            return;
        }

        // Each read of a register missed the version that is guessed to be next. Reads of the
        // initial version need no guess, because certain edges put them before all writers.
        // `ranks` maps each writing transaction to its index in `writers`.
        let mut ranks: Vec<(u32, usize)> = writers.iter().map(txn_of).zip(0..).collect();
        ranks.sort_unstable();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound && read.version != INITIAL) {
            let writer = self.writes[read.version as usize].txn;
            let entry = ranks.binary_search_by_key(&writer, |&(txn, _)| txn);
            let next = entry.ok().and_then(|at| {
                let (_, rank) = ranks[at];
                writers.get(rank + 1)
            });
            if let Some(&next) = next {
                sink.add(RW, (read.txn, read.place), next);
            }
        }
    }
}
