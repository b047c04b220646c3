//! Infers the tick of the clock and the rounding of the durations, in an imported log whose calls
//! have one time and a duration. Both limit how far the clock can have advanced during a call.
//!
//! The tick is a *digit*, the value of the last written digit of the times, unless the module
//! `grid` proves that the clock advances in longer steps. A step that is only *suspected* does not
//! become the tick. The user gets a question if the verdict depends on it.

use rustc_hash::{FxHashMap, FxHashSet};

use super::grid::{Grid, SharedStep, TimeStep, has_repeated_time};
use super::{Resolution, TimedCall};
use crate::Process;
use crate::formats::times::{RawTime, UNIT};

/// The resolution of a file with durations.
pub(in crate::formats::times) struct Ticks {
    /// The tick of the clock.
    clock: RawTime,
    /// One digit if the clock's step is no multiple of the digit, and otherwise 0. The times are
    /// then cut when they are written, so a distance can look up to a digit longer: one step of
    /// 15.625 leads from 15 to 31.
    lost_digit: RawTime,
    /// The resolution of the durations, for each client and `TimedCall::nanos_of_suffix`.
    roundings: FxHashMap<(Option<Process>, Option<u32>), RawTime>,
    /// A longer step that the clock may have, or 0. To see if the verdict depends on it, the module
    /// `order` moves each start back by half of it, and each end forward by nearly all of it.
    pub(in crate::formats::times) suspected_step: RawTime,
}

impl Ticks {
    /// Returns the most that the clock can have advanced during a call.
    pub(in crate::formats::times) fn longest_span(&self, call: &TimedCall) -> RawTime {
        self.in_whole_ticks(call.duration + self.roundings[&(call.client, call.nanos_of_suffix)])
    }

    /// Returns the most by which `longest_span` may be too long: twice the rounding. For a duration
    /// of 3, `longest_span` allows 4 in case it was cut, but it may be 2.5 that was rounded up.
    pub(in crate::formats::times) fn slack(&self) -> RawTime {
        2 * self.in_whole_ticks(self.roundings.values().copied().max().unwrap_or(0))
    }

    fn in_whole_ticks(&self, span: RawTime) -> RawTime {
        (span + self.clock - 1) / self.clock * self.clock + self.lost_digit
    }
}

impl Resolution {
    /// Infers the ticks. `have_same_digits` says that durations are probably written with as many
    /// decimals as the times.
    pub(in crate::formats::times) fn infer_ticks(
        &self,
        calls: &[TimedCall],
        have_same_digits: bool,
    ) -> Ticks {
        let digit = self.finest_tick();
        let grid = Grid::of(calls, digit);

        let (step_of_durations, suspected_step) = match grid.shared_step() {
            Some(SharedStep::Proved(step)) => (step, 0),
            Some(SharedStep::Suspected(step)) => (0, step),
            None => (0, 0),
        };
        let mut ticks = Ticks {
            clock: digit.max(step_of_durations),
            lost_digit: 0,
            roundings: FxHashMap::default(),
            suspected_step,
        };

        // A step of the times alone takes precedence. The durations may be finer than the clock.
        match grid.time_step() {
            Some(TimeStep::Whole(step)) => ticks.clock = step,
            Some(TimeStep::Odd(step)) => (ticks.clock, ticks.lost_digit) = (step, digit),
            Some(TimeStep::Suspected(step)) => ticks.suspected_step = step,
            None => {}
        }

        let lasting = calls.iter().filter(|it| it.duration > 0);
        let clients_with_durations = FxHashSet::from_iter(lasting.map(|it| it.client));
        let client_has_only_zeros =
            |call: &TimedCall| !clients_with_durations.contains(&call.client);
        if have_same_digits
            && calls.iter().any(client_has_only_zeros)
            && may_zeros_be_cut(calls, digit)
        {
            // Such a call may have lasted for nearly a unit. A suspected step of two units moves
            // its start back far enough.
            ticks.suspected_step = ticks.suspected_step.max(2 * UNIT);
        }

        // The finest duration of a client shows how all its durations are rounded.
        for call in calls {
            // A parsed zero has lost its decimals, so use the clock's tick instead.
            let last_digit = if have_same_digits && client_has_only_zeros(call) {
                ticks.clock
            } else {
                call.last_digit
            };
            let finest = ticks.roundings.entry((call.client, call.nanos_of_suffix));
            let finest = finest.or_insert(RawTime::MAX);
            *finest = last_digit.max(step_of_durations).max(1).min(*finest);
        }
        ticks
    }
}

/// Returns true if a duration of 0 next to a time such as 12.345 may have been cut to a whole unit,
/// and need not mean 0.000.
fn may_zeros_be_cut(calls: &[TimedCall], digit: RawTime) -> bool {
    let have_times_fractions = digit < UNIT;
    let are_durations_whole = calls.iter().all(|it| it.last_digit >= UNIT);
    // A client that repeats a time shows that its calls are really that quick.
    have_times_fractions && are_durations_whole && !has_repeated_time(calls)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The certain and the suspected step of one client's clock, in its unit.
    fn steps(times: impl IntoIterator<Item = RawTime>) -> (RawTime, RawTime) {
        let calls = times.into_iter().zip(0..).map(|(time, number)| TimedCall {
            client: Some(Process::Client(0)),
            time: time * UNIT,
            duration: 1_000_000 * (1 + number % 7),
            last_digit: 1_000_000,
            nanos_of_suffix: None,
        });
        let ticks = Resolution::default().infer_ticks(&Vec::from_iter(calls), true);
        (ticks.clock / UNIT, ticks.suspected_step / UNIT)
    }

    #[test]
    fn a_repeated_start_time_proves_the_step_of_the_clock() {
        assert_eq!(steps((0..60).map(|it| it / 3 * 4)), (4, 0));
        assert_eq!(steps((0..60).map(|it| it / 3 * 125 / 8)), (16, 0));
        assert_eq!(steps((0..60).map(|it| it / 3)), (1, 0));
    }

    #[test]
    fn without_a_repeated_time_only_an_odd_step_is_suspected() {
        assert_eq!(steps((0..6).map(|it| it * 125 / 8)), (1, 15));
        assert_eq!(steps((0..60).map(|it| it * 10)), (1, 0));

        // Five times are too few for a grid, however many calls share them.
        assert_eq!(steps((0..60).map(|it| it / 12 * 4)).0, 1);

        // Pauses that fit any short step do not confirm it.
        assert_eq!(steps([0, 326, 336, 963, 1_267, 1_638, 4_490]), (1, 0));

        // A client that sleeps between its calls leaves any grid.
        assert_eq!(steps([0, 10, 20, 30, 40, 51, 62, 73, 84]), (1, 0));
    }
}
