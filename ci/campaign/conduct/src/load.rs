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

mod ending;
mod heal;
mod nemesis_setup;

use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tribunal_cluster::workers::{LoadPace, Workers};
use tribunal_nemesis::Nemesis;
use tribunal_report::phase::Phase;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_workload::ObjectKind;

pub(super) use self::nemesis_setup::create_nemesis;
use super::overtime::RunningLoad;
use super::shares::SharePoller;
use super::{Conductor, in_doubt, leaders, pressure, shard_writes};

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
