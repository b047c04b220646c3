//! Conducts a run, and judges nothing.
//!
//! ```text
//!   start ── pressure ── load ── heal ── last fault ── quiet ── final reads ── digests ── stop
//!                         │                                                                ▲
//!                         └── Ctrl-C, a violation or a flood: heal, then straight to ──────┘
//! ```
//!
//! An error from here is a harness failure. Dropping [`ActiveRun`] ends all processes and links.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tribunal_adapter::command;
use tribunal_nemesis::clock::FakeClock;
use tribunal_nemesis::disk::FaultyDisk;
use tribunal_nemesis::disk::crash::CallRecorder;
use tribunal_nemesis::nemesis::Limits;
use tribunal_nemesis::process::{Exit, ExitEvent, NodeHost, NodeSetup, RemoteNodes, Supervisor};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cluster, FaultReport, Healing, Nemesis, Notice, node_name};
use tribunal_runtime::adapter::{BoxFuture, NodePlan, System};
use tribunal_runtime::runtime::EXIT_REFUSED;

use super::Campaign;
use super::checks::digests::{self, Digests};
use super::checks::in_doubt::{self, BlockedTxns, DoubtTracker, Termination};
use super::checks::minority_loss::{self, MinorityLoss, POLL_INTERVAL};
use super::checks::online::LiveResult;
use super::checks::uptime::LoadUptime;
use super::checks::{detection, flood, history};
use super::cluster::final_reads::{self, MissedReads};
use super::cluster::machine::{MachineLog, MachineWatch};
use super::cluster::net::{self, RunNetwork};
use super::cluster::restarts::Restarts;
use super::cluster::run_state::RunState;
use super::cluster::{LiveCluster, NodePoller, commands, cpu, leaders, load, pressure};
use super::folder::RunFolder;
use super::outputs::OutputWatch;
use super::outputs::findings::Findings;
use super::overtime::RunningLoad;
use super::own_tests::{OwnTests, TestRecord};
use super::progress::RunProgress;
use crate::report::phase::Phase;
use crate::report::run::{CpuUsage, Leadership, MaintenanceCounts, VersionSpan};
use crate::terminal::exit::{is_usage, usage};
use crate::terminal::interrupt::Interrupt;
use crate::terminal::units::{HumanTime, Time};
use crate::workload::ObjectKind;

/// The user learns what the run waits for after this time.
const WAIT_NOTICE: Duration = Duration::from_secs(4);

/// How long a healed cluster may take to serve again. A longer restart limit of the system wins.
const RECOVERY_LIMIT: Duration = Duration::from_secs(30);

/// How long a node may leave all final reads unanswered.
const READS_LIMIT: Duration = Duration::from_secs(30);

/// Replaces the other limits after a crash: the verdict is clear, and the node will not come back.
const CRASHED_LIMIT: Duration = Duration::from_secs(3);

/// How long a lagging node may make no progress, or ten election timeouts if that is longer.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(30);

pub(super) const STOP_GRACE: Duration = Duration::from_secs(5);

const PACE_STREAM: u64 = 0x7061_6365;

/// The events of a run that are not in its history.
#[derive(Default)]
pub struct RunRecord {
    pub faults: Vec<FaultReport>,
    /// Which node led when, if the nodes report it.
    pub leaders: Vec<Leadership>,
    /// Which node ran which version when, if any was upgraded.
    pub versions: Vec<VersionSpan>,
    pub maintenance: Vec<MaintenanceCounts>,
    pub tests: Option<TestRecord>,
    /// The assertions in logs and from SDKs.
    pub findings: Findings,
    pub healing: Healing,
    /// Processes that ended without being asked to.
    pub exits: Vec<ExitEvent>,
    /// Those after which a node was restarted.
    pub restarts: Restarts,
    pub never_served: Option<String>,
    /// Whether the other nodes served during the last fault, which leaves a few nodes broken.
    pub survivors: Option<MinorityLoss>,
    /// The time from the heal until the cluster served again.
    pub recovered: Option<Duration>,
    /// Set if it did not.
    pub stuck: Option<NoRecovery>,
    /// Nodes that left final reads unanswered.
    pub unanswered: Option<Vec<MissedReads>>,
    /// Set if final reads that may be stale were still behind when their time was up.
    pub has_stale_reads: bool,
    pub digests: Digests,
    pub blocked: Option<BlockedTxns>,
    /// Whether all transactions were decided in the end.
    pub termination: Termination,
    /// The result of checking while recording.
    pub online: Option<LiveResult>,
    /// How long the cluster served during the load, unless a violation or a flood ended that.
    pub uptime: Option<LoadUptime>,
    /// Set if the run ended early because its nodes flooded each other.
    pub flood: Option<String>,
    /// Set if a violation, or a mistake in the user's model, ended the load early.
    pub stopped: bool,
    pub interrupted: bool,
    /// Set if the interruption was the deadline of `--for`, and not Ctrl-C.
    pub is_out_of_time: bool,
    pub cpu: CpuUsage,
    /// Whether the machine gave the run its time.
    pub machine: MachineLog,
}

