//! The nemesis. It installs each fault when it is due, collects evidence that it took effect, heals
//! it when its time is over, verifies the heal, and records all of this in the history.
//!
//! Every fault is a separate task, so a slow heal does not delay other faults. The task takes these
//! steps:
//!
//! 1. Wait until the fault is due.
//! 2. Wait for its event, if it has one. If that is a trigger point at a file call, the node stays
//!    blocked in the call until the fault is in place.
//! 3. Find its nodes. A target such as `leader` may need a wait.
//! 4. Wait until no other fault has *claimed* these nodes. Most faults claim theirs until their
//!    heal, so that a kill cannot hit a leader while it is paused, for example.
//! 5. Wait until the contract allows this fault together with the faults that are not over yet.
//! 6. Install, observe and heal it. `faults::injection` has that code for each kind.
//!
//! A fault that is still waiting at its *latest start* is skipped. Every other wait has a limit
//! too, and the report shows what was not observed in time.
//!
//! `Nemesis` is the handle for the rest of the harness. Its `fault_task` takes step 1, and
//! `NemesisCore::inject` the others. The tasks coordinate through `NemesisState`, behind one lock.
//! At the end of a run, `heal_all` tells every task to heal, and `sweep` repairs what is left.
//!
//! | module | holds |
//! |---|---|
//! | `admission` | keeps a fault back while the contract has no room for it |
//! | `gate` | suspends all faults for a *quiet period*, which a user's test can ask for |
//! | `held` | faults that last until their caller releases them |
//! | `moment` | waits for a trigger point, which the code calls a *moment* |
//! | `roles` | finds the node with a role |
//! | `start` | starts one fault, or those of a schedule |
//! | `takeover` | lets a fault at its trigger point take a node that is still starting |
//! | `trigger` | waits for the event of a fault |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::cluster::{BoxFuture, Cluster};
use crate::disk::HeldCall;
pub use crate::faults::injection::PUT_BACK;
use crate::faults::{Fault, injection};
use crate::inject::{FaultTiming, HealResult, Injection, join_all};
use crate::links::{Link, Probe};
use crate::process::ProcessState;
use crate::report::{FaultReport, Healing, LATE, Notice, Outcome, ROLE, SUSPENDED};
use crate::schedule::services::nodes_named;
use crate::schedule::{self, ScheduledFault, Targets};
use crate::vocabulary::{Edge, FaultKind, Node, Role, node_name};

mod admission;
mod gate;
pub(crate) mod held;
mod moment;
mod roles;
mod start;
mod takeover;
mod trigger;

use self::admission::{AdmittedFault, ContractRule};
pub use self::gate::FaultGate;
pub use self::held::HeldFault;
pub(crate) use self::moment::Absence;

/// The latest times at which a fault that has to wait may still begin.
#[derive(Clone, Copy)]
struct LatestStart {
    /// In a schedule, this leaves time for half of the fault's length before the next fault.
    usual: Instant,
    /// A later limit for the wait for claimed nodes. It applies while no fault of the same kind has
    /// taken effect, so that the run still tests that kind.
    extended: Instant,
}

/// The time between two checks of whether a node is free for another fault.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The delay from which a fault is reported as late. Timers and the search for a leader take less,
/// even on a busy host.
const LATE_MIN: Duration = Duration::from_millis(250);

/// The time for requests to queue up at a node that is blocked at its trigger point, while the
/// clients send at full speed. A pause then hits many requests that are half done.
const QUEUE_UP_TIME: Duration = Duration::from_millis(40);

/// The reason for a fault that a closed [`FaultGate`] keeps from beginning.
const SKIPPED_AT_GATE: &str = "it was due in a quiet period that a command had asked for";

/// The time limits of a nemesis. When a limit passes, the report shows that something did not
/// happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The limit for one request for the status of the nodes, which shows their roles.
    pub leader: Duration,
    /// The limit for the effect of a signal on one process, or for the start of a process.
    pub process: Duration,
    /// The limit for a restarted node to become ready.
    pub ready: Duration,
    /// The limit for one probe through a link.
    pub probe: Duration,
    /// The limit for the delivery of all data that a link has held.
    pub settle: Duration,
    /// The limit for one request to the cluster, such as a change of its members.
    pub administration: Duration,
    /// The limit for a removed node to become a voter again.
    pub rejoin: Duration,
    /// The limit for the heal of all faults at the end.
    pub all: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            leader: Duration::from_secs(1),
            process: Duration::from_secs(12),
            ready: Duration::from_secs(15),
            probe: Duration::from_secs(2),
            settle: Duration::from_secs(5),
            administration: Duration::from_secs(2),
            rejoin: Duration::from_secs(20),
            all: Duration::from_secs(40),
        }
    }
}

