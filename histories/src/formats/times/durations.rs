//! Computes the other end of a call, in an imported log that has one time and a duration for each.
//!
//! Both numbers are rounded, so their sum can be too small. A call from 104.9 to 107.8 is logged
//! with the start 104 and the duration 2. The sum is 106, but the clock showed 107 at the end. A
//! call that ends too early can cause a false violation. So the computed end is the furthest time
//! that the clock can have shown: here, 107.
//!
//! The allowance depends on the *tick*, the smallest step that a number can show. That is its last
//! written digit, or the step of the clock if that is coarser. The module `resolution` infers the
//! ticks, and `duration_unit` the units.
//!
//! A `RawTime` is a number in the unit of the file's times, multiplied by `UNIT` so that fractions
//! are exact.

use std::sync::Arc;

use super::duration_unit::{self, DurationScale, TimeFields, Unit, factor_of};
use super::resolution::TimedCall;
use super::{RawTime, UNIT, decimals, parse_time};
use crate::Value;
use crate::formats::fields::{OpRecord, RecordSet};
use crate::formats::source::ParseResult;

/// The duration of a call, as the file gives it.
#[derive(Clone, Debug)]
pub(in crate::formats) struct RawDuration {
    /// The duration: in seconds if `is_in_seconds`, and otherwise as it is written.
    pub(in crate::formats) number: f64,
    /// The value of the last written digit, in the unit of `number`: 0.0001 for `1.5ms`.
    last_digit: f64,
    /// The unit that is written after the number, in nanoseconds; 0 if there is none. Durations
    /// with different units may be rounded differently.
    own_unit: u32,
    /// True if the value has a unit, so that `number` is in seconds.
    is_in_seconds: bool,
    /// The fields of the file that hold the times and the durations. Their names may tell a unit.
    pub(in crate::formats) fields: Arc<TimeFields>,
}

impl RawDuration {
    /// Parses a duration in one of three forms: a text with a unit, such as `1.5ms`; a plain
    /// number, such as `15` or `1,5`; or an object with seconds and nanoseconds.
    pub(in crate::formats) fn new(value: &Value, fields: Arc<TimeFields>) -> Option<Self> {
        let with_unit = value.as_text().and_then(parse_seconds);
        let last_digit = match value {
            // An object with seconds and nanoseconds, as Rust writes a duration.
            Value::Map(_) => 1e-9,
            _ => with_unit.map_or(1.0, |(_, unit)| unit) / 10_f64.powi(decimals(value).into()),
        };
        let number = with_unit
            .map(|(number, unit)| number * unit)
            .or_else(|| match value {
                Value::Int(number) => Some(*number as f64),
                Value::Text(_) => {
                    let number = value.as_text()?.trim().replace(',', ".").parse().ok();
                    number.filter(|number| *number >= 0.0 && *number < 1e15)
                }
                // For such an object, `parse_time` returns nanoseconds multiplied by `UNIT`, which
                // is 1e9. Convert that to seconds.
                Value::Map(_) => parse_time(value).map(|time| time as f64 / 1e18),
                _ => None,
            })?;
        Some(RawDuration {
            number,
            last_digit,
            own_unit: with_unit.map_or(0, |(_, unit)| (unit * 1e9).round() as u32),
            is_in_seconds: with_unit.is_some() || matches!(value, Value::Map(_)),
            fields,
        })
    }

    pub(in crate::formats) fn is_whole_number(&self) -> bool {
        !self.is_in_seconds && self.last_digit == 1.0
    }

    pub(super) fn unit(&self) -> Option<Unit> {
        self.fields.duration_unit(self.is_in_seconds)
    }
}

/// Parses a text such as Go's `1.5ms` into its number and its unit in seconds.
fn parse_seconds(text: &str) -> Option<(f64, f64)> {
    let text = text.trim();
    // Java's `PT0.005S`, and .NET's `00:00:00.005`.
    let java_form = text.strip_prefix("PT").and_then(|it| it.strip_suffix('S'));
    if let Some(sexagesimal) = java_form.or(text.contains(':').then_some(text)) {
        // Hours, minutes and seconds: each part counts 60 times as much as the next.
        let parts = sexagesimal.split([':', 'H', 'M']).map(str::parse::<f64>);
        let sum = |sum: Option<f64>, part: Result<f64, _>| Some(sum? * 60.0 + part.ok()?);
        return parts.fold(Some(0.0), sum).zip(Some(1.0));
    }

    let unit_start = text.find(|letter: char| letter.is_alphabetic())?;
    let (number, unit) = text.split_at(unit_start);
    let scale = match unit {
        "ns" => 1e-9,
        "us" | "µs" | "μs" => 1e-6,
        "ms" => 1e-3,
        "s" | "sec" => 1.0,
        _ => return None,
    };
    let number: f64 = number.trim().parse().ok()?;
    (number >= 0.0).then_some((number, scale))
}

