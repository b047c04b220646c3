//! Holds the state that the clients, the nemesis and the phases of one run share: the history, the
//! workload and the running totals. Also creates the clients, and records the nemesis's events.
//!
//! | module | content |
//! |---|---|
//! | `operations` | performs an operation, and writes it to the history |
//! | `totals` | adds an operation to the running totals, such as the counts for the progress line |
//! | `recovery` | reports to the *recovery rule*, which demands that a healed system serves again |
//!
//! In method names, *own* means the user's: operations, a model or clients that a manifest
//! defines.

mod operations;
mod recovery;
mod totals;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tribunal_histories::{Header, Recorder, Value};
use tribunal_nemesis::{Edge, Node, Notice, Outcome};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::ClientRecord;
use tribunal_record::fault_exposure::FaultExposure;
use tribunal_record::meter::LoadMeter;
use tribunal_record::recovery::RecoveryRule;
use tribunal_record::timeline::Timeline;
use tribunal_report::phase::Phase;
use tribunal_runtime::adapter::{Client, ClientOptions, Completion, Invocation, NodePlan, System};
use tribunal_scripts::observations::{Goal, Observations};
use tribunal_workload::{Padding, UnreadWrites, Workload, WorkloadInfo};

pub use self::operations::OpenOperation;
use self::recovery::recovery_terms;
use super::client_gate::ClientGate;
use super::outputs::OutputWatch;
use super::padded_client::PaddedClient;
use crate::progress::RunProgress;

const FAILURE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The shared state of one run.
pub struct RunState {
    /// The adapter of the system.
    pub system: Arc<dyn System>,
    /// The addresses and the data folder of each node.
    pub plans: Arc<[NodePlan]>,
    /// The number of nodes that get clients.
    client_nodes: usize,
    /// True if the system says that it has *standbys*: nodes that refuse all their clients while
    /// other nodes serve.
    pub has_standbys: bool,
    /// True if a quick failure may only mean "ask another node". That is possible in any system of
    /// the user's, even without `has_standbys`. A built-in system redirects its clients instead.
    pub may_refuse: bool,
    /// The manifest's `limits.settle`, which extends every wait for reads that lag. Zero if it is
    /// not set.
    pub promised_settle: Duration,
    pub options: ClientOptions,
    /// True if half of the clients retry their requests, and the others do not.
    has_mixed_clients: bool,
    /// True if a refused `cas` must have found another value, so that it can be checked like a
    /// read.
    checks_refused_cas: bool,
    pub header: Header,
    pub recorder: Recorder,
    pub progress: Arc<RunProgress>,
    /// The workload's entry in the catalogue: its fixed description, such as which operations are
    /// writes. The field `workload` generates its operations.
    pub entry: &'static WorkloadInfo,
    /// Every client passes this gate before an operation. Closing it pauses the load.
    pub gate: Arc<ClientGate>,
    pub outputs: OutputWatch,
    /// The clients other than the *workers*, which perform the steady load. Their last operations
    /// may end only after the heal.
    pub side_clients: Mutex<JoinSet<anyhow::Result<()>>>,
    /// Translates the workload's numbers to the large values that are stored, if the run uses large
    /// values.
    padding: Option<Arc<Padding>>,
    has_failed_test: AtomicBool,
    /// True once eventual reads have had all their time to settle. An *eventual read* is sent after
    /// the heal, and repeated until it is right.
    is_settle_time_up: AtomicBool,
    workload: Mutex<Box<dyn Workload>>,
    /// The acknowledged writes that no read has confirmed yet.
    unread_writes: Mutex<UnreadWrites>,
    /// Counts operations and outages, for the progress lines and the report.
    meter: Mutex<LoadMeter>,
    /// The phases of the run, with their times.
    timeline: Mutex<Timeline>,
    /// The active faults, and the operations that met each fault.
    exposure: Mutex<FaultExposure>,
    /// The recent activity of the clients, which the steps of a scenario wait for.
    observations: watch::Sender<Observations>,
    /// The zero of `now`. It matches the start of `recorder`, but on tokio's clock, which unit
    /// tests can pause.
    origin: tokio::time::Instant,
    recovery: Mutex<RecoveryRule>,
    /// The keys that the reads at the end of the round must cover.
    written_keys: Mutex<BTreeSet<Value>>,
    /// The keys that eventual reads must cover, for a user's model.
    unsettled_keys: Mutex<BTreeSet<Value>>,
    next_process: AtomicU64,
    /// The lowest process number that was given out after the last crash.
    first_process_since_crash: AtomicU64,
}

