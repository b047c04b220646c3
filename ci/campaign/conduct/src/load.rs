//! Runs the load, in which clients and faults run at the same time, and then the heal. This is a
//! part of the `Conductor`, which takes a run through its phases. `run_load` has these steps:
//!
//! 1. Start polling the nodes for their roles and their shares of the requests. Then let many
//!    clients race for a few keys, without faults.
//! 2. Adapt the *schedule*, the list of random faults, to what the start has shown.
//! 3. Start the workload's clients (the *workers*), the user's own test commands, and the nemesis.
//! 4. Play rounds of faults until there are no more, or until an event ends the load (`LoadEnd`).
//!    Meanwhile, the `LiveCheck` checks the history as it grows.
//! 5. Heal all faults, and wait for the open operations and tests.
//!
//! The observations go into the run's `Course`, from which the verdict is decided.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tribunal_adapter::{System, command};
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::workers::{LoadPace, Workers, join_all};
use tribunal_nemesis::nemesis::Limits;
use tribunal_nemesis::{Cluster, Nemesis, Notice};
use tribunal_record::course::Course;
use tribunal_record::live_check::LiveCheck;
use tribunal_report::phase::Phase;
use tribunal_terminal::exit::is_usage;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_workload::ObjectKind;

use super::overtime::RunningLoad;
use super::rounds::RoundLoop;
use super::scenarios::LiveStage;
use super::scenarios::journal::FaultJournal;
use super::scenarios::supply::LoadSupply;
use super::scenarios::tally::ScenarioTally;
use super::shares::SharePoller;
use super::{Conductor, flood, in_doubt, leaders, pressure, shard_writes};

/// Mixed into the seed, to give the workers' pace its own stream of random numbers. It spells
/// "pace".
const PACE_STREAM: u64 = 0x7061_6365;

/// The tasks that work on the cluster during the load.
struct LoadTasks {
    workers: Workers,
    /// The tasks that execute the user's test commands.
    test_tasks: JoinSet<anyhow::Result<()>>,
    nemesis: Nemesis,
    /// The errors from writing the nemesis's events to the history.
    errors: mpsc::UnboundedReceiver<anyhow::Error>,
}

/// The reason why the load has ended.
enum LoadEnd {
    /// The loop of rounds has ended by itself.
    AfterRounds,
    /// A violation ended the load. The phases after the heal still follow.
    Violation,
    /// The run ends after the heal, without final reads. The cause is a violation that needs no
    /// more evidence, or a mistake in the user's model.
    Stopped,
    Interrupted,
    /// The nodes send each other messages without end. The text describes the evidence.
    Flood(String),
}

impl LoadEnd {
    fn add_to(self, course: &mut Course) {
        match self {
            LoadEnd::AfterRounds => {}
            LoadEnd::Violation => course.has_failed_round = true,
            LoadEnd::Stopped => course.stopped = true,
            LoadEnd::Interrupted => course.interrupted = true,
            LoadEnd::Flood(flood) => course.flood = Some(flood),
        }
    }
}

