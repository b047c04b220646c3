//! Infers the order of writes that follows from the reads of a history of transactions. The parent
//! module must choose an order for the writes to each register, and hands these choices to a SAT
//! solver. This file runs first, and makes the choices that are forced.
//!
//! # The rules
//!
//! An edge A → B says that A precedes B. Let R read the version of a key that W wrote, and let V be
//! another writer of that key. V cannot come between W and R, which gives the first two rules:
//!
//! | method of `KeyIndex` | known path | inferred edge |
//! |---|---|---|
//! | `infer_ww` | V precedes R | V → W |
//! | `infer_rw` | W precedes V | R → V |
//! | `infer_disjoint` | V begins before W ends | V ends before W begins |
//!
//! The third rule is only for snapshot isolation, which forbids two writers of a key to overlap.
//!
//! Each new edge can imply others, so inference repeats until nothing new follows. This settles
//! nearly every choice in the histories of a real store (like the pruning of PolySI: Huang et al.
//! 2023, §4.3). If the edges close a cycle, no order exists. Missing an edge only costs time,
//! because the solver then makes that choice. So this file may skip transactions, and may stop when
//! its budget of time or memory (`may_run`) runs out.
//!
//! # The graph
//!
//! The input is a *polygraph*: the dependency graph, with the reads and writes that an order must
//! also explain. Its vertices are numbers, and the transactions have the lowest. The others are
//! *junctions*, which bundle edges: many vertices can precede many others through one junction.
//!
//! At a level with snapshots, each transaction is two vertices: a first half that reads, and a
//! second that writes. Each half then counts as a transaction, so a `txn` is always a vertex.
//!
//! # Finding the known paths
//!
//! The rules must know quickly whether one transaction precedes another. That takes three steps:
//!
//! 1. `ChainCover` splits the transactions into a few *chains*, in which each precedes the next.
//! 2. `ChainClocks` gives each vertex a vector clock, with one count for each chain. If T has the
//!    count 3 for some chain, then the positions 0, 1 and 2 of that chain precede T, or are T.
//! 3. `KeyIndex` applies the rules at each vertex whose clock has grown. The new edges advance the
//!    clocks, and steps 2 and 3 repeat. Each repetition is a *pass*.
//!
//! The number of chains is limited, so some transactions may be in none, and no clock counts them.
//! New edges allow longer chains, so `ImpliedEdges::infer` then begins again at step 1.

use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::cycles::topo_ranks;
use super::super::graph::{Edge, NOWHERE, ON, SO, TxnGraph};
use super::super::level::Guarantee;
use super::{ALL, PolyWrite, Polygraph};
use crate::digraph::Digraph;
use crate::linearizability::limiter::MayRun;

/// The placeholder for a missing vertex, edge or write.
const NONE: u32 = u32::MAX;

/// The maximum number of chains. This bounds the memory: `ChainClocks` keeps two numbers for each
/// vertex and chain.
const CHAINS_MAX: usize = 64;

/// The number of vertices between two checks of the budget.
const VERTICES_AT_ONCE: usize = 1 << 12;

/// Edges that follow from a polygraph's reads.
pub(super) struct ImpliedEdges {
    /// The polygraph's own edges, followed by the inferred ones. Edges are numbered in that order.
    known: Digraph<()>,
    /// The number of the polygraph's own edges.
    given_edges: usize,
    /// The cause of each inferred edge. That of the edge `given_edges + i` has the index `i`.
    causes: Vec<EdgeCause>,
}

/// The first and the last vertex of an edge or a path.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Ends {
    from: u32,
    to: u32,
}

/// One application of a rule: the inferred edge, the known path, and the rule's reader R. The third
/// rule involves no read, so its `reader` is [`NONE`].
struct Inference {
    edge: Ends,
    path: Ends,
    reader: u32,
}

/// The facts from which an edge was inferred. A counterexample must include them.
#[derive(Clone, Copy)]
struct EdgeCause {
    /// The ends of the path that implies the edge.
    path: Ends,
    /// The transaction whose read implies the edge, or [`NONE`].
    reader: u32,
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

