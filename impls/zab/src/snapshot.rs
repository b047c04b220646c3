//! Snapshots and compaction.
//!
//! A node replaces applied transactions with a snapshot of the object, in one atomic write to disk.
//! If a follower needs transactions that the leader has deleted, the leader sends its snapshot. A
//! snapshot contains only committed transactions, so it undoes only uncommitted ones.
//!
//! The snapshot of a large store takes many steps ([`compaction`]). On disk, it is recorded as a
//! *recipe*, which refers to the history instead of containing the data.

use super::{Config, Record, Reply, Step, Wrong, Zab, Zxid};
use tribunal_machine::compaction::{self, KEPT_PER_SNAPSHOT};
use tribunal_machine::later_bugs::{LaterBug, unmarked};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Store};
use tribunal_machine::snapshot;

/// A fixed bug of an earlier release, which is turned on only to replay the traces of that
/// release's nodes. It is not a seeded bug, because it only costs time. The number tells it from
/// Zab's other such bugs.
///
/// The public `Config` cannot get new fields, so spare bits of `compact_keep` turn these bugs on.
/// `unmarked` removes those bits, and returns the plain number.
pub(super) const COMPACTS_AT_ONCE: LaterBug = LaterBug::new(1, "large-store-compacted-at-once");

/// The state of the replicated object after all transactions up to the snapshot's head.
pub type Snapshot = snapshot::Snapshot<Zxid>;
/// A chunk of a snapshot.
pub type Chunk = snapshot::Chunk<Zxid>;
/// A snapshot of which only the first chunks have arrived.
pub(super) type Arriving = snapshot::Arriving<Zxid>;

/// The object of a snapshot, or the initial one if there is no snapshot yet.
pub(super) fn restore_store(config: &Config, snapshot: &Snapshot) -> Store {
    if snapshot.head == Zxid::default() {
        // `sessions_founding` is the number of client sessions that are open from the start.
        return Store::new(config.sessions_founding);
    }
    Store::from_parts(config.sessions_founding, &snapshot.parts)
}

impl Zab {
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
        let Some(mut most) = step.config.compact_after else {
            return;
        };

        // Gradual compaction records a recipe, which would not repeat the mistakes of a seeded bug.
        let config = step.config;
        let is_correct = config.bug.is_none() && !COMPACTS_AT_ONCE.is_in(config.compact_keep);
        if is_correct && compaction::is_large_within(&self.store, config.limits()) {
            // The most transactions that the history should hold is also the least for which a
            // compaction begins.
            return self.compact_gradually(most, step);
        }

        // Postpone the compaction during a transfer: a new snapshot restarts the transfer, so
        // steady writes could keep it from ever ending. But a silent follower must not let the
        // history grow by more than a snapshot's length.
        if self.is_transferring() {
            most = most.saturating_add(self.snapshot.parts.len() as u64);
        }

        let committed = self.history.count_to(self.committed) as u64;
        if committed > 0 && committed >= most {
            self.compact(unmarked(step.config.compact_keep), step);
        }
    }

    /// Takes a snapshot of all committed transactions, and deletes all of them except the last
    /// `keep`.
    fn compact(&mut self, keep: u64, step: &mut Step<'_>) {
        // The sessions belong to the object: without their answers, a retry is applied twice.
        let forgets_answers = step.config.breaks(Wrong::DedupTableNotInSnapshot);
        let snapshot = Snapshot::of(self.committed, &self.store, forgets_answers);

        let base = self.base_keeping(keep, self.committed);
        self.compactor.cancel();
        // Delete the transactions up to `base`.
        self.history.begin_behind(base);
        self.snapshot = snapshot.clone().into();
        step.records.push(Record::Snapshot { snapshot, base });
    }

    /// Begins a snapshot once at least `least` transactions follow the previous snapshot, and their
    /// estimated size exceeds that snapshot's. Then copies a little of the store in each call. A
    /// transfer needs the previous snapshot and all that follows it, so it postpones the
    /// compaction.
    fn compact_gradually(&mut self, least: u64, step: &mut Step<'_>) {
        let weight = compaction::weight_in_entries(&self.snapshot);
        let mut due = least.max(weight);
        if self.is_transferring() {
            due = due.saturating_add(KEPT_PER_SNAPSHOT * weight);
        }
        let since = self.history.between(self.snapshot.head, self.committed);
        if (since.len() as u64) < due {
            return;
        }

        if !self.compactor.is_busy() {
            self.compactor.begin(self.committed, &self.store);
        }
        let limits = step.config.limits();
        let Some(snapshot) = self.compactor.advance_within(&self.store, limits) else {
            return;
        };

        let (config, head) = (step.config, snapshot.head);
        let base = self.base_keeping(unmarked(config.compact_keep), head);
        self.history.begin_behind(base);
        self.snapshot = snapshot.into();

        // Persist only a recipe. `Machine::apply` builds the data from the history.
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
