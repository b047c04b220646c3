//! Snapshots and log compaction (§7).
//!
//! A node replaces applied entries with a snapshot of the object, as a single durable fact. If a
//! follower needs entries that the leader has deleted, the leader sends its snapshot. It sends one
//! chunk at a time, and each identifies its snapshot. The leader finishes a snapshot even if it
//! compacts its log again meanwhile: otherwise, it might never finish.
//!
//! A snapshot contains only committed entries. So it replaces only entries that are missing or were
//! never committed.
//!
//! The snapshot of a large store takes many steps ([`compaction`]), and its transfer many messages.
//! Meanwhile, the leader keeps the entries that follow the snapshot: otherwise, the follower would
//! need the next snapshot, and never reach the log. On disk, such a snapshot is recorded as a
//! *recipe*, which refers to the log instead of containing the data.
//!
//! *Weight* means size in bytes. Most seeded bugs are in `config.bug`. Later ones are flags in the
//! upper bits of `compact_keep`, which `has_bug` tests and `unmarked` removes.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::bugs::COMPACTS_AT_ONCE;
use super::flow::End;
use super::{
    AppendResult, Config, Membership, Memberships, Message, PeerProgress, Position, Raft, Record,
    Role, Step, Wrong,
};
use tribunal_machine::compaction::{self, KEPT_PER_SNAPSHOT};
use tribunal_machine::later_bugs::unmarked;
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId};
use tribunal_machine::object::{Answer, Part, Store};
use tribunal_machine::snapshot;
use tribunal_machine::weight::Weigh;

/// The state of the replicated object after some entry of the log.
pub type Snapshot = snapshot::Snapshot<Head>;
/// A chunk of a snapshot.
pub type Chunk = snapshot::Chunk<Head>;
pub(super) type Arriving = snapshot::Arriving<Head>;

/// Identifies a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Head {
    /// The last entry that the snapshot contains.
    pub last: Position,
    /// The latest membership up to this entry.
    pub membership: Membership,
    /// The index of that membership's entry.
    pub membership_index: u64,
}

/// The progress of sending a snapshot to one follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SnapshotSend {
    snapshot: Arc<Snapshot>,
    /// The number of parts that the follower has acknowledged.
    arrived: u64,
}

impl SnapshotSend {
    pub(super) fn ends_at(&self) -> u64 {
        self.snapshot.head.last.index
    }
}

impl PeerProgress {
    /// The next chunk of the snapshot that is being sent, or the first of the latest one.
    pub(super) fn next_chunk(&mut self, latest: &Arc<Snapshot>, config: &Config) -> Chunk {
        let sending = self.sending.get_or_insert_with(|| SnapshotSend {
            snapshot: latest.clone(),
            arrived: 0,
        });
        let (snapshot, weight_max) = (&sending.snapshot, config.message_weight_max());
        snapshot.chunk_within(sending.arrived, config.chunk_max, weight_max)
    }

    /// The index after which the follower needs the log.
    fn needs_after(&self) -> u64 {
        let sending = self.sending.as_ref();
        sending.map_or(self.next.saturating_sub(1), SnapshotSend::ends_at)
    }

    /// Handles the follower's reply to a chunk, or to a *probe*: an empty chunk that asks whether a
    /// long one has arrived.
    fn on_chunk_ack(&mut self, receipt: &ChunkAck) {
        // The end of the long chunk in flight, if any. `probed_end` has it only once a probe was
        // sent.
        let (long_end, probed_end) = (self.long_end(), self.probed_end());
        let Some(sending) = &mut self.sending else {
            return;
        };

        // Only the reply to the chunk in flight counts: duplicates of earlier replies would cause
        // all later chunks to be sent twice. A probe of the previous chunk has the same offset, but
        // it is empty, so its reply reports no parts beyond that offset.
        let is_late_probe = long_end.is_some() && receipt.arrived == receipt.offset;
        let answers_chunk = receipt.offset == sending.arrived && !is_late_probe;
        let answers_probe = probed_end == Some(End::Parts(receipt.offset));
        if receipt.of == sending.snapshot.head.last && (answers_chunk || answers_probe) {
            sending.arrived = receipt.arrived;
            self.end_flight();
        }
    }
}

/// A follower's reply to a chunk while parts are missing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChunkAck {
    /// The last entry of the snapshot.
    pub of: Position,
    /// The number of parts before the chunk.
    pub offset: u64,
    /// The number of parts that have arrived; less than `offset` if the follower has lost some.
    pub arrived: u64,
}

impl Raft {
    /// Replaces all applied entries except the last `keep` with a snapshot. `other` holds the parts
    /// of an object other than the store.
    pub(super) fn on_compact(
        &mut self,
        id: RequestId,
        keep: u64,
        other: Vec<Part>,
        step: &mut Step<'_>,
    ) {
        let outcome = if self.commit == self.log.base().index {
            Outcome::Never("nothing was committed since the last time".into())
        } else if !self.knows_members(step.config) {
            Outcome::Never("this node has not learnt the members yet".into())
        } else {
            self.compact(keep, other, step);
            Outcome::Ok(Answer::Done)
        };
        step.answer(id, outcome);
    }

