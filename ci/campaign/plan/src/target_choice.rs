//! One word of `--targets`: some nodes of any service, a named service or node, or the connections
//! from one service to another (an edge).

use std::fmt;
use std::str::FromStr;

use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::{FaultKind, ServiceEdge, Shape, Target};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetChoice {
    /// A choice of nodes, such as `minority`. With several services, it applies within each
    /// service.
    Nodes(Target),
    /// A service or a node: `db`, `app-1`. With a target, only that part of the service:
    /// `db.leader`.
    Named(String, Option<Target>),
    /// The connections from one service to another, such as `app->db`.
    Edge(ServiceEdge),
}

impl TargetChoice {
    /// Returns the part of a service that this choice selects, if it names a part.
    pub fn part(&self) -> Option<Target> {
        match self {
            TargetChoice::Nodes(target) | TargetChoice::Named(_, Some(target)) => Some(*target),
            TargetChoice::Named(_, None) | TargetChoice::Edge(_) => None,
        }
    }

    /// Returns whether this choice selects a part of `service`, such as its leader.
    pub fn is_part_of(&self, service: &str) -> bool {
        match self {
            TargetChoice::Nodes(_) => true,
            TargetChoice::Named(name, part) => name == service && part.is_some(),
            TargetChoice::Edge(_) => false,
        }
    }

    /// Returns whether a fault of this kind can have this target.
    pub fn fits(&self, kind: FaultKind) -> bool {
        // On an edge, the calling service is the client of the other, so the faults on clients
        // apply.
        match self {
            TargetChoice::Edge(_) => kind.is_on_clients(),
            TargetChoice::Named(_, None) => true,
            TargetChoice::Named(_, Some(part)) if kind == FaultKind::Partition => {
                shape_around(*part).is_some()
            }
            TargetChoice::Nodes(part) | TargetChoice::Named(_, Some(part)) => {
                kind.targets().contains(part)
            }
        }
    }
}

/// Returns the shape of the partition that cuts off this part of a service, if there is one.
pub fn shape_around(part: Target) -> Option<Shape> {
    match part {
        Target::One => Some(Shape::IsolateOne),
        Target::Leader => Some(Shape::IsolateLeader),
        Target::Minority => Some(Shape::MajorityMinority),
        _ => None,
    }
}

/// Accepts any name, because only the plan knows the services.
impl FromStr for TargetChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<TargetChoice, String> {
        if text.contains(ServiceEdge::ARROW) {
            return text.parse().map(TargetChoice::Edge);
        }
        if let Some((service, part)) = text.split_once('.') {
            let part = part
                .parse()
                .map_err(|error: UnknownWord| error.to_string())?;
            return Ok(TargetChoice::Named(service.to_owned(), Some(part)));
        }

        match text.parse() {
            Ok(target) => Ok(TargetChoice::Nodes(target)),
            Err(_) => Ok(TargetChoice::Named(text.to_owned(), None)),
        }
    }
}

impl fmt::Display for TargetChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TargetChoice::Nodes(target) => target.fmt(f),
            TargetChoice::Named(name, None) => f.write_str(name),
            TargetChoice::Named(name, Some(part)) => write!(f, "{name}.{part}"),
            TargetChoice::Edge(edge) => edge.fmt(f),
        }
    }
}
