//! Decides monotonic atomic view, read atomic and causal consistency: the levels at which a
//! transaction that has seen one write must also see certain others.
//!
//! For example, T1 writes x=1 and y=1, and T2 reads x=1 and then y=nil. T1 is visible to T2, so the
//! second read violates all three. With the reads in the other order, monotonic atomic view holds.
//!
//! If a visible transaction wrote a key, a read of that key returns that version or a newer one
//! (Biswas & Enea 2019, fig. 3). Where the order of versions is known, this is checked. Elsewhere
//! it implies an order of two writes, and the level holds exactly if these edges close no cycle
//! with the known ones. The check guesses a total order (`total_order`), and keeps only the edges
//! that contradict it for the next guess.
//!
//! A transaction is visible to those that read its writes (under monotonic atomic view, from that
//! read on), and to later ones if sessions or real time count. Causal consistency makes this
//! transitive. Vector clocks over the sessions track it, for a few sessions at a time so that
//! memory stays small.
//!
//! If all keys are lists, a read that misses a visible write closes a cycle of the dependency
//! graph. So once its cycles are known, the transactions that lie on none are left out.
//!
//! An *outline* (`BareGraph`) is the dependency graph with only the targets and kinds of its edges.
//! A *junction* is a vertex that is no transaction, and only bundles edges. A level's `keeps_to`
//! says whether the order must also follow sessions or real time. Those orders add the *extra*
//! edges. `NOWHERE` marks a missing transaction or micro-operation.

mod by_txn;
mod total_order;

use rustc_hash::FxHashMap;

use super::analysis::LevelResult;
use super::anomaly::Evidence;
use super::cycles::{self, extra_edges};
use super::explain;
use super::graph::{BareGraph, EdgeMask, EdgeSink, NOWHERE, RW, TxnGraph, WR, WW};
use super::level::{ExtraOrder, Guarantee, Level};
use super::versions::{INITIAL, KeyRead, VersionIndex, show_write};
use crate::sort::bucket_sort;
use by_txn::{ByTxn, FinalWrite};
use total_order::TotalOrder;

/// The maximum size of all clocks in one pass over the sessions: 128 MiB.
const CLOCK_ENTRIES_MAX: usize = 1 << 25;

/// The number of steps after which the check gives up if it has no sessions to use.
const STEPS_MAX: usize = 50_000_000;

/// The number of guesses after which all implied edges are kept, so that the guessing ends.
const GUESSES_MAX: usize = 16;

/// A write, as a pair of its sort key from `in_session` and its index among all writes. A search by
/// session needs only the sort key.
type SessionWrite = (u64, u32);

/// Packs a session and a transaction's number, counted from 1, into a key that sorts by session
/// first.
fn in_session(session: u32, txn: u32) -> u64 {
    u64::from(session) << 32 | u64::from(txn)
}

/// A read that did not see a write that was visible to its transaction. Both are positions of
/// micro-operations.
#[derive(Clone, Copy)]
struct MissedWrite {
    read: u32,
    write: u32,
}

/// The part of the dependency graph in which a write may have been missed.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    Whole(&'a BareGraph),
    /// The edges that lie on cycles, in a history of lists.
    Cycles(&'a BareGraph),
}

/// Checks that every transaction saw all writes that were visible to it. The history must have no
/// cycle of dependencies. If `explains` is false, the evidence may be empty.
pub(super) fn find(
    versions: &VersionIndex<'_>,
    scope: Scope<'_>,
    level: Level,
    explains: bool,
) -> LevelResult {
    let (Scope::Whole(outline) | Scope::Cycles(outline)) = scope;
    let mut check = VisibilityCheck::new(versions, scope, level);
    let extra = extra_edges(level.keeps_to);
    for guess in 0.. {
        let along = WW | WR | extra;
        let order = TotalOrder::new(versions, [outline, &check.inferred_graph()], along);
        // The inferred order of writes closes a cycle with the known edges.
        let Some(order) = order else {
            return check.explain_cycle();
        };
        check.order = order;
        check.trusts_order = guess < GUESSES_MAX;

        // `known` counts the pairs that were inferred so far. `is_known` is false if the check gave
        // up.
        let known = check.follows.len();
        let is_known = check.check_all(outline, extra);
        match check.missed {
            Some(missed) if explains => return check.explain_missed(missed),
            Some(_) => return LevelResult::Broken(Evidence::without_order(Vec::new())),
            None => {}
        }
        // After giving up, or with ambiguous reads, finding no violation proves nothing.
        if !is_known || versions.is_ambiguous() {
            break;
        }
        // No new edge was inferred, so the guessed order satisfies the level.
        if check.follows.len() == known {
            return LevelResult::Holds;
        }
    }
    LevelResult::Open(None)
}

