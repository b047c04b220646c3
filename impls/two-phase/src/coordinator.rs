//! The coordinator of two-phase commit: the node that receives a client's transaction. Each key
//! belongs to one node, and the owners of the transaction's keys are its participants.
//!
//! ```text
//!   coordinator                       participant
//!        | -- Execute ------------------> |  locks its keys, and executes its operations
//!        | <----------------- Executed -- |
//!        | -- Prepare ------------------> |  writes its part to disk
//!        | <-------------------- Voted -- |
//!        | -- Decided ------------------> |  after the commit is on the coordinator's disk
//!        | <-------------------- Acked -- |
//!        | -- Settled ------------------> |  forgets the transaction
//! ```
//!
//! Before the decision, the coordinator writes nothing to disk, and repeats no messages: after a
//! timeout, it aborts.
//!
//! Until it has prepared, a participant has its locks only in memory, and a crash loses them. A
//! duplicate `Execute` can then run the operations again, perhaps with other results. So each
//! `Execution` has an id. `Prepare` names the execution whose results the coordinator holds, and a
//! participant that no longer has that execution votes no.
//!
//! Presumed abort (MLO §3): an abort needs no record and no acknowledgement, because an unknown
//! transaction counts as aborted. A commit is durable before it is sent, and is repeated until all
//! writers have acknowledged it.
//!
//! `Settled` is needed because a participant in doubt may also ask the other writers (BHG §7.4). So
//! each writer must remember a commit until it hears that all writers have it.
//!
//! `config.breaks(Wrong::…)` is true only if that seeded bug is turned on. To read the correct
//! protocol, take it as false. MLO is Mohan, Lindsay & Obermarck 1986, and BHG is Bernstein,
//! Hadzilacos & Goodman 1987.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Committed, Config, Execution, Message, OpResult, Operation, Reason, Record, Step, Timer,
    TwoPhase, TxnId, Vote, Wrong,
};
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId, Span};
use tribunal_machine::sorted::Map;

/// The progress of a transaction that this node coordinates.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CoordinatorState {
    /// Some participants have not yet executed the transaction.
    Executing {
        /// The client's request.
        id: RequestId,
        /// All operations of the transaction.
        operations: Vec<Operation>,
        /// The results of the participants that have executed the transaction, with the ids of
        /// these executions.
        executed: BTreeMap<NodeId, (Execution, Vec<OpResult>)>,
    },
    /// Some participants have not yet voted.
    Voting {
        /// The client's request.
        id: RequestId,
        /// The results of the operations.
        seen: Vec<OpResult>,
        /// The participants that write.
        writers: BTreeSet<NodeId>,
        /// The participants that have not voted.
        awaited: BTreeSet<NodeId>,
    },
    /// The transaction is committed, but some participants have not acknowledged that.
    Committed {
        /// The participants that wrote.
        writers: BTreeSet<NodeId>,
        /// The participants that have not acknowledged the commit.
        unacked: BTreeSet<NodeId>,
    },
}

impl TwoPhase {
    /// Begins a client's transaction: asks the owner of each key to execute its operations.
    pub(super) fn on_request(
        &mut self,
        id: RequestId,
        operations: Vec<Operation>,
        step: &mut Step<'_>,
    ) {
        if operations.is_empty() || operations.len() > step.config.operations_max {
            let most = step.config.operations_max;
            let why = format!("a transaction has 1 to {most} operations");
            // `Never` tells the client that its transaction has had no effect, and will have none.
            return step.answer(id, Outcome::Never(why));
        }

        // The logical clock gives the transaction its age, and `incarnation` counts this node's
        // starts.
        self.clock += 1;
        let txn = TxnId {
            stamp: self.clock,
            coordinator: step.config.id,
            incarnation: self.incarnation,
        };

        // There are no elections here. `Span::Election` is simply the runtime's long timeout.
        step.outputs.set_timer(Timer::Votes(txn), Span::Election);
        for (node, operations) in split_by_owner(&operations, step.config) {
            step.send(node, Message::Execute { txn, operations });
        }
        let executing = CoordinatorState::Executing {
            id,
            operations,
            executed: BTreeMap::new(),
        };
        self.coordinated.insert(txn, executing);
    }

    /// Handles a participant's results, `seen`. Asks for the votes once all participants have sent
    /// theirs.
    pub(super) fn on_executed(
        &mut self,
        from: NodeId,
        txn: TxnId,
        execution: Execution,
        seen: Vec<OpResult>,
        step: &mut Step<'_>,
    ) {
        match self.coordinated.get_mut(&txn) {
            Some(CoordinatorState::Executing {
                operations,
                executed,
                ..
            }) => {
                // Only the first execution that a participant reports counts.
                executed.entry(from).or_insert((execution, seen));
                if executed.len() == participants(&*operations, step.config).len() {
                    self.ask_for_votes(txn, step);
                }
            }
            Some(_) => {}
            None => self.presume_abort(from, txn, step),
        }
    }