impl Conductor<'_> {
    /// Runs clients and nemesis until the time is up or Ctrl-C, then heals everything.
    pub(super) async fn run_load(&mut self, interrupt: &mut Interrupt) -> anyhow::Result<()> {
        let live = Arc::clone(&self.running.live);
        self.leaders = leaders::spawn_poller(&live).await;
        self.shares = SharePoller::spawn(&live.run).await;
        // Run a burst of contention without faults, if the plan has one.
        tokio::select! {
            applied = pressure::apply(&self.plan, &live.run, self.live_check) => applied?,
            () = interrupt.wait() => {}
        }
        // The first schedule had to guess which services connect, and how slow they are to start.
        // Both are known by now, so generate it again.
        tokio::select! {
            adapted = self.adapt_to_start() => adapted?,
            () = interrupt.wait() => {}
        }

        live.run.enter_phase(Phase::Load);
        // Watch for transactions that stay prepared without a decision.
        self.in_doubt = in_doubt::spawn_poller(&live);
        let mut tasks = self.spawn_tasks();
        self.nemesis = Some(tasks.nemesis.clone());
        let (journal, tally) = self.await_load_end(&mut tasks, interrupt).await?;

        live.run.enter_phase(Phase::Heal);
        self.heal(&mut tasks, interrupt).await?;
        // A wait for a failover sends writes of its own, to see if every shard serves. Let them
        // end.
        shard_writes::finish(&live.run).await?;
        (self.schedule, self.course.rounds) = journal.finish(&tasks.nemesis, self.folder)?;

        if let Ok(error) = tasks.errors.try_recv() {
            return Err(error);
        }
        self.course.faults = tasks.nemesis.reports();
        // The essentials are a crash and the promised failovers, which every run must reach.
        self.course.missed_essentials = tally.find_missed_essentials(&self.plan);
        self.course.scenarios = tally.into_reports(&self.plan, &self.course);
        Ok(())
    }

    /// Starts the clients of the workload, if it has any.
    pub(super) fn spawn_workers(&self) -> Workers {
        let (live, load) = (&self.running.live, &self.plan.load);

        // After `patience`, a new client takes over from one that waits for a response. With locks,
        // wait for the full timeout, because a client that gets a lock late must still be there to
        // release it.
        let patience = match load.workload.object {
            ObjectKind::Locks => load.timeout.0,
            _ => load.patience.0,
        };
        let pace = LoadPace {
            seed: self.plan.seed ^ PACE_STREAM,
            rate: load.rate,
            patience,
        };
        let clients = if load.workload.has_only_tests() {
            0
        } else {
            load.concurrency
        };
        Workers::spawn(&live.run, &Vec::from_iter(0..clients.into()), pace)
    }

    fn spawn_tasks(&self) -> LoadTasks {
        let workers = self.spawn_workers();
        let test_tasks = match &self.tests {
            Some(tests) => {
                let has_faults = !self.schedule.faults.is_empty();
                tests.spawn_drivers(has_faults)
            }
            None => JoinSet::new(),
        };
        let (nemesis, errors) = create_nemesis(&self.running.live);
        nemesis.set_seed(self.schedule.seed);
        if !self.plan.faults.is_beyond_contract {
            let system = self.plan.system.clone();
            nemesis.set_contract(move |faults| system.allows_together(faults));
        }
        LoadTasks {
            workers,
            test_tasks,
            nemesis,
            errors,
        }
    }

    /// Bundles the parts of the run that the rounds need. The load's time counts from this call.
    pub(super) fn running_load<'a>(&'a self, nemesis: &'a Nemesis) -> RunningLoad<'a> {
        RunningLoad {
            plan: &self.plan,
            folder: self.folder,
            live: &self.running.live,
            nemesis,
            tests: self.tests.as_deref(),
            exits: &self.running.exits,
            began: Instant::now(),
        }
    }

    /// Plays the rounds until the load has tested enough, or something ends it early. Returns the
    /// record of the faults, and the results of the scenarios.
    async fn await_load_end(
        &mut self,
        tasks: &mut LoadTasks,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<(FaultJournal, ScenarioTally)> {
        // Move the course out, so that the rounds can change it while `self` is borrowed.
        let mut course = std::mem::take(&mut self.course);
        let live = &*self.running.live;
        let (run, unexpected_exits) = (&live.run, &self.running.exits);
        let flood = flood::await_flood(&self.plan.system, self.folder);
        let load = self.running_load(&tasks.nemesis);

        // `supply` chooses the steps of each round, `stage` carries them out on the cluster, and
        // `rounds` checks the system after each.
        let mut stage = LiveStage::new(load, self.schedule.clone());
        let mut supply = LoadSupply::new(&stage);
        let mut rounds = RoundLoop::new(&self.plan, run, self.live_check, &mut course);
        let mut violation_seen_at = None;

        let end = tokio::select! {
            done = Box::pin(rounds.run(&mut stage, &mut supply)) => done.map(|()| LoadEnd::AfterRounds)?,
            // The manifest's `[maintenance]` commands run alongside.
            () = live.maintenance.run_during_load() => unreachable!("it never ends"),

            // These events end the run early.
            flood = flood => LoadEnd::Flood(flood),
            end = await_violation(load, self.live_check, &mut violation_seen_at) => end,
            // The user's own model or clients have made a mistake.
            () = run.await_own_failure() => LoadEnd::Stopped,
            () = interrupt.wait() => LoadEnd::Interrupted,
            Err(error) = join_all(&mut tasks.test_tasks) => {
                // A test that fails before the first fault returns a usage error, which blames the
                // user's set-up. That blame is wrong if the system itself has failed.
                let is_due_to_system = is_usage(&error)
                    && (!unexpected_exits.is_empty() || run.outputs.has_violation());
                if !is_due_to_system {
                    return Err(error);
                }
                LoadEnd::Stopped
            }

            // These events are failures of the harness. `damage_reads` reads old data at nodes that
            // have restarted with damaged files, and returns only with an error.
            error = live.damage_reads.run_during_load(run) => return Err(error),
            error = tasks.workers.await_failure() => return Err(error),
            Some(error) = tasks.errors.recv() => return Err(error),
        };
        // The round loop may have paused the clients, and dropping it lets them go on. So stop them
        // first.
        tasks.workers.stop();
        drop(rounds);

        // A breakdown is a system that did not work again after a round. The uptime is the part of
        // the load in which the cluster served. It shows whether the load tested enough, and is
        // left out if a failure ended the load.
        let has_failed = course.has_failed_round || course.breakdown.is_some();
        if matches!(end, LoadEnd::AfterRounds | LoadEnd::Interrupted) && !has_failed {
            course.uptime = supply.uptime.take().or_else(|| Some(load.uptime()));
        }
        end.add_to(&mut course);
        course.violation_seen = violation_seen_at.or(course.violation_seen);
        // The reason why a scenario of the user's file did not get its rounds, if one did not.
        course.unreached = supply.unreached.take();

        let records = stage.finish(&mut course);
        drop(supply);
        self.course = course;
        Ok(records)
    }

    /// Heals all faults, and then waits for open operations and tests, which may need the heal to
    /// finish.
    async fn heal(
        &mut self,
        tasks: &mut LoadTasks,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        self.running.live.maintenance.stop();
        if let Some(tests) = &self.tests {
            tests.end_load();
        }

        // `healing` lists unhealed faults only if the heal after the last round has failed. That
        // heal has used up its time limit, so do not try again.
        if self.course.healing.complete() {
            self.course.healing = tasks.nemesis.heal_all().await;
        }

        self.end_tests(&mut tasks.test_tasks, interrupt).await?;
        tasks.workers.join().await?;
        self.collect_exits();
        Ok(())
    }

    /// Waits for the test commands that are still running after the heal. Kills them instead if the
    /// run ends early.
    async fn end_tests(
        &mut self,
        test_tasks: &mut JoinSet<anyhow::Result<()>>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let Some(tests) = &self.tests else {
            return Ok(());
        };
        // A node that has exited by itself stays down, and a test may wait for it until the test's
        // time limit. So such an exit ends the run early too.
        let ends_early = self.course.has_ended_early() || !self.running.exits.is_empty();
        if !ends_early {
            tests.end_heal(ends_early);
            tokio::select! {
                ended = join_all(test_tasks) => return ended,
                () = interrupt.wait() => self.course.interrupted = true,
            }
        }

        // Kill the tests. The run already has its result, so ignore errors about their set-up.
        let must_kill = true;
        tests.end_heal(must_kill);
        while let Err(error) = join_all(test_tasks).await {
            if !is_usage(&error) {
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Prints the first violation when it is seen, and notes its time. Returns if the load must stop at
/// once, in the middle of its round. Otherwise, this function never returns.
async fn await_violation(
    load: RunningLoad<'_>,
    live_check: &dyn LiveCheck,
    violation_seen_at: &mut Option<Duration>,
) -> LoadEnd {
    // The place in the history of a wrong response. `None` for any other violation.
    let wrong_response = tokio::select! {
        place = live_check.await_violation() => Some(place),
        () = load.run().await_failed_test() => None,
    };
    *violation_seen_at = Some(load.run().recorder.started().elapsed());

    let progress = &load.run().progress;
    progress.print_line(&match &wrong_response {
        Some(place) => format!("violation: no order explains the history {place}"),
        None if load.run().outputs.has_broken_invariant() => {
            "violation: the nodes' logs break an invariant".to_owned()
        }
        None => "violation: a test or an assertion has failed".to_owned(),
    });
    if load.plan.checks.stop_on_invalid {
        return LoadEnd::Stopped;
    }
    // A playlist is the scenarios of a campaign file. They are a test, which any violation fails.
    if load.plan.faults.playlist.is_some() {
        return match wrong_response {
            // Continue to the final reads, which show what kind of violation it is.
            Some(_) => LoadEnd::Violation,
            None => LoadEnd::Stopped,
        };
    }

    // Otherwise the loop of rounds decides, and this only tells the user what to expect. With
    // `--time`, the load keeps its length. Without it, the loop ends after the current round. That
    // is soon only in a *paced* load, where each fault waits until the system works again, since
    // only such a load has short rounds.
    let has_open_time = load.plan.time.can_grow;
    progress.print_line(if has_open_time && load.plan.is_paced() {
        "the run ends after this round; after mere stale reads it goes on, to look for lost writes"
    } else {
        "the run goes on; Ctrl-C shows the counterexample now"
    });
    std::future::pending().await
}

/// Creates the nemesis of a cluster. Its `Notice`s, the beginning and the end of each fault, go
/// into the history. The receiver gets the errors from writing them.
pub(super) fn create_nemesis(
    cluster: &Arc<LiveCluster>,
) -> (Nemesis, mpsc::UnboundedReceiver<anyhow::Error>) {
    let (errors, receiver) = mpsc::unbounded_channel();
    let recording = Arc::clone(&cluster.run);
    let sink = move |notice: Notice| {
        if let Err(error) = recording.record_notice(&notice) {
            // If the receiver is gone, the run is over.
            let _ = errors.send(error);
        }
    };

    let run = &cluster.run;
    let target: Arc<dyn Cluster> = Arc::<LiveCluster>::clone(cluster);
    let limits = nemesis_limits(&*run.system);
    let nemesis = Nemesis::with_limits(target, run.recorder.started(), sink, limits);
    // A test command can ask for a quiet period in its output, which suspends the faults.
    run.outputs.control_faults(nemesis.gate());
    (nemesis, receiver)
}

/// Returns time limits with which the nemesis waits as long as the system may take.
fn nemesis_limits(system: &dyn System) -> Limits {
    let (default, node_timeouts) = (Limits::default(), system.patience());
    let extra_restart_time = node_timeouts.restart.saturating_sub(default.ready);
    let mut limits = Limits {
        // The limit for asking the nodes for their roles.
        leader: node_timeouts.status + Duration::from_millis(500),
        ready: node_timeouts.restart,
        // The limit for the final heal of all faults, which may have to restart nodes.
        all: default.all + 2 * extra_restart_time,
        ..default
    };
    // Faults on other hosts go through commands, each of which may take up to `command::LIMIT`.
    if system.is_elsewhere() {
        limits.process += command::LIMIT;
        limits.all = limits.all.max(3 * command::LIMIT);
    }
    limits
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use serde_json::json;
    use tribunal_adapter::Completion;
    use tribunal_cluster::workers::{LoadPace, Workers};
    use tribunal_histories::Value;
    use tribunal_plan::testing::resolved;

    use crate::testing::fake_run_of;

    #[tokio::test(start_paused = true)]
    async fn a_watcher_keeps_its_client_while_no_write_gets_a_response() {
        let plan = resolved(json!({ "system": "etcd", "workload": "watch", "seed": 1 })).unwrap();
        let (run, _folder) = fake_run_of(
            &plan,
            Arc::new(|_, request, _| match &*request.f {
                "watch" => Completion::Ok(Value::List(Vec::new())),
                _ => Completion::Info("no leader".to_owned()),
            }),
        );
        let run = Arc::new(run);
        let events = run.recorder.watch();

        let pace = LoadPace {
            seed: 1,
            rate: 100.0,
            patience: Duration::from_secs(1),
        };
        let _workers = Workers::spawn(&run, &[0], pace);
        tokio::time::sleep(Duration::from_secs(1)).await;

        let watches = Vec::from_iter(events.try_iter().filter(|event| event.f == "watch"));
        assert!(watches.len() > 20);
        assert!(watches.iter().all(|it| it.process == watches[0].process));
    }
}
