//! Performs one *trial* of `tribunal crashes`: restarts a cluster on a *disk*, the files that a
//! simulated crash leaves. `TrialCluster::restart_on` takes these steps:
//!
//! 1. Kill the nodes, and replace their data folders with the disk.
//! 2. Start them, send one write, and read every key.
//! 3. On some disks, kill them and repeat step 2. A node may append its write behind half a record
//!    from the crash, and lose it at the next recovery. Only a second start shows that.
//!
//! The caller checks the responses. A violation is later confirmed by another trial on the same
//! disk, and makes the verdict unknown if it does not repeat.
//!
//! There are many trials, so most do not wait for the system's full `limits.restart`. They wait for
//! a multiple of the slowest restart so far, the *wait factor*. If that runs out, it is an *early
//! timeout*.
//!
//! A `TrialCluster` serves one trial after another. The caller sets it up with `start` and
//! `await_service`, and fills its `requests`, as `draw_requests` does. Step 2 is `start_again`,
//! which `record_recovery` uses too.

mod catch_up;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use anyhow::Context;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tribunal_adapter::log_tail::{cause_in, log_tail};
use tribunal_adapter::{Completion, Invocation};
use tribunal_cluster::lifecycle::order;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::purpose::Purpose;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::running::RunningCluster;
use tribunal_cluster::start::ClusterStart;
use tribunal_cluster::{open_adapter, readiness};
use tribunal_conduct::machine::MachineWatch;
use tribunal_histories::{Event, Header, History, Value};
use tribunal_nemesis::disk::crash::{
    CallRecorder, DiskImage, DiskModel, PrivateMachine, Recording,
};
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::{RunFolder, node_folder};
use tribunal_record::machine::Shortage;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_terminal::exit::{first_lines, usage};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;
use tribunal_workload::ReadProgress;

use self::catch_up::CatchUpTime;

/// The shortest wait for a restart.
pub const WAIT_MIN: Duration = Duration::from_secs(3);

/// The usual wait factor. It is generous, because a node that was only slow would look like a
/// violation. The confirming trial would not repeat that, and the verdict would be unknown.
pub const WAIT_FACTOR: u32 = 10;

/// The wait factor for a disk from a crash during the cluster's very first start. No write was
/// acknowledged yet, so an operator could delete the files and begin again. A node that does not
/// start on such a disk is therefore usually no violation, and a wait that is too short does little
/// harm.
pub const FIRST_START_WAIT_FACTOR: u32 = 3;

/// A wait factor that gives a start all of the system's own limit.
pub const UNHURRIED_WAIT_FACTOR: u32 = u32::MAX;

/// The number of writes at the front of `requests`: one for each of the two starts on a disk.
const WRITES: usize = 2;

/// The operation, its key and its value.
pub type Request = (String, Value, Value);

/// The clients' events after one start, or the reason why the nodes did not serve.
type StartResult = Result<Vec<Event>, RestartFailure>;

/// The reason why the nodes did not serve after a start.
pub struct RestartFailure {
    pub failure: Failure,
    /// True if the trial stopped waiting before the system's own limit.
    pub is_early_timeout: bool,
    /// Set if the system's limit passed while the host was overloaded, so that the nodes may only
    /// have been slow.
    pub shortage: Option<Shortage>,
}

/// The latest reason why a starting cluster does not serve yet.
#[derive(Default)]
pub struct Obstacle {
    /// The node that is not ready. `None` once all nodes are ready.
    node: Option<Node>,
    /// The reason, for the message after a timeout.
    text: String,
}

/// The next step for a request after its completion.
enum RequestProgress {
    Done,
    /// The queue is not empty yet, so the request is sent again.
    Repeat,
    /// The response was partial, and this further request reads the rest.
    Continue(Invocation),
    /// The request had no usable response, for this reason.
    Failed(String),
}

impl RequestProgress {
    /// Decides the next step. For the write after a start, any response is enough, even a refusal
    /// such as that of a `cas`.
    fn after(run: &RunState, request: &Invocation, done: Completion, is_the_write: bool) -> Self {
        // A queue is read by dequeuing until it is empty.
        let is_draining =
            !is_the_write && run.workload().drains() && !run.workload().is_at_rest(&done);
        match done {
            Completion::Ok(_) | Completion::Refused(_) if is_the_write => RequestProgress::Done,
            Completion::Ok(_) if is_draining => RequestProgress::Repeat,
            Completion::Ok(answer) => match run.workload().read_progress(request, &answer) {
                ReadProgress::Continue(rest) => RequestProgress::Continue(rest),
                // The workload `log` polls for messages, and may expect more. But those that it
                // wrote after this crash are not on the disk.
                _ => RequestProgress::Done,
            },
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                RequestProgress::Failed(why)
            }
        }
    }
}