    /// Sends `Prepare`. All participants have executed the transaction, so it holds all its
    /// locks.
    fn ask_for_votes(&mut self, txn: TxnId, step: &mut Step<'_>) {
        let Some(CoordinatorState::Executing {
            id,
            operations,
            executed,
        }) = self.coordinated.remove(&txn)
        else {
            return;
        };
        let writes = operations.iter().filter(|operation| !operation.is_read());
        let writers = participants(writes, step.config);
        let awaited: BTreeSet<NodeId> = executed.keys().copied().collect();

        // A participant in doubt may ask only the writers: a reader forgets the transaction when it
        // votes, and would report an abort (MLO §3, BHG §7.4).
        let mut asked_in_doubt = &writers;
        if step.config.breaks(Wrong::ReadersAreAsked) {
            asked_in_doubt = &awaited;
        }
        for (node, (execution, _)) in &executed {
            let prepare = Message::Prepare {
                txn,
                execution: *execution,
                writers: asked_in_doubt.clone(),
            };
            step.send(*node, prepare);
        }

        let voting = CoordinatorState::Voting {
            id,
            seen: ordered_results(&operations, executed, step.config),
            writers,
            awaited,
        };
        self.coordinated.insert(txn, voting);
    }

    pub(super) fn on_refused(
        &mut self,
        from: NodeId,
        txn: TxnId,
        reason: Reason,
        step: &mut Step<'_>,
    ) {
        // Once all participants have executed, a refusal can only answer a duplicate `Execute`, and
        // does not count.
        if let Some(CoordinatorState::Executing { .. }) = self.coordinated.get(&txn) {
            self.abort(txn, reason, Some(from), step);
        }
    }

    pub(super) fn on_voted(&mut self, from: NodeId, txn: TxnId, vote: Vote, step: &mut Step<'_>) {
        // A single no aborts. A read-only vote agrees to either decision (MLO §3).
        let mut is_no = vote == Vote::No;
        if step.config.breaks(Wrong::ReadOnlyVoteCountedAsNo) {
            is_no |= vote == Vote::ReadOnly;
        }

        match self.coordinated.get_mut(&txn) {
            Some(CoordinatorState::Voting { .. }) if is_no => {
                // A participant votes no only if it has lost the execution that was counted.
                self.abort(txn, Reason::Lost, Some(from), step);
            }
            Some(CoordinatorState::Voting { awaited, .. }) => {
                awaited.remove(&from);
                if awaited.is_empty() {
                    self.commit(txn, step);
                }
            }
            // The transaction was aborted and forgotten, but this voter is prepared and needs the
            // decision.
            None if vote == Vote::Yes => self.presume_abort(from, txn, step),
            _ => {}
        }
    }

    /// Decides to commit. The decision counts once its record is durable (MLO §2).
    fn commit(&mut self, txn: TxnId, step: &mut Step<'_>) {
        let Some(CoordinatorState::Voting {
            id, seen, writers, ..
        }) = self.coordinated.remove(&txn)
        else {
            return;
        };
        step.outputs.cancel_timer(Timer::Votes(txn));

        // `Gate::Durable` makes the decision and the response wait for the disk. Otherwise, the
        // coordinator could announce a commit, crash without the record, and then presume an abort.
        let decision_gate =
            Gate::durable_unless(step.config.breaks(Wrong::DecisionSentBeforeLogged));
        let mut answer_gate = decision_gate;
        if step.config.breaks(Wrong::AnswerBeforeDecisionDurable) {
            answer_gate = Gate::Now;
        }
        let outcome = Outcome::Ok(Committed(seen));
        step.outputs.answer(id, outcome, answer_gate);

        // A read-only transaction needs no record and no second phase (MLO §3).
        if writers.is_empty() {
            return;
        }

        if !step.config.breaks(Wrong::DecisionNotLogged) {
            let writers = writers.clone();
            step.records.push(Record::Commit { txn, writers });
        }
        for node in &writers {
            step.send_gated(*node, Message::Decided { txn, commit: true }, decision_gate);
        }
        self.remember_commit(txn, writers, step);
    }

    /// Keeps a committed transaction, and repeats the commit, until all writers acknowledge it.
    pub(super) fn remember_commit(
        &mut self,
        txn: TxnId,
        writers: BTreeSet<NodeId>,
        step: &mut Step<'_>,
    ) {
        let unacked = writers.clone();
        let committed = CoordinatorState::Committed { writers, unacked };
        self.coordinated.insert(txn, committed);
        step.outputs.set_timer(Timer::Acks(txn), Span::Retry);
    }

