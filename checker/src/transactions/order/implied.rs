//! Infers the edges that follow from reads, before the solver decides anything.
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
//! Reachability is kept in vector clocks over chains of transactions, which play the role of
//! sessions. Each round looks only at the changes since the last one.
//!
//! A *polygraph* is the dependency graph, with the reads and writes that an order must also
//! explain. For snapshot isolation, each transaction is two vertices: a first half that reads, and
//! a second that writes.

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
    known: usize,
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
            let known = implied.links.edges.len();
            let chains = ChainCover::new(graph.as_ref().unwrap_or(&poly.graph));
            if let Err(cycle) = implied.propagate(poly, &chains, &mut seen_edges, may_run) {
                return (implied, Some(cycle));
            }
            // The new edges allow longer chains. Another round helps only if the chains left
            // transactions out.
            if chains.are_all || implied.links.edges.len() == known || !may_run(implied.bytes()) {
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
            let known = self.links.edges.len();

            let changed = std::mem::take(&mut clocks.changed);
            for some in changed.chunks(VERTICES_AT_ONCE) {
                keys.infer_edges(
                    &mut clocks,
                    some,
                    &mut |Inference { edge, path, reader }| {
                        if seen_edges.insert(edge) {
                            self.links.add(edge.from, edge.to, ());
                            self.reasons.push(EdgeCause {
                                path,
                                reader,
                                known,
                            });
                        }
                    },
                );
                if !may_run(clocks.bytes() + self.bytes()) {
                    return Ok(());
                }
            }

            if self.links.edges.len() == known {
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
        // An inferred edge has the neutral kind `ON`, and no read or write at its ends.
        edges.extend(implied.map(|it| Edge::new(ON, (it.from, NOWHERE), (it.to, NOWHERE))));
        TxnGraph::new(poly.graph.transactions, poly.graph.vertices(), edges)
    }

    /// Returns these vertices, and all vertices on which the inferred edges between them depend.
    pub(super) fn with_causes(&self, vertices: Vec<u32>) -> Vec<u32> {
        let mut known: FxHashSet<u32> = FxHashSet::default();
        let mut handled: FxHashSet<u32> = FxHashSet::default();
        let mut new = vertices;

        // A cause adds vertices, between which there may be more inferred edges.
        while !new.is_empty() {
            known.extend(&new);
            let mut more = Vec::new();
            for &vertex in &known {
                for (number, to) in self.links.edges_from(vertex) {
                    // A given edge needs no cause.
                    let Some(place) = (number as usize).checked_sub(self.given) else {
                        continue;
                    };
                    if !known.contains(&to) || !handled.insert(number) {
                        continue;
                    }

                    let reason = self.reasons[place];
                    let Ends {
                        from: first,
                        to: last,
                    } = reason.path;
                    // Use only the edges that were known then, so that no edge justifies itself.
                    let path = self.links.shortest_path(first, last, reason.known as u32);
                    more.extend(sources(&self.links, path.unwrap_or_default()));
                    more.extend([last, reason.reader]);
                }
            }
            more.retain(|vertex| *vertex != NONE && !known.contains(vertex));
            new = more;
        }

        let mut all: Vec<u32> = known.into_iter().collect();
        all.sort_unstable();
        all
    }
}

/// The vertices at which these edges begin.
fn sources(links: &Digraph<()>, edges: Vec<u32>) -> Vec<u32> {
    let from = |at: u32| links.edges[at as usize].from;
    edges.into_iter().map(from).collect()
}

/// Returns the predecessors of each transaction, as `(nearness, vertex)`. The transaction's own
/// first half is the nearest, and the last transaction of its session is next.
fn predecessors(graph: &TxnGraph) -> Vec<Vec<(u8, u32)>> {
    let mut before = vec![Vec::new(); graph.transactions as usize];
    for edge in &graph.edges {
        if graph.is_transaction(edge.from) && graph.is_transaction(edge.to) {
            let nearness = match edge.kind {
                ON => 2,
                SO => 1,
                _ => 0,
            };
            before[edge.to as usize].push((nearness, edge.from));
        }
    }
    before
}