    /// Compacts the log if it has at least `compact_after` committed entries.
    pub(super) fn compact_if_long(&mut self, step: &mut Step<'_>) {
        let config = step.config;
        let Some(most) = config.compact_after else {
            return;
        };
        if !self.knows_members(config) {
            return;
        }

        // Gradual compaction records a recipe, which would not repeat the mistakes of a seeded bug.
        let is_correct = config.bug.is_none() && !config.has_bug(COMPACTS_AT_ONCE);
        if is_correct && compaction::is_large_within(&self.store, config.limits()) {
            self.compact_gradually(most, step);
        } else if self.commit - self.log.base().index >= most {
            self.compact(unmarked(config.compact_keep), Vec::new(), step);
        }
    }

    /// Takes a snapshot of all committed entries, and deletes all of them except the last `keep`.
    fn compact(&mut self, keep: u64, other: Vec<Part>, step: &mut Step<'_>) {
        // The sessions belong to the object: without their answers, a retry is applied twice (§8).
        let forgets_answers = step.config.breaks(Wrong::DedupTableNotInSnapshot);
        let mut snapshot = Snapshot::of(self.committed_head(), &self.store, forgets_answers);
        snapshot.parts.extend(other);
        // The last part has the addresses of the nodes that were added, if any.
        snapshot.parts.extend(self.roster_part(self.commit));

        let base = self.base_keeping(keep, self.commit);
        self.set_snapshot(snapshot, base, step);
    }

    /// Begins a snapshot once the log outweighs the previous snapshot and has at least `least` new
    /// entries, which is the setting `compact_after`. Copies a little of the store in each call.
    fn compact_gradually(&mut self, least: u64, step: &mut Step<'_>) {
        let since = self.commit - self.snapshot.head.last.index;
        let due = least.max(compaction::weight_in_entries(&self.snapshot));
        if since >= due && !self.compactor.is_busy() {
            self.compactor.begin(self.committed_head(), &self.store);
        }
        let limits = step.config.limits();
        let Some(mut snapshot) = self.compactor.advance_within(&self.store, limits) else {
            return;
        };

        // The copy is complete. Shorten the log, but keep the entries that followers still need.
        let (config, head) = (step.config, snapshot.head.clone());
        snapshot.parts.extend(self.roster_part(head.last.index));

        let needed = self.needed_by_followers(head.last.index, &snapshot.parts, config);
        let base = self.base_keeping(needed.max(unmarked(config.compact_keep)), head.last.index);
        self.log.begin_behind(base);
        self.snapshot = Arc::new(snapshot);

        // Persist only a recipe. `Machine::apply` builds the data from the log.
        let snapshot = compaction::recipe(head, config.sessions_founding, config.sessions_max);
        step.records.push(Record::Snapshot { snapshot, base });
    }

    /// The head of a snapshot that ends at the commit index.
    fn committed_head(&self) -> Head {
        let (membership_index, membership) = self.memberships.up_to(self.commit);
        Head {
            last: self.position_of(self.commit),
            membership: membership.clone(),
            membership_index,
        }
    }

    /// Returns the base of a log that keeps `keep` entries up to the index `last`.
    fn base_keeping(&self, keep: u64, last: u64) -> Position {
        self.position_of(last.saturating_sub(keep).max(self.log.base().index))
    }

    /// Returns the number of entries up to the index `last` that followers still need. A follower
    /// counts only if these entries are a better way to catch up than a new snapshot with these
    /// parts.
    pub(super) fn needed_by_followers(&self, last: u64, parts: &[Part], config: &Config) -> u64 {
        let Role::Leader(leadership) = &self.role else {
            return 0;
        };
        let weight = parts.weight();
        // A snapshot that fits into one message is always cheap enough.
        if weight <= config.message_weight_max() || config.has_bug(COMPACTS_AT_ONCE) {
            return 0;
        }

        let is_worth_keeping = |after: &u64| {
            *after >= self.log.base().index
                && self.log.between(*after, last).weight() <= KEPT_PER_SNAPSHOT * weight
        };
        let needs = leadership.followers.values().map(PeerProgress::needs_after);
        let earliest = needs.filter(is_worth_keeping).min();
        earliest.map_or(0, |after| last.saturating_sub(after))
    }

    /// The position of an entry, or of the base.
    pub(super) fn position_of(&self, index: u64) -> Position {
        let term = self.log.term_at(index).unwrap_or(0);
        Position { term, index }
    }

    /// Changes the snapshot and the beginning of the log as a single fact.
    pub(super) fn set_snapshot(&mut self, snapshot: Snapshot, base: Position, step: &mut Step<'_>) {
        self.compactor.cancel();
        self.log.begin_behind(base);
        self.snapshot = snapshot.clone().into();
        step.records.push(Record::Snapshot { snapshot, base });
    }

