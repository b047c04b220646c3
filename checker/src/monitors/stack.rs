//! LIFO stacks in which every pushed value is distinct.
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
//! Removing one value and deciding the rest is an idea of Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", OOPSLA 2025.

use super::container::{self, Contents, ItemOp, Lifespan, OP_BYTES, translate};
use super::empty_intervals::{BusySpan, min_cover};
use super::segment_tree::{CountTree, MinTree};
use super::{Decision, Failure, Interval, NEVER, Time, TimedOp, check_limit, to_decision};
use crate::linearizability::limiter::Limiter;

/// An operation on a stack that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Puts a value on top.
    Push(u32),
    /// Takes the value on top, if there is one.
    Pop(Option<u32>),
}

/// Decides the history of one stack, in O(n log n). `None` if a value is pushed twice, and for some
/// histories with pops of unknown outcome.
pub fn decide(intervals: &[Interval<Operation>]) -> Option<Decision> {
    let role = |operation: &Operation| match *operation {
        Operation::Push(value) => ItemOp::Put(value),
        Operation::Pop(value) => ItemOp::Take(value),
    };
    let limiter = &mut Limiter::none();
    decide_ops(&translate(intervals, role, limiter)?, limiter)
}

pub(crate) fn decide_ops(ops: &[Interval<ItemOp>], limiter: &mut Limiter<'_>) -> Option<Decision> {
    to_decision(container::decide(ops, &find_order, limiter))
}

fn find_order(contents: &Contents, limiter: &mut Limiter<'_>) -> Result<Vec<u32>, Failure> {
    let moments = contents.empty_moments()?;
    let mut stack = StackValues::new(&contents.values);
    let mut tasks = first_tasks(&contents.values, &moments);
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
        let Some(last) = stack.last(from, to) else {
            continue;
        };

        // The task that is pushed last runs first.
        if let Some(cut) = stack.cuts.first_free(from, last) {
            tasks.push(StackTask::Arrange(cut + 1, last + 1));
            tasks.push(StackTask::Arrange(from, cut + 1));
        } else if let Some(bottom) = stack.find_bottom(from, last) {
            stack.remove(bottom);
            let held = &contents.values[bottom];
            order.push(held.put);
            if held.is_taken() {
                tasks.push(StackTask::Emit(held.take));
            }
            tasks.push(StackTask::Arrange(from, last + 1));
        } else {
            return Err(contents.blame(&stack.blame(from, last)).into());
        }
    }
    Ok(order)
}

/// Cuts the history at each moment at which the stack is found empty. The first task is on top.
fn first_tasks(values: &[Lifespan], empty_pops: &[TimedOp]) -> Vec<StackTask> {
    let mut tasks = Vec::new();
    let mut done = 0;
    for pop in empty_pops {
        let gone = values.partition_point(|held| held.take_from <= pop.time);
        tasks.push(StackTask::Arrange(done, gone));
        tasks.push(StackTask::Emit(pop.operation));
        done = gone;
    }
    tasks.push(StackTask::Arrange(done, values.len()));

    tasks.reverse();
    tasks
}

/// A step of the division. Recursion would go as deep as the stack is high.
enum StackTask {
    /// Finds an order of the operations on this range of values.
    Arrange(usize, usize),
    /// Appends this operation to the order.
    Emit(u32),
}

/// The remaining values, sorted by the earliest time at which they can be popped.
struct StackValues<'a> {
    held: &'a [Lifespan],
    take_from: Vec<Time>,
    /// The number of values that forbid a cut after each value: those popped later but pushed
    /// before.
    cuts: CountTree,
    /// The end of a value's push.
    put_until: MinTree,
    /// The beginning of a value's push, until it is known to be early enough for the bottom of the
    /// current part. That remains true in smaller parts.
    put_from: MinTree,
    /// The same for the end of the pop, subtracted from [`NEVER`].
    take_until: MinTree,
    /// The number of these two conditions that are still open.
    unready: MinTree,
    /// The last remaining value up to each value, as a union-find structure. Positions are one
    /// higher, and 0 stands for none.
    left: Vec<u32>,
}

impl<'a> StackValues<'a> {
    fn new(held: &'a [Lifespan]) -> Self {
        let count = held.len();
        let mut stack = StackValues {
            held,
            take_from: held.iter().map(|held| held.take_from).collect(),
            cuts: CountTree::new(count),
            put_until: MinTree::new(held.iter().map(|held| held.put_until)),
            put_from: MinTree::new(held.iter().map(|held| held.put_from)),
            take_until: MinTree::new(held.iter().map(|held| NEVER - held.take_until)),
            unready: MinTree::new(held.iter().map(|_| 2)),
            left: (0..=count as u32).collect(),
        };
        for value in 0..count {
            stack.add_weight(value, 1);
        }
        stack
    }

    /// Adds `by` to the cuts that a value forbids.
    fn add_weight(&mut self, value: usize, by: i64) {
        let put_until = self.held[value].put_until;
        let from = self.take_from.partition_point(|from| *from <= put_until);
        self.cuts.add(from, value, by);
    }

    /// The last remaining value in `from..to`.
    fn last(&mut self, from: usize, to: usize) -> Option<usize> {
        let mut place = to;
        while self.left[place] as usize != place {
            let next = self.left[place] as usize;
            self.left[place] = self.left[next];
            place = next;
        }
        place.checked_sub(1).filter(|&last| last >= from)
    }

    /// A value in `from..=last` that can be below all others.
    fn find_bottom(&mut self, from: usize, last: usize) -> Option<usize> {
        let to = last + 1;

        // Its push must begin before any other push ends.
        let first_put = self.put_until.min_in(from, to);
        while let Some(value) = self.put_from.find(from, to, first_put) {
            self.put_from.set(value, Time::MAX);
            self.unready.set(value, self.unready.get(value) - 1);
        }

        // Its pop must end after all other pops have begun.
        let last_take = NEVER - self.held[last].take_from;
        while let Some(value) = self.take_until.find(from, to, last_take) {
            self.take_until.set(value, Time::MAX);
            self.unready.set(value, self.unready.get(value) - 1);
        }

        self.unready.find(from, to, 0)
    }

    fn remove(&mut self, value: usize) {
        self.add_weight(value, -1);
        self.cuts.close(value);
        self.left[value + 1] = value as u32;
        self.put_until.set(value, Time::MAX);
        self.unready.set(value, Time::MAX);
    }

    /// Values in `from..=last` that have no valid order: the first one pushed, the last one popped,
    /// and others of which one is always inside in between.
    fn blame(&mut self, from: usize, last: usize) -> Vec<usize> {
        let left: Vec<usize> = (from..=last)
            .filter(|&value| self.left[value + 1] as usize == value + 1)
            .collect();
        let Some(&first_gone) = left.first() else {
            return left;
        };

        let inside = |value: &usize| self.held[*value].inside(*value);
        let inside: Vec<BusySpan> = left.iter().map(inside).collect();
        let (begin, end) = (self.held[first_gone].take_from, self.held[last].take_from);
        let mut blame = Vec::new();
        if begin < end {
            blame = min_cover(inside, begin, end - 1);
        }

        blame.extend(left.iter().min_by_key(|&&value| self.held[value].put_until));
        if !blame.iter().any(|&value| self.held[value].take_from == end) {
            blame.push(last);
        }
        blame
    }
}

#[cfg(test)]
mod tests {
    use rustc_hash::FxHashSet;

    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{Random, SimStack};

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

    tried!(CASE; [0]);
}