    /// Makes passes until these chains reveal no further edge, or the budget runs out. The error
    /// has the vertices of a cycle. `inferred_edges` keeps an edge from being added twice.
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

/// Returns the direct predecessors of each transaction, as `(preference, vertex)`. A chain
/// continues from the predecessor with the highest preference. Any choice gives a correct cover.
fn predecessors(graph: &TxnGraph) -> Vec<Vec<(u8, u32)>> {
    let mut before = vec![Vec::new(); graph.transactions as usize];
    for edge in &graph.edges {
        if graph.is_transaction(edge.from) && graph.is_transaction(edge.to) {
            let preference = match edge.kind {
                // The edge from the transaction's own first half, or an inferred one.
                ON => 2,
                // Session order: the edge from the client's previous transaction.
                SO => 1,
                _ => 0,
            };
            before[edge.to as usize].push((preference, edge.from));
        }
    }
    before
}

/// A vertex's chain, and its position in that chain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ChainPlace {
    chain: u32,
    position: u32,
}

/// The place of a vertex that is in no chain.
const UNCOVERED: ChainPlace = ChainPlace {
    chain: NONE,
    position: NONE,
};

/// Chains of transactions, in which each precedes the next.
struct ChainCover {
    /// The number of chains.
    count: u32,
    /// The place of each transaction's vertex.
    places: Vec<ChainPlace>,
    /// True if every transaction is in a chain.
    covers_all: bool,
}

impl ChainCover {
    /// Covers the transactions greedily: each extends a chain that ends with one of its
    /// predecessors. If that gives too many chains, falls back to `longest`.
    fn new(graph: &TxnGraph) -> Self {
        // Sort the transactions topologically, along all kinds of edges.
        let ranks = topo_ranks(graph, ALL);
        let mut order: Vec<u32> = (0..graph.transactions).collect();
        order.sort_unstable_by_key(|&vertex| ranks[vertex as usize]);
        let predecessors = predecessors(graph);

        // The length of each chain so far.
        let mut lengths: Vec<u32> = Vec::new();
        let mut places = vec![UNCOVERED; order.len()];
        let mut ends_chain = vec![false; order.len()];
        for vertex in order {
            let candidates = predecessors[vertex as usize].iter();
            let preferred = candidates.filter(|&&(_, it)| ends_chain[it as usize]).max();
            let chain = match preferred {
                Some(&(_, previous)) => {
                    ends_chain[previous as usize] = false;
                    places[previous as usize].chain
                }
                None => {
                    lengths.push(0);
                    lengths.len() as u32 - 1
                }
            };
            let length = &mut lengths[chain as usize];
            places[vertex as usize] = ChainPlace {
                chain,
                position: *length,
            };
            *length += 1;
            ends_chain[vertex as usize] = true;
        }

        if lengths.len() <= CHAINS_MAX {
            return ChainCover {
                count: lengths.len() as u32,
                places,
                covers_all: true,
            };
        }
        ChainCover::longest(graph, &ranks)
    }

