//! Writes the notes on single faults: faults that had no effect, came late, or tested only a part
//! of a disk.

use std::collections::BTreeSet;

use tribunal_histories::Value;
use tribunal_nemesis::FaultReport;
use tribunal_nemesis::report::{LATE, UNTESTED_DISKS};
use tribunal_plan::Plan;
use tribunal_record::course::Course;
use tribunal_terminal::units::HumanTime;

/// Returns the faults that need a note if they had no effect.
///
/// An optional scenario reports by itself that it missed its aim, so its faults need no note. But
/// no scenario says why a power loss left a disk untested, so such a fault is kept.
pub(super) fn faults_not_left_to_scenarios(plan: &Plan, course: &Course) -> Vec<FaultReport> {
    let mut faults = course.faults.clone();
    let are_all_scenarios_optional = match &plan.faults.playlist {
        Some(from_file) => from_file.scripts.iter().all(|it| it.is_optional),
        // Generated scenarios are always optional.
        None => plan.faults.has_scripts(),
    };
    if are_all_scenarios_optional {
        let is_reported_by_scenario = |fault: &FaultReport| {
            plan.faults.is_scripted(fault.fault)
                && !fault.evidence.facts.contains_key(UNTESTED_DISKS)
        };
        faults.retain(|it| !is_reported_by_scenario(it));
    }
    faults
}

/// Returns notes on the faults that did not take effect, with the reasons.
pub(super) fn ineffective_faults(faults: &[FaultReport]) -> Vec<String> {
    let without: Vec<&FaultReport> = faults.iter().filter(|fault| !fault.effective).collect();
    let why = |fault: &FaultReport| fault.reason.clone().unwrap_or("no evidence".to_owned());
    let note = |alike: &[&FaultReport]| {
        let who = match alike.len() - 1 {
            0 => String::new(),
            1 => " and a later one".to_owned(),
            more => format!(" and {more} later ones"),
        };
        let (id, kind, why) = (alike[0].id, alike[0].fault, why(alike[0]));
        format!("fault {id} ({kind}){who} did not take effect: {why}")
    };
    // Merge neighbours with the same reason, because a load that ended early leaves many of them.
    let alike = without.chunk_by(|one, next| why(one) == why(next));
    alike.map(note).collect()
}

/// Returns the reasons why a power loss that took effect has not tested all of a disk. A power loss
/// without any effect has a note of its own.
pub(super) fn untested_disks(faults: &[FaultReport]) -> BTreeSet<String> {
    let effective = faults.iter().filter(|fault| fault.effective);
    let partial = effective.filter(|fault| fault.evidence.facts.contains_key(UNTESTED_DISKS));
    partial.filter_map(|fault| fault.reason.clone()).collect()
}

/// Reports a fault that did not begin when its schedule says.
pub(super) fn late_fault_note(fault: &FaultReport) -> Option<String> {
    let Value::Int(late_ms) = fault.evidence.facts.get(LATE)? else {
        return None;
    };
    let (id, kind) = (fault.id, fault.fault);
    let late = HumanTime::secs(*late_ms as f64 / 1e3);
    Some(format!(
        "fault {id} ({kind}) was {late} late: it had to wait until another fault released its nodes, \
         or until a node had its role"
    ))
}
