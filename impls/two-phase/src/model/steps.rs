//! The property of a single step.

use crate::{ParticipantState, TwoPhase};

use tribunal_machine::machine::NodeId;
use tribunal_search::system::Violation;

/// Checks Locks Are Held Throughout: the prepared execution is the one that the coordinator
/// counted.
pub(super) fn judge(node: NodeId, before: &TwoPhase, after: &TwoPhase) -> Vec<Violation> {
    let mut broken = Vec::new();
    for (txn, part) in after.participations() {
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
