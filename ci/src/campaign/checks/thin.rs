//! Runs that test too little: nothing takes effect under faults, a node only returns errors, or the
//! cluster is down most of the time.
//!
//! While one of these holds, the load goes on (`overtime`). If it still holds in the end, the
//! verdict is unknown.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::{FaultKind, FaultReport, FaultScope, node_name, parse_node};

use super::circumstances::faults_during;
use super::own_tests::has_result_under_fault;
use crate::campaign::Campaign;
use crate::campaign::cluster::fault_exposure::FaultExposure;
use crate::campaign::cluster::run_state::RunState;
use crate::campaign::conduct::RunRecord;
use crate::campaign::own_tests::TestRecord;
use crate::report::failure::{Failure, FailureKind};
use crate::report::run::{ThinKind, ThinNote};
use crate::terminal::units::{HumanTime, Time, plural};

/// A load in which the cluster serves this long is never too thin. It is half of a default load.
const SERVED_ENOUGH: Duration = Duration::from_secs(10);

/// Most systems elect a leader and serve again within this time.
const RECOVERY_SUGGESTED: Duration = Duration::from_secs(5);

/// The length of a load, and the part of it in which faults kept the cluster from serving.
#[derive(Clone, Copy, Debug)]
pub struct LoadUptime {
    load: Duration,
    down: Duration,
    /// The least time in which the cluster must serve.
    needed: Duration,
    /// The `--recovery` that would help. `None` if a schedule sets the times of the faults.
    better_recovery: Option<Time>,
}

impl LoadUptime {
    /// Measures a load that has lasted for `load` until now.
    pub fn measure(
        campaign: &Campaign,
        run: &RunState,
        faults: &[FaultReport],
        load: Duration,
    ) -> LoadUptime {
        // A test takes its time, and may have its only result after the heal.
        if run.entry.has_only_tests() {
            return LoadUptime {
                load,
                down: Duration::ZERO,
                needed: Duration::ZERO,
                better_recovery: None,
            };
        }

        // Whoever sets the time may want a short run with many faults.
        let divisor = if campaign.may_take_longer { 2 } else { 4 };
        let now = run.recorder.started().elapsed();
        LoadUptime {
            load,
            down: run
                .meter()
                .downtime(faults, now.saturating_sub(load), now)
                .min(load),
            needed: SERVED_ENOUGH.min(campaign.time.0 / divisor),
            better_recovery: better_recovery(campaign),
        }
    }

    pub fn is_enough(self) -> bool {
        self.load - self.down >= self.needed
    }

    /// Describes a load in which the cluster was down for longer than it served.
    pub fn note(self) -> Option<ThinNote> {
        if self.down <= self.load / 2 {
            return None;
        }
        Some(ThinKind::LongDowntime.note(self.describe()))
    }

    fn describe(self) -> String {
        let (down, load) = (HumanTime(self.down), HumanTime(self.load));
        let how = match self.better_recovery {
            Some(recovery) => format!(", as `--recovery {recovery}` does"),
            None => " in the schedule".to_owned(),
        };
        format!(
            "the cluster served nothing for {down} of a load of {load}; leave more time \
             between faults{how}"
        )
    }
}

/// A time to recover that is longer than the campaign's.
fn better_recovery(campaign: &Campaign) -> Option<Time> {
    if campaign.schedule.is_some() {
        return None;
    }
    let current = campaign.draw.recovery.unwrap_or_default().0;
    Some(Time(RECOVERY_SUGGESTED.max(2 * current)))
}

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

    if let Some(uptime) = record.uptime.filter(|uptime| !uptime.is_enough()) {
        reasons.push(FailureKind::LongDowntime.because(uptime.describe()));
    }

    if record.unanswered.is_some() && !has_only_one_primary(campaign, record) {
        let failing = failing_nodes(campaign, run).into_iter();
        reasons.extend(failing.map(|why| FailureKind::NodeOnlyFails.because(why)));
    }
    reasons.extend(nodes_that_stopped_serving(campaign, run, record));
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
    let hint = standby_hint(campaign);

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

/// Describes the nodes that had successes, and then refused their final reads. In a system with a
/// leader, such a node may be one that led before.
fn nodes_that_stopped_serving(
    campaign: &Campaign,
    run: &RunState,
    record: &RunRecord,
) -> Vec<Failure> {
    if !must_every_node_serve(campaign) || has_leader(campaign) {
        return Vec::new();
    }

    let mut failures = Vec::new();
    for missed in record.unanswered.iter().flat_map(|(nodes, _)| nodes) {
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
            let hint = standby_hint(campaign);
            let why =
                format!("{node} had served, and then refused its final reads ({error}){hint}");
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

fn standby_hint(campaign: &Campaign) -> &'static str {
    match campaign.info.file() {
        Some(_) => "; if it is a standby, set `standbys = true` under [node]",
        None => "",
    }
}

fn has_leader(campaign: &Campaign) -> bool {
    let manifest = campaign.info.manifest();
    manifest.is_some_and(|manifest| manifest.says.node.leader.is_some())
}

/// Whether the system has a leader, and all nodes but one refused the final reads. These are
/// standbys, even if the description does not say so.
fn has_only_one_primary(campaign: &Campaign, record: &RunRecord) -> bool {
    let missed = record.unanswered.iter().flat_map(|(nodes, _)| nodes);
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

    #[test]
    fn a_load_needs_time_in_which_the_cluster_serves() {
        let uptime = |load: u64, down: u64| LoadUptime {
            load: Duration::from_secs(load),
            down: Duration::from_secs(down),
            needed: SERVED_ENOUGH,
            better_recovery: None,
        };
        assert!(!uptime(20, 12).is_enough());
        assert!(uptime(22, 12).is_enough());

        let note = uptime(22, 12).note().unwrap().text;
        assert!(note.contains("for 12.0 s of a load of 22.0 s"), "{note}");
        assert!(note.ends_with("between faults in the schedule"), "{note}");
        assert_eq!(uptime(20, 10).note(), None);
    }
}
