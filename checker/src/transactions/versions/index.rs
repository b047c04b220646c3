//! Sorts writes and reads by key, and finds reads that contradict their own transaction.
//!
//! The index records the part of each read that came from other transactions. For example, a
//! transaction appends 3 to a list and then reads it. If it reads `[1, 2, 3]`, it saw `[1, 2]` from
//! others. If it reads `[1, 2]`, it missed its own append, which is an `internal` anomaly.
//!
//! Two reads of a key that saw different writes of others are an `internal` anomaly too. Only the
//! levels from read atomic upwards forbid these anomalies.
//!
//! A *micro-operation* is one read or write of a transaction. Its *place* is its index among all
//! micro-operations of the history. The modules `lists` and `registers` later work out which write
//! each read returned.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use tribunal_histories::Nil;
use tribunal_histories::transactions::atoms::Atom;
use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions, TxnOutcome};

use super::{INITIAL, KeyRead, KeyVersions, KeyWrite, NO_POSITION, VersionIndex};
use crate::sort::bucket_sort;
use crate::transactions::anomaly::{Anomaly, AnomalyList};

impl<'a> VersionIndex<'a> {
    /// Indexes all writes and reads, and reports internal anomalies.
    pub(super) fn index(all: &'a Transactions, nil: Nil) -> Self {
        let fates = all.txns.iter().map(|txn| txn.fate);
        let mut versions = VersionIndex {
            all,
            nil,
            writes: Vec::new(),
            reads: Vec::new(),
            keys: Vec::new(),
            took_effect: fates.map(|fate| fate == TxnOutcome::Committed).collect(),
            findings: AnomalyList::default(),
            is_broken: false,
        };
        versions.collect_writes();
        versions.collect_reads();
        versions
    }

    /// Fills `writes` and `keys` with the writes of all transactions, whatever their outcome.
    fn collect_writes(&mut self) {
        let all = self.all;
        let writes = (0..all.txns.len() as u32).flat_map(|txn| {
            let places = all.micros_of(txn).filter(|&place| all.is_write(place));
            // The last four fields are provisional. `earlier_own_writes` and `is_final` are set
            // below. `position` (for a list, the element's index in it) and `is_read` are set by
            // `lists` and `registers`.
            places.map(move |place| {
                let write = KeyWrite {
                    txn,
                    place,
                    earlier_own_writes: 0,
                    position: NO_POSITION,
                    is_final: true,
                    is_read: false,
                };
                (all.micros[place as usize].key, write)
            })
        });
        let (begins, mut writes) = bucket_sort(all.keys.len(), writes);

        // The sort is stable, so the writes of a transaction to a key are adjacent and in order.
        // Number them from 0 in `earlier_own_writes`, and mark the last.
        for range in begins.windows(2) {
            let of_key = &mut writes[range[0] as usize..range[1] as usize];
            for of_txn in of_key.chunk_by_mut(|one, next| one.txn == next.txn) {
                let count = of_txn.len() as u32;
                for (earlier_own_writes, write) in (0..).zip(of_txn) {
                    (write.earlier_own_writes, write.is_final) =
                        (earlier_own_writes, earlier_own_writes + 1 == count);
                }
            }
        }

        // The writes of key `k` are `self.writes[keys[k].writes..keys[k + 1].writes]`. So `keys`
        // has one entry more than there are keys. `collect_reads` does the same for reads.
        let key = |writes| KeyVersions {
            writes,
            ..KeyVersions::default()
        };
        self.keys = begins.into_iter().map(key).collect();
        self.writes = writes;
    }

    /// Fills `reads` with the reads of the committed transactions.
    fn collect_reads(&mut self) {
        let mut reads = Vec::new();
        for txn in 0..self.all.txns.len() as u32 {
            if self.has_fate(TxnOutcome::Committed, txn) {
                self.add_reads_of(txn, &mut reads);
            }
        }
        let (begins, reads) =
            bucket_sort(self.all.keys.len(), reads.iter().map(|it| (it.key, *it)));
        for (key, begin) in self.keys.iter_mut().zip(begins) {
            key.reads = begin;
        }
        self.reads = reads;
    }

