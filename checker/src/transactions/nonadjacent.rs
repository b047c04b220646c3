//! Finds the cycles that are forbidden only for certain sequences of edges.
//!
//! Snapshot isolation allows a cycle with several read-write edges only if two of them are adjacent
//! (Fekete et al. 2005, §2.3). For example, it allows `rw, rw, wr`, and forbids `rw, wr, rw, wr`.
//!
//! A forbidden cycle is a cycle in a *product graph*, which has two copies of every vertex.
//! Read-write edges enter the second copy, and no read-write edge leaves it. All other edges enter
//! the first. A `WalkRule` defines the copies: it is an automaton whose state says which edges may
//! come next.

use super::cycles::shortest;
use super::graph::{Edge, EdgeMask, RW, SccMap, TxnGraph, WalkRule};

const ALL: EdgeMask = EdgeMask::MAX;

/// Finds the shortest cycle that has a read-write edge and obeys `walk`, and returns the positions
/// of its edges. `whole` has the components of the graph.
pub(super) fn find(graph: &TxnGraph, whole: &SccMap, walk: &WalkRule) -> Option<Vec<u32>> {
    let (twice, places) = product_graph(graph, whole, walk);
    let components = twice.components(ALL);
    if !components.has_cycle {
        return None;
    }
    let edges = shortest(&twice, &components, ALL, RW)?;
    Some(edges.iter().map(|&at| places[at as usize]).collect())
}

/// Builds the graph that has every vertex once for each state of `walk`. Also returns the original
/// position of each of its edges. Edges that lie on no cycle are left out.
fn product_graph(graph: &TxnGraph, whole: &SccMap, walk: &WalkRule) -> (TxnGraph, Vec<u32>) {
    let mut edges = Vec::new();
    let mut places = Vec::new();
    for vertex in 0..graph.vertices() {
        for state in 0..walk.states {
            for at in graph.edges_from(vertex) {
                let edge = graph.edges[at as usize];
                if let Some(next) = walk.after(state, edge.kind)
                    && whole.same_scc(edge.from, edge.to)
                {
                    let from = walk.states * edge.from + state;
                    let to = walk.states * edge.to + next;
                    edges.push(Edge { from, to, ..edge });
                    places.push(at);
                }
            }
        }
    }
    // The transactions are the first vertices, and junctions, which only bundle edges, follow.
    // Their copies keep that order.
    let transactions = walk.states * graph.transactions;
    let twice = TxnGraph::new(transactions, walk.states * graph.vertices(), edges);
    (twice, places)
}
