//! Looks through a soak's finished run for trigger points, at which later runs can inject faults.
//!
//! The code calls a trigger point a `Moment`. It is a kind of event and not a time: a file
//! operation or a log line with its numbers masked, such as `create snap/tmp*`. To bring one about
//! again, a run must repeat the conditions that led up to it. These are its *lead* (`MomentLead`),
//! which has nothing to do with a leader: the node, the load, and the fault that came before.
//! `collect` groups the moments by their lead:
//!
//! ```text
//! node  lead                                   moments
//! n3    only the load                          write wal/*, sync wal/*
//! n1    the load, while n3 is down for 12 s    write wal/*, log `lost peer *`
//! n3    the load, after n3 was down for 12 s   create snap/tmp*, rename snap/tmp*
//! ```
//!
//! The fault in a lead is either an `Outage`, which keeps one node away, or a *targeted* fault (an
//! `Aim`), which itself came at a moment. A run with such planned faults is *steered*.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tribunal_adapter::log_kinds::pattern_of;
use tribunal_nemesis::schedule::TriggerEvent;
use tribunal_nemesis::{
    FILE_KIND_PREFIX, FaultKind, FaultReport, FileAction, Node, Outcome, Shape, node_name,
    parse_node,
};
use tribunal_plan::Plan;
use tribunal_record::fault_times::{began, fault_window};
use tribunal_report::moments::{Aim, LoadChoice, Moment, MomentLead, Outage};
use tribunal_report::node_logs::node_folders;
use tribunal_report::rare_lines::is_message;
use tribunal_report::run::RunReport;

use super::intent::Intent;
use super::ranking::is_aimed_kind;

/// The time after a heal in which moments still belong to the fault. A node may be ready before it
/// has caught up.
const AFTERMATH: Duration = Duration::from_secs(4);

/// The most kinds of line that are taken from one log. Any more would differ only in their data.
const LINE_KINDS_MAX: usize = 400;

/// The endings of lock files, which hold no data and are ignored. A crash between the creation of
/// one and its first write leaves it empty, and servers such as PostgreSQL then ask their operator
/// to remove it.
const LOCK_FILE_ENDINGS: [&str; 2] = [".pid", ".lock"];

/// One row of the table above: the moments of one node that had the same lead.
pub struct LeadSightings {
    pub node: Node,
    /// The lead, or `None` if no run can repeat it.
    pub lead: Option<MomentLead>,
    pub moments: BTreeMap<Moment, Sighting>,
}

/// The first and the last time at which a moment came within its group, and how often it came.
#[derive(Clone, Copy)]
pub struct Sighting {
    pub first: Duration,
    pub last: Duration,
    pub count: u64,
}

/// The presumed cause of a moment, as `Some((index, is_healing))`: the index of the fault that came
/// before it, and true if the heal of that fault had begun. `None` means only the load.
type Cause = Option<(usize, bool)>;

/// Groups a run's moments by their lead. The groups of the plain load come first, and then the
/// others in the order of their faults.
///
/// `load` is the run's workload with its settings, and `intent` says why the soak made this run.
pub fn collect(
    plan: &Plan,
    report: &RunReport,
    load: &LoadChoice,
    intent: &Intent,
) -> Vec<LeadSightings> {
    // A steered run may also kill or pause the leader during an outage. Such a fault is a part of
    // the outage (`has_leader_changes`), and no cause of its own. It is easy to recognise, because
    // no other fault of a steered run chooses its node by a role.
    let is_cause = |fault: &&FaultReport| {
        let is_leader_change = plan.series.is_steered() && fault.has_hit_role();
        fault.outcome != Outcome::Skipped && !is_leader_change
    };
    let mut faults = Vec::from_iter(report.faults.iter().filter(is_cause));
    faults.sort_by_key(|fault| began(fault));

    let mut moments_by_cause: BTreeMap<(Cause, Node), BTreeMap<Moment, Sighting>> = BTreeMap::new();
    for (node, moment, times) in file_moments(plan, report)
        .into_iter()
        .chain(log_moments(plan, report))
    {
        let name = node_name(node);
        // Faults come only during the load, so earlier and later moments are of no use.
        for at in times
            .into_iter()
            .filter(|at| report.activity.load.contains(at))
        {
            let group = moments_by_cause
                .entry((find_cause(&faults, &name, at), node))
                .or_default();
            let unseen = Sighting {
                first: at,
                last: at,
                count: 0,
            };
            let sighting = group.entry(moment.clone()).or_insert(unseen);
            sighting.last = at;
            sighting.count += 1;
        }
    }

    let groups = moments_by_cause
        .into_iter()
        .map(|((cause, node), moments)| {
            let plain = MomentLead {
                node: node_name(node),
                load: load.clone(),
                outage: None,
                // No targeted fault has to come first.
                first: None,
            };
            let lead = match cause {
                Some((index, is_healing)) => {
                    lead_after(plan, faults[index], is_healing, plain, intent)
                }
                None => Some(plain),
            };
            LeadSightings {
                node,
                lead,
                moments,
            }
        });
    groups.collect()
}

