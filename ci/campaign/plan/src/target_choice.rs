//! A word of `--targets`: some nodes of any service, a service or a node by its name, or an edge.

use std::fmt;
use std::str::FromStr;

use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::{FaultKind, ServiceEdge, Shape, Target};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetChoice {
    /// Such as `minority`. Among several services, it is meant within each.
    Nodes(Target),
    /// A service or a node: `db`, `app-1`. With a target, that part of a service: `db.leader`.
    Named(String, Option<Target>),
    /// Such as `app->db`.
    Edge(ServiceEdge),
}

impl TargetChoice {
    /// The part of a service that it means, unless it leaves that open.
    pub fn part(&self) -> Option<Target> {
        match self {
            TargetChoice::Nodes(target) | TargetChoice::Named(_, Some(target)) => Some(*target),
            TargetChoice::Named(_, None) | TargetChoice::Edge(_) => None,
        }
    }

    /// Whether it means a part of this service, such as its leader.
    pub fn is_part_of(&self, service: &str) -> bool {
        match self {
            TargetChoice::Nodes(_) => true,
            TargetChoice::Named(name, part) => name == service && part.is_some(),
            TargetChoice::Edge(_) => false,
        }
    }

    /// Whether a fault of this kind can have it.
    pub fn fits(&self, kind: FaultKind) -> bool {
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

/// The partition that cuts this part of a service off.
pub fn shape_around(part: Target) -> Option<Shape> {
    match part {
        Target::One => Some(Shape::IsolateOne),
        Target::Leader => Some(Shape::IsolateLeader),
        Target::Minority => Some(Shape::MajorityMinority),
        _ => None,
    }
}

/// Any name is taken, because only the plan knows the services.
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
