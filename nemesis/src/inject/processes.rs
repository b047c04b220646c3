//! Ends, pauses and restarts nodes, for the faults in `faults/injection/`.
//!
//! `Injection` is a fault in progress. Its methods `say`, `fact` and `because` add text, data and
//! problems to the fault's report. The first half of the file has its steps for three sorts of
//! fault:
//!
//! | the fault | installs with | heals with |
//! |---|---|---|
//! | ends nodes, as `kill` does | `kill`, `kill_main` or `terminate` | `restart` |
//! | pauses nodes | `pause` | `resume` |
//! | may make nodes exit, as `disk-error` does | `may_end` | `restart_ended` |
//!
//! `end_and_restart` runs a whole fault of the first sort. The second half of the file has the
//! methods of `NemesisCore`, which all faults share. They restart a node and wait for it.
//!
//! Faults overlap, so they keep these records in the shared state, `core.lock()`:
//!
//! - `claims`: a fault *claims* its nodes until its heal, so that no other fault on processes hits
//!   them.
//! - `killed`: the nodes that a fault has ended or may end, and that are not ready again. The final
//!   heal of the run restarts them.
//! - `open`: the faults that have begun and not ended.
//! - `answering`: the open faults that are healed, and only wait for their nodes to respond.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tribunal_histories::Value;
use tribunal_histories::escape::error_chain;

use super::{HealResult, Injection, join_all, within};
use crate::cluster::BoxFuture;
use crate::nemesis::NemesisCore;
use crate::process::{KillInfo, PauseInfo, ProcessError, ProcessState};
use crate::report::{AFTER_ACKNOWLEDGED, READY_AFTER};
use crate::vocabulary::{FaultKind, Node, node_name};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The time that a node gets to shut down before it is killed.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// The time after the heal of a fault such as `disk-error` in which a node may still exit, because
/// of the last call that failed.
const ENDS_WITHIN: Duration = Duration::from_millis(500);

pub(crate) struct RestartInfo {
    pub pid: u32,
    pub ready_after: Duration,
}

/// The process id and a description of a signal's effect, or the reason why the signal failed.
type SignalResult = Result<(u32, String), String>;

/// A function that ends nodes, and returns the nodes that died.
pub(crate) type EndNodes =
    for<'a> fn(&'a mut Injection<'_>, &'a [Node]) -> BoxFuture<'a, Vec<Node>>;

