//! Repeats the load or the suite of a failed run on a fresh system, without faults.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tribunal_cluster::lifecycle::side_services;
use tribunal_cluster::probes;
use tribunal_record::control::{ControlOutcome, Experiment, LoadCourse};
use tribunal_report::phase::Phase;
use tribunal_terminal::units::{HumanTime, plural};

use super::load::create_nemesis;
use super::overtime::RunningLoad;
use super::scenarios::health::Health;
use super::{Conductor, pressure, spawn_ticker};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Probes and failed requests use up a quota too, so the control goes on for this part more.
const MARGIN_DIVISOR: u64 = 4;

impl Conductor<'_> {
    pub async fn run_control(&mut self, experiment: Experiment) -> anyhow::Result<ControlOutcome> {
        let run = Arc::clone(&self.running.live.run);
        let _ticker = spawn_ticker(&run);
        if !self.await_service().await? {
            return Ok(ControlOutcome::Incomplete("it did not start".to_owned()));
        }
        side_services::await_jobs(&self.running.live).await;

        match experiment {
            Experiment::Load(course) => self.repeat_load(course).await,
            Experiment::Suite(course) => {
                run.enter_phase(Phase::Load);
                let tests = self.tests.as_ref().expect("the run had tests");
                tests
                    .try_leftovers(course, self.plan.deadlines.overtime())
                    .await
            }
        }
    }

    async fn repeat_load(&self, course: LoadCourse) -> anyhow::Result<ControlOutcome> {
        let run = &self.running.live.run;
        let (nemesis, _errors) = create_nemesis(&self.running.live);
        let mut health = Health::new(RunningLoad {
            tests: None,
            ..self.running_load(&nemesis)
        });
        health.take_baseline().await;

        pressure::apply(&self.plan, run, self.live_check).await?;
        run.enter_phase(Phase::Load);
        let workers = self.spawn_workers();

        // The window of a rate limit may end sooner than it did in the run.
        let limit = self.plan.recovery_limit() / 2;
        let time = self.plan.deadlines.control();
        let deadline = Instant::now() + time;
        while timeout(limit, health.check_service()).await == Ok(Ok(())) {
            if run.meter().phase(Phase::Load).counts.ok
                > course.successes + course.successes / MARGIN_DIVISOR
            {
                return Ok(ControlOutcome::Healthy);
            }
            if Instant::now() >= deadline {
                return Ok(ControlOutcome::Incomplete(format!(
                    "it took the load for only {}",
                    HumanTime(time)
                )));
            }
            sleep(CHECK_INTERVAL).await;
        }

        // A server that is swamped comes back without clients, and one with a deadlock does not.
        drop(workers);
        if course.has_hung
            && probes::await_answer(run, Instant::now() + time)
                .await
                .is_err()
        {
            return Ok(ControlOutcome::Deadlocked);
        }
        let count = plural(run.meter().all.ok, "operation");
        Ok(ControlOutcome::Failed(format!(
            "it stopped serving for {} after {count}",
            HumanTime(limit)
        )))
    }
}
