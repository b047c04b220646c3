//! Checks that enough happened for a run to mean something. This is the line `activity` of the
//! report. Its verdict is never invalid, and is unknown if faults or operations took no effect, or
//! if the run did not come to a proper end.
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

use tribunal_nemesis::{FaultKind, FaultReport, node_name};
use tribunal_plan::Plan;
use tribunal_plan::load::LoadPlan;
use tribunal_plan::types::List;
use tribunal_record::course::{Course, MissedReads, Settlement, Symptom};
use tribunal_record::fault_times::fault_before;
use tribunal_record::meter::LoadMeter;
use tribunal_record::{RunRecord, untested};
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::Check;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{HumanTime, plural};

use super::liveness::does_any_serve;
use super::{circumstances, outages, thin, user_orders};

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

    // Narrow down the kinds of fault that must have taken effect.
    let mut needed = plan
        .faults
        .needed_kinds(&plan.system.info, &record.schedule);
    needed.retain(|kind| !has_missed_all_triggers(*kind, faults));
    if plan.system.info.is_users_protocol() {
        for kind in needed.extract_if(.., |kind| has_met_only_quiet_links(*kind, faults)) {
            about += &format!("; the nodes sent nothing over the links of any {kind}");
        }
    }
    if plan.faults.is_default && effective > 0 {
        // Drop the default kinds that were never tried. The report of the scenarios names them.
        needed.retain(|kind| faults.iter().any(|fault| fault.fault == *kind));
    }
    if plan.faults.playlist.is_some() || course.has_failed_round {
        // With a `playlist`, the scenarios come from a file, and state their own requirements. And
        // a failed round ends the faults, so later kinds had no chance.
        needed.clear();
    }
    // `--faults all` needs an effect from only one kind, and a series needs each kind in only one
    // of its runs. The kinds without effect are then only mentioned.
    let asked_for_all = plan.faults.has_all_kinds;
    let may_lack_kinds =
        (asked_for_all && effective > 0) || plan.series.can_leave_faults_to_others(asked_for_all);
    if plan.faults.is_on_demand {
        // Under `tribunal up`, the user has asked for each fault, so each must take effect.
        doubts.extend(user_orders::faults_without_effect(course));
    } else if may_lack_kinds {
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
    doubts.extend(why_incomplete(plan, record));

    let Some(first) = doubts.first() else {
        return Check::valid("activity", about);
    };
    let all_reasons = joined(doubts.iter().map(|reason| &reason.text), "; ");
    Check::unknown("activity", about, first.kind.clone().because(all_reasons))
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

/// Returns the reasons why the run did not come to a proper end, or tested too little. The course
/// records these ways in which a run can end badly:
///
/// | field | meaning |
/// |---|---|
/// | `interrupted` | Ctrl-C, or the deadline of `--for` |
/// | `is_abandoned` | a round stopped halfway, and its nodes were left as they were |
/// | `stopped` | a violation, or a mistake in the user's model, ended the run before its final reads |
/// | `has_failed_round` | a violation ended the rounds, and the final reads followed |
/// | `breakdown` | the system did not work again after a round |
/// | `stuck` | the cluster did not serve after the last heal |
fn why_incomplete(plan: &Plan, record: &RunRecord) -> Vec<Failure> {
    let course = &record.course;
    if course.interrupted {
        let cause = course.interruption();
        let why = format!("{cause}: the checks cover only what was recorded until then");
        return vec![FailureKind::Interrupted.because(why)];
    }

    let has_ended_at_violation = course.stopped || course.has_failed_round;
    if course.is_abandoned && has_ended_at_violation {
        // A violation has ended the run. Another check reports it, and it explains everything that
        // is missing.
        return Vec::new();
    }
    if course.is_abandoned {
        let why = "the round ended halfway, so its nodes were given up without the final reads";
        return vec![FailureKind::UnreachedStep.because(why)];
    }

    let mut reasons = Vec::new();
    for fault in &course.healing.unhealed {
        reasons.push(FailureKind::NotHealed.because(format!("not healed: {fault}")));
    }
    if course.lapse().is_some() {
        // A kind of operation failed for longer than the recovery limit. The check of liveness
        // describes that, and it explains everything that is missing.
        return reasons;
    }
    // Report any other breakdown. Without one, report a crash or a promised failover that the run
    // never reached.
    if let Some(breakdown) = &course.breakdown {
        let mut why = breakdown.describe();
        if let Some(fault) = fault_before(&course.faults, breakdown.time.start) {
            why += &format!(" ({})", circumstances::describe(fault));
        }
        // A missed failover does not end the load at once: the next round repeats its fault.
        if breakdown.symptom != Symptom::NoFailover {
            why += ", so no more faults followed";
        }
        let kind = match breakdown.symptom {
            Symptom::StaysBehind(..) => FailureKind::ReplicaBehind,
            _ => FailureKind::NoRecovery,
        };
        reasons.push(kind.because(why));
    } else if let Some(why) = &course.missed_essentials {
        reasons.push(FailureKind::UnreachedStep.because(why));
    }
    // `Shrinking` means that the system was still working off a backlog when the time was up. For a
    // job queue, these are jobs. For a user's model, they are keys whose *eventual* reads are still
    // wrong: reads that must be right only once background work is done.
    if let Settlement::Shrinking { keys, time } = course.settlement
        && plan.load.workload.has_jobs()
    {
        let (jobs, time) = (plural(keys as u64, "job"), HumanTime(time));
        reasons.push(FailureKind::Backlog.because(format!("the workers are slow: they still ran jobs after {time}, with {jobs} left; try a longer `limits.settle`")));
    } else if let Settlement::Shrinking { keys, time } = course.settlement {
        let (keys, time) = (plural(keys as u64, "key"), HumanTime(time));
        reasons.push(FailureKind::Backlog.because(format!(
            "eventual reads were still changing after {time}, with {keys} left: try a lower --rate or a \
             longer `limits.settle`, unless some work is repeated forever"
        )));
    }
    reasons.extend(why_no_final_reads(course, plan.system.client_nodes()));
    // `unanswered` is set once the final reads have taken place, even if its list is empty.
    if let (Some(_), Some(why)) = (&course.unanswered, &record.clients.unread_writes) {
        reasons.push(FailureKind::UnreadWrites.because(why));
    }
    // Give no advice about testing too little if a node never came back. That is the cause, and
    // other flags would not help.
    let is_down_for_good = !course.healing.unhealed.is_empty() && course.stuck.is_some();
    if !has_ended_at_violation && !is_down_for_good {
        reasons.extend(thin::find_reasons(plan, record));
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

/// Returns a failure if the cluster did not serve after the heal, or did not finish its final
/// reads.
fn why_no_final_reads(course: &Course, nodes: u8) -> Option<Failure> {
    if course.recovered.is_none() && !course.stopped {
        let mut why = "the cluster did not serve again in time after the heal".to_owned();
        // After an incomplete heal, add the reason here. After a complete one, the check of
        // liveness shows it.
        if let Some(stuck) = course
            .stuck
            .as_ref()
            .filter(|_| !course.healing.unhealed.is_empty())
        {
            why += &format!(": {}", stuck.why);
        }
        return Some(FailureKind::NoRecovery.because(why));
    }

    let unanswered = course.unanswered.as_ref()?;
    let has_any_served = does_any_serve(unanswered, nodes.into());
    // A node may refuse all reads, as a standby does. That is fine if another node has served them.
    // But if a node that has served before fails slowly, the failure may be a timeout, not a
    // refusal.
    let may_have_timed_out = |node: &MissedReads| node.slow && node.served;
    let is_excused =
        |node: &MissedReads| node.refused && !may_have_timed_out(node) && has_any_served;
    let silent = unanswered.iter().filter(|node| !is_excused(node));
    let silent = silent.map(|node| {
        let name = node_name(node.node);
        let (reads, first) = (node.reads, &node.first);
        let Some(error) = &node.why else {
            return format!("the final read {first} at {name} did not come to an end in time");
        };
        format!("{reads} final reads of {name} had no response in time (last: {error})")
    });

    let silent: Vec<String> = silent.collect();
    if silent.is_empty() {
        return None;
    }
    Some(FailureKind::UnfinishedFinalReads.because(silent.join(", ")))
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
