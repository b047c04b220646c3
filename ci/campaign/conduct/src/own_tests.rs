//! Runs the user's tests, each in the stage of the run that its role calls for.
//!
//! ```text
//!   without faults         load                          after the heal
//!   first_                 command, the drivers,         command again; `finally`;
//!   a trial of the others  anytime_                      one finally_ or eventually_
//! ```

mod execution;
mod joint_trial;
mod leftovers;
mod setup_signal;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use rand::RngExt;
use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tribunal_adapter::plain_path::plain_text;
use tribunal_adapter::{BoxFuture, Capability};
use tribunal_cluster::lifecycle::side_services;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::running::RunningCluster;
use tribunal_nemesis::process::{ExitEvent, ProcessState};
use tribunal_nemesis::schedule::stream;
use tribunal_nemesis::{Cluster, node_name};
use tribunal_plan::Plan;
use tribunal_plan::test_plan::TestRole::*;
use tribunal_plan::test_plan::{TestCommand, TestPlan};
use tribunal_record::contact::ContactEvidence;
use tribunal_record::executions::{Execution, TestEnd, TestOutcome, TestStage};
use tribunal_record::test_record::{AfterHeal, TestRecord};
use tribunal_report::phase::Phase;
use tribunal_terminal::exit::{is_usage, usage};
use tribunal_terminal::units::Time;

use self::execution::Executor;
use self::joint_trial::JointTrial;

/// The time for which a first execution that fails is repeated. Ready nodes may still be electing a
/// leader.
const WARM_UP: Duration = Duration::from_secs(3);

/// The pause after an execution that did not pass. A command may fail within a millisecond.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct OwnTests {
    executor: Executor,
    run: Arc<RunState>,
    seed: u64,
    /// The least time from the start of one execution of a worker to the start of its next.
    interval: Duration,
    /// The time for which an execution without a result is repeated after the heal.
    recovery_limit: Duration,
    /// The lock that a serial driver holds exclusively.
    turn: RwLock<()>,
    needs_host_names: bool,
    has_containers: bool,
    awaits_setup_signal: bool,
    joint_trial: JointTrial,
    after_heal: Mutex<AfterHeal>,
}

impl OwnTests {
    pub fn new(tests: TestPlan, plan: &Plan, run: &Arc<RunState>) -> anyhow::Result<Arc<OwnTests>> {
        let manifest = plan.system.info.manifest();
        let manifest = manifest.context("only a system with a manifest has tests")?;
        let interval = (tests.parallel as f64 / plan.load.rate).min(3600.0);
        Ok(Arc::new(OwnTests {
            executor: Executor::new(tests, manifest, run)?,
            run: Arc::clone(run),
            seed: plan.seed,
            interval: Duration::from_secs_f64(interval),
            recovery_limit: plan.recovery_limit(),
            turn: RwLock::default(),
            needs_host_names: plan.needs_host_names(),
            has_containers: plan.system.info.containers.is_some(),
            awaits_setup_signal: plan.system.info.has_templates(),
            joint_trial: JointTrial::default(),
            after_heal: Mutex::default(),
        }))
    }

    fn plan(&self) -> &TestPlan {
        &self.executor.plan
    }

    /// Runs the tests once without faults. A failure is a usage error, since it says nothing about
    /// faults. If a node has ended meanwhile, the error says so.
    pub async fn try_on(self: &Arc<Self>, running: &mut RunningCluster) -> anyhow::Result<()> {
        if self.awaits_setup_signal {
            setup_signal::wait(running).await?;
        }

        let Err(error) = self.try_without_faults(running).await else {
            return Ok(());
        };
        let Ok(ExitEvent { node, exit, .. }) = running.exits.try_recv() else {
            let unready = side_services::describe_unready(&running.live);
            return Err(match unready.first() {
                Some(note) if is_usage(&error) => usage(format!("{note}. {error:#}")),
                _ => error,
            });
        };
        let why = format!("{error:#}\n{} {exit}", node_name(node));
        Err(usage(running.live.with_log_tail(node, &why)))
    }

