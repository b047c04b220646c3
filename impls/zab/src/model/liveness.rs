//! The liveness properties of Zab's model. Each says that once faults have ended, the cluster can
//! still reach a good state.
//!
//! Each is a `Recovery`: from every state of a search in which `from` holds, the checker looks for
//! a path without faults to a state in which `to` holds. `grant` returns the bounds of that path.
//! With `repairs`, stopped nodes restart first. `exists: true` demands that there is such a path;
//! `false` would demand that there is none.
//!
//! `cluster.shown(node)` returns a node's state machine, or `None` while its outputs wait for its
//! disk, because no other node has seen that state yet. The type parameter `A: Scope` says whether
//! all of Zab is checked, or only its elections.
//!
//! A leader is *established* once a quorum has taken over its history. `zab.current()` is the epoch
//! of the last history that a node has taken over.

use crate::{Role, Zab};
use tribunal_machine::NodeId;

use super::settings::{ROUNDS, SETTINGS};
use super::{Scope, ZabModel};
use tribunal_search::bounds::{Bounds, Limit};
use tribunal_search::cluster::Cluster;
use tribunal_search::simulate::PROGRESS;
use tribunal_search::system::{
    CATCHES_UP, Check, GOES_ON, IS_ANSWERED, LEADER_STAYS, Property, Recovery, TAKES_WRITES,
};

const TERMINATION: &str = "Termination";

/// The number of election rounds that a recovery may take. One round is not enough: a leader that
/// steps down begins a second round, and other nodes may still be in an earlier round.
const RECOVERY_ROUNDS: u8 = 3;

/// Returns the liveness properties of `zab`. The system `zab-election` has `termination` instead.
pub(super) fn properties<A: Scope>() -> [Property<ZabModel<A>>; 3] {
    [catches_up(), answers_clients(), goes_on()]
}

/// Describes the cases in which `property` is not checked. The text completes a line of the report,
/// such as "judged in 7 of 9 states; not …". Some of these properties are defined elsewhere, such
/// as those of simulations. The texts name these settings:
///
/// - `check-quorum`: a leader that cannot reach a quorum steps down.
/// - `settle-late`: an election waits for a better vote. Only with this setting does the model
///   record all votes, so that it can compare the counted votes with those that were sent.
/// - `counter-max`: an epoch has only this many zxids.
pub(super) fn exemption(property: &str) -> Option<&'static str> {
    Some(match property {
        GOES_ON => "where all nodes run, or no quorum does",
        TERMINATION => "without a running quorum, which no election survives",
        TAKES_WRITES => {
            "without check-quorum, nor with more than three voters, where the published election may \
             keep choosing a node that few reach"
        }
        PROGRESS => {
            "without a quorum of voters, nor without check-quorum, where a leader may wait forever \
             for a silent follower"
        }
        "Counted Votes Were Cast" => "in full without settle-late",
        LEADER_STAYS => "with counter-max, which makes leaders step down",
        _ => return None,
    })
}

fn catches_up<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: CATCHES_UP,
        about: "once all faults have ended, all nodes can catch up with their leader, and deliver \
                its whole history",
        check: Check::Recoverable(Recovery {
            from: |_, _| true,
            to: |_, cluster| {
                leaders(cluster).any(|(_, leader)| {
                    cluster
                        .nodes()
                        .all(|node| has_caught_up(cluster, node, leader))
                })
            },
            goal: "a cluster in which all have delivered the same",
            grant: election_bounds,
            repairs: true,
            exists: true,
        }),
    }
}

/// No client waits forever.
///
/// The path may have no timeout. A connection between two nodes loses no message unless it breaks,
/// so correct Zab needs none. And a timeout would hide a bug that loses a proposal or a commit: the
/// leader would step down, and respond that the outcome is unknown.
fn answers_clients<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: IS_ANSWERED,
        about: "once all faults have ended, and without any timeout, a leader can answer all \
                waiting clients, and its followers can deliver its whole history",
        check: Check::Recoverable(Recovery {
            from: |_, _| true,
            to: |_, cluster| !cluster.is_awaited() && have_followers_caught_up(cluster),
            goal: "a cluster in which no client waits and no follower is behind",
            grant: |bounds| {
                election_bounds(bounds)
                    .with(Limit::Elections, 0)
                    .with(Limit::Timers, 0)
            },
            repairs: true,
            exists: true,
        }),
    }
}

