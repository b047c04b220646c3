//! Decides the linearizability of a LIFO stack in which every pushed value is distinct, without
//! trying all orders.
//!
//! A value is certainly inside from the end of its push to the beginning of its pop. The history is
//! divided step by step:
//!
//! - If there is a moment at which no value must be inside, cut the history there. It is valid
//!   exactly if both parts are.
//! - Otherwise, one value must be pushed before all others and popped after them. Remove it, and
//!   continue with the rest. Any value will do whose push begins before anything ends, and whose
//!   pop ends after everything began, because moving a value to the bottom does not disturb the
//!   others. If there is none, the history is invalid.
//!
//! This history is invalid. A value is inside from 1 to 6, so there is no cut. `a` cannot be at the
//! bottom because it leaves first, nor `b` because it enters second.
//!
//! ```text
//! 0..1   push a
//! 2..3   push b
//! 4..5   pop -> a
//! 6..7   pop -> b
//! ```
//!
//! A peek sees the bottom value only while nothing is above it. So a value can be at the bottom
//! only if each of its peeks has a moment at which no other value must be inside, and the rest is
//! cut at these moments. A candidate that fails this test is tried again after another candidate
//! has been removed from the bottom. The pushes of two candidates overlap. So at worst, a value's
//! peeks are tested once for each push that overlaps its own.
//!
//! Each value has a `Lifespan`. Its push takes effect between `put_from` and `put_until`, and its
//! pop between `take_from` and `take_until`. For a value that is never popped, the last two are
//! `NEVER`. A failure *blames* a few operations that have no order by themselves.
//!
//! `find_order` is the loop of these steps. `StackValues` holds the remaining values, in a form
//! that makes each step fast. In its methods, `from`, `to` and `last` are indices of values, not
//! times.
//!
//! Removing one value and deciding the rest is an idea of Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", OOPSLA 2025.

use std::collections::BTreeSet;

use super::container::{self, Contents, ItemOp, Lifespan, OP_BYTES, PeekOp, translate};
use super::empty_intervals::{BusySpan, min_cover};
use super::segment_tree::{CountTree, MinTree};
use super::{Blame, Decision, Failure, Interval, NEVER, Time, TimedOp, check_limit, to_decision};
use crate::linearizability::limiter::Limiter;

/// An operation on a stack that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Puts a value on top.
    Push(u32),
    /// Takes the value on top, if there is one.
    Pop(Option<u32>),
}

/// Decides the history of one stack, in O(n log n). Returns `None` if a value is pushed twice, and
/// for some histories with pops of unknown outcome.
pub fn decide(intervals: &[Interval<Operation>]) -> Option<Decision> {
    let limiter = &mut Limiter::none();
    decide_ops(&translate(intervals, item_op, limiter)?, limiter)
}

fn item_op(operation: &Operation) -> ItemOp {
    match *operation {
        Operation::Push(value) => ItemOp::Put(value),
        Operation::Pop(value) => ItemOp::Take(value),
    }
}

/// Like [`decide`], but also with peeks.
pub(crate) fn decide_ops(ops: &[Interval<ItemOp>], limiter: &mut Limiter<'_>) -> Option<Decision> {
    to_decision(container::decide(ops, &find_order, limiter))
}

fn find_order(contents: &Contents, limiter: &mut Limiter<'_>) -> Result<Vec<u32>, Failure> {
    let moments = contents.empty_moments()?;
    let mut stack = StackValues::new(contents);
    let mut tasks = Vec::new();
    // `moments` has a time for each pop or peek that found the stack empty. The history is cut at
    // these times first.
    stack.push_parts(0, contents.values.len(), &moments, &mut tasks);
    let mut order = Vec::new();

    while let Some(task) = tasks.pop() {
        check_limit(limiter, OP_BYTES * contents.values.len())?;
        let (from, to) = match task {
            StackTask::Arrange(from, to) => (from, to),
            StackTask::Emit(operation) => {
                order.push(operation);
                continue;
            }
        };
        let Some(last) = stack.last_remaining_in(from, to) else {
            continue;
        };

        // `first_free` finds a cut that no value forbids. The task that is pushed last runs first.
        if let Some(cut) = stack.cuts.first_free(from, last) {
            tasks.push(StackTask::Arrange(cut + 1, last + 1));
            tasks.push(StackTask::Arrange(from, cut + 1));
            continue;
        }

        // There is no cut, so one value must lie below all others.
        let bottom = stack.remove_bottom(from, last, limiter)?;
        let lifespan = &contents.values[bottom.value];
        order.push(lifespan.put);
        if lifespan.is_taken() {
            tasks.push(StackTask::Emit(lifespan.take));
        }
        stack.push_parts(from, last + 1, &bottom.peeks, &mut tasks);
    }
    Ok(order)
}

