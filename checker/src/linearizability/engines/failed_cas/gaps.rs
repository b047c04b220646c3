//! Numbers the places at which calls can be inserted into an order of a register's calls.
//!
//! The *gap* g lies just before `order[g]`. It may receive one *spare* write, which is a write with
//! unknown outcome that no call read. So a gap has two *positions* for other calls: 2g before that
//! write, and 2g + 1 after it.
//!
//! ```text
//! |     gap 0     |          |     gap 1     |          |     gap 2     |
//!   0  (spare)  1   order[0]   2  (spare)  3   order[1]   4  (spare)  5
//! ```

use crate::linearizability::calls::object::{Call, Object, StateId};

pub(super) type InsertPos = u32;

pub(super) fn before_spare(gap: u32) -> InsertPos {
    2 * gap
}

pub(super) fn after_spare(gap: u32) -> InsertPos {
    2 * gap + 1
}

pub(super) fn gap_of(position: InsertPos) -> u32 {
    position / 2
}

pub(super) fn is_after_spare(position: InsertPos) -> bool {
    position % 2 == 1
}

/// Returns the gap of the previous position: g for `after_spare(g)`, and g - 1 for
/// `before_spare(g)`.
pub(super) fn last_gap_before(position: InsertPos) -> u32 {
    gap_of(position.saturating_sub(1))
}

/// The times and the values around the gaps of one order.
pub(super) struct Gaps {
    /// For each index into `order`, the earliest completion from there on. The list is sorted.
    earliest_ends: Vec<u32>,
    /// For each index into `order`, the latest invocation up to there. The list is sorted.
    latest_starts: Vec<u32>,
    /// The value of the register in each gap, before any spare write.
    pub(super) states: Vec<StateId>,
    /// For each gap, the next gap with another value.
    pub(super) changes: Vec<u32>,
}

impl Gaps {
    /// Returns `None` if the specification does not allow `order`.
    pub(super) fn new(object: &Object, calls: &[Call], order: &[u32]) -> Option<Self> {
        let ordered = order.iter().map(|&call| calls[call as usize]);
        let earliest_ends = suffix_minima(ordered.clone().map(|call| call.completed).collect());
        let latest_starts = prefix_maxima(ordered.clone().map(|call| call.invoked).collect());

        let mut states = vec![object.initial];
        for call in ordered {
            states.push(object.step(call.class, *states.last()?)?);
        }
        let changes = next_changes(&states);
        Some(Gaps {
            earliest_ends,
            latest_starts,
            states,
            changes,
        })
    }

    /// Returns the first and the last gap that real time allows for `call`.
    ///
    /// The call must follow every call that completed before it began. If the order's completions
    /// are `[5, 3, 9]`, then `earliest_ends` is `[3, 3, 9]`. For a call that begins at 4, two
    /// entries are earlier, so its first gap is 2: just after the call that completed at 3. The
    /// last gap is the mirror image.
    pub(super) fn allowed_for(&self, call: Call) -> (u32, u32) {
        let first = self
            .earliest_ends
            .partition_point(|&end| end < call.invoked);
        let last = self
            .latest_starts
            .partition_point(|&start| start <= call.completed);
        (first as u32, last as u32)
    }

    pub(super) fn bytes(&self) -> usize {
        let ends = self.earliest_ends.capacity() + self.latest_starts.capacity();
        let states = self.states.capacity() + self.changes.capacity();
        (ends + states) * size_of::<u32>()
    }
}

/// Replaces each number by the smallest one from there on.
fn suffix_minima(mut numbers: Vec<u32>) -> Vec<u32> {
    for index in (1..numbers.len()).rev() {
        numbers[index - 1] = numbers[index - 1].min(numbers[index]);
    }
    numbers
}

/// Replaces each number by the largest one up to there.
fn prefix_maxima(mut numbers: Vec<u32>) -> Vec<u32> {
    for index in 1..numbers.len() {
        numbers[index] = numbers[index].max(numbers[index - 1]);
    }
    numbers
}

/// Returns, for each gap, the next gap with another state, or the number of gaps if there is none.
fn next_changes(states: &[StateId]) -> Vec<u32> {
    let mut changes: Vec<u32> = (1..=states.len() as u32).collect();
    for index in (1..states.len()).rev() {
        if states[index - 1] == states[index] {
            changes[index - 1] = changes[index];
        }
    }
    changes
}
