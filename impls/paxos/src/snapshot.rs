//! Snapshots and log compaction for Multi-Paxos.
//!
//! A node replaces applied slots with a snapshot of its store. The snapshot's *head* is the last
//! slot that it covers, and the log's *base* is the last deleted slot. One record on disk changes
//! both, so a crash cannot separate them. A snapshot contains only decided slots, so it never
//! undoes anything.
//!
//! A node that needs deleted slots fetches the snapshot chunk by chunk. It requests each chunk
//! itself, so that no other node has to track its progress.
//!
//! A store is *large* if its snapshot needs several messages. Taking that snapshot then takes many
//! steps too ([`compaction`]), and two things differ:
//!
//! - The sender keeps the slots that follow a snapshot in transfer. Otherwise, the receiver would
//!   need the next snapshot, and never reach the log.
//! - The record on disk is only a *recipe*. It refers to the log, whose calls are replayed on the
//!   previous snapshot to build the data.
//!
//! `config.breaks` and `config.has_bug` are true only if that seeded bug is turned on. The second
//! tests flags in the upper bits of `compact_keep`, which `unmarked` removes.

use std::sync::Arc;

use super::bugs::COMPACTS_AT_ONCE;
use super::{Config, Message, Paxos, Record, Role, Slot, Step, Wrong};
use tribunal_machine::compaction::{self, KEPT_PER_SNAPSHOT};
use tribunal_machine::later_bugs::unmarked;
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId};
use tribunal_machine::object::{Answer, Store};
use tribunal_machine::snapshot;
use tribunal_machine::weight::Weigh;

/// The state of the replicated object after all slots up to the snapshot's head.
pub type Snapshot = snapshot::Snapshot<Slot>;
/// A chunk of a snapshot.
pub type Chunk = snapshot::Chunk<Slot>;
pub(super) type Arriving = snapshot::Arriving<Slot>;

impl Paxos {
    pub(super) fn on_compact(&mut self, id: RequestId, step: &mut Step<'_>) {
        // The base is the last deleted slot. If no later slot is decided, there is nothing to
        // compact.
        let outcome = if self.decided == self.log.base() {
            Outcome::Never("nothing was decided since the last time".into())
        } else {
            self.compact(0, step);
            Outcome::Ok(Answer::Done)
        };
        step.answer(id, outcome);
    }

    /// Compacts the log if it has at least `compact_after` decided slots.
    pub(super) fn compact_if_long(&mut self, step: &mut Step<'_>) {
        let Some(compact_after) = step.config.compact_after else {
            return;
        };
        if self.compacts_gradually(step.config) {
            self.compact_gradually(compact_after, step);
        } else if self.decided - self.log.base() >= compact_after {
            self.compact(unmarked(step.config.compact_keep), step);
        }
    }

    /// Returns whether snapshots are taken over many steps. With a seeded bug they never are. A
    /// recipe replays the log correctly, so the snapshot on disk would differ from a store that the
    /// bug has corrupted.
    fn compacts_gradually(&self, config: &Config) -> bool {
        let is_correct = config.bug.is_none() && !config.has_bug(COMPACTS_AT_ONCE);
        is_correct && compaction::is_large_within(&self.store, config.limits())
    }

    /// Begins a snapshot once the log outweighs the previous snapshot, and copies a little of the
    /// store in each call.
    fn compact_gradually(&mut self, compact_after: u64, step: &mut Step<'_>) {
        let due = compact_after.max(compaction::weight_in_entries(&self.snapshot));
        if self.decided - self.snapshot.head >= due && !self.compactor.is_busy() {
            self.compactor.begin(self.decided, &self.store);
        }
        let limits = step.config.limits();
        let Some(snapshot) = self.compactor.advance_within(&self.store, limits) else {
            return;
        };

        // The copy is complete. Keep the slots that fetching nodes need, up to a limit. A node that
        // is still further behind is slower than the writes, or has stopped fetching.
        let (config, head) = (step.config, snapshot.head);
        let kept_max = KEPT_PER_SNAPSHOT * compaction::weight_in_entries(&snapshot);
        let earliest = head.saturating_sub(kept_max).max(self.log.base());
        // `fetching` has, for each fetching node, the slot after which it needs the log.
        let needs_log_after = &mut self.fetching.0;
        needs_log_after.retain(|_, after| *after >= earliest);

        let usual = head.saturating_sub(unmarked(config.compact_keep));
        let base = needs_log_after.values().copied().fold(usual, Slot::min);
        let base = base.max(self.log.base());
        self.log.begin_behind(base);
        self.snapshot = Arc::new(snapshot);

        // Persist only a recipe. To replay the log, it needs the store's parameters: the number of
        // client sessions that are open from the start, and their maximum.
        let snapshot = compaction::recipe(head, config.sessions_founding, config.sessions_max);
        step.records.push(Record::Snapshot { snapshot, base });
    }

