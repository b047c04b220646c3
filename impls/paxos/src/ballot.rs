use std::fmt::{self, Debug, Display};

use serde::{Deserialize, Serialize};

use tribunal_machine::machine::NodeId;

/// A ballot: a round, and the node that leads it. Ballots are ordered by round, then by node
/// ("different proposers choose their numbers from disjoint sets of numbers": Lamport, "Paxos Made
/// Simple", §2.2).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Ballot {
    /// The round; 0 before the first.
    pub round: u64,
    /// The node that leads the ballot.
    pub node: NodeId,
}

impl Ballot {
    /// The ballot as a plain number with the same order.
    pub fn number(self) -> u64 {
        (self.round << 8) | u64::from(self.node.0)
    }

    /// The inverse of `number`.
    pub fn from_number(number: u64) -> Ballot {
        Ballot {
            round: number >> 8,
            node: NodeId(number as u8),
        }
    }
}

impl Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}

impl Debug for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_round_outranks_a_greater_node() {
        let ballot = |round, node| Ballot {
            round,
            node: NodeId(node),
        };
        let ordered = [Ballot::default(), ballot(1, 1), ballot(1, 3), ballot(2, 1)];
        assert!(ordered.is_sorted_by(|a, b| a < b));
        assert!(ordered.is_sorted_by(|a, b| a.number() < b.number()));
        let read_back = ordered.map(|ballot| Ballot::from_number(ballot.number()));
        assert_eq!(read_back, ordered);
    }
}
