//! Restarts nodes that end with a failure, as systemd does: for systems whose `system.toml` says
//! `restarts = "on-failure"`. Galera, for one, ends a node on purpose that cannot follow the others.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::sleep;
use tribunal_nemesis::Cluster;
use tribunal_nemesis::process::{Exit, ExitEvent};

use super::live::LiveCluster;

/// systemd's `RestartSec`.
const RESTART_DELAY: Duration = Duration::from_millis(100);

/// systemd's `StartLimitBurst` and `StartLimitIntervalSec`: a node that fails more often stays down.
const RESTART_LIMIT: (usize, Duration) = (5, Duration::from_secs(10));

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
        let (send, others) = unbounded_channel();
        let (restarts, weak) = (self.clone(), Arc::downgrade(cluster));
        tokio::spawn(async move {
            while let Some(event) = exits.recv().await {
                let is_failure = event.exit != Exit::Code(0) && restarts.may_restart(&event);
                if is_failure {
                    sleep(RESTART_DELAY).await;
                }
                // Nodes end with their cluster.
                let Some(cluster) = weak.upgrade() else {
                    return;
                };
                if is_failure && cluster.processes().restart(event.node).await.is_ok() {
                    restarts.0.lock().push(event);
                } else if send.send(event).is_err() {
                    return;
                }
            }
        });
        others
    }

    fn may_restart(&self, event: &ExitEvent) -> bool {
        let all = self.0.lock();
        let lately = all.iter().filter(|it| {
            it.node == event.node && event.at.saturating_duration_since(it.at) < RESTART_LIMIT.1
        });
        lately.count() < RESTART_LIMIT.0
    }

    pub fn events(&self) -> Vec<ExitEvent> {
        self.0.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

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
        for after in 0..5 {
            assert!(restarts.may_restart(&end(2, after)));
            restarts.0.lock().push(end(2, after));
        }
        assert!(!restarts.may_restart(&end(2, 5)));
        assert!(restarts.may_restart(&end(2, 15)) && restarts.may_restart(&end(3, 5)));
        assert_eq!(restarts.events().len(), 5);
    }
}
