//! Raft's leader election. §n cites the Raft paper (Ongaro & Ousterhout 2014), and "diss." Ongaro's
//! dissertation.
//!
//! 1. The election timer of a node expires.
//! 2. With `config.pre_vote`, the node asks the voters whether they would vote for it. That costs a
//!    round trip. Without it, a node that returns from a partition deposes a healthy leader
//!    (diss. §9.6).
//! 3. If a majority would, the node raises its term, and asks for real votes (`campaign`).
//! 4. With the votes of a majority, it becomes leader.
//!
//! Invariant: a term has at most one leader. A node makes its vote durable before it sends it, and
//! a candidate counts its own vote only once it is durable (§5.2). A *persist* is a write to disk,
//! and `step.outputs.send` holds a message back until all earlier persists are durable.
//!
//! The voters are those of the latest membership in the node's log, committed or not, which
//! `in_force` returns.
//!
//! `config.breaks(…)` and `config.has_bug(…)` are true only if that seeded bug is turned on. To
//! read the correct protocol, take them as false.

use std::collections::BTreeSet;

use super::bugs::NEVER_STANDS;
use super::{Command, Config, Leadership, Message, Position, Raft, Role, Step, Timer, Wrong};
use tribunal_machine::machine::{Gate, NodeId, Span};

impl Raft {
    pub(super) fn on_election_timeout(&mut self, step: &mut Step<'_>) {
        if self.leads() {
            return;
        }

        // The leader has been silent for a whole timeout, so this node grants pre-votes again
        // (diss. §4.2.3).
        if !step.config.breaks(Wrong::LeaderNeverForgotten) {
            self.leader = None;
        }

        if !self.may_campaign(step.config) {
            return;
        }
        // A sole voter is a majority by itself, and has no other node to ask for a pre-vote.
        let no_other_nodes = [];
        if !step.config.pre_vote || self.is_majority_with(no_other_nodes, step.config) {
            return self.campaign(step);
        }

        // A correct pre-vote changes neither the term nor the vote (diss. §9.6).
        self.role = Role::PreCandidate(BTreeSet::new());
        if step.config.breaks(Wrong::PrevoteClearsVote) {
            self.vote = None;
        }

        let request = Message::PreVote {
            asked: self.term + 1,
            last: self.log_end(step.config),
        };
        self.ask_voters(&request, step);
    }

    /// Returns whether this node may start an election. Every voter may. So may a node whose
    /// removal is not known to be committed, because it can be needed to commit the removal (diss.
    /// §4.2.2).
    pub(super) fn may_campaign(&self, config: &Config) -> bool {
        // The membership before the latest change. Once that change is known to be committed, this
        // is the latest membership.
        let mut before_change = self.outgoing_membership();
        if config.has_bug(NEVER_STANDS) {
            // The bug takes the membership at the commit index. A restart sets that index back, so
            // this membership can be several changes old.
            before_change = self.committed_membership();
        }
        self.is_voter(config)
            || before_change.voters.contains(&config.id)
            || config.breaks(Wrong::RemovedServerKeepsStanding)
    }

    /// Returns the end of the log, for comparison in votes. If the log is empty after a compaction,
    /// this is the end of the snapshot (§7).
    fn log_end(&self, config: &Config) -> Position {
        let mut last = self.log.last();
        if config.breaks(Wrong::SnapshotForgetsLastTerm) && self.log.entries().is_empty() {
            last.term = 0;
        }
        last
    }

    /// Raises the term, votes for this node, and asks the other voters for their votes (§5.2).
    pub(super) fn campaign(&mut self, step: &mut Step<'_>) {
        self.raise_term(self.term + 1, Some(step.config.id), step);
        self.role = Role::Candidate(BTreeSet::new());

        let request = Message::Vote {
            term: self.term,
            last: self.log_end(step.config),
        };
        // Sent after the persist: a candidate that forgot its vote could vote again in this term.
        self.ask_voters(&request, step);
    }

    /// Sends `request` to the other voters, and restarts the election timer.
    fn ask_voters(&self, request: &Message, step: &mut Step<'_>) {
        let voters = &self.in_force(step.config).voters;
        for peer in voters.iter().filter(|peer| **peer != step.config.id) {
            step.outputs.send(*peer, request.clone());
        }
        step.outputs.set_timer(Timer::Election, Span::Election);
    }

    /// Answers whether this node would vote for the sender in the term `asked`. The sender's log
    /// ends at `last`. Changes nothing (diss. §9.6).
    pub(super) fn on_pre_vote(
        &mut self,
        from: NodeId,
        asked: u64,
        last: Position,
        step: &mut Step<'_>,
    ) {
        // A node that hears from a leader refuses, because the leader is healthy.
        let granted =
            asked > self.term && self.leader.is_none() && last >= self.log_end(step.config);

        // Send a refusal only if the sender's term is behind, so that it learns the current term.
        if granted || asked <= self.term {
            let reply = Message::PreVoteReply {
                term: self.term,
                asked,
                granted,
            };
            step.outputs.send(from, reply);
        }
    }

