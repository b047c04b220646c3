//! Finds the reasons why a run tested too little: nothing took effect under faults, a node only
//! returned errors, or the cluster was down most of the time. The run has already extended its load
//! for these reasons, and more time did not help.

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::node_name;
use tribunal_plan::Plan;
use tribunal_plan::system::SystemPlan;
use tribunal_record::course::MissedReads;
use tribunal_record::meter::LoadMeter;
use tribunal_record::{RunRecord, untested};
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_terminal::units::plural;
use tribunal_workload::WorkloadInfo;

use super::outages;

/// Returns the reasons why a finished run has tested too little.
pub fn find_reasons(plan: &Plan, record: &RunRecord) -> Vec<Failure> {
    let (course, meter) = (&record.course, &record.clients.meter);
    let mut reasons = Vec::new();

    // In a steered run, a soak has written the schedule. Its faults are short and late by design,
    // and the soak has other runs. The scripts of a playlist come from a file, and say themselves
    // what must succeed.
    let needs_success = !plan.load.workload.has_only_tests()
        && !plan.series.is_steered()
        && plan.faults.playlist.is_none();
    if needs_success && lacks_success_under_faults(&plan.system, record) {
        let hint = if plan.faults.is_drawn() {
            "try other --faults or --targets, or a higher --rate"
        } else {
            "let the faults of the schedule last longer, or raise --rate"
        };
        let why = format!("no operation took effect under any fault: {hint}");
        reasons.push(FailureKind::NoSuccessUnderFaults.because(why));
    }

    reasons.extend(course.uptime.as_ref().and_then(outages::downtime_failure));

    let (info, workload) = (&plan.system.info, plan.load.workload);
    // `unanswered` is set once the final reads have taken place, so every node has had its chance
    // to serve.
    if let Some(missed) = &course.unanswered
        && untested::must_every_node_serve(info, workload)
    {
        reasons.extend(nodes_that_only_fail(info, workload, meter));
        reasons.extend(nodes_that_stopped_serving(missed, meter));
    }
    reasons
}

/// Returns whether an operation could have taken effect under a fault, and none did.
pub fn lacks_success_under_faults(system: &SystemPlan, record: &RunRecord) -> bool {
    // The list is empty if any fault had a success, or if no fault allowed one.
    !untested::untested_faults(system, &record.clients.exposure, &record.course.faults).is_empty()
}

fn nodes_that_only_fail(
    info: &SystemInfo,
    workload: &WorkloadInfo,
    meter: &LoadMeter,
) -> Vec<Failure> {
    // A standby refuses all clients while another node serves. Suggest `standbys` only if another
    // node has served, and there is a manifest to edit.
    let has_primary = meter.by_node().values().any(|it| it.successes > 0);
    let hint = match info.client_service() {
        Some(service) if has_primary => {
            let table = service.table_name();
            format!("; if it is a standby, set `standbys = true` under {table}")
        }
        _ => String::new(),
    };

    let mut failures = Vec::new();
    for node in untested::failing_nodes(info, workload, meter) {
        let answers = &meter.by_node()[&node];
        let (node, count) = (node_name(node), plural(answers.errors, "operation"));
        let error = &answers.last_error;
        failures.push(FailureKind::NodeOnlyFails.because(format!(
            "{node} answered {count} with an error and none with success (last: {error}){hint}"
        )));
    }
    failures
}

/// Describes the nodes that had successes, and then refused their final reads. These are probably
/// broken, and `standbys = true` would hide that.
fn nodes_that_stopped_serving(missed: &[MissedReads], meter: &LoadMeter) -> Vec<Failure> {
    let mut failures = Vec::new();
    let followers = meter.last_responses.followers();
    for reads in missed.iter().filter(|reads| reads.refused) {
        let answers = meter.by_node().get(&reads.node);
        // A node that has lost the leadership rightly refuses, and sends its clients to the new
        // leader.
        if answers.is_some_and(|it| it.successes > 0) && !followers.contains(&reads.node) {
            let node = node_name(reads.node);
            let error = reads.why.as_deref().unwrap_or_default();
            let why = format!(
                "{node} had served, and then refused its final reads ({error}); see its log"
            );
            failures.push(FailureKind::NodeOnlyFails.because(why));
        }
    }
    failures
}
