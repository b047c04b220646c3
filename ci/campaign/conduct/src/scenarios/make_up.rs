//! Scripts that make up for random faults that have tested too little. Every kind must take effect, and
//! an operation must succeed under a fault.

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, FaultReport};
use tribunal_record::untested;
use tribunal_scripts::Script;
use tribunal_scripts::fault_step::FaultStep;
use tribunal_scripts::player::Stage;
use tribunal_scripts::scenarios::{RANDOM, generated_step};

use super::ScenarioRun;
use super::health::Depth;

/// Outlasts an election on a busy machine, and the timeout of an operation.
const GOAL_WITHIN: &str = "8s";

/// Under one fault, the system may have no way to serve.
const TRIES: usize = 2;

impl ScenarioRun<'_> {
    /// Repeats faults that were too short for the goal or had no turn, and holds each until it is reached.
    pub(super) async fn run_make_up_rounds(&mut self) -> anyhow::Result<()> {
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
                    self.repeat(fault, "effect", &format!("no {kind} took effect"))
                        .await?;
                }
            }
        }

        for turn in 0..TRIES {
            if let Some(fault) = self.fault_without_success(turn) {
                self.repeat(fault, "success", "no operation took effect under any fault")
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
        condition: &str,
        why: &str,
    ) -> anyhow::Result<()> {
        self.load.nemesis.await_idle().await;
        self.check(RANDOM, Depth::Service).await?;
        if self.is_broken() {
            return Ok(());
        }

        let line = format!("{why}, so the load goes on with a {}", fault.fault);
        self.load.run().progress.print_line(&line);
        (fault.after, fault.since, fault.file) = (None, None, None);
        let wait = generated_step(&format!("await {condition} --within {GOAL_WITHIN}"));
        let steps = vec![FaultStep::held(&fault).into(), wait];
        self.play_once(&Script::generated(RANDOM, steps)).await
    }
}
