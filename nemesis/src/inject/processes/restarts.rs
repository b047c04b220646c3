//! Restarts the nodes that a fault has ended, and waits until they are ready.
//!
//! The set `killed`, in the state that all faults share, has the nodes that are not back yet. The
//! final heal of the run restarts any node that is still in it.
//!
//! A second fault may *interrupt* a restart: it takes the node over, and hits it while it starts.
//! The node is then that fault's concern until it gives the node back. Meanwhile the first fault
//! only waits: its time limit does not run, and an exit of the node is no failure.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tribunal_histories::Value;

use super::{POLL_INTERVAL, by_name};
use crate::inject::{Injection, join_all};
use crate::nemesis::NemesisCore;
use crate::process::ProcessState;
use crate::report::READY_AFTER;
use crate::vocabulary::{Node, node_name};

pub(crate) struct RestartInfo {
    pub pid: u32,
    pub ready_after: Duration,
}

impl Injection<'_> {
    /// Restarts nodes, and returns whether all of them are ready again.
    pub async fn restart(&mut self, nodes: &[Node]) -> bool {
        let tries = nodes.iter().map(|node| self.core.restart_node(*node));
        let tried = nodes.iter().copied().zip(join_all(tries).await);
        self.report_restarts(tried.collect())
    }

    /// Reports the result of each restart, and returns whether all of them succeeded.
    pub fn report_restarts(&mut self, tried: Vec<(Node, Result<RestartInfo, String>)>) -> bool {
        let nodes = tried.len();
        let mut pids = BTreeMap::new();
        let mut ready_after = BTreeMap::new();
        for (node, result) in tried {
            let name = node_name(node);
            match result {
                Ok(restarted) => {
                    let ms = restarted.ready_after.as_millis();
                    self.say(format!("{name} ready again after {ms} ms"));
                    pids.insert(node, self.pid_or_command(node, restarted.pid));
                    ready_after.insert(node, Value::Int(ms as i64));
                }
                Err(why) => {
                    // The fault keeps counting against the contract until this node responds.
                    self.core.lock().note_left_down(self.report.id, node);
                    self.because(format!("{name}: {why}"));
                }
            }
        }
        let all = pids.len() == nodes;
        self.fact("restarted", by_name(pids));
        self.fact(READY_AFTER, by_name(ready_after));
        all
    }
}

impl NemesisCore {
    /// Restarts a node once its dependencies are ready, and waits until the node is ready too.
    pub(crate) async fn restart_node(&self, node: Node) -> Result<RestartInfo, String> {
        // The run sets this when a scenario has stopped halfway through commands that no heal can
        // undo.
        if self.lock().keeps_nodes_down {
            return Err("it stays down, because its round was given up".to_owned());
        }

        // Mark the node as starting, which allows an interruption, and wait for its dependencies.
        let starting = self.prepare_start(node).await;
        let begin = Instant::now();
        let processes = self.cluster.processes();
        let pid = match processes.state(node) {
            // The kill failed, or an earlier restart was only too slow.
            ProcessState::Running { pid } => pid,
            _ => self.timed(processes.restart(node)).await?,
        };

        // `starting.fault` is the fault that has claimed the node, and whose heal this is.
        let is_interrupted = || {
            let fault = starting.fault;
            fault.is_some_and(|id| self.lock().is_interrupted(id, node))
        };
        while let Err(why) = self.await_ready_unless(node, is_interrupted).await {
            if !is_interrupted() {
                return Err(why);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        // The interrupting fault may end the node again, so the node must stay in `killed` then.
        if !is_interrupted() {
            self.lock().killed.remove(&node);
        }
        let ready_after = begin.elapsed();
        Ok(RestartInfo { pid, ready_after })
    }
}
