//! Controls the node processes on this host. The harness starts and stops them through
//! `Supervisor`, and the nemesis kills, pauses and restarts them through its trait `Processes`.
//!
//! A node has a main process (`NodeProcess`, the harness's `child`), and may start more. Its `tree`
//! has all of them. A kill, a pause or a resume sends its signal, and returns only once the whole
//! tree shows the effect. The `until_…` functions at the end of this file wait for that.
//!
//! A process that ends unexpectedly is reported as an `ExitEvent`. Each process has an
//! `ExitRequest`, which says what is expected:
//!
//! | `ExitRequest` | expected end |
//! |---|---|
//! | `Nothing` | none |
//! | `Stop` | an orderly exit |
//! | `Kill` | death by SIGKILL |
//! | `Crash(code)` | an exit with this code, at a crash point that the harness has set |
//! | `Try` | any, even a crash |

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::Signal;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::log_files;

use super::child::{NodeProcess, last_lines_of};
use super::guardian::Guardian;
use super::inspect::{ProcessTree, ThreadCounts};
use super::spawn::Spawner;
use super::{
    Exit, ExitEvent, ExitRequest, ExposureScan, KillInfo, NodeCommand, NodeHost, NodeSetup,
    PauseInfo, ProcessError, ProcessState, ResumeInfo,
};
use crate::mechanisms::clock::FakeClock;
use crate::mechanisms::control::ProcessFuture;
use crate::mechanisms::disk::FaultyDisk;
use crate::mechanisms::join::join_all;
use crate::mechanisms::{BoxFuture, Processes};
use crate::vocabulary::Node;

/// The time that a signal may take to have an effect. A thread in a slow fsync neither stops nor
/// dies before the fsync returns.
const CONFIRM_MAX: Duration = Duration::from_secs(10);

/// The longest wait for a node to stop, before `pause` tries again.
const STOP_WAIT_MAX: Duration = Duration::from_millis(800);
/// The longest time for which `pause` lets a child of `vfork` run between two attempts.
const RUN_TIME_MAX: Duration = Duration::from_millis(64);

/// Starts and controls the node processes of one cluster.
///
/// All processes are killed when the supervisor is dropped, or when the harness dies. Must be used
/// within a tokio runtime.
pub struct Supervisor {
    nodes: Mutex<BTreeMap<Node, NodeEntry>>,
    events: mpsc::UnboundedSender<ExitEvent>,
    /// The helper process that kills the nodes' remaining processes if the harness is killed.
    guardian: Option<Arc<Guardian>>,
    /// Allows one start at a time, so that no node starts twice.
    starting: tokio::sync::Mutex<()>,
    /// The thread that starts the nodes. This must be the last field: nodes die with the thread, so
    /// it must end after all nodes were killed.
    spawner: Spawner,
}

struct NodeEntry {
    command: NodeCommand,
    setup: NodeSetup,
    child: Arc<NodeProcess>,
}

impl NodeEntry {
    /// Returns the most recently written file for each of the node's log patterns.
    fn newest_logs(&self) -> Vec<PathBuf> {
        let entries = self.setup.logs.iter();
        let entries = entries.map(|entry| self.command.directory.join(entry));
        entries.filter_map(|it| log_files::newest(&it)).collect()
    }
}

impl Supervisor {
    /// Creates a supervisor without nodes, and a channel for unexpected ends of processes.
    pub fn new() -> Result<(Self, mpsc::UnboundedReceiver<ExitEvent>), ProcessError> {
        let (events, receiver) = mpsc::unbounded_channel();
        let (spawner, guardian) = Spawner::with_guardian().map_err(ProcessError::Supervisor)?;
        let supervisor = Supervisor {
            nodes: Mutex::default(),
            events,
            guardian,
            starting: tokio::sync::Mutex::default(),
            spawner,
        };
        Ok((supervisor, receiver))
    }

