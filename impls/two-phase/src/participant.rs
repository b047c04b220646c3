//! The participant of two-phase commit: a node that owns some of a transaction's keys. The
//! coordinator sends it up to four requests:
//!
//! | handler | the participant | and replies | then waits under |
//! |---|---|---|---|
//! | `on_execute` | takes locks, and runs the operations | `Executed` or `Refused` | `Timer::Held` |
//! | `on_prepare` | saves the writes as prepared | `Voted` | `Timer::Doubt` |
//! | `on_decided` | applies and remembers a commit | `Acked` | `Timer::Remembered` |
//! | `on_settled` | forgets the commit, which all writers have | | |
//!
//! When `Held` expires, the participant gives the transaction up. With `Doubt`, it asks for the
//! decision, and with `Remembered`, it acknowledges again. `set_remote_timer` sets none of these if
//! this node is also the coordinator.
//!
//! `step.config.breaks(Wrong::…)` is true only if that seeded bug is turned on. Comments describe
//! the correct protocol, in which it is false. BHG is Bernstein, Hadzilacos & Goodman 1987, and MLO
//! is Mohan, Lindsay & Obermarck 1986.
//!
//! # Why the transactions are serializable
//!
//! An *execution* is a period in which a transaction holds its locks on this node. After a restart
//! or a timeout, the locks are lost, and a duplicate request begins a new execution. The
//! coordinator *counts* only the first execution that it hears of.
//!
//! Strict two-phase locking (BHG §3): a transaction takes no lock after it has released one, and
//! its writes stay locked until the decision. The coordinator asks for votes only when all
//! participants have executed the transaction, and each votes only for the execution that was
//! counted. So a committed transaction holds all its locks when the coordinator asks for votes, and
//! this moment determines its place in the serial order. Therefore, shared locks can be released
//! with the vote, and a read-only participant needs no decision (MLO §3, the read-only
//! optimization).

use std::collections::BTreeSet;

use super::locks::{self, Mode};
use super::{
    Execution, Message, OpResult, Operation, Prepared, Reason, Record, Step, Timer, TwoPhase,
    TxnId, Vote, Writes, Wrong,
};
use tribunal_machine::machine::{Gate, NodeId, Span};

/// The progress of a transaction in which this node participates.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ParticipantState {
    /// The transaction waits for locks.
    Waiting {
        /// The transaction's operations on this node.
        operations: Vec<Operation>,
    },
    /// The transaction was executed, and holds its locks.
    Executed {
        /// The id of the execution.
        execution: Execution,
        /// The results of the operations.
        seen: Vec<OpResult>,
        /// The values to write if the transaction commits.
        writes: Writes,
    },
    /// The participant has promised to commit the transaction if the coordinator decides so.
    Prepared(Prepared),
}

impl TwoPhase {
    /// Requests the locks for a transaction's operations, and executes it once it has them.
    pub(super) fn on_execute(
        &mut self,
        txn: TxnId,
        operations: Vec<Operation>,
        step: &mut Step<'_>,
    ) {
        // The logical clock gives transactions their age. Those that this node begins later must be
        // younger than this one.
        self.clock = self.clock.max(txn.stamp);
        // A duplicate request must not execute the transaction again.
        if self.participations.contains_key(&txn) || self.remembered.contains(&txn) {
            return self.report_execution(txn, step);
        }

        // Reads take locks too, so they wait for the decision on a prepared write (BHG §3).
        let mut locks = locks::needed(&operations);
        if step.config.breaks(Wrong::AckBeforeParticipantsApplied) {
            locks.retain(|_, mode| *mode == Mode::Exclusive);
        }
        self.locks.request(txn, locks);

        let waiting = ParticipantState::Waiting { operations };
        self.participations.insert(txn, waiting);
        // Give up if the coordinator stays silent. This protocol has no elections: `Span::Election`
        // is the runtime's name for its long timeout.
        step.set_remote_timer(Timer::Held(txn), Span::Election);
        self.run_waiting(step);
    }

    /// Executes all transactions that can have their locks now. Refuses those that *die* by the
    /// wait-die rule: a transaction never waits for an older one.
    pub(super) fn run_waiting(&mut self, step: &mut Step<'_>) {
        // A refused transaction releases its locks, which may let others run. So repeat until
        // nothing changes.
        loop {
            let waits_always = step.config.breaks(Wrong::NoWaitDie);
            let grants = self.locks.grant_or_die(waits_always);
            if grants.granted.is_empty() && grants.died.is_empty() {
                return;
            }
            for txn in grants.died {
                self.refuse(txn, Reason::Younger, step);
            }
            for txn in grants.granted {
                self.execute(txn, step);
            }
        }
    }

