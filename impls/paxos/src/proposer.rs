//! The proposer: phase 1 once for all slots, then phase 2 slot by slot. See Lamport, "Paxos Made
//! Simple" (PMS), §2.2 and §3, and van Renesse & Altınbüken, "Paxos Made Moderately Complex", §2.2.
//!
//! Invariant: a value is proposed in a slot only if no lower ballot can decide another one there.
//! So a new leader proposes the value with the highest ballot that a quorum of phase 1 reports.
//! Slots without a value that are followed by one with a value get a no-op (PMS §3).
//!
//! Many slots can be open at once, but at most [`Config::window`](super::Config::window) after the
//! last decision, so that a new leader has few to fill. Slots are decided in any order, and applied
//! in the order of their numbers.
//!
//! The file follows the life of a leader:
//!
//! 1. `on_election_timeout` calls `prepare`. `on_promise` collects the promises, and
//!    `lead_if_promised` counts them.
//! 2. `become_leader` puts the reported values into a *backlog*, which is proposed first.
//! 3. `enqueue` takes the commands of clients, and `fill_window` proposes them. `on_accepted`
//!    collects the acknowledgements, and `apply_chosen` answers the clients.
//! 4. `on_heartbeat_timeout` repeats lost proposals, and renews the lease.
//! 5. `on_quorum_timeout` or `on_refused` ends the leadership.
//!
//! Messages are limited in their *weight*, which is about their size in bytes. So a long promise or
//! backlog is sent in several *pages*.
//!
//! The proposer is also an acceptor, and counts towards its own quorums only once its promise or
//! value is on its disk. A `Step` collects the writes of the current input: `step.promises` is true
//! if they include the promise, and `step.slots` has the slots that they cover. The writes then
//! wait in `self.outstanding` until the disk confirms them. A message with `Gate::Durable` leaves
//! only after that, and one with `Gate::Now` at once.
//!
//! With leases, followers promise no other node's ballot for a while. `excludes_rivals` is true
//! while that keeps every other node from leading. A leader that is refused in that time does not
//! step down, but prepares a higher ballot. The new ballot has no lease yet, so the node *carries*
//! the end of the old lease along, for `excludes_rivals`.
//!
//! `config.breaks` and `config.has_bug` are true only if that deliberate bug is turned on.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use super::bugs::FETCHES_BLINDLY;
use super::bugs::RENEWS_LEASE;
use super::flow::{MORE_PAGES, STILL_PREPARING};
use super::{Accepted, Ballot, Command, Lease, Message, Paxos, Role, Slot, Step, Timer, Wrong};
use tribunal_machine::later_bugs::HashedIfSet;
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId, Span};
use tribunal_machine::quorum::Phase;
use tribunal_machine::sorted::Map;
use tribunal_machine::weight::Weigh;

/// The state of a node in phase 1, which collects promises.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PrepareState {
    /// The other nodes whose whole promise has arrived.
    pub(super) promised_by: BTreeSet<NodeId>,
    /// For each slot, the reported value with the highest ballot.
    pub(super) reported: BTreeMap<Slot, Accepted>,
    /// The highest slot up to which any of these nodes, or this one, has replaced its log by a
    /// snapshot, and that node.
    pub(super) compacted: (Slot, NodeId),
}

impl PrepareState {
    /// Adds the values that a promise reports. In each slot, only the value with the highest ballot
    /// can have been decided (PMS §2.2, P2c).
    fn add_reported(&mut self, accepted: BTreeMap<Slot, Accepted>, step: &Step<'_>) {
        for (slot, value) in accepted {
            let known = self.reported.get(&slot);
            let is_higher = known.is_none_or(|known| known.ballot < value.ballot);
            if is_higher || step.config.breaks(Wrong::AdoptAnyReportedValue) {
                self.reported.insert(slot, value);
            }
        }
    }

