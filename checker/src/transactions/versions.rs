//! The versions of each key, with their writers and readers, and the order of transactions that
//! follows from them.
//!
//! Each write creates a *version*, which is identified by its index in `VersionIndex::writes`. A
//! key is either a register, or a list whose writes are appends.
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
//! | `anomalies` | anomalies that are not cycles, and that both kinds of keys can have |
//! | `dependencies` | the certain edges of the dependency graph |
//! | `unknown_order` | the keys whose order of versions stays unknown, and a guess for them |

mod anomalies;
mod dependencies;
mod index;
mod lists;
mod registers;
mod unknown_order;

use std::ops::Range;

use rustc_hash::FxHashMap;
use tribunal_histories::Nil;
use tribunal_histories::transactions::atoms::Atom;
use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions, TxnOutcome};

use super::DuplicateAppend;
use super::anomaly::AnomalyList;
use crate::brief;

/// The version of a key before all writes.
pub(super) const INITIAL: u32 = u32::MAX;

/// A micro-operation, as `(transaction, place)`. A *place* is a position among the micro-operations
/// of the whole history.
pub(super) type TxnOp = (u32, u32);

/// The last write of each value to a key. An `Atom` is a value in compact form.
type WriteByValue = FxHashMap<Atom, u32>;

/// The versions of every key.
pub(super) struct VersionIndex<'a> {
    /// The transactions of the history, with their micro-operations: their single reads and writes.
    /// `all.does(place)` returns the effect of a micro-operation.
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
    /// The first anomaly of each kind that is not a cycle.
    pub(super) findings: AnomalyList,
    /// True if the reads of some list fit no single order of its appends, as `[1, 2]` and `[2, 1]`
    /// do, or a read with an unknown or repeated element. There is then no dependency graph.
    pub(super) is_broken: bool,
}

/// A write of a key, or an element that was appended.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyWrite {
    pub(super) txn: u32,
    pub(super) place: u32,
    /// The number of earlier writes of its transaction to the same key.
    earlier_own_writes: u32,
    /// The position of an append's element in the longest read of its list, or `NO_POSITION` if no
    /// read has the element. A write to a register has no position, so the module `registers` uses
    /// this field as scratch space.
    pub(super) position: u32,
    /// True if this is its transaction's last write to the key.
    pub(super) is_final: bool,
    /// True if a transaction read this write.
    is_read: bool,
}

const NO_POSITION: u32 = u32::MAX;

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
    /// True if the read gives edges in the dependency graph: its version is known, and is the
    /// initial version or a write of another transaction. The read may still be an anomaly.
    pub(super) is_sound: bool,
}

/// The facts about one key.
#[derive(Default)]
struct KeyVersions {
    /// The positions at which the key's writes and reads begin in the index.
    writes: u32,
    reads: u32,
    /// For a list, the versions that were read, in order.
    order: Vec<u32>,
    /// True if two transactions updated the same version.
    loses_updates: bool,
    /// For a register, the reads that saw one of several versions with the same value.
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

    /// The value that a micro-operation writes to a register, or saw there. Nil stands for the
    /// initial value, in a write as well as in a read.
    fn register_value(&self, place: u32) -> Atom {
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
}

fn txn_of(&(txn, _): &TxnOp) -> u32 {
    txn
}

/// Formats the value that the micro-operation at `place` writes.
pub(super) fn show_write(all: &Transactions, place: u32) -> String {
    match all.does(place) {
        MicroEffect::Writes(value) => brief(&all.value(value)),
        MicroEffect::Reads(_) => String::new(),
    }
}
