//! Restarts the nodes on one disk, and reads every key.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};
use tribunal_adapter::log_tail::{cause_in, log_tail};
use tribunal_adapter::{Completion, Invocation};
use tribunal_histories::{Event, Header, History, Value};
use tribunal_nemesis::disk::crash::{
    CallRecorder, DiskImage, DiskModel, PrivateMachine, Recording,
};
use tribunal_nemesis::process::ProcessState;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cluster, Node, node_name};

use super::case::CrashCase;
use super::catch_up::CatchUpTime;
use crate::campaign::Campaign;
use crate::campaign::cluster::machine::{MachineWatch, Shortage};
use crate::campaign::conduct::{ActiveRun, STOP_GRACE};
use crate::campaign::folder::{RunFolder, node_folder, write};
use crate::campaign::progress::RunProgress;
use crate::terminal::exit::{first_lines, usage};
use crate::terminal::interrupt::Interrupt;
use crate::terminal::output::{joined, shell_path, shell_word};
use crate::terminal::units::HumanTime;
use crate::workload::ReadProgress;

/// The description of a disk that was kept.
pub const KEPT: &str = "crash.json";

/// The operations up to the end of a run or up to a crash, and the options of a kept disk. Under the
/// usual names, other commands would judge them without the crash.
pub const WORKLOAD: &str = "workload.jsonl";
pub const OPTIONS: &str = "options.toml";

/// How often a node with `restarts = "on-failure"` is started again on one disk.
const RESTARTS_MAX: u32 = 3;

/// The search waits this long for a restart, or [`WAIT_FACTOR`] times as long as the slowest so far.
pub const WAIT_MIN: Duration = Duration::from_secs(3);

/// Generous, because a timeout that does not repeat makes the verdict unknown.
pub const WAIT_FACTOR: u32 = 10;

/// For a crash of the first start, after which a timeout does not count.
pub const FIRST_START_WAIT_FACTOR: u32 = 3;

/// The operation, its key and its value.
pub type Request = (String, Value, Value);

/// What clients saw after one start, or why the nodes did not serve.
type StartResult = Result<Vec<Event>, StartFailure>;

/// The reason why the nodes did not serve after a start.
pub struct StartFailure {
    pub why: String,
    /// Whether the search stopped waiting before the system's own limit.
    pub is_early_timeout: bool,
    /// Set if that limit passed while the machine withheld time.
    pub shortage: Option<Shortage>,
}

impl StartFailure {
    fn of_exit(why: String) -> StartFailure {
        StartFailure {
            why,
            is_early_timeout: false,
            shortage: None,
        }
    }
}

/// A cluster that restarts again and again.
pub struct TrialCluster {
    pub campaign: Campaign,
    pub folder: RunFolder,
    pub model: DiskModel,
    pub running: ActiveRun,
    pub recorder: Arc<CallRecorder>,
    /// Without it, the nodes see the real boot id.
    pub machine: Option<PrivateMachine>,
    pub interrupt: Interrupt,
    /// The operations after each restart: a write for each of the two starts, then the reads.
    pub requests: Vec<Request>,
    /// The longest successful restart, while the search wants to save time on the others.
    pub slowest: Option<Duration>,
    pub catch_up_time: CatchUpTime,
    pub header: Header,
    /// All that clients do. The file of the run only gets the workload.
    pub events: Receiver<Event>,
}

/// A disk to restart on.
pub struct TrialDisk {
    pub image: DiskImage,
    /// The history up to the crash, if it decides how long reads are repeated.
    pub before: Option<History>,
    /// The position of the node that crashed.
    pub node: usize,
    /// Whether the nodes are killed after their answers, and must give them again.
    pub starts_twice: bool,
    /// How many times as long as the slowest restart so far a start may take.
    pub wait_factor: u32,
}

/// The result of the starts on one disk.
#[derive(Default)]
pub struct Restart {
    /// What clients saw after each start in which the nodes served.
    pub answers: Vec<Vec<Event>>,
    /// Why the nodes did not serve in the last start.
    pub failure: Option<StartFailure>,
    /// The sentence about calls that the harness has refused, if it has.
    pub refusal: Option<&'static str>,
}

#[derive(Serialize, Deserialize)]
pub struct KeptDisk {
    pub case: CrashCase,
    pub asked: DiskModel,
    /// The folder of the run.
    pub run: PathBuf,
    pub requests: Vec<Request>,
}

