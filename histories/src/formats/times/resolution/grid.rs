//! Tells a coarse clock from paced calls, in an imported log with durations.
//!
//! A coarse clock puts all times on a *grid*, whose points are one *step* apart: milliseconds that
//! are written as nanoseconds have the step 1,000,000. But *paced* calls, which a client begins at
//! fixed intervals, lie on a grid too. So a step is *proved* to be the clock's only if pacing and
//! chance are ruled out. Otherwise it is at most *suspected*.
//!
//! A *digit* is the value of the last written digit of the times.

use rustc_hash::FxHashMap;

use super::odd_step::{Drift, odd_step};
use super::{CHANCE_MAX, TimedCall};
use crate::formats::times::RawTime;

/// The minimum number of calls for a common factor of their times to count. With fewer, it may be
/// chance, or the author's taste.
const CALLS_FOR_STEP_MIN: usize = 16;

/// The minimum number of distinct times that can show a grid. For an odd step, this is enough even
/// with few calls, because nobody would make up such a step.
const TIMES_FOR_GRID_MIN: usize = 6;

/// A step that the times and the durations share.
pub(super) enum SharedStep {
    Proved(RawTime),
    Suspected(RawTime),
}

/// A step of the times alone.
pub(super) enum TimeStep {
    /// A proved step that is a multiple of the digit.
    Whole(RawTime),
    /// A proved step that is no multiple of the digit, such as 15.625 in 0, 15, 31, 46.
    Odd(RawTime),
    Suspected(RawTime),
}

/// The spacing of a log's times.
pub(super) struct Grid<'a> {
    calls: &'a [TimedCall],
    digit: RawTime,
    distinct_times: usize,
    /// The distances between neighbouring distinct times.
    gaps: Vec<RawTime>,
    /// The greatest common divisor of the gaps.
    divisor: RawTime,
    /// True if all calls take equally long. Real calls do not, so this log is no evidence.
    is_made_up: bool,
}

impl<'a> Grid<'a> {
    pub(super) fn of(calls: &'a [TimedCall], digit: RawTime) -> Self {
        let mut times = Vec::from_iter(calls.iter().map(|it| it.time));
        times.sort_unstable();
        times.dedup();
        let gaps = Vec::from_iter(times.windows(2).map(|both| both[1] - both[0]));

        Grid {
            calls,
            digit,
            distinct_times: times.len(),
            divisor: gaps.iter().copied().fold(0, greatest_common_divisor),
            gaps,
            is_made_up: calls
                .iter()
                .all(|it| it.duration == calls[0].duration && it.duration > 0),
        }
    }

    fn has_enough_real_calls(&self) -> bool {
        self.calls.len() >= CALLS_FOR_STEP_MIN && !self.is_made_up
    }

    fn has_enough_times(&self) -> bool {
        self.distinct_times >= TIMES_FOR_GRID_MIN
    }

    /// Looks for a step that times and durations share. Pacing does not affect durations, so only
    /// chance has to be ruled out.
    pub(super) fn shared_step(&self) -> Option<SharedStep> {
        if !self.has_enough_real_calls() {
            return None;
        }
        let durations = self.calls.iter().map(|it| it.duration);
        let step = durations.fold(self.divisor, greatest_common_divisor);

        // With few distinct times, the step may be chance, however many calls there are. One gap
        // proposes the step. Each other gap fits it by chance with the probability `digit / step`.
        let chance = (self.digit as f64 / step as f64).powi(self.gaps.len() as i32 - 1);
        if self.has_enough_times() || chance <= CHANCE_MAX {
            return Some(SharedStep::Proved(step));
        }
        (step > self.digit).then_some(SharedStep::Suspected(step))
    }

    /// Looks for a step of the times alone, for which pacing has to be ruled out.
    pub(super) fn time_step(&self) -> Option<TimeStep> {
        if self.is_too_exact_for_pacing() {
            return Some(TimeStep::Whole(self.divisor));
        }
        if self.is_made_up || !self.has_enough_times() {
            return None;
        }

        // A paced client never begins two calls at the same time.
        let is_clock_coarse = self.has_enough_real_calls() && has_repeated_time(self.calls);
        if self.divisor > self.digit {
            return is_clock_coarse.then_some(TimeStep::Whole(self.divisor));
        }

        // The gaps have no common divisor above the digit, so any step is odd.
        if is_clock_coarse && let Some(step) = odd_step(&self.gaps, self.digit, Drift::Allowed) {
            return Some(TimeStep::Odd(step));
        }
        odd_step(&self.gaps, self.digit, Drift::None).map(TimeStep::Suspected)
    }

    /// Returns true for times such as 3000000, 3000000 and 4000000: some calls share a time, and
    /// the step is at least a thousand times the digit. No client keeps its pace so exactly.
    fn is_too_exact_for_pacing(&self) -> bool {
        let do_calls_share_times = self.distinct_times < self.calls.len();
        self.has_enough_real_calls() && do_calls_share_times && self.divisor >= 1_000 * self.digit
    }
}

/// Returns true if two consecutive calls of some client have the same time.
pub(super) fn has_repeated_time(calls: &[TimedCall]) -> bool {
    let mut latest = FxHashMap::default();
    let mut named = calls.iter().filter(|it| it.client.is_some());
    named.any(|it| latest.insert(it.client, it.time) == Some(it.time))
}

fn greatest_common_divisor(mut one: RawTime, mut other: RawTime) -> RawTime {
    while one != 0 {
        (one, other) = (other % one, one);
    }
    other
}
