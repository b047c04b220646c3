//! Finds faults of a schedule that need the same node at the same time. The later fault would have
//! to wait.

use std::fmt;

use super::services::nodes_named;
use super::{Schedule, ScheduledFault, Seconds, Targets};
use crate::vocabulary::{FaultKind, Node, node_name};

/// Two faults that cannot both run as they are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultOverlap<'a> {
    earlier: &'a ScheduledFault,
    later: &'a ScheduledFault,
    node: Node,
}

impl Schedule {
    /// Finds the first two faults that need the same node at the same time, in a cluster of `nodes`
    /// nodes. The node of a role and the time of an event are only known during the run.
    pub fn find_overlap(&self, nodes: Node) -> Option<FaultOverlap<'_>> {
        // Consider only the faults that need their nodes to themselves, and that wait for no event.
        let is_fixed =
            |fault: &&ScheduledFault| fault.fault.claims_nodes() && fault.after.is_none();
        let faults: Vec<&ScheduledFault> = self.faults.iter().filter(is_fixed).collect();

        for (index, earlier) in faults.iter().enumerate() {
            let taken = named_nodes(earlier, nodes);
            let following = faults[index + 1..].iter();
            for later in following.take_while(|later| later.at < earlier.end()) {
                let mut wanted = named_nodes(later, nodes).into_iter();
                if let Some(node) = wanted.find(|node| taken.contains(node))
                    && !can_share_nodes(earlier.fault, later.fault)
                {
                    return Some(FaultOverlap {
                        earlier,
                        later,
                        node,
                    });
                }
            }
        }
        None
    }
}

impl ScheduledFault {
    /// Returns whether this fault must wait for the heal of `in_place`, in a cluster of `nodes`
    /// nodes. That is so if they need the same node, or if the heal of one would also end the
    /// other.
    pub fn conflicts_with(&self, in_place: &ScheduledFault, nodes: Node) -> bool {
        let (own, taken) = (named_nodes(self, nodes), named_nodes(in_place, nodes));
        let needs_same_node = self.fault.claims_nodes()
            && in_place.fault.claims_nodes()
            && own.iter().any(|node| taken.contains(node))
            && !can_share_nodes(in_place.fault, self.fault);

        let (own, taken) = (treated_links(self, nodes), treated_links(in_place, nodes));
        let treats_same_link = treatment(self.fault) == treatment(in_place.fault)
            && own.iter().any(|link| taken.contains(link));
        needs_same_node || treats_same_link
    }
}

/// Returns the setting of a link that a fault changes. A link has one setting for each kind of
/// fault on packets, and late responses are delayed packets.
fn treatment(kind: FaultKind) -> FaultKind {
    match kind {
        FaultKind::LateAnswers => FaultKind::Delay,
        other => other,
    }
}

/// Returns the links between nodes whose packets a fault may change, each as its sender and its
/// receiver.
fn treated_links(fault: &ScheduledFault, nodes: Node) -> Vec<(Node, Node)> {
    let pairs = (1..=nodes).flat_map(|from| (1..=nodes).map(move |to| (from, to)));
    match &fault.targets {
        // Cuts are left out. A link counts its cuts, so each has a heal of its own, whereas one
        // heal would end two delays.
        Targets::Edge(edge) if fault.fault != FaultKind::ClientCut => {
            let (callers, callees) = edge.ends().unwrap_or_default();
            let is_answer =
                |(from, to): &(Node, Node)| callees.contains(from) && callers.contains(to);
            pairs.filter(is_answer).collect()
        }
        Targets::Nodes(hit) if fault.fault.treats_traffic() => {
            let is_hit = |(from, to): &(Node, Node)| hit.contains(from) || hit.contains(to);
            pairs.filter(is_hit).collect()
        }
        // The targets are all nodes, or a role that any node may have.
        _ if fault.fault.treats_traffic() => pairs.collect(),
        _ => Vec::new(),
    }
}

fn named_nodes(fault: &ScheduledFault, nodes: Node) -> Vec<Node> {
    match &fault.targets {
        Targets::Nodes(named) => named.clone(),
        Targets::All | Targets::Rolling => (1..=nodes).collect(),
        Targets::RollingOf(service) => nodes_named(service).unwrap_or_default(),
        Targets::Role(_) | Targets::LeaderOf(_) | Targets::Edge(_) => Vec::new(),
    }
}

/// Returns whether two faults may hit one node together. Only a power loss may join a disk error,
/// because it reveals the data that a failed sync has left unsaved.
fn can_share_nodes(earlier: FaultKind, later: FaultKind) -> bool {
    earlier == FaultKind::DiskError && later == FaultKind::PowerLoss
}

impl fmt::Display for FaultOverlap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (earlier, later) = (self.earlier, self.later);
        let end = Seconds(earlier.end());
        write!(
            f,
            "the {} at {} needs {}, which is under the {} from {} to {end}; let it begin at {end} \
             or later, or give it other targets",
            later.fault,
            Seconds(later.at),
            node_name(self.node),
            earlier.fault,
            Seconds(earlier.at),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Returns the overlap of this fault with a pause of n1 and n2 from 1 s to 3 s.
    fn overlap_with_pause(fault: &str) -> Option<String> {
        let pause = r#"{"at":"1s","for":"2s","fault":"pause","targets":["n1","n2"]}"#;
        let text = format!(r#"{{"faults": [{{"for":"1s",{fault}}}, {pause}]}}"#);
        let schedule = Schedule::parse(Path::new("s.json"), &text, 5).unwrap();
        schedule.find_overlap(5).map(|overlap| overlap.to_string())
    }

    #[test]
    fn a_fault_waits_for_one_that_has_its_node_or_its_setting_of_a_link() {
        let fault = |kind, node| {
            let targets = Targets::Nodes(vec![node]);
            ScheduledFault::new(kind, Default::default(), Default::default(), targets)
        };
        for (in_place, later, node, expected) in [
            (FaultKind::Pause, FaultKind::Kill, 1, true),
            (FaultKind::Pause, FaultKind::Kill, 2, false),
            (FaultKind::DiskError, FaultKind::PowerLoss, 1, false),
            (FaultKind::Delay, FaultKind::Delay, 2, true),
            (FaultKind::Delay, FaultKind::Loss, 2, false),
            (FaultKind::Partition, FaultKind::Partition, 1, false),
        ] {
            let found = fault(later, node).conflicts_with(&fault(in_place, 1), 3);
            assert_eq!(found, expected, "{later} of {node} under {in_place}");
        }
    }

    #[test]
    fn two_faults_cannot_have_one_node_at_the_same_time() {
        let found = overlap_with_pause(r#""at":"2s","fault":"kill","targets":["n2","n3"]"#);
        let expected = "the kill at 2s needs n2, which is under the pause from 1s to 3s; let it \
                        begin at 3s or later, or give it other targets";
        assert_eq!(found.as_deref(), Some(expected));
        assert!(overlap_with_pause(r#""at":"500ms","fault":"kill","targets":"all""#).is_some());

        for fault in [
            r#""at":"3s","fault":"kill","targets":["n2"]"#,
            r#""at":"2s","fault":"kill","targets":["n3"]"#,
            r#""at":"2s","fault":"kill","targets":"leader""#,
            r#""at":"2s","after":{"ok":5},"fault":"kill","targets":["n2"]"#,
            r#""at":"2s","fault":"partition","shape":"isolate-one","targets":["n2"]"#,
        ] {
            assert_eq!(overlap_with_pause(fault), None, "{fault}");
        }
    }
}
