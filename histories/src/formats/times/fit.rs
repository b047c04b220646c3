//! Tests guesses at the units of a log such as `{"start":5000,"took":2}`, which does not say
//! whether this call ended at 5,002 or at 7,000. A guess is a `Ratio`, which is an exponent: the
//! duration times 1000 to that power is in the unit of the times. The two ends above belong to the
//! ratios 0 and 1. So a larger ratio makes the calls longer.
//!
//! Two things hold in every recording:
//!
//! - A client makes one call after the other. So the *gap* from one of its calls to the next is a
//!   duration plus a pause. The *share* is the part of the gap that the call takes, from near 0 for
//!   an idle client to 1 for a busy one.
//! - No value is read before its write has begun.
//!
//! The module `duration_unit` makes the decision, and uses the tests in this order:
//!
//! 1. `is_too_long` rules out ratios that are too large.
//! 2. `is_confirmed` singles out a ratio that predicts the gaps beyond doubt.
//! 3. `reads_the_future` rules out ratios that are too small.
//! 4. If several ratios remain, weaker tests decide whether the one that a person would expect can
//!    be trusted, or the user has to be asked. These are `has_overlaps`, `fills_gaps`,
//!    `may_be_idle` and `is_favoured`.

use std::collections::HashMap;

use super::duration_unit::{Ratio, SECONDS, Unit, factor_of};
use super::durations::with_durations;
use super::{Clock, UNIT};
use crate::formats::fields::{OpRecord, micro_name};
use crate::{Process, Value};

/// The largest plausible share for a client that makes one call at a time. It is above 1, because
/// rounding can make a call look longer than its gap.
const SHARE_OF_THREAD_MAX: f64 = 2.0;

/// The maximum number of threads that may share a client's name, and so the largest share for such
/// a client. A wrong unit makes calls a thousand times too long, which is far above this.
const THREADS_MAX: f64 = 30.0;

/// The maximum number of clients assumed for a log that names none, unless its reads show more.
const CLIENTS_MAX: f64 = 200.0;

/// The smallest plausible share. The clients in a test of concurrency are busier than that.
const SHARE_MIN: f64 = 0.001;

/// The longest gap of a busy client whose durations are cut to 0, in the unit of the durations.
const BUSY_GAP_MAX: f64 = 4.0;

/// The minimum number of gaps that can show a pattern.
const GAPS_MIN: usize = 8;

/// The margin of `Votes`, in standard deviations of a fair coin, that rules out chance.
const DEVIATIONS: f64 = 3.5;

/// An *early* read ends before the write of its value begins. This many of them count as evidence.
/// A single one may return the key's initial value.
const EARLY_READS_MIN: usize = 2;

