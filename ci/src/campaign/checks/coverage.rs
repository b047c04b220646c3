//! What a run was asked for and did not reach: nodes that a fault never hit, and kills without a
//! write that the node could have lost.

use std::collections::BTreeSet;

use tribunal_histories::Value;
use tribunal_nemesis::FaultOption;
use tribunal_nemesis::report::AFTER_ACKNOWLEDGED;
use tribunal_nemesis::{FaultKind, FaultReport, node_name};

use crate::campaign::Campaign;
use crate::report::run::CoverageGap;
use crate::terminal::output::joined;

/// Lists what was not reached. If the user chose the targets or the schedule, other nodes are left
/// out on purpose.
pub fn find_gaps(
    campaign: &Campaign,
    requested: &[FaultKind],
    faults: &[FaultReport],
) -> Vec<CoverageGap> {
    let is_chosen = campaign.draw.targets.is_some() || campaign.draw.shapes.is_some();
    if is_chosen || campaign.schedule.is_some() {
        return Vec::new();
    }
    let is_on_nodes = |kind: &&FaultKind| {
        matches!(kind, FaultKind::Partition | FaultKind::Upgrade)
            || FaultKind::ON_NODES.contains(kind)
    };
    let kinds = requested.iter().filter(is_on_nodes);
    let mut workload = (campaign.workload().make)(campaign.load_params());
    let has_last_write = workload.write_to_fresh_key().is_some();
    let gaps = kinds.flat_map(|kind| gaps_of(*kind, campaign.nodes, faults, has_last_write));
    gaps.collect()
}

/// `has_last_write`: whether the workload has a write for the time right before a kill.
fn gaps_of(
    kind: FaultKind,
    nodes: u8,
    faults: &[FaultReport],
    has_last_write: bool,
) -> Vec<CoverageGap> {
    let mine = faults.iter().filter(|it| it.fault == kind && it.effective);
    let mine: Vec<&FaultReport> = mine.collect();
    if mine.is_empty() {
        // The verdict is unknown then, and says why.
        return Vec::new();
    }
    let all: BTreeSet<String> = (1..=nodes).map(node_name).collect();
    let hit = BTreeSet::from_iter(mine.iter().flat_map(|it| affected_nodes(it, &all)));
    let missed: Vec<String> = all.difference(&hit).cloned().collect();
    let needs_write = has_last_write && kind.has_option(FaultOption::Quiet);
    let lacks_write = |node: &String| needs_write && !mine.iter().any(|it| follows_write(it, node));
    let in_doubt: Vec<String> = hit.into_iter().filter(lacks_write).collect();
    let was = if missed.len() == 1 { "was" } else { "were" };
    let names = |nodes: &[String]| joined(nodes, ", ");
    let never = match kind.info().nodes_were {
        "" => format!("no {kind} hit {}", names(&missed)),
        were => format!("{} {was} never {were}", names(&missed)),
    };
    let unwritten = names(&in_doubt);
    let no_write = format!("no acknowledged write preceded a {kind} of {unwritten}");
    let gap = |(nodes, about)| CoverageGap {
        fault: kind,
        nodes,
        about,
    };
    let mut gaps = Vec::from([(missed, never), (in_doubt, no_write)].map(gap));
    gaps.retain(|gap| !gap.nodes.is_empty());
    gaps
}

/// The nodes that a fault hit; of a partition, those without a majority.
fn affected_nodes(fault: &FaultReport, all: &BTreeSet<String>) -> Vec<String> {
    let named = &fault.targets;
    match fault.shape {
        // Every node may still be part of a majority.
        Some(shape) if !shape.has_sides() => Vec::new(),
        Some(_) if 2 * named.len() == all.len() => all.iter().cloned().collect(),
        Some(_) if 2 * named.len() > all.len() => {
            let others = all.iter().filter(|node| !named.contains(node));
            others.cloned().collect()
        }
        _ => named.clone(),
    }
}

fn follows_write(fault: &FaultReport, node: &str) -> bool {
    let nodes = fault.evidence.facts.get(AFTER_ACKNOWLEDGED);
    matches!(nodes, Some(Value::List(nodes)) if nodes.contains(&node.into()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_that_no_fault_hit_are_named() {
        let report = |fault: &str, targets: &[&str], facts: serde_json::Value| -> FaultReport {
            let shape = (fault == "partition").then_some("majority-minority");
            let report = json!({
                "id": 0, "fault": fault, "shape": shape, "targets": targets, "began_ns": 0,
                "outcome": "installed", "effective": true, "healed": true,
                "evidence": {"says": "", "facts": facts},
            });
            serde_json::from_value(report).unwrap()
        };
        let faults = [
            report("kill", &["n1"], json!({"after_acknowledged_write": ["n1"]})),
            report("kill", &["n2"], json!({})),
            report("partition", &["n1", "n2"], json!({})),
            report("pause", &["n1", "n2", "n3"], json!({})),
        ];
        let about = |kind| {
            let untested = gaps_of(kind, 3, &faults, true).into_iter();
            untested.map(|it| it.about).collect::<Vec<_>>()
        };
        let no_write = "no acknowledged write preceded a kill of n2";
        assert_eq!(about(FaultKind::Kill), ["n3 was never killed", no_write]);
        assert_eq!(about(FaultKind::Partition), ["n1, n2 were never cut off"]);
        assert!(about(FaultKind::Pause).is_empty());
        assert!(about(FaultKind::Clock).is_empty());
    }
}
