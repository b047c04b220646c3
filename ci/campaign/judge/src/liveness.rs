//! Writes the line `liveness` of a run's report, such as:
//!
//! ```text
//! liveness  valid  served 8.0 ms after the heal
//! ```
//!
//! If the system did not serve when it had to, that is an *outage*. `check` describes the outage as
//! a violation. [The rules](crate::rules) then decide whether something excuses it, such as an
//! overloaded host. For that, `Outage::of` classifies it, and the violation states the time in
//! which the run `Waited` in vain.
//!
//! A `Check` has the text of the line (`about`), and a sentence for the verdict (`says`). A
//! violation also has details, in JSON (`witness`) and for the terminal (`shown`). The file ends
//! with the separate line `availability`.
//!
//! In a system of several services, only some nodes get clients: the first `client_nodes()`.

use serde_json::json;
use tribunal_nemesis::{Node, node_name};
use tribunal_plan::Plan;
use tribunal_plan::system::SystemPlan;
use tribunal_record::RunRecord;
use tribunal_record::course::{Course, MinorityLoss, MissedReads, NoRecovery};
use tribunal_record::recovery::OperationKind;
use tribunal_report::counts::OpCounts;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, LIVENESS};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

use super::control;
use super::edges::NodeEdges;

/// The part of the run's record, its `course`, that shows an outage.
enum OutageRecord {
    /// The remaining nodes, the `survivors`, did not serve while a minority was down.
    Survivors,
    /// The cluster did not serve after the last heal.
    Stuck,
    /// A kind of operation failed for longer than the recovery limit, although no fault was in
    /// place.
    Lapse,
}

impl OutageRecord {
    fn of(course: &Course) -> Option<OutageRecord> {
        // `missing` lists what did not work at the remaining nodes while a minority was down.
        if course
            .survivors
            .as_ref()
            .is_some_and(|it| !it.missing.is_empty())
        {
            return Some(OutageRecord::Survivors);
        }
        if course.stuck.is_some() {
            return Some(OutageRecord::Stuck);
        }
        course.lapse().map(|_| OutageRecord::Lapse)
    }
}

/// The way in which a system has not served. A run reports only one. Each variant has its own entry
/// in the table of `crate::rules`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The remaining nodes did not serve while a minority was down.
    WithoutMinority,
    /// A restarted node never got ready, and neither computes nor logs. Nothing else is wrong.
    HungNode,
    /// Any other node that failed its probe after the heal, or kept exiting.
    UnreadyNode,
    /// No node served.
    Total,
    /// Reads failed at one node.
    ReadsAtNode,
    /// Writes, or one operation such as `cas`, kept failing.
    Operation,
    /// An operation stopped working that a healthy system may also fail, for reasons that the run
    /// does not know.
    DoubtfulOperation,
}

impl Outage {
    pub fn of(plan: &Plan, course: &Course) -> Option<Outage> {
        match OutageRecord::of(course)? {
            OutageRecord::Survivors => Some(Outage::WithoutMinority),
            OutageRecord::Stuck if hangs_in_recovery(course) => Some(Outage::HungNode),
            OutageRecord::Stuck if course.has_unready_node => Some(Outage::UnreadyNode),
            OutageRecord::Stuck => Some(Outage::Total),
            OutageRecord::Lapse => Outage::of_lapse(plan, course),
        }
    }

    fn of_lapse(plan: &Plan, course: &Course) -> Option<Outage> {
        let (lapse, workload) = (course.lapse()?, plan.load.workload);
        // An operation is known to work if it nearly always did before the faults. That does not
        // hold for a user's own operations or specification. The run does not know their meaning,
        // so such an operation may rightly begin to fail, as the data changes.
        let is_known = lapse.was_reliable && !workload.has_own_operations() && !workload.is_own();
        Some(match lapse.kind {
            _ if lapse.is_total => Outage::Total,
            OperationKind::Read if lapse.node.is_some() => Outage::ReadsAtNode,
            OperationKind::Named(_) if !is_known => Outage::DoubtfulOperation,
            _ => Outage::Operation,
        })
    }
}