    /// Runs the operations of a transaction that has just got its locks. Its writes are only noted,
    /// and reach the store with the commit.
    fn execute(&mut self, txn: TxnId, step: &mut Step<'_>) {
        let Some(ParticipantState::Waiting { operations }) = self.participations.get(&txn) else {
            return;
        };
        let (seen, writes) = match self.store.run(operations) {
            Ok(ran) => ran,
            Err(reason) => return self.refuse(txn, reason, step),
        };

        self.executions += 1;
        let execution = Execution {
            incarnation: self.incarnation,
            serial: self.executions,
        };

        // All locks stay until the vote: other participants may still have to take theirs (BHG §3).
        if step.config.breaks(Wrong::ReadLocksLetGoAtExecution) {
            self.locks.release_shared(txn);
        }

        let executed = ParticipantState::Executed {
            execution,
            seen,
            writes,
        };
        self.participations.insert(txn, executed);
        self.report_execution(txn, step);
    }

    /// Sends the results to the coordinator, if the transaction is executed but not yet prepared.
    fn report_execution(&self, txn: TxnId, step: &mut Step<'_>) {
        let state = self.participations.get(&txn);
        if let Some(ParticipantState::Executed {
            execution, seen, ..
        }) = state
        {
            let executed = Message::Executed {
                txn,
                execution: *execution,
                seen: seen.clone(),
            };
            step.send(txn.coordinator, executed);
        }
    }

    fn refuse(&mut self, txn: TxnId, reason: Reason, step: &mut Step<'_>) {
        self.drop_execution(txn, step);
        step.send(txn.coordinator, Message::Refused { txn, reason });
    }

    /// Forgets a transaction that is not prepared, and releases its locks.
    fn drop_execution(&mut self, txn: TxnId, step: &mut Step<'_>) {
        self.participations.remove(&txn);
        if !step.config.breaks(Wrong::LocksOutliveAbort) {
            self.locks.release(txn);
        }
        step.outputs.cancel_timer(Timer::Held(txn));
    }

    /// Aborts a transaction that is waiting or executed, and does nothing to a prepared one. Before
    /// its vote, a participant may abort at any time. If it is asked to vote later, it no longer
    /// has the counted execution, and so votes no.
    pub(super) fn give_up(&mut self, txn: TxnId, step: &mut Step<'_>) {
        let state = self.participations.get(&txn);
        if !matches!(state, None | Some(ParticipantState::Prepared(_))) {
            self.drop_execution(txn, step);
            self.run_waiting(step);
        }
    }

    /// Votes on a transaction (MLO §2). `execution` is the one that the coordinator has counted,
    /// and `writers` are all participants that have writes.
    pub(super) fn on_prepare(
        &mut self,
        txn: TxnId,
        execution: Execution,
        writers: BTreeSet<NodeId>,
        step: &mut Step<'_>,
    ) {
        let vote = match self.participations.get(&txn) {
            // Only the execution that the coordinator counted has held its locks throughout.
            Some(ParticipantState::Executed {
                execution: held,
                writes,
                ..
            }) if *held == execution || step.config.breaks(Wrong::PrepareTrustsAnyExecution) => {
                let prepared = Prepared {
                    execution,
                    writers,
                    writes: writes.clone(),
                };
                self.vote_for(txn, prepared, step)
            }
            Some(ParticipantState::Prepared(prepared)) if prepared.execution == execution => {
                // The request is a duplicate, so repeat the vote.
                Vote::Yes
            }
            _ => {
                // The transaction's locks, if any, belong to an execution that the coordinator has
                // not counted.
                self.give_up(txn, step);
                Vote::No
            }
        };

        // A yes is a promise to commit on request, which a crash must not undo.
        let gate = Gate::durable_unless(step.config.breaks(Wrong::VoteYesBeforePreparedDurable));
        step.send_when_durable(txn.coordinator, Message::Voted { txn, vote }, gate);
    }

    /// Agrees to commit an execution, and returns the vote that says so.
    fn vote_for(&mut self, txn: TxnId, prepared: Prepared, step: &mut Step<'_>) -> Vote {
        // Without writes, the decision makes no difference here (MLO §3).
        if prepared.writes.is_empty() {
            // Release the locks and forget the transaction, just as for an abort.
            self.give_up(txn, step);
            return Vote::ReadOnly;
        }

        // Even the only writer must wait for the decision. Its vote may be lost, and the
        // coordinator then aborts.
        let is_only_writer = prepared.writers.len() == 1;
        self.prepare(txn, prepared, step);
        if step.config.breaks(Wrong::LoneParticipantCommits) && is_only_writer {
            self.on_decided(txn, true, step);
        }
        Vote::Yes
    }