    /// Restarts the election timers of the acceptors that have sent all their pages, so that they
    /// begin no ballot of their own. A prepare from the slot `STILL_PREPARING` has no other effect.
    fn keep_acceptors_waiting(&self, ballot: Ballot, step: &mut Step<'_>) {
        for node in &self.promised_by {
            let keep_waiting = Message::Prepare {
                ballot,
                from: STILL_PREPARING,
            };
            step.outputs.send(*node, keep_waiting);
        }
    }
}

/// The state that only a leader has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Leadership {
    /// The slot of the next proposal.
    next: Slot,
    /// The last slot that may contain a decision of an earlier leader.
    pub(super) recovered: Slot,
    /// The slots with a proposal that is not applied yet.
    pub(super) open: Map<Slot, OpenSlot>,
    /// The requests that wait for a free slot.
    pub(super) waiting: VecDeque<(Command, RequestId)>,
    /// The values for the slots from `next` to `recovered`, which come before all waiting requests.
    ///
    /// `HashedIfSet` is a plain wrapper, hence `.0`. It leaves a default value out of the node's
    /// hash, so that the hashes that earlier releases have recorded still match.
    backlog: HashedIfSet<VecDeque<Command>>,
    /// For each acceptor, the number of heartbeats at which `propose_again` still skips it. See
    /// `rest_after_repeating`.
    rests: HashedIfSet<BTreeMap<NodeId, u64>>,
    /// The nodes that have replied since the last [`Timer::Quorum`].
    pub(super) heard: BTreeSet<NodeId>,
    /// The end of the lease that each node has granted, by this node's clock.
    pub(super) leases: Map<NodeId, u64>,
    /// True if the last [`Timer::Quorum`] found no quorum, so that only a lease keeps the leader in
    /// office. `extend_lease` then stops renewing that lease.
    pub(super) has_lost_quorum: HashedIfSet<bool>,
}

/// A slot whose proposal is not applied yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OpenSlot {
    /// The other nodes that have accepted the proposal.
    pub(super) accepted_by: BTreeSet<NodeId>,
    /// The request to answer once the slot is applied; `None` for a value from the backlog.
    asked_by: Option<RequestId>,
}

impl Leadership {
    /// Returns the unanswered requests, each with a flag that is true if it has been proposed.
    pub(super) fn open_requests(self) -> impl Iterator<Item = (RequestId, bool)> {
        let open = self.open.into_values().filter_map(|open| open.asked_by);
        let waiting = self.waiting.into_iter().map(|(_, id)| (id, false));
        open.map(|id| (id, true)).chain(waiting)
    }
}

impl Paxos {
    pub(super) fn on_election_timeout(&mut self, step: &mut Step<'_>) {
        if self.leads() {
            return;
        }

        // A node that is still preparing tries again, because messages may be lost (PMS §2.4).
        let is_preparing = matches!(self.role, Role::Preparing(_));
        if step.config.breaks(Wrong::PreparingNodeWaitsForever) && is_preparing {
            return;
        }

        self.leader = None;
        step.outputs.set_timer(Timer::Election, Span::Election);
        // A node that has granted a lease to another node must not promise its own ballot.
        if !self.is_bound_against(step.config.id, step) {
            self.prepare(step);
        }
    }

    /// Starts phase 1a with a new ballot. This node first promises the ballot itself, durably, so
    /// no ballot is used twice.
    fn prepare(&mut self, step: &mut Step<'_>) {
        let config = step.config;
        let highest = self.promised.round.max(self.seen_round);
        let ballot = Ballot {
            round: highest + 1,
            node: config.id,
        };
        // This node promises its own ballot as it would any other, with `follow`. That clears the
        // carried lease, so compute the lease's end first.
        let lease_end = self.lease_to_carry(step);
        self.follow(ballot, step);
        self.carried_lease.0 = lease_end;
        if config.breaks(Wrong::ProposerReusesBallotAfterRestart) {
            // The promise is then not written to disk.
            step.promises = false;
        }

        // One message prepares all undecided slots (PMS §3). This node's own values count like
        // those of any promise.
        let from = self.decided + 1;
        self.role = Role::Preparing(PrepareState {
            promised_by: BTreeSet::new(),
            reported: self.accepted_from(from, usize::MAX),
            compacted: (self.log.base(), config.id),
        });
        // `lead_if_promised` runs after each reply, and once this node's own promise is durable.
        step.send_peers(&Message::Prepare { ballot, from }, Gate::Durable);
    }

