//! The running nodes as the rest of a run sees them: processes, links, and statuses. The nemesis
//! uses them to inject faults, and the crate `conduct` to lead the run through its phases.
//!
//! The nemesis knows no system, and sees a cluster only through the traits `Cluster` and
//! `Administration`, where their methods are documented. `LiveCluster` implements both, mostly by
//! passing a call on to the system's adapter (`run.system`), to the processes (`host`) or to the
//! network (`links`).
//!
//! A `Plan` has the options of the whole run, and a `NodePlan` the addresses and the data folder of
//! one node. A node's *status* is its response to the probe, such as whether it leads.
//!
//! | module | adds to `LiveCluster` |
//! |---|---|
//! | `statuses` | requests and polls for the nodes' responses to the probe |
//! | `members`, `starts`, `versions` | changes of members, the step `start`, and changes of version |
//! | `crate::lifecycle` | `is_running`, `status`, `last_lines`, `restarts` and `recorder` |

mod members;
mod starts;
mod statuses;
mod versions;

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::RwLock;
use tokio::time::timeout;
use tribunal_adapter::log_tail::log_tail;
use tribunal_adapter::service::Service;
use tribunal_nemesis::cluster::{Dependency, QuietPeriod};
use tribunal_nemesis::process::{NodeCommand, NodeHost};
use tribunal_nemesis::{
    Administration, BoxFuture, Cluster, CrashPlace, DamageTargets, Edge, FaultCommand, Leader,
    LogPattern, MemberChanges, Network, Node, Processes, Transactions, VersionChanges, node_name,
};
use tribunal_plan::Plan;
use tribunal_plan::edges;
use tribunal_plan::system::SystemPlan;
use tribunal_report::moments::NodeCalls;
use tribunal_report::phase::Phase;
use tribunal_report::run::VersionSpan;
use tribunal_runtime::adapter::{
    Administration as AdminRequest, Capability, Completion, CrashPlace as CrashRequest, NodePlan,
    NodeStatus,
};

pub use self::statuses::NodePoller;
use self::statuses::WaitFor;
use super::damage_reads::DamageReads;
use super::lifecycle::Lifecycle;
use super::maintenance::Maintenance;
use super::outputs::awaited_line::await_line;
use super::outputs::rotation::LogFollower;
use super::run_state::RunState;
use super::workers::has_timed_out;
use super::{commands, quiet_period};

/// The time limit for a status that is to show open transactions, which are soon over.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_millis(50);

/// A handle on the running nodes, through which faults are injected and statuses are read.
pub struct LiveCluster {
    pub run: Arc<RunState>,
    /// Controls the processes and disks of the nodes.
    pub host: Arc<dyn NodeHost>,
    pub links: Box<dyn Network>,
    /// Runs the manifest's `[maintenance]` commands.
    pub maintenance: Maintenance,
    /// Reads old data at nodes that have restarted with damaged files.
    pub damage_reads: DamageReads,
    /// The nodes among which the leader is looked for, if a fault targets `leader` without naming a
    /// service.
    electorate: Vec<Node>,
    /// The services that must be up before each node is started. A node that is restarted whenever
    /// it exits has none: it simply fails and starts again until they are up.
    dependencies: BTreeMap<Node, Vec<Dependency>>,
    /// The state for starting, probing and restarting the nodes.
    pub(crate) lifecycle: Lifecycle,
    /// The command that installs a third-party system, as a hint for the user.
    pub needs: Option<String>,
    /// True if clients ignore their rate while a fault waits for an event.
    has_bursts: bool,
    /// A lock for each node. Polls share it. A fault on the links between the node and its clients
    /// holds it exclusively, because a poll that such a fault hits must not count as its effect.
    poll_locks: BTreeMap<Node, Arc<RwLock<()>>>,
    /// The periods during which each node ran each version of its program.
    version_spans: Mutex<Vec<VersionSpan>>,
}

impl LiveCluster {
    pub fn new(
        plan: &Plan,
        run: RunState,
        host: Arc<dyn NodeHost>,
        links: Box<dyn Network>,
        lifecycle: Lifecycle,
    ) -> LiveCluster {
        let run = Arc::new(run);
        let service = plan.system.info.client_service();
        LiveCluster {
            dependencies: find_dependencies(&plan.system),
            lifecycle,
            electorate: find_electorate(&plan.system),
            maintenance: Maintenance::new(plan, &run),
            damage_reads: DamageReads::new(),
            needs: service
                .map(|it| it.needs.to_owned())
                // For some systems `needs` is a flag, such as `--program ./node`, and not a
                // command. Leave that out, because the user has already given it.
                .filter(|it| !it.is_empty() && !it.starts_with("--")),
            has_bursts: plan.faults.has_bursts,
            poll_locks: run
                .plans
                .iter()
                .map(|it| (it.node, Arc::default()))
                .collect(),
            version_spans: Mutex::new(versions::first_spans(&run)),
            run,
            host,
            links,
        }
    }