fn goes_on<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: GOES_ON,
        about: "while some nodes are stopped, a quorum can establish a leader, and deliver its \
                whole history",
        check: Check::Recoverable(Recovery {
            from: |system, cluster| {
                cluster.running().count() < cluster.size() && system.is_quorum(cluster.running())
            },
            to: |system, cluster| {
                leaders(cluster).any(|(id, leader)| {
                    let followers = supporters(cluster, id, leader);
                    system.is_quorum(followers.filter(|node| has_caught_up(cluster, *node, leader)))
                })
            },
            goal: "a running quorum that has delivered the whole history of its leader",
            grant: election_bounds,
            repairs: false,
            exists: true,
        }),
    }
}

pub(super) fn termination<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: TERMINATION,
        about: "once all faults have ended, a leader can be established that a quorum follows",
        check: Check::Recoverable(Recovery {
            from: |system, cluster| system.is_quorum(cluster.running()),
            to: |system, cluster| {
                leaders(cluster)
                    .any(|(id, leader)| system.is_quorum(supporters(cluster, id, leader)))
            },
            goal: "an established leader that a quorum follows",
            grant: election_bounds,
            repairs: false,
            exists: true,
        }),
    }
}

/// Returns the budget for an election: a timeout of each kind for each node. Followers give up on a
/// leader, or ask again, and a leader gives up on its followers.
pub(super) fn election_bounds(bounds: Bounds) -> Bounds {
    bounds
        .with(Limit::Elections, bounds.nodes)
        .with(Limit::Timers, bounds.nodes)
        .with_setting(SETTINGS, ROUNDS.name, RECOVERY_ROUNDS)
}

/// The established leaders that run.
fn leaders<A: Scope>(cluster: &Cluster<ZabModel<A>>) -> impl Iterator<Item = (NodeId, &Zab)> {
    let shown = cluster
        .running()
        .filter_map(|node| Some((node, cluster.shown(node)?)));
    shown.filter(|(_, zab)| zab.is_established())
}

/// The nodes that a leader considers its followers and observers.
fn learners(zab: &Zab) -> impl Iterator<Item = NodeId> {
    let learners = match &zab.role {
        Role::Leading(leading) => Some(leading.learners.keys()),
        Role::Looking(_) | Role::Following(_) => None,
    };
    learners.into_iter().flatten().copied()
}

/// The leader, and the running nodes that follow it in its epoch.
fn supporters<A: Scope>(
    cluster: &Cluster<ZabModel<A>>,
    id: NodeId,
    leader: &Zab,
) -> impl Iterator<Item = NodeId> {
    let follows = move |zab: &Zab| zab.leader() == Some(id) && zab.current() == leader.current();
    cluster
        .running()
        .filter(move |node| *node == id || cluster.shown(*node).is_some_and(follows))
}

/// Returns whether a node has delivered the whole history of this leader.
fn has_caught_up<A: Scope>(cluster: &Cluster<ZabModel<A>>, node: NodeId, leader: &Zab) -> bool {
    let end = (leader.current(), leader.history().last());
    cluster
        .shown(node)
        .is_some_and(|zab| (zab.current(), zab.committed()) == end)
}

/// Returns whether the followers and observers of each established leader have caught up with it.
fn have_followers_caught_up<A: Scope>(cluster: &Cluster<ZabModel<A>>) -> bool {
    // Unlike `shown`, `believed` also returns a node whose outputs still wait for its disk.
    let nodes = cluster.nodes().map(|node| cluster.believed(node));
    let mut leaders = nodes.filter(|zab| zab.is_established());
    leaders.all(|leader| learners(leader).all(|node| has_caught_up(cluster, node, leader)))
}
