//! Synchronization: after a new leader has its epoch, all followers take over its history (DSN §IV,
//! phase 2). DSN is the paper on Zab: Junqueira, Reed & Serafini, DSN 2011. A *learner* is a
//! follower, or an observer, which does not vote. A *persist* is an atomic write to disk.
//!
//! ```text
//!   leader                                   follower
//!      | -- TRUNC, or SNAP; then DIFF ------> |  gathers, changes nothing
//!      | -- NEWLEADER(e) -------------------> |  adopts all in one persist
//!      | <----------------- ACK-NEWLEADER --- |
//!      | -- UPTODATE(committed) ------------> |  after a quorum of acks
//! ```
//!
//! The leader tracks each learner through these states of `Learner`:
//!
//! 1. `Informed`: it has asked to join.
//! 2. `Promised`: it has accepted the epoch, and reported its last zxid. This file begins here.
//! 3. `Receiving`: it is being sent a long history, in several parts (`transfer.rs`).
//! 4. `Synchronizing`: it was sent NEWLEADER, and the whole history up to the state's zxid.
//! 5. `Active`: it has acknowledged NEWLEADER, and everything up to the state's zxid.
//!
//! The leader is *established* once a quorum has taken over its history. It then continues to
//! propose while a late follower receives the history. These proposals are part of that history, or
//! follow NEWLEADER on the same connection.
//!
//! # Why TRUNC is safe
//!
//! Before this phase, a quorum has promised the leader its epoch, and each of these nodes has
//! reported where its history ends. A leader gives up if one of them has a later history than its
//! own (`discovery.rs`). A committed transaction is on a quorum too, so one of these nodes has it.
//! So the leader has it, and transactions that only the follower has were never committed.
//!
//! Histories that contain the same zxid are equal up to it. So the common part of both histories
//! ends with the leader's last zxid that is not after the follower's last one (`History::floor`).
//! With zxids written as epoch.counter:
//!
//! ```text
//! leader     1.1  1.2  2.1
//! follower   1.1  1.2  1.3      gets TRUNC(1.2), and then DIFF(2.1)
//! ```
//!
//! # Names
//!
//! `config.breaks(Wrong::X)` is true if the seeded bug X is turned on, and never in the correct
//! protocol. In the methods of `History`, "behind" means "after".

use serde::{Deserialize, Serialize};

use super::{
    Cursor, Epoch, FollowerPhase, History, LeaderPhase, Learner, Message, Record, Role, Snapshot,
    Step, Timer, Txn, Wrong, Zab, Zxid, snapshot,
};
use tribunal_machine::machine::{Gate, NodeId};

/// The changes that a follower makes at NEWLEADER.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Synchronized {
    /// The epoch of the leader.
    pub epoch: Epoch,
    /// The snapshot that replaces the history, if there is one.
    pub snapshot: Option<Snapshot>,
    /// Without a snapshot, the last transaction to keep; `None` keeps all.
    pub keep: Option<Zxid>,
    /// The next transactions.
    pub txns: Vec<Txn>,
}

/// The parts of the leader's history that a follower has received before NEWLEADER.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct IncomingSync {
    /// The chunks of a snapshot that is still incomplete.
    arriving: Option<snapshot::Arriving>,
    /// The changes to make at NEWLEADER.
    taken: Synchronized,
}

impl Synchronized {
    /// Makes the changes to a history: replaces or truncates it, and then appends `txns`.
    pub(super) fn apply(&self, history: &mut History) {
        if let Some(snapshot) = &self.snapshot {
            *history = History::behind(snapshot.head);
        }
        if let Some(keep) = self.keep {
            history.truncate_behind(keep);
        }
        history.extend(&self.txns);
    }
}

/// The record of a synchronization that changes only the epoch.
fn epoch_only(epoch: Epoch) -> Record {
    Record::Synchronized(Synchronized {
        epoch,
        ..Synchronized::default()
    })
}

