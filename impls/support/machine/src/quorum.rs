//! Quorums: the sets of nodes that are enough for a decision.
//!
//! The first phase finds out what may have been decided, and the second decides. Decisions are safe
//! if every quorum of the first phase overlaps with every quorum of the second, as majorities do.
//! Quorums of the same phase need not overlap (Howard, Malkhi & Spiegelman, "Flexible Paxos: Quorum
//! Intersection Revisited", 2016, §3).

use std::collections::{BTreeMap, BTreeSet};

use crate::machine::NodeId;

/// The smallest majority of `voters` nodes.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The highest position that a majority has reached; zero without voters.
pub fn majority_position(mut positions: Vec<u64>) -> u64 {
    positions.sort_unstable_by(|a, b| b.cmp(a));
    let slowest = positions.get(majority(positions.len()) - 1);
    slowest.copied().unwrap_or(0)
}

/// The two phases that need a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// Find out what may have been decided.
    One,
    /// Decide.
    Two,
}

/// The rule that makes a set of nodes a quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Rule {
    /// More than half of the members, in both phases.
    #[default]
    Majority,
    /// A fixed number of members, whichever they are.
    Counts {
        /// The size of a quorum in the first phase.
        one: usize,
        /// The size of a quorum in the second phase.
        two: usize,
    },
    /// The members form a grid in the order of their names. A quorum is a whole row in the first
    /// phase, and a whole column in the second.
    Grid {
        /// The number of members in a row.
        columns: usize,
    },
    /// Any members with at least a given total weight.
    Weights {
        /// The weight of each member; 0 if it is missing.
        weights: BTreeMap<NodeId, u64>,
        /// The weight of a quorum in the first phase.
        one: u64,
        /// The weight of a quorum in the second phase.
        two: u64,
    },
}

/// Quorums of both phases, which always overlap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Quorums {
    members: BTreeSet<NodeId>,
    rule: Rule,
}

/// A reason to refuse quorums.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QuorumError {
    /// No decision would be possible.
    #[error("phase {} has no quorum: all {members} members together are too few", phase_number(*.phase))]
    OutOfReach {
        /// The phase.
        phase: Phase,
        /// The number of members.
        members: usize,
    },
    /// A quorum could be empty.
    #[error("a quorum of phase {} needs at least one member", phase_number(*.0))]
    Empty(Phase),
    /// A new leader could miss a decision, and contradict it.
    #[error("quorums of the two phases must overlap: {}", .0)]
    DoNotMeet(String),
    /// The last row would be shorter than the others.
    #[error("{members} members do not fit into rows of {columns}")]
    NotAGrid {
        /// The number of members.
        members: usize,
        /// The length of a row.
        columns: usize,
    },
}

fn phase_number(phase: Phase) -> u8 {
    match phase {
        Phase::One => 1,
        Phase::Two => 2,
    }
}

impl Quorums {
    /// Majorities, which always overlap.
    pub fn majorities(members: impl IntoIterator<Item = NodeId>) -> Self {
        Quorums {
            members: members.into_iter().collect(),
            rule: Rule::Majority,
        }
    }

    /// The quorums of these members by a rule.
    ///
    /// # Errors
    ///
    /// If quorums of the two phases need not overlap, or if a phase has no quorum or an empty one.
    pub fn new(members: impl IntoIterator<Item = NodeId>, rule: Rule) -> Result<Self, QuorumError> {
        let members = members.into_iter().collect();
        let quorums = Quorums { members, rule };
        quorums.validate()?;
        Ok(quorums)
    }

    /// The members.
    pub fn members(&self) -> &BTreeSet<NodeId> {
        &self.members
    }

    /// Returns whether `nodes` are a quorum. Only members count.
    pub fn is_quorum(&self, phase: Phase, nodes: &BTreeSet<NodeId>) -> bool {
        self.is_quorum_where(phase, |node| nodes.contains(&node))
    }

    /// Returns whether the members for which `counts` holds are a quorum.
    pub fn is_quorum_where(&self, phase: Phase, counts: impl Fn(NodeId) -> bool) -> bool {
        let counted = || self.members.iter().filter(|node| counts(**node));
        let count = || counted().count();
        let of_phase = |one, two| match phase {
            Phase::One => one,
            Phase::Two => two,
        };
        match &self.rule {
            Rule::Majority => count() >= majority(self.members.len()),
            Rule::Counts { one, two } => count() as u64 >= of_phase(*one as u64, *two as u64),
            Rule::Grid { columns } => self.has_whole_line(phase, *columns, &counts),
            Rule::Weights { weights, one, two } => {
                let weight = |node| u128::from(weights.get(node).copied().unwrap_or(0));
                counted().map(weight).sum::<u128>() >= of_phase(*one, *two).into()
            }
        }
    }

    /// Returns whether every quorum of a phase contains one of `nodes`.
    pub fn meets_every(&self, phase: Phase, nodes: &BTreeSet<NodeId>) -> bool {
        !self.is_quorum_where(phase, |node| !nodes.contains(&node))
    }

    /// Returns whether `counts` holds for a whole row (phase one) or a whole column (phase two).
    fn has_whole_line(
        &self,
        phase: Phase,
        columns: usize,
        counts: &dyn Fn(NodeId) -> bool,
    ) -> bool {
        let places = || self.members.iter().enumerate();
        let line = |place: usize| match phase {
            Phase::One => place / columns,
            Phase::Two => place % columns,
        };
        let lines: BTreeSet<usize> = places().map(|(place, _)| line(place)).collect();
        let whole = |wanted: &usize| {
            let mut members = places().filter(|(place, _)| line(*place) == *wanted);
            members.all(|(_, member)| counts(*member))
        };
        lines.iter().any(whole)
    }

