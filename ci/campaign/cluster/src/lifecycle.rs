//! Starts, probes, restarts and stops nodes, for every command and every kind of system.
//!
//! | module | holds |
//! |---|---|
//! | [`order`] | starts the services concurrently, each after those on which it depends |
//! | [`readiness`] | waits until the whole cluster serves, at first and after a fault |
//! | `start_watch`, `fixed_ports` | find out why a start does not end |
//! | [`restarts`], `restart_policy` | deal with nodes that end by themselves |
//! | [`side_services`] | containers that may never get ready, or may exit, without failing the start |
//! | `exposure` | stops nodes that other hosts can reach |
//! | `lifetimes` | whether a node without a probe is ready |
//!
//! This module treats every system as a `Stack`: a list of services. A manifest with `[node]`, or a
//! built-in system, is a list of one. Rules that apply only to several services or to containers
//! check `SystemInfo::is_composed`. Outside this module, `[node]` and a list of one service still
//! differ: in their names, their networks, and whether random faults may overlap within a service.
//!
//! Most methods are on `LiveCluster`, the handle on the running nodes. Its field `host` controls
//! their processes and disks, and `run.system` is the adapter that probes them.

pub(crate) mod exposure;
mod fixed_ports;
mod lifetimes;
pub mod order;
pub mod readiness;
mod restart_policy;
pub mod restarts;
pub mod side_services;
mod start_watch;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tribunal_adapter::stack::Stack;
use tribunal_adapter::{NodePlan, NodeStatus};
use tribunal_catalog::SystemInfo;
use tribunal_containers::notes::Note;
use tribunal_containers::stack::ContainerService;
use tribunal_nemesis::disk::crash::CallRecorder;
use tribunal_nemesis::process::{
    Exit, NodeCommand, NodeSetup, ProcessError, ProcessState, Supervisor,
};
use tribunal_nemesis::{Cluster, Node};
use tribunal_plan::Plan;

use self::exposure::Exposure;
use self::lifetimes::Lifetimes;
use self::restarts::Restarts;
use crate::commands;
use crate::live::LiveCluster;

/// The time that a node may take to stop before it is killed.
pub const STOP_GRACE: Duration = Duration::from_secs(5);

/// The state needed to start, probe and restart the nodes of one cluster.
pub struct Lifecycle {
    /// True if a workload or the user's tests will use the system.
    has_clients: bool,
    info: SystemInfo,
    stack: Stack,
    /// The addresses and the data folder of each node, including those that run only once.
    plans: Arc<[NodePlan]>,
    /// The local processes. `None` if the nodes run on other hosts, where commands have started
    /// them.
    local: Option<LocalProcesses>,
    /// The nodes that begin down, and wait for a `start` step in the user's scenario.
    late_nodes: Vec<Node>,
    lifetimes: Lifetimes,
    restarts: Restarts,
    exposure: Exposure,
}

/// The supervisor of the nodes' processes on this host, and how it starts each node.
pub struct LocalProcesses {
    pub supervisor: Arc<Supervisor>,
    pub by_node: BTreeMap<Node, (NodeCommand, NodeSetup)>,
}

impl Lifecycle {
    pub fn new(plan: &Plan, plans: Arc<[NodePlan]>, local: Option<LocalProcesses>) -> Lifecycle {
        let system = &plan.system;
        // A workload may consist only of the user's tests, and the user may have given none.
        let has_generated_load = !plan.load.workload.has_only_tests();
        Lifecycle {
            has_clients: plan.load.has_tests || has_generated_load,
            info: system.info.clone(),
            stack: system.services(),
            plans,
            local,
            late_nodes: plan.late_nodes(),
            lifetimes: Lifetimes::new(&system.info),
            restarts: Restarts::new(system),
            exposure: Exposure::default(),
        }
    }

    fn plan(&self, node: Node) -> &NodePlan {
        &self.plans[usize::from(node) - 1]
    }

    /// Leaves a note that a container's disk has changed. A container sees its files through
    /// overlay mounts on that disk, and the note makes its next start mount them again.
    pub(crate) fn note_changed_disk(&self, node: Node) {
        if self.is_container(node) {
            Note::DiskChanged.write(&self.plan(node).data, "");
        }
    }

    fn is_container(&self, node: Node) -> bool {
        self.container(node).is_some()
    }

    fn container(&self, node: Node) -> Option<&ContainerService> {
        let service = self.stack.service_of(node).and_then(|it| it.own_name());
        self.info.container_of(service)
    }
}

impl LiveCluster {
    pub fn stack(&self) -> &Stack {
        &self.lifecycle.stack
    }

