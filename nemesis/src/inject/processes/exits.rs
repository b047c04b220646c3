//! Handles the nodes under a fault that may make them exit, such as `disk-error` or `few-files`.
//! Any other exit of a node counts as a crash, so the harness must know when to excuse one:
//!
//! | from | an exit of the node is |
//! |---|---|
//! | `may_end`, as the fault begins | excused, and the heal restarts the node |
//! | `restart_ended`, at the heal | a crash again, except for one late exit after `note_survivor` |
//!
//! In between, the node is in the shared set `killed`, so that the final heal of the run would
//! restart it too.

use std::time::Duration;

use crate::inject::{Injection, join_all, within};
use crate::process::ProcessState;
use crate::vocabulary::{Node, node_name};

/// The time after the heal of a fault such as `disk-error` in which a node may still exit, because
/// of the last call that failed.
const ENDS_WITHIN: Duration = Duration::from_millis(500);

impl Injection<'_> {
    /// Excuses the exits of these nodes until `restart_ended`.
    ///
    /// That fails for a node that has just exited. The error is ignored, so that the heal restarts
    /// this node too.
    pub fn may_end(&self, nodes: &[Node]) {
        for node in nodes {
            let _ = self.processes().may_end(*node);
            self.core.lock().killed.insert(*node);
        }
    }

    /// Restarts the nodes that exited because of the fault, and returns whether that succeeded.
    ///
    /// A running process is no proof that a node has survived: some nodes stop responding, and exit
    /// only later. So this first waits until each node responds or exits, or the time is up.
    pub async fn restart_ended(&mut self, nodes: &[Node]) -> bool {
        let have_responded = self.await_responses_or_exits(nodes).await;
        let processes = self.processes();
        let (core, id) = (self.core, self.report.id);

        let mut ended = Vec::new();
        for (node, has_responded) in nodes.iter().zip(have_responded) {
            let name = node_name(*node);
            // If no client can probe a node, it looks healthy even when it is about to exit. The
            // harness then excuses one late exit, as an effect of this fault.
            if self.report.effective
                && matches!(processes.state(*node), ProcessState::Running { .. })
            {
                core.cluster.note_survivor(*node);
            }

            if self.stop_excusing_exits(*node) {
                core.lock().killed.remove(node);
                // The fault is over, even if the node does not recover from it.
                if !has_responded {
                    core.lock().note_left_down(id, *node);
                    self.say(format!("{name} does not answer after the heal"));
                }
                continue;
            }
            if let ProcessState::Exited { exit, .. } = processes.state(*node) {
                self.say(format!("{name} {exit}"));
            }
            ended.push(*node);
        }
        ended.is_empty() || self.restart(&ended).await
    }

    /// Returns for each node whether it has responded.
    async fn await_responses_or_exits(&self, nodes: &[Node]) -> Vec<bool> {
        let processes = self.processes();
        let (core, id) = (self.core, self.report.id);
        let waits = nodes.iter().map(|node| async move {
            let ended = within(ENDS_WITHIN, processes.ended(*node)).await;
            let limit = core.limits.ready;
            ended.is_none() && core.answers_again(id, *node, limit).await.is_ok()
        });
        let have_responded = join_all(waits).await;
        // `answers_again` marks this fault as one that only waits for its nodes. Remove the mark,
        // because the fault may go on to restart them.
        core.lock().answering.remove(&id);
        have_responded
    }

    /// Expects the node to keep running from now on. Returns false if it has already exited.
    fn stop_excusing_exits(&self, node: Node) -> bool {
        let expected_exit_code = None;
        self.processes()
            .expect_exit(node, expected_exit_code)
            .is_ok()
    }
}
