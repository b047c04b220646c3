//! Sets up a cluster: its network, and the files, clock and disk of each node. Every command that
//! starts servers does so here.
//!
//! The nodes run either as local processes under a supervisor, or on other hosts. The module
//! `hooks` chooses the faulty disk and the fake clock of a local node.

mod hooks;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use tokio::sync::mpsc;
use tribunal_adapter::System;
use tribunal_nemesis::Node;
use tribunal_nemesis::disk::FaultyDisk;
use tribunal_nemesis::disk::crash::CallRecorder;
use tribunal_nemesis::process::{
    ExitEvent, NodeCommand, NodeHost, NodeSetup, RemoteNodes, Supervisor,
};
use tribunal_nemesis::schedule::Schedule;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_terminal::exit::usage;
use tribunal_terminal::interrupt::Interrupt;

use super::lifecycle::{Lifecycle, LocalProcesses, exposure, restarts};
use super::live::LiveCluster;
use super::net::{self, NodeLayout, RunNetwork};
use super::outputs::OutputWatch;
use super::purpose::Purpose;
use super::run_state::RunState;
use super::running::RunningCluster;
use super::{commands, cpu};
use crate::progress::RunProgress;

/// The inputs for setting up a cluster.
pub struct ClusterStart<'a> {
    pub plan: &'a Plan,
    /// The schedule, whose faults decide whether the nodes get a faulty clock and a faulty disk.
    pub schedule: &'a Schedule,
    /// A normal run, or a cluster for the command `crashes`, which records the nodes' file calls.
    pub purpose: Purpose,
    pub folder: &'a RunFolder,
    pub progress: &'a Arc<RunProgress>,
}

/// The handles for controlling a cluster's nodes, whether they are local or remote.
struct NodeControl {
    host: Arc<dyn NodeHost>,
    /// The exits of processes that end by themselves.
    exits: mpsc::UnboundedReceiver<ExitEvent>,
    local: Option<LocalProcesses>,
}