    /// Starts a node and returns its process id. [`Processes::restart`] uses the same command.
    pub fn start(&self, node: Node, command: NodeCommand) -> ProcessFuture<'_, u32> {
        self.start_at(node, command, NodeSetup::default())
    }

    /// Like [`Supervisor::start`], with a setup such as a network namespace or a fake clock.
    /// Restarts use it too.
    pub fn start_at(
        &self,
        node: Node,
        command: NodeCommand,
        setup: NodeSetup,
    ) -> ProcessFuture<'_, u32> {
        Box::pin(self.start_one(node, command, setup, ExitRequest::Nothing))
    }

    async fn start_one(
        &self,
        node: Node,
        command: NodeCommand,
        setup: NodeSetup,
        exit_request: ExitRequest,
    ) -> Result<u32, ProcessError> {
        let _one_at_a_time = self.starting.lock().await;
        if let ProcessState::Running { pid } | ProcessState::Stopped { pid } = self.state(node) {
            return Err(ProcessError::Running { node, pid });
        }

        let failed = |source| ProcessError::Start {
            node,
            program: command.program.clone(),
            source,
        };
        let spawned = self.spawner.spawn(command.clone(), setup.clone());
        let spawned = spawned.await.map_err(failed)?;
        let (log, events) = (command.log.clone(), self.events.clone());
        let guardian = self.guardian.clone();
        let child = NodeProcess::watch(node, log, spawned, events, guardian, exit_request)
            .map_err(failed)?;

        let pid = child.pid;
        let entry = NodeEntry {
            command,
            setup,
            child,
        };
        self.nodes.lock().insert(node, entry);
        Ok(pid)
    }

    /// Shuts down a node: with SIGTERM, and after `grace` with SIGKILL. Continues a paused node
    /// first. Does nothing if the node is already dead.
    pub fn stop(&self, node: Node, grace: Duration) -> ProcessFuture<'_, Exit> {
        Box::pin(self.stop_by(self.stop_signal(node), node, grace))
    }

    async fn stop_by(
        &self,
        stop_signal: Signal,
        node: Node,
        grace: Duration,
    ) -> Result<Exit, ProcessError> {
        let child = self.child(node)?;
        // SIGCONT lets a paused node handle the stop signal.
        for signal in [stop_signal, Signal::SIGCONT] {
            match child.signal(signal, Some(ExitRequest::Stop)) {
                Ok(()) | Err(Errno::ESRCH) => {}
                Err(source) => return Err(ProcessError::Signal { node, source }),
            }
        }
        if let Ok(exit) = timeout(grace, child.ended()).await {
            return Ok(exit);
        }
        let _ = child.signal(Signal::SIGKILL, Some(ExitRequest::Stop));
        exit_of(&child).await
    }

    /// Shuts down all nodes at the same time, as [`Supervisor::stop`] does.
    pub fn stop_all(
        &self,
        grace: Duration,
    ) -> BoxFuture<'_, Vec<(Node, Result<Exit, ProcessError>)>> {
        let nodes: Vec<Node> = self.nodes.lock().keys().copied().collect();
        let stop = move |node| async move { (node, self.stop(node, grace).await) };
        join_all(nodes.into_iter().map(stop))
    }

    /// Returns the last lines of the node's log files, and of the output of its latest process.
    pub fn last_lines(&self, node: Node) -> Vec<String> {
        let logs = self.nodes.lock().get(&node).map(NodeEntry::newest_logs);
        let files = logs.into_iter().flatten();
        // Look at each log file from its start, offset 0.
        let of_files = files.flat_map(|log| last_lines_of(&log, 0));
        let of_output = self.child(node).map(|child| child.last_lines());
        of_files.chain(of_output.unwrap_or_default()).collect()
    }

    /// Returns a node that listens beyond loopback on the caller's network, with that address. This
    /// blocks for some milliseconds.
    pub fn find_exposed(&self, scan: &mut ExposureScan) -> Option<(Node, SocketAddr)> {
        let children = Vec::from_iter(self.nodes.lock().values().map(|it| Arc::clone(&it.child)));
        let trees = Vec::from_iter(children.iter().map(|child| &*child.tree));

        let (position, address) = scan.find(&trees)?;
        Some((children[position].node, address))
    }

    fn stop_signal(&self, node: Node) -> Signal {
        let nodes = self.nodes.lock();
        let own = nodes.get(&node).and_then(|entry| entry.setup.stop);
        own.unwrap_or(Signal::SIGTERM)
    }

    async fn restart_with(
        &self,
        node: Node,
        exit_request: ExitRequest,
    ) -> Result<u32, ProcessError> {
        let known = |entry: &NodeEntry| (entry.command.clone(), entry.setup.clone());
        let known = self.nodes.lock().get(&node).map(known);
        let (command, setup) = known.ok_or(ProcessError::Absent { node })?;
        self.start_one(node, command, setup, exit_request).await
    }

    fn child(&self, node: Node) -> Result<Arc<NodeProcess>, ProcessError> {
        let child = self.nodes.lock().get(&node).map(|it| Arc::clone(&it.child));
        child.ok_or(ProcessError::Absent { node })
    }

    /// Like `child`, but fails if the process has exited.
    fn living(&self, node: Node) -> Result<Arc<NodeProcess>, ProcessError> {
        let child = self.child(node)?;
        match child.state() {
            ProcessState::Exited { exit, .. } => Err(ProcessError::Dead { node, exit }),
            _ => Ok(child),
        }
    }
}

