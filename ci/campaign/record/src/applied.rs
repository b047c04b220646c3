//! How many entries the nodes of a service have applied since the last `applied` line of each.
//!
//! Indexes are not compared: they may be any text, and a snapshot skips some.

use std::collections::BTreeMap;

use tribunal_nemesis::Node;

/// A follower learns of a few entries with each heartbeat, so a smaller gap says nothing.
pub const GAP_MIN: u64 = 20;

#[derive(Default)]
pub struct AppliedLines {
    /// The number of different entries.
    entries: u64,
    /// The lines about an entry that another node had applied first.
    copies: u64,
    /// The number of entries at the last line of each node.
    last_lines: BTreeMap<Node, u64>,
}

impl AppliedLines {
    /// `first` is the node that has applied this entry before, if any.
    pub fn add(&mut self, node: Node, first: Option<Node>) {
        match first {
            None => self.entries += 1,
            Some(first) => self.copies += u64::from(first != node),
        }
        self.last_lines.insert(node, self.entries);
    }

    /// `None` if only leaders log their entries.
    pub fn gap_of(&self, node: Node) -> Option<u64> {
        if self.copies < GAP_MIN {
            return None;
        }
        Some(self.entries - self.last_lines.get(&node).unwrap_or(&0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_counts_only_where_followers_log_their_entries() {
        for (copies, expected) in [(30, [Some(70), Some(100)]), (1, [None, None])] {
            let mut lines = AppliedLines::default();
            for entry in 0..100 {
                lines.add(1, None);
                if entry < copies {
                    lines.add(2, Some(1));
                }
            }
            assert_eq!([2, 3].map(|node| lines.gap_of(node)), expected);
        }
    }
}
