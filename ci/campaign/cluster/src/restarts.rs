//! Restarts nodes that end by themselves, as systemd does: for systems whose `system.toml` has
//! `restarts`. Galera, for one, ends a node on purpose that cannot follow the others.
//!
//! A service that ends soon after a disk error is restarted too, as it would have been at the heal.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::sleep;
use tribunal_nemesis::process::{Exit, ExitEvent, ProcessError};
use tribunal_nemesis::{Cluster, Node};
use tribunal_report::phase::Phase;

use super::live::LiveCluster;
use super::restart_policy::{RestartPolicy, SERIES_TIME};

/// The ends after which a node was restarted.
#[derive(Clone, Default)]
pub struct Restarts(Arc<Mutex<Vec<ExitEvent>>>);

impl Restarts {
    /// Restarts the nodes of a cluster from now on. Returns the ends that are still unexpected.
    pub fn supervise(
        &self,
        cluster: &Arc<LiveCluster>,
        mut exits: UnboundedReceiver<ExitEvent>,
    ) -> UnboundedReceiver<ExitEvent> {
        let policies = cluster.restart_policies.clone();
        if policies.is_empty() && cluster.run.system.stack().is_none() {
            return exits;
        }

        let (send, others) = unbounded_channel();
        let (restarts, weak) = (self.clone(), Arc::downgrade(cluster));
        tokio::spawn(async move {
            while let Some(event) = exits.recv().await {
                let policy = policies.get(&event.node);
                let delay = policy.and_then(|policy| restarts.delay_for(&event, *policy));
                let is_late = weak
                    .upgrade()
                    .is_some_and(|it| it.excuse_late_exit(event.node));
                let delay = delay.or(is_late.then_some(Duration::ZERO));

                // One node's pause must not hold up the others.
                let (restarts, weak, send) = (restarts.clone(), weak.clone(), send.clone());
                tokio::spawn(async move {
                    if restart_after(delay, &weak, event.node).await {
                        restarts.0.lock().push(event);
                    } else {
                        // Without a receiver, the run is over.
                        let _ = send.send(event);
                    }
                });
            }
        });
        others
    }

    /// The pause before a node is restarted after this end. `None` if it stays down.
    fn delay_for(&self, event: &ExitEvent, policy: RestartPolicy) -> Option<Duration> {
        let all = self.0.lock();
        let lately = all.iter().filter(|it| {
            it.node == event.node && event.at.saturating_duration_since(it.at) < SERIES_TIME
        });
        let delay = policy.delay_after(lately.count());
        delay.filter(|_| policy.covers(event.exit))
    }

    /// The last failure of each service's node that has failed just now, and may be about to fail
    /// again. The pause before a restart and a start fit into that time.
    pub fn recent_failures(&self, cluster: &LiveCluster) -> Vec<ExitEvent> {
        const RECENT: Duration = Duration::from_secs(3);
        let mut last = BTreeMap::new();
        for event in self.0.lock().iter().filter(|it| it.at.elapsed() < RECENT) {
            if event.exit != Exit::Code(0) && cluster.is_kept_alive(event.node) {
                last.insert(event.node, event.clone());
            }
        }
        last.into_values().collect()
    }

    pub fn events(&self) -> Vec<ExitEvent> {
        self.0.lock().clone()
    }
}

/// Returns whether the end of the node is dealt with.
async fn restart_after(delay: Option<Duration>, cluster: &Weak<LiveCluster>, node: Node) -> bool {
    let Some(delay) = delay else {
        return false;
    };
    sleep(delay).await;

    // Nodes end with their cluster.
    let Some(cluster) = cluster.upgrade() else {
        return true;
    };
    if cluster.run.timeline().phase() == Phase::Stop {
        return true;
    }
    match cluster.processes().restart(node).await {
        // The heal of a fault may have come first.
        Ok(_) | Err(ProcessError::Running { .. }) => true,
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tribunal_adapter::manifest_schema::Restarts::OnFailure;
    use tribunal_nemesis::process::ExitRequest;

    use super::*;

    #[test]
    fn a_node_that_fails_again_and_again_stays_down() {
        let restarts = Restarts::default();
        let begin = Instant::now();
        let end = |node, after| ExitEvent {
            node,
            pid: 1,
            exit: Exit::Signal(6),
            asked: ExitRequest::Nothing,
            last_lines: Vec::new(),
            log: "log".into(),
            at: begin + Duration::from_secs(after),
        };
        let may_restart = |event: ExitEvent, is_endless| {
            let policy = RestartPolicy {
                after: OnFailure,
                is_endless,
            };
            restarts.delay_for(&event, policy).is_some()
        };
        for after in 0..5 {
            assert!(may_restart(end(2, after), false));
            restarts.0.lock().push(end(2, after));
        }
        assert!(!may_restart(end(2, 5), false));
        assert!(may_restart(end(2, 15), false) && may_restart(end(3, 5), false));
        // A service may be waiting for another one.
        assert!(may_restart(end(2, 5), true));
        assert_eq!(restarts.events().len(), 5);
    }
}
