//! A quick way to show that the history of a counter is not linearizable, without trying any
//! orders. It computes bounds for each value that the counter returned. A value out of bounds
//! refutes the history, but values within bounds do not prove it valid.
//!
//! Any operation that returns the value is called a *read* here, even if it also adds to the
//! counter. Take two reads A and B, where B began after A ended. An add that began after A and
//! ended before B *must* have taken effect between them. An add that overlaps A or B, or has an
//! unknown outcome, *may* have. So B finds at least
//!
//! ```text
//! the value of A + the increments that must lie between + the decrements that must or may
//! ```
//!
//! Decrements are negative numbers. The upper bounds need no code of their own: they are the lower
//! bounds of the same history with all signs reversed.
//!
//! # The sweep
//!
//! To compare all pairs of reads would take quadratic time. Instead, one sweep goes through the
//! invocations and completions in order. It keeps an *entry* for each completed read A, and one sum
//! for all reads: `decrements_begun`. An entry plus that sum is the bound that A sets.
//!
//! 1. When a decrement begins, it is added to `decrements_begun`.
//! 2. When an increment ends, it raises the entries of the reads that had ended before it began.
//! 3. When a read B begins, it remembers the highest entry.
//! 4. When B ends, it must have found at least that entry plus `decrements_begun`.
//! 5. B then gets its own entry: its value, minus the decrements that the value certainly includes.
//!    These are also in `decrements_begun`, and would otherwise count twice.
//!
//! For example, with the times of invocation and completion on the left:
//!
//! ```text
//! 0..1   read -> 10    at 1, its entry is 10
//! 2..3   add 5         at 3, the entry rises to 15
//! 4..9   add -2        at 4, `decrements_begun` becomes -2
//! 5..6   read -> 12    at 5, it remembers 15; at 6, 12 is less than 15 - 2: invalid
//! ```

use super::segment_tree::MaxTree;
use super::{Blame, Decision, Interval, NONE, check_limit, endpoints};
use crate::linearizability::limiter::Limiter;

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The amount that the operation adds: negative for a decrement, and 0 if it only reads. An
    /// operation with an unknown outcome can take effect at any later time, or never. So it counts
    /// as running until the end.
    pub adds: i128,
    /// The value that the counter has after the operation, if it was returned.
    pub leaves: Option<i128>,
}

/// The approximate memory for each operation, in bytes.
const OP_BYTES: usize = 512;

/// Tries to refute the history of one counter that begins with `initial`, in O(n log n). Returns
/// `None` if all values are within their bounds. No number may exceed 2^100, nor may the sum of all
/// deltas.
///
/// A refutation blames the read that is out of bounds, and the read that set the bound, unless the
/// initial value did.
pub fn refute(intervals: &[Interval<Operation>], initial: i128) -> Option<Decision> {
    refute_within(intervals, initial, &mut Limiter::none())
}

/// Like `refute`, but also returns `None` if it reaches the limit on time or memory in `limiter`.
pub(crate) fn refute_within(
    intervals: &[Interval<Operation>],
    initial: i128,
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    if !limiter.reserve(OP_BYTES * intervals.len()) {
        return None;
    }

    let events = endpoints(intervals);
    let mut lower = LowerBounds::new(intervals, initial, 1);
    let mut upper = LowerBounds::new(intervals, initial, -1);
    for event in events {
        // The memory was reserved above, so there are 0 more bytes to report.
        check_limit(limiter, 0).ok()?;
        for bounds in [&mut lower, &mut upper] {
            if !event.completes {
                bounds.invoke(event.operation);
            } else if let Err(blame) = bounds.complete(event.operation) {
                return Some(Decision::refuted(blame));
            }
        }
    }
    None
}

/// The state of the sweep. Operations are given by their indexes in `intervals`.
struct LowerBounds<'a> {
    intervals: &'a [Interval<Operation>],
    /// The factor for all values and deltas: 1 to check lower bounds, or -1 to check upper bounds.
    sign: i128,
    /// The sum of the decrements that have begun, including those that have ended.
    decrements_begun: i128,
    /// The sum of the decrements that are still running.
    decrements_running: i128,
    /// The entries in the order in which their reads ended, each with the index of its read. The
    /// tree finds the highest entry, and raises all entries before a position, in O(log n).
    entries: MaxTree,
    entry_count: usize,
    /// The state of the sweep at the invocation of each operation.
    at_invocation: Vec<AtInvocation>,
}