impl RunState {
    /// Begins the history of a run whose nodes were started at `began`.
    pub fn new(
        system: Arc<dyn System>,
        plans: Arc<[NodePlan]>,
        outputs: OutputWatch,
        plan: &Plan,
        folder: &RunFolder,
        progress: &Arc<RunProgress>,
        began: Instant,
    ) -> anyhow::Result<RunState> {
        let load = &plan.load;
        let service = plan.system.info.client_service();
        let workload = load.make_workload(&plan.system, &plan.checks, plan.seed);
        let header = load.workload.header(workload.initial());
        let recorder = Recorder::create(&folder.history(), &header)
            .with_context(|| format!("write {}", folder.history().display()))?;

        let has_standbys = service.is_some_and(|it| it.has_standbys);
        let has_manifest = system.described_in().is_some();
        let may_refuse = has_manifest || plan.system.info.is_users_protocol();
        let terms = recovery_terms(plan, &*system, &*workload, has_standbys);

        Ok(RunState {
            system,
            plans,
            client_nodes: plan.system.client_nodes().into(),
            has_standbys,
            may_refuse,
            promised_settle: plan.system.promised_settle().unwrap_or_default(),
            options: ClientOptions {
                timeout: load.timeout.0,
                retry: load.retry == Some(true),
            },
            has_mixed_clients: plan.has_mixed_clients(),
            checks_refused_cas: plan.checks_refused_cas(),
            timeline: Mutex::new(Timeline::new(progress.began, began, recorder.started())),
            header,
            recorder,
            progress: Arc::clone(progress),
            entry: load.workload,
            gate: Arc::default(),
            side_clients: Mutex::default(),
            outputs,
            padding: Padding::new(load.sizes, plan.seed).map(Arc::new),
            has_failed_test: AtomicBool::new(false),
            is_settle_time_up: AtomicBool::new(false),
            workload: Mutex::new(workload),
            unread_writes: Mutex::new(UnreadWrites::for_judge(plan.checks.judge)),
            meter: Mutex::default(),
            exposure: Mutex::new(FaultExposure::new(&plan.system)),
            observations: watch::Sender::default(),
            origin: tokio::time::Instant::now(),
            recovery: Mutex::new(RecoveryRule::new(terms)),
            written_keys: Mutex::default(),
            first_process_since_crash: AtomicU64::new(0),
            unsettled_keys: Mutex::default(),
            next_process: AtomicU64::new(0),
        })
    }

    /// Waits until a test or an assertion fails.
    pub async fn await_failed_test(&self) {
        while !self.has_failed_test() {
            tokio::time::sleep(FAILURE_POLL_INTERVAL).await;
        }
    }

    pub fn has_failed_test(&self) -> bool {
        self.has_failed_test.load(Ordering::Relaxed) || self.outputs.has_violation()
    }

    pub fn note_failed_test(&self) {
        self.has_failed_test.store(true, Ordering::Relaxed);
    }

    /// Sets whether the time to settle is up. While it is, eventual reads are recorded as final, so
    /// that their responses count.
    pub fn set_settle_time_up(&self, is_up: bool) {
        self.is_settle_time_up.store(is_up, Ordering::Relaxed);
    }

    pub fn has_final_reads(&self) -> bool {
        let workload = self.workload();
        !workload.final_reads().is_empty() || !workload.eventual_reads().is_empty()
    }

    /// Waits until the user's own model or clients have made a mistake. Never returns for a
    /// built-in workload.
    pub async fn await_own_failure(&self) {
        if !self.entry.has_own_operations() {
            return std::future::pending().await;
        }
        while self.entry.failure().is_none() {
            tokio::time::sleep(FAILURE_POLL_INTERVAL).await;
        }
    }

    /// Returns the nodes that get clients. They come first in `plans`. In a system without
    /// services, every node gets clients.
    pub fn client_plans(&self) -> &[NodePlan] {
        &self.plans[..self.client_nodes]
    }

    pub fn has_clients(&self, node: Node) -> bool {
        usize::from(node) <= self.client_nodes
    }

    /// Returns a new process number, and the client with this index. Clients are dealt out to the
    /// nodes in turn: with three nodes, n1 gets the clients 0, 3, 6 and so on.
    pub fn client(&self, index: usize) -> (u64, Box<dyn Client>) {
        let plan = &self.plans[index % self.client_nodes];
        // With mixed clients, every second client of a node retries. The first does not, because
        // probes use it and must not turn to other nodes.
        let mut options = self.options.clone();
        let index_at_node = index / self.client_nodes;
        options.retry |= self.has_mixed_clients && index_at_node % 2 == 1;

        let mut client = self.system.client(plan, &self.plans, &options);
        if let Some(padding) = self.padding.clone() {
            client = Box::new(PaddedClient { client, padding });
        }
        (self.new_process(), client)
    }

    pub fn new_process(&self) -> u64 {
        self.next_process.fetch_add(1, Ordering::Relaxed)
    }