    /// Runs `first_`, and tries the commands that will be repeated under faults.
    async fn try_without_faults(self: &Arc<Self>, running: &RunningCluster) -> anyhow::Result<()> {
        self.run
            .progress
            .print_line("trying the tests without faults");
        for command in self.plan().with_role(First) {
            let execution = self.executor.execute(command, 0).await?;
            self.require_pass(&execution, "")?;
        }
        for role in [Command, ParallelDriver, SerialDriver, Anytime] {
            for command in self.plan().with_role(role) {
                if !command.may_need_company() {
                    self.warm_up(command, &|| !running.exits.is_empty()).await?;
                }
            }
        }
        self.try_drivers_together().await?;

        // Also try copies in parallel. Many tests expect an empty system, or one for themselves.
        let mut copies = JoinSet::<anyhow::Result<Execution>>::new();
        for command in self.plan().with_role(Command) {
            for worker in 0..self.plan().parallel {
                let (tests, command) = (Arc::clone(self), command.clone());
                let copy = async move { tests.executor.execute(&command, worker).await };
                copies.spawn(Box::pin(copy) as BoxFuture<'static, _>);
            }
        }
        while let Some(execution) = copies.join_next().await {
            let execution = execution??;
            if execution.end != TestEnd::NoResultCode {
                self.require_pass(&execution, self.repetition_hint())?;
            }
        }
        Ok(())
    }

    async fn warm_up(
        &self,
        command: &TestCommand,
        has_lost_node: &(dyn Fn() -> bool + Sync),
    ) -> anyhow::Result<()> {
        let began = Instant::now();
        let mut is_announced = false;
        loop {
            let execution = self.executor.execute(command, 0).await?;
            if execution.stage != TestStage::Trial {
                self.note_if_failed(&execution);
                return Ok(());
            }

            let limit = match execution.end {
                // Most containers have no health check, and an open port says little.
                TestEnd::Failed if self.has_containers => self.run.system.patience().start,
                TestEnd::Failed => WARM_UP,
                TestEnd::NoResultCode => self.run.system.patience().start,
                _ => Duration::ZERO,
            };
            if began.elapsed() >= limit || has_lost_node() {
                return self.require_pass(&execution, self.address_hint(command));
            }

            if began.elapsed() >= WARM_UP && !is_announced {
                is_announced = true;
                let Execution { name, how, .. } = &execution;
                let output = execution.describe_output_briefly().join("\n");
                self.run.progress.print_line(&format!(
                    "still waiting: `{name}` {how}, and is repeated for up to {limit:?}\n{output}"
                ));
            }
            // Pause longer as time passes, since each of these executions leaves its output.
            sleep(RETRY_INTERVAL.max(began.elapsed() / 10)).await;
        }
    }

    fn address_hint(&self, command: &TestCommand) -> &'static str {
        if !self.has_containers || command.is_in_container() {
            return "";
        }
        " It reaches a service by its name, as in db:5432, and only published ports at localhost. The \
         logs of the services are in `nodes`, next to `tests`."
    }

    fn note_if_failed(&self, execution: &Execution) {
        if execution.outcome() == TestOutcome::Failed {
            self.run.note_failed_test();
        }
    }