impl Injection<'_> {
    /// Claims nodes, ends them, and restarts them when the fault's time is over. A rolling fault
    /// takes one node after the other, and restarts each at once. With `is_quiet`, clients pause
    /// before the nodes are ended.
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

            self.begin_maintenance(batch).await;
            // In a quiet period, the clients make one last write and then pause. The node ends
            // right after acknowledging it, and no later write can flush it to the disk.
            let mut quiet = None;
            if is_quiet {
                quiet = self.cluster().quiet_period(batch).await;
            }
            let hit = end(self, batch).await;
            if quiet.as_ref().is_some_and(|quiet| quiet.is_acknowledged) {
                let names = hit.iter().map(|node| Value::Text(node_name(*node)));
                self.fact(AFTER_ACKNOWLEDGED, Value::List(names.collect()));
            }
            // Keep only the future that reads the last write back. This drops the guard that pauses
            // the clients, so they resume.
            let read_back = quiet.map(|quiet| quiet.read_back);
            if !self.report.effective {
                self.took_effect(!hit.is_empty());
            }

            if is_rolling {
                self.begin_heal();
            } else {
                self.await_heal().await;
            }
            healed = self.restart(batch).await;
            // Check in the background that the last write has survived. The fault's task awaits
            // `reads` at its end.
            self.reads.extend(read_back.map(tokio::spawn));

            // Release these nodes now, so that other faults need not wait for the rest of a rolling
            // fault.
            self.core.lock().release(self.report.id, batch);
        }
        Ok(healed)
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

    /// Claims the running nodes that are under no other fault, and reports the others.
    pub(super) fn claim_running(&mut self, nodes: &[Node]) -> Vec<Node> {
        let mut taken = Vec::new();
        for node in nodes.iter().copied() {
            match self.claim_if_running(node) {
                Ok(()) => taken.push(node),
                Err(why) => self.because(why),
            }
        }
        taken
    }

    /// Claims one node, or returns why this fault cannot have it.
    fn claim_if_running(&self, node: Node) -> Result<(), String> {
        let name = node_name(node);
        let claim = (self.report.id, self.report.fault);
        let mut state = self.core.lock();

        // A power loss takes over a node with a failing disk. The disk error may have ended the
        // node, but its cached writes can still be lost.
        if self.report.fault == FaultKind::PowerLoss && state.failing_disks.remove(&node) {
            state.claims.insert(node, claim);
            return Ok(());
        }

        // A fault with a trigger point claims its nodes when that point is reached, which is before
        // this call. So only the claim of another fault is an obstacle.
        let of_other = state.claims.get(&node).filter(|other| **other != claim);
        match (of_other, self.processes().state(node)) {
            (Some((id, fault)), _) => Err(format!("{name} is under fault {id} ({fault})")),
            (None, ProcessState::Running { .. }) => {
                state.claims.insert(node, claim);
                Ok(())
            }
            (None, ProcessState::Stopped { .. }) => {
                Err(format!("{name} is stopped, but not by a fault"))
            }
            (None, ProcessState::Exited { exit, .. }) => Err(format!("{name} was down: it {exit}")),
            (None, ProcessState::Absent) => Err(format!("{name} was never started")),
        }
    }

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
        // Mark the nodes first, so that the final heal restarts them even if a signal's effect is
        // never confirmed.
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

    /// Tells the harness that these nodes may exit because of a fault such as `disk-error` or
    /// `few-files`, so that an exit is no unexpected crash.
    ///
    /// That fails for a node that has just exited. The error is ignored, so that the heal restarts
    /// this node too.
    pub fn may_end(&self, nodes: &[Node]) {
        for node in nodes {
            let _ = self.processes().may_end(*node);
            self.core.lock().killed.insert(*node);
        }
    }

    /// The counterpart of `may_end`, for the heal. Restarts the nodes that exited because of the
    /// fault, and returns whether that succeeded.
    ///
    /// A running process is no proof that a node has survived: some nodes stop responding, and exit
    /// only later. So this first waits until each node responds or exits, or the time is up.
    pub async fn restart_ended(&mut self, nodes: &[Node]) -> bool {
        let processes = self.processes();
        let (core, id) = (self.core, self.report.id);
        let waits = nodes.iter().map(|node| async move {
            let ended = within(ENDS_WITHIN, processes.ended(*node)).await;
            let limit = core.limits.ready;
            ended.is_none() && core.answers_again(id, *node, limit).await.is_ok()
        });
        let have_responded = join_all(waits).await;
        // `answers_again` has marked this fault as only waiting for its nodes. That wait is over.
        core.lock().answering.remove(&id);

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

            // Apart from that, the node must keep running from now on, which `None` says. This call
            // fails if the node has already exited.
            if processes.expect_exit(*node, None).is_ok() {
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
}

impl NemesisCore {
    /// Restarts a node once its dependencies are ready, and waits until the node is ready too.
    pub(crate) async fn restart_node(&self, node: Node) -> Result<RestartInfo, String> {
        // The run sets this when a scenario has stopped halfway through commands that no heal can
        // undo.
        if self.lock().keeps_nodes_down {
            return Err("it stays down, because its round was given up".to_owned());
        }

        let starting = self.prepare_start(node).await;
        let begin = Instant::now();
        let processes = self.cluster.processes();
        let pid = match processes.state(node) {
            // The kill failed, or an earlier restart was only too slow.
            ProcessState::Running { pid } => pid,
            _ => self.timed(processes.restart(node)).await?,
        };

        // `starting.fault` is the fault that has claimed the node, and whose heal this is. Another
        // fault may *interrupt* it: take the node over, and hit it while it starts.
        let is_interrupted = || {
            let fault = starting.fault;
            fault.is_some_and(|id| self.lock().is_interrupted(id, node))
        };
        // The wait fails as soon as the node is down. If an interrupting fault is the cause, that
        // is no failure of the restart, so wait again.
        while let Err(why) = self.await_ready_unless(node, is_interrupted).await {
            if !is_interrupted() {
                return Err(why);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        // An interrupting fault may end the node again, so keep the record for that fault.
        if !is_interrupted() {
            self.lock().killed.remove(&node);
        }
        let ready_after = begin.elapsed();
        Ok(RestartInfo { pid, ready_after })
    }

    /// Waits until a restarted node is ready, within a fixed time limit.
    pub(crate) async fn await_ready(&self, node: Node) -> Result<(), String> {
        self.await_ready_unless(node, || false).await
    }

    /// Like `await_ready`, but the time limit starts again whenever `is_excused` returns true.
    async fn await_ready_unless(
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

    /// Waits until a node responds to clients in any way, after the heal of the fault `id`. Other
    /// faults may keep the node from responding, so the limit counts from the end of the last one.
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

    /// Marks the fault `id` as only waiting for its nodes, in the set `answering`, and returns
    /// whether another fault is still active. Faults that only wait for their nodes do not count,
    /// because two of them would wait for each other.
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
