//! Lets the solver for serializability check snapshot isolation too.
//!
//! The parent module takes a `Polygraph`: the dependency graph of a history, with the reads and
//! writes that an order must also explain. Its solver looks for a serial order of the vertices.
//! Under snapshot isolation, however, a transaction does not happen at one point. It reads when it
//! starts, and writes when it commits. So this file splits each transaction into two vertices, its
//! *halves*: one does all the reads, and a later one does all the writes. The solver then orders
//! the halves.
//!
//! Each edge from T1 to T2 becomes an edge between two halves:
//!
//! ```text
//! edge                                        becomes
//! WR  T2 read a version of T1                 T1 writes -> T2 reads
//! WW  T2 overwrote a version of T1            T1 writes -> T2 reads
//! RT  T2 began after T1 had completed         T1 writes -> T2 reads
//! SO  T2 follows T1 in a client's session     T1 writes -> T2 reads
//! RW  T1 missed a write of T2                 T1 reads  -> T2 writes
//! ```
//!
//! An `RW` edge arrives at a writing half. A second `RW` edge would leave from the reading half,
//! and no edge leads back there. So a cycle survives the split exactly if no two of its `RW` edges
//! are adjacent, and these are the cycles that snapshot isolation forbids. For example, in write
//! skew, T1 and T2 each miss the write of the other, which is a cycle. After the split, both can
//! read before either writes.
//!
//! Snapshot isolation also forbids two writers of the same key to overlap: one must start after the
//! other has committed. If their versions were read, the graph says which comes first. Otherwise
//! the solver decides.
//!
//! The weaker level *prefix consistency* uses the same split, but allows lost updates. Writers of
//! the same key may overlap there, so a `WW` edge only orders the two writing halves.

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
    /// Returns this polygraph with every transaction split into two halves. `versions` has the
    /// reads and writes of the history, by key.
    pub(super) fn split(mut self, versions: &VersionIndex<'_>) -> Self {
        let writers_may_overlap = self.level.guarantee == Guarantee::Prefix;

        // A read belongs to the reading half of its transaction. Its value comes from the writing
        // half of one of its possible `writers`.
        for read in &mut self.reads {
            read.txn = half(read.txn, READS);
            for writer in &mut read.writers {
                *writer = half(*writer, WRITES);
            }
        }

        if !writers_may_overlap {
            self.add_unread_appends(versions);
        }

        // No other transaction may write the key between the vertices `since` and `txn` of a write.
        // Before the split, they are the same vertex. To keep writers from overlapping, stretch
        // that interval back to the reading half.
        for write in &mut self.writes {
            write.txn = half(write.txn, WRITES);
            write.since = if writers_may_overlap {
                write.txn
            } else {
                half(write.since, READS)
            };
        }

        self.graph = split_graph(&self.graph, writers_may_overlap);
        self
    }

    /// Adds the appends to lists that no read returned to `writes`, so that the solver orders them.
    ///
    /// So far, `writes` has only the writes of registers, because a read of a list reveals the
    /// order of its appends. No edge orders two appends that were never read. Other levels do not
    /// care about their order, but under snapshot isolation their transactions must not overlap.
    fn add_unread_appends(&mut self, versions: &VersionIndex<'_>) {
        let keys = 0..versions.all.keys.len() as u32;
        for key in keys.filter(|key| versions.all.is_list(*key)) {
            // `place` is the position of the append among the micro-operations.
            for (txn, place) in versions.unread_appends(key) {
                self.writes.push(PolyWrite {
                    txn,
                    place,
                    key,
                    since: txn,
                });
            }
        }
    }
}

/// Adds the missing halves to a sorted list of halves. If the solver finds no order, it blames some
/// halves, but the report must show whole transactions.
pub(super) fn both_halves(vertices: &[u32]) -> Vec<u32> {
    let mut whole: Vec<u32> = vertices.iter().map(|vertex| vertex / 2).collect();
    whole.dedup();
    let halves = |vertex| [half(vertex, READS), half(vertex, WRITES)];
    whole.into_iter().flat_map(halves).collect()
}

/// Converts an edge between halves back into an edge between whole vertices, for the report.
/// Returns `None` if the edge joins the two halves of one vertex.
pub(super) fn join_halves(edge: &Edge) -> Option<Edge> {
    let (from, to) = (edge.from / 2, edge.to / 2);
    (from != to).then_some(Edge { from, to, ..*edge })
}

/// Builds the graph with both halves of every vertex.
///
/// Some vertices are not transactions but *junctions*, which only bundle edges. If 100 readers
/// missed 100 appends, each reader has an `RW` edge to one junction, and the junction has an `ON`
/// ("onward") edge to each writer. A junction is split too, into two halves with no edge between
/// them. Its half `READS` leads to the reading halves of transactions, and its half `WRITES` to
/// their writing halves. So a path through a junction ends at the same half as a direct edge would.
fn split_graph(graph: &TxnGraph, writers_may_overlap: bool) -> TxnGraph {
    let mut edges = Vec::with_capacity(graph.edges.len() + graph.transactions as usize);
    for vertex in 0..graph.vertices() {
        let is_junction = !graph.is_transaction(vertex);
        for this_half in [READS, WRITES] {
            // A transaction reads before it writes. This edge is no dependency, so it has the
            // neutral kind `ON`. `NOWHERE` says that no micro-operation causes it.
            if this_half == READS && !is_junction {
                let reads = (half(vertex, READS), NOWHERE);
                let writes = (half(vertex, WRITES), NOWHERE);
                edges.push(Edge::new(ON, reads, writes));
            }

            // Copy the edges of the vertex that leave from this half.
            for index in graph.edges_from(vertex) {
                let edge = graph.edges[index as usize];
                let (from_half, to_half) = match edge.kind {
                    RW => (READS, WRITES),
                    // `UW` is a write-write edge that was inferred by assuming that no update is
                    // lost. That does not hold if writers may overlap, so the edge is dropped.
                    UW if writers_may_overlap => continue,
                    WW if writers_may_overlap => (WRITES, WRITES),
                    // Each half of a junction gets a copy of the edge.
                    ON => (this_half, this_half),
                    // Junctions also bundle real-time edges, which keep the kind `RT` when they
                    // leave. Real time always leads to a start, so only the half `READS` is used.
                    RT if is_junction => (READS, READS),
                    // `WR`, `WW`, `UW`, `SO` and `RT` lead from a commit to a start.
                    _ => (WRITES, READS),
                };
                if from_half == this_half {
                    let (from, to) = (half(edge.from, from_half), half(edge.to, to_half));
                    edges.push(Edge { from, to, ..edge });
                }
            }
        }
    }
    TxnGraph::new(2 * graph.transactions, 2 * graph.vertices(), edges)
}