    fn repetition_hint(&self) -> &'static str {
        match self.plan().parallel {
            1 => " It passed before: can it run again on the data of earlier executions?",
            _ => " It passed before: can it run again, and next to copies of itself?",
        }
    }

    fn require_pass(&self, execution: &Execution, hint: &str) -> anyhow::Result<()> {
        let hint = match execution.end {
            TestEnd::Passed => return Ok(()),
            TestEnd::TimedOut if self.run.entry.has_only_tests() => {
                let longer = Time(4 * self.plan().timeout);
                &format!(
                    " If it needs more time, try --timeout {longer}, or `timeout` under [test]."
                )
            }
            TestEnd::TimedOut => " If it needs more time, set `timeout` under [test].",
            _ => hint,
        };
        let (name, how, system) = (&execution.name, &execution.how, self.run.system.name());
        Err(usage(format!(
            "`{name}` {how} before any fault, which says nothing about {system} under faults.{hint}\n{}",
            execution.describe_output_briefly().join("\n")
        )))
    }

    /// Starts the commands that run under faults. `has_faults` says whether any fault will come.
    pub fn spawn_drivers(self: &Arc<Self>, has_faults: bool) -> JoinSet<anyhow::Result<()>> {
        self.executor.enter(TestStage::Load);
        let of_roles = |roles: &[_]| -> Vec<TestCommand> {
            let commands = self.plan().commands.iter();
            commands
                .filter(|it| roles.contains(&it.role))
                .cloned()
                .collect()
        };

        let drivers = of_roles(&[Command, ParallelDriver, SerialDriver]);
        let mut workers = vec![drivers; self.plan().parallel];
        workers.extend([of_roles(&[SingletonDriver]), of_roles(&[Anytime])]);
        workers.retain(|commands| !commands.is_empty());

        let mut tasks = self.joint_trial.take_running();
        for (worker, commands) in workers.into_iter().enumerate() {
            let work = Arc::clone(self).run_worker(worker, commands, has_faults);
            tasks.spawn(Box::pin(work) as BoxFuture<'static, _>);
        }
        tasks
    }

    /// Runs one of these commands after the other, each at the next node, until the load ends.
    async fn run_worker(
        self: Arc<Self>,
        worker: usize,
        commands: Vec<TestCommand>,
        has_faults: bool,
    ) -> anyhow::Result<()> {
        let mut rng = stream(self.seed, &format!("tests/worker/{worker}"));
        let mut stage = self.executor.watch_stage();
        for node in worker.. {
            let command = &commands[rng.random_range(0..commands.len())];
            let turn = match command.role {
                SerialDriver => (None, Some(self.turn.write().await)),
                ParallelDriver => (Some(self.turn.read().await), None),
                _ => (None, None),
            };
            if *stage.borrow() != TestStage::Load {
                break;
            }

            let mut next = Instant::now() + self.interval;
            let execution = self.executor.execute(command, node).await?;
            if execution.outcome() == TestOutcome::Failed {
                if has_faults && !self.run.exposure().has_any_fault() {
                    self.require_pass(&execution, self.repetition_hint())?;
                }
                self.run.note_failed_test();
            }
            if command.role == SingletonDriver {
                break;
            }

            drop(turn);
            if execution.outcome() != TestOutcome::Passed {
                next = next.max(Instant::now() + RETRY_INTERVAL);
            }
            await_turn(next, &mut stage).await;
        }
        Ok(())
    }

    pub fn shows_recovery_only(&self) -> bool {
        self.plan().shows_recovery_only
    }

    /// Returns whether only a pass of the test shows that the system works again.
    pub fn must_pass_between_faults(&self) -> bool {
        self.shows_recovery_only()
            || self.run.entry.has_only_tests() && self.plan().has_role(Command)
    }

    /// Returns whether any command runs inside its node's container, and not as a client on the
    /// network.
    pub fn runs_in_container(&self) -> bool {
        self.plan()
            .commands
            .iter()
            .any(TestCommand::is_in_container)
    }

    pub fn interval(&self) -> Duration {
        self.interval
    }

    /// Returns the time that the last execution without faults took.
    pub fn suite_time(&self) -> Duration {
        let executions = self.executor.executions();
        let last = executions.iter().rfind(|it| it.stage == TestStage::Trial);
        last.map_or(Duration::ZERO, |it| it.ended - it.began)
    }

    /// Waits until an execution that begins from now on passes. Returns false if none does in time.
    pub async fn await_pass(&self) -> bool {
        let healed = self.run.recorder.started().elapsed();
        loop {
            let ends = self.executor.ends_since(healed);
            if ends.iter().any(|(_, end)| *end == TestEnd::Passed) {
                return true;
            }
            // A failure that counts has decided the verdict.
            if ends.iter().any(|(began, end)| {
                *end == TestEnd::Failed || *began >= healed + self.recovery_limit
            }) {
                self.after_heal.lock().has_stopped_faults = true;
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops new executions from beginning.
    pub fn end_load(&self) {
        self.executor.enter(TestStage::Heal);
    }

    /// Lets the running executions finish. Kills them instead if the run ends early, or if an
    /// `eventually_` command follows. A singleton driver may finish even before such a command, or
    /// its only result would be lost.
    pub fn end_heal(&self, ends_early: bool) {
        let is_eventually_next =
            self.plan().has_role(Eventually) && !self.plan().has_role(SingletonDriver);
        if ends_early || is_eventually_next {
            self.executor.enter(TestStage::Kill);
        } else {
            self.executor.enter(TestStage::Drain);
        }
    }

    /// Runs the commands for a cluster that has recovered.
    pub async fn run_last(&self, cluster: &LiveCluster) -> anyhow::Result<()> {
        self.run.enter_phase(Phase::LastTests);
        self.executor.enter(TestStage::Last);

        // A command that hung under faults must not hang without them.
        let repeated = [ParallelDriver, SerialDriver, Anytime].into_iter();
        let mut hung: Vec<_> = repeated
            .flat_map(|role| self.plan().with_role(role))
            .collect();
        hung.retain(|command| self.executor.has_timed_out(command));
        if self.joint_trial.has_long_drivers() {
            hung.retain(|command| !command.may_need_company());
        }

        let plan = self.plan();
        hung.extend(plan.with_role(Command).chain(plan.with_role(Audit)));
        for command in hung {
            self.run_until_result(command).await?;
        }

        let last = plan
            .with_role(Eventually)
            .chain(plan.with_role(Finally))
            .next();
        if let Some(command) = last.filter(|_| !self.must_skip_finally()) {
            self.run_destructive(command, cluster).await?;
        }

        if self.run.entry.has_only_tests() && !self.runs_in_container() {
            self.after_heal.lock().contact = Some(Arc::new(self.contact_evidence(cluster)));
        }
        Ok(())
    }

    /// Returns whether the run ends with the last command of a template, which may destroy data.
    pub fn may_destroy_data(&self) -> bool {
        self.plan().has_role(Eventually) || self.plan().has_role(Finally)
    }

    /// Returns whether the `finally_` command must be skipped. It relies on all earlier commands
    /// having ended by themselves.
    fn must_skip_finally(&self) -> bool {
        self.plan().has_role(Finally) && self.executor.was_any_killed()
    }

    /// Runs the last command of a template, which may destroy data and shut nodes down.
    async fn run_destructive(
        &self,
        command: &TestCommand,
        cluster: &LiveCluster,
    ) -> anyhow::Result<()> {
        let processes = cluster.processes();
        let mut nodes = cluster.nodes();
        // A node that ended before this command has crashed.
        nodes.retain(|node| processes.may_exit(*node).is_ok());

        self.run_until_result(command).await?;

        for node in nodes {
            if let ProcessState::Exited { exit, .. } = processes.state(node) {
                self.after_heal.lock().ended_nodes.push((node, exit));
            }
        }
        Ok(())
    }

    fn contact_evidence(&self, cluster: &LiveCluster) -> ContactEvidence {
        let system = &self.run.system;
        let mut addresses = self.run.plans.iter().map(|plan| plan.client_listen.ip());
        let is_address_given = addresses.any(|it| self.executor.is_text_given(&it.to_string()));
        ContactEvidence {
            traffic: cluster.network().client_traffic(),
            origin: self.run.recorder.started(),
            is_leader_polled: system.capabilities().contains(&Capability::Leader),
            can_know_address: is_address_given
                || self.needs_host_names
                || self.knows_node_files()
                || system.is_elsewhere(),
            run_folder: self.run.plans[0].run_folder().to_owned(),
            knows_node_files: self.knows_node_files(),
            were_drivers_tried: !self.plan().has_role(SingletonDriver),
        }
    }

    fn knows_node_files(&self) -> bool {
        let run = self.run.plans[0].run_folder();
        self.executor.is_text_given(&plain_text(run))
    }

    /// Runs a command until it has a result. A command that visits the nodes in turn needs a result
    /// at each of them, or at any if there are standbys.
    async fn run_until_result(&self, command: &TestCommand) -> anyhow::Result<()> {
        let is_for_each = command.role.meets_faults() && self.plan().names_a_node(command);
        let count = if is_for_each {
            self.run.client_plans().len()
        } else {
            1
        };
        let mut left: Vec<usize> = (0..count).collect();

        let mut deadline = Instant::now();
        // If the faults were stopped, the suite has had its time to recover already.
        if !self.after_heal.lock().has_stopped_faults {
            deadline += self.recovery_limit;
        }
        self.executor.excuse_failures_until(deadline);

        loop {
            let mut is_excused = false;
            for node in std::mem::take(&mut left) {
                let execution = self.executor.execute(command, node).await?;
                is_excused |= execution.end == TestEnd::Excused;
                match execution.end {
                    TestEnd::NoResultCode | TestEnd::Excused => left.push(node),
                    // The run has its verdict, and the other nodes could take as long.
                    TestEnd::TimedOut => return Ok(()),
                    _ => {}
                }
            }
            let is_enough = left.is_empty() || self.plan().has_standbys && left.len() < count;
            if is_enough {
                return Ok(());
            }
            // If a failure was excused just before the deadline, the next execution decides.
            if Instant::now() >= deadline && !is_excused {
                return Ok(());
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    pub fn record(&self) -> TestRecord {
        TestRecord {
            plan: Arc::clone(&self.executor.plan),
            executions: self.executor.executions(),
            has_skipped_finally: self.must_skip_finally(),
            knows_node_files: self.knows_node_files(),
            after_heal: self.after_heal.lock().clone(),
        }
    }
}

/// Waits until this time, or until the load ends.
async fn await_turn(at: Instant, stage: &mut watch::Receiver<TestStage>) {
    tokio::select! {
        () = sleep_until(at) => {}
        _ = stage.wait_for(|stage| *stage != TestStage::Load) => {}
    }
}