    /// Sets the command for a node's next start to the system's current command for it.
    fn update_command(&self, plan: &NodePlan) -> Result<(), String> {
        let runs_on_this_host = !self.run.system.is_elsewhere();
        if runs_on_this_host {
            self.host.set_command(plan.node, self.command_of(plan)?);
        }
        Ok(())
    }

    fn command_of(&self, plan: &NodePlan) -> Result<NodeCommand, String> {
        // A node gets a folder in which it can report assertions through an SDK of Antithesis, a
        // testing service. Only a system with a manifest can do so. The command `crashes` does not
        // read assertions, and is the only command that records file calls.
        let has_manifest = self.run.system.described_in().is_some();
        let file_call_recorder = self.recorder();
        let reports_assertions = has_manifest && file_call_recorder.is_none();
        commands::node_command(&*self.run.system, plan, reports_assertions)
    }

    /// Switches a node to the command for restarts. Until the node has served, it may still need
    /// the command that creates or joins the cluster.
    pub fn use_restart_command(&self, plan: &NodePlan) -> Result<(), String> {
        if self.run.system.end_first_start(plan)? {
            self.update_command(plan)?;
        }
        Ok(())
    }

    /// Returns the nodes' system calls on their files, if they were counted.
    pub fn counted_calls(&self) -> Vec<NodeCalls> {
        let origin = self.run.recorder.started();
        let mut all = Vec::new();
        for node in self.nodes() {
            let counts = self.host.disk(node).map(|disk| disk.call_counts());
            for count in counts.into_iter().flatten() {
                let times = count.times.iter();
                all.push(NodeCalls {
                    node,
                    action: count.action,
                    files: count.files,
                    times: times
                        .map(|at| at.saturating_duration_since(origin))
                        .collect(),
                });
            }
        }
        all
    }

    /// Returns the error message `why`, followed by the last lines of the node's log.
    pub fn with_log_tail(&self, node: Node, why: &str) -> String {
        const LINES: usize = 3;
        self.with_lines(node, why, &log_tail(self.last_lines(node), LINES))
    }

    /// Like `with_log_tail`, but the caller has chosen the `last` lines.
    pub(crate) fn with_lines(&self, node: Node, why: &str, last: &[String]) -> String {
        let log = self.plan(node).map(|plan| plan.data.with_file_name("log"));
        let log = log.unwrap_or_default();
        let log = log.display();
        if last.is_empty() {
            format!("{why}; its log {log} is empty")
        } else {
            format!("{why}; the end of its log {log}:\n{}", last.join("\n"))
        }
    }

    fn plan(&self, node: Node) -> Result<&NodePlan, String> {
        let plan = self.run.plans.iter().find(|plan| plan.node == node);
        plan.ok_or_else(|| "no such node".to_owned())
    }

    async fn administer(&self, node: Node, request: AdminRequest) -> Result<(), String> {
        let answer = self.run.system.administer(self.plan(node)?, request).await;
        answer.map_err(|error| error.to_string())
    }

    /// Returns whether the harness can send the node an operation. That takes a driver, which a run
    /// of only the user's tests lacks, and a node of a service that gets clients.
    fn can_ask_as_client(&self, node: Node) -> bool {
        !self.run.entry.has_only_tests() && self.run.has_clients(node)
    }
}

/// Returns the nodes of the first service that has a leader, preferring services that get clients.
fn find_electorate(system: &SystemPlan) -> Vec<Node> {
    let with_leader = system.info.services().filter(|it| it.leader.is_some());
    // A service's `Duty` says if it gets clients, and those that do sort first.
    let first = with_leader
        .filter_map(Service::in_stack)
        .min_by_key(|it| it.duty);
    first.map_or(1..=system.nodes, |it| it.nodes()).collect()
}

/// Returns, for each node, the services that it needs at its start, and how many nodes each can
/// spare.
fn find_dependencies(system: &SystemPlan) -> BTreeMap<Node, Vec<Dependency>> {
    let mut dependencies = BTreeMap::new();
    let stack = &system.services();
    // Each service comes with a plan of a system that has only that service.
    let services = system.services_alone();
    for (service, alone) in &services {
        let names = edges::needed_at_start(stack, service, &alone.info);
        let needed = services.iter().filter(|(it, _)| names.contains(&it.name));
        let needed = needed.map(|(other, other_alone)| Dependency {
            nodes: other.nodes().collect(),
            spare: other_alone
                .info
                .contract
                .serves_without
                .of(other.count.into()),
        });
        let needed: Vec<Dependency> = needed.collect();
        dependencies.extend(service.nodes().map(|node| (node, needed.clone())));
    }
    dependencies
}

