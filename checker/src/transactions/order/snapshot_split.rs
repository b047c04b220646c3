//! Reduces snapshot isolation to the search for an order.
//!
//! Each transaction becomes two vertices: one that reads everything, and a later one that writes
//! everything. A transaction that reads or overwrites a version reads after its writer has written.
//! One that missed a write reads before it. So a cycle survives the split exactly if no two of its
//! read-write edges are adjacent.
//!
//! For example, T1 and T2 each miss the write of the other, which is a cycle. After the split, both
//! can read before either writes.
//!
//! Of two transactions that write the same key, one reads after the other has written. The graph
//! says which if the versions were read, and otherwise the solver decides. Other levels do not care
//! about the order of writes that are never read.
//!
//! The level *prefix consistency* allows lost updates, so writers of the same key may overlap
//! there: one only writes after the other.
//!
//! A *polygraph* is the dependency graph, with the reads and writes that an order must also
//! explain. A write's `since` is the vertex from which no other transaction may write its key.

use super::super::graph::{Edge, NOWHERE, ON, RT, RW, TxnGraph, UW, WW};
use super::super::level::Guarantee;
use super::super::versions::VersionIndex;
use super::{PolyWrite, Polygraph};

/// The two halves of a vertex: the first reads, and the second writes.
const READS: u32 = 0;
const WRITES: u32 = 1;

/// Returns the number of one half of a vertex in the split graph.
const fn half(vertex: u32, which: u32) -> u32 {
    2 * vertex + which
}

impl Polygraph {
    /// Returns this polygraph with every transaction split into two halves.
    pub(super) fn split(mut self, versions: &VersionIndex<'_>) -> Self {
        for read in &mut self.reads {
            read.txn = half(read.txn, READS);
            for writer in &mut read.writers {
                *writer = half(*writer, WRITES);
            }
        }

        // Appends that were never read have no edges, but must not overlap either.
        let may_overlap = self.level.guarantee == Guarantee::Prefix;
        let keys = 0..versions.all.keys.len() as u32;
        for key in keys.filter(|key| versions.all.is_list(*key) && !may_overlap) {
            let unread = versions.unread_appends(key).into_iter();
            self.writes.extend(unread.map(|(txn, place)| PolyWrite {
                txn,
                place,
                key,
                since: txn,
            }));
        }

        for write in &mut self.writes {
            write.txn = half(write.txn, WRITES);
            write.since = if may_overlap {
                write.txn
            } else {
                half(write.since, READS)
            };
        }
        self.graph = split_graph(&self.graph, may_overlap);
        self
    }
}

/// Returns both halves of every vertex that has at least one half in `vertices`, which must be
/// sorted.
pub(super) fn both_halves(vertices: &[u32]) -> Vec<u32> {
    let mut whole: Vec<u32> = vertices.iter().map(|vertex| vertex / 2).collect();
    whole.dedup();
    let halves = |it| [half(it, READS), half(it, WRITES)];
    whole.into_iter().flat_map(halves).collect()
}

/// Converts an edge between halves into an edge between whole vertices; `None` if it joins the two
/// halves of one vertex.
pub(super) fn join_halves(edge: &Edge) -> Option<Edge> {
    let (from, to) = (edge.from / 2, edge.to / 2);
    (from != to).then_some(Edge { from, to, ..*edge })
}

/// Builds the graph with both halves of every vertex. For a junction (a vertex between
/// transactions), the first half leads to reading halves, and the second to writing halves.
fn split_graph(graph: &TxnGraph, may_overlap: bool) -> TxnGraph {
    let mut edges = Vec::with_capacity(graph.edges.len() + graph.transactions as usize);
    for vertex in 0..graph.vertices() {
        let is_between = !graph.is_transaction(vertex);
        for which in [READS, WRITES] {
            // A transaction reads before it writes. This edge has the neutral kind `ON`, and no
            // read or write at its ends.
            if which == READS && !is_between {
                let [reads, writes] = [READS, WRITES].map(|it| (half(vertex, it), NOWHERE));
                edges.push(Edge::new(ON, reads, writes));
            }
            for at in graph.edges_from(vertex) {
                let edge = graph.edges[at as usize];
                // Choose the half that the edge leaves, and the half at which it arrives.
                let (leaves, arrives) = match edge.kind {
                    RW => (READS, WRITES),
                    // A `UW` edge assumes that no update is lost, which does not hold if writers
                    // may overlap.
                    UW if may_overlap => continue,
                    WW if may_overlap => (WRITES, WRITES),
                    ON => (which, which),
                    // Real time leads from a commit to a start. So it enters a junction's first
                    // half, and goes on to reading halves.
                    RT if is_between => (READS, READS),
                    _ => (WRITES, READS),
                };
                if leaves == which {
                    let (from, to) = (half(edge.from, which), half(edge.to, arrives));
                    edges.push(Edge { from, to, ..edge });
                }
            }
        }
    }
    TxnGraph::new(2 * graph.transactions, 2 * graph.vertices(), edges)
}
