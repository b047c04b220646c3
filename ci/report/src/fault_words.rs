//! Describes a fault in words for a report: `worker was killed`, or
//! `db's responses to app-1 were lost`.
//!
//! A fault comes from one of two sources: the `FaultReport` of a run, or the nemesis events of a
//! history, which another tool may have written. Both are first reduced to a `FaultOutline`.
//!
//! Tribunal's own faults have *evidence*: a map of named *facts* about their effect, such as the
//! data that a power loss took. Several parts of the outline come from there.

use std::collections::BTreeMap;

use tribunal_histories::Value;
use tribunal_histories::faults::FaultSpan;
use tribunal_nemesis::report::{MOMENT, ROLLING};
use tribunal_nemesis::{Cut, FaultKind, FaultReport, ServiceEdge, Shape, parse_node};

/// The fact that lists the links on which a fault had an effect. A fault is aimed at an *edge*, all
/// connections from one service to another, such as `app->db`. A *link* is those between two nodes,
/// such as `app-1->db`. The links are more exact, so they replace the targets if there are any.
const LINKS: &str = "links";

/// The most pieces of lost data that a description names, because it must fit one line. The
/// evidence lists more.
const LOSSES_NAMED: usize = 2;

/// The parts of a fault that its description needs.
#[derive(Clone)]
pub struct FaultOutline {
    /// The kind of fault. It is a text, because other tools have kinds that Tribunal lacks.
    name: String,
    /// The shape of a partition.
    shape: Option<Shape>,
    /// Nodes, or edges such as `app-1->db`.
    targets: Vec<String>,
    /// The trigger point, such as `at its first write to wal/*`.
    moment: Option<String>,
    /// True if each target was back before the next one was hit.
    is_rolling: bool,
    /// True if a partition closed the connections, and did not only hold their data.
    resets: bool,
    /// The unsynced data that a power loss has taken from the first target that had any.
    losses: Vec<String>,
}

/// Returns the caller and the callee, if a target is an edge.
pub fn ends_of(target: &str) -> Option<(&str, &str)> {
    target.split_once(ServiceEdge::ARROW)
}

impl FaultOutline {
    pub fn of_report(fault: &FaultReport) -> FaultOutline {
        let links = links_in(fault.evidence.facts.get(LINKS));
        FaultOutline {
            name: fault.fault.to_string(),
            shape: fault.shape,
            targets: links.unwrap_or_else(|| fault.targets.clone()),
            moment: fault.moment().map(str::to_owned),
            is_rolling: fault.evidence.facts.contains_key(ROLLING),
            resets: fault.cut == Some(Cut::Reset),
            losses: losses_of(&fault.targets, |name| fault.evidence.facts.get(name)),
        }
    }

    /// Builds the outline from a fault in a history. `first` and `last` are the events that began
    /// and ended it.
    pub fn of_span(fault: &FaultSpan<'_>) -> FaultOutline {
        let shape = fault.first.field("shape");
        // `words` has the shape, if there is one, followed by the targets: `bridge n1`.
        let words = fault.words.iter().skip(usize::from(shape.is_some()));
        let mut targets: Vec<String> = words.map(|word| word.to_text()).collect();
        // Only Tribunal's own events have the fault's id. Other tools' faults have values of any
        // form, so keep only the names of nodes.
        let is_from_other_tool = fault.first.fault.is_none();
        if is_from_other_tool {
            targets.retain(|word| parse_node(word).is_some());
        }

        let evidence = fault.last.and_then(|last| last.field("evidence"));
        let fact = |name: &str| field_of(field_of(evidence?, "facts")?, name);
        FaultOutline {
            losses: losses_of(&targets, fact),
            resets: fault
                .first
                .field("cut")
                .is_some_and(|cut| cut.to_text().parse() == Ok(Cut::Reset)),
            name: fault.name().to_owned(),
            shape: shape.and_then(|shape| shape.to_text().parse().ok()),
            targets: links_in(fact(LINKS)).unwrap_or(targets),
            moment: fact(MOMENT).map(Value::to_text),
            is_rolling: fact(ROLLING).is_some(),
        }
    }

    pub fn kind(&self) -> Option<FaultKind> {
        self.name.parse().ok()
    }

    pub fn is_on_edge(&self) -> bool {
        self.targets.iter().any(|target| ends_of(target).is_some())
    }

    /// Returns the nodes that the fault hit. For an edge, that is the caller.
    pub fn nodes_and_callers(&self) -> impl Iterator<Item = &str> {
        let targets = self.targets.iter();
        targets.map(|target| ends_of(target).map_or(target.as_str(), |(caller, _)| caller))
    }

    /// Describes the fault in a clause that begins with a name, or with `the`.
    pub fn describe(&self) -> String {
        let mut effect = self.describe_effect();
        if self.is_rolling {
            effect += ", one at a time";
        }
        match &self.moment {
            Some(moment) => format!("{effect} {moment}"),
            None => effect,
        }
    }

    /// Like `describe`, with the connections or the data that the fault has destroyed.
    pub fn describe_with_losses(&self) -> String {
        let mut words = self.describe();
        if self.resets {
            words += ", with connections reset";
        }
        if !self.losses.is_empty() {
            words += &format!("; not yet synced then: {}", self.losses.join(", "));
        }
        words
    }

