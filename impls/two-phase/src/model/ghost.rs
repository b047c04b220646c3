//! The *ghost* of the model of two-phase commit: a record of the votes, decisions and responses to
//! clients.
//!
//! Nodes forget a transaction when it ends, so the nodes of a single state cannot show whether all
//! decided the same. So each state of a search also has a `Ghost`. The model checker calls
//! `observe` for each event of a node, which updates the ghost, and checks the rules of atomic
//! commitment.
//!
//! The clients' requests are fixed in advance, in a *plan*, and `index` always means a position in
//! that plan. Messages and disks do not carry the index. But keys hold lists, and the request with
//! index `i` appends the number `i + 1` to a list. So the ghost finds the index in a transaction's
//! operations (`plan_index`), or in its writes (`index_of_writes`).
//!
//! A decision counts once it is final: as a record on a participant's disk, or as a response to a
//! client. A message does not count as a decision, because a late reply about a finished
//! transaction may say anything. But a node that sends a commit must have it on disk.
//!
//! AC1 to AC4 are rules of atomic commitment (Bernstein, Hadzilacos & Goodman 1987, §7.3):
//!
//! | rule | demands |
//! |---|---|
//! | AC1 | All nodes that decide on a transaction decide the same. |
//! | AC2 | A decision is never reversed. The response to the client counts as a decision too. |
//! | AC3 | A transaction commits only if all participants have voted yes. |
//! | AC4 | If all have voted yes, the transaction commits, unless there was a crash or a timeout. |
//! | Decided Before Told | A node that reports a commit has it on disk. |

use crate::{
    Committed, CoordinatorState, Durable, Message, Reason, TwoPhase, TxnId, Value, Vote, Writes,
};
use tribunal_machine::machine::{NodeId, Outcome};

use super::{Participants, TwoPhaseSystem, plan_index};
use tribunal_machine::sorted::{Map, Set};
use tribunal_search::system::{Draft, NodeEvent, Violation};

/// The recorded history. It covers only transactions that write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// For each transaction, the index of the request that it executes. A client that tries again
    /// after an abort causes several transactions with one index.
    pub of: Map<TxnId, usize>,
    /// The first vote of each participant; for a coordinator, a yes is the record on its disk.
    pub voted: Map<(TxnId, NodeId), Vote>,
    /// The transactions that got a no vote at any time. `voted` may not show that: a participant
    /// that has voted yes, and has since forgotten the transaction, votes no if it is asked again.
    pub denied: Set<TxnId>,
    /// The prepared transactions on disks, with their writes.
    pub prepared: Map<(TxnId, NodeId), Writes>,
    /// The decision of each node on each transaction: true for a commit.
    pub decided: Map<(TxnId, NodeId), bool>,
    /// The response that each transaction's client has received: true for a commit.
    pub told: Map<TxnId, bool>,
}

impl Ghost {
    /// The undecided transactions on which a node has voted yes, but which are not on its disk.
    pub(super) fn lost_votes(&self, node: NodeId, disk: &Durable) -> impl Iterator<Item = TxnId> {
        let votes = self.voted.iter();
        votes
            .filter(move |((_, at), vote)| *at == node && **vote == Vote::Yes)
            .filter(|(key, _)| !self.decided.contains_key(key))
            .map(|((txn, _), _)| *txn)
            .filter(|txn| !disk.prepared.contains_key(txn))
    }
}

/// Updates the ghost with one event of a node, and adds any violations to `broken`. A `Draft` is a
/// copy-on-write reference, so the code below writes to the ghost only if a value changes.
pub(super) fn observe(
    system: &TwoPhaseSystem,
    ghost: &mut Draft<'_, Ghost>,
    event: NodeEvent<'_, TwoPhase>,
    broken: &mut Vec<Violation>,
) {
    let mut recorder = TxnRecorder {
        system,
        ghost,
        broken,
    };
    match event {
        NodeEvent::Persisted { node, durable } => recorder.on_persisted(node, durable),
        // `Shown` means that the node has taken a step, and none of its outputs still waits for its
        // disk. A coordinator sends no `Execute` for its own keys, so the append that identifies a
        // transaction may never appear in a message. Look for it in the coordinator's state too.
        NodeEvent::Shown { after, .. } => {
            for (txn, coordinated) in after.coordinated() {
                if let CoordinatorState::Executing { operations, .. } = coordinated {
                    recorder.identify(*txn, plan_index(operations));
                }
            }
        }
        NodeEvent::Sent { from, message, .. } => match message {
            Message::Execute { txn, operations } => recorder.identify(*txn, plan_index(operations)),
            Message::Voted { txn, vote } => recorder.record_vote(*txn, from, *vote),
            Message::Decided { txn, commit: true } => recorder.check_durable(*txn, from),
            _ => {}
        },
        NodeEvent::Answered {
            operation: index,
            outcome,
        } => recorder.on_answered(index, outcome),
        NodeEvent::Crashed { node, durable } => recorder.on_crashed(node, durable),
    }
}

