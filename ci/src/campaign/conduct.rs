//! Conducts a run, and judges nothing.
//!
//! ```text
//!   start ── load ── heal ── last fault ── quiet ── final reads ── digests ── stop
//!             │                                                                ▲
//!             └── Ctrl-C, or a violation: heal, then straight to ──────────────┘
//! ```
//!
//! An error from here is a harness failure. Dropping [`Running`] ends all processes and links.

use std::any::Any;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tribunal_adapter::command;
use tribunal_nemesis::clock::Clock;
use tribunal_nemesis::disk::Disk;
use tribunal_nemesis::nemesis::Limits;
use tribunal_nemesis::process::{Elsewhere, Exit, ExitEvent, Home, Host, NodeCommand, Supervisor};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cluster, FaultReport, Healing, Nemesis, Notice, node_name};
use tribunal_runtime::adapter::{Pending, System};
use tribunal_runtime::runtime::EXIT_REFUSED;

use super::Campaign;
use super::cluster::{Stage, Watch};
use super::config::OVERTIME;
use super::cpu;
use super::detection;
use super::digests::{self, Digests};
use super::doubts::{self, Blocked, Doubts, Termination};
use super::folder::Folder;
use super::judge;
use super::leaders;
use super::load::{self, Pace, Unanswered};
use super::net::{self, Laid};
use super::online::{self, Seen};
use super::progress::{self, Progress};
use super::report::{Cpu, Leadership};
use super::restarts::Restarts;
use super::shared::Trial;
use super::survivors::{self, POLL, Survivors};
use crate::exit::usage;
use crate::interrupt::Interrupt;
use crate::units::{Human, Time};
use crate::workload::Asks;

/// The user learns what the run waits for after this time.
const PATIENCE: Duration = Duration::from_secs(4);

/// How long a healed cluster may take to serve again. A longer restart limit of the system wins.
const QUIET_LIMIT: Duration = Duration::from_secs(30);

/// How long a node may leave a final read unanswered.
const READS_LIMIT: Duration = Duration::from_secs(30);

/// Replaces the other limits after a crash: the verdict is clear, and the node will not come back.
const CRASHED_LIMIT: Duration = Duration::from_secs(3);

/// How long a lagging node may make no progress, or ten election timeouts if that is longer.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(30);

pub(super) const STOP_GRACE: Duration = Duration::from_secs(5);

const PACE_STREAM: u64 = 0x7061_6365;

/// The events of a run that are not in its history.
#[derive(Default)]
pub struct Record {
    pub faults: Vec<FaultReport>,
    /// Which node led when, if the nodes report it.
    pub leaders: Vec<Leadership>,
    pub healing: Healing,
    /// Processes that ended without being asked to.
    pub exits: Vec<ExitEvent>,
    /// Those after which a node was restarted.
    pub restarts: Restarts,
    pub never_served: Option<String>,
    /// Whether the other nodes served during the last fault, which leaves a few nodes broken.
    pub survivors: Option<Survivors>,
    /// The time from the heal until the cluster served again.
    pub recovered: Option<Duration>,
    /// Set if it did not.
    pub stuck: Option<Stuck>,
    /// Nodes that left final reads unanswered, and how long the harness itself was stalled.
    pub unanswered: Option<(Vec<Unanswered>, Duration)>,
    pub digests: Digests,
    pub blocked: Option<Blocked>,
    /// Whether all transactions were decided in the end.
    pub termination: Termination,
    /// The result of checking while recording.
    pub online: Option<Seen>,
    /// Set if a violation ended the load early.
    pub stopped: bool,
    pub interrupted: bool,
    pub cpu: Cpu,
}

pub struct Stuck {
    pub time: Duration,
    /// How long the harness itself was stalled.
    pub still: Duration,
    pub why: String,
}

/// A running cluster, with everything that must live as long.
pub struct Running {
    pub(super) stage: Arc<Stage>,
    pub(super) exits: mpsc::UnboundedReceiver<ExitEvent>,
    pub(super) record: Record,
    cpu_before: [f64; 2],
    doubts: Option<Watch<Doubts>>,
    leaders: Option<Watch<Vec<Leadership>>>,
    _leases: Box<dyn Any + Send + Sync>,
}