impl NodeHost for Supervisor {
    fn stop_all(&self, grace: Duration) -> BoxFuture<'_, Vec<(Node, Result<Exit, ProcessError>)>> {
        Supervisor::stop_all(self, grace)
    }

    fn last_lines(&self, node: Node) -> Vec<String> {
        Supervisor::last_lines(self, node)
    }

    fn set_command(&self, node: Node, command: NodeCommand) {
        if let Some(entry) = self.nodes.lock().get_mut(&node) {
            entry.command = command;
        }
    }
}

impl Processes for Supervisor {
    fn state(&self, node: Node) -> ProcessState {
        let child = self.child(node);
        child.map_or(ProcessState::Absent, |child| child.state())
    }

    fn kill(&self, node: Node) -> ProcessFuture<'_, KillInfo> {
        Box::pin(async move {
            let child = self.living(node)?;
            send(&child, Signal::SIGKILL, Some(ExitRequest::Kill)).await?;
            until_dead(&child).await
        })
    }

    fn kill_main(&self, node: Node) -> ProcessFuture<'_, KillInfo> {
        Box::pin(async move {
            let child = self.living(node)?;
            // The main process of a container takes all other processes with it.
            if child.tree.has_container() {
                return self.kill(node).await;
            }

            let sent = child.kill_main();
            sent.map_err(|source| ProcessError::Signal { node, source })?;
            until_dead(&child).await
        })
    }

    fn terminate(&self, node: Node, grace: Duration) -> ProcessFuture<'_, KillInfo> {
        Box::pin(async move {
            let pid = self.living(node)?.pid;
            // A manifest may name SIGKILL as its stop signal, for stopping the whole cluster. The
            // `terminate` fault tests an orderly shutdown, so it uses SIGTERM then.
            let signal = match self.stop_signal(node) {
                Signal::SIGKILL => Signal::SIGTERM,
                own => own,
            };
            let exit = self.stop_by(signal, node, grace).await?;
            Ok(KillInfo { pid, exit })
        })
    }

    fn clock(&self, node: Node) -> Option<Arc<FakeClock>> {
        self.nodes.lock().get(&node)?.setup.clock.clone()
    }

    fn disk(&self, node: Node) -> Option<Arc<FaultyDisk>> {
        self.nodes.lock().get(&node)?.setup.disk.clone()
    }

    fn run_for(&self, node: Node, time: Duration) -> ProcessFuture<'_, Duration> {
        Box::pin(async move {
            let tree = Arc::clone(&self.living(node)?.tree);
            let ran = tokio::task::spawn_blocking(move || tree.run_for(time)).await;
            ran.map_err(|error| ProcessError::Supervisor(error.into()))
        })
    }

    fn cpu_time(&self, node: Node) -> Option<Duration> {
        self.child(node).ok()?.tree.cpu_time()
    }

    fn listeners(&self, node: Node) -> Vec<SocketAddr> {
        let processes = self.child(node).map(|child| child.tree.pids());
        super::listeners::of(&processes.unwrap_or_default())
    }

    fn limit_files(&self, node: Node, is_limited: bool) -> ProcessFuture<'_, usize> {
        Box::pin(async move {
            let tree = Arc::clone(&self.living(node)?.tree);
            let limit = move || match is_limited {
                true => tree.limit_files(),
                false => tree.free_files().map(|()| 0),
            };
            let limited = tokio::task::spawn_blocking(limit).await;
            let limited = limited.unwrap_or_else(|error| Err(error.into()));
            limited.map_err(|error| ProcessError::Command {
                node,
                what: "limit the open files of",
                done: error.to_string(),
            })
        })
    }

    /// Allows any end of the node, even a crash.
    fn may_end(&self, node: Node) -> Result<(), ProcessError> {
        self.living(node)?.expect(ExitRequest::Try);
        Ok(())
    }

    /// Allows an orderly exit of the node, but no crash.
    fn may_exit(&self, node: Node) -> Result<(), ProcessError> {
        self.living(node)?.expect(ExitRequest::Stop);
        Ok(())
    }

    fn restart_may_exit(&self, node: Node) -> ProcessFuture<'_, u32> {
        Box::pin(self.restart_with(node, ExitRequest::Stop))
    }

    fn ended(&self, node: Node) -> BoxFuture<'_, Exit> {
        Box::pin(async move {
            match self.child(node) {
                Ok(child) => child.ended().await,
                // A node that was never started never ends.
                Err(_) => std::future::pending().await,
            }
        })
    }

    fn restart(&self, node: Node) -> ProcessFuture<'_, u32> {
        Box::pin(self.restart_with(node, ExitRequest::Nothing))
    }

    /// Restarts a node that may refuse its data, so that any end is expected.
    fn restart_in_doubt(&self, node: Node) -> ProcessFuture<'_, u32> {
        Box::pin(self.restart_with(node, ExitRequest::Try))
    }

    fn expect_exit(&self, node: Node, code: Option<i32>) -> Result<(), ProcessError> {
        let exit_request = code.map_or(ExitRequest::Nothing, ExitRequest::Crash);
        self.living(node).map(|child| child.expect(exit_request))
    }

    /// Stops all threads of the node. One SIGSTOP may not be enough, so this repeats it, with ever
    /// longer waits.
    fn pause(&self, node: Node) -> ProcessFuture<'_, PauseInfo> {
        Box::pin(async move {
            let child = self.living(node)?;
            let deadline = Instant::now() + CONFIRM_MAX;
            let mut stop_wait = Duration::from_millis(50);
            let mut run_time = Duration::from_millis(2);
            loop {
                send(&child, Signal::SIGSTOP, None).await?;
                // A process that waits for the harness's reply to a sync stops only after that
                // reply.
                self.disk(node).iter().for_each(|disk| disk.release());
                if let Some(counts) = until_stopped(&child, stop_wait).await {
                    return Ok(PauseInfo {
                        pid: child.pid,
                        processes: counts.processes,
                        threads: counts.threads,
                    });
                }
                if let ProcessState::Exited { exit, .. } = child.state() {
                    return Err(ProcessError::Dead { node, exit });
                }
                if Instant::now() >= deadline {
                    return Err(unconfirmed(node, "stopped"));
                }
                // A parent is blocked in `vfork` until its child calls `exec`. If the signal has
                // stopped the child before that, the parent can never stop. So let such children
                // run briefly. All other processes stay stopped, because the cause of the delay may
                // just be a slow sync.
                child.tree.unblock_parents();
                sleep(run_time).await;
                run_time = (run_time * 2).min(RUN_TIME_MAX);
                stop_wait = (stop_wait * 2).min(STOP_WAIT_MAX);
            }
        })
    }

    fn resume(&self, node: Node) -> ProcessFuture<'_, ResumeInfo> {
        Box::pin(async move {
            let child = self.living(node)?;
            let timed_out = || unconfirmed(node, "running");
            let was_stopped = matches!(child.state(), ProcessState::Stopped { .. });
            send(&child, Signal::SIGCONT, None).await?;
            let continued = |state: &ProcessState| !matches!(state, ProcessState::Stopped { .. });
            let state = child.until(CONFIRM_MAX, continued).await;
            if let ProcessState::Exited { exit, .. } = state.ok_or_else(timed_out)? {
                return Err(ProcessError::Dead { node, exit });
            }
            let all_run = |counts: &ThreadCounts| counts.threads > 0 && counts.stopped == 0;
            let all = until_counts(&child.tree, CONFIRM_MAX, all_run).await;
            Ok(ResumeInfo {
                pid: child.pid,
                threads: all.ok_or_else(timed_out)?.threads,
                was_stopped,
            })
        })
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        let nodes = std::mem::take(&mut *self.nodes.lock());
        for entry in nodes.values() {
            let _ = entry.child.signal(Signal::SIGKILL, Some(ExitRequest::Kill));
        }
        for entry in nodes.values() {
            entry.child.join(CONFIRM_MAX);
        }
    }
}

