//! Supplies extra scripts at the end of a load with random faults, if those faults have tested too
//! little. The verdict is unknown if the load ends with one of these *lacks*:
//!
//! - A kind of fault that the run needs has never taken effect.
//! - No operation has succeeded under any fault.
//!
//! A fault may simply have been too short. So each extra script injects one of the run's faults
//! again, and holds it with the step `await effect` or `await success`. The `LiveStage`, which is
//! the running cluster with its load, plays the script.

use std::collections::BTreeMap;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, FaultReport};
use tribunal_record::untested;
use tribunal_scripts::Script;
use tribunal_scripts::fault_step::FaultStep;
use tribunal_scripts::scenarios::{RANDOM, generated_step};

use super::LiveStage;
use crate::rounds::{Round, Supply, Timing};

/// The time limit of the `await` step. It outlasts an election on a busy host, and the timeout of
/// an operation.
const AWAIT_WITHIN: &str = "8s";

/// The number of faults tried for each lack. One is not enough, because the system may have no way
/// to serve under that particular fault.
const TRIES: usize = 2;

/// The supply of the extra scripts.
#[derive(Default)]
pub struct MakeUpScripts {
    /// The number of scripts so far for each lack.
    tries: BTreeMap<Lack, usize>,
}

/// Something that the verdict needs, and that the load has not had yet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lack {
    /// A fault of this kind that takes effect.
    Effect(FaultKind),
    /// An operation that succeeds under any fault.
    Success,
}

impl MakeUpScripts {
    /// Returns a lack that the load still has and that has tries left, with the fault to try for
    /// it.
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
                (Lack::Effect(kind), earlier_tries) => {
                    stage.fault_without_effect(kind, earlier_tries)
                }
                (Lack::Success, earlier_tries) => stage.fault_without_success(earlier_tries),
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
        let wait = generated_step(&format!("await {condition} --within {AWAIT_WITHIN}"));
        let steps = vec![FaultStep::held(&fault).into(), wait];
        // The round is reported under the scenario `random`.
        Some(Round::new(Script::drawn(RANDOM, steps), Timing::Now))
    }

    fn has_more_faults(&self, stage: &LiveStage<'_>) -> bool {
        self.find_lack(stage).is_some()
    }
}

impl LiveStage<'_> {
    /// Returns a fault of this kind to inject, if none has taken effect yet. Only two cases get a
    /// try:
    ///
    /// - The fault is on an *edge*: the connections from one service to another. Its effect depends
    ///   on traffic, and the calling service may have been idle. So holding it for longer can help.
    /// - The user named the kind in `--faults`, and it was never injected. That would make the
    ///   verdict unknown. With the default kinds or `--faults all`, a kind that was never injected
    ///   does no harm, as long as some other fault took effect.
    ///
    /// Each try takes the next such fault from the plan's schedule. The journal's would not do,
    /// because it lists only the faults that have come so far.
    fn fault_without_effect(
        &self,
        kind: FaultKind,
        earlier_tries: usize,
    ) -> Option<ScheduledFault> {
        let plan = self.load.plan;
        let mut reports = self.load.nemesis.reports();
        reports.retain(|report| report.fault == kind);
        if reports.iter().any(|report| report.effective) {
            return None;
        }

        let has_user_named_kinds = !plan.faults.is_default && !plan.faults.has_all_kinds;
        let mut planned = plan.load_schedule().ok()?.faults;
        planned.retain(|it| it.fault == kind);
        let is_named_and_untried = has_user_named_kinds && reports.is_empty();
        planned.retain(|it| matches!(it.targets, Targets::Edge(_)) || is_named_and_untried);
        // `checked_rem` gives `None` if no fault is left.
        planned
            .get(earlier_tries.checked_rem(planned.len())?)
            .cloned()
    }

    /// Returns one of the faults under which an operation could have succeeded, if none succeeded
    /// under any fault.
    fn fault_without_success(&self, earlier_tries: usize) -> Option<ScheduledFault> {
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
        let report = untested.get(earlier_tries.checked_rem(untested.len())?)?;
        // A report's `id` is its fault's index among those that have come so far.
        let faults_so_far = &self.journal.schedule.faults;
        faults_so_far.get(report.id as usize).cloned()
    }
}
