//! Decides the linearizability of a priority queue without trying all orders. This file assumes
//! that values are distinct; `copies` reduces a history with a few equal values to that case.
//!
//! A poll can return a value only while no value of higher priority is inside the queue. Such a
//! value would *block* it. A moment is *free* for a value if none of higher priority must be
//! inside.
//!
//! The value with the lowest priority blocks no other value. So it only needs a free moment during
//! its own poll, and the other values can be decided as if it did not exist. By induction, a
//! history is valid exactly if each value has a free moment during its poll.
//!
//! With the smallest value first, this history is invalid: 1 is inside during the whole poll.
//!
//! ```text
//! 0..1   insert 2
//! 2..3   insert 1
//! 4..5   poll -> 2
//! ```
//!
//! If the insert of 1 lasted until 6, the poll could come before it, and the history would be
//! valid.
//!
//! `find_order` goes like this:
//!
//! 1. Give each completed poll and peek a free moment (`times`).
//! 2. Find a moment for each poll that found the queue empty.
//! 3. Find a moment for each value that a poll of unknown outcome may have taken.
//! 4. `linearize` turns these moments into an order.
//!
//! A poll of unknown outcome may have taken any one value. `container::decide` therefore calls
//! `find_order` in up to three ways: no such poll takes a value, any value may leave, or chosen
//! polls take chosen values. Only the second way can refute such a history. If none of them
//! decides, the result is `None`.
//!
//! Removing one value and deciding the rest is an idea of Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", OOPSLA 2025.

mod copies;
mod free_moments;
mod order;
mod times;

use super::container::{self, Contents, ItemOp, Lifespan, translate};
use super::{Decision, Failure, Interval, to_decision};
use crate::linearizability::limiter::Limiter;
use crate::sort::argsort;
use copies::Matching;
use order::linearize;
use times::{time_completed_ops, time_pending_polls};

/// An operation on a priority queue that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Inserts a value.
    Insert(u32),
    /// Takes the value with the highest priority, if there is one.
    Poll(Option<u32>),
}

/// The value with the highest priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum First {
    /// The smallest value leaves first.
    Smallest,
    /// The largest value leaves first.
    Largest,
}

/// Decides the history of one priority queue, in O(n log n). Returns `None` for some histories with
/// polls of unknown outcome, and for some invalid ones with many equal values.
pub fn decide(intervals: &[Interval<Operation>], first: First) -> Option<Decision> {
    let limiter = &mut Limiter::none();
    decide_ops(&translate(intervals, item_op, limiter)?, first, limiter)
}

fn item_op(operation: &Operation) -> ItemOp {
    match *operation {
        Operation::Insert(value) => ItemOp::Put(value),
        Operation::Poll(value) => ItemOp::Take(value),
    }
}

/// Like [`decide`], but also with peeks if all values are distinct.
pub(crate) fn decide_ops(
    intervals: &[Interval<ItemOp>],
    first: First,
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let rank = |value: u32| match first {
        First::Smallest => value,
        First::Largest => u32::MAX - value,
    };
    if Matching::has_duplicates(intervals) {
        return Matching::new(intervals, limiter)?.decide(&rank, limiter);
    }
    decide_distinct(intervals, &rank, limiter)
}

/// Decides a history in which every inserted value has its own number. `rank` orders them by
/// priority, and may be the same for several.
fn decide_distinct(
    ops: &[Interval<ItemOp>],
    rank: &dyn Fn(u32) -> u32,
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let rank = |lifespan: &Lifespan| rank(lifespan.value);
    let order =
        |contents: &Contents, limiter: &mut Limiter<'_>| find_order(contents, &rank, limiter);
    to_decision(container::decide(ops, &order, limiter))
}

fn find_order(
    contents: &Contents,
    rank: &dyn Fn(&Lifespan) -> u32,
    limiter: &mut Limiter<'_>,
) -> Result<Vec<u32>, Failure> {
    let lifespans = &contents.values;
    // From here on, a value is its index in `lifespans`. The lowest rank is the highest priority.
    let by_rank = argsort(lifespans.len(), &|value| rank(&lifespans[value]).into());
    let by_rank: Vec<usize> = by_rank.iter().map(|&value| value as usize).collect();

    let mut times = time_completed_ops(contents, &by_rank, rank, limiter)?;
    let empty_polls = contents.empty_moments()?;
    if lifespans.iter().any(Lifespan::may_stay) {
        time_pending_polls(lifespans, &by_rank, &empty_polls, &mut times);
    }

    Ok(linearize(lifespans, &times, &empty_polls, rank))
}

