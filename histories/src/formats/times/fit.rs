//! Tests guesses at the units of a log such as `{"start":5000,"took":2}`, which does not say
//! whether this call ended at 5,002 or at 7,000. A guess is a `Ratio`, by which the duration is
//! multiplied: 1 for the first end, and 1,000 for the second. The module `duration_unit` decides
//! with the results.
//!
//! A client makes one call after the other. So the *gap* from one of its calls to the next is a
//! duration plus a pause. The *share* is the part of the gap that the call takes, from near 0 for
//! an idle client to 1 for a busy one. If the client above calls again at 7,500, the share is
//! 0.0008 with the ratio 1, 0.8 with 1,000, and an impossible 800 with a million.
//!
//! This file collects the gaps, and tests the shares. Two modules test other evidence:
//!
//! | module | evidence |
//! |---|---|
//! | `votes` | a longer call makes its gap longer |
//! | `early_reads` | no value is read before its write has begun |

mod early_reads;
mod votes;

use std::collections::HashMap;

use super::duration_unit::{Ratio, Unit};
use super::durations::with_durations;
use super::{Clock, UNIT};
use crate::Process;
use crate::formats::fields::OpRecord;

/// The largest plausible share for a client that makes one call at a time. It is above 1, because
/// rounding can make a call look longer than its gap.
const SHARE_OF_THREAD_MAX: f64 = 2.0;

/// The maximum number of threads that may share a client's name, and so the largest share for such
/// a client. A wrong unit makes calls a thousand times too long, which is far above this.
const THREADS_MAX: f64 = 30.0;

/// The smallest plausible share. The clients in a test of concurrency are busier than that.
const SHARE_MIN: f64 = 0.001;

/// The minimum number of gaps that can show a pattern.
const GAPS_MIN: usize = 8;

/// Statistics on the calls of a log. Times and gaps are in the unit of the log's times. Durations
/// are in the unit of its first duration, so a ratio must convert them before any comparison.
pub(super) struct Fit {
    /// For each client, the gaps between its calls in their order.
    gaps: Vec<Vec<Gap>>,
    median_duration: f64,
    /// True if the durations are known to be milliseconds or finer. Programs often log those as
    /// whole numbers, so that 0 means anything below 1.
    has_subsecond_unit: bool,
    /// The number of calls.
    count: usize,
    /// The time from the first call to the last.
    span: f64,
    /// The value of the last digit of a time.
    tick: f64,
    /// The largest share that is plausible for the clients of this log.
    share_max: f64,
    /// The gaps that `early_reads` tests.
    reads_to_writes: Vec<Gap>,
}

/// The distance from one call to another. The two calls overlap if `duration` is longer than
/// `length`.
#[derive(Clone, Copy)]
struct Gap {
    /// The difference between their recorded times.
    length: f64,
    /// The duration of the one call that extends into the gap.
    duration: f64,
}

#[derive(Clone, Copy)]
struct Call<'a> {
    record: &'a OpRecord,
    time: f64,
    duration: f64,
}

impl Gap {
    /// Returns the gap between two calls. From one start to the next, the earlier call takes place.
    /// From one end to the next, the later call does.
    fn between(earlier: &Call<'_>, later: &Call<'_>) -> Gap {
        let has_starts = earlier.record.begin.is_some();
        Gap {
            length: later.time - earlier.time,
            duration: if has_starts { earlier } else { later }.duration,
        }
    }
}

impl Fit {
    /// Collects the statistics. `unit` is that of the first duration, if it is known.
    /// `are_sessions` is true if each client is known to make one call at a time, without threads.
    pub(super) fn of(
        records: &[OpRecord],
        unit: Option<Unit>,
        clock: &Clock,
        are_sessions: bool,
    ) -> Fit {
        // Count from the first time, because a float cannot hold today's time in nanoseconds. Times
        // are fixed-point numbers, in which `UNIT` stands for 1.
        let time_of = |record: &OpRecord| record.begin.or(record.end).unwrap_or(0);
        let zero = records.first().map_or(0, time_of);
        let mut calls = Vec::from_iter(with_durations(records).map(|(record, it)| {
            // Durations such as `5ms` and `80us` may differ in their units. Convert each to that of
            // the first.
            let to_first_unit = match (it.unit(), unit) {
                (Some(own), Some(first)) => Ratio::converting(own, first),
                _ => Ratio::ONE,
            };
            Call {
                record,
                time: (time_of(record) - zero) as f64 / UNIT as f64,
                duration: it.number * to_first_unit.factor(),
            }
        }));
        calls.sort_by(|one, other| one.time.total_cmp(&other.time));

        Fit {
            gaps: gaps_of_clients(&calls),
            median_duration: median(calls.iter().map(|it| it.duration)).unwrap_or(0.0),
            has_subsecond_unit: unit.is_some_and(|it| it != Unit::SECONDS),
            count: calls.len(),
            span: calls.last().map_or(0.0, |last| last.time - calls[0].time),
            tick: clock.resolution.finest_tick() as f64 / UNIT as f64,
            share_max: if are_sessions {
                SHARE_OF_THREAD_MAX
            } else {
                THREADS_MAX
            },
            reads_to_writes: early_reads::gaps_from_reads_to_writes(&calls),
        }
    }

