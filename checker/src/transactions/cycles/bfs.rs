//! Finds a short cycle in a dependency graph. A cycle consists of one *closing* edge, and a path
//! *back* from its target to its source. A breadth-first search finds that path for one closing
//! edge after another.
//!
//! The length of a cycle is its number of transactions. The other vertices are *junctions*, which
//! only bundle edges, and do not count.
//!
//! If the edges that may lead back have a topological order, the path stays between the two ends of
//! its closing edge in that order. The order is close to real time, so few transactions lie between
//! them.

use std::collections::VecDeque;

use super::CycleResult;
use crate::transactions::graph::{Edge, EdgeMask, SccMap, TxnGraph};

/// The number of edges that the search for the shortest cycle of a kind may visit.
const EDGES_MAX: u64 = 50_000_000;

/// Returns the shortest cycle through the edge `closing` whose other edges are of the kinds `back`.
pub(in crate::transactions) fn shortest_through(
    graph: &TxnGraph,
    closing: u32,
    back: EdgeMask,
) -> Option<Vec<u32>> {
    let whole = graph.components(back | graph.edges[closing as usize].kind);
    let mut search = CycleSearch::new(graph, &whole, back, None);
    search.cycle_length(&graph.edges[closing as usize], u32::MAX)?;
    Some(search.cycle(closing))
}

/// Returns the shortest cycle that consists of an edge of the kinds `closing` and a path of the
/// kinds `back`. `sccs` must be the strongly connected components along `back`.
pub(in crate::transactions) fn shortest(
    graph: &TxnGraph,
    sccs: &SccMap,
    back: EdgeMask,
    closing: EdgeMask,
) -> Option<Vec<u32>> {
    match CycleSearch::new(graph, sccs, back, None).shortest(closing) {
        CycleResult::Cycle(edges) => Some(edges),
        // `Ended` cannot occur. Every closing edge within a component has a path back, so the
        // search has a cycle before it first checks its limit.
        CycleResult::None | CycleResult::Ended => None,
    }
}

/// A breadth-first search for a short cycle, from one closing edge after another.
pub(super) struct CycleSearch<'a> {
    graph: &'a TxnGraph,
    /// The strongly connected components. No cycle leaves its component.
    sccs: &'a SccMap,
    /// The kinds of edges that may lead back to the start of the closing edge.
    back: EdgeMask,
    /// A topological order of the `back` edges, if they have one.
    ranks: Option<Vec<u32>>,
    /// By vertex, the last search that reached it.
    reached: Vec<BfsEntry>,
    /// The number of the current search. Older entries in `reached` are ignored, so that list never
    /// has to be cleared.
    searches: u32,
    /// The number of edges that all searches have visited, for `EDGES_MAX`.
    edges_visited: u64,
}

/// Records that search number `search` reached a vertex at `distance`, through the edge `by`.
#[derive(Clone, Copy, Default)]
struct BfsEntry {
    search: u32,
    distance: u32,
    by: u32,
}

impl<'a> CycleSearch<'a> {
    pub(super) fn new(
        graph: &'a TxnGraph,
        sccs: &'a SccMap,
        back: EdgeMask,
        ranks: Option<Vec<u32>>,
    ) -> Self {
        CycleSearch {
            graph,
            sccs,
            back,
            ranks,
            reached: vec![BfsEntry::default(); graph.vertices() as usize],
            searches: 0,
            edges_visited: 0,
        }
    }

    /// Returns the shortest cycle that an edge of the kinds `closing` closes. If the search reaches
    /// its limit, returns the shortest so far.
    pub(super) fn shortest(mut self, closing: EdgeMask) -> CycleResult {
        let mut best: Option<Vec<u32>> = None;
        let mut length = u32::MAX;
        for (at, edge) in (0..).zip(&self.graph.edges) {
            let is_closing = edge.kind & closing != 0 && self.may_lead(edge.to, edge.from);
            if !is_closing || !self.sccs.same_scc(edge.from, edge.to) {
                continue;
            }
            if let Some(transactions) = self.cycle_length(edge, length) {
                length = transactions;
                best = Some(self.cycle(at));
            }
            // No cycle has fewer than two transactions.
            if length <= 2 {
                break;
            }
            if self.edges_visited > EDGES_MAX {
                return best.map_or(CycleResult::Ended, CycleResult::Cycle);
            }
        }
        best.map_or(CycleResult::None, CycleResult::Cycle)
    }

    /// Returns false if the topological order rules out a path from `from` to `to`.
    fn may_lead(&self, from: u32, to: u32) -> bool {
        let ranks = self.ranks.as_ref();
        ranks.is_none_or(|ranks| ranks[from as usize] < ranks[to as usize])
    }

    /// Returns the number of transactions in the shortest cycle with this edge, if it is below
    /// `length_to_beat`.
    fn cycle_length(&mut self, closing: &Edge, length_to_beat: u32) -> Option<u32> {
        self.searches += 1;
        self.reach(closing.to, self.weight(closing.to), u32::MAX);
        let mut queue = VecDeque::from([closing.to]);
        while let Some(vertex) = queue.pop_front() {
            let BfsEntry { distance, .. } = self.reached[vertex as usize];
            if vertex == closing.from {
                return Some(distance);
            }
            for at in self.graph.edges_from(vertex) {
                self.edges_visited += 1;
                let Edge { to, kind, .. } = self.graph.edges[at as usize];
                let weight = self.weight(to);
                let is_worth_following = kind & self.back != 0
                    && distance + weight < length_to_beat
                    && self.sccs.same_scc(to, closing.from)
                    && (to == closing.from || self.may_lead(to, closing.from))
                    && self.is_nearer(to, distance + weight);
                if !is_worth_following {
                    continue;
                }
                self.reach(to, distance + weight, at);
                // A junction adds no length, so it goes to the front of the queue (0-1 BFS).
                match weight {
                    0 => queue.push_front(to),
                    _ => queue.push_back(to),
                }
            }
        }
        None
    }

    /// Returns the length that a vertex adds to a cycle: 1 for a transaction, and 0 for a junction,
    /// which only joins edges.
    fn weight(&self, vertex: u32) -> u32 {
        u32::from(self.graph.is_transaction(vertex))
    }

    /// Returns whether the current search has not yet reached `vertex` within this distance.
    fn is_nearer(&self, vertex: u32, distance: u32) -> bool {
        let reached = self.reached[vertex as usize];
        reached.search != self.searches || distance < reached.distance
    }

    fn reach(&mut self, vertex: u32, distance: u32, by: u32) {
        self.reached[vertex as usize] = BfsEntry {
            search: self.searches,
            distance,
            by,
        };
    }

    /// Returns the edges of the cycle that was just found, beginning with its closing edge.
    fn cycle(&self, closing: u32) -> Vec<u32> {
        let Edge { from, to, .. } = self.graph.edges[closing as usize];
        let mut edges = Vec::new();
        let mut vertex = from;
        while vertex != to {
            let by = self.reached[vertex as usize].by;
            edges.push(by);
            vertex = self.graph.edges[by as usize].from;
        }
        edges.push(closing);
        edges.reverse();
        edges
    }
}