/// Installs and heals the faults of a schedule. Clones share the same nemesis.
#[derive(Clone)]
pub struct Nemesis {
    core: Arc<NemesisCore>,
}

/// The cluster, limits and state that all faults of a run share.
pub(crate) struct NemesisCore {
    pub cluster: Arc<dyn Cluster>,
    /// The start of the run, from which the times in reports count.
    origin: Instant,
    pub limits: Limits,
    /// Writes the beginning or end of a fault to the history.
    sink: Box<dyn Fn(Notice) + Send + Sync>,
    state: Mutex<NemesisState>,
    /// Becomes true when the workload has ended, and all faults must heal.
    stop: watch::Sender<bool>,
    gate: FaultGate,
    /// The links that each active partition cuts.
    pub cuts: watch::Sender<injection::CutClaims>,
    /// The task of each fault holds a receiver of this channel until it ends or panics. So the
    /// channel is closed exactly when no task runs.
    running: watch::Sender<()>,
}

/// The mutable state of a nemesis. Faults are identified by their ids.
#[derive(Default)]
pub(crate) struct NemesisState {
    pub seed: u64,
    reports: BTreeMap<u64, FaultReport>,
    /// The faults that have begun and not ended.
    pub open: BTreeSet<u64>,
    /// The open faults that are healed, and only wait for their nodes to respond again.
    ///
    /// Another open fault may keep those nodes from responding, so it stops the clock of that wait.
    /// A fault in this set does not stop it, or two of them would wait for each other forever.
    pub answering: BTreeSet<u64>,
    /// The faults that have asked for a longer workload, because they are due but may need long to
    /// take effect. `awaits_effect` decides whether they get it.
    pub requested: BTreeMap<u64, FaultKind>,
    /// The fault that has claimed each node.
    pub claims: BTreeMap<Node, (u64, FaultKind)>,
    /// For each node, the claims that were set aside. A fault at its trigger point may take a node
    /// that another fault is still restarting. That other fault gets its claim back afterwards.
    interrupted: BTreeMap<Node, Vec<(u64, FaultKind)>>,
    /// The faults that have claimed their nodes at a trigger point. Another fault that reaches the
    /// same point then waits for its next occurrence.
    claimed_at_trigger: BTreeSet<u64>,
    /// For each node, the latest period in which a fault kept it down, paused or cut off.
    pub absences: BTreeMap<Node, Absence>,
    /// The claimed nodes whose calls on files are failing. A power loss may take them over.
    pub failing_disks: BTreeSet<Node>,
    /// The file call in which each fault keeps a node blocked. Dropping an entry lets the call go
    /// on.
    blocked_calls: BTreeMap<u64, HeldCall>,
    /// Nodes whose clocks a fault has changed.
    pub skewed: BTreeSet<Node>,
    /// For a target of the fault `damage` that had no file to damage, the node that was hit
    /// instead. Later damage goes to that node again.
    pub substitutes: BTreeMap<Node, Node>,
    /// The nodes that a fault has ended or may end, and that are not ready again yet.
    pub killed: BTreeSet<Node>,
    /// The nodes that a heal is restarting and that are not ready yet, each with the fault that has
    /// claimed it.
    pub starting: BTreeSet<(Node, Option<u64>)>,
    /// Nodes that the cluster was ever asked to remove. A request may take effect late.
    pub removed: BTreeSet<Node>,
    /// See [`Nemesis::set_exact_targets`].
    pub has_exact_targets: bool,
    /// See [`Nemesis::keep_nodes_down`].
    pub keeps_nodes_down: bool,
    /// See [`Nemesis::set_contract`].
    contract: Option<ContractRule>,
    /// The faults that count against the contract.
    admitted: BTreeMap<u64, AdmittedFault>,
}

impl NemesisState {
    fn has_effect(&self, kind: FaultKind) -> bool {
        let mut reports = self.reports.values();
        reports.any(|report| report.fault == kind && report.effective)
    }
}

impl Nemesis {
    /// Creates a nemesis for a cluster. Times count from `origin`, the start of the run. `sink`
    /// gets the notices for the history, each before the action that it announces.
    pub fn new(
        cluster: Arc<dyn Cluster>,
        origin: Instant,
        sink: impl Fn(Notice) + Send + Sync + 'static,
    ) -> Self {
        Self::with_limits(cluster, origin, sink, Limits::default())
    }

