//! The limits on the faults of a schedule: how many nodes can be away at the same time, and how
//! wrong a clock can be.
//!
//! A node is away while it is down, paused, cut off or damaged, and for a short time after that,
//! because it has to recover. A target that is a role can be any node, so it counts in addition to
//! all others.
//!
//! For example, with a limit of two nodes, a kill of n1 and n2 may overlap a partition of n1, but
//! not a pause of n3 or of the leader.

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
    /// The faults that have no choice of targets, and count as one node. These are faults from a
    /// manifest's `[fault.NAME]` whose commands name no node, and so run once for the cluster.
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

    /// Like `exceeded`, but counts the kinds in `by_themselves` apart from the others: the limit of
    /// such a kind applies only to the nodes under that kind. A contract may allow one node to lose
    /// its memory, say, however many are cut off.
    pub fn exceeded_apart(
        &self,
        faults: &[ScheduledFault],
        nodes: usize,
        by_themselves: &[FaultKind],
    ) -> Vec<usize> {
        let all: Vec<&ScheduledFault> = faults.iter().collect();
        let exceeds =
            |index: &usize| !self.keeps_own_limit(all[*index], &all, nodes, by_themselves);
        (0..all.len()).filter(exceeds).collect()
    }

    /// Returns whether `fault` stays within the limit of its kind for as long as it lasts.
    fn keeps_own_limit(
        &self,
        fault: &ScheduledFault,
        schedule: &[&ScheduledFault],
        nodes: usize,
        by_themselves: &[FaultKind],
    ) -> bool {
        let kind = fault.fault;
        // A long run has thousands of faults, so skip the search for overlaps if the kind may hit
        // all nodes.
        if self.of(kind) >= nodes {
            return self.allows_clock_error(fault);
        }

        let mut moments = overlaps(fault, schedule, Duration::ZERO).into_iter();
        moments.all(|mut in_place| {
            if by_themselves.contains(&kind) {
                in_place.retain(|other| share_limit(kind, other.fault));
            }
            self.allows_at_moment(fault, &in_place, nodes)
        })
    }

    /// Returns whether a new fault can join the faults in `beside`. Each fault keeps its nodes for
    /// `guard` after its end.
    ///
    /// The new fault may push a fault that it overlaps beyond that fault's own limit, so this
    /// checks them all.
    pub(super) fn has_room_for(
        &self,
        fault: &ScheduledFault,
        beside: &[&ScheduledFault],
        nodes: usize,
        guard: Duration,
    ) -> bool {
        let mut moments = overlaps(fault, beside, guard).into_iter();
        moments.all(|in_place| {
            let mut faults = in_place.iter();
            faults.all(|one| self.allows_at_moment(one, &in_place, nodes))
        })
    }

    /// Returns whether `fault` is within its limits at a moment that has the faults `in_place`.
    fn allows_at_moment(
        &self,
        fault: &ScheduledFault,
        in_place: &[&ScheduledFault],
        nodes: usize,
    ) -> bool {
        // The fault's own targets always count, even if it takes no node away, as with packet loss.
        let counted = in_place.iter().copied().filter(|&other| {
            let is_itself = std::ptr::eq(other, fault);
            is_itself || other.fault.info().takes_nodes_away
        });
        self.allows_clock_error(fault) && self.count(counted, nodes) <= self.of(fault.fault)
    }

    fn allows_clock_error(&self, fault: &ScheduledFault) -> bool {
        let error = fault.clock.map(|change| change.farthest(fault.lasts));
        error
            .zip(self.clocks)
            .is_none_or(|(error, most)| error <= most)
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

/// Returns whether two kinds count as one under a limit that is counted apart. All faults that end
/// processes do, because each loses the memory of its nodes.
fn share_limit(kind: FaultKind, other: FaultKind) -> bool {
    other == kind || other.ends_processes() && kind.ends_processes()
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
