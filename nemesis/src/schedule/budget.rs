//! Limits how many nodes can be away at the same time.
//!
//! A node is away while it is down, paused, cut off or damaged, and for a short time after that,
//! because it has to recover. A target that is a role can be any node, so it counts in addition to
//! all others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{ScheduledFault, Targets};
use crate::vocabulary::{FaultKind, Node, Shape, Target};

/// The maximum number of nodes that can be away at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// The limit for all faults together.
    pub all: Option<usize>,
    /// The limit while a fault of this kind is installed, including its own targets.
    pub with: BTreeMap<FaultKind, usize>,
    /// The faults that run once for the whole cluster, and count as one node.
    pub once: BTreeSet<FaultKind>,
    /// The maximum error of clocks. `None` allows any error.
    pub clocks: Option<Duration>,
}

impl Budget {
    /// Returns the maximum number of targets for a kind of fault.
    pub fn of(&self, kind: FaultKind) -> usize {
        let all = self.all.filter(|_| kind.info().takes_nodes_away);
        let own = self.with.get(&kind).copied();
        all.into_iter().chain(own).min().unwrap_or(usize::MAX)
    }

    /// Returns the minimum number of nodes that are away at the same time because of this fault and
    /// target.
    pub fn least(&self, kind: FaultKind, target: Target, nodes: usize) -> usize {
        match target.sizes(nodes) {
            // A rolling fault hits all nodes, but only one at a time.
            _ if target == Target::Rolling || self.once.contains(&kind) => 1,
            Some(sizes) => *sizes.start(),
            None => 0,
        }
    }

    pub(super) fn is_unlimited(&self) -> bool {
        self.all.is_none() && self.with.is_empty() && self.clocks.is_none()
    }

    /// Returns the positions of the faults that exceed the limit together with the faults that
    /// overlap them.
    pub fn exceeded(&self, faults: &[ScheduledFault], nodes: usize) -> Vec<usize> {
        self.exceeded_apart(faults, nodes, &[])
    }

    /// Like `exceeded`, but the limit of a kind in `by_themselves` counts only faults of that kind.
    /// A contract uses this to limit, say, the nodes that lose their memory, however many are cut
    /// off. All faults that end processes count as one kind here, because each loses the memory of
    /// its nodes.
    pub fn exceeded_apart(
        &self,
        faults: &[ScheduledFault],
        nodes: usize,
        by_themselves: &[FaultKind],
    ) -> Vec<usize> {
        let all: Vec<&ScheduledFault> = faults.iter().collect();
        let exceeds = |place: &usize| {
            let fault = all[*place];
            // A long run has thousands of faults, and most have no limit.
            if self.of(fault.fault) >= nodes {
                return !self.admits(fault, &[fault], nodes);
            }

            let kind = fault.fault;
            let counts = |other: FaultKind| {
                let is_alike = other == kind || other.ends_processes() && kind.ends_processes();
                is_alike || !by_themselves.contains(&kind)
            };
            let mut moments = overlaps(fault, &all, Duration::ZERO).into_iter();
            !moments.all(|mut now| {
                now.retain(|other| counts(other.fault));
                self.admits(fault, &now, nodes)
            })
        };
        (0..all.len()).filter(exceeds).collect()
    }

    /// Returns whether a fault fits next to the faults in `beside`. Each fault keeps its nodes for
    /// `guard` after its end.
    pub(super) fn allows(
        &self,
        fault: &ScheduledFault,
        beside: &[&ScheduledFault],
        nodes: usize,
        guard: Duration,
    ) -> bool {
        let mut moments = overlaps(fault, beside, guard).into_iter();
        moments.all(|now| now.iter().all(|one| self.admits(one, &now, nodes)))
    }

    /// Returns whether a fault is within its limits while all faults in `now` are installed.
    fn admits(&self, fault: &ScheduledFault, now: &[&ScheduledFault], nodes: usize) -> bool {
        let counts = |other: &&&ScheduledFault| {
            std::ptr::eq(**other, fault) || other.fault.info().takes_nodes_away
        };
        let off = fault.clock.map(|clock| clock.farthest(fault.lasts));
        let is_close = off.zip(self.clocks).is_none_or(|(off, most)| off <= most);
        is_close && self.count(now.iter().filter(counts).copied(), nodes) <= self.of(fault.fault)
    }

    /// Returns the number of nodes that these faults take away together.
    fn count<'a>(&self, faults: impl Iterator<Item = &'a ScheduledFault>, nodes: usize) -> usize {
        // Named nodes count once each. `others` counts targets that could be any node.
        let (mut named, mut others) = (BTreeSet::new(), 0);
        for fault in faults {
            match (&fault.targets, fault.shape) {
                _ if self.once.contains(&fault.fault) => others += 1,
                (Targets::All, _) => return nodes,
                (Targets::Role(_) | Targets::Rolling, _) => others += 1,
                (Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_), _) => others += 1,
                (Targets::Nodes(_), Some(Shape::Bridge)) => others += cut_off(Shape::Bridge, nodes),
                // A list of links has no side that is cut off, so every end counts.
                (Targets::Nodes(ends), Some(Shape::Links)) => named.extend(ends),
                // Either side of a partition may be named. The smaller side is the one that is
                // away.
                (Targets::Nodes(side), Some(_)) if 2 * side.len() > nodes => {
                    named.extend((1..=nodes as Node).filter(|node| !side.contains(node)));
                }
                (Targets::Nodes(hit), _) => named.extend(hit),
            }
        }
        (named.len() + others).min(nodes)
    }
}