/// Checks the reads of all transactions against the writes that were visible to them.
struct VisibilityCheck<'a, 'b> {
    versions: &'b VersionIndex<'a>,
    level: Level,
    /// By transaction, true if it lies in the scope.
    in_scope: Vec<bool>,
    reads: ByTxn<KeyRead>,
    writes: ByTxn<FinalWrite>,
    /// By key, the last indexed transaction that read it, and that read.
    read_of: Vec<(u32, u32)>,
    /// True if the last indexed transaction read some key more than once, perhaps with different
    /// results.
    reads_again: bool,
    /// The inferred pairs `(earlier, later)` of writers of a register, each with the read that
    /// implies their order.
    follows: FxHashMap<(u32, u32), MissedWrite>,
    missed: Option<MissedWrite>,
    /// The current guess of the order.
    order: TotalOrder,
    /// True if `follows` only gains the pairs that contradict `order`.
    trusts_order: bool,
    /// The writes of each key, sorted by session. Built on first use.
    by_session: Vec<SessionWrite>,
}

impl<'a, 'b> VisibilityCheck<'a, 'b> {
    fn new(versions: &'b VersionIndex<'a>, scope: Scope<'_>, level: Level) -> Self {
        let is_in_scope = |txn: u32| match scope {
            Scope::Whole(_) => true,
            Scope::Cycles(outline) => !outline.edges_from(txn).is_empty(),
        };
        let in_scope = Vec::from_iter((0..versions.all.txns.len() as u32).map(is_in_scope));
        VisibilityCheck {
            versions,
            level,
            reads: by_txn::reads(versions, &in_scope),
            writes: by_txn::final_writes(versions, &in_scope),
            in_scope,
            read_of: vec![(NOWHERE, 0); versions.all.keys.len()],
            reads_again: false,
            follows: FxHashMap::default(),
            missed: None,
            order: TotalOrder::default(),
            trusts_order: true,
            by_session: Vec::new(),
        }
    }

    /// Checks all transactions. Returns false if it gave up.
    fn check_all(&mut self, outline: &BareGraph, extra: EdgeMask) -> bool {
        let is_transitive = self.level.guarantee == Guarantee::Causal;
        let has_sessions = self.level.keeps_to != ExtraOrder::Nothing;
        if is_transitive && !has_sessions {
            return self.check_ancestors();
        }
        self.check_writers();
        // Under monotonic atomic view, or without sessions, only reads make a transaction visible.
        let sees_others = self.level.guarantee != Guarantee::MonotonicAtomicView;
        if !sees_others || !has_sessions || self.missed.is_some() {
            return true;
        }

        if is_transitive {
            self.check_sessions(outline, extra | WR);
        } else if self.level.keeps_to == ExtraOrder::Time {
            // Read atomic is not transitive through reads, so follow only the edges of sessions and
            // real time.
            self.check_sessions(outline, extra);
        } else {
            self.check_own_sessions();
        }
        true
    }

    /// Returns the positions of a transaction's reads in `reads`.
    fn reads_of(&self, txn: u32) -> std::ops::Range<usize> {
        self.reads.of(txn)
    }

    fn read(&self, at: usize) -> KeyRead {
        self.reads.items[at]
    }

    /// Requires a read to return a visible write, or a newer one.
    fn must_see(&mut self, read: KeyRead, write: u32) {
        let versions = self.versions;
        let seen = versions.writes[write as usize];
        if read.version == write || seen.txn == read.txn || self.missed.is_some() {
            return;
        }

        let missed = MissedWrite {
            read: read.place,
            write: seen.place,
        };
        if versions.all.is_list(read.key) {
            // An append that no transaction read has the largest position, so it counts as missed.
            if seen.position >= read.length {
                self.missed = Some(missed);
            }
        } else if read.version == INITIAL {
            self.missed = Some(missed);
        } else {
            // The version that was read must be newer than the visible write.
            let overwrote = versions.writes[read.version as usize].txn;
            let is_ordered =
                self.trusts_order && self.order.place(seen.txn) < self.order.place(overwrote);
            if overwrote != seen.txn && !is_ordered {
                self.follows.entry((seen.txn, overwrote)).or_insert(missed);
            }
        }
    }

