//! The versions of each key, with their writers and readers, and the order of transactions that
//! follows from them.
//!
//! Each write creates a *version*, which is identified by its index in `VersionIndex::writes`. A
//! key is either a register, or a list whose writes are appends. Indexing also finds the anomalies
//! that are not cycles, and keeps the first of each kind in `findings`. In their messages, T1 and
//! T2 stand for the first and the second transaction that the finding names.
//!
//! Reads reveal the order of versions. A read of the list `[1, 2]` shows which append came first. A
//! register shows less: two of its versions have a known order only if a transaction read one and
//! then wrote the other. A transaction that both reads and writes a key *updates* it.
//!
//! | module | content |
//! |---|---|
//! | `index` | the writes and reads of each key, and reads that contradict their own transaction |
//! | `lists` | the order of a list's versions |
//! | `registers` | the version that each read of a register returned |
//! | `dependencies` | the edges of the dependency graph |

mod dependencies;
mod index;
mod lists;
mod registers;

use std::ops::Range;

use rustc_hash::FxHashMap;
use tribunal_histories::Nil;
use tribunal_histories::transactions::atoms::Atom;
use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions, TxnOutcome};

use super::DuplicateAppend;
use super::anomaly::{Anomaly, AnomalyList};
use super::level::{Guarantee, Level};
use crate::brief;
use crate::sort::sort_by_u64;

/// The version of a key before all writes.
pub(super) const INITIAL: u32 = u32::MAX;

/// A micro-operation, as `(transaction, place)`. A *place* is a position among the micro-operations
/// of the whole history.
pub(super) type TxnOp = (u32, u32);

/// The last write of each value to a key. An `Atom` is a value in compact form.
type ByValue = FxHashMap<Atom, u32>;

/// The versions of every key.
pub(super) struct VersionIndex<'a> {
    /// The transactions of the history, with their micro-operations: their single reads and writes.
    pub(super) all: &'a Transactions,
    /// Says whether a read of nil found the initial value, or an unknown one.
    nil: Nil,
    /// All writes, grouped by key. Within a key, they are in the order of their transactions.
    pub(super) writes: Vec<KeyWrite>,
    /// All reads, in the same order as `writes`.
    pub(super) reads: Vec<KeyRead>,
    /// An entry for each key, and a sentinel that marks where the last key's writes and reads end.
    keys: Vec<KeyVersions>,
    /// By transaction, true if it committed, or if its outcome is unknown and it was read.
    pub(super) took_effect: Vec<bool>,
    pub(super) findings: AnomalyList,
    /// True if the reads of some list fit no single order of its appends, as `[1, 2]` and `[2, 1]`
    /// do. There is then no dependency graph.
    pub(super) is_broken: bool,
}

/// A write of a key, or an element that was appended.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyWrite {
    pub(super) txn: u32,
    pub(super) place: u32,
    /// The number of earlier writes of its transaction to the same key.
    ordinal: u32,
    /// The meaning depends on the key:
    ///
    /// - For a list, the element's position in the longest read, or `UNREAD` if no read has it.
    /// - For a register, the previous write of the same value, or `UNREAD` if there is none.
    pub(super) position: u32,
    /// True if this is its transaction's last write to the key.
    pub(super) is_final: bool,
    /// True if a transaction read this write.
    is_read: bool,
}

/// The `position` of a write that has none.
const UNREAD: u32 = u32::MAX;

/// A read of a version that is not from the reader's own earlier writes.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyRead {
    pub(super) txn: u32,
    pub(super) place: u32,
    pub(super) key: u32,
    /// For a list, the number of elements that the read saw, without the transaction's own earlier
    /// appends.
    pub(super) length: u32,
    /// The write that the read saw, or [`INITIAL`].
    pub(super) version: u32,
    /// True if the transaction also writes the key.
    updates: bool,
    /// True if the read can take part in the dependency graph, for which its version must be known.
    /// That includes a read of a version that its writer later replaced, although such a read is
    /// also reported as an anomaly.
    pub(super) is_sound: bool,
}

/// The facts about one key.
#[derive(Default)]
struct KeyVersions {
    /// The positions at which the key's writes and reads begin in the index.
    writes: u32,
    reads: u32,
    /// The versions of a list that were read, in order.
    order: Vec<u32>,
    /// True if two transactions updated the same version.
    loses_updates: bool,
    /// The reads of a register that saw one of several versions with the same value.
    ambiguous: Vec<AmbiguousRead>,
}

/// A read that saw one of several versions.
pub(super) struct AmbiguousRead {
    pub(super) txn: u32,
    pub(super) place: u32,
    /// The writes that the read may have seen.
    pub(super) writes: Vec<u32>,
    /// True if the read may have returned the initial value.
    pub(super) may_be_first: bool,
}

