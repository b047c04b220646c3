//! Repeats the load or the suite of a failed run on a fresh system, without faults.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_cluster::lifecycle::side_services;
use tribunal_cluster::probes;
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::schedule::Schedule;
use tribunal_record::control::{ControlOutcome, Experiment, LoadCourse};
use tribunal_record::course::{Course, Symptom};
use tribunal_report::phase::Phase;
use tribunal_terminal::units::{HumanTime, plural};

use super::load::create_nemesis;
use super::rounds::{Round, RoundLoop, RoundStage, Supply, Timing};
use super::scenarios::LiveStage;
use super::scenarios::supply::calm_round;
use super::{Conductor, pressure, spawn_ticker};

/// About that of a usual scenario, so that reading back adds as much to the load.
const ROUND_TIME: Duration = Duration::from_secs(1);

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

        // The window of a rate limit may end sooner than it did in the run.
        run.recovery().set_limit(self.plan.recovery_limit() / 2);
        pressure::apply(&self.plan, run, self.live_check).await?;
        run.enter_phase(Phase::Load);
        let workers = self.spawn_workers();

        let time = self.plan.deadlines.control();
        let mut stage = LiveStage::new(self.running_load(&nemesis), Schedule::default());
        let mut supply = CalmRounds {
            run,
            goal: course,
            deadline: Instant::now() + time,
        };
        let mut own_course = Course::default();
        let mut rounds = RoundLoop::new(&self.plan, run, self.live_check, &mut own_course);
        rounds.ends_at_violation = false;
        Box::pin(rounds.run(&mut stage, &mut supply)).await?;

        let Some(breakdown) = own_course.breakdown else {
            return Ok(if stage.has_failed() {
                ControlOutcome::Failed("a node ended".to_owned())
            } else if supply.has_reached_goal() {
                ControlOutcome::Healthy
            } else {
                ControlOutcome::Incomplete(format!("it took the load for only {}", HumanTime(time)))
            });
        };

        if !matches!(breakdown.symptom, Symptom::Lapse(_)) {
            return Ok(ControlOutcome::Incomplete(breakdown.describe()));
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
            "{} after {count}",
            breakdown.describe()
        )))
    }
}

/// Rounds without faults, until the fresh system has done more than that of the run.
struct CalmRounds<'a> {
    run: &'a RunState,
    goal: LoadCourse,
    deadline: Instant,
}

impl CalmRounds<'_> {
    fn has_reached_goal(&self) -> bool {
        let meter = self.run.meter();
        let counts = [
            (meter.phase(Phase::Load).counts.ok, self.goal.successes),
            (meter.load_writes, self.goal.writes),
        ];
        counts
            .iter()
            .all(|(done, goal)| *done >= goal + goal / MARGIN_DIVISOR)
            && counts[0].0 > 0
    }
}

impl<S> Supply<S> for CalmRounds<'_> {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        if self.has_reached_goal() || Instant::now() >= self.deadline {
            return None;
        }
        Some(calm_round(ROUND_TIME, Timing::Now))
    }

    fn has_more_faults(&self, _: &S) -> bool {
        false
    }
}
