//! Infers the order of writes that follows from the reads of a history of transactions. The parent
//! module must choose an order for the writes to each register, and hands these choices to a SAT
//! solver. This module runs first, and makes the choices that are forced.
//!
//! For example, R reads the x that W wrote, and another writer V of x precedes R. V cannot come
//! between W and R, so the edge V → W follows.
//!
//! Each new edge can imply others, so inference repeats until nothing new follows. This settles
//! nearly every choice in the histories of a real store (like the pruning of PolySI: Huang et al.
//! 2023, §4.3). If the edges close a cycle, no order exists. Missing an edge only costs time,
//! because the solver then makes that choice. So this module may skip transactions, and may stop
//! when its budget of time or memory (`may_run`) runs out.
//!
//! The input is a *polygraph*: the dependency graph, with the reads and writes that an order must
//! also explain. Inference must know quickly whether one transaction precedes another, so it works
//! in these steps:
//!
//! 1. `chains` splits the transactions into a few *chains*, in which each precedes the next.
//! 2. `clocks` gives each vertex a vector clock, with one count for each chain.
//! 3. `rules` infers edges at each transaction whose clock has grown, and looks up the writers and
//!    readers in `key_index`. The new edges advance the clocks, so steps 2 and 3 repeat.
//!
//! The number of chains is limited, so some transactions may be in none. New edges allow longer
//! chains, so `ImpliedEdges::infer` then begins again at step 1.

mod chains;
mod clocks;
mod key_index;
mod rules;

use rustc_hash::FxHashSet;

use super::super::graph::{Edge, NOWHERE, ON, TxnGraph};
use super::Polygraph;
use crate::digraph::Digraph;
use crate::linearizability::limiter::MayRun;
use chains::ChainCover;
use clocks::ChainClocks;
use key_index::KeyIndex;

/// The number of a vertex. The transactions have the lowest numbers. The other vertices are
/// *junctions*, which only bundle edges.
///
/// At a level with snapshots, each transaction is two vertices: a first half that reads, and a
/// second that writes. Each half then counts as a transaction.
type Vertex = u32;

/// The placeholder for a missing vertex, chain or key.
const NONE: u32 = u32::MAX;

/// The number of vertices between two checks of the budget.
const VERTICES_AT_ONCE: usize = 1 << 12;

/// Edges that follow from a polygraph's reads.
pub(super) struct ImpliedEdges {
    /// The polygraph's own edges, followed by the inferred ones. Edges are numbered in that order.
    known: Digraph<()>,
    /// The number of the polygraph's own edges.
    given_edges: usize,
    /// The cause of each inferred edge. `causes[i]` belongs to the edge `given_edges + i`.
    causes: Vec<EdgeCause>,
}

/// The first and the last vertex of an edge or a path.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Ends {
    from: Vertex,
    to: Vertex,
}

/// One application of a rule.
struct Inference {
    edge: Ends,
    /// The known path that implies the edge.
    path: Ends,
    /// The transaction whose read implies the edge, or [`NONE`].
    reader: Vertex,
}

/// The facts from which an edge was inferred. A counterexample must include them.
#[derive(Clone, Copy)]
struct EdgeCause {
    /// The ends of the path that implies the edge.
    path: Ends,
    /// The transaction whose read implies the edge, or [`NONE`].
    reader: Vertex,
    /// The number of edges that were known when this edge was inferred.
    edges_before: usize,
}

impl ImpliedEdges {
    /// Infers edges while there is time. Also returns the vertices of a cycle, if they close one.
    pub(super) fn infer(poly: &Polygraph, may_run: &mut MayRun<'_>) -> (Self, Option<Vec<u32>>) {
        let mut known = Digraph::new(poly.graph.vertices() as usize);
        for edge in &poly.graph.edges {
            known.add(edge.from, edge.to, ());
        }
        let mut implied = ImpliedEdges {
            given_edges: known.edges.len(),
            known,
            causes: Vec::new(),
        };
        let mut inferred_edges = FxHashSet::default();
        // The graph with the edges that the earlier covers have revealed. `None` for the first
        // cover.
        let mut graph = None;
        loop {
            let edges_before = implied.known.edges.len();
            let chains = ChainCover::new(graph.as_ref().unwrap_or(&poly.graph));
            if let Err(cycle) = implied.propagate(poly, &chains, &mut inferred_edges, may_run) {
                return (implied, Some(cycle));
            }
            // A new cover helps only if this one left transactions out, and there are new edges.
            let has_new_edges = implied.known.edges.len() != edges_before;
            if chains.covers_all || !has_new_edges || !may_run(implied.bytes()) {
                return (implied, None);
            }
            graph = Some(implied.graph(poly));
        }
    }