pub fn data_folders(run: &Path, nodes: u8) -> Vec<PathBuf> {
    let data_folder = |node| node_folder(run, node).join("data");
    (1..=nodes).map(data_folder).collect()
}

/// Adds to a node's failure that the harness has refused one of its calls, if it has.
pub fn with_refusal(error: anyhow::Error, recorder: &CallRecorder) -> anyhow::Error {
    match recorder.refusal() {
        Some(refusal) => usage(format!("{error:#}\n{refusal}")),
        None => error,
    }
}

impl TrialCluster {
    /// Starts the nodes on empty disks.
    pub async fn start(
        mut campaign: Campaign,
        folder: RunFolder,
        model: DiskModel,
        machine: Option<PrivateMachine>,
        mut interrupt: Interrupt,
    ) -> anyhow::Result<Self> {
        campaign.has_private_mounts = machine.is_some();
        let system = campaign.start_system()?;
        let progress = Arc::new(RunProgress::new(Instant::now(), None));
        let no_faults = Schedule::default();
        let running = ActiveRun::start(
            system,
            &campaign,
            &no_faults,
            &folder,
            &progress,
            &mut interrupt,
        )
        .await?;

        // The recorder keeps writing, to a file without a name.
        let header = History::open(&folder.history())?.header;
        fs::remove_file(folder.history())?;

        let disk = running.cluster.host.disk(1);
        let recorder = disk.and_then(|disk| disk.recorder());
        Ok(TrialCluster {
            recorder: recorder.context("the nodes have no recorder")?,
            machine,
            model,
            requests: Vec::new(),
            slowest: None,
            catch_up_time: CatchUpTime::default(),
            header,
            events: running.cluster.run.recorder.watch(),
            campaign,
            folder,
            running,
            interrupt,
        })
    }

    /// Waits until the nodes serve for the first time.
    pub async fn await_service(&mut self) -> anyhow::Result<()> {
        let serves = tokio::select! {
            serves = self.running.await_service() => serves,
            () = self.interrupt.wait() => return Err(self.interrupt.to_error("before the cluster served")),
        };

        if !serves.map_err(|why| with_refusal(why, &self.recorder))? {
            let why = self.running.record.never_served.take();
            let why = why.unwrap_or_else(|| self.running.cluster.with_log_tail(1, "a node ended"));
            let why = format!("{why}\nit was started with --nodes {}", self.campaign.nodes);
            return Err(with_refusal(usage(why), &self.recorder));
        }
        // The operations so far belong to the start.
        self.events.try_iter().for_each(drop);
        Ok(())
    }

    pub async fn stop(&self) {
        self.running.cluster.host.stop_all(STOP_GRACE).await;
    }

    pub fn draw_requests(&mut self) {
        let run = &self.running.cluster.run;
        let mut workload = run.workload();
        // A dequeue without an answer could hide a lost element.
        let reads = workload.final_reads();
        let drains = workload.drains();
        let is_write = |it: &Invocation| run.entry.is_write(it) && !(drains && reads.contains(it));
        // A node that accepts a write has finished its recovery, and has a recent snapshot.
        let writes = [(); 2].map(|()| {
            let fresh = workload.write_to_fresh_key().map(|[write, _]| write);
            let write = fresh.or_else(|| (0..1000).map(|_| workload.next(0)).find(is_write));
            write.unwrap_or_else(|| workload.probe())
        });
        let all = writes.into_iter().chain(reads);
        self.requests = all.map(|it| (it.f, it.key, it.value)).collect();
    }

    pub async fn kill(&self) {
        for node in 1..=self.campaign.nodes {
            // It may be dead already.
            let _ = self.running.cluster.host.kill(node).await;
        }
    }

