//! The thresholds of size and number in Raft, Paxos and Zab, which a model can lower.
//!
//! No search or simulation has thousands of keys or of waiting requests. So each such threshold
//! goes through [`Limits`]. With the lowest limits, a queue is full with one request, every message
//! is long, and a store with two parts is compacted gradually.
//!
//! The released configurations cannot get a new field. So they encode their limits in the unused
//! upper bits of an existing number, `compact_keep`, as they do their [later
//! bugs](crate::later_bugs).

use crate::later_bugs::{limit_in, with_limit};
use crate::weight::PART_WEIGHT;

/// The thresholds of a node: those of a server, or lower ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits(Option<u8>);

impl Limits {
    /// Returns limits with room for `items` items, or the limits of a server for 0.
    pub fn lowered_to(items: u8) -> Limits {
        Limits(Some(items).filter(|items| *items > 0))
    }

    /// Returns the limits that are encoded in a configuration's `compact_keep`.
    #[inline]
    pub fn of(count: u64) -> Limits {
        Limits::lowered_to(limit_in(count))
    }

    /// Returns `count`, a configuration's `compact_keep`, with these limits encoded in its upper
    /// bits.
    pub fn mark(self, count: u64) -> u64 {
        self.0.map_or(count, |items| with_limit(count, items))
    }

    /// Returns whether these limits are lower than those of a server.
    pub fn are_lowered(self) -> bool {
        self.0.is_some()
    }

    /// The number of items in a queue or a step that has room for `usual` items in a server.
    pub fn count(self, usual: usize) -> usize {
        self.0.map_or(usual, |items| usual.min(items.into()))
    }

    /// The maximum *weight* (approximate size in bytes) of something that may weigh `usual` in a
    /// server. With lowered limits, each item counts as one key with its value, `PART_WEIGHT`.
    pub fn weight(self, usual: u64) -> u64 {
        let lowered = |items| usual.min(u64::from(items) * PART_WEIGHT);
        self.0.map_or(usual, lowered)
    }

    /// Like `weight`, for a threshold that must lie below the weight of a full message, so that
    /// messages can exceed it.
    pub fn partial_weight(self, usual: u64) -> u64 {
        usual.min(self.weight(u64::MAX) / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::later_bugs::{LaterBug, unmarked};

    #[test]
    fn a_count_carries_limits_next_to_its_bugs() {
        let (bug, two) = (LaterBug::new(15, "last"), Limits::lowered_to(2));
        for count in [bug.mark(two.mark(7)), two.mark(bug.mark(7))] {
            assert_eq!((Limits::of(count), unmarked(count)), (two, 7));
            assert!(bug.is_in(count));
        }
        for count in [0, 7, u64::MAX, bug.mark(7)] {
            assert_eq!(Limits::of(count), Limits::default());
        }
    }

    #[test]
    fn limits_only_lower_a_threshold() {
        let thresholds = |limits: Limits| (limits.count(6), limits.weight(100));
        assert_eq!(thresholds(Limits::default()), (6, 100));
        assert_eq!(thresholds(Limits::lowered_to(200)), (6, 100));
        assert_eq!(thresholds(Limits::lowered_to(2)), (2, 2 * PART_WEIGHT));
    }
}
