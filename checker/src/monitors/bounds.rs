//! Refutes counters of any kind with bounds on their values.
//!
//! Consider two operations that return the value, the second of which began after the first ended.
//! The value changes by what is added between them. Operations that begin and end in between must
//! be included. Those that overlap with one of the two, or have an unknown outcome, may be
//! included. This bounds the second value from below: the first value, plus all increments that
//! must be included, plus all decrements that may be.
//!
//! This history is invalid: whether or not the decrement is included, the second read is at least
//! 10 + 5 - 2 = 13.
//!
//! ```text
//! 0..1   read -> 10
//! 2..3   add 5
//! 4..9   add -2
//! 5..6   read -> 12
//! ```
//!
//! A value out of bounds refutes the history, but values within bounds do not prove it valid. The
//! upper bounds are the lower bounds of the history with all signs reversed.

use super::segment_tree::MaxTree;
use super::{Blame, Decision, Interval, NONE, check_limit, endpoints};
use crate::linearizability::limiter::Limiter;

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The delta, which may have been added if the outcome is unknown. Such an operation can take
    /// effect at any later time, so it counts as running until the end.
    pub adds: i128,
    /// The value that the counter has after the operation, if it was returned.
    pub leaves: Option<i128>,
}

/// The approximate memory for each operation, in bytes.
const OP_BYTES: usize = 512;

/// Refutes the history of one counter that begins with `initial`, in O(n log n). Returns `None` if
/// all values are within their bounds. No number may exceed 2^100, nor may the sum of all deltas.
/// Blames the operation that is out of bounds, and the operation that set the bound, unless the
/// initial value did.
pub fn refute(intervals: &[Interval<Operation>], initial: i128) -> Option<Decision> {
    refute_within(intervals, initial, &mut Limiter::none())
}

pub(crate) fn refute_within(
    intervals: &[Interval<Operation>],
    initial: i128,
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    if !limiter.reserve(OP_BYTES * intervals.len()) {
        return None;
    }

    let ends = endpoints(intervals);
    // `below` has the lower bounds, and `above` the upper bounds with all signs reversed.
    let mut below = LowerBounds::new(intervals, initial, 1);
    let mut above = LowerBounds::new(intervals, initial, -1);
    for end in ends {
        check_limit(limiter, 0).ok()?;
        for bounds in [&mut below, &mut above] {
            if !end.completes {
                bounds.invoke(end.operation);
            } else if let Err(blame) = bounds.complete(end.operation) {
                return Some(Decision::refuted(blame));
            }
        }
    }
    None
}

/// The lower bounds on the value, during a sweep over all invocations and completions.
struct LowerBounds<'a> {
    intervals: &'a [Interval<Operation>],
    /// 1 for lower bounds, or -1 for upper bounds, which reverse all signs.
    sign: i128,
    /// The sum of the decrements that have begun.
    begun: i128,
    /// The sum of the decrements that are still running.
    open: i128,
    /// The number of completed operations that returned a value, plus one for the initial value.
    ended: usize,
    /// For each of those operations, its value plus the increments that certainly followed it. The
    /// entry is stored with an offset: adding `begun` gives the lower bound that the operation sets
    /// now.
    least: MaxTree,
    /// The state of the sweep at the invocation of each operation.
    began: Vec<AtInvocation>,
}

#[derive(Clone, Copy, Default)]
struct AtInvocation {
    /// The highest lower bound, and the operation that set it.
    bound: (i128, u32),
    /// The number of completed operations that returned a value.
    ended: usize,
    /// The offset that cancels the decrements that cannot follow the operation: its own, and those
    /// that had completed. Adding it to a later `begun` leaves only the decrements that may follow.
    lowers: i128,
}

impl<'a> LowerBounds<'a> {
    fn new(intervals: &'a [Interval<Operation>], initial: i128, sign: i128) -> Self {
        let reads = intervals.iter().filter(|it| it.operation.leaves.is_some());
        let mut least = MaxTree::new(1 + reads.count());
        // The initial value acts as a first read.
        least.set(0, (sign * initial, NONE));
        LowerBounds {
            intervals,
            sign,
            begun: 0,
            open: 0,
            ended: 1,
            least,
            began: vec![AtInvocation::default(); intervals.len()],
        }
    }

    fn invoke(&mut self, number: u32) {
        let decrement = self.signed_delta(number).min(0);
        self.begun += decrement;
        // `begun - open` is the sum of the completed decrements and this operation's own. `lowers`
        // is its opposite.
        self.began[number as usize] = AtInvocation {
            bound: self.least.highest(),
            ended: self.ended,
            lowers: self.open - self.begun,
        };
        self.open += decrement;
    }

    /// Handles a completion. If the operation returned a value below its bound, the error has the
    /// operations to blame.
    fn complete(&mut self, number: u32) -> Result<(), Blame> {
        let delta = self.signed_delta(number);
        let decrement = delta.min(0);
        let began = self.began[number as usize];

        // An increment certainly follows the operations that had ended when it began.
        self.open -= decrement;
        if delta > 0 {
            self.least.raise_before(began.ended, delta);
        }

        // Compare the value just before the operation with the lowest value that all other
        // decrements can leave.
        let Some(leaves) = self.intervals[number as usize].operation.leaves else {
            return Ok(());
        };
        let leaves = self.sign * leaves;
        let (bound, by) = began.bound;
        // `bound + begun` is the lower bound, and `- decrement` takes this operation's own share
        // out of it. `leaves - delta` is the value that the operation found.
        if bound + self.begun - decrement > leaves - delta {
            return Err([by, number]
                .into_iter()
                .filter(|&blamed| blamed != NONE)
                .collect());
        }

        // The returned value sets a new bound for later operations. A comparison adds `begun` to
        // it, so `lowers` cancels the decrements that the value already includes.
        self.least.set(self.ended, (leaves + began.lowers, number));
        self.ended += 1;
        Ok(())
    }

    fn signed_delta(&self, number: u32) -> i128 {
        self.sign * self.intervals[number as usize].operation.adds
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
        qualifies: |_| false,
        blames_what_has_no_order: false,
    };

    fn what_it_refutes_has_no_order(part: usize) {
        assert_refutes(&CASE, part);
    }

    swept! {
        what_it_refutes_has_no_order: 1 in 20;
    }
}