/// Returns each node's kinds of file operation, with the times at which they came.
fn file_moments(plan: &Plan, report: &RunReport) -> Vec<(Node, Moment, Vec<Duration>)> {
    let calls = report.activity.calls.iter();
    let calls = calls.filter(|it| !is_lock_file(&it.files)).map(|it| {
        let moment = moment_at(plan, it.node, Some(it.action), &it.files);
        (it.node, moment, it.times.clone())
    });
    calls.collect()
}

fn is_lock_file(pattern: &str) -> bool {
    LOCK_FILE_ENDINGS.iter().any(|it| pattern.ends_with(it))
}

/// Returns each node's kinds of log line, with the times at which they came.
fn log_moments(plan: &Plan, report: &RunReport) -> Vec<(Node, Moment, Vec<Duration>)> {
    let mut all = Vec::new();
    for folder in node_folders(&report.run) {
        let Some(node) = parse_node(&folder.name) else {
            continue;
        };

        let mut times: HashMap<String, Vec<Duration>> = HashMap::new();
        for line in folder.read_log(report.began_unix_ms, &[]).lines {
            // Times count from the beginning of the history, so a line from before has a negative
            // one. `pattern_of` masks the numbers in a line.
            if let Some(at_ms @ 0..) = line.at_ms.filter(|_| is_message(&line.text))
                && let Some(pattern) = pattern_of(&line.text)
                && (times.len() < LINE_KINDS_MAX || times.contains_key(&pattern))
            {
                let at = Duration::from_millis(at_ms as u64);
                times.entry(pattern).or_default().push(at);
            }
        }
        for (pattern, times) in times {
            all.push((node, moment_at(plan, node, None, &pattern), times));
        }
    }
    all
}

/// Builds a moment of a node's service. With an `action`, it is a file operation, and `pattern`
/// matches the files. Without one, `pattern` matches a log line.
fn moment_at(plan: &Plan, node: Node, action: Option<FileAction>, pattern: &str) -> Moment {
    let service = plan.system.info.stack().and_then(|it| it.service_of(node));
    Moment {
        service: service.map(|it| it.name.clone()).unwrap_or_default(),
        action,
        pattern: pattern.to_owned(),
    }
}

/// Describes a targeted fault on this node as an `Aim`: its kind, and the moment that it waited
/// for. Returns `None` if it waited for no moment.
pub fn aim_of(plan: &Plan, node: Node, fault: &FaultReport) -> Option<Aim> {
    let moment = match fault.after? {
        TriggerEvent::Log(pattern) => moment_at(plan, node, None, pattern.as_str()),
        event => {
            let kind = fault.file.as_ref()?.strip_prefix(FILE_KIND_PREFIX)?;
            moment_at(plan, node, Some(event.at_action()?.0), kind)
        }
    };
    Some(Aim {
        moment,
        fault: fault.fault,
    })
}

/// Returns the latest fault on this node whose effects may last until `at`, or else the latest such
/// fault on any node.
fn find_cause(faults: &[&FaultReport], node: &str, at: Duration) -> Cause {
    let lasts = |(_, fault): &(usize, &&FaultReport)| {
        let span = fault_window(fault);
        span.start <= at && at < span.end.saturating_add(AFTERMATH)
    };
    let mut lasting = faults.iter().enumerate().rev().filter(lasts);
    let on_this_node = lasting
        .clone()
        .find(|(_, it)| it.targets.iter().any(|name| name == node));
    let (index, fault) = on_this_node.or_else(|| lasting.next())?;

    let heal = fault.times.heal_began_ns.map(Duration::from_nanos);
    Some((index, heal.is_some_and(|heal| heal <= at)))
}