    /// Requires the reads of a transaction to see all writes of a visible `writer`. With `since`,
    /// only the reads after that one count.
    fn must_see_all(&mut self, txn: u32, writer: u32, since: Option<u32>) {
        let counts = |read: &KeyRead| since.is_none_or(|since| since < read.place);
        let writes = self.writes.of(writer);
        let reads = self.reads_of(txn);
        // Loop over the shorter list: the writer's writes or the reader's reads (Moldrup &
        // Pavlogiannis 2025). The loop over reads needs a binary search for each, so it must be
        // four times shorter. `read_of` holds only one read for each key, so repeated reads need
        // that loop too.
        if self.reads_again || writes.len() > 4 * reads.len() {
            for at in reads {
                let read = self.read(at);
                if counts(&read)
                    && let Some(write) = self.writes.find(writer, read.key)
                {
                    self.must_see(read, write);
                }
            }
            return;
        }

        for at in writes {
            let (key, write) = self.writes.items[at];
            // Here, `place` is an index into `self.reads`.
            let (reader, place) = self.read_of[key as usize];
            if reader == txn && counts(&self.read(place as usize)) {
                self.must_see(self.read(place as usize), write);
            }
        }
    }

    /// Records in `read_of` which keys a transaction read.
    fn index_reads(&mut self, txn: u32) {
        self.reads_again = false;
        for at in self.reads_of(txn) {
            let key = self.read(at).key;
            let before = std::mem::replace(&mut self.read_of[key as usize], (txn, at as u32));
            self.reads_again |= before.0 == txn;
        }
    }

    /// Checks each transaction against the writers of the versions that it read.
    fn check_writers(&mut self) {
        let is_monotonic = self.level.guarantee == Guarantee::MonotonicAtomicView;
        for txn in 0..self.versions.all.txns.len() as u32 {
            let reads = self.reads_of(txn);
            // A single read cannot miss a write of the transaction that it read from.
            if reads.len() < 2 {
                continue;
            }
            self.index_reads(txn);
            for at in reads {
                let read = self.read(at);
                if read.version != INITIAL {
                    let writer = self.versions.writes[read.version as usize].txn;
                    self.must_see_all(txn, writer, is_monotonic.then_some(read.place));
                }
            }
        }
    }

    /// Checks each transaction against all transactions that it read from, directly or not. Returns
    /// false if it gave up.
    fn check_ancestors(&mut self) -> bool {
        let count = self.versions.all.txns.len();
        let mut visited = vec![NOWHERE; count];
        let mut steps = 0;
        let mut back = Vec::new();
        for txn in 0..count as u32 {
            if self.missed.is_some() {
                break;
            }

            // Only transactions from the first write that this one may have missed onwards can
            // matter.
            let first = |at| self.order.first_missed(self.versions, &self.read(at));
            let Some(first) = self.reads_of(txn).filter_map(first).min() else {
                continue;
            };

            self.index_reads(txn);
            back.push(txn);
            while let Some(reader) = back.pop() {
                for at in self.reads_of(reader) {
                    let version = self.read(at).version;
                    if version == INITIAL {
                        continue;
                    }
                    let writer = self.versions.writes[version as usize].txn;
                    if self.order.place(writer) >= first
                        && std::mem::replace(&mut visited[writer as usize], txn) != txn
                    {
                        steps += self.versions.all.micros_of(writer).len();
                        self.must_see_all(txn, writer, None);
                        back.push(writer);
                    }
                }
                if steps > STEPS_MAX {
                    return false;
                }
            }
        }
        true
    }

