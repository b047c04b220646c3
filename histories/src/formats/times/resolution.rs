//! The one place that infers how fine the times and durations of a file are.
//!
//! A value is at best as fine as its last digit. It is coarser if all values lie on a grid, such as
//! milliseconds that are written as nanoseconds, or the 15.6 ms of Windows. But *paced* calls,
//! which a client begins at fixed intervals, lie on a grid too. So a grid that the file does not
//! prove to be the clock's is only suspected. If the verdict depends on it, the user gets a
//! question.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{DECIMALS, RawTime, UNIT, decimals};
use crate::{Process, Value};

/// The number of a client's times that must all have fewer digits than others, for its clock to
/// count as coarser. A single time may be short by chance, because programs leave out the zeros at
/// the end of a number.
const TIMES_MIN: u32 = 8;

/// The number of missing digits that rules out chance in a single time: those between seconds and
/// milliseconds.
const DIGITS_OF_UNIT: u8 = 3;

/// The minimum number of calls for a common factor of their times to count. With fewer, it may be
/// chance, or the author's taste.
const CALLS_FOR_STEP_MIN: usize = 16;

/// The minimum number of times for an *odd* step, which is not a multiple of the last digit: for
/// example, 15.625 ms in a log of whole milliseconds. Nobody chooses such a step, so fewer times
/// show one.
const TIMES_FOR_ODD_STEP_MIN: usize = 6;

/// The minimum odd step, in last digits. Rounded times fit any grid with a smaller step.
const ODD_STEP_MIN: RawTime = 3;

/// The highest probability that random times fit a grid, for the grid to count.
const CHANCE_MAX: f64 = 0.01;

/// Tracks how many decimals the times of a file have.
#[derive(Debug, Default)]
pub(in crate::formats) struct Resolution {
    finest: u8,
    /// For each client, its starts and its ends.
    clients: FxHashMap<Option<u64>, [Digits; 2]>,
}

/// The highest number of decimals among some times (`most`), and the number of those `times`.
#[derive(Clone, Copy, Debug, Default)]
struct Digits {
    most: u8,
    times: u32,
}

/// A call with one time and a duration, in the unit of the times.
pub(super) struct TimedCall {
    pub(super) client: Option<Process>,
    pub(super) time: RawTime,
    pub(super) duration: RawTime,
    /// The value of the last digit of the duration.
    pub(super) last_digit: RawTime,
    /// The unit written after the duration. Durations with different units have different digits.
    pub(super) own_unit: u32,
}

/// The resolution of a file with durations.
pub(super) struct Ticks {
    clock: RawTime,
    /// The precision that a time may have lost by its digits, beyond the step of its clock.
    lost_digit: RawTime,
    /// The resolution of the durations, for each client and unit.
    roundings: FxHashMap<(Option<Process>, u32), RawTime>,
    /// A longer step of the clock that may also be the pace of the calls, or 0.
    pub(super) suspected_step: RawTime,
}

impl Ticks {
    /// The most that the clock can have advanced during a call.
    pub(super) fn longest_span(&self, call: &TimedCall) -> RawTime {
        self.in_whole_ticks(call.duration + self.roundings[&(call.client, call.own_unit)])
    }

    /// Returns the most by which `longest_span` may be too long. It is twice the rounding, because
    /// a duration may have been rounded up.
    pub(super) fn slack(&self) -> RawTime {
        2 * self.in_whole_ticks(self.roundings.values().copied().max().unwrap_or(0))
    }

    fn in_whole_ticks(&self, span: RawTime) -> RawTime {
        (span + self.clock - 1) / self.clock * self.clock + self.lost_digit
    }
}

impl Resolution {
    pub(in crate::formats) fn note(&mut self, client: Option<u64>, is_end: bool, time: &Value) {
        let digits = &mut self.clients.entry(client).or_default()[usize::from(is_end)];
        digits.most = digits.most.max(decimals(time));
        digits.times = digits.times.saturating_add(1);
        self.finest = self.finest.max(digits.most);
    }

    pub(super) fn has_fractions(&self) -> bool {
        self.finest > 0
    }

