//! Runs that test too little: nothing takes effect under faults, a node only returns errors, or the
//! cluster is down most of the time.
//!
//! While one of these holds, the load goes on (`overtime`). If it still holds in the end, the
//! verdict is unknown.

use std::collections::BTreeSet;

use tribunal_nemesis::{FaultKind, FaultReport, FaultScope, node_name, parse_node};

use super::circumstances::faults_during;
use super::own_tests::has_result_under_fault;
use super::uptime::LoadUptime;
use crate::campaign::Campaign;
use crate::campaign::cluster::fault_exposure::FaultExposure;
use crate::campaign::cluster::run_state::RunState;
use crate::campaign::conduct::RunRecord;
use crate::campaign::own_tests::TestRecord;
use crate::report::failure::{Failure, FailureKind};
use crate::terminal::units::{HumanTime, plural};

/// The reasons why a run that is over has tested too little.
pub fn find_reasons(campaign: &Campaign, run: &RunState, record: &RunRecord) -> Vec<Failure> {
    let mut reasons = Vec::new();

    if !untested_faults(campaign, &run.exposure(), &record.faults).is_empty() {
        let hint = match campaign.schedule {
            Some(_) => "let the faults of the schedule last longer, or raise --rate",
            None => "try other --faults or --targets, or a higher --rate",
        };
        let why = format!("no operation took effect under any fault: {hint}");
        reasons.push(FailureKind::NoSuccessUnderFaults.because(why));
    }

    reasons.extend(
        record
            .uptime
            .as_ref()
            .and_then(LoadUptime::downtime_failure),
    );

    for stopped in run.meter().stopped_operations() {
        let (f, since, error) = (stopped.f, HumanTime(stopped.last_ok), stopped.last_error);
        let why = format!(
            "no {f} took effect after {since}, although other operations did and no fault was in \
             place (last: {error})"
        );
        reasons.push(FailureKind::OperationStopped(f).because(why));
    }

    if record.unanswered.is_some() && !has_only_one_primary(campaign, record) {
        let failing = failing_nodes(campaign, run).into_iter();
        reasons.extend(failing.map(|why| FailureKind::NodeOnlyFails.because(why)));
        reasons.extend(nodes_that_stopped_serving(campaign, run, record));
    }
    reasons
}

/// The faults under which an operation could have taken effect, if none took effect under any.
pub fn untested_faults<'a>(
    campaign: &Campaign,
    exposure: &FaultExposure,
    faults: &'a [FaultReport],
) -> Vec<&'a FaultReport> {
    if exposure.has_success_under(faults) || campaign.workload().has_only_tests() {
        return Vec::new();
    }
    let effective = faults.iter().filter(|fault| fault.effective);
    effective
        .filter(|fault| can_serve_under(campaign, fault))
        .collect()
}

/// The faults that executions of the user's tests met, if none of these executions has a result.
/// One that is still running is left out: it may have its result after the heal.
pub fn faults_without_result<'a>(
    campaign: &Campaign,
    tests: &TestRecord,
    faults: &'a [FaultReport],
) -> Vec<&'a FaultReport> {
    let executions = || tests.executions.iter();
    if executions().any(|execution| has_result_under_fault(execution, faults)) {
        return Vec::new();
    }

    let met = executions().flat_map(|it| faults_during(faults, it.began, it.ended));
    let met: BTreeSet<u64> = met.map(|fault| fault.id).collect();
    let effective = faults.iter().filter(|fault| fault.effective);
    effective
        .filter(|fault| met.contains(&fault.id) && leaves_majority(campaign, fault))
        .collect()
}

/// Whether clients can hope for an answer while this fault lasts. Otherwise it tests only what
/// comes after it, as the kill of a single node does.
fn can_serve_under(campaign: &Campaign, fault: &FaultReport) -> bool {
    let is_promised = || {
        campaign
            .info
            .serves_without(campaign.nodes, &nodes_hit(fault))
    };
    leaves_majority(campaign, fault) && (!fault.fault.ends_processes() || is_promised())
}

/// Whether this fault lasts for a time in which most nodes run.
fn leaves_majority(campaign: &Campaign, fault: &FaultReport) -> bool {
    match fault.fault.info().strikes {
        // A request to the cluster may be over before the next operation.
        FaultScope::Cluster => false,
        // It cannot be repeated for longer.
        _ if fault.fault == FaultKind::Upgrade => false,
        FaultScope::Links | FaultScope::Packets => true,
        _ => 2 * nodes_hit(fault).len() < usize::from(campaign.nodes),
    }
}

