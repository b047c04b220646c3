//! Runs a whole fault that ends nodes and restarts them, such as `kill` or `terminate`.
//!
//! Such a fault usually ends all its nodes at once, and restarts them when its time is over. A
//! *rolling* fault takes one node after the other, and restarts each at once. So the nodes go in
//! *batches*: one of all nodes, or one for each node.
//!
//! A *quiet* fault lets the clients make one last write, and then pauses them. The node ends right
//! after acknowledging that write, and no later write can flush it to the disk.

use tribunal_histories::Value;

use crate::cluster::{BoxFuture, QuietPeriod};
use crate::inject::{HealResult, Injection};
use crate::report::AFTER_ACKNOWLEDGED;
use crate::vocabulary::{Node, node_name};

/// A function that ends nodes, and returns the nodes that died.
pub(crate) type EndNodes =
    for<'a> fn(&'a mut Injection<'_>, &'a [Node]) -> BoxFuture<'a, Vec<Node>>;

impl Injection<'_> {
    /// Claims nodes, ends them with `end`, and restarts them.
    pub async fn end_and_restart(
        &mut self,
        nodes: &[Node],
        is_quiet: bool,
        end: EndNodes,
    ) -> HealResult {
        let nodes = self.claim(nodes)?;
        let is_rolling = self.plan.targets.is_rolling();
        let batch_size = if is_rolling { 1 } else { nodes.len() };
        if batch_size < nodes.len() {
            self.fact(crate::report::ROLLING, Value::Bool(true));
        }

        let mut healed = true;
        for batch in nodes.chunks(batch_size) {
            // Stop rolling if the nemesis is stopping or the previous node has not come back.
            if is_rolling && (self.core.is_stopping() || !healed) {
                let name = node_name(batch[0]);
                self.because(format!("{name} and the nodes after it were not hit"));
                let first_spared = self.report.targets.iter().position(|it| *it == name);
                self.report.targets.truncate(first_spared.unwrap_or(0));
                break;
            }

            let read_back = self.end_batch(batch, is_quiet, end).await;
            if is_rolling {
                self.begin_heal();
            } else {
                self.await_heal().await;
            }
            healed = self.restart(batch).await;
            // Check in the background that the last write has survived.
            self.pending_requests.extend(read_back.map(tokio::spawn));

            // Release these nodes now, so that other faults need not wait for the rest of a rolling
            // fault.
            self.core.lock().release(self.report.id, batch);
        }
        Ok(healed)
    }

    /// Ends these nodes. For a quiet fault, returns the future that reads its last write back.
    async fn end_batch(
        &mut self,
        batch: &[Node],
        is_quiet: bool,
        end: EndNodes,
    ) -> Option<BoxFuture<'static, ()>> {
        self.begin_maintenance(batch).await;
        let mut quiet = None;
        if is_quiet {
            quiet = self.cluster().quiet_period(batch).await;
        }

        let hit = end(self, batch).await;
        if quiet.as_ref().is_some_and(|quiet| quiet.is_acknowledged) {
            let names = hit.iter().map(|node| Value::Text(node_name(*node)));
            self.fact(AFTER_ACKNOWLEDGED, Value::List(names.collect()));
        }
        let read_back = quiet.map(resume_clients);
        if !self.report.effective {
            self.took_effect(!hit.is_empty());
        }
        read_back
    }

    /// Sometimes starts one of the manifest's maintenance commands on `nodes`, such as a
    /// compaction, so that they are ended in the middle of it. The seed decides.
    pub async fn begin_maintenance(&mut self, nodes: &[Node]) {
        // A fault that has waited for an event must follow it at once.
        if self.plan.after.is_some() {
            return;
        }
        if let Some(name) = self.cluster().begin_maintenance(nodes, self.seed()).await {
            self.say(format!("`{name}` was started before"));
            self.fact("maintenance", name.as_str());
        }
    }
}

/// Ends a quiet period, and returns the future that reads its last write back.
fn resume_clients(quiet: QuietPeriod) -> BoxFuture<'static, ()> {
    drop(quiet.clients);
    quiet.read_back
}