/// Returns the sets of faults in place at the start of `fault`, and at each start of another fault
/// during it. Most nodes are away at these times.
fn overlaps<'a>(
    fault: &'a ScheduledFault,
    beside: &[&'a ScheduledFault],
    guard: Duration,
) -> Vec<Vec<&'a ScheduledFault>> {
    // A fault that waits for an event can come at any later time.
    let until = |one: &ScheduledFault| match one.after {
        Some(_) => Duration::MAX,
        None => one.end() + guard,
    };
    let is_in_place = |one: &ScheduledFault, at: Duration| one.at <= at && at < until(one);
    let mut others = beside.to_vec();
    others.retain(|other| !std::ptr::eq(*other, fault));
    let begins = others.iter().map(|other| other.at);
    let moments = begins.filter(|at| is_in_place(fault, *at));
    let now = |at| {
        let others = others.iter().filter(|other| is_in_place(other, at));
        others.copied().chain([fault]).collect()
    };
    moments.chain([fault.at]).map(now).collect()
}

/// Returns the smallest number of nodes that a partition of this shape cuts off from the rest.
pub(super) fn cut_off(shape: Shape, nodes: usize) -> usize {
    match (shape, shape.side_sizes(nodes)) {
        // The bridge and one half form a majority.
        (Shape::Bridge, _) => (nodes - 1) / 2,
        (_, Some(sizes)) => *sizes.start(),
        (_, None) => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::schedule::Schedule;

    #[test]
    fn nodes_are_counted_over_all_faults_that_overlap() {
        let exceeded = |budget: &Budget, faults: &str| {
            let text = format!("{{\"faults\": [{faults}]}}");
            let schedule = Schedule::parse(Path::new("s.json"), &text, 5).unwrap();
            budget.exceeded(&schedule.faults, 5)
        };
        let two = Budget {
            all: Some(2),
            ..Budget::default()
        };
        let kill = r#"{"at":"1s","for":"2s","fault":"kill","targets":["n1","n2"]}"#;
        let beside = |fault: &str| exceeded(&two, &format!("{kill},{fault}"));
        for (fault, expected) in [
            (
                r#"{"at":"2s","for":"2s","fault":"pause","targets":["n3"]}"#,
                vec![0, 1],
            ),
            (
                r#"{"at":"3s","for":"2s","fault":"pause","targets":["n3"]}"#,
                vec![],
            ),
            (
                r#"{"at":"2s","for":"2s","fault":"pause","targets":"leader"}"#,
                vec![0, 1],
            ),
            (
                r#"{"at":"2s","for":"2s","fault":"loss","targets":["n3"]}"#,
                vec![],
            ),
            (
                r#"{"at":"3s","after":{"ok":9},"for":"1s","fault":"pause","targets":["n3"]}"#,
                vec![],
            ),
            (
                r#"{"after":{"ok":9},"for":"100ms","fault":"pause","targets":["n3"]}"#,
                vec![0, 1],
            ),
            (
                r#"{"at":"2s","for":"2s","fault":"partition","shape":"halves","targets":["n1","n2"]}"#,
                vec![],
            ),
            (
                r#"{"at":"2s","for":"2s","fault":"partition","shape":"halves","targets":["n3","n4","n5"]}"#,
                vec![],
            ),
            (
                r#"{"at":"4s","for":"2s","fault":"partition","shape":"bridge","targets":["n3"]}"#,
                vec![],
            ),
            (
                r#"{"at":"4s","for":"2s","fault":"terminate","targets":"all"}"#,
                vec![1],
            ),
        ] {
            assert_eq!(beside(fault), expected, "{fault}");
        }
        // A fault that runs once for the cluster counts as one node, whichever nodes it names.
        let once = Budget {
            once: [FaultKind::Terminate].into(),
            ..two.clone()
        };
        let terminate = r#"{"at":"4s","for":"2s","fault":"terminate","targets":"all"}"#;
        assert!(exceeded(&once, &format!("{kill},{terminate}")).is_empty());
        let beside_it = terminate.replace("4s", "2s");
        assert_eq!(exceeded(&once, &format!("{kill},{beside_it}")), [0, 1]);
        assert_eq!(once.least(FaultKind::Terminate, Target::All, 5), 1);
        assert_eq!(once.least(FaultKind::Kill, Target::All, 5), 5);
        // A kind has a limit of its own, even if it takes no node away.
        let one = Budget {
            with: [(FaultKind::Loss, 1)].into(),
            ..Budget::default()
        };
        let loss = r#"{"at":"3s","for":"1s","fault":"loss","targets":["n1"]}"#;
        assert!(exceeded(&one, &format!("{kill},{loss}")).is_empty());
        let loss = loss.replace("3s", "2s");
        assert_eq!(exceeded(&one, &format!("{kill},{loss}")), [1]);
    }
}