/// A cluster that is restarted on one disk after another.
pub struct TrialCluster {
    pub plan: Plan,
    pub folder: RunFolder,
    /// The kind of crash that is simulated: a kill, or a power failure on some file system.
    pub model: DiskModel,
    pub running: RunningCluster,
    /// Records the nodes' file operations.
    pub recorder: Arc<CallRecorder>,
    /// The namespaces that give the nodes their own mounts and boot id, so that a reboot can be
    /// simulated. With `None`, they see the host's real boot id.
    pub machine: Option<PrivateMachine>,
    pub interrupt: Interrupt,
    /// The operations for every disk: `[first write, second write, reads…]`. Each of the two starts
    /// on a disk sends its own write, and then all the reads.
    pub requests: Vec<Request>,
    /// The longest successful restart, by which later waits are shortened. `None` gives a start the
    /// full limit.
    pub slowest: Option<Duration>,
    /// The time that lagging reads have needed to catch up, by which later waits are shortened.
    pub catch_up_time: CatchUpTime,
    /// The header for the histories of the trials.
    pub header: Header,
    /// The clients' invocations and completions, as they happen.
    pub events: Receiver<Event>,
}

/// A disk to restart on.
pub struct TrialDisk {
    pub image: DiskImage,
    /// The history up to the crash. Needed only if the user's model allows reads to be stale for a
    /// while. The reads after a start are then repeated until they have caught up with this
    /// history.
    pub before: Option<History>,
    /// The index of the node that crashed, from 0.
    pub node: usize,
    /// True if the nodes are killed after their responses, and get a second start on their files.
    pub starts_twice: bool,
    /// The time that a start may take, as a multiple of the slowest restart so far.
    pub wait_factor: u32,
}

/// The result of the starts on one disk.
#[derive(Default)]
pub struct Restart {
    /// The clients' events after each start in which the nodes served.
    pub answers: Vec<Vec<Event>>,
    /// The reason why the nodes did not serve in the last start.
    pub failure: Option<RestartFailure>,
    /// A note if a node has asked for io_uring or Linux AIO. The harness blocks these, because it
    /// cannot record their writes.
    pub refusal: Option<&'static str>,
}

/// The result of a start that was to be recorded.
pub enum RecordedRecovery {
    Complete(Box<Recording>),
    /// The recording has missed a change, or has slowed the nodes down too much.
    Incomplete,
    /// A node has ended, as this sentence says.
    Ended(String),
}

pub fn data_folders(run: &Path, nodes: u8) -> Vec<PathBuf> {
    let data_folder = |node| node_folder(run, node).join("data");
    (1..=nodes).map(data_folder).collect()
}

/// Adds a sentence to a node's failure if the harness has blocked its io_uring or Linux AIO, which
/// may be the cause.
pub fn with_refusal(error: anyhow::Error, recorder: &CallRecorder) -> anyhow::Error {
    match recorder.refusal() {
        Some(refusal) => usage(format!("{error:#}\n{refusal}")),
        None => error,
    }
}

impl TrialCluster {
    /// Sets up the nodes with empty disks.
    pub async fn start(
        plan: Plan,
        folder: RunFolder,
        model: DiskModel,
        machine: Option<PrivateMachine>,
        mut interrupt: Interrupt,
        progress: RunProgress,
    ) -> anyhow::Result<Self> {
        let purpose = Purpose::Crashes {
            has_private_mounts: machine.is_some(),
        };
        let system = open_adapter(&plan)?;
        let start = ClusterStart {
            plan: &plan,
            schedule: &Schedule::default(),
            purpose,
            folder: &folder,
            progress: &Arc::new(progress),
        };
        let running = start.run(system, &mut interrupt).await?;

        // The usual history file would mix the operations of all trials, so unlink it. The harness
        // can go on writing to the open file. The operations from before the crashes are saved
        // separately, from `events`.
        fs::remove_file(folder.history())?;

        let call_recorder = running.live.recorder();
        let history_recorder = &running.live.run.recorder;
        Ok(TrialCluster {
            recorder: call_recorder.context("the nodes have no recorder")?,
            machine,
            model,
            requests: Vec::new(),
            slowest: None,
            catch_up_time: CatchUpTime::default(),
            header: running.live.run.header.clone(),
            events: history_recorder.watch(),
            plan,
            folder,
            running,
            interrupt,
        })
    }

