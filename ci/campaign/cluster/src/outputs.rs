//! Watches the output of programs during a run, and collects `Findings` for the verdict. Reading
//! the output live gives each finding a time, whatever the format of its line. There are three
//! kinds of output:
//!
//! - The logs of nodes. Their lines are compared with the manifest's patterns. A line may also make
//!   a *claim*: a term, vote or decision, which is checked against the protocol's invariants.
//! - Assertions. A program that uses an SDK of Antithesis, a testing service, writes them to a file
//!   in its output folder. Several SDKs truncate that file when they open it, so a restarted node
//!   would erase its earlier assertions. Each new file is therefore moved away at once.
//! - Requests for a *quiet period*. A test command can ask that all faults stop for some seconds.
//!
//! `OutputWatch::start` spawns the threads, which add to the shared findings. The other methods let
//! the run query the findings so far, and report events such as a crash. `finish` returns the
//! result.
//!
//! | module | holds |
//! |---|---|
//! | [`awaited_line`] | waits for the line that triggers a fault |
//! | `log_growth` | notes when the lines of logs were written |
//! | `log_limits` | cuts the middle out of long logs |
//! | `logs` | compares the lines of logs with the manifest's patterns |
//! | `protocol` | takes terms, votes and decisions from log lines |
//! | [`rotation`] | follows the files of a node's logs |
//! | `sdk_files` | collects the files of the SDKs before another process can truncate them |
//! | `shared_logs` | the files that several nodes name as their logs |
//! | `stop_faults` | grants the quiet periods that commands ask for |
//! | `tail` | reads the new lines of a growing file |
//! | `leases` | holds up a process that opens an SDK file, until the file is collected |

pub mod awaited_line;
#[cfg_attr(target_os = "linux", path = "outputs/leases/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "outputs/leases/unsupported.rs")]
mod leases;
mod log_growth;
mod log_limits;
mod logs;
mod protocol;
pub mod rotation;
mod sdk_files;
mod shared_logs;
mod stop_faults;
mod tail;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tribunal_adapter::{NodePlan, NodeStatus, System, antithesis};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::nemesis::FaultGate;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::findings::Findings;

use self::leases::LeaseKeeper;
use self::log_growth::LogIndexer;
use self::log_limits::LogLimits;
use self::logs::NodeLogs;
pub use self::logs::may_show;
use self::protocol::ProtocolWatch;
use self::sdk_files::SdkFolder;
pub use self::sdk_files::WriterEnd;
use self::shared_logs::SharedLogs;
use self::stop_faults::QuietPeriods;
use super::purpose::Purpose;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A Linux file lease (see `leases`) wakes the watcher when a program opens an SDK file. Without
/// leases, only frequent polls can collect that file before another process truncates it.
const POLL_INTERVAL_WITHOUT_LEASES: Duration = Duration::from_millis(2);

/// The shortest interval between reads of the SDKs' files. The thread that reads them must also
/// move new files away at once, so it reads far less often than it polls.
const READ_INTERVAL: Duration = Duration::from_millis(200);
/// With many files, reading takes long. The interval then grows, so that reading takes at most one
/// part in this many of the thread's time.
const READ_SHARE_DIVISOR: u32 = 50;

/// Watches logs and assertions on background threads, until it is finished or dropped.
#[derive(Default)]
pub struct OutputWatch {
    state: Arc<WatchState>,
    /// By node, the parser that turns its log lines into claims. The nodes of a service share one.
    claim_parsers: BTreeMap<Node, Arc<ProtocolWatch>>,
    /// The logs that `note_crash` must look at: those of services that may make claims in log
    /// files, and not only on their standard output.
    logs_with_claim_files: Vec<Arc<Mutex<NodeLogs>>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    limits: LogLimits,
}