    /// Like [`Nemesis::new`], with other time limits.
    pub fn with_limits(
        cluster: Arc<dyn Cluster>,
        origin: Instant,
        sink: impl Fn(Notice) + Send + Sync + 'static,
        limits: Limits,
    ) -> Self {
        let core = NemesisCore {
            cluster,
            origin,
            limits,
            sink: Box::new(sink),
            state: Mutex::default(),
            stop: watch::Sender::new(false),
            gate: FaultGate::default(),
            cuts: watch::Sender::default(),
            running: watch::Sender::new(()),
        };
        Nemesis {
            core: Arc::new(core),
        }
    }

    /// Returns the gate that suspends the faults of this nemesis.
    pub fn gate(&self) -> FaultGate {
        self.core.gate.clone()
    }

    /// Waits until every fault that was started is over.
    pub fn await_idle(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.core.running.closed())
    }

    /// Returns the task of one fault, which waits until the fault is due, injects it and reports
    /// its end. The fault is due at `fault.at` after `begin`.
    fn fault_task(
        &self,
        id: u64,
        fault: ScheduledFault,
        begin: Instant,
        latest: LatestStart,
    ) -> BoxFuture<'static, ()> {
        let (core, running) = (Arc::clone(&self.core), self.core.running.subscribe());
        Box::pin(async move {
            let is_due = tokio::select! {
                biased;
                is_due = core.until_ignoring_gate(begin + fault.at) => is_due,
                // A release cancels the fault only before it is due.
                () = held::await_release(), if begin + fault.at > Instant::now() => false,
            };
            // A quiet period begins only once no fault holds a pass. During one, there is no pass.
            let gate_pass = core.gate.enter();

            // `it` is the `Injection`: the fault in progress, with the report that it builds up.
            let (mut it, validated) = core.prepare(id, fault.clone());
            // `Ok` says whether the heal was verified, and `Err` why the fault was skipped.
            let result = match validated {
                Ok(_) if !is_due => Err("the load ended before the fault was due".to_owned()),
                Ok(_) if gate_pass.is_none() => Err(SKIPPED_AT_GATE.to_owned()),
                Ok(validated) => {
                    core.inject(&mut it, (validated, fault), begin, latest)
                        .await
                }
                Err(why) => Err(why),
            };
            if is_due && (gate_pass.is_none() || core.gate.is_closed()) {
                core.end_at_gate(&mut it, result);
            } else {
                it.end_or_skip(result);
            }
            drop(gate_pass);
            core.lock().note_over(id);

            // Wait for the client requests that the fault has left running, such as the read of the
            // last write before a kill.
            join_all(it.reads).await;
            core.lock().requested.remove(&id);
            drop(running);
        })
    }

    /// Heals every fault now and skips all later ones. Verifies that every link is open, no node is
    /// stopped, every killed node is ready, and every removed node is a member again. Returns
    /// within a time limit, whatever the nodes do.
    pub fn heal_all(&self) -> BoxFuture<'_, Healing> {
        Box::pin(async move {
            self.core.stop.send_replace(true);
            let limit = self.core.limits.all;
            let over = tokio::time::timeout(limit, self.core.running.closed());
            let late = over.await.is_err();
            let mut unhealed = self.core.sweep().await;
            if late {
                let seconds = limit.as_secs();
                unhealed.push(format!("faults were still being healed after {seconds} s"));
            }
            Healing {
                unhealed,
                healed_ns: self.core.now_ns(),
            }
        })
    }

    /// Returns whether the workload should go on for a pending fault. There are two such cases:
    ///
    /// - An upgrade has steps left.
    /// - No fault of some kind has taken effect yet, and one of that kind is waiting, either for
    ///   its nodes or for the cluster to carry it out.
    pub fn awaits_effect(&self) -> bool {
        let state = self.core.lock();
        let mut requested = state.requested.values();
        requested.any(|kind| *kind == FaultKind::Upgrade || !state.has_effect(*kind))
    }

    /// Returns the nodes that run again after a fault has ended them, but have not become ready.
    pub fn unready_nodes(&self) -> Vec<Node> {
        let processes = self.core.cluster.processes();
        let mut nodes = Vec::from_iter(self.core.lock().killed.iter().copied());
        nodes.retain(|node| matches!(processes.state(*node), ProcessState::Running { .. }));
        nodes
    }

    /// Returns the reports of all faults so far, in the order of the schedule.
    pub fn reports(&self) -> Vec<FaultReport> {
        self.core.lock().reports.values().cloned().collect()
    }

    /// Returns the report of the fault with this id, once the fault has begun.
    pub fn report(&self, id: u64) -> Option<FaultReport> {
        self.core.lock().reports.get(&id).cloned()
    }

    /// Sets the seed for the random choices that faults make while they run. A schedule brings its
    /// own seed.
    pub fn set_seed(&self, seed: u64) {
        self.core.lock().seed = seed;
    }

    /// Sets whether a person has chosen the nodes and the order of the next faults. If so, no other
    /// node replaces a target, and an upgrade does not wait for the faults on other nodes.
    pub fn set_exact_targets(&self, are_exact: bool) {
        self.core.lock().has_exact_targets = are_exact;
    }

    /// Stops later heals from restarting nodes, because the cluster has been given up.
    pub fn keep_nodes_down(&self) {
        self.core.lock().keeps_nodes_down = true;
    }

    /// Returns the links that the fault with this id cuts now.
    pub fn links_cut_by(&self, id: u64) -> Vec<Link> {
        let cuts = self.core.cuts.borrow();
        cuts.get(&id).into_iter().flatten().copied().collect()
    }

    /// Returns the reports of the faults that are in place now.
    pub fn open(&self) -> Vec<FaultReport> {
        let state = self.core.lock();
        let open = state.open.iter().filter_map(|id| state.reports.get(id));
        open.cloned().collect()
    }
}