    /// Handles a promise (phase 1b), or one page of it. This node asks for each further page with
    /// another prepare, from the slot after the page.
    ///
    /// `base` is the last slot that the sender has compacted. The released messages cannot get new
    /// fields, so the impossible slot `MORE_PAGES` says instead that another page follows.
    pub(super) fn on_promise(
        &mut self,
        sender: NodeId,
        ballot: Ballot,
        base: Slot,
        accepted: BTreeMap<Slot, Accepted>,
        step: &mut Step<'_>,
    ) {
        let Role::Preparing(preparing) = &mut self.role else {
            return;
        };

        // A promise of an earlier ballot does not report the values that were accepted since.
        if ballot != self.promised && !step.config.breaks(Wrong::StalePromiseCounted) {
            return;
        }

        let after_page = accepted.last_key_value().map(|(slot, _)| slot + 1);
        let weight: u64 = accepted.values().map(|it| it.command.weight()).sum();
        preparing.add_reported(accepted, step);

        // The promise counts only with its last page.
        let is_last_page = base != MORE_PAGES;
        if is_last_page {
            preparing.promised_by.insert(sender);
            preparing.compacted = preparing.compacted.max((base, sender));
            return self.lead_if_promised(step);
        }

        if let Some(next) = after_page {
            let prepare = Message::Prepare { ballot, from: next };
            step.outputs.send(sender, prepare);
            step.outputs.set_timer(Timer::Election, Span::Election);
        }
        if step.config.is_slow_page(weight) {
            preparing.keep_acceptors_waiting(ballot, step);
        }
    }

    /// Becomes leader once a quorum has promised, and this node has all slots that other nodes have
    /// only in a snapshot. This node's own promise counts only once it is durable.
    pub(super) fn lead_if_promised(&mut self, step: &mut Step<'_>) {
        let config = step.config;
        let Role::Preparing(preparing) = &mut self.role else {
            return;
        };

        let mut promised_by = preparing.promised_by.clone();
        if !self.outstanding.iter().any(|persist| persist.promise) {
            promised_by.insert(config.id);
        }

        // Only a quorum of phase 1 meets every quorum that can have decided (Flexible Paxos, §3).
        let mut phase = Phase::One;
        if config.breaks(Wrong::PhaseTwoQuorumForPhaseOne) {
            phase = Phase::Two;
        }
        if !config.quorums.is_quorum(phase, &promised_by) {
            return;
        }

        // No promise reports the slots in a snapshot, although they are decided. This node would
        // take them for empty, and fill them with other values. So fetch the snapshot first.
        let (compacted, holder) = preparing.compacted;
        let is_behind = compacted > self.decided;
        if is_behind && !config.breaks(Wrong::CompactedSlotsTakenForEmpty) {
            return self.fetch_from(holder, step);
        }

        let reported = std::mem::take(&mut preparing.reported);
        self.become_leader(&reported, step);
    }

    fn become_leader(&mut self, reported: &BTreeMap<Slot, Accepted>, step: &mut Step<'_>) {
        let first = self.decided + 1;
        let last = reported.last_key_value().map_or(0, |(slot, _)| *slot);
        let recovered = last.max(self.decided);

        self.leader = Some(step.config.id);
        // A leader installs no snapshot, so drop the chunks of any that is still arriving.
        self.arriving = None;
        self.role = Role::Leader(Leadership {
            next: first,
            recovered,
            ..Leadership::default()
        });

        step.outputs.cancel_timer(Timer::Election);
        step.outputs.set_timer(Timer::Heartbeat, Span::Heartbeat);
        if step.config.check_quorum {
            step.outputs.set_timer(Timer::Quorum, Span::Election);
        }

        // Slots are applied in order, so each of these needs a decision before any later one.
        let slots = first..recovered + 1;
        if step.config.breaks(Wrong::GapsLeftOpen) {
            return self.propose_reported_leaving_gaps(slots, reported, step);
        }
        self.propose_reported(slots, reported, step);
    }