/// A value that can be below all others of its part.
struct Bottom {
    value: usize,
    /// The moments of the value's peeks, sorted.
    peeks: Vec<TimedOp>,
}

/// A peek during which some other value is always inside, so that the peeked value cannot be at the
/// bottom.
struct BlockedPeek {
    value: usize,
    peek: PeekOp,
}

/// A step of the division. Tasks replace recursion, which would go as deep as the stack is high.
enum StackTask {
    /// Finds an order of the operations on this range of values.
    Arrange(usize, usize),
    /// Appends this operation to the order.
    Emit(u32),
}

/// The values that have not been removed yet. A value is its index among all values, sorted by the
/// earliest time at which they can be popped.
///
/// The stack can become empty only when a value is popped. So the only cuts to consider are those
/// *after a value*, at its `take_from`, and each part of the history is a range of values.
///
/// Segment trees answer the two questions of each step in O(log n):
///
/// - `cuts` finds a cut in a range.
/// - `unmet_conditions` finds a candidate for the bottom. A candidate meets two conditions: its
///   push begins before any push of its part ends, and its pop ends after all pops have begun. Both
///   only get easier as the part shrinks, so a condition that is met stays met. The trees
///   `put_from` and `negated_take_until` therefore report each value only once, and its entry then
///   becomes `Time::MAX`.
struct StackValues<'a> {
    contents: &'a Contents,
    lifespans: &'a [Lifespan],
    /// The earliest time of each value's pop, in ascending order.
    take_from: Vec<Time>,
    /// For each value, the number of values that forbid the cut after it. These are popped later,
    /// but their pushes ended before its pop can begin.
    cuts: CountTree,
    /// The end of each value's push.
    put_until: MinTree,
    /// The beginning of each value's push.
    put_from: MinTree,
    /// The end of each value's pop, subtracted from [`NEVER`]. A tree can only find numbers up to a
    /// bound, and in this form a late end is a small number.
    negated_take_until: MinTree,
    /// For each value, the number of the two conditions that it does not meet yet. `Time::MAX`
    /// while the value is being tried, and once it is removed.
    unmet_conditions: MinTree,
    /// The last remaining value up to each value, as a union-find structure. Positions are one
    /// higher, and 0 stands for none.
    last_remaining: Vec<u32>,
}

/// The entry in `StackValues::unmet_conditions` of a candidate for the bottom.
const READY: Time = 0;

/// The number of conditions for the bottom, and so the first entry of each value.
const CONDITIONS: Time = 2;

impl<'a> StackValues<'a> {
    fn new(contents: &'a Contents) -> Self {
        let lifespans = &contents.values;
        let count = lifespans.len();
        let mut stack = StackValues {
            contents,
            lifespans,
            take_from: lifespans.iter().map(|it| it.take_from).collect(),
            cuts: CountTree::new(count),
            put_until: MinTree::new(lifespans.iter().map(|it| it.put_until)),
            put_from: MinTree::new(lifespans.iter().map(|it| it.put_from)),
            negated_take_until: MinTree::new(lifespans.iter().map(|it| NEVER - it.take_until)),
            unmet_conditions: MinTree::new(lifespans.iter().map(|_| CONDITIONS)),
            last_remaining: (0..=count as u32).collect(),
        };
        for value in 0..count {
            stack.count_in_cuts(value, 1);
        }
        stack
    }

    /// Adds `by` to the cuts that a value forbids.
    fn count_in_cuts(&mut self, value: usize, by: i64) {
        let put_until = self.lifespans[value].put_until;
        let from = self.take_from.partition_point(|from| *from <= put_until);
        self.cuts.add(from, value, by);
    }

    /// Returns the last remaining value in `from..to`.
    fn last_remaining_in(&mut self, from: usize, to: usize) -> Option<usize> {
        let mut place = to;
        // Follow the union-find links, and shorten the path on the way.
        while self.last_remaining[place] as usize != place {
            let next = self.last_remaining[place] as usize;
            self.last_remaining[place] = self.last_remaining[next];
            place = next;
        }
        place.checked_sub(1).filter(|&last| last >= from)
    }

