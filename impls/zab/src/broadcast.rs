//! Zab's broadcast phase: an established leader proposes transactions, followers acknowledge them,
//! and the leader commits them (DSN §IV, phase 3). DSN is the paper on Zab: Junqueira, Reed &
//! Serafini, DSN 2011. The leader's heartbeats and its check for a quorum are here too.
//!
//! The leader proposes while it writes: its proposals do not wait for its own disk (`Gate::Now`),
//! but it counts itself only for durable transactions. A *persist* is a write to disk. Proposals
//! and commits are sent in zxid order. An acknowledgement or a commit also covers all earlier
//! transactions, because the messages of a connection, a *session*, arrive in order.
//!
//! A `Learner` is the leader's record of a follower or an observer. A node can join at any time,
//! and then passes through these stages:
//!
//! | stage | the node | a follower gets | an observer gets |
//! |---|---|---|---|
//! | `Informed`, `Promised` | is in discovery | nothing | nothing |
//! | `Receiving` | was sent only a part of a long history | the rest of it | the rest of it |
//! | `Synchronizing` | was sent the whole history | PROPOSE | INFORM |
//! | `Active` | has acknowledged the history | PROPOSE, COMMIT | INFORM |
//!
//! The leader answers that acknowledgement with UPTODATE, the paper's COMMIT-LD, which says how
//! much is committed. INFORM carries a transaction that is already committed.
//!
//! `config.breaks(Wrong::…)` is true only if that seeded bug is turned on. To read the correct
//! protocol, take it as false.

use super::{
    Config, FollowerPhase, LeaderPhase, LeaderState, Learner, Message, Record, Role, Step, Timer,
    Txn, Wrong, Zab, Zxid,
};
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId, Span};
use tribunal_machine::object::Call;
use tribunal_machine::quorum::majority_position;

impl Zab {
    /// The zxid of the next transaction; `None` if the epoch has no more.
    fn next_zxid(&self, config: &Config) -> Option<Zxid> {
        // Continue after the whole history, because uncommitted proposals have used their zxids
        // too.
        let mut last = self.history.last();
        if config.breaks(Wrong::ZxidAfterCommitted) {
            last = self.committed;
        }

        // `current` is the leader's epoch, the paper's currentEpoch.
        let epoch = self.current;
        let used = if last.epoch == epoch { last.counter } else { 0 };
        let counter = used.checked_add(1)?;
        (counter <= config.counter_max).then_some(Zxid { epoch, counter })
    }

