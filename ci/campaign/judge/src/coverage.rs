//! Finds gaps in a run's coverage: the nodes, services and edges that no fault hit. They become the
//! lines `untested:` of the report, such as "n3 was never killed", and change no verdict.
//!
//! A plain cluster gets a gap for each kind of fault that missed some node. A *stack*, a system of
//! several services or of containers, gets one for its services and one for its edges. An *edge* is
//! the connections from one service to another.

use std::collections::BTreeSet;

use tribunal_nemesis::{FaultKind, FaultReport, Node, ServiceEdge, node_name};
use tribunal_plan::Plan;
use tribunal_report::run::CoverageGap;
use tribunal_report::stack::EdgeReport;
use tribunal_terminal::output::joined;

/// Lists the gaps. Returns none if the user chose the targets or the schedule, because other nodes
/// are then left out on purpose. `finished_jobs` are the containers that have done their work and
/// exited, although nothing declared them as jobs.
pub fn find_gaps(
    plan: &Plan,
    faults: &[FaultReport],
    edges: &[EdgeReport],
    finished_jobs: &[Node],
) -> Vec<CoverageGap> {
    let flags = &plan.faults.draw;
    let has_chosen_targets = flags.targets.is_some() || flags.shapes.is_some();
    let generates_faults = plan.faults.is_drawn();
    if has_chosen_targets || !generates_faults {
        return Vec::new();
    }

    let is_stack = plan.system.info.is_composed();
    if is_stack {
        return gaps_in_stack(plan, faults, edges, finished_jobs);
    }

    let is_on_nodes = |kind: &&FaultKind| {
        matches!(kind, FaultKind::Partition | FaultKind::Upgrade)
            || FaultKind::ON_NODES.contains(kind)
    };
    let kinds = plan.faults.kinds.0.iter().filter(is_on_nodes);
    // `crash-at` ends a node right after a certain message or write. As a default, it is aimed at
    // the node in a role, such as the leader or the coordinator, and is not meant to reach each
    // node.
    let kinds = kinds.filter(|kind| **kind != FaultKind::CrashAt || !plan.faults.is_default);
    let gaps = kinds.filter_map(|kind| gap_of(*kind, plan.system.nodes, faults));
    gaps.collect()
}

/// Returns the services and the edges that no fault has hit. That includes edges that first
/// appeared under faults, when the schedule was already generated.
fn gaps_in_stack(
    plan: &Plan,
    faults: &[FaultReport],
    edges: &[EdgeReport],
    finished_jobs: &[Node],
) -> Vec<CoverageGap> {
    let stack = plan.system.services();
    let effective = faults.iter().filter(|it| it.effective);
    let targets: BTreeSet<&String> = effective.flat_map(|it| &it.targets).collect();
    let service_of = |name: &str| {
        let nodes = stack.lasting_nodes(name).ok()?;
        Some(stack.service_of(nodes[0])?.name.clone())
    };
    // A target is a node such as `app-1`, or an edge between nodes such as `app-1->db`. Translate
    // these to `app` and `app->db`.
    let place_of = |target: &&String| match target.parse::<ServiceEdge>() {
        Ok(edge) => {
            Some(ServiceEdge::new(service_of(&edge.caller)?, service_of(&edge.callee)?).to_string())
        }
        Err(_) => service_of(target),
    };
    let hit: BTreeSet<String> = targets.iter().filter_map(place_of).collect();

    // A service that runs once and exits, such as a migration, cannot be hit, and is no gap. The
    // `lasting_…` methods leave out the services that are declared as such. The others are known
    // only from `finished_jobs`.
    let can_be_hit = |name: &str| {
        let nodes = stack.lasting_nodes(name);
        nodes.is_ok_and(|nodes| nodes.iter().any(|node| !finished_jobs.contains(node)))
    };
    let services = stack.lasting_services().map(|it| it.name.clone());
    let services = services.filter(|name| can_be_hit(name));
    let lasting_edges = edges.iter().filter(|it| can_be_hit(&it.from));
    let edges = lasting_edges.map(|it| ServiceEdge::new(&it.from, &it.to).to_string());
    let kinds = || plan.faults.kinds.0.iter().copied();

    // Report services only if the run has a fault on nodes, and edges only if it has one on
    // connections. A gap needs a kind of fault, so it gets the first such kind.
    let kind_on_nodes = kinds().find(|it| FaultKind::ON_NODES.contains(it));
    let kind_on_edges = kinds().find(|it| it.is_on_clients());
    let services: Vec<String> = services.collect();
    let edges: Vec<String> = edges.collect();

    let mut gaps = Vec::new();
    for (kind, mut missed) in [(kind_on_nodes, services), (kind_on_edges, edges)] {
        missed.retain(|place| !hit.contains(place));
        if let Some(fault) = kind.filter(|_| !missed.is_empty()) {
            gaps.push(CoverageGap {
                fault,
                about: format!("no fault took effect on {}", joined(&missed, ", ")),
                nodes: missed,
            });
        }
    }
    gaps
}

