//! Infers the units of an imported log whose calls have one time and a duration, as in
//! `{"start":1700000000123,"took":2}`. The import has to add the two numbers. With too small a unit
//! for the duration, the call ends too early, which causes false violations. Too large a unit hides
//! real ones.
//!
//! Only the `Ratio` of the two units matters. `decide` finds it in these steps:
//!
//! 1. If names such as `start_ms`, or the forms of the values, give both units, use them.
//! 2. Otherwise [test each possible ratio against the log](super::fit). If only one fits, use it.
//! 3. Otherwise use the ratio that a person would expect, unless another one is a serious rival.
//! 4. Otherwise stop, and ask the user.
//!
//! The tests of step 2 (`Fit`) compare each call with the *gap* until its client's next call. For
//! example, a client begins a call every 3,000,000 ticks, and each "took" about 2. With a ratio of
//! 3, each call would outlast hundreds of later ones. With 2, the calls fill most of the gaps. With
//! 1 or 0, the client would be idle nearly all the time, which is possible but less likely.
//!
//! The size of a time is a hint, but no proof. For about an hour after each boot, nanoseconds since
//! boot look like milliseconds since 1970.

use std::borrow::Cow;
use std::sync::Arc;

use super::durations::with_durations;
use super::fit::Fit;
use super::{Clock, SCALES, UNIT, epoch_ticks_per_second, unit_of_field};
use crate::formats::ambiguity::{ask_meaning, fields_answer};
use crate::formats::fields::OpRecord;
use crate::formats::outcome::Meanings;
use crate::formats::source::ParseError::Ambiguous;
use crate::formats::source::{ParseResult, Position};
use crate::{Answer, Value};

/// A unit of time, from 0 for seconds to 3 for nanoseconds: how often a second is divided by a
/// thousand.
pub(in crate::formats) type Unit = i32;

pub(super) const SECONDS: Unit = 0;
const NANOSECONDS: Unit = 3;

/// The years 2014 to 2049, in seconds since 1970. A clock outside this range more likely counts
/// from a boot.
const RECENT: std::ops::Range<f64> = 1.4e9..2.5e9;

/// An exponent: a duration times 1000 to this power is in the unit of the times. With times in
/// nanoseconds and durations in milliseconds, it is 2. A larger ratio makes the calls longer.
pub(super) type Ratio = i32;

/// The two fields that say when a call was, with the units that are certain.
#[derive(Debug)]
pub(in crate::formats) struct TimeFields {
    /// The name of the field with the time.
    time: String,
    /// True if that time is the call's start, and false if it is its end.
    is_start: bool,
    time_unit: Option<Unit>,
    /// The name of the field with the duration.
    duration: String,
    duration_unit: Option<Unit>,
}

/// The result of `decide`: the knowledge that converts a file's durations to the unit of its times.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::formats) enum DurationScale {
    /// Each duration has a unit, and they may differ, as `5ms` and `2s` do. Holds the unit of the
    /// times.
    OfTimes(Unit),
    /// The durations have no unit. Holds the ratio to the times.
    Ratio(Ratio),
}

impl TimeFields {
    /// Returns the fields of a call with this time. Most calls share them with the previous call,
    /// whose fields are in `latest`.
    pub(in crate::formats) fn share(
        latest: &mut Option<Arc<TimeFields>>,
        time: &WrittenTime<'_>,
        duration: &str,
        meanings: &Meanings,
    ) -> Arc<TimeFields> {
        let is_same = |it: &&Arc<TimeFields>| it.time == time.name && it.duration == duration;
        if let Some(same) = latest.as_ref().filter(is_same) {
            return Arc::clone(same);
        }

        let named_unit = |name| {
            let declared = meanings.field(name).and_then(unit_of_field);
            declared.or_else(|| unit_of_field(name)).map(unit_of_length)
        };
        let fields = TimeFields {
            time: time.name.to_string(),
            is_start: time.is_start,
            time_unit: time.unit.or_else(|| named_unit(&time.name)),
            duration: duration.to_owned(),
            duration_unit: named_unit(duration),
        };
        Arc::clone(latest.insert(Arc::new(fields)))
    }