    /// Aborts an undecided transaction, and tells all participants that may hold locks for it.
    /// `refuser` has just reported that it holds none, and is left out.
    fn abort(&mut self, txn: TxnId, reason: Reason, refuser: Option<NodeId>, step: &mut Step<'_>) {
        let (id, mut recipients) = match self.coordinated.get(&txn) {
            Some(CoordinatorState::Executing { id, operations, .. }) => {
                (*id, participants(operations, step.config))
            }
            // A reader releases its locks when it votes. So only the writers may still hold any,
            // and the participants that have not voted.
            Some(CoordinatorState::Voting {
                id,
                writers,
                awaited,
                ..
            }) => (*id, writers | awaited),
            // Keep a commit: once forgotten, it would be presumed to be an abort (MLO §3).
            Some(CoordinatorState::Committed { .. }) | None => return,
        };
        self.coordinated.remove(&txn);
        step.outputs.cancel_timer(Timer::Votes(txn));

        recipients.retain(|node| Some(*node) != refuser);
        for node in recipients {
            step.send(node, Message::Decided { txn, commit: false });
        }
        step.answer(id, Outcome::Never(reason.told()));
    }

    /// Aborts the transaction, because a missing vote may be a no (MLO §2).
    pub(super) fn on_votes_timeout(&mut self, txn: TxnId, step: &mut Step<'_>) {
        if step.config.breaks(Wrong::CommitOnTimeout)
            && let Some(CoordinatorState::Voting { .. }) = self.coordinated.get(&txn)
        {
            return self.commit(txn, step);
        }
        let refuser = None;
        self.abort(txn, Reason::Late, refuser, step);
    }

    /// Repeats the commit to the writers that have not acknowledged it.
    pub(super) fn on_acks_timeout(&mut self, txn: TxnId, step: &mut Step<'_>) {
        if let Some(CoordinatorState::Committed { unacked, .. }) = self.coordinated.get(&txn) {
            // Repeat the commit only to other nodes. `step.send` handles a message to this node
            // without the network, so the first one cannot have been lost.
            for node in unacked.iter().filter(|node| **node != step.config.id) {
                step.outputs
                    .send(*node, Message::Decided { txn, commit: true });
            }
            step.outputs.set_timer(Timer::Acks(txn), Span::Retry);
        }
    }

    pub(super) fn on_acked(&mut self, from: NodeId, txn: TxnId, step: &mut Step<'_>) {
        match self.coordinated.get_mut(&txn) {
            Some(CoordinatorState::Committed { unacked, .. }) => {
                unacked.remove(&from);

                // A correct coordinator keeps the commit until the last acknowledgement, because a
                // writer without the commit may still ask for it (MLO §3).
                if unacked.is_empty() || step.config.breaks(Wrong::EndedBeforeAllAcks) {
                    self.end_txn(txn, step);
                }
            }
            Some(_) => {}
            // Only commits are acknowledged, and a commit is forgotten only after all
            // acknowledgements. So the sender has missed `Settled`, and gets it again.
            None => step.send(from, Message::Settled { txn }),
        }
    }

    /// Forgets a committed transaction. All writers have the commit on disk, so none will ask about
    /// it again.
    fn end_txn(&mut self, txn: TxnId, step: &mut Step<'_>) {
        let Some(CoordinatorState::Committed { writers, .. }) = self.coordinated.remove(&txn)
        else {
            return;
        };
        step.outputs.cancel_timer(Timer::Acks(txn));
        step.records.push(Record::End { txn });
        for node in writers {
            step.send(node, Message::Settled { txn });
        }
    }
}

/// Returns the owners of the operations' keys.
fn participants<'a>(
    operations: impl IntoIterator<Item = &'a Operation>,
    config: &Config,
) -> BTreeSet<NodeId> {
    let keys = operations.into_iter().map(Operation::key);
    keys.map(|key| config.owner(key)).collect()
}

fn split_by_owner(operations: &[Operation], config: &Config) -> Map<NodeId, Vec<Operation>> {
    let mut parts = Map::<NodeId, Vec<Operation>>::default();
    for operation in operations {
        let owner = config.owner(operation.key());
        let part = parts.get_or_insert_with(owner, Vec::new);
        part.push(operation.clone());
    }
    parts
}

/// Merges the participants' results back into the order of the operations.
fn ordered_results(
    operations: &[Operation],
    executed: BTreeMap<NodeId, (Execution, Vec<OpResult>)>,
    config: &Config,
) -> Vec<OpResult> {
    let parts = executed.into_iter();
    let mut parts: Map<NodeId, _> = parts
        .map(|(node, (_, seen))| (node, seen.into_iter()))
        .collect();
    let result = |operation: &Operation| parts.get_mut(&config.owner(operation.key()))?.next();
    operations.iter().filter_map(result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Durable;
    use tribunal_machine::machine::{Context, Input, Machine, Outputs};

    #[test]
    fn a_late_timeout_leaves_a_commit_alone() {
        let config = Config::new(NodeId(1), [NodeId(1), NodeId(2)]);
        let txn = TxnId {
            stamp: 1,
            coordinator: config.id,
            incarnation: 0,
        };
        let mut durable = Durable::default();
        durable.commits.insert(txn, [NodeId(2)].into());
        let context = Context::untimed(&config);
        let mut node = TwoPhase::recover(context, &durable, &mut Outputs::new());

        node.step(
            context,
            Input::Timer(Timer::Votes(txn)),
            &mut Outputs::new(),
        );
        assert_eq!(node.decision(txn), Some(true));
    }
}