    /// Takes the longest chain among the uncovered transactions, `CHAINS_MAX` times. Its path may
    /// also pass through junctions and covered transactions, which do not count.
    fn longest(graph: &TxnGraph, ranks: &[u32]) -> Self {
        let mut order: Vec<u32> = (0..graph.vertices()).collect();
        order.sort_unstable_by_key(|&vertex| ranks[vertex as usize]);
        let mut places = vec![UNCOVERED; graph.transactions as usize];
        for chain in 0..CHAINS_MAX as u32 {
            // By vertex, the length of the longest chain up to it, and its predecessor there.
            let mut best = vec![(0_u32, NONE); order.len()];
            let is_uncovered = |vertex: u32| places.get(vertex as usize) == Some(&UNCOVERED);
            for &vertex in &order {
                let (length, _) = &mut best[vertex as usize];
                *length += u32::from(is_uncovered(vertex));
                let length = *length;
                for at in graph.edges_from(vertex) {
                    let successor = graph.edges[at as usize].to as usize;
                    let (best_length, _) = best[successor];
                    if length > best_length {
                        best[successor] = (length, vertex);
                    }
                }
            }

            // Walk back from the end of the longest chain.
            let last = order.iter().max_by_key(|vertex| best[**vertex as usize].0);
            let mut next = last.copied();
            while let Some(vertex) = next {
                let (length, previous) = best[vertex as usize];
                if let Some(place) = places.get_mut(vertex as usize)
                    && *place == UNCOVERED
                {
                    let position = length - 1;
                    *place = ChainPlace { chain, position };
                }
                next = Some(previous).filter(|&previous| previous != NONE);
            }
        }
        ChainCover {
            count: CHAINS_MAX as u32,
            covers_all: !places.contains(&UNCOVERED),
            places,
        }
    }
}

/// A vector clock for each vertex: the number of vertices of each chain that precede it, including
/// itself.
struct ChainClocks<'a> {
    chains: &'a ChainCover,
    /// The clocks, as a matrix with a row for each vertex and a column for each chain.
    counts: Vec<u32>,
    /// Each vertex's clock when the rules were last applied there. The next pass looks only at the
    /// predecessors that the vertex has gained since.
    handled_counts: Vec<u32>,
    /// The number of edges that the clocks account for.
    edges_done: usize,
    /// The transactions whose clocks grew in the last update. After the first update, these are
    /// all.
    changed: Vec<u32>,
}

impl<'a> ChainClocks<'a> {
    fn new(chains: &'a ChainCover, vertices: u32) -> Self {
        let width = chains.count as usize;
        let mut counts = vec![0; vertices as usize * width];
        for (vertex, &ChainPlace { chain, position }) in chains.places.iter().enumerate() {
            if chain != NONE {
                counts[vertex * width + chain as usize] = position + 1;
            }
        }
        ChainClocks {
            chains,
            handled_counts: vec![0; counts.len()],
            counts,
            edges_done: 0,
            changed: Vec::new(),
        }
    }

    fn bytes(&self) -> usize {
        2 * size_of::<u32>() * self.counts.len()
    }

    fn row(&self, vertex: u32) -> Range<usize> {
        let width = self.chains.count as usize;
        vertex as usize * width..(vertex as usize + 1) * width
    }

    /// Brings the clocks up to date with all edges: in topological order, each vertex merges its
    /// clock into those of its successors. The error has the vertices of a cycle.
    fn update(&mut self, known: &Digraph<()>) -> Result<(), Vec<u32>> {
        let is_first = self.edges_done == 0;
        let mut is_changed = vec![is_first; known.vertices()];
        let mut clock = Vec::new();
        self.changed.clear();
        for vertex in known.toposort().map_err(|cycle| sources(known, cycle))? {
            let has_new_clock = is_changed[vertex as usize];
            let is_transaction = (vertex as usize) < self.chains.places.len();
            if has_new_clock && is_transaction {
                self.changed.push(vertex);
            }
            clock.clear();
            clock.extend_from_slice(&self.counts[self.row(vertex)]);
            for (number, to) in known.edges_from(vertex) {
                // The newest edges come first. If the vertex's clock is unchanged, its old edges
                // pass on nothing new.
                if !has_new_clock && (number as usize) < self.edges_done {
                    break;
                }
                let target_row = self.row(to);
                let mut has_grown = false;
                for (target, &count) in self.counts[target_row].iter_mut().zip(&clock) {
                    has_grown |= count > *target;
                    *target = count.max(*target);
                }
                is_changed[to as usize] |= has_grown;
            }
        }
        self.edges_done = known.edges.len();
        Ok(())
    }

    /// Returns the number of vertices of a chain that precede a transaction's vertex, excluding
    /// itself.
    fn count_preceding(&self, vertex: u32, chain: u32) -> u32 {
        let count = self.counts[self.row(vertex).start + chain as usize];
        count - u32::from(self.chains.places[vertex as usize].chain == chain)
    }