    /// Proposes the reported value of each slot again, or a no-op if there is none (PMS §3).
    fn propose_reported(
        &mut self,
        slots: Range<Slot>,
        reported: &BTreeMap<Slot, Accepted>,
        step: &mut Step<'_>,
    ) {
        let proposal = |slot| match reported.get(&slot) {
            Some(value) => value.command.clone(),
            None => Command::Noop,
        };
        self.role.leadership_mut().backlog.0 = slots.map(proposal).collect();
        self.propose_backlog(step);
    }

    /// Proposes the next page of the reported values, once the previous page is decided.
    fn propose_backlog(&mut self, step: &mut Step<'_>) {
        let leadership = self.role.leadership_mut();
        if leadership.backlog.0.is_empty() || !leadership.open.is_empty() {
            return;
        }

        let (backlog, config) = (&mut leadership.backlog.0, step.config);
        let count = if config.breaks(Wrong::GapsLeftOpen) {
            // This bug moves `next` past the gap after the first page, so a second page would get
            // the wrong slots.
            backlog.len()
        } else {
            config.count_fitting(backlog.iter(), config.page_slots_max())
        };
        let page = backlog.drain(..count).map(|value| (value, None)).collect();
        if backlog.is_empty() {
            // The backlog may have been huge after a restart, so free its memory.
            backlog.shrink_to_fit();
        }
        self.propose(page, step);
    }

    /// A seeded bug: stops at the first slot without a value, and gives new commands later slots.
    fn propose_reported_leaving_gaps(
        &mut self,
        slots: Range<Slot>,
        reported: &BTreeMap<Slot, Accepted>,
        step: &mut Step<'_>,
    ) {
        let Some(gap) = slots.clone().find(|slot| !reported.contains_key(slot)) else {
            return self.propose_reported(slots, reported, step);
        };

        self.propose_reported(slots.start..gap, reported, step);
        self.role.leadership_mut().next = slots.end;
    }

    /// Queues a client's command for a slot, or refuses it if the queue is full.
    pub(super) fn enqueue(&mut self, command: Command, id: RequestId, step: &mut Step<'_>) {
        let leadership = self.role.leadership_mut();
        if leadership.waiting.len() >= step.config.limits().count(step.config.waiting_max) {
            let why = "too many requests wait for a slot";
            return step.answer(id, Outcome::Never(why.into()));
        }
        leadership.waiting.push_back((command, id));
        self.fill_window(step);
    }

    /// Proposes as many waiting commands as the window and one message allow.
    fn fill_window(&mut self, step: &mut Step<'_>) {
        let end = self.decided.saturating_add(step.config.window);
        let leadership = self.role.leadership_mut();
        // The values of earlier ballots come before any new command.
        if !leadership.backlog.0.is_empty() {
            return self.propose_backlog(step);
        }

        let free = end.saturating_add(1).saturating_sub(leadership.next);
        let waiting = leadership.waiting.iter().map(|(command, _)| command);
        let count = step.config.count_fitting(waiting, free as usize);
        let taken = leadership.waiting.drain(..count);
        let taken = taken.map(|(command, id)| (command, Some(id))).collect();
        self.propose(taken, step);
    }

