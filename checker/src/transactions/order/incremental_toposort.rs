//! Keeps a topological order of a graph while edges are added and removed (Pearce & Kelly 2007,
//! §3). The SAT solver in `solver` searches for a serial order of transactions. It adds an edge for
//! each "a before b" that it assumes, and removes the edges again when it backtracks. This file
//! tells it when an edge would close a cycle.
//!
//! A vertex's *rank* is its position in the order. An edge from a lower to a higher rank agrees
//! with the order, and costs nothing. For any other edge, `add` looks only at the vertices between
//! its ends. Take the order `a b c d` with the edges a → b and c → d, and add d → a:
//!
//! 1. `search_forward` finds the vertices that `a` reaches: `a b`. Reaching `d` would be a cycle.
//! 2. `search_backward` finds the vertices that reach `d`: `c d`.
//! 3. `reorder` puts the second group before the first, in the same ranks: `c d a b`.
//!
//! Removing an edge leaves the order unchanged.

use std::collections::VecDeque;

use super::super::graph::{Edge, TxnGraph};

/// A graph without cycles, and an order that agrees with it.
#[derive(Default)]
pub(super) struct TopoOrder {
    /// By vertex, its position in the order.
    ranks: Vec<u32>,
    /// By vertex, the edges that leave it, each with its target.
    outgoing: Vec<Vec<HalfEdge>>,
    /// By vertex, the edges that enter it, each with its source.
    incoming: Vec<Vec<HalfEdge>>,
    /// The removable edges, in the order in which they were added.
    added: Vec<(u32, u32)>,
    /// The number of the current search, forward or backward.
    search_id: u32,
    /// By vertex, the last search that visited it. So a new search need not clear any marks.
    visited_in: Vec<u32>,
    /// By vertex, the edge through which a forward search reached it, with its source.
    reached_by: Vec<HalfEdge>,
    /// The number of edges that all searches have visited, as a measure of their work.
    pub(super) looked_at: u64,
}

/// An edge with only one of its ends. The list that holds it implies the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HalfEdge {
    pub(super) vertex: u32,
    /// The solver's literal that added the edge; [`FIXED`] if the edge is permanent.
    pub(super) due_to: u32,
}

/// The `due_to` of a permanent edge.
pub(super) const FIXED: u32 = u32::MAX;

impl TopoOrder {
    /// Starts from a graph, whose edges are permanent, and the `ranks` of a topological order of
    /// it.
    pub(super) fn new(graph: &TxnGraph, ranks: Vec<u32>) -> Self {
        let count = graph.vertices() as usize;
        let placeholder = HalfEdge {
            vertex: 0,
            due_to: FIXED,
        };
        let mut topology = TopoOrder {
            ranks,
            outgoing: vec![Vec::new(); count],
            incoming: vec![Vec::new(); count],
            visited_in: vec![0; count],
            reached_by: vec![placeholder; count],
            ..TopoOrder::default()
        };
        for &Edge { from, to, .. } in &graph.edges {
            topology.insert_edge(from, to, FIXED);
        }
        topology
    }

    pub(super) fn rank(&self, vertex: u32) -> u32 {
        self.ranks[vertex as usize]
    }

    /// Adds an edge with the reason `due_to`. If the edge would close a cycle, it is not added. The
    /// error then has the edges of the path from `to` back to `from`, each with its target.
    pub(super) fn add(&mut self, from: u32, to: u32, due_to: u32) -> Result<(), Vec<HalfEdge>> {
        // The edge points backwards, so the vertices between its ends must be reordered.
        if self.rank(from) > self.rank(to) {
            let after = self.search_forward(to, from)?;
            let before = self.search_backward(from, to);
            self.reorder(before, after);
        }
        self.insert_edge(from, to, due_to);
        self.added.push((from, to));
        Ok(())
    }

    /// Returns the number of removable edges.
    pub(super) fn added(&self) -> usize {
        self.added.len()
    }

