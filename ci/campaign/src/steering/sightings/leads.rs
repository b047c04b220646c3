//! Describes a fault of a finished run as a *lead*: the conditions that a later run must repeat to
//! reach the trigger points that followed the fault.
//!
//! A later run can repeat two sorts of fault:
//!
//! | the fault | example | its field in `MomentLead` |
//! |---|---|---|
//! | kept one node away | n3 is down for 12 s | `outage` |
//! | was targeted at a trigger point | n3 is killed as it creates `snap/tmp*` | `first` |
//!
//! The lead also depends on the `Intent`, the reason why the soak made the finished run:
//!
//! | intent | the run had |
//! |---|---|
//! | `Opening`, `Blind`, `Stretch` | random faults, or the faults of scenarios |
//! | `Explore` | ever longer outages of one node |
//! | `Aim` | a repetition of an earlier lead, with targeted faults |

use tribunal_nemesis::{FaultKind, FaultReport, parse_node};
use tribunal_plan::Plan;
use tribunal_report::moments::{MomentLead, Outage};

use super::aim_of;
use crate::steering::intent::Intent;
use crate::steering::ranking::is_aimed_kind;

/// Adds a fault to the `plain` lead of a node, which has only the load. `is_healing` is true if the
/// trigger points came after the heal had begun. Returns `None` if no run can repeat the fault.
pub(super) fn lead_after(
    plan: &Plan,
    fault: &FaultReport,
    is_healing: bool,
    plain: MomentLead,
    intent: &Intent,
) -> Option<MomentLead> {
    // A soak plans only a few kinds of fault, such as kills and partitions.
    if !is_aimed_kind(fault.fault) {
        return None;
    }
    // The trigger points of a node that is shutting down are of no use, because it cannot get a
    // second fault. A node that is only cut off can.
    let is_on_this_node = fault.targets.contains(&plain.node);
    let is_node_stopping = is_on_this_node && !is_healing && fault.fault != FaultKind::Partition;
    if is_node_stopping {
        return None;
    }

    let is_targeted = fault.after.is_some();
    if is_targeted {
        return lead_after_targeted(plan, fault, is_on_this_node, intent);
    }
    let outage = outage_of(fault, is_healing, &plain.node, intent)?;
    Some(MomentLead {
        outage: Some(outage),
        ..plain
    })
}

/// Returns the lead for the recovery from a targeted fault. A later run must do what this run did:
/// repeat this run's lead, and then inject the fault.
fn lead_after_targeted(
    plan: &Plan,
    fault: &FaultReport,
    is_on_this_node: bool,
    intent: &Intent,
) -> Option<MomentLead> {
    let Intent::Aim(repeated) = intent else {
        return None;
    };
    // A lead has room for only one such fault, which must hit the lead's own node.
    let has_earlier_fault = repeated.first.is_some();
    if has_earlier_fault || !is_on_this_node {
        return None;
    }

    let earlier_fault = aim_of(plan, parse_node(&repeated.node)?, fault);
    Some(MomentLead {
        first: earlier_fault,
        ..repeated.clone()
    })
}

/// Describes a fault as an outage, for the trigger points that came at `node`.
fn outage_of(fault: &FaultReport, is_healing: bool, node: &str, intent: &Intent) -> Option<Outage> {
    let away = node_away(fault, node)?;
    let lasted_ns = fault.times.heal_began_ns? - fault.times.began_ns;
    let mut outage = Outage {
        node: away.to_owned(),
        fault: fault.fault,
        seconds: ((lasted_ns as f64 / 1e9).round() as u16).max(1),
        has_leader_changes: false,
        is_under_way: !is_healing,
    };
    match intent {
        // The outage came by chance or from a scenario, so it stays as it was measured.
        Intent::Opening | Intent::Blind | Intent::Stretch => {}
        // The `ladder` is the plan of this run's outages.
        Intent::Explore(ladder) => outage.has_leader_changes = ladder.has_leader_changes,
        // This run repeated a lead, and made its outage somewhat longer to be safe. Use the
        // original length, so that the trigger points are added to that lead and not to a new one.
        Intent::Aim(repeated) => {
            let planned = repeated.outage.as_ref()?;
            outage.seconds = planned.seconds;
            outage.has_leader_changes = planned.has_leader_changes;
        }
    }
    Some(outage)
}

/// Returns the one node that a later run must keep away, to reach the trigger points at `node`.
fn node_away<'a>(fault: &'a FaultReport, node: &'a str) -> Option<&'a str> {
    // A partition without two sides keeps no single node away.
    if fault.shape.is_some_and(|shape| !shape.has_sides()) {
        return None;
    }
    // If the fault hit this node, take this node, whichever others it hit too.
    if fault.targets.iter().any(|target| target == node) {
        return Some(node);
    }
    // Among several other nodes, nothing singles out one.
    match &fault.targets[..] {
        [only] => Some(only.as_str()),
        _ => None,
    }
}
