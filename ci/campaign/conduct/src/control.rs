//! Runs the *control* of a run whose system did not recover. The faults may not be the cause: the
//! load may have filled a queue or hit a rate limit. Or the user's test command, the *suite*, may
//! trip over data that it left behind itself. So the control repeats the load or the suite on a
//! fresh system, without faults. If that fails too, the system may not be to blame.
//!
//! A suite is executed one more time than it passed in the run. The control then kills it partway
//! through, at several points, and the suite must pass after each kill.
//!
//! A load goes on until more operations have succeeded than in the run. A *lapse* is a time in
//! which the system serves nothing for longer than the *recovery limit*, the time that it has to
//! serve again after a heal. The outcomes are:
//!
//! | the fresh system | outcome |
//! |---|---|
//! | takes the whole load | `Healthy` |
//! | has a lapse, or loses a node | `Failed` |
//! | has a lapse, and still hangs when its clients have stopped (`time_to_watch`) | `Deadlocked` |
//! | fails in another way, or needs too long for the load | `Incomplete` |
//!
//! By default, the recovery limit is 30 s, the load may take two minutes, and a deadlock must last
//! at least 65 s.
//!
//! A run that had no fault needs no fresh system; see `watch_faultless_hang`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_cluster::lifecycle::side_services;
use tribunal_cluster::probes;
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::schedule::Schedule;
use tribunal_plan::Plan;
use tribunal_record::control::{ControlOutcome, Experiment, LoadCourse, find_faultless_hang};
use tribunal_record::course::{Course, Symptom};
use tribunal_report::phase::Phase;
use tribunal_terminal::units::{HumanTime, plural};

use super::load::create_nemesis;
use super::rounds::{Round, RoundLoop, RoundStage, Supply, Timing};
use super::scenarios::LiveStage;
use super::scenarios::supply::calm_round;
use super::{Conductor, pressure, spawn_ticker};

/// The length of a control round. It is about that of a usual scenario, so that reading back adds
/// as much to the load.
const ROUND_TIME: Duration = Duration::from_secs(1);

/// The control does a quarter more operations than the run. A server may have a quota of requests,
/// and the run's probes and failed requests used that up too.
const MARGIN_DIVISOR: u64 = 4;

/// The time by which `probes::await_answer` may overrun its deadline, because it sleeps between
/// its probes.
const LAST_PROBE_TIME: Duration = Duration::from_secs(1);