    /// Handles the reply to a pre-vote for the term `asked`. `term` is the sender's own term.
    pub(super) fn on_pre_vote_reply(
        &mut self,
        from: NodeId,
        term: u64,
        asked: u64,
        granted: bool,
        step: &mut Step<'_>,
    ) {
        // Adopt a later term. Otherwise, this node would ask for the same term forever.
        if term > self.term && !step.config.breaks(Wrong::PrevoteRefusalNotHeeded) {
            return self.follow(term, step);
        }

        // This seeded bug counts a late reply as a real vote. That is wrong, because the reply to a
        // pre-vote promises nothing (diss. §9.6).
        if step.config.breaks(Wrong::PrevoteReplyCountedAsVote) && granted && asked == self.term {
            return self.count_vote(from, step);
        }

        let Role::PreCandidate(grants) = &mut self.role else {
            return;
        };
        // Ignore refusals, and replies to a pre-vote for another term.
        if !granted || asked != self.term + 1 {
            return;
        }

        grants.insert(from);
        let grants = grants.clone();
        if self.is_majority_with(grants, step.config) {
            self.campaign(step);
        }
    }

    /// Handles a candidate's request for this node's vote (§5.2, §5.4.1).
    pub(super) fn on_vote(&mut self, from: NodeId, term: u64, last: Position, step: &mut Step<'_>) {
        if term > self.term {
            self.follow(term, step);
        }

        // A node has one vote in each term, and may repeat it (§5.2).
        let may_vote = self.vote.is_none() || self.vote == Some(from);
        let granted = term == self.term && may_vote && self.is_up_to_date(last, step.config);
        // A repeated vote needs no new persist, and does not restart the timer.
        if granted && self.vote.is_none() {
            self.vote = Some(from);
            // This makes the step persist the term and the vote.
            step.vote_changed = true;
            step.outputs.set_timer(Timer::Election, Span::Election);
        }

        // A refusal in the same term would change nothing at the candidate.
        if granted || term < self.term {
            // The reply waits until the vote is durable. Otherwise, the node could forget its vote
            // in a crash, and vote twice.
            let gate = Gate::durable_unless(step.config.breaks(Wrong::VoteReplyBeforePersist));
            let reply = Message::VoteReply {
                term: self.term,
                granted,
            };
            step.outputs.send_gated(from, reply, gate);
        }
    }

    /// Checks the election restriction: a candidate's log must end in a later term than this
    /// node's, or in the same term and no earlier. So the winner has every committed entry
    /// (§5.4.1).
    fn is_up_to_date(&self, candidate: Position, config: &Config) -> bool {
        let own = self.log_end(config);
        let mut is_up_to_date = candidate >= own;
        if config.breaks(Wrong::VoteComparesIndexOnly) {
            is_up_to_date = candidate.index >= own.index;
        }
        is_up_to_date
    }

    pub(super) fn on_vote_reply(
        &mut self,
        from: NodeId,
        term: u64,
        granted: bool,
        step: &mut Step<'_>,
    ) {
        if term > self.term {
            return self.follow(term, step);
        }

        // Only a vote of this term counts. A node that voted for this one in an earlier term may
        // have voted for another node since (§5.2).
        let counts = term == self.term || step.config.breaks(Wrong::StaleVoteReplyCounted);
        if granted && counts {
            self.count_vote(from, step);
        }
    }

    fn count_vote(&mut self, from: NodeId, step: &mut Step<'_>) {
        if let Role::Candidate(grants) = &mut self.role {
            grants.insert(from);
            self.lead_if_elected(step);
        }
    }

    /// Becomes leader once a majority has voted for this node. Its own vote counts only once it is
    /// durable (§5.2).
    pub(super) fn lead_if_elected(&mut self, step: &mut Step<'_>) {
        let Role::Candidate(grants) = &self.role else {
            return;
        };

        // `outstanding` has the persists that are not durable yet.
        let is_own_vote_durable = !self.outstanding.iter().any(|persist| persist.vote);
        let own_vote = is_own_vote_durable.then_some(step.config.id);
        let votes = grants.iter().copied().chain(own_vote);
        if self.in_force(step.config).is_majority(votes) {
            self.become_leader(step);
        }
    }

    fn become_leader(&mut self, step: &mut Step<'_>) {
        self.leader = Some(step.config.id);
        // A leader installs no snapshot, so drop any that is partly received.
        self.arriving = None;
        self.role = Role::Leader(Leadership::default());
        self.add_followers(step.config);

        step.outputs.cancel_timer(Timer::Election);
        step.outputs.set_timer(Timer::Heartbeat, Span::Heartbeat);
        if step.config.check_quorum {
            step.outputs.set_timer(Timer::Quorum, Span::Election);
        }

        // An entry of its own term lets the leader commit the entries of earlier leaders (§5.4.2,
        // §8).
        self.propose(Command::Noop, None, step);
    }

    /// Steps down if no majority was heard since the last call (diss. §6.2): a leader that is cut
    /// off must not keep its clients waiting.
    pub(super) fn on_quorum_timeout(&mut self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        // Take the followers that have replied since the last timeout, and clear that record.
        let heard = leadership.roll.call();
        if !self.is_majority_with(heard, step.config) {
            return self.follow(self.term, step);
        }
        step.outputs.set_timer(Timer::Quorum, Span::Election);
    }
}
