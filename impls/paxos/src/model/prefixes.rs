//! Event sequences to interesting states of a Paxos cluster, from which checks can start.

use crate::{Message, Paxos, Request, Timer};
use tribunal_machine::NodeId;

use super::PaxosSystem;
use tribunal_search::bounds::Limit;
use tribunal_search::system::{Cue, Prefix};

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
        .then([Cue::Request(0, N1), settle()]),
        Prefix::new(
            "half-accepted",
            "n1 leads the first ballot and has proposed the first operation, which n2 has \
             accepted: its answer is under way",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Cue::Request(0, N1), Cue::Persist(N1)])
        .then([Cue::Deliver(N1, N2, any)]),
        Prefix::new(
            "unheard",
            "n1 leads the first ballot; n2 has prepared the second one, and nobody heard: with \
             --set phase1=1 it leads",
        )
        .then(elected())
        .then([Cue::Expire(N2, Timer::Election), Cue::Persist(N2)])
        .then([Cue::Lose(N2, N1, any), Cue::Lose(N2, N3, any)]),
        Prefix::new(
            "overtaken",
            "n1 led the first ballot and alone accepted the first operation; n2 leads the second \
             ballot and has the second operation decided with n3",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(elect(N1, N3))
        .then([Cue::Request(0, N1), Cue::Persist(N1), Cue::LoseAll])
        .then(elect(N2, N3))
        .then([Cue::LoseAll, Cue::Request(1, N2), Cue::Persist(N2)])
        .then([Cue::Lose(N2, N1, any), Cue::Settle(vec![N2, N3])]),
        Prefix::new(
            "late-promise",
            "n3 prepared the first ballot, and n2's promise of it is under way; n1 leads the \
             second ballot and has the first operation decided with n2",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then([Cue::Expire(N3, Timer::Election)])
        .then([Cue::Deliver(N3, N1, is_prepare)])
        .then([Cue::Deliver(N3, N2, is_prepare), Cue::Lose(N1, N3, any)])
        .then(elect(N1, N2))
        .then([Cue::Lose(N1, N3, any), Cue::Request(0, N1)])
        .then([Cue::Persist(N1), Cue::Lose(N1, N3, any)])
        .then([Cue::Settle(vec![N1, N2])]),
        Prefix::new(
            "gap",
            "n1 led the first ballot and proposed both operations; n2 has accepted the second, and \
             nobody else the first; only with --set window=2 or more",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(elected())
        .then([Cue::Request(0, N1), Cue::Persist(N1), Cue::LoseAll])
        .then([Cue::Request(1, N1), Cue::Persist(N1)])
        .then([Cue::Deliver(N1, N2, any), Cue::LoseAll]),
        Prefix::new(
            "lagging",
            "n1 leads the first ballot, had the first operation decided with n2, and compacted its \
             log; n3 was cut off",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Cue::Request(0, N1), Cue::Persist(N1)])
        .then([Cue::Lose(N1, N3, any), settle()])
        .then([Cue::Administer(N1, Request::Compact), Cue::Persist(N1)]),
        Prefix::new(
            "leased",
            "n1, whose clock is a unit ahead, leads the first ballot, and n2 has granted it a \
             lease; only with --set lease=…",
        )
        .then(elected())
        .then([Cue::Tick(N1), Cue::Expire(N1, Timer::Heartbeat)])
        .then([Cue::Lose(N1, N3, any), Cue::Settle(vec![N1, N2])]),
        Prefix::new(
            "succeeded",
            "n1 led the first ballot and had the first operation decided; n2 leads the second one \
             with a lease, and does not know yet what is decided; only with --set lease=…",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected())
        .then([Cue::Request(0, N1), settle()])
        .then(elect(N2, N3))
        .then([Cue::LoseAll, Cue::Expire(N2, Timer::Heartbeat)])
        .then([Cue::Deliver(N2, N3, |message| {
            matches!(message, Message::Heartbeat { .. })
        })])
        .then([Cue::Persist(N3)])
        .then([Cue::Deliver(N3, N2, |message| {
            matches!(message, Message::Following { .. })
        })]),
        Prefix::new(
            "restored",
            "n1 led the first ballot, had two operations decided, compacted its log and crashed",
        )
        .with_needs(&[(Limit::Operations, 2), (Limit::Retries, 1)])
        .then(elected())
        .then([Cue::Request(0, N1), settle(), Cue::Request(1, N1), settle()])
        .then([Cue::Administer(N1, Request::Compact), Cue::Persist(N1)])
        .then([Cue::Crash(N1, 0)]),
    ]
}

/// n1 leads, and all nodes have promised its ballot.
fn elected() -> Vec<Cue<Paxos>> {
    vec![Cue::Expire(N1, Timer::Election), settle()]
}

fn settle() -> Cue<Paxos> {
    Cue::Settle(vec![N1, N2, N3])
}

/// `acceptor` promises a ballot to `node`, which leads. Its messages to others stay in transit.
fn elect(node: NodeId, acceptor: NodeId) -> Vec<Cue<Paxos>> {
    vec![
        Cue::Expire(node, Timer::Election),
        Cue::Deliver(node, acceptor, is_prepare),
        Cue::Deliver(acceptor, node, |message| {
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