    /// Checks each read against the last write of its key in its own session.
    fn check_own_sessions(&mut self) {
        let versions = self.versions;
        let txns = (0..).zip(&versions.all.txns);
        let txns = txns.filter(|(number, _)| versions.took_effect[*number as usize]);
        let txns = txns.map(|(number, txn)| (txn.process, (txn.process, number)));
        let (_, by_session) = bucket_sort(versions.all.clients.len(), txns);

        // By key, the session that wrote it last, and that write.
        let mut last_writes = vec![(NOWHERE, 0); versions.all.keys.len()];
        for (session, txn) in by_session {
            for at in self.reads_of(txn) {
                let read = self.read(at);
                let (writer, write) = last_writes[read.key as usize];
                if writer == session {
                    self.must_see(read, write);
                }
            }
            for &(key, write) in &self.writes.items[self.writes.of(txn)] {
                last_writes[key as usize] = (session, write);
            }
        }
    }

    /// Checks each transaction against its predecessors in each session, along edges of these
    /// kinds.
    fn check_sessions(&mut self, outline: &BareGraph, along: EdgeMask) {
        let (sessions, vertices) = (self.versions.all.clients.len() as u32, outline.vertices());
        let at_once = (CLOCK_ENTRIES_MAX as u32 / vertices.max(1)).clamp(1, sessions.max(1));
        let mut mine = vec![0; at_once as usize];

        // Each pass tracks `at_once` sessions. A clock entry is the last visible transaction of a
        // session, plus 1.
        for first in (0..sessions).step_by(at_once as usize) {
            let mut known = vec![0_u32; (vertices * at_once) as usize];
            for place in 0..vertices as usize {
                let vertex = self.order.vertices[place];
                let is_in_scope = self.in_scope.get(vertex as usize) == Some(&true);
                // A junction or a transaction out of scope has nothing to check. Without edges, it
                // has no clock to pass on either.
                if !is_in_scope && outline.edges_from(vertex).is_empty() {
                    continue;
                }

                let row =
                    |vertex: u32| (vertex * at_once) as usize..((vertex + 1) * at_once) as usize;
                mine.copy_from_slice(&known[row(vertex)]);
                if let Some(txn) = self.versions.all.txns.get(vertex as usize) {
                    self.check_txn(vertex, first, &mine);
                    if self.missed.is_some() {
                        return;
                    }
                    // For a session before `first`, the subtraction wraps round, so that it is out
                    // of range too.
                    if let Some(mine) = mine.get_mut(txn.process.wrapping_sub(first) as usize) {
                        *mine = vertex + 1;
                    }
                }

                // Pass the clock on to the successors.
                for (to, kind) in outline.edges_from(vertex).map(|at| outline.link(at)) {
                    if kind & along != 0 {
                        for (theirs, &mine) in known[row(to)].iter_mut().zip(&mine) {
                            *theirs = mine.max(*theirs);
                        }
                    }
                }
            }
        }
    }

    /// Checks the reads of a transaction with its clock, which begins at the session `first`.
    fn check_txn(&mut self, txn: u32, first: u32, known: &[u32]) {
        let versions = self.versions;
        for at in self.reads_of(txn) {
            let read = self.read(at);
            // If few writes lie between the read and its version, checking them is cheaper than
            // searching every session.
            if self.trusts_order && !versions.all.is_list(read.key) {
                let between = self.order.between(versions, &read);
                if between.len() <= 4 * known.len() {
                    let heard_of = |&&(_, write): &&(u32, u32)| {
                        let txn = versions.writes[write as usize].txn;
                        let session = versions.all.txns[txn as usize].process;
                        let last = known.get(session.wrapping_sub(first) as usize);
                        last.is_some_and(|&last| txn < last)
                    };
                    let heard: Vec<u32> = between.iter().filter(heard_of).map(|it| it.1).collect();
                    for write in heard {
                        self.must_see(read, write);
                    }
                    continue;
                }
            }
            if !versions.is_newest(&read) {
                self.check_by_session(read, first, known);
            }
        }
    }

    /// Checks a read against the last write of its key in each session that is visible to the
    /// reader.
    fn check_by_session(&mut self, read: KeyRead, first: u32, known: &[u32]) {
        if self.by_session.is_empty() {
            self.by_session = self.writes_by_session();
        }
        let writes = self.versions.writes_of(read.key);
        let (mut at, end) = (writes.start, writes.end);
        for (session, &last) in (first..).zip(known).filter(|(_, last)| **last > 0) {
            let newest = in_session(session, last);
            // Skip to the end of this session's visible writes. The entry before that is its newest
            // one, unless it belongs to an earlier session.
            at += self.by_session[at..end].partition_point(|it| it.0 <= newest);
            let last = self.by_session[writes.start..at].last();
            if let Some(&(_, write)) = last.filter(|it| it.0 >= in_session(session, 0)) {
                self.must_see(read, write);
            }
        }
    }