/// The state that the threads of a watch share.
#[derive(Default)]
struct WatchState {
    findings: Mutex<Findings>,
    /// The output folders in which programs write assertions.
    folders: Mutex<Vec<SdkFolder>>,
    leases: LeaseKeeper,
    /// `None` for a system without a manifest.
    quiet_periods: Mutex<Option<QuietPeriods>>,
    /// Set by `note_serving`, once the nodes have started.
    is_serving: AtomicBool,
    /// Tells the threads to end.
    is_over: AtomicBool,
}

/// Collects the new files of the SDKs, and reads them from time to time.
struct SdkPoller {
    /// The longest wait before the next poll.
    pause: Duration,
    next_read: Instant,
}

impl SdkPoller {
    fn poll(&mut self, state: &WatchState) {
        state.leases.wait(self.pause);
        let mut folders = state.folders.lock();
        for folder in folders.iter_mut() {
            folder.take_new_file(&state.leases);
        }
        // A lease wakes this thread when a file is opened. Without leases, poll often.
        self.pause = if folders.iter().all(SdkFolder::has_lease) {
            POLL_INTERVAL
        } else {
            POLL_INTERVAL_WITHOUT_LEASES
        };

        let began = Instant::now();
        if began >= self.next_read {
            for folder in folders.iter_mut() {
                // Ignore errors here. The final read reports those that persist.
                folder.read(&state.findings);
            }
            self.next_read = began + READ_INTERVAL.max(READ_SHARE_DIVISOR * began.elapsed());
        }
    }
}

impl OutputWatch {
    /// Begins to watch the nodes and drivers, before any of them starts. A built-in system gets at
    /// most a reader for its claims. A system with a manifest gets a thread for assertions, one for
    /// quiet periods, and one for the logs of each service that has patterns.
    pub fn start(
        info: &SystemInfo,
        purpose: Purpose,
        system: &dyn System,
        plans: &[NodePlan],
    ) -> std::io::Result<Self> {
        let mut watch = OutputWatch::default();
        watch.limits = LogLimits::start(info, plans)?;
        // A cluster for the command `crashes` only records the nodes' file calls, and searches no
        // output.
        if purpose.records_calls() {
            return Ok(watch);
        }
        watch.spawn_growth_recorder(system, plans)?;
        // The built-in Paxos, Raft, Zab and two-phase commit log their claims. The table of claims
        // has a limit, and a run that reaches it is unknown. So keep only their recent claims.
        if info.conventions.is_main_protocol {
            watch.state.findings.lock().claims.keeps_only_recent = true;
            let logs =
                NodeLogs::for_claims(system, plans, Arc::new(ProtocolWatch::of_main_protocol()));
            watch.spawn_log_reader(Arc::new(Mutex::new(logs)))?;
        }
        let Some(manifest) = info.manifest() else {
            return Ok(watch);
        };

        let mut poller = SdkPoller {
            pause: Duration::ZERO,
            next_read: Instant::now(),
        };
        watch.repeat("watch-assertions", move |state| poller.poll(state))?;

        let run = plans[0].run_folder();
        let nodes = plans.iter().map(|plan| node_name(plan.node));
        for program in nodes.chain([antithesis::DRIVER.to_owned()]) {
            let folder = antithesis::output_folder(run, &program);
            std::fs::create_dir_all(&folder)?;
            watch.watch_assertions(program, &folder);
        }

        *watch.state.quiet_periods.lock() = Some(QuietPeriods::create(run)?);
        watch.repeat("quiet-periods", |state| {
            thread::sleep(POLL_INTERVAL);
            if let Some(periods) = &mut *state.quiet_periods.lock() {
                periods.serve();
            }
        })?;

        // Read the logs on separate threads, because patterns can be slow and must not delay the
        // files of the SDKs.
        for service in manifest.says.services() {
            let shared_logs = SharedLogs::new(system, plans);
            let mut service_plans = plans.to_vec();
            service_plans.retain(|plan| manifest.says.service_of(plan.node).name == service.name);
            let protocol = Arc::new(ProtocolWatch::new(
                service,
                &mut watch.state.findings.lock().claims,
            ));
            watch.claim_parsers.extend(
                service_plans
                    .iter()
                    .map(|plan| (plan.node, Arc::clone(&protocol))),
            );

            let logs = service
                .program()
                .and_then(|it| NodeLogs::new(it, system, &service_plans, protocol, shared_logs));
            let Some(logs) = logs else {
                continue;
            };

            // Register the patterns, so that the report also lists those that never match.
            logs.declare(&mut watch.state.findings.lock());
            let logs = Arc::new(Mutex::new(logs));
            let makes_claims_in_files = service.program().is_some_and(|program| {
                let has_log_files = !program.logs.is_empty();
                let has_claim_patterns = !program.log_means.0.is_empty();
                has_log_files && has_claim_patterns
            });
            if makes_claims_in_files {
                watch.logs_with_claim_files.push(Arc::clone(&logs));
            }
            watch.spawn_log_reader(logs)?;
        }
        Ok(watch)
    }

