//! The common part of the *monitors* of queues, stacks and priority queues. A monitor decides the
//! linearizability of one kind of object without trying all orders.
//!
//! These monitors require that each value is put in only once, so each take identifies its put.
//! `Contents` groups the history by value, with one `Lifespan` for each. A monitor then finds an
//! order of the contents, or *blames* a few operations that have no order even by themselves.
//!
//! | module | content |
//! |---|---|
//! | `gather` | the construction of `Contents` |
//! | `empty` | the operations that found the container empty |
//! | `pending` | the *pending takes*, whose outcome is unknown, and the entry point `decide` |

mod empty;
mod gather;
mod pending;

pub(super) use self::pending::decide;
use super::empty_intervals::BusySpan;
use super::{Blame, Interval, NEVER, NONE, Time, TimedOp};
use crate::linearizability::limiter::Limiter;

/// An operation on any container.
#[derive(Clone, Copy)]
pub(crate) enum ItemOp {
    Put(u32),
    /// Takes the value, or finds the container empty.
    Take(Option<u32>),
    /// Sees the next value to be taken, or finds the container empty.
    Peek(Option<u32>),
}

/// Translates each operation of a history to a put, a take or a peek. Returns `None` if `limiter`
/// refuses the memory.
pub(super) fn translate<O>(
    intervals: &[Interval<O>],
    to_item_op: impl Fn(&O) -> ItemOp,
    limiter: &mut Limiter<'_>,
) -> Option<Vec<Interval<ItemOp>>> {
    if !limiter.reserve(intervals.len() * size_of::<Interval<ItemOp>>()) {
        return None;
    }
    let translated = intervals
        .iter()
        .map(|it| it.with(to_item_op(&it.operation)));
    Some(translated.collect())
}

/// The approximate memory for each operation during the search, in bytes.
pub(super) const OP_BYTES: usize = 100;

/// An operation number that stands for some pending take. `decide` chooses the real one later.
const PENDING: u32 = NONE - 1;

/// The way in which a value leaves the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The value stays inside forever.
    Stays,
    /// This operation removes the value: a completed take, or a pending one that `decide` has
    /// chosen.
    TakenBy(u32),
    /// The monitor may choose: the value stays inside, or some pending take removes it.
    MayStay,
}

/// A value and the operations on it.
///
/// Other operations on the value narrow the time in which it was put and taken: it was put before
/// the first operation that saw it ended, and taken after the last one began.
///
/// ```text
/// 0..9   put       put_from = 0, put_until = 4
/// 2..4   peek      seen = 4
/// 6..8   take      take_from = 6, take_until = 8
/// ```
#[derive(Clone, Debug)]
pub(super) struct Lifespan {
    pub value: u32,
    /// The operation that put the value.
    pub put: u32,
    /// The earliest and the latest time at which the value can be put.
    pub put_from: Time,
    pub put_until: Time,
    pub fate: Fate,
    /// The completion of the take; [`NEVER`] if there is none.
    pub take_until: Time,
    /// The earliest completion of a peek or take that saw the value; [`NEVER`] if none did.
    pub seen: Time,
    /// The operation that set `seen`.
    seen_by: u32,
    /// The latest invocation on the value, and so the earliest time at which it can be taken.
    /// [`NEVER`] if it stays inside.
    pub take_from: Time,
    /// The operation that set `take_from`.
    take_from_by: u32,
}

impl Lifespan {
    /// Returns the operation that removes the value from an order, if it can leave.
    pub(super) fn take(&self) -> Option<u32> {
        match self.fate {
            Fate::Stays => None,
            Fate::TakenBy(take) => Some(take),
            Fate::MayStay => Some(PENDING),
        }
    }

    pub(super) fn may_stay(&self) -> bool {
        self.fate == Fate::MayStay
    }

    /// Returns the time during which the value is certainly inside. `index` is the value's index.
    pub(super) fn inside(&self, index: usize) -> BusySpan {
        BusySpan {
            after: self.put_until,
            before: self.take_from,
            value: index,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct PeekOp {
    value: u32,
    /// The earliest time of the peek, which is not before the value's put began.
    pub from: Time,
    pub until: Time,
    pub operation: u32,
}

/// An operation that found the container empty.
#[derive(Clone)]
struct EmptyRead {
    from: Time,
    until: Time,
    operation: u32,
}

/// The history of a container, by value.
#[derive(Clone, Default)]
pub(super) struct Contents {
    /// The values, sorted by the earliest time at which they can be taken.
    pub values: Vec<Lifespan>,
    peeks: Vec<PeekOp>,
    empties: Vec<EmptyRead>,
    /// The takes with an unknown outcome, sorted by their invocations.
    pending: Vec<TimedOp>,
}

impl Contents {
    pub(super) fn pending_starts(&self) -> impl Iterator<Item = Time> {
        self.pending.iter().map(|take| take.time)
    }

    /// Returns the start times of the operations that change nothing: peeks, and takes that found
    /// no value.
    pub(super) fn read_starts(&self) -> impl Iterator<Item = Time> {
        let peeks = self.peeks.iter().map(|peek| peek.from);
        peeks.chain(self.empties.iter().map(|empty| empty.from))
    }

    /// Returns the pending take with this number, counted in order of invocation. A monitor may use
    /// this to put real takes into its order, instead of the placeholder `PENDING`.
    ///
    /// If there are too few, returns `PENDING` at the time `NEVER`. `decide` rejects an order that
    /// needs such a take.
    pub(super) fn pending_take(&self, number: usize) -> TimedOp {
        self.pending
            .get(number)
            .copied()
            .unwrap_or(TimedOp::new(NEVER, PENDING))
    }

    /// Returns the peeks at a value, sorted by invocation.
    pub(super) fn peeks_of(&self, lifespan: &Lifespan) -> &[PeekOp] {
        let from = self
            .peeks
            .partition_point(|peek| peek.value < lifespan.value);
        let rest = &self.peeks[from..];
        &rest[..rest.partition_point(|peek| peek.value == lifespan.value)]
    }

    /// Returns the operations that determine when these values were inside, and when they were next
    /// to be taken.
    pub(super) fn blame(&self, values: &[usize]) -> Blame {
        let mut blame = Blame::new();
        for &place in values {
            let lifespan = &self.values[place];
            blame.extend_from_slice(&[
                lifespan.put,
                lifespan.take().unwrap_or(NONE),
                lifespan.seen_by,
                lifespan.take_from_by,
            ]);
        }
        // Drop the placeholders `PENDING` and `NONE`.
        blame.retain(|&operation| operation < PENDING);
        blame
    }
}
