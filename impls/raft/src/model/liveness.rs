//! The recovery properties of Raft, and the states in which they apply. Each says that from certain
//! states, the cluster can still reach a goal within a small budget of events.
//!
//! In a `Recovery`, `from` selects those states, `to` is the goal, and `grant` the budget. With
//! `repairs`, stopped nodes first restart from their disks. `exists: true` demands that a path to
//! the goal exists.
//!
//! | property | from | goal | elections |
//! |---|---|---|---|
//! | `catches_up` | any state | all members have committed the leader's log | allowed |
//! | `answers_clients` | a leader has the latest term | the same, and no client waits | none |
//! | `goes_on` | some nodes are stopped, and a majority runs | a leader with a majority has committed its log | allowed |
//! | `termination` | a majority runs | a leader has a majority | allowed |
//!
//! In a budget, `Limit::Elections` counts election timeouts, and `Limit::Timers` the other
//! timeouts, such as heartbeats.
//!
//! `believed` returns a node's state in memory. `shown` returns it only if no output of the node
//! still waits for the disk.

use tribunal_machine::NodeId;
use tribunal_search::bounds::{Bounds, Limit};
use tribunal_search::cluster::Cluster;
use tribunal_search::simulate::PROGRESS;
use tribunal_search::system::{
    CATCHES_UP, Check, GOES_ON, IS_ANSWERED, LEADER_STAYS, LEFT_BEHIND, Property, Recovery,
    TAKES_WRITES,
};

use super::settings::{PRE_VOTE, SETTINGS};
use super::{RaftModel, Scope, membership_in};
use crate::{Entry, Membership, Message, Raft};

const TERMINATION: &str = "Termination";

pub(super) fn properties<A: Scope>() -> [Property<RaftModel<A>>; 4] {
    [
        catches_up(),
        answers_clients(),
        goes_on(),
        Property::left_behind(has_latest_leader, heartbeat_bounds),
    ]
}

/// Describes the states in which `property` is not checked, for the report. Some of these
/// properties are defined elsewhere, such as those of simulations.
pub(super) fn exemption(property: &str) -> Option<&'static str> {
    match property {
        IS_ANSWERED | LEFT_BEHIND => Some("while an election is needed, or a majority is missing"),
        GOES_ON => Some("while all nodes run, or no majority does"),
        TERMINATION | PROGRESS => Some("without a majority"),
        TAKES_WRITES => Some("without pre-vote, check-quorum or a majority of the voters"),
        LEADER_STAYS => {
            Some("without a majority, or if a node has missed its removal and holds no pre-votes")
        }
        _ => None,
    }
}

fn catches_up<A: Scope>() -> Property<RaftModel<A>> {
    Property {
        name: CATCHES_UP,
        about: "once all faults have ended, all members can catch up with a leader, and commit its \
                whole log",
        check: Check::Recoverable(Recovery {
            from: |_, _| true,
            to: all_caught_up,
            goal: "a cluster in which all have committed the same",
            grant: |bounds| election_bounds(bounds).with(Limit::Timers, 2),
            repairs: true,
            exists: true,
        }),
    }
}

/// No client waits forever while a leader stays in office. No election is allowed, because it would
/// answer the client with an unknown outcome.
fn answers_clients<A: Scope>() -> Property<RaftModel<A>> {
    Property {
        name: IS_ANSWERED,
        about: "once all faults have ended, the leader of the latest term can answer all waiting \
                clients, and commit its whole log, without another election",
        check: Check::Recoverable(Recovery {
            from: has_latest_leader,
            to: |system, cluster| all_caught_up(system, cluster) && !cluster.is_awaited(),
            goal: "a cluster in which all have committed the same and no client waits",
            grant: heartbeat_bounds,
            repairs: true,
            exists: true,
        }),
    }
}

fn goes_on<A: Scope>() -> Property<RaftModel<A>> {
    Property {
        name: GOES_ON,
        about: "while some nodes are stopped, a majority of the committed membership and of all \
                later ones can follow a leader, and commit its whole log",
        check: Check::Recoverable(Recovery {
            from: |system, cluster| {
                cluster.running().count() < cluster.size() && majorities_run(system, cluster)
            },
            to: |_, cluster| followed_leaders(cluster).any(is_ready_for_writes),
            goal: "a leader that a majority follows, and that has committed its whole log",
            grant: election_bounds,
            repairs: false,
            exists: true,
        }),
    }
}

pub(super) fn termination<A: Scope>() -> Property<RaftModel<A>> {
    Property {
        name: TERMINATION,
        about: "once all faults have ended, a leader can be elected that a majority follows",
        check: Check::Recoverable(Recovery {
            from: majorities_run,
            to: |_, cluster| followed_leaders(cluster).next().is_some(),
            goal: "a leader that a majority follows",
            grant: election_bounds,
            repairs: false,
            exists: true,
        }),
    }
}

fn majorities_run<A: Scope>(_: &RaftModel<A>, cluster: &Cluster<RaftModel<A>>) -> bool {
    has_majorities(cluster, &Vec::from_iter(cluster.running()))
}

