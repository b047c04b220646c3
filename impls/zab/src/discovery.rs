//! Discovery: after an election, the new leader chooses its epoch, and a quorum promises to follow
//! no earlier one. This is phase 1 in §IV of the Zab paper (Junqueira, Reed & Serafini, DSN 2011),
//! cited as DSN.
//!
//! ```text
//!   follower                          leader
//!      | -- FOLLOWERINFO(accepted) -->  |  a quorum: an epoch above all of those
//!      | <-------- NEWEPOCH(e) -------- |
//!      | -- ACKEPOCH(current, last) --> |  a quorum: on to synchronization
//! ```
//!
//! `accepted` is the latest epoch that the follower has promised (acceptedEpoch). `current` is the
//! epoch of the last history that it took over (currentEpoch), and `last` is the last zxid in its
//! own history. The leader is in the stage `Gathering` until it has chosen its epoch, and then in
//! `Discovery` until a quorum has promised. It tracks each follower or observer as a `Learner`.
//!
//! A follower may give up and try the same leader again, over the same connection. So it numbers
//! its *attempts*, and NEWEPOCH repeats the number of the FOLLOWERINFO that it answers.
//!
//! The caller passes each message to its `on_…` handler only in the right role: to a leader, or to
//! a follower of the sender.
//!
//! Invariant: at most one leader per epoch gets past this phase, because a voter promises an epoch
//! to only one node, and makes the promise durable before it sends it. Observers also make
//! promises, but do not count.
//!
//! In the paper, the leader fetches the longest history of its quorum. Here, as in ZooKeeper, the
//! election has already found the node with this history. A leader that learns of a longer one
//! gives up.

use super::{
    Config, Epoch, FollowerInfo, FollowerPhase, FollowerState, LeaderPhase, LeaderState, Learner,
    Message, Promise, Record, Role, Step, Timer, Wrong, Zab, Zxid,
};
use tribunal_machine::machine::{NodeId, Span};
use tribunal_machine::quorum::majority;

impl Zab {
    /// Becomes a prospective leader, after winning the election.
    pub(super) fn lead(&mut self, step: &mut Step<'_>) {
        let mut leading = LeaderState::default();
        // Keep the followers that learned the election's result before this node did.
        if let Role::Looking(followers) = &self.role {
            for (node, info) in followers.iter() {
                leading.learners.insert(*node, Learner::Informed(*info));
            }
        }
        self.role = Role::Leading(leading);

        step.outputs.cancel_timer(Timer::Election);
        step.outputs.set_timer(Timer::Heartbeat, Span::Heartbeat);

        // A leader that gets no quorum in time must look for another leader (initLimit in
        // ZooKeeper).
        if !step.config.breaks(Wrong::LeaderNeverGivesUp) {
            step.outputs.set_timer(Timer::Quorum, Span::Election);
        }

        self.choose_epoch_if_informed(step);
    }

    /// Becomes a follower of the node that has won the election.
    pub(super) fn follow(&mut self, leader: NodeId, step: &mut Step<'_>) {
        let phase = FollowerPhase::Discovery;
        let following = Role::Following(FollowerState { leader, phase });
        // Nodes that wanted to follow this one must learn which node to follow instead.
        if let Role::Looking(followers) = std::mem::replace(&mut self.role, following) {
            for follower in followers.keys().copied() {
                // Send this node's state in the election, with its vote.
                self.send_standing(follower, step);
            }
        }
        step.outputs.set_timer(Timer::Election, Span::Election);
        self.inform_leader(leader, step);
    }

    /// Tells the leader that this node follows it, once the leader can be reached. `links` has an
    /// entry for each reachable peer, which counts the attempts to follow that peer in the current
    /// session.
    pub(super) fn inform_leader(&mut self, leader: NodeId, step: &mut Step<'_>) {
        if let Role::Following(following) = &self.role
            && following.leader == leader
            && following.phase == FollowerPhase::Discovery
            && let Some(attempts) = self.links.get_mut(&leader)
        {
            *attempts += 1;
            let informs = Message::FollowerInfo {
                accepted: self.accepted.epoch,
                attempt: *attempts,
            };
            step.outputs.send(leader, informs);
        }
    }

    /// Registers a node that wants to follow this leader, and tells it the epoch once that is
    /// chosen.
    pub(super) fn on_follower_info(
        &mut self,
        from: NodeId,
        info: FollowerInfo,
        step: &mut Step<'_>,
    ) {
        let epoch = self.accepted.epoch;
        let leading = self.role.leading_mut();

        leading.learners.insert(from, Learner::Informed(info));
        if leading.stage == LeaderPhase::Gathering {
            return self.choose_epoch_if_informed(step);
        }

        // A node that has promised a later epoch to another leader can never follow in this one. A
        // new epoch must begin, or this node would be excluded forever.
        if info.accepted > epoch {
            return self.start_looking(step);
        }

        // The epoch is already chosen, so a late follower receives it at once.
        let attempt = info.attempt;
        step.outputs
            .send(from, Message::NewEpoch { epoch, attempt });
    }