impl Zab {
    /// Begins the phase at a leader to which a quorum has promised its epoch.
    pub(super) fn begin_synchronization(&mut self, step: &mut Step<'_>) {
        let leading = self.role.leading_mut();
        leading.stage = LeaderPhase::Synchronization;
        let learners: Vec<NodeId> = leading.learners.keys().copied().collect();

        // The leader takes over its own history, which changes only the epoch.
        // `current` is the epoch of this node's history, and `accepted` is its latest promise.
        self.current = self.accepted.epoch;
        step.persist_epoch(epoch_only(self.current));

        for learner in learners {
            self.send_history(learner, step);
        }
    }

    /// Begins to send a follower the missing part of the history (DSN §IV, phase 2).
    pub(super) fn send_history(&mut self, to: NodeId, step: &mut Step<'_>) {
        let leading = self.role.leading();
        let Some(Learner::Promised(learners_last)) = leading.learners.get(&to).copied() else {
            return;
        };
        // An observer receives only committed transactions, so it waits until the leader is
        // established.
        if !step.config.is_voter(to) && !self.is_established() {
            return;
        }

        // First find the point up to which both histories agree: the end of a snapshot (SNAP), the
        // last common transaction (TRUNC), or the follower's end. A snapshot is needed if the
        // leader has compacted away transactions that the follower lacks.
        if learners_last < self.history.base() {
            let head = self.snapshot.head;
            return self.begin_transfer(to, Cursor::Snapshot { head, offset: 0 }, step);
        }
        // `end_for` is the last transaction that this learner may have: an observer gets only
        // committed ones. Anything later must be truncated too.
        let shared = self
            .history
            .floor(learners_last.min(self.end_for(to, step.config)));
        if shared < learners_last {
            let trunc = Message::Trunc { to: shared };
            // The gate makes the message wait for the leader's disk, unless the leader is
            // established.
            step.outputs.send_gated(to, trunc, self.history_gate());
        }
        self.begin_transfer(to, Cursor::After(shared), step);
    }

    /// Buffers a part of the leader's history until NEWLEADER. The buffer is dropped if the
    /// connection breaks before that.
    pub(super) fn buffer_sync(&mut self, part: Message) {
        if let Role::Following(following) = &mut self.role
            && let FollowerPhase::Synchronization(incoming) = &mut following.phase
        {
            let IncomingSync { arriving, taken } = incoming;
            match part {
                Message::Trunc { to } => taken.keep = Some(to),
                Message::Snap(chunk) => {
                    // A snapshot replaces the parts so far: the leader may have compacted its
                    // history since it sent them.
                    *taken = Synchronized::default();
                    // `gather` returns the snapshot once its last chunk has arrived. Only a seeded
                    // bug of another protocol joins the chunks of different snapshots.
                    let mixes_snapshots = false;
                    taken.snapshot = snapshot::Arriving::gather(arriving, chunk, mixes_snapshots);
                }
                Message::Diff(txns) => taken.txns.extend(txns),
                _ => {}
            }
        }
    }

    /// Handles NEWLEADER at a learner: adopts the buffered history, and acknowledges it.
    pub(super) fn on_new_leader(&mut self, from: NodeId, epoch: Epoch, step: &mut Step<'_>) {
        let following = self.role.following_mut();
        let FollowerPhase::Synchronization(incoming) = &mut following.phase else {
            return;
        };
        if epoch != self.accepted.epoch {
            return;
        }

        let mut taken = std::mem::take(&mut incoming.taken);
        taken.epoch = epoch;
        following.phase = FollowerPhase::Synchronized;
        self.take_over(taken, step);

        // The gate holds the message back until the persist is durable, because the leader relies
        // on the durable history.
        let gate = Gate::durable_unless(step.config.breaks(Wrong::AckNewleaderBeforeSync));
        step.outputs
            .send_gated(from, Message::AckNewLeader { epoch }, gate);
    }