/// Sends a signal to a node. With an `exit_request`, also changes which end is expected.
async fn send(
    child: &NodeProcess,
    signal: Signal,
    exit_request: Option<ExitRequest>,
) -> Result<(), ProcessError> {
    let node = child.node;
    match child.signal(signal, exit_request) {
        // The process has just ended, and its exit status will follow.
        Err(Errno::ESRCH) => {
            let exit = exit_of(child).await?;
            Err(ProcessError::Dead { node, exit })
        }
        sent => sent.map_err(|source| ProcessError::Signal { node, source }),
    }
}

fn unconfirmed(node: Node, expected: &'static str) -> ProcessError {
    ProcessError::Unconfirmed {
        node,
        expected,
        limit_ms: CONFIRM_MAX.as_millis() as u64,
    }
}

/// Waits until all processes of a node that got SIGKILL are dead.
async fn until_dead(child: &NodeProcess) -> Result<KillInfo, ProcessError> {
    let (node, pid) = (child.node, child.pid);
    let exit = exit_of(child).await?;
    let gone = until_counts(&child.tree, CONFIRM_MAX, |counts| counts.processes == 0);
    gone.await.ok_or_else(|| unconfirmed(node, "dead"))?;
    // An orderly exit that coincides with the kill is accepted too. Only a crash is an error.
    match exit.by_kill() || exit.in_order() {
        true => Ok(KillInfo { pid, exit }),
        // The process ended by itself just before.
        false => Err(ProcessError::Dead { node, exit }),
    }
}

