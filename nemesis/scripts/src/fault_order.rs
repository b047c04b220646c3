//! The arguments of `tribunal fault`, and their conversion to a `ScheduledFault`. The fault steps
//! of scripts use the same words.
//!
//! An *order* is such a request for a fault, as in `partition n1 n2 --for 2s`. Here n1 is the
//! `target`, and n2 is the `peer`, the other end. The options `to` and `times` limit a fault on
//! responses: to the requests that contain a text, and to a number of responses.

use std::time::Duration;

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tribunal_adapter::node_names::declared_stack;
use tribunal_adapter::span::parse_exact;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::schedule::{NodePair, ScheduledFault, Targets};
use tribunal_nemesis::{
    BytePattern, ClockChange, Cut, Damage, DiskCall, DiskError, FaultKind, Node, Role, ServiceEdge,
    Shape, Strength,
};

/// The kind and the targets stay text, because only the run knows its services and its own faults.
#[derive(Args, Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct FaultOrder {
    /// The kind of fault (see `tribunal list faults`) [default: list the faults so far]
    #[arg(value_name = "FAULT", requires = "target")]
    pub kind: Option<String>,
    /// A service or a node, several with commas, all, rolling, or a role such as leader or db.leader
    pub target: Option<String>,
    /// The other end of a partition, or the service that responds to TARGET in a fault on clients
    pub peer: Option<String>,
    /// Heal it after this time, and wait for that [default: it stays until `tribunal heal`]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time, requires = "kind")]
    pub lasts: Option<Duration>,
    /// The run stays valid if the fault is injected, and nothing meets it
    #[arg(long = "optional", requires = "kind")]
    pub is_optional: bool,
    /// Strength of a fault on packets, responses, syncs or processors: 80ms, 20%, 100kB/s
    #[arg(long, requires = "kind")]
    pub strength: Option<Strength>,
    /// Lose or delay only the responses to requests that contain this text; \xNN is any byte
    #[arg(long, value_name = "TEXT", requires = "kind")]
    pub to: Option<BytePattern>,
    /// Lose or delay only so many responses [default: all until the heal]
    #[arg(long, value_name = "N", requires = "kind")]
    pub times: Option<u64>,
    /// How a partition cuts its links: hold, reset, mute, deaf, out or in [default: hold]
    #[arg(long, requires = "kind")]
    pub cut: Option<Cut>,
    /// The shape of a partition, such as bridge [default: TARGET is one side]
    #[arg(long, requires = "kind")]
    pub shape: Option<Shape>,
    /// The change to a clock, such as 'jump +90s'
    #[arg(long, value_name = "CHANGE", requires = "kind")]
    pub clock: Option<ClockChange>,
    /// The error of a disk-error: eio, enospc, eio-once or enospc-once [default: eio]
    #[arg(long, requires = "kind")]
    pub error: Option<DiskError>,
    /// The calls that fail in a disk-error: sync, write or read [default: sync]
    #[arg(long, requires = "kind")]
    pub call: Option<DiskCall>,
    /// The files whose calls fail or wait, such as 'wal/*' [default: all]
    #[arg(long, value_name = "PATTERN", requires = "kind")]
    pub file: Option<String>,
    /// The damage to a file: flip, cut, delete or wipe [default: flip]
    #[arg(long, requires = "kind")]
    pub damage: Option<Damage>,
    /// Kill only the first process of each node
    #[arg(long = "main-process", requires = "kind")]
    pub is_main_only: bool,
}

impl FaultOrder {
    /// Returns the order for a scheduled fault, so that it can be written as a step of a script.
    pub(crate) fn of(fault: &ScheduledFault) -> FaultOrder {
        FaultOrder {
            kind: Some(fault.fault.to_string()),
            target: Some(fault.targets.to_string()),
            peer: None,
            lasts: Some(fault.lasts),
            is_optional: false,
            strength: fault.strength,
            to: fault.to.clone(),
            times: fault.times,
            cut: fault.cut,
            shape: fault.shape,
            clock: fault.clock,
            error: fault.error,
            call: fault.call,
            file: fault.file.clone(),
            damage: fault.damage,
            is_main_only: fault.main_process,
        }
    }

    /// Returns the fault, without its times and not yet validated. `links` are the exact links for
    /// a partition to cut. If the list is empty, `target` and `peer` say what the fault hits.
    pub fn to_fault(&self, links: &[NodePair], node_count: Node) -> Result<ScheduledFault, String> {
        let kind = parse_kind(self.kind.as_deref().unwrap_or_default())?;
        let mut fault = ScheduledFault {
            shape: self.shape,
            cut: self.cut,
            links: links.to_vec(),
            strength: self.strength,
            to: self.to.clone(),
            times: self.times,
            clock: self.clock,
            error: self.error,
            call: self.call,
            file: self.file.clone(),
            damage: self.damage,
            main_process: self.is_main_only,
            // Sync 0 cuts the power at once. Without this value, a replay of the recorded fault
            // would wait for the node's next sync.
            sync: (kind == FaultKind::PowerLoss).then_some(0),
            ..ScheduledFault::new(kind, Duration::ZERO, Duration::ZERO, Targets::All)
        };
        if links.is_empty() {
            self.set_targets(&mut fault, node_count)?;
        }
        Ok(fault)
    }