/// Conducts a run until the cluster can be stopped. A slow start may change the campaign's pace,
/// and with it the schedule.
pub async fn conduct(
    system: Arc<dyn System>,
    campaign: &mut Campaign,
    schedule: &mut Schedule,
    folder: &Folder,
    progress: &Arc<Progress>,
    mut interrupt: Interrupt,
) -> anyhow::Result<Running> {
    progress.phase("start");
    let began = Instant::now();
    let mut running = Running::start(system, campaign, schedule, folder, progress).await?;
    let _ticker = tick(&running.stage.trial);
    let serves = tokio::select! {
        serves = running.until_it_serves() => serves?,
        () = interrupt.asked() => false,
    };
    if serves {
        if campaign.pace_by(began.elapsed()) {
            *schedule = campaign.faults_of_run()?;
            folder.keep_plan(campaign, schedule)?;
            progress.say(&paced(campaign, began.elapsed()));
        }
        running.load(campaign, schedule, &mut interrupt).await?;
    }
    running.record.interrupted |= interrupt.is_asked();
    if serves && !running.record.interrupted && !running.record.stopped {
        tokio::select! {
            done = running.settle(campaign) => done?,
            () = interrupt.asked() => running.record.interrupted = true,
        }
    }
    // Stopping the nodes one after the other can cause elections, which do not count.
    if let Some(watch) = running.leaders.take() {
        let mut leaders = watch.seen().clone();
        leaders.sort_by_key(|it| (it.epoch, it.from_ms));
        running.record.leaders = leaders;
    }
    Ok(running)
}

fn paced(campaign: &Campaign, start: Duration) -> String {
    let enough = campaign.schedule_options().time_for_turns();
    let time = match campaign.time.0 < enough {
        true => format!("that needs --time {}", Time(enough)),
        false => format!("the load lasts {} (--time changes that)", campaign.time),
    };
    format!(
        "the cluster took {} to start, so faults come one at a time, with that long to recover; {time}",
        Human(start)
    )
}

/// Updates the progress line until the returned set is dropped.
fn tick(trial: &Arc<Trial>) -> JoinSet<()> {
    let trial = Arc::clone(trial);
    let mut ticker = JoinSet::new();
    let tick: Pending<'static, ()> = Box::pin(async move {
        loop {
            sleep(trial.progress.period()).await;
            let counts = trial.meter().all;
            trial.progress.tick(counts);
        }
    });
    ticker.spawn(tick);
    ticker
}

impl Running {
    pub(super) async fn start(
        system: Arc<dyn System>,
        campaign: &Campaign,
        schedule: &Schedule,
        folder: &Folder,
        progress: &Arc<Progress>,
    ) -> anyhow::Result<Running> {
        let (began, cpu_before) = (Instant::now().into_std(), cpu::used());
        let laid = net::lay(&*system, campaign, folder).await?;
        let prepared = system.prepare(&laid.plans, folder.absolute()).await;
        prepared.map_err(|why| usage(format!("{}: {why}", campaign.known.name)))?;
        let (host, exits): (Box<dyn Host>, _) = match system.is_elsewhere() {
            true => {
                let started = Elsewhere::start(Arc::clone(&system), Arc::clone(&laid.plans)).await;
                let host = started.map_err(|why| usage(why.to_string()))?;
                (Box::new(host), mpsc::unbounded_channel().1)
            }
            false => {
                let (supervisor, exits) =
                    start_processes(&*system, &laid, schedule, folder).await?;
                (Box::new(supervisor), exits)
            }
        };
        let restarts = system.manners(&laid.plans[0]).restarts;
        let trial = Trial::begin(system, laid.plans, campaign, folder, progress, began)?;
        let stage = Arc::new(Stage {
            trial: Arc::new(trial),
            host,
            links: laid.links,
        });
        let record = Record::default();
        let exits = match restarts {
            true => record.restarts.begin(&stage, exits),
            false => exits,
        };
        Ok(Running {
            stage,
            exits,
            record,
            cpu_before,
            doubts: None,
            leaders: None,
            _leases: laid.leases,
        })
    }

