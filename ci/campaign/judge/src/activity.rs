//! Checks that enough happened for a run to mean something. This is the line `activity` of the
//! report. Its verdict is never invalid, and is unknown if faults or operations took no effect, or
//! if the run did not come to a proper end. The module `ending` has the last of these.
//!
//! Each requested kind of fault must take effect at least once, with these exceptions:
//!
//! - A series of runs, such as a soak, needs each kind in only one of its runs. `--faults all`
//!   needs only one kind.
//! - A default kind is not needed if it has nothing to hit, or if it was never tried and another
//!   fault took effect.
//! - A user's protocol may be quiet while its links are cut.
//! - A fault whose trigger point did not come does not affect the verdict, unless a scenario
//!   requires it.

mod ending;

use tribunal_nemesis::{FaultKind, FaultReport};
use tribunal_plan::Plan;
use tribunal_plan::load::LoadPlan;
use tribunal_plan::types::List;
use tribunal_record::meter::LoadMeter;
use tribunal_record::{RunRecord, untested};
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::Check;
use tribunal_terminal::output::joined;

use super::{outages, user_orders};

pub fn check(plan: &Plan, record: &RunRecord) -> Check {
    // `course` holds the run's observations, and `meter` counts its operations.
    let (course, meter) = (&record.course, &record.clients.meter);
    let faults = &course.faults;
    let effective = faults.iter().filter(|fault| fault.effective).count();
    let (ok, all) = (meter.all.ok, faults.len());
    let mut about = format!("{effective} of {all} faults took effect");
    if plan.has_clients() {
        about.insert_str(0, &format!("{ok} operations and "));
    }

    // Nothing can take effect in a cluster that has never served.
    if let Some(why) = &course.never_served
        && !course.interrupted
    {
        return Check::unknown("activity", about, FailureKind::NeverServed.because(why));
    }

    // Collect the reasons why the verdict is unknown. An unexplained outage comes first, because
    // other reasons may follow from it.
    let mut doubts = Vec::from_iter(
        course
            .uptime
            .as_ref()
            .and_then(outages::unexplained_failure),
    );
    doubts.extend(
        course
            .unreached
            .iter()
            .map(|why| FailureKind::UnreachedStep.because(why)),
    );
    doubts.extend(why_operations_had_no_effect(&plan.load, meter));

    let needed = required_kinds(plan, record, effective > 0, &mut about);
    if plan.faults.is_on_demand {
        // Under `tribunal up`, the user has asked for each fault, so each must take effect.
        doubts.extend(user_orders::faults_without_effect(course));
    } else if may_lack_kinds(plan, effective > 0) {
        let mut without_effect = needed;
        without_effect.retain(|kind| why_no_effect(*kind, faults).is_some());
        if !without_effect.is_empty() {
            about += &format!("; without effect: {}", List(without_effect));
        }
    } else {
        doubts.extend(
            needed
                .iter()
                .filter_map(|kind| why_no_effect(*kind, faults)),
        );
    }

    if let Some(flood) = &course.flood {
        // The nodes have flooded each other with messages, which explains everything else that is
        // missing.
        return Check::unknown("activity", about, FailureKind::Flood.because(flood));
    }
    doubts.extend(ending::why_incomplete(plan, record));

    let Some(first) = doubts.first() else {
        return Check::valid("activity", about);
    };
    let all_reasons = joined(doubts.iter().map(|reason| &reason.text), "; ");
    Check::unknown("activity", about, first.kind.clone().because(all_reasons))
}

/// Returns the kinds of fault that should have taken effect. Appends a remark to `about` for each
/// kind that quiet links excuse.
fn required_kinds(
    plan: &Plan,
    record: &RunRecord,
    has_any_effect: bool,
    about: &mut String,
) -> Vec<FaultKind> {
    let (course, faults) = (&record.course, &record.course.faults);
    let mut needed = plan
        .faults
        .needed_kinds(&plan.system.info, &record.schedule);
    needed.retain(|kind| !has_missed_all_triggers(*kind, faults));
    if plan.system.info.is_users_protocol() {
        for kind in needed.extract_if(.., |kind| has_met_only_quiet_links(*kind, faults)) {
            *about += &format!("; the nodes sent nothing over the links of any {kind}");
        }
    }
    if plan.faults.is_default && has_any_effect {
        // Drop the default kinds that were never tried. The report of the scenarios names them.
        needed.retain(|kind| faults.iter().any(|fault| fault.fault == *kind));
    }
    if plan.faults.playlist.is_some() || course.has_failed_round {
        // With a `playlist`, the scenarios come from a file, and state their own requirements. And
        // a failed round ends the faults, so later kinds had no chance.
        needed.clear();
    }
    needed
}

