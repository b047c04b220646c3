//! Controls nodes that run elsewhere: in containers, on other hosts, or under another supervisor.
//! The harness cannot send signals to such nodes. So the manifest gives a command for each action,
//! such as `docker kill …` for a kill.
//!
//! The nemesis uses the same traits as for local processes. But it sees no remote process, so a
//! node's state is only what the last command should have caused. The process id is always 0, and
//! the exit status is made up. As with SIGSTOP, the state `Stopped` means paused. After the command
//! `stop`, the state is `Exited`.
//!
//! A command that exits with 0 has succeeded, except for a kill: if the node stays ready, it was
//! not killed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tribunal_adapter::{AdminCommand, NodePlan, System};

use super::child::last_lines_of;
use super::{Exit, KillInfo, NodeHost, PauseInfo, ProcessError, ProcessState, ResumeInfo};
use crate::mechanisms::commands;
use crate::mechanisms::control::ProcessFuture;
use crate::mechanisms::join::join_all;
use crate::mechanisms::{BoxFuture, Processes};
use crate::vocabulary::{Node, node_name};

/// The time for which a killed node may still seem ready.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The nodes of a cluster that runs elsewhere.
pub struct RemoteNodes {
    system: Arc<dyn System>,
    plans: Arc<[NodePlan]>,
    /// The state of each node, in a channel so that `ended` can wait for a change.
    nodes: watch::Sender<BTreeMap<Node, RemoteState>>,
    /// The nodes that the harness has started and must stop. The others were already running, or
    /// have no command to stop them. This channel only serves as a lock.
    to_stop: watch::Sender<Vec<Node>>,
}

/// The known facts about a node.
#[derive(Clone, Debug)]
struct RemoteState {
    state: ProcessState,
    /// The latest command for the node, with its result.
    last_command: String,
}

/// The name of the action that fetches a node's log, and of the file with the local copy.
const LOG: &str = "log";

const RUNNING: ProcessState = ProcessState::Running { pid: 0 };

const KILLED: Exit = Exit::Signal(9);

/// A command of the manifest, and its name in errors and files.
type NodeAction = (AdminCommand<'static>, &'static str);
const START: NodeAction = (AdminCommand::Start, "start");
const STOP: NodeAction = (AdminCommand::Stop, "stop");

impl RemoteNodes {
    /// Starts all nodes that are not ready, if there is a command for that.
    ///
    /// # Errors
    ///
    /// If such a command fails.
    pub async fn start(
        system: Arc<dyn System>,
        plans: Arc<[NodePlan]>,
    ) -> Result<RemoteNodes, ProcessError> {
        let remote = RemoteNodes {
            system,
            plans,
            nodes: watch::Sender::default(),
            to_stop: watch::Sender::default(),
        };
        let started = join_all(remote.plans.iter().map(|plan| remote.adopt(plan))).await;
        started.into_iter().collect::<Result<Vec<()>, _>>()?;
        Ok(remote)
    }

    /// Takes control of a node, and starts it first if it is not ready and a command for that
    /// exists.
    async fn adopt(&self, plan: &NodePlan) -> Result<(), ProcessError> {
        let mut last_command = "was already running".to_owned();
        // `deed` returns the manifest's command line for an action, if it has one.
        let has = |action| self.system.deed(action, plan).is_some();
        if !self.is_ready(plan).await && has(AdminCommand::Start) {
            last_command = self.run(plan.node, START).await?;
            let to_stop = has(AdminCommand::Stop).then_some(plan.node);
            self.to_stop.send_modify(|all| all.extend(to_stop));
        }
        self.set_state(plan.node, RUNNING, last_command);
        Ok(())
    }

    /// Returns whether a node answers its probe in time.
    async fn is_ready(&self, plan: &NodePlan) -> bool {
        let limit = self.system.patience().status;
        matches!(timeout(limit, self.system.status(plan)).await, Ok(Ok(_)))
    }

    fn plan(&self, node: Node) -> Result<&NodePlan, ProcessError> {
        let plan = self.plans.iter().find(|plan| plan.node == node);
        plan.ok_or(ProcessError::Absent { node })
    }

    /// Runs the manifest's command for an action. If that succeeds, returns a text with the command
    /// and its result.
    async fn run(&self, node: Node, (action, what): NodeAction) -> Result<String, ProcessError> {
        let plan = self.plan(node)?;
        let output = self.output_file(plan, what);
        let outcome = commands::run_action(&*self.system, action, plan, &output).await;
        let failed = |done| ProcessError::Command { node, what, done };
        match outcome {
            Some(outcome) if outcome.is_well => Ok(outcome.to_string()),
            Some(outcome) => Err(failed(outcome.to_string())),
            None => Err(failed("system.toml has no command for it".to_owned())),
        }
    }

    /// Returns the file that gets the output of the action with the name `what`.
    fn output_file(&self, plan: &NodePlan, what: &str) -> PathBuf {
        match what {
            LOG => plan.data.with_file_name(LOG),
            what => commands::output(plan, what),
        }
    }

    fn set_state(&self, node: Node, state: ProcessState, last_command: String) {
        let known = RemoteState {
            state,
            last_command,
        };
        self.nodes
            .send_modify(|nodes| drop(nodes.insert(node, known)));
    }
}

impl Drop for RemoteNodes {
    /// Stops the nodes that the harness has started, in case an error or Ctrl-C kept the caller
    /// from doing so.
    fn drop(&mut self) {
        if self.to_stop.borrow().is_empty() {
            return;
        }
        let stop = || -> std::io::Result<_> {
            let runtime = Builder::new_current_thread().enable_all().build()?;
            Ok(runtime.block_on(self.stop_all(Duration::ZERO)))
        };
        // Use a new thread, because this thread may belong to a runtime, and runtimes cannot be
        // nested.
        let stopped = thread::scope(|scope| scope.spawn(stop).join());
        let ends = stopped.into_iter().flatten().flatten();
        for error in ends.filter_map(|(_, end)| end.err()) {
            tracing::warn!(%error, "a node could not be stopped");
        }
    }
}

