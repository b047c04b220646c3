//! The properties of failure detectors, with the names of Chandra and Toueg 1996, §2.3 and §2.4.
//!
//! The deadlines count from `stable_from`: the time from which delays are bounded and the nodes
//! concerned no longer restart. Two nodes are *settled* once the deadline for trusting each other
//! has passed. The *ghost* is the model's record of restarts and false suspicions.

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
            check: Check::Node(DetectorSystem::check_completeness),
        },
        Property {
            name: "Strong Accuracy",
            about: "if the limits on time hold from the start (stable-from=0), no running node ever suspects another running node",
            check: Check::Node(DetectorSystem::check_accuracy),
        },
        Property {
            name: "Eventual Strong Accuracy",
            about: "some time after the limits on time begin to hold, no running node suspects another one; an adaptive timeout may first make the mistakes from which it learns",
            check: Check::Node(DetectorSystem::check_eventual_accuracy),
        },
    ]
}

impl<D: Detector> DetectorSystem<D> {
    /// Checks that `node` suspects every stopped node by the deadline. A step changes only this
    /// node, and stopped nodes never change, so no other node is checked.
    fn check_completeness(&self, cluster: &Cluster<Self>, node: NodeId) -> Judgement {
        let Some(machine) = running_state(cluster, node) else {
            return Ok(());
        };
        // To keep searches small, the setting `watchers` lets only the first few nodes watch
        // others.
        if !D::watches(&self.bounds, node) {
            return Ok(());
        }
        let clock = cluster.clock(node).0;
        let from = self.stable_from(cluster.ghost(), &[node]);
        let halted = || cluster.nodes().filter(|peer| cluster.is_halted(*peer));
        for peer in halted() {
            let at = cluster.clock(peer).0;
            // If failures are noticed one after another, the deadline counts from the latest stop.
            let stopped = match self.deadlines.in_turn {
                true => halted()
                    .map(|node| cluster.clock(node).0)
                    .fold(at, u64::max),
                false => at,
            };
            let by = from.max(stopped) + self.deadlines.detects;
            if clock > by && !machine.is_suspected(peer) {
                return Err(format!(
                    "{peer} stopped at {at}, but {node} does not suspect it at {clock}, later than {by}"
                ));
            }
        }
        Ok(())
    }

    fn check_accuracy(&self, cluster: &Cluster<Self>, node: NodeId) -> Judgement {
        let (ghost, clock) = (cluster.ghost(), cluster.clock(node).0);
        let has_restarted = |node| ghost.restarted.contains_key(&node);
        check_suspicions(cluster, node, |peer| {
            let is_settled = self.is_settled(ghost, &[node, peer], clock);
            let is_recovering = !is_settled && (has_restarted(node) || has_restarted(peer));
            // A mistake is allowed if the timing bounds do not hold from the start, or soon after a
            // restart.
            self.timing.stable_from > 0 || is_recovering
        })
    }

    fn check_eventual_accuracy(&self, cluster: &Cluster<Self>, node: NodeId) -> Judgement {
        let (ghost, clock) = (cluster.ghost(), cluster.clock(node).0);
        check_suspicions(cluster, node, |peer| {
            let mistakes = ghost.mistakes.get(&(node, peer));
            // Only suspicions that began after `stable_from` are counted. One without a count is
            // older, and must end by the deadline.
            let is_learning = mistakes.is_some_and(|count| *count <= self.deadlines.mistakes);
            is_learning || !self.is_settled(ghost, &[node, peer], clock)
        })
    }
}

/// The state of a node, unless it has stopped or its outputs still wait for its disk. `believed`,
/// in contrast, always returns the state in memory.
fn running_state<D: Detector>(cluster: &Cluster<DetectorSystem<D>>, node: NodeId) -> Option<&D> {
    cluster.shown(node).filter(|_| !cluster.is_halted(node))
}

/// Checks that a running node suspects no running peer, except those for which `may_err` allows a
/// mistake.
fn check_suspicions<D: Detector>(
    cluster: &Cluster<DetectorSystem<D>>,
    node: NodeId,
    may_err: impl Fn(NodeId) -> bool,
) -> Judgement {
    let (machine, clock) = (running_state(cluster, node), cluster.clock(node).0);
    let is_suspected = |peer| machine.is_some_and(|it| it.is_suspected(peer));
    let mut running = cluster.running();
    match running.find(|peer| is_suspected(*peer) && !may_err(*peer)) {
        None => Ok(()),
        Some(peer) => Err(format!(
            "{node} suspects {peer}, which has not stopped, at {clock}"
        )),
    }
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
    // A false suspicion needs an unstable period that is longer than the longest silence.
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
