//! Keeps the promise of `depends-on` while faults come and go: a node starts when the services that
//! it needs are ready, and no fault takes them away while it starts.
//!
//! A schedule leaves time for this, but the duration of a restart is not known in advance.

use std::time::{Duration, Instant};

use super::{join_all, within};
use crate::cluster::Dependency;
use crate::nemesis::NemesisCore;
use crate::vocabulary::{FaultKind, Node};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A guard that marks a node as starting, until it is dropped.
pub(crate) struct StartGuard<'a> {
    core: &'a NemesisCore,
    node: Node,
    /// The id of the fault that has claimed the node, which reserves it until the fault is healed.
    pub fault: Option<u64>,
}

impl Drop for StartGuard<'_> {
    fn drop(&mut self) {
        self.core.lock().starting.remove(&(self.node, self.fault));
    }
}

impl NemesisCore {
    /// Marks a node as starting, and waits until its dependencies are ready, for at most the time
    /// limit of a restart.
    pub(crate) async fn prepare_start(&self, node: Node) -> StartGuard<'_> {
        let fault = self.lock().claims.get(&node).map(|(id, _)| *id);
        self.lock().starting.insert((node, fault));
        self.await_dependencies(node).await;
        StartGuard {
            core: self,
            node,
            fault,
        }
    }

    /// Waits until a fault on `nodes` cannot disturb the start of any node. Returns whether there
    /// was any wait.
    pub(crate) async fn await_starts(&self, kind: FaultKind, nodes: &[Node]) -> bool {
        let began = Instant::now();
        // These faults start nodes while they last, so check the dependencies before they begin.
        // Other faults wait for them in their heal, in `prepare_start`.
        if starts_nodes_itself(kind) {
            join_all(nodes.iter().map(|node| self.await_dependencies(*node))).await;
        }
        while self.are_needed_by_a_start(nodes)
            && began.elapsed() < self.limits.ready
            && self.until(Instant::now() + POLL_INTERVAL).await
        {}
        began.elapsed() >= POLL_INTERVAL
    }

    async fn await_dependencies(&self, node: Node) {
        let needed = self.cluster.needed_at_start(node);
        let waiting = async {
            for dependency in &needed {
                while !self.is_ready_enough(dependency).await {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
        };
        within(self.limits.ready, waiting).await;
    }

    /// Returns whether no more than `spare` nodes of the dependency fail their readiness check.
    async fn is_ready_enough(&self, dependency: &Dependency) -> bool {
        // `limits.leader` is the time limit for any quick request to a node.
        let ask = |node: &Node| within(self.limits.leader, self.cluster.ready(*node));
        let answers = join_all(dependency.nodes.iter().map(ask)).await;
        let missing = answers.iter().filter(|it| !matches!(it, Some(Ok(()))));
        missing.count() <= dependency.spare
    }

    /// Returns whether any of `nodes` is a dependency of a node that is starting, or that a fault
    /// may start at any time.
    fn are_needed_by_a_start(&self, nodes: &[Node]) -> bool {
        let state = self.lock();
        let claims = state.claims.iter();
        let under_faults = claims.filter(|(_, (_, kind))| starts_nodes_itself(*kind));
        let starting = state.starting.iter().map(|(node, _)| node);
        let starting = starting.chain(under_faults.map(|(node, _)| node));

        let mut needed = starting.flat_map(|node| self.cluster.needed_at_start(*node));
        needed.any(|it| it.nodes.iter().any(|node| nodes.contains(node)))
    }
}

/// Returns whether a fault starts its nodes while it lasts, and not only in its heal.
fn starts_nodes_itself(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::RestartStorm | FaultKind::Damage | FaultKind::Membership
    )
}
