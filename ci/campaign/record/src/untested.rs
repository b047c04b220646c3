//! Finds the operations, nodes and faults that a load has not tested so far. The load goes on while
//! any are left. If some are still left in the end, the verdict is unknown.
//!
//! There are three demands:
//!
//! 1. Each kind of operation has taken effect (`operations_without_effect`).
//! 2. No node has responded only with errors (`failing_nodes`).
//! 3. Some operation has succeeded during a fault (`untested_faults`). If the user's tests are the
//!    only clients, one of them has had a result during a fault (`faults_without_result`).
//!
//! The third demand applies only if the run had a fault during which a correct system can be
//! expected to serve. `leaves_chance_to_serve` rules out these faults:
//!
//! - faults on the processes or disks of at least half of the nodes;
//! - among several services, a fault on their connections, or on a node that the contract needs;
//! - `membership`, `upgrade`, `transfer` and `compact`, which may be over before the next
//!   operation.
//!
//! For operations, but not for the user's tests, `is_service_expected` also rules out these:
//!
//! - a kill, unless the contract promises service without the killed nodes;
//! - any fault, if a user's protocol promises progress only with all its nodes.

use std::collections::BTreeSet;

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::{FaultKind, FaultReport, FaultScope, Node, parse_node};
use tribunal_plan::load::LoadPlan;
use tribunal_plan::system::SystemPlan;
use tribunal_workload::WorkloadInfo;

use super::fault_exposure::FaultExposure;
use super::fault_times::faults_during;
use super::meter::LoadMeter;
use super::test_record::TestRecord;

/// Returns the kinds of operation that have never taken effect.
pub fn operations_without_effect(load: &LoadPlan, meter: &LoadMeter) -> Vec<String> {
    let operations = meter.by_operation();
    // Only the user's clients know which operations they generate, so go by those that were sent.
    if load.workload.has_own_operations() {
        let failing = operations.into_iter().filter(|it| it.counts.ok == 0);
        return failing.map(|it| it.f).collect();
    }

    let has_effect = |f: &&str| operations.iter().any(|it| it.f == *f && it.counts.ok > 0);
    let missing = load.operations().filter(|f| !has_effect(f));
    missing.map(str::to_owned).collect()
}

/// Returns the nodes of a third-party system that have responded only with errors, except
/// followers. In a built-in system, clients follow redirects to other nodes, so the check of such a
/// node is left to the final reads.
pub fn failing_nodes(info: &SystemInfo, workload: &WorkloadInfo, meter: &LoadMeter) -> Vec<Node> {
    if !must_every_node_serve(info, workload) {
        return Vec::new();
    }
    // In some clusters only the leader serves. The meter recognises them, because only one node
    // served at a time before the faults. The other nodes are followers, and are right to refuse.
    let followers = meter.last_responses.followers();
    let nodes = meter
        .by_node()
        .iter()
        .filter(|(node, _)| !followers.contains(node));
    let failing = nodes.filter(|(_, answers)| answers.successes == 0 && answers.errors > 0);
    failing.map(|(node, _)| *node).collect()
}

/// Returns whether this is a third-party system without *standbys*, which are nodes that may refuse
/// all clients.
pub fn must_every_node_serve(info: &SystemInfo, workload: &WorkloadInfo) -> bool {
    let Some(service) = info.client_service() else {
        return false;
    };
    // A manifest declares its standbys. For Maelstrom's nodes, the workload implies them: the
    // followers of a key-value store need not serve.
    let with_standbys = info.conventions.workloads_with_standbys;
    !service.has_standbys && !workload.has_only_tests() && !with_standbys.contains(&workload.name)
}

/// Returns nothing if an operation has succeeded during any fault. Otherwise returns the faults
/// during which one could have.
pub fn untested_faults<'a>(
    system: &SystemPlan,
    exposure: &FaultExposure,
    faults: &'a [FaultReport],
) -> Vec<&'a FaultReport> {
    if exposure.has_success_under(&significant_faults(faults)) {
        return Vec::new();
    }
    let effective = faults.iter().filter(|fault| fault.effective);
    effective
        .filter(|fault| is_service_expected(system, fault))
        .collect()
}

/// Like `untested_faults`, for the user's tests. Returns nothing if an execution of a test has met
/// a fault and had a result. Otherwise returns the faults that executions met. An execution that is
/// still running is left out, since it may have its result after the heal.
pub fn faults_without_result<'a>(
    system: &SystemPlan,
    tests: &TestRecord,
    faults: &'a [FaultReport],
) -> Vec<&'a FaultReport> {
    let executions = || tests.executions.iter();
    let significant = significant_faults(faults);
    if executions().any(|execution| execution.has_result_under_fault(&significant)) {
        return Vec::new();
    }

    let met = executions().flat_map(|it| faults_during(faults, it.began, it.ended));
    let met: BTreeSet<u64> = met.map(|fault| fault.id).collect();
    let effective = faults.iter().filter(|fault| fault.effective);
    effective
        .filter(|fault| met.contains(&fault.id) && leaves_chance_to_serve(system, fault))
        .collect()
}

