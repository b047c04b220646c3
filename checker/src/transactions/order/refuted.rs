//! Why transactions have no order: as few of them as can be, and the cycle that
//! they make once it is said what follows from their reads.
//!
//! Of a read, the write that it saw, and another write of the key: if that one comes
//! after the write it comes after the read, and if it comes before the read it comes
//! before the write. These edges mostly close a cycle. Where they do not, whatever
//! comes first is wrong, and that is all that is said.

use std::collections::VecDeque;

use tribunal_histories::transactions::Transactions;

use super::super::anomaly::{Anomaly, Evidence};
use super::super::cycles;
use super::super::explain::{self, Numbers};
use super::super::graph::{Edge, Graph, RW, WR, WW};
use super::super::level::Guarantee;
use super::{Puzzle, Seen, Solved, Written, halves};
use crate::digraph::Digraph;

/// Of more vertices than these no cycle is looked for.
const VERTICES_MAX: u32 = 256;

/// Anomaly and evidence that some of the `blamed` vertices show, which have no order.
pub(super) fn explained(
    all: &Transactions,
    puzzle: &Puzzle,
    blamed: &[u32],
    goes_on: &mut dyn FnMut(usize) -> bool,
) -> (Anomaly, Evidence) {
    let mut vertices = fewer(puzzle, blamed.to_vec(), goes_on);
    if puzzle.is_halved() {
        vertices = halves::completed(&vertices);
    }
    let few = puzzle.of_these(&vertices);
    let halves = if puzzle.is_halved() { 2 } else { 1 };
    // Where time ran out there may be far too many to go on.
    let is_small = few.graph.vertices() <= VERTICES_MAX;
    let closed = is_small.then(|| Closing::of(&few).cycle()).flatten();
    let (anomaly, mut evidence) = match closed {
        Some(closed) => closed.evidence(all),
        None => {
            let transactions = (0..few.graph.transactions / halves).collect();
            (Anomaly::NoOrder, Evidence::without_order(transactions))
        }
    };
    for txn in &mut evidence.transactions {
        *txn = vertices[(*txn * halves) as usize] / halves;
    }
    (anomaly, evidence)
}

/// Leaves out what need not be there, in ever smaller parts (delta debugging, Zeller &
/// Hildebrandt 2002), as long as there is time.
fn fewer(puzzle: &Puzzle, mut left: Vec<u32>, goes_on: &mut dyn FnMut(usize) -> bool) -> Vec<u32> {
    let mut size = left.len().div_ceil(2);
    loop {
        let mut begin = 0;
        while begin < left.len() {
            let end = left.len().min(begin + size);
            let without: Vec<u32> = left[..begin].iter().chain(&left[end..]).copied().collect();
            let few = puzzle.of_these(&without);
            match few.solve(goes_on) {
                Solved::Refuted(_) => left = without,
                Solved::Unknown => return left,
                Solved::Order(_) => begin = end,
            }
        }
        if size == 1 {
            return left;
        }
        size = size.div_ceil(2);
    }
}

impl Puzzle {
    /// The same of some vertices alone, in their order. Reads of what is left out say
    /// nothing any more.
    fn of_these(&self, vertices: &[u32]) -> Puzzle {
        let place = |vertex: u32| vertices.binary_search(&vertex).ok().map(|it| it as u32);
        let mut edges = Vec::new();
        for (from, &vertex) in (0..).zip(vertices) {
            for at in self.graph.from(vertex) {
                let edge = self.graph.edges[at as usize];
                edges.extend(place(edge.to).map(|to| Edge { from, to, ..edge }));
            }
        }
        let transactions = vertices.partition_point(|&it| self.graph.is_transaction(it));
        let reads = self.reads.iter().filter_map(|read| {
            let writers = read.writers.iter().map(|&writer| place(writer));
            Some(Seen {
                txn: place(read.txn)?,
                writers: writers.collect::<Option<_>>()?,
                ..*read
            })
        });
        let writes = self.writes.iter();
        let writes = writes.filter_map(|write| {
            let txn = place(write.txn)?;
            let since = place(write.since).unwrap_or(txn);
            Some(Written {
                txn,
                since,
                ..*write
            })
        });
        Puzzle {
            reads: reads.collect(),
            writes: writes.collect(),
            graph: Graph::new(transactions as u32, vertices.len() as u32, edges),
            level: self.level,
        }
    }
}

/// A puzzle whose edges become more until they close a cycle.
struct Closing<'a> {
    puzzle: &'a Puzzle,
    graph: Digraph<Edge>,
    /// Of the edges that were not there at first, why they are.
    grounds: Vec<Ground>,
}

/// Why an edge is there.
struct Ground {
    /// From who wrote what was read to who read it, if it is due to a read.
    read: Option<Edge>,
    /// The way from the one to the other write, or from that to the read.
    way: Vec<Edge>,
}

/// The graph in which there is a cycle.
struct Closed {
    graph: Graph,
    cycle: Vec<u32>,
    grounds: Vec<(Edge, Ground)>,
}

impl<'a> Closing<'a> {
    fn of(puzzle: &'a Puzzle) -> Self {
        let mut graph = Digraph::new(puzzle.graph.vertices() as usize);
        for &edge in &puzzle.graph.edges {
            graph.add(edge.from, edge.to, edge);
        }
        Closing {
            puzzle,
            graph,
            grounds: Vec::new(),
        }
    }

