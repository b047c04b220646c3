//! Starts a cluster: its network, the preparation of its nodes, and their processes.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use tokio::sync::mpsc;
use tribunal_adapter::{NodePlan, System};
use tribunal_nemesis::clock::FakeClock;
use tribunal_nemesis::disk::FaultyDisk;
use tribunal_nemesis::disk::crash::CallRecorder;
use tribunal_nemesis::process::{ExitEvent, NodeHost, NodeSetup, RemoteNodes, Supervisor};
use tribunal_nemesis::schedule::Schedule;

use super::live::LiveCluster;
use super::net::{self, NodeLayout, RunNetwork};
use super::outputs::OutputWatch;
use super::purpose::Purpose;
use super::restarts::Restarts;
use super::run_state::RunState;
use super::running::RunningCluster;
use super::{commands, cpu};
use crate::campaign::Plan;
use crate::campaign::folder::RunFolder;
use crate::campaign::progress::RunProgress;
use crate::terminal::exit::usage;
use crate::terminal::interrupt::Interrupt;

/// All that the start of a cluster depends on.
pub struct ClusterStart<'a> {
    pub plan: &'a Plan,
    /// Its faults decide whether the nodes get a faulty clock and a faulty disk.
    pub schedule: &'a Schedule,
    pub purpose: Purpose,
    pub folder: &'a RunFolder,
    pub progress: &'a Arc<RunProgress>,
}

/// The processes of the nodes, and a channel for those that end by themselves.
type StartedNodes = (Box<dyn NodeHost>, mpsc::UnboundedReceiver<ExitEvent>);

impl ClusterStart<'_> {
    /// Starts the nodes, and does not wait until they serve.
    pub async fn run(
        &self,
        system: Arc<dyn System>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<RunningCluster> {
        let (plan, folder) = (self.plan, self.folder);
        let (began, cpu_before) = (Instant::now(), cpu::seconds_used());

        let network = net::set_up(&*system, &NodeLayout::new(plan, self.purpose, folder)).await?;
        net::publish_names(plan, self.purpose, &network.plans)?;
        let outputs = OutputWatch::start(&plan.system.info, self.purpose, &*system, &network.plans);
        let outputs = outputs.context("watch the output of the nodes")?;

        let prepared = tokio::select! {
            biased;
            prepared = prepare(&*system, &network.plans, folder) => prepared,
            () = interrupt.wait() => return Err(interrupt.to_error("before the nodes were started")),
        };
        prepared.map_err(|why| usage(format!("{}: {why}", plan.system.name())))?;

        let (host, mut exits) = if system.is_elsewhere() {
            connect_to_remote(&system, &network).await?
        } else {
            self.start_processes(&*system, &network).await?
        };

        let is_supervised = system.manners(&network.plans[0]).restarts;
        let run = RunState::new(
            system,
            network.plans,
            outputs,
            plan,
            folder,
            self.progress,
            began,
        )?;
        let live = Arc::new(LiveCluster::new(plan, run, host, network.links));
        let restarts = Restarts::default();
        if is_supervised {
            exits = restarts.supervise(&live, exits);
        }

        Ok(RunningCluster {
            live,
            exits,
            restarts,
            began,
            cpu_before,
            _leases: network.leases,
        })
    }

    async fn start_processes(
        &self,
        system: &dyn System,
        network: &RunNetwork,
    ) -> anyhow::Result<StartedNodes> {
        let (supervisor, exits) = Supervisor::new()?;
        let mut recorder = None;
        if self.purpose.records_calls() {
            let folders = network.plans.iter().map(|node| node.data.clone()).collect();
            recorder = Some(Arc::new(CallRecorder::new(folders)?));
        }
        let is_watched = self.purpose == Purpose::Run && !self.plan.system.info.is_built_in();

        for (index, node) in network.plans.iter().enumerate() {
            let directory = self.folder.node(node.node);
            std::fs::create_dir_all(&directory)
                .with_context(|| format!("create {}", directory.display()))?;

            let disk = match (&recorder, self.schedule.asks()) {
                (Some(recorder), _) => Some(FaultyDisk::recorded(Arc::clone(recorder), index)),
                (None, Some(calls)) => Some(FaultyDisk::new(node.data.clone(), calls)),
                (None, None) => None,
            };
            let manners = system.manners(node);
            let setup = NodeSetup {
                namespace: network.namespaces.get(&node.node).cloned(),
                marks_log: system.described_in().is_some(),
                stop: manners.stop.map(|name| name.parse()).transpose()?,
                user: manners.user,
                logs: manners.logs,
                clock: self.make_clock(&directory)?,
                disk: disk.map(Arc::new),
            };

            let command = commands::node_command(system, node, is_watched).map_err(usage)?;
            supervisor.start_at(node.node, command, setup).await?;
        }
        Ok((Box::new(supervisor), exits))
    }

    /// The clock of the node in this folder, if any fault changes a clock.
    fn make_clock(&self, directory: &Path) -> anyhow::Result<Option<Arc<FakeClock>>> {
        if self
            .schedule
            .faults
            .iter()
            .all(|fault| fault.clock.is_none())
        {
            return Ok(None);
        }
        match FakeClock::new(directory) {
            Ok(clock) => Ok(Some(Arc::new(clock))),
            Err(why) => refuse!("{why}; try another --out"),
        }
    }
}

/// Writes the files of the nodes, runs their `prepare`, and starts the driver.
async fn prepare(
    system: &dyn System,
    plans: &[NodePlan],
    folder: &RunFolder,
) -> Result<(), String> {
    system.prepare(plans, folder.absolute()).await?;
    for plan in plans {
        commands::prepare_node(system, plan).await?;
    }
    system.start_clients().await
}

/// Nobody sees the end of a process on another machine, so the channel is closed.
async fn connect_to_remote(
    system: &Arc<dyn System>,
    network: &RunNetwork,
) -> anyhow::Result<StartedNodes> {
    let started = RemoteNodes::start(Arc::clone(system), Arc::clone(&network.plans));
    let host = started.await.map_err(|why| usage(why.to_string()))?;
    Ok((Box::new(host), mpsc::unbounded_channel().1))
}
