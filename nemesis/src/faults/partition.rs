//! Defines the `partition` fault, which cuts the links between two groups of nodes, and validates
//! its options.
//!
//! Random schedules use the shape `majorities-ring` only on request, and the shape `links` never:
//! only a written schedule can list links.

use tribunal_adapter::node_names::declared_stack;

use super::*;
use crate::schedule::{NodePair, Targets, plural};
use crate::vocabulary::{Cut, Shape};

pub(super) const PARTITION: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Links,
        targets: &[],
        nodes_min: 2,
        // Reports use this in sentences such as "n2 was never cut off".
        nodes_were: "cut off",
        about: "cuts all links between two groups of nodes; shapes isolate-one, majority-minority, \
            halves, bridge, on request majorities-ring, in a schedule links, and for roles that \
            nodes report: isolate-leader, isolate-coordinator; \
            cuts hold, reset, and with --net switch also mute, deaf, out, in, which cut one \
            direction only",
        install: "every link from one side to the other is cut. A bridge is on neither side: it \
            keeps its links, and the other nodes are cut into halves. In a ring, each node keeps \
            the links to enough neighbours for a majority. Hold: data and new \
            connections wait, and nothing is lost. Reset: existing and new connections are reset. \
            Links within a side, and those of clients, are untouched.",
        evidence: "a probe through each cut link is held or reset; the number of bytes held or \
            connections reset",
        heal: "every link that no other fault cuts carries data again. A probe passes each link, \
            and all held bytes are delivered, unless their connection is gone or the receiving \
            node does not read",
        ..BASE.info
    },
    ..BASE
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionOptions {
    pub links: CutLinks,
    pub cut: Cut,
}

/// The links that a partition cuts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CutLinks {
    /// The links between the targets and all other nodes.
    AroundTargets,
    /// The links between the two halves that the target connects.
    BesideBridge,
    /// The links between nodes that are far apart in a ring.
    AcrossRing,
    /// The links between the ends of each pair.
    Listed(Vec<NodePair>),
}

impl KindOptions for PartitionOptions {
    const NAMES: &[&str] = &["shape", "cut", "links"];

    fn read(written: &mut ScheduledFault, nodes: usize) -> Result<Self, String> {
        let Some(shape) = written.shape else {
            let known: Vec<&str> = Shape::ALL.iter().map(|shape| shape.name()).collect();
            let expected = "expected the `shape` of the partition";
            return Err(format!("{expected}, one of {}", known.join(", ")));
        };
        // `declared_stack` returns the services of the system under test, if it has named services.
        if shape == Shape::Links || !written.links.is_empty() {
            check_links(shape, &written.links)?;
        } else if declared_stack().is_some() {
            check_side_in_stack(shape, &written.targets, nodes)?;
        } else {
            check_side(shape, &written.targets, nodes)?;
        }

        let links = match shape {
            Shape::IsolateOne
            | Shape::IsolateLeader
            | Shape::IsolateCoordinator
            | Shape::MajorityMinority
            | Shape::Halves => CutLinks::AroundTargets,
            Shape::Bridge => CutLinks::BesideBridge,
            Shape::MajoritiesRing => CutLinks::AcrossRing,
            Shape::Links => CutLinks::Listed(written.links.clone()),
        };
        let cut = *written.cut.get_or_insert(Cut::Hold);
        Ok(PartitionOptions { links, cut })
    }

    /// Does nothing. The targets depend on the shape, so the schedule has already chosen the shape
    /// and the cut.
    fn draw(_: &mut ScheduledFault, _: &mut FaultRng, _: &ScheduleOptions) {}
}

/// Checks that `links` is given exactly for the shape `links`, and that each pair has two different
/// nodes.
fn check_links(shape: Shape, links: &[NodePair]) -> Result<(), String> {
    if shape != Shape::Links {
        return Err(format!("expected no `links` in {shape}"));
    }
    if links.is_empty() || links.iter().any(|NodePair(one, other)| one == other) {
        return Err(
            "expected `links` with pairs of two nodes, such as [[\"n1\", \"n2\"]]".to_owned(),
        );
    }
    Ok(())
}

/// Like `check_side`, for a stack of several services. A shape then describes one service, so the
/// total number of nodes says little.
fn check_side_in_stack(shape: Shape, targets: &Targets, nodes: usize) -> Result<(), String> {
    match (shape, targets) {
        (Shape::IsolateLeader, Targets::LeaderOf(_)) => Ok(()),
        (Shape::MajoritiesRing, Targets::Nodes(_)) => Ok(()),
        (Shape::IsolateOne, Targets::Nodes(side)) if side.len() == 1 => Ok(()),
        (Shape::MajorityMinority | Shape::Halves, Targets::Nodes(side)) if side.len() < nodes => {
            Ok(())
        }
        _ => check_side(shape, targets, nodes),
    }
}

/// Checks that `targets` is a valid side for `shape` in a cluster of `nodes` nodes.
fn check_side(shape: Shape, targets: &Targets, nodes: usize) -> Result<(), String> {
    let Some(sizes) = shape.side_sizes(nodes) else {
        let nodes = plural(nodes as u64, "node");
        return Err(format!("expected a shape that fits {nodes}, found {shape}"));
    };
    let named = match targets {
        Targets::Nodes(list) => Some(list.len()),
        _ => None,
    };
    // Either side may be named, even the larger one.
    let is_side = |size: usize| sizes.contains(&size) || sizes.contains(&(nodes - size));
    let (least, most) = (sizes.start(), sizes.end());
    // Each shape returns early if the targets fit, and otherwise describes the targets that it
    // expects.
    let expected = match (shape, shape.role()) {
        (_, Some(role)) if *targets == Targets::Role(role) => return Ok(()),
        (_, Some(role)) => format!("\"{role}\" as the target of {shape}"),
        (Shape::MajoritiesRing, _) if *targets == Targets::All => return Ok(()),
        (Shape::MajoritiesRing, _) => format!("\"all\" as the target of {shape}"),
        (Shape::Bridge, _) if named == Some(1) => return Ok(()),
        (Shape::Bridge, _) => format!("the one node that keeps its links in a {shape}"),
        _ if named.is_some_and(is_side) => return Ok(()),
        _ => format!("the nodes on one side of {shape}, {least} to {most} of {nodes}"),
    };
    Err(format!("expected {expected}, found {targets}"))
}
