//! Raft's snapshots and log compaction. §n cites the Raft paper; this is its §7.
//!
//! A snapshot is the state of the replicated store after some committed entry. It consists of a
//! `Head` and a list of small *parts*: one for each key, one for each client session, and one for
//! the *roster*, which has the addresses of added nodes.
//!
//! The file has two halves. A node takes a snapshot, and deletes the entries that it covers. A
//! leader sends its snapshot to a follower that needs deleted entries.
//!
//! `config.breaks` tests for a seeded bug in the field `config.bug`. `config.has_bug` tests for a
//! flag, here only `COMPACTS_AT_ONCE`. That flag restores the compaction of earlier releases, so
//! that their recorded traces can be replayed.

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
/// Some consecutive parts of a snapshot, which travel in one message.
pub type Chunk = snapshot::Chunk<Head>;
/// A snapshot of which only the first chunks have arrived.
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

/// The number of committed entries that an automatic compaction leaves in the log. `unmarked`
/// removes the flags and the lowered limits, which share this number.
fn entries_to_keep(config: &Config) -> u64 {
    unmarked(config.compact_keep)
}

// Taking a snapshot. The last entry that a compaction deletes is the *base* of the log.
//
// - `compact` copies a small store in one step, and writes the copy to disk.
// - `compact_gradually` copies a large store a few keys at a time, so that the node does not pause.
//   It writes only a *recipe* to disk: a record that means "apply the log up to this entry to the
//   previous snapshot". `Machine::apply` does that first, and only then deletes the entries.
//
// In both cases, one record changes the snapshot and the base, so a crash cannot separate them.
impl Raft {
    /// Handles a request to replace all applied entries, except the last `keep`, with a snapshot.
    ///
    /// Another protocol can use Raft to replicate an object of its own. It then passes that
    /// object's state as `extra_parts`, which are added to the snapshot. Otherwise, they are empty.
    pub(super) fn on_compact(
        &mut self,
        id: RequestId,
        keep: u64,
        extra_parts: Vec<Part>,
        step: &mut Step<'_>,
    ) {
        let outcome = if self.commit == self.log.base().index {
            Outcome::Never("nothing was committed since the last time".into())
        } else if !self.knows_members(step.config) {
            Outcome::Never("this node has not learnt the members yet".into())
        } else {
            self.compact(keep, extra_parts, step);
            Outcome::Ok(Answer::Done)
        };
        step.answer(id, outcome);
    }

    /// Compacts the log if it has at least `compact_after` committed entries.
    pub(super) fn compact_if_long(&mut self, step: &mut Step<'_>) {
        let config = step.config;
        let Some(compact_after) = config.compact_after else {
            return;
        };
        // A node that has just joined may not know the members yet, and a snapshot must name them.
        if !self.knows_members(config) {
            return;
        }

        // A seeded bug may make a mistake in the snapshot in memory. A recipe would leave that
        // mistake out of the snapshot on disk, so a node with such a bug compacts in one step.
        let has_seeded_bug = config.bug.is_some();
        let must_be_at_once = has_seeded_bug || config.has_bug(COMPACTS_AT_ONCE);
        if !must_be_at_once && compaction::is_large_within(&self.store, config.limits()) {
            self.compact_gradually(compact_after, step);
        } else if self.commit - self.log.base().index >= compact_after {
            let extra_parts = Vec::new();
            self.compact(entries_to_keep(config), extra_parts, step);
        }
    }

    /// Takes a snapshot of all committed entries, and deletes all of them except the last `keep`.
    fn compact(&mut self, keep: u64, extra_parts: Vec<Part>, step: &mut Step<'_>) {
        // A correct snapshot has the last response of each session. Without it, a retry is applied
        // twice (§8).
        let forgets_answers = step.config.breaks(Wrong::DedupTableNotInSnapshot);
        let mut snapshot = Snapshot::of(self.committed_head(), &self.store, forgets_answers);
        snapshot.parts.extend(extra_parts);
        // The last part has the addresses of the nodes that were added, if any.
        snapshot.parts.extend(self.roster_part(self.commit));

        let base = self.base_keeping(keep, self.commit);
        self.set_snapshot(snapshot, base, step);
    }