    /// Returns true if the clocks show that `from` precedes `to`, or is the same. Always false if
    /// `from` is in no chain.
    fn reaches(&self, from: u32, to: u32) -> bool {
        let ChainPlace { chain, position } = self.chains.places[from as usize];
        chain != NONE && self.counts[self.row(to).start + chain as usize] > position
    }
}

/// The writers and readers of each key, with the rules as methods.
///
/// The writers are sorted by key, chain and position, and numbered in that order. Those with the
/// same key and chain form a *group*, which can be searched by position:
///
/// ```text
/// writer       0  1  2   3  4
/// key          x  x  x   y  y
/// chain        a  a  b   a  a
/// position     2  7  4   3  7
/// group        0  0  1   2  2
/// ```
struct KeyIndex {
    writers: Vec<KeyWriter>,
    /// By writer, its position in its chain.
    positions: Vec<u32>,
    /// By writer, the position of its `start`. If that vertex is in another chain, this is the
    /// writer's own position instead. The writer then seems to begin later than it does, so
    /// `infer_disjoint` may miss an edge, but adds no wrong one.
    start_positions: Vec<u32>,
    groups: Vec<WriterGroup>,
    /// By key, the index of its first group.
    first_groups: Vec<u32>,
    /// By writer, the vertices that read its version.
    readers: Vec<Vec<u32>>,
    /// By vertex, the writers whose versions it read.
    reads: Vec<Vec<u32>>,
    /// By vertex, its own entries in `writers`.
    writes: Vec<Vec<u32>>,
    /// True if two transactions that write the same key may overlap. False under snapshot
    /// isolation, which turns on the third rule.
    may_overlap: bool,
}

/// The writers of one key in one chain. The group ends where the next begins.
#[derive(Clone, Copy)]
struct WriterGroup {
    first_writer: u32,
    chain: u32,
}

/// One transaction's write to a key.
#[derive(Clone, Copy)]
struct KeyWriter {
    /// The vertex that writes.
    txn: u32,
    /// The vertex that an earlier writer of the key must precede. Under snapshot isolation, writers
    /// must not overlap, so this is the transaction's reading half. Otherwise it is `txn`.
    start: u32,
    /// The number of its key among those that are written.
    key: u32,
}

/// The part of a group that the rules must look at for some vertex. Since the last pass, the vertex
/// has gained the positions `old_count..new_count` of the group's chain as predecessors.
struct NewWriters {
    /// The numbers of all writers in the group.
    group: Range<u32>,
    /// The vertex's clock for this chain in the last pass.
    old_count: u32,
    /// The number of the chain's vertices that precede the vertex in this pass, excluding itself.
    new_count: u32,
}