impl NemesisCore {
    /// Validates a fault, and creates its injection. A fault from a file has been validated
    /// already, but any other may fail here, and still needs an injection for its report.
    ///
    /// Validation splits the fault as `written` into two parts. The options that all kinds have go
    /// into the injection's `plan`, and those of its own kind into the `Fault`.
    fn prepare(&self, id: u64, written: ScheduledFault) -> (Injection<'_>, Result<Fault, String>) {
        match schedule::validate(written.clone(), self.cluster.nodes().len()) {
            Ok(checked) => {
                let report = FaultReport::new(id, &checked.written, self.now_ns());
                (
                    Injection::new(self, report, checked.plan),
                    Ok(checked.fault),
                )
            }
            Err(why) => {
                let report = FaultReport::new(id, &written, self.now_ns());
                (Injection::from_report(self, report), Err(why))
            }
        }
    }

    /// Takes steps 2 to 6 for a fault that is due. `written` is the same fault as the schedule has
    /// it, and its time counts from `begin`.
    async fn inject(
        &self,
        it: &mut Injection<'_>,
        (fault, written): (Fault, ScheduledFault),
        begin: Instant,
        latest: LatestStart,
    ) -> HealResult {
        let (id, kind) = (it.report.id, it.report.fault);
        let plan = it.plan.clone();
        let mut due = begin + plan.at;
        let mut latest_start = latest.usual;

        // Step 2: wait for the event, if there is one. The fault's time then counts from the event.
        if let Some(event) = plan.after {
            // Speed the clients up until the end of this block, because some events, such as a
            // snapshot, come only after many writes.
            let hurry_guard = self.cluster.hurry_clients();
            self.await_event(it, event, latest_start).await?;
            if hurry_guard.is_some() && kind == FaultKind::Pause {
                self.until(Instant::now() + QUEUE_UP_TIME).await;
            }
            due = Instant::now();
        }

        // Step 3: resolve the targets to nodes.
        let nodes = match &plan.targets {
            Targets::Nodes(nodes) => nodes.clone(),
            Targets::All | Targets::Rolling => self.cluster.nodes(),
            Targets::Role(role) => {
                let node = self.await_role(*role, None, id, latest_start).await?;
                it.fact(ROLE, role.name());
                vec![node]
            }
            Targets::LeaderOf(service) => {
                let among = nodes_named(service)?;
                let node = self.await_role(Role::Leader, Some(&among), id, latest_start);
                let node = node.await?;
                it.fact(ROLE, Role::Leader.name());
                vec![node]
            }
            Targets::RollingOf(service) => nodes_named(service)?,
            // The connections from one service to another, as in `app->db`.
            Targets::Edge(edge) => {
                let (callers, callees) = edge.ends()?;
                [callers, callees].concat()
            }
        };

        // Step 4: wait until no other fault has claimed the nodes. An upgrade does that in its own
        // code, because it also waits for the upgrades of other nodes.
        let is_blocked = kind.claims_nodes()
            && kind != FaultKind::Upgrade
            && !self.await_unclaimed(&nodes, (id, kind), latest_start).await;
        if is_blocked && !self.lock().has_effect(kind) {
            // No fault of this kind has taken effect yet, so extend the workload and wait longer.
            self.lock().requested.insert(id, kind);
            latest_start = latest_start.max(latest.extended);
            // If the nodes are still claimed after this, the fault finds that out when it claims
            // them.
            self.await_unclaimed(&nodes, (id, kind), latest_start).await;
        }
        // Do not hit a service while a node that depends on it is starting. If that wait runs past
        // `latest_start`, the fault may still begin right after it.
        if self.await_starts(kind, &nodes).await {
            latest_start = latest_start.max(Instant::now());
        }

        // Step 5: wait for the contract.
        self.admit(id, written, &nodes, latest_start).await?;
        if self.gate.is_closed() {
            return Err(SKIPPED_AT_GATE.to_owned());
        }

        let late = due.elapsed();
        if late >= LATE_MIN {
            it.fact(LATE, late.as_millis() as i64);
        }
        self.report_moment(it, late);
        // A fault that begins late still ends at its planned time, but lasts at least half of its
        // length. `latest_start` is early enough for that half to fit into the schedule.
        it.timing = FaultTiming {
            end: due + plan.lasts,
            latest_start,
            half_length: plan.lasts / 2,
        };
        // A request to the cluster, such as a change of members, may take long to have an effect.
        // Let the workload go on meanwhile.
        if kind.is_asked_for() {
            self.lock().requested.insert(id, kind);
        }

        // Step 6: install, observe and heal the fault.
        injection::inject(it, fault, &nodes).await
    }