/// Returns whether the required kinds without effect are only mentioned, and raise no doubt.
fn may_lack_kinds(plan: &Plan, has_any_effect: bool) -> bool {
    // `--faults all` needs an effect from only one kind.
    let asked_for_all = plan.faults.has_all_kinds;
    if asked_for_all && has_any_effect {
        return true;
    }
    // A series needs each kind in only one of its runs. But a run that tries all kinds must have
    // some effect, even in a series.
    plan.series.can_leave_faults_to_others(asked_for_all)
}

fn why_operations_had_no_effect(load: &LoadPlan, meter: &LoadMeter) -> Vec<Failure> {
    let mut reasons = Vec::new();
    for operation in untested::operations_without_effect(load, meter) {
        let error = meter.common_error(&operation);
        let error = error.map_or_else(String::new, |error| format!(" ({error})"));
        let kind = FailureKind::OperationWithoutEffect(operation);
        reasons.push(kind.clone().because(format!("{kind}{error}")));
    }
    reasons
}

/// Returns whether every fault of this kind missed its trigger point. Trigger points are rare, so
/// that says nothing about the run. A note reports it.
fn has_missed_all_triggers(kind: FaultKind, faults: &[FaultReport]) -> bool {
    let mut of_kind = faults.iter().filter(|fault| fault.fault == kind).peekable();
    of_kind.peek().is_some() && of_kind.all(FaultReport::has_missed_moment)
}

/// Returns whether faults of this kind have cut links, and none had an effect because the nodes
/// sent nothing.
fn has_met_only_quiet_links(kind: FaultKind, faults: &[FaultReport]) -> bool {
    let mut of_kind = faults.iter().filter(|fault| fault.fault == kind);
    !of_kind.clone().any(|fault| fault.effective) && of_kind.any(FaultReport::has_met_quiet_links)
}

/// Reports a kind of fault that never took effect. One effective fault is enough: the cluster may
/// often have no leader for the others to hit.
fn why_no_effect(kind: FaultKind, faults: &[FaultReport]) -> Option<Failure> {
    let mut of_kind = faults.iter().filter(|fault| fault.fault == kind);
    if of_kind.clone().any(|fault| fault.effective) {
        return None;
    }
    let why = of_kind.find_map(|fault| fault.reason.clone());
    let why = why.map_or_else(String::new, |why| format!(" ({why})"));
    Some(FailureKind::FaultWithoutEffect(kind).because(format!("no {kind} took effect{why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    use serde_json::json;

    #[test]
    fn a_kind_of_fault_is_missing_if_none_took_effect() {
        let report = |effective: bool| -> FaultReport {
            let (outcome, reason) = match effective {
                true => ("installed", None),
                false => ("skipped", Some("no node says that it leads")),
            };
            let report = json!({
                "id": 0, "fault": "membership", "shape": null, "targets": [],
                "outcome": outcome, "reason": reason, "effective": effective,
                "healed": effective, "evidence": {"says": "", "facts": {}}, "began_ns": 0,
            });
            serde_json::from_value(report).unwrap()
        };
        let mut faults = vec![report(false); 99];
        let said = "no membership took effect (no node says that it leads)";
        assert_eq!(
            why_no_effect(FaultKind::Membership, &faults).unwrap().text,
            said
        );
        assert_eq!(
            why_no_effect(FaultKind::Kill, &faults).unwrap().text,
            "no kill took effect"
        );
        faults.push(report(true));
        assert!(why_no_effect(FaultKind::Membership, &faults).is_none());
    }
}