    /// Does one step of a large store's compaction. Begins a snapshot if one is due, copies a
    /// little of the store, and shortens the log once the copy is complete.
    fn compact_gradually(&mut self, compact_after: u64, step: &mut Step<'_>) {
        // Also wait until the new entries are as large as the previous snapshot. Then the cost of
        // snapshots for each entry does not grow with the store.
        let new_entries = self.commit - self.snapshot.head.last.index;
        let due_after = compact_after.max(compaction::weight_in_entries(&self.snapshot));
        if new_entries >= due_after && !self.compactor.is_busy() {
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
        let base = self.base_keeping(needed.max(entries_to_keep(config)), head.last.index);
        self.log.begin_behind(base);
        self.snapshot = Arc::new(snapshot);

        // Write only a recipe. To apply the log as this node did, its reader needs the maximum
        // number of sessions, and the number that are open from the start. A model opens some in
        // advance, to spare its clients those steps.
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

    /// Returns how many entries a leader should keep for slow followers, when it takes a snapshot
    /// that has these parts and ends at the index `last`.
    ///
    /// A follower counts only if the log still has the entries that it needs, and if they are at
    /// most `KEPT_PER_SNAPSHOT` times as large as the snapshot. Any other follower gets the
    /// snapshot.
    pub(super) fn needed_by_followers(&self, last: u64, parts: &[Part], config: &Config) -> u64 {
        let Role::Leader(leadership) = &self.role else {
            return 0;
        };
        // `weight` is an approximate size in bytes.
        let snapshot_bytes = parts.weight();
        // A snapshot that fits into one message is always cheap enough to send.
        if snapshot_bytes <= config.message_weight_max() || config.has_bug(COMPACTS_AT_ONCE) {
            return 0;
        }

        let is_worth_keeping = |after: &u64| {
            *after >= self.log.base().index
                && self.log.between(*after, last).weight() <= KEPT_PER_SNAPSHOT * snapshot_bytes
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

    /// Replaces the snapshot, and deletes the entries up to `base`, with a single record.
    pub(super) fn set_snapshot(&mut self, snapshot: Snapshot, base: Position, step: &mut Step<'_>) {
        self.compactor.cancel();
        self.log.begin_behind(base);
        self.snapshot = snapshot.clone().into();
        step.records.push(Record::Snapshot { snapshot, base });
    }
}

// Sending and installing a snapshot.
//
// The leader sends one chunk at a time, and each chunk identifies its snapshot. The leader finishes
// a snapshot even if it compacts its log again meanwhile, or it might never finish. With a large
// snapshot, it also keeps the entries that follow (`needed_by_followers`), or the follower would
// need the next snapshot, and never reach the log.
//
// The `round` in messages numbers the leader's checks that it still leads, on which its reads wait.

/// The progress of sending a snapshot to one follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SnapshotSend {
    snapshot: Arc<Snapshot>,
    /// The number of parts that the follower has acknowledged.
    arrived: u64,
}

impl SnapshotSend {
    /// The index of the last entry that the snapshot contains.
    pub(super) fn ends_at(&self) -> u64 {
        self.snapshot.head.last.index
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

impl PeerProgress {
    /// The next chunk of the snapshot that is being sent, or the first of the latest one.
    pub(super) fn next_chunk(&mut self, latest: &Arc<Snapshot>, config: &Config) -> Chunk {
        let sending = self.sending.get_or_insert_with(|| SnapshotSend {
            snapshot: latest.clone(),
            arrived: 0,
        });
        let (snapshot, bytes_max) = (&sending.snapshot, config.message_weight_max());
        snapshot.chunk_within(sending.arrived, config.chunk_max, bytes_max)
    }

    /// The index after which the follower needs the log.
    fn needs_after(&self) -> u64 {
        let sending = self.sending.as_ref();
        sending.map_or(self.next.saturating_sub(1), SnapshotSend::ends_at)
    }

    /// Handles the follower's reply to a chunk. If the reply is about the chunk in flight, the next
    /// chunk may be sent. All other replies are ignored: if a duplicate of an earlier reply
    /// counted, all later chunks would be sent twice.
    ///
    /// A chunk of more than a few entries' size is *long*: too large to be repeated at each
    /// heartbeat. Instead, the heartbeat sends a *probe*: an empty chunk that begins where the long
    /// one ends. The module `flow` tracks both. Say that the long chunk in flight begins after 10
    /// parts, and ends after 20:
    ///
    /// | `offset` | `arrived` | the reply is to | effect |
    /// |---|---|---|---|
    /// | 10 | 20 | the chunk in flight | continue from 20 |
    /// | 20 | 20 | its probe | continue from 20 |
    /// | 20 | 10 | its probe, and the chunk was lost | continue from 10 |
    /// | 10 | 10 | a probe of the previous chunk | ignored |
    /// | 0 | 10 | the previous chunk | ignored |
    fn on_chunk_ack(&mut self, receipt: &ChunkAck) {
        let is_chunk_long = self.long_end().is_some();
        let answers_probe = self.probed_end() == Some(End::Parts(receipt.offset));
        let Some(sending) = &mut self.sending else {
            return;
        };

        // The chunk in flight and a probe of the previous chunk have the same offset. Only the
        // chunk adds parts.
        let has_offset_of_chunk = receipt.offset == sending.arrived;
        let has_added_parts = receipt.arrived != receipt.offset;
        let answers_chunk = has_offset_of_chunk && (has_added_parts || !is_chunk_long);

        let is_same_snapshot = receipt.of == sending.snapshot.head.last;
        if is_same_snapshot && (answers_chunk || answers_probe) {
            sending.arrived = receipt.arrived;
            self.end_flight();
        }
    }
}

impl Raft {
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

    /// Sends a probe after each long chunk in flight (see `on_chunk_ack`).
    pub(super) fn probe_chunks(&self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &self.role else {
            return;
        };
        for (to, progress) in leadership.followers.iter() {
            if let Some(End::Parts(offset)) = progress.long_end()
                && let Some(sending) = &progress.sending
            {
                let empty_chunk = sending.snapshot.chunk(offset, 0);
                self.send_chunk(*to, empty_chunk, step);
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
            // A reply normally repeats `round`, which tells the sender that it still leads, and may
            // answer its waiting reads. A deposed leader gets 0 instead.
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

        // Add the chunk to the parts that have arrived. If those belong to another snapshot, a
        // correct node drops them first.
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

    /// Replaces the object with a complete snapshot (§7, Figure 13, rules 6 to 8). A snapshot has
    /// only committed entries, so it replaces only entries that are missing or were never
    /// committed.
    fn install(&mut self, snapshot: Snapshot, step: &mut Step<'_>) {
        let head = &snapshot.head;
        let last = head.last;

        self.store = Store::from_parts(step.config.sessions_founding, &snapshot.parts);
        self.commit = last.index;
        if step.config.breaks(Wrong::SnapshotLowersTerm) && last.term < self.term {
            // A correct node stays in its term, however old the snapshot is.
            self.term = last.term;
            self.forget_vote(step);
        }

        // Later entries and their memberships stay only if the log has the snapshot's last entry.
        let is_log_discarded = !self.log.holds(last);
        if is_log_discarded {
            self.memberships = Memberships::new(head.membership_index, head.membership.clone());
        }
        self.memberships.forget_below(self.commit);

        // Until the snapshot is on disk, the disk may have other entries at the indexes that it
        // covers. The durable entries are tracked as a prefix of the log, so none of them counts in
        // that time, not even one that stays.
        step.mark_log_changed(self.log.base().index + 1);
        if step.config.breaks(Wrong::SnapshotKeepsConflictingSuffix) && is_log_discarded {
            return self.set_snapshot_keeping_conflicts(snapshot, step);
        }
        self.set_snapshot(snapshot, last, step);
        // Take the addresses of added nodes from the new snapshot and log.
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
