//! Snapshots and log compaction (§7).
//!
//! A node replaces applied entries with a snapshot of the object, as a single durable fact. If a
//! follower needs entries that the leader has deleted, the leader sends its snapshot. It sends one
//! chunk at a time, and each identifies its snapshot. The leader finishes a snapshot even if it
//! compacts its log again meanwhile: otherwise, it might never finish.
//!
//! A snapshot contains only committed entries. So it replaces only entries that are missing or were
//! never committed.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    AppendResult, Membership, Memberships, Message, PeerProgress, Position, Raft, Record, Step,
    Wrong,
};
use tribunal_machine::later_bugs::unmarked;
use tribunal_machine::machine::{NodeId, Outcome, RequestId};
use tribunal_machine::object::{Answer, Part, Store};
use tribunal_machine::snapshot;

/// The object after some entry of the log.
pub type Snapshot = snapshot::Snapshot<Head>;
/// A chunk of a snapshot.
pub type Chunk = snapshot::Chunk<Head>;
pub(super) type Arriving = snapshot::Arriving<Head>;

/// Identifies a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Head {
    /// The last entry that it contains.
    pub last: Position,
    /// The latest membership up to this entry.
    pub membership: Membership,
    /// The index of that membership's entry.
    pub membership_index: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SnapshotSend {
    snapshot: Arc<Snapshot>,
    arrived: u64,
}

impl SnapshotSend {
    pub(super) fn ends_at(&self) -> u64 {
        self.snapshot.head.last.index
    }
}

impl PeerProgress {
    /// The next chunk of the snapshot that is being sent, or the first of the latest one.
    pub(super) fn next_chunk(&mut self, latest: &Arc<Snapshot>, parts_max: usize) -> Chunk {
        let sending = self.sending.get_or_insert_with(|| SnapshotSend {
            snapshot: latest.clone(),
            arrived: 0,
        });
        sending.snapshot.chunk(sending.arrived, parts_max)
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
    /// Replaces all applied entries except the last few with a snapshot. `other` are the parts of
    /// an object other than the store.
    pub(super) fn on_compact(
        &mut self,
        id: RequestId,
        keep: u64,
        other: Vec<Part>,
        step: &mut Step<'_>,
    ) {
        let outcome = if self.commit == self.log.base().index {
            Outcome::Never("nothing was committed since the last time".into())
        } else {
            self.compact(keep, other, step);
            Outcome::Ok(Answer::Done)
        };
        step.answer(id, outcome);
    }

    pub(super) fn compact_if_long(&mut self, step: &mut Step<'_>) {
        let committed = self.commit - self.log.base().index;
        let most = step.config.compact_after;
        if most.is_some_and(|most| committed >= most) {
            self.compact(unmarked(step.config.compact_keep), Vec::new(), step);
        }
    }

    /// Takes a snapshot of all committed entries, and deletes all of them except the last few.
    fn compact(&mut self, keep: u64, other: Vec<Part>, step: &mut Step<'_>) {
        let (membership_index, membership) = self.memberships.up_to(self.commit);
        let head = Head {
            last: self.position_of(self.commit),
            membership: membership.clone(),
            membership_index,
        };

        // The sessions belong to the object: without their answers, a retry is applied twice (§8).
        let forgets_answers = step.config.breaks(Wrong::DedupTableNotInSnapshot);
        let mut snapshot = Snapshot::of(head, &self.store, forgets_answers);
        snapshot.parts.extend(other);

        let kept = self.commit.saturating_sub(keep);
        let base = self.position_of(kept.max(self.log.base().index));
        self.set_snapshot(snapshot, base, step);
    }

    /// The position of an entry, or of the base.
    pub(super) fn position_of(&self, index: u64) -> Position {
        let term = self.log.term_at(index).unwrap_or(0);
        Position { term, index }
    }

    /// Changes the snapshot and the beginning of the log as a single fact.
    pub(super) fn set_snapshot(&mut self, snapshot: Snapshot, base: Position, step: &mut Step<'_>) {
        self.log.begin_behind(base);
        self.snapshot = snapshot.clone().into();
        step.records.push(Record::Snapshot { snapshot, base });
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
            let round = self.round_to_confirm(term, round, step.config);
            return self.answer_chunk(from, round, receipt, step);
        }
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

        step.mark_log_changed(self.log.base().index + 1);
        if step.config.breaks(Wrong::SnapshotKeepsConflictingSuffix) && is_log_discarded {
            return self.set_snapshot_keeping_conflicts(snapshot, step);
        }
        self.set_snapshot(snapshot, last, step);
    }

    /// A mistake: entries that follow a conflict with the snapshot were never committed.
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

        // Only the reply to the chunk in flight counts: duplicates of earlier replies would cause
        // all later chunks to be sent twice.
        if let Some(sending) = &mut progress.sending
            && (receipt.of, receipt.offset) == (sending.snapshot.head.last, sending.arrived)
        {
            sending.arrived = receipt.arrived;
            progress.in_flight = false;
        }

        self.send_missing(from, step);
        self.answer_reads(step);
    }
}