    /// Notes which slots `node` will need, after it has asked for the slots from `next` on.
    pub(super) fn note_fetch(&mut self, node: NodeId, next: Slot, config: &Config) {
        if self.compacts_gradually(config) {
            // `lent` has the snapshot that the node is fetching, if any. It will then need the
            // slots after that snapshot, whatever `next` is.
            let lent = self.lent.get(&node).map(|lent| lent.head);
            let after = lent.unwrap_or(next.saturating_sub(1));
            self.fetching.0.insert(node, after);
        }
    }

    /// Takes a snapshot of all decided slots, and deletes all of them except the last `keep`.
    fn compact(&mut self, keep: u64, step: &mut Step<'_>) {
        // The sessions belong to the object: without their answers, a retry is applied twice.
        let forgets_answers = step.config.breaks(Wrong::DedupTableNotInSnapshot);
        let snapshot = Snapshot::of(self.decided, &self.store, forgets_answers);

        let base = self.decided.saturating_sub(keep).max(self.log.base());
        self.set_snapshot(snapshot, base, step);
    }

    /// Replaces the snapshot, and deletes the slots up to `base`, in a single record.
    fn set_snapshot(&mut self, snapshot: Snapshot, base: Slot, step: &mut Step<'_>) {
        self.compactor.cancel();
        self.log.begin_behind(base);
        self.snapshot = Arc::new(snapshot.clone());
        step.records.push(Record::Snapshot { snapshot, base });
    }

    /// Sends the next chunk of a snapshot. `arrived` has the head of the snapshot that the receiver
    /// is collecting, and the number of its parts so far. A part is a key or a client session. If
    /// that snapshot is no longer kept, the transfer begins again with the latest.
    pub(super) fn send_chunk(
        &mut self,
        to: NodeId,
        arrived: Option<(Slot, u64)>,
        step: &mut Step<'_>,
    ) {
        // Keep this snapshot until the receiver has all of it, because this node may compact often.
        let lent = self.lent.get_or_insert_with(to, || self.snapshot.clone());
        let offset = match arrived {
            Some((head, count)) if head == lent.head => count,
            _ => {
                *lent = self.snapshot.clone();
                0
            }
        };

        let config = step.config;
        let chunk = lent.chunk_within(offset, config.chunk_max, config.message_weight_max());
        // The chunk's content is durable on a quorum, so it need not wait for this node's disk.
        let install = Message::Install { chunk };
        step.outputs.send_gated(to, install, Gate::Now);
    }

    /// The last slot of the arriving snapshot, and the number of its parts so far.
    pub(super) fn arrived(&self) -> Option<(Slot, u64)> {
        self.arriving.as_ref().map(|it| (*it.head(), it.count()))
    }

    pub(super) fn on_install(&mut self, from: NodeId, chunk: Chunk, step: &mut Step<'_>) {
        // A late snapshot would undo decisions that this node has applied.
        if chunk.head <= self.decided && !step.config.breaks(Wrong::OldSnapshotInstalled) {
            return;
        }
        // A leader needs no snapshot: it fetched any that it lacked before it began to lead.
        if self.leads() || self.is_competing_transfer(from, &chunk) {
            return;
        }

        let before = self.arrived();
        // The next chunk is probably as long as this one, so allow it time before asking again.
        self.expect_answer_like(chunk.parts.weight(), step.config);
        let may_mix_snapshots = false;
        if let Some(snapshot) = Arriving::gather(&mut self.arriving, chunk, may_mix_snapshots) {
            self.install(snapshot, step);
            self.fetch_from(from, step);
            self.lead_if_promised(step);
        } else if self.arrived() != before {
            // A duplicate chunk requests nothing, or all later chunks would be sent twice as well.
            self.fetch_from(from, step);
        }
    }

    /// Returns whether `chunk` would displace the arriving snapshot, although it is not from the
    /// node that this one fetches from. Two transfers at once would displace each other forever, so
    /// only one sender may start a new transfer.
    fn is_competing_transfer(&self, from: NodeId, chunk: &Chunk) -> bool {
        let source = match &self.role {
            // A candidate fetches from the acceptor that has reported the latest snapshot.
            Role::Preparing(preparing) => {
                let (_, holder) = preparing.compacted;
                Some(holder)
            }
            _ => self.leader,
        };
        let is_other_snapshot = self.arrived().is_some_and(|(head, _)| head != chunk.head);
        is_other_snapshot && source.is_some_and(|source| source != from)
    }

    fn install(&mut self, snapshot: Snapshot, step: &mut Step<'_>) {
        self.store = Store::from_parts(step.config.sessions_founding, &snapshot.parts);
        self.decided = snapshot.head;
        self.set_snapshot(snapshot, self.decided, step);
    }
}
