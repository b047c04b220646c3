//! Raft's log replication and commitment. §n cites the Raft paper (Ongaro & Ousterhout 2014), and
//! "diss." Ongaro's dissertation.
//!
//! 1. The leader appends an entry to its log (`propose`), and sends it on (`send_missing`).
//! 2. A follower checks and stores the entries (`on_append`), and replies once they are durable.
//! 3. The leader notes the reply (`on_append_reply`), and commits the entries that a majority has
//!    (`advance_commit`).
//!
//! The leader replicates while it writes: its appends do not wait for its own disk, but it counts
//! itself only for durable entries (diss. §10.2.1). A *persist* is a write to disk. A message with
//! `Gate::Durable` waits for all earlier persists, and one with `Gate::Now` does not.
//!
//! Each follower has at most one append with entries in flight. The next append carries all entries
//! that have arrived since, up to a limit. If an append or its reply is lost, the follower's reply
//! to a later heartbeat shows that, and the leader goes on from there (`flow.rs`).
//!
//! `config.breaks(…)` and `config.has_bug(…)` are true only if that seeded bug is turned on. To
//! read the correct protocol, take them as false.

use super::bugs::{LEARNER_AHEAD, ORDERS_BLINDLY};
use super::flow::End;
use super::{
    AppendResult, Command, Config, Entry, Leadership, Message, PeerProgress, Position, Raft,
    Record, Role, Step, Timer, Wrong,
};
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId, Span};
use tribunal_machine::quorum::majority_position;
use tribunal_machine::weight::Weigh;

impl Raft {
    /// Returns whether the last committed entry is of the current term.
    pub(super) fn has_committed_own_term(&self) -> bool {
        self.log.term_at(self.commit) == Some(self.term)
    }

    /// Appends an entry to the leader's own log, and replicates it (§5.3).
    pub(super) fn propose(
        &mut self,
        command: Command,
        asked_by: Option<RequestId>,
        step: &mut Step<'_>,
    ) {
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };

        let entry = Entry {
            term: self.term,
            command,
        };
        let index = self.log.last_index() + 1;
        leadership.pending.extend(asked_by.map(|id| (index, id)));
        self.log.extend(std::slice::from_ref(&entry));
        self.memberships.record(index, &entry.command);
        // An entry may also hold a new *roster*: the addresses of the nodes that were added.
        self.note_roster(&entry.command);
        if matches!(entry.command, Command::Configure(_)) {
            self.add_followers(step.config);
        }

        // The followers write in parallel with the leader (diss. §10.2.1).
        step.persist_log(index, Record::Append(vec![entry]));
        for peer in self.followers() {
            self.send_missing(peer, step);
        }