    /// The processor time of the nodes since their last start.
    pub fn cpu_time(&self) -> Duration {
        let (host, nodes) = (&self.running.cluster.host, 1..=self.campaign.nodes);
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
            let write = self.requests.get(start).into_iter();
            let requests = Vec::from_iter(write.chain(self.requests.iter().skip(2)).cloned());
            match self
                .start_again(disk.node, requests, disk.wait_factor)
                .await?
            {
                None => return Ok(None),
                Some(Ok(mut answers)) => {
                    if let Some(before) = &disk.before {
                        let earlier = restart.answers.concat();
                        let mut interrupt = self.interrupt.clone();
                        // Reads that had no time to catch up would look like a loss.
                        tokio::select! {
                            biased;
                            () = interrupt.wait() => return Ok(None),
                            done = self.catch_up(before, &earlier, &mut answers, disk.node) => done?,
                        }
                    }
                    restart.answers.push(answers);
                }
                Some(Err(failure)) => {
                    restart.failure = Some(failure);
                    restart.refusal = self.recorder.refusal();
                    break;
                }
            }
        }
        Ok(Some(restart))
    }

    /// Records a start on this disk, until the nodes serve. `None` if they do not, or if the
    /// recording is incomplete.
    pub async fn record_recovery(
        &mut self,
        image: &DiskImage,
    ) -> anyhow::Result<Option<Recording>> {
        self.put_in_place(image).await?;
        self.recorder.begin(self.data_folders())?;

        // The probe changes nothing, so the history before the first crash stays complete.
        let Invocation { f, key, value } = self.running.cluster.run.workload().probe();
        // A recorded start is slower than the others, and must not set their limit.
        let slowest = self.slowest.take();
        let served = self
            .start_again(0, vec![(f, key, value)], WAIT_FACTOR)
            .await?;
        self.slowest = slowest;

        let is_complete =
            matches!(served, Some(Ok(_))) && matches!(self.recorder.end_phase(), Ok(Ok(_)));
        let recording = self.recorder.finish();
        if !is_complete {
            return Ok(None);
        }
        Ok(Some(recording))
    }

    fn data_folders(&self) -> Vec<PathBuf> {
        data_folders(self.folder.absolute(), self.campaign.nodes)
    }

    /// Kills the nodes, and leaves their machine as the crash with this disk would.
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

    /// Starts the dead nodes on the files that they have. `None` after Ctrl-C or the deadline.
    async fn start_again(
        &mut self,
        crashed: usize,
        requests: Vec<Request>,
        wait_factor: u32,
    ) -> anyhow::Result<Option<StartResult>> {
        let live = Arc::clone(&self.running.cluster);
        let nodes = live.nodes();
        for node in &nodes {
            File::create(self.folder.node(*node).join("log"))?;
            live.host.restart_in_doubt(*node).await?;
        }
        self.events.try_iter().for_each(drop);

        let (whole_limit, began) = (self.restart_limit(), Instant::now());
        let shorten = |slowest: Duration| whole_limit.min(WAIT_MIN.max(wait_factor * slowest));
        let limit = self.slowest.map_or(whole_limit, shorten);
        // An early timeout proves nothing anyway, and most starts have one.
        let is_early_timeout = limit < whole_limit;
        let machine = (!is_early_timeout).then(MachineWatch::start);
        let (mut waiting, mut interrupt) = (String::new(), self.interrupt.clone());
        let served = tokio::select! {
            served = timeout(limit, self.send_requests(requests, crashed, &mut waiting)) => served,
            () = interrupt.wait() => return Ok(None),
        };

        let result = served.unwrap_or_else(|_| {
            let cause = self.last_words(nodes[crashed]);
            let waited = began..Instant::now();
            Ok(Err(StartFailure {
                why: format!("Within {}, {waiting}\n  {cause}", HumanTime(limit)),
                is_early_timeout,
                shortage: machine.and_then(|watch| watch.finish().shortage(&waited)),
            }))
        })?;
        if result.is_ok() {
            self.slowest = self.slowest.max(Some(began.elapsed()));
        }
        Ok(Some(result))
    }

    pub fn restart_limit(&self) -> Duration {
        self.running.cluster.run.system.patience().restart
    }

    fn last_words(&self, node: Node) -> String {
        let lines = self.running.cluster.host.last_lines(node);
        cause_in(&lines).unwrap_or_else(|| joined(log_tail(lines, 2), "\n  "))
    }

    /// Waits a little. Returns how a node has ended, if one has and no restart is left for it.
    async fn find_exit(&self, began: Instant, restarts: &mut u32, what: &str) -> Option<String> {
        sleep((began.elapsed() / 20).min(Duration::from_millis(100))).await;
        let host = &self.running.cluster.host;
        for node in 1..=self.campaign.nodes {
            if let ProcessState::Exited { exit, .. } = host.state(node) {
                if *restarts == 0 || host.restart_in_doubt(node).await.is_err() {
                    let (name, cause) = (node_name(node), self.last_words(node));
                    return Some(format!("{name} {what}: it {exit}:\n  {cause}"));
                }
                *restarts -= 1;
            }
        }
        None
    }

    /// Repeats each request until a node answers it. `waiting` says what is missing so far.
    pub async fn send_requests(
        &self,
        requests: Vec<Request>,
        mut index: usize,
        waiting: &mut String,
    ) -> anyhow::Result<StartResult> {
        let (live, began) = (&self.running.cluster, Instant::now());
        let run = &live.run;
        let mut restarts = RESTARTS_MAX * u32::from(run.system.manners(&run.plans[0]).restarts);
        for node in live.nodes() {
            while let Err(why) = live.ready(node).await {
                *waiting = format!("{} does not start: {why}", node_name(node));
                if let Some(exit) = self.find_exit(began, &mut restarts, "does not start").await {
                    return Ok(Err(StartFailure::of_exit(exit)));
                }
            }
        }
        let (mut process, mut client) = run.client(index);
        for (place, (f, key, value)) in requests.into_iter().enumerate() {
            let mut request = Invocation { f, key, value };
            *waiting = format!("no `{}` is answered", request.f);
            loop {
                let done = run.perform(process, client.as_mut(), &request).await?;
                if let Some(why) = run.system.unreadable_answer() {
                    refuse!("{why}");
                }
                let is_left =
                    place > 0 && run.workload().drains() && !run.workload().is_at_rest(&done);
                // It may take effect, so it cannot be repeated.
                let is_open = place == 0 && matches!(done, Completion::Info(_));
                let why = match done {
                    Completion::Ok(_) if is_left => continue,
                    Completion::Ok(_) if place == 0 => break,
                    Completion::Ok(answer) => {
                        // After a crash, a log may well end before the last write of the workload.
                        let progress = run.workload().read_progress(&request, &answer);
                        let ReadProgress::Continue(rest) = progress else {
                            break;
                        };
                        request = rest;
                        continue;
                    }
                    Completion::Refused(_) if place == 0 => break,
                    Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => why,
                };
                *waiting = format!("no `{}` succeeds: {}", request.f, first_lines(&why, 1));
                let what = "starts, and fails at a request";
                if let Some(exit) = self.find_exit(began, &mut restarts, what).await {
                    return Ok(Err(StartFailure::of_exit(exit)));
                }
                index += 1;
                (process, client) = run.client(index);
                if is_open {
                    break;
                }
            }
        }
        Ok(Ok(self.events.try_iter().collect()))
    }

    /// Saves the disk of the case with this number, with all that `replay` needs and a start script.
    pub fn keep(
        &self,
        number: usize,
        case: &CrashCase,
        image: &DiskImage,
        before: &History,
    ) -> anyhow::Result<PathBuf> {
        let name = format!("disk-{number}");
        let run = &self.running.cluster.run;
        let folder = self.folder.absolute().join(&name);
        let copies = data_folders(&folder, self.campaign.nodes);
        image.write(&copies).context("keep a disk")?;
        before.write(File::create(folder.join(WORKLOAD))?)?;
        let kept = KeptDisk {
            case: case.clone(),
            asked: self.model,
            run: self.folder.absolute().to_owned(),
            requests: self.requests.clone(),
        };
        write(&folder.join(KEPT), &serde_json::to_string_pretty(&kept)?)?;
        write(&folder.join(OPTIONS), &self.campaign.to_toml()?)?;
        for (plan, copy) in run.plans.iter().zip(&copies) {
            let (line, data) = (run.system.command(plan), shell_path(&plan.data));
            let variables = line.environment.iter();
            let variables = variables.map(|(name, value)| format!("{name}={value}"));
            let program = line.program.display().to_string();
            let words = variables.chain([program]).chain(line.arguments);
            let (copy, words) = (shell_path(copy), joined(words.map(shell_word), " "));
            let script = format!(
                "rm -rf {data} && cp -a {copy} {data} && cd {data}/.. &&\nexec env {words}\n"
            );
            let file = folder.join(format!("start-{}.sh", node_name(plan.node)));
            write(&file, &script)?;
        }
        Ok(self.folder.shown().join(name))
    }
}