    /// Discards these nodes with their files, and sets up those of another plan in their place.
    pub async fn replace(self, plan: Plan) -> anyhow::Result<Self> {
        self.kill().await;
        let progress = RunProgress::new(self.running.live.run.progress.began, None);
        drop(self.running);
        for node in 1..=self.plan.system.nodes {
            fs::remove_dir_all(self.folder.node(node)).context("remove the folder of a node")?;
        }
        Self::start(
            plan,
            self.folder,
            self.model,
            self.machine,
            self.interrupt,
            progress,
        )
        .await
    }

    /// Starts the nodes, and waits until they serve for the first time.
    pub async fn await_service(&mut self) -> anyhow::Result<()> {
        let service = tokio::select! {
            service = readiness::await_service(&mut self.running) => service,
            () = self.interrupt.wait() => return Err(self.interrupt.to_error("before the cluster served")),
        };

        let service = service.map_err(|why| with_refusal(why, &self.recorder))?;
        if let Err(why) = service.into_result() {
            let why = format!(
                "{why}\nit was started with --nodes {}",
                self.plan.system.nodes_arg()
            );
            return Err(with_refusal(usage(why), &self.recorder));
        }
        // Discard the events so far, which belong to the start.
        self.events.try_iter().for_each(drop);
        Ok(())
    }

    pub async fn stop(&self) {
        self.running.live.stop_all().await;
    }

    /// Generates the requests that are sent after every restart.
    pub fn draw_requests(&mut self) {
        let run = &self.running.live.run;
        let mut workload = run.workload();
        let reads = workload.final_reads();
        // Reads that only have to become right eventually.
        let eventual_reads = workload.eventual_reads();
        // A queue is *drained*: its final reads are dequeues, which also count as writes. Never
        // choose one as the write. If it got no response, it could have taken any element, and so
        // hide that the crash has lost one.
        let drains = workload.drains();
        let is_write = |it: &Invocation| run.entry.is_write(it) && !(drains && reads.contains(it));

        // The writes come first. A node that accepts a write has finished its recovery, so the
        // reads after it do not see an older state that it passed through.
        let writes = [(); WRITES].map(|()| {
            // Prefer a new key. Otherwise take the workload's next write, or its probe if none
            // comes up.
            let fresh = workload.write_to_fresh_key().map(|[write, _]| write);
            let write = fresh.or_else(|| (0..1000).map(|_| workload.next(0)).find(is_write));
            write.unwrap_or_else(|| workload.probe())
        });

        let all = writes.into_iter().chain(reads).chain(eventual_reads);
        self.requests = all.map(|it| (it.f, it.key, it.value)).collect();
    }

    pub async fn kill(&self) {
        self.running.live.kill_all().await;
    }

    /// Returns the processor time of the nodes since their last start.
    pub fn cpu_time(&self) -> Duration {
        let (host, nodes) = (&self.running.live.host, 1..=self.plan.system.nodes);
        nodes.filter_map(|node| host.cpu_time(node)).sum()
    }

    /// Kills the nodes, and starts them on this disk. `None` after Ctrl-C or the deadline.
    pub async fn restart_on(&mut self, disk: &TrialDisk) -> anyhow::Result<Option<Restart>> {
        if self.interrupt.is_set() {
            return Ok(None);
        }
        self.put_in_place(&disk.image).await?;

        let mut restart = Restart::default();
        for start in 0..=usize::from(disk.starts_twice) {
            self.kill().await;
            // Each start has its own write, followed by all reads.
            let write = self.requests.get(start).into_iter();
            let requests = Vec::from_iter(write.chain(self.requests.iter().skip(WRITES)).cloned());
            let started = self.start_again(disk.node, requests, disk.wait_factor);
            let mut answers = match started.await? {
                None => return Ok(None),
                Some(Ok(answers)) => answers,
                Some(Err(failure)) => {
                    restart.failure = Some(failure);
                    restart.refusal = self.recorder.refusal();
                    break;
                }
            };

            // If reads may be stale, repeat them until they have caught up.
            if let Some(before) = &disk.before {
                let earlier = restart.answers.concat();
                let mut interrupt = self.interrupt.clone();
                // Discard the trial on an interrupt. Reads that had no time to catch up would look
                // like a loss.
                restart.failure = tokio::select! {
                    biased;
                    () = interrupt.wait() => return Ok(None),
                    done = self.catch_up(before, &earlier, &mut answers, disk.node) => done?,
                };
                if restart.failure.is_some() {
                    break;
                }
            }
            restart.answers.push(answers);
        }
        Ok(Some(restart))
    }

