//! Tracks how far each node of a service lags, from the `applied` lines in the nodes' logs. Such a
//! line says that a node has applied an entry, and the manifest gives its pattern under
//! `log-means`. A node's *gap* is the number of new entries that any node has applied since that
//! node's last such line.
//!
//! Indexes are not compared: they may be any text, and a snapshot skips some.

use std::collections::BTreeMap;

use tribunal_nemesis::Node;

/// The smallest gap that means anything. A follower learns of a few entries with each heartbeat.
pub const GAP_MIN: u64 = 20;

/// Counts the `applied` lines of one service's nodes.
#[derive(Default)]
pub struct AppliedLines {
    /// The number of different entries.
    entries: u64,
    /// The number of lines about an entry that another node had applied first.
    copies: u64,
    /// For each node, the value of `entries` at its last line.
    last_lines: BTreeMap<Node, u64>,
    /// For each node, the position of its latest entry among all entries.
    positions: BTreeMap<Node, u64>,
}

impl AppliedLines {
    /// Records a line of `node`, and returns the position of its entry. `first` is the node that
    /// applied this entry first, with the entry's position, or `None` for a new entry.
    pub fn add(&mut self, node: Node, first: Option<(Node, u64)>) -> u64 {
        match first {
            None => self.entries += 1,
            Some((first, _)) => self.copies += u64::from(first != node),
        }
        self.last_lines.insert(node, self.entries);

        let place = first.map_or(self.entries, |(_, place)| place);
        self.positions.insert(node, place);
        place
    }

    /// Returns the position of a node's latest entry, and the number of all entries. `None` if only
    /// leaders log their entries.
    pub fn progress_of(&self, node: Node) -> Option<(u64, u64)> {
        let position = self.positions.get(&node).copied().unwrap_or(0);
        // With fewer copies than this, followers do not seem to log the entries that they apply.
        (self.copies >= GAP_MIN).then_some((position, self.entries))
    }

    /// Returns the gap of a node, or `None` if only leaders log their entries.
    pub fn gap_of(&self, node: Node) -> Option<u64> {
        // With so few copies, followers do not seem to log the entries that they apply.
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
    fn a_slow_follower_has_no_gap_but_an_early_position() {
        let mut lines = AppliedLines::default();
        for entry in 1..=100 {
            lines.add(1, None);
            lines.add(2, Some((1, entry / 2)));
        }
        assert_eq!(
            (lines.gap_of(2), lines.progress_of(2)),
            (Some(0), Some((50, 100)))
        );
    }

    #[test]
    fn a_gap_counts_only_where_followers_log_their_entries() {
        for (copies, expected) in [(30, [Some(70), Some(100)]), (1, [None, None])] {
            let mut lines = AppliedLines::default();
            for entry in 0..100 {
                let place = lines.add(1, None);
                if entry < copies {
                    lines.add(2, Some((1, place)));
                }
            }
            assert_eq!([2, 3].map(|node| lines.gap_of(node)), expected);
        }
    }
}
