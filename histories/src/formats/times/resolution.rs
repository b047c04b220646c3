//! Infers how fine the times and durations of an imported log are. A time stands for a whole *tick*
//! of its clock. If the tick is taken to be shorter than it is, calls that overlapped seem ordered,
//! which causes false violations.
//!
//! A tick is at least a *digit*: the value of the last written digit. It is longer if the clock is
//! coarse. The times then lie on a *grid*, whose points are one *step* apart:
//!
//! | times | digit | step |
//! |---|---|---|
//! | 1.20, 1.23, 1.31 | 0.01 | none |
//! | 3000000, 4000000, 9000000 | 1 | 1000000: milliseconds, written as nanoseconds |
//! | 0, 15, 31, 46, 62 | 1 | 15.625, as on Windows: an *odd* step, which is no multiple of the digit |
//!
//! But *paced* calls, which a client begins at fixed intervals, lie on a grid too. So a step
//! becomes the tick only if the log proves that it is the clock's. Otherwise it is at most
//! *suspected*, and the user gets a question if the verdict depends on it.
//!
//! `Resolution` first notes the decimals of every time. For a log with durations, `infer_ticks`
//! then looks for the step, with the help of `odd_step`. For any log, `coarse_clients` finds the
//! clients whose times are coarser than the rest.
//!
//! A `RawTime` is a written number multiplied by `UNIT`, which keeps `DECIMALS` digits after the
//! point.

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

/// The minimum number of distinct times that can show a grid. For an odd step, this is enough even
/// with few calls, because nobody would make up such a step.
const TIMES_FOR_GRID_MIN: usize = 6;

/// The minimum odd step, in digits. Rounded times fit any grid with a smaller step.
const ODD_STEP_MIN: RawTime = 3;

/// The highest probability that random times fit a grid, for the grid to count.
const CHANCE_MAX: f64 = 0.01;

/// Tracks how many decimals the times of a file have.
#[derive(Debug, Default)]
pub(in crate::formats) struct Resolution {
    /// The highest number of decimals of any time.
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
    /// The tick of the clock.
    clock: RawTime,
    /// One digit if the clock has an odd step, because its times were cut when they were written.
    /// Otherwise 0.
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
    /// Counts the decimals of one start or end.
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

