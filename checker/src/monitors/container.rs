//! The common part of the *monitors* of queues, stacks and priority queues. A monitor decides the
//! linearizability of one kind of object without trying all orders.
//!
//! These monitors require that each value is put in only once, so each take identifies its put.
//! `Contents` groups the history by value, with one `Lifespan` for each. A monitor then finds an
//! order of the contents, or *blames* a few operations that have no order even by themselves. This
//! file handles two things for all of them:
//!
//! - Operations that found the container empty; see `empty_moments`.
//! - *Pending takes*, whose outcome is unknown; see `decide`. A value that no completed take
//!   returned is at first assumed to stay inside forever. To *release* it is to let a pending take
//!   remove it.

mod gather;

use rustc_hash::FxHashSet;

use super::empty_intervals::{BusySpan, gap_finder, min_cover};
use super::{Blame, Failure, Interval, NEVER, NONE, Time, TimedOp};
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;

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

/// An operation number that stands for some pending take, until `assign_pending` decides which.
const PENDING: u32 = NONE - 1;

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
    /// The operation that took the value; [`NONE`] if none did, or the placeholder `PENDING`.
    pub take: u32,
    /// The completion of the take; [`NEVER`] if there is none.
    pub take_until: Time,
    /// The earliest completion of a peek or take that saw the value; [`NEVER`] if none did.
    pub seen: Time,
    /// The operation that set `seen`.
    seen_by: u32,
    /// The latest invocation on the value, and so the earliest time at which it can be taken.
    /// [`NEVER`] if it is never taken.
    pub take_from: Time,
    /// The operation that set `take_from`.
    take_from_by: u32,
}

impl Lifespan {
    pub(super) fn is_taken(&self) -> bool {
        self.take != NONE
    }

    /// Returns true if the value is free to stay inside or to leave: no completed take returned it,
    /// but the second attempt of [`decide`] has released it.
    pub(super) fn may_stay(&self) -> bool {
        self.take == PENDING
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

/// The monitor of one kind of container. Returns a linearization, as indices of operations.
pub(super) type OrderFn<'a> = dyn Fn(&Contents, &mut Limiter<'_>) -> Result<Vec<u32>, Failure> + 'a;

/// Decides a history. The callback `find_order` finds an order of the contents, or operations that
/// refute the history.
///
/// A pending take may have taken any value, or none. Three attempts handle that:
///
/// 1. Assume that no pending take removed anything. An order proves the history valid.
/// 2. Release all values that stayed inside, from the time at which the first pending take began.
///    That allows more than really can happen, so a failure proves the history invalid. An order
///    counts only if `assign_pending` finds a real take, early enough, for each released value.
/// 3. Go back to the first attempt, whose failure blamed some value that stayed inside. Release
///    only that value, and repeat. An order proves the history valid. But the choices are guesses,
///    so a failure proves nothing.
pub(super) fn decide(
    intervals: &[Interval<ItemOp>],
    find_order: &OrderFn<'_>,
    limiter: &mut Limiter<'_>,
) -> Result<Vec<u32>, Failure> {
    let contents = Contents::new(intervals, limiter)?;
    let blame = match find_order(&contents, limiter) {
        Err(Failure::Refuted(blame)) if !contents.pending.is_empty() => blame,
        found => return found,
    };

    let mut all_released = contents.clone();
    all_released.release_all();
    let found = find_order(&all_released, limiter)?;
    if let Some(order) = all_released.assign_pending(intervals, found) {
        return Ok(order);
    }

    release_one_by_one(intervals, contents, blame, find_order, limiter)
}

/// Makes the third attempt of [`decide`]. `blame` refutes `contents` as it is.
fn release_one_by_one(
    intervals: &[Interval<ItemOp>],
    mut contents: Contents,
    mut blame: Blame,
    find_order: &OrderFn<'_>,
    limiter: &mut Limiter<'_>,
) -> Result<Vec<u32>, Failure> {
    for _ in 0..STEPS_MAX / intervals.len() {
        // A value that stayed inside is in the way of the blamed takes and peeks, so it must leave
        // before the last of them ends. A put is never blocked by another value, so puts set no
        // deadline.
        let until = blame
            .iter()
            .filter(|&&operation| !is_put(intervals, operation))
            .filter_map(|&operation| intervals[operation as usize].completed)
            .max()
            .ok_or(Failure::Undecided)?;
        contents
            .release_one(&blame, until.into())
            .ok_or(Failure::Undecided)?;

        blame = match find_order(&contents, limiter) {
            Err(Failure::Refuted(blame)) => blame,
            found => return found,
        };
    }
    Err(Failure::Undecided)
}

fn is_put(intervals: &[Interval<ItemOp>], operation: u32) -> bool {
    matches!(intervals[operation as usize].operation, ItemOp::Put(_))
}

/// The total number of operations that the third attempt may order again, which limits it to a few
/// seconds.
const STEPS_MAX: usize = 4_000_000;

impl Contents {
    /// Lets every value that stays inside leave after the first take with an unknown outcome.
    fn release_all(&mut self) {
        let Some(&first) = self.pending.first() else {
            return;
        };
        for place in 0..self.values.len() {
            if !self.values[place].is_taken() {
                self.set_take(place, PENDING, first.time);
            }
        }
        sort_by_u64(&mut self.values, |lifespan| lifespan.take_from);
    }