    pub(super) fn send_chunk(&self, to: NodeId, chunk: Chunk, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &self.role else {
            return;
        };
        let install = Message::Install {
            term: self.term,
            round: leadership.round,
            chunk,
        };
        // The chunk's content is durable on a quorum, so it need not wait for this node's disk.
        step.outputs.send_gated(to, install, Gate::Now);
    }

    /// Follows each long chunk in flight with an empty chunk, whose reply shows whether the long
    /// one has arrived.
    pub(super) fn probe_chunks(&self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &self.role else {
            return;
        };
        for (to, progress) in leadership.followers.iter() {
            if let Some(End::Parts(offset)) = progress.long_end()
                && let Some(sending) = &progress.sending
            {
                self.send_chunk(*to, sending.snapshot.chunk(offset, 0), step);
            }
        }
    }

    /// Handles a chunk of the leader's snapshot (§7, Figure 13).
    pub(super) fn on_install(
        &mut self,
        from: NodeId,
        term: u64,
        round: u64,
        chunk: Chunk,
        step: &mut Step<'_>,
    ) {
        let last = chunk.head.last;
        let mut receipt = ChunkAck {
            of: last,
            offset: chunk.offset,
            arrived: 0,
        };

        // A deposed leader learns the new term from the reply (§5.1).
        if term < self.term {
            // A reply repeats the sender's `round`, which confirms its leadership for waiting
            // reads. A deposed leader gets 0 instead.
            let round = self.round_to_confirm(term, round, step.config);
            return self.answer_chunk(from, round, receipt, step);
        }
        // Only a seeded bug can produce a second leader in this term.
        if term == self.term && self.leads() {
            return;
        }
        self.follow_leader(from, term, step);

        // This node already has all entries of the snapshot.
        if last.index <= self.commit {
            self.arriving = None;
            return self.answer_append(from, round, AppendResult::Matched(last.index), step);
        }

        // A chunk of another snapshot replaces the parts that have arrived.
        let joins_two_snapshots = step.config.breaks(Wrong::ChunksOfTwoSnapshotsJoined);
        match Arriving::gather(&mut self.arriving, chunk, joins_two_snapshots) {
            Some(snapshot) => {
                self.install(snapshot, step);
                self.answer_append(from, round, AppendResult::Matched(last.index), step);
            }
            None => {
                receipt.arrived = self.arriving.as_ref().map_or(0, Arriving::count);
                self.answer_chunk(from, round, receipt, step);
            }
        }
    }

    fn answer_chunk(&self, to: NodeId, round: u64, receipt: ChunkAck, step: &mut Step<'_>) {
        let reply = Message::InstallReply {
            term: self.term,
            round,
            receipt,
        };
        step.outputs.send(to, reply);
    }

    /// Replaces the object with a complete snapshot (§7, Figure 13, rules 6 to 8).
    fn install(&mut self, snapshot: Snapshot, step: &mut Step<'_>) {
        let head = &snapshot.head;
        let last = head.last;

        // The node stays in its term, however old the snapshot is.
        self.store = Store::from_parts(step.config.sessions_founding, &snapshot.parts);
        self.commit = last.index;
        if step.config.breaks(Wrong::SnapshotLowersTerm) && last.term < self.term {
            self.term = last.term;
            self.forget_vote(step);
        }

        // Later entries and their memberships stay only if the log has the snapshot's last entry.
        let is_log_discarded = !self.log.holds(last);
        if is_log_discarded {
            self.memberships = Memberships::new(head.membership_index, head.membership.clone());
        }
        self.memberships.forget_below(self.commit);

        // No part of the log counts as durable until the snapshot is.
        step.mark_log_changed(self.log.base().index + 1);
        if step.config.breaks(Wrong::SnapshotKeepsConflictingSuffix) && is_log_discarded {
            return self.set_snapshot_keeping_conflicts(snapshot, step);
        }
        self.set_snapshot(snapshot, last, step);
        self.reread_roster();
    }

    /// A seeded bug: keeps the entries that follow a conflict with the snapshot. They were never
    /// committed.
    fn set_snapshot_keeping_conflicts(&mut self, snapshot: Snapshot, step: &mut Step<'_>) {
        let last = snapshot.head.last;
        let conflicting = self.log.slice(last.index + 1, usize::MAX).to_vec();
        self.set_snapshot(snapshot, last, step);

        if !conflicting.is_empty() {
            self.log.extend(&conflicting);
            step.records.push(Record::Append(conflicting));
        }
    }

    pub(super) fn on_install_reply(
        &mut self,
        from: NodeId,
        term: u64,
        round: u64,
        receipt: ChunkAck,
        step: &mut Step<'_>,
    ) {
        let Some(progress) = self.accept_reply(from, term, round, step) else {
            return;
        };

        progress.on_chunk_ack(&receipt);
        self.send_missing(from, step);
        self.answer_reads(step);
    }
}
