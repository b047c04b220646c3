//! Controls nodes that run elsewhere: in containers, on other hosts, or under another supervisor.
//! This uses the commands in the system's description.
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
    nodes: watch::Sender<BTreeMap<Node, RemoteState>>,
    /// The nodes that the harness has started and must stop.
    ours: watch::Sender<Vec<Node>>,
}

/// The known facts about a node. Its process id is always 0.
#[derive(Clone, Debug)]
struct RemoteState {
    state: ProcessState,
    /// The latest command for the node, with its result.
    last: String,
}

const LOG: &str = "log";

const RUNNING: ProcessState = ProcessState::Running { pid: 0 };

const KILLED: Exit = Exit::Signal(9);

/// A command of the description, and its name in errors and files.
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
            ours: watch::Sender::default(),
        };
        let started = join_all(remote.plans.iter().map(|plan| remote.adopt(plan))).await;
        started.into_iter().collect::<Result<Vec<()>, _>>()?;
        Ok(remote)
    }

    /// Takes control of a node, and starts it first if it is not ready and a command for that
    /// exists.
    async fn adopt(&self, plan: &NodePlan) -> Result<(), ProcessError> {
        let mut last = "was already running".to_owned();
        // `deed` returns the manifest's command line for an action, if it has one.
        let has = |action| self.system.deed(action, plan).is_some();
        if !self.is_ready(plan).await && has(AdminCommand::Start) {
            last = self.run(plan.node, START).await?;
            let ours = has(AdminCommand::Stop).then_some(plan.node);
            self.ours.send_modify(|all| all.extend(ours));
        }
        self.set_state(plan.node, RUNNING, last);
        Ok(())
    }

    async fn is_ready(&self, plan: &NodePlan) -> bool {
        let limit = self.system.patience().status;
        matches!(timeout(limit, self.system.status(plan)).await, Ok(Ok(_)))
    }

    fn plan(&self, node: Node) -> Result<&NodePlan, ProcessError> {
        let plan = self.plans.iter().find(|plan| plan.node == node);
        plan.ok_or(ProcessError::Absent { node })
    }

    async fn run(&self, node: Node, (action, what): NodeAction) -> Result<String, ProcessError> {
        let plan = self.plan(node)?;
        let output = self.output(plan, what);
        let done = commands::run_action(&*self.system, action, plan, &output).await;
        let failed = |done| ProcessError::Command { node, what, done };
        match done {
            Some(done) if done.is_well => Ok(done.to_string()),
            Some(done) => Err(failed(done.to_string())),
            None => Err(failed("system.toml has no command for it".to_owned())),
        }
    }

    fn output(&self, plan: &NodePlan, what: &str) -> PathBuf {
        match what {
            LOG => plan.data.with_file_name(LOG),
            what => commands::output(plan, what),
        }
    }

    fn set_state(&self, node: Node, state: ProcessState, last: String) {
        let known = RemoteState { state, last };
        self.nodes
            .send_modify(|nodes| drop(nodes.insert(node, known)));
    }
}

impl Drop for RemoteNodes {
    /// Stops the nodes that the harness has started, in case an error or Ctrl-C kept the caller
    /// from doing so.
    fn drop(&mut self) {
        if self.ours.borrow().is_empty() {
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
            let ours = self.ours.send_replace(Vec::new());
            join_all(self.plans.iter().map(|plan| self.fetch_log(plan.node))).await;
            let stopped = ours.into_iter().map(|node| async move {
                if matches!(self.state(node), ProcessState::Stopped { .. }) {
                    // If this fails, the node cannot shut down, and `stop` fails too.
                    let _ = self.resume(node).await;
                }
                (node, self.run(node, STOP).await.map(|_| Exit::Code(0)))
            });
            join_all(stopped).await
        })
    }

    fn last_lines(&self, node: Node) -> Vec<String> {
        let outputs = ["start", LOG].into_iter();
        let lines = outputs.filter_map(|what| Some(self.output(self.plan(node).ok()?, what)));
        // Look at each file from its start, offset 0.
        lines.flat_map(|log| last_lines_of(&log, 0)).collect()
    }

    fn fetch_log(&self, node: Node) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Ok(plan) = self.plan(node) else { return };
            if self.system.deed(AdminCommand::Logs, plan).is_none() {
                return;
            }
            // The command always prints the whole log, so remove the old copy first.
            let _ = std::fs::remove_file(self.output(plan, LOG));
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
            // Another supervisor may restart the node at once, so watch it from the start.
            let mut down = pin!(async {
                while self.is_ready(plan).await {
                    sleep(POLL_INTERVAL).await;
                }
            });
            let mut order = pin!(self.run(node, (AdminCommand::Kill, "kill")));
            let (done, was_down) = tokio::select! {
                done = &mut order => (done?, false),
                () = &mut down => (order.await?, true),
            };
            if !was_down && timeout(KILL_TIMEOUT, down).await.is_err() {
                return Err(ProcessError::Command {
                    node,
                    what: "kill",
                    done: format!("{done}, but {} never stopped being ready", node_name(node)),
                });
            }
            let (pid, exit) = (0, KILLED);
            self.set_state(node, ProcessState::Exited { pid, exit }, done);
            Ok(KillInfo { pid, exit })
        })
    }

    fn terminate(&self, node: Node, _: Duration) -> ProcessFuture<'_, KillInfo> {
        Box::pin(async move {
            let (pid, exit) = (0, Exit::Code(0));
            let done = self.run(node, STOP).await?;
            self.set_state(node, ProcessState::Exited { pid, exit }, done);
            Ok(KillInfo { pid, exit })
        })
    }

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
            let done = self.run(node, (AdminCommand::Pause, "pause")).await?;
            self.set_state(node, ProcessState::Stopped { pid: 0 }, done);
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
            let done = self.run(node, (AdminCommand::Resume, "resume")).await?;
            self.set_state(node, RUNNING, done);
            Ok(ResumeInfo {
                pid: 0,
                threads: 0,
                was_stopped,
            })
        })
    }

    fn commanded(&self, node: Node) -> Option<String> {
        Some(self.nodes.borrow().get(&node)?.last.clone())
    }
}
