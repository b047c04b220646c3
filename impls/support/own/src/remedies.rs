//! Advice for the author of a protocol on a violated progress property, or on a fault in a
//! counterexample.

use tribunal_machine::assumptions::Links;
use tribunal_search::judge::NO_STUCK_STATE;
use tribunal_search::simulate::PROGRESS;
use tribunal_search::system::{
    IS_ANSWERED, LEADER_STAYS, LEFT_BEHIND, PathFault, STATE_IS_BOUNDED, TAKES_WRITES,
};

/// Returns the usual fix for a violated property, with the method of [`Protocol`](crate::Protocol)
/// that withdraws the promise.
pub(crate) fn for_property(property: &str, links: Links) -> Option<&'static str> {
    Some(match property {
        NO_STUCK_STATE | IS_ANSWERED if links.are_reliable() => {
            "answer or refuse each request. If a client may wait here, or be refused forever, say so in \
             `Protocol::may_wait` or `Protocol::must_answer`"
        }
        PROGRESS if links.are_reliable() => {
            "if these nodes need not serve by themselves, return false from `Protocol::must_progress`"
        }
        NO_STUCK_STATE | IS_ANSWERED => {
            "any message can be lost, so send it again from a timer, or refuse a request that \
             waits for it. If a client may wait here, or be refused forever, say so in `Protocol::may_wait` or `Protocol::must_answer`"
        }
        PROGRESS => {
            "any message can be lost, so send it again from a timer. If these nodes need not serve \
             by themselves, return false from `Protocol::must_progress`"
        }
        LEFT_BEHIND => {
            "a node that missed a message needs a timer that lets it catch up. \
             `Protocol::left_behind` says what must be true in the end"
        }
        LEADER_STAYS => {
            "a leader needs heartbeats that restart the timers of the others. If leaders take \
             turns, return false from `Protocol::must_keep_leader`"
        }
        STATE_IS_BOUNDED => {
            "remove a request from each table once it is answered. If a node keeps them on \
             purpose, return `Growth::Anything` from `Protocol::growth`"
        }
        TAKES_WRITES => {
            "a node with only some of its links must not disturb a majority. If the protocol does \
             not promise that, return false from `Protocol::survives_partial_partitions`"
        }
        _ => return None,
    })
}

/// Returns advice that names the assumption that rules out a fault.
pub(crate) fn for_fault(fault: PathFault) -> &'static str {
    match fault {
        PathFault::Crash => "if the protocol need not survive that, state `Assumption::NoCrashes`",
        PathFault::Duplicate | PathFault::Loss => {
            "if the protocol need not survive that, state `Assumption::ReliableLinks`"
        }
        PathFault::Overtaking => {
            "if the protocol need not survive that, state `Assumption::OrderedLinks`"
        }
    }
}