/// The decisions that were made about the durations of a file.
#[derive(Default)]
pub(super) struct Durations {
    /// The conversion of durations to the unit of the times; `None` if the file has no durations.
    pub(super) scale: Option<DurationScale>,
    /// A note for the user about the choice of units.
    pub(super) note: Option<String>,
    /// The most by which a computed time may differ from the one that the clock showed.
    pub(super) slack: RawTime,
    /// A step in the times that may come from a coarse clock, or only from the pace of the calls; 0
    /// if there is none.
    pub(super) suspected_step: RawTime,
    /// True if the file has the ends of calls, so that their starts were computed.
    pub(super) are_from_ends: bool,
}

/// Gives each call with a duration its other end. That takes three steps: decide the units, infer
/// the ticks, and add the longest possible span to each call's start, or subtract it from its end.
pub(super) fn apply(records: &mut [OpRecord], parsed: &RecordSet) -> ParseResult<Durations> {
    let Some((_, first)) = with_durations(records).next() else {
        return Ok(Durations::default());
    };

    // A unit is unlikely if it makes a client's calls overlap. That is firm evidence only if each
    // client is known to be a *session*, which makes one call at a time. A field name such as
    // `thread` says so, and so does a flag. With any other field, which `undeclared_client_field`
    // returns, several threads may share a client's name.
    let are_sessions = parsed.undeclared_client_field().is_none();
    // A long file comes in batches of records. Only the first batch decides the units.
    let (scale, note) = match parsed.decisions.duration_scale {
        Some(scale) => (scale, parsed.clock.note_on_units.clone()),
        None => duration_unit::decide(records, &parsed.clock, are_sessions)?,
    };
    if with_durations(records).any(|(_, it)| scale.ratio_for(it.unit()).is_none()) {
        return duration_unit::ask_for_missing_unit(records);
    }

    // Next to the time 12.345, a duration of 0 usually stands for 0.000, whose zeros were dropped.
    // So durations count as being as precise as the times, if both have the same unit. The
    // exception is a unit below the second: programs often log whole milliseconds, even next to
    // times with fractions.
    let power_of_thousand = scale.ratio_for(first.unit());
    let have_same_unit = power_of_thousand == Some(0);
    let is_below_second = first.unit().is_some_and(|it| it != duration_unit::SECONDS);
    let have_same_digits = have_same_unit && !is_below_second;
    let calls = Vec::from_iter(records.iter().filter_map(|it| timed_call(it, scale)));
    let ticks = parsed
        .clock
        .resolution
        .infer_ticks(&calls, have_same_digits);

    let mut are_from_ends = false;
    for record in records {
        let Some(span) = timed_call(record, scale).map(|call| ticks.longest_span(&call)) else {
            continue;
        };
        are_from_ends |= record.begin.is_none();
        record.begin = record.begin.or(record.end.map(|end| end - span));
        record.end = record.end.or(record.begin.map(|begin| begin + span));
    }

    Ok(Durations {
        scale: Some(scale),
        note,
        slack: ticks.slack(),
        suspected_step: ticks.suspected_step,
        are_from_ends,
    })
}

/// Returns a call's time and duration, both as `RawTime`s; `None` if it has no duration.
fn timed_call(record: &OpRecord, scale: DurationScale) -> Option<TimedCall> {
    let duration = record.extras().duration.as_ref()?;
    // `factor_of` converts the duration to the unit of the times.
    let factor = factor_of(scale.ratio_for(duration.unit())?) * UNIT as f64;
    let to_time = |number: f64| (number * factor).round().clamp(0.0, 1e30) as RawTime;
    Some(TimedCall {
        client: record.client,
        time: record.begin.or(record.end)?,
        duration: to_time(duration.number),
        last_digit: to_time(duration.last_digit),
        own_unit: duration.own_unit,
    })
}

pub(super) fn with_durations(
    records: &[OpRecord],
) -> impl Iterator<Item = (&OpRecord, &RawDuration)> {
    let records = records.iter();
    records.filter_map(|it| Some((it, it.extras().duration.as_ref()?)))
}
