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
//! `Contents` has a `Lifespan` for each value. The value is certainly inside from `put_until`, the
//! latest time of its insert, to `take_from`, the earliest time of its poll. `take_until` is the
//! latest time of the poll. `find_order` goes like this:
//!
//! 1. Go through the values from the highest priority down. Give each poll its first free moment.
//!    Then block the time in which the value must be inside, for all values of lower priority.
//! 2. Find a moment for each poll that found the queue empty.
//! 3. Find a moment for each value that a poll of unknown outcome may have taken.
//! 4. `linearize` turns these moments into an order.
//!
//! # Peeks
//!
//! A peek needs a free moment too, between the insert and the poll of its value. It gets the last
//! free moment in its interval. If that is before `put_until`, the value must enter earlier than
//! step 1 assumes. But this blocks nothing new. `put_until` is never after the end of a peek, and
//! no later moment of the peek was free. So values of higher priority block the added time already.
//!
//! # Polls of unknown outcome
//!
//! Such a poll is *pending*, and may have taken any one value. `container::decide` calls
//! `find_order` with different guesses about that. If it lets pending polls take a value, that
//! value *may stay*: it can remain inside, or leave once a pending poll has begun. Its `take_from`
//! is no earlier than the beginning of the first pending poll.
//!
//! Removing one value and deciding the rest is an idea of Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", OOPSLA 2025.

mod copies;
mod order;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::container::{self, Contents, ItemOp, Lifespan, OP_BYTES, translate};
use super::empty_intervals::{BusySpan, min_cover};
use super::segment_tree::CountTree;
use super::{Blame, Decision, Failure, Interval, NEVER, Time, TimedOp, check_limit, to_decision};
use crate::linearizability::limiter::Limiter;
use crate::sort::argsort;
use copies::Matching;
use order::linearize;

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

/// The moments at which operations see one value.
#[derive(Clone)]
struct ValueTimes {
    /// The moment of the poll; [`NEVER`] if the value stays inside.
    poll: Time,
    peeks: Vec<TimedOp>,
}

/// Finds for each completed poll and peek a moment at which no value of higher priority must be
/// inside.
fn time_completed_ops(
    contents: &Contents,
    by_rank: &[usize],
    rank: &dyn Fn(&Lifespan) -> u32,
    limiter: &mut Limiter<'_>,
) -> Result<Vec<ValueTimes>, Failure> {
    let lifespans = &contents.values;
    let mut free = FreeMoments::new(contents);
    let unseen = ValueTimes {
        poll: NEVER,
        peeks: Vec::new(),
    };
    let mut times = vec![unseen; lifespans.len()];
    // The length of the prefix of `by_rank` that has a higher priority than the current value.
    let mut higher_count = 0;

    for (position, &value) in by_rank.iter().enumerate() {
        check_limit(limiter, OP_BYTES * lifespans.len())?;
        let lifespan = &lifespans[value];

        // Values of equal priority do not block each other. So a group of them begins to block only
        // when the first value of a lower priority comes.
        if rank(lifespan) != rank(&lifespans[by_rank[higher_count]]) {
            for &blocker in &by_rank[higher_count..position] {
                free.block(&lifespans[blocker]);
            }
            higher_count = position;
        }

        let ValueTimes { poll, peeks } = &mut times[value];
        let blockers = &by_rank[..higher_count];
        // A value that may stay counts as taken too, but `time_pending_polls` chooses its moment.
        let has_definite_poll = lifespan.is_taken() && !lifespan.may_stay();
        if has_definite_poll {
            *poll = free.next_free(lifespan.take_from);
            if *poll > lifespan.take_until {
                let during = lifespan.take_from..=lifespan.take_until;
                return Err(blame_blockers(contents, value, during, blockers).into());
            }
        }

        for peek in contents.peeks_of(lifespan) {
            let Some(time) = free.last_free(peek.from, peek.until.min(*poll)) else {
                let mut blame = blame_blockers(contents, value, peek.from..=peek.until, blockers);
                blame.push(peek.operation);
                return Err(blame.into());
            };
            peeks.push(TimedOp::new(time, peek.operation));
        }
    }
    Ok(times)
}