/// Returns the gap of one kind of fault in a plain cluster of this many nodes, if it has one.
fn gap_of(kind: FaultKind, nodes: u8, faults: &[FaultReport]) -> Option<CoverageGap> {
    let effective = faults.iter().filter(|it| it.fault == kind && it.effective);
    let effective: Vec<&FaultReport> = effective.collect();
    if effective.is_empty() {
        // A kind without any effect makes the verdict unknown, and the verdict says why.
        return None;
    }

    let all: BTreeSet<String> = (1..=nodes).map(node_name).collect();
    let hit = BTreeSet::from_iter(effective.iter().flat_map(|it| affected_nodes(it, &all)));
    let missed: Vec<String> = all.difference(&hit).cloned().collect();
    if missed.is_empty() {
        return None;
    }
    Some(never_hit(kind, missed))
}

fn never_hit(fault: FaultKind, nodes: Vec<String>) -> CoverageGap {
    let names = joined(&nodes, ", ");
    let was = if nodes.len() == 1 { "was" } else { "were" };
    // Faults that silence a node have a word for its state, such as "killed" or "cut off".
    let about = match fault.silent_state() {
        Some(state) => format!("{names} {was} never {state}"),
        None => format!("no {fault} hit {names}"),
    };
    CoverageGap {
        fault,
        nodes,
        about,
    }
}

/// Returns the nodes that a fault hit. For a partition, these are the nodes without a majority.
fn affected_nodes(fault: &FaultReport, all: &BTreeSet<String>) -> Vec<String> {
    let named = &fault.targets;
    match fault.shape {
        // A bridge, a ring or single links have no two sides. Every node may still be in a
        // majority.
        Some(shape) if !shape.has_sides() => Vec::new(),
        // In an even split, neither side has a majority.
        Some(_) if 2 * named.len() == all.len() => all.iter().cloned().collect(),
        // The targets are the majority, so the other side is cut off.
        Some(_) if 2 * named.len() > all.len() => {
            let others = all.iter().filter(|node| !named.contains(node));
            others.cloned().collect()
        }
        _ => named.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_that_no_fault_hit_are_named() {
        let report = |fault: &str, targets: &[&str]| -> FaultReport {
            let shape = (fault == "partition").then_some("majority-minority");
            let report = json!({
                "id": 0, "fault": fault, "shape": shape, "targets": targets, "began_ns": 0,
                "outcome": "installed", "effective": true, "healed": true,
                "evidence": {"says": "", "facts": {}},
            });
            serde_json::from_value(report).unwrap()
        };
        let faults = [
            report("kill", &["n1"]),
            report("kill", &["n2"]),
            report("partition", &["n1", "n2"]),
            report("pause", &["n1", "n2", "n3"]),
        ];
        let about = |kind| {
            let untested = gap_of(kind, 3, &faults).into_iter();
            untested.map(|it| it.about).collect::<Vec<_>>()
        };
        assert_eq!(about(FaultKind::Kill), ["n3 was never killed"]);
        assert_eq!(about(FaultKind::Partition), ["n1, n2 were never cut off"]);
        assert!(about(FaultKind::Pause).is_empty());
        assert!(about(FaultKind::Clock).is_empty());
    }
}
