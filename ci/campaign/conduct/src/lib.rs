//! Takes a cluster through the phases of a run, and returns the record. This is the third of four
//! steps: plan, start the cluster, conduct, judge.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! ```text
//!   start ── pressure ── load ─ minority down ─ heal ── quiet ── final reads ── digests ── stop
//!                         │                                                                ▲
//!                         └── Ctrl-C, a violation or a flood: heal, then straight to ──────┘
//! ```
//!
//! *Pressure* is a burst of contention without faults. The *load* has the clients and the faults.
//! In *minority down*, a few nodes stay broken while the others must serve. *Quiet* is the wait for
//! the recovery, and *digests* compares the states of the replicas. In a *flood*, the nodes send
//! each other messages without end.
//!
//! This crate decides no verdict, and [`LiveCheck`] is its only way to a checker. An error is a
//! mistake of the harness or of the user, and says nothing about the system.
//!
//! | module | holds |
//! |---|---|
//! | [`pressure`], [`contention`], [`edges`], [`load`], [`rounds`], [`scenarios`], [`overtime`], [`minority_loss`], [`shard_writes`] | the phases until everything is healed |
//! | `simulation` | replaces these phases in virtual time: episodes |
//! | [`on_demand`] | replaces these phases in `tribunal up`: faults that the user asks for |
//! | [`after_heal`], [`convergence`], [`final_reads`], [`settling`], [`extra_time`], [`digests`], [`printed_states`], [`own_ends`] | the phases after the heal |
//! | [`control`] | the same clients on a fresh system, if they may be to blame |
//! | [`own_tests`], [`jobs`] | the user's tests, and the wait for jobs, in all phases |
//! | [`recovery`], [`idle_followers`], [`leaders`], [`shares`], [`in_doubt`], [`flood`], [`machine`], [`sightings`] | the observers that run during these phases |

#![allow(missing_docs, reason = "only the program uses this crate")]
#![cfg(unix)]

#[macro_use]
extern crate tribunal_terminal;

mod after_heal;
mod contention;
mod control;
mod convergence;
mod digests;
mod edges;
mod extra_time;
mod final_reads;
mod flood;
mod idle_followers;
mod in_doubt;
pub mod jobs;
mod leaders;
mod load;
pub mod machine;
mod minority_loss;
pub mod on_demand;
mod overtime;
mod own_ends;
pub mod own_tests;
mod pressure;
pub mod printed_states;
mod recovery;
mod rounds;
mod scenarios;
pub mod settling;
mod shard_writes;
mod shares;
pub mod sightings;
#[cfg(target_os = "linux")]
mod simulation;
#[cfg(test)]
mod testing;

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::sleep;
use tribunal_cluster::lifecycle::side_services;
use tribunal_cluster::live::NodePoller;
use tribunal_cluster::readiness::{self, FirstService};
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::running::RunningCluster;
use tribunal_cluster::{cpu, tested_program};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{BoxFuture, Nemesis};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::test_plan::TestPlan;
use tribunal_record::course::{Breakdown, Course};
use tribunal_record::in_doubt::DoubtTracker;
use tribunal_record::live_check::LiveCheck;
use tribunal_record::{NodeRecord, RunRecord};
use tribunal_terminal::interrupt::Interrupt;

use self::edges::CallWatch;
use self::jobs::JobWatch;
use self::leaders::RoleLog;
use self::machine::MachineWatch;
use self::own_tests::OwnTests;
use self::shares::SharePoller;

/// Takes one run through its phases, and collects the record of what happens.
pub struct Conductor<'a> {
    /// The plan of the run. The start adds its observations to the plan, and the load adds its
    /// faults to `schedule`.
    plan: Plan,
    schedule: Schedule,
    folder: &'a RunFolder,
    live_check: &'a dyn LiveCheck,
    tests: Option<Arc<OwnTests>>,
    /// The observations so far, from which the verdict is decided.
    course: Course,
    nemesis: Option<Nemesis>,
    /// Polls the nodes for prepared transactions whose outcome they do not know.
    in_doubt: Option<NodePoller<DoubtTracker>>,
    leaders: Option<NodePoller<RoleLog>>,
    /// Polls the number of requests that each node has executed.
    shares: Option<SharePoller>,
    /// Samples the times at which nodes send data to each other.
    traffic: CallWatch,
    /// Samples how busy the host is.
    machine: MachineWatch,
    /// Checks all the time that the system serves again within its limit after a heal.
    recovery_watch: JoinSet<()>,
    /// The cluster. This field comes last, so that it is dropped after everything that uses the
    /// nodes.
    running: RunningCluster,
}