    /// Removes all added edges except the first `count`.
    pub(super) fn truncate(&mut self, count: usize) {
        // Edges go in the reverse order of their addition, so each is the last in both its lists.
        for (from, to) in self.added.drain(count..).rev() {
            self.outgoing[from as usize].pop();
            self.incoming[to as usize].pop();
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let vertex = 2 * size_of::<Vec<HalfEdge>>() + size_of::<HalfEdge>() + 2 * size_of::<u32>();
        // A rough estimate: eight half edges for the permanent edges of each vertex, and four for
        // each added edge, which has two and may have spare capacity.
        self.ranks.len() * (vertex + 8 * size_of::<HalfEdge>())
            + self.added.len() * (4 * size_of::<HalfEdge>() + size_of::<(u32, u32)>())
    }

    fn insert_edge(&mut self, from: u32, to: u32, due_to: u32) {
        self.outgoing[from as usize].push(HalfEdge { vertex: to, due_to });
        self.incoming[to as usize].push(HalfEdge {
            vertex: from,
            due_to,
        });
    }

    /// Returns the vertices that `start` reaches without passing the rank of `limit`. If `limit` is
    /// among them, returns the path to it as the error.
    fn search_forward(&mut self, start: u32, limit: u32) -> Result<Vec<u32>, Vec<HalfEdge>> {
        self.search_id += 1;
        self.visited_in[start as usize] = self.search_id;
        let limit_rank = self.rank(limit);
        let mut found = vec![start];
        let mut queue = VecDeque::from([start]);
        while let Some(vertex) = queue.pop_front() {
            for index in 0..self.outgoing[vertex as usize].len() {
                let edge = self.outgoing[vertex as usize][index];
                let target = edge.vertex as usize;
                self.looked_at += 1;
                if self.ranks[target] > limit_rank || self.visited_in[target] == self.search_id {
                    continue;
                }
                self.visited_in[target] = self.search_id;
                self.reached_by[target] = HalfEdge { vertex, ..edge };
                if edge.vertex == limit {
                    return Err(self.path(start, limit));
                }
                found.push(edge.vertex);
                queue.push_back(edge.vertex);
            }
        }
        Ok(found)
    }

    /// Returns the vertices that reach `start` and rank after `limit`.
    fn search_backward(&mut self, start: u32, limit: u32) -> Vec<u32> {
        self.search_id += 1;
        self.visited_in[start as usize] = self.search_id;
        let limit_rank = self.rank(limit);
        // `found` is also the queue, and `next` is its head.
        let mut found = vec![start];
        let mut next = 0;
        while let Some(&vertex) = found.get(next) {
            next += 1;
            for edge in &self.incoming[vertex as usize] {
                self.looked_at += 1;
                let source = edge.vertex as usize;
                if self.ranks[source] > limit_rank && self.visited_in[source] != self.search_id {
                    self.visited_in[source] = self.search_id;
                    found.push(edge.vertex);
                }
            }
        }
        found
    }

    /// Moves the vertices of `before` in front of those of `after`. Each group keeps its own order,
    /// and together they keep the same set of ranks, so no other vertex moves.
    fn reorder(&mut self, mut before: Vec<u32>, mut after: Vec<u32>) {
        before.sort_unstable_by_key(|&vertex| self.rank(vertex));
        after.sort_unstable_by_key(|&vertex| self.rank(vertex));
        let mut moved = before;
        moved.extend(after);

        let mut ranks: Vec<u32> = moved.iter().map(|&vertex| self.rank(vertex)).collect();
        ranks.sort_unstable();
        for (vertex, rank) in moved.into_iter().zip(ranks) {
            self.ranks[vertex as usize] = rank;
        }
    }

    /// Returns the edges of the path that the forward search just found, each with its target.
    fn path(&self, start: u32, end: u32) -> Vec<HalfEdge> {
        let mut edges = Vec::new();
        let mut vertex = end;
        while vertex != start {
            let entering = self.reached_by[vertex as usize];
            edges.push(HalfEdge { vertex, ..entering });
            vertex = entering.vertex;
        }
        edges.reverse();
        edges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds and removes random edges. The order must agree with the current edges, and an edge is
    /// refused exactly if there is a path back.
    #[test]
    fn the_order_agrees_with_all_edges() {
        const COUNT: u32 = 12;
        let none = TxnGraph::new(COUNT, COUNT, Vec::new());
        let mut topology = TopoOrder::new(&none, (0..COUNT).collect());
        let mut edges: Vec<(u32, u32)> = Vec::new();
        let mut random = 1_u32;
        let mut refused = 0;
        for step in 0..20_000 {
            random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let (from, to) = (random >> 8 & 0xff, random >> 16 & 0xff);
            let (from, to) = (from % COUNT, to % COUNT);
            if from == to || step % 19 == 0 {
                edges.truncate(edges.len() / 2);
                topology.truncate(edges.len());
                continue;
            }
            match topology.add(from, to, step) {
                Ok(()) => edges.push((from, to)),
                Err(path) => {
                    refused += 1;
                    let mut vertex = to;
                    for edge in path {
                        assert!(edges.contains(&(vertex, edge.vertex)));
                        vertex = edge.vertex;
                    }
                    assert_eq!(vertex, from);
                }
            }
            for &(from, to) in &edges {
                assert!(topology.rank(from) < topology.rank(to));
            }
        }
        assert!((1_000..15_000).contains(&refused), "{refused}");
    }
}