    /// Returns the writes of each key, sorted by session. A transaction's writes keep their order.
    /// A transaction without effect belongs to no session.
    fn writes_by_session(&self) -> Vec<SessionWrite> {
        let versions = self.versions;
        let theirs = |(write, txn): (u32, u32)| {
            let session = if versions.took_effect[txn as usize] {
                versions.all.txns[txn as usize].process
            } else {
                u32::MAX
            };
            (in_session(session, txn + 1), write)
        };
        let txns = versions.writes.iter().map(|write| write.txn);
        let mut writes: Vec<SessionWrite> = (0..).zip(txns).map(theirs).collect();
        for key in 0..versions.all.keys.len() as u32 {
            writes[versions.writes_of(key)].sort_unstable();
        }
        writes
    }

    /// Returns the inferred order of the writers of registers, as a graph.
    fn inferred_graph(&self) -> BareGraph {
        EdgeSink::outline(self.versions.all.txns.len(), &|sink| {
            for &(one, other) in self.follows.keys() {
                sink.add(WW, (one, NOWHERE), (other, NOWHERE));
            }
        })
    }

    /// Explains the cycle that the inferred order of writes closes with the known edges.
    fn explain_cycle(&self) -> LevelResult {
        let graph = self.graph(None);
        let along = WW | WR | extra_edges(self.level.keeps_to);
        let Some(edges) = cycles::shortest(&graph, &graph.components(along), along, WW) else {
            return LevelResult::Open(None);
        };
        let mut evidence = explain::evidence(self.versions.all, &graph, &edges);
        for edge in edges.iter().map(|&at| graph.edges[at as usize]) {
            if edge.kind == WW
                && let Some(missed) = self.follows.get(&(edge.from, edge.to))
            {
                self.explain_edge(*missed, &mut evidence);
            }
        }
        LevelResult::Broken(evidence)
    }

    /// Adds a sentence that says why one transaction wrote a register before another.
    fn explain_edge(&self, missed: MissedWrite, evidence: &mut Evidence) {
        let all = self.versions.all;
        let [reader, writer] =
            [missed.read, missed.write].map(|place| evidence.label(all.txn_of(place)));
        let name = all.name(all.micros[missed.write as usize].key);
        let value = show_write(all, missed.write);
        evidence.why.push(format!(
            "T{reader} had to see T{writer}, which wrote {value} to key {name}, and read a newer value"
        ));
    }

    /// Builds the dependency graph with the inferred edges, and with a read-write edge for
    /// `missed`.
    fn graph(&self, missed: Option<MissedWrite>) -> TxnGraph {
        let (versions, all) = (self.versions, self.versions.all);
        let mut follows: Vec<_> = self.follows.iter().collect();
        follows.sort_unstable_by_key(|(ends, _)| **ends);
        EdgeSink::graph(all.txns.len(), &|sink| {
            versions.relate_all(self.level.keeps_to, sink);
            for &(&(one, other), missed) in &follows {
                let place = versions.final_write(all.micros[missed.write as usize].key, other);
                let place = place.map_or(NOWHERE, |write| versions.writes[write as usize].place);
                sink.add(WW, (one, missed.write), (other, place));
            }
            if let Some(MissedWrite { read, write }) = missed {
                sink.add(RW, (all.txn_of(read), read), (all.txn_of(write), write));
            }
        })
    }

    /// Explains the cycle that a reader closes with the visible writer that it missed.
    fn explain_missed(&self, missed: MissedWrite) -> LevelResult {
        let graph = self.graph(Some(missed));
        // `front` and `back` are the micro-operations at the two ends of an edge.
        let is_it = |edge: &super::graph::Edge| {
            (edge.kind, edge.front, edge.back) == (RW, missed.read, missed.write)
        };
        let place = graph.edges.iter().position(is_it);
        let back = WR | extra_edges(self.level.keeps_to);
        match place.and_then(|place| cycles::shortest_through(&graph, place as u32, back)) {
            Some(it) => LevelResult::Broken(explain::evidence(self.versions.all, &graph, &it)),
            None => LevelResult::Open(None),
        }
    }
}