    /// Describes what happened to the targets, without the time or the losses.
    fn describe_effect(&self) -> String {
        let (name, nodes) = (&self.name, list(&self.targets));
        if self.is_on_edge() {
            return self.describe_edges();
        }
        if self.kind() == Some(FaultKind::Partition) && !self.are_targets_one_side() {
            let shape = self.shape.map(|shape| format!(" ({shape})"));
            return format!("the network was partitioned{}", shape.unwrap_or_default());
        }
        if self.targets.is_empty() {
            return format!("the fault `{name}` came");
        }

        let were = was_or_were(&self.targets);
        match self.kind() {
            Some(FaultKind::LostAnswers) => format!("{nodes}'s responses to clients were lost"),
            Some(FaultKind::LateAnswers) => format!("{nodes}'s responses to clients were delayed"),
            kind => match kind.and_then(state_under) {
                Some(state) => format!("{nodes} {were} {state}"),
                None => format!("{nodes} {were} hit by the fault `{name}`"),
            },
        }
    }

    /// Returns whether the targets of a partition are one of its two sides.
    fn are_targets_one_side(&self) -> bool {
        !self.targets.is_empty() && self.shape.is_some_and(Shape::has_sides)
    }

    /// Describes a fault on edges, with one clause for each callee: `a and b were cut off from db`.
    fn describe_edges(&self) -> String {
        let mut callers_of: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (caller, callee) in self.targets.iter().filter_map(|target| ends_of(target)) {
            let callers = callers_of.entry(callee).or_default();
            callers.push(caller.to_owned());
        }

        let clauses = callers_of.iter().map(|(callee, callers)| {
            let (were, callers) = (was_or_were(callers), list(callers));
            match self.kind() {
                Some(FaultKind::LostAnswers) => {
                    format!("{callee}'s responses to {callers} were lost")
                }
                Some(FaultKind::LateAnswers) => {
                    format!("{callee}'s responses to {callers} were delayed")
                }
                _ => format!("{callers} {were} cut off from {callee}"),
            }
        });
        Vec::from_iter(clauses).join(", and ")
    }
}

/// Returns the first few losses of the first target that has any. A power loss lists them in a fact
/// such as `n1_lost`.
fn losses_of<'a>(targets: &[String], fact: impl Fn(&str) -> Option<&'a Value>) -> Vec<String> {
    let mut of_nodes = targets
        .iter()
        .filter_map(|node| fact(&format!("{node}_lost"))?.as_list());
    let losses = of_nodes.find(|it| !it.is_empty()).unwrap_or_default();
    losses
        .iter()
        .take(LOSSES_NAMED)
        .map(Value::to_text)
        .collect()
}

fn field_of<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Map(fields) => fields.get(name),
        _ => None,
    }
}

/// Returns the links in the fact `LINKS`, or `None` if it has none.
fn links_in(fact: Option<&Value>) -> Option<Vec<String>> {
    match fact {
        Some(Value::Map(links)) if !links.is_empty() => Some(links.keys().cloned().collect()),
        _ => None,
    }
}

/// Returns the words that follow `n1 was` for a kind of fault.
fn state_under(kind: FaultKind) -> Option<&'static str> {
    Some(match kind {
        FaultKind::Partition => "cut off from the other nodes",
        FaultKind::ClientCut => "cut off from the clients",
        FaultKind::RestartStorm => "killed again and again",
        FaultKind::CrashAt => "made to crash",
        FaultKind::Membership => "removed from the cluster",
        FaultKind::Starve => "short of processor time",
        FaultKind::FewFiles => "out of file descriptors",
        FaultKind::FullDisk => "out of disk space",
        FaultKind::SlowDisk => "on a slow disk",
        FaultKind::DiskError => "on a failing disk",
        FaultKind::Damage => "restarted with a damaged file",
        FaultKind::Clock => "given a wrong time",
        // Faults that silence a node have their own word, such as `paused`.
        other => return other.silent_state(),
    })
}

fn was_or_were(names: &[String]) -> &'static str {
    if names.len() == 1 { "was" } else { "were" }
}

/// Joins names: `n1, n2 and n3`.
fn list(names: &[String]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_named_with_its_nodes_or_its_links() {
        for (name, shape, targets, words) in [
            ("kill", "", "worker", "worker was killed"),
            ("pause", "", "n1 n2 n3", "n1, n2 and n3 were paused"),
            ("loss", "", "n1", "n1 was hit by the fault `loss`"),
            (
                "partition",
                "bridge",
                "n1",
                "the network was partitioned (bridge)",
            ),
            (
                "partition",
                "halves",
                "n1",
                "n1 was cut off from the other nodes",
            ),
            (
                "lost-answers",
                "",
                "n1",
                "n1's responses to clients were lost",
            ),
            (
                "lost-answers",
                "",
                "app-1->db",
                "db's responses to app-1 were lost",
            ),
            (
                "client-cut",
                "",
                "a->db b->db",
                "a and b were cut off from db",
            ),
        ] {
            let fault = FaultOutline {
                name: name.to_owned(),
                shape: shape.parse().ok(),
                targets: targets.split(' ').map(str::to_owned).collect(),
                moment: None,
                is_rolling: false,
                resets: false,
                losses: Vec::new(),
            };
            assert_eq!(fault.describe(), words);

            let rolling = FaultOutline {
                is_rolling: true,
                ..fault
            };
            assert_eq!(rolling.describe(), format!("{words}, one at a time"));
        }
    }
}