impl Conductor<'_> {
    /// Uses a run without faults as its own control, if all its nodes hang. The only open question
    /// is whether they recover once the clients stop.
    pub async fn watch_faultless_hang(&mut self) {
        let run = &self.running.live.run;
        // `self.course` has the observations of this run. A `LoadCourse` is the amount of work that
        // it did before its outage.
        let load = LoadCourse::before_outage(&self.plan, &self.course, &run.meter());
        let (Some(load), Some(lapse)) = (load, find_faultless_hang(&self.plan, &self.course))
        else {
            return;
        };

        let time = time_to_watch(&self.plan, &lapse.time, run.now());
        run.progress.print_line(&format!(
            "requests keep hanging; waiting at most {} for the system to come back without clients",
            HumanTime(time)
        ));
        let outcome = match probes::await_answer(run, Instant::now() + time).await {
            Ok(()) => ControlOutcome::CameBack,
            Err(_) => ControlOutcome::StayedHung,
        };
        self.course.control = Some((Experiment::Load(load), outcome));
    }

    /// Repeats the load or the suite (the `experiment`) on this fresh system, with waits that end
    /// before `end`. The caller enforces that time.
    pub async fn run_control(
        &mut self,
        experiment: Experiment,
        end: Instant,
    ) -> anyhow::Result<ControlOutcome> {
        let run = Arc::clone(&self.running.live.run);
        let _ticker = spawn_ticker(&run);
        if !self.await_service().await? {
            return Ok(ControlOutcome::Incomplete("it did not start".to_owned()));
        }
        side_services::await_jobs(&self.running.live).await;

        match experiment {
            Experiment::Load(failed_load) => self.repeat_load(failed_load, end).await,
            Experiment::Suite(failed_suite) => {
                run.enter_phase(Phase::Load);
                let tests = self.tests.as_ref().expect("the run had tests");
                // Check whether the data that earlier or killed executions leave behind makes the
                // suite fail.
                tests
                    .try_leftovers(failed_suite, self.plan.deadlines.overtime())
                    .await
            }
        }
    }

    /// Repeats the load of the failed run. `failed_load` is the work that it did before its outage.
    async fn repeat_load(
        &self,
        failed_load: LoadCourse,
        end: Instant,
    ) -> anyhow::Result<ControlOutcome> {
        let run = &self.running.live.run;
        let (nemesis, _errors) = create_nemesis(&self.running.live);

        // Halve the recovery limit. If the server limits its rate, it may refuse requests for a
        // shorter time here than in the run, and that outage must still be noticed.
        run.recovery().set_limit(self.plan.recovery_limit() / 2);
        // Repeat the run's pressure phase, if it had one: many clients that race for a few keys.
        pressure::apply(&self.plan, run, self.live_check).await?;
        run.enter_phase(Phase::Load);
        let workers = self.spawn_workers();

        let time_left = end.saturating_duration_since(Instant::now());
        // Leave enough time before `end` to detect a lapse.
        let available = time_left.saturating_sub(self.plan.recovery_limit());
        let load_time = available.min(self.plan.deadlines.control());

        // Use the same loop of rounds as the run did, so that the reads after each round recur too.
        let mut stage = LiveStage::new(self.running_load(&nemesis), Schedule::default());
        let mut supply = CalmRounds {
            run,
            failed_load,
            deadline: Instant::now() + load_time,
        };
        let mut observed = Course::default();
        let mut rounds = RoundLoop::new(&self.plan, run, self.live_check, &mut observed);
        rounds.ends_at_violation = false;
        Box::pin(rounds.run(&mut stage, &mut supply)).await?;

        // A breakdown is a round after which the system did not work. A lapse is one of its
        // symptoms.
        let Some(breakdown) = observed.breakdown else {
            return Ok(if stage.has_failed() {
                ControlOutcome::Failed("a node ended".to_owned())
            } else if supply.has_done_enough() {
                ControlOutcome::Healthy
            } else {
                ControlOutcome::Incomplete(format!(
                    "it took the load for only {}",
                    HumanTime(load_time)
                ))
            });
        };

        if !matches!(breakdown.symptom, Symptom::Lapse(_)) {
            return Ok(ControlOutcome::Incomplete(breakdown.describe()));
        }

        // Stop the clients. An overloaded server then recovers, and a deadlocked one does not.
        drop(workers);
        let watch_end = Instant::now() + time_to_watch(&self.plan, &breakdown.time, run.now());
        // Look for a deadlock only if the failed run looked like one: its last requests got no
        // response, rather than an error. The whole watch must also fit in before `end`.
        let has_time_to_watch = || watch_end + LAST_PROBE_TIME <= end;
        if failed_load.has_hung
            && has_time_to_watch()
            && probes::await_answer(run, watch_end).await.is_err()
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

/// Returns how much longer to watch a system that hangs, once its clients have stopped. Two
/// harmless causes must have had time to pass before the hang counts as a deadlock:
///
/// - A rate limit. Most count by the minute, and that minute began before the hang did.
/// - A long queue of requests. It shrinks only after the clients have stopped.
fn time_to_watch(plan: &Plan, hang: &Range<Duration>, now: Duration) -> Duration {
    let rate_limit_over = hang.start + plan.deadlines.hang();
    let queue_drained = hang.end + plan.recovery_limit();
    rate_limit_over.max(queue_drained).saturating_sub(now)
}

/// Supplies rounds without faults, until the fresh system has done more work than the system of the
/// failed run.
struct CalmRounds<'a> {
    run: &'a RunState,
    failed_load: LoadCourse,
    deadline: Instant,
}

impl CalmRounds<'_> {
    fn has_done_enough(&self) -> bool {
        let meter = self.run.meter();
        let successes = meter.phase(Phase::Load).counts.ok;
        let has_margin = |done: u64, in_run: u64| done >= in_run + in_run / MARGIN_DIVISOR;
        // Also require one successful operation, in case the failed run had none.
        has_margin(successes, self.failed_load.successes)
            && has_margin(meter.load_writes, self.failed_load.writes)
            && successes > 0
    }
}

impl<S> Supply<S> for CalmRounds<'_> {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        if self.has_done_enough() || Instant::now() >= self.deadline {
            return None;
        }
        Some(calm_round(ROUND_TIME, Timing::Now))
    }

    fn has_more_faults(&self, _: &S) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn a_hang_is_watched_for_a_minute_from_its_start_and_for_the_recovery_limit() {
        let plan = resolved(json!({ "system": "etcd", "seed": 1 })).unwrap();
        for (from, until, now, expected) in [(1, 16, 16, 50), (1, 31, 40, 26), (0, 60, 60, 30)] {
            let [from, until, now] = [from, until, now].map(Duration::from_secs);
            assert_eq!(
                time_to_watch(&plan, &(from..until), now).as_secs(),
                expected
            );
        }
    }
}