impl ClusterStart<'_> {
    /// Sets up the cluster, but leaves the start of the nodes to
    /// [`await_service`](crate::readiness::await_service).
    pub async fn run(
        &self,
        system: Arc<dyn System>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<RunningCluster> {
        let (plan, folder) = (self.plan, self.folder);
        let (began, cpu_before) = (Instant::now(), cpu::seconds_used());

        let network = net::set_up(&*system, &NodeLayout::new(plan, self.purpose, folder)).await?;
        net::publish_names(plan, self.purpose, &network)?;
        self.check_shared_volumes(&network)?;
        let outputs = OutputWatch::start(&plan.system.info, self.purpose, &*system, &network.plans);
        let outputs = outputs.context("watch the output of the nodes")?;

        let control = tokio::select! {
            biased;
            control = self.take_control(&system, &network) => control?,
            () = interrupt.wait() => return Err(interrupt.to_error("before the nodes were started")),
        };

        // `network.plans` has the addresses and folders of each node. Leave out those of services
        // with `once`, which come last. They run one time during the start, such as to create a
        // schema, and are not nodes of the run afterwards.
        let plans = network.plans[..plan.system.nodes.into()].into();
        let run = RunState::new(system, plans, outputs, plan, folder, self.progress, began)?;
        let lifecycle = Lifecycle::new(plan, network.plans, control.local);
        let live = Arc::new(LiveCluster::new(
            plan,
            run,
            control.host,
            network.links,
            lifecycle,
        ));
        exposure::guard(&live);

        // `_leases` keeps the nodes' addresses and ports reserved while the cluster lives.
        Ok(RunningCluster {
            exits: restarts::supervise(&live, control.exits),
            live,
            began,
            start_times: BTreeMap::new(),
            cpu_before,
            _leases: network.leases,
            containers: network.containers,
            courier: network.courier,
        })
    }

    /// Lets the system prepare its nodes. Then connects to their hosts, or creates the supervisor
    /// that will start them as local processes.
    async fn take_control(
        &self,
        system: &Arc<dyn System>,
        network: &RunNetwork,
    ) -> anyhow::Result<NodeControl> {
        let prepared = system.prepare(&network.plans, self.folder.absolute()).await;
        prepared.map_err(|why| self.refusal(&why))?;

        if system.is_elsewhere() {
            let started = RemoteNodes::start(Arc::clone(system), Arc::clone(&network.plans));
            return Ok(NodeControl {
                host: Arc::new(started.await.map_err(|why| usage(why.to_string()))?),
                // Exits on other hosts cannot be observed, so use a closed channel.
                exits: mpsc::unbounded_channel().1,
                local: None,
            });
        }

        let (supervisor, exits) = Supervisor::new()?;
        let local = LocalProcesses {
            supervisor: Arc::new(supervisor),
            by_node: self.describe_processes(&**system, network)?,
        };
        Ok(NodeControl {
            host: local.supervisor.clone(),
            exits,
            local: Some(local),
        })
    }

    /// Refuses `crashes` if containers share a written volume. That command rolls every disk back
    /// to the time of a crash, and a shared volume is on no node's disk.
    fn check_shared_volumes(&self, network: &RunNetwork) -> anyhow::Result<()> {
        let mut volumes = network
            .containers
            .iter()
            .flat_map(|it| &it.layout.written_shared_volumes);
        match volumes.next() {
            Some(name) if self.purpose.records_calls() => Err(self.refusal(&format!(
                "several containers mount the volume {name}, so `crashes` cannot take it back to a \
                 crash; leave all but one of them out with --without, or use `run`"
            ))),
            _ => Ok(()),
        }
    }

    fn refusal(&self, why: &str) -> anyhow::Error {
        usage(format!("{}: {why}", self.plan.system.name()))
    }

    /// Returns the command of each node, with its network, clock and disk.
    fn describe_processes(
        &self,
        system: &dyn System,
        network: &RunNetwork,
    ) -> anyhow::Result<BTreeMap<Node, (NodeCommand, NodeSetup)>> {
        // All nodes but those of services with `once`.
        let lasting = &network.plans[..self.plan.system.nodes.into()];
        let mut recorder = None;
        if self.purpose.records_calls() {
            let folders = lasting.iter().map(|node| node.data.clone()).collect();
            recorder = Some(Arc::new(CallRecorder::new(folders)?));
        }
        // A user's program may report assertions through an SDK of Antithesis, a testing service.
        // Its nodes get a folder for them.
        let reports_assertions =
            self.purpose == Purpose::Run && !self.plan.system.info.is_built_in();

        let mut processes = BTreeMap::new();
        for (index, node) in network.plans.iter().enumerate() {
            let directory = self.folder.node(node.node);
            std::fs::create_dir_all(&directory)
                .with_context(|| format!("create {}", directory.display()))?;

            let from_manifest = system.manners(node);
            // `marks_log` writes a line into the log at each restart. A manifest's probes and
            // patterns need that line to tell the current process's output from earlier output.
            let mut setup = NodeSetup {
                namespace: network.namespaces.get(&node.node).cloned(),
                marks_log: system.described_in().is_some(),
                stop: from_manifest
                    .stop
                    .map(|signal| signal.parse())
                    .transpose()?,
                user: from_manifest.user,
                logs: from_manifest.logs,
                clock: None,
                disk: None,
                virtual_node: None,
            };
            // A service with `once` gets no faulty disk or clock.
            if index < lasting.len() && self.plan.faults.simulation.is_some() {
                setup.virtual_node = Some(Arc::new(self.make_virtual_node(node)?));
            } else if index < lasting.len() {
                let disk = match &recorder {
                    Some(recorder) => Some(FaultyDisk::recorded(Arc::clone(recorder), index)),
                    None => self.make_disk(node),
                };
                setup.disk = disk.map(Arc::new);
                setup.clock = self.make_clock(&directory)?;
            }

            let command =
                commands::node_command(system, node, reports_assertions).map_err(usage)?;
            processes.insert(node.node, (command, setup));
        }
        Ok(processes)
    }
}
