//! The properties of progress, and the states in which they are not checked. Each says that from
//! certain states, the cluster can still reach a goal within a small budget of events.
//!
//! In a `Recovery`, `from` selects those states, `to` is the goal, and `grant` the budget. With
//! `repairs`, stopped nodes first restart from their disks. `exists: true` demands that a path to
//! the goal exists.

use tribunal_search::bounds::{Bounds, Limit};
use tribunal_search::cluster::Cluster;
use tribunal_search::simulate::PROGRESS;
use tribunal_search::system::{Check, GOES_ON, ModelSystem as _, Property, Recovery, TAKES_WRITES};

use super::{LEASE, PaxosSystem, SETTINGS};
use crate::Paxos;

const CATCHING_UP: &str = "Catching Up";

pub(super) fn properties() -> [Property<PaxosSystem>; 3] {
    [
        // This property allows no election: a new ballot repairs much that the current leader
        // should have repaired.
        Property {
            name: CATCHING_UP,
            about: "once all faults have ended, the current leader can decide all that it has \
                    proposed, every node can learn it, and every client can get a response",
            check: Check::Recoverable(Recovery {
                from: |_, cluster| leader(cluster).is_some(),
                to: is_finished,
                goal: "a cluster in which all nodes know all decisions, and no client waits",
                grant: |bounds| {
                    bounds
                        .with(Limit::Elections, 0)
                        .with(Limit::Timers, 3)
                        .with(Limit::Ticks, 0)
                },
                repairs: true,
                exists: true,
            }),
        },
        Property {
            name: "Termination",
            about: "once all faults have ended, some node can become a leader that decides all that it \
                    proposes, and tells every node and client",
            check: Check::Recoverable(Recovery {
                from: |_, _| true,
                to: is_finished,
                goal: "a leader that has decided all that it proposed, and has told everyone",
                grant: ballot_bounds,
                repairs: true,
                exists: true,
            }),
        },
        Property {
            name: GOES_ON,
            about: "while some nodes are stopped, a quorum of both phases can have a leader, and \
                    decide and learn all that it proposes",
            check: Check::Recoverable(Recovery {
                from: |system, cluster| {
                    let has_stopped = cluster.nodes().any(|node| cluster.is_halted(node));
                    has_stopped && system.must_progress(cluster, &Vec::from_iter(cluster.running()))
                },
                to: |_, cluster| have_caught_up(cluster),
                goal: "a running leader that has decided all that it proposed, and has told the others",
                grant: ballot_bounds,
                repairs: false,
                exists: true,
            }),
        },
    ]
}

/// Returns *Nothing Is Left Behind*, which *Termination* implies.
pub(super) fn left_behind() -> Property<PaxosSystem> {
    Property::left_behind(|_, _| true, ballot_bounds)
}

/// Describes the states in which `property` is not checked, for the report.
pub(super) fn exemption(property: &str) -> Option<&'static str> {
    Some(match property {
        CATCHING_UP => "while no node leads the highest ballot, where Termination applies",
        GOES_ON => "while all nodes run, nor without a quorum of both phases",
        PROGRESS => "without a quorum of both phases",
        TAKES_WRITES => "without a quorum of both phases, nor with leases but no check-quorum",
        _ => return None,
    })
}

/// Returns the budget for electing a leader. The first election reveals the highest ballot, and the
/// second wins, once every lease has ended.
fn ballot_bounds(bounds: Bounds) -> Bounds {
    let lease = bounds.setting(SETTINGS, LEASE.name);
    // The limit counts the ticks of all nodes together, and each clock must pass the length of a
    // lease.
    bounds
        .with(Limit::Elections, 2)
        .with(Limit::Timers, 2)
        .with(Limit::Ticks, lease.saturating_mul(bounds.nodes))
}

/// The leader of the highest ballot that a running node has promised.
fn leader(cluster: &Cluster<PaxosSystem>) -> Option<&Paxos> {
    // `believed` always returns a node's state in memory. `shown` returns it only if no output
    // still waits for the disk.
    let running = cluster.running().map(|node| cluster.believed(node));
    let highest = running.max_by_key(|node| (node.promised, node.leads()));
    highest.filter(|node| node.leads())
}

/// Returns whether every running node has decided the leader's whole log.
fn have_caught_up(cluster: &Cluster<PaxosSystem>) -> bool {
    let Some(leader) = leader(cluster) else {
        return false;
    };
    let last = Some(leader.log.last());
    cluster
        .running()
        .all(|node| cluster.shown(node).map(Paxos::decided) == last)
}

fn is_finished(_: &PaxosSystem, cluster: &Cluster<PaxosSystem>) -> bool {
    have_caught_up(cluster) && !cluster.is_awaited()
}
