//! Asks the nodes for their statuses, once or at intervals. A node's *status* is its response to
//! the probe, such as whether it leads.
//!
//! The times that a poll reports count from the start of the history, `run.recorder.started()`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tribunal_nemesis::{BoxFuture, Cluster, Leader, Node};
use tribunal_runtime::adapter::NodeStatus;

use super::LiveCluster;

/// The time, from the requests on, for which the other nodes' statuses are awaited if one node
/// reports that it leads. Another may lead in a later term.
const LEADER_GRACE: Duration = Duration::from_millis(500);

/// The time that the connection of a poll gets to close.
const CLOSING_TIME: Duration = Duration::from_millis(50);

/// The interval at which a node's process is checked for an exit, between two polls.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The responses that a request for statuses waits for.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum WaitFor {
    AllNodes,
    /// Once a node has reported that it leads, the wait ends at `LEADER_GRACE`.
    Leader,
}

/// The state collected by polling every node. Dropping this value stops the polls.
pub struct NodePoller<T> {
    state: Arc<Mutex<T>>,
    _polls: JoinSet<()>,
}

impl<T> NodePoller<T> {
    pub fn state(&self) -> MutexGuard<'_, T> {
        self.state.lock()
    }
}

impl LiveCluster {
    /// Returns the status of every node that is running and responds.
    pub async fn statuses(&self) -> BTreeMap<Node, NodeStatus> {
        let limit = self.run.system.patience().status;
        self.statuses_within(&self.nodes(), limit, WaitFor::AllNodes)
            .await
    }

    /// Returns those of the given nodes that report that they lead.
    pub async fn leaders_among(&self, nodes: &[Node]) -> Vec<Leader> {
        let limit = self.run.system.patience().status;
        let statuses = self
            .statuses_within(nodes, limit, WaitFor::Leader)
            .await
            .into_iter();
        let leading = statuses.filter(|(_, status)| status.leads);
        leading
            .map(|(node, status)| Leader {
                node,
                epoch: status.epoch,
            })
            .collect()
    }

    /// Polls the status of every node, at intervals of `pause`. `record` folds each result into a
    /// state that begins as `first`. It receives the times of the request and of the response since
    /// the history began, and no status if the process is not running.
    pub fn poll_nodes<T: Send + 'static>(
        self: &Arc<LiveCluster>,
        pause: Duration,
        first: T,
        record: impl Fn(&mut T, Node, Range<Duration>, Option<NodeStatus>) + Copy + Send + 'static,
    ) -> NodePoller<T> {
        let state = Arc::new(Mutex::new(first));
        let mut polls = JoinSet::new();
        for index in 0..self.run.plans.len() {
            let (cluster, state) = (Arc::clone(self), Arc::clone(&state));
            let poll: BoxFuture<'static, ()> = Box::pin(async move {
                let plan = &cluster.run.plans[index];
                loop {
                    let permit = cluster.poll_locks[&plan.node].read().await;
                    let asked = cluster.run.recorder.started().elapsed();
                    let mut status = None;
                    if cluster.is_running(plan.node) {
                        status = cluster.status(plan).await.ok();
                    }

                    // To `record`, a missing status means that the process is gone. A running node
                    // that does not respond is in an unknown state, and may even lead, so skip it.
                    if status.is_some() || !cluster.is_running(plan.node) {
                        let answered = cluster.run.recorder.started().elapsed();
                        record(&mut state.lock(), plan.node, asked..answered, status);
                    }

                    // Keep the lock a little longer. Otherwise a fault could cut the poll's
                    // connection as it closes, and count that as an effect.
                    sleep(CLOSING_TIME).await;
                    drop(permit);
                    cluster.await_next_poll(plan.node, asked + pause).await;
                }
            });
            polls.spawn(poll);
        }

        NodePoller {
            state,
            _polls: polls,
        }
    }

    /// Waits until the run's time `due`. Returns early if the node is not running, so that its exit
    /// is reported at once.
    async fn await_next_poll(&self, node: Node, due: Duration) {
        while self.run.recorder.started().elapsed() < due && self.is_running(node) {
            sleep(EXIT_CHECK_INTERVAL).await;
        }
    }

    /// Returns the status of each of these nodes that responds within `limit`.
    pub(super) async fn statuses_within(
        &self,
        nodes: &[Node],
        limit: Duration,
        wait_for: WaitFor,
    ) -> BTreeMap<Node, NodeStatus> {
        let mut requests = JoinSet::new();
        // A running node that has no probe must also have stayed up for a while, which
        // `check_alive` tests.
        let is_alive = |node: &&Node| self.is_running(**node) && self.check_alive(**node).is_ok();
        for &node in nodes.iter().filter(is_alive) {
            let run = Arc::clone(&self.run);
            let ask: BoxFuture<'static, _> = Box::pin(async move {
                let plan = &run.plans[usize::from(node) - 1];
                let status = timeout(limit, run.system.status(plan)).await;
                // If the probe gave no term, take it from the node's log.
                Some((node, run.outputs.with_term(node, status.ok()?.ok()?)))
            });
            requests.spawn(ask);
        }

        let mut statuses = BTreeMap::new();
        let end_of_grace = Instant::now() + LEADER_GRACE;
        // Each request has its own timeout, so the first deadline is chosen to come after all of
        // those. Only a leader's response brings the deadline forward.
        let after_all_timeouts = end_of_grace + limit;
        let mut deadline = after_all_timeouts;
        while let Ok(Some(answer)) = timeout_at(deadline, requests.join_next()).await {
            if let Ok(Some((node, status))) = answer {
                if wait_for == WaitFor::Leader && status.leads {
                    deadline = end_of_grace;
                }
                statuses.insert(node, status);
            }
        }
        statuses
    }
}