/// Chains of transactions, in which each precedes the next.
struct ChainCover {
    count: u32,
    /// By vertex of a transaction, its chain and its position in that chain; `NONE` if it is in no
    /// chain.
    places: Vec<(u32, u32)>,
    /// True if every transaction is in a chain.
    are_all: bool,
}

impl ChainCover {
    /// Covers the transactions greedily: each extends the chain that ends with its nearest
    /// predecessor. If that gives too many chains, only the longest are kept.
    fn new(graph: &TxnGraph) -> Self {
        let ranks = topo_ranks(graph, ALL);
        let mut order: Vec<u32> = (0..graph.transactions).collect();
        order.sort_unstable_by_key(|&vertex| ranks[vertex as usize]);
        let before = predecessors(graph);

        let mut lengths: Vec<u32> = Vec::new();
        let mut of = vec![(NONE, NONE); order.len()];
        let mut is_last = vec![false; order.len()];
        for vertex in order {
            let before = before[vertex as usize].iter();
            let last = before.filter(|it| is_last[it.1 as usize]).max();
            let chain = match last {
                Some(&(_, last)) => {
                    is_last[last as usize] = false;
                    of[last as usize].0
                }
                None => {
                    lengths.push(0);
                    lengths.len() as u32 - 1
                }
            };
            let length = &mut lengths[chain as usize];
            of[vertex as usize] = (chain, *length);
            *length += 1;
            is_last[vertex as usize] = true;
        }

        if lengths.len() <= CHAINS_MAX {
            return ChainCover {
                count: lengths.len() as u32,
                places: of,
                are_all: true,
            };
        }
        ChainCover::longest(graph, &ranks)
    }

    /// Takes the longest chain among the remaining transactions, again and again.
    fn longest(graph: &TxnGraph, ranks: &[u32]) -> Self {
        let mut order: Vec<u32> = (0..graph.vertices()).collect();
        order.sort_unstable_by_key(|&vertex| ranks[vertex as usize]);
        let mut of = vec![(NONE, NONE); graph.transactions as usize];
        for chain in 0..CHAINS_MAX as u32 {
            // By vertex, the length of the longest chain up to it, and its predecessor there.
            let mut best = vec![(0_u32, NONE); order.len()];
            let counts = |vertex: u32| of.get(vertex as usize).is_some_and(|it| it.0 == NONE);
            for &vertex in &order {
                best[vertex as usize].0 += u32::from(counts(vertex));
                let length = best[vertex as usize].0;
                for at in graph.edges_from(vertex) {
                    let next = &mut best[graph.edges[at as usize].to as usize];
                    if length > next.0 {
                        *next = (length, vertex);
                    }
                }
            }

            // Walk back from the end of the longest chain.
            let last = order.iter().max_by_key(|vertex| best[**vertex as usize].0);
            let mut next = last.copied();
            while let Some(vertex) = next {
                let (length, before) = best[vertex as usize];
                if let Some(place) = of.get_mut(vertex as usize).filter(|it| it.0 == NONE) {
                    *place = (chain, length - 1);
                }
                next = Some(before).filter(|&before| before != NONE);
            }
        }
        ChainCover {
            count: CHAINS_MAX as u32,
            are_all: of.iter().all(|it| it.0 != NONE),
            places: of,
        }
    }
}

/// A vector clock for each vertex: the number of vertices of each chain that precede it, including
/// itself.
struct ChainClocks<'a> {
    chains: &'a ChainCover,
    counts: Vec<u32>,
    /// The values of `counts` when edges were last inferred for each vertex.
    handled: Vec<u32>,
    /// The number of edges that the clocks account for.
    known: usize,
    /// The vertices that gained a predecessor in the last update.
    changed: Vec<u32>,
}

