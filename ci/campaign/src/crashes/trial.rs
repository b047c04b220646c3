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
//! A `TrialCluster` serves one trial after another. The caller sets it up with `start` and
//! `await_service`, and fills its `requests`.
//!
//! | module | job |
//! |---|---|
//! | `start` | one start of the nodes, within a time limit |
//! | `requests` | chooses and sends the write and the reads |
//! | `catch_up` | repeats reads that may lag |

mod catch_up;
mod requests;
mod start;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::Context;
use tribunal_adapter::Invocation;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::purpose::Purpose;
use tribunal_cluster::running::RunningCluster;
use tribunal_cluster::start::ClusterStart;
use tribunal_cluster::{open_adapter, readiness};
use tribunal_histories::{Event, Header, History};
use tribunal_nemesis::disk::crash::{
    CallRecorder, DiskImage, DiskModel, PrivateMachine, Recording,
};
use tribunal_nemesis::schedule::Schedule;
use tribunal_plan::Plan;
use tribunal_plan::folder::{RunFolder, node_folder};
use tribunal_report::failure::FailureKind;
use tribunal_terminal::exit::usage;
use tribunal_terminal::interrupt::Interrupt;

use self::catch_up::CatchUpTime;
pub use self::requests::Request;
use self::start::StartEnd;
pub use self::start::{
    FIRST_START_WAIT_FACTOR, Obstacle, RestartFailure, UNHURRIED_WAIT_FACTOR, WAIT_FACTOR, WAIT_MIN,
};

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
    /// The operations for every disk; see `draw_requests`.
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
            let requests = self.requests_of_start(start);
            let started = self.start_again(disk.node, requests, disk.wait_factor);
            let mut answers = match started.await? {
                StartEnd::Interrupted => return Ok(None),
                StartEnd::Served(answers) => answers,
                StartEnd::Failed(failure) => {
                    self.folder.check_space()?;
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

        // Send the workload's probe in place of the write. A crash of this recovery will be checked
        // against the history up to the first crash, and that would lack the write.
        let Invocation { f, key, value } = self.running.live.run.workload().probe();
        // Recording slows a start down. So give this one the full limit, and restore `slowest`
        // afterwards, so that the later waits do not grow.
        let slowest = self.slowest.take();
        // No particular node has crashed, so send the probe to the first.
        let node_index = 0;
        let end = self
            .start_again(node_index, vec![(f, key, value)], UNHURRIED_WAIT_FACTOR)
            .await?;
        self.slowest = slowest;

        // The inner result of `end_phase` is an error if a file differs from the recording.
        let is_complete =
            matches!(end, StartEnd::Served(_)) && matches!(self.recorder.end_phase(), Ok(Ok(_)));
        let recording = self.recorder.finish();
        Ok(match end {
            _ if is_complete => RecordedRecovery::Complete(Box::new(recording)),
            // `NoRecovery` is a timeout, which the recording may have caused. Any other failure is
            // an exit.
            StartEnd::Failed(RestartFailure { failure, .. })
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
        self.running.remount_disks()?;

        if let Some(machine) = &self.machine
            && self.model != DiskModel::Kill
        {
            machine.reboot().context("change the boot id")?;
        }
        Ok(())
    }
}
