//! Monitors counters whose adds all have the same delta.
//!
//! Such a counter is a [`log`] of equal entries, whose reads return its length.
//!
//! With an initial value of 0, this history is invalid. The first read shows that the add has taken
//! effect, so the second one cannot miss it:
//!
//! ```text
//! 0..9   add 5
//! 1..2   read -> 5
//! 3..4   read -> 0
//! ```
//!
//! The log's monitor lets each add take effect as late as possible. That works because a later add
//! can only keep the counter closer to its initial value. With deltas of both signs, that is not
//! so, and different deltas would lead to sums of subsets. Both cases need a search.

use super::{Decision, Failure, Interval, log, to_decision};
use crate::linearizability::limiter::Limiter;

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Adds a number without returning the value.
    Add(i64),
    /// Returns the value.
    Read(i64),
}

/// The approximate memory for each operation, in bytes.
const OP_BYTES: usize = 136;

/// Decides the history of one counter that begins with `initial`, in O(n log n). Returns `None` if
/// the adds have different deltas, or a delta of 0.
pub fn decide(intervals: &[Interval<Operation>], initial: i64) -> Option<Decision> {
    decide_within(intervals, initial, &mut Limiter::none())
}

pub(crate) fn decide_within(
    intervals: &[Interval<Operation>],
    initial: i64,
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let step = common_delta(intervals)?;
    if !limiter.reserve(OP_BYTES * intervals.len()) {
        return None;
    }

    // Each read sees a prefix of these entries.
    let entries = vec![0; intervals.iter().filter(|interval| is_add(interval)).count()];
    let mut on_log = Vec::with_capacity(intervals.len());
    let mut longest = 0;
    for (number, interval) in (0..).zip(intervals) {
        on_log.push(interval.with(match interval.operation {
            Operation::Add(_) => log::Operation::Append(0),
            // The log's monitor ignores a read with an unknown outcome, so any list will do.
            Operation::Read(_) if interval.completed.is_none() => log::Operation::Read(&[][..]),
            Operation::Read(value) => {
                let seen = adds_seen(value, initial, step).and_then(|count| entries.get(..count));
                let Some(seen) = seen else {
                    return Some(Decision::refuted(vec![number]));
                };
                longest = longest.max(seen.len());
                log::Operation::Read(seen)
            }
        }));
    }

    let mut found = log::find_order(&on_log, &entries[..longest], limiter);
    // Blame only reads, because the adds are interchangeable.
    if let Err(Failure::Refuted(blame)) = &mut found {
        blame.retain(|&blamed| intervals.get(blamed as usize).is_some_and(|op| !is_add(op)));
    }
    to_decision(found)
}

fn is_add(interval: &Interval<Operation>) -> bool {
    matches!(interval.operation, Operation::Add(_))
}

/// Returns the delta that all adds share, or 1 if there are no adds. Returns `None` if the deltas
/// differ, or one is 0.
fn common_delta(intervals: &[Interval<Operation>]) -> Option<i64> {
    let mut step = None;
    for interval in intervals {
        if let Operation::Add(number) = interval.operation
            && (number == 0 || *step.get_or_insert(number) != number)
        {
            return None;
        }
    }
    Some(step.unwrap_or(1))
}

/// Returns the number of adds after which the counter has this value, if there is such a number.
fn adds_seen(value: i64, initial: i64, step: i64) -> Option<usize> {
    let moved = i128::from(value) - i128::from(initial);
    let step = i128::from(step);
    match moved % step {
        0 => usize::try_from(moved / step).ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{Random, SimCounter};

    fn any(random: &mut Random) -> Operation {
        match random.below(8) {
            0..=2 => Operation::Add(1),
            3 => Operation::Add(random.below(4) as i64 - 1),
            _ => Operation::Read(random.below(5) as i64 - 1),
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        intervals
            .iter()
            .all(|interval| matches!(interval.operation, Operation::Add(1) | Operation::Read(_)))
    }

    const CASE: MonitorCase<SimCounter> = MonitorCase {
        decide: |intervals| decide(intervals, 0),
        any,
        qualifies,
        blames_what_has_no_order: false,
    };

    tried!(CASE; [0, 100]);
}
