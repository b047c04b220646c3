//! The *ghost*: the history of a Paxos cluster that its current state does not show. It has the
//! proposals, votes, decisions, and responses to clients. The model updates it after each event of
//! a node, and the properties read it.
//!
//! The terms are Lamport's. An acceptor that accepts a value *votes* for it. The value is *chosen*
//! once a quorum has voted for it in one ballot, and *learned* once a node knows that. A slot is
//! *decided* if it has a chosen or a learned value.
//!
//! `Ledger`, which all systems based on Paxos share, records these facts and checks their
//! invariants. This file translates the nodes' events for it, and itself checks leases and
//! snapshots.

use crate::{Ballot, Command, Durable, Message, Paxos, Role, Slot, Snapshot};
use tribunal_machine::machine::{Clock, NodeId, Outcome};
use tribunal_machine::object::Answer;
use tribunal_machine::sorted::Map;

use super::PaxosSystem;
use tribunal_search::system::{Draft, NodeEvent, Violation};
use tribunal_search::votes::{Ledger, Votes, Voting};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// The proposals, votes and decisions.
    pub votes: Votes<Ballot, Command>,
    /// The last slot up to which all slots were decided when a client last received a result. The
    /// property Durability of Acknowledged Writes covers the slots up to here.
    pub acknowledged: Slot,
    /// The end of the last lease that each node has held, by its own clock. The entry is removed
    /// when the node becomes a follower.
    lease_ends: Map<NodeId, u64>,
}

impl Voting for Ghost {
    type Ballot = Ballot;
    type Value = Command;

    fn votes(&self) -> &Votes<Ballot, Command> {
        &self.votes
    }

    fn votes_mut(&mut self) -> &mut Votes<Ballot, Command> {
        &mut self.votes
    }
}

/// Updates the ghost with one event of a node, and adds any violations to `broken`. A `Draft`
/// copies the ghost when it is first written.
pub(super) fn observe(
    system: &PaxosSystem,
    ghost: &mut Draft<'_, Ghost>,
    event: NodeEvent<'_, Paxos>,
    broken: &mut Vec<Violation>,
) {
    if event.shows_nothing_new() {
        return;
    }

    let ledger = Ledger {
        ghost,
        quorums: &system.quorums,
        broken,
    };
    let mut recorder = PaxosRecorder { system, ledger };
    match event {
        NodeEvent::Persisted { node, durable } => recorder.on_persisted(node, durable),
        // The node has taken a step, and all its outputs have left, so its new state counts.
        NodeEvent::Shown {
            node,
            before,
            after,
            clock,
        } => {
            recorder.check_lease(node, after, clock);
            recorder.record_decisions(node, before, after);
            if before.is_none_or(|before| before.snapshot() != after.snapshot()) {
                recorder.check_snapshot(node, after);
            }
        }
        NodeEvent::Sent { from, message, .. } => recorder.on_sent(from, message),
        NodeEvent::Answered { outcome, .. } => recorder.on_answered(outcome),
        NodeEvent::Crashed { node, .. } => recorder.forget_lease(node),
    }
}

/// Records the events of Paxos nodes in the ghost, and checks them.
struct PaxosRecorder<'a, 'g> {
    system: &'a PaxosSystem,
    ledger: Ledger<'a, 'g, Ghost>,
}

impl PaxosRecorder<'_, '_> {
    fn report(&mut self, property: &'static str, why: String) {
        self.ledger.broken.push(Violation::new(property, why));
    }

    /// Records the promises, proposals and votes that a message implies. A proposer is an acceptor
    /// too, so each of these messages shows that its sender accepts no lower ballot.
    fn on_sent(&mut self, from: NodeId, message: &Message) {
        match message {
            Message::Prepare { ballot, .. } | Message::Promise { ballot, .. } => {
                self.ledger.promise(from, *ballot);
            }
            Message::Accept {
                ballot,
                first,
                commands,
                ..
            } => {
                self.ledger.promise(from, *ballot);
                for (slot, command) in (*first..).zip(commands) {
                    self.record_proposal(slot, *ballot, command);
                }
            }
            Message::Accepted {
                ballot,
                first,
                count,
            } => {
                self.ledger.promise(from, *ballot);
                for slot in *first..first + count {
                    self.ledger.vote(slot, *ballot, from);
                }
            }
            _ => {}
        }
    }

    /// Records a proposal. A no-op is always valid, although no client requests one.
    fn record_proposal(&mut self, slot: Slot, ballot: Ballot, command: &Command) {
        let is_valid = *command == Command::Noop || self.system.is_requested(command);
        self.ledger.proposal(slot, ballot, command, is_valid);
    }