    /// Returns the end of the range of values in `from..to` that can be gone at `time`.
    fn gone_by(&self, from: usize, to: usize, time: Time) -> usize {
        from + self.take_from[from..to].partition_point(|&earliest| earliest <= time)
    }

    /// Cuts `from..to` at each of the `reads`, at whose moments none of these values is inside. The
    /// reads either found the stack empty, or peeked at the value below this range. Pushes the
    /// tasks for the parts and the reads in reverse, so that the earliest runs first.
    fn push_parts(
        &self,
        from: usize,
        mut to: usize,
        reads: &[TimedOp],
        tasks: &mut Vec<StackTask>,
    ) {
        for read in reads.iter().rev() {
            let gone = self.gone_by(from, to, read.time);
            tasks.push(StackTask::Arrange(gone, to));
            tasks.push(StackTask::Emit(read.operation));
            to = gone;
        }
        tasks.push(StackTask::Arrange(from, to));
    }

    /// Removes a value in `from..=last` that can be below all others. Fails if there is none. Each
    /// candidate is *lifted* out on trial. If its peeks then have moments, it is removed for good,
    /// and otherwise it is put back.
    fn remove_bottom(
        &mut self,
        from: usize,
        last: usize,
        limiter: &mut Limiter<'_>,
    ) -> Result<Bottom, Failure> {
        self.mark_candidates(from, last);

        let mut blocked: Vec<BlockedPeek> = Vec::new();
        while let Some(value) = self.unmet_conditions.find(from, last + 1, READY) {
            check_limit(limiter, OP_BYTES * self.lifespans.len())?;
            self.unmet_conditions.set(value, Time::MAX);
            self.lift(value);

            match self.time_peeks(value, from, last + 1) {
                Ok(peeks) => {
                    self.remove_lifted(value);
                    // This value may have been all that blocked the others.
                    for other in blocked {
                        self.unmet_conditions.set(other.value, READY);
                    }
                    return Ok(Bottom { value, peeks });
                }
                Err(peek) => {
                    self.put_back(value);
                    blocked.push(BlockedPeek { value, peek });
                }
            }
        }
        Err(self.blame(from, last, blocked).into())
    }

    /// Counts down `unmet_conditions` for each condition that a value in `from..=last` newly meets.
    /// `find` returns a value whose entry is at most the given bound.
    fn mark_candidates(&mut self, from: usize, last: usize) {
        let to = last + 1;

        // The bottom value's push must begin before any other push ends.
        let first_put = self.put_until.min_in(from, to);
        while let Some(value) = self.put_from.find(from, to, first_put) {
            self.put_from.set(value, Time::MAX);
            self.unmet_conditions
                .set(value, self.unmet_conditions.get(value) - 1);
        }

        // The bottom value's pop must end after all other pops have begun.
        let negated_last_take = NEVER - self.lifespans[last].take_from;
        while let Some(value) = self.negated_take_until.find(from, to, negated_last_take) {
            self.negated_take_until.set(value, Time::MAX);
            self.unmet_conditions
                .set(value, self.unmet_conditions.get(value) - 1);
        }
    }

    /// Returns the sorted moments for the peeks at a lifted value, or a peek that has no possible
    /// moment.
    fn time_peeks(&self, value: usize, from: usize, to: usize) -> Result<Vec<TimedOp>, PeekOp> {
        let mut moments = Vec::new();
        for peek in self.contents.peeks_of(&self.lifespans[value]) {
            let moment = self.next_gap(from, to, peek.from);
            if moment > peek.until {
                return Err(*peek);
            }
            moments.push(TimedOp::new(moment, peek.operation));
        }
        Ok(moments)
    }

    /// Returns the first moment from `time` on at which no value in `from..to` must be inside.
    fn next_gap(&self, from: usize, to: usize, time: Time) -> Time {
        let gone = self.gone_by(from, to, time);
        // The values before `gone` can be popped by then. If the others can all be pushed
        // afterwards, the stack can be empty at once.
        if self.put_until.min_in(gone, to) >= time {
            return time;
        }
        // Otherwise it can next be empty after some pop, at the first cut that no value forbids.
        let cut = self.cuts.first_free(gone, to);
        cut.map_or(NEVER, |cut| self.take_from[cut])
    }

    /// Stops counting a value as inside, so that it does not block its own peeks.
    fn lift(&mut self, value: usize) {
        self.count_in_cuts(value, -1);
        self.put_until.set(value, Time::MAX);
    }

