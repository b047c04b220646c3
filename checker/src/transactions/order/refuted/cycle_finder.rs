//! Finds a cycle that shows why a few transactions have no order, and explains it.
//!
//! Take a read, the write that it returned, and another write of the key. If the other write
//! follows the returned write, it also follows the read. If it precedes the read, it also precedes
//! the returned write. For example, T3 reads the x of T1 and the y of T2, and both wrote both keys.
//! T2 precedes the read of x, so it precedes T1. The read of y gives the opposite edge.
//!
//! At levels with snapshots, each transaction is two vertices: a half that reads, and a later half
//! that writes. A write occupies its key from the vertex `since` to the vertex `txn`. Snapshot
//! isolation forbids two writers of a key to overlap, so `since` is the reading half there. At
//! other levels, `since` equals `txn`.

use std::collections::VecDeque;

use tribunal_histories::transactions::Transactions;

use crate::digraph::Digraph;
use crate::transactions::anomaly::Evidence;
use crate::transactions::cycles::{self, CycleResult};
use crate::transactions::explain;
use crate::transactions::graph::{Edge, RW, TxnGraph, WR, WW};
use crate::transactions::level::Guarantee;
use crate::transactions::order::{PolyRead, PolyWrite, Polygraph, snapshot_split};

/// Adds the implied edges to a polygraph until they close a cycle.
pub(super) struct CycleFinder<'a> {
    history: &'a Transactions,
    poly: &'a Polygraph,
    graph: Digraph<Edge>,
    /// The reason for each inferred edge, in the order in which the edges were added.
    derivations: Vec<Derivation>,
}

/// An inferred edge, with its reason.
struct Derivation {
    edge: Edge,
    /// The write-read edge of the read that implies the edge, if a read does.
    read: Option<Edge>,
    /// The path that implies the edge: from one write to the other, or from the other write to the
    /// read.
    path: Vec<Edge>,
}

impl<'a> CycleFinder<'a> {
    pub(super) fn new(history: &'a Transactions, poly: &'a Polygraph) -> Self {
        let mut graph = Digraph::new(poly.graph.vertices() as usize);
        for &edge in &poly.graph.edges {
            graph.add(edge.from, edge.to, edge);
        }
        CycleFinder {
            history,
            poly,
            graph,
            derivations: Vec::new(),
        }
    }

    /// Infers edges until they close a cycle, and explains it. Returns `None` if they never do.
    pub(super) fn cycle(mut self) -> Option<Evidence> {
        loop {
            let before = self.derivations.len();
            let forbids_overlap = self.poly.level.guarantee == Guarantee::SnapshotIsolation;
            if forbids_overlap && self.order_writers() {
                return self.explain_cycle();
            }
            for read in &self.poly.reads {
                // Only a read with a single possible writer implies edges.
                let [writer] = read.writers.as_slice() else {
                    continue;
                };
                let of_key = self.poly.writes.iter().filter(|it| it.key == read.key);
                let Some(returned) = of_key.clone().find(|it| it.txn == *writer) else {
                    continue;
                };
                // Skip the write that was read. Also skip a write whose interval begins at the
                // reader, because it belongs to the reader's own transaction.
                for other in of_key.filter(|it| it.since != read.txn && it.txn != returned.txn) {
                    if self.order_other_write(read, returned, other)
                        && let Some(evidence) = self.explain_cycle()
                    {
                        return Some(evidence);
                    }
                }
            }
            if self.derivations.len() == before {
                return None;
            }
        }
    }

    /// Adds the edges that follow from a read, the write that it returned and another write.
    /// Returns true if one of these edges closes a cycle.
    fn order_other_write(
        &mut self,
        read: &PolyRead,
        returned: &PolyWrite,
        other: &PolyWrite,
    ) -> bool {
        // The end of an edge is a vertex, with the index of the read or write that causes the edge.
        let reader = (read.txn, read.place);
        let other_write = (other.txn, other.place);
        let read_edge = Some(Edge::new(WR, (returned.txn, returned.place), reader));

        // If `returned` precedes `other`, so does the reader.
        let after_read = Edge::new(RW, reader, other_write);
        if self.add_implied((returned.txn, other.txn), after_read, read_edge) {
            return true;
        }

        // If `other` precedes the reader, it is done before `returned` occupies the key.
        let before_returned = Edge::new(WW, other_write, (returned.since, returned.place));
        self.add_implied((other.txn, read.txn), before_returned, read_edge)
    }

