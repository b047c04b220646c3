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

use super::duration_unit::{self, DurationScale, Ratio, TimeFields, Unit};
use super::resolution::TimedCall;
use super::{RawTime, UNIT, decimals, parse_time};
use crate::Value;
use crate::formats::fields::{OpRecord, RecordSet};
use crate::formats::source::ParseResult;

/// The duration of a call, as the file gives it.
#[derive(Clone, Debug)]
pub(in crate::formats) struct RawDuration {
    /// The length of the call. `form` says in which unit.
    pub(in crate::formats) number: f64,
    /// The value of the last written digit, in the unit of `number`: 0.0001 for `1.5ms`.
    last_digit: f64,
    form: Form,
    /// The fields of the file that hold the times and the durations. Their names may tell a unit.
    pub(in crate::formats) fields: Arc<TimeFields>,
}

/// The way in which a duration is written.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Form {
    /// A plain number, such as `15` or `1,5`. The number is kept as it is written.
    Plain,
    /// A text with a unit, such as `1.5ms`. The number is converted to seconds.
    WithSuffix { nanos_of_suffix: u32 },
    /// An object with seconds and nanoseconds, as Rust writes a duration. The number is converted
    /// to seconds.
    Object,
}

impl RawDuration {
    /// Parses a duration in any `Form`.
    pub(in crate::formats) fn new(value: &Value, fields: Arc<TimeFields>) -> Option<Self> {
        if let Some((number, seconds_of_suffix)) = value.as_text().and_then(parse_with_suffix) {
            return Some(RawDuration {
                number: number * seconds_of_suffix,
                last_digit: seconds_of_suffix / 10_f64.powi(decimals(value).into()),
                form: Form::WithSuffix {
                    nanos_of_suffix: (seconds_of_suffix * 1e9).round() as u32,
                },
                fields,
            });
        }

        if matches!(value, Value::Map(_)) {
            // `parse_time` reads an object as nanoseconds, and multiplies them by `UNIT`.
            const RAW_TIME_OF_SECOND: f64 = 1e9 * UNIT as f64;
            return Some(RawDuration {
                number: parse_time(value)? as f64 / RAW_TIME_OF_SECOND,
                last_digit: 1e-9,
                form: Form::Object,
                fields,
            });
        }

        Some(RawDuration {
            number: parse_plain(value)?,
            last_digit: 1.0 / 10_f64.powi(decimals(value).into()),
            form: Form::Plain,
            fields,
        })
    }

    pub(in crate::formats) fn is_whole_number(&self) -> bool {
        self.form == Form::Plain && self.last_digit == 1.0
    }

    /// Returns the unit of `number`, if it is certain.
    pub(super) fn unit(&self) -> Option<Unit> {
        match self.form {
            Form::Plain => self.fields.duration_unit,
            Form::WithSuffix { .. } | Form::Object => Some(Unit::SECONDS),
        }
    }
}

fn parse_plain(value: &Value) -> Option<f64> {
    match value {
        Value::Int(number) => Some(*number as f64),
        Value::Text(_) => {
            let number = value.as_text()?.trim().replace(',', ".").parse().ok();
            number.filter(|number| *number >= 0.0 && *number < 1e15)
        }
        _ => None,
    }
}

/// Parses a text such as Go's `1.5ms` into its number and its unit in seconds.
fn parse_with_suffix(text: &str) -> Option<(f64, f64)> {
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

    // A long file comes in batches of records. Only the first batch decides the units.
    let (scale, note) = match parsed.decisions.duration_scale {
        Some(scale) => (scale, parsed.clock.note_on_units.clone()),
        None => duration_unit::decide(records, &parsed.clock, are_clients_sessions(parsed))?,
    };
    if with_durations(records).any(|(_, it)| scale.ratio_for(it.unit()).is_none()) {
        return duration_unit::ask_for_missing_unit(records);
    }

    let have_same_digits = has_digits_of_times(first, scale);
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

/// Returns true if each client is known to be a *session*, which makes one call at a time. A field
/// name such as `thread` says so, and so does a flag. Otherwise threads may share a client's name.
fn are_clients_sessions(parsed: &RecordSet) -> bool {
    parsed.undeclared_client_field().is_none()
}

/// Returns true if durations like this one are probably written with as many decimals as the times.
/// In `{"start":12.345,"took":0}`, the duration then stands for 0.000, whose zeros were dropped.
fn has_digits_of_times(duration: &RawDuration, scale: DurationScale) -> bool {
    let has_unit_of_times = scale.ratio_for(duration.unit()) == Some(Ratio::ONE);
    // Programs often log whole milliseconds, even next to times with fractions. So in
    // `{"start_ms":12.345,"took_ms":0}`, the duration may be anything below 1 ms.
    let may_be_seconds = duration.unit().is_none_or(|unit| unit == Unit::SECONDS);
    has_unit_of_times && may_be_seconds
}

/// Returns a call's time and duration, both as `RawTime`s; `None` if it has no duration.
fn timed_call(record: &OpRecord, scale: DurationScale) -> Option<TimedCall> {
    let duration = record.extras().duration.as_ref()?;
    let factor = scale.ratio_for(duration.unit())?.factor() * UNIT as f64;
    let to_time = |number: f64| (number * factor).round().clamp(0.0, 1e30) as RawTime;
    Some(TimedCall {
        client: record.client,
        time: record.begin.or(record.end)?,
        duration: to_time(duration.number),
        last_digit: to_time(duration.last_digit),
        nanos_of_suffix: match duration.form {
            Form::WithSuffix { nanos_of_suffix } => Some(nanos_of_suffix),
            Form::Plain | Form::Object => None,
        },
    })
}

pub(super) fn with_durations(
    records: &[OpRecord],
) -> impl Iterator<Item = (&OpRecord, &RawDuration)> {
    let records = records.iter();
    records.filter_map(|it| Some((it, it.extras().duration.as_ref()?)))
}
