//! Looks through a soak's finished run for trigger points, at which later runs can inject faults.
//!
//! A `Moment` is a trigger point. It is a kind of event and not a time: a file operation or a log
//! line with its numbers masked, such as `create snap/tmp*`. To bring one about again, a run must
//! repeat the conditions that led up to it, its *lead*. `collect` groups the moments by their node
//! and by the fault that came before them, and the module `leads` describes each group's lead:
//!
//! ```text
//! node  lead                                   moments
//! n3    only the load                          write wal/*, sync wal/*
//! n1    the load, while n3 is down for 12 s    write wal/*, log `lost peer *`
//! n3    the load, after n3 was down for 12 s   create snap/tmp*, rename snap/tmp*
//! ```

mod leads;

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tribunal_adapter::log_kinds::pattern_of;
use tribunal_nemesis::schedule::TriggerEvent;
use tribunal_nemesis::{
    FILE_KIND_PREFIX, FaultReport, FileAction, Node, Outcome, node_name, parse_node,
};
use tribunal_plan::Plan;
use tribunal_record::fault_times::{began, fault_window};
use tribunal_report::moments::{Aim, LoadChoice, Moment, MomentLead};
use tribunal_report::node_logs::node_folders;
use tribunal_report::rare_lines::is_message;
use tribunal_report::run::RunReport;

use self::leads::lead_after;
use super::intent::Intent;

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

/// The presumed cause of a moment. The derived order is the order of the groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Load,
    Fault {
        /// The fault's position among the run's faults, which are sorted by their start.
        index: usize,
        /// True if the heal of the fault had begun.
        is_healing: bool,
    },
}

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
    let is_cause =
        |fault: &&FaultReport| fault.outcome != Outcome::Skipped && !is_leader_change(plan, fault);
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
                // No earlier targeted fault is needed.
                first: None,
            };
            let lead = match cause {
                Cause::Load => Some(plain),
                Cause::Fault { index, is_healing } => {
                    lead_after(plan, faults[index], is_healing, plain, intent)
                }
            };
            LeadSightings {
                node,
                lead,
                moments,
            }
        });
    groups.collect()
}

/// Returns whether a fault is one of the kills or pauses of the leader that a soak adds to an
/// outage. Such a fault is a part of the outage, and no cause of its own.
///
/// In a run whose faults the soak has planned (`is_steered`), `schedules` aims these faults at the
/// role `leader`, and gives every other fault a fixed node.
fn is_leader_change(plan: &Plan, fault: &FaultReport) -> bool {
    plan.series.is_steered() && fault.has_hit_role()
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
            let (action, _ordinal) = event.at_action()?;
            moment_at(plan, node, Some(action), kind)
        }
    };
    Some(Aim {
        moment,
        fault: fault.fault,
    })
}

/// Returns the latest fault on this node whose effects may last until `at`, or else the latest such
/// fault on any node, or else the load.
fn find_cause(faults: &[&FaultReport], node: &str, at: Duration) -> Cause {
    let lasts = |(_, fault): &(usize, &&FaultReport)| {
        let span = fault_window(fault);
        span.start <= at && at < span.end.saturating_add(AFTERMATH)
    };
    let mut lasting = faults.iter().enumerate().rev().filter(lasts);
    let on_this_node = lasting
        .clone()
        .find(|(_, it)| it.targets.iter().any(|name| name == node));
    let Some((index, fault)) = on_this_node.or_else(|| lasting.next()) else {
        return Cause::Load;
    };

    let heal = fault.times.heal_began_ns.map(Duration::from_nanos);
    Cause::Fault {
        index,
        is_healing: heal.is_some_and(|heal| heal <= at),
    }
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
        let fault_at = |index, is_healing| Cause::Fault { index, is_healing };

        assert_eq!(cause("n3", 0), Cause::Load);
        assert_eq!(cause("n2", 5), fault_at(0, false));
        assert_eq!(cause("n3", 11), fault_at(0, true));
        assert_eq!(cause("n2", 11), fault_at(1, false));
        assert_eq!(cause("n3", 20), Cause::Load);
    }
}