    /// Records the file operations of a start on this disk, until the nodes serve. That recovery
    /// can then be crashed in turn.
    pub async fn record_recovery(&mut self, image: &DiskImage) -> anyhow::Result<RecordedRecovery> {
        self.put_in_place(image).await?;
        self.recorder.begin(self.data_folders())?;

        // Send only the workload's probe, and no write. A crash of this recovery will be checked
        // against the history up to the first crash, and that would lack the write.
        let Invocation { f, key, value } = self.running.live.run.workload().probe();
        // Recording slows a start down. So give this one the full limit, and restore `slowest`
        // afterwards, so that the later waits do not grow.
        let slowest = self.slowest.take();
        // No particular node has crashed, so send the probe to the first.
        let node_index = 0;
        let served = self
            .start_again(node_index, vec![(f, key, value)], WAIT_FACTOR)
            .await?;
        self.slowest = slowest;

        // The inner result of `end_phase` is an error if a file differs from the recording.
        let is_complete =
            matches!(served, Some(Ok(_))) && matches!(self.recorder.end_phase(), Ok(Ok(_)));
        let recording = self.recorder.finish();
        Ok(match served {
            _ if is_complete => RecordedRecovery::Complete(Box::new(recording)),
            // `NoRecovery` is a timeout, which the recording may have caused. Any other failure is
            // an exit.
            Some(Err(RestartFailure { failure, .. }))
                if failure.kind != FailureKind::NoRecovery =>
            {
                RecordedRecovery::Ended(failure.text)
            }
            _ => RecordedRecovery::Incomplete,
        })
    }

    fn data_folders(&self) -> Vec<PathBuf> {
        data_folders(self.folder.absolute(), self.plan.system.nodes)
    }

    /// Kills the nodes and writes this disk. After a power failure, also changes the boot id, as a
    /// reboot would.
    async fn put_in_place(&self, image: &DiskImage) -> anyhow::Result<()> {
        self.kill().await;
        let written = image.write(&self.data_folders());
        self.folder.check_space()?;
        written.context("write a disk")?;

        if let Some(machine) = &self.machine
            && self.model != DiskModel::Kill
        {
            machine.reboot().context("change the boot id")?;
        }
        Ok(())
    }

    /// Starts the dead nodes on the files that they have, and sends the requests, first to the node
    /// with the index `crashed_index`. The start ends in one of four ways:
    ///
    /// - All requests get a response: `Some(Ok(events))`.
    /// - A node exits: `Some(Err(failure))`.
    /// - The wait runs out: `Some(Err(failure))`, which quotes the last `Obstacle`.
    /// - Ctrl-C or the deadline interrupts it: `None`.
    async fn start_again(
        &mut self,
        crashed_index: usize,
        requests: Vec<Request>,
        wait_factor: u32,
    ) -> anyhow::Result<Option<StartResult>> {
        let live = Arc::clone(&self.running.live);
        let nodes = live.nodes();
        // Discard the logs, exits and events of earlier starts.
        for node in &nodes {
            File::create(self.folder.node(*node).join("log"))?;
        }
        self.running.take_exits();
        self.events.try_iter().for_each(drop);

        let (whole_limit, began) = (self.restart_limit(), Instant::now());
        let shorten = |slowest: Duration| whole_limit.min(WAIT_MIN.max(wait_factor * slowest));
        let limit = self.slowest.map_or(whole_limit, shorten);
        // An overloaded host can excuse a timeout. Watch for that only if the start gets the full
        // limit, because an early timeout proves nothing anyway.
        let is_limit_shortened = limit < whole_limit;
        let overload_watch = if is_limit_shortened {
            None
        } else {
            Some(MachineWatch::start())
        };

        let obstacle = Mutex::new(Obstacle {
            node: Some(nodes[crashed_index]),
            text: "no probe is answered".to_owned(),
        });
        let on_wait = |node, why: &str| {
            let text = format!("{} does not start: {why}", node_name(node));
            *obstacle.lock() = Obstacle {
                node: Some(node),
                text,
            };
        };
        let serving = async {
            order::start_again(&live, &on_wait).await?;
            obstacle.lock().node = None;
            let begins_with_write = true;
            send_requests(
                &live.run,
                requests,
                begins_with_write,
                crashed_index,
                &obstacle,
            )
            .await
        };
        let served = tokio::select! {
            served = timeout(limit, serving) => served,
            Some(event) = self.running.exits.recv() => {
                let what = match obstacle.lock().node {
                    Some(_) => "does not start",
                    None => "starts, and fails at a request",
                };
                return Ok(Some(Err(describe_exit(&live, &event, what))));
            }
            () = self.interrupt.wait() => return Ok(None),
        };

        let waited = began..Instant::now();
        let result = match served {
            Ok(sent) => sent.map(|()| Ok(self.events.try_iter().collect()))?,
            Err(_) => {
                let Obstacle { node, text } = obstacle.into_inner();
                let node = node.unwrap_or(nodes[crashed_index]);
                let (name, cause) = (node_name(node), last_words(&live, node));
                let why = format!("Within {}, {text}\n  {name}: {cause}", HumanTime(limit));
                Err(RestartFailure {
                    failure: FailureKind::NoRecovery.because(why),
                    is_early_timeout: is_limit_shortened,
                    shortage: overload_watch.and_then(|watch| watch.finish().shortage(&waited)),
                })
            }
        };
        if result.is_ok() {
            self.slowest = self.slowest.max(Some(began.elapsed()));
        }
        Ok(Some(result))
    }