impl Cluster for LiveCluster {
    fn nodes(&self) -> Vec<Node> {
        self.run.plans.iter().map(|plan| plan.node).collect()
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        self.leader_among(&self.electorate)
    }

    fn leader_among<'a>(&'a self, nodes: &'a [Node]) -> BoxFuture<'a, Option<Leader>> {
        Box::pin(async {
            let leaders = self.leaders_among(nodes).await;
            // If several nodes claim to lead, believe the highest epoch.
            leaders.into_iter().max_by_key(|it| it.epoch)
        })
    }

    fn needed_at_start(&self, node: Node) -> Vec<Dependency> {
        self.dependencies.get(&node).cloned().unwrap_or_default()
    }

    /// Notes that a node has outlived a fault that may still make it exit.
    fn note_survivor(&self, node: Node) {
        // The heal sends each node with clients a request, which shows if the node is shutting
        // down. Any other node looks healthy until it exits. So blame the fault for an exit that
        // comes soon after the heal.
        if !self.can_ask_as_client(node) {
            self.restarts().allow_late_exit(node);
        }
    }

    fn note_crash(&self) {
        self.run.note_crash();
    }

    fn hurry_clients(&self) -> Option<Box<dyn Any + Send>> {
        if !self.has_bursts {
            return None;
        }
        Some(Box::new(self.run.gate.begin_burst()))
    }

