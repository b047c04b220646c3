//! Explains why transactions have no order. The solver only blames a set of vertices,
//! so `evidence` turns that into a counterexample:
//!
//! 1. `minimize` removes the vertices that the refutation does not need.
//! 2. `CycleFinder` adds the edges that the reads of the others imply, until they close a cycle.
//! 3. `explain_cycle` describes the cycle, and the reason for each edge that was added.
//!
//! Take a read, the write that it returned, and another write of the key. If the other write
//! follows the returned write, it also follows the read. If it precedes the read, it also precedes
//! the returned write. For example, T3 reads the x of T1 and the y of T2, and both wrote both keys.
//! T2 precedes the read of x, so it precedes T1. The read of y gives the opposite edge.
//!
//! These edges usually close a cycle. If they do not, the witness only says that there is no order.
//!
//! A *polygraph* is the dependency graph, with the reads and writes that an order must also
//! explain. For levels with snapshots, it is *split*: each transaction is two vertices, a half that
//! reads and a later half that writes.
//!
//! Under snapshot isolation, two transactions that write the same key must not overlap. So a write
//! occupies its key for an interval, from its transaction's reading half (`since`) to its writing
//! half (`txn`). At other levels, `since` equals `txn`. The `place` of a read or a write is its
//! index among all reads and writes of the history.

use std::collections::VecDeque;

use tribunal_histories::transactions::Transactions;

use super::super::anomaly::Evidence;
use super::super::cycles::{self, CycleResult};
use super::super::explain;
use super::super::graph::{Edge, RW, TxnGraph, WR, WW};
use super::super::level::Guarantee;
use super::{PolyRead, PolyResult, PolyWrite, Polygraph, snapshot_split};
use crate::digraph::Digraph;
use crate::linearizability::limiter::MayRun;

/// The maximum number of vertices among which a cycle is sought. Each inferred edge costs a search.
const VERTICES_MAX: u32 = 256;

/// Builds the evidence from the `blamed` vertices, which have no order.
pub(super) fn evidence(
    history: &Transactions,
    poly: &Polygraph,
    blamed: &[u32],
    may_run: &mut MayRun<'_>,
) -> Evidence {
    let mut vertices = minimize(poly, blamed.to_vec(), may_run);
    if poly.is_split() {
        vertices = snapshot_split::both_halves(&vertices);
    }
    let restricted = poly.restrict_to(&vertices);
    let halves = if poly.is_split() { 2 } else { 1 };

    // If the time ran out before the set was minimal, it may be far too large to go on.
    let cycle = if restricted.graph.vertices() <= VERTICES_MAX {
        CycleFinder::new(history, &restricted).cycle()
    } else {
        None
    };
    let unordered =
        || Evidence::without_order((0..restricted.graph.transactions / halves).collect());
    let mut evidence = cycle.unwrap_or_else(unordered);

    // Translate the numbers of the restricted polygraph back to those of the history.
    for txn in &mut evidence.transactions {
        *txn = vertices[(*txn * halves) as usize] / halves;
    }
    evidence
}

/// Removes the vertices that the refutation does not need, in ever smaller chunks (delta debugging,
/// Zeller & Hildebrandt 2002), until a limit is reached.
fn minimize(poly: &Polygraph, mut remaining: Vec<u32>, may_run: &mut MayRun<'_>) -> Vec<u32> {
    let mut size = remaining.len().div_ceil(2);
    loop {
        let mut begin = 0;
        while begin < remaining.len() {
            let end = remaining.len().min(begin + size);
            let without: Vec<u32> = remaining[..begin]
                .iter()
                .chain(&remaining[end..])
                .copied()
                .collect();
            match poly.restrict_to(&without).solve(may_run) {
                PolyResult::Refuted(_) => remaining = without,
                PolyResult::Unknown => return remaining,
                PolyResult::Order(_) => begin = end,
            }
        }
        if size == 1 {
            return remaining;
        }
        size = size.div_ceil(2);
    }
}

impl Polygraph {
    /// Returns the polygraph of only these vertices, which must be sorted. A read is left out if
    /// any of its possible writers is. Otherwise it would lose a way to be explained, and a valid
    /// history could be refuted.
    fn restrict_to(&self, vertices: &[u32]) -> Polygraph {
        let new_index = |vertex: u32| vertices.binary_search(&vertex).ok().map(|it| it as u32);
        let mut edges = Vec::new();
        for (from, &vertex) in (0..).zip(vertices) {
            for at in self.graph.edges_from(vertex) {
                let edge = self.graph.edges[at as usize];
                edges.extend(new_index(edge.to).map(|to| Edge { from, to, ..edge }));
            }
        }
        let transactions = vertices.partition_point(|&it| self.graph.is_transaction(it));

        let reads = self.reads.iter().filter_map(|read| {
            let writers = read.writers.iter().map(|&writer| new_index(writer));
            Some(PolyRead {
                txn: new_index(read.txn)?,
                writers: writers.collect::<Option<_>>()?,
                ..*read
            })
        });
        let writes = self.writes.iter().filter_map(|write| {
            let txn = new_index(write.txn)?;
            let since = new_index(write.since).unwrap_or(txn);
            Some(PolyWrite {
                txn,
                since,
                ..*write
            })
        });

        Polygraph {
            reads: reads.collect(),
            writes: writes.collect(),
            graph: TxnGraph::new(transactions as u32, vertices.len() as u32, edges),
            level: self.level,
        }
    }
}

