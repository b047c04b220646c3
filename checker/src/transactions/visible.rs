//! Decides monotonic atomic view, read atomic and causal consistency: the levels at which a
//! transaction that has seen one write must also see certain others.
//!
//! For example, T1 writes x=1 and y=1, and T2 reads x=1 and then y=nil. T1 is visible to T2, so the
//! second read violates all three. With the reads in the other order, monotonic atomic view holds.
//!
//! The rule is the same at all three levels (Biswas & Enea 2019, fig. 3): if a visible transaction
//! wrote a key, a read of that key returns that version or a newer one. The levels differ in which
//! transactions are visible; `check_all` has the table.
//!
//! For a list, the reads show the order of the versions, so the rule is checked directly. For a
//! register, that order is unknown, so the rule *implies* an order. Say that T1 is visible to T3,
//! T1 wrote x=1, and T3 reads the x=2 of T2. Then T1 wrote x before T2, which is a write-write edge
//! from T1 to T2. The level holds exactly if all implied edges close no cycle with the known ones.
//!
//! A history implies very many edges, so `find` avoids collecting them all:
//!
//! 1. Guess a total order of the transactions that agrees with the known edges, and with the
//!    implied edges kept so far. If there is none, these edges have a cycle: a violation.
//! 2. Apply the rule to every read. Keep only the implied edges that contradict the guess.
//! 3. If there is no such edge, all edges agree with one total order, so they have no cycle and the
//!    level holds. Otherwise, guess again.
//!
//! A kept edge holds in every later guess, so no guess comes twice, and the guessing ends.
//!
//! # Map
//!
//! - `find` is that loop, and `check_all` its step 2.
//! - `check_writers`, `check_ancestors`, `check_own_sessions` and `check_with_clocks` find the
//!   writes that are visible to each read. They pass each pair to `must_see`, which is the rule.
//! - The functions from `explain_cycle` on turn a violation into a counterexample.
//!
//! # Numbers
//!
//! Nearly everything is a `u32` index, and `NOWHERE` stands for none.
//!
//! | name | index into |
//! |---|---|
//! | `txn`, `reader`, `writer` | the transactions of the history, `versions.all.txns` |
//! | `place` | the micro-operations of the history, `versions.all.micros` |
//! | `write`, `version` | all writes, `versions.writes`; a read's `version` is the write that it saw |
//! | `session`, `process` | the clients |
//! | `rank` | the guessed order |
//!
//! An `outline` is the dependency graph with only the targets and kinds of its edges.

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

/// The number of micro-operations that `check_ancestors` may visit before it gives up.
const STEPS_MAX: usize = 50_000_000;

/// The number of guesses after which step 2 keeps all implied edges, even those that agree with the
/// guess. That costs memory, but cuts the guessing short.
const GUESSES_MAX: usize = 16;

/// A write, as a pair of its sort key from `in_session` and its index among all writes. A search by
/// session needs only the sort key.
type SessionWrite = (u64, u32);

/// Packs a session and a transaction's number, counted from 1, into a key that sorts by session
/// first.
fn in_session(session: u32, txn: u32) -> u64 {
    u64::from(session) << 32 | u64::from(txn)
}

/// A read that did not return a write that was visible to its transaction. That is a violation if
/// the read returned an older version. For a register, it may only imply an edge.
///
/// Both fields are places.
#[derive(Clone, Copy)]
struct MissedWrite {
    read: u32,
    write: u32,
}

/// The part of the dependency graph in which a write may have been missed.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    Whole(&'a BareGraph),
    /// Only the edges that lie on cycles. That is enough if all keys are lists. A missed append
    /// then has a read-write edge from the reader to the writer, and the path that makes the writer
    /// visible leads back. So a transaction on no cycle has no part in a violation.
    Cycles(&'a BareGraph),
}