    /// Adds the reads of a transaction, and checks them against its own earlier operations.
    fn add_reads_of(&mut self, txn: u32, reads: &mut Vec<KeyRead>) {
        let all = self.all;
        let begin = reads.len();
        let mut by_key: FxHashMap<u32, KeyUse> = FxHashMap::default();
        for place in all.micros_of(txn) {
            let key = all.micros[place as usize].key;
            let result = match all.does(place) {
                MicroEffect::Writes(value) => {
                    // In a register, a write of nil means the initial value. An element of a list
                    // is taken as it is.
                    let value = if all.is_list(key) {
                        value
                    } else {
                        self.register_value(place)
                    };
                    by_key.entry(key).or_default().written.push(value);
                    continue;
                }
                // A read with an unknown result proves nothing. A history may declare that nil
                // means just that.
                MicroEffect::Reads(ReadResult::Unknown) => continue,
                MicroEffect::Reads(ReadResult::Nothing) if self.nil == Nil::Unknown => continue,
                MicroEffect::Reads(result) => result,
            };

            let key_use = by_key.entry(key).or_default();
            let is_consistent = match self.view_of_others(key, place, result, &key_use.written) {
                ReadView::Others { length } => {
                    // `lists` and `registers` fill in `version` and `is_sound` later.
                    let read = KeyRead {
                        txn,
                        place,
                        key,
                        length: length as u32,
                        version: INITIAL,
                        updates: false,
                        is_sound: true,
                    };
                    self.add_read(read, key_use, reads)
                }
                ReadView::OwnWrite => true,
                ReadView::Contradiction => false,
            };
            if !is_consistent {
                self.report_internal(txn, place, !key_use.written.is_empty());
            }
        }

        // Only at the end is it known which of the keys the transaction also wrote.
        for read in &mut reads[begin..] {
            read.updates = !by_key[&read.key].written.is_empty();
        }
    }

    /// Separates the result of a read from the values that its transaction has `written` to the
    /// key.
    fn view_of_others(
        &self,
        key: u32,
        place: u32,
        result: ReadResult<'_>,
        written: &[Atom],
    ) -> ReadView {
        if !self.all.is_list(key) {
            return match written.last() {
                None => ReadView::Others { length: 1 },
                Some(&own) if self.register_value(place) == own => ReadView::OwnWrite,
                Some(_) => ReadView::Contradiction,
            };
        }

        match result {
            ReadResult::List(list) if list.ends_with(written) => ReadView::Others {
                length: list.len() - written.len(),
            },
            ReadResult::Nothing if written.is_empty() => ReadView::Others { length: 0 },
            _ => ReadView::Contradiction,
        }
    }

    /// Adds a read, unless it only repeats the last one. Returns false if it differs from its
    /// transaction's first read of the key.
    fn add_read(&self, read: KeyRead, key_use: &mut KeyUse, reads: &mut Vec<KeyRead>) -> bool {
        let Some(first) = key_use.first_read else {
            key_use.first_read = Some(reads.len());
            reads.push(read);
            return true;
        };

        // Drop only a direct repetition. If a read of another key came in between, it may have made
        // another transaction visible, whose write to this key the repeated read must then see.
        if reads
            .last()
            .is_some_and(|last| !self.is_same_read(last, &read))
        {
            reads.push(read);
        }
        self.is_same_read(&reads[first], &read)
    }

    /// Returns true if two reads are of the same key, and saw the same writes of other
    /// transactions.
    fn is_same_read(&self, one: &KeyRead, other: &KeyRead) -> bool {
        if one.key != other.key {
            false
        } else if self.all.is_list(one.key) {
            self.list_seen(one) == self.list_seen(other)
        } else {
            self.register_value(one.place) == self.register_value(other.place)
        }
    }

    /// Reports a read that contradicts its own transaction's earlier operations on the key.
    /// `has_written` is true if those include a write.
    fn report_internal(&mut self, txn: u32, place: u32, has_written: bool) {
        let all = self.all;
        self.findings.add(Anomaly::Internal, &[txn], &|| {
            // A micro-operation is always shown as a list, `["r", key, value]`.
            let tribunal_histories::Value::List(micro) = all.shown(place) else {
                return String::new();
            };
            let (name, value) = (&micro[1], &micro[2]);
            let how = if has_written {
                ", which contradicts its own earlier operations"
            } else {
                " after another value, and had not written the key"
            };
            // A report labels the transactions of a finding T1, T2 and so on. This one has only the
            // reader.
            format!("T1 read {value} from key {name}{how}")
        });
    }
}

/// The part of a read's result that is from other transactions.
enum ReadView {
    /// This many elements of a list, or the one value of a register.
    Others { length: usize },
    /// No part: the read returned the transaction's own last write to a register.
    OwnWrite,
    /// The result contradicts the transaction's own writes.
    Contradiction,
}

/// The operations of one transaction on a key so far.
#[derive(Default)]
struct KeyUse {
    /// The index of the transaction's first read of the key, in the list that `add_read` fills.
    first_read: Option<usize>,
    /// The values that the transaction has written or appended to the key, in order.
    written: SmallVec<[Atom; 2]>,
}