    /// Returns true if most calls would last far beyond their client's next call, or beyond the
    /// whole log.
    pub(super) fn is_too_long(&self, ratio: Ratio) -> bool {
        let duration = self.median_duration * ratio.factor();
        let span = self.span + self.tick;
        // No gap is longer than the log, so such calls have too large a share for any client.
        if duration > THREADS_MAX * span {
            return true;
        }

        // Suppose that a log spans 500 and most durations are 0. With the ratio 1,000, a duration
        // of 1 would outlast the whole log. Nobody logs whole numbers of so coarse a unit, unless
        // it is known to be milliseconds or finer.
        let is_unit_longer_than_log = duration == 0.0 && ratio.factor() > span;
        if is_unit_longer_than_log && !self.has_subsecond_unit {
            return true;
        }

        match self.share(ratio) {
            Some(share) => share > self.share_max,
            None => self.needs_too_many_clients(ratio, duration, span),
        }
    }

    /// Returns true if more calls would be open at once than a test is likely to have clients. This
    /// test is for a log without shares, such as one that names no clients.
    fn needs_too_many_clients(&self, ratio: Ratio, duration: f64, span: f64) -> bool {
        const CLIENTS_MAX: f64 = 200.0;

        let open_at_once = self.count as f64 * duration / span;
        let is_crowded = self.count > GAPS_MIN && open_at_once > CLIENTS_MAX;
        // If shorter calls would read the future, the calls must be this long after all.
        is_crowded && !self.reads_the_future(ratio.next_smaller())
    }

    pub(super) fn has_many_gaps(&self) -> bool {
        self.gaps.iter().map(Vec::len).sum::<usize>() >= GAPS_MIN
    }

    /// Returns true if most calls would overlap their client's next call.
    pub(super) fn has_overlaps(&self, ratio: Ratio) -> bool {
        self.share(ratio).is_some_and(|it| it > SHARE_OF_THREAD_MAX)
    }

    /// Returns true if the calls probably take a noticeable part of their clients' time.
    pub(super) fn fills_gaps(&self, ratio: Ratio) -> bool {
        // If most durations were cut to 0, assume that they lasted half a unit.
        let duration = if self.median_duration == 0.0 && self.has_subsecond_unit {
            0.5
        } else {
            self.median_duration
        };
        let estimate = || duration * ratio.factor() / self.usual_gap();
        self.share(ratio).unwrap_or_else(estimate) >= SHARE_MIN
    }

    /// Returns true if the clients may have spent almost no time in calls.
    ///
    /// This is the opposite of `fills_gaps`, unless the durations are 0. A 0 can be any fraction of
    /// a unit, so both tests may then be true: `fills_gaps` gives the best estimate, and this test
    /// says if idle clients are plausible too.
    pub(super) fn may_be_idle(&self, ratio: Ratio) -> bool {
        /// The longest gap of a busy client whose durations are cut to 0, in the unit of the
        /// durations.
        const BUSY_GAP_MAX: f64 = 4.0;

        match self.share(ratio) {
            Some(share) => share < SHARE_MIN,
            None if self.median_duration == 0.0 => self.usual_gap() > BUSY_GAP_MAX * ratio.factor(),
            None => !self.fills_gaps(ratio),
        }
    }

    /// The median gap, since a long pause between the phases of a test says nothing about the
    /// clients' pace.
    fn usual_gap(&self) -> f64 {
        let lengths = self.gaps.iter().flatten().map(|it| it.length);
        median(lengths).unwrap_or(self.span) + self.tick
    }

    /// The median share; `None` if no gap has a call with a duration above 0. A gap may be a tick
    /// longer than it looks.
    fn share(&self, ratio: Ratio) -> Option<f64> {
        let lasting = self.gaps.iter().flatten().filter(|it| it.duration > 0.0);
        let shares = lasting.map(|it| it.duration / (it.length + self.tick));
        Some(median(shares)? * ratio.factor())
    }
}

/// Returns the gaps between each client's calls. The calls must be sorted by their times.
fn gaps_of_clients(calls: &[Call<'_>]) -> Vec<Vec<Gap>> {
    let mut clients: HashMap<Process, (Call<'_>, Vec<Gap>)> = HashMap::new();
    for call in calls {
        let Some(client) = call.record.client else {
            continue;
        };
        match clients.get_mut(&client) {
            Some((latest, gaps)) => {
                gaps.push(Gap::between(&std::mem::replace(latest, *call), call))
            }
            None => drop(clients.insert(client, (*call, Vec::new()))),
        }
    }
    clients.into_values().map(|(_, gaps)| gaps).collect()
}

fn median(numbers: impl Iterator<Item = f64>) -> Option<f64> {
    let mut numbers = Vec::from_iter(numbers);
    let middle = numbers.len().checked_sub(1)? / 2;
    Some(*numbers.select_nth_unstable_by(middle, f64::total_cmp).1)
}
