//! Event sequences that lead to interesting states of a Raft cluster, from which a check can start.
//!
//! | step | meaning |
//! |---|---|
//! | `Expire(n, timer)` | a timer of `n` expires |
//! | `Deliver(from, to, matches)` | the first matching message arrives |
//! | `Lose(from, to, matches)` | all matching messages are lost |
//! | `Persist(n)` | the disk writes of `n` complete |
//! | `Settle(nodes)` | messages among these nodes arrive, and their disk writes complete, until nothing changes |
//! | `SettleBefore(nodes, matches)` | the same, but matching messages stay in flight |
//! | `Crash(n, k)` | `n` crashes, and `k` of its unfinished disk writes survive |
//! | `Request(i, n)` | `n` receives the clients' operation `i`; the writes come first, and then the reads |
//! | `Administer(n, request)` | `n` receives an operator's request |
//!
//! A prefix has three nodes, unless it says otherwise. `with_needs` names the events, such as
//! writes, that the bounds must allow for it.

use super::addresses::addresses_of;
use crate::Request::{Compact, Reconfigure};
use crate::{Change, Message, Raft, Timer};
use tribunal_machine::NodeId;

use tribunal_search::bounds::Limit;
use tribunal_search::system::PrefixStep::{
    Administer, Crash, Deliver, Expire, Lose, LoseAll, Persist, Request, Settle, SettleBefore,
};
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
        .then([Expire(N1, Timer::Heartbeat)]),
        // n1 is a candidate in term 1, and again in term 2 before n2's vote has arrived.
        Prefix::new(
            "late-grant",
            "n1 is a candidate in term 2, and n2's vote for term 1 is in flight to it",
        )
        .then(become_candidate(N1, N2))
        .then([Deliver(N1, N2, is_vote), Lose(N1, N3, any)])
        .then(become_candidate(N1, N2)),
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
        .then([LoseAll])
        .then(elect(N1, N3))
        .then([Persist(N1)]),
        Prefix::new(
            "contest",
            "n1 leads term 1 with n2's vote; n3 is a candidate, too, and its request to n2 is in \
             flight; only with --set pre-vote=1",
        )
        .then(pre_vote(N1, N2))
        .then(pre_vote(N3, N2))
        .then(vote(N1, N2))
        .then([(N1, N2), (N1, N3), (N3, N1)].map(|(from, to)| Lose(from, to, any))),
        Prefix::new(
            "behind",
            "n1 leads term 1 and has committed its first entry with n2; n3 received nothing",
        )
        .then(behind()),
        Prefix::new(
            "installing",
            "n1 leads term 1 and has compacted its log; its snapshot is on the way to n3, which has no entry",
        )
        .then(behind())
        .then([Administer(N1, Compact), Expire(N1, Timer::Heartbeat)])
        .then([SettleBefore(vec![N1, N2, N3], is_install)]),
        Prefix::new(
            "fallen",
            "n1 led term 1, committed its first entry with n2, and crashed; n3 received nothing",
        )
        .then(behind())
        .then([Crash(N1, 0), LoseAll]),
        Prefix::new(
            "contested",
            "n1 and n3 are candidates in term 1; n2 has voted for n1, and does not know of n3 yet",
        )
        .then(become_candidate(N1, N2))
        .then(become_candidate(N3, N2))
        .then([Persist(N1), Persist(N3)])
        .then([Deliver(N1, N2, is_vote), Persist(N2)])
        .then([Lose(N1, N3, any), Lose(N3, N1, any)]),
        Prefix::new(
            "shrunk",
            "n1 leads term 1 and has committed the removal of n2, which n3 has in its log",
        )
        .then(elected())
        .then([reconfigure(N1, Change::Remove(N2))])
        .then([Lose(N1, N2, any), Settle(vec![N1, N3])]),
        // Clients have sessions only if retries are allowed, and the snapshot should contain some.
        Prefix::new(
            "restored",
            "n1 led term 1, committed two operations, compacted its log and crashed",
        )
        .with_needs(&[(Limit::Operations, 2), (Limit::Retries, 1)])
        .then(elected())
        .then([Request(0, N1), settle(), Request(1, N1), settle()])
        .then([Expire(N1, Timer::Heartbeat), settle()])
        .then([Administer(N1, Compact), Persist(N1)])
        .then([Crash(N1, 0)]),
        Prefix::new(
            "deposed",
            "n1 led term 1 and received a read; n2 confirmed that n1 still leads, and then \
             became leader of term 2 with n3's vote",
        )
        .with_needs(&[(Limit::Operations, 1), (Limit::Reads, 2)])
        .then(elected())
        .then([Request(1, N1), Deliver(N1, N2, any)])
        .then([Lose(N1, N3, any)])
        .then(elect(N2, N3))
        .then([Lose(N2, N1, is_vote)]),
        Prefix::new(
            "overtaken",
            "n1 led term 1, and only n1 has two operations; n2 leads term 2, has committed its \
             first entry with n3, and compacted its log",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(elected())
        .then([Request(0, N1), Request(1, N1), Persist(N1)])
        .then([LoseAll])
        .then(elect(N2, N3))
        .then([Lose(N2, N1, any), Settle(vec![N2, N3])])
        .then([Administer(N2, Compact), Persist(N2)])
        .then([LoseAll]),
        Prefix::new(
            "split-change",
            "n1 led term 1, and only n1 has the entry that removes n4; n2 leads term 2 with the \
             votes of n3 and n4, and its first appends are in flight",
        )
        .with_nodes(4)
        .then(elected_by_all())
        .then([reconfigure(N1, Change::Remove(N4))])
        .then([Persist(N1), LoseAll])
        .then(elect(N2, N3))
        .then(vote(N2, N4))
        .then([Deliver(N2, N1, is_vote), Persist(N1)]),
        Prefix::new(
            "joined",
            "n1 leads term 1, and n4 is a learner with the whole log; only with --set spares=1",
        )
        .with_nodes(4)
        .then(elected_by_all())
        .then([Administer(N1, crate::Request::add_learner_at(N4, addresses_of(N4)[0]))])
        .then([Expire(N1, Timer::Heartbeat)])
        .then([Settle(vec![N1, N2, N3, N4])]),
        Prefix::new(
            "leaving",
            "n1 leads term 1, and has received a command, and then a request to remove itself; \
             its appends are in flight",
        )
        .with_nodes(4)
        .with_needs(&[(Limit::Operations, 1)])
        .then(elected_by_all())
        .then([Request(0, N1), Persist(N1)])
        .then([reconfigure(N1, Change::Remove(N1))])
        .then([Persist(N1)]),
    ]
}

