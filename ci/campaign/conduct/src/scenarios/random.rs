//! The scenario of random, overlapping faults. Its goal is that every kind takes effect, and that an
//! operation succeeds under a fault.

use std::time::Duration;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{BoxFuture, FaultKind, FaultReport};
use tribunal_plan::scenarios::{Goal, RANDOM, Step};
use tribunal_record::untested;

use super::ScenarioRun;
use super::casting::Script;
use super::health::Depth;
use super::tally::require_effect;

/// Outlasts an election on a busy machine, and the timeout of an operation.
const GOAL_WITHIN: Duration = Duration::from_secs(8);

/// Under one fault, the system may have no way to serve.
const TRIES: usize = 2;

impl ScenarioRun<'_> {
    /// Carries out the schedule of a load that has no scripts.
    pub(super) async fn run_whole_schedule(&mut self) -> anyhow::Result<()> {
        let plan = self.load.plan;
        if self.layout.has_jobs {
            return self.run_in_parts(0).await;
        }
        if plan.is_paced() {
            self.health.take_baseline().await;
            self.run_in_parts(0).await?;
            return self.check(RANDOM, Depth::Service).await;
        }
        if self.load.tests.is_some_and(|it| it.shows_recovery_only()) {
            return self.run_in_parts(0).await;
        }

        // The heal at the end of the load ends whatever is late.
        let (nemesis, schedule, window) = (
            self.load.nemesis.clone(),
            self.journal.schedule.clone(),
            plan.fault_window(),
        );
        let carry_out = async move { nemesis.run_within(&schedule, window).await };
        tokio::spawn(Box::pin(carry_out) as BoxFuture<'static, ()>);
        Ok(())
    }

    /// Carries out these faults between scripts. Their times count from now.
    pub(super) async fn run_random(&mut self, faults: Vec<ScheduledFault>) -> anyhow::Result<()> {
        self.load.run().progress.set_scenario(RANDOM);
        let first = self.journal.len();
        self.journal.schedule.faults.extend(faults);
        self.journal.postpone(first, self.journal.now());
        self.run_in_parts(first).await?;

        let mut reports =
            (first..self.journal.len()).filter_map(|id| self.load.nemesis.report(id as u64));
        self.tally
            .add(RANDOM, require_effect(reports.any(|it| it.effective)));
        self.check(RANDOM, Depth::Service).await?;
        self.check(RANDOM, Depth::BackgroundWork).await
    }

    /// Repeats faults that were too short for the goal or had no turn, and holds each until it is reached.
    pub(super) async fn pursue_effects(&mut self) -> anyhow::Result<()> {
        let plan = self.load.plan;
        if !self.load.can_gain_from_time() {
            return Ok(());
        }

        for kind in plan
            .faults
            .needed_kinds(&plan.system.info, &self.journal.schedule)
        {
            for turn in 0..TRIES {
                if let Some(fault) = self.fault_without_effect(kind, turn) {
                    self.repeat(
                        fault,
                        Step::AwaitEffect(GOAL_WITHIN),
                        &format!("no {kind} took effect"),
                    )
                    .await?;
                }
            }
        }

        for turn in 0..TRIES {
            if let Some(fault) = self.fault_without_success(turn) {
                let wait = Step::Linger(Goal::AnySuccess, GOAL_WITHIN);
                self.repeat(fault, wait, "no operation took effect under any fault")
                    .await?;
            }
        }
        Ok(())
    }

    /// A fault of a kind that has had no turn, or has been on an edge while its caller was resting.
    fn fault_without_effect(&self, kind: FaultKind, turn: usize) -> Option<ScheduledFault> {
        let plan = self.load.plan;
        let mut reports = self.load.nemesis.reports();
        reports.retain(|report| report.fault == kind);
        if reports.iter().any(|report| report.effective) {
            return None;
        }

        let is_named = !plan.faults.is_default && !plan.faults.has_all_kinds;
        let mut faults = plan.load_schedule().ok()?.faults;
        faults.retain(|it| it.fault == kind);
        faults
            .retain(|it| matches!(it.targets, Targets::Edge(_)) || is_named && reports.is_empty());
        faults.get(turn.checked_rem(faults.len())?).cloned()
    }

    /// One of the faults under which an operation could have succeeded, if none did under any.
    fn fault_without_success(&self, turn: usize) -> Option<ScheduledFault> {
        let (system, reports) = (&self.load.plan.system, self.load.nemesis.reports());
        let untested: Vec<&FaultReport> = match self.load.tests {
            Some(tests) if !self.layout.has_workload => {
                untested::faults_without_result(system, &tests.record(), &reports)
            }
            _ => untested::untested_faults(system, &self.load.run().exposure(), &reports),
        };
        let report = untested.get(turn.checked_rem(untested.len())?)?;
        self.journal
            .schedule
            .faults
            .get(report.id as usize)
            .cloned()
    }

    async fn repeat(
        &mut self,
        mut fault: ScheduledFault,
        wait: Step,
        why: &str,
    ) -> anyhow::Result<()> {
        self.load.nemesis.await_idle().await;
        self.check(RANDOM, Depth::Service).await?;
        if self.is_over() {
            return Ok(());
        }

        let line = format!("{why}, so the load goes on with a {}", fault.fault);
        self.load.run().progress.print_line(&line);
        (fault.after, fault.since, fault.file) = (None, None, None);
        let script = Script {
            steps: vec![Step::Hold(fault), wait],
            service: 0,
            leader: None,
            calm: Duration::ZERO,
        };

        // The judge reports what is still missing.
        self.play(script).await.map(drop)
    }
}