/// The facts that an operation remembers from its invocation until its completion.
#[derive(Clone, Copy, Default)]
struct AtInvocation {
    /// For step 4: the highest entry, with the index of its read.
    highest_entry: (i128, u32),
    /// For step 2: the number of entries. Their reads had ended before this operation began.
    entry_count: usize,
    /// For step 5: the sum of the decrements that the operation's value certainly includes. These
    /// are the decrements that had ended, and its own.
    decrements_included: i128,
}

impl<'a> LowerBounds<'a> {
    fn new(intervals: &'a [Interval<Operation>], initial: i128, sign: i128) -> Self {
        let reads = intervals.iter().filter(|it| it.operation.leaves.is_some());
        let mut entries = MaxTree::new(1 + reads.count());
        // The initial value acts as a first read. `NONE` stands in for the index that it lacks.
        entries.set(0, (sign * initial, NONE));
        LowerBounds {
            intervals,
            sign,
            decrements_begun: 0,
            decrements_running: 0,
            entries,
            entry_count: 1,
            at_invocation: vec![AtInvocation::default(); intervals.len()],
        }
    }

    /// Handles an invocation: steps 1 and 3.
    fn invoke(&mut self, index: u32) {
        let own_decrement = self.signed_delta(index).min(0);
        let decrements_ended = self.decrements_begun - self.decrements_running;
        self.at_invocation[index as usize] = AtInvocation {
            highest_entry: self.entries.highest(),
            entry_count: self.entry_count,
            decrements_included: decrements_ended + own_decrement,
        };

        self.decrements_begun += own_decrement;
        self.decrements_running += own_decrement;
    }

    /// Handles a completion: steps 2, 4 and 5. If the operation found a value below its bound, the
    /// error has the operations to blame.
    fn complete(&mut self, index: u32) -> Result<(), Blame> {
        let delta = self.signed_delta(index);
        let own_decrement = delta.min(0);
        let at_invocation = self.at_invocation[index as usize];
        self.decrements_running -= own_decrement;

        // Step 2.
        if delta > 0 {
            self.entries.raise_before(at_invocation.entry_count, delta);
        }

        // The other steps apply only to reads.
        let Some(returned) = self.intervals[index as usize].operation.leaves else {
            return Ok(());
        };
        let value_after = self.sign * returned;

        // Step 4. The bound is for the value that the read found, so leave out the read's own delta
        // on both sides.
        let value_before = value_after - delta;
        let (highest_entry, earlier_read) = at_invocation.highest_entry;
        let bound = highest_entry + self.decrements_begun - own_decrement;
        if value_before < bound {
            return Err([earlier_read, index]
                .into_iter()
                .filter(|&blamed| blamed != NONE)
                .collect());
        }

        // Step 5.
        let entry = value_after - at_invocation.decrements_included;
        self.entries.set(self.entry_count, (entry, index));
        self.entry_count += 1;
        Ok(())
    }

    fn signed_delta(&self, index: u32) -> i128 {
        self.sign * self.intervals[index as usize].operation.adds
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitors::brute_force::{MonitorCase, assert_refutes};
    use crate::monitors::simulation::{Random, ReturningCounter};

    const CASE: MonitorCase<ReturningCounter> = MonitorCase {
        decide: |intervals| refute(intervals, 0),
        any: |random: &mut Random| Operation {
            adds: random.below(4) as i128 - 1,
            leaves: random.one_in(2).then(|| random.below(9) as i128 - 2),
        },
        // There is no history that `refute` must decide, and the two reads that it blames need not
        // be invalid without the adds between them.
        qualifies: |_| false,
        blames_what_has_no_order: false,
    };

    /// Compares `refute` with brute force on random histories. `part` divides their number.
    fn what_it_refutes_has_no_order(part: usize) {
        assert_refutes(&CASE, part);
    }

    // Defines a quick test with a twentieth of the histories, and an ignored slow test with all.
    swept! {
        what_it_refutes_has_no_order: 1 in 20;
    }
}