    /// Ends a fault that was affected by the closed gate, and reports whether it was skipped or
    /// healed early.
    fn end_at_gate(&self, it: &mut Injection<'_>, healed: HealResult) {
        let planned_heal = it.heal_at.saturating_duration_since(self.origin);
        let heal_began = it.report.times.heal_began_ns.map(Duration::from_nanos);
        if healed.is_err() {
            it.fact(SUSPENDED, "skipped");
        } else if heal_began.is_some_and(|began| began < planned_heal) {
            it.fact(SUSPENDED, "healed early");
            it.say("healed early for a quiet period");
        }
        it.end_or_skip(healed.map_err(|_| SKIPPED_AT_GATE.to_owned()));
    }

    /// Waits while another fault has claimed these nodes, which happens if a slow restart delays
    /// its heal. Returns whether the nodes are free by `latest_start`.
    async fn await_unclaimed(
        &self,
        nodes: &[Node],
        (id, kind): (u64, FaultKind),
        latest_start: Instant,
    ) -> bool {
        let are_free = || {
            let state = self.lock();
            nodes.iter().all(|node| {
                // A power loss may follow failed file calls without a heal in between.
                let can_take_over =
                    kind == FaultKind::PowerLoss && state.failing_disks.contains(node);
                can_take_over || state.claims.get(node).is_none_or(|(other, _)| *other == id)
            })
        };
        while !are_free() {
            let is_over = Instant::now() >= latest_start;
            if is_over || !self.until(Instant::now() + POLL_INTERVAL).await {
                return false;
            }
        }
        true
    }

    /// Saves the current state of a report, and lets a node that is blocked at the fault's trigger
    /// point go on. A fault saves its report once it is in place, so the node need not wait any
    /// longer.
    pub(crate) fn save_report(&self, report: &FaultReport) {
        let mut state = self.lock();
        state.reports.insert(report.id, report.clone());
        // Drop the call outside the lock, because that may wait for a task that is reading files.
        let blocked_call = state.blocked_calls.remove(&report.id);
        drop(state);
        drop(blocked_call);
    }

    /// Saves a report, and sends the notice of the fault's beginning or end to the history.
    pub(crate) fn announce(&self, report: &FaultReport, edge: Edge) {
        let mut state = self.lock();
        state.reports.insert(report.id, report.clone());
        let blocked_call = match edge {
            Edge::Begin => {
                state.open.insert(report.id);
                None
            }
            Edge::End => {
                state.open.remove(&report.id);
                state.blocked_calls.remove(&report.id)
            }
        };
        drop(state);
        drop(blocked_call);
        (self.sink)(Notice::new(report, edge, self.now_ns()));
    }

