//! Explains why transactions have no order. The solver only blames a set of vertices,
//! so `evidence` turns that into a counterexample:
//!
//! 1. `minimize` removes the vertices that the refutation does not need.
//! 2. `cycle_finder` adds the edges that the remaining reads imply, until they close a cycle. It
//!    describes the cycle, and the reason for each edge that was added.
//!
//! These edges usually close a cycle. If they do not, the evidence only says that there is no
//! order.
//!
//! A *polygraph* is the dependency graph, with the reads and writes that an order must also
//! explain. Its first vertices are the transactions, and the rest only bundle edges. For levels
//! with snapshots, the polygraph is *split*: each vertex v becomes the halves 2v and 2v + 1. A
//! transaction reads in its first half, and writes in its second.

mod cycle_finder;

use tribunal_histories::transactions::Transactions;

use super::super::anomaly::Evidence;
use super::super::graph::{Edge, TxnGraph};
use super::{PolyRead, PolyResult, PolyWrite, Polygraph, snapshot_split};
use crate::linearizability::limiter::MayRun;
use cycle_finder::CycleFinder;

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
    let vertices_per_txn = poly.vertices_per_txn();

    // If the time ran out before the set was minimal, it may be far too large to go on.
    let cycle = if restricted.graph.vertices() <= VERTICES_MAX {
        CycleFinder::new(history, &restricted).cycle()
    } else {
        None
    };
    let unordered =
        || Evidence::without_order((0..restricted.graph.transactions / vertices_per_txn).collect());
    let mut evidence = cycle.unwrap_or_else(unordered);

    // Translate the numbers of the restricted polygraph back to those of the history.
    // `both_halves` has kept the halves in pairs, so both polygraphs number them in the same way.
    for txn in &mut evidence.transactions {
        let first_vertex = vertices[(*txn * vertices_per_txn) as usize];
        *txn = first_vertex / vertices_per_txn;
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
    fn vertices_per_txn(&self) -> u32 {
        if self.is_split() { 2 } else { 1 }
    }

    /// Returns the polygraph of only these vertices, which must be sorted. Each vertex gets its
    /// index in `vertices` as its new number.
    ///
    /// A read is left out if any of its possible writers is. Otherwise it would lose a way to be
    /// explained, and a valid history could be refuted.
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