    /// Records the durable values of a node as its votes, because a leader sends itself no message.
    fn on_persisted(&mut self, node: NodeId, durable: &Durable) {
        for (slot, accepted) in durable.log.from(0) {
            let (ballot, command) = (accepted.ballot, &accepted.command);
            let votes = &self.ledger.ghost.votes;
            if !votes.has_voted_for(slot, ballot, command, node) {
                self.record_proposal(slot, ballot, command);
                self.ledger.vote(slot, ballot, node);
            }
        }
    }

    /// Checks A Lease Is Kept: the holder of a lease does not become a follower before the lease
    /// ends. The node itself knows only the lease of its current ballot, so the ghost keeps the
    /// latest end of all its leases.
    fn check_lease(&mut self, node: NodeId, after: &Paxos, clock: Clock) {
        let recorded_end = self.ledger.ghost.lease_ends.get(&node).copied();
        if let Some(end) = after.lease_end(self.system.config_of(node))
            && recorded_end < Some(end)
        {
            self.ledger.ghost.lease_ends.insert(node, end);
        }

        if let (Some(end), Role::Follower) = (recorded_end, &after.role) {
            self.forget_lease(node);
            if clock.0 < end {
                let why = format!("{node} holds a lease, but gave up its role");
                self.report("A Lease Is Kept", why);
            }
        }
    }

    fn forget_lease(&mut self, node: NodeId) {
        // Even a `remove` that finds nothing would copy the ghost.
        if self.ledger.ghost.lease_ends.contains_key(&node) {
            self.ledger.ghost.lease_ends.remove(&node);
        }
    }

    /// Records the values that a node has learned, and checks them against those of other nodes.
    fn record_decisions(&mut self, node: NodeId, before: Option<&Paxos>, after: &Paxos) {
        // Two ranges of slots can be skipped. A slot that the node has compacted has no value to
        // compare, so it adds nothing if the ghost has it already.
        let learned_until = self.ledger.ghost.votes.learned_without_gap();
        let compacted_and_learned = learned_until.min(after.log().base());
        // If the log is unchanged, the node's earlier decisions were recorded at an earlier event.
        let before_with_same_log = before.filter(|before| before.log() == after.log());
        let recorded_earlier = before_with_same_log.map_or(0, Paxos::decided);
        let last_skipped = compacted_and_learned.max(recorded_earlier);

        for slot in last_skipped + 1..=after.decided() {
            match after.log().get(slot) {
                Some(accepted) => {
                    let command = &accepted.command;
                    self.ledger
                        .learn(slot, command, node, "State Machine Safety");
                }
                // The slot is in a snapshot, so its value is gone. Check only that some value was
                // chosen.
                None if slot <= after.log().base() => self.ledger.learn_unseen(slot, node),
                None => {
                    let why = format!("{node} applied slot {slot}, but no longer has it");
                    return self.report("State Machine Safety", why);
                }
            }
        }
    }

    /// Snapshot Integrity: a snapshot contains all decisions up to its end, and no gap follows it.
    fn check_snapshot(&mut self, node: NodeId, after: &Paxos) {
        let (head, base) = (after.snapshot().head, after.log().base());
        let wrong = if base > head {
            "its log begins later"
        } else if head > after.decided() {
            "it knows fewer decisions"
        } else if head > 0 && self.snapshot_differs(node, after.snapshot()) {
            "the decisions lead to other data"
        } else {
            return;
        };
        let why = format!("{node} has a snapshot up to slot {head}, but {wrong}");
        self.report("Snapshot Integrity", why);
    }

    /// Returns whether replaying the decisions up to the snapshot's end gives other data.
    fn snapshot_differs(&self, node: NodeId, snapshot: &Snapshot) -> bool {
        let config = self.system.config_of(node);
        let mut store = self.system.first_store.clone();
        for slot in 1..=snapshot.head {
            match self.ledger.ghost.votes.learned().get(&slot) {
                Some(Command::Call(call)) => {
                    store.call(call, slot, config.sessions_max);
                }
                Some(Command::Noop) => {}
                // This error is reported elsewhere: the slot has no decision.
                None => return false,
            }
        }
        store.parts() != snapshot.parts
    }

    /// Raises `acknowledged` when a client receives a result.
    fn on_answered(&mut self, outcome: &Outcome<Answer>) {
        if !matches!(outcome, Outcome::Ok(_)) {
            return;
        }
        // The ghost does not see a node's state while the node waits for its disk, so it may lack
        // values that the answering node has learned. `decision` also finds the chosen ones.
        let votes = &self.ledger.ghost.votes;
        let mut last = self.ledger.ghost.acknowledged;
        while votes.decision(last + 1, self.ledger.quorums).is_some() {
            last += 1;
        }
        // Any write copies the ghost, so write only on a change.
        if self.ledger.ghost.acknowledged < last {
            self.ledger.ghost.acknowledged = last;
        }
    }
}
