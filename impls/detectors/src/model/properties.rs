//! The properties of failure detectors, with the names of Chandra and Toueg 1996, §2.3 and §2.4.

use tribunal_machine::machine::NodeId;

use super::{Detector, DetectorSystem};
use tribunal_search::bounds::Limit;
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Goal, Judgement, Property};

pub(super) fn properties<D: Detector>() -> Vec<Property<DetectorSystem<D>>> {
    vec![
        Property {
            name: "Strong Completeness",
            about: "every running node suspects a stopped node within the time that the detector promises",
            check: Check::Node(completeness),
        },
        Property {
            name: "Strong Accuracy",
            about: "if the limits on time hold from the start (stable-from=0), no running node ever suspects another running node",
            check: Check::Node(accuracy),
        },
        Property {
            name: "Eventual Strong Accuracy",
            about: "some time after the limits on time begin to hold, no running node suspects another one; an adaptive timeout may first make the mistakes from which it learns",
            check: Check::Node(eventual_accuracy),
        },
    ]
}

/// A step changes only this node, and stopped nodes never change, so no other node is checked.
fn completeness<D: Detector>(
    system: &DetectorSystem<D>,
    cluster: &Cluster<DetectorSystem<D>>,
    node: NodeId,
) -> Judgement {
    let Some(machine) = running_state(cluster, node) else {
        return Ok(());
    };
    if !D::watches(&system.bounds, node) {
        return Ok(());
    }
    let clock = cluster.clock(node).0;
    let from = system.stable_from(cluster.ghost(), &[node]);
    for peer in cluster.nodes().filter(|peer| cluster.is_halted(*peer)) {
        let stopped = match system.deadlines.in_turn {
            true => latest_stop(cluster),
            false => cluster.clock(peer).0,
        };
        let by = from.max(stopped) + system.deadlines.detects;
        if clock > by && !machine.is_suspected(peer) {
            let at = cluster.clock(peer).0;
            return Err(format!(
                "{peer} stopped at {at}, but {node} does not suspect it at {clock}, later than {by}"
            ));
        }
    }
    Ok(())
}

fn latest_stop<D: Detector>(cluster: &Cluster<DetectorSystem<D>>) -> u64 {
    let halted = cluster.nodes().filter(|node| cluster.is_halted(*node));
    let stops = halted.map(|node| cluster.clock(node).0);
    stops.max().unwrap_or_default()
}

fn accuracy<D: Detector>(
    system: &DetectorSystem<D>,
    cluster: &Cluster<DetectorSystem<D>>,
    node: NodeId,
) -> Judgement {
    let stable = |peer| {
        let restarted = &cluster.ghost().restarted;
        let settled = system.is_settled(cluster.ghost(), &[node, peer], cluster.clock(node).0);
        settled || ![node, peer].iter().any(|node| restarted.contains_key(node))
    };
    let promised = system.timing.stable_from == 0;
    match wrongly_suspected(cluster, node).find(|peer| promised && stable(*peer)) {
        None => Ok(()),
        Some(peer) => Err(describe_mistake(cluster, node, peer)),
    }
}

fn eventual_accuracy<D: Detector>(
    system: &DetectorSystem<D>,
    cluster: &Cluster<DetectorSystem<D>>,
    node: NodeId,
) -> Judgement {
    let ghost = cluster.ghost();
    let clock = cluster.clock(node).0;
    let settled = |peer: &NodeId| system.is_settled(ghost, &[node, *peer], clock);
    let may_err = |peer: NodeId| {
        let mistakes = ghost.mistakes.get(&(node, peer));
        mistakes.is_some_and(|mistakes| *mistakes <= system.deadlines.mistakes)
    };
    let mut wrong = wrongly_suspected(cluster, node).filter(settled);
    match wrong.find(|peer| !may_err(*peer)) {
        None => Ok(()),
        Some(peer) => Err(describe_mistake(cluster, node, peer)),
    }
}

/// The state of a node, unless it has stopped.
fn running_state<D: Detector>(cluster: &Cluster<DetectorSystem<D>>, node: NodeId) -> Option<&D> {
    cluster.shown(node).filter(|_| !cluster.is_halted(node))
}

/// The running nodes that this running node suspects.
fn wrongly_suspected<D: Detector>(
    cluster: &Cluster<DetectorSystem<D>>,
    node: NodeId,
) -> impl Iterator<Item = NodeId> + '_ {
    let machine = running_state(cluster, node);
    let suspected = move |peer: &NodeId| machine.is_some_and(|it| it.is_suspected(*peer));
    cluster.running().filter(suspected)
}

fn describe_mistake<D: Detector>(
    cluster: &Cluster<DetectorSystem<D>>,
    node: NodeId,
    peer: NodeId,
) -> String {
    let clock = cluster.clock(node).0;
    format!("{node} suspects {peer}, which has not stopped, at {clock}")
}

pub(super) fn goals<D: Detector>(system: &DetectorSystem<D>) -> Vec<Goal<DetectorSystem<D>>> {
    let mut goals = vec![Goal {
        name: "who has stopped is suspected",
        about: "every running node suspects all stopped nodes",
        needs: &[(Limit::Halts, 1)],
        reached: |system: &DetectorSystem<D>, cluster: &Cluster<DetectorSystem<D>>| {
            let all = |node: NodeId| {
                let machine: &D = cluster.believed(node);
                let mut halted = cluster.nodes().filter(|peer| cluster.is_halted(*peer));
                halted.all(|peer| machine.is_suspected(peer))
            };
            let watches = |node: &NodeId| D::watches(&system.bounds, *node);
            cluster.running().count() < cluster.size() && cluster.running().filter(watches).all(all)
        },
    }];
    if system.timing.stable_from > system.timing.longest_silence() {
        goals.push(Goal {
            name: "a suspicion is taken back",
            about: "a suspected node is no longer suspected",
            needs: &[],
            reached: |_, cluster: &Cluster<DetectorSystem<D>>| cluster.ghost().withdrawn,
        });
    }
    goals
}