impl<'a> ChainClocks<'a> {
    fn new(chains: &'a ChainCover, vertices: u32) -> Self {
        let width = chains.count as usize;
        let mut counts = vec![0; vertices as usize * width];
        let kept = chains.places.iter().enumerate().filter(|it| it.1.0 != NONE);
        for (vertex, &(chain, place)) in kept {
            counts[vertex * width + chain as usize] = place + 1;
        }
        ChainClocks {
            chains,
            handled: vec![0; counts.len()],
            counts,
            known: 0,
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
        let is_first = self.known == 0;
        let mut is_changed = vec![is_first; links.vertices()];
        let mut mine = Vec::new();
        self.changed.clear();
        for vertex in links.toposort().map_err(|cycle| sources(links, cycle))? {
            let is_new = is_changed[vertex as usize];
            if is_new && (vertex as usize) < self.chains.places.len() {
                self.changed.push(vertex);
            }
            mine.clear();
            mine.extend_from_slice(&self.counts[self.row(vertex)]);
            for (number, to) in links.edges_from(vertex) {
                // The newest edges come first. If the vertex's clock is unchanged, its old edges
                // pass on nothing new.
                if !is_new && (number as usize) < self.known {
                    break;
                }
                let theirs = self.row(to);
                let mut more = false;
                for (theirs, &mine) in self.counts[theirs].iter_mut().zip(&mine) {
                    more |= mine > *theirs;
                    *theirs = mine.max(*theirs);
                }
                is_changed[to as usize] |= more;
            }
        }
        self.known = links.edges.len();
        Ok(())
    }

    /// Returns the number of vertices of a chain that precede a transaction's vertex, excluding
    /// itself.
    fn before(&self, vertex: u32, chain: u32) -> u32 {
        let count = self.counts[self.row(vertex).start + chain as usize];
        count - u32::from(self.chains.places[vertex as usize].0 == chain)
    }

    /// Returns true if a transaction's vertex is known to precede another, or is the same.
    fn reaches(&self, from: u32, to: u32) -> bool {
        let (chain, place) = self.chains.places[from as usize];
        chain != NONE && self.counts[self.row(to).start + chain as usize] > place
    }
}

/// The writers and readers of each key.
struct KeyIndex {
    /// The writers of each key, chain by chain.
    writers: Vec<KeyWriter>,
    /// By writer, its place in its chain.
    places: Vec<u32>,
    /// By writer, the position in its chain at which its transaction began. If that is in another
    /// chain, the writer's own position.
    begun: Vec<u32>,
    /// The groups of writers that share a key and a chain, as `(first writer, chain)`.
    groups: Vec<(u32, u32)>,
    /// By key, the position of its first group in `groups`.
    keys: Vec<u32>,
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

/// A writer of a key.
#[derive(Clone, Copy)]
struct KeyWriter {
    txn: u32,
    /// The vertex from which no other transaction may write the key: the reading half under
    /// snapshot isolation, and otherwise `txn`.
    since: u32,
    /// The number of its key among those that are written.
    key: u32,
}

/// The writers of a key in one chain, where more of that chain precedes a vertex than in the last
/// round.
struct NewWriters {
    group: Range<u32>,
    /// The number of the chain's vertices that preceded the vertex in the last round.
    before: u32,
    /// The number of the chain's vertices that precede the vertex in this round, excluding itself.
    now: u32,
}

impl KeyIndex {
    fn new(poly: &Polygraph, chains: &ChainCover) -> Self {
        let place = |txn: u32| chains.places[txn as usize];
        let mut writes: Vec<&PolyWrite> = poly.writes.iter().collect();
        writes.sort_unstable_by_key(|write| (write.key, place(write.txn)));
        let mut keys = KeyIndex {
            writers: Vec::with_capacity(writes.len()),
            places: Vec::with_capacity(writes.len()),
            begun: Vec::with_capacity(writes.len()),
            groups: Vec::new(),
            keys: Vec::new(),
            readers: vec![Vec::new(); writes.len()],
            reads: vec![Vec::new(); chains.places.len()],
            writes: vec![Vec::new(); chains.places.len()],
            may_overlap: poly.level.guarantee != Guarantee::SnapshotIsolation,
        };

        let mut numbers = FxHashMap::default();
        let mut last = (NONE, NONE);
        for (number, write) in (0..).zip(writes) {
            let (chain, place) = place(write.txn);
            if last.0 != write.key {
                keys.keys.push(keys.groups.len() as u32);
            }
            if last != (write.key, chain) {
                keys.groups.push((number, chain));
            }
            last = (write.key, chain);

            keys.writers.push(KeyWriter {
                txn: write.txn,
                since: write.since,
                key: keys.keys.len() as u32 - 1,
            });
            let since = Some(chains.places[write.since as usize]).filter(|it| it.0 == chain);
            keys.begun.push(since.map_or(place, |since| since.1));
            keys.places.push(place);
            keys.writes[write.txn as usize].push(number);
            numbers.insert((write.key, write.txn), number);
        }
        // Two sentinels mark the ends of the last key and of the last group.
        keys.keys.push(keys.groups.len() as u32);
        keys.groups.push((numbers.len() as u32, NONE));

        // An ambiguous read implies nothing.
        for read in &poly.reads {
            if let ([writer], false) = (&read.writers[..], read.may_be_first)
                && let Some(&number) = numbers.get(&(read.key, *writer))
            {
                keys.readers[number as usize].push(read.txn);
                keys.reads[read.txn as usize].push(number);
            }
        }
        keys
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
        let groups = self.keys[key as usize] as usize..=self.keys[key as usize + 1] as usize;
        let handled = clocks.row(vertex).start;
        let kept = self.groups[groups].windows(2).filter(|it| it[0].1 != NONE);
        kept.filter_map(move |group| {
            let (begin, chain) = group[0];
            let now = clocks.before(vertex, chain);
            let before = clocks.handled[handled + chain as usize];
            if now <= before {
                return None;
            }
            let group = begin..group[1].0;
            Some(NewWriters { group, before, now })
        })
    }