    pub fn restarts(&self) -> &Restarts {
        &self.lifecycle.restarts
    }

    /// Returns the recorder of file calls that all nodes share, if the cluster is for the command
    /// `crashes`.
    pub fn recorder(&self) -> Option<Arc<CallRecorder>> {
        let (_, setup) = &self.lifecycle.local.as_ref()?.by_node[&1];
        setup.disk.as_ref()?.recorder()
    }

    /// Returns whether a node still waits for its `start` step.
    pub fn is_unstarted(&self, node: Node) -> bool {
        self.lifecycle.late_nodes.contains(&node)
            && matches!(self.host.state(node), ProcessState::Absent)
    }

    /// Returns the given nodes, except those that still wait for their `start` step.
    fn due_among(&self, nodes: impl IntoIterator<Item = Node>) -> Vec<Node> {
        nodes
            .into_iter()
            .filter(|node| !self.is_unstarted(*node))
            .collect()
    }

    /// Prepares a node that began down, and starts its first process.
    pub(crate) async fn launch_late(&self, node: Node, command: NodeCommand) -> Result<(), String> {
        commands::prepare_node(&*self.run.system, self.lifecycle.plan(node)).await?;

        let local = self
            .lifecycle
            .local
            .as_ref()
            .expect("only local nodes begin down");
        let (_, setup) = local.by_node[&node].clone();
        let started = local.supervisor.start_at(node, command, setup).await;
        started.map(drop).map_err(order::describe_error)
    }

    pub fn is_running(&self, node: Node) -> bool {
        matches!(self.host.state(node), ProcessState::Running { .. })
    }

    pub(crate) fn check_alive(&self, node: Node) -> Result<(), String> {
        self.lifecycle.lifetimes.check(node, self.host.state(node))
    }

    /// Asks a node for its status. If the probe gives no term, the term comes from the node's log.
    pub(crate) async fn status(&self, plan: &NodePlan) -> Result<NodeStatus, String> {
        self.check_alive(plan.node)?;

        let limit = self.run.system.patience_with(plan.node).status;
        match timeout(limit, self.run.system.status(plan)).await {
            Ok(Ok(status)) => Ok(self.run.outputs.with_term(plan.node, status)),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("no response within {limit:?}")),
        }
    }

    /// Returns the last output of a node. In a crash loop the current process has none, so this
    /// falls back to the previous process.
    pub fn last_lines(&self, node: Node) -> Vec<String> {
        let lines = self.host.last_lines(node);
        match self.restarts().failures_of(node).pop() {
            Some(failure) if lines.is_empty() => failure.last_lines,
            _ => lines,
        }
    }

    /// Shuts down all nodes, and returns how each has ended.
    pub async fn stop_all(&self) -> Vec<(Node, Result<Exit, ProcessError>)> {
        self.restarts().suspend().await;
        let ends = self.host.stop_all(STOP_GRACE).await;
        // Wait until the resulting exits have been handled.
        self.restarts().catch_up().await;
        ends
    }

    /// Kills all nodes. They stay down until [`order::start_again`].
    pub async fn kill_all(&self) {
        self.restarts().suspend().await;
        for node in self.nodes() {
            // Ignore the error, because the node may be dead already.
            let _ = self.host.kill(node).await;
        }
        self.restarts().catch_up().await;
    }

    /// Notes that the cluster serves for the first time.
    fn end_first_start(&self) {
        // The harness cannot intercept writes through `io_uring`, so a disk that is prepared for
        // faults refuses it. If the node then fails, `restarts` starts it again with `io_uring`
        // allowed. But a node that was refused and serves now can do without. So `restarts` must
        // not blame a later failure of that node on the refusal.
        let was_refused_io_uring = |node: &Node| {
            self.host
                .disk(*node)
                .is_some_and(|it| it.refusal().is_some())
        };
        let refused = self.nodes().into_iter().filter(was_refused_io_uring);
        self.restarts().end_first_start(refused.collect());

        if self.lifecycle.info.containers.is_some() {
            self.assume_initial_files_synced();
        }
    }

    /// Treats all files so far as synced, so that no power loss undoes the set-up of a container.
    /// Its entry point writes its initial files, as a manifest's `prepare` commands do for other
    /// nodes, and few entry points sync them.
    fn assume_initial_files_synced(&self) {
        if let Some(recorder) = self.recorder() {
            return recorder.assume_sync();
        }
        for disk in self
            .nodes()
            .into_iter()
            .filter_map(|node| self.host.disk(node))
        {
            disk.assume_sync();
        }
    }
}
