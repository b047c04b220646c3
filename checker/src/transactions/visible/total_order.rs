//! Guesses a total order of the transactions that agrees with all known edges. The *rank* of a
//! transaction is its index in that order.
//!
//! The parent module checks that no read misses a write of a transaction that is visible to the
//! reader. The guess narrows down the writes to look at. Take this order, for a register x:
//!
//! ```text
//! rank   0             1             2             3            4
//!        T0 writes 5   T1 writes 6   T2 writes 7   T3 reads 6   T4 writes 8
//! ```
//!
//! The read cannot have missed the write of T0, which the guess makes older than the 6 that it
//! returned. T4 cannot be visible to T3, because the known edges would then put it before T3. So
//! only the writes between the writer and the reader need a check: here, that of T2.
//!
//! The guess stays close to the order of the history, because most stores write their registers in
//! that order. Most reads then have no such write, and cost nothing.
//!
//! The appends to a list need no guess, because its reads show their order. A read of a list has
//! missed the next element, if there is one, and every append that no transaction read.

use tribunal_histories::transactions::Transactions;

use super::{INITIAL, KeyRead, VersionIndex};
use crate::transactions::graph::{BareGraph, EdgeMask, NOWHERE, positions, stable_order};

/// A guess of the total order of the transactions.
#[derive(Default)]
pub(super) struct TotalOrder {
    /// The vertices of the dependency graph, in their order. These are the transactions, and some
    /// helper vertices that only bundle edges.
    pub(super) vertices: Vec<u32>,
    /// By vertex, its rank.
    ranks: Vec<u32>,
    /// All writes, as `(rank, index in versions.writes)`. Those of one key have the same range here
    /// as in `versions.writes`, and for a register they are sorted by rank.
    ///
    /// The rank is that of the writer. It is `NOWHERE`, which sorts last, if no other transaction
    /// has to see the write: its transaction took no effect, or wrote the key again.
    writes: Vec<(u32, u32)>,
    /// By key, the lowest rank of a transaction with an append that no transaction read, or
    /// `NOWHERE`.
    first_unread_append: Vec<u32>,
}

impl TotalOrder {
    /// Guesses an order that agrees with the edges of the kinds `along`; `None` if they have a
    /// cycle. `known` has the dependencies that the history shows. `implied` has the order of
    /// writes that the parent module has inferred so far. `versions` is the index of all reads and
    /// writes.
    pub(super) fn new(
        versions: &VersionIndex<'_>,
        [known, implied]: [&BareGraph; 2],
        along: EdgeMask,
    ) -> Option<Self> {
        let order = stable_order(&recorded_order(versions.all), &[known, implied], along);
        // The sort leaves out the vertices of a cycle.
        if order.len() < known.vertices() as usize {
            return None;
        }

        let mut total = TotalOrder {
            ranks: positions(&order, order.len()),
            vertices: order,
            writes: Vec::with_capacity(versions.writes.len()),
            first_unread_append: vec![NOWHERE; versions.all.keys.len()],
        };
        for write in &versions.writes {
            let can_be_seen = write.is_final && versions.took_effect[write.txn as usize];
            let rank = if can_be_seen {
                total.rank(write.txn)
            } else {
                NOWHERE
            };
            total.writes.push((rank, total.writes.len() as u32));
        }

        for key in 0..versions.all.keys.len() as u32 {
            if versions.all.is_list(key) {
                let unread = versions.unread_appends(key).into_iter();
                let first = unread.map(|(txn, _)| total.rank(txn)).min();
                total.first_unread_append[key as usize] = first.unwrap_or(NOWHERE);
            } else {
                total.writes[versions.writes_of(key)].sort_unstable();
            }
        }
        Some(total)
    }

    pub(super) fn rank(&self, txn: u32) -> u32 {
        self.ranks[txn as usize]
    }

    /// Returns the writes of a register that lie between the write that the read returned (its
    /// `version`) and the reader, as `(rank, index in versions.writes)`.
    pub(super) fn between(&self, versions: &VersionIndex<'_>, read: &KeyRead) -> &[(u32, u32)] {
        let mut writes = &self.writes[versions.writes_of(read.key)];
        if read.version != INITIAL {
            let writer_rank = self.rank(versions.writes[read.version as usize].txn);
            writes = &writes[writes.partition_point(|&(rank, _)| rank <= writer_rank)..];
        }
        let reader_rank = self.rank(read.txn);
        // Usually no write lies between them, so test the first before searching.
        match writes.first() {
            Some(&(rank, _)) if rank < reader_rank => {
                &writes[..writes.partition_point(|&(rank, _)| rank < reader_rank)]
            }
            _ => &[],
        }
    }

    /// Returns the lowest rank of a transaction that comes before the reader, and whose write the
    /// read may have missed. `None` if there is no such transaction.
    pub(super) fn first_missed(&self, versions: &VersionIndex<'_>, read: &KeyRead) -> Option<u32> {
        if !versions.all.is_list(read.key) {
            let between = self.between(versions, read);
            return between.first().map(|&(rank, _)| rank);
        }

        // The read lacks the next element of the list. It also lacks each append that no
        // transaction read, because this read is one of those that did not return it.
        let next = versions.successor(read).map(|write| self.rank(write.txn));
        let unread = self.first_unread_append[read.key as usize];
        let first = next.map_or(unread, |next| next.min(unread));
        Some(first).filter(|&first| first < self.rank(read.txn))
    }
}

/// Returns the transactions in the order of the history. If the history lists one session after
/// another, interleaves them: the first transaction of each, then the second of each, and so on.
fn recorded_order(all: &Transactions) -> Vec<u32> {
    let mut txns: Vec<u32> = (0..all.txns.len() as u32).collect();
    let session_changes = all.txns.windows(2);
    let session_changes = session_changes.filter(|pair| pair[0].process != pair[1].process);
    // Few changes of session suggest that the history is grouped by session, not by time.
    if session_changes.count() < txns.len() / 4 {
        let mut count = vec![0_u32; all.clients.len()];
        let nth = all.txns.iter().map(|txn| {
            let count = &mut count[txn.process as usize];
            *count += 1;
            *count
        });
        let nth: Vec<u32> = nth.collect();
        txns.sort_by_key(|&txn| nth[txn as usize]);
    }
    txns
}