    /// Sets the fault's targets from `target` and `peer`:
    ///
    /// | order | hits |
    /// |---|---|
    /// | `kill n1,n2` | these nodes |
    /// | `partition n1,n2` | the links between these nodes and all others, with the shape that fits |
    /// | `partition n1 n2` | only the links between the two ends |
    /// | `lost-answers app db` | the connections from the service `app` to `db` |
    fn set_targets(&self, fault: &mut ScheduledFault, node_count: Node) -> Result<(), String> {
        let (kind, target) = (fault.fault, self.target.as_deref().unwrap_or_default());
        match &self.peer {
            None => fault.targets = parse_targets(target)?,
            // A system without named services has no connections between services to hit.
            Some(_) if kind.is_on_clients() && declared_stack().is_none() => {
                return Err(format!(
                    "a {kind} has two ends only between services; name one node for the links to its \
                 clients, or use `partition` or `delay` between nodes"
                ));
            }
            Some(peer) if kind.is_on_clients() => {
                fault.targets = Targets::Edge(ServiceEdge::new(target, peer));
            }
            Some(peer) if kind == FaultKind::Partition => {
                fault.links = links_between(target, peer)?;
                return Ok(());
            }
            Some(peer) => {
                return Err(format!(
                    "only a partition and the faults on clients have two ends; to hit both, write \
                 {target},{peer}"
                ));
            }
        }

        if kind == FaultKind::Partition && fault.shape.is_none() {
            if fault.targets == Targets::All
                || fault.targets == Targets::Nodes((1..=node_count).collect())
            {
                return Err(format!(
                    "a partition of {target} leaves no node on the other side; `client-cut` cuts nodes \
                     off from their clients"
                ));
            }
            fault.shape = shape_with_side(&fault.targets, node_count);
        }
        Ok(())
    }
}

/// Parses a kind of fault. Tribunal's plugin for pytest also has the words `cut` and `isolate`. For
/// those, the error suggests the kind that is meant.
pub fn parse_kind(word: &str) -> Result<FaultKind, String> {
    word.parse().map_err(|mut error: UnknownWord| {
        error.nearest = match word {
            "cut" => Some(FaultKind::ClientCut.name()),
            "isolate" => Some(FaultKind::Partition.name()),
            _ => error.nearest,
        };
        error.to_string()
    })
}

/// Parses targets as in a schedule's `targets`, with commas in place of its list.
pub(crate) fn parse_targets(word: &str) -> Result<Targets, String> {
    // These targets are a string in a schedule, not a list: `all`, `rolling` (each node in turn),
    // `leader`, `db.leader` and `app->db`.
    let is_one_word = ["all", "rolling"].contains(&word)
        || word.parse::<Role>().is_ok()
        || word.contains('.')
        || word.contains(ServiceEdge::ARROW);
    let written = if is_one_word {
        json!(word)
    } else {
        json!(Vec::from_iter(word.split(',')))
    };
    serde_json::from_value(written).map_err(|error| error.to_string())
}

/// Returns the nodes that a comma-separated list of nodes and services stands for.
pub fn parse_nodes(word: &str) -> Result<Vec<Node>, String> {
    match parse_targets(word)? {
        Targets::Nodes(nodes) => Ok(nodes),
        _ => Err(format!(
            "expected the name of a node or a service, not `{word}`"
        )),
    }
}

fn links_between(one_end: &str, other_end: &str) -> Result<Vec<NodePair>, String> {
    let (ones, others) = (parse_nodes(one_end)?, parse_nodes(other_end)?);
    if ones.iter().any(|node| others.contains(node)) {
        return Err(format!(
            "{one_end} and {other_end} have a node in common, so they cannot be cut apart"
        ));
    }

    let pairs_of = |one: &Node| Vec::from_iter(others.iter().map(|other| NodePair(*one, *other)));
    Ok(ones.iter().flat_map(pairs_of).collect())
}

/// Returns the shape of a partition that has `side` on one side.
fn shape_with_side(side: &Targets, node_count: Node) -> Option<Shape> {
    match side {
        Targets::Role(Role::Leader) | Targets::LeaderOf(_) => Some(Shape::IsolateLeader),
        Targets::Role(Role::Coordinator) => Some(Shape::IsolateCoordinator),
        Targets::Nodes(side) if side.len() == 1 => Some(Shape::IsolateOne),
        Targets::Nodes(side) if 2 * side.len() == usize::from(node_count) => Some(Shape::Halves),
        Targets::Nodes(_) => Some(Shape::MajorityMinority),
        _ => None,
    }
}

pub(crate) fn parse_time(text: &str) -> Result<Duration, String> {
    parse_exact(text)
        .ok_or_else(|| format!("expected a duration such as 500ms, 20s, 5m or 1h, not `{text}`"))
}