impl NodeHost for RemoteNodes {
    fn stop_all(&self, _: Duration) -> BoxFuture<'_, Vec<(Node, Result<Exit, ProcessError>)>> {
        Box::pin(async move {
            let to_stop = self.to_stop.send_replace(Vec::new());
            // Save the logs of all nodes, also of those that keep running.
            join_all(self.plans.iter().map(|plan| self.fetch_log(plan.node))).await;
            let stopped = to_stop.into_iter().map(|node| async move {
                if matches!(self.state(node), ProcessState::Stopped { .. }) {
                    // A paused node cannot shut down, so resume it. An error needs no report here,
                    // because `stop` then fails too.
                    let _ = self.resume(node).await;
                }
                (node, self.run(node, STOP).await.map(|_| Exit::Code(0)))
            });
            join_all(stopped).await
        })
    }

    fn last_lines(&self, node: Node) -> Vec<String> {
        let outputs = ["start", LOG].into_iter();
        let files = outputs.filter_map(|what| Some(self.output_file(self.plan(node).ok()?, what)));
        // Look at each file from its start, offset 0.
        files.flat_map(|log| last_lines_of(&log, 0)).collect()
    }

    fn fetch_log(&self, node: Node) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Ok(plan) = self.plan(node) else { return };
            if self.system.deed(AdminCommand::Logs, plan).is_none() {
                return;
            }
            // The command always prints the whole log, so remove the old copy first.
            let _ = std::fs::remove_file(self.output_file(plan, LOG));
            if let Err(error) = self.run(node, (AdminCommand::Logs, LOG)).await {
                tracing::warn!(%error, "a node's log could not be saved");
            }
        })
    }
}

impl Processes for RemoteNodes {
    fn state(&self, node: Node) -> ProcessState {
        let nodes = self.nodes.borrow();
        let known = nodes.get(&node);
        known.map_or(ProcessState::Absent, |known| known.state)
    }

    fn kill(&self, node: Node) -> ProcessFuture<'_, KillInfo> {
        Box::pin(async move {
            let plan = self.plan(node)?;
            // The kill counts only once a probe has failed. A supervisor may restart the node
            // before the command has even returned, so probe it while the command runs.
            let mut down = pin!(async {
                while self.is_ready(plan).await {
                    sleep(POLL_INTERVAL).await;
                }
            });
            let mut kill_command = pin!(self.run(node, (AdminCommand::Kill, "kill")));
            let (outcome, was_down) = tokio::select! {
                outcome = &mut kill_command => (outcome?, false),
                () = &mut down => (kill_command.await?, true),
            };
            if !was_down && timeout(KILL_TIMEOUT, down).await.is_err() {
                return Err(ProcessError::Command {
                    node,
                    what: "kill",
                    done: format!(
                        "{outcome}, but {} never stopped being ready",
                        node_name(node)
                    ),
                });
            }
            let (pid, exit) = (0, KILLED);
            self.set_state(node, ProcessState::Exited { pid, exit }, outcome);
            Ok(KillInfo { pid, exit })
        })
    }

    fn terminate(&self, node: Node, _: Duration) -> ProcessFuture<'_, KillInfo> {
        Box::pin(async move {
            let (pid, exit) = (0, Exit::Code(0));
            let outcome = self.run(node, STOP).await?;
            self.set_state(node, ProcessState::Exited { pid, exit }, outcome);
            Ok(KillInfo { pid, exit })
        })
    }

    /// Waits until a command has killed or terminated the node. Reports both as a kill.
    fn ended(&self, node: Node) -> BoxFuture<'_, Exit> {
        Box::pin(async move {
            let mut seen = self.nodes.subscribe();
            let is_dead = |nodes: &BTreeMap<Node, RemoteState>| {
                let state = nodes.get(&node).map(|known| known.state);
                matches!(state, Some(ProcessState::Exited { .. }))
            };
            match seen.wait_for(is_dead).await {
                Ok(_) => KILLED,
                Err(_) => Exit::Unknown,
            }
        })
    }

    fn restart(&self, node: Node) -> ProcessFuture<'_, u32> {
        Box::pin(async move {
            self.set_state(node, RUNNING, self.run(node, START).await?);
            Ok(0)
        })
    }

    /// Only checks that the node exists, because exits of remote nodes are not observed.
    fn expect_exit(&self, node: Node, _: Option<i32>) -> Result<(), ProcessError> {
        self.plan(node).map(drop)
    }

    fn pause(&self, node: Node) -> ProcessFuture<'_, PauseInfo> {
        Box::pin(async move {
            let outcome = self.run(node, (AdminCommand::Pause, "pause")).await?;
            self.set_state(node, ProcessState::Stopped { pid: 0 }, outcome);
            Ok(PauseInfo {
                pid: 0,
                processes: 0,
                threads: 0,
            })
        })
    }

    fn resume(&self, node: Node) -> ProcessFuture<'_, ResumeInfo> {
        Box::pin(async move {
            let was_stopped = matches!(self.state(node), ProcessState::Stopped { .. });
            let outcome = self.run(node, (AdminCommand::Resume, "resume")).await?;
            self.set_state(node, RUNNING, outcome);
            Ok(ResumeInfo {
                pid: 0,
                threads: 0,
                was_stopped,
            })
        })
    }

    fn commanded(&self, node: Node) -> Option<String> {
        Some(self.nodes.borrow().get(&node)?.last_command.clone())
    }
}