/// Returns the check of liveness, or `None` if the run ended before it could tell.
pub fn check(plan: &Plan, record: &RunRecord) -> Option<Check> {
    // The edges are the connections between services, which may explain an outage.
    let (course, edges) = (&record.course, NodeEdges::of(&plan.system.info, record));
    let mut check = match OutageRecord::of(course) {
        Some(OutageRecord::Survivors) => minority_violation(course.survivors.as_ref()?),
        Some(OutageRecord::Lapse) => lapse_violation(course, &plan.system, &edges)?,
        Some(OutageRecord::Stuck) | None => check_recovery(course, &plan.system, &edges)?,
    };
    if let Some(says) = &mut check.says {
        // Add the result of the control: the same load on a fresh system without faults.
        says.extend(control::describe_for_outage(course));
    }
    Some(check)
}

/// Checks that the cluster served after the last heal. Returns `None` if the run did not get there.
fn check_recovery(course: &Course, system: &SystemPlan, edges: &NodeEdges) -> Option<Check> {
    let (since, healed) = if course.faults.is_empty() {
        ("after the load", "")
    } else {
        ("after the heal", ", though every fault was healed")
    };

    if let Some(recovered) = course.recovered {
        // Some protocols decide only one thing, so each key gets a fresh *instance* of them. The
        // probe reaches no instance, and shows only that the node is up. Say "responded" then.
        let has_instances = (system.info.own_protocol()).is_some_and(|(_, it)| it.has_instances);
        let served = if has_instances { "responded" } else { "served" };
        let mut about = format!("{served} {} {since}", HumanTime(recovered));
        if let Some(alone) = course.survivors.as_ref().filter(|it| it.missing.is_empty()) {
            // For example, "2 of 3 nodes served 8.0 ms after n1 was killed".
            let served = format!(" served {}", HumanTime(alone.time));
            about += &format!("; {}", alone.describe(&served));
        }
        return Some(Check::valid(LIVENESS, about));
    }

    let stuck = course.stuck.as_ref()?;
    let NoRecovery { why, nodes, .. } = stuck;
    let services = service_names(system, nodes);
    let (who, about) = describe_culprit(course, system, stuck, services.as_deref(), since);
    let mut witness = json!({ "why": why });
    if let Some(services) = services {
        witness["services"] = json!(services);
        witness["edges"] = json!(edges.suspects(nodes));
    }

    let mut says = format!("{who} {about}{healed}.{}", edges.explain(nodes));
    if !course.faults.is_empty() && course.faults.iter().all(|it| !it.effective) {
        says += if course.rounds.iter().all(|it| it.commands.is_empty()) {
            " No fault had an effect, so the load alone may have stopped it: try --faults none."
        } else {
            " No fault had an effect, so a command or the load may have stopped it."
        };
    }
    let says = FailureKind::NoRecovery.because(says);
    let waited = Waited::During(Phase::Recovery);
    let shown = why.clone();
    Some(Check::invalid(LIVENESS, about, witness, shown, waited).saying(says))
}

/// Returns the subject and the predicate of the sentence about a cluster that is stuck. The subject
/// names the culprit as closely as the evidence allows. `services` are those of the failing nodes.
fn describe_culprit(
    course: &Course,
    system: &SystemPlan,
    stuck: &NoRecovery,
    services: Option<&[String]>,
    since: &str,
) -> (String, String) {
    let (time, nodes) = (HumanTime(stuck.time), &stuck.nodes);
    let names = |nodes: &[Node]| joined(nodes.iter().map(|node| node_name(*node)), " and ");
    if hangs_in_recovery(course) {
        let about = format!("did not get ready in {time} after a restart");
        return (names(&course.hung_nodes), about);
    }

    // If only some nodes with clients failed, name them. The others may well have served.
    let is_any_client_node_spared = (1..=system.client_nodes()).any(|node| !nodes.contains(&node));
    let has_any_client_node_failed = nodes.iter().any(|node| *node <= system.client_nodes());
    if is_any_client_node_spared && has_any_client_node_failed {
        return (names(nodes), format!("did not get ready in {time} {since}"));
    }

    let who = services.map_or_else(|| "The cluster".to_owned(), |it| it.join(" and "));
    if services.is_some() && !has_any_client_node_failed {
        return (who, format!("did not recover in {time} {since}"));
    }
    (who, format!("served nothing for {time} {since}"))
}

