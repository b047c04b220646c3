//! The resolution of a file's times, by the digits that they are written with.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::{DECIMALS, RawTime, decimals};
use crate::Value;

/// Programs leave out the zeros at the end of a number. It is no chance if this many times lack a digit.
const TIMES_MIN: u32 = 8;

/// Nor if one lacks as many digits as lie between seconds and milliseconds.
const DIGITS_OF_UNIT: u8 = 3;

#[derive(Debug, Default)]
pub(in crate::formats) struct Resolution {
    finest: u8,
    /// For each client, its starts and its ends.
    clients: FxHashMap<Option<u64>, [Digits; 2]>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Digits {
    most: u8,
    times: u32,
}

impl Resolution {
    pub(in crate::formats) fn note(&mut self, client: Option<u64>, is_end: bool, time: &Value) {
        let digits = &mut self.clients.entry(client).or_default()[usize::from(is_end)];
        digits.most = digits.most.max(decimals(time));
        digits.times = digits.times.saturating_add(1);
        self.finest = self.finest.max(digits.most);
    }

    pub(super) fn finest_tick(&self) -> RawTime {
        tick_of(self.finest)
    }

    /// The tick of each client that is coarser than others. `divisor` makes it a time of events.
    pub(in crate::formats) fn coarse_clients(
        &self,
        divisor: RawTime,
    ) -> BTreeMap<Option<u64>, u64> {
        let is_coarse = |digits: &&Digits| {
            let lacking = self.finest - digits.most;
            digits.times > 0 && lacking >= DIGITS_OF_UNIT
                || digits.times >= TIMES_MIN && lacking > 0
        };

        let mut ticks = BTreeMap::new();
        for (client, both) in &self.clients {
            if let Some(fewest) = both.iter().filter(is_coarse).map(|it| it.most).min() {
                ticks.insert(*client, (tick_of(fewest) / divisor).max(1) as u64);
            }
        }
        ticks
    }
}

fn tick_of(decimals: u8) -> RawTime {
    RawTime::pow(10, (DECIMALS - decimals).into())
}
