//! Keeps a topological order of a graph while edges are added and removed (Pearce & Kelly 2007,
//! §3). The solver uses it to notice when a decision closes a cycle.
//!
//! Adding an edge that agrees with the order costs nothing. Any other edge costs time in proportion
//! to the part of the graph between its ends. Removing an edge leaves the order unchanged.

use std::collections::VecDeque;

use super::super::graph::{Edge, TxnGraph};

/// A graph without cycles, and an order that agrees with it.
#[derive(Default)]
pub(super) struct TopoOrder {
    /// By vertex, its place in the order.
    ranks: Vec<u32>,
    onward: Vec<Vec<HalfEdge>>,
    backward: Vec<Vec<HalfEdge>>,
    /// The removable edges, in the order in which they were added.
    added: Vec<(u32, u32)>,
    searches: u32,
    /// By vertex, the last search that met it.
    stamps: Vec<u32>,
    /// By vertex, the edge through which a forward search reached it.
    from: Vec<HalfEdge>,
    /// The number of edges that all searches have visited.
    pub(super) looked_at: u64,
}

/// An edge from or to a vertex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HalfEdge {
    pub(super) vertex: u32,
    /// The caller's reason for the edge; [`FIXED`] if the edge is permanent.
    pub(super) due_to: u32,
}

/// The `due_to` of a permanent edge.
pub(super) const FIXED: u32 = u32::MAX;

impl TopoOrder {
    /// Starts from a graph, whose edges are permanent, and the `ranks` of a topological order of
    /// it.
    pub(super) fn new(graph: &TxnGraph, ranks: Vec<u32>) -> Self {
        let count = graph.vertices() as usize;
        let (vertex, due_to) = (0, FIXED);
        let mut topology = TopoOrder {
            ranks,
            onward: vec![Vec::new(); count],
            backward: vec![Vec::new(); count],
            stamps: vec![0; count],
            from: vec![HalfEdge { vertex, due_to }; count],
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
    /// error then has the path back from `to` to `from`: each vertex with the edge that leads to
    /// it.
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
        for (from, to) in self.added.drain(count..).rev() {
            self.onward[from as usize].pop();
            self.backward[to as usize].pop();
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
        self.onward[from as usize].push(HalfEdge { vertex: to, due_to });
        self.backward[to as usize].push(HalfEdge {
            vertex: from,
            due_to,
        });
    }

    /// Returns the vertices that `first` reaches without passing the rank of `last`. If `last` is
    /// among them, returns the path to it as the error.
    fn search_forward(&mut self, first: u32, last: u32) -> Result<Vec<u32>, Vec<HalfEdge>> {
        self.searches += 1;
        self.stamps[first as usize] = self.searches;
        let end = self.rank(last);
        let mut found = vec![first];
        let mut queue = VecDeque::from([first]);
        while let Some(vertex) = queue.pop_front() {
            for place in 0..self.onward[vertex as usize].len() {
                let way = self.onward[vertex as usize][place];
                let next = way.vertex as usize;
                self.looked_at += 1;
                if self.ranks[next] > end || self.stamps[next] == self.searches {
                    continue;
                }
                self.stamps[next] = self.searches;
                self.from[next] = HalfEdge { vertex, ..way };
                if way.vertex == last {
                    return Err(self.path(first, last));
                }
                found.push(way.vertex);
                queue.push_back(way.vertex);
            }
        }
        Ok(found)
    }

    /// Returns the vertices that reach `last` and rank after `first`.
    fn search_backward(&mut self, last: u32, first: u32) -> Vec<u32> {
        self.searches += 1;
        self.stamps[last as usize] = self.searches;
        let begin = self.rank(first);
        let mut found = vec![last];
        let mut next = 0;
        while let Some(&vertex) = found.get(next) {
            next += 1;
            for way in &self.backward[vertex as usize] {
                self.looked_at += 1;
                let before = way.vertex as usize;
                if self.ranks[before] > begin && self.stamps[before] != self.searches {
                    self.stamps[before] = self.searches;
                    found.push(way.vertex);
                }
            }
        }
        found
    }

    /// Moves the vertices of `before` in front of those of `after`, reusing the ranks that they
    /// hold between them.
    fn reorder(&mut self, mut before: Vec<u32>, mut after: Vec<u32>) {
        before.sort_unstable_by_key(|&vertex| self.rank(vertex));
        after.sort_unstable_by_key(|&vertex| self.rank(vertex));
        before.extend(after);
        let mut places: Vec<u32> = before.iter().map(|&vertex| self.rank(vertex)).collect();
        places.sort_unstable();
        for (vertex, place) in before.into_iter().zip(places) {
            self.ranks[vertex as usize] = place;
        }
    }

    /// Returns the path that the forward search just found, without its first vertex.
    fn path(&self, first: u32, last: u32) -> Vec<HalfEdge> {
        let mut way = Vec::new();
        let mut vertex = last;
        while vertex != first {
            let from = self.from[vertex as usize];
            way.push(HalfEdge { vertex, ..from });
            vertex = from.vertex;
        }
        way.reverse();
        way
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
                Err(way) => {
                    refused += 1;
                    let mut vertex = to;
                    for step in way {
                        assert!(edges.contains(&(vertex, step.vertex)));
                        vertex = step.vertex;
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
