//! The property of a single step of a participant.
//!
//! An *execution* is a period in which a transaction holds its locks on a participant. A restart or
//! a timeout loses the locks, and a duplicate request then begins a new execution. The coordinator
//! uses the results of the first execution that it hears of, and asks for a vote on that one.

use crate::{ParticipantState, TwoPhase};

use tribunal_machine::machine::NodeId;
use tribunal_search::system::Violation;

/// Checks Locks Are Held Throughout: a participant votes only for the execution whose locks it
/// holds.
pub(super) fn judge(node: NodeId, before: &TwoPhase, after: &TwoPhase) -> Vec<Violation> {
    let mut broken = Vec::new();
    for (txn, part) in after.participations() {
        // `prepared.execution` is the one that the vote is for. `execution` held the locks before
        // the step.
        if let ParticipantState::Prepared(prepared) = part
            && let Some(ParticipantState::Executed { execution, .. }) =
                before.participations().get(txn)
            && prepared.execution != *execution
        {
            let why = format!(
                "{node} votes for execution {:?} of {txn}, but holds the locks of {execution:?}",
                prepared.execution
            );
            broken.push(Violation::new("Locks Are Held Throughout", why));
        }
    }
    broken
}