    /// Starts a thread that looks for patterns and claims in the new lines of these logs.
    fn spawn_log_reader(&self, logs: Arc<Mutex<NodeLogs>>) -> std::io::Result<()> {
        logs.lock().hold_back(&self.limits);
        self.repeat("watch-logs", move |state| {
            if !logs.lock().is_behind() {
                thread::sleep(POLL_INTERVAL);
            }
            let is_serving = state.is_serving.load(Ordering::Relaxed);
            let is_last = state.is_over.load(Ordering::Relaxed);
            logs.lock().read(&state.findings, is_serving, is_last);
        })
    }

    /// Starts a thread that records how the logs grow, so that the report knows when each line was
    /// written. Skips remote nodes, whose logs arrive in one piece after the run.
    fn spawn_growth_recorder(
        &self,
        system: &dyn System,
        plans: &[NodePlan],
    ) -> std::io::Result<()> {
        if system.is_elsewhere() {
            return Ok(());
        }
        let mut indexers = Vec::from_iter(plans.iter().map(|plan| LogIndexer::new(system, plan)));
        self.repeat("index-logs", move |_| {
            thread::sleep(log_growth::POLL_INTERVAL);
            indexers.iter_mut().for_each(LogIndexer::poll);
        })
    }

    /// Repeats a step on a new thread. The step runs one last time after the watch has ended, to
    /// read the last output.
    fn repeat(
        &self,
        name: &str,
        mut step: impl FnMut(&WatchState) + Send + 'static,
    ) -> std::io::Result<()> {
        let state = Arc::clone(&self.state);
        let thread = thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                while !state.is_over.load(Ordering::Relaxed) {
                    step(&state);
                }
                step(&state);
            })?;
        self.threads.lock().push(thread);
        Ok(())
    }

    /// Watches an output folder of the SDKs, in a run of a third-party system. `source` names its
    /// program in reports.
    pub fn watch_assertions(&self, source: String, folder: &Path) {
        let folder = SdkFolder::new(source, folder, &self.state.leases);
        self.state.folders.lock().push(folder);
    }

    /// Reads the rest of a folder whose programs have ended. Returns whether a report may point to
    /// one of its files. The caller must then keep the folder.
    pub fn finish_assertions(&self, folder: &Path, end: WriterEnd) -> bool {
        let mut folders = self.state.folders.lock();
        let Some(index) = folders.iter().position(|it| it.path() == folder) else {
            return false;
        };
        let folder = folders.swap_remove(index);
        folder.finish(&self.state.findings, end)
    }

    /// Notes that the nodes have started. From then on, the findings record each place where
    /// lines of a log may have been missed, as when it was truncated.
    pub fn note_serving(&self) {
        self.state.is_serving.store(true, Ordering::Relaxed);
    }

    /// Lets commands suspend the faults of a nemesis. Call it before that nemesis injects any
    /// fault.
    pub fn control_faults(&self, gate: FaultGate) {
        if let Some(periods) = &mut *self.state.quiet_periods.lock() {
            periods.control(gate);
        }
    }

    /// Returns whether a program has reported `setup_complete` through an SDK of Antithesis.
    pub fn is_set_up(&self) -> bool {
        self.state.findings.lock().is_set_up
    }

    /// Returns whether a log line or an assertion has shown a failure, or the claims break an
    /// invariant.
    pub fn has_violation(&self) -> bool {
        let findings = self.state.findings.lock();
        !findings.failures().is_empty() || findings.claims.has_violation()
    }

    /// Returns the number of entries that other nodes have applied since this node last applied
    /// one.
    pub fn applied_gap(&self, node: Node) -> Option<u64> {
        let service = self.claim_parsers.get(&node)?.service.as_deref();
        self.state.findings.lock().claims.applied_gap(service, node)
    }

    /// Returns the positions of a node and of the most advanced node, according to the entries
    /// that they have logged as applied.
    pub fn applied_progress(&self, node: Node) -> Option<(u64, u64)> {
        let service = self.claim_parsers.get(&node)?.service.as_deref();
        let findings = self.state.findings.lock();
        findings.claims.applied_progress(service, node)
    }

    /// Like `has_violation`, but looks only at the claims.
    pub fn has_broken_invariant(&self) -> bool {
        self.state.findings.lock().claims.has_violation()
    }

    /// Returns the patterns for claims that no line has matched so far.
    pub fn unmatched_patterns(&self) -> Vec<String> {
        let findings = self.state.findings.lock();
        findings
            .claims
            .unmatched()
            .map(|(_, pattern)| pattern.clone())
            .collect()
    }

    /// Completes the status of a third-party node. If its probe found a term, records that as a
    /// claim. Otherwise adds the term from the node's log.
    pub fn with_term(&self, node: Node, mut status: NodeStatus) -> NodeStatus {
        if let Some(protocol) = self.claim_parsers.get(&node) {
            protocol.on_status(node, &mut status, &self.state.findings);
        }
        status
    }

    /// Returns whether a node is asked for its role, rather than the role being inferred from its
    /// log.
    pub fn is_role_asked(&self, node: Node) -> bool {
        self.claim_parsers
            .get(&node)
            .is_none_or(|it| it.asks_for_roles())
    }

    /// Notes which log lines a crash has cut off, so that no claims are taken from them. Call it
    /// before the crashed nodes start again, and append to those lines.
    pub fn note_crash(&self) {
        for logs in &self.logs_with_claim_files {
            logs.lock().note_crash(&self.state.findings);
        }
    }

    /// Forgets the votes of a node whose disk was emptied, because the node cannot remember them.
    pub fn note_empty_disk(&self, node: Node) {
        self.state.findings.lock().claims.forget_votes_of(node);
    }

    /// Reads what was written until now, and ends the watch. Logs keep their limit if the nodes
    /// keep running.
    pub fn finish(&self, keeps_running: bool) -> Findings {
        self.state.is_over.store(true, Ordering::Relaxed);
        for thread in std::mem::take(&mut *self.threads.lock()) {
            if let Err(panic) = thread.join() {
                std::panic::resume_unwind(panic);
            }
        }

        for folder in std::mem::take(&mut *self.state.folders.lock()) {
            folder.finish(&self.state.findings, WriterEnd::Interrupted);
        }

        let mut findings = std::mem::take(&mut *self.state.findings.lock());
        if let Some(periods) = &mut *self.state.quiet_periods.lock() {
            findings.quiet_periods = periods.finish();
        }
        findings.cut_logs = if keeps_running {
            self.limits.release()
        } else {
            self.limits.close()
        };
        findings
    }
}

impl Drop for OutputWatch {
    fn drop(&mut self) {
        self.state.is_over.store(true, Ordering::Relaxed);
    }
}