        // This seeded bug counts the leader's own copy at once. A correct leader has nothing new to
        // commit before its disk or a follower has answered.
        if step.config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            self.advance_commit(step);
        }
    }

    fn followers(&self) -> Vec<NodeId> {
        match &self.role {
            Role::Leader(leadership) => leadership.followers.keys().copied().collect(),
            _ => Vec::new(),
        }
    }

    /// Sends a follower its missing entries, unless some are in flight. Sends a chunk of a snapshot
    /// instead if the entries are compacted (§7).
    pub(super) fn send_missing(&mut self, to: NodeId, step: &mut Step<'_>) {
        // A learner gets no entries until the leader has committed one of its own term. Otherwise,
        // this could happen:
        //
        // 1. An earlier leader has promoted the learner n4, but only n2 has that entry. So n2
        //    counts n4 as a voter, and may need its vote.
        // 2. This leader sends an entry of its own term only to n4, and stops.
        // 3. n4 refuses to vote for n2, because its own log is newer. But n4 never stands itself,
        //    because its log says that it is a learner. No leader is elected.
        let is_too_early =
            self.membership().learners.contains(&to) && !self.has_committed_own_term();
        if is_too_early && !step.config.has_bug(LEARNER_AHEAD) {
            return;
        }

        // The *base* of a log is the last entry that a compaction has deleted.
        let (base, last_index) = (self.log.base().index, self.log.last_index());
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        let Some(progress) = leadership.followers.get_mut(&to) else {
            return;
        };
        if progress.in_flight || progress.next > last_index {
            return;
        }

        let config = step.config;
        if progress.next > base {
            let entries = config.one_append(self.log.slice(progress.next, config.batch_max));
            let last = progress.next - 1 + entries.len() as u64;
            // Remember where the message ends, and its size in bytes (`weight`).
            progress.note_sent(End::Entry(last), entries.weight(), config);
            return self.send_append(to, config.batch_max, step);
        }

        // The follower needs entries that are compacted.
        let chunk = progress.next_chunk(&self.snapshot, config);
        let end = End::Parts(chunk.offset + chunk.parts.len() as u64);
        progress.note_sent(end, chunk.parts.weight(), config);
        self.send_chunk(to, chunk, step);
    }

    /// Sends an append of at most `count` entries. With a `count` of 0, that is a heartbeat (§5.2).
    ///
    /// The message carries the leader's commit index, even if that lies beyond the entries that the
    /// follower has. That is safe, because a follower commits only as far as the append has
    /// matched.
    pub(super) fn send_append(&self, to: NodeId, count: usize, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &self.role else {
            return;
        };

        // If the append in flight is too large to be repeated at each heartbeat, `long_end` has its
        // last index. The heartbeat then names that entry as `previous`, so that the reply shows
        // whether the append has arrived.
        let progress = &leadership.followers[&to];
        let next = match progress.long_end() {
            Some(End::Entry(last)) if count == 0 => last + 1,
            _ => progress.next,
        };

        // If the follower needs deleted entries, the append begins where the log does.
        let next = next.max(self.log.base().index + 1);
        let previous = self.position_of(next - 1);
        let entries = step.config.one_append(self.log.slice(next, count));
        let append = Message::Append {
            term: self.term,
            previous,
            entries: entries.to_vec(),
            commit: self.commit,
            // Reads wait until a majority has confirmed that this node still leads. A follower
            // confirms that by repeating this number in its reply.
            round: leadership.round,
        };

        // The append does not wait for this node's disk: the term is durable since the election,
        // and committed entries are on a quorum.
        step.outputs.send_gated(to, append, Gate::Now);
    }

    pub(super) fn send_heartbeats(&self, step: &mut Step<'_>) {
        for peer in self.followers() {
            self.send_append(peer, 0, step);
        }
    }

    pub(super) fn on_heartbeat_timeout(&mut self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };

        for progress in leadership.followers.values_mut() {
            progress.on_heartbeat();
            progress.count_silence(step.config);
        }
        // During a leadership transfer, the `TimeoutNow` to the target may have been lost. Allow it
        // to be sent again.
        if let Some(transfer) = &mut leadership.transfer {
            transfer.is_told = false;
        }

        self.send_heartbeats(step);
        // If a large chunk of a snapshot is in flight, ask whether it has arrived.
        self.probe_chunks(step);
        step.outputs.set_timer(Timer::Heartbeat, Span::Heartbeat);
    }

    /// Handles a leader's append (§5.3, Figure 2). `previous` has the paper's `prevLogIndex` and
    /// `prevLogTerm`. Returns the reply, if there is one. A rejection repeats the index of
    /// `previous`, and suggests the index that the leader should try `next`.
    pub(super) fn on_append(
        &mut self,
        from: NodeId,
        term: u64,
        previous: Position,
        entries: &[Entry],
        commit: u64,
        step: &mut Step<'_>,
    ) -> Option<AppendResult> {
        // A deposed leader learns the new term from the rejection (§5.1).
        if term < self.term {
            return Some(AppendResult::Rejected {
                previous: previous.index,
                next: previous.index,
            });
        }
        // Only a seeded bug can produce a second leader in this term.
        if term == self.term && self.leads() {
            return None;
        }

        if entries.is_empty() && step.config.breaks(Wrong::HeartbeatLeavesTimerRunning) {
            // With this seeded bug, a heartbeat does not postpone the next election.
            self.follow(term, step);
        } else {
            self.follow_leader(from, term, step);
        }
        if step.config.breaks(Wrong::VoteClearedBySameTermAppend) {
            // A correct node keeps its vote, which counts for the whole term (§5.2).
            self.forget_vote(step);
        }

        Some(self.append_if_consistent(previous, entries, commit, step))
    }

    /// Follows the sender of an append or a snapshot, and postpones the next election (§5.2).
    pub(super) fn follow_leader(&mut self, leader: NodeId, term: u64, step: &mut Step<'_>) {
        self.follow(term, step);
        self.leader = Some(leader);
        step.outputs.set_timer(Timer::Election, Span::Election);
    }

    /// Appends the entries if they pass the consistency check: this log must have the entry before
    /// the new ones, of the same term. By induction, it then equals the leader's log up to there
    /// (§5.3, Log Matching).
    fn append_if_consistent(
        &mut self,
        previous: Position,
        entries: &[Entry],
        commit: u64,
        step: &mut Step<'_>,
    ) -> AppendResult {
        // These two seeded bugs make exceptions from the check, for an empty log and for index 0.
        // The correct check has none.
        if step.config.breaks(Wrong::EmptyLogAcceptsAnyOffset) {
            self.move_empty_log_without_snapshot(previous, step);
        }
        if step.config.breaks(Wrong::PrevIndexZeroAlwaysMatches) && previous.index == 0 {
            return self.accept_entries(0, entries, commit, step);
        }

        let Some((previous, entries)) = self.skip_compacted(previous, entries) else {
            // The whole append is in this node's snapshot.
            return AppendResult::Matched(previous.index + entries.len() as u64);
        };
        if !self.log.holds(previous) {
            return AppendResult::Rejected {
                previous: previous.index,
                next: self.conflict_hint(previous.index),
            };
        }

        self.accept_entries(previous.index, entries, commit, step)
    }

    /// Returns the part of an append after the base of this log; `None` if the append ends before
    /// the base. Entries up to the base are committed, so they equal the leader's (§7).
    fn skip_compacted<'a>(
        &self,
        previous: Position,
        entries: &'a [Entry],
    ) -> Option<(Position, &'a [Entry])> {
        let base = self.log.base();
        if previous.index >= base.index {
            return Some((previous, entries));
        }

        let compacted = (base.index - previous.index) as usize;
        Some((base, entries.get(compacted..)?))
    }

    /// Stores entries that passed the consistency check, commits, and returns the acknowledgement.
    fn accept_entries(
        &mut self,
        previous_index: u64,
        entries: &[Entry],
        leader_commit: u64,
        step: &mut Step<'_>,
    ) -> AppendResult {
        self.store_entries(previous_index, entries, step);

        // Beyond the entries of this append, the log may still have entries of another leader. So a
        // follower commits and acknowledges only up to here (§5.3, "index of last new entry").
        let last_new = previous_index + entries.len() as u64;

        let mut commit = leader_commit.min(last_new);
        if step.config.breaks(Wrong::CommitPastMatchedPrefix) {
            commit = leader_commit.min(self.log.last_index());
        }
        self.commit_up_to(commit, step);

        let mut matched = last_new;
        if step.config.breaks(Wrong::AppendAckClaimsWholeLog) {
            matched = self.log.last_index();
        }
        AppendResult::Matched(matched)
    }

    /// A seeded bug: moves the base of an empty log. Only a snapshot may move the beginning of a
    /// log, even of an empty one (§7).
    fn move_empty_log_without_snapshot(&mut self, base: Position, step: &mut Step<'_>) {
        if self.log.entries().is_empty() && base.index > self.log.last_index() {
            self.set_snapshot((*self.snapshot).clone(), base, step);
        }
    }

    /// Sends the result of `on_append` to the leader. `round` is the number that the append
    /// carried.
    pub(super) fn answer_append(
        &mut self,
        to: NodeId,
        round: u64,
        result: AppendResult,
        step: &mut Step<'_>,
    ) {
        // The reply waits for the disk, because the leader counts acknowledged entries as durable.
        let mut gate = Gate::Durable;
        if step.config.breaks(Wrong::FollowerAcksBeforeSync) {
            gate = Gate::Now;
        }
        if step.config.breaks(Wrong::AckAboveDurableIndex) && self.was_durable_before(&result) {
            gate = Gate::Now;
        }

        let reply = Message::AppendReply {
            term: self.term,
            round,
            result,
        };
        step.outputs.send_gated(to, reply, gate);
    }

    /// Returns whether the acknowledged index was durable before a truncation. Only the seeded bug
    /// `AckAboveDurableIndex` asks. For example, a follower's log is durable up to 5. A new leader
    /// replaces entry 4, and the follower acknowledges the new entry at once, because 4 is below 5.
    /// `truncate_log_from` remembers that 5 in `stale_durable`, and `extend_log` resets it.
    fn was_durable_before(&self, result: &AppendResult) -> bool {
        match result {
            AppendResult::Matched(index) => (1..=self.stale_durable).contains(index),
            AppendResult::Rejected { .. } => false,
        }
    }

    /// Returns the index that a leader should try next: the first of the conflicting entry's term,
    /// or the one after the end of this log (§5.3).
    fn conflict_hint(&self, index: u64) -> u64 {
        if index > self.log.last_index() {
            self.log.last_index() + 1
        } else {
            // Committed entries always match, so the leader need not go back past them.
            self.log.first_of_term_at(index).max(self.commit + 1)
        }
    }

    /// Adds the entries that this log lacks. Deletes existing entries only from the first conflict
    /// on, because a late append may end before entries that were acknowledged since (§5.3).
    fn store_entries(&mut self, previous_index: u64, entries: &[Entry], step: &mut Step<'_>) {
        if step.config.breaks(Wrong::StaleAppendTruncatesSuffix) {
            self.truncate_log_from(previous_index + 1, step);
        }

        let known = self.count_known(previous_index, entries);
        let new = &entries[known..];
        if new.is_empty() {
            if step.config.breaks(Wrong::TruncateThenRewriteWindow) && !entries.is_empty() {
                self.truncate_and_rewrite_in_two_persists(previous_index + 1, step);
            }
            return;
        }

        let first_new = previous_index + 1 + known as u64;
        self.truncate_log_from(first_new, step);
        self.extend_log(first_new, new, step);
    }

    /// The number of entries at the beginning of an append that this log already has.
    fn count_known(&self, previous_index: u64, entries: &[Entry]) -> usize {
        (previous_index + 1..)
            .zip(entries)
            .take_while(|(index, entry)| self.log.term_at(*index) == Some(entry.term))
            .count()
    }

    /// Deletes the entries from `index` on, if there are any.
    fn truncate_log_from(&mut self, index: u64, step: &mut Step<'_>) {
        if index > self.log.last_index() {
            return;
        }

        if step.config.breaks(Wrong::AckAboveDurableIndex) {
            // The bug goes on treating the log as durable up to its old end.
            self.stale_durable = self.stale_durable.max(self.durable_index());
        }
        self.log.truncate_from(index);
        step.persist_log(index, Record::TruncateFrom(index));

        // A membership is in effect only while its entry is in the log (diss. §4.1).
        if !step.config.breaks(Wrong::MembershipOutlivesTruncation) {
            self.memberships.truncate_from(index);
        }
        self.reread_roster();
    }

    /// Appends entries, the first of which has the index `first`, and persists them.
    fn extend_log(&mut self, first: u64, entries: &[Entry], step: &mut Step<'_>) {
        for (index, entry) in (first..).zip(entries) {
            self.memberships.record(index, &entry.command);
            self.note_roster(&entry.command);
        }
        self.log.extend(entries);
        step.persist_log(first, Record::Append(entries.to_vec()));

        if step.config.breaks(Wrong::AckAboveDurableIndex)
            && self.stale_durable < self.log.last_index()
        {
            // The log has grown past its end before the truncation, so the bug forgets that end.
            self.stale_durable = 0;
        }
    }

    /// A seeded bug: deletes entries and writes them again. A crash between the two persists loses
    /// entries that were acknowledged.
    fn truncate_and_rewrite_in_two_persists(&self, index: u64, step: &mut Step<'_>) {
        let again = self.log.slice(index, usize::MAX).to_vec();
        step.persist_log(index, Record::TruncateFrom(index));
        step.split_persist();
        step.persist_log(index, Record::Append(again));
    }

    /// Handles a follower's reply at the leader: notes its progress, commits, and sends it more.
    pub(super) fn on_append_reply(
        &mut self,
        from: NodeId,
        term: u64,
        round: u64,
        result: AppendResult,
        step: &mut Step<'_>,
    ) {
        let Some(progress) = self.accept_reply(from, term, round, step) else {
            return;
        };

        match result {
            AppendResult::Matched(index) => progress.on_matched(index),
            AppendResult::Rejected { previous, next } => progress.on_rejected(previous, next),
        }

        self.advance_commit(step);
        self.send_missing(from, step);
        self.answer_reads(step);

        // In a leadership transfer, the leader tells the target to start an election once it has
        // caught up. Only a reply of the target itself triggers that, because it shows that the
        // target is up. `ORDERS_BLINDLY` restores the rule of earlier releases, where any reply
        // did.
        if self.is_transferring_to(from) || step.config.has_bug(ORDERS_BLINDLY) {
            self.hand_over_if_caught_up(step);
        }
    }

    /// Notes that a follower has replied. Returns its progress if the reply is for this leader's
    /// term.
    pub(super) fn accept_reply(
        &mut self,
        from: NodeId,
        term: u64,
        round: u64,
        step: &mut Step<'_>,
    ) -> Option<&mut PeerProgress> {
        if term > self.term {
            self.follow(term, step);
        }
        let Role::Leader(leadership) = &mut self.role else {
            return None;
        };
        if term != self.term {
            return None;
        }

        let progress = leadership.followers.get_mut(&from)?;
        progress.round = progress.round.max(round);
        // Reset the count of unanswered heartbeats.
        progress.silence.0 = 0;
        if step.config.check_quorum {
            // Count the follower for the next check that a majority is still reachable.
            leadership.roll.hear(from);
        }
        Some(progress)
    }

    /// The last index of this node's log that no outstanding persist changes.
    fn durable_index(&self) -> u64 {
        let first_changed = self.outstanding.iter().filter_map(|it| it.log_from);
        first_changed
            .min()
            .map_or(self.log.last_index(), |from| from - 1)
    }

    /// Commits the entries that a majority has, if the last one is of the leader's own term (§5.3).
    pub(super) fn advance_commit(&mut self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &self.role else {
            return;
        };

        let stored = self.stored_by_voters(leadership, step.config);
        let index = match step.config.breaks(Wrong::WaitsForAll) {
            false => majority_position(stored),
            true => stored.into_iter().min().unwrap_or(0),
        };

        // Earlier leaders' entries can still be replaced, even if a majority has them (§5.4.2,
        // Figure 8).
        let is_of_own_term = self.log.term_at(index) == Some(self.term);
        if is_of_own_term || step.config.breaks(Wrong::CommitEarlierTermByCounting) {
            self.commit_up_to(index, step);
            self.answer_reads(step);
        }
    }

    /// For each voter, the last index of the leader's log that is known to be durable there.
    fn stored_by_voters(&self, leadership: &Leadership, config: &Config) -> Vec<u64> {
        // The leader's own disk may be behind those of its followers (diss. §10.2.1).
        let mut own = self.durable_index();
        if config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            own = self.log.last_index();
        }

        // The voters are those of the latest membership in the log. A leader that has removed
        // itself is not among them (diss. §4.2.2).
        let voters = &self.in_force(config).voters;
        let stored_by = |voter: &NodeId| match leadership.followers.get(voter) {
            Some(progress) => progress.matched,
            None if *voter == config.id => own,
            None => 0,
        };
        let mut stored: Vec<u64> = voters.iter().map(stored_by).collect();
        if config.breaks(Wrong::RemovedLeaderCountsItself) && !voters.contains(&config.id) {
            // With this bug, the leader takes the place of the slowest voter.
            stored.sort_unstable();
            stored[0] = stored[0].max(own);
        }
        stored
    }

    /// Applies the entries up to `index` in order, and answers the clients that wait for them
    /// (§5.3).
    fn commit_up_to(&mut self, index: u64, step: &mut Step<'_>) {
        let mut is_new_membership = false;
        while self.commit < index {
            let at = self.commit + 1;
            let Some(entry) = self.log.get(at) else {
                return;
            };
            let command = entry.command.clone();

            self.commit = at;
            let answer = self.execute(&command, at, step.config);
            if let Role::Leader(leadership) = &mut self.role
                && let Some(id) = leadership.pending.remove(&at)
            {
                step.answer(id, Outcome::Ok(answer));
            }
            is_new_membership |= matches!(command, Command::Configure(_));
        }

        // Once a new membership is committed, the previous one cannot return, so removed nodes need
        // no more entries (diss. §4.1).
        if is_new_membership {
            self.memberships.forget_below(self.commit);
            // A correct leader has already added the new members in `propose`. This call is for the
            // seeded bug `ConfigEffectiveOnApply`, with which a membership takes effect only here.
            self.add_followers(step.config);
            self.drop_removed(step);
        }

        let commit = self.commit;
        // Drop a partly received snapshot that ends at or before the commit index: it is useless.
        self.arriving
            .take_if(|arriving| arriving.head().last.index <= commit);

        self.resign_if_removed(step);
        self.compact_if_long(step);
    }
}