    /// Assigns a blamed value to the last take with an unknown outcome that began early enough.
    /// Returns `None` if there is no such value or take.
    fn release_one(&mut self, blame: &[u32], until: Time) -> Option<()> {
        let mut lifespans = self.values.iter();
        let place =
            lifespans.position(|lifespan| !lifespan.is_taken() && blame.contains(&lifespan.put))?;
        let early = self.pending.partition_point(|take| take.time <= until);
        let take = self.pending.remove(early.checked_sub(1)?);

        self.set_take(place, take.operation, take.time);
        sort_by_u64(&mut self.values, |lifespan| lifespan.take_from);
        Some(())
    }

    /// Lets the operation `take`, which began at `from`, remove the value at this index.
    fn set_take(&mut self, place: usize, take: u32, from: Time) {
        let peeks = self.peeks_of(&self.values[place]);
        let last_peek = peeks.last().map_or(0, |peek| peek.from);
        let lifespan = &mut self.values[place];
        lifespan.take = take;
        lifespan.take_from = from.max(lifespan.put_from).max(last_peek);
    }

    pub(super) fn pending_starts(&self) -> impl Iterator<Item = Time> {
        self.pending.iter().map(|take| take.time)
    }

    /// Returns the start times of the operations that change nothing: peeks, and takes that found
    /// no value.
    pub(super) fn read_starts(&self) -> impl Iterator<Item = Time> {
        let peeks = self.peeks.iter().map(|peek| peek.from);
        peeks.chain(self.empties.iter().map(|empty| empty.from))
    }

    /// Returns the earliest pending take that is left once `used` of them have been used. If none
    /// is left, returns `PENDING` at the time `NEVER`. `assign_pending` rejects an order that needs
    /// it.
    pub(super) fn pending_take(&self, used: usize) -> TimedOp {
        self.pending
            .get(used)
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
                lifespan.take,
                lifespan.seen_by,
                lifespan.take_from_by,
            ]);
        }
        // Drop the placeholders `PENDING` and `NONE`.
        blame.retain(|&operation| operation < PENDING);
        blame
    }

    /// Returns the earliest possible moment of each operation that found the container empty,
    /// sorted.
    ///
    /// These moments do not depend on the order of the other operations. Take any valid order, and
    /// a moment at which no value must be inside. Each value can either be put and taken before
    /// that moment, or put after it. Move the operations on the first sort of value to the front.
    /// Both groups keep their order, and the container is empty between them.
    pub(super) fn empty_moments(&self) -> Result<Vec<TimedOp>, Blame> {
        if self.empties.is_empty() {
            return Ok(Vec::new());
        }

        let next_gap = gap_finder(self.busy_spans());
        let mut moments = Vec::with_capacity(self.empties.len());
        for empty in &self.empties {
            let moment = next_gap(empty.from);
            if moment > empty.until {
                // The container was never empty during the operation. Blame the values that cover
                // its interval.
                let mut blame = self.blame(&min_cover(self.busy_spans(), empty.from, empty.until));
                blame.push(empty.operation);
                return Err(blame);
            }
            moments.push(TimedOp::new(moment, empty.operation));
        }

        moments.sort_unstable();
        Ok(moments)
    }

    /// Returns the spans during which the values are certainly inside.
    ///
    /// Each released value needs a pending take of its own. So the container can be empty only once
    /// as many pending takes have begun as released values were put. To express that, the released
    /// value that was put first stays until the first pending take begins, the next until the
    /// second, and so on.
    fn busy_spans(&self) -> Vec<BusySpan> {
        let inside = (0..).zip(&self.values);
        let mut inside: Vec<BusySpan> = inside
            .map(|(index, lifespan)| lifespan.inside(index))
            .collect();

        let all = 0..self.values.len();
        let mut may_stay: Vec<usize> = all.filter(|&index| self.values[index].may_stay()).collect();
        sort_by_u64(&mut may_stay, |&index| inside[index].after);
        for (used, index) in may_stay.into_iter().enumerate() {
            inside[index].before = inside[index].before.max(self.pending_take(used).time);
        }
        inside
    }

    /// Replaces each `PENDING` in the order with a take of unknown outcome, earliest first. Returns
    /// `None` if there are too few takes, or they began too late.
    fn assign_pending(
        &self,
        intervals: &[Interval<ItemOp>],
        mut order: Vec<u32>,
    ) -> Option<Vec<u32>> {
        // A released value has to leave only if it would be in the way of a later take or peek. So
        // drop the placeholders after the last of those. Their values stay inside.
        let last_take_or_peek = order
            .iter()
            .rposition(|&operation| operation != PENDING && !is_put(intervals, operation));
        let mut position = 0;
        order.retain(|&operation| {
            let is_needed = last_take_or_peek.is_some_and(|last| position < last);
            position += 1;
            operation != PENDING || is_needed
        });

        let used: FxHashSet<u32> = order.iter().copied().collect();
        let mut unused = self
            .pending
            .iter()
            .filter(|take| !used.contains(&take.operation));
        let mut latest_invocation = 0;
        for operation in &mut order {
            if *operation == PENDING {
                *operation = unused.next()?.operation;
            }

            // No operation may end before an earlier one of the order begins.
            let interval = &intervals[*operation as usize];
            latest_invocation = latest_invocation.max(interval.from());
            if interval.until() < latest_invocation {
                return None;
            }
        }
        Some(order)
    }
}