    fn cycle(mut self) -> Option<Closed> {
        loop {
            let before = self.grounds.len();
            let may_not_overlap = self.puzzle.level.guarantee == Guarantee::SnapshotIsolation;
            if may_not_overlap && self.parts() {
                return self.closed();
            }
            for read in &self.puzzle.reads {
                let [seen] = read.writers.as_slice() else {
                    continue;
                };
                let of_key = self.puzzle.writes.iter().filter(|it| it.key == read.key);
                let others = of_key
                    .clone()
                    .filter(|it| it.since != read.txn && it.txn != *seen);
                let Some(seen) = of_key.clone().find(|it| it.txn == *seen) else {
                    continue;
                };
                for other in others {
                    if let Some(closed) = self.relate(read, seen, other) {
                        return Some(closed);
                    }
                }
            }
            if self.grounds.len() == before {
                return None;
            }
        }
    }

    /// Adds what follows for a read, the write that it saw and another one.
    fn relate(&mut self, read: &Seen, seen: &Written, other: &Written) -> Option<Closed> {
        let reader = (read.txn, read.place);
        let overwrites = (seen.since, seen.place);
        let (seen, other) = ((seen.txn, seen.place), (other.txn, other.place));
        for (from, to, new) in [
            (seen.0, other.0, Edge::new(RW, reader, other)),
            (other.0, reader.0, Edge::new(WW, other, overwrites)),
        ] {
            if self.follows((from, to), new, Some(Edge::new(WR, seen, reader))) {
                return self.closed();
            }
        }
        None
    }

    /// Says of two that write a key that one reads after the other has written, where
    /// it cannot be the other way round; whether that closes a cycle.
    fn parts(&mut self) -> bool {
        let puzzle = self.puzzle;
        let writes = &puzzle.writes;
        writes.iter().any(|one| {
            let others = writes.iter();
            let mut others = others.filter(|it| it.key == one.key && it.txn != one.txn);
            others.any(|other| {
                let new = Edge::new(WW, (one.txn, one.place), (other.since, other.place));
                self.follows((one.since, other.txn), new, None)
            })
        })
    }

    /// Adds an edge that is new if there is a way; whether it closes a cycle.
    fn follows(&mut self, (from, to): (u32, u32), new: Edge, read: Option<Edge>) -> bool {
        if self.graph.leaving(new.from).any(|(_, to)| to == new.to) {
            return false;
        }
        let Some(way) = self.way(from, to) else {
            return false;
        };
        let closes = self.way(new.to, new.from).is_some();
        self.graph.add(new.from, new.to, new);
        self.grounds.push(Ground { read, way });
        closes
    }

    /// The shortest way from one vertex to another.
    fn way(&self, from: u32, to: u32) -> Option<Vec<Edge>> {
        let path = match from == to {
            true => Vec::new(),
            false => self.graph.path(from, to, u32::MAX)?,
        };
        Some(
            path.iter()
                .map(|&at| self.graph.edges[at as usize].why)
                .collect(),
        )
    }

    fn closed(&self) -> Option<Closed> {
        let halves = if self.puzzle.is_halved() { 2 } else { 1 };
        // Whole transactions are easier to tell of.
        let whole = |edge: &Edge| match self.puzzle.is_halved() {
            true => halves::joined(edge),
            false => Some(*edge),
        };
        let edges = self.graph.edges.iter().map(|edge| &edge.why);
        let grounds = edges
            .clone()
            .skip(self.puzzle.graph.edges.len())
            .zip(&self.grounds);
        let grounds = grounds.filter_map(|(edge, ground)| {
            let ground = Ground {
                read: ground.read.as_ref().and_then(whole),
                way: ground.way.iter().filter_map(whole).collect(),
            };
            Some((whole(edge)?, ground))
        });
        let grounds = grounds.collect();
        let graph = Graph::new(
            self.puzzle.graph.transactions / halves,
            self.puzzle.graph.vertices() / halves,
            edges.filter_map(whole).collect(),
        );
        let cycles::Found::Cycle(cycle) = cycles::find(&graph, self.puzzle.level) else {
            return None;
        };
        Some(Closed {
            graph,
            cycle,
            grounds,
        })
    }
}

impl Closed {
    /// The cycle in words, and then why its edges are there where no read shows it.
    fn evidence(&self, all: &Transactions) -> (Anomaly, Evidence) {
        let (anomaly, mut evidence) = explain::evidence(all, &self.graph, &self.cycle);
        let mut numbers = Numbers(std::mem::take(&mut evidence.transactions));
        let edges = self.cycle.iter();
        let mut left: VecDeque<Edge> = edges.map(|&at| self.graph.edges[at as usize]).collect();
        let mut met = Vec::new();
        while let Some(edge) = left.pop_front() {
            let ends = |edge: &Edge| (edge.from, edge.to, edge.kind);
            let ground = self.grounds.iter().find(|(it, _)| ends(it) == ends(&edge));
            let Some((_, ground)) = ground else { continue };
            if met.contains(&ends(&edge)) {
                continue;
            }
            met.push(ends(&edge));
            let read = ground.read.as_slice();
            for way in [read, &ground.way] {
                for sentence in explain::way(all, &self.graph, way, &mut numbers) {
                    if !evidence.why.contains(&sentence) {
                        evidence.why.push(sentence);
                    }
                }
            }
            left.extend(&ground.way);
        }
        evidence.transactions = numbers.0;
        (anomaly, evidence)
    }
}