async fn exit_of(child: &NodeProcess) -> Result<Exit, ProcessError> {
    let exit = timeout(CONFIRM_MAX, child.ended()).await;
    exit.map_err(|_| unconfirmed(child.node, "dead"))
}

/// Waits until the main process and all threads of the node are stopped. Returns `None` after a
/// timeout or an exit.
async fn until_stopped(child: &NodeProcess, limit: Duration) -> Option<ThreadCounts> {
    let is_stopped = |state: &ProcessState| matches!(state, ProcessState::Stopped { .. });
    let settled = |state: &ProcessState| !matches!(state, ProcessState::Running { .. });
    child.until(limit, settled).await.filter(is_stopped)?;
    let stand_still =
        |counts: &ThreadCounts| counts.threads > 0 && counts.stopped == counts.threads;
    let all = until_counts(&child.tree, limit, stand_still).await;
    all.filter(|_| is_stopped(&child.state()))
}

/// Polls a node's threads until their counts satisfy `wanted`. Polling is needed because the kernel
/// only reports changes of the main process.
async fn until_counts(
    tree: &Arc<ProcessTree>,
    limit: Duration,
    wanted: impl Fn(&ThreadCounts) -> bool,
) -> Option<ThreadCounts> {
    let deadline = Instant::now() + limit;
    loop {
        let tree = Arc::clone(tree);
        let census = tokio::task::spawn_blocking(move || tree.census());
        let counts = census.await.ok()?;
        if wanted(&counts) {
            return Some(counts);
        }
        if Instant::now() >= deadline {
            return None;
        }
        sleep(Duration::from_millis(1)).await;
    }
}