    /// Infers the tick of the clock and the rounding of the durations, in four parts:
    ///
    /// 1. Look for a step that times and durations share.
    /// 2. Look for a step of the times alone.
    /// 3. Allow for durations that were all cut to 0.
    /// 4. Find the rounding of each client's durations.
    ///
    /// `have_same_digits` says that durations are probably written with as many decimals as the
    /// times.
    pub(super) fn infer_ticks(&self, calls: &[TimedCall], have_same_digits: bool) -> Ticks {
        let digit = self.finest_tick();
        let mut times = Vec::from_iter(calls.iter().map(|it| it.time));
        times.sort_unstable();
        times.dedup();
        let gaps = Vec::from_iter(times.windows(2).map(|both| both[1] - both[0]));

        // Real calls do not all take equally long, so equal durations are made up, and are no
        // evidence.
        let are_made_up = calls
            .iter()
            .all(|it| it.duration == calls[0].duration && it.duration > 0);
        let has_evidence = calls.len() >= CALLS_FOR_STEP_MIN && !are_made_up;
        let step_of_times = gaps.iter().copied().fold(0, greatest_common_divisor);
        let has_enough_times = times.len() >= TIMES_FOR_GRID_MIN;

        // 1. Pacing does not affect durations. So a step that they share with the times is the
        //    clock's.
        let durations = calls.iter().map(|it| it.duration);
        let common_step = durations.fold(step_of_times, greatest_common_divisor);
        // With few distinct times, the step may be chance, however many calls there are. One gap
        // proposes the step. Each other gap fits it by chance with the probability `digit /
        // common_step`.
        let chance = (digit as f64 / common_step as f64).powi(gaps.len() as i32 - 1);
        let is_no_chance = has_enough_times || chance <= CHANCE_MAX;
        // Each of the two is 0 if there is no such step.
        let (shared_step, suspected_step) = if has_evidence && is_no_chance {
            (common_step, 0)
        } else if has_evidence && common_step > digit {
            (0, common_step)
        } else {
            (0, 0)
        };
        let mut ticks = Ticks {
            clock: digit.max(shared_step),
            lost_digit: 0,
            roundings: FxHashMap::default(),
            suspected_step,
        };

        // 2. A grid of the times alone is the clock's only if pacing is ruled out. A paced client
        //    never begins two calls at the same time. Nor is pacing so exact that calls share times
        //    on a grid of a thousand digits or more.
        let client_repeats_time = has_evidence && has_repeated_time(calls);
        let is_too_exact_for_pacing =
            has_evidence && times.len() < calls.len() && step_of_times >= 1_000 * digit;
        let has_plain_grid = has_enough_times && step_of_times > digit;
        // An odd step leaves the times without a common divisor above the digit.
        let may_have_odd_grid = has_enough_times && step_of_times <= digit && !are_made_up;
        if is_too_exact_for_pacing || (client_repeats_time && has_plain_grid) {
            ticks.clock = step_of_times;
        } else if may_have_odd_grid
            && client_repeats_time
            && let Some(step) = odd_step(&gaps, digit, Drift::Allowed)
        {
            (ticks.clock, ticks.lost_digit) = (step, digit);
        } else if may_have_odd_grid && let Some(step) = odd_step(&gaps, digit, Drift::None) {
            ticks.suspected_step = step;
        }

        // 3. Suppose that times are like 12.345, and some client's durations are all 0. That may
        //    mean 0.000, or durations that were cut to whole units. A client that repeats a time
        //    shows that its calls are really that quick.
        let lasting = calls.iter().filter(|it| it.duration > 0);
        let clients_with_durations = FxHashSet::from_iter(lasting.map(|it| it.client));
        let has_only_zeros = calls
            .iter()
            .any(|it| !clients_with_durations.contains(&it.client));
        let may_be_cut = digit < UNIT && calls.iter().all(|it| it.last_digit >= UNIT);
        if have_same_digits && has_only_zeros && may_be_cut && !has_repeated_time(calls) {
            // Such a call may have lasted for nearly a unit. A suspected step moves a start back by
            // half a step, so it takes a step of two units to cover that.
            ticks.suspected_step = ticks.suspected_step.max(2 * UNIT);
        }

        // 4. The finest duration of a client shows how all its durations are rounded.
        for call in calls {
            // A parsed zero has lost its decimals, so use the clock's tick instead.
            let client_has_only_zeros = !clients_with_durations.contains(&call.client);
            let last_digit = if have_same_digits && client_has_only_zeros {
                ticks.clock
            } else {
                call.last_digit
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
            let lacks_many_digits = digits.times > 0 && lacking >= DIGITS_OF_UNIT;
            let lacks_digits_often = digits.times >= TIMES_MIN && lacking > 0;
            lacks_many_digits || lacks_digits_often
        };

        let mut ticks = BTreeMap::new();
        for (client, starts_and_ends) in &self.clients {
            let coarse = starts_and_ends.iter().filter(is_coarse);
            let fewest_decimals = coarse.map(|it| it.most).min();
            let tick = fewest_decimals.map_or(0, tick_of).max(suspected_step);
            if tick > 0 {
                ticks.insert(*client, (tick / divisor).max(1) as u64);
            }
        }
        ticks
    }
}

/// Returns the value of the last digit of a time with this many decimals.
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

/// Returns true if two consecutive calls of some client have the same time.
fn has_repeated_time(calls: &[TimedCall]) -> bool {
    let mut latest = FxHashMap::default();
    let mut named = calls.iter().filter(|it| it.client.is_some());
    named.any(|it| latest.insert(it.client, it.time) == Some(it.time))
}

/// Says whether the times of a long log may leave their grid, as they do while a clock is being
/// adjusted. With `Allowed`, each gap only has to fit by itself. That is a weak test, for a clock
/// that is already known to be coarse.
#[derive(Clone, Copy, PartialEq)]
enum Drift {
    None,
    Allowed,
}

/// Returns the longest step of a grid on which times with these gaps lie, if each time was cut to a
/// whole `digit`.
///
/// The shortest gap is taken for one step, give or take a digit: a gap of 15 allows steps from 14
/// to 16. Further gaps narrow that range. If four steps cover a distance of 62, a step is between
/// 15.25 and 15.75. If the range becomes empty, there is no grid.
fn odd_step(gaps: &[RawTime], digit: RawTime, drift: Drift) -> Option<RawTime> {
    let shortest = *gaps
        .iter()
        .min()
        .filter(|it| **it >= ODD_STEP_MIN * digit)?;
    let (mut step_min, mut step_max) = (shortest - digit, shortest + digit);
    // The total length of the latest consecutive gaps, and the number of steps in them.
    let (mut distance, mut steps) = (0, 0);
    // The probability that random gaps would have fitted so far.
    let mut chance = 1.0;
    for &gap in gaps {
        // Find the least and the greatest number of steps that the gap may span. A long pause fits
        // several numbers. It shows nothing, so start counting again after it.
        let count_min = (gap - digit) / step_max + 1;
        let count_max = (gap + digit - 1) / step_min;
        let is_ambiguous = count_min < count_max;
        if drift == Drift::Allowed || is_ambiguous {
            (distance, steps) = (0, 0);
        }
        if is_ambiguous {
            continue;
        }

        // A gap fits the grid if it falls into a window of this width, which comes once in each
        // step.
        let window = count_min * (step_max - step_min) + digit;
        chance *= (window as f64 / step_max as f64).min(1.0);

        (distance, steps) = (distance + gap, steps + count_min);
        step_min = step_min.max((distance - digit) / steps);
        step_max = step_max.min((distance + digit) / steps);
        if step_min >= step_max {
            return None;
        }
    }

    // The shortest gap has proposed the step, so its own fit is no evidence, and is divided out.
    // Its window is three digits wide: two for the first range of steps, and one for rounding.
    let chance_of_shortest = (3 * digit) as f64 / (shortest + digit) as f64;
    // With drift, the caller already knows that the clock is coarse, so chance need not be ruled
    // out.
    (drift == Drift::Allowed || chance <= CHANCE_MAX * chance_of_shortest).then_some(step_max)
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
