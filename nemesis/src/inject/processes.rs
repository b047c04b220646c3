//! Ends, pauses and restarts nodes, for the faults in `faults/injection/`.
//!
//! `Injection` is a fault in progress. Its methods `say`, `fact` and `because` add text, data and
//! problems to the fault's report. This file sends the signals, and reports their effect.
//!
//! | module | holds |
//! |---|---|
//! | `outage` | a whole fault that ends nodes and restarts them, as `kill` does |
//! | `restarts` | the restart of nodes that a fault has ended |
//! | `exits` | faults under which a node may exit by itself, such as `disk-error` |
//! | `waits` | the waits for a node after a heal |

mod exits;
mod outage;
mod restarts;
mod waits;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tribunal_histories::Value;
use tribunal_histories::escape::error_chain;

pub(crate) use self::outage::EndNodes;
pub(crate) use self::restarts::RestartInfo;
use super::{Injection, join_all, within};
use crate::cluster::BoxFuture;
use crate::nemesis::NemesisCore;
use crate::process::{KillInfo, PauseInfo, ProcessError, ProcessState};
use crate::vocabulary::{Node, node_name};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The time that a node gets to shut down before it is killed.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// The process id and a description of a signal's effect, or the reason why the signal failed.
type SignalResult = Result<(u32, String), String>;

