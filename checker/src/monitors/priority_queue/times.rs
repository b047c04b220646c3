//! Chooses the moment at which each poll and peek of a priority queue takes effect.
//!
//! A value is certainly inside from `put_until`, the latest time of its insert, to `take_from`, the
//! earliest time of its poll. During that time it *blocks* the values of lower priority. A moment
//! is *free* for a value if nothing blocks it then. So the values are handled from the highest
//! priority down, and each poll gets its first free moment.
//!
//! A peek gets its last free moment. That may be before `put_until`, so that the value enters
//! earlier than assumed. But this blocks nothing new:
//!
//! ```text
//! insert 2     |--------------|          `put_until` is never after the end of a peek
//! peek -> 2      |---*-----------|       * is the last free moment
//! 1 is inside         =============      so the rest of the peek is blocked already
//! 2 enters early     ==========
//! ```
//!
//! A value *may stay* if it can either remain inside, or leave by a *pending poll*: one whose
//! outcome is unknown. Those polls get their moments last.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::free_moments::FreeMoments;
use crate::linearizability::limiter::Limiter;
use crate::monitors::container::{Contents, Fate, Lifespan, OP_BYTES};
use crate::monitors::empty_intervals::{BusySpan, min_cover};
use crate::monitors::{Blame, Failure, NEVER, Time, TimedOp, check_limit};

/// The moments at which operations see one value.
#[derive(Clone)]
pub(super) struct ValueTimes {
    /// The moment of the poll; [`NEVER`] if the value stays inside.
    pub(super) poll: Time,
    pub(super) peeks: Vec<TimedOp>,
}

/// Finds a free moment for each completed poll and peek. A value is its index in `contents.values`.
/// `by_rank` lists the values from the highest priority down, which is the lowest `rank`.
pub(super) fn time_completed_ops(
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
        if matches!(lifespan.fate, Fate::TakenBy(_)) {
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
///
/// Enough pending polls have begun by then. Otherwise that poll or peek would not have got its
/// moment, because `FreeMoments` and `Contents::empty_moments` count the pending polls.
pub(super) fn time_pending_polls(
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

/// Returns the time during which a value is inside, as far as the blamed operations show. They
/// include no pending poll, so a value that may stay counts as inside forever.
fn busy_span(value: usize, lifespan: &Lifespan) -> BusySpan {
    let mut inside = lifespan.inside(value);
    if lifespan.may_stay() {
        inside.before = NEVER;
    }
    inside
}