/// Records the events of nodes in the ghost, and checks them.
struct TxnRecorder<'a, 'g> {
    system: &'a TwoPhaseSystem,
    ghost: &'a mut Draft<'g, Ghost>,
    broken: &'a mut Vec<Violation>,
}

impl TxnRecorder<'_, '_> {
    fn report(&mut self, property: &'static str, why: String) {
        self.broken.push(Violation::new(property, why));
    }

    /// Notes which request `txn` executes, if that is known.
    fn identify(&mut self, txn: TxnId, index: Option<usize>) {
        if let Some(index) = index
            && !self.ghost.of.contains_key(&txn)
        {
            self.ghost.of.insert(txn, index);
        }
    }

    /// Records a node's vote. Only the first vote counts, but any no is noted in `denied`.
    fn record_vote(&mut self, txn: TxnId, node: NodeId, vote: Vote) {
        let key = (txn, node);
        if vote == Vote::No && !self.ghost.denied.contains(&txn) {
            self.ghost.denied.insert(txn);
        }
        if !self.ghost.voted.contains_key(&key) {
            self.ghost.voted.insert(key, vote);
        }
    }

    /// Records the prepared transactions and the decisions on a node's disk.
    fn on_persisted(&mut self, node: NodeId, durable: &Durable) {
        for (txn, prepared) in &durable.prepared {
            let key = (*txn, node);
            self.identify(*txn, index_of_writes(&prepared.writes));
            if node == txn.coordinator {
                // A coordinator sends itself no vote.
                self.record_vote(*txn, node, Vote::Yes);
            }
            if self.ghost.decided.contains_key(&key) {
                let why = format!("{node} has decided {txn}, but prepares it again");
                self.report("AC2", why);
            } else if !self.ghost.prepared.contains_key(&key) {
                self.ghost.prepared.insert(key, prepared.writes.clone());
            }
        }
        for txn in durable.commits.keys() {
            self.record_decision(*txn, node, true);
        }

        // A transaction that is no longer prepared has been decided. It committed if its writes are
        // in the store. The keys were locked until the decision, so no other transaction has
        // written them meanwhile.
        let were_prepared = self.ghost.prepared.iter();
        let newly_decided: Vec<(TxnId, bool)> = were_prepared
            .filter(|((txn, at), _)| *at == node && !durable.prepared.contains_key(txn))
            .map(|((txn, _), writes)| (*txn, is_written(durable, writes)))
            .collect();
        for (txn, commit) in newly_decided {
            self.ghost.prepared.remove(&(txn, node));
            self.record_decision(txn, node, commit);
        }
    }

    /// Checks Decided Before Told: a node that reports a commit has it on disk.
    fn check_durable(&mut self, txn: TxnId, node: NodeId) {
        if self.ghost.decided.get(&(txn, node)) != Some(&true) {
            let why = format!("{node} reports a commit of {txn} that is not on its disk");
            self.report("Decided Before Told", why);
        }
    }

    /// Records an abort for each transaction that a node voted yes on, but lost in the crash.
    fn on_crashed(&mut self, node: NodeId, durable: &Durable) {
        let lost: Vec<TxnId> = self.ghost.lost_votes(node, durable).collect();
        for txn in lost {
            self.record_decision(txn, node, false);
        }
    }

    /// Records a node's decision. Checks it against the node's earlier decision (AC2), those of
    /// other nodes (AC1), the client's response (AC2), and the votes (AC3).
    fn record_decision(&mut self, txn: TxnId, node: NodeId, commit: bool) {
        let known = self.ghost.decided.get(&(txn, node));
        if known == Some(&commit) {
            return;
        }
        if known.is_some() {
            let why = format!("{node} made another decision on {txn} before");
            self.report("AC2", why);
        }
        let other = self.dissenters(txn, commit).find(|other| *other != node);
        if let Some(other) = other {
            let verb = |commit| if commit { "committed" } else { "aborted" };
            let (own, theirs) = (verb(commit), verb(!commit));
            let why = format!("{node} has {own} {txn}, but {other} has {theirs}");
            self.report("AC1", why);
        }
        self.ghost.decided.insert((txn, node), commit);

        // The remaining checks need the transaction's request.
        let Some(index) = self.ghost.of.get(&txn).copied() else {
            return;
        };
        if self.ghost.told.get(&txn) == Some(&!commit) {
            let why = format!("{node} decides {txn} differently from the response to its client");
            self.report("AC2", why);
        }
        if commit {
            self.check_votes(txn, index);
        }
    }

