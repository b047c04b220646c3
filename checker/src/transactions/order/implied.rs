//! Infers the order of writes that follows from the reads of a history of transactions. The parent
//! module must choose an order for the writes to each register, and hands these choices to a SAT
//! solver. This file runs first, and makes the choices that are forced.
//!
//! Take a read, the write that it returned, and another write of the key. If the other write
//! precedes the read, it also precedes the returned write. If it follows the returned write, it
//! also follows the read. For example, T1 and then T2 write x in one session, and T3 reads the x of
//! T1. Then T3 precedes T2.
//!
//! Each new edge can imply others, so inference repeats until nothing new follows. This settles
//! nearly every choice in the histories of a real store (like the pruning of PolySI: Huang et al.
//! 2023, §4.3).
//!
//! The input is a *polygraph*: the dependency graph, with the reads and writes that an order must
//! also explain. Its first vertices are the transactions; the others are junctions, which only
//! bundle edges. With snapshots, each transaction is two vertices: a first half that reads, and a
//! second that writes.
//!
//! The rules must know quickly whether one transaction precedes another. There are three layers:
//!
//! 1. `ChainCover` splits the transactions into a few *chains*, in which each precedes the next.
//! 2. `ChainClocks` gives each vertex a vector clock, with one count for each chain.
//! 3. `KeyIndex` applies the rules at each vertex whose clock has grown. The new edges advance the
//!    clocks, and steps 2 and 3 repeat. Each repetition is a *pass*.
//!
//! The number of chains is limited, so some transactions may be in none. The new edges then allow a
//! better cover, and all begins again at step 1.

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

/// The maximum number of chains. Each vertex has two clocks with an entry for each.
const CHAINS_MAX: usize = 64;

/// The number of vertices between two checks of the budget.
const VERTICES_AT_ONCE: usize = 1 << 12;

/// Edges that follow from a polygraph's reads.
pub(super) struct ImpliedEdges {
    links: Digraph<()>,
    /// The number of edges in `links` that the polygraph already had. They come first.
    given: usize,
    /// The reason for each inferred edge.
    reasons: Vec<EdgeCause>,
}

/// The first and the last vertex of an edge or a path.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Ends {
    from: u32,
    to: u32,
}

/// An edge that follows from a path, and from a read if `reader` is not [`NONE`].
struct Inference {
    edge: Ends,
    path: Ends,
    reader: u32,
}