/// Statistics on the calls of a log. Times and gaps are in the unit of the log's times. Durations
/// are in the unit of its first duration, so `factor_of(ratio)` must convert them before any
/// comparison.
pub(super) struct Fit {
    /// For each client, the gaps between its calls in their order.
    gaps: Vec<Vec<Gap>>,
    median_duration: f64,
    /// True if the durations are known to be milliseconds or finer. Programs often log those as
    /// whole numbers, so a 0 means anything below 1. For seconds they write decimals, so a 0 is
    /// really tiny.
    is_zero_truncated: bool,
    /// The number of calls.
    count: usize,
    /// The time from the first call to the last.
    span: f64,
    /// The value of the last digit of a time.
    tick: f64,
    /// The largest share that is plausible for the clients of this log.
    share_max: f64,
    /// For each value that was written once, the gap from its first read to that write. Its
    /// `length` is negative if the write came first, as it usually does.
    until_writes: Vec<Gap>,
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

/// The number of changes between neighbouring gaps that a ratio explains better than the next
/// smaller ratio, and the number that it explains worse.
struct Votes {
    better: usize,
    worse: usize,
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
            let ratio = unit.zip(it.unit()).map_or(0, |(first, own)| first - own);
            Call {
                record,
                time: (time_of(record) - zero) as f64 / UNIT as f64,
                duration: it.number * factor_of(ratio),
            }
        }));
        calls.sort_by(|one, other| one.time.total_cmp(&other.time));

        Fit {
            gaps: gaps_of_clients(&calls),
            median_duration: median(calls.iter().map(|it| it.duration)).unwrap_or(0.0),
            is_zero_truncated: unit.is_some_and(|it| it != SECONDS),
            count: calls.len(),
            span: calls.last().map_or(0.0, |last| last.time - calls[0].time),
            tick: clock.resolution.finest_tick() as f64 / UNIT as f64,
            share_max: if are_sessions {
                SHARE_OF_THREAD_MAX
            } else {
                THREADS_MAX
            },
            until_writes: gaps_until_writes(&calls),
        }
    }

    /// Returns true if most calls would last far beyond their client's next call, or beyond the
    /// whole log.
    pub(super) fn is_too_long(&self, ratio: Ratio) -> bool {
        let (duration, span) = (
            self.median_duration * factor_of(ratio),
            self.span + self.tick,
        );
        if duration > THREADS_MAX * span {
            return true;
        }
        // Suppose that most durations are 0, and a duration of 1 would outlast the whole log.
        // Nobody would choose such a unit without writing decimals, unless it is as common as whole
        // milliseconds.
        let is_unit_longer_than_log = duration == 0.0 && factor_of(ratio) > span;
        if is_unit_longer_than_log && !self.is_zero_truncated {
            return true;
        }

        let open_at_once = self.count as f64 * duration / span;
        match self.share(ratio) {
            Some(share) => share > self.share_max,
            None => {
                // Without gaps of named clients, judge by the number of calls that would be open at
                // once. If the next smaller ratio lets reads end before their writes begin, the
                // calls must be this long after all.
                self.count > GAPS_MIN
                    && open_at_once > CLIENTS_MAX
                    && !self.reads_the_future(ratio - 1)
            }
        }
    }

    pub(super) fn has_many_gaps(&self) -> bool {
        self.gaps.iter().map(Vec::len).sum::<usize>() >= GAPS_MIN
    }

    /// Returns true if most calls would overlap their client's next call.
    pub(super) fn has_overlaps(&self, ratio: Ratio) -> bool {
        self.share(ratio).is_some_and(|it| it > SHARE_OF_THREAD_MAX)
    }

    /// Returns true if the calls would take a noticeable part of their clients' time.
    pub(super) fn fills_gaps(&self, ratio: Ratio) -> bool {
        // If most durations were cut to 0, assume that they lasted half a unit.
        let duration = if self.median_duration == 0.0 && self.is_zero_truncated {
            0.5
        } else {
            self.median_duration
        };
        let estimate = || duration * factor_of(ratio) / self.usual_gap();
        self.share(ratio).unwrap_or_else(estimate) >= SHARE_MIN
    }

    /// Returns true if the clients may have spent almost no time in calls. Durations of 0 can be
    /// any fraction of a unit.
    pub(super) fn may_be_idle(&self, ratio: Ratio) -> bool {
        match self.share(ratio) {
            Some(share) => share < SHARE_MIN,
            None if self.median_duration == 0.0 => {
                self.usual_gap() > BUSY_GAP_MAX * factor_of(ratio)
            }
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
        Some(median(shares)? * factor_of(ratio))
    }

    /// Returns true if a longer call delays its client's next call by as much as this ratio
    /// predicts, beyond all doubt.
    pub(super) fn is_confirmed(&self, ratio: Ratio) -> bool {
        let Votes { better, worse } = self.votes(ratio);
        let is_unanimous = worse == 0 && better >= GAPS_MIN;
        let margin = better as f64 - worse as f64;
        let is_clear = is_unanimous || margin > DEVIATIONS * ((better + worse) as f64).sqrt();

        // A ratio that is too small also beats the one below it, because it gets the direction of
        // the changes right. So the next larger ratio must clearly fail.
        is_clear && self.fills_gaps(ratio) && self.is_refuted(ratio + 1)
    }

    /// Returns true if the gaps make this ratio more likely than not.
    pub(super) fn is_favoured(&self, ratio: Ratio) -> bool {
        let Votes { better, worse } = self.votes(ratio);
        let wins_vote = better > worse && better + worse >= GAPS_MIN;
        // Calls that nearly fill their gaps are unlikely to be chance, so a tied vote is then
        // enough.
        let are_clients_busy = self
            .share(ratio)
            .is_some_and(|it| (0.5..=1.0).contains(&it));
        wins_vote || (are_clients_busy && better >= worse)
    }

    /// Returns true if a client's calls would overlap, or if the ratio gets less than a quarter of
    /// the votes.
    fn is_refuted(&self, ratio: Ratio) -> bool {
        let Votes { better, worse } = self.votes(ratio);
        self.has_overlaps(ratio) || worse > 3 * better
    }

    /// Compares how well this ratio and the next smaller one predict the changes between
    /// neighbouring gaps. If a duration grows by 2 and its gap by 1,900, the ratio 1 predicts
    /// 2,000, and so beats the ratio 0, which predicts 2.
    fn votes(&self, ratio: Ratio) -> Votes {
        let mut votes = Votes {
            better: 0,
            worse: 0,
        };
        for both in self.gaps.iter().flat_map(|it| it.windows(2)) {
            let gap_change = both[1].length - both[0].length;
            let duration_change = both[1].duration - both[0].duration;
            // A change below the clock's resolution shows nothing.
            if (duration_change * factor_of(ratio)).abs() < self.tick {
                continue;
            }

            let error = |ratio| (gap_change - duration_change * factor_of(ratio)).abs();
            match error(ratio) < error(ratio - 1) {
                true => votes.better += 1,
                false => votes.worse += 1,
            }
        }
        votes
    }

    /// Returns true if reads would end before the writes of their values begin, though not with the
    /// next larger ratio.
    pub(super) fn reads_the_future(&self, ratio: Ratio) -> bool {
        let count_early = |ratio| {
            // Allow a tick for the rounding of each of the two times.
            let is_early = |it: &&Gap| it.duration * factor_of(ratio) + 2.0 * self.tick < it.length;
            self.until_writes.iter().filter(is_early).count()
        };
        // Reads that stay early with longer calls have another cause, such as a bug. So demand
        // clearly more than those.
        count_early(ratio) >= EARLY_READS_MIN + 2 * count_early(ratio + 1)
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

/// Returns the gaps for `Fit::until_writes`.
fn gaps_until_writes(calls: &[Call<'_>]) -> Vec<Gap> {
    let is_read = |call: &&Call<'_>| micro_name(&call.record.f) == Some("r");
    let (reads, updates): (Vec<&Call<'_>>, Vec<_>) = calls.iter().partition(is_read);

    // A value that several updates have cannot be traced to one write, so it maps to `None`.
    let mut writes: HashMap<(&Option<Value>, &Value), Option<&Call<'_>>> = HashMap::new();
    for update in updates {
        let Some(value) = &update.record.value else {
            continue;
        };
        let is_write = micro_name(&update.record.f) == Some("w");
        let parts = value.as_list().unwrap_or(std::slice::from_ref(value));
        for part in parts {
            let write = writes.entry((&update.record.key, part));
            write
                .and_modify(|it| *it = None)
                .or_insert(is_write.then_some(update));
        }
    }

    // Each value counts once, with its first read.
    let mut gaps = Vec::new();
    for read in reads {
        let value = read.record.answer.as_ref().or(read.record.value.as_ref());
        let write = value.and_then(|it| writes.get_mut(&(&read.record.key, it))?.take());
        gaps.extend(write.map(|write| Gap::between(read, write)));
    }
    gaps
}

fn median(numbers: impl Iterator<Item = f64>) -> Option<f64> {
    let mut numbers = Vec::from_iter(numbers);
    let middle = numbers.len().checked_sub(1)? / 2;
    Some(*numbers.select_nth_unstable_by(middle, f64::total_cmp).1)
}
