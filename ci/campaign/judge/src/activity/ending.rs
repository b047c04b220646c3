//! Finds the reasons why a run did not come to a proper end, or tested too little.
//!
//! Three ways of ending make all further reasons pointless, so they return early:
//!
//! - The run was interrupted, by Ctrl-C or by the deadline of `--for`.
//! - A round stopped halfway, and its nodes were *abandoned* as they were.
//! - A *lapse* ended the load: a kind of operation failed for longer than the recovery limit.
//!
//! Any other run may have several reasons, which are listed in the order of its phases. A violation
//! is no reason here, because another line of the report shows it and decides the verdict.

use tribunal_nemesis::node_name;
use tribunal_plan::Plan;
use tribunal_record::RunRecord;
use tribunal_record::course::{Course, MissedReads, Settlement, Symptom};
use tribunal_record::fault_times::fault_before;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_terminal::units::{HumanTime, plural};

use crate::liveness::does_any_serve;
use crate::{circumstances, thin};

pub(super) fn why_incomplete(plan: &Plan, record: &RunRecord) -> Vec<Failure> {
    let course = &record.course;
    if course.interrupted {
        let cause = course.interruption();
        let why = format!("{cause}: the checks cover only what was recorded until then");
        return vec![FailureKind::Interrupted.because(why)];
    }

    // A violation ends either the whole run (`stopped`), or only its rounds. A mistake in the
    // user's model also stops the run.
    let has_ended_at_violation = course.stopped || course.has_failed_round;
    if course.is_abandoned && has_ended_at_violation {
        // The violation explains everything that is missing.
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
        // The line `liveness` reports the lapse, which explains everything else that is missing.
        return reasons;
    }

    reasons.extend(why_rounds_fell_short(course));
    reasons.extend(why_backlog_remains(plan, course));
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

/// Reports a *breakdown*: the system did not work again after a round. Without a breakdown, reports
/// a crash or a promised failover that the run should have tested and never reached.
fn why_rounds_fell_short(course: &Course) -> Option<Failure> {
    let Some(breakdown) = &course.breakdown else {
        let why = course.missed_essentials.as_ref()?;
        return Some(FailureKind::UnreachedStep.because(why));
    };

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
    Some(kind.because(why))
}

/// Reports a system that was still working off a backlog when the time was up.
fn why_backlog_remains(plan: &Plan, course: &Course) -> Option<Failure> {
    let Settlement::Shrinking { keys, time } = course.settlement else {
        return None;
    };
    if plan.load.workload.has_jobs() {
        let (jobs, time) = (plural(keys as u64, "job"), HumanTime(time));
        return Some(FailureKind::Backlog.because(format!("the workers are slow: they still ran jobs after {time}, with {jobs} left; try a longer `limits.settle`")));
    }

    // A user's model may have *eventual* reads, which must be right only once background work is
    // done.
    let (keys, time) = (plural(keys as u64, "key"), HumanTime(time));
    Some(FailureKind::Backlog.because(format!(
        "eventual reads were still changing after {time}, with {keys} left: try a lower --rate or a \
         longer `limits.settle`, unless some work is repeated forever"
    )))
}

/// Returns a failure if the cluster did not serve after the heal, or did not finish its final
/// reads.
fn why_no_final_reads(course: &Course, nodes: u8) -> Option<Failure> {
    // `recovered` is set once the cluster serves after the heal. A stopped run never waits for
    // that.
    if course.recovered.is_none() && !course.stopped {
        let mut why = "the cluster did not serve again in time after the heal".to_owned();
        // `stuck` says why not. After a complete heal, the line `liveness` already shows that.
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
    let is_excused = |node: &MissedReads| has_any_served && has_clearly_refused(node);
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

/// Returns whether a node has refused its final reads, as a standby does. That is fine if another
/// node has served them.
fn has_clearly_refused(node: &MissedReads) -> bool {
    // A client may report a timeout like a refusal. So distrust the refusals if they were slow, and
    // the node has served earlier in the run.
    let may_have_timed_out = node.slow && node.served;
    node.refused && !may_have_timed_out
}