pub struct NoRecovery {
    pub time: Duration,
    pub why: String,
}

/// A running cluster, with everything that must live as long.
pub struct ActiveRun {
    pub(super) cluster: Arc<LiveCluster>,
    pub(super) exits: mpsc::UnboundedReceiver<ExitEvent>,
    pub(super) record: RunRecord,
    tests: Option<Arc<OwnTests>>,
    nemesis: Option<Nemesis>,
    cpu_before: [f64; 2],
    in_doubt: Option<NodePoller<DoubtTracker>>,
    leaders: Option<NodePoller<Vec<Leadership>>>,
    _leases: Box<dyn Any + Send + Sync>,
}

/// Conducts a run until the cluster can be stopped. A slow start may change the campaign's pace,
/// and with it the schedule.
pub async fn conduct(
    system: Arc<dyn System>,
    campaign: &mut Campaign,
    schedule: &mut Schedule,
    folder: &RunFolder,
    progress: &Arc<RunProgress>,
    mut interrupt: Interrupt,
) -> anyhow::Result<ActiveRun> {
    progress.set_phase(Phase::Start);
    let began = Instant::now();
    let machine = MachineWatch::start();
    let mut running =
        ActiveRun::start(system, campaign, schedule, folder, progress, &mut interrupt).await?;
    let _ticker = spawn_ticker(&running.cluster.run);
    let serves = tokio::select! {
        serves = running.await_service() => serves?,
        () = interrupt.wait() => false,
    };
    if serves {
        running.cluster.run.outputs.note_serving();
        if campaign.adapt_to_start(began.elapsed()) {
            *schedule = campaign.load_schedule()?;
            folder.save_plan(campaign, schedule)?;
            progress.print_line(&pace_notice(campaign, began.elapsed()));
        }
        tokio::select! {
            tried = running.try_tests() => tried?,
            () = interrupt.wait() => {}
        }
        tokio::select! {
            tried = running.cluster.maintenance.try_all() => tried?,
            () = interrupt.wait() => {}
        }
    }
    if serves && !interrupt.is_set() {
        // Faults on other machines would outlast the harness, so their heal is never abandoned.
        let is_local = !running.cluster.run.system.is_elsewhere();
        let overdue = interrupt.overdue();
        tokio::select! {
            done = running.run_load(campaign, schedule, folder, &mut interrupt) => done?,
            () = overdue, if is_local => {
                running.record.faults = running.nemesis.iter().flat_map(Nemesis::reports).collect();
            }
        }
    }
    running.record.interrupted |= interrupt.is_set();
    if serves && !running.record.has_ended_early() {
        tokio::select! {
            done = running.run_final_phases(campaign, folder) => done?,
            () = interrupt.wait() => running.record.interrupted = true,
            flood = flood::await_flood(campaign, folder) => running.record.flood = Some(flood),
        }
    }
    running.record.is_out_of_time = interrupt.is_out_of_time();
    running.record.machine = machine.finish();

    // Stopping the nodes one after the other can cause elections, which do not count.
    if let Some(watch) = running.leaders.take() {
        let mut leaders = watch.state().clone();
        leaders.sort_by_key(|it| (it.epoch, it.from_ms));
        running.record.leaders = leaders;
    }
    Ok(running)
}

fn pace_notice(campaign: &Campaign, start: Duration) -> String {
    let enough = campaign.schedule_options().time_for_turns();
    let time = match campaign.time.0 < enough {
        true => format!("with --time {}, each kind gets its turn", Time(enough)),
        false => format!("the load lasts {} (--time changes that)", campaign.time),
    };
    let why = match campaign.nodes {
        1 => "there is only one node".to_owned(),
        _ => format!("the cluster took {} to start", HumanTime(start)),
    };
    let recovery = campaign.draw.recovery.unwrap_or_default();
    format!("{why}, so faults come one at a time, with {recovery} to recover; {time}")
}

