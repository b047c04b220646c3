//! Termination: a participant in doubt asks for the decision.
//!
//! BHG is Bernstein, Hadzilacos & Goodman 1987, and MLO is Mohan, Lindsay & Obermarck 1986. An
//! *execution* is a period in which a transaction holds its locks on a participant.
//!
//! A participant that has voted yes can neither commit nor abort by itself. It asks the coordinator
//! and, because that node may be down, the other writers (cooperative termination, BHG §7.4):
//!
//! - a writer that knows of the commit reports it;
//! - a writer that has not voted yes aborts, and reports it: it drops its execution, and the
//!   coordinator does not count a later one;
//! - a writer that is in doubt itself does not answer. If all are, and the coordinator is down,
//!   they wait: two-phase commit blocks.
//!
//! A writer that does not know the transaction has not voted yes, or knows of an abort. It cannot
//! have forgotten a commit: that happens only after all writers, including the one in doubt, have
//! acknowledged the commit. Read-only participants forget a transaction when they vote, so they are
//! not asked.

use super::{
    CoordinatorState, Message, ParticipantState, Prepared, Step, Timer, TwoPhase, TxnId, Wrong,
};
use tribunal_machine::machine::{NodeId, Span};

impl TwoPhase {
    /// Asks for the decision. After its yes, a participant must not decide by itself (BHG §7.4).
    pub(super) fn on_doubt_timeout(&mut self, txn: TxnId, step: &mut Step<'_>) {
        if step.config.breaks(Wrong::UncertainParticipantDecides) {
            return self.on_decided(txn, false, step);
        }
        if let Some(ParticipantState::Prepared(prepared)) = self.participations.get(&txn) {
            inquire(txn, prepared, step);
        }
    }

    pub(super) fn on_inquire(&mut self, from: NodeId, txn: TxnId, step: &mut Step<'_>) {
        if txn.coordinator != step.config.id {
            return self.answer_as_participant(from, txn, step);
        }

        match self.coordinated.get(&txn) {
            Some(CoordinatorState::Committed { .. }) => {
                step.send(from, Message::Decided { txn, commit: true });
            }
            // No answer yet: the coordinator will decide, and send its decision.
            Some(_) => {
                if step.config.breaks(Wrong::RecoveryAbortsUndecidedInFlight) {
                    step.send(from, Message::Decided { txn, commit: false });
                }
            }
            None => self.presume_abort(from, txn, step),
        }
    }

    fn answer_as_participant(&mut self, from: NodeId, txn: TxnId, step: &mut Step<'_>) {
        // A node that is in doubt itself has nothing to report.
        if let Some(ParticipantState::Prepared(_)) = self.participations.get(&txn) {
            return;
        }
        let commit = self.remembered.contains(&txn);
        // After it reports an abort, this node must never vote yes on this execution. After a
        // commit, there is normally no execution left to give up.
        self.give_up(txn, step);
        step.send(from, Message::Decided { txn, commit });
    }

    /// Tells `from` that a transaction was aborted, because this coordinator does not know it. A
    /// coordinator remembers a commit until the asking node has acknowledged it (MLO §3).
    pub(super) fn presume_abort(&self, from: NodeId, txn: TxnId, step: &mut Step<'_>) {
        let mut decision = Message::Decided { txn, commit: false };
        if step.config.breaks(Wrong::PresumedCommit) {
            decision = Message::Decided { txn, commit: true };
        }
        step.send(from, decision);
    }
}

/// Asks all nodes that may know the decision, now and again later.
pub(super) fn inquire(txn: TxnId, prepared: &Prepared, step: &mut Step<'_>) {
    let mut asked = prepared.writers.clone();
    asked.insert(txn.coordinator);
    asked.remove(&step.config.id);
    if step.config.breaks(Wrong::OnlyTheCoordinatorIsAsked) {
        asked.retain(|node| *node == txn.coordinator);
    }
    if step.config.breaks(Wrong::InDoubtNobodyIsAsked) {
        asked.clear();
    }

    for node in asked {
        step.outputs.send(node, Message::Inquire { txn });
    }
    step.set_remote_timer(Timer::Doubt(txn), Span::Retry);
}