impl KeyIndex {
    fn new(poly: &Polygraph, chains: &ChainCover) -> Self {
        let place_of = |txn: u32| chains.places[txn as usize];
        let mut writes: Vec<&PolyWrite> = poly.writes.iter().collect();
        writes.sort_unstable_by_key(|write| (write.key, place_of(write.txn)));
        let mut index = KeyIndex {
            writers: Vec::with_capacity(writes.len()),
            positions: Vec::with_capacity(writes.len()),
            start_positions: Vec::with_capacity(writes.len()),
            groups: Vec::new(),
            first_groups: Vec::new(),
            readers: vec![Vec::new(); writes.len()],
            reads: vec![Vec::new(); chains.places.len()],
            writes: vec![Vec::new(); chains.places.len()],
            may_overlap: poly.level.guarantee != Guarantee::SnapshotIsolation,
        };

        // The number of each writer, by its key and its vertex.
        let mut numbers = FxHashMap::default();
        let (mut last_key, mut last_chain) = (NONE, NONE);
        for (number, write) in (0..).zip(writes) {
            let ChainPlace { chain, position } = place_of(write.txn);
            if last_key != write.key {
                index.first_groups.push(index.groups.len() as u32);
            }
            if (last_key, last_chain) != (write.key, chain) {
                index.groups.push(WriterGroup {
                    first_writer: number,
                    chain,
                });
            }
            (last_key, last_chain) = (write.key, chain);

            index.writers.push(KeyWriter {
                txn: write.txn,
                start: write.since,
                key: index.first_groups.len() as u32 - 1,
            });
            let start = Some(place_of(write.since)).filter(|it| it.chain == chain);
            index
                .start_positions
                .push(start.map_or(position, |it| it.position));
            index.positions.push(position);
            index.writes[write.txn as usize].push(number);
            numbers.insert((write.key, write.txn), number);
        }
        // Two sentinels mark the ends of the last key and of the last group.
        index.first_groups.push(index.groups.len() as u32);
        index.groups.push(WriterGroup {
            first_writer: numbers.len() as u32,
            chain: NONE,
        });

        // A read implies edges only if it has a single possible source. `may_be_first` says that it
        // may also have returned the initial value.
        for read in &poly.reads {
            if let [writer] = read.writers[..]
                && !read.may_be_first
                && let Some(&number) = numbers.get(&(read.key, writer))
            {
                index.readers[number as usize].push(read.txn);
                index.reads[read.txn as usize].push(number);
            }
        }
        index
    }

    /// Emits the missing edges that follow from the changed clocks.
    fn infer_edges(
        &self,
        clocks: &mut ChainClocks<'_>,
        changed: &[u32],
        emit: &mut impl FnMut(Inference),
    ) {
        for &vertex in changed {
            for &source in &self.reads[vertex as usize] {
                self.infer_ww(clocks, vertex, source, emit);
            }
            for &writer in &self.writes[vertex as usize] {
                self.infer_rw(clocks, writer, emit);
                if !self.may_overlap {
                    self.infer_disjoint(clocks, writer, emit);
                }
            }
            let row = clocks.row(vertex);
            clocks.handled_counts[row.clone()].copy_from_slice(&clocks.counts[row]);
        }
    }

