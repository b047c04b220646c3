//! Finds the reasons why a run tested too little: nothing took effect under faults, a node only
//! returned errors, or the cluster was down most of the time. Any such reason keeps the run from
//! being valid: its check `activity` is then unknown. The run has already extended its load for
//! these reasons, and more time did not help.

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

    // Some operation must succeed under a fault, with three exceptions:
    //
    // - The user's tests are the only clients. They have a check of their own for this.
    // - A soak has written the run's faults, to hit a trigger point. Such faults are short and late
    //   by design, and other runs of the soak test the operations under faults.
    // - The scenarios come from a campaign file. Their steps say what must succeed.
    let has_only_tests = plan.load.workload.has_only_tests();
    let is_written_by_soak = plan.series.is_steered();
    let has_file_scenarios = plan.faults.playlist.is_some();
    let needs_success = !has_only_tests && !is_written_by_soak && !has_file_scenarios;
    if needs_success && lacks_success_under_faults(&plan.system, record) {
        let generates_faults = plan.faults.is_drawn();
        let hint = if generates_faults {
            "try other --faults or --targets, or a higher --rate"
        } else {
            "let the faults of the schedule last longer, or raise --rate"
        };
        let why = format!("no operation took effect under any fault: {hint}");
        reasons.push(FailureKind::NoSuccessUnderFaults.because(why));
    }

    reasons.extend(course.uptime.as_ref().and_then(outages::downtime_failure));

    let (info, workload) = (&plan.system.info, plan.load.workload);
    // Judge single nodes only after the final reads, which give every node its chance to serve. The
    // list of the nodes that missed some is `None` until then.
    let missed_final_reads = &course.unanswered;
    if let Some(missed) = missed_final_reads
        && untested::must_every_node_serve(info, workload)
    {
        reasons.extend(nodes_that_only_fail(info, workload, meter));
        reasons.extend(nodes_that_stopped_serving(missed, meter));
    }
    reasons
}

/// Returns whether an operation could have taken effect under a fault, and none did.
pub fn lacks_success_under_faults(system: &SystemPlan, record: &RunRecord) -> bool {
    let (exposure, faults) = (&record.clients.exposure, &record.course.faults);
    // The faults during which an operation could have succeeded. The list is empty if there was no
    // such fault, and also if an operation did succeed during any fault.
    let missed_chances = untested::untested_faults(system, exposure, faults);
    !missed_chances.is_empty()
}

/// Describes the nodes that have responded only with errors, except followers.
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
