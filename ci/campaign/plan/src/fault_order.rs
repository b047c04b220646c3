//! One fault that the user asks for during a run, and its form in the run's schedule.

use std::time::Duration;

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tribunal_adapter::System;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::schedule::{NodePair, ScheduledFault, Targets};
use tribunal_nemesis::{
    BytePattern, ClockChange, Cut, Damage, DiskCall, DiskError, FaultKind, Node, Role, ServiceEdge,
    Shape, Strength,
};
use tribunal_terminal::exit::usage;
use tribunal_terminal::program;
use tribunal_terminal::units::Time;

use super::roles::KnownRoles;
use super::{Plan, support};

/// The kind and the targets stay text, because only the run knows its services and its own faults.
#[derive(Args, Clone, Debug, Deserialize, Serialize)]
pub struct FaultOrder {
    /// The kind of fault (see `tribunal list faults`) [default: list the faults so far]
    #[arg(value_name = "FAULT", requires = "target")]
    pub kind: Option<String>,
    /// A service or a node, several with commas, all, rolling, or a role such as leader or db.leader
    pub target: Option<String>,
    /// The other end of a partition, or the service that responds to TARGET in a fault on clients
    pub peer: Option<String>,
    /// Heal it after this time, and wait for that [default: it stays until `tribunal heal`]
    #[arg(long = "for", value_name = "TIME", requires = "kind")]
    pub lasts: Option<Time>,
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
    /// The calls that fail in a disk-error: sync or write [default: sync]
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
    /// The fault without its times. Refuses one that this run cannot have.
    pub fn resolve(&self, plan: &Plan, adapter: &dyn System) -> anyhow::Result<ScheduledFault> {
        let kind = parse_kind(self.kind.as_deref().unwrap_or_default())?;
        self.check_kind(kind, plan)?;
        support::check_faults(&plan.system.info, adapter, &[kind])?;

        let mut fault = ScheduledFault {
            shape: self.shape,
            cut: self.cut,
            strength: self.strength,
            to: self.to.clone(),
            times: self.times,
            clock: self.clock,
            error: self.error,
            call: self.call,
            file: self.file.clone(),
            damage: self.damage,
            main_process: self.is_main_only,
            // A replay must not wait for a sync either.
            sync: (kind == FaultKind::PowerLoss).then_some(0),
            ..ScheduledFault::new(kind, Duration::ZERO, Duration::ZERO, Targets::All)
        };
        self.aim(&mut fault, plan)?;
        check_role(&fault.targets, plan)?;
        check_clocks(&fault, plan)?;
        fault.checked(plan.system.nodes.into()).map_err(usage)
    }

    /// Refuses what the nodes were not prepared for when they started.
    fn check_kind(&self, kind: FaultKind, plan: &Plan) -> anyhow::Result<()> {
        let (allowed, program) = (&plan.faults.kinds, program::name());
        if !allowed.0.contains(&kind) {
            refuse!("this system is up with --faults {allowed}; start it again with {kind} too");
        }

        let only_scheduled = match kind {
            FaultKind::CrashAt => "a crash-at",
            FaultKind::DiskError if self.call == Some(DiskCall::Read) => "an error of reads",
            FaultKind::PowerLoss if self.file.is_some() => "a power-loss at a sync of some files",
            _ => return Ok(()),
        };
        refuse!("{only_scheduled} works only in a schedule; try `{program} run --schedule FILE`")
    }

    fn aim(&self, fault: &mut ScheduledFault, plan: &Plan) -> anyhow::Result<()> {
        let nodes = plan.system.nodes;
        let (kind, target) = (fault.fault, self.target.as_deref().unwrap_or_default());
        match &self.peer {
            None => fault.targets = parse_targets(target)?,
            Some(_) if kind.is_on_clients() && plan.system.info.stack().is_none() => refuse!(
                "a {kind} has two ends only between services; name one node for the links to its \
                 clients, or use `partition` or `delay` between nodes"
            ),
            Some(peer) if kind.is_on_clients() => {
                fault.targets = Targets::Edge(ServiceEdge::new(target, peer));
            }
            Some(peer) if kind == FaultKind::Partition => {
                fault.links = links_between(target, peer)?;
                return Ok(());
            }
            Some(peer) => refuse!(
                "only a partition and the faults on clients have two ends; to hit both, write \
                 {target},{peer}"
            ),
        }

        if kind == FaultKind::Partition && fault.shape.is_none() {
            if fault.targets == Targets::All
                || fault.targets == Targets::Nodes((1..=nodes).collect())
            {
                refuse!(
                    "a partition of {target} leaves no node on the other side; `client-cut` cuts nodes \
                     off from their clients"
                );
            }
            fault.shape = shape_with_side(&fault.targets, nodes);
        }
        Ok(())
    }
}

