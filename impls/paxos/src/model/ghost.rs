//! The *ghost*: the history of a Paxos cluster that its current state does not show. It has the
//! proposals, votes, decisions, and responses to clients. The model updates it after each event of
//! a node, and the properties read it.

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
    /// The last slot up to which all slots were decided when a client last received a result.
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
    seen: NodeEvent<'_, Paxos>,
    broken: &mut Vec<Violation>,
) {
    if seen.shows_nothing_new() {
        return;
    }

    let ledger = Ledger {
        ghost,
        quorums: &system.quorums,
        broken,
    };
    let mut recorder = PaxosRecorder { system, ledger };
    match seen {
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

    /// Records the promises, proposals and votes that a message implies.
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
        let is_wanted = *command == Command::Noop || self.system.is_requested(command);
        self.ledger.proposal(slot, ballot, command, is_wanted);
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

    /// Checks A Lease Is Kept: the holder of a lease does not step down before the lease ends, in
    /// any ballot.
    fn check_lease(&mut self, node: NodeId, after: &Paxos, clock: Clock) {
        let known = self.ledger.ghost.lease_ends.get(&node).copied();
        if let Some(end) = after.lease_end(self.system.config_of(node))
            && known < Some(end)
        {
            self.ledger.ghost.lease_ends.insert(node, end);
        }

        if let (Some(end), Role::Follower) = (known, &after.role) {
            self.forget_lease(node);
            if clock.0 < end {
                let why = format!("{node} holds a lease, but gave up its role");
                self.report("A Lease Is Kept", why);
            }
        }
    }

    fn forget_lease(&mut self, node: NodeId) {
        // Any write copies the ghost.
        if self.ledger.ghost.lease_ends.contains_key(&node) {
            self.ledger.ghost.lease_ends.remove(&node);
        }
    }

    fn record_decisions(&mut self, node: NodeId, before: Option<&Paxos>, after: &Paxos) {
        // Skip the slots that the ghost already has: the compacted ones up to its first gap and, if
        // the log is unchanged, all earlier decisions.
        let compacted = self.ledger.ghost.votes.learned_without_gap();
        let compacted = compacted.min(after.log().base());
        let unchanged = before.filter(|before| before.log() == after.log());
        let recorded = compacted.max(unchanged.map_or(0, Paxos::decided));

        for slot in recorded + 1..=after.decided() {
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

    fn on_answered(&mut self, outcome: &Outcome<Answer>) {
        if !matches!(outcome, Outcome::Ok(_)) {
            return;
        }
        // The answering node may know decisions that no visible state contains yet.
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