impl<'a> Conductor<'a> {
    pub fn new(
        plan: Plan,
        schedule: Schedule,
        tests: Option<TestPlan>,
        running: RunningCluster,
        folder: &'a RunFolder,
        live_check: &'a dyn LiveCheck,
    ) -> anyhow::Result<Conductor<'a>> {
        let run = &running.live.run;
        live_check.follow(&run.header, &run.recorder);
        let tests = tests
            .map(|tests| OwnTests::new(tests, &plan, run))
            .transpose()?;

        Ok(Conductor {
            recovery_watch: recovery::spawn_watch(run, plan.deadlines),
            plan,
            schedule,
            folder,
            live_check,
            tests,
            course: Course::default(),
            nemesis: None,
            in_doubt: None,
            leaders: None,
            shares: None,
            traffic: CallWatch::default(),
            machine: MachineWatch::start(),
            running,
        })
    }

    /// Goes through the phases until the cluster can be stopped.
    pub async fn run_phases(&mut self, interrupt: &mut Interrupt) -> anyhow::Result<()> {
        let _ticker = spawn_ticker(&self.running.live.run);

        let serves = tokio::select! {
            serves = self.await_service() => serves?,
            () = interrupt.wait() => false,
        };
        if serves {
            // Only a manifest with `[service.NAME]` has connections between services to check.
            let has_named_services = self.plan.system.info.stack().is_some();
            if has_named_services {
                self.traffic.start(&self.running.live);
            }
            // The plan fits the faults to the time that the system takes to start. So far, that is
            // the time until its nodes were ready. But a cluster may need far longer to serve, so
            // use that time instead. With containers or several services (`is_composed`), each
            // service keeps its own time.
            if !self.plan.system.info.is_composed() {
                let start = self.running.began.elapsed();
                self.running.start_times = [(self.plan.system.name().to_owned(), start)].into();
            }
            tokio::select! {
                tried = self.try_without_faults() => tried?,
                () = interrupt.wait() => {}
            }
        }

        #[cfg(target_os = "linux")]
        if serves && let Some(simulation) = self.plan.faults.simulation.clone() {
            self.run_episodes(&simulation, interrupt).await?;
        }
        if serves && !interrupt.is_set() && self.plan.faults.simulation.is_none() {
            // At the deadline of `--for`, the load heals its faults and ends. If that takes more
            // than a few seconds, `overdue` completes, and the load is abandoned. A run on other
            // hosts never does that, because its faults would outlast the harness.
            let is_local = !self.plan.system.info.is_remote();
            let overdue = interrupt.overdue();
            tokio::select! {
                done = self.run_load(interrupt) => done?,
                () = overdue, if is_local => {
                    self.course.faults = self.nemesis.iter().flat_map(Nemesis::reports).collect();
                }
            }
        }
        self.course.interrupted |= interrupt.is_set();

        // The phases after the heal stop early on an interrupt or a flood.
        if serves && !self.course.has_ended_early() {
            let flood = flood::await_flood(&self.plan.system, self.folder);
            tokio::select! {
                done = self.run_after_heal() => done?,
                () = interrupt.wait() => self.course.interrupted = true,
                flood = flood => self.course.flood = Some(flood),
            }
        }
        self.course.is_out_of_time = interrupt.is_out_of_time();
        Ok(())
    }

    /// Returns whether a node has exited unexpectedly.
    pub fn has_lost_node(&self) -> bool {
        !self.course.exits.is_empty()
    }

    /// Ends the run, and returns its record and the cluster. Stops the cluster unless
    /// `keeps_running`.
    pub async fn finish(mut self, keeps_running: bool) -> (RunRecord, RunningCluster) {
        self.end_clients();
        let finished_jobs = self.finished_jobs();
        let machine = self.machine.finish();
        // End the record of leaders before the nodes stop. Stopping them one after the other can
        // cause elections, which do not count.
        let RoleLog { leaders, roles, .. } = match self.leaders {
            Some(poller) => leaders::finish(poller, &self.running.live).await,
            None => RoleLog::default(),
        };

        let live = Arc::clone(&self.running.live);
        let run = &live.run;
        let served = match self.shares {
            Some(poller) => poller.finish(run).await,
            None => BTreeMap::new(),
        };
        let program =
            tested_program::find(&self.plan.system.info, &*run.system, &run.plans[0]).await;
        // Likewise, end the record of traffic first, because nodes talk while they shut down. A
        // *call* is a connection from one node to another here.
        let call_times = self.traffic.finish().await;
        let calls = live.links.observed_calls();
        if !keeps_running {
            self.running.stop().await;
        }

        let mut course = self.course;
        #[cfg(target_os = "linux")]
        if self.plan.faults.simulation.is_some() {
            let report = course.simulation.get_or_insert_default();
            simulation::add_times(report, self.running.began.elapsed());
        }
        course.exits.extend(self.running.take_exits());
        // Find the transactions that stayed in doubt for long while their coordinator was away.
        let blocked_after = self.plan.system.blocked_after();
        course.blocked = self
            .in_doubt
            .map(|doubts| doubts.state().blocked(blocked_after, &course.faults));

        let nodes = NodeRecord {
            program,
            calls,
            call_times,
            detects: run.system.detects(self.plan.system.nodes),
            leaders,
            roles,
            versions: live.version_spans(),
            maintenance: live.maintenance.counts(),
            file_calls: live.counted_calls(),
            restarts: live.restarts().events(),
            async_io_grants: live.restarts().async_io_grants(),
            troubles: run.system.troubles(),
            finished_jobs,
            side_services: side_services::describe_all(&live),
            served,
        };
        let record = RunRecord {
            schedule: self.schedule,
            timeline: run.timeline().clone(),
            course,
            clients: run.take_clients(),
            nodes,
            tests: self.tests.map(|tests| tests.record()),
            findings: run.outputs.finish(keeps_running),
            machine,
            cpu: cpu::since(self.running.cpu_before),
        };
        (record, self.running)
    }

    /// Aborts the extra clients that are still running after Ctrl-C, and the `recovery_watch`.
    ///
    /// That watch may have found a *lapse*: a kind of operation that failed for longer than the
    /// recovery limit. A lapse that came after the rounds is not in the `course` yet, so it is
    /// recorded here.
    fn end_clients(&mut self) {
        let run = &self.running.live.run;
        run.side_clients.lock().abort_all();
        self.recovery_watch.abort_all();

        // Record the lapse only if no fault excuses it. An earlier lapse, or a cluster that did not
        // serve after the heal (`stuck`), takes precedence.
        if let Some(lapse) = run.recovery().take_lapse()
            && !lapse.is_under_fault
            && self.course.lapse().is_none()
            && self.course.stuck.is_none()
        {
            let had_faults = !self.course.faults.is_empty();
            let preceding_event = had_faults.then(|| "the heal".to_owned());
            self.course.breakdown = Some(Breakdown::of_lapse(lapse, preceding_event));
        }
    }

    /// Waits until the cluster serves. Returns false if it failed to start, which the judge holds
    /// against the system.
    async fn await_service(&mut self) -> anyhow::Result<bool> {
        match readiness::await_service(&mut self.running).await? {
            FirstService::Serves => {
                self.running.live.run.outputs.note_serving();
                return Ok(true);
            }
            FirstService::Silent(why) => self.course.never_served = Some(why),
            FirstService::Crashed(event) => self.course.exits.push(event),
        }
        Ok(false)
    }

    /// Runs the user's tests and the maintenance commands once, before any fault. A failure at this
    /// stage says nothing about faults.
    async fn try_without_faults(&mut self) -> anyhow::Result<()> {
        // Let containers with a single task, such as a migration, finish before a fault can hit
        // them.
        if !self.schedule.faults.is_empty() {
            side_services::await_jobs(&self.running.live).await;
        }
        if let Some(tests) = &self.tests {
            tests.try_on(&mut self.running).await?;
        }
        // If the workload tests a job queue, check that its workers run a job at all.
        if let Some(mut queue) = JobWatch::new(&self.running.live.run, &self.plan) {
            queue.try_without_faults().await?;
        }
        self.running.live.maintenance.try_all().await
    }

    fn collect_exits(&mut self) {
        self.course.exits.extend(self.running.take_exits());
    }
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