/// Returns the services of these nodes, if the system has named services.
fn service_names(system: &SystemPlan, nodes: &[Node]) -> Option<Vec<String>> {
    let stack = system.info.stack()?;
    let services = nodes.iter().filter_map(|node| stack.service_of(*node));
    let mut names: Vec<String> = services.map(|it| it.name.clone()).collect();
    names.dedup();
    Some(names)
}

/// Returns whether some nodes hang after a restart, and nothing else is wrong: no process has
/// exited by itself, and all other faults were healed.
fn hangs_in_recovery(course: &Course) -> bool {
    let hung = course.hung_nodes.len();
    let has_unexpected_exit = !course.exits.is_empty();
    // Each hung node leaves one entry in `unhealed`, so any further entry is another failed heal.
    let are_other_faults_healed = course.healing.unhealed.len() == hung;
    hung > 0 && !has_unexpected_exit && are_other_faults_healed
}

/// Builds the violation for nodes that did not serve while a minority was down.
fn minority_violation(survivors: &MinorityLoss) -> Check {
    // `describe` inserts its argument after "nodes" in "2 of 3 nodes after n1 was killed".
    let about = survivors.describe("");
    let missing = survivors.missing.join(", ");
    let shown = format!("{about}: {missing} for {}", HumanTime(survivors.time));
    let says = FailureKind::MinorityOutage.because(format!(
        "{}: {missing}.",
        survivors.describe(" did not serve")
    ));
    let fault_on_minority = &survivors.last;
    let witness = json!({ "away": fault_on_minority, "why": survivors.missing });
    let waited = Waited::Between(survivors.waited());
    Check::invalid(LIVENESS, about, witness, shown, waited).saying(says)
}

/// Builds the violation for the run's lapse, if it had one.
fn lapse_violation(course: &Course, system: &SystemPlan, edges: &NodeEdges) -> Option<Check> {
    let (about, lapse) = (course.breakdown.as_ref()?.describe(), course.lapse()?);
    let (why, nodes) = (&lapse.last_error, Vec::from_iter(lapse.node));
    let error = why.lines().next().unwrap_or_default();
    let says = format!(
        "{about}, though no fault was in place. The last error was `{error}`.{}",
        edges.explain(&nodes)
    );

    let mut witness = json!({ "why": why });
    if let Some(node) = lapse.node {
        witness["node"] = json!(node_name(node));
    }
    let failing = match lapse.node {
        Some(node) => vec![node],
        None => (1..=system.client_nodes()).collect(),
    };
    if let Some(services) = service_names(system, &failing) {
        witness["services"] = json!(services);
        witness["edges"] = json!(edges.suspects(&failing));
    }

    let kind = match (&lapse.kind, lapse.node) {
        (OperationKind::Read, Some(_)) => FailureKind::SilentNode,
        (OperationKind::Named(f), _) => FailureKind::OperationStopped(f.clone()),
        _ => FailureKind::NoRecovery,
    };
    let waited = Waited::Between(lapse.time.clone());
    let shown = why.clone();
    Some(Check::invalid(LIVENESS, about, witness, shown, waited).saying(kind.because(says)))
}

/// Returns whether some node may still serve. Of the `nodes` nodes with clients, that is any whose
/// final reads did not end with an error.
///
/// A single node's failed reads may be harmless, but only while another node serves. So the checks
/// that excuse such reads ask this first.
pub fn does_any_serve(unanswered: &[MissedReads], nodes: usize) -> bool {
    let failed_nodes = unanswered.iter().filter(|node| node.why.is_some());
    failed_nodes.count() < nodes
}

/// Checks that at least this share of the operations succeeded.
pub fn check_availability(wanted: f64, counts: OpCounts) -> Check {
    let (ok, all, percent) = (counts.ok, counts.total(), wanted * 100.0);
    let about = format!("{ok} of {all} operations succeeded, and {percent} % must");
    if ok as f64 >= wanted * all as f64 {
        return Check::valid("availability", about);
    }

    // An overloaded host can cause timeouts, and may then excuse the violation. Operations that
    // were refused would not have succeeded with more time.
    let has_timeouts = counts.info > 0;
    let waited = if has_timeouts {
        Waited::During(Phase::Load)
    } else {
        Waited::Never
    };
    let says = FailureKind::LowAvailability.because(format!("Only {about}."));
    let shown = String::new();
    Check::invalid("availability", about, json!(counts), shown, waited).saying(says)
}
