//! Decides the history of a container that may have *pending takes*: takes whose outcome is
//! unknown.
//!
//! A pending take may have removed any value, or none. A monitor needs to know the `Fate` of each
//! value, so `decide` calls it with several assumptions about the values that no completed take
//! returned:
//!
//! 1. They all stay inside. An order proves the history valid.
//! 2. They are all *released*: each may leave once the first pending take has begun. That allows
//!    more than really can happen, so a failure proves the history invalid. An order counts only if
//!    `assign_pending` finds a real take, early enough, for each value that leaves.
//! 3. Go back to the first attempt, whose failure blamed some value that stayed inside. Let one
//!    pending take remove only that value, and repeat. An order proves the history valid. But the
//!    choices are guesses, so a failure proves nothing.
//!
//! For example, a queue gets `a` and `b`, a dequeue times out, and the next returns `b`. The first
//! attempt fails, because `a` is in the way. The second lets the pending dequeue remove `a`.

use rustc_hash::FxHashSet;

use super::{Contents, Fate, ItemOp, PENDING};
use crate::linearizability::limiter::Limiter;
use crate::monitors::{Blame, Failure, Interval, Time};
use crate::sort::sort_by_u64;

/// The total number of operations that the third attempt may order again, which limits it to a few
/// seconds.
const STEPS_MAX: usize = 4_000_000;

/// The monitor of one kind of container. Returns a linearization, as indices of operations.
type OrderFn<'a> = dyn Fn(&Contents, &mut Limiter<'_>) -> Result<Vec<u32>, Failure> + 'a;

/// Decides a history by the three attempts above. The callback `find_order` finds an order of the
/// contents, or operations that refute the history.
pub(in crate::monitors) fn decide(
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

impl Contents {
    /// Lets every value that stays inside leave after the first take with an unknown outcome.
    fn release_all(&mut self) {
        let Some(&first) = self.pending.first() else {
            return;
        };
        for place in 0..self.values.len() {
            if self.values[place].fate == Fate::Stays {
                self.set_fate(place, Fate::MayStay, first.time);
            }
        }
        sort_by_u64(&mut self.values, |lifespan| lifespan.take_from);
    }

    /// Lets a pending take remove a blamed value. Chooses the last take that began by `until`,
    /// which keeps the earlier ones for values that must leave sooner. Returns `None` if there is
    /// no such value or take.
    fn release_one(&mut self, blame: &[u32], until: Time) -> Option<()> {
        let mut lifespans = self.values.iter();
        let place = lifespans.position(|it| it.fate == Fate::Stays && blame.contains(&it.put))?;
        let early = self.pending.partition_point(|take| take.time <= until);
        let take = self.pending.remove(early.checked_sub(1)?);

        self.set_fate(place, Fate::TakenBy(take.operation), take.time);
        sort_by_u64(&mut self.values, |lifespan| lifespan.take_from);
        Some(())
    }

    /// Lets the value at this index leave, from the time `from` on.
    fn set_fate(&mut self, place: usize, fate: Fate, from: Time) {
        let peeks = self.peeks_of(&self.values[place]);
        let last_peek = peeks.last().map_or(0, |peek| peek.from);
        let lifespan = &mut self.values[place];
        lifespan.fate = fate;
        lifespan.take_from = from.max(lifespan.put_from).max(last_peek);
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

        // The monitor may have put some pending takes into the order itself.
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