/// Returns whether the nodes in `core`, which run and can reach each other, are enough to make
/// progress. They need a majority of the latest committed membership. They also need one of every
/// later membership that a node knows or may still learn, because an uncommitted entry may be
/// either committed or lost (Ongaro's dissertation, §4.1).
pub(super) fn has_majorities<A: Scope>(cluster: &Cluster<RaftModel<A>>, core: &[NodeId]) -> bool {
    if core.len() == cluster.size() {
        return true;
    }

    // Find the latest committed membership. The *ghost* is the model's record of all committed
    // entries. It misses an entry that is committed and compacted in one step, so also ask each
    // node for its membership at its commit index.
    let entries = cluster.ghost().committed.iter();
    let from_ghost =
        entries.filter_map(|(index, each)| Some((*index, membership_in(&each.entry)?)));
    let machines = || cluster.nodes().map(|node| cluster.believed(node));
    let from_nodes = machines()
        .map(|node| node.memberships.up_to(node.commit))
        .filter(|(_, membership)| !membership.voters.is_empty());
    let latest = from_ghost.chain(from_nodes).max_by_key(|(index, _)| *index);
    let (committed_at, committed) = latest.expect("a founder always knows a membership");

    let suffices = |membership: &Membership| membership.is_majority(core.iter().copied());
    // Checks the memberships after the committed one, among entries that follow the index
    // `previous`.
    let suffices_after = |previous: u64, entries: &[Entry]| {
        let later = entries
            .iter()
            .skip(committed_at.saturating_sub(previous) as usize);
        later.filter_map(membership_in).all(suffices)
    };
    // A later membership can be in a node's memory, on its disk, or in an append in flight.
    let on_disks = cluster.nodes().map(|node| &cluster.durable(node).log);
    let mut logs = machines().map(Raft::log).chain(on_disks);

    suffices(committed)
        && logs.all(|log| suffices_after(log.base().index, log.entries()))
        && cluster.messages().all(|envelope| match &envelope.message {
            Message::Append {
                previous, entries, ..
            } => suffices_after(previous.index, entries),
            _ => true,
        })
}

/// Returns whether there is a leader that has not removed itself, and no node is in a later term.
fn has_latest_leader<A: Scope>(_: &RaftModel<A>, cluster: &Cluster<RaftModel<A>>) -> bool {
    let latest = cluster
        .nodes()
        .map(|node| cluster.believed(node).term())
        .max();
    cluster.nodes().any(|id| {
        cluster.shown(id).is_some_and(|node| {
            node.leads() && Some(node.term()) == latest && node.membership().voters.contains(&id)
        })
    })
}

/// Returns the running leaders that a running majority knows as the leader of its term.
fn followed_leaders<A: Scope>(cluster: &Cluster<RaftModel<A>>) -> impl Iterator<Item = &Raft> {
    cluster.running().filter_map(|id| {
        let leader = cluster.shown(id).filter(|node| node.leads())?;
        let follows = |node: &Raft| node.term() == leader.term() && node.leader() == Some(id);
        let followers = cluster
            .running()
            .filter(|node| cluster.shown(*node).is_some_and(follows));
        leader.membership().is_majority(followers).then_some(leader)
    })
}

/// Returns whether a leader has committed its whole log, and accepts more writes.
fn is_ready_for_writes(leader: &Raft) -> bool {
    leader.has_committed_own_term()
        && leader.commit() == leader.log().last_index()
        && !leader.is_transferring()
}

/// Returns whether the latest leader accepts writes, and all members have committed its whole log.
fn all_caught_up<A: Scope>(_: &RaftModel<A>, cluster: &Cluster<RaftModel<A>>) -> bool {
    let shown = cluster.nodes().filter_map(|node| cluster.shown(node));
    let Some(leader) = shown
        .filter(|node| node.leads())
        .max_by_key(|node| node.term())
    else {
        return false;
    };
    let has_caught_up =
        |node: &Raft| node.term() == leader.term() && node.commit() == leader.commit();
    let mut members = leader.membership().members();
    is_ready_for_writes(leader)
        && members.all(|node| cluster.shown(node).is_some_and(has_caught_up))
}

/// Returns the budget for a recovery by heartbeats, without an election.
fn heartbeat_bounds(bounds: Bounds) -> Bounds {
    bounds.with(Limit::Elections, 0).with(Limit::Timers, 2)
}

/// Returns the budget of timeouts in which a connected majority can elect a leader.
///
/// Without pre-votes, that takes two elections. The first spreads the latest term, and the node
/// with the best log then wins the second.
///
/// With pre-votes, only nodes that ask learn of a later term, and nodes that know a leader refuse.
/// So it takes these steps:
///
/// 1. Each leader sends one heartbeat. The other nodes follow the latest leader, and earlier
///    leaders step down. That is at most one timer for each node.
/// 2. If there is no leader, the node with the best log asks for pre-votes, to learn of later
///    terms.
/// 3. The other nodes time out, and so forget their leader.
/// 4. The node with the best log asks again, and stands for election.
///
/// Steps 2 to 4 take an election timeout for each node, and a second one for the winner.
fn election_bounds(bounds: Bounds) -> Bounds {
    // Allow one more election if nodes can stop, because the stopped node may have been the only
    // one to know the latest term.
    let extra_election = u8::from(bounds.get(Limit::Halts) > 0);
    match bounds.setting(SETTINGS, PRE_VOTE.name) {
        0 => bounds
            .with(Limit::Elections, 2 + extra_election)
            .with(Limit::Timers, 1),
        _ => bounds
            .with(Limit::Elections, bounds.nodes + 1)
            .with(Limit::Timers, bounds.nodes),
    }
}