/// n1 led term 1 and n2 leads term 2, each with an entry that no other node has.
fn rivals() -> Vec<PrefixStep<Raft>> {
    [
        elect(N1, N3),
        vec![Deliver(N1, N2, is_vote), Persist(N1), LoseAll],
        elect(N2, N3),
        vec![Deliver(N2, N1, is_vote), Persist(N1), Persist(N2)],
    ]
    .concat()
}

/// n1 leads term 1, and all nodes know that its first entry is committed.
fn elected() -> Vec<PrefixStep<Raft>> {
    let rounds = vec![settle(), Expire(N1, Timer::Heartbeat), settle()];
    [elect(N1, N3), rounds].concat()
}

/// n1 leads term 1, and n2 knows that n1's first entry is committed. n3 has received nothing.
fn behind() -> Vec<PrefixStep<Raft>> {
    vec![
        Expire(N1, Timer::Election),
        Persist(N1),
        Lose(N1, N3, any),
        Settle(vec![N1, N2]),
        Expire(N1, Timer::Heartbeat),
        Settle(vec![N1, N2]),
        Lose(N1, N3, any),
    ]
}

/// Like `elected`, but with four nodes.
fn elected_by_all() -> Vec<PrefixStep<Raft>> {
    let expire = |timer| [Expire(N1, timer), Settle(vec![N1, N2, N3, N4])];
    [expire(Timer::Election), expire(Timer::Heartbeat)].concat()
}

fn reconfigure(leader: NodeId, change: Change) -> PrefixStep<Raft> {
    Administer(leader, Reconfigure(change))
}

fn settle() -> PrefixStep<Raft> {
    Settle(vec![N1, N2, N3])
}

/// `node` learns that `voter` would vote for it, and starts an election.
fn pre_vote(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    vec![
        Expire(node, Timer::Election),
        Deliver(node, voter, |message| {
            matches!(message, Message::PreVote { .. })
        }),
        Deliver(voter, node, |message| {
            matches!(message, Message::PreVoteReply { .. })
        }),
    ]
}

/// `voter` elects `node`, whose other requests and first appends stay in transit.
fn elect(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    [become_candidate(node, voter), vote(node, voter)].concat()
}

/// `node` becomes a candidate. If it holds a pre-vote first, `voter` grants it.
fn become_candidate(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    let is_not_pre_vote = |message: &Message| {
        !matches!(
            message,
            Message::PreVote { .. } | Message::PreVoteReply { .. }
        )
    };
    vec![
        Expire(node, Timer::Election),
        SettleBefore(vec![node, voter], is_not_pre_vote),
    ]
}

/// Delivers `node`'s request for a vote to `voter`, and the reply.
fn vote(node: NodeId, voter: NodeId) -> Vec<PrefixStep<Raft>> {
    vec![
        Deliver(node, voter, is_vote),
        Deliver(voter, node, |message| {
            matches!(message, Message::VoteReply { .. })
        }),
    ]
}

fn is_vote(message: &Message) -> bool {
    matches!(message, Message::Vote { .. })
}

fn is_install(message: &Message) -> bool {
    matches!(message, Message::Install { .. })
}

fn any(_: &Message) -> bool {
    true
}