    /// Notes that a fault has crashed a node. Tells the workload and the watcher of the logs, and
    /// marks the clients' existing process numbers as older than the crash.
    pub fn note_crash(&self) {
        self.workload().note_crash();
        self.outputs.note_crash();

        let next = self.next_process.load(Ordering::Relaxed);
        self.first_process_since_crash
            .store(next, Ordering::Relaxed);
    }

    /// Returns the process number under which a client continues.
    ///
    /// In the workload `register`, a checker may demand that no process sees a value go back. But a
    /// node that reads locally may return from a crash with an older state, and a client cannot
    /// tell the node what it has seen. So after a crash, each client of that workload continues as
    /// a new process.
    pub fn continue_process(&self, process: u64) -> u64 {
        if self.entry.is_register()
            && process < self.first_process_since_crash.load(Ordering::Relaxed)
        {
            return self.new_process();
        }
        process
    }

    /// Performs an operation through a new client, and does not record it.
    pub async fn invoke(&self, index: usize, invocation: &Invocation) -> Completion {
        self.client(index).1.invoke(invocation).await
    }

    /// Waits until the operations after this call meet a condition, such as a number of
    /// acknowledged writes. Returns whether they did within the limit. `away` lists the nodes that
    /// are down, paused or cut off.
    pub async fn await_goal(&self, goal: Goal, away: &[Node], limit: Duration) -> bool {
        let now = self.recorder.started().elapsed();
        self.observations.send_modify(|seen| seen.restart(now));

        let mut observations = self.observations.subscribe();
        let reached = observations.wait_for(|seen| seen.has_reached(goal, away));
        tokio::time::timeout(limit, reached).await.is_ok()
    }

    /// Returns the clients' activity since the last call of `await_goal` began.
    pub fn observations(&self) -> Observations {
        self.observations.borrow().clone()
    }

    /// Returns the current time of the history, on a clock that tests can pause.
    pub fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    pub fn recovery(&self) -> MutexGuard<'_, RecoveryRule> {
        self.recovery.lock()
    }

    /// Returns the keys that may have changed since they were last read back.
    pub fn written_keys(&self) -> MutexGuard<'_, BTreeSet<Value>> {
        self.written_keys.lock()
    }

    /// Returns the keys of the user's model that have changed since their eventual reads were last
    /// right.
    pub fn unsettled_keys(&self) -> MutexGuard<'_, BTreeSet<Value>> {
        self.unsettled_keys.lock()
    }

    /// Records an event of the nemesis, and tracks active faults.
    pub fn record_notice(&self, notice: &Notice) -> anyhow::Result<()> {
        let (fault, kind) = (notice.fault, notice.kind);
        let recorded = self.recorder.nemesis(fault, kind.name(), &notice.value);
        recorded.map_err(history_error)?;
        let shown = format!("{kind} {}", notice.report.targets.join(" "));
        match notice.edge {
            Edge::Begin => self.progress.add_fault(fault, shown),
            Edge::End => self.progress.remove_fault(fault),
        }
        self.exposure().on_notice(notice);

        let is_skipped = notice.report.outcome == Outcome::Skipped;
        // A fault whose heal has failed stays in place for the recovery rule.
        match notice.edge {
            Edge::Begin if !is_skipped => self.recovery().note_fault(fault),
            Edge::End if is_skipped || notice.report.healed => self.recovery().note_heal(fault),
            _ => {}
        }
        Ok(())
    }

    pub fn enter_phase(&self, phase: Phase) {
        self.timeline().enter(phase);
        self.progress.set_phase(phase);
    }

    /// Takes the totals of all operations. Call it after the last operation.
    pub fn take_clients(&self) -> ClientRecord {
        ClientRecord {
            meter: std::mem::take(&mut self.meter()),
            exposure: std::mem::take(&mut self.exposure()),
            unread_writes: self.unread_writes().describe(),
            has_final_reads: self.has_final_reads(),
            unreadable_answer: self.system.unreadable_answer(),
        }
    }

    pub fn timeline(&self) -> MutexGuard<'_, Timeline> {
        self.timeline.lock()
    }

    pub fn workload(&self) -> MutexGuard<'_, Box<dyn Workload>> {
        self.workload.lock()
    }

    pub fn unread_writes(&self) -> MutexGuard<'_, UnreadWrites> {
        self.unread_writes.lock()
    }

    /// Returns the record of which operations met which faults.
    pub fn exposure(&self) -> MutexGuard<'_, FaultExposure> {
        self.exposure.lock()
    }

    pub fn meter(&self) -> MutexGuard<'_, LoadMeter> {
        self.meter.lock()
    }
}

/// Adds advice to an error in writing the history.
fn history_error(error: io::Error) -> anyhow::Error {
    let judged = "what was recorded is kept, and `tribunal verify` checks the run's folder";
    anyhow::Error::new(error).context(format!("write the history ({judged})"))
}
