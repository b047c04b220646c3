//! Decides whether to keep waiting for a service whose nodes are not ready.
//!
//! The wait ends at the time limit of the start. It ends earlier only if both of these hold:
//!
//! - A node has an *obstacle*: a known cause of a failed start, such as a crash loop.
//! - The start is at a *standstill*: for `STANDSTILL_MAX`, nothing has happened that could help.
//!
//! Services start concurrently, and share one `StartWatch`. So one service that is still starting
//! keeps the others from a standstill.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tribunal_adapter::log_tail::log_tail;
use tribunal_adapter::stack::StackService;
use tribunal_nemesis::{Node, node_name};
use tribunal_terminal::units::HumanTime;

use super::{LOG_LINES, STANDSTILL_MAX, StartFailure, StartWatch, WAIT_NOTICE};
use crate::lifecycle::restarts::grant_async_io;

impl StartWatch<'_> {
    /// Fails if the wait for a service must end. `unready` lists the nodes whose probes still fail
    /// after the time `waited`, each with the reason.
    pub async fn check(
        &self,
        service: &StackService,
        unready: &[(Node, String)],
        waited: Duration,
    ) -> Result<(), StartFailure> {
        let (first_unready, _) = unready[0];
        let limit = self.cluster.run.system.patience_with(first_unready).start;
        if waited < WAIT_NOTICE.min(limit) {
            return Ok(());
        }
        // Take a fresh sample for the error message.
        if waited >= limit {
            unready.iter().for_each(|(node, _)| self.sample(*node));
        }

        // An excuse takes effect only at the node's later probes, so in this call the node can
        // still be blamed.
        for (node, why) in unready {
            self.excuse_side_service(*node, why, waited);
        }

        // Blame a node with an obstacle first, because the others may only be waiting for it.
        let has_obstacle = |(node, _): &&(Node, String)| self.find_obstacle(*node).is_some();
        let &(node, ref why) = unready.iter().find(has_obstacle).unwrap_or(&unready[0]);
        let obstacle = self.find_obstacle(node);

        if self.try_async_io(node, waited, limit) {
            self.postpone_standstill();
            return Ok(());
        }

        match &obstacle {
            Some(obstacle) if waited >= limit || self.is_at_standstill(node) => {
                return Err(StartFailure::Broken(obstacle.clone()));
            }
            Some(_) => {}
            // This service may still come up, and end the crash loop of another service's node.
            None => self.postpone_standstill(),
        }

        let why = format!("{why}{}", self.describe_surroundings(node));
        if waited >= limit {
            return Err(self.late_failure(node, &why, limit).await);
        }
        self.announce_once(service, node, &why, obstacle);
        Ok(())
    }

    /// Allows `io_uring` to a node that may be in a crash loop because its disk refuses those
    /// calls. Returns true if it did.
    fn try_async_io(&self, node: Node, waited: Duration, limit: Duration) -> bool {
        // Try halfway to the limit at the latest, to leave time for another start.
        let is_stuck = waited >= limit / 2 || self.is_at_standstill(node);
        is_stuck && self.find_crash_loop(node).is_some() && grant_async_io(self.cluster, node)
    }

    async fn late_failure(&self, node: Node, why: &str, limit: Duration) -> StartFailure {
        let (cluster, name) = (self.cluster, node_name(node));
        cluster.host.fetch_log(node).await;
        let (limit, advice) = (HumanTime(limit), self.advise("start", &[node]));
        let why = format!("{name} was not ready within {limit} of its start{advice}: {why}");
        let lines = log_tail(cluster.last_lines(node), LOG_LINES);
        StartFailure::Late(cluster.with_lines(node, &why, &lines))
    }

    /// Tells the user what the start is waiting for, once for each service.
    fn announce_once(
        &self,
        service: &StackService,
        node: Node,
        why: &str,
        obstacle: Option<String>,
    ) {
        let (cluster, name) = (self.cluster, node_name(node));
        if self.announced.lock().insert(service.name.clone()) {
            let why = obstacle.unwrap_or_else(|| {
                cluster.with_log_tail(node, &format!("{name} is not ready: {why}"))
            });
            cluster
                .run
                .progress
                .print_line(&format!("still waiting: {why}"));
        }
    }

    /// Returns whether nothing is happening that could still help this node.
    fn is_at_standstill(&self, node: Node) -> bool {
        // While its scripts run, the entry point of an image may start a temporary server on a
        // private address. That looks like an obstacle but passes, so a container stands still only
        // in a crash loop.
        if self.cluster.lifecycle.is_container(node) && self.find_crash_loop(node).is_none() {
            return false;
        }

        let nodes = self.nodes.lock();
        let mut active = nodes
            .iter()
            .filter(|(_, it)| it.has_progressed_within(STANDSTILL_MAX));
        // A standstill: no one-off task is running, there has been no other reason to wait for a
        // while, and the only nodes with progress are in crash loops.
        self.running_tasks.load(Ordering::Relaxed) == 0
            && self.last_reason_to_wait.lock().elapsed() >= STANDSTILL_MAX
            && active.all(|(node, _)| self.find_crash_loop(*node).is_some())
    }
}
