//! The links between two groups of nodes are cut.

use super::*;
use crate::schedule::{Targets, plural};
use crate::vocabulary::{Cut, Shape};

pub(super) static PARTITION: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Partition,
        strikes: FaultScope::Links,
        targets: &[],
        nodes_min: 2,
        options: &["shape", "cut"],
        nodes_were: "cut off",
        about: "cuts all links between two groups of nodes; shapes isolate-one, majority-minority, \
            halves, bridge, and for roles that nodes report: isolate-leader, isolate-coordinator; \
            cuts hold, reset, and with --net switch also mute, deaf, out, in, which cut one \
            direction only",
        install: "every link from one side to the other is cut. A bridge is on neither side: it \
            keeps its links, and the other nodes are cut into halves. Hold: data and new \
            connections wait, and nothing is lost. Reset: existing and new connections are reset. \
            Links within a side, and those of clients, are untouched.",
        evidence: "a probe through each cut link is held or reset; the number of bytes held or \
            connections reset",
        heal: "every link that no other fault cuts carries data again. A probe passes each link, \
            and all held bytes are delivered, unless their connection is gone or the receiving \
            node does not read",
        ..BASE.info
    },
    check: |fault, nodes| {
        let Some(shape) = fault.shape else {
            let known: Vec<&str> = Shape::ALL.iter().map(|shape| shape.name()).collect();
            return Err(format!(
                "expected the `shape` of the partition, one of {}",
                known.join(", ")
            ));
        };
        fault.cut.get_or_insert(Cut::Hold);
        check_side(shape, &fault.targets, nodes)
    },
    ..BASE
};

fn check_side(shape: Shape, targets: &Targets, nodes: usize) -> Result<(), String> {
    let Some(sizes) = shape.side_sizes(nodes) else {
        return Err(format!(
            "expected a shape that fits {}, found {shape}",
            plural(nodes as u64, "node")
        ));
    };
    let (fits, expected) = match (shape, shape.role(), targets) {
        (_, Some(role), _) => (
            *targets == Targets::Role(role),
            format!("\"{role}\" as the target of {shape}"),
        ),
        (Shape::Bridge, ..) => (
            matches!(targets, Targets::Nodes(list) if list.len() == 1),
            format!("the one node that keeps its links in a {shape}"),
        ),
        // Either side may be named, even the larger one.
        _ => (
            matches!(targets, Targets::Nodes(list)
                if sizes.contains(&list.len()) || sizes.contains(&(nodes - list.len()))),
            format!(
                "the nodes on one side of {shape}, {} to {} of {nodes}",
                sizes.start(),
                sizes.end()
            ),
        ),
    };
    match fits {
        true => Ok(()),
        false => Err(format!("expected {expected}, found {targets}")),
    }
}