/// Adds a fault to the `plain` lead of a node, which has only the load. `None` if a steered run
/// cannot repeat the fault. `intent` says why the soak made this run.
fn lead_after(
    plan: &Plan,
    fault: &FaultReport,
    is_healing: bool,
    plain: MomentLead,
    intent: &Intent,
) -> Option<MomentLead> {
    // A steered run has only a few kinds of fault, such as kills and partitions.
    if !is_aimed_kind(fault.fault) {
        return None;
    }
    // The moments of a node that is shutting down are of no use, because it cannot get a second
    // fault. A node that is only cut off can.
    let is_on_this_node = fault.targets.contains(&plain.node);
    let is_node_stopping = is_on_this_node && !is_healing && fault.fault != FaultKind::Partition;
    if is_node_stopping {
        return None;
    }

    // The moments came in the recovery from a targeted fault. To reach them again, a run must do
    // what this run did: repeat the lead `repeated`, and then inject that fault. The field `first`
    // holds the fault. It has room for only one, which must hit the lead's own node.
    let is_targeted = fault.after.is_some();
    if is_targeted {
        let Intent::Aim(repeated) = intent else {
            return None;
        };
        let first = aim_of(plan, parse_node(&repeated.node)?, fault);
        let lead = MomentLead {
            first,
            ..repeated.clone()
        };
        return (is_on_this_node && repeated.first.is_none()).then_some(lead);
    }

    // Otherwise the fault is an outage, which must have kept one known node away.
    let away = match &fault.targets[..] {
        // A partition without two sides keeps no single node away.
        _ if !fault.shape.is_none_or(Shape::has_sides) => return None,
        _ if is_on_this_node => &plain.node,
        [only] => only,
        _ => return None,
    };
    let lasted_ns = fault.times.heal_began_ns? - fault.times.began_ns;
    let mut outage = Outage {
        node: away.clone(),
        fault: fault.fault,
        seconds: ((lasted_ns as f64 / 1e9).round() as u16).max(1),
        has_leader_changes: false,
        is_under_way: !is_healing,
    };
    match intent {
        // These runs are not steered. They had the outage by chance or from a scenario, so it stays
        // as it was measured.
        Intent::Opening | Intent::Blind | Intent::Stretch => {}
        // This run planned a `ladder` of ever longer outages, perhaps with changes of leader.
        Intent::Explore(ladder) => outage.has_leader_changes = ladder.has_leader_changes,
        // This run repeated a lead, and made its outage somewhat longer to be safe. Use the
        // original length, so that the moments are added to that lead and not to a new one.
        Intent::Aim(repeated) => {
            let planned = repeated.outage.as_ref()?;
            outage.seconds = planned.seconds;
            outage.has_leader_changes = planned.has_leader_changes;
        }
    }
    Some(MomentLead {
        outage: Some(outage),
        ..plain
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fault(kind: &str, node: &str, seconds: [u64; 2]) -> FaultReport {
        let [began, healed] = seconds.map(|it| it * 1_000_000_000);
        let report = json!({
            "id": 0, "fault": kind, "shape": null, "targets": [node], "outcome": "installed",
            "effective": true, "healed": true, "evidence": {"says": "", "facts": {}},
            "began_ns": began, "heal_began_ns": healed, "healed_ns": healed,
        });
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn a_moment_follows_the_last_fault_on_its_node_or_else_any() {
        let (kill, pause) = (fault("kill", "n3", [1, 10]), fault("pause", "n1", [11, 12]));
        let cause =
            |node, seconds| find_cause(&[&kill, &pause], node, Duration::from_secs(seconds));

        assert_eq!(cause("n3", 0), None);
        assert_eq!(cause("n2", 5), Some((0, false)));
        assert_eq!(cause("n3", 11), Some((0, true)));
        assert_eq!(cause("n2", 11), Some((1, false)));
        assert_eq!(cause("n3", 20), None);
    }
}