    pub(in crate::formats) fn name_of_duration(&self) -> &str {
        &self.duration
    }

    /// Returns the unit of a duration. A value with its own unit, such as `5ms`, has been converted
    /// to seconds.
    pub(super) fn duration_unit(&self, has_own_unit: bool) -> Option<Unit> {
        has_own_unit.then_some(SECONDS).or(self.duration_unit)
    }
}

/// The field with the one time of a call.
pub(in crate::formats) struct WrittenTime<'a> {
    name: Cow<'a, str>,
    is_start: bool,
    /// The unit that the form of the value implies, whatever its field is called.
    unit: Option<Unit>,
}

impl<'a> WrittenTime<'a> {
    pub(in crate::formats) fn new(name: Cow<'a, str>, value: &Value, is_start: bool) -> Self {
        // A colon shows a date or a time of day, which is parsed into seconds. An object with
        // seconds and nanoseconds is parsed into nanoseconds. MongoDB's `$` objects only wrap a
        // number.
        let unit = match value.field("$date").unwrap_or(value) {
            Value::Text(text) if text.contains(':') => Some(SECONDS),
            Value::Map(parts) if parts.keys().all(|it| !it.starts_with('$')) => Some(NANOSECONDS),
            _ => None,
        };
        WrittenTime {
            name,
            is_start,
            unit,
        }
    }
}

impl DurationScale {
    /// Returns the ratio that converts a duration with this unit to the unit of the times. Returns
    /// `None` if this duration has a unit and the file's first has none, or the other way round.
    pub(super) fn ratio_for(self, unit: Option<Unit>) -> Option<Ratio> {
        match (self, unit) {
            (DurationScale::OfTimes(times), Some(unit)) => Some(times - unit),
            (DurationScale::Ratio(ratio), None) => Some(ratio),
            _ => None,
        }
    }
}

pub(super) fn factor_of(ratio: Ratio) -> f64 {
    1000_f64.powi(ratio)
}

/// Returns the unit that lasts this many seconds, such as milliseconds for 0.001.
fn unit_of_length(seconds: f64) -> Unit {
    (-seconds.log10() / 3.0).round() as Unit
}

fn name_of(unit: Unit) -> &'static str {
    let found = SCALES.iter().find(|(_, it)| unit_of_length(*it) == unit);
    found.expect("each unit has a name").0
}

/// The error for a duration without a unit among others that have one, or the other way round.
pub(super) fn ask_for_missing_unit<T>(records: &[OpRecord]) -> ParseResult<T> {
    let mut all = with_durations(records);
    let Some((record, duration)) = all.find(|(_, it)| it.unit().is_none()) else {
        return Err(records[0]
            .place
            .expected("a unit for every duration, or for none"));
    };
    let name = &duration.fields.duration;
    let question = format!("other durations have a unit; what is that of `{name}`?");
    let units = ["duration_s", "duration_ms", "duration_us", "duration_ns"];
    ask_meaning(record.place, &question, name, &units)
}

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
    let units = Units {
        fields: &duration.fields,
        duration_unit: duration.unit(),
        since_1970: ticks_per_second.map(|it| unit_of_length(1.0 / it)),
        has_fractions: clock.resolution.has_fractions(),
    };
    if let (Some(times), Some(_)) = (units.fields.time_unit, units.duration_unit) {
        return Ok((DurationScale::OfTimes(times), None));
    }

    // Otherwise, see which ratios the log allows, and ask if no single one stands out.
    let fit = Fit::of(records, units.duration_unit, clock, are_sessions);
    let fitting = units.fitting_ratios(&fit);
    let ratio = match fitting[..] {
        [only] => only,
        _ => match units.unrivalled_expected_ratio(&fitting, &fit) {
            Some(expected) => expected,
            None => return units.ask(record.place, &fitting),
        },
    };

    let scale = match units.duration_unit {
        Some(unit) => DurationScale::OfTimes(unit + ratio),
        None => DurationScale::Ratio(ratio),
    };
    let is_expected = units.expected_ratio() == Some(ratio);
    Ok((scale, (!is_expected).then(|| units.describe(ratio))))
}

