//! Vector clocks that say whether one transaction precedes another in a growing graph.
//!
//! The transactions are split into *chains*, in which each precedes the next. A vertex's clock has
//! one count for each chain. If T has the count 3 for some chain, then the positions 0, 1 and 2 of
//! that chain precede T, or are T. No clock counts a transaction that is in no chain.

use std::ops::Range;

use super::chains::{ChainCover, ChainPlace};
use super::{NONE, Vertex, sources};
use crate::digraph::Digraph;

/// The clocks of all vertices.
pub(super) struct ChainClocks<'a> {
    chains: &'a ChainCover,
    /// The clocks, as a matrix with a row for each vertex and a column for each chain.
    counts: Vec<u32>,
    /// Each vertex's clock when `mark_handled` was last called for it, or zeros before that.
    handled_counts: Vec<u32>,
    /// The number of edges that the clocks account for.
    edges_done: usize,
    /// The transactions whose clocks grew in the last update. The first update lists them all.
    pub(super) changed: Vec<Vertex>,
}

impl<'a> ChainClocks<'a> {
    pub(super) fn new(chains: &'a ChainCover, vertices: u32) -> Self {
        let width = chains.count as usize;
        let mut counts = vec![0; vertices as usize * width];
        for (vertex, &ChainPlace { chain, position }) in chains.places.iter().enumerate() {
            if chain != NONE {
                counts[vertex * width + chain as usize] = position + 1;
            }
        }
        ChainClocks {
            chains,
            handled_counts: vec![0; counts.len()],
            counts,
            edges_done: 0,
            changed: Vec::new(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        2 * size_of::<u32>() * self.counts.len()
    }

    fn row(&self, vertex: Vertex) -> Range<usize> {
        let width = self.chains.count as usize;
        vertex as usize * width..(vertex as usize + 1) * width
    }

    /// Brings the clocks up to date with all edges: in topological order, each vertex merges its
    /// clock into those of its successors. The error has the vertices of a cycle.
    pub(super) fn update(&mut self, known: &Digraph<()>) -> Result<(), Vec<Vertex>> {
        let is_first = self.edges_done == 0;
        let mut is_changed = vec![is_first; known.vertices()];
        let mut clock = Vec::new();
        self.changed.clear();
        for vertex in known.toposort().map_err(|cycle| sources(known, cycle))? {
            let has_new_clock = is_changed[vertex as usize];
            let is_transaction = (vertex as usize) < self.chains.places.len();
            if has_new_clock && is_transaction {
                self.changed.push(vertex);
            }
            clock.clear();
            clock.extend_from_slice(&self.counts[self.row(vertex)]);
            for (number, to) in known.edges_from(vertex) {
                // The newest edges come first. If the vertex's clock is unchanged, its old edges
                // pass on nothing new.
                if !has_new_clock && (number as usize) < self.edges_done {
                    break;
                }
                let target_row = self.row(to);
                let mut has_grown = false;
                for (target, &count) in self.counts[target_row].iter_mut().zip(&clock) {
                    has_grown |= count > *target;
                    *target = count.max(*target);
                }
                is_changed[to as usize] |= has_grown;
            }
        }
        self.edges_done = known.edges.len();
        Ok(())
    }

    /// Returns the chain of a transaction, or `NONE`.
    pub(super) fn chain_of(&self, txn: Vertex) -> u32 {
        self.chains.places[txn as usize].chain
    }

    /// Returns the number of vertices of a chain that precede `txn`, excluding `txn` itself.
    pub(super) fn count_preceding(&self, txn: Vertex, chain: u32) -> u32 {
        let count = self.counts[self.row(txn).start + chain as usize];
        count - u32::from(self.chain_of(txn) == chain)
    }

    /// Returns the positions in a chain that have become predecessors of `txn` since the last call
    /// of `mark_handled`.
    ///
    /// In its own chain, a transaction has all its predecessors from the start. So the range is
    /// empty after the first call, and it does no harm that the handled count includes `txn`.
    pub(super) fn new_predecessors(&self, txn: Vertex, chain: u32) -> Range<u32> {
        let handled = self.handled_counts[self.row(txn).start + chain as usize];
        handled..self.count_preceding(txn, chain)
    }

    /// Records that the caller has dealt with all current predecessors of `txn`.
    pub(super) fn mark_handled(&mut self, txn: Vertex) {
        let row = self.row(txn);
        self.handled_counts[row.clone()].copy_from_slice(&self.counts[row]);
    }

    /// Returns true if the clocks show that `from` precedes or equals `to`. Always false if `from`
    /// is in no chain.
    pub(super) fn reaches(&self, from: Vertex, to: Vertex) -> bool {
        let ChainPlace { chain, position } = self.chains.places[from as usize];
        chain != NONE && self.counts[self.row(to).start + chain as usize] > position
    }
}