    /// Returns the last writer other than `except` among the new predecessors. `places` gives each
    /// writer's position in its chain.
    fn newest(
        &self,
        places: &[u32],
        NewWriters { group, before, now }: NewWriters,
        except: u32,
    ) -> Option<KeyWriter> {
        let mut earlier = group.start..group_end(places, &group, now);
        let last = earlier.rfind(|&it| it != except)? as usize;
        if places[last] < before {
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
        for last in news.filter_map(|news| self.newest(&self.places, news, number)) {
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
        // Skip the writers that precede the previous write of the key in this chain. Their readers
        // get an edge to that write instead.
        let chain_of = |txn: u32| clocks.chains.places[txn as usize].0;
        let previous = number.checked_sub(1).map(|it| self.writers[it as usize]);
        let chain = Some(chain_of(write.txn)).filter(|chain| *chain != NONE);
        let previous = previous.filter(|it| it.key == write.key && Some(chain_of(it.txn)) == chain);
        let previous = previous.map(|it| it.txn);

        for NewWriters { group, before, now } in self.new_writers(clocks, write.txn, write.key) {
            let chain = chain_of(self.writers[group.start as usize].txn);
            let handled = previous.map_or(0, |it| clocks.before(it, chain));
            // Visit the chain's writers that precede this write, except those that an earlier round
            // or the previous write has covered.
            for number in group_end(&self.places, &group, before.max(handled))
                ..group_end(&self.places, &group, now)
            {
                let seen = self.writers[number as usize];
                for &reader in &self.readers[number as usize] {
                    // A reader that is in no chain is handled in a later round, when the chains are
                    // longer.
                    let is_other =
                        reader != write.since && reader != write.txn && chain_of(reader) != NONE;
                    if is_other && !clocks.reaches(reader, write.txn) {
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
        for last in news.filter_map(|news| self.newest(&self.begun, news, number)) {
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

/// Returns the end of the writers in `group` whose position in the chain is below `place`.
fn group_end(places: &[u32], group: &Range<u32>, place: u32) -> u32 {
    let places = &places[group.start as usize..group.end as usize];
    group.start + places.partition_point(|&it| it < place) as u32
}