/// Returns true if a `larger` ratio explains the log well enough to doubt the `expected` one, which
/// takes the times to count from 1970. Under the larger ratio, they count from a boot, in a finer
/// unit.
fn is_rival_of_epoch(larger: Ratio, expected: Ratio, fit: &Fit) -> bool {
    // One sign is that the clients are busy under the larger ratio, and idle under the expected
    // one. If the ratios differ by 2 or more, the expected calls are at least a million times
    // shorter, so the clients are certainly idle.
    let is_expected_idle = larger > expected + 1 || fit.may_be_idle(expected);
    if is_expected_idle && fit.fills_gaps(larger) {
        return true;
    }
    // Or the larger ratio predicts the times between calls better. Or the ratio just below it is
    // too small, because reads would end before the writes of their values begin. The expected
    // ratio is at most that one.
    fit.is_favoured(larger) || fit.reads_the_future(larger - 1)
}

/// The evidence in a file about its units.
struct Units<'a> {
    fields: &'a TimeFields,
    /// The unit of the first duration, if its field's name or its value gives one.
    duration_unit: Option<Unit>,
    /// The unit in which the first time is a recent time since 1970.
    since_1970: Option<Unit>,
    /// True if some time has digits after the point.
    has_fractions: bool,
}

impl Units<'_> {
    /// Returns the unit of the times if it is certain, or if they count from 1970.
    fn likely_time_unit(&self) -> Option<Unit> {
        self.fields.time_unit.or(self.since_1970)
    }

    /// Returns a unit of the times and a unit of the durations that have this ratio, and that agree
    /// with the units that are certain. Prefers the likely unit of the times.
    fn units_for_ratio(&self, ratio: Ratio) -> Option<(Unit, Unit)> {
        // No clock has fractions of nanoseconds.
        let finest = NANOSECONDS - i32::from(self.has_fractions);
        let is_possible = |&(times, durations): &(Unit, Unit)| {
            self.fields
                .time_unit
                .map_or(times <= finest, |it| it == times)
                && self.duration_unit.is_none_or(|it| it == durations)
                && (SECONDS..=NANOSECONDS).contains(&durations)
        };
        let of_times = self.likely_time_unit().into_iter();
        let pairs = of_times
            .chain(SECONDS..=NANOSECONDS)
            .map(|it| (it, it - ratio));
        pairs.into_iter().find(is_possible)
    }

    /// Returns the ratio that a person would assume. If the times do not count from 1970, both
    /// fields are taken to share a unit.
    fn expected_ratio(&self) -> Option<Ratio> {
        match (self.likely_time_unit(), self.duration_unit) {
            (Some(times), Some(durations)) => Some(times - durations),
            // Next to a time since 1970, a duration may well have any unit.
            (Some(_), None) if self.since_1970.is_some() => None,
            _ => Some(0),
        }
    }

    /// Returns true if the expected ratio rests on a time since 1970 and on the name of the
    /// duration.
    fn has_strong_expectation(&self) -> bool {
        self.since_1970.is_some() && self.duration_unit.is_some()
    }

    /// The ratios that the log does not contradict, from the largest.
    fn fitting_ratios(&self, fit: &Fit) -> Vec<Ratio> {
        let all = (-NANOSECONDS..=NANOSECONDS).rev();
        let possible = Vec::from_iter(all.filter(|it| self.units_for_ratio(*it).is_some()));

        // Drop the ratios under which a client's calls would be far too long. Keep a strongly
        // expected one anyway, because threads that share the client's name can explain the
        // overlaps.
        let is_protected =
            |ratio| self.has_strong_expectation() && self.expected_ratio() == Some(ratio);
        let mut fitting = possible.clone();
        fitting.retain(|it| is_protected(*it) || !fit.is_too_long(*it));

        // A ratio is confirmed if longer calls delay their client's next call by as much as it
        // predicts. That rules out all smaller ratios.
        if let Some(&confirmed) = fitting.iter().find(|it| fit.is_confirmed(**it)) {
            return vec![confirmed];
        }

        // A ratio under which reads end before their writes begin is too small, and so are all
        // below it. That counts only if the next larger ratio is still a candidate.
        let candidates = fitting.clone();
        let is_too_small = |ratio| candidates.contains(&(ratio + 1)) && fit.reads_the_future(ratio);
        if let Some(&too_small) = candidates.iter().find(|it| is_too_small(**it)) {
            fitting.retain(|it| *it > too_small || is_protected(*it));
        }

        // If the log contradicts every ratio, the tests are no help.
        if fitting.is_empty() {
            possible
        } else {
            fitting
        }
    }

    /// Returns the expected ratio, unless another one explains the log as well.
    fn unrivalled_expected_ratio(&self, fitting: &[Ratio], fit: &Fit) -> Option<Ratio> {
        let expected = self.expected_ratio().filter(|it| fitting.contains(it))?;
        let mut larger = fitting.iter().copied().filter(|it| *it > expected);

        let has_rival = if self.has_strong_expectation() {
            larger.any(|it| is_rival_of_epoch(it, expected, fit))
        } else {
            // The expectation is weak, so each of these is enough for a doubt:
            //
            // - A larger ratio fits.
            // - Under the expected ratio, a client's calls would overlap.
            // - A smaller ratio fits, and only the duration names its unit, so the times may well
            //   have another. But an example that was written by hand, with a few lines and whole
            //   numbers, is taken to have one unit.
            let looks_recorded = self.has_fractions || fit.has_many_gaps();
            let may_be_smaller = self.duration_unit.is_some()
                && fitting.iter().any(|it| *it < expected)
                && looks_recorded;
            larger.next().is_some() || fit.has_overlaps(expected) || may_be_smaller
        };
        (!has_rival).then_some(expected)
    }

    /// Returns the fields whose unit is not certain, each with the meaning that `--field` would
    /// give it under this ratio, such as `duration_ms`.
    fn names_with_units(&self, ratio: Ratio) -> Vec<(&str, String)> {
        let (times, durations) = self.units_for_ratio(ratio).expect("the ratio is possible");
        let fields = self.fields;

        let mut names = Vec::new();
        if fields.time_unit.is_none() {
            let role = if fields.is_start { "start" } else { "end" };
            names.push((&*fields.time, format!("{role}_{}", name_of(times))));
        }
        if self.duration_unit.is_none() {
            names.push((
                &*fields.duration,
                format!("duration_{}", name_of(durations)),
            ));
        }
        names
    }

    /// Returns the note that tells the user which units were inferred.
    fn describe(&self, ratio: Ratio) -> String {
        let names = self.names_with_units(ratio).into_iter();
        let names =
            Vec::from_iter(names.map(|(name, read)| format!("`{name}` is read as `{read}`")));
        format!("{}: no other unit fits the calls", names.join(", and "))
    }

    /// Returns the error that asks the user for the units, with one answer for each fitting ratio.
    fn ask<T>(&self, place: Position, fitting: &[Ratio]) -> ParseResult<T> {
        let to_answer = |ratio: &Ratio| -> Answer {
            let names = self.names_with_units(*ratio);
            fields_answer(names.iter().map(|(name, meaning)| (*name, &**meaning)))
        };
        let question = match &self.names_with_units(fitting[0])[..] {
            [(name, _)] => format!("what is the unit of `{name}`: seconds, milliseconds, …?"),
            _ => format!(
                "what are the units of `{}` and `{}`: seconds, milliseconds, …?",
                self.fields.time, self.fields.duration
            ),
        };
        Err(Ambiguous(
            place,
            question,
            fitting.iter().map(to_answer).collect(),
        ))
    }
}
