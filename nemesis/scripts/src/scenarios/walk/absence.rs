//! The faults of one move of the walk, and whether the contract has room for them. A *move* takes
//! some nodes away, and brings back those of the previous move.

use std::fmt;

use tribunal_nemesis::{Cut, FaultKind, Node};

use crate::scenarios::ServiceLayout;

/// The nodes of one service that a fault hits.
#[derive(Clone)]
pub struct Group<'a> {
    pub service: &'a ServiceLayout,
    /// The group's target in a step: a name or a list of nodes.
    pub word: String,
    pub size: usize,
    /// The nodes. Empty if they are known only during the run.
    pub nodes: Vec<Node>,
}

/// A fault that takes nodes away until its heal.
pub struct Absence<'a> {
    pub group: Group<'a>,
    pub kind: FaultKind,
    pub cut: Option<Cut>,
    /// The other end of a partition that does not cut its group off from every node.
    pub peer: Option<String>,
}

impl<'a> Group<'a> {
    /// Returns a group of `size` nodes that are yet to be chosen.
    pub fn of_size(service: &'a ServiceLayout, size: usize) -> Group<'a> {
        Group {
            service,
            word: String::new(),
            size,
            nodes: Vec::new(),
        }
    }
}

impl<'a> Absence<'a> {
    pub fn new(group: Group<'a>, kind: FaultKind) -> Absence<'a> {
        Absence {
            group,
            kind,
            cut: None,
            peer: None,
        }
    }
}

/// Formats the beginning of the step that starts the fault.
impl fmt::Display for Absence<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.group.word)?;
        if let Some(peer) = &self.peer {
            write!(f, " {peer}")?;
        }
        if let Some(cut) = self.cut {
            write!(f, " --cut {cut}")?;
        }
        Ok(())
    }
}

/// Returns whether there are enough nodes for these faults, and the contract allows them at the
/// same time.
pub fn has_room(faults: &[&Absence<'_>]) -> bool {
    faults.iter().all(|fault| {
        let (service, kind) = (fault.group.service, fault.kind);
        let mut counted = faults.to_vec();
        // A kind with a separate limit counts only its own faults, and all kinds that end processes
        // count together.
        if service.by_themselves.contains(&kind) {
            counted
                .retain(|it| it.kind == kind || it.kind.ends_processes() && kind.ends_processes());
        }
        count_away(service, faults) <= service.nodes.len()
            && service.allows(kind, count_away(service, &counted))
    })
}

pub fn count_away(service: &ServiceLayout, faults: &[&Absence<'_>]) -> usize {
    let groups = faults.iter().map(|it| &it.group);
    let own = groups.filter(|it| it.service.name == service.name);
    own.map(|it| it.size).sum()
}