    /// Appends a transaction to the leader's history, and proposes it (DSN §IV, phase 3).
    pub(super) fn propose(&mut self, call: Call, asked_by: RequestId, step: &mut Step<'_>) {
        let Some(zxid) = self.next_zxid(step.config) else {
            let why = "the epoch is used up and another begins";
            return step.answer(asked_by, Outcome::Never(why.into()));
        };

        let previous_end = self.history.last();
        let txn = Txn { zxid, call };
        self.history.extend(std::slice::from_ref(&txn));
        let leading = self.role.leading_mut();
        leading.pending.insert(zxid, asked_by);

        for (node, learner) in leading.learners.iter() {
            // Sent also to followers that have not acknowledged the history yet, because a later
            // commit covers this transaction as well.
            let mut is_recipient =
                matches!(learner, Learner::Synchronizing(_) | Learner::Active(_));
            if step.config.breaks(Wrong::ProposeOnlyToAckedFollowers) {
                is_recipient = matches!(learner, Learner::Active(_));
            }
            if is_recipient && step.config.is_voter(*node) {
                let propose = Message::Propose(txn.clone());
                step.outputs.send_gated(*node, propose, Gate::Now);
            }
        }
        step.persist_history(previous_end, Record::Append(vec![txn]));

        // This seeded bug counts the leader's own copy at once. A correct leader has nothing new to
        // commit before its disk or a follower has answered.
        if step.config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            self.advance_commit(step);
        }
    }

    /// Logs and acknowledges a proposal at a follower that has taken over the leader's history.
    pub(super) fn on_propose(&mut self, from: NodeId, txn: Txn, step: &mut Step<'_>) {
        let Some(is_up_to_date) = self.has_taken_over() else {
            return;
        };
        let zxid = txn.zxid;
        let previous_end = self.history.last();

        // A known transaction is only acknowledged. A session has no gaps, so a new one fits.
        if zxid > previous_end {
            self.history.extend(std::slice::from_ref(&txn));

            // A correct follower logs a proposal even if it arrives before UPTODATE.
            let skips_log =
                step.config.breaks(Wrong::CommitBeforeNewleaderAckLost) && !is_up_to_date;
            if !skips_log {
                step.persist_history(previous_end, Record::Append(vec![txn]));
            }
        }

        // The acknowledgement waits for the disk, because the leader counts the transaction as
        // durable.
        let gate = Gate::durable_unless(step.config.breaks(Wrong::AckBeforeLogSync));
        step.outputs.send_gated(from, Message::Ack { zxid }, gate);
    }

    /// Returns how far this node has come as a follower or observer:
    ///
    /// - `None`: it follows no leader, or has not taken over the leader's history.
    /// - `Some(false)`: it has taken over the history, and waits for UPTODATE.
    /// - `Some(true)`: it has received UPTODATE too.
    fn has_taken_over(&self) -> Option<bool> {
        match &self.role {
            Role::Following(following) => match following.phase {
                FollowerPhase::Broadcast => Some(true),
                FollowerPhase::Synchronized => Some(false),
                FollowerPhase::Discovery | FollowerPhase::Synchronization(_) => None,
            },
            Role::Looking(_) | Role::Leading(_) => None,
        }
    }

    pub(super) fn on_ack(&mut self, from: NodeId, zxid: Zxid, step: &mut Step<'_>) {
        let leading = self.role.leading_mut();
        if let Some(Learner::Active(acknowledged)) = leading.learners.get_mut(&from) {
            *acknowledged = zxid.max(*acknowledged);
            self.advance_commit(step);
        }
    }

    /// The end of the durable part of this node's history.
    pub(super) fn last_durable(&self, step: &Step<'_>) -> Zxid {
        // The unfinished persists are those of earlier steps, and the one that this step collects.
        let persists = self.outstanding.iter().chain([&step.outstanding]);
        // Each unfinished persist leaves the history unchanged up to its zxid `behind`. Only the
        // part up to the lowest of those is safely on disk.
        let unchanged_up_to = persists.filter_map(|persist| persist.behind);
        unchanged_up_to.fold(self.history.last(), Zxid::min)
    }

    /// Commits the transactions that a quorum has acknowledged (DSN §IV, phase 3).
    pub(super) fn advance_commit(&mut self, step: &mut Step<'_>) {
        let leading = self.role.leading();
        if leading.stage != LeaderPhase::Broadcast {
            return;
        }

        let zxid = self.acknowledged_by_quorum(leading, step);
        if zxid <= self.committed {
            return;
        }

        let new = self.history.between(self.committed, zxid).to_vec();
        self.commit_up_to(zxid, step);
        self.send_commits(zxid, &new, step);

        if self.next_zxid(step.config).is_none() && zxid == self.history.last() {
            // The epoch has no zxids left, and all its transactions are committed. The counter must
            // not restart within an epoch, so elect a leader for a new one.
            self.start_looking(step);
        }
    }

    /// The last transaction that is known to be durable on a majority of the voters.
    fn acknowledged_by_quorum(&self, leading: &LeaderState, step: &Step<'_>) -> Zxid {
        // The leader's own disk may be behind those of its followers.
        let mut own = self.last_durable(step);
        if step.config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            own = self.history.last();
        }

        // The end of each voter's durable history, as a number with the order of zxids.
        let durable_end = |voter: &NodeId| match leading.learners.get(voter) {
            Some(Learner::Active(acknowledged)) => acknowledged.number(),
            None if *voter == step.config.id => own.number(),
            _ => 0,
        };
        let durable_ends = step.config.voters.iter().map(durable_end).collect();
        Zxid::numbered(majority_position(durable_ends))
    }

    /// Announces a commit: voters receive COMMIT, and observers the `new` transactions.
    fn send_commits(&self, zxid: Zxid, new: &[Txn], step: &mut Step<'_>) {
        let leading = self.role.leading();
        for (node, learner) in leading.learners.iter() {
            // The transactions are durable on a quorum, so these messages need not wait for this
            // node's disk.
            match learner {
                Learner::Informed(_) | Learner::Promised(_) | Learner::Receiving(_) => {}
                Learner::Synchronizing(_) | Learner::Active(_) if !step.config.is_voter(*node) => {
                    for txn in new {
                        let inform = Message::Inform(txn.clone());
                        step.outputs.send_gated(*node, inform, Gate::Now);
                    }
                }
                // This follower learns of the commit from UPTODATE.
                Learner::Synchronizing(_) => {}
                Learner::Active(_) => {
                    let commit = Message::Commit { zxid };
                    step.outputs.send_gated(*node, commit, Gate::Now);
                }
            }
        }
    }

    pub(super) fn on_commit(&mut self, zxid: Zxid, step: &mut Step<'_>) {
        if self.has_taken_over().is_some() {
            self.commit_up_to(zxid, step);
        }
    }

    /// Appends and applies a committed transaction at an observer.
    pub(super) fn on_inform(&mut self, txn: Txn, step: &mut Step<'_>) {
        if self.has_taken_over().is_none() {
            return;
        }
        let (zxid, previous_end) = (txn.zxid, self.history.last());
        if zxid > previous_end {
            self.history.extend(std::slice::from_ref(&txn));
            step.persist_history(previous_end, Record::Append(vec![txn]));
        }
        self.commit_up_to(zxid, step);
    }

    /// Applies the transactions up to `zxid` in order, and answers the clients that wait for them.
    pub(super) fn commit_up_to(&mut self, zxid: Zxid, step: &mut Step<'_>) {
        let new = self.history.between(self.committed, zxid).to_vec();
        for txn in new {
            self.committed = txn.zxid;
            let reply = self.execute(txn, step.config);
            if let Role::Leading(leading) = &mut self.role
                && let Some(id) = leading.pending.remove(&reply.zxid)
            {
                step.answer(id, Outcome::Ok(reply));
            }
        }

        self.compact_if_long(step);
    }

    pub(super) fn on_heartbeat_timeout(&mut self, step: &mut Step<'_>) {
        let Role::Leading(leading) = &self.role else {
            return;
        };
        for (node, learner) in leading.learners.iter() {
            // Skip learners that are receiving a long history. The leader sends such a history in
            // batches that end with a PING, and each PONG asks for the next batch. So a heartbeat's
            // PING would put an extra batch in flight.
            if !matches!(learner, Learner::Receiving(_)) {
                step.outputs.send_gated(*node, Message::Ping, Gate::Now);
            }
        }
        step.outputs.set_timer(Timer::Heartbeat, Span::Heartbeat);
    }

    /// Steps down if the leader has not heard from a quorum since the last call. A leader that is
    /// cut off must not keep its clients waiting, and a leader without followers must look for
    /// another leader.
    pub(super) fn on_quorum_timeout(&mut self, step: &mut Step<'_>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        // Take the followers that have sent a message since the last timeout, and clear that
        // record.
        let heard = leading.roll.call();

        // Without the setting `check_quorum`, this timer runs only until the leader is established.
        // `heard` then has only the followers that have asked for more of the history. The leader
        // stays as long as any such transfer advances.
        let can_stay = if step.config.check_quorum {
            step.config.is_quorum_with(&heard)
        } else {
            !heard.is_empty()
        };
        if !can_stay {
            return self.start_looking(step);
        }
        step.outputs.set_timer(Timer::Quorum, Span::Election);
    }

    /// Steps down if too few sessions are left for a quorum, unless the leader is still waiting for
    /// its first followers. This does not depend on the setting `check_quorum`, which is about
    /// followers that are connected but silent.
    pub(super) fn check_quorum(&mut self, step: &mut Step<'_>) {
        let leading = self.role.leading();
        let is_deserted = !step.config.is_quorum_with(leading.learners.keys());
        if is_deserted && leading.stage > LeaderPhase::Gathering {
            self.start_looking(step);
        }
    }
}