    /// Returns the writers of a key, for each chain in which `vertex` has new predecessors.
    fn new_writers<'a>(
        &'a self,
        clocks: &'a ChainClocks<'_>,
        vertex: u32,
        key: u32,
    ) -> impl Iterator<Item = NewWriters> {
        // Include the group after the key's last, which marks its end.
        let first_group = self.first_groups[key as usize] as usize;
        let end_group = self.first_groups[key as usize + 1] as usize;
        let row_start = clocks.row(vertex).start;
        let pairs = self.groups[first_group..=end_group].windows(2);
        pairs.filter_map(move |pair| {
            let (group, next) = (pair[0], pair[1]);
            // No clock counts the writers that are in no chain.
            if group.chain == NONE {
                return None;
            }
            let new_count = clocks.count_preceding(vertex, group.chain);
            let old_count = clocks.handled_counts[row_start + group.chain as usize];
            (new_count > old_count).then_some(NewWriters {
                group: group.first_writer..next.first_writer,
                old_count,
                new_count,
            })
        })
    }

    /// Returns the last writer other than `except` among the new predecessors. An edge from it is
    /// enough, because the earlier writers of its chain precede it. `positions` is
    /// `self.positions` to find a writer that has ended, or `self.start_positions` for one that has
    /// begun.
    fn last_new_writer(
        &self,
        positions: &[u32],
        new: NewWriters,
        except: u32,
    ) -> Option<KeyWriter> {
        let mut earlier = new.group.start..first_writer_from(positions, &new.group, new.new_count);
        let last = earlier.rfind(|&it| it != except)? as usize;
        if positions[last] < new.old_count {
            return None;
        }
        Some(self.writers[last])
    }

    /// Applies the first rule, for a `reader` that read the version of the writer `source_number`.
    /// Any other writer of the key that precedes the reader also precedes that source.
    fn infer_ww(
        &self,
        clocks: &ChainClocks<'_>,
        reader: u32,
        source_number: u32,
        emit: &mut impl FnMut(Inference),
    ) {
        let source = self.writers[source_number as usize];
        let groups = self.new_writers(clocks, reader, source.key);
        for other in
            groups.filter_map(|new| self.last_new_writer(&self.positions, new, source_number))
        {
            if !clocks.reaches(other.txn, source.start) {
                emit(Inference {
                    edge: Ends {
                        from: other.txn,
                        to: source.start,
                    },
                    path: Ends {
                        from: other.txn,
                        to: reader,
                    },
                    reader,
                });
            }
        }
    }

    /// Applies the second rule, for the writer with this `number`. If another writer of the key
    /// precedes it, then so do all readers of that other writer's version.
    fn infer_rw(&self, clocks: &ChainClocks<'_>, number: u32, emit: &mut impl FnMut(Inference)) {
        let write = self.writers[number as usize];
        // Find the previous write of the key in the same chain, to save edges. Say that R read a
        // version from before `previous`. This rule gives R an edge to `previous`, and the chain
        // leads on from there to `write`. So R needs no edge to `write`.
        let chain_of = |txn: u32| clocks.chains.places[txn as usize].chain;
        let previous = number.checked_sub(1).map(|it| self.writers[it as usize]);
        let chain = Some(chain_of(write.txn)).filter(|chain| *chain != NONE);
        let previous = previous.filter(|it| it.key == write.key && Some(chain_of(it.txn)) == chain);
        let previous = previous.map(|it| it.txn);

        for new in self.new_writers(clocks, write.txn, write.key) {
            let group_chain = chain_of(self.writers[new.group.start as usize].txn);
            let before_previous = previous.map_or(0, |it| clocks.count_preceding(it, group_chain));
            // Visit the group's writers that precede this write, except those that an earlier pass
            // has handled, and those that also precede `previous`.
            let first = first_writer_from(
                &self.positions,
                &new.group,
                new.old_count.max(before_previous),
            );
            let end = first_writer_from(&self.positions, &new.group, new.new_count);
            for earlier in first..end {
                let source = self.writers[earlier as usize];
                for &reader in &self.readers[earlier as usize] {
                    // A transaction may read a version and then overwrite it.
                    let is_own_read = reader == write.start || reader == write.txn;
                    // For a reader in no chain, `reaches` cannot tell whether the edge is needed.
                    // Leave it to a later cover, or to the solver.
                    let is_covered = chain_of(reader) != NONE;
                    if !is_own_read && is_covered && !clocks.reaches(reader, write.txn) {
                        emit(Inference {
                            edge: Ends {
                                from: reader,
                                to: write.txn,
                            },
                            path: Ends {
                                from: source.txn,
                                to: write.txn,
                            },
                            reader,
                        });
                    }
                }
            }
        }
    }

    /// Applies the third rule, for the writer with this `number`. Another writer of the key that
    /// began before it ended must also have ended before it began.
    fn infer_disjoint(
        &self,
        clocks: &ChainClocks<'_>,
        number: u32,
        emit: &mut impl FnMut(Inference),
    ) {
        let write = self.writers[number as usize];
        let groups = self.new_writers(clocks, write.txn, write.key);
        for other in
            groups.filter_map(|new| self.last_new_writer(&self.start_positions, new, number))
        {
            if !clocks.reaches(other.txn, write.start) {
                emit(Inference {
                    edge: Ends {
                        from: other.txn,
                        to: write.start,
                    },
                    path: Ends {
                        from: other.start,
                        to: write.txn,
                    },
                    reader: NONE,
                });
            }
        }
    }
}

/// Returns the number of the first writer in `group` whose position in the chain is at least
/// `bound`, or the end of the group if there is none.
fn first_writer_from(positions: &[u32], group: &Range<u32>, bound: u32) -> u32 {
    let positions = &positions[group.start as usize..group.end as usize];
    group.start + positions.partition_point(|&it| it < bound) as u32
}