    /// Takes over the leader's history and epoch in one atomic write (DSN §IV, phase 2). Elections
    /// prefer the later epoch. So if a crash left the new epoch with the old history, this node
    /// could win against one that has committed transactions which it lacks.
    fn take_over(&mut self, mut taken: Synchronized, step: &mut Step<'_>) {
        if step.config.breaks(Wrong::EpochBeforeHistory) {
            step.persist_epoch(epoch_only(taken.epoch));
            // Seeded bug: the history goes into a second persist, so a crash can fall between the
            // two.
            step.split_persist();
        }

        if step.config.breaks(Wrong::TruncIgnored) {
            // Seeded bug: keep the uncommitted transactions that the leader does not have.
            taken.keep = None;
        }

        self.current = taken.epoch;
        // The history after this zxid is not durable until this step's persist is. A snapshot
        // replaces all of it.
        let last_unchanged = match &taken.snapshot {
            Some(_) => Zxid::default(),
            None => taken.keep.unwrap_or(self.history.last()),
        };
        taken.apply(&mut self.history);
        if let Some(snapshot) = &taken.snapshot {
            self.compactor.cancel();
            self.committed = snapshot.head;
            self.store = snapshot::restore_store(step.config, snapshot);
            self.snapshot = snapshot.clone().into();
        }

        // The record also changes the epoch, which is not durable until this persist completes.
        step.outstanding.epoch = true;
        step.persist_history(last_unchanged, Record::Synchronized(taken));
    }

    /// Handles ACK-NEWLEADER at the leader: the learner becomes active.
    pub(super) fn on_ack_new_leader(&mut self, from: NodeId, epoch: Epoch, step: &mut Step<'_>) {
        let leading = self.role.leading_mut();
        let Some(Learner::Synchronizing(last)) = leading.learners.get(&from).copied() else {
            return;
        };
        if epoch != self.current {
            return;
        }

        leading.learners.insert(from, Learner::Active(last));
        // A follower that joins an established leader learns of the commits at once. Its history
        // may also complete the quorum for an open proposal.
        if leading.stage == LeaderPhase::Broadcast {
            self.send_up_to_date(from, last, step);
            return self.advance_commit(step);
        }
        self.establish_if_acknowledged(step);
    }

    /// Establishes the leader once a quorum has taken over its history, which commits all of that
    /// history (DSN §IV, phase 2). The leader's own copy must be durable.
    pub(super) fn establish_if_acknowledged(&mut self, step: &mut Step<'_>) {
        let last = self.history.last();
        let is_durable = self.last_durable(step) >= last && self.is_epoch_durable(step);
        if !is_durable && !step.config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            return;
        }

        let leading = self.role.leading_mut();
        let is_active = |(_, learner): &(&NodeId, &Learner)| matches!(learner, Learner::Active(_));
        let active = leading.learners.iter().filter(is_active).map(|(id, _)| id);
        if !step.config.is_quorum_with(active) {
            return;
        }

        leading.stage = LeaderPhase::Broadcast;
        if !step.config.check_quorum {
            step.outputs.cancel_timer(Timer::Quorum);
        }
        let learners: Vec<_> = leading.learners.iter().map(|(n, l)| (*n, *l)).collect();
        self.commit_up_to(last, step);

        // Followers learn of the commit. Observers have waited for it to receive the history.
        for (node, learner) in learners {
            match learner {
                Learner::Active(acknowledged) => self.send_up_to_date(node, acknowledged, step),
                Learner::Promised(_) => self.send_history(node, step),
                Learner::Informed(_) | Learner::Receiving(_) | Learner::Synchronizing(_) => {}
            }
        }
    }

    /// Sends UPTODATE, which also covers the transactions that were committed during the
    /// synchronization.
    fn send_up_to_date(&self, to: NodeId, acknowledged: Zxid, step: &mut Step<'_>) {
        let mut committed = self.committed;
        if step.config.breaks(Wrong::CommitLdCarriesAckedZxid) {
            committed = acknowledged;
        }

        // Committed transactions are durable on a quorum, and need not wait for this node's disk.
        step.outputs
            .send_gated(to, Message::UpToDate { committed }, Gate::Now);
    }

    /// Handles UPTODATE at a learner, which ends its synchronization.
    pub(super) fn on_up_to_date(&mut self, committed: Zxid, step: &mut Step<'_>) {
        let following = self.role.following_mut();
        if following.phase != FollowerPhase::Synchronized {
            return;
        }

        following.phase = FollowerPhase::Broadcast;
        self.commit_up_to(committed, step);

        if step.config.breaks(Wrong::HoleInCommittedLog) {
            // Seeded bug: drop the committed transactions, although no snapshot has replaced them.
            // This affects only the history in memory, which is sent to other nodes.
            self.history.begin_behind(self.committed);
        }
    }
}
