//! The nemesis. It installs each fault when it is due, collects evidence that it took effect, heals
//! it when its time is over, verifies the heal, and records all of this in the history.
//!
//! Every fault is a separate task, so a slow heal does not delay other faults. `Nemesis` is the
//! handle for the rest of the harness. `NemesisCore` is shared by the tasks, which coordinate
//! through its `NemesisState`, behind one lock. At the end of a run, `heal_all` tells every task to
//! heal.
//!
//! | module | holds |
//! |---|---|
//! | `start` | starts one fault, or those of a schedule |
//! | `task` | the steps of a fault's task, from its waits to its end |
//! | `state` | the records that the tasks share |
//! | `sweep` | repairs whatever the faults' own heals have left |
//! | `admission` | keeps a fault back while the contract has no room for it |
//! | `gate` | suspends all faults for a *quiet period*, which a user's test can ask for |
//! | `held` | faults that last until their caller releases them |
//! | `moment` | waits for a trigger point, which the code calls a *moment* |
//! | `roles` | finds the node with a role |
//! | `takeover` | lets a fault at its trigger point take a node that is still starting |
//! | `trigger` | waits for the event of a fault |

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::cluster::{BoxFuture, Cluster};
use crate::faults::injection;
pub use crate::faults::injection::PUT_BACK;
use crate::inject::join_all;
use crate::links::{Link, Probe};
use crate::process::ProcessState;
use crate::report::{FaultReport, Healing, Notice, Outcome};
use crate::vocabulary::{Edge, FaultKind, Node};

mod admission;
mod gate;
pub(crate) mod held;
mod moment;
mod roles;
mod start;
mod state;
mod sweep;
mod takeover;
mod task;
mod trigger;

pub use self::gate::FaultGate;
pub use self::held::HeldFault;
pub(crate) use self::moment::Absence;
pub(crate) use self::state::NemesisState;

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

    /// Returns whether a fault of this kind is in place, or has ended without a heal.
    pub(crate) fn has_unhealed(&self, kind: FaultKind) -> bool {
        let state = self.lock();
        let mut reports = state.reports.values();
        reports.any(|it| it.fault == kind && it.outcome != Outcome::Skipped && !it.healed)
    }

    pub(crate) async fn probe(&self, links: &[Link]) -> Vec<Probe> {
        let (network, limit) = (self.cluster.network(), self.limits.probe);
        join_all(links.iter().map(|link| network.probe(*link, limit))).await
    }

    /// Returns whether this task's fault must heal now: the run is ending, the gate is closed, or
    /// its caller has released it. `held` finds the fault in a task-local variable.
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
