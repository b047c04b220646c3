//! Sets up a cluster: its network, and the files, clock and disk of each node.
//!
//! Faults on clocks and disks need hooks that are in place when a node's process starts. The hooks
//! on a disk slow the node down. So this file works out in advance which faults may hit each node,
//! and installs only the hooks that those need.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use tokio::sync::mpsc;
use tribunal_adapter::{NodePlan, System};
use tribunal_nemesis::clock::FakeClock;
use tribunal_nemesis::disk::FaultyDisk;
use tribunal_nemesis::disk::crash::CallRecorder;
use tribunal_nemesis::process::{
    ExitEvent, NodeCommand, NodeHost, NodeSetup, RemoteNodes, Supervisor,
};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{DiskCall, FaultKind, FaultScope, FileAction, Node};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_terminal::exit::usage;
use tribunal_terminal::interrupt::Interrupt;

use super::lifecycle::{Lifecycle, LocalProcesses, restarts};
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

        // `_leases` keeps the nodes' addresses and ports reserved while the cluster lives.
        Ok(RunningCluster {
            exits: restarts::supervise(&live, control.exits),
            live,
            began,
            start_times: BTreeMap::new(),
            cpu_before,
            _leases: Box::new((network.leases, network.containers)),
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
            // With `marks_log`, the harness writes a line into the log at each restart. Only
            // systems with a manifest get that.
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
            };
            // A service with `once` gets no faulty disk or clock.
            if index < lasting.len() {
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

    /// Returns a disk that intercepts the file calls of a node, or `None` if nothing needs one.
    ///
    /// A disk has three settings, and each costs time:
    ///
    /// - Its level, a `DiskCall`. `Sync` intercepts syncs, `Write` also writes, and `Read` also
    ///   reads. The levels compare in that order.
    /// - An undo log of the unsynced changes, which a power loss discards. A new disk has one, and
    ///   `without_account` turns it off.
    /// - `with_moments`, which provides trigger points. The disk then counts all calls, and also
    ///   intercepts those that create, rename or delete files.
    ///
    /// The settings depend on how much is known about the faults in advance:
    ///
    /// 1. The user asks for faults during the run (`tribunal up`): be ready for a power loss.
    /// 2. Scenarios choose power losses during the run: be ready for one at any trigger point.
    /// 3. Otherwise, the schedule lists the faults: take the least that they need.
    fn make_disk(&self, node: &NodePlan) -> Option<FaultyDisk> {
        // Case 1.
        if self.may_be_asked_for(FaultScope::Disks) {
            return Some(FaultyDisk::new(node.data.clone(), DiskCall::Write));
        }

        // Case 2. Unless the schedule is from a file, a run with power losses may add some that the
        // schedule does not list.
        let faults = &self.plan.faults;
        let may_get_unscheduled_loss = faults.may_cut_any_power()
            && !faults.is_on_demand
            && self
                .plan
                .kinds_for(node.node)
                .contains(&FaultKind::PowerLoss);
        let plays_scenarios = faults.has_steps();
        if may_get_unscheduled_loss && plays_scenarios {
            return Some(FaultyDisk::new(node.data.clone(), DiskCall::Write).with_moments());
        }

        self.make_disk_for_schedule(node, may_get_unscheduled_loss)
    }

    /// Case 3 of `make_disk`. Works out the undo log, the level and the trigger points, in this
    /// order.
    fn make_disk_for_schedule(
        &self,
        node: &NodePlan,
        may_get_unscheduled_loss: bool,
    ) -> Option<FaultyDisk> {
        // A scenario from a file may choose any node of a service. So a fault that the schedule has
        // for one of those nodes may hit this one instead.
        let has_written_scenarios = self.plan.faults.playlist.is_some();
        let interchangeable = if has_written_scenarios {
            self.plan.system.services().service_of(node.node)?.nodes()
        } else {
            node.node..=node.node
        };
        let may_lose_power = may_get_unscheduled_loss
            || interchangeable
                .clone()
                .any(|it| self.schedule.may_cut_power(Some(it)));

        // `asks_of` returns the level that the schedule's faults need at a node, if any.
        let level_for_faults = interchangeable
            .filter_map(|it| self.schedule.asks_of(it))
            .max();
        // A soak may count the calls of a run, to learn trigger points for its later runs.
        let level_for_soak = self.plan.series.counted_calls(node.node);
        let level = level_for_faults.max(level_for_soak);
        let disk = match (may_lose_power, level) {
            (true, _) => FaultyDisk::new(node.data.clone(), level.unwrap_or_default()),
            (false, Some(level)) => FaultyDisk::new(node.data.clone(), level).without_account(),
            (false, None) => return None,
        };

        // A fault that waits for a file to be created, renamed or deleted needs those calls too.
        let mut awaited_by_faults = self.schedule.awaited_actions();
        let needs_trigger_points = level_for_soak.is_some()
            || has_written_scenarios
            || awaited_by_faults.any(FileAction::changes_names);
        if needs_trigger_points {
            return Some(disk.with_moments());
        }
        Some(disk)
    }

    /// Returns a fake clock for the node in this folder, if any fault changes a clock.
    fn make_clock(&self, directory: &Path) -> anyhow::Result<Option<Arc<FakeClock>>> {
        if self.may_be_asked_for(FaultScope::Clocks) {
            // Ignore a failure: few users ask for this fault, and its report says if a node has no
            // clock.
            return Ok(FakeClock::new(directory).ok().map(Arc::new));
        }

        if !self
            .plan
            .faults
            .requested_kinds(self.schedule)
            .contains(&FaultKind::Clock)
        {
            return Ok(None);
        }
        match FakeClock::new(directory) {
            Ok(clock) => Ok(Some(Arc::new(clock))),
            Err(why) => refuse!("{why}; try another --out"),
        }
    }

    /// Returns whether the user can ask for a fault on this part of the nodes during the run.
    fn may_be_asked_for(&self, scope: FaultScope) -> bool {
        let faults = &self.plan.faults;
        let has_scope = |kind: &FaultKind| kind.info().strikes == scope;
        // `lacking` gives the reason why such faults cannot be injected. That may be this host, or
        // one of the given programs, as with the clocks of Go. The empty list asks only about the
        // host.
        faults.is_on_demand && faults.kinds.0.iter().any(has_scope) && scope.lacking(&[]).is_none()
    }
}