    /// Repeats steps 2 and 3 until these chains reveal no further edge, or the budget runs out. The
    /// error has the vertices of a cycle. `inferred_edges` keeps an edge from being added twice.
    fn propagate(
        &mut self,
        poly: &Polygraph,
        chains: &ChainCover,
        inferred_edges: &mut FxHashSet<Ends>,
        may_run: &mut MayRun<'_>,
    ) -> Result<(), Vec<u32>> {
        let keys = KeyIndex::new(poly, chains);
        let mut clocks = ChainClocks::new(chains, poly.graph.vertices());
        loop {
            clocks.update(&self.known)?;
            let edges_before = self.known.edges.len();

            let changed = std::mem::take(&mut clocks.changed);
            for batch in changed.chunks(VERTICES_AT_ONCE) {
                keys.infer_edges(
                    &mut clocks,
                    batch,
                    &mut |Inference { edge, path, reader }| {
                        if inferred_edges.insert(edge) {
                            self.known.add(edge.from, edge.to, ());
                            self.causes.push(EdgeCause {
                                path,
                                reader,
                                edges_before,
                            });
                        }
                    },
                );
                if !may_run(clocks.bytes() + self.bytes()) {
                    return Ok(());
                }
            }

            if self.known.edges.len() == edges_before {
                return Ok(());
            }
        }
    }

    fn bytes(&self) -> usize {
        // The seven numbers are a rough allowance for each edge's entries in the graph and in the
        // set `inferred_edges`.
        (size_of::<EdgeCause>() + 7 * size_of::<u32>()) * self.known.edges.len()
    }

    /// Returns the polygraph's graph with all inferred edges.
    pub(super) fn graph(&self, poly: &Polygraph) -> TxnGraph {
        let mut edges = poly.graph.edges.clone();
        let implied = self.known.edges[self.given_edges..].iter();
        // `ON` is the kind for edges that are no dependency of their own. `NOWHERE` says that no
        // read or write at the ends causes the edge.
        edges.extend(implied.map(|it| Edge::new(ON, (it.from, NOWHERE), (it.to, NOWHERE))));
        TxnGraph::new(poly.graph.transactions, poly.graph.vertices(), edges)
    }

    /// Completes a counterexample. `vertices` have no order, but the edges between them may be
    /// inferred from transactions elsewhere. This adds the path and the reader behind each such
    /// edge, so that the result has no order even without the rest of the history.
    pub(super) fn with_causes(&self, vertices: Vec<u32>) -> Vec<u32> {
        let mut included: FxHashSet<u32> = FxHashSet::default();
        let mut explained_edges: FxHashSet<u32> = FxHashSet::default();
        let mut new = vertices;

        // A cause adds vertices, between which there may be more inferred edges.
        while !new.is_empty() {
            included.extend(&new);
            let mut more = Vec::new();
            for &vertex in &included {
                for (number, to) in self.known.edges_from(vertex) {
                    // A given edge needs no cause.
                    let Some(cause_index) = (number as usize).checked_sub(self.given_edges) else {
                        continue;
                    };
                    if !included.contains(&to) || !explained_edges.insert(number) {
                        continue;
                    }

                    let cause = self.causes[cause_index];
                    let Ends {
                        from: first,
                        to: last,
                    } = cause.path;
                    // Use only the edges that were known then, so that no edge justifies itself.
                    let path = self
                        .known
                        .shortest_path(first, last, cause.edges_before as u32);
                    more.extend(sources(&self.known, path.unwrap_or_default()));
                    more.extend([last, cause.reader]);
                }
            }
            more.retain(|vertex| *vertex != NONE && !included.contains(vertex));
            new = more;
        }

        let mut all: Vec<u32> = included.into_iter().collect();
        all.sort_unstable();
        all
    }
}

/// The vertices at which these edges begin.
fn sources(known: &Digraph<()>, edges: Vec<u32>) -> Vec<u32> {
    let from = |at: u32| known.edges[at as usize].from;
    edges.into_iter().map(from).collect()
}
