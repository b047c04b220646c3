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
//! For example, a node has decided the slots up to 10, and compacts with `keep` = 2. Its snapshot
//! then has the head 10, and its log has the base 8 and the slots 9 and 10.
//!
//! A store is *large* if its snapshot needs several messages. Three things then differ:
//!
//! - The node copies the store a little in each step ([`compaction`]), in `compact_gradually`.
//! - The sender keeps the slots that follow a snapshot in transfer. Otherwise, the receiver would
//!   need the next snapshot, and never reach the log.
//! - The record on disk is only a *recipe*. It refers to the log, whose calls are replayed on the
//!   previous snapshot to build the data.
//!
//! `config.breaks` and `config.has_bug` are true only if that seeded bug is turned on. Some bugs
//! are stored as flags in the upper bits of the setting `compact_keep`. So `unmarked(compact_keep)`
//! is the real number of slots to keep.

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
    /// Handles an operator's request to compact the whole log.
    pub(super) fn on_compact(&mut self, id: RequestId, step: &mut Step<'_>) {
        let outcome = if self.decided == self.log.base() {
            Outcome::Never("nothing was decided since the last time".into())
        } else {
            let keep = 0;
            self.compact(keep, step);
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

    /// Returns whether snapshots are taken over many steps, which is so for a large store.
    ///
    /// A seeded bug turns that off, because it may corrupt the store in memory. A recipe replays
    /// the log correctly, so the snapshot on disk would then differ from the one in memory.
    fn compacts_gradually(&self, config: &Config) -> bool {
        let is_correct = config.bug.is_none() && !config.has_bug(COMPACTS_AT_ONCE);
        is_correct && compaction::is_large_within(&self.store, config.limits())
    }

    /// Copies a little of the store in each call, and compacts the log once the copy is complete. A
    /// new copy begins when the slots since the previous snapshot are about as large as that
    /// snapshot, and number at least `compact_after`.
    fn compact_gradually(&mut self, compact_after: u64, step: &mut Step<'_>) {
        let slots_per_snapshot = compact_after.max(compaction::weight_in_entries(&self.snapshot));
        if self.decided - self.snapshot.head >= slots_per_snapshot && !self.compactor.is_busy() {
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
        let lowest_base = head.saturating_sub(kept_max).max(self.log.base());
        // `fetching` has, for each fetching node, the slot after which it needs the log. Its
        // wrapper only affects hashing.
        let needs_log_after = &mut self.fetching.0;
        needs_log_after.retain(|_, after| *after >= lowest_base);

        let usual_base = head.saturating_sub(unmarked(config.compact_keep));
        let base = needs_log_after
            .values()
            .copied()
            .fold(usual_base, Slot::min);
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
            // `lent` has the snapshot that each node is fetching from this one. Such a node will
            // need the slots after that snapshot, whatever `next` is.
            let lent_head = self.lent.get(&node).map(|lent| lent.head);
            let after = lent_head.unwrap_or(next.saturating_sub(1));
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
        // Keep this snapshot in `lent` until the receiver has all of it. Otherwise each compaction
        // here would restart the transfer.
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

    /// Handles a chunk. Installs the snapshot if that completes it, and asks for what comes next.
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
        // The next chunk is probably as large as this one. Allow for its transfer time before the
        // request for it is repeated.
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