    /// Returns the nodes whose decision on `txn` is not `commit`.
    fn dissenters(&self, txn: TxnId, commit: bool) -> impl Iterator<Item = NodeId> {
        let decided = self.ghost.decided.iter();
        decided
            .filter(move |((decided_txn, _), decided)| *decided_txn == txn && **decided != commit)
            .map(|((_, node), _)| *node)
    }

    /// Checks AC3 for a committed transaction: every participant has agreed.
    fn check_votes(&mut self, txn: TxnId, index: usize) {
        let all = self.system.participants(index).all;
        let missing = all.into_iter().find(|node| !self.has_agreed(txn, *node));
        if let Some(node) = missing {
            let why = format!("{txn} has committed, but {node} has not voted yes");
            self.report("AC3", why);
        }
    }

    /// Returns whether `node` has voted yes or read-only. A coordinator that only reads sends
    /// itself no vote, and counts as having agreed.
    fn has_agreed(&self, txn: TxnId, node: NodeId) -> bool {
        let key = (txn, node);
        let vote = self.ghost.voted.get(&key);
        let has_voted_for = matches!(vote, Some(Vote::Yes | Vote::ReadOnly));
        let only_reads = || {
            let index = self.ghost.of.get(&txn);
            index.is_some_and(|index| !self.system.participants(*index).writers.contains(&node))
        };
        has_voted_for || (node == txn.coordinator && only_reads())
    }

    /// Records the response to the request `index`. Checks it against earlier responses and the
    /// nodes' decisions (AC2), and against the votes (AC3 for a commit, AC4 for an abort).
    fn on_answered(&mut self, index: usize, outcome: &Outcome<Committed>) {
        let commit = match outcome {
            Outcome::Ok(_) => true,
            Outcome::Never(_) => false,
            Outcome::Unknown(_) | Outcome::Redirect(_) => return,
        };
        let identified = self.ghost.of.iter();
        let mut txns: Vec<TxnId> = identified
            .filter(|(_, txn_index)| **txn_index == index)
            .map(|(txn, _)| *txn)
            .collect();

        // After an abort, a client may send its request again, as a new transaction. So this
        // response is about the request's transactions that have no response yet.
        // If there are none, this is a second response, which must equal the first.
        let responses = &self.ghost.told;
        let had_other_response = txns.iter().any(|txn| responses.get(txn) == Some(&!commit));
        txns.retain(|txn| !responses.contains_key(txn));
        if txns.is_empty() && had_other_response {
            let why = "a client receives a second, different answer".to_owned();
            return self.report("AC2", why);
        }
        for txn in &txns {
            self.ghost.told.insert(*txn, commit);
        }

        let Participants { all, writers } = self.system.participants(index);
        if commit && !writers.is_empty() {
            for txn in &txns {
                self.check_durable(*txn, txn.coordinator);
            }
        }

        // An abort gives its reason as text, and `Late` is a timeout. AC4 also excuses crashes, but
        // a crashed coordinator reports no abort, so that needs no exception here.
        let is_timeout = *outcome == Outcome::Never(Reason::Late.told());
        for txn in txns {
            let other = self.dissenters(txn, commit).next();
            if let Some(node) = other {
                let why = format!("the response differs from the decision of {node} on {txn}");
                self.report("AC2", why);
            }
            if commit {
                self.check_votes(txn, index);
            } else if !is_timeout
                && !self.ghost.denied.contains(&txn)
                && all.iter().all(|node| self.has_agreed(txn, *node))
            {
                let why = format!("{txn} was aborted, although all have voted yes");
                self.report("AC4", why);
            }
        }
    }
}

/// Returns the index of the request with these writes. A write holds the whole new list, whose last
/// number is the one that the request has appended.
fn index_of_writes(writes: &Writes) -> Option<usize> {
    writes.values().find_map(|value| match value {
        Value::List(list) => usize::try_from(*list.last()?).ok()?.checked_sub(1),
        Value::Number(_) => None,
    })
}

/// Returns whether the store on this disk holds all of these writes.
fn is_written(durable: &Durable, writes: &Writes) -> bool {
    let mut writes = writes.iter();
    writes.all(|(key, value)| durable.store.get(*key) == Some(value))
}