    /// Undoes everything that the faults' own heals have left, as a last resort. Returns a
    /// description of each problem that remains.
    ///
    /// 1. Heal the network, every node and the membership, whichever fault has affected them.
    /// 2. Give each fault without a verified heal a second heal, if its kind has one, and update
    ///    its report.
    async fn sweep(&self) -> Vec<String> {
        self.cluster.network().heal_all();
        let nodes = self.cluster.nodes();
        let swept = join_all(nodes.into_iter().map(|node| self.sweep_node(node))).await;
        let mut node_problems: BTreeMap<Node, String> = swept.into_iter().flatten().collect();
        node_problems.extend(self.sweep_members().await);
        let describe = |(node, why): (&Node, _)| format!("{}: {why}", node_name(*node));
        let mut problems: Vec<String> = node_problems.iter().map(describe).collect();

        for report in self.unhealed() {
            let mut hit = self.cluster.nodes();
            hit.retain(|node| report.targets.contains(&node_name(*node)));
            let mut it = Injection::from_report(self, report);
            let second_heal = injection::heal_again(&mut it, &hit).await;
            let is_healed = match second_heal {
                Some(has_succeeded) => has_succeeded,
                // This kind has no second heal, so it counts as healed if its nodes are well. If
                // they are not, `problems` already says so.
                None => hit.iter().all(|node| !node_problems.contains_key(node)),
            };
            if is_healed {
                it.because("healed only at the end, with everything else");
                it.set_healed(true);
                self.announce(&it.report, Edge::End);
            } else if second_heal == Some(false) {
                let FaultReport { id, fault, .. } = it.report;
                let reason = it.report.reason.unwrap_or_default();
                problems.push(format!("fault {id} ({fault}): {reason}"));
            }
        }
        problems
    }

    /// Returns the faults that were installed and ended without a verified heal.
    fn unhealed(&self) -> Vec<FaultReport> {
        let state = self.lock();
        let stuck = |report: &&FaultReport| {
            report.outcome != Outcome::Skipped && !report.healed && !state.open.contains(&report.id)
        };
        state.reports.values().filter(stuck).cloned().collect()
    }

    /// Returns whether a fault of this kind is in place, or has ended without a heal.
    pub(crate) fn has_unhealed(&self, kind: FaultKind) -> bool {
        let state = self.lock();
        let mut reports = state.reports.values();
        reports.any(|it| it.fault == kind && it.outcome != Outcome::Skipped && !it.healed)
    }

    /// Heals a node's disk and clock, and resumes or restarts the node. Returns the problem if that
    /// fails.
    async fn sweep_node(&self, node: Node) -> Option<(Node, String)> {
        let processes = self.cluster.processes();
        let killed = self.lock().killed.contains(&node);
        if let Some(disk) = processes.disk(node) {
            disk.heal();
        }
        let clock = processes.clock(node);
        let clock = clock.map_or(Ok(()), |clock| clock.set(None));
        let swept = match processes.state(node) {
            ProcessState::Stopped { .. } => self.timed(processes.resume(node)).await.map(drop),
            ProcessState::Exited { .. } | ProcessState::Running { .. } if killed => {
                self.restart_node(node).await.map(drop)
            }
            _ => Ok(()),
        };
        let clock = clock.map_err(|error| format!("its clock could not be set: {error}"));
        swept.and(clock).err().map(|why| (node, why))
    }

    pub(crate) async fn probe(&self, links: &[Link]) -> Vec<Probe> {
        let (network, limit) = (self.cluster.network(), self.limits.probe);
        join_all(links.iter().map(|link| network.probe(*link, limit))).await
    }

    /// Returns whether this task's fault must heal now: the run is ending, the gate is closed, or
    /// it was released.
    pub(crate) fn is_stopping(&self) -> bool {
        *self.stop.borrow() || self.gate.is_closed() || held::is_released()
    }

    /// Waits until `due`. Returns false at once if the fault must heal, as in `is_stopping`.
    pub(crate) async fn until(&self, due: Instant) -> bool {
        tokio::select! {
            biased;
            () = self.gate.await_closed() => false,
            () = held::await_release() => false,
            is_due = self.until_ignoring_gate(due) => is_due,
        }
    }

    /// Waits until `due`, even while the gate is closed. Returns false if the workload ends first.
    async fn until_ignoring_gate(&self, due: Instant) -> bool {
        let mut stop = self.stop.subscribe();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => false,
            () = tokio::time::sleep_until(due.into()) => true,
        }
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.origin.elapsed().as_nanos() as u64
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, NemesisState> {
        self.state.lock()
    }
}
