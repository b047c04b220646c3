//! Groups reads and last writes by transaction, so that the check of visibility finds those of one
//! transaction next to each other in memory.

use std::ops::Range;

use super::{KeyRead, VersionIndex};
use crate::sort::bucket_sort;

/// A key, and the index in `VersionIndex::writes` of a transaction's last write to it.
pub(super) type FinalWrite = (u32, u32);

/// Items of all transactions. Those of one transaction are in the order of their keys.
pub(super) struct ByTxn<T> {
    begins: Vec<u32>,
    pub(super) items: Vec<T>,
}

impl<T> ByTxn<T> {
    fn new(versions: &VersionIndex<'_>, items: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let (begins, items) = bucket_sort(versions.all.txns.len(), items);
        ByTxn { begins, items }
    }

    /// Returns the positions of a transaction's items.
    pub(super) fn of(&self, txn: u32) -> Range<usize> {
        self.begins[txn as usize] as usize..self.begins[txn as usize + 1] as usize
    }
}

/// Groups the sound reads of the transactions that are to be checked, which `in_scope` marks. A
/// read is *sound* if its version is known, and is one that it could have returned.
pub(super) fn reads(versions: &VersionIndex<'_>, in_scope: &[bool]) -> ByTxn<KeyRead> {
    let reads = versions.reads.iter();
    let reads = reads.filter(|read| read.is_sound && in_scope[read.txn as usize]);
    ByTxn::new(versions, reads.map(|read| (read.txn, *read)))
}

pub(super) fn final_writes(versions: &VersionIndex<'_>, in_scope: &[bool]) -> ByTxn<FinalWrite> {
    let of_key = |key: u32| {
        versions.writes_of(key).filter_map(move |number| {
            let write = &versions.writes[number];
            let is_wanted = write.is_final && in_scope[write.txn as usize];
            is_wanted.then_some((write.txn, (key, number as u32)))
        })
    };
    let keys = 0..versions.all.keys.len() as u32;
    ByTxn::new(versions, keys.flat_map(of_key))
}

impl ByTxn<FinalWrite> {
    /// The number of a transaction's last write to a key.
    pub(super) fn find(&self, txn: u32, key: u32) -> Option<u32> {
        let writes = &self.items[self.of(txn)];
        let place = writes.binary_search_by_key(&key, |write| write.0).ok()?;
        Some(writes[place].1)
    }
}