    /// Chooses an epoch after all those that a quorum of voters has promised.
    fn choose_epoch_if_informed(&mut self, step: &mut Step<'_>) {
        let leading = self.role.leading_mut();
        if !is_quorum_for_epoch(leading.learners.keys(), step.config) {
            return;
        }

        let informed = leading
            .learners
            .iter()
            .filter_map(|(node, learner)| match learner {
                Learner::Informed(info) => Some((*node, *info)),
                _ => None,
            });
        let informed: Vec<(NodeId, FollowerInfo)> = informed.collect();
        let accepted = informed.iter().map(|(_, info)| info.accepted);
        let highest = accepted.max().unwrap_or(0).max(self.accepted.epoch);
        let epoch = highest + 1;

        leading.stage = LeaderPhase::Discovery;
        self.accepted = Promise {
            epoch,
            to: step.config.id,
        };
        step.persist_epoch(Record::Promise(self.accepted));

        // Sent after the persist, because the leader also makes a promise.
        for (node, FollowerInfo { attempt, .. }) in informed {
            step.outputs
                .send(node, Message::NewEpoch { epoch, attempt });
        }
    }

    /// Promises the leader's epoch, unless this node has promised a later one (DSN §IV, phase 1).
    pub(super) fn on_new_epoch(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        attempt: u32,
        step: &mut Step<'_>,
    ) {
        let following = self.role.following_mut();
        if following.phase != FollowerPhase::Discovery {
            return;
        }
        // Ignore the reply to an earlier attempt. This node has dropped the leader's proposals
        // while it was not following, so the history of that attempt may lack them.
        if self.links.get(&from) != Some(&attempt) {
            return;
        }
        if epoch < self.accepted.epoch {
            return self.start_looking(step);
        }

        following.phase = FollowerPhase::Synchronization(Default::default());
        if epoch > self.accepted.epoch {
            self.accepted = Promise { epoch, to: from };
            step.persist_epoch(Record::Promise(self.accepted));
        }

        // A node may repeat its promise, but it counts only for the leader that received it first.
        let counts = self.accepted.to == from || step.config.breaks(Wrong::EpochPromisedTwice);
        // Sent after the persist: a node that forgot its promise could follow another leader.
        let promise = Message::AckEpoch {
            current: self.current,
            // The end of this node's history. Only a seeded bug claims less.
            last: self.claimed_last(step.config),
            counts,
        };
        step.outputs.send(from, promise);
    }

    /// Counts a follower's promise, or sends the history to one that joins late (DSN §IV, phase 1).
    /// `counts` is false if the follower promised this epoch to another node first.
    pub(super) fn on_ack_epoch(
        &mut self,
        from: NodeId,
        (current, last): (Epoch, Zxid),
        counts: bool,
        step: &mut Step<'_>,
    ) {
        let own = (self.current, self.claimed_last(step.config));
        let leading = self.role.leading_mut();
        // Accept only the promise of a node that has sent FOLLOWERINFO and has not promised since.
        let Some(learner @ Learner::Informed(_)) = leading.learners.get_mut(&from) else {
            return;
        };
        // No epoch is chosen yet, so this promise answers an earlier NEWEPOCH.
        if leading.stage == LeaderPhase::Gathering {
            return;
        }

        *learner = Learner::Promised(last);
        if leading.stage > LeaderPhase::Discovery {
            return self.send_history(from, step);
        }

        // An observer's promise does not count.
        let is_counted =
            step.config.is_voter(from) || step.config.breaks(Wrong::ObserversInEpochQuorum);
        if !is_counted {
            return;
        }

        // Give up if the follower has a longer history. Also give up if it promised this epoch to
        // another node, which may have a quorum of promises.
        if (current, last) > own || !counts {
            return self.start_looking(step);
        }

        leading.promised.insert(from);
        self.synchronize_if_promised(step);
    }

    /// Ends discovery once a quorum has promised the epoch. The leader is part of that quorum, so
    /// its own promise must be durable too.
    pub(super) fn synchronize_if_promised(&mut self, step: &mut Step<'_>) {
        if let Role::Leading(leading) = &self.role
            && self.is_epoch_durable(step)
            && is_quorum_for_epoch(leading.promised.iter(), step.config)
        {
            self.begin_synchronization(step);
        }
    }
}

/// Returns whether these nodes and the leader are a majority of the voters. Observers do not count.
fn is_quorum_for_epoch<'a>(others: impl Iterator<Item = &'a NodeId>, config: &Config) -> bool {
    if config.breaks(Wrong::ObserversInEpochQuorum) {
        return is_quorum_counting_observers(others.count(), config);
    }
    config.is_quorum_with(others)
}

/// A seeded bug: counts observers too, but needs no more nodes than a majority of the voters. Two
/// such quorums need not have a node in common. The 1 is the leader.
fn is_quorum_counting_observers(others: usize, config: &Config) -> bool {
    others + 1 >= majority(config.voters.len())
}