/// Checks that every transaction saw all writes that were visible to it.
///
/// The first guess needs known edges without a cycle. So the caller must already have ruled out the
/// cycles that have no read-write edge. If `explains` is false, the evidence may be empty. The
/// result `Open` means undecided.
pub(super) fn find(
    versions: &VersionIndex<'_>,
    scope: Scope<'_>,
    level: Level,
    explains: bool,
) -> LevelResult {
    let (Scope::Whole(outline) | Scope::Cycles(outline)) = scope;
    let mut check = VisibilityCheck::new(versions, scope, level);
    // The edges of session order and of real time, if the level must respect those orders.
    let extra = extra_edges(level.keeps_to);
    for guess in 0.. {
        let along = WW | WR | extra;
        let order = TotalOrder::new(versions, [outline, &check.implied_graph()], along);
        let Some(order) = order else {
            // The implied edges close a cycle with the known ones.
            return check.explain_cycle();
        };
        check.order = order;
        check.keeps_only_contradictions = guess < GUESSES_MAX;

        let implied_before = check.implied_edges.len();
        let has_finished = check.check_all(outline, extra);
        match check.missed {
            Some(missed) if explains => return check.explain_missed(missed),
            Some(_) => return LevelResult::Broken(Evidence::without_order(Vec::new())),
            None => {}
        }
        // Finding no violation proves nothing if some reads were skipped. That happens after giving
        // up, and for an ambiguous read: one whose value several transactions wrote.
        if !has_finished || versions.is_ambiguous() {
            break;
        }
        // No new edge was kept, so the guessed order satisfies the level.
        if check.implied_edges.len() == implied_before {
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
    /// The reads of each transaction in the scope.
    reads: ByTxn<KeyRead>,
    /// The last write to each key, for each transaction in the scope.
    writes: ByTxn<FinalWrite>,
    /// By key, the last transaction for which `index_reads` found a read of it, and the index of
    /// that read in `reads`.
    indexed_reads: Vec<(u32, u32)>,
    /// True if the last transaction given to `index_reads` read some key more than once, perhaps
    /// with different results.
    reads_again: bool,
    /// The implied edges that were kept, as `(earlier writer, later writer)` of a register. Each
    /// has the read that implies it.
    implied_edges: FxHashMap<(u32, u32), MissedWrite>,
    /// The first violation that needs no guess: a read returned a version that is certainly older
    /// than a visible write.
    missed: Option<MissedWrite>,
    /// The current guess of the order.
    order: TotalOrder,
    /// True if `implied_edges` only gains the edges that contradict `order`. False after
    /// `GUESSES_MAX` guesses.
    keeps_only_contradictions: bool,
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
            indexed_reads: vec![(NOWHERE, 0); versions.all.keys.len()],
            reads_again: false,
            implied_edges: FxHashMap::default(),
            missed: None,
            order: TotalOrder::default(),
            keeps_only_contradictions: true,
            by_session: Vec::new(),
        }
    }

    /// Applies the rule to all transactions. Returns false if it gave up. The writers that a
    /// transaction read from are always visible to it, which `check_writers` covers. The rest
    /// depends on the level, and on the order that it must also respect (`keeps_to`):
    ///
    /// | guarantee | order | also visible | checked by |
    /// |---|---|---|---|
    /// | monotonic atomic view | any | nothing | |
    /// | read atomic | none | nothing | |
    /// | read atomic | sessions | the earlier transactions of its session | `check_own_sessions` |
    /// | read atomic | real time | those, and all that ended before it began | `check_with_clocks` |
    /// | causal | none | the writers that those read from, and so on | `check_ancestors` |
    /// | causal | sessions or real time | all that precede it by reads and that order | `check_with_clocks` |
    ///
    /// `check_ancestors` covers the direct writers too. Only that function can give up.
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
            self.check_with_clocks(outline, extra | WR);
        } else if self.level.keeps_to == ExtraOrder::Time {
            // Read atomic is not transitive through reads, so follow only the edges of sessions and
            // real time.
            self.check_with_clocks(outline, extra);
        } else {
            self.check_own_sessions();
        }
        true
    }

    /// Returns the indexes of a transaction's reads in `reads`.
    fn reads_of(&self, txn: u32) -> std::ops::Range<usize> {
        self.reads.of(txn)
    }

    fn read(&self, at: usize) -> KeyRead {
        self.reads.items[at]
    }

    /// Applies the rule to one read and one visible write of its key. This may set `missed`, or add
    /// an implied edge.
    fn must_see(&mut self, read: KeyRead, write: u32) {
        let versions = self.versions;
        let visible = versions.writes[write as usize];
        if read.version == write || visible.txn == read.txn || self.missed.is_some() {
            return;
        }

        let missed = MissedWrite {
            read: read.place,
            write: visible.place,
        };
        if versions.all.is_list(read.key) {
            // The list that was read ends before the visible element. An append that no transaction
            // read has the largest position, so it counts as missed too.
            if visible.position >= read.length {
                self.missed = Some(missed);
            }
        } else if read.version == INITIAL {
            self.missed = Some(missed);
        } else {
            // The version that was read must be newer than the visible write.
            let earlier = visible.txn;
            let later = versions.writes[read.version as usize].txn;
            let fits_guess =
                self.keeps_only_contradictions && self.order.rank(earlier) < self.order.rank(later);
            if later != earlier && !fits_guess {
                self.implied_edges.entry((earlier, later)).or_insert(missed);
            }
        }
    }

    /// Requires the reads of a transaction to see all writes of a visible `writer`. With `since`,
    /// only the reads after that place count. `index_reads` must have been called for `txn`.
    fn must_see_all(&mut self, txn: u32, writer: u32, since: Option<u32>) {
        let counts = |read: &KeyRead| since.is_none_or(|since| since < read.place);
        let writes = self.writes.of(writer);
        let reads = self.reads_of(txn);
        // To find the common keys, loop over the shorter list: the writer's writes or the reader's
        // reads (Moldrup & Pavlogiannis 2025). For a write, `indexed_reads` gives the read at once.
        // For a read, finding the write takes a binary search, so that loop is chosen only if it is
        // four times shorter. It is also needed if a key was read twice, because `indexed_reads`
        // holds only one read for each key.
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
            let (reader, read_index) = self.indexed_reads[key as usize];
            if reader == txn && counts(&self.read(read_index as usize)) {
                self.must_see(self.read(read_index as usize), write);
            }
        }
    }

    /// Records in `indexed_reads` which keys a transaction read.
    fn index_reads(&mut self, txn: u32) {
        self.reads_again = false;
        for at in self.reads_of(txn) {
            let key = self.read(at).key;
            let (last_reader, _) =
                std::mem::replace(&mut self.indexed_reads[key as usize], (txn, at as u32));
            self.reads_again |= last_reader == txn;
        }
    }

    /// Checks each transaction against the writers of the versions that it read. Under monotonic
    /// atomic view, a writer is visible only from that read on.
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
        // By writer, the last transaction that was checked against it.
        let mut visited = vec![NOWHERE; count];
        let mut steps = 0;
        let mut to_visit = Vec::new();
        for txn in 0..count as u32 {
            if self.missed.is_some() {
                break;
            }

            // Find the earliest writer, in the guessed order, that a read of `txn` may have missed.
            // The walk back can stop at that rank. A writer with a lower rank was not missed, and
            // its own ancestors have lower ranks still.
            let first_missed = |at| self.order.first_missed(self.versions, &self.read(at));
            let Some(lowest_rank) = self.reads_of(txn).filter_map(first_missed).min() else {
                continue;
            };

            self.index_reads(txn);
            to_visit.push(txn);
            while let Some(reader) = to_visit.pop() {
                for at in self.reads_of(reader) {
                    let version = self.read(at).version;
                    if version == INITIAL {
                        continue;
                    }
                    let writer = self.versions.writes[version as usize].txn;
                    if self.order.rank(writer) >= lowest_rank
                        && std::mem::replace(&mut visited[writer as usize], txn) != txn
                    {
                        steps += self.versions.all.micros_of(writer).len();
                        self.must_see_all(txn, writer, None);
                        to_visit.push(writer);
                    }
                }
                if steps > STEPS_MAX {
                    return false;
                }
            }
        }
        true
    }

    /// Checks each read against the last write of its key in its own session. The session's earlier
    /// writes are older than that one, so they need no check.
    fn check_own_sessions(&mut self) {
        let versions = self.versions;
        let txns = (0..).zip(&versions.all.txns);
        // A transaction took effect if it committed, or if its outcome is unknown and it was read.
        let txns = txns.filter(|(number, _)| versions.took_effect[*number as usize]);
        let txns = txns.map(|(number, txn)| (txn.process, (txn.process, number)));
        let (_, by_session) = bucket_sort(versions.all.clients.len(), txns);

        // By key, the session that wrote it last, and that write.
        let mut last_writes = vec![(NOWHERE, 0); versions.all.keys.len()];
        for (session, txn) in by_session {
            for at in self.reads_of(txn) {
                let read = self.read(at);
                let (writing_session, write) = last_writes[read.key as usize];
                if writing_session == session {
                    self.must_see(read, write);
                }
            }
            for &(key, write) in &self.writes.items[self.writes.of(txn)] {
                last_writes[key as usize] = (session, write);
            }
        }
    }

    /// Checks each transaction against all from which a path of edges of the kinds `along` leads to
    /// it.
    ///
    /// These kinds always include session order. So if a transaction is visible, all earlier ones
    /// of its session are too, even if real time is the reason. A vector clock can therefore
    /// describe the visible transactions. Its entry for a session is the last visible transaction
    /// plus 1, or 0 if there is none.
    fn check_with_clocks(&mut self, outline: &BareGraph, along: EdgeMask) {
        let (sessions, vertices) = (self.versions.all.clients.len() as u32, outline.vertices());
        // To limit memory, each pass over the graph tracks only this many sessions.
        let at_once = (CLOCK_ENTRIES_MAX as u32 / vertices.max(1)).clamp(1, sessions.max(1));
        let mut clock = vec![0; at_once as usize];

        for first_session in (0..sessions).step_by(at_once as usize) {
            // One row for each vertex. The guessed order is topological, so a row is complete by
            // the time that its vertex is visited.
            let mut clocks = vec![0_u32; (vertices * at_once) as usize];
            for rank in 0..vertices as usize {
                let vertex = self.order.vertices[rank];
                let is_in_scope = self.in_scope.get(vertex as usize) == Some(&true);
                // Some vertices are no transactions, and only bundle edges to keep the graph small.
                // Such a vertex has nothing to check, and nor has a transaction out of scope.
                // Without edges, it has no clock to pass on either.
                if !is_in_scope && outline.edges_from(vertex).is_empty() {
                    continue;
                }

                let row =
                    |vertex: u32| (vertex * at_once) as usize..((vertex + 1) * at_once) as usize;
                clock.copy_from_slice(&clocks[row(vertex)]);
                if let Some(txn) = self.versions.all.txns.get(vertex as usize) {
                    self.check_txn(vertex, first_session, &clock);
                    if self.missed.is_some() {
                        return;
                    }
                    // Add the transaction itself, if this pass tracks its session. For an earlier
                    // session, the subtraction wraps round, so that it is out of range too.
                    let column = txn.process.wrapping_sub(first_session) as usize;
                    if let Some(entry) = clock.get_mut(column) {
                        *entry = vertex + 1;
                    }
                }

                // Pass the clock on to the successors.
                for (to, kind) in outline.edges_from(vertex).map(|at| outline.link(at)) {
                    if kind & along != 0 {
                        for (successors_entry, &entry) in clocks[row(to)].iter_mut().zip(&clock) {
                            *successors_entry = entry.max(*successors_entry);
                        }
                    }
                }
            }
        }
    }

    /// Checks the reads of a transaction against the writes that its clock shows as visible. The
    /// clock's entries are for the sessions from `first_session` on.
    fn check_txn(&mut self, txn: u32, first_session: u32, clock: &[u32]) {
        let versions = self.versions;
        for at in self.reads_of(txn) {
            let read = self.read(at);
            // A visible write comes before the reader in the guess, because the guess follows the
            // edges that make it visible. If it also comes before the version that was read, it
            // agrees with the guess. So only the writes between the two matter. If there are few,
            // checking each is cheaper than a binary search in every session.
            if self.keeps_only_contradictions && !versions.all.is_list(read.key) {
                let between = self.order.between(versions, &read);
                if between.len() <= 4 * clock.len() {
                    let is_visible = |&write: &u32| {
                        let writer = versions.writes[write as usize].txn;
                        let session = versions.all.txns[writer as usize].process;
                        let entry = clock.get(session.wrapping_sub(first_session) as usize);
                        entry.is_some_and(|&entry| writer < entry)
                    };
                    let writes = between.iter().map(|&(_rank, write)| write);
                    let visible: Vec<u32> = writes.filter(is_visible).collect();
                    for write in visible {
                        self.must_see(read, write);
                    }
                    continue;
                }
            }
            // A read that returned every append to a list has missed nothing.
            if !versions.is_newest(&read) {
                self.check_by_session(read, first_session, clock);
            }
        }
    }

    /// Checks a read against the last visible write of its key in each session of the clock.
    fn check_by_session(&mut self, read: KeyRead, first_session: u32, clock: &[u32]) {
        if self.by_session.is_empty() {
            self.by_session = self.writes_by_session();
        }
        let writes = self.versions.writes_of(read.key);
        let (mut at, end) = (writes.start, writes.end);
        for (session, &entry) in (first_session..)
            .zip(clock)
            .filter(|(_, entry)| **entry > 0)
        {
            let (session_start, last_visible) =
                (in_session(session, 0), in_session(session, entry));
            // Skip to the end of this session's visible writes. The write before that is its newest
            // one, unless it belongs to an earlier session.
            at +=
                self.by_session[at..end].partition_point(|&(sort_key, _)| sort_key <= last_visible);
            if let Some(&(sort_key, write)) = self.by_session[writes.start..at].last()
                && sort_key >= session_start
            {
                self.must_see(read, write);
            }
        }
    }

    /// Returns the writes of each key, sorted by session. A transaction's writes keep their order.
    /// A transaction without effect belongs to no session.
    fn writes_by_session(&self) -> Vec<SessionWrite> {
        let versions = self.versions;
        let with_sort_key = |(write, txn): (u32, u32)| {
            let session = if versions.took_effect[txn as usize] {
                versions.all.txns[txn as usize].process
            } else {
                u32::MAX
            };
            (in_session(session, txn + 1), write)
        };
        let txns = versions.writes.iter().map(|write| write.txn);
        let mut writes: Vec<SessionWrite> = (0..).zip(txns).map(with_sort_key).collect();
        for key in 0..versions.all.keys.len() as u32 {
            writes[versions.writes_of(key)].sort_unstable();
        }
        writes
    }

    /// Returns the implied edges that were kept, as a graph.
    fn implied_graph(&self) -> BareGraph {
        EdgeSink::outline(self.versions.all.txns.len(), &|sink| {
            for &(earlier, later) in self.implied_edges.keys() {
                sink.add(WW, (earlier, NOWHERE), (later, NOWHERE));
            }
        })
    }

    /// Explains the cycle that the implied edges close with the known ones.
    fn explain_cycle(&self) -> LevelResult {
        let graph = self.graph(None);
        let along = WW | WR | extra_edges(self.level.keeps_to);
        let Some(edges) = cycles::shortest(&graph, &graph.components(along), along, WW) else {
            return LevelResult::Open(None);
        };
        let mut evidence = explain::evidence(self.versions.all, &graph, &edges);
        for edge in edges.iter().map(|&at| graph.edges[at as usize]) {
            if edge.kind == WW
                && let Some(missed) = self.implied_edges.get(&(edge.from, edge.to))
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

    /// Builds the dependency graph with the implied edges, and with a read-write edge for
    /// `missed`.
    fn graph(&self, missed: Option<MissedWrite>) -> TxnGraph {
        let (versions, all) = (self.versions, self.versions.all);
        let mut implied_edges: Vec<_> = self.implied_edges.iter().collect();
        implied_edges.sort_unstable_by_key(|(ends, _)| **ends);
        EdgeSink::graph(all.txns.len(), &|sink| {
            versions.relate_all(self.level.keeps_to, sink);
            for &(&(earlier, later), missed) in &implied_edges {
                let later_write =
                    versions.final_write(all.micros[missed.write as usize].key, later);
                let place =
                    later_write.map_or(NOWHERE, |write| versions.writes[write as usize].place);
                sink.add(WW, (earlier, missed.write), (later, place));
            }
            if let Some(MissedWrite { read, write }) = missed {
                sink.add(RW, (all.txn_of(read), read), (all.txn_of(write), write));
            }
        })
    }

    /// Explains the cycle that a reader closes with the visible writer that it missed.
    fn explain_missed(&self, missed: MissedWrite) -> LevelResult {
        let graph = self.graph(Some(missed));
        // `front` and `back` are the places at the source and the target of an edge.
        let is_missed_edge = |edge: &super::graph::Edge| {
            (edge.kind, edge.front, edge.back) == (RW, missed.read, missed.write)
        };
        let missed_edge = graph.edges.iter().position(is_missed_edge);
        let kinds_back = WR | extra_edges(self.level.keeps_to);
        match missed_edge.and_then(|at| cycles::shortest_through(&graph, at as u32, kinds_back)) {
            Some(cycle) => {
                LevelResult::Broken(explain::evidence(self.versions.all, &graph, &cycle))
            }
            None => LevelResult::Open(None),
        }
    }
}