    /// Undoes `lift`.
    fn put_back(&mut self, value: usize) {
        self.count_in_cuts(value, 1);
        self.put_until.set(value, self.lifespans[value].put_until);
    }

    /// Removes a lifted value permanently.
    fn remove_lifted(&mut self, value: usize) {
        // The cut after this value no longer exists.
        self.cuts.close(value);
        self.last_remaining[value + 1] = value as u32;
    }

    /// Returns operations on `from..=last` that have no valid order, because no value can be at the
    /// bottom.
    fn blame(&self, from: usize, last: usize, mut blocked: Vec<BlockedPeek>) -> Blame {
        let remaining: Vec<usize> = (from..=last)
            .filter(|&value| self.last_remaining[value + 1] as usize == value + 1)
            .collect();
        let mut values = BTreeSet::from_iter(self.spanning_values(&remaining));

        // If only a peek keeps a blamed value from the bottom, its blockers are to blame too.
        let mut peeks = Vec::new();
        while let Some(place) = blocked.iter().position(|it| values.contains(&it.value)) {
            let BlockedPeek { value, peek } = blocked.swap_remove(place);
            let others = remaining.iter().filter(|&&other| other != value);
            let spans = others.map(|&other| self.lifespans[other].inside(other));
            values.extend(min_cover(spans.collect(), peek.from, peek.until));
            peeks.push(peek.operation);
        }

        let mut blame = self.contents.blame(&Vec::from_iter(values));
        blame.extend(peeks);
        blame
    }

    /// Picks a few of the `remaining` values of a part that show by themselves that it has no cut,
    /// and that rule out the same bottoms.
    fn spanning_values(&self, remaining: &[usize]) -> Vec<usize> {
        let (Some(&first_gone), Some(&last)) = (remaining.first(), remaining.last()) else {
            return Vec::new();
        };

        let inside = |value: &usize| self.lifespans[*value].inside(*value);
        let inside: Vec<BusySpan> = remaining.iter().map(inside).collect();
        let (begin, end) = (
            self.lifespans[first_gone].take_from,
            self.lifespans[last].take_from,
        );
        // The possible cuts of the part lie in `begin..end`. Take a minimal set of values of which
        // one is inside at each of those times.
        let mut picked = Vec::new();
        if begin < end {
            picked = min_cover(inside, begin, end - 1);
        }

        // The two conditions for the bottom depend on the push that ends first, and on the pop that
        // begins last. Add both values, unless the cover has such a pop already.
        picked.extend(
            remaining
                .iter()
                .min_by_key(|&&value| self.lifespans[value].put_until),
        );
        if !picked
            .iter()
            .any(|&value| self.lifespans[value].take_from == end)
        {
            picked.push(last);
        }
        picked
    }
}

#[cfg(test)]
mod tests {
    use rustc_hash::FxHashSet;

    use super::*;
    use crate::monitors::brute_force::{MonitorCase, item_ops, tried, without_peeks};
    use crate::monitors::simulation::{OrPeek, Peeking, Random, SimStack};

    fn any(random: &mut Random) -> Operation {
        let value = 1 + random.below(8) as u32;
        match random.below(5) {
            0 | 1 => Operation::Push(value),
            2 | 3 => Operation::Pop(Some(value)),
            _ => Operation::Pop(None),
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        let mut seen = FxHashSet::default();
        intervals.iter().all(|interval| match interval.operation {
            Operation::Push(value) => seen.insert(value),
            Operation::Pop(_) => interval.completed.is_some(),
        })
    }

    const CASE: MonitorCase<SimStack> = MonitorCase {
        decide,
        any,
        qualifies,
        blames_what_has_no_order: true,
    };

    const WITH_PEEKS: MonitorCase<Peeking<SimStack>> = MonitorCase {
        decide: |intervals| decide_ops(&item_ops(intervals, item_op), &mut Limiter::none()),
        any: |random| match any(random) {
            Operation::Pop(value) if random.one_in(2) => OrPeek::Peek(value),
            other => OrPeek::Other(other),
        },
        qualifies: |intervals| qualifies(&without_peeks(intervals)),
        blames_what_has_no_order: true,
    };

    // Defines the tests against brute force and on long histories. With 0, the long ones have no
    // unknown outcomes.
    tried!(CASE, WITH_PEEKS; [0]);
}