/// Returns the operations that refute the history, if a poll or a peek of `value` has no free
/// moment `during` its interval. These are the operations on `value`, and on a few values of
/// `higher` priority that together block the whole interval.
fn blame_blockers(
    contents: &Contents,
    value: usize,
    during: RangeInclusive<Time>,
    higher: &[usize],
) -> Blame {
    let lifespans = &contents.values;
    let spans = higher
        .iter()
        .map(|&other| busy_span(other, &lifespans[other]));

    let mut values = min_cover(spans.collect(), *during.start(), *during.end());
    values.push(value);
    contents.blame(&values)
}

/// Lets each value that may stay leave just before it would block a poll or a peek: one of a lower
/// priority, or one that found the queue empty.
fn time_pending_polls(
    lifespans: &[Lifespan],
    by_rank: &[usize],
    empty_polls: &[TimedOp],
    times: &mut [ValueTimes],
) {
    // The moments that the current value must not block. The loop goes from the lowest priority up,
    // so it has added the moments of all lower values.
    let mut blockable: BTreeSet<Time> = empty_polls.iter().map(|poll| poll.time).collect();
    for &value in by_rank.iter().rev() {
        let ValueTimes { poll, peeks } = &mut times[value];
        if lifespans[value].may_stay() {
            let next = blockable.range(lifespans[value].put_until + 1..).next();
            *poll = next.copied().unwrap_or(NEVER);
        } else {
            blockable.insert(*poll);
        }

        for peek in peeks {
            // The peek was given its latest possible moment before the time of this poll was known.
            // It must not come after the poll.
            peek.time = peek.time.min(*poll);
            blockable.insert(peek.time);
        }
    }
}

/// Returns the time during which a value is inside if no poll of unknown outcome takes it.
fn busy_span(value: usize, lifespan: &Lifespan) -> BusySpan {
    let mut inside = lifespan.inside(value);
    if lifespan.may_stay() {
        inside.before = NEVER;
    }
    inside
}

/// The moments that are free of all values that `block` was called for. A value that may stay
/// blocks a moment only if there are too few pending polls to remove all such values by then.
///
/// Not every moment is listed. A blocked time becomes free only when a value can first be taken, or
/// when a poll of unknown outcome begins. So if an operation has a free moment, then one of those
/// times, or the operation's own beginning, is free too.
struct FreeMoments {
    moments: Vec<Time>,
    /// A count for each of `moments`, which is free unless its count is positive. The count is the
    /// sum of:
    ///
    /// - a huge number for each value that is certainly inside;
    /// - 1 for each value that may stay and has entered, because it needs a pending poll to leave;
    /// - -1 for each pending poll that has begun.
    excess: CountTree,
}

impl FreeMoments {
    fn new(contents: &Contents) -> Self {
        let take_starts = contents.values.iter().map(|it| it.take_from);
        let mut moments: Vec<Time> = take_starts.chain(contents.pending_starts()).collect();
        moments.extend(contents.read_starts());
        moments.sort_unstable();
        moments.dedup();

        let mut free = FreeMoments {
            excess: CountTree::new(moments.len()),
            moments,
        };
        if contents.values.iter().any(Lifespan::may_stay) {
            for from in contents.pending_starts() {
                free.add(from, NEVER + 1, -1);
            }
        }
        free
    }

    /// Returns the first free moment at or after `from`, or `NEVER`.
    fn next_free(&self, from: Time) -> Time {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let free = self.excess.first_free(begin, self.moments.len());
        free.map_or(NEVER, |free| self.moments[free])
    }

    fn last_free(&self, from: Time, until: Time) -> Option<Time> {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let end = self.moments.partition_point(|moment| *moment <= until);
        Some(self.moments[self.excess.last_free(begin, end)?])
    }

    /// Blocks the moments at which a value must be inside.
    fn block(&mut self, lifespan: &Lifespan) {
        /// A count that exceeds the number of operations, so that no polls can offset it.
        const MANY: i64 = 1 << 32;
        // A value that may stay uses up one poll of unknown outcome at every later moment.
        if lifespan.may_stay() {
            self.add(lifespan.put_until + 1, NEVER + 1, 1);
        }
        self.add(lifespan.put_until + 1, lifespan.take_from, MANY);
    }

    /// Adds `by` to the counts of the moments in `from..before`.
    fn add(&mut self, from: Time, before: Time, by: i64) {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let end = self.moments.partition_point(|moment| *moment < before);
        self.excess.add(begin, end, by);
    }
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
