//! Decides the linearizability of a FIFO queue in which every enqueued value is distinct, without
//! trying all orders.
//!
//! Two relations say that a value `a` must pass through the queue before a value `b`:
//!
//! - The enqueue of `a` ended before the enqueue of `b` began.
//! - An operation that saw `a` in front (a dequeue or a peek) ended before one that saw `b` began.
//!
//! The history is valid exactly if the relations never contradict each other for two values (the
//! patterns of Henzinger, Sezgin and Vafeiadis, "Aspect-Oriented Linearizability Proofs", CONCUR
//! 2013).
//!
//! This history is valid: the enqueues overlap, so `b` may have entered first. If the enqueue of
//! `a` had ended at 1, it would be invalid.
//!
//! ```text
//! 0..3   enqueue a
//! 2..4   enqueue b
//! 5..6   dequeue -> b
//! 7..8   dequeue -> a
//! ```
//!
//! `find_order` has three steps:
//!
//! 1. `front_times` computes when each value is in front, which gives the second relation.
//! 2. Each operation that found the queue empty gets a moment. `split_values` *cuts* the history at
//!    these moments into independent *parts*.
//! 3. `sort_part` sorts the values of each part, and `OrderBuilder` lists their operations.
//!
//! If dequeues have unknown outcomes, `container::decide` calls `find_order` several times, with
//! different assumptions about them. In one attempt, each value that no completed dequeue took *may
//! stay*: it either remains in the queue, or is removed by such a dequeue.

mod builder;
mod front_times;
mod sort;

use self::builder::OrderBuilder;
use self::front_times::front_times;
use self::sort::sort_part;
use super::container::{self, Contents, ItemOp, Lifespan, translate};
use super::{Decision, Failure, Interval, Time, TimedOp, to_decision};
use crate::linearizability::limiter::Limiter;

/// An operation on a queue that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Puts a value at the back.
    Enqueue(u32),
    /// Takes the value in front, if there is one.
    Dequeue(Option<u32>),
    /// Returns the value in front, if there is one.
    Peek(Option<u32>),
}

/// Decides the history of one queue, in O(n log n). Returns `None` if a value is enqueued twice,
/// and for some histories with dequeues of unknown outcome.
pub fn decide(intervals: &[Interval<Operation>]) -> Option<Decision> {
    let to_item_op = |operation: &Operation| match *operation {
        Operation::Enqueue(value) => ItemOp::Put(value),
        Operation::Dequeue(value) => ItemOp::Take(value),
        Operation::Peek(value) => ItemOp::Peek(value),
    };
    let limiter = &mut Limiter::none();
    decide_ops(&translate(intervals, to_item_op, limiter)?, limiter)
}

pub(crate) fn decide_ops(ops: &[Interval<ItemOp>], limiter: &mut Limiter<'_>) -> Option<Decision> {
    to_decision(container::decide(ops, &find_order, limiter))
}

/// A span of time. One span is before another if it ends before the other begins.
#[derive(Clone, Copy, Debug)]
struct TimeSpan {
    from: Time,
    until: Time,
}

/// Finds an order, or the operations to blame. If values may stay, the order is only a proposal: it
/// may use dequeues of unknown outcome that do not exist, or began too late. `container::decide`
/// checks that.
fn find_order(contents: &Contents, limiter: &mut Limiter<'_>) -> Result<Vec<u32>, Failure> {
    let moments = contents.empty_moments()?;
    let fronts = front_times(contents)?;
    let mut builder = OrderBuilder::new(contents);

    // The moments at which the queue is empty cut the history into independent parts. Each cut has
    // the operations that found the queue empty at its moment.
    let cuts: Vec<&[TimedOp]> = moments
        .chunk_by(|one, other| one.time == other.time)
        .collect();
    let parts = split_values(&contents.values, &cuts);

    let mut last_cut = 0;
    for (index, part) in parts.iter().enumerate() {
        let values = sort_part(contents, &fronts, part, limiter)?;
        let is_last = index == cuts.len();
        builder.arrange(values, last_cut, is_last);
        for empty_read in cuts.get(index).copied().unwrap_or_default() {
            builder.order.push(empty_read.operation);
            last_cut = empty_read.time;
        }
    }
    Ok(builder.order)
}

/// Groups the values by the cut that they precede, with a last group after all cuts.
///
/// A cut is at a moment when no value has to be inside. So each value can either be dequeued by
/// then, or be enqueued afterwards. A value goes before the first cut by which it can be dequeued.
///
/// A value that may stay goes as late as possible instead, because more dequeues of unknown outcome
/// have begun by then. Its limit is the first cut after its enqueue has ended: it has certainly
/// entered by that cut, so it must also have left.
fn split_values(values: &[Lifespan], cuts: &[&[TimedOp]]) -> Vec<Vec<usize>> {
    let mut parts = vec![Vec::new(); cuts.len() + 1];
    for (value, lifespan) in values.iter().enumerate() {
        let part = if lifespan.may_stay() {
            cuts.partition_point(|cut| cut[0].time <= lifespan.put_until)
        } else {
            cuts.partition_point(|cut| cut[0].time < lifespan.take_from)
        };
        parts[part].push(value);
    }
    parts
}

#[cfg(test)]
mod tests {
    use rustc_hash::FxHashSet;

    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{Random, SimQueue};

    fn any(random: &mut Random) -> Operation {
        let value = 1 + random.below(8) as u32;
        match random.below(8) {
            0 | 1 => Operation::Enqueue(value),
            2..=4 => Operation::Dequeue(Some(value)),
            5 => Operation::Dequeue(None),
            6 => Operation::Peek(Some(value)),
            _ => Operation::Peek(None),
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        let mut seen = FxHashSet::default();
        intervals.iter().all(|interval| match interval.operation {
            Operation::Enqueue(value) => seen.insert(value),
            Operation::Dequeue(_) => interval.completed.is_some(),
            Operation::Peek(_) => true,
        })
    }

    const CASE: MonitorCase<SimQueue> = MonitorCase {
        decide,
        any,
        qualifies,
        blames_what_has_no_order: true,
    };

    // Defines the tests against brute force and on long histories. With 0, the long ones have no
    // unknown outcomes.
    tried!(CASE; [0]);
}
