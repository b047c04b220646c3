//! Waits for a node after the heal of a fault. Each wait fails if the node exits, or at its time
//! limit.
//!
//! | method | waits until the node | the limit starts again |
//! |---|---|---|
//! | `await_ready` | passes its readiness check | never |
//! | `await_ready_unless` | passes its readiness check | while the caller excuses the node |
//! | `await_reachable` | passes its readiness check | while another fault is active |
//! | `answers_again` | responds to clients in any way | while another fault is active |
//!
//! The last two allow for that because another fault may keep the node from responding. But two
//! faults that only wait must not wait for each other forever. So these methods mark their fault in
//! the shared set `answering`, and a marked fault does not count as active. A caller that goes on
//! to affect nodes must remove its mark.

use std::time::{Duration, Instant};

use super::POLL_INTERVAL;
use crate::cluster::BoxFuture;
use crate::inject::within;
use crate::nemesis::NemesisCore;
use crate::process::ProcessState;
use crate::vocabulary::Node;

impl NemesisCore {
    /// Waits until a restarted node is ready, within a fixed time limit.
    pub(crate) async fn await_ready(&self, node: Node) -> Result<(), String> {
        self.await_ready_unless(node, || false).await
    }

    /// Like `await_ready`, but the time limit starts again whenever `is_excused` returns true.
    pub(super) async fn await_ready_unless(
        &self,
        node: Node,
        is_excused: impl Fn() -> bool,
    ) -> Result<(), String> {
        let ask = || self.cluster.ready(node);
        let ready = self
            .poll_node(node, self.limits.ready, ask, is_excused)
            .await;
        ready.map_err(|why| format!("{why} after its restart"))
    }

    /// Waits until a node responds to clients in any way, after the heal of the fault `id`.
    pub(crate) async fn answers_again(
        &self,
        id: u64,
        node: Node,
        limit: Duration,
    ) -> Result<(), String> {
        let ask = || self.cluster.answers(node);
        let is_excused = || self.mark_waiting_and_check_others(id);
        self.poll_node(node, limit, ask, is_excused).await
    }

    /// Like [`NemesisCore::answers_again`], but waits until the node passes its readiness check.
    pub(crate) async fn await_reachable(&self, id: u64, node: Node) -> Result<(), String> {
        let ask = || self.cluster.ready(node);
        let is_excused = || self.mark_waiting_and_check_others(id);
        self.poll_node(node, self.limits.ready, ask, is_excused)
            .await
    }

    /// Marks the fault `id` as only waiting for its nodes, and returns whether another fault is
    /// still active: it has begun, has not ended, and has no such mark.
    pub(crate) fn mark_waiting_and_check_others(&self, id: u64) -> bool {
        let mut state = self.lock();
        state.answering.insert(id);
        !state.open.is_subset(&state.answering)
    }

    /// Polls a node until `ask` succeeds or the node exits, for at most `limit`. The limit starts
    /// again whenever `is_excused` returns true.
    async fn poll_node<'a>(
        &self,
        node: Node,
        limit: Duration,
        ask: impl Fn() -> BoxFuture<'a, Result<(), String>>,
        is_excused: impl Fn() -> bool,
    ) -> Result<(), String> {
        let mut deadline = Instant::now() + limit;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let why = match self.cluster.processes().state(node) {
                // The harness restarts this node whenever it exits by itself, so keep polling.
                ProcessState::Exited { exit, .. } if self.cluster.is_kept_alive(node) => {
                    exit.to_string()
                }
                ProcessState::Exited { exit, .. } => return Err(exit.to_string()),
                _ => match within(left, ask()).await {
                    Some(Ok(())) => return Ok(()),
                    Some(Err(why)) => why,
                    None => "no response".to_owned(),
                },
            };
            if is_excused() {
                deadline = Instant::now() + limit;
            }
            if Instant::now() + POLL_INTERVAL >= deadline || self.lock().keeps_nodes_down {
                return Err(why);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