    fn validate(&self) -> Result<(), QuorumError> {
        let members = self.members.len();
        if let Rule::Grid { columns } = self.rule
            && (columns == 0 || !members.is_multiple_of(columns))
        {
            return Err(QuorumError::NotAGrid { members, columns });
        }
        for phase in [Phase::One, Phase::Two] {
            if !self.is_quorum(phase, &self.members) {
                return Err(QuorumError::OutOfReach { phase, members });
            }
            if self.is_quorum(phase, &BTreeSet::new()) {
                return Err(QuorumError::Empty(phase));
            }
        }
        let disjoint = match &self.rule {
            // Two majorities always overlap, and so do a row and a column.
            Rule::Majority | Rule::Grid { .. } => None,
            Rule::Counts { one, two } if one.saturating_add(*two) > members => None,
            Rule::Counts { one, two } => Some(format!(
                "{one} and {two} of {members} members need not have one in common"
            )),
            Rule::Weights { weights, one, two } => {
                let counted = self.members.iter().filter_map(|node| weights.get(node));
                let total: u128 = counted.copied().map(u128::from).sum();
                // This check is stricter than necessary. It assumes that the members can be split
                // into two groups with any weights that add up to the total, which the actual
                // weights may not allow.
                (u128::from(*one) + u128::from(*two) <= total).then(|| {
                    format!(
                        "{one} and {two} of a weight of {total} need not have a member in common"
                    )
                })
            }
        };
        disjoint.map_or(Ok(()), |why| Err(QuorumError::DoNotMeet(why)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_more_than_half() {
        assert_eq!([1, 2, 2, 3, 3], [1, 2, 3, 4, 5].map(majority));
    }

    #[test]
    fn the_position_is_the_one_that_a_majority_has_reached() {
        assert_eq!(majority_position(vec![5, 1, 3]), 3);
        assert_eq!(majority_position(vec![5, 1, 3, 9]), 3);
        assert_eq!(majority_position(vec![7]), 7);
        assert_eq!(majority_position(vec![]), 0);
    }

    fn nodes(count: u8) -> BTreeSet<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    fn subsets(members: &BTreeSet<NodeId>) -> Vec<BTreeSet<NodeId>> {
        let chosen = |bits: u32| {
            let places = members.iter().enumerate();
            let kept = places.filter(move |(place, _)| bits & (1 << place) != 0);
            kept.map(|(_, node)| *node).collect()
        };
        (0..1 << members.len()).map(chosen).collect()
    }

    /// Returns whether all quorums of the two phases overlap, by trying every subset of the
    /// members.
    fn all_meet(quorums: &Quorums) -> bool {
        let subsets = subsets(&quorums.members);
        subsets
            .iter()
            .all(|one| !quorums.is_quorum(Phase::One, one) || quorums.meets_every(Phase::Two, one))
    }

    #[test]
    fn counts_are_accepted_exactly_where_every_two_quorums_meet() {
        for members in 1..=6 {
            for one in 1..=usize::from(members) {
                for two in 1..=usize::from(members) {
                    let rule = Rule::Counts { one, two };
                    let made = Quorums::new(nodes(members), rule.clone());
                    let unchecked = Quorums {
                        members: nodes(members),
                        rule,
                    };
                    assert_eq!(made.is_ok(), all_meet(&unchecked), "{unchecked:?}");
                }
            }
        }
    }

    #[test]
    fn rows_and_columns_meet_and_two_rows_do_not() {
        let grid = Quorums::new(nodes(6), Rule::Grid { columns: 3 }).expect("a grid");
        assert!(all_meet(&grid));
        let row = BTreeSet::from([1, 2, 3].map(NodeId));
        let column = BTreeSet::from([2, 5].map(NodeId));
        assert!(grid.is_quorum(Phase::One, &row) && !grid.is_quorum(Phase::Two, &row));
        assert!(grid.is_quorum(Phase::Two, &column) && !grid.is_quorum(Phase::One, &column));
        let error = Quorums::new(nodes(5), Rule::Grid { columns: 3 }).unwrap_err();
        assert_eq!(error.to_string(), "5 members do not fit into rows of 3");
    }

    #[test]
    fn quorums_with_more_than_half_of_the_weight_intersect() {
        let weights = BTreeMap::from([(NodeId(1), 3), (NodeId(2), 1), (NodeId(3), 1)]);
        let rule = |one, two| Rule::Weights {
            weights: weights.clone(),
            one,
            two,
        };
        let heavy = Quorums::new(nodes(3), rule(3, 3)).expect("quorums that meet");
        assert!(all_meet(&heavy));
        assert!(heavy.is_quorum(Phase::Two, &BTreeSet::from([NodeId(1)])));
        assert!(!heavy.is_quorum(Phase::Two, &BTreeSet::from([NodeId(2), NodeId(3)])));
        let light = Quorums::new(nodes(3), rule(2, 3));
        assert!(matches!(light, Err(QuorumError::DoNotMeet(_))));
    }

    #[test]
    fn unreachable_and_empty_quorums_are_refused() {
        let counts = |one, two| Quorums::new(nodes(3), Rule::Counts { one, two });
        let too_many = QuorumError::OutOfReach {
            phase: Phase::Two,
            members: 3,
        };
        assert_eq!(counts(1, 4), Err(too_many));
        assert_eq!(counts(0, 3), Err(QuorumError::Empty(Phase::One)));
    }

    #[test]
    fn a_node_that_is_not_a_member_is_not_counted() {
        let quorums = Quorums::majorities(nodes(3));
        assert!(!quorums.is_quorum(Phase::One, &BTreeSet::from([NodeId(1), NodeId(9)])));
        assert!(quorums.meets_every(Phase::Two, &BTreeSet::from([NodeId(1), NodeId(2)])));
    }
}