    /// Returns the value of the last digit of the finest time.
    pub(super) fn finest_tick(&self) -> RawTime {
        tick_of(self.finest)
    }

    /// Infers the step of the clock and the rounding of the durations. `have_same_digits` says that
    /// durations are probably written like the times.
    pub(super) fn infer_ticks(&self, calls: &[TimedCall], have_same_digits: bool) -> Ticks {
        let digit = self.finest_tick();
        let mut times = Vec::from_iter(calls.iter().map(|it| it.time));
        times.sort_unstable();
        times.dedup();
        let gaps = Vec::from_iter(times.windows(2).map(|both| both[1] - both[0]));

        // A step that times and durations share comes from the clock, and not from the pace of the
        // calls. Real calls do not all take equally long, so equal durations are made up, and are
        // no evidence.
        let are_made_up = calls
            .iter()
            .all(|it| it.duration == calls[0].duration && it.duration > 0);
        let has_evidence = calls.len() >= CALLS_FOR_STEP_MIN && !are_made_up;
        let whole_step = gaps.iter().copied().fold(0, greatest_common_divisor);
        let durations = calls.iter().map(|it| it.duration);
        let common_step = durations.fold(whole_step, greatest_common_divisor);

        // Many calls within a few ticks are no better evidence than a few calls. One gap proposes
        // the step. Each other gap fits it by chance with the probability `digit / common_step`.
        let chance = (digit as f64 / common_step as f64).powi(gaps.len() as i32 - 1);
        let is_certain = times.len() >= TIMES_FOR_ODD_STEP_MIN || chance <= CHANCE_MAX;
        let (shared_step, suspected_step) = match has_evidence {
            true if is_certain => (common_step, 0),
            true if common_step > digit => (0, common_step),
            _ => (0, 0),
        };
        let mut ticks = Ticks {
            clock: digit.max(shared_step),
            lost_digit: 0,
            roundings: FxHashMap::default(),
            suspected_step,
        };

        // `is_clocks`: the grid is the clock's, because a client repeats a time, which a paced
        // client never does. `is_exact`: calls share times, on a grid of at least a thousand
        // digits, and calls are not paced so exactly.
        let is_clocks = has_evidence && has_repeated_time(calls);
        let is_exact = has_evidence && times.len() < calls.len() && whole_step >= 1_000 * digit;
        let may_be_odd =
            whole_step <= digit && times.len() >= TIMES_FOR_ODD_STEP_MIN && !are_made_up;
        if is_exact || is_clocks && times.len() >= TIMES_FOR_ODD_STEP_MIN && whole_step > digit {
            ticks.clock = whole_step;
        } else if may_be_odd
            && is_clocks
            && let Some(step) = odd_step(&gaps, digit, Drift::Allowed)
        {
            (ticks.clock, ticks.lost_digit) = (step, digit);
        } else if may_be_odd && let Some(step) = odd_step(&gaps, digit, Drift::None) {
            ticks.suspected_step = step;
        }

        let lasting = calls.iter().filter(|it| it.duration > 0);
        let has_spans = FxHashSet::from_iter(lasting.map(|it| it.client));

        // Next to times with fractions, a duration of 0 may also have been cut to whole units,
        // unless the clock repeats a time. Such a call may have lasted for nearly a unit, so
        // suspect a step that is longer than that.
        let has_only_zeros = calls.iter().any(|it| !has_spans.contains(&it.client));
        let are_whole = digit < UNIT && calls.iter().all(|it| it.last_digit >= UNIT);
        if have_same_digits && has_only_zeros && are_whole && !has_repeated_time(calls) {
            ticks.suspected_step = ticks.suspected_step.max(2 * UNIT);
        }

        for call in calls {
            // A parsed zero has lost its decimals, so use the clock's tick instead.
            let last_digit = match have_same_digits && !has_spans.contains(&call.client) {
                true => ticks.clock,
                false => call.last_digit,
            };
            let finest = ticks.roundings.entry((call.client, call.own_unit));
            let finest = finest.or_insert(RawTime::MAX);
            *finest = last_digit.max(shared_step).max(1).min(*finest);
        }
        ticks
    }