    /// Proposes `commands` in the next slots (phase 2a).
    fn propose(&mut self, commands: Vec<(Command, Option<RequestId>)>, step: &mut Step<'_>) {
        let leadership = self.role.leadership_mut();
        if commands.is_empty() {
            return;
        }

        let first = leadership.next;
        let mut values = Vec::new();
        for (command, asked_by) in commands {
            let open = OpenSlot {
                asked_by,
                ..OpenSlot::default()
            };
            leadership.open.insert(leadership.next, open);
            leadership.next += 1;
            values.push(command);
        }

        // Accept the values as an acceptor, which puts them into this node's log.
        self.accept(self.promised, first, &values, step);
        // The ballot is already durable, so a proposal need not wait for this node's disk.
        let accept = self.accept_message(first, values);
        step.send_peers(&accept, Gate::Now);

        // A correct leader can decide nothing yet, because no disk and no acceptor has answered.
        if step.config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            self.apply_chosen(step);
        }
    }

    pub(super) fn accept_message(&self, first: Slot, commands: Vec<Command>) -> Message {
        Message::Accept {
            ballot: self.promised,
            first,
            commands,
            decided: self.decided,
        }
    }

    /// Handles an acceptor's acknowledgement (phase 2b).
    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        slots: Range<Slot>,
        step: &mut Step<'_>,
    ) {
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };

        // In an earlier ballot, the sender may have accepted another value.
        if ballot != self.promised && !step.config.breaks(Wrong::StaleAcceptedCounted) {
            return;
        }

        if step.config.check_quorum {
            leadership.heard.insert(from);
        }
        for (slot, open) in leadership.open.iter_mut() {
            if slots.contains(slot) {
                open.accepted_by.insert(from);
            }
        }

        self.apply_chosen(step);
    }

    /// Applies the chosen slots in order, and answers the clients that wait for them (PMS §3).
    pub(super) fn apply_chosen(&mut self, step: &mut Step<'_>) {
        while self.is_chosen(self.decided + 1, step) {
            let answer = self.apply_next(step.config);
            let leadership = self.role.leadership();
            if let Some(id) = leadership.open[&self.decided].asked_by {
                step.answer(id, Outcome::Ok(answer));
            }
        }
        let open = &mut self.role.leadership_mut().open;
        open.retain(|slot, _| *slot > self.decided);

        self.compact_if_long(step);
        self.fill_window(step);
    }

    /// Returns whether a quorum of phase 2 has accepted this leader's proposal for the slot (PMS
    /// §2.3).
    fn is_chosen(&self, slot: Slot, step: &Step<'_>) -> bool {
        let leadership = self.role.leadership();
        let Some(open) = leadership.open.get(&slot) else {
            return false;
        };
        let config = step.config;

        // The leader is an acceptor like any other: it counts once the value is on its disk.
        let mut accepted_by = open.accepted_by.clone();
        if self.has_durably(slot, step) || config.breaks(Wrong::LeaderCountsItselfBeforeSync) {
            accepted_by.insert(config.id);
        }

        // A value from an earlier ballot needs a whole quorum too.
        let mut is_chosen = config.quorums.is_quorum(Phase::Two, &accepted_by);
        if config.breaks(Wrong::LearnFromOneIsEnough) && slot <= leadership.recovered {
            is_chosen |= !open.accepted_by.is_empty();
        }
        if config.breaks(Wrong::WaitsForAll) {
            is_chosen = accepted_by.len() == config.quorums.members().len();
        }
        is_chosen
    }

    /// Returns whether this node's own value for `slot` is on its disk.
    fn has_durably(&self, slot: Slot, step: &Step<'_>) -> bool {
        // Search from the end: with a slow disk, the list is long, and a slot that other nodes have
        // just accepted is near its end.
        let mut outstanding = self.outstanding.iter().rev().map(|each| &each.slots);
        !step.slots.contains(&slot) && !outstanding.any(|slots| slots.contains(&slot))
    }

    /// Sends a heartbeat, and repeats the proposals that may have been lost.
    pub(super) fn on_heartbeat_timeout(&mut self, step: &mut Step<'_>) {
        if !self.leads() {
            return;
        }

        let heartbeat = Message::Heartbeat {
            ballot: self.promised,
            decided: self.decided,
            lease: self.extend_lease(step),
        };
        step.send_peers(&heartbeat, Gate::Now);

        for peer in step.config.peers() {
            self.propose_again(peer, step);
        }
        step.outputs.set_timer(Timer::Heartbeat, Span::Heartbeat);
    }

    /// Sends an acceptor the open proposals again, from the first that it has not accepted, and as
    /// many as fit into one message.
    fn propose_again(&mut self, to: NodeId, step: &mut Step<'_>) {
        let leadership = self.role.leadership_mut();
        // Skip a resting acceptor, and count its rest down.
        let rests = &mut leadership.rests.0;
        if let Some(rest) = rests.get_mut(&to) {
            *rest -= 1;
            rests.retain(|_, rest| *rest > 0);
            return;
        }

        let is_missing = |(_, open): &(_, &OpenSlot)| !open.accepted_by.contains(&to);
        let missing = leadership.open.iter().find(is_missing);
        if let Some((&first, _)) = missing {
            let last = leadership.next - 1;
            // Read the proposed values from this node's log.
            let commands = self.batch(first, last, step.config);
            self.rest_after_repeating(to, commands.weight(), step);
            let accept = self.accept_message(first, commands);
            step.outputs.send_gated(to, accept, Gate::Now);
        }
    }

    /// Pauses the repetitions to `to` after a large message, because repeating that at each
    /// heartbeat would fill a slow link with copies. The pause has one heartbeat for every
    /// `repeated_bytes` of the message's weight.
    fn rest_after_repeating(&mut self, to: NodeId, weight: u64, step: &Step<'_>) {
        // Earlier releases repeated every long message at each heartbeat, whether a fetch or a
        // proposal. `FETCHES_BLINDLY` restores both, to replay the traces of those releases.
        let allowed = step.config.repeated_bytes();
        if let Role::Leader(leadership) = &mut self.role
            && weight > allowed
            && !step.config.has_bug(FETCHES_BLINDLY)
        {
            leadership.rests.0.insert(to, weight / allowed);
        }
    }

    /// Handles the reply to a heartbeat, and notes the lease that it grants.
    pub(super) fn on_following(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        lease: Option<Lease>,
        step: &mut Step<'_>,
    ) {
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        if ballot != self.promised {
            return;
        }

        if step.config.check_quorum {
            leadership.heard.insert(from);
        }

        // Count the lease from the time at which this node asked for it. The follower began to
        // count later, so it is still bound when the lease ends here.
        if let Some(mut lease) = lease {
            if step.config.breaks(Wrong::LeaseCountedFromAnswer) {
                lease.asked = step.clock.0;
            }
            let known = leadership.leases.get_or_insert_with(from, || 0);
            *known = lease.expiry().max(*known);
        }
    }

    /// Steps down if the leader has not heard from a quorum since the last call, so that its
    /// clients can ask other nodes. The holder of a lease first lets the lease run out.
    pub(super) fn on_quorum_timeout(&mut self, step: &mut Step<'_>) {
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        let mut heard = std::mem::take(&mut leadership.heard);
        heard.insert(step.config.id);
        let has_heard_quorum = step.config.quorums.is_quorum(Phase::Two, &heard);
        // A leader whose messages arrive, but that hears no replies, would otherwise renew its
        // lease forever, and keep the other nodes from electing a leader.
        leadership.has_lost_quorum.0 = !has_heard_quorum && !step.config.has_bug(RENEWS_LEASE);

        if has_heard_quorum || self.excludes_rivals(step.config, step.clock) {
            step.outputs.set_timer(Timer::Quorum, Span::Election);
        } else {
            self.stop_leading(step);
        }
    }

    /// Handles a refusal: another node has promised a higher ballot, so this node's ballot is over.
    /// This node need not promise that ballot, but must exceed it next time. If a lease prevents
    /// other nodes from leading, it prepares a higher ballot at once.
    pub(super) fn on_refused(&mut self, promised: Ballot, step: &mut Step<'_>) {
        if promised <= self.promised {
            return;
        }
        self.seen_round = self.seen_round.max(promised.round);

        if self.excludes_rivals(step.config, step.clock)
            && !step.config.breaks(Wrong::LeaseHolderDeposedByRefusal)
        {
            return self.prepare(step);
        }
        self.stop_leading(step);
    }

    /// Returns whether this leader has applied all decisions that its predecessors may have made.
    pub(super) fn has_recovered(&self) -> bool {
        let Role::Leader(leadership) = &self.role else {
            return false;
        };
        self.decided >= leadership.recovered
    }
}