#[cfg(test)]
mod tests {
    use rustc_hash::FxHashSet;

    use super::*;
    use crate::monitors::brute_force::{
        MonitorCase, assert_agrees, check_long, item_ops, without_peeks,
    };
    use crate::monitors::simulation::{OrPeek, Peeking, PriorityQueue, Random, SimObject};

    fn any(random: &mut Random) -> Operation {
        let value = 1 + random.below(8) as u32;
        match random.below(5) {
            0 | 1 => Operation::Insert(value.wrapping_mul(0x9e37_79b1)),
            2 | 3 => Operation::Poll(Some(value.wrapping_mul(0x9e37_79b1))),
            _ => Operation::Poll(None),
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        let mut seen = FxHashSet::default();
        intervals.iter().all(|interval| match interval.operation {
            Operation::Insert(value) => seen.insert(value),
            Operation::Poll(_) => interval.completed.is_some(),
        })
    }

    /// A queue with many equal values.
    #[derive(Clone, Default, PartialEq, Eq, Hash)]
    struct Few(PriorityQueue);

    impl SimObject for Few {
        type Operation = Operation;

        fn step(&mut self, operation: &Operation, is_known: bool) -> bool {
            self.0.step(operation, is_known)
        }

        fn draw(&self, random: &mut Random, fresh: u32) -> Operation {
            self.0.draw(random, fresh % 4)
        }

        fn corrupt(&mut self) -> bool {
            self.0.corrupt()
        }
    }

    fn equal_values_agree_with_brute_force(part: usize) {
        let case: MonitorCase<Few> = MonitorCase {
            decide: |intervals| decide(intervals, First::Smallest),
            any: |random| {
                let value = (random.below(4) as u32).wrapping_mul(0x9e37_79b1);
                match random.below(2) {
                    0 => Operation::Insert(value),
                    _ => Operation::Poll(Some(value)),
                }
            },
            qualifies: |intervals| intervals.iter().all(|it| it.completed.is_some()),
            blames_what_has_no_order: true,
        };
        assert_agrees(&case, part);
    }

    const CASE: MonitorCase<PriorityQueue> = MonitorCase {
        decide: |intervals| decide(intervals, First::Smallest),
        any,
        qualifies,
        blames_what_has_no_order: true,
    };

    const WITH_PEEKS: MonitorCase<Peeking<PriorityQueue>> = MonitorCase {
        decide: |intervals| {
            let ops = item_ops(intervals, item_op);
            decide_ops(&ops, First::Smallest, &mut Limiter::none())
        },
        any: |random| match any(random) {
            Operation::Poll(value) if random.one_in(2) => OrPeek::Peek(value),
            other => OrPeek::Other(other),
        },
        qualifies: |intervals| qualifies(&without_peeks(intervals)),
        blames_what_has_no_order: true,
    };

    fn it_agrees_with_brute_force(part: usize) {
        assert_agrees(&CASE, part);
        assert_agrees(&WITH_PEEKS, part);
    }

    /// Decides the history with the order of priorities reversed.
    fn largest_first(intervals: &[Interval<Operation>]) -> Option<Decision> {
        let turned = intervals.iter().map(|interval| Interval {
            operation: match interval.operation {
                Operation::Insert(value) => Operation::Insert(!value),
                Operation::Poll(value) => Operation::Poll(value.map(|value| !value)),
            },
            ..*interval
        });
        decide(&turned.collect::<Vec<_>>(), First::Largest)
    }

    fn the_largest_first_agrees_with_brute_force(part: usize) {
        let case = MonitorCase {
            decide: largest_first,
            ..CASE
        };
        assert_agrees(&case, part);
    }

    fn long_histories_are_decided(part: usize) {
        check_long(&CASE, 0, part);
        check_long(&WITH_PEEKS, 0, part);
    }

    swept! {
        it_agrees_with_brute_force: 1 in 20;
        the_largest_first_agrees_with_brute_force: 1 in 20;
        equal_values_agree_with_brute_force: 1 in 20;
        long_histories_are_decided: 1 in 20;
    }
}
