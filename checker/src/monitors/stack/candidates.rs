//! Finds the *candidates* for the bottom of a part of a stack's history. A part is a range of
//! values. A candidate meets two conditions:
//!
//! - Its push begins before any push of the part ends.
//! - Its pop ends after all pops of the part have begun.
//!
//! Parts only shrink, so a condition that is met stays met. Each value therefore has to be found
//! only once for each condition, which takes O(log n) in a segment tree.

use std::ops::Range;

use crate::monitors::container::Lifespan;
use crate::monitors::segment_tree::MinTree;
use crate::monitors::{NEVER, Time};

/// An entry that no search of a tree finds, because it is above every bound.
const HIDDEN: u64 = u64::MAX;

const CONDITIONS: u64 = 2;

/// Each tree has one entry for each value, and finds an entry that is at most a given bound.
pub(super) struct Candidates {
    /// The beginning of each push. Hidden once the value meets the first condition.
    put_from: MinTree,
    /// The end of each pop, subtracted from [`NEVER`], so that a late end is a small number. Hidden
    /// once the value meets the second condition.
    negated_take_until: MinTree,
    /// The number of conditions that each value does not meet yet. Hidden once it is taken.
    unmet_conditions: MinTree,
}

impl Candidates {
    pub(super) fn new(lifespans: &[Lifespan]) -> Self {
        Candidates {
            put_from: MinTree::new(lifespans.iter().map(|it| it.put_from)),
            negated_take_until: MinTree::new(lifespans.iter().map(|it| NEVER - it.take_until)),
            unmet_conditions: MinTree::new(lifespans.iter().map(|_| CONDITIONS)),
        }
    }

    /// Records the conditions that the values of `part` newly meet.
    pub(super) fn update(
        &mut self,
        part: &Range<usize>,
        first_push_end: Time,
        last_pop_start: Time,
    ) {
        while let Some(value) = self.put_from.find(part.start, part.end, first_push_end) {
            self.put_from.set(value, HIDDEN);
            self.meet_condition(value);
        }

        let bound = NEVER - last_pop_start;
        while let Some(value) = self.negated_take_until.find(part.start, part.end, bound) {
            self.negated_take_until.set(value, HIDDEN);
            self.meet_condition(value);
        }
    }

    fn meet_condition(&mut self, value: usize) {
        let unmet = self.unmet_conditions.get(value);
        self.unmet_conditions.set(value, unmet - 1);
    }

    /// Takes a candidate in `part`, which is not offered again until `give_back`.
    pub(super) fn take(&mut self, part: &Range<usize>) -> Option<usize> {
        let value = self.unmet_conditions.find(part.start, part.end, 0)?;
        self.unmet_conditions.set(value, HIDDEN);
        Some(value)
    }

    pub(super) fn give_back(&mut self, value: usize) {
        self.unmet_conditions.set(value, 0);
    }
}