impl<'a> VersionIndex<'a> {
    /// Indexes every write and read. The error names a transaction that appends a value which was
    /// already appended to its list.
    pub(super) fn new(all: &'a Transactions, nil: Nil) -> Result<Self, DuplicateAppend> {
        let mut versions = VersionIndex::index(all, nil);
        for key in 0..all.keys.len() as u32 {
            if all.is_list(key) {
                versions.order_list(key)?;
            } else {
                versions.find_versions(key);
            }
            versions.find_lost_updates(key);
        }
        Ok(versions)
    }

    pub(super) fn writes_of(&self, key: u32) -> Range<usize> {
        self.keys[key as usize].writes as usize..self.keys[key as usize + 1].writes as usize
    }

    pub(super) fn reads_of(&self, key: u32) -> Range<usize> {
        self.keys[key as usize].reads as usize..self.keys[key as usize + 1].reads as usize
    }

    pub(super) fn ambiguous(&self, key: u32) -> &[AmbiguousRead] {
        &self.keys[key as usize].ambiguous
    }

    /// Returns true if the version of some read is unknown.
    pub(super) fn is_ambiguous(&self) -> bool {
        self.keys.iter().any(|key| !key.ambiguous.is_empty())
    }

    /// Returns true if the level depends on an order of the key's versions that is unknown.
    fn is_unordered(&self, key: u32, level: Level) -> bool {
        use Guarantee::*;
        if self.all.is_list(key) {
            // Reads give the order of all appends that they saw. The other appends come after
            // those, and at most levels their order does not matter. But these two levels forbid
            // writers of a key to overlap, and allow some cycles. There, one order of the unread
            // appends may close a forbidden cycle while another does not.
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

    /// The number of keys whose version order is unknown.
    pub(super) fn unordered_keys(&self, level: Level) -> usize {
        let keys = 0..self.all.keys.len() as u32;
        keys.filter(|&key| self.is_unordered(key, level)).count()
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

    fn has_fate(&self, fate: TxnOutcome, txn: u32) -> bool {
        self.all.txns[txn as usize].fate == fate
    }

    /// The elements of a list that a read saw, without those of its own transaction.
    fn list_seen(&self, read: &KeyRead) -> &'a [Atom] {
        match self.all.does(read.place) {
            MicroEffect::Reads(ReadResult::List(list)) => &list[..read.length as usize],
            _ => &[],
        }
    }

    /// The element that a micro-operation appends.
    fn appended(&self, place: u32) -> Atom {
        match self.all.does(place) {
            MicroEffect::Writes(value) => value,
            MicroEffect::Reads(_) => Atom::NIL,
        }
    }

    /// The value that a micro-operation writes to a register, or saw there. Nil stands for the
    /// initial value, in a write as well as in a read.
    fn value(&self, place: u32) -> Atom {
        match self.all.does(place) {
            MicroEffect::Writes(value) | MicroEffect::Reads(ReadResult::Value(value))
                if value != Atom::NIL =>
            {
                value
            }
            _ => self.all.initial,
        }
    }

    /// Marks a write as read. That also proves that a transaction of unknown outcome took effect.
    fn mark_read(&mut self, version: u32) -> KeyWrite {
        let write = &mut self.writes[version as usize];
        write.is_read = true;
        let txn = write.txn as usize;
        self.took_effect[txn] |= self.all.txns[txn].fate == TxnOutcome::Open;
        *write
    }

    /// Reports a read of a value that no transaction wrote to the key.
    fn report_garbage(&mut self, key: u32, txn: u32, value: Atom) {
        // Only the first garbage read is reported, so skip the search below for later ones.
        let is_reported = self.findings.search(Anomaly::GarbageRead).is_ok();
        if is_reported {
            return;
        }
        let all = self.all;
        let writes = self.writes.iter();
        let writes = writes.filter(|write| self.value(write.place) == value);
        let mut named = vec![txn];
        // If exactly one write has the value, it went to another key. Name that write.
        let whose = match writes.take(2).collect::<Vec<_>>()[..] {
            [write] if write.txn != txn => {
                named.push(write.txn);
                let other = all.name(all.micros[write.place as usize].key);
                format!("which T2 wrote to key {other}")
            }
            _ => "a value that no transaction wrote to it".to_owned(),
        };
        self.findings.add(Anomaly::GarbageRead, &named, &|| {
            let (name, value) = (all.name(key), all.value(value));
            format!("T1 read {value} from key {name}, {whose}")
        });
    }

    /// Reports that `txn` read a version whose writer was aborted.
    fn report_aborted(&mut self, key: u32, txn: u32, version: u32) {
        let (all, write) = (self.all, self.writes[version as usize]);
        let named = &[txn, write.txn];
        self.findings.add(Anomaly::AbortedRead, named, &|| {
            let (name, value) = (all.name(key), show_write(all, write.place));
            format!("T1 read {value} from key {name}, a value of T2, which was aborted")
        });
    }

    /// Reports a future or intermediate read, and returns true if the read is sound.
    ///
    /// `future_write` is a write of the reader's own transaction that the read saw before it was
    /// made. No order can explain that, so such a read is not sound.
    fn check_read(&mut self, read: &KeyRead, future_write: Option<u32>) -> bool {
        let (all, key) = (self.all, read.key);
        if let Some(future_write) = future_write {
            let place = self.writes[future_write as usize].place;
            self.findings.add(Anomaly::FutureRead, &[read.txn], &|| {
                let (name, value) = (all.name(key), show_write(all, place));
                format!("T1 read {value} from key {name} before it wrote that value itself")
            });
            return false;
        }
        if read.version == INITIAL {
            return true;
        }

        let write = self.writes[read.version as usize];
        if !write.is_final {
            let named = &[read.txn, write.txn];
            self.findings.add(Anomaly::IntermediateRead, named, &|| {
                let (name, value) = (all.name(key), show_write(all, write.place));
                format!("T1 read {value} from key {name}, a value that T2 replaced before it ended")
            });
        }
        true
    }

    /// Reports two transactions that read the same version of a key, and both wrote the key.
    fn find_lost_updates(&mut self, key: u32) {
        // Without an order of versions, it is unknown which reads saw the same version.
        if self.is_broken && self.all.is_list(key) {
            return;
        }
        let updates = self.reads[self.reads_of(key)].iter();
        let updates = updates.filter(|read| read.updates && read.is_sound);
        let mut updates: Vec<(u32, u32)> = updates.map(|read| (read.version, read.txn)).collect();
        // Sort by version and then by transaction. Adding 1 wraps `INITIAL` round to the front.
        sort_by_u64(&mut updates, |&(version, txn)| {
            u64::from(version.wrapping_add(1)) << 32 | u64::from(txn)
        });
        updates.dedup();

        let lost = updates.windows(2).find(|pair| pair[0].0 == pair[1].0);
        let Some(&[(version, one), (_, other)]) = lost else {
            return;
        };

        self.keys[key as usize].loses_updates = true;
        let (all, writes) = (self.all, &self.writes);
        self.findings.add(Anomaly::LostUpdate, &[one, other], &|| {
            let is_list = all.is_list(key);
            let written = || show_write(all, writes[version as usize].place);
            let shown = match version {
                INITIAL if is_list => "an empty list".to_owned(),
                INITIAL => brief(&all.value(all.initial)),
                _ if is_list => format!("a list that ends with {}", written()),
                _ => written(),
            };
            let name = all.name(key);
            format!("T1 and T2 both read {shown} from key {name}, and both wrote the key")
        });
    }

    /// Returns the first write to `key` that `fits`, of each transaction that took effect.
    fn writers(&self, key: u32, fits: &dyn Fn(&KeyWrite) -> bool) -> Vec<TxnOp> {
        let writes = self.writes[self.writes_of(key)].iter();
        let writes = writes.filter(|write| fits(write) && self.took_effect[write.txn as usize]);
        let mut writers: Vec<TxnOp> = writes.map(|write| (write.txn, write.place)).collect();
        writers.dedup_by_key(|(txn, _)| *txn);
        writers
    }

    /// Returns the transactions with an append to a list that no read returned.
    pub(super) fn unread_appends(&self, key: u32) -> Vec<TxnOp> {
        self.writers(key, &|write| !write.is_read)
    }

    /// The last write of a key by a transaction.
    pub(super) fn final_write(&self, key: u32, txn: u32) -> Option<u32> {
        let range = self.writes_of(key);
        let writes = &self.writes[range.clone()];
        let end = writes.partition_point(|it| it.txn <= txn);
        let last = end.checked_sub(1)?;
        (writes[last].txn == txn).then_some((range.start + last) as u32)
    }

    /// Returns true if a read of a list returned every append to it.
    pub(super) fn is_newest(&self, read: &KeyRead) -> bool {
        let key = &self.keys[read.key as usize];
        let is_last = read.length as usize == key.order.len() && self.all.is_list(read.key);
        is_last && self.writes_of(read.key).len() == key.order.len()
    }

    /// Returns the reader's own first append to the list that it read, if the read is sound and the
    /// reader appends to it.
    pub(super) fn first_write(&self, read: &KeyRead) -> Option<KeyWrite> {
        if !read.updates || !read.is_sound || !self.all.is_list(read.key) {
            return None;
        }
        let writes = &self.writes[self.writes_of(read.key)];
        let first = writes.partition_point(|write| write.txn < read.txn);
        writes.get(first).copied()
    }

    /// Returns the version of a list after the one that was read, if any transaction read that
    /// version.
    pub(super) fn successor(&self, read: &KeyRead) -> Option<KeyWrite> {
        let next = self.keys[read.key as usize].order.get(read.length as usize);
        next.map(|&version| self.writes[version as usize])
    }

    /// Returns the micro-operation that wrote a version.
    fn write_op(&self, version: u32) -> TxnOp {
        let KeyWrite { txn, place, .. } = self.writes[version as usize];
        (txn, place)
    }
}

/// Formats the value that the micro-operation at `place` writes.
pub(super) fn show_write(all: &Transactions, place: u32) -> String {
    match all.does(place) {
        MicroEffect::Writes(value) => brief(&all.value(value)),
        MicroEffect::Reads(_) => String::new(),
    }
}