impl Injection<'_> {
    /// Makes sure that the coming signal hits a node exactly at its trigger point.
    ///
    /// If that point is a file call, the harness has intercepted the call, and the node is blocked
    /// in it. The harness usually lets the call go on after a second, but on a busy host the signal
    /// can take longer. So tell the harness to wait for the signal.
    fn keep_calls_blocked(&self, nodes: &[Node]) {
        let disks = nodes.iter().filter_map(|node| self.processes().disk(*node));
        disks.for_each(|disk| disk.expect_signal());
    }

    /// Kills nodes, and returns those that died.
    pub async fn kill(&mut self, nodes: &[Node]) -> Vec<Node> {
        self.keep_calls_blocked(nodes);
        let processes = self.processes();
        self.end_each("killed", nodes, |node| processes.kill(node))
            .await
    }

    /// Kills only the main process of each node, and returns the nodes that died.
    pub async fn kill_main(&mut self, nodes: &[Node]) -> Vec<Node> {
        self.keep_calls_blocked(nodes);
        let processes = self.processes();
        self.end_each("killed", nodes, |node| processes.kill_main(node))
            .await
    }

    /// Shuts down nodes, and returns those that ended.
    pub async fn terminate(&mut self, nodes: &[Node]) -> Vec<Node> {
        let processes = self.processes();
        let began = Instant::now();
        let terminate = |node| processes.terminate(node, SHUTDOWN_GRACE);
        let hit = self.end_each("terminated", nodes, terminate).await;
        let took_ms = began.elapsed().as_millis();
        self.say(format!("done within {took_ms} ms"));
        self.fact("terminated_within_ms", took_ms as i64);
        for node in nodes {
            let state = processes.state(*node);
            // Explain each shutdown that ended in SIGKILL.
            if matches!(state, ProcessState::Exited { exit, .. } if exit.by_kill()) {
                let (name, limit) = (node_name(*node), SHUTDOWN_GRACE.as_secs());
                self.because(if took_ms < SHUTDOWN_GRACE.as_millis() {
                    // The kernel ignores a signal to the first process of a container unless that
                    // process has a handler. Such a node can only be killed, which then happens
                    // before the grace period is over.
                    format!("{name} did not handle its stop signal, and was killed")
                } else {
                    format!("{name} was still running after {limit} s, and was killed")
                });
            }
        }
        hit
    }

    /// Calls `end` for all nodes at once, and returns those that died. The report lists them under
    /// the key `fact`.
    pub async fn end_each<'p>(
        &mut self,
        fact: &str,
        nodes: &[Node],
        end: impl Fn(Node) -> BoxFuture<'p, Result<KillInfo, ProcessError>>,
    ) -> Vec<Node> {
        // Mark the nodes first, so that the final heal of the run restarts them even if a signal's
        // effect is never confirmed.
        self.core.lock().killed.extend(nodes);
        let tries = nodes.iter().map(|node| self.core.timed(end(*node)));
        let results = join_all(tries).await.into_iter();
        self.cluster().note_crash();

        let results = results.map(|result| result.map(|it| (it.pid, it.exit.to_string())));
        self.report_signals(fact, nodes.iter().copied().zip(results).collect())
    }

    /// Reports the effect of a signal on each node, and returns the nodes that it hit.
    fn report_signals(&mut self, fact: &str, results: Vec<(Node, SignalResult)>) -> Vec<Node> {
        let mut pids = BTreeMap::new();
        for (node, result) in results {
            let name = node_name(node);
            match result {
                Ok((pid, effect)) => {
                    // A remote node is controlled by commands in place of signals, and has no
                    // process id here.
                    self.say(match self.processes().commanded(node) {
                        None => format!("{name} (pid {pid}) {effect}"),
                        Some(done) => format!("{name}: {done}"),
                    });
                    pids.insert(node, self.pid_or_command(node, pid));
                }
                // The signal may have arrived although its effect was not seen.
                Err(why) => self.mark_unsure(why),
            }
        }
        let hit = pids.keys().copied().collect();
        self.fact(fact, by_name(pids));
        hit
    }

    /// Returns the process id for a report, or the latest command if commands control the node.
    fn pid_or_command(&self, node: Node, pid: u32) -> Value {
        let command = self.processes().commanded(node);
        command.map_or(Value::Int(pid.into()), Value::Text)
    }

    /// Pauses nodes, and returns the nodes that have stopped.
    pub async fn pause(&mut self, nodes: &[Node]) -> Vec<Node> {
        self.keep_calls_blocked(nodes);
        let processes = self.processes();
        let tries = nodes.iter().map(|it| self.core.timed(processes.pause(*it)));
        let results = join_all(tries).await;
        let stopped: usize = results.iter().flatten().map(|it| it.threads).sum();
        let describe = |it: PauseInfo| (it.pid, format!("stopped with all {} threads", it.threads));
        let results = results.into_iter().map(|result| result.map(describe));
        let hit = self.report_signals("paused", nodes.iter().copied().zip(results).collect());
        self.fact("threads_stopped", stopped as i64);
        hit
    }

    /// Continues nodes, and returns whether all of them run again.
    pub async fn resume(&mut self, nodes: &[Node]) -> bool {
        let resume = |node: &Node| self.core.timed(self.processes().resume(*node));
        let tries = nodes.iter().map(resume);
        let (mut resumed, mut running) = (0, 0);
        for (node, result) in nodes.iter().copied().zip(join_all(tries).await) {
            let name = node_name(node);
            match result {
                Ok(process) => {
                    resumed += 1;
                    running += process.threads;
                    if !process.was_stopped {
                        self.because(format!(
                            "{name} was already running again: something else had continued it"
                        ));
                    }
                }
                Err(why) => self.because(format!("{name}: {why}")),
            }
        }
        self.say(format!("{resumed} of {} nodes run again", nodes.len()));
        self.fact("threads_running_again", running as i64);
        resumed == nodes.len()
    }
}

impl NemesisCore {
    /// Runs an action on a process within the time limit for such actions, and turns its error into
    /// text.
    pub(crate) async fn timed<T>(
        &self,
        action: impl Future<Output = Result<T, ProcessError>>,
    ) -> Result<T, String> {
        let seconds = self.limits.process.as_secs();
        match within(self.limits.process, action).await {
            Some(done) => done.map_err(|error| error_chain(&error)),
            None => Err(format!("no effect was seen within {seconds} s")),
        }
    }
}

fn by_name(values: BTreeMap<Node, Value>) -> Value {
    let named = values.into_iter();
    let named = named.map(|(node, value)| (node_name(node), value));
    Value::Map(named.collect())
}
