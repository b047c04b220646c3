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
//! cut at these moments.
//!
//! `find_order` is the loop of these steps.
//!
//! | module | content |
//! |---|---|
//! | `values` | the remaining values, in a form that makes each step fast |
//! | `candidates` | the values whose push and pop allow them at the bottom |
//! | `blame` | a few operations that have no order by themselves |
//!
//! Removing one value and deciding the rest is an idea of Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", OOPSLA 2025.

mod blame;
mod candidates;
mod values;

use std::ops::Range;

use self::values::StackValues;
use super::container::{self, Contents, ItemOp, OP_BYTES, translate};
use super::{Decision, Failure, Interval, TimedOp, check_limit, to_decision};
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

/// A step of the division. Tasks replace recursion, which would go as deep as the stack is high.
enum StackTask {
    /// Finds an order of the operations on one part. The values are sorted by the time at which
    /// they can be popped, so a part is a range of them.
    Arrange(Range<usize>),
    /// Appends this operation to the order.
    Emit(u32),
}

fn find_order(contents: &Contents, limiter: &mut Limiter<'_>) -> Result<Vec<u32>, Failure> {
    let moments = contents.empty_moments()?;
    let mut stack = StackValues::new(contents);
    let mut tasks = Vec::new();
    // `moments` has a time for each pop or peek that found the stack empty. The history is cut at
    // these times first.
    push_parts(&stack, 0..contents.values.len(), &moments, &mut tasks);
    let mut order = Vec::new();

    while let Some(task) = tasks.pop() {
        check_limit(limiter, OP_BYTES * contents.values.len())?;
        let part = match task {
            StackTask::Arrange(part) => stack.trim(part),
            StackTask::Emit(operation) => {
                order.push(operation);
                continue;
            }
        };
        if part.is_empty() {
            continue;
        }

        // The task that is pushed last runs first.
        if let Some(middle) = stack.find_cut(&part) {
            tasks.push(StackTask::Arrange(middle..part.end));
            tasks.push(StackTask::Arrange(part.start..middle));
            continue;
        }

        // There is no cut, so one value must lie below all others.
        let bottom = stack.remove_bottom(&part, limiter)?;
        let lifespan = &contents.values[bottom.value];
        order.push(lifespan.put);
        tasks.extend(lifespan.take().map(StackTask::Emit));
        push_parts(&stack, part, &bottom.peeks, &mut tasks);
    }
    Ok(order)
}

/// Cuts `part` at each of the `reads`, at whose moments none of its values is inside. The reads
/// either found the stack empty, or peeked at the value below this part. Pushes the tasks in
/// reverse, so that the earliest runs first.
fn push_parts(
    stack: &StackValues<'_>,
    mut part: Range<usize>,
    reads: &[TimedOp],
    tasks: &mut Vec<StackTask>,
) {
    for read in reads.iter().rev() {
        let middle = stack.gone_by(&part, read.time);
        tasks.push(StackTask::Arrange(middle..part.end));
        tasks.push(StackTask::Emit(read.operation));
        part.end = middle;
    }
    tasks.push(StackTask::Arrange(part));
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