    pub fn restart_limit(&self) -> Duration {
        order::restart_limit(&self.running.live)
    }
}

/// Returns the cause of a failure from a node's log, or else the log's last lines.
fn last_words(live: &LiveCluster, node: Node) -> String {
    let lines = live.last_lines(node);
    cause_in(&lines).unwrap_or_else(|| joined(log_tail(lines, 2), "\n  "))
}

/// Returns the failure of a node that has ended for good. `what` says how far the node got.
fn describe_exit(live: &LiveCluster, event: &ExitEvent, what: &str) -> RestartFailure {
    let (name, exit, cause) = (
        node_name(event.node),
        event.exit,
        last_words(live, event.node),
    );
    RestartFailure {
        failure: FailureKind::NodeEnded(exit.to_string())
            .because(format!("{name} {what}: it {exit}:\n  {cause}")),
        is_early_timeout: false,
        shortage: None,
    }
}

/// Sends the requests in turn, beginning at the node with the index `node_index`. A request without
/// a usable response is repeated at the next node, so the caller must set a time limit. `obstacle`
/// always says what the function is waiting for.
///
/// If `begins_with_write`, the first request is the write of a start, for which any response is
/// enough. All other requests are reads.
async fn send_requests(
    run: &RunState,
    requests: Vec<Request>,
    begins_with_write: bool,
    mut node_index: usize,
    obstacle: &Mutex<Obstacle>,
) -> anyhow::Result<()> {
    let began = Instant::now();
    let (mut process, mut client) = run.client(node_index);
    for (position, (f, key, value)) in requests.into_iter().enumerate() {
        let mut request = Invocation { f, key, value };
        obstacle.lock().text = format!("no `{}` is answered", request.f);
        loop {
            let done = run.perform(process, client.as_mut(), &request).await?;
            if let Some(why) = run.system.unreadable_answer() {
                refuse!("{why}");
            }

            // A write with an unknown outcome may still take effect, and a repeat could apply it
            // twice. So the loop goes on to the reads then.
            let is_the_write = begins_with_write && position == 0;
            let may_have_written = is_the_write && matches!(done, Completion::Info(_));
            let why = match RequestProgress::after(run, &request, done, is_the_write) {
                RequestProgress::Done => break,
                RequestProgress::Repeat => continue,
                RequestProgress::Continue(rest) => {
                    request = rest;
                    continue;
                }
                RequestProgress::Failed(why) => why,
            };

            obstacle.lock().text = format!("no `{}` succeeds: {}", request.f, first_lines(&why, 1));
            sleep(order::poll_interval(began.elapsed())).await;

            // Go on at the next node.
            node_index += 1;
            (process, client) = run.client(node_index);
            if may_have_written {
                break;
            }
        }
    }
    Ok(())
}