/// The reason why an edge was inferred.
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
        let mut links = Digraph::new(poly.graph.vertices() as usize);
        for edge in &poly.graph.edges {
            links.add(edge.from, edge.to, ());
        }
        let mut implied = ImpliedEdges {
            given: links.edges.len(),
            links,
            reasons: Vec::new(),
        };
        let mut seen_edges = FxHashSet::default();
        let mut graph = None;
        loop {
            let edges_before = implied.links.edges.len();
            let chains = ChainCover::new(graph.as_ref().unwrap_or(&poly.graph));
            if let Err(cycle) = implied.propagate(poly, &chains, &mut seen_edges, may_run) {
                return (implied, Some(cycle));
            }
            // A new cover helps only if this one left transactions out, and there are new edges.
            let has_new_edges = implied.links.edges.len() != edges_before;
            if chains.covers_all || !has_new_edges || !may_run(implied.bytes()) {
                return (implied, None);
            }
            graph = Some(implied.graph(poly));
        }
    }

    /// Adds all edges that these chains reveal. The error has the vertices of a cycle.
    fn propagate(
        &mut self,
        poly: &Polygraph,
        chains: &ChainCover,
        seen_edges: &mut FxHashSet<Ends>,
        may_run: &mut MayRun<'_>,
    ) -> Result<(), Vec<u32>> {
        let keys = KeyIndex::new(poly, chains);
        let mut clocks = ChainClocks::new(chains, poly.graph.vertices());
        loop {
            clocks.update(&self.links)?;
            let edges_before = self.links.edges.len();

            let changed = std::mem::take(&mut clocks.changed);
            for batch in changed.chunks(VERTICES_AT_ONCE) {
                keys.infer_edges(
                    &mut clocks,
                    batch,
                    &mut |Inference { edge, path, reader }| {
                        if seen_edges.insert(edge) {
                            self.links.add(edge.from, edge.to, ());
                            self.reasons.push(EdgeCause {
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

            if self.links.edges.len() == edges_before {
                return Ok(());
            }
        }
    }

    fn bytes(&self) -> usize {
        // The seven numbers are a rough allowance for each edge's entries in the graph and in the
        // set of seen edges.
        (size_of::<EdgeCause>() + 7 * size_of::<u32>()) * self.links.edges.len()
    }

    /// Returns the polygraph's graph with all inferred edges.
    pub(super) fn graph(&self, poly: &Polygraph) -> TxnGraph {
        let mut edges = poly.graph.edges.clone();
        let implied = self.links.edges[self.given..].iter();
        // `ON` is the kind for edges that are no dependency of their own. `NOWHERE` says that no
        // read or write at the ends causes the edge.
        edges.extend(implied.map(|it| Edge::new(ON, (it.from, NOWHERE), (it.to, NOWHERE))));
        TxnGraph::new(poly.graph.transactions, poly.graph.vertices(), edges)
    }

    /// Returns these vertices, and all vertices on which the inferred edges between them depend. If
    /// the given vertices have no order, the result proves that without the rest of the history.
    pub(super) fn with_causes(&self, vertices: Vec<u32>) -> Vec<u32> {
        let mut included: FxHashSet<u32> = FxHashSet::default();
        let mut handled: FxHashSet<u32> = FxHashSet::default();
        let mut new = vertices;

        // A cause adds vertices, between which there may be more inferred edges.
        while !new.is_empty() {
            included.extend(&new);
            let mut more = Vec::new();
            for &vertex in &included {
                for (number, to) in self.links.edges_from(vertex) {
                    // A given edge needs no cause.
                    let Some(place) = (number as usize).checked_sub(self.given) else {
                        continue;
                    };
                    if !included.contains(&to) || !handled.insert(number) {
                        continue;
                    }

                    let reason = self.reasons[place];
                    let Ends {
                        from: first,
                        to: last,
                    } = reason.path;
                    // Use only the edges that were known then, so that no edge justifies itself.
                    let path = self
                        .links
                        .shortest_path(first, last, reason.edges_before as u32);
                    more.extend(sources(&self.links, path.unwrap_or_default()));
                    more.extend([last, reason.reader]);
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
fn sources(links: &Digraph<()>, edges: Vec<u32>) -> Vec<u32> {
    let from = |at: u32| links.edges[at as usize].from;
    edges.into_iter().map(from).collect()
}

/// Returns the direct predecessors of each transaction, as `(preference, vertex)`. A chain
/// continues from the predecessor with the highest preference.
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
    /// The clocks, one row for each vertex.
    counts: Vec<u32>,
    /// The values of `counts` when edges were last inferred for each vertex.
    handled: Vec<u32>,
    /// The number of edges that the clocks account for.
    edges_done: usize,
    /// The vertices that gained a predecessor in the last update.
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
            handled: vec![0; counts.len()],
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

    /// Brings the clocks up to date with all edges. The error has the vertices of a cycle.
    fn update(&mut self, links: &Digraph<()>) -> Result<(), Vec<u32>> {
        let is_first = self.edges_done == 0;
        let mut is_changed = vec![is_first; links.vertices()];
        let mut clock = Vec::new();
        self.changed.clear();
        for vertex in links.toposort().map_err(|cycle| sources(links, cycle))? {
            let is_new = is_changed[vertex as usize];
            if is_new && (vertex as usize) < self.chains.places.len() {
                self.changed.push(vertex);
            }
            clock.clear();
            clock.extend_from_slice(&self.counts[self.row(vertex)]);
            for (number, to) in links.edges_from(vertex) {
                // The newest edges come first. If the vertex's clock is unchanged, its old edges
                // pass on nothing new.
                if !is_new && (number as usize) < self.edges_done {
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
        self.edges_done = links.edges.len();
        Ok(())
    }

    /// Returns the number of vertices of a chain that precede a transaction's vertex, excluding
    /// itself.
    fn count_preceding(&self, vertex: u32, chain: u32) -> u32 {
        let count = self.counts[self.row(vertex).start + chain as usize];
        count - u32::from(self.chains.places[vertex as usize].chain == chain)
    }

    /// Returns true if a transaction's vertex is known to precede another, or is the same.
    fn reaches(&self, from: u32, to: u32) -> bool {
        let ChainPlace { chain, position } = self.chains.places[from as usize];
        chain != NONE && self.counts[self.row(to).start + chain as usize] > position
    }
}

/// The writers and readers of each key.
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
    /// By writer, the position of its `since`. If that vertex is in another chain, this is the
    /// writer's own position instead. That is later, and so only makes fewer edges follow.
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
    /// True if two transactions that write the same key may overlap, which snapshot isolation
    /// forbids.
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
    since: u32,
    /// The number of its key among those that are written.
    key: u32,
}

/// A group of writers whose chain has new predecessors of some vertex. They are the vertices at the
/// positions `old_count..new_count`.
struct NewWriters {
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
                since: write.since,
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
            for &number in &self.reads[vertex as usize] {
                self.infer_ww(clocks, vertex, number, emit);
            }
            for &number in &self.writes[vertex as usize] {
                self.infer_rw(clocks, number, emit);
                if !self.may_overlap {
                    self.infer_disjoint(clocks, number, emit);
                }
            }
            let row = clocks.row(vertex);
            clocks.handled[row.clone()].copy_from_slice(&clocks.counts[row]);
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
            if group.chain == NONE {
                return None;
            }
            let new_count = clocks.count_preceding(vertex, group.chain);
            let old_count = clocks.handled[row_start + group.chain as usize];
            (new_count > old_count).then_some(NewWriters {
                group: group.first_writer..next.first_writer,
                old_count,
                new_count,
            })
        })
    }

    /// Returns the last writer other than `except` among the new predecessors. An edge from it is
    /// enough, because the earlier writers of its chain precede it. `positions` is one of the two
    /// lists by writer.
    fn newest(&self, positions: &[u32], new: NewWriters, except: u32) -> Option<KeyWriter> {
        let mut earlier = new.group.start..group_end(positions, &new.group, new.new_count);
        let last = earlier.rfind(|&it| it != except)? as usize;
        if positions[last] < new.old_count {
            return None;
        }
        Some(self.writers[last])
    }

    /// Infers write-write edges: a writer of a key that precedes a read also precedes the writer
    /// whose version was read.
    fn infer_ww(
        &self,
        clocks: &ChainClocks<'_>,
        reader: u32,
        number: u32,
        emit: &mut impl FnMut(Inference),
    ) {
        let seen = self.writers[number as usize];
        let news = self.new_writers(clocks, reader, seen.key);
        for last in news.filter_map(|news| self.newest(&self.positions, news, number)) {
            if !clocks.reaches(last.txn, seen.since) {
                emit(Inference {
                    edge: Ends {
                        from: last.txn,
                        to: seen.since,
                    },
                    path: Ends {
                        from: last.txn,
                        to: reader,
                    },
                    reader,
                });
            }
        }
    }

    /// Infers read-write edges: the readers of a version precede every writer that follows that
    /// version.
    fn infer_rw(&self, clocks: &ChainClocks<'_>, number: u32, emit: &mut impl FnMut(Inference)) {
        let write = self.writers[number as usize];
        // Find the previous write of the key in this chain. The readers of the versions before it
        // get an edge to that write, and so precede this one already.
        let chain_of = |txn: u32| clocks.chains.places[txn as usize].chain;
        let previous = number.checked_sub(1).map(|it| self.writers[it as usize]);
        let chain = Some(chain_of(write.txn)).filter(|chain| *chain != NONE);
        let previous = previous.filter(|it| it.key == write.key && Some(chain_of(it.txn)) == chain);
        let previous = previous.map(|it| it.txn);

        for new in self.new_writers(clocks, write.txn, write.key) {
            let chain = chain_of(self.writers[new.group.start as usize].txn);
            let before_previous = previous.map_or(0, |it| clocks.count_preceding(it, chain));
            // Visit the group's writers that precede this write, except those that an earlier pass
            // or the previous write has covered.
            let first = group_end(
                &self.positions,
                &new.group,
                new.old_count.max(before_previous),
            );
            let end = group_end(&self.positions, &new.group, new.new_count);
            for earlier in first..end {
                let seen = self.writers[earlier as usize];
                for &reader in &self.readers[earlier as usize] {
                    let is_own_read = reader == write.since || reader == write.txn;
                    // A reader that is in no chain must wait for a better cover.
                    let is_covered = chain_of(reader) != NONE;
                    if !is_own_read && is_covered && !clocks.reaches(reader, write.txn) {
                        emit(Inference {
                            edge: Ends {
                                from: reader,
                                to: write.txn,
                            },
                            path: Ends {
                                from: seen.txn,
                                to: write.txn,
                            },
                            reader,
                        });
                    }
                }
            }
        }
    }

    /// Infers that writers of a key do not overlap: another writer that began before this one ended
    /// also ended before this one began.
    fn infer_disjoint(
        &self,
        clocks: &ChainClocks<'_>,
        number: u32,
        emit: &mut impl FnMut(Inference),
    ) {
        let write = self.writers[number as usize];
        let news = self.new_writers(clocks, write.txn, write.key);
        for last in news.filter_map(|news| self.newest(&self.start_positions, news, number)) {
            if !clocks.reaches(last.txn, write.since) {
                emit(Inference {
                    edge: Ends {
                        from: last.txn,
                        to: write.since,
                    },
                    path: Ends {
                        from: last.since,
                        to: write.txn,
                    },
                    reader: NONE,
                });
            }
        }
    }
}

/// Returns the end of the writers in `group` whose position in the chain is below `bound`.
fn group_end(positions: &[u32], group: &Range<u32>, bound: u32) -> u32 {
    let positions = &positions[group.start as usize..group.end as usize];
    group.start + positions.partition_point(|&it| it < bound) as u32
}
