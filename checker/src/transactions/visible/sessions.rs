//! Finds the writes that are visible to a transaction at the levels that respect session order.
//!
//! If a transaction is visible at these levels, so are all earlier transactions of its session. A
//! vector clock with one entry for each session can therefore describe the visible transactions.
//! Each read then goes to `must_see` with the visible writes of its key, and that function records
//! a violation or an implied edge.
//!
//! A session is a client (`process`). A `write` is an index into `versions.writes`. The *guess* is
//! `self.order`, a total order of the transactions that agrees with the known edges.

use super::VisibilityCheck;
use crate::sort::bucket_sort;
use crate::transactions::graph::{BareGraph, EdgeMask, NOWHERE};
use crate::transactions::versions::KeyRead;

/// The maximum size of all clocks in one pass over the sessions: 128 MiB.
const CLOCK_ENTRIES_MAX: usize = 1 << 25;

/// Returns the number by which clocks refer to a transaction. This counts from 1, so that 0 can
/// stand for no transaction.
fn stamp(txn: u32) -> u32 {
    txn + 1
}

/// The transactions that are visible to one transaction, in a range of sessions.
#[derive(Clone, Copy)]
struct Clock<'a> {
    first_session: u32,
    /// For each session from `first_session` on, the `stamp` of its last visible transaction.
    stamps: &'a [u32],
}

impl Clock<'_> {
    /// Returns true if the clock covers `session`, and shows its transaction `txn` as visible.
    fn sees(self, session: u32, txn: u32) -> bool {
        let last_visible = self.stamps.get(column(session, self.first_session));
        last_visible.is_some_and(|&last_visible| stamp(txn) <= last_visible)
    }
}

/// Returns the index of a session in a clock. For a session before `first_session`, the subtraction
/// wraps round, so that the index is out of range.
fn column(session: u32, first_session: u32) -> usize {
    session.wrapping_sub(first_session) as usize
}

/// A write, as its key from `sort_key` and its index in `versions.writes`.
pub(super) type SessionWrite = (u64, u32);

/// Packs a session and a `stamp` into a key that sorts by session first.
fn sort_key(session: u32, stamp: u32) -> u64 {
    u64::from(session) << 32 | u64::from(stamp)
}

impl VisibilityCheck<'_, '_> {
    /// Checks each read against the last write of its key in its own session. The session's earlier
    /// writes need no check, because the edges of session order put them before that write.
    pub(super) fn check_own_sessions(&mut self) {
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

    /// Checks each transaction against all transactions from which a path leads to it. The path may
    /// use the kinds of edges in `along`, which must include session order.
    pub(super) fn check_with_clocks(&mut self, outline: &BareGraph, along: EdgeMask) {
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
                    self.check_txn(
                        vertex,
                        Clock {
                            first_session,
                            stamps: &clock,
                        },
                    );
                    if self.violation.is_some() {
                        return;
                    }
                    // Add the transaction itself, if this pass tracks its session.
                    if let Some(entry) = clock.get_mut(column(txn.process, first_session)) {
                        *entry = stamp(vertex);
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

    /// Checks the reads of a transaction against the writes that its clock shows as visible.
    fn check_txn(&mut self, txn: u32, clock: Clock<'_>) {
        let versions = self.versions;
        for at in self.reads_of(txn) {
            let read = self.read(at);
            // A visible write comes before the reader in the guess, because the guess follows the
            // edges that make it visible. If it also comes before the version that was read, it
            // agrees with the guess. So while only contradictions of the guess are kept, only the
            // writes between the two matter. If there are few, checking each is cheaper than a
            // binary search in every session.
            if self.keeps_only_contradictions && !versions.all.is_list(read.key) {
                let between = self.order.between(versions, &read);
                if between.len() <= 4 * clock.stamps.len() {
                    let is_visible = |&write: &u32| {
                        let writer = versions.writes[write as usize].txn;
                        clock.sees(versions.all.txns[writer as usize].process, writer)
                    };
                    let writes = between.iter().map(|&(_rank, write)| write);
                    let visible: Vec<u32> = writes.filter(is_visible).collect();
                    for write in visible {
                        self.must_see(read, write);
                    }
                    continue;
                }
            }
            if !versions.saw_every_append(&read) {
                self.check_by_session(read, clock);
            }
        }
    }

    /// Checks a read against the last visible write of its key in each session of the clock.
    fn check_by_session(&mut self, read: KeyRead, clock: Clock<'_>) {
        if self.by_session.is_empty() {
            self.by_session = self.writes_by_session();
        }
        let writes = self.versions.writes_of(read.key);
        // The end of the current session's visible writes. Sessions ascend, so this only advances.
        let mut end = writes.start;
        for (session, &last_visible) in (clock.first_session..).zip(clock.stamps) {
            if last_visible == 0 {
                continue;
            }
            let visible = sort_key(session, 0)..=sort_key(session, last_visible);
            let rest = &self.by_session[end..writes.end];
            end += rest.partition_point(|(key, _)| key <= visible.end());
            // If the session has no visible write, the last write belongs to an earlier session.
            if let Some(&(key, write)) = self.by_session[writes.start..end].last()
                && key >= *visible.start()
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
            (sort_key(session, stamp(txn)), write)
        };
        let txns = versions.writes.iter().map(|write| write.txn);
        let mut writes: Vec<SessionWrite> = (0..).zip(txns).map(with_sort_key).collect();
        for key in 0..versions.all.keys.len() as u32 {
            writes[versions.writes_of(key)].sort_unstable();
        }
        writes
    }
}