/// The plugin for pytest has other words for some faults.
fn parse_kind(word: &str) -> anyhow::Result<FaultKind> {
    word.parse().map_err(|mut error: UnknownWord| {
        error.nearest = match word {
            "cut" => Some(FaultKind::ClientCut.name()),
            "isolate" => Some(FaultKind::Partition.name()),
            _ => error.nearest,
        };
        usage(error.to_string())
    })
}

/// Takes the words of a schedule's `targets`, and commas in place of its list.
fn parse_targets(word: &str) -> anyhow::Result<Targets> {
    let is_one_word = ["all", "rolling"].contains(&word)
        || word.parse::<Role>().is_ok()
        || word.contains('.')
        || word.contains(ServiceEdge::ARROW);
    let written = if is_one_word {
        json!(word)
    } else {
        json!(Vec::from_iter(word.split(',')))
    };
    serde_json::from_value(written).map_err(|error| usage(error.to_string()))
}

/// The nodes that these names stand for.
pub fn parse_nodes(word: &str) -> anyhow::Result<Vec<Node>> {
    match parse_targets(word)? {
        Targets::Nodes(nodes) => Ok(nodes),
        _ => refuse!("expected the name of a node or a service, not `{word}`"),
    }
}

fn links_between(one_end: &str, other_end: &str) -> anyhow::Result<Vec<NodePair>> {
    let (ones, others) = (parse_nodes(one_end)?, parse_nodes(other_end)?);
    if ones.iter().any(|node| others.contains(node)) {
        refuse!("{one_end} and {other_end} have a node in common, so they cannot be cut apart");
    }

    let pairs_of = |one: &Node| Vec::from_iter(others.iter().map(|other| NodePair(*one, *other)));
    Ok(ones.iter().flat_map(pairs_of).collect())
}

fn shape_with_side(side: &Targets, nodes: Node) -> Option<Shape> {
    match side {
        Targets::Role(Role::Leader) | Targets::LeaderOf(_) => Some(Shape::IsolateLeader),
        Targets::Role(Role::Coordinator) => Some(Shape::IsolateCoordinator),
        Targets::Nodes(side) if side.len() == 1 => Some(Shape::IsolateOne),
        Targets::Nodes(side) if 2 * side.len() == usize::from(nodes) => Some(Shape::Halves),
        Targets::Nodes(_) => Some(Shape::MajorityMinority),
        _ => None,
    }
}

/// Refuses a role that no node will ever report.
fn check_role(targets: &Targets, plan: &Plan) -> anyhow::Result<()> {
    let is_known = match targets {
        Targets::Role(role) => KnownRoles::of(&plan.system.info).roles.contains(role),
        Targets::LeaderOf(service) => plan.leader_of(parse_nodes(service)?[0]).is_some(),
        _ => true,
    };
    if !is_known {
        let system = plan.system.name();
        refuse!("no node of {system} reports the role {targets}; name a node instead");
    }
    Ok(())
}

/// Refuses a change to the clock of a service whose program does not see it.
fn check_clocks(fault: &ScheduledFault, plan: &Plan) -> anyhow::Result<()> {
    if fault.fault != FaultKind::Clock {
        return Ok(());
    }

    let stack = plan.system.services();
    for (name, why) in &plan.faults.without_clock {
        let service = stack.service(name);
        if service.is_some_and(|service| fault.within(service).is_some()) {
            refuse!("the fault clock does not work on {name} here: {why}");
        }
    }
    Ok(())
}