/// Adds the implied edges to a polygraph until they close a cycle.
struct CycleFinder<'a> {
    history: &'a Transactions,
    poly: &'a Polygraph,
    graph: Digraph<Edge>,
    /// The reason for each inferred edge, in the order in which the edges were added.
    derivations: Vec<Derivation>,
}

/// The reason why an edge was inferred.
struct Derivation {
    /// The write-read edge of the read that implies the edge, if a read does.
    read: Option<Edge>,
    /// The path that implies the edge: from one write to the other, or from the other write to the
    /// read.
    path: Vec<Edge>,
}

impl<'a> CycleFinder<'a> {
    fn new(history: &'a Transactions, poly: &'a Polygraph) -> Self {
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
    fn cycle(mut self) -> Option<Evidence> {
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
                    if let Some(closed) = self.infer(read, returned, other) {
                        return Some(closed);
                    }
                }
            }
            if self.derivations.len() == before {
                return None;
            }
        }
    }

    /// Adds the edges that follow from a read, the write that it returned and another write.
    /// Returns the evidence if they close a cycle.
    fn infer(
        &mut self,
        read: &PolyRead,
        returned: &PolyWrite,
        other: &PolyWrite,
    ) -> Option<Evidence> {
        // The end of an edge is a vertex, with the read or write that causes the edge.
        let reader = (read.txn, read.place);
        let returned_write = (returned.txn, returned.place);
        let other_write = (other.txn, other.place);
        // An earlier writer must be done when the interval of `returned` begins.
        let start_of_returned = (returned.since, returned.place);

        // Each rule has the ends of a path, and the edge that this path implies. If `returned`
        // precedes `other`, so does the reader. If `other` precedes the reader, it also precedes
        // `returned`.
        for (from, to, new) in [
            (returned.txn, other.txn, Edge::new(RW, reader, other_write)),
            (
                other.txn,
                read.txn,
                Edge::new(WW, other_write, start_of_returned),
            ),
        ] {
            if self.add_implied((from, to), new, Some(Edge::new(WR, returned_write, reader))) {
                return self.explain_cycle();
            }
        }
        None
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
        self.derivations.push(Derivation { read, path });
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
        let halves = if self.poly.is_split() { 2 } else { 1 };
        // 1. A witness shows whole transactions, so join their halves, and find the cycle in that
        //    graph. The edge between the halves of one transaction disappears.
        let join = |edge: &Edge| {
            if self.poly.is_split() {
                snapshot_split::join_halves(edge)
            } else {
                Some(*edge)
            }
        };
        let edges = self.graph.edges.iter().map(|edge| &edge.label);
        let (txns, vertices) = (self.poly.graph.transactions, self.poly.graph.vertices());
        let joined = edges.clone().filter_map(join).collect();
        let graph = TxnGraph::new(txns / halves, vertices / halves, joined);
        let CycleResult::Cycle(cycle) = cycles::find(&graph, self.poly.level) else {
            return None;
        };
        let mut evidence = explain::evidence(self.history, &graph, &cycle);

        // The inferred edges follow the polygraph's own, in the order of `derivations`.
        let original_count = self.poly.graph.edges.len();
        let inferred = edges.skip(original_count).map(join).zip(&self.derivations);

        // 2. Justify each inferred edge of the cycle by its read and its path. That path may itself
        //    have inferred edges, which then join the queue.
        let mut unexplained: VecDeque<Edge> =
            cycle.iter().map(|&at| graph.edges[at as usize]).collect();
        let ends = |edge: Edge| (edge.from, edge.to, edge.kind);
        let mut done = Vec::new();
        while let Some(edge) = unexplained.pop_front().map(ends) {
            let derivation = inferred.clone().find(|(it, _)| it.map(ends) == Some(edge));
            let Some((_, derivation)) = derivation else {
                continue;
            };
            if done.contains(&edge) {
                continue;
            }
            done.push(edge);

            let read = derivation.read.as_ref().and_then(join);
            let path: Vec<Edge> = derivation.path.iter().filter_map(join).collect();
            evidence.add_path(self.history, &graph, read.as_slice());
            evidence.add_path(self.history, &graph, &path);
            unexplained.extend(path);
        }
        Some(evidence)
    }
}
