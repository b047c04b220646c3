//! Event sequences that lead to interesting states of a Raft cluster, from which a check can start.

use crate::{Change, Message, Raft, Request, Timer};
use tribunal_machine::NodeId;

use tribunal_search::bounds::Limit;
use tribunal_search::system::{ModelSystem, Prefix, PrefixStep};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);
const N4: NodeId = NodeId(4);

pub(super) fn prefixes<S: ModelSystem<Machine = Raft>>() -> Vec<Prefix<S>> {
    vec![
        Prefix::new(
            "elected",
            "n1 leads term 1, and all nodes know that its first entry is committed",
        )
        .then(elected()),
        Prefix::new(
            "leading",
            "n1 leads term 1 with n3's vote; its first appends and heartbeats are in flight",
        )
        .then(elect(N1, N3))
        .then([PrefixStep::Expire(N1, Timer::Heartbeat)]),
        Prefix::new(
            "late-grant",
            "n1 is a candidate in term 2, and n2's vote for term 1 is in flight to it",
        )
        .then([PrefixStep::Expire(N1, Timer::Election)])
        .then([
            PrefixStep::Deliver(N1, N2, is_vote),
            PrefixStep::Lose(N1, N3, any),
        ])
        .then([PrefixStep::Expire(N1, Timer::Election)]),
        Prefix::new(
            "rivals",
            "n1 led term 1 and n2 leads term 2, each with an entry that no other \
             node has; n2's appends are in flight",
        )
        .then(rivals()),
        Prefix::new(
            "figure-8",
            "n1 led term 1, n2 led term 2, n1 leads term 3 with n3's vote; both have entries \
             that no other node has",
        )
        .then(rivals())
        .then([PrefixStep::LoseAll])
        .then(elect(N1, N3))
        .then([PrefixStep::Persist(N1)]),
        Prefix::new(
            "contest",
            "n1 leads term 1 with n2's vote; n3 is a candidate, too, and its request to n2 is in \
             flight; only with --set pre-vote=1",
        )
        .then(pre_vote(N1, N2))
        .then(pre_vote(N3, N2))
        .then(vote(N1, N2))
        .then([(N1, N2), (N1, N3), (N3, N1)].map(|(from, to)| PrefixStep::Lose(from, to, any))),
        Prefix::new(
            "behind",
            "n1 leads term 1 and has committed its first entry with n2; n3 received nothing",
        )
        .then(behind()),
        Prefix::new(
            "fallen",
            "n1 led term 1, committed its first entry with n2, and crashed; n3 received nothing",
        )
        .then(behind())
        .then([PrefixStep::Crash(N1, 0), PrefixStep::LoseAll]),
        Prefix::new(
            "contested",
            "n1 and n3 are candidates in term 1; n2 has voted for n1, and does not know of n3 yet",
        )
        .then([PrefixStep::Expire(N1, Timer::Election)])
        .then([PrefixStep::Expire(N3, Timer::Election)])
        .then([PrefixStep::Persist(N1), PrefixStep::Persist(N3)])
        .then([
            PrefixStep::Deliver(N1, N2, is_vote),
            PrefixStep::Persist(N2),
        ])
        .then([PrefixStep::Lose(N1, N3, any), PrefixStep::Lose(N3, N1, any)]),
        Prefix::new(
            "shrunk",
            "n1 leads term 1 and has committed the removal of n2, which n3 has in its log",
        )
        .then(elected())
        .then([reconfigure(N1, Change::Remove(N2))])
        .then([
            PrefixStep::Lose(N1, N2, any),
            PrefixStep::Settle(vec![N1, N3]),
        ]),
        Prefix::new(
            "restored",
            "n1 led term 1, committed two operations, compacted its log and crashed",
        )
        .with_needs(&[(Limit::Operations, 2), (Limit::Retries, 1)])
        .then(elected())
        .then([
            PrefixStep::Request(0, N1),
            settle(),
            PrefixStep::Request(1, N1),
            settle(),
        ])
        .then([PrefixStep::Expire(N1, Timer::Heartbeat), settle()])
        .then([
            PrefixStep::Administer(N1, Request::Compact),
            PrefixStep::Persist(N1),
        ])
        .then([PrefixStep::Crash(N1, 0)]),
        Prefix::new(
            "deposed",
            "n1 led term 1 and received a read; n2 confirmed that n1 still leads, and then \
             became leader of term 2 with n3's vote",
        )
        .with_needs(&[(Limit::Operations, 1), (Limit::Reads, 2)])
        .then(elected())
        .then([PrefixStep::Request(1, N1), PrefixStep::Deliver(N1, N2, any)])
        .then([PrefixStep::Lose(N1, N3, any)])
        .then(elect(N2, N3))
        .then([PrefixStep::Lose(N2, N1, is_vote)]),
        Prefix::new(
            "overtaken",
            "n1 led term 1, and only n1 has two operations; n2 leads term 2, has committed its \
             first entry with n3, and compacted its log",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(elected())
        .then([
            PrefixStep::Request(0, N1),
            PrefixStep::Request(1, N1),
            PrefixStep::Persist(N1),
        ])
        .then([PrefixStep::LoseAll])
        .then(elect(N2, N3))
        .then([
            PrefixStep::Lose(N2, N1, any),
            PrefixStep::Settle(vec![N2, N3]),
        ])
        .then([
            PrefixStep::Administer(N2, Request::Compact),
            PrefixStep::Persist(N2),
        ])
        .then([PrefixStep::LoseAll]),
        Prefix::new(
            "split-change",
            "n1 led term 1, and only n1 has the entry that removes n4; n2 leads term 2 with the \
             votes of n3 and n4, and its first appends are in flight",
        )
        .with_nodes(4)
        .then(elected_by_all())
        .then([reconfigure(N1, Change::Remove(N4))])
        .then([PrefixStep::Persist(N1), PrefixStep::LoseAll])
        .then(elect(N2, N3))
        .then(vote(N2, N4))
        .then([
            PrefixStep::Deliver(N2, N1, is_vote),
            PrefixStep::Persist(N1),
        ]),
        Prefix::new(
            "joined",
            "n1 leads term 1, and n4 is a learner with the whole log; only with --set spares=1",
        )
        .with_nodes(4)
        .then(elected_by_all())
        .then([reconfigure(N1, Change::AddLearner(N4))])
        .then([PrefixStep::Expire(N1, Timer::Heartbeat)])
        .then([PrefixStep::Settle(vec![N1, N2, N3, N4])]),
        Prefix::new(
            "leaving",
            "n1 leads term 1, and has received a command, and then a request to remove itself; \
             its appends are in flight",
        )
        .with_nodes(4)
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected_by_all())
        .then([PrefixStep::Request(0, N1), PrefixStep::Persist(N1)])
        .then([reconfigure(N1, Change::Remove(N1))])
        .then([PrefixStep::Persist(N1)]),
    ]
}

