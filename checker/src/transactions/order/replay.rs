//! Replays transactions on registers in one order, and lists the conflicts: the reasons why that
//! order does not explain the history.
//!
//! For example, T1 writes x=1, T2 writes x=2, and T3 has read x=1. In the order T1, T2, T3, the
//! read would return 2, which is a conflict.
//!
//! At levels with snapshots, the reading and the writing half of a transaction each count as one
//! `txn`. Reads and writes are given by their indices in the `Polygraph`.

use super::incremental_toposort::TopoOrder;
use super::{PolyWrite, Polygraph};

/// The most earlier writes for which one read or write adds clauses after one replay. If further
/// writes are in the way, a later replay finds them.
const BETWEEN_MAX: usize = 8;

/// A reason why an order does not explain the history.
pub(super) enum OrderConflict {
    /// A read would return another value.
    Read {
        read: u32,
        /// The last transactions that write the register before the read, oldest first.
        last_writers: Vec<u32>,
    },
    /// Two transactions that write the same key overlap, which snapshot isolation forbids. Holds
    /// indices in `Polygraph::writes`.
    Writes(u32, u32),
}

/// The reads and writes of a polygraph, indexed for replays.
pub(super) struct Replay<'a> {
    poly: &'a Polygraph,
    /// By transaction, the indices of its reads in `poly.reads`, and of its writes in
    /// `poly.writes`.
    reads: Vec<Vec<u32>>,
    writes: Vec<Vec<u32>>,
    /// One more than the highest key.
    keys: usize,
}

impl<'a> Replay<'a> {
    pub(super) fn new(poly: &'a Polygraph) -> Self {
        let mut replay = Replay {
            poly,
            reads: vec![Vec::new(); poly.graph.transactions as usize],
            writes: vec![Vec::new(); poly.graph.transactions as usize],
            keys: 0,
        };

        for (index, read) in (0..).zip(&poly.reads) {
            replay.reads[read.txn as usize].push(index);
            replay.keys = replay.keys.max(read.key as usize + 1);
        }
        for (index, write) in (0..).zip(&poly.writes) {
            replay.writes[write.txn as usize].push(index);
            replay.keys = replay.keys.max(write.key as usize + 1);
        }
        replay
    }

    /// Returns the wrong reads and the overlapping writes of `order`, which is sorted by the ranks
    /// in `topology`.
    pub(super) fn find_conflicts(&self, order: &[u32], topology: &TopoOrder) -> Vec<OrderConflict> {
        let mut conflicts = Vec::new();
        let mut writes_by_key: Vec<Vec<u32>> = vec![Vec::new(); self.keys];
        let writer = |write: &u32| self.poly.writes[*write as usize].txn;
        for &txn in order {
            for &read in &self.reads[txn as usize] {
                let recorded = &self.poly.reads[read as usize];
                let earlier = &writes_by_key[recorded.key as usize];
                let is_right = match earlier.last().map(writer) {
                    Some(last) => recorded.writers.contains(&last),
                    None => recorded.may_be_first,
                };
                if !is_right {
                    let from = earlier.len().saturating_sub(BETWEEN_MAX);
                    let last_writers = earlier[from..].iter().map(writer).collect();
                    conflicts.push(OrderConflict::Read { read, last_writers });
                }
            }

            for &write in &self.writes[txn as usize] {
                let PolyWrite { key, since, .. } = self.poly.writes[write as usize];
                let earlier = &mut writes_by_key[key as usize];
                // Earlier writes of the key overlap this one if they come after its transaction
                // began.
                let begun = topology.rank(since);
                let latest = earlier.iter().rev().take(BETWEEN_MAX);
                let overlap = latest.take_while(|it| topology.rank(writer(it)) > begun);
                conflicts.extend(overlap.map(|&other| OrderConflict::Writes(other, write)));
                earlier.push(write);
            }
        }
        conflicts
    }
}