/// Updates the progress line until the returned set is dropped.
fn spawn_ticker(run: &Arc<RunState>) -> JoinSet<()> {
    let run = Arc::clone(run);
    let mut ticker = JoinSet::new();
    let tick: BoxFuture<'static, ()> = Box::pin(async move {
        loop {
            sleep(run.progress.period()).await;
            let counts = run.meter().all;
            run.progress.tick(counts);
        }
    });
    ticker.spawn(tick);
    ticker
}

impl ActiveRun {
    pub(super) async fn start(
        system: Arc<dyn System>,
        campaign: &Campaign,
        schedule: &Schedule,
        folder: &RunFolder,
        progress: &Arc<RunProgress>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<ActiveRun> {
        let (began, cpu_before) = (Instant::now().into_std(), cpu::seconds_used());
        // `crashes` runs no tests.
        let test_plan = if campaign.records_calls {
            None
        } else {
            campaign.test_plan()?
        };
        let network = net::set_up(&*system, campaign, folder).await?;
        net::publish_names(campaign, &network.plans)?;
        let outputs = OutputWatch::start(campaign, &*system, &network.plans);
        let outputs = outputs.context("watch the output of the nodes")?;
        let prepared = tokio::select! {
            biased;
            prepared = prepare(&*system, &network.plans, folder) => prepared,
            () = interrupt.wait() => return Err(interrupt.to_error("before the nodes were started")),
        };
        prepared.map_err(|why| usage(format!("{}: {why}", campaign.info.name)))?;

        let (host, exits): (Box<dyn NodeHost>, _) = match system.is_elsewhere() {
            true => {
                let started = RemoteNodes::start(Arc::clone(&system), Arc::clone(&network.plans));
                let host = started.await.map_err(|why| usage(why.to_string()))?;
                (Box::new(host), mpsc::unbounded_channel().1)
            }
            false => start_processes(&*system, &network, (campaign, schedule), folder).await?,
        };
        let restarts = system.manners(&network.plans[0]).restarts;
        let run = RunState::new(
            system,
            network.plans,
            outputs,
            campaign,
            folder,
            progress,
            began,
        )?;
        let cluster = Arc::new(LiveCluster::new(campaign, run, host, network.links));
        let tests = test_plan.zip(campaign.info.manifest());
        let tests =
            tests.map(|(plan, manifest)| OwnTests::new(plan, manifest, campaign, &cluster.run));
        let record = RunRecord::default();
        let exits = match restarts {
            true => record.restarts.supervise(&cluster, exits),
            false => exits,
        };
        Ok(ActiveRun {
            cluster,
            exits,
            record,
            tests: tests.transpose()?.map(Arc::new),
            nemesis: None,
            cpu_before,
            in_doubt: None,
            leaders: None,
            _leases: network.leases,
        })
    }

    /// Waits until every node is ready, one operation succeeds, and the keys have their initial
    /// values. False if the cluster failed to start, which is judged. If a node refuses its
    /// options, the harness is at fault, which is an error.
    pub(super) async fn await_service(&mut self) -> anyhow::Result<bool> {
        let (cluster, run) = (&*self.cluster, &*self.cluster.run);
        // The user's clients may have failed to draw the first operation.
        if let Some(why) = run.entry.failure() {
            refuse!("{why}");
        }
        let (system, limit) = (&run.system, run.system.patience().start);
        let serving = async {
            let mut deadline = Instant::now() + limit;
            let mut ready = await_nodes(cluster, deadline).await;
            if ready.is_ok() {
                let began = Instant::now();
                let done = commands::set_up_cluster(&**system, &run.plans).await;
                done.map_err(|why| usage(format!("{}: {why}", system.name())))?;
                deadline += began.elapsed();
                ready = load::await_answer(run, deadline).await;
            }
            if let Err(last) = ready {
                let why = why_not_ready(cluster, &last).await;
                let more = match system.described_in() {
                    Some(_) => " (`start` under [limits] gives it more time)",
                    None => "",
                };
                return Ok(Some(format!(
                    "the cluster served nothing within {limit:?} of its start{more}: {why}"
                )));
            }
            anyhow::Ok(load::set_up(run, deadline).await.err())
        };
        let waiting = async {
            sleep(WAIT_NOTICE).await;
            let soon = Instant::now() + Duration::from_millis(500);
            let last = load::await_answer(run, soon).await.err();
            let why = why_not_ready(cluster, &last.unwrap_or_default()).await;
            run.progress.print_line(&format!("still waiting: {why}"));
            std::future::pending::<()>().await;
        };
        tokio::select! {
            silent = serving => {
                let silent = silent?;
                if let (Some(_), Some(why)) = (&silent, system.gives_up()) {
                    refuse!("{}: {why}", system.name());
                }
                self.record.never_served = silent;
                Ok(self.record.never_served.is_none())
            }
            () = waiting => unreachable!("who waits waits for ever"),
            Some(event) = self.exits.recv() => match (event.exit, system.described_in()) {
                (exit, Some(file)) => {
                    // Those that are part of this program have no file to see, but may lack a package.
                    let see = file.is_file().then(|| format!("; see {}", file.display()));
                    let needs = cluster.needs.as_ref().map(|it| format!("; it needs `{it}`"));
                    let see = see.or(needs);
                    let (node, see) = (node_name(event.node), see.unwrap_or_default());
                    let why = format!("{node} {exit} before the cluster served{see}");
                    Err(usage(cluster.with_log_tail(event.node, &why)))
                }
                (Exit::Code(code), None) if code == i32::from(EXIT_REFUSED) => bail!(
                    "{} refused to start; the end of its log {}:\n{}",
                    node_name(event.node),
                    event.log.display(),
                    event.last_lines.join("\n"),
                ),
                _ => {
                    self.record.exits.push(event);
                    Ok(false)
                }
            },
        }
    }

    /// Runs the user's tests once without faults, if there are any.
    pub(super) async fn try_tests(&mut self) -> anyhow::Result<()> {
        let Some(tests) = &self.tests else {
            return Ok(());
        };
        let tried = tests.try_without_faults().await;
        match (tried, self.exits.is_empty()) {
            (Err(error), false) => {
                self.drain_exits();
                let ExitEvent { node, exit, .. } = &self.record.exits[0];
                let why = format!("{error:#}\n{} {exit}", node_name(*node));
                Err(usage(self.cluster.with_log_tail(*node, &why)))
            }
            (tried, _) => tried,
        }
    }

    /// Runs clients and nemesis until the time is up or Ctrl-C, then heals everything.
    async fn run_load(
        &mut self,
        campaign: &mut Campaign,
        schedule: &mut Schedule,
        folder: &RunFolder,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let run = Arc::clone(&self.cluster.run);
        self.leaders = leaders::spawn_poller(&self.cluster).await;
        tokio::select! {
            applied = pressure::apply(campaign, &run) => applied?,
            () = interrupt.wait() => {}
        }

        run.enter_phase(Phase::Load);
        self.in_doubt = in_doubt::spawn_poller(&self.cluster);
        // Whoever gets a lock late must still be there to release it.
        let patience = match run.entry.object {
            ObjectKind::Locks => campaign.timeout.0,
            _ => campaign.patience.0,
        };
        let mut all: Vec<usize> = (0..campaign.concurrency.into()).collect();
        all.retain(|_| !run.entry.has_only_tests());
        let pace = (campaign.seed ^ PACE_STREAM, campaign.rate);
        let (mut workers, stop) = load::spawn_workers(&run, &all, pace, patience);
        let has_faults = !schedule.faults.is_empty();
        let drivers = self
            .tests
            .as_ref()
            .map(|tests| tests.spawn_drivers(has_faults));
        let mut drivers = drivers.unwrap_or_default();
        let (nemesis, mut errors) = spawn_nemesis(&self.cluster, campaign, schedule);
        self.nemesis = Some(nemesis.clone());

        let stops_on_invalid = campaign.stop_on_invalid;
        let flood = flood::await_flood(campaign, folder);
        let began = Instant::now();
        let load = RunningLoad {
            campaign,
            schedule,
            folder,
            run: &run,
            nemesis: &nemesis,
            tests: self.tests.as_deref(),
            exits: &self.exits,
            began,
        };
        tokio::select! {
            uptime = load.await_end() => self.record.uptime = Some(uptime?),
            () = self.cluster.maintenance.run_during_load() => unreachable!("it never ends"),
            error = self.cluster.damage_reads.run_during_load(&run) => return Err(error),
            flood = flood => self.record.flood = Some(flood),
            () = run.await_violation(), if stops_on_invalid => self.record.stopped = true,
            () = run.await_own_failure() => self.record.stopped = true,
            () = interrupt.wait() => self.record.interrupted = true,
            Some(ended) = workers.join_next() => {
                ended.context("a worker panicked")??;
                bail!("a worker ended before the load did");
            }
            Err(error) = join_all(&mut drivers) => {
                // A test that fails before the first fault is not to blame if the system has failed.
                if !is_usage(&error) || self.exits.is_empty() && !run.outputs.has_violation() {
                    return Err(error);
                }
                self.record.stopped = true;
            }
            Some(error) = errors.recv() => return Err(error),
        }
        if self.record.interrupted {
            let uptime = LoadUptime::measure(campaign, &run, &nemesis.reports(), began.elapsed());
            self.record.uptime = Some(uptime);
        }

        run.enter_phase(Phase::Heal);
        self.cluster.maintenance.stop();
        stop.send_replace(true);
        self.tests.iter().for_each(|tests| tests.end_load());
        self.record.healing = nemesis.heal_all().await;
        self.end_drivers(&mut drivers, interrupt).await?;
        join_all(&mut workers).await?;
        self.drain_exits();
        let goes_on = !self.record.has_ended_early();
        let last = schedule.last.as_ref();
        if let Some(last) = last.filter(|_| goes_on && self.record.is_healed()) {
            run.enter_phase(Phase::MinorityDown);
            let last = (last, schedule.faults.len() as u64);
            let outlived = minority_loss::run(campaign, &run, &nemesis, last, interrupt);
            (self.record.survivors, self.record.healing) = outlived.await?;
        }
        if let Ok(error) = errors.try_recv() {
            return Err(error);
        }
        self.record.faults = nemesis.reports();
        Ok(())
    }

    /// Waits for the executions of tests that are running after the heal.
    async fn end_drivers(
        &mut self,
        drivers: &mut JoinSet<anyhow::Result<()>>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let Some(tests) = &self.tests else {
            return Ok(());
        };
        // A test may wait for a crashed node until its time limit.
        if !self.record.has_ended_early() && self.exits.is_empty() {
            tests.end_heal(false);
            tokio::select! {
                ended = join_all(drivers) => return ended,
                () = interrupt.wait() => self.record.interrupted = true,
            }
        }

        // The run has its result, so the set-up is no longer in question.
        tests.end_heal(true);
        while let Err(error) = join_all(drivers).await {
            if !is_usage(&error) {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Waits for recovery, and compares what clients and replicas see then.
    async fn run_final_phases(
        &mut self,
        campaign: &Campaign,
        folder: &RunFolder,
    ) -> anyhow::Result<()> {
        self.drain_exits();
        let (cluster, run, record) = (&*self.cluster, &self.cluster.run, &mut self.record);
        let crashed = !record.exits.is_empty();
        let limit = |usual: Duration| if crashed { CRASHED_LIMIT } else { usual };
        run.enter_phase(Phase::Recovery);
        let began = Instant::now();
        let deadline = began + limit(RECOVERY_LIMIT.max(run.system.patience().restart));
        match await_all_ready(cluster, deadline).await {
            Ok(()) => record.recovered = Some(began.elapsed()),
            Err(last) => {
                let (time, why) = (began.elapsed(), why_not_ready(cluster, &last).await);
                record.stuck = Some(NoRecovery { time, why });
            }
        }
        if self.in_doubt.is_some() {
            let patience = limit(RECOVERY_LIMIT.max(3 * campaign.blocked_after()));
            record.termination = in_doubt::await_decisions(cluster, patience).await;
        }
        let agreed = load::await_convergence(run).await;
        run.enter_phase(Phase::FinalReads);
        let detects = run.system.detects(campaign.nodes);
        let settles = detects.map_or(Duration::ZERO, |it| detection::settle_time(it.within));
        let unanswered = final_reads::read_everything(run, limit(READS_LIMIT), settles);
        let mut unanswered = unanswered.await?;
        let limits = history::limits(campaign);
        let history = folder.history();
        let is_current = final_reads::await_current(run, &history, limits, &mut unanswered);
        record.has_stale_reads = !is_current.await?;
        record.unanswered = Some(unanswered);
        if let Some(tests) = &self.tests
            && record.recovered.is_some()
            && record.is_healed()
        {
            tests.run_last(cluster).await?;
        }
        run.enter_phase(Phase::Digests);
        let patience = match record.recovered {
            Some(_) => limit(CATCH_UP_LIMIT.max(5 * campaign.blocked_after())),
            // Nodes of a cluster that did not recover are not blamed for being behind.
            None => CRASHED_LIMIT,
        };
        record.digests = match agreed {
            Some(agreed) => agreed,
            None => digests::compare(cluster, patience).await,
        };
        Ok(())
    }

    pub async fn stop(&mut self) {
        self.cluster.run.enter_phase(Phase::Stop);
        for (node, end) in self.cluster.host.stop_all(STOP_GRACE).await {
            if let Err(error) = end {
                tracing::warn!(%error, node, "a node could not be stopped");
            }
        }
    }

    pub fn take_record(&mut self, campaign: &Campaign) -> RunRecord {
        self.drain_exits();
        let mut record = std::mem::take(&mut self.record);
        let doubts = self.in_doubt.take();
        record.blocked =
            doubts.map(|it| it.state().blocked(campaign.blocked_after(), &record.faults));
        record.online = self.cluster.run.online.as_ref().map(|it| it.result());
        record.versions = self.cluster.version_spans();
        record.maintenance = self.cluster.maintenance.counts();
        record.tests = self.tests.take().map(|tests| tests.record());
        record.findings = self.cluster.run.outputs.finish();
        record.cpu = cpu::since(self.cpu_before);
        record
    }

    /// Prints the addresses of the nodes, and keeps them running until Ctrl-C.
    pub async fn keep_running(mut self, interrupt: &mut Interrupt) {
        eprintln!("the cluster keeps running until Ctrl-C; clients can reach it at");
        for plan in &*self.cluster.run.plans {
            eprintln!("  {} {}", node_name(plan.node), plan.client_listen);
        }
        interrupt.wait().await;
        self.stop().await;
    }

    fn drain_exits(&mut self) {
        while let Ok(event) = self.exits.try_recv() {
            self.record.exits.push(event);
        }
    }
}

impl RunRecord {
    pub fn has_ended_early(&self) -> bool {
        self.interrupted || self.stopped || self.flood.is_some()
    }

    /// The cause of an interruption, in words.
    pub fn interruption(&self) -> &'static str {
        if self.is_out_of_time {
            "cut short by --for"
        } else {
            "interrupted"
        }
    }

    /// Whether all nodes and links work again.
    pub fn is_healed(&self) -> bool {
        self.exits.is_empty() && self.healing.complete()
    }
}

/// Starts the nemesis. The receiver gets errors from recording its notices.
fn spawn_nemesis(
    cluster: &Arc<LiveCluster>,
    campaign: &Campaign,
    schedule: &Schedule,
) -> (Nemesis, mpsc::UnboundedReceiver<anyhow::Error>) {
    let (errors, receiver) = mpsc::unbounded_channel();
    let recording = Arc::clone(&cluster.run);
    let sink = move |notice: Notice| {
        if let Err(error) = recording.record_notice(&notice) {
            // Without a receiver, the run is over.
            let _ = errors.send(error);
        }
    };
    let target: Arc<dyn Cluster> = Arc::<LiveCluster>::clone(cluster);
    let system = &cluster.run.system;
    let (default, patience) = (Limits::default(), system.patience());
    let mut limits = Limits {
        leader: patience.status + Duration::from_millis(500),
        ready: patience.restart,
        all: default.all + 2 * patience.restart.saturating_sub(default.ready),
        ..default
    };
    if system.is_elsewhere() {
        limits.process += command::LIMIT;
        limits.all = limits.all.max(3 * command::LIMIT);
    }
    let nemesis = Nemesis::with_limits(target, cluster.run.recorder.started(), sink, limits);
    cluster.run.outputs.control_faults(nemesis.gate());
    let (carrying, schedule, room) = (nemesis.clone(), schedule.clone(), campaign.deadlines());
    let carry_out: BoxFuture<'static, ()> =
        Box::pin(async move { carrying.run_within(&schedule, room).await });
    tokio::spawn(carry_out);
    (nemesis, receiver)
}

/// Writes the files of the nodes, runs their `prepare`, and starts the driver.
async fn prepare(
    system: &dyn System,
    plans: &[NodePlan],
    folder: &RunFolder,
) -> Result<(), String> {
    system.prepare(plans, folder.absolute()).await?;
    for plan in plans {
        commands::prepare_node(system, plan).await?;
    }
    system.start_clients().await
}

/// Waits until all tasks have ended, or one has an error.
async fn join_all(tasks: &mut JoinSet<anyhow::Result<()>>) -> anyhow::Result<()> {
    while let Some(ended) = tasks.join_next().await {
        ended.context("a worker panicked")??;
    }
    Ok(())
}

/// Starts the nodes on this machine. The receiver gets those that end by themselves.
async fn start_processes(
    system: &dyn System,
    network: &RunNetwork,
    (campaign, schedule): (&Campaign, &Schedule),
    folder: &RunFolder,
) -> anyhow::Result<(Box<dyn NodeHost>, mpsc::UnboundedReceiver<ExitEvent>)> {
    let (supervisor, exits) = Supervisor::new()?;
    let has_clocks = schedule.faults.iter().any(|fault| fault.clock.is_some());
    let asks = schedule.asks();
    let folders = network.plans.iter().map(|plan| plan.data.clone()).collect();
    let recorder = campaign.records_calls.then(|| CallRecorder::new(folders));
    let recorder = recorder.transpose()?.map(Arc::new);
    for (index, plan) in network.plans.iter().enumerate() {
        let recorded = recorder.clone().map(|it| FaultyDisk::recorded(it, index));
        let faulty = asks.map(|asks| FaultyDisk::new(plan.data.clone(), asks));
        let directory = folder.node(plan.node);
        std::fs::create_dir_all(&directory)
            .with_context(|| format!("create {}", directory.display()))?;
        let clock = has_clocks.then(|| FakeClock::new(&directory)).transpose();
        let clock = clock.map_err(|why| usage(format!("{why}; try another --out")))?;
        let manners = system.manners(plan);
        let home = NodeSetup {
            namespace: network.namespaces.get(&plan.node).cloned(),
            marks_log: system.described_in().is_some(),
            stop: manners.stop.map(|name| name.parse()).transpose()?,
            user: manners.user,
            logs: manners.logs,
            clock: clock.map(Arc::new),
            disk: recorded.or(faulty).map(Arc::new),
        };
        let is_watched = !campaign.info.is_built_in() && !campaign.records_calls;
        let command = commands::node_command(system, plan, is_watched).map_err(usage)?;
        supervisor.start_at(plan.node, command, home).await?;
    }
    Ok((Box::new(supervisor), exits))
}

/// Waits until every node is ready, and then until the cluster answers a client.
async fn await_all_ready(cluster: &LiveCluster, deadline: Instant) -> Result<(), String> {
    await_nodes(cluster, deadline).await?;
    load::await_answer(&cluster.run, deadline).await
}

async fn await_nodes(cluster: &LiveCluster, deadline: Instant) -> Result<(), String> {
    while cluster.statuses().await.len() < cluster.run.plans.len() {
        if Instant::now() >= deadline {
            return Err("not every node was ready".to_owned());
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn why_not_ready(cluster: &LiveCluster, last: &str) -> String {
    let is_described = cluster.run.system.described_in().is_some();
    let mut why = Vec::new();
    for node in cluster.nodes() {
        if let Err(error) = cluster.ready(node).await {
            cluster.host.fetch_log(node).await;
            let error = format!("{} is not ready: {error}", node_name(node));
            why.push(match is_described {
                true => cluster.with_log_tail(node, &error),
                false => error,
            });
        }
    }
    if !why.is_empty() {
        return why.join("; ");
    }
    if is_described && last.is_empty() {
        return "every node is ready, and `setup` has not ended".to_owned();
    }
    if is_described {
        let why = format!("every node is ready, and an operation failed: {last}");
        if cluster.run.system.is_elsewhere() {
            return why;
        }
        // A server that fails on every request usually logs why.
        return cluster.with_log_tail(1, &why);
    }
    match cluster.leader().await {
        None => "every node is ready, but none reports that it is the leader".to_owned(),
        Some(leader) => format!("every node is ready and {} leads", node_name(leader.node)),
    }
}