    /// Saves a transaction as prepared, and begins to wait for the decision.
    fn prepare(&mut self, txn: TxnId, prepared: Prepared, step: &mut Step<'_>) {
        step.outputs.cancel_timer(Timer::Held(txn));
        step.set_remote_timer(Timer::Doubt(txn), Span::Election);

        step.records.push(Record::Prepared {
            txn,
            prepared: prepared.clone(),
        });
        let prepared = ParticipantState::Prepared(prepared);
        self.participations.insert(txn, prepared);

        // The writes stay locked until the decision (BHG §3, strict two-phase locking).
        self.locks.release_shared(txn);
        if step.config.breaks(Wrong::LocksLetGoAtVote) {
            self.locks.release(txn);
        }
        self.run_waiting(step);
    }

    /// Restores a prepared transaction after a restart, and locks its writes again.
    pub(super) fn stay_prepared(&mut self, txn: TxnId, prepared: Prepared, step: &Step<'_>) {
        let written = prepared.writes.keys();
        let locks = written.map(|key| (*key, Mode::Exclusive)).collect();
        self.clock = self.clock.max(txn.stamp);
        if !step.config.breaks(Wrong::LocksNotTakenAgain) {
            self.locks.hold(txn, locks);
        }
        let prepared = ParticipantState::Prepared(prepared);
        self.participations.insert(txn, prepared);
    }

    /// Carries out the decision on a transaction (MLO §2).
    pub(super) fn on_decided(&mut self, txn: TxnId, commit: bool, step: &mut Step<'_>) {
        let Some(ParticipantState::Prepared(prepared)) = self.participations.get(&txn) else {
            return self.on_decided_unprepared(txn, commit, step);
        };
        step.outputs.cancel_timer(Timer::Doubt(txn));
        step.records.push(Record::Decided { txn, commit });

        // An abort needs no acknowledgement, and is not remembered (MLO §3).
        if commit {
            self.store.put(&prepared.writes);
            self.acknowledge(txn, step);
            if !step.config.breaks(Wrong::UnknownMeansAbortAfterForgetting) {
                self.remember(txn, step);
            } else {
                step.records.push(Record::Forgotten { txn });
            }
        }

        self.participations.remove(&txn);
        self.locks.release(txn);
        self.run_waiting(step);
    }

    /// Handles a repeated decision, or an abort before this node's vote.
    fn on_decided_unprepared(&mut self, txn: TxnId, commit: bool, step: &mut Step<'_>) {
        // The transaction is decided, so any execution that is still here will never get a vote.
        // Release its locks.
        self.give_up(txn, step);

        // An acknowledgement says that the commit was applied here, so it is repeated only for a
        // remembered commit. If the commit is settled and forgotten, the coordinator needs none.
        let is_applied = self.remembered.contains(&txn);
        let acknowledges_unknown = step.config.breaks(Wrong::CommitOfUnknownAnswersOk)
            || step.config.breaks(Wrong::UnknownMeansAbortAfterForgetting);
        if commit && (is_applied || acknowledges_unknown) {
            self.acknowledge(txn, step);
        }
    }

    /// Remembers a commit, because other participants may ask about it until all know the decision
    /// (BHG §7.4).
    fn remember(&mut self, txn: TxnId, step: &mut Step<'_>) {
        self.remembered.insert(txn);
        step.set_remote_timer(Timer::Remembered(txn), Span::Retry);
    }

    fn acknowledge(&self, txn: TxnId, step: &mut Step<'_>) {
        // The coordinator may forget the commit after the acknowledgement, so this node must not
        // lose it (MLO §3).
        let gate = Gate::durable_unless(step.config.breaks(Wrong::AckBeforeDecisionDurable));
        step.send_when_durable(txn.coordinator, Message::Acked { txn }, gate);
    }

    /// Forgets a commit that all participants have acknowledged.
    pub(super) fn on_settled(&mut self, txn: TxnId, step: &mut Step<'_>) {
        if self.remembered.remove(&txn) {
            step.outputs.cancel_timer(Timer::Remembered(txn));
            step.records.push(Record::Forgotten { txn });
        }
    }

    /// Acknowledges a remembered commit again, in case `Settled` was lost. A coordinator that has
    /// all acknowledgements replies by sending `Settled` again.
    pub(super) fn on_remembered_timeout(&mut self, txn: TxnId, step: &mut Step<'_>) {
        if self.remembered.contains(&txn) {
            self.acknowledge(txn, step);
            step.set_remote_timer(Timer::Remembered(txn), Span::Retry);
        }
    }
}
