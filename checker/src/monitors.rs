//! Linearizability monitors: containers, counters and logs whose histories are decided by sorting.
//!
//! In general, linearizability needs a search. For some objects and workloads it does not. For
//! example, if no value is enqueued twice, each dequeue identifies its enqueue, and only the order
//! of the values remains open.
//!
//! Examples show the interval of each operation, from its invocation to its completion. This history
//! of a queue is invalid, because `a` entered before `b` and must leave before it:
//!
//! ```text
//! 0..1   enqueue a
//! 2..3   enqueue b
//! 4..5   dequeue -> b
//! ```
//!
//! | module | object | qualifies if | time |
//! |---|---|---|---|
//! | [`queue`] | FIFO queue, with peeks | values are distinct | O(n log n) |
//! | [`stack`] | LIFO stack, with peeks | values are distinct | O(n log n) without peeks |
//! | [`priority_queue`] | priority queue, with peeks | few values are equal; with peeks, none | O(n log n) |
//! | [`set`] | set | every add and remove says whether it did something | O(n log n) |
//! | [`growing_set`] | set that is read whole | nothing is removed | O(n log n) and the size of the reads |
//! | [`bounds`] | counter of any kind | it can refute: a returned value is too high or too low for any order | O(n log n) |
//! | [`counter`] | counter that goes one way | all steps are equal | O(n log n) |
//! | [`log`] | append-only list that is read whole | always | O(n log n) and what is read |
//!
//! Monitors know no history format, only operations and their intervals. For a linearizable history
//! they return the order, so that the caller can replay it instead of trusting them.

pub mod bounds;
pub mod counter;
pub mod growing_set;
pub mod log;
pub mod priority_queue;
pub mod queue;
pub mod set;
pub mod stack;

#[cfg(test)]
mod brute_force;
mod container;
mod empty_intervals;
mod segment_tree;
#[cfg(test)]
pub(crate) mod simulation;

pub(crate) use container::ItemOp;

use crate::linearizability::limiter::Limiter;

/// An operation with the interval in which it ran.
///
/// Times are positions in one order of all invocations and completions. Two ends at the same
/// position overlap: either may have come first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interval<O> {
    /// The operation, with its result.
    pub operation: O,
    /// The position of the invocation.
    pub invoked: u32,
    /// The position of the completion; `None` if the outcome is unknown. Such an operation takes
    /// effect at any time after its invocation, or never, and its result is ignored. Leave out
    /// operations that certainly failed.
    pub completed: Option<u32>,
}

/// The verdict of a monitor on a history that it supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The history is not linearizable.
    Refuted {
        /// The indices of the operations to blame, in ascending order. For a queue, a stack, a
        /// priority queue or a set that is not read whole, these are not linearizable even by
        /// themselves.
        blame: Vec<u32>,
    },
    /// A linearization, as indices of operations. It has all completed operations, and those of
    /// unknown outcome that must have taken effect.
    Order(Vec<u32>),
}

impl Decision {
    pub(crate) fn refuted(mut blame: Vec<u32>) -> Self {
        blame.sort_unstable();
        blame.dedup();
        Decision::Refuted { blame }
    }

    /// Renumbers the operations, and leaves out those for which `number` returns `None`.
    pub(crate) fn renumber(self, number: impl Fn(u32) -> Option<u32>) -> Self {
        let renamed = |operations: Vec<u32>| operations.into_iter().filter_map(&number).collect();
        match self {
            Decision::Refuted { blame } => Decision::Refuted {
                blame: renamed(blame),
            },
            Decision::Order(order) => Decision::Order(renamed(order)),
        }
    }
}

/// Operations that have no valid order.
type Blame = Vec<u32>;

/// The reason why a monitor found no order.
enum Failure {
    Refuted(Blame),
    /// A limit was reached, or the monitor does not support the history.
    Undecided,
}

impl From<Blame> for Failure {
    fn from(blame: Blame) -> Self {
        Failure::Refuted(blame)
    }
}

fn to_decision(found: Result<Vec<u32>, Failure>) -> Option<Decision> {
    match found {
        Ok(order) => Some(Decision::Order(order)),
        Err(Failure::Refuted(blame)) => Some(Decision::refuted(blame)),
        Err(Failure::Undecided) => None,
    }
}

/// Fails if a limit is reached. `bytes` is the memory that the monitor holds.
#[inline]
fn check_limit(limiter: &mut Limiter<'_>, bytes: usize) -> Result<(), Failure> {
    if !limiter.allows(|| bytes) {
        return Err(Failure::Undecided);
    }
    Ok(())
}

/// A position in the order of all invocations and completions, or [`NEVER`].
type Time = u64;

/// A time after all positions, which have 32 bits. It is small enough for arithmetic not to
/// overflow.
const NEVER: Time = 1 << 40;

/// The marker for no operation.
const NONE: u32 = u32::MAX;

/// An operation with one of its times. Sorts by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TimedOp {
    time: Time,
    operation: u32,
}

impl TimedOp {
    const fn new(time: Time, operation: u32) -> Self {
        TimedOp { time, operation }
    }
}

impl<O> Interval<O> {
    /// Returns an interval with the same times and another operation.
    pub(crate) fn with<P>(&self, operation: P) -> Interval<P> {
        Interval {
            operation,
            invoked: self.invoked,
            completed: self.completed,
        }
    }

    /// The time of the invocation.
    fn from(&self) -> Time {
        self.invoked.into()
    }

    /// The time of the completion, or `NEVER` if the outcome is unknown.
    fn until(&self) -> Time {
        self.completed.map_or(NEVER, Time::from)
    }
}

/// Returns all invocations and completions, sorted by time. At the same position, invocations come
/// first.
fn endpoints<O>(intervals: &[Interval<O>]) -> impl Iterator<Item = Endpoint> + use<O> {
    // Doubling the position leaves the lowest bit to mark a completion.
    let mut ends = Vec::with_capacity(2 * intervals.len());
    for (operation, interval) in (0..).zip(intervals) {
        ends.push((2 * u64::from(interval.invoked), operation));
        if let Some(place) = interval.completed {
            ends.push((2 * u64::from(place) + 1, operation));
        }
    }

    ends.sort_unstable();
    let end = |(place, operation)| Endpoint {
        completes: place % 2 == 1,
        operation,
    };
    ends.into_iter().map(end)
}

/// An invocation or a completion.
#[derive(Clone, Copy)]
struct Endpoint {
    completes: bool,
    operation: u32,
}

#[doc(hidden)] // former names
pub use self::Decision as Decided;