fn rivals() -> Vec<PrefixStep<Raft>> {
    [
        elect(N1, N3),
        vec![
            PrefixStep::Deliver(N1, N2, is_vote),
            PrefixStep::Persist(N1),
            PrefixStep::LoseAll,
        ],
        elect(N2, N3),
        vec![
            PrefixStep::Deliver(N2, N1, is_vote),
            PrefixStep::Persist(N1),
            PrefixStep::Persist(N2),
        ],
    ]
    .concat()
}

/// n1 leads term 1, and all nodes know that its first entry is committed.
fn elected() -> Vec<PrefixStep<Raft>> {
    let rounds = vec![settle(), PrefixStep::Expire(N1, Timer::Heartbeat), settle()];
    [elect(N1, N3), rounds].concat()
}

/// n1 leads term 1. n2 knows that its first entry is committed, but n3 does not.
fn behind() -> Vec<PrefixStep<Raft>> {
    vec![
        PrefixStep::Expire(N1, Timer::Election),
        PrefixStep::Persist(N1),
        PrefixStep::Lose(N1, N3, any),
        PrefixStep::Settle(vec![N1, N2]),
        PrefixStep::Expire(N1, Timer::Heartbeat),
        PrefixStep::Settle(vec![N1, N2]),
        PrefixStep::Lose(N1, N3, any),
    ]
}

/// The same, with four nodes.
fn elected_by_all() -> Vec<PrefixStep<Raft>> {
    let everybody = || PrefixStep::Settle(vec![N1, N2, N3, N4]);
    vec![
        PrefixStep::Expire(N1, Timer::Election),
        everybody(),
        PrefixStep::Expire(N1, Timer::Heartbeat),
        everybody(),
    ]
}

fn reconfigure(leader: NodeId, change: Change) -> PrefixStep<Raft> {
    PrefixStep::Administer(leader, Request::Reconfigure(change))
}

fn settle() -> PrefixStep<Raft> {
    PrefixStep::Settle(vec![N1, N2, N3])
}

/// `node` learns that `voter` would vote for it, and starts an election.
fn pre_vote(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    vec![
        PrefixStep::Expire(node, Timer::Election),
        PrefixStep::Deliver(node, voter, |message| {
            matches!(message, Message::PreVote { .. })
        }),
        PrefixStep::Deliver(voter, node, |message| {
            matches!(message, Message::PreVoteReply { .. })
        }),
    ]
}

/// `voter` elects `node`, whose other requests and first appends stay in transit.
fn elect(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    [
        vec![PrefixStep::Expire(node, Timer::Election)],
        vote(node, voter),
    ]
    .concat()
}

fn vote(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    vec![
        PrefixStep::Deliver(node, voter, is_vote),
        PrefixStep::Deliver(voter, node, |message| {
            matches!(message, Message::VoteReply { .. })
        }),
    ]
}

fn is_vote(message: &Message) -> bool {
    matches!(message, Message::Vote { .. })
}

fn any(_: &Message) -> bool {
    true
}
