//! Zab's snapshots, and the compaction of its *history*, which is the log of transactions.
//!
//! A snapshot is the state of the store after some committed transaction, whose zxid is the
//! snapshot's *head*. The data is a list of *parts*: one for each key, and one for each client
//! session. A compaction takes a snapshot, and deletes transactions that it covers. The last
//! deleted transaction is the *base* of the history. One record on disk holds the snapshot and the
//! base, so a crash cannot separate them. There are two ways to compact:
//!
//! - `compact` copies a small store in one step, and writes the copy to disk.
//! - `compact_gradually` copies a large store a few keys at a time ([`compaction`]), so that the
//!   node does not pause. It writes only a *recipe* to disk: a record that means "apply the history
//!   up to this zxid to the previous snapshot". The code that reads the records (`Machine::apply`)
//!   does that first, and only then deletes the transactions.
//!
//! If a follower needs transactions that the leader has deleted, the leader *transfers* its
//! snapshot and the history after it (`transfer.rs`). A snapshot contains only committed
//! transactions, so at the follower it undoes only uncommitted ones.
//!
//! A compaction restarts a transfer, so under steady writes a transfer might never end. A leader
//! therefore postpones its automatic compaction during a transfer. But the delay has a limit,
//! because the follower may have gone silent, and the history would then grow without end.

use super::{Config, Record, Reply, Step, Wrong, Zab, Zxid};
use tribunal_machine::compaction::{self, KEPT_PER_SNAPSHOT};
use tribunal_machine::later_bugs::{LaterBug, unmarked};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Store};
use tribunal_machine::snapshot;

/// A switch that restores the rule of earlier releases, which compacted even a large store in one
/// step. A server can record its inputs and outputs in a trace, and the replay of an old trace must
/// follow the rules of its release. This is not a seeded bug, because it only costs time.
///
/// The type `LaterBug` stands for any such switch that was added after the public `Config` was
/// released. A new field would break users' code, so each switch is one of the unused upper bits of
/// `compact_keep`. The 1 selects this switch's bit.
pub(super) const COMPACTS_AT_ONCE: LaterBug = LaterBug::new(1, "large-store-compacted-at-once");

/// The state of the store after all transactions up to the snapshot's head.
pub type Snapshot = snapshot::Snapshot<Zxid>;
/// A chunk of a snapshot.
pub type Chunk = snapshot::Chunk<Zxid>;
/// A snapshot of which only the first chunks have arrived.
pub(super) type Arriving = snapshot::Arriving<Zxid>;

/// The number of committed transactions that an automatic compaction leaves in the history. This is
/// `compact_keep` without its extra bits.
fn transactions_to_keep(config: &Config) -> u64 {
    unmarked(config.compact_keep)
}

/// Returns the store that a snapshot holds, or the initial store if there is no snapshot yet.
pub(super) fn restore_store(config: &Config, snapshot: &Snapshot) -> Store {
    if snapshot.head == Zxid::default() {
        // `sessions_founding` is the number of client sessions that are open from the start.
        return Store::new(config.sessions_founding);
    }
    Store::from_parts(config.sessions_founding, &snapshot.parts)
}

impl Zab {
    /// Handles an operator's request to compact. The history keeps no committed transactions.
    pub(super) fn on_compact(&mut self, id: RequestId, step: &mut Step<'_>) {
        let outcome = if self.history.count_to(self.committed) == 0 {
            Outcome::Never("nothing was committed since the last time".into())
        } else {
            self.compact(0, step);
            Outcome::Ok(Reply {
                zxid: self.committed,
                answer: Answer::Done,
            })
        };
        step.answer(id, outcome);
    }

    /// Compacts the history if it has at least `compact_after` committed transactions.
    pub(super) fn compact_if_long(&mut self, step: &mut Step<'_>) {
        let config = step.config;
        let Some(compact_after) = config.compact_after else {
            return;
        };

        // A gradual compaction writes only a recipe, from which `Machine::apply` builds the
        // snapshot on disk. That code knows nothing of seeded bugs. So its snapshot would lack a
        // bug's mistake, and differ from the one in memory. A node with a bug therefore compacts in
        // one step.
        let may_be_gradual = config.bug.is_none() && !COMPACTS_AT_ONCE.is_in(config.compact_keep);
        if may_be_gradual && compaction::is_large_within(&self.store, config.limits()) {
            return self.compact_gradually(compact_after, step);
        }

        // During a transfer, allow one more transaction for each part of the snapshot. A longer
        // snapshot takes longer to send.
        let mut due_after = compact_after;
        if self.is_transferring() {
            due_after = due_after.saturating_add(self.snapshot.parts.len() as u64);
        }

        let committed = self.history.count_to(self.committed) as u64;
        if committed > 0 && committed >= due_after {
            self.compact(transactions_to_keep(config), step);
        }
    }

    /// Takes a snapshot of all committed transactions, and deletes all of them except the last
    /// `keep`.
    fn compact(&mut self, keep: u64, step: &mut Step<'_>) {
        // A correct snapshot has the last response of each client session. This seeded bug leaves
        // them out, so that a retry is applied twice.
        let forgets_answers = step.config.breaks(Wrong::DedupTableNotInSnapshot);
        let snapshot = Snapshot::of(self.committed, &self.store, forgets_answers);

        let base = self.base_keeping(keep, self.committed);
        // Abandon any gradual copy, and delete the transactions up to `base`.
        self.compactor.cancel();
        self.history.begin_behind(base);
        self.snapshot = snapshot.clone().into();
        step.records.push(Record::Snapshot { snapshot, base });
    }

    /// Does one step of a large store's compaction, if one is due. Copies a little of the store,
    /// and shortens the history once the copy is complete.
    fn compact_gradually(&mut self, compact_after: u64, step: &mut Step<'_>) {
        // The size of the previous snapshot, as a number of typical transactions. Wait for at least
        // that many, so that the cost of snapshots for each transaction does not grow with the
        // store.
        let snapshot_size = compaction::weight_in_entries(&self.snapshot);
        let mut due_after = compact_after.max(snapshot_size);
        // During a transfer, let the history grow by a few times that size. A follower that needs
        // longer is slower than the writes, or gone.
        if self.is_transferring() {
            due_after = due_after.saturating_add(KEPT_PER_SNAPSHOT * snapshot_size);
        }
        let since_snapshot = self.history.between(self.snapshot.head, self.committed);
        if (since_snapshot.len() as u64) < due_after {
            return;
        }

        if !self.compactor.is_busy() {
            self.compactor.begin(self.committed, &self.store);
        }
        let limits = step.config.limits();
        let Some(snapshot) = self.compactor.advance_within(&self.store, limits) else {
            return;
        };

        // The copy is complete. Delete the transactions up to the new base.
        let (config, head) = (step.config, snapshot.head);
        let base = self.base_keeping(transactions_to_keep(config), head);
        self.history.begin_behind(base);
        self.snapshot = snapshot.into();

        // Write only a recipe. To apply the history as this node did, its reader needs the store's
        // numbers of sessions.
        let snapshot = compaction::recipe(head, config.sessions_founding, config.sessions_max);
        step.records.push(Record::Snapshot { snapshot, base });
    }

    /// Returns the base of a history that keeps `keep` transactions up to `last`.
    fn base_keeping(&self, keep: u64, last: Zxid) -> Zxid {
        let count = self.history.count_to(last);
        let dropped = &self.history.txns()[..count.saturating_sub(keep as usize)];
        dropped.last().map_or(self.history.base(), |txn| txn.zxid)
    }
}
