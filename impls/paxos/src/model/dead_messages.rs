//! Finds dead messages: those that their receiver will ignore forever. The model need not deliver
//! them.
//!
//! A node prepares only ballots above its promise, and leads only the ballot that it has just
//! prepared. It restarts as a follower, with its durable promise or a higher one. So up to that
//! promise, a node never returns to a phase that it has left.

use crate::{Ballot, Config, Durable, Message, Paxos, Role};

pub(super) fn is_dead(
    config: &Config,
    message: &Message,
    receiver: &Paxos,
    durable: &Durable,
) -> bool {
    match *message {
        Message::Promise { ballot, .. } => !may_prepare(receiver, durable, ballot),
        Message::Accepted { ballot, .. } => !may_lead(receiver, durable, ballot),
        Message::Following { ballot, lease } => {
            // The leader uses this reply only for its quorum check and its lease.
            let is_counted = config.check_quorum || lease.is_some();
            !is_counted || !may_lead(receiver, durable, ballot)
        }
        Message::Refused { promised } => promised <= durable.promised,
        _ => false,
    }
}

/// Returns whether the node is in phase 1 of the ballot, or can still get there.
fn may_prepare(node: &Paxos, durable: &Durable, ballot: Ballot) -> bool {
    let is_preparing = node.promised == ballot && matches!(node.role, Role::Preparing(_));
    is_preparing || ballot > durable.promised
}

/// Returns whether the node is in phase 2 of the ballot, or can still get there.
fn may_lead(node: &Paxos, durable: &Durable, ballot: Ballot) -> bool {
    let is_leading = node.promised == ballot && node.leads();
    is_leading || may_prepare(node, durable, ballot)
}
