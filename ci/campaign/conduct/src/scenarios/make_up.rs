//! Supplies extra scripts at the end of a load with random faults, if those faults have tested too
//! little. The load has two *goals*: the kinds of fault that the run needs must take effect, and an
//! operation must succeed under a fault. Otherwise the verdict is unknown.
//!
//! Each extra script has two steps: inject one of the run's faults again, and hold it until the
//! goal is reached. The `LiveStage` plays it on the cluster.

use std::collections::BTreeMap;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, FaultReport};
use tribunal_record::untested;
use tribunal_scripts::Script;
use tribunal_scripts::fault_step::FaultStep;
use tribunal_scripts::scenarios::{RANDOM, generated_step};

use super::LiveStage;
use crate::rounds::{Round, Supply, Timing};

/// The time limit for the goal. It outlasts an election on a busy host, and the timeout of an
/// operation.
const GOAL_WITHIN: &str = "8s";

/// The number of faults tried for each goal. Under one fault, the system may have no way to serve.
const TRIES: usize = 2;

/// Repeats faults that were too short for their goal or were never injected, and holds each until
/// the goal is reached.
#[derive(Default)]
pub struct MakeUpScripts {
    tries: BTreeMap<Lack, usize>,
}

/// A goal that the load has not reached: an effect of a kind of fault, or a success under any
/// fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lack {
    Effect(FaultKind),
    Success,
}

impl MakeUpScripts {
    /// Returns a goal that is not reached and has tries left, with the fault to try for it.
    fn find_lack(&self, stage: &LiveStage<'_>) -> Option<(Lack, ScheduledFault)> {
        // More time is useless if a node has crashed, or if the rate is too low for another
        // operation.
        if !stage.load.can_gain_from_time() {
            return None;
        }

        let plan = stage.load.plan;
        let kinds = plan
            .faults
            .needed_kinds(&plan.system.info, &stage.journal.schedule);
        let mut lacks = kinds.into_iter().map(Lack::Effect).chain([Lack::Success]);
        lacks.find_map(|lack| {
            let fault = match (lack, self.tries.get(&lack).copied().unwrap_or(0)) {
                (_, TRIES..) => None,
                (Lack::Effect(kind), turn) => stage.fault_without_effect(kind, turn),
                (Lack::Success, turn) => stage.fault_without_success(turn),
            };
            Some((lack, fault?))
        })
    }
}

impl Supply<LiveStage<'_>> for MakeUpScripts {
    async fn next_round(&mut self, stage: &mut LiveStage<'_>) -> Option<Round> {
        let (lack, mut fault) = self.find_lack(stage)?;
        *self.tries.entry(lack).or_default() += 1;

        let (condition, why) = match lack {
            Lack::Effect(kind) => ("effect", format!("no {kind} took effect")),
            Lack::Success => (
                "success",
                "no operation took effect under any fault".to_owned(),
            ),
        };
        let line = format!("{why}, so the load goes on with a {}", fault.fault);
        stage.load.run().progress.print_line(&line);

        // Drop the trigger point and its conditions, `since` and `file`, so that the fault begins
        // at once.
        (fault.after, fault.since, fault.file) = (None, None, None);
        let wait = generated_step(&format!("await {condition} --within {GOAL_WITHIN}"));
        let steps = vec![FaultStep::held(&fault).into(), wait];
        // The round is reported under the scenario `random`.
        Some(Round::new(Script::drawn(RANDOM, steps), Timing::Now))
    }

    fn has_more_faults(&self, stage: &LiveStage<'_>) -> bool {
        self.find_lack(stage).is_some()
    }
}

impl LiveStage<'_> {
    /// Returns a fault of a kind without effect: one that was never injected, or that hit an edge
    /// (the connections from one service to another) while its caller was idle.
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
        // A fault on an edge may take effect if it is held for longer. Any other fault gets a try
        // only if its kind was never injected, and the user named it. The verdict does not need a
        // default kind that was never injected, nor every kind of `--faults all`.
        let is_named_and_untried = is_named && reports.is_empty();
        faults.retain(|it| matches!(it.targets, Targets::Edge(_)) || is_named_and_untried);
        faults.get(turn.checked_rem(faults.len())?).cloned()
    }

    /// Returns one of the faults under which an operation could have succeeded, if none succeeded
    /// under any fault.
    fn fault_without_success(&self, turn: usize) -> Option<ScheduledFault> {
        let (system, reports) = (&self.load.plan.system, self.load.nemesis.reports());
        let untested: Vec<&FaultReport> = match self.load.tests {
            // The user's tests are the only clients, so one of them must have a result under a
            // fault.
            Some(tests) if !self.layout.has_workload => {
                untested::faults_without_result(system, &tests.record(), &reports)
            }
            // `exposure` records which operations of the workload met which faults.
            _ => untested::untested_faults(system, &self.load.run().exposure(), &reports),
        };
        let report = untested.get(turn.checked_rem(untested.len())?)?;
        self.journal
            .schedule
            .faults
            .get(report.id as usize)
            .cloned()
    }
}
