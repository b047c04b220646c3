//! Excuses violations under faults outside the system's contract. A fault that the system does not
//! claim to survive proves nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::{FaultKind, FaultReport, Outcome};
use tribunal_plan::Plan;
use tribunal_plan::contract::beyond_contract_reason;
use tribunal_plan::types::List;
use tribunal_record::RunRecord;
use tribunal_record::course::Course;
use tribunal_record::fault_times::faults_during;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::Check;

/// Returns the kinds of fault in a run that the system does not claim to survive.
pub fn unpromised_kinds(plan: &Plan, record: &RunRecord) -> Vec<FaultKind> {
    let (system, faults) = (&plan.system, &record.course.faults);
    let mut schedule = record.schedule.clone();
    // True if the run played its faults in rounds that each waited for the system.
    if plan.is_recorded_as_scripts() {
        // Ignore the trigger points. A round waits for them, so their faults cannot overlap those
        // of later rounds.
        schedule.faults.iter_mut().for_each(|it| it.after = None);
    }

    let was_injected = |index: &usize| {
        let is_it = |report: &&FaultReport| report.id == *index as u64;
        let report = faults.iter().find(is_it);
        report.is_some_and(|report| report.outcome != Outcome::Skipped)
    };
    // The index after the end of the list means the schedule's `last` fault, which keeps a few
    // nodes broken at the end.
    let kind = |index: usize| match schedule.faults.get(index) {
        Some(fault) => Some(fault.fault),
        None => schedule.last.as_ref().map(|last| last.fault),
    };

    let unpromised = system.unpromised_faults(&schedule).into_iter();
    let mut kinds: BTreeSet<FaultKind> = unpromised.filter(was_injected).filter_map(kind).collect();

    let played = (0..schedule.faults.len())
        .filter(was_injected)
        .map(|index| schedule.faults[index].clone());
    // Damaged files stay damaged after their fault, so they add up even if the faults never
    // overlap.
    if plan.has_unpromised_damage(&Vec::from_iter(played)) {
        kinds.insert(FaultKind::Damage);
    }
    kinds.into_iter().collect()
}

/// Returns whether a violation was certain before the first fault of these kinds began, so that
/// none of them can be its cause.
pub fn precedes_faults(check: &Check, course: &Course, kinds: &[FaultKind]) -> bool {
    let Some(certain_at) = check.certain_at else {
        return false;
    };
    let earlier = faults_during(&course.faults, Duration::ZERO, certain_at);
    !earlier.iter().any(|it| kinds.contains(&it.fault))
}

/// Returns the excuse for a violation, or `None` if the system claims to survive all faults of the
/// run.
pub fn excuse(check: &Check, system: &str, unpromised: &[FaultKind]) -> Option<Failure> {
    if unpromised.is_empty() {
        return None;
    }
    let faults = List(unpromised.to_vec()).to_string();
    let what = check.says.as_ref().unwrap_or(&check.about);
    Some(FailureKind::BeyondContract.because(beyond_contract_reason(what, system, &faults)))
}
