//! Infers the units of an imported log whose calls have one time and a duration, as in
//! `{"start":1700000000123,"took":2}`. The import has to add the two numbers. With too small a unit
//! for the duration, the call ends too early, which causes false violations. Too large a unit hides
//! real ones.
//!
//! Only the `Ratio` of the two units matters: the number by which a duration is multiplied.
//! `decide` finds it in these steps:
//!
//! 1. If names such as `start_ms`, or the forms of the values, give both units, use them.
//! 2. Otherwise test each possible ratio against the log (`Fit`). If only one fits, use it.
//! 3. Otherwise use the ratio that a person would expect, unless another one is a serious rival.
//! 4. Otherwise stop, and ask the user.
//!
//! Most tests compare each call with the *gap* until its client's next call. For example, a client
//! begins a call every 3,000,000 units, and each "took" about 2. With a ratio of a billion, each
//! call would outlast hundreds of later calls. With a million, the calls fill most of the gaps.
//! With less, the client would be idle nearly all the time, which is possible but less likely.
//!
//! | step | test | true if, under the ratio, |
//! |---|---|---|
//! | 2 | `is_too_long` | calls last far beyond their gaps |
//! | 2 | `is_confirmed` | durations predict their gaps, beyond doubt |
//! | 2, 3 | `reads_the_future` | reads end before the writes of their values begin |
//! | 3 | `is_favoured` | durations predict their gaps, more likely than not |
//! | 3 | `has_overlaps` | calls last over twice as long as their gaps |
//! | 3 | `fills_gaps` | calls take at least a thousandth of their gaps |
//! | 3 | `may_be_idle` | calls may take less than that |

mod time_fields;
mod units;
mod wording;

pub(in crate::formats) use self::time_fields::{TimeFields, WrittenTime};
pub(in crate::formats) use self::units::DurationScale;
pub(super) use self::units::{Ratio, Unit};
pub(super) use self::wording::ask_for_missing_unit;
use super::durations::with_durations;
use super::fit::Fit;
use super::{Clock, UNIT, epoch_ticks_per_second};
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;

/// The years 2014 to 2049, in seconds since 1970. A clock outside this range more likely counts
/// from a boot.
const RECENT: std::ops::Range<f64> = 1.4e9..2.5e9;

/// Decides the unit of the durations. Also returns a note if it is not the expected one.
/// `are_sessions` is true if each client is known to make one call at a time, without threads.
pub(super) fn decide(
    records: &[OpRecord],
    clock: &Clock,
    are_sessions: bool,
) -> ParseResult<(DurationScale, Option<String>)> {
    let first = with_durations(records).next();
    let (record, duration) = first.expect("only a file with durations needs their unit");
    // Records hold each time multiplied by `UNIT`. Get the number as it was written.
    let time = record.begin.or(record.end).unwrap_or(0) as f64 / UNIT as f64;
    let ticks_per_second = epoch_ticks_per_second(time).filter(|it| RECENT.contains(&(time / it)));
    let clues = Clues {
        fields: &duration.fields,
        duration_unit: duration.unit(),
        epoch_unit: ticks_per_second.map(|it| Unit::of_length(1.0 / it)),
        has_fractions: clock.resolution.has_fractions(),
    };
    if let (Some(time_unit), Some(_)) = (clues.fields.time_unit, clues.duration_unit) {
        return Ok((DurationScale::WithUnits { time_unit }, None));
    }

    let fit = Fit::of(records, clues.duration_unit, clock, are_sessions);
    let fitting = clues.fitting_ratios(&fit);
    let ratio = match fitting[..] {
        [only] => only,
        _ => match clues.unrivalled_expected_ratio(&fitting, &fit) {
            Some(expected) => expected,
            None => return clues.ask(record.place, &fitting),
        },
    };

    let scale = match clues.duration_unit {
        Some(unit) => DurationScale::WithUnits {
            time_unit: ratio.time_unit(unit),
        },
        None => DurationScale::WithoutUnits(ratio),
    };
    let is_expected = clues.expected_ratio() == Some(ratio);
    Ok((scale, (!is_expected).then(|| clues.describe(ratio))))
}

/// The clues to a file's units that its names and the look of its values give.
struct Clues<'a> {
    fields: &'a TimeFields,
    /// The unit of the first duration, if its field's name or its value gives one.
    duration_unit: Option<Unit>,
    /// The unit in which the first time is a recent time since 1970. This is no proof: for about an
    /// hour after each boot, nanoseconds since boot look like milliseconds since 1970.
    epoch_unit: Option<Unit>,
    /// True if some time has digits after the point.
    has_fractions: bool,
}