fn nodes_hit(fault: &FaultReport) -> Vec<u8> {
    let nodes = fault.targets.iter().filter_map(|name| parse_node(name));
    nodes.collect()
}

/// Describes the nodes of a third-party system that have answered with nothing but errors. Clients
/// of built-in systems follow redirects, so the final reads find such a node.
pub fn failing_nodes(campaign: &Campaign, run: &RunState) -> Vec<String> {
    if !must_every_node_serve(campaign) {
        return Vec::new();
    }
    let hint = standby_hint(campaign, run);

    let mut failing = Vec::new();
    for (node, answers) in run.meter().by_node() {
        if answers.successes == 0 && answers.errors > 0 {
            let (node, count) = (node_name(*node), plural(answers.errors, "operation"));
            let error = &answers.last_error;
            failing.push(format!(
                "{node} answered {count} with an error and none with success (last: {error}){hint}"
            ));
        }
    }
    failing
}

/// Describes the nodes that had successes, and then refused their final reads. These are probably
/// broken, and `standbys = true` would hide that.
fn nodes_that_stopped_serving(
    campaign: &Campaign,
    run: &RunState,
    record: &RunRecord,
) -> Vec<Failure> {
    if !must_every_node_serve(campaign) {
        return Vec::new();
    }

    let mut failures = Vec::new();
    for missed in record.unanswered.iter().flatten() {
        let successes = run
            .meter()
            .by_node()
            .get(&missed.node)
            .map(|it| it.successes);
        if missed.refused && successes > Some(0) {
            let (node, error) = (
                node_name(missed.node),
                missed.why.as_deref().unwrap_or_default(),
            );
            let why = format!(
                "{node} had served, and then refused its final reads ({error}); see its log"
            );
            failures.push(FailureKind::NodeOnlyFails.because(why));
        }
    }
    failures
}

/// Whether this is a third-party system that has no standbys, as far as anybody has said.
fn must_every_node_serve(campaign: &Campaign) -> bool {
    let Some(manifest) = campaign.info.manifest() else {
        return false;
    };
    let with_standbys = campaign.info.conventions.workloads_with_standbys;
    !manifest.says.node.standbys
        && !campaign.workload().has_only_tests()
        && !with_standbys.contains(&campaign.workload.as_str())
}

/// The advice for a node that never served. A standby needs a primary, and a manifest that can be
/// edited.
fn standby_hint(campaign: &Campaign, run: &RunState) -> &'static str {
    let has_primary = run.meter().by_node().values().any(|it| it.successes > 0);
    if has_primary && campaign.info.file().is_some() {
        return "; if it is a standby, set `standbys = true` under [node]";
    }
    ""
}

fn has_leader(campaign: &Campaign) -> bool {
    let manifest = campaign.info.manifest();
    manifest.is_some_and(|manifest| manifest.says.node.leader.is_some())
}

/// Whether the system has a leader, and all nodes but one refused the final reads. These are
/// standbys, even if the description does not say so.
fn has_only_one_primary(campaign: &Campaign, record: &RunRecord) -> bool {
    let missed = record.unanswered.iter().flatten();
    let refusing = missed.filter(|node| node.refused).count();
    has_leader(campaign) && refusing + 1 == usize::from(campaign.nodes)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::campaign::options::resolve::tests::resolved;

    #[test]
    fn service_is_expected_under_a_fault_that_leaves_enough_nodes() {
        for (system, nodes, fault, targets, expected) in [
            ("raft", 3, "kill", &["n1"][..], true),
            ("raft", 3, "kill", &["n1", "n2"], false),
            ("raft", 1, "kill", &["n1"], false),
            ("raft", 1, "pause", &["n1"], false),
            ("raft", 3, "partition", &["n1", "n2"], true),
            ("raft", 3, "compact", &["n1"], false),
            // Its contract does not say that it serves without a node.
            ("redis", 3, "kill", &["n1"], false),
            ("redis", 3, "pause", &["n1"], true),
        ] {
            let campaign = resolved(json!({ "system": system, "nodes": nodes })).unwrap();
            let report = json!({
                "id": 0, "fault": fault, "shape": null, "targets": targets, "began_ns": 0,
                "outcome": "installed", "effective": true, "healed": true,
                "evidence": {"says": "", "facts": {}},
            });
            let faults = [serde_json::from_value(report).unwrap()];

            let untested = untested_faults(&campaign, &FaultExposure::default(), &faults);
            assert_eq!(
                !untested.is_empty(),
                expected,
                "{system}: {fault} {targets:?}"
            );
        }
    }
}
