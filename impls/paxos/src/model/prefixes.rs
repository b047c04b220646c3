//! Event sequences to interesting states of a Paxos cluster, from which checks can start.
//!
//! `Deliver` and `Lose` name the sender first. Some prefixes need a setting: `phase1` and `phase2`
//! are the sizes of the quorums, so with `phase1=1` a node leads without any other's promise.

use crate::Request::Compact;
use crate::{Message, Paxos, Timer};
use tribunal_machine::NodeId;

use super::PaxosSystem;
use tribunal_search::bounds::Limit;
use tribunal_search::system::PrefixStep::{
    Administer, Crash, Deliver, Expire, Lose, LoseAll, Persist, Request, Settle, Tick,
};
use tribunal_search::system::{Prefix, PrefixStep};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

pub(super) fn prefixes() -> Vec<Prefix<PaxosSystem>> {
    vec![
        Prefix::new("elected", "n1 leads the first ballot").then(elected()),
        Prefix::new(
            "decided",
            "n1 leads the first ballot and has the first operation decided; the others have \
             accepted it, and do not know that it is decided",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Request(0, N1), settle()]),
        Prefix::new(
            "half-accepted",
            "n1 leads the first ballot and has proposed the first operation, which n2 has \
             accepted: its response is in flight",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Request(0, N1), Persist(N1)])
        .then([Deliver(N1, N2, any)]),
        Prefix::new(
            "unheard",
            "n1 leads the first ballot; n2 has prepared the second one, and nobody heard: with \
             --set phase1=1 it leads",
        )
        .then(elected())
        .then([Expire(N2, Timer::Election), Persist(N2)])
        .then([Lose(N2, N1, any), Lose(N2, N3, any)]),
        Prefix::new(
            "overtaken",
            "n1 led the first ballot and alone accepted the first operation; n2 leads the second \
             ballot and has the second operation decided with n3",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(elect(N1, N3))
        .then([Request(0, N1), Persist(N1), LoseAll])
        .then(elect(N2, N3))
        .then([LoseAll, Request(1, N2), Persist(N2)])
        .then([Lose(N2, N1, any), Settle(vec![N2, N3])]),
        Prefix::new(
            "late-promise",
            "n3 prepared the first ballot, and n2's promise of it is under way; n1 leads the \
             second ballot and has the first operation decided with n2",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then([Expire(N3, Timer::Election)])
        .then([Deliver(N3, N1, is_prepare)])
        .then([Deliver(N3, N2, is_prepare), Lose(N1, N3, any)])
        .then(elect(N1, N2))
        .then([Lose(N1, N3, any), Request(0, N1)])
        .then([Persist(N1), Lose(N1, N3, any)])
        .then([Settle(vec![N1, N2])]),
        Prefix::new(
            "gap",
            "n1 led the first ballot and proposed both operations; n2 has accepted the second, and \
             nobody else the first; only with --set window=2 or more",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(elected())
        .then([Request(0, N1), Persist(N1), LoseAll])
        .then([Request(1, N1), Persist(N1)])
        .then([Deliver(N1, N2, any), LoseAll]),
        Prefix::new(
            "lagging",
            "n1 leads the first ballot, had the first operation decided with n2, and compacted its \
             log; n3 was cut off",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Request(0, N1), Persist(N1)])
        .then([Lose(N1, N3, any), settle()])
        .then([Administer(N1, Compact), Persist(N1)]),
        Prefix::new(
            "fetching",
            "n1 has decided the first operation by itself, and compacted its log; n2 has asked for \
             what it missed; only with --nodes 2 --set phase2=1",
        )
        .with_nodes(2)
        .with_needs(&[(Limit::Operations, 1)])
        .then(elect(N1, N2))
        .then([Request(0, N1), Persist(N1), LoseAll])
        .then([Administer(N1, Compact), Persist(N1)])
        .then([Expire(N1, Timer::Heartbeat), Deliver(N1, N2, any)]),
        Prefix::new(
            "leased",
            "n1, whose clock is a unit ahead, leads the first ballot, and n2 has granted it a \
             lease; only with --set lease=…",
        )
        .then(elected())
        .then([Tick(N1), Expire(N1, Timer::Heartbeat)])
        .then([Lose(N1, N3, any), Settle(vec![N1, N2])]),
        Prefix::new(
            "succeeded",
            "n1 led the first ballot and had the first operation decided; n2 leads the second one \
             with a lease, and does not know yet what is decided; only with --set lease=…",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Request(0, N1), settle()])
        .then(elect(N2, N3))
        .then([LoseAll, Expire(N2, Timer::Heartbeat)])
        .then([Deliver(N2, N3, |message| {
            matches!(message, Message::Heartbeat { .. })
        })])
        .then([Persist(N3)])
        .then([Deliver(N3, N2, |message| {
            matches!(message, Message::Following { .. })
        })]),
        // Clients have sessions only if retries are allowed, and the snapshot should contain some.
        // The 0 in `Crash` is the number of unfinished disk writes that survive.
        Prefix::new(
            "restored",
            "n1 led the first ballot, had two operations decided, compacted its log and crashed",
        )
        .with_needs(&[(Limit::Operations, 2), (Limit::Retries, 1)])
        .then(elected())
        .then([Request(0, N1), settle(), Request(1, N1), settle()])
        .then([Administer(N1, Compact), Persist(N1)])
        .then([Crash(N1, 0)]),
    ]
}

/// n1 leads, and all nodes have promised its ballot.
fn elected() -> Vec<PrefixStep<Paxos>> {
    vec![Expire(N1, Timer::Election), settle()]
}

/// Delivers all messages and completes all disk writes, until nothing changes.
fn settle() -> PrefixStep<Paxos> {
    Settle(vec![N1, N2, N3])
}

/// `acceptor` promises a ballot to `node`, which then leads. The messages from `node` to other
/// nodes stay in transit.
fn elect(node: NodeId, acceptor: NodeId) -> Vec<PrefixStep<Paxos>> {
    vec![
        Expire(node, Timer::Election),
        Deliver(node, acceptor, is_prepare),
        Deliver(acceptor, node, |message| {
            matches!(message, Message::Promise { .. })
        }),
    ]
}

fn is_prepare(message: &Message) -> bool {
    matches!(message, Message::Prepare { .. })
}

fn any(_: &Message) -> bool {
    true
}