impl Clues<'_> {
    /// Returns the unit of the times if it is certain, or if they seem to count from 1970.
    fn likely_time_unit(&self) -> Option<Unit> {
        self.fields.time_unit.or(self.epoch_unit)
    }

    /// Returns a unit of the times and a unit of the durations that have this ratio, and that agree
    /// with the units that are certain. Prefers the likely unit of the times.
    fn units_for_ratio(&self, ratio: Ratio) -> Option<(Unit, Unit)> {
        let time_units = self.likely_time_unit().into_iter().chain(Unit::ALL);
        time_units
            .map(|times| (times, ratio.duration_unit(times)))
            .find(|&(times, durations)| {
                self.may_time_have(times) && self.may_duration_have(durations)
            })
    }

    fn may_time_have(&self, unit: Unit) -> bool {
        match self.fields.time_unit {
            Some(certain) => unit == certain,
            // No clock has fractions of nanoseconds.
            None if self.has_fractions => unit != Unit::NANOSECONDS,
            None => true,
        }
    }

    fn may_duration_have(&self, unit: Unit) -> bool {
        self.duration_unit.is_none_or(|certain| unit == certain) && Unit::ALL.contains(&unit)
    }

    /// Returns the ratio that a person would assume. Without other clues, that person takes both
    /// fields to share a unit.
    fn expected_ratio(&self) -> Option<Ratio> {
        match (self.likely_time_unit(), self.duration_unit) {
            (Some(times), Some(durations)) => Some(Ratio::converting(durations, times)),
            // Next to a time since 1970, a duration may well have any unit.
            (Some(_), None) if self.epoch_unit.is_some() => None,
            _ => Some(Ratio::ONE),
        }
    }

    /// Returns true if both fields support the expected ratio: the time seems to count from 1970,
    /// and the duration has a unit.
    fn has_strong_expectation(&self) -> bool {
        self.epoch_unit.is_some() && self.duration_unit.is_some()
    }

    fn is_strongly_expected(&self, ratio: Ratio) -> bool {
        self.has_strong_expectation() && self.expected_ratio() == Some(ratio)
    }

    /// Step 2: returns the ratios that the log does not contradict, from the largest.
    fn fitting_ratios(&self, fit: &Fit) -> Vec<Ratio> {
        let possible = || Ratio::all().filter(|it| self.units_for_ratio(*it).is_some());

        // Drop the ratios under which a client's calls would be far too long. Keep a strongly
        // expected one anyway, because threads that share the client's name can explain the
        // overlaps.
        let mut fitting = Vec::from_iter(possible());
        fitting.retain(|it| self.is_strongly_expected(*it) || !fit.is_too_long(*it));

        // The largest confirmed ratio rules out all others.
        if let Some(&confirmed) = fitting.iter().find(|it| fit.is_confirmed(**it)) {
            return vec![confirmed];
        }

        if let Some(too_small) = largest_too_small_ratio(&fitting, fit) {
            fitting.retain(|it| *it > too_small || self.is_strongly_expected(*it));
        }

        // If the log contradicts every ratio, the tests are no help.
        if fitting.is_empty() {
            fitting.extend(possible());
        }
        fitting
    }

    /// Step 3: returns the expected ratio, unless another one explains the log as well.
    fn unrivalled_expected_ratio(&self, fitting: &[Ratio], fit: &Fit) -> Option<Ratio> {
        let expected = self.expected_ratio().filter(|it| fitting.contains(it))?;
        let has_rival = if self.has_strong_expectation() {
            let mut larger = fitting.iter().filter(|it| **it > expected);
            larger.any(|it| rivals_strong_expectation(*it, expected, fit))
        } else {
            self.doubts_weak_expectation(expected, fitting, fit)
        };
        (!has_rival).then_some(expected)
    }

    /// Returns true if there is any reason to doubt a weakly `expected` ratio.
    fn doubts_weak_expectation(&self, expected: Ratio, fitting: &[Ratio], fit: &Fit) -> bool {
        if fitting.iter().any(|it| *it > expected) || fit.has_overlaps(expected) {
            return true;
        }

        // In `{"start":12.5,"took_ms":3}`, the start is expected to be in milliseconds too, but may
        // well be in seconds, which is a smaller ratio. Only an example that was written by hand,
        // with a few lines and whole numbers, is trusted to have one unit.
        let looks_recorded = self.has_fractions || fit.has_many_gaps();
        self.duration_unit.is_some() && fitting.iter().any(|it| *it < expected) && looks_recorded
    }
}

/// Returns the largest of the `fitting` ratios under which reads end before their writes begin.
/// Such reads show too small a unit only if longer calls can explain them, so the next larger ratio
/// must fit too.
fn largest_too_small_ratio(fitting: &[Ratio], fit: &Fit) -> Option<Ratio> {
    let mut ratios = fitting.iter().copied();
    ratios.find(|it| fitting.contains(&it.next_larger()) && fit.reads_the_future(*it))
}

/// Returns true if a `larger` ratio explains the log well enough to doubt the strongly `expected`
/// one.
///
/// Take `{"start":1700000000000,"took_ms":2}`, with gaps of 3,000,000. If the start is in
/// milliseconds since 1970, as expected, the client makes a call every 50 minutes. If it is in
/// nanoseconds since a boot, the client makes one every 3 ms, and is busy. That is a rival.
fn rivals_strong_expectation(larger: Ratio, expected: Ratio, fit: &Fit) -> bool {
    // If the expected calls are at least a million times shorter, the clients are certainly idle.
    let is_far_larger = larger > expected.next_larger();
    let is_idle_if_expected = is_far_larger || fit.may_be_idle(expected);
    if is_idle_if_expected && fit.fills_gaps(larger) {
        return true;
    }
    if fit.is_favoured(larger) {
        return true;
    }

    // If the ratio just below `larger` is too small, then `expected` is too small as well.
    fit.reads_the_future(larger.next_smaller())
}