    fn suspend_polls<'a>(
        &'a self,
        nodes: &'a [Node],
    ) -> BoxFuture<'a, Option<Box<dyn Any + Send>>> {
        Box::pin(async move {
            let mut guards = Vec::new();
            for node in nodes {
                guards.push(Arc::clone(&self.poll_locks[node]).write_owned().await);
            }
            Some(Box::new(guards) as _)
        })
    }

    /// Writes a key that no later write touches, so that later writes cannot hide its loss.
    fn write_marker(&self) -> Option<BoxFuture<'static, ()>> {
        Some(Box::pin(quiet_period::write_marker(Arc::clone(&self.run))))
    }

    fn set_power(&self, node: Node, is_on: bool) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.links.set_power(node, is_on);
            // A power loss rewrites the node's files, so a container must mount them again.
            self.lifecycle.note_changed_disk(node);
            self.restarts().set_power(node, is_on).await;
        })
    }

    fn is_kept_alive(&self, node: Node) -> bool {
        let disk = self.host.disk(node);
        // A disk that is prepared for faults refuses `io_uring` and Linux AIO. A node that has
        // tried them and then fails is restarted with them allowed.
        let has_tried_io_uring = disk.is_some_and(|disk| {
            let was_refused = disk.refusal().is_some();
            let was_allowed_later = disk.unseen().is_some();
            was_refused || was_allowed_later
        });
        self.restarts().keeps_alive(node, has_tried_io_uring)
    }

    fn transactions(&self) -> BoxFuture<'_, BTreeMap<Node, Transactions>> {
        Box::pin(async {
            let nodes = self.nodes();
            let statuses = self
                .statuses_within(&nodes, TRANSACTIONS_TIMEOUT, WaitFor::AllNodes)
                .await
                .into_iter();
            let known = statuses.filter_map(|(node, status)| Some((node, status.transactions?)));
            known.collect()
        })
    }

    fn ready(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.status(self.plan(node)?).await.map(drop) })
    }

    fn answers(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            self.ready(node).await?;
            if !self.can_ask_as_client(node) {
                return Ok(());
            }

            // The node is ready. Send it one operation of the workload, as a client would.
            let RunState { plans, options, .. } = &*self.run;
            let probe = self.run.workload().probe();
            let mut client = self.run.system.client(self.plan(node)?, plans, options);
            let sent_at = std::time::Instant::now();
            let done = timeout(2 * options.timeout, client.invoke(&probe)).await;
            let is_timeout = done
                .as_ref()
                .is_ok_and(|it| has_timed_out(it, sent_at.elapsed()));
            match done {
                Ok(Completion::Info(why)) => Err(why),
                // A single node has no other node to refer clients to, so its refusal is a failure.
                Ok(Completion::Fail(why)) if is_timeout || plans.len() == 1 => Err(why),
                // A prompt refusal counts as a response, because the node may refer clients to
                // another node.
                Ok(_) => Ok(()),
                Err(_) => Err("no response".to_owned()),
            }
        })
    }

    fn time_of_day(&self, node: Node) -> BoxFuture<'_, Option<Duration>> {
        Box::pin(async move {
            let status = self.run.system.status(self.plan(node).ok()?).await;
            status.ok()?.time_of_day
        })
    }

    fn crash_code(&self) -> Option<i32> {
        self.run.system.crash_code()
    }

    fn crash_at(&self, node: Node, at: Option<&CrashPlace>) -> BoxFuture<'_, Result<(), String>> {
        let place = at.cloned();
        Box::pin(async move {
            // The node is to crash after one of its outputs, such as the third `send:vote-reply`.
            let request = place.as_ref().map(|place| {
                let output = &place.after;
                CrashRequest {
                    after: output.after.name(),
                    of: output.of.as_deref(),
                    ordinal: place.ordinal,
                }
            });
            let result = self.run.system.crash_at(self.plan(node)?, request).await;
            result.map_err(|error| error.to_string())
        })
    }

    fn administration(&self) -> Option<&dyn Administration> {
        let known = self.run.system.capabilities();
        let can = |asked: &Capability| known.contains(asked);
        Capability::OPERATOR.iter().any(can).then_some(self)
    }

    fn member_changes(&self) -> Option<&dyn MemberChanges> {
        self.run.system.member_commands().map(|_| self as _)
    }

    fn version_changes(&self) -> Option<&dyn VersionChanges> {
        self.run.system.versions().map(|_| self as _)
    }

    fn own_fault<'a>(
        &'a self,
        fault: &'a str,
        nodes: &'a [Node],
        edge: Edge,
    ) -> BoxFuture<'a, Vec<FaultCommand>> {
        let RunState { system, plans, .. } = &*self.run;
        tribunal_nemesis::commands::own_fault(&**system, plans, (fault, nodes, edge))
    }

    fn damageable(&self, node: Node) -> Option<DamageTargets> {
        let files = self.run.system.damageable_at(node);
        let folder = self.plan(node).ok()?.data.clone();
        (!files.is_empty()).then_some(DamageTargets { folder, files })
    }

    /// Allows more damage to files only if every node is *whole*: up, with all earlier damage
    /// repaired.
    fn may_damage(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            let limit = self.run.system.patience().status;
            for plan in &*self.run.plans {
                let why = match timeout(limit, self.run.system.is_whole(plan)).await {
                    Ok(Ok(())) => continue,
                    Ok(Err(error)) => error.to_string(),
                    Err(_) => "no response in time".to_owned(),
                };
                return Err(format!("{}: {why}", node_name(plan.node)));
            }
            Ok(())
        })
    }

    fn prepare_again(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        self.run.outputs.note_empty_disk(node);
        Box::pin(async move { commands::prepare_node(&*self.run.system, self.plan(node)?).await })
    }

    fn read_after_damage(&self, node: Node) {
        self.damage_reads.request(node);
    }

    fn quiet_period(&self, nodes: &[Node]) -> BoxFuture<'_, Option<QuietPeriod>> {
        let nodes = nodes.to_vec();
        Box::pin(async move { Some(quiet_period::begin(&self.run, &nodes).await) })
    }

    fn begin_maintenance(&self, nodes: &[Node], seed: u64) -> BoxFuture<'_, Option<String>> {
        let nodes = nodes.to_vec();
        Box::pin(async move { self.maintenance.begin_before_crash(&nodes, seed).await })
    }

    fn await_log_line(
        &self,
        nodes: &[Node],
        pattern: LogPattern,
    ) -> BoxFuture<'_, Result<Node, String>> {
        let plans = self.run.plans.iter().filter(|it| nodes.contains(&it.node));
        let logs = plans.map(|plan| (plan.node, LogFollower::of_node(&*self.run.system, plan)));
        Box::pin(await_line(logs.collect(), pattern.compile()))
    }

    fn served(&self) -> u64 {
        self.run.meter().phase(Phase::Load).counts.ok
    }

    fn processes(&self) -> &dyn Processes {
        &*self.host
    }

    fn network(&self) -> &dyn Network {
        &*self.links
    }
}

impl Administration for LiveCluster {
    fn standings(&self) -> BoxFuture<'_, BTreeMap<Node, NodeStatus>> {
        Box::pin(self.statuses())
    }

    fn remove(&self, leader: Node, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.administer(leader, AdminRequest::Remove(node)))
    }

    fn add(&self, leader: Node, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.administer(leader, AdminRequest::Add(node)))
    }

    fn transfer(&self, leader: Node, to: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.administer(leader, AdminRequest::Transfer(to)))
    }

    fn compact(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.administer(node, AdminRequest::Compact))
    }
}
