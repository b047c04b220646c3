//! Event sequences to interesting states of two-phase commit, from which checks can start.

use crate::Message;
use tribunal_machine::NodeId;

use super::TwoPhaseSystem;
use tribunal_search::bounds::Limit;
use tribunal_search::system::{Prefix, PrefixStep};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

pub(super) fn prefixes() -> Vec<Prefix<TwoPhaseSystem>> {
    vec![
        Prefix::new(
            "half-executed",
            "n1 coordinates the first transaction; n2 has executed it, but n3 has not",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then([PrefixStep::Request(0, N1), PrefixStep::Settle(vec![N1, N2])]),
        prefix(
            "executed",
            "n1 coordinates the first transaction, n2 and n3 have executed it and are asked to \
             prepare",
            |message| matches!(message, Message::Prepare { .. }),
        ),
        prefix(
            "voted",
            "n1 coordinates the first transaction, n2 and n3 have voted, and their votes are in \
             flight",
            |message| matches!(message, Message::Voted { .. }),
        ),
        prefix(
            "committed",
            "n1 has committed the first transaction, and n2 and n3 do not know yet",
            |message| matches!(message, Message::Decided { .. }),
        ),
    ]
}

/// Returns a prefix in which n1 coordinates the first transaction, until the messages that match
/// `stay` are in transit.
fn prefix(
    name: &'static str,
    about: &'static str,
    stay: fn(&Message) -> bool,
) -> Prefix<TwoPhaseSystem> {
    Prefix::new(name, about)
        .with_needs(&[(Limit::Operations, 1)])
        .then([PrefixStep::Request(0, N1)])
        .then([PrefixStep::SettleBefore(vec![N1, N2, N3], stay)])
}
