//! A directed graph that only grows. It finds topological orders, shortest paths and short cycles.
//!
//! With the edges 0 → 1 and 1 → 2, the order is 0, 1, 2. After another edge 2 → 1 there is no order,
//! and the two edges between 1 and 2 are the proof.

use std::collections::VecDeque;

const NONE: u32 = u32::MAX;

/// The maximum number of cycles that `find_cycle` compares to pick the shortest.
const CYCLES_MAX: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(crate) struct LabeledEdge<R> {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) label: R,
}

/// A directed graph whose edges have labels of type `R`. Edges are numbered in the order in which
/// they were added.
#[derive(Clone, Debug)]
pub(crate) struct Digraph<R> {
    pub(crate) edges: Vec<LabeledEdge<R>>,
    /// For each vertex, its most recently added outgoing edge.
    last: Vec<u32>,
    /// For each edge, the previous edge from the same vertex. This links a vertex's edges into a
    /// list.
    previous: Vec<u32>,
}

impl<R> Digraph<R> {
    pub(crate) fn new(vertices: usize) -> Self {
        Digraph {
            edges: Vec::new(),
            last: vec![NONE; vertices],
            previous: Vec::new(),
        }
    }

    pub(crate) fn vertices(&self) -> usize {
        self.last.len()
    }

    pub(crate) fn add_vertex(&mut self) -> u32 {
        self.last.push(NONE);
        self.last.len() as u32 - 1
    }

    pub(crate) fn add(&mut self, from: u32, to: u32, label: R) {
        let number = self.edges.len() as u32;
        let previous = std::mem::replace(&mut self.last[from as usize], number);
        self.previous.push(previous);
        self.edges.push(LabeledEdge { from, to, label });
    }

    /// Returns the number and the target of each edge from `vertex`, newest first.
    pub(crate) fn edges_from(&self, vertex: u32) -> impl Iterator<Item = (u32, u32)> {
        let mut next = self.last[vertex as usize];
        std::iter::from_fn(move || {
            // `NONE` is out of range, so `get` ends the iteration.
            let (edge, to) = (next, self.edges.get(next as usize)?.to);
            next = self.previous[edge as usize];
            Some((edge, to))
        })
    }

    /// Returns a topological order of the vertices.
    ///
    /// # Errors
    ///
    /// If there is no order, returns the edges of a short cycle.
    pub(crate) fn toposort(&self) -> Result<Vec<u32>, Vec<u32>> {
        let mut before = vec![0_u32; self.vertices()];
        for edge in &self.edges {
            before[edge.to as usize] += 1;
        }

        // A vertex joins the order once all its predecessors have.
        let is_free = |vertex: &u32| before[*vertex as usize] == 0;
        let mut order: Vec<u32> = (0..before.len() as u32).filter(is_free).collect();
        let mut done = 0;
        while let Some(&vertex) = order.get(done) {
            done += 1;
            for (_, to) in self.edges_from(vertex) {
                before[to as usize] -= 1;
                if before[to as usize] == 0 {
                    order.push(to);
                }
            }
        }

        match before.iter().position(|&count| count > 0) {
            None => Ok(order),
            Some(first) => Err(self.find_cycle(first as u32, &before)),
        }
    }

    /// Finds a short cycle among the vertices that `toposort` could not order. `left` counts each
    /// vertex's incoming edges from such vertices.
    fn find_cycle(&self, mut vertex: u32, left: &[u32]) -> Vec<u32> {
        // Give each unordered vertex one unordered predecessor.
        let mut before = vec![NONE; left.len()];
        let edges = self.edges.iter().rev();
        for edge in edges.filter(|edge| left[edge.from as usize] > 0) {
            before[edge.to as usize] = edge.from;
        }

        // Going backwards, the first repeated vertex is on a cycle.
        let mut seen = vec![false; left.len()];
        while !std::mem::replace(&mut seen[vertex as usize], true) {
            vertex = before[vertex as usize];
        }

        // That cycle may be long, so look for a shorter one through each of its vertices.
        let previous = |&start: &u32| Some(before[start as usize]).filter(|&it| it != vertex);
        let starts = std::iter::successors(Some(vertex), previous).take(CYCLES_MAX);
        let cycles = starts.filter_map(|start| self.shortest_path(start, start, NONE));
        cycles.min_by_key(Vec::len).unwrap_or_default()
    }

    /// Finds a shortest path of at least one edge, using only edges numbered below `bound`. Prefers
    /// earlier edges.
    pub(crate) fn shortest_path(&self, from: u32, to: u32, bound: u32) -> Option<Vec<u32>> {
        // Search breadth first. `by` has the edge that reached each vertex, plus 1; 0 means
        // unvisited.
        let mut by = vec![0; self.vertices()];
        let mut open = VecDeque::from([from]);
        let mut leaving = Vec::new();

        while by[to as usize] == 0 {
            leaving.extend(self.edges_from(open.pop_front()?));
            for (edge, next) in leaving.drain(..).rev() {
                if edge < bound && by[next as usize] == 0 {
                    by[next as usize] = edge + 1;
                    open.push_back(next);
                }
            }
        }

        // Follow the edges back to the start.
        let mut path = Vec::new();
        let mut vertex = to;
        while path.is_empty() || vertex != from {
            let edge = by[vertex as usize] - 1;
            path.push(edge);
            vertex = self.edges[edge as usize].from;
        }
        path.reverse();
        Some(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(vertices: usize, edges: &[(u32, u32)]) -> Digraph<()> {
        let mut graph = Digraph::new(vertices);
        for &(from, to) in edges {
            graph.add(from, to, ());
        }
        graph
    }

    #[test]
    fn an_order_leads_all_edges_forward() {
        let graph = graph(5, &[(3, 1), (1, 0), (3, 0), (4, 3)]);
        let order = graph.toposort().unwrap();
        let place = |vertex: u32| order.iter().position(|&it| it == vertex);
        assert_eq!(order.len(), 5);
        for edge in &graph.edges {
            assert!(place(edge.from) < place(edge.to));
        }
    }

    #[test]
    fn the_shorter_of_two_cycles_is_found() {
        let edges = [(0, 1), (1, 2), (2, 3), (3, 0), (2, 1), (4, 0), (3, 5)];
        let mut cycle = graph(6, &edges).toposort().unwrap_err();
        cycle.sort_unstable();
        assert_eq!(cycle, [1, 4]);
    }
}