    /// Waits until every node is ready, one operation succeeds, and the keys have their initial
    /// values. False if the cluster failed to start, which is judged. If a node refuses its
    /// options, the harness is at fault, which is an error.
    pub(super) async fn until_it_serves(&mut self) -> anyhow::Result<bool> {
        let (stage, trial) = (&*self.stage, &*self.stage.trial);
        let (system, limit) = (&trial.system, trial.system.patience().start);
        let deadline = Instant::now() + limit;
        let serving = async {
            if let Err(last) = all_serve(stage, deadline).await {
                let why = unready(stage, &last).await;
                let more = match system.described_in() {
                    Some(_) => " (`start` under [limits] gives it more time)",
                    None => "",
                };
                return Some(format!(
                    "the cluster served nothing within {limit:?} of its start{more}: {why}"
                ));
            }
            load::set_up(trial, deadline).await.err()
        };
        let waiting = async {
            sleep(PATIENCE).await;
            let soon = Instant::now() + Duration::from_millis(500);
            let last = load::serves(trial, soon).await.err().unwrap_or_default();
            let why = unready(stage, &last).await;
            trial.progress.say(&format!("still waiting: {why}"));
            std::future::pending::<()>().await;
        };
        tokio::select! {
            silent = serving => {
                if let (Some(_), Some(why)) = (&silent, system.gives_up()) {
                    refuse!("{}: {why}", system.name());
                }
                self.record.never_served = silent;
                Ok(self.record.never_served.is_none())
            }
            () = waiting => unreachable!("who waits waits for ever"),
            Some(event) = self.exits.recv() => match (event.exit, system.described_in()) {
                (exit, Some(file)) => {
                    // Those that are part of this program have no file to see.
                    let see = file.is_file().then(|| format!("; see {}", file.display()));
                    let (node, see) = (node_name(event.node), see.unwrap_or_default());
                    let why = format!("{node} {exit} before the cluster served{see}");
                    Err(usage(stage.with_last_words(event.node, &why)))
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

    /// Runs clients and nemesis until the time is up or Ctrl-C, then heals everything.
    async fn load(
        &mut self,
        campaign: &Campaign,
        schedule: &Schedule,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let trial = Arc::clone(&self.stage.trial);
        self.leaders = leaders::watch(&self.stage).await;
        trial.enter("load");
        self.doubts = doubts::watch(&self.stage);
        let (stop, stopped) = watch::channel(false);
        let mut workers = spawn_workers(campaign, &trial, &stopped);
        let (nemesis, mut trouble) = unleash(&self.stage, campaign, schedule);
        tokio::select! {
            () = time_is_up(campaign, &trial, &nemesis) => {}
            () = trial.violated(), if campaign.stop_on_invalid => self.record.stopped = true,
            () = interrupt.asked() => self.record.interrupted = true,
            Some(ended) = workers.join_next() => {
                ended.context("a worker panicked")??;
                bail!("a worker ended before the load did");
            }
            Some(error) = trouble.recv() => return Err(error),
        }
        trial.enter("heal");
        stop.send_replace(true);
        self.record.healing = nemesis.heal_all().await;
        while let Some(ended) = workers.join_next().await {
            ended.context("a worker panicked")??;
        }
        self.drain_exits();
        let goes_on = !self.record.stopped && !self.record.interrupted;
        let last = schedule.last.as_ref();
        if let Some(last) = last.filter(|_| goes_on && self.record.is_whole()) {
            trial.enter(progress::WITHOUT_SOME);
            let last = (last, schedule.faults.len() as u64);
            let outlived = survivors::outlive(campaign, &trial, &nemesis, last, interrupt);
            (self.record.survivors, self.record.healing) = outlived.await?;
        }
        if let Ok(error) = trouble.try_recv() {
            return Err(error);
        }
        self.record.faults = nemesis.reports();
        Ok(())
    }

    /// Waits for recovery, and compares what clients and replicas see then.
    async fn settle(&mut self, campaign: &Campaign) -> anyhow::Result<()> {
        self.drain_exits();
        let (stage, trial, record) = (&*self.stage, &self.stage.trial, &mut self.record);
        let crashed = !record.exits.is_empty();
        let limit = |usual: Duration| if crashed { CRASHED_LIMIT } else { usual };
        trial.enter("quiet");
        let began = Instant::now();
        let restart = trial.system.patience().restart;
        let deadline = began + limit(QUIET_LIMIT.max(restart));
        match while_awake(all_serve(stage, deadline)).await {
            (Ok(()), _) => record.recovered = Some(began.elapsed()),
            (Err(last), still) => {
                record.stuck = Some(Stuck {
                    time: began.elapsed(),
                    still,
                    why: unready(stage, &last).await,
                });
            }
        }
        if self.doubts.is_some() {
            let patience = limit(QUIET_LIMIT.max(3 * campaign.blocked_after()));
            record.termination = doubts::settle(stage, patience).await;
        }
        let agreed = load::converge(trial).await;
        trial.enter("final reads");
        let detects = trial.system.detects(campaign.nodes);
        let settles = detects.map_or(Duration::ZERO, |it| detection::settles(it.within));
        let unanswered = load::final_reads(trial, limit(READS_LIMIT), settles);
        let (unanswered, still) = while_awake(unanswered).await;
        record.unanswered = Some((unanswered?, still));
        trial.enter("digests");
        let patience = match record.recovered {
            Some(_) => limit(CATCH_UP_LIMIT.max(5 * campaign.blocked_after())),
            // Nodes of a cluster that did not recover are not blamed for being behind.
            None => CRASHED_LIMIT,
        };
        record.digests = match agreed {
            Some(agreed) => agreed,
            None => digests::compare(stage, patience).await,
        };
        Ok(())
    }

    pub async fn stop(&mut self) {
        self.stage.trial.enter("stop");
        for (node, end) in self.stage.host.stop_all(STOP_GRACE).await {
            if let Err(error) = end {
                tracing::warn!(%error, node, "a node could not be stopped");
            }
        }
    }

    /// Completes the record.
    pub fn record(&mut self, campaign: &Campaign) -> Record {
        self.drain_exits();
        let mut record = std::mem::take(&mut self.record);
        let doubts = self.doubts.take();
        record.blocked =
            doubts.map(|it| it.seen().blocked(campaign.blocked_after(), &record.faults));
        record.online = self.stage.trial.online.as_ref().map(online::Watch::seen);
        record.cpu = cpu::since(self.cpu_before);
        record
    }

    /// Prints the addresses of the nodes, and keeps them running until Ctrl-C.
    pub async fn leave(mut self, interrupt: &mut Interrupt) {
        eprintln!("the cluster keeps running until Ctrl-C; clients can reach it at");
        for plan in &*self.stage.trial.plans {
            eprintln!("  {} {}", node_name(plan.node), plan.client_listen);
        }
        interrupt.asked().await;
        self.stop().await;
    }

    fn drain_exits(&mut self) {
        while let Ok(event) = self.exits.try_recv() {
            self.record.exits.push(event);
        }
    }
}

impl Record {
    /// Whether all nodes and links work again.
    pub fn is_whole(&self) -> bool {
        self.exits.is_empty() && self.healing.complete()
    }
}

/// Waits until the load's time is up. It lasts longer while a requested kind of fault or a kind of
/// operation has not taken effect and there is time left for it: a slow machine does little in a
/// second.
async fn time_is_up(campaign: &Campaign, trial: &Trial, nemesis: &Nemesis) {
    let last = Instant::now() + campaign.room().end;
    sleep(campaign.time.0).await;
    // At such a rate, a little more time brings nothing.
    let is_slow = campaign.rate * OVERTIME.as_secs_f64() < 1.0;
    let is_missing = || !is_slow && !judge::operations_without_effect(trial, campaign).is_empty();
    while (nemesis.awaits_effect() || is_missing()) && Instant::now() < last {
        sleep(POLL).await;
    }
}

fn spawn_workers(
    campaign: &Campaign,
    trial: &Arc<Trial>,
    stopped: &watch::Receiver<bool>,
) -> JoinSet<anyhow::Result<()>> {
    let workers = usize::from(campaign.concurrency);
    // Whoever gets a lock late must still be there to release it.
    let patience = match trial.entry.asks {
        Asks::Locks => campaign.timeout.0,
        _ => campaign.patience.0,
    };
    let mut set = JoinSet::new();
    for worker in 0..workers {
        let pace = Pace::new(campaign.seed ^ PACE_STREAM, worker, workers, campaign.rate);
        let (trial, stopped) = (Arc::clone(trial), stopped.clone());
        let work: Pending<'static, _> =
            Box::pin(load::work(trial, worker, pace, patience, stopped));
        set.spawn(work);
    }
    set
}

/// Starts the nemesis. The receiver gets errors from recording its notices.
fn unleash(
    stage: &Arc<Stage>,
    campaign: &Campaign,
    schedule: &Schedule,
) -> (Nemesis, mpsc::UnboundedReceiver<anyhow::Error>) {
    let (trouble, troubles) = mpsc::unbounded_channel();
    let recording = Arc::clone(&stage.trial);
    let sink = move |notice: Notice| {
        if let Err(error) = recording.note(&notice) {
            // Without a receiver, the run is over.
            let _ = trouble.send(error);
        }
    };
    let cluster: Arc<dyn Cluster> = Arc::<Stage>::clone(stage);
    let system = &stage.trial.system;
    let (usual, patience) = (Limits::default(), system.patience());
    let mut limits = Limits {
        leader: patience.status + Duration::from_millis(500),
        ready: patience.restart,
        all: usual.all + 2 * patience.restart.saturating_sub(usual.ready),
        ..usual
    };
    if system.is_elsewhere() {
        limits.process += command::LIMIT;
        limits.all = limits.all.max(3 * command::LIMIT);
    }
    let origin = stage.trial.recorder.started();
    let nemesis = Nemesis::with_limits(cluster, origin, sink, limits);
    let (carrying, schedule, room) = (nemesis.clone(), schedule.clone(), campaign.room());
    let carry_out: Pending<'static, ()> =
        Box::pin(async move { carrying.run_within(&schedule, room).await });
    tokio::spawn(carry_out);
    (nemesis, troubles)
}

/// Starts the nodes on this machine. The receiver gets those that end by themselves.
async fn start_processes(
    system: &dyn System,
    laid: &Laid,
    schedule: &Schedule,
    folder: &Folder,
) -> anyhow::Result<(Supervisor, mpsc::UnboundedReceiver<ExitEvent>)> {
    let (supervisor, exits) = Supervisor::new()?;
    let has_clocks = schedule.faults.iter().any(|fault| fault.clock.is_some());
    let asks = schedule.asks();
    for plan in laid.plans.iter() {
        let directory = folder.node(plan.node);
        std::fs::create_dir_all(&directory)
            .with_context(|| format!("create {}", directory.display()))?;
        let clock = has_clocks.then(|| Clock::new(&directory)).transpose();
        let clock = clock.map_err(|why| usage(format!("{why}; try another --out")))?;
        let manners = system.manners(plan);
        let home = Home {
            namespace: laid.namespaces.get(&plan.node).cloned(),
            marks_log: system.described_in().is_some(),
            stop: manners.stop.map(|name| name.parse()).transpose()?,
            user: manners.user,
            logs: manners.logs,
            clock: clock.map(Arc::new),
            disk: asks.map(|asks| Arc::new(Disk::new(plan.data.clone(), asks))),
        };
        let line = system.command(plan);
        let command = NodeCommand {
            program: line.program,
            arguments: line.arguments,
            environment: line.environment,
            log: directory.join("log"),
            directory,
        };
        supervisor.start_at(plan.node, command, home).await?;
    }
    Ok((supervisor, exits))
}

/// Waits until every node is ready, and then until the cluster answers a client.
async fn all_serve(stage: &Stage, deadline: Instant) -> Result<(), String> {
    while stage.statuses().await.len() < stage.trial.plans.len() {
        if Instant::now() >= deadline {
            return Err("not every node was ready".to_owned());
        }
        sleep(POLL).await;
    }
    load::serves(&stage.trial, deadline).await
}

/// Waits for a future, and returns how long this process was stalled meanwhile.
async fn while_awake<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let mut still = Duration::ZERO;
    let mut work = pin!(work);
    loop {
        let began = Instant::now();
        tokio::select! {
            done = &mut work => return (done, still),
            () = sleep(POLL) => still += began.elapsed().saturating_sub(2 * POLL),
        }
    }
}

async fn unready(stage: &Stage, last: &str) -> String {
    let is_described = stage.trial.system.described_in().is_some();
    let mut why = Vec::new();
    for node in stage.nodes() {
        if let Err(error) = stage.ready(node).await {
            stage.host.fetch_log(node).await;
            let error = format!("{} is not ready: {error}", node_name(node));
            why.push(match is_described {
                true => stage.with_last_words(node, &error),
                false => error,
            });
        }
    }
    if !why.is_empty() {
        return why.join("; ");
    }
    if is_described {
        return format!("every node is ready, and an operation failed: {last}");
    }
    match stage.leader().await {
        None => "every node is ready, but none reports that it is the leader".to_owned(),
        Some(leader) => format!("every node is ready and {} leads", node_name(leader.node)),
    }
}
