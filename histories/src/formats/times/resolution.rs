//! Infers how fine the times and durations of an imported log are. A time stands for a whole *tick*
//! of its clock. If the tick is taken to be shorter than it is, calls that overlapped seem ordered,
//! which causes false violations.
//!
//! A tick is at least the value of the last written digit: 0.01 for the times 1.20, 1.23 and 1.31.
//! This file counts those decimals, and finds the clients whose times have fewer than the rest.
//!
//! The clock may be coarser than its digits, as in 3000000, 4000000 and 9000000. For a log with
//! durations, the module `ticks` allows for that, with the help of `grid` and `odd_step`.
//!
//! A `RawTime` is a written number multiplied by `UNIT`, which keeps `DECIMALS` digits after the
//! point.

mod grid;
mod odd_step;
mod ticks;

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::{DECIMALS, RawTime, decimals};
use crate::{Process, Value};

/// The number of a client's times that must all have fewer digits than others, for its clock to
/// count as coarser. A single time may be short by chance, because programs leave out the zeros at
/// the end of a number.
const TIMES_MIN: u32 = 8;

/// The number of missing digits that rules out chance in a single time: those between seconds and
/// milliseconds.
const DIGITS_OF_UNIT: u8 = 3;

/// The highest probability that random times fit a coarser clock, for that clock to count.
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
    /// The unit that is written after the duration, as in `5ms`, in nanoseconds. Durations with
    /// different suffixes may be rounded differently.
    pub(super) nanos_of_suffix: Option<u32>,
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

    /// Returns the tick of each client whose times may be coarser than the finest digits of the
    /// file. If the clock has a `suspected_step` above 0, that applies to every client. `divisor`
    /// converts a tick to the unit of events.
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