    /// Adds the edges that keep the writers of a key from overlapping. If T1 began before T2
    /// committed, T1 cannot be the later of the two. So T1 must have committed before T2 began.
    /// Returns true if that closes a cycle.
    fn order_writers(&mut self) -> bool {
        let writes = &self.poly.writes;
        writes.iter().any(|one| {
            let others = writes.iter();
            let mut others = others.filter(|it| it.key == one.key && it.txn != one.txn);
            others.any(|other| {
                let new = Edge::new(WW, (one.txn, one.place), (other.since, other.place));
                self.add_implied((one.since, other.txn), new, None)
            })
        })
    }

    /// Adds the edge `new` if the graph lacks it, and has a path from `from` to `to`, which implies
    /// it. `read` is the read behind that rule, if any. Returns true if the edge closes a cycle.
    fn add_implied(&mut self, (from, to): (u32, u32), new: Edge, read: Option<Edge>) -> bool {
        if self.graph.edges_from(new.from).any(|(_, to)| to == new.to) {
            return false;
        }
        let Some(path) = self.shortest_path(from, to) else {
            return false;
        };
        let closes = self.shortest_path(new.to, new.from).is_some();
        self.graph.add(new.from, new.to, new);
        self.derivations.push(Derivation {
            edge: new,
            read,
            path,
        });
        closes
    }

    fn shortest_path(&self, from: u32, to: u32) -> Option<Vec<Edge>> {
        let path = if from == to {
            Vec::new()
        } else {
            // The last argument limits the search to the first edges of the graph; this allows all.
            self.graph.shortest_path(from, to, u32::MAX)?
        };
        let label = |at: u32| self.graph.edges[at as usize].label;
        Some(path.into_iter().map(label).collect())
    }

    /// Explains the cycle in words, followed by the reasons for its inferred edges.
    fn explain_cycle(&self) -> Option<Evidence> {
        // The evidence shows whole transactions, so find the cycle in the graph of those.
        let edges = self.graph.edges.iter();
        let edges = edges
            .filter_map(|edge| self.join_halves(&edge.label))
            .collect();
        let vertices_per_txn = self.poly.vertices_per_txn();
        let txns = self.poly.graph.transactions / vertices_per_txn;
        let vertices = self.poly.graph.vertices() / vertices_per_txn;
        let graph = TxnGraph::new(txns, vertices, edges);
        let CycleResult::Cycle(cycle) = cycles::find(&graph, self.poly.level) else {
            return None;
        };

        let mut evidence = explain::evidence(self.history, &graph, &cycle);
        self.justify_inferred_edges(&graph, &cycle, &mut evidence);
        Some(evidence)
    }

    /// Adds the read and the path behind each inferred edge of `cycle` to the evidence. That path
    /// may itself have inferred edges, which then join the queue.
    fn justify_inferred_edges(&self, graph: &TxnGraph, cycle: &[u32], evidence: &mut Evidence) {
        let join = |edge: &Edge| self.join_halves(edge);
        let identity = |edge: Edge| (edge.from, edge.to, edge.kind);
        let mut unexplained: VecDeque<Edge> =
            cycle.iter().map(|&at| graph.edges[at as usize]).collect();
        let mut done = Vec::new();
        while let Some(edge) = unexplained.pop_front().map(identity) {
            let mut derivations = self.derivations.iter();
            let derivation = derivations.find(|it| join(&it.edge).map(identity) == Some(edge));
            // An edge of the polygraph itself needs no reason.
            let Some(derivation) = derivation else {
                continue;
            };
            if done.contains(&edge) {
                continue;
            }
            done.push(edge);

            let read = derivation.read.as_ref().and_then(join);
            let path: Vec<Edge> = derivation.path.iter().filter_map(join).collect();
            evidence.add_path(self.history, graph, read.as_slice());
            evidence.add_path(self.history, graph, &path);
            unexplained.extend(path);
        }
    }

    /// Converts an edge to one between whole transactions. The edge between the two halves of a
    /// transaction disappears.
    fn join_halves(&self, edge: &Edge) -> Option<Edge> {
        if self.poly.is_split() {
            snapshot_split::join_halves(edge)
        } else {
            Some(*edge)
        }
    }
}
