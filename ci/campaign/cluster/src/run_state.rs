//! Holds the shared state of a run, through which its clients perform and record operations.
//!
//! `perform` sends one operation: `begin` writes its invocation to the history, and `complete` its
//! completion. Both also feed the running totals that the rest of the run consults, such as the
//! counts for the progress line. A request is recorded before its first byte leaves, and a response
//! after its last byte has arrived. Otherwise an error of the recorder could look like an error of
//! the system.
//!
//! One of those totals is the *recovery rule*, which demands that a healed system serves again
//! within a limit. The history and that rule classify a client's `Completion` differently:
//!
//! | `Completion` | history | the rule's `Response` |
//! |---|---|---|
//! | `Ok` | `ok` | `Served` |
//! | `Refused` because of the data: a held lock, or an operation of the user's | `fail` | `Served` |
//! | `Refused`: a `cas` that found another value | `ok` with `false`, or `fail` | `Declined` |
//! | `Refused`: another operation that a healthy node may refuse | `fail` | `Declined` |
//! | `Fail`, or any other `Refused` | `fail` | `Refused` if prompt, or else `Missing` |
//! | `Info` | `info` | `Missing` |
//!
//! `Served` means that the system did its work, and `is_answer` is true for those two rows.
//! `Declined` comes from a healthy node too, but nothing was read or written. The rule's `Refused`
//! is an error, and `Missing` is no response in time.
//!
//! In method names, *own* means the user's: operations, a model or clients that a manifest
//! defines.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tribunal_histories::{Header, Kind, Recorder, Value, recorder};
use tribunal_nemesis::{Edge, Node, Notice, Outcome, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::ClientRecord;
use tribunal_record::fault_exposure::FaultExposure;
use tribunal_record::meter::{LoadMeter, NO_FAULT, OpSample};
use tribunal_record::recovery::{OperationKind, RecoveryRule, RecoveryTerms, Request, Response};
use tribunal_record::timeline::Timeline;
use tribunal_report::phase::Phase;
use tribunal_runtime::adapter::{Client, ClientOptions, Completion, Invocation, NodePlan, System};
use tribunal_scripts::observations::{Goal, Observations};
use tribunal_workload::{Padding, SCAN, TXN, UnreadWrites, Workload, WorkloadInfo};

use super::client_gate::ClientGate;
use super::fd_limit;
use super::outputs::OutputWatch;
use super::padded_client::PaddedClient;
use super::workers::is_late;
use crate::progress::RunProgress;

/// The extra time that a client gets after its own timeout, before it counts as stuck.
const CLIENT_GRACE: Duration = Duration::from_secs(2);

const FAILURE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The state that the clients, the nemesis and the phases of one run (in the crate `conduct`)
/// share: the history, the workload and the running totals.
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
    /// The fixed description of the workload, such as which operations are writes. The field
    /// `workload` generates its operations.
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

/// An operation whose invocation has been recorded, and whose completion has not.
pub struct OpenOperation<'a> {
    invocation: &'a Invocation,
    recorded: recorder::Invocation,
    asked_node: Node,
    /// The request as tracked by the recovery rule. `None` if the operation is an execution of one
    /// of the user's tests, which have their own limits.
    request: Option<Request>,
    began: Instant,
    /// The kinds of fault that were active at its invocation, or `NO_FAULT`. The meter groups
    /// operations by them.
    conditions: Vec<String>,
    /// The ids of the faults that were active at the invocation, anywhere in the cluster.
    open_faults: Vec<u64>,
    /// The ids of the faults that affected the operation's node at the invocation.
    met_faults: Vec<u64>,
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

    /// Returns whether an operation gets the history's mark for a *final* read, which must show the
    /// settled state.
    fn is_final_read(&self, f: &str) -> bool {
        let needs_mark = if self.entry.is_eventual(f) {
            // An eventual read may be wrong until its time is up. If the run ends earlier, none of
            // them must count.
            self.is_settle_time_up.load(Ordering::Relaxed)
        } else {
            // Only a user's model needs the mark on other reads. The built-in checkers treat the
            // last reads like any others, or recognise them by their time.
            self.entry.has_own_operations()
        };
        // Final reads have their own phase, except in the workload `jobs`. There, background
        // workers must finish the submitted jobs within a deadline. If they stall, that deadline
        // passes during the load.
        needs_mark && (self.entry.has_jobs() || self.timeline().phase() == Phase::FinalReads)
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

    /// Returns the process number under which a client continues. The operations of one process
    /// form a *session*, which must never see a register go back. A crash ends all sessions: a node
    /// that reads locally may come back with an older state, and a client cannot tell the node what
    /// it has seen.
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

    /// Performs an operation, and records its invocation and completion. An error is a harness
    /// failure: the history could not be written, or there were too few file descriptors.
    pub async fn perform(
        &self,
        process: u64,
        client: &mut dyn Client,
        invocation: &Invocation,
    ) -> anyhow::Result<Completion> {
        let operation = self.begin(process, client.node(), invocation)?;
        let limit = self.options.timeout + CLIENT_GRACE;
        let answered = tokio::time::timeout(limit, client.invoke(invocation)).await;
        let completion = answered.unwrap_or_else(|_| {
            Completion::Info(format!("the client gave no response within {limit:?}"))
        });
        self.complete(operation, client.answered_by(), &completion)?;
        Ok(completion)
    }

    /// Records the invocation of an operation that is about to be sent to a node.
    pub fn begin<'a>(
        &self,
        process: u64,
        asked_node: Node,
        invocation: &'a Invocation,
    ) -> anyhow::Result<OpenOperation<'a>> {
        let mut conditions = self.exposure().active_kinds();
        if conditions.is_empty() {
            conditions.push(NO_FAULT.to_owned());
        }
        let open_faults = self.exposure().open_faults();
        let node = node_name(asked_node);
        let met_faults = self.exposure().faults_at(&node);

        let Invocation { f, key, value } = invocation;
        // Two kinds of operation are recorded without a key. An operation on several keys has them
        // in its value, and its `key` is null. A workload whose replicas converge has a single
        // object.
        let has_single_object = self.entry.is_converging();
        let key = Some(key).filter(|key| **key != Value::Null && !has_single_object);
        let is_users_operation = self.entry.has_own_operations();
        // A built-in scan is recorded as a transaction.
        let recorded_f = if f == SCAN && !is_users_operation {
            TXN
        } else {
            f.as_str()
        };

        let invoked = if self.is_final_read(f) {
            self.recorder
                .invoke_final(process, recorded_f, key, value, Some(&node))
        } else {
            self.recorder
                .invoke(process, recorded_f, key, value, Some(&node))
        };

        let is_write = self.entry.is_write(invocation);
        self.observations
            .send_modify(|seen| seen.on_invocation(asked_node, is_write));
        if is_users_operation && is_write {
            self.unsettled_keys().insert(invocation.key.clone());
        }

        let mut request = None;
        if !self.entry.has_only_tests() {
            request = Some(
                self.recovery()
                    .note_request(asked_node, f, is_write, self.now()),
            );
        }

        Ok(OpenOperation {
            request,
            invocation,
            recorded: invoked.map_err(history_error)?,
            asked_node,
            began: Instant::now(),
            conditions,
            open_faults,
            met_faults,
        })
    }

    /// Records the completion of an operation, and updates all totals. `answered_by` is the node
    /// that responded.
    pub fn complete(
        &self,
        operation: OpenOperation<'_>,
        answered_by: Node,
        completion: &Completion,
    ) -> anyhow::Result<()> {
        let OpenOperation {
            invocation,
            recorded,
            asked_node,
            request,
            began,
            conditions,
            open_faults,
            mut met_faults,
        } = operation;
        let Invocation { f, value, .. } = invocation;
        let latency = began.elapsed();
        // If the harness has run out of files, the completion says nothing about the system.
        fd_limit::check()?;

        // A checker ignores an operation that is recorded as `fail`. But a compare-and-set that
        // found another value says something about the register, so record it as `ok` with `false`.
        let is_mismatch =
            self.checks_refused_cas && f == "cas" && matches!(completion, Completion::Refused(_));
        let (kind, value, error) = match completion {
            _ if is_mismatch => (Kind::Ok, &Value::Bool(false), None),
            Completion::Ok(seen) => (Kind::Ok, self.entry.recorded_value(invocation, seen), None),
            Completion::Fail(why) | Completion::Refused(why) => (Kind::Fail, value, Some(&**why)),
            Completion::Info(why) => (Kind::Info, value, Some(&**why)),
        };
        let answered = node_name(answered_by);
        self.recorder
            .complete(recorded, kind, value, error, Some(&answered))
            .map_err(history_error)?;

        // The history is written. The rest updates the running totals.

        // Another node may have responded after a redirect.
        if answered_by != asked_node {
            met_faults.extend(self.exposure().faults_at(&answered));
        }
        let at = self.recorder.started().elapsed();
        self.exposure()
            .record_operation(&met_faults, completion, at);
        let invoked_at = began.duration_since(self.recorder.started());
        if matches!(completion, Completion::Ok(_)) {
            if !self.entry.has_own_operations() {
                self.unread_writes()
                    .add_acknowledged(invocation, invoked_at..at);
            }
            self.exposure().record_success(&open_faults, invoked_at, at);
        }

        let phase = self.timeline().phase();
        let is_answer = self.entry.is_answer(completion);
        let is_write = self.entry.is_write(invocation);
        let acknowledged_by = if is_answer { Some(answered_by) } else { None };
        self.observations.send_modify(|seen| {
            seen.on_completion(asked_node, is_write, invoked_at, acknowledged_by)
        });
        if let Some(request) = &request {
            self.note_response(request, f, completion, latency);
        }
        // A write with an unknown outcome may have changed its keys too.
        let may_have_written = is_write && kind != Kind::Fail && !is_mismatch;
        if may_have_written {
            self.written_keys().extend(self.entry.keys_of(invocation));
        }

        self.meter()
            .record_at_node(asked_node, completion, is_answer);
        self.meter().record(&OpSample {
            f,
            is_write,
            refusable: self.entry.refusable.contains(&f.as_str())
                || matches!(completion, Completion::Refused(_)),
            phase,
            conditions: &conditions,
            at,
            latency,
            completion,
        });
        Ok(())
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

    /// Reports the outcome of a request to the recovery rule, as in the table at the top.
    pub fn note_response(
        &self,
        request: &Request,
        f: &str,
        completion: &Completion,
        took: Duration,
    ) {
        let response = match completion {
            Completion::Ok(_) => Response::Served,
            _ if self.entry.is_answer(completion) => Response::Served,
            Completion::Refused(_) if self.entry.is_conditional(f) => Response::Declined,
            // A prompt failure is a refusal. A late one counts as a missing response.
            Completion::Fail(why) | Completion::Refused(why)
                if !is_late(self, completion, took) =>
            {
                Response::Refused(why)
            }
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                Response::Missing(why)
            }
        };
        self.recovery().note_response(request, response, self.now());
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

/// Returns the limits and exceptions with which the recovery rule applies to this run.
fn recovery_terms(
    plan: &Plan,
    system: &dyn System,
    workload: &dyn Workload,
    has_standbys: bool,
) -> RecoveryTerms {
    let load = &plan.load;
    let with_standbys = plan.system.info.conventions.workloads_with_standbys;
    // `has_writers_everywhere` promises that every node soon gets a write. That is not assumed for
    // built-in systems, whose clients follow redirects, or for jobs, which come at their workers'
    // pace.
    RecoveryTerms {
        nodes: plan.system.client_nodes(),
        limit: plan.recovery_limit(),
        limit_after_faults: plan.recovery_limit().max(system.patience().restart),
        has_standbys: has_standbys || with_standbys.contains(&load.workload.name),
        can_redirect: plan.system.info.is_built_in(),
        has_writers_everywhere: plan.has_writers_everywhere()
            && !plan.system.info.is_built_in()
            && !load.workload.has_jobs(),
        // The kind, read or write, of the request with which the harness asks if a node serves.
        probe: OperationKind::of(
            !load.workload.has_only_tests() && load.workload.is_write(&workload.probe()),
        ),
    }
}

/// Adds advice to an error in writing the history.
fn history_error(error: io::Error) -> anyhow::Error {
    let judged = "what was recorded is kept, and `tribunal verify` checks the run's folder";
    anyhow::Error::new(error).context(format!("write the history ({judged})"))
}