    /// Returns the tick of each client whose times may be coarser than the finest digits of the
    /// file. `divisor` converts it to the unit of events.
    pub(in crate::formats) fn coarse_clients(
        &self,
        suspected_step: RawTime,
        divisor: RawTime,
    ) -> BTreeMap<Option<u64>, u64> {
        let is_coarse = |digits: &&Digits| {
            let lacking = self.finest - digits.most;
            digits.times > 0 && lacking >= DIGITS_OF_UNIT
                || digits.times >= TIMES_MIN && lacking > 0
        };

        let mut ticks = BTreeMap::new();
        for (client, both) in &self.clients {
            let fewest = both.iter().filter(is_coarse).map(|it| it.most).min();
            let tick = fewest.map_or(0, tick_of).max(suspected_step);
            if tick > 0 {
                ticks.insert(*client, (tick / divisor).max(1) as u64);
            }
        }
        ticks
    }
}

fn tick_of(decimals: u8) -> RawTime {
    RawTime::pow(10, (DECIMALS - decimals).into())
}

/// The largest power of ten of which all these times are multiples.
pub(in crate::formats) fn decimal_tick(times: impl Iterator<Item = u64>) -> u64 {
    let mut tick = 10_u64.pow(DECIMALS.into());
    for time in times {
        while time % tick != 0 {
            tick /= 10;
        }
    }
    tick
}

fn has_repeated_time(calls: &[TimedCall]) -> bool {
    let mut latest = FxHashMap::default();
    let mut named = calls.iter().filter(|it| it.client.is_some());
    named.any(|it| latest.insert(it.client, it.time) == Some(it.time))
}

/// Says whether the times of a long log may leave their grid, as they do while a clock is being
/// adjusted.
#[derive(Clone, Copy, PartialEq)]
enum Drift {
    None,
    Allowed,
}

/// The longest step of a grid on which times with these gaps lie, if each was cut to a whole `digit`.
fn odd_step(gaps: &[RawTime], digit: RawTime, drift: Drift) -> Option<RawTime> {
    let shortest = *gaps
        .iter()
        .min()
        .filter(|it| **it >= ODD_STEP_MIN * digit)?;
    // Each gap narrows the range `least..most` of possible steps.
    let (mut least, mut most) = (shortest - digit, shortest + digit);
    let (mut distance, mut steps) = (0, 0);
    let mut chance = 1.0;
    for &gap in gaps {
        // `fewest` and `more` are the least and the greatest number of steps that fit this gap. A
        // long pause fits several numbers of steps, and shows nothing.
        let (fewest, more) = ((gap - digit) / most + 1, (gap + digit - 1) / least);
        if drift == Drift::Allowed || fewest < more {
            (distance, steps) = (0, 0);
        }
        if fewest < more {
            continue;
        }

        // The width of the range of gaps that fit the grid. Its share of a step is the chance of a
        // random fit.
        let fitting_lengths = fewest * (most - least) + digit;
        chance *= (fitting_lengths as f64 / most as f64).min(1.0);

        (distance, steps) = (distance + gap, steps + fewest);
        least = least.max((distance - digit) / steps);
        most = most.min((distance + digit) / steps);
        if least >= most {
            return None;
        }
    }

    // The shortest gap has proposed the step, so its own fit is no evidence. Its `fitting_lengths`
    // was three digits: two for the first range of steps, and one for rounding.
    let of_shortest = (3 * digit) as f64 / (shortest + digit) as f64;
    (drift == Drift::Allowed || chance <= CHANCE_MAX * of_shortest).then_some(most)
}

fn greatest_common_divisor(mut one: RawTime, mut other: RawTime) -> RawTime {
    while one != 0 {
        (one, other) = (other % one, one);
    }
    other
}

#[cfg(test)]
mod tests {
    use super::super::UNIT;
    use super::*;

    /// The certain and the suspected step of one client's clock, in its unit.
    fn steps(times: impl IntoIterator<Item = RawTime>) -> (RawTime, RawTime) {
        let calls = times.into_iter().zip(0..).map(|(time, number)| TimedCall {
            client: Some(Process::Client(0)),
            time: time * UNIT,
            duration: 1_000_000 * (1 + number % 7),
            last_digit: 1_000_000,
            own_unit: 0,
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