/// Returns whether clients can expect a response while this fault lasts. Otherwise the fault tests
/// only the recovery, as the kill of a single node does.
fn is_service_expected(system: &SystemPlan, fault: &FaultReport) -> bool {
    let is_promised = || system.serves_without(&nodes_hit(fault));
    leaves_chance_to_serve(system, fault)
        && (!fault.fault.ends_processes() || is_promised())
        && !needs_every_node(system)
}

/// Returns whether a user's protocol promises to serve only while all its nodes are up and
/// connected.
fn needs_every_node(system: &SystemPlan) -> bool {
    let can_do_without = |node| system.serves_without(&[node]);
    system.info.is_users_protocol() && !(1..=system.nodes).any(can_do_without)
}

/// Returns the faults under which a success shows that a run has tested something. The fault
/// `held-links` delays the data of some links, mostly for only milliseconds. So it counts only in a
/// run without other faults.
fn significant_faults(faults: &[FaultReport]) -> Vec<FaultReport> {
    let effective = faults.iter().filter(|it| it.effective).cloned();
    let (holds, others): (Vec<_>, Vec<_>) =
        effective.partition(|it| it.fault == FaultKind::HELD_LINKS);
    if others.is_empty() { holds } else { others }
}

/// Returns whether this fault lasts long enough for an operation, and leaves enough nodes running
/// to serve it.
fn leaves_chance_to_serve(system: &SystemPlan, fault: &FaultReport) -> bool {
    // Among several services, any single node may be one that all others need. So may the
    // connections between two services, whose faults hit no node.
    let hit = nodes_hit(fault);
    if system.info.is_composed() && (hit.is_empty() || !system.serves_without(&hit)) {
        return false;
    }

    match fault.fault.info().strikes {
        // A request to the cluster may be over before the next operation.
        FaultScope::Cluster => false,
        // An upgrade may be over as quickly. The load could go on until another kind of fault meets
        // an operation, but a run has only one upgrade.
        _ if fault.fault == FaultKind::Upgrade => false,
        // All nodes keep running under a fault of the network.
        FaultScope::Links | FaultScope::Packets => true,
        _ => 2 * hit.len() < usize::from(system.nodes),
    }
}

fn nodes_hit(fault: &FaultReport) -> Vec<u8> {
    let nodes = fault.targets.iter().filter_map(|name| parse_node(name));
    nodes.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn service_is_expected_under_a_fault_that_leaves_enough_nodes() {
        for (system, nodes, fault, targets, expected) in [
            ("raft", 3, "kill", &["n1"][..], true),
            ("raft", 3, "kill", &["n1", "n2"], false),
            ("raft", 1, "kill", &["n1"], false),
            ("raft", 1, "pause", &["n1"], false),
            ("raft", 3, "partition", &["n1", "n2"], true),
            ("raft", 3, "compact", &["n1"], false),
            // The contract of postgres does not say that it serves without a node.
            ("postgres", 3, "kill", &["n1"], false),
            ("postgres", 3, "pause", &["n1"], true),
        ] {
            let plan = resolved(json!({ "system": system, "nodes": nodes })).unwrap();
            let report = json!({
                "id": 0, "fault": fault, "shape": null, "targets": targets, "began_ns": 0,
                "outcome": "installed", "effective": true, "healed": true,
                "evidence": {"says": "", "facts": {}},
            });
            let faults = [serde_json::from_value(report).unwrap()];

            let untested = untested_faults(&plan.system, &FaultExposure::default(), &faults);
            assert_eq!(
                !untested.is_empty(),
                expected,
                "{system}: {fault} {targets:?}"
            );
        }
    }

    #[test]
    fn a_success_under_held_links_does_not_stand_for_other_faults() {
        let report = |fault, effective| -> FaultReport {
            let report = json!({
                "id": 0, "fault": fault, "shape": null, "targets": ["n1"], "began_ns": 0,
                "outcome": "installed", "effective": effective, "healed": true,
                "evidence": {"says": "", "facts": {}},
            });
            serde_json::from_value(report).unwrap()
        };

        for (has_paused, expected) in [(true, FaultKind::Pause), (false, FaultKind::HELD_LINKS)] {
            let faults = [report("held-links", true), report("pause", has_paused)];
            let significant = Vec::from_iter(significant_faults(&faults).iter().map(|it| it.fault));
            assert_eq!(significant, [expected]);
        }
    }
}
