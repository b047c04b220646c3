//! When operations began and ended, as people write it.
//!
//! Whole numbers stay as they are until the unit of the file is known. What is not known of a call
//! is taken so wide that it may have been at any time that was possible: then no order is excluded
//! that there was.

use std::collections::HashMap;

use super::ambiguity;
use super::fields::{Field, OpRecord};
use super::source::{ParseResult, Position};
use crate::synonyms::{self, normalize};
use crate::{Value, datetime};

/// Marks a time that was written with a fraction, and is held in millionths.
const FRACTION: u64 = 1 << 63;

/// What a million times a number must be below to be held.
const MICROS_MAX: f64 = 9.2e18;

/// How many seconds the units have that names end with.
const SCALES: [(&str, f64); 4] = [("ms", 1e-3), ("us", 1e-6), ("ns", 1e-9), ("s", 1.0)];

/// What a name may be without its unit, and how many seconds that has: `durations` ends with `s`
/// and with `ns`.
pub(super) fn without_unit(plain: &str) -> impl Iterator<Item = (&str, f64)> {
    synonyms::words_in("unit").filter_map(move |(unit, word)| {
        let (_, scale) = SCALES.iter().find(|(known, _)| *known == unit)?;
        Some((plain.strip_suffix(word)?, *scale))
    })
}

/// How many seconds a number in a field of this name is a multiple of, if it says so.
pub(super) fn unit_of_field(name: &str) -> Option<f64> {
    let plain = normalize(&name.replace(['µ', 'μ'], "u"));
    let meaning = |name| synonyms::meaning("field", name);
    let is_time = |name| matches!(meaning(name), Some("duration" | "start" | "end"));
    let mut names = without_unit(&plain);
    names.find_map(|(name, scale)| is_time(name).then_some(scale))
}

pub(super) fn is_time_field(name: &str) -> bool {
    matches!(
        Field::named(name),
        Some(Field::Start | Field::End | Field::Time)
    )
}

pub(super) fn parse_time(value: &Value) -> Option<u64> {
    match value {
        Value::Int(number) => Some(u64::try_from(*number).unwrap_or(0)),
        Value::Text(text) => {
            // As PowerShell writes dates.
            let millis = text
                .strip_prefix("/Date(")
                .and_then(|it| it.strip_suffix(")/"));
            if let Some(millis) = millis {
                return millis.parse().ok();
            }
            if let Some(micros) = datetime::parse_datetime(text.trim()) {
                return Some(FRACTION | micros);
            }
            // A comma is what some spreadsheets write.
            let Ok(number) = text.trim().replace(',', ".").parse::<f64>() else {
                return datetime::parse_cell(text).map(|micros| FRACTION | micros);
            };
            let number = number.max(0.0);
            Some(match number * 1e6 < MICROS_MAX {
                true => FRACTION | (number * 1e6).round() as u64,
                false => number as u64,
            })
        }
        // MongoDB's dates and numbers, and what Rust and protocol buffers write.
        Value::Map(fields) => {
            let inner = ["$date", "$numberLong", "$numberInt"];
            if let Some(inner) = inner.iter().find_map(|name| fields.get(*name)) {
                return parse_time(&match inner {
                    Value::Text(text) => text.parse().map_or_else(|_| inner.clone(), Value::Int),
                    other => other.clone(),
                });
            }
            let number = |begins: &str| {
                let found = fields.iter().find(|(name, _)| name.starts_with(begins));
                found?.1.as_u64()
            };
            let seconds = number("sec")?;
            let nanos = number("nano").unwrap_or(0);
            Some(seconds.saturating_mul(1_000_000_000).saturating_add(nanos))
        }
        _ => None,
    }
}

/// Whether a time is certainly before another, whatever their unit is.
pub(super) fn is_before(time: u64, other: u64) -> bool {
    time & FRACTION == other & FRACTION && time < other
}

/// Whether a number beside a time of today is one as well, and not before it.
pub(super) fn is_timestamp(begin: u64, number: u64) -> bool {
    as_float(begin) >= 1e8 && as_float(number) >= as_float(begin)
}

/// What the times of a file count. Only their order decides anything, so that all that matters is
/// that one unit holds for all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeUnit {
    /// Nobody writes fractions: nanoseconds.
    Whole,
    /// Fractions are of seconds.
    Seconds,
    /// Numbers are too large for that, and keep their millionths.
    Millionths,
    /// Or not even these.
    Ones,
}

impl TimeUnit {
    pub(super) fn infer(times: impl Iterator<Item = u64>) -> TimeUnit {
        let (mut has_fraction, mut most) = (false, 0);
        for time in times {
            let is_fraction = time & FRACTION != 0;
            has_fraction |= is_fraction;
            most = most.max(match is_fraction {
                true => (time & !FRACTION) / 1_000_000,
                false => time,
            });
        }
        match most {
            _ if !has_fraction => TimeUnit::Whole,
            0..9_200_000_000 => TimeUnit::Seconds,
            9_200_000_000..9_200_000_000_000 => TimeUnit::Millionths,
            _ => TimeUnit::Ones,
        }
    }

    /// A time in the unit of its file.
    pub(super) fn convert(self, time: &mut u64) {
        let number = *time & !FRACTION;
        let is_fraction = *time & FRACTION != 0;
        *time = match (self, is_fraction) {
            (TimeUnit::Whole, _) | (TimeUnit::Ones, false) => number,
            (TimeUnit::Ones, true) => number / 1_000_000,
            (TimeUnit::Millionths, true) => number,
            (TimeUnit::Millionths, false) => number * 1_000_000,
            (TimeUnit::Seconds, true) => number * 1_000,
            (TimeUnit::Seconds, false) => number * 1_000_000_000,
        };
    }
}

/// The dates of a file that do not say which of their numbers is the month.
#[derive(Debug, Default)]
pub(super) struct DateOrder {
    first: Option<String>,
    unclear: Option<String>,
}

impl DateOrder {
    /// Looks at a time. Refuses unclear dates where there are several: of one day it does not
    /// matter.
    pub(super) fn check(&mut self, time: &str, place: Position) -> ParseResult<()> {
        let date = time.split_whitespace().next().unwrap_or_default();
        let mut parts = date
            .split('/')
            .map(|part| part.parse::<u32>().unwrap_or(99));
        let (Some(one), Some(two), Some(_)) = (parts.next(), parts.next(), parts.next()) else {
            return Ok(());
        };
        if one <= 12 && two <= 12 && one != two {
            self.unclear.get_or_insert_with(|| date.to_owned());
        }
        let first = self.first.get_or_insert_with(|| date.to_owned());
        match &self.unclear {
            Some(unclear) if first != date => Err(place.expected(format!(
                "dates such as 2026-12-20, because it is unclear which number in {unclear} is \
                     the month"
            ))),
            _ => Ok(()),
        }
    }
}

/// How long something took, as it is written.
#[derive(Clone, Debug)]
pub(super) struct RawDuration {
    number: f64,
    /// The field that says it.
    name: String,
    /// Of how many seconds the times beside it are multiples, if a name says it.
    scale: Option<f64>,
}

impl RawDuration {
    pub(super) fn new(value: &Value, name: &str, scale: Option<f64>) -> Option<Self> {
        let with_unit = value.as_text().and_then(parse_seconds);
        let name = with_unit.map_or(name, |_| "duration_s").to_owned();
        let number = with_unit.or_else(|| match value {
            Value::Int(number) => Some(*number as f64),
            Value::Text(text) => {
                let number = text.trim().replace(',', ".").parse().ok();
                number.filter(|number| *number >= 0.0 && *number < 1e15)
            }
            Value::Map(_) => parse_time(value).map(|nanos| nanos as f64 / 1e9),
            _ => None,
        })?;
        Some(RawDuration {
            number,
            name,
            scale,
        })
    }
}

/// How many seconds a text names with their unit, as Go does: `1.5ms`.
fn parse_seconds(text: &str) -> Option<f64> {
    let text = text.trim();
    // Java's `PT0.005S`, and .NET's `00:00:00.005`.
    let clock = text.strip_prefix("PT").and_then(|it| it.strip_suffix('S'));
    if let Some(seconds) = clock.or(text.contains(':').then_some(text)) {
        let parts = seconds.split([':', 'H', 'M']).map(str::parse::<f64>);
        let sum = |sum: Option<f64>, part: Result<f64, _>| Some(sum? * 60.0 + part.ok()?);
        return parts.fold(Some(0.0), sum);
    }
    let unit = text.find(|letter: char| letter.is_alphabetic())?;
    let (number, unit) = text.split_at(unit);
    let scale = match unit {
        "ns" => 1e-9,
        "us" | "µs" | "μs" => 1e-6,
        "ms" => 1e-3,
        "s" | "sec" => 1.0,
        _ => return None,
    };
    let number: f64 = number.trim().parse().ok()?;
    (number >= 0.0).then_some(number * scale)
}

/// Gives whole operations their other end of which it is known how long they took.
pub(super) fn apply_durations(records: &mut [OpRecord]) -> ParseResult<Option<String>> {
    let duration = |record: &OpRecord| record.extras().duration.clone();
    let Some((first, sample)) = records.iter().find_map(|it| Some((it, duration(it)?))) else {
        return Ok(None);
    };
    let (scale, note) = unit_beside(records, first, &sample)?;
    let times = records.iter().flat_map(|it| [it.begin, it.end]).flatten();
    let have_fractions = times.into_iter().any(|time| time & FRACTION != 0);
    for record in records {
        let Some(duration) = duration(record) else {
            continue;
        };
        // A whole second among others with fractions is one of them.
        if have_fractions {
            for time in [&mut record.begin, &mut record.end].into_iter().flatten() {
                if *time & FRACTION == 0 {
                    *time = time.saturating_mul(1_000_000) | FRACTION;
                }
            }
        }
        let number = duration.number * scale;
        let span = |time: u64| match time & FRACTION {
            0 => number.ceil() as u64,
            _ => (number * 1e6).ceil() as u64,
        };
        match (record.begin, record.end) {
            (Some(begin), None) => record.end = Some(begin.saturating_add(span(begin))),
            (None, Some(end)) => {
                let number = (end & !FRACTION).saturating_sub(span(end));
                record.begin = Some(number | end & FRACTION);
            }
            _ => {}
        }
    }
    Ok(note)
}

/// By what a duration is multiplied to be in the unit of the times beside it, and how that is known
/// if not by a name.
fn unit_beside(
    records: &[OpRecord],
    record: &OpRecord,
    duration: &RawDuration,
) -> ParseResult<(f64, Option<String>)> {
    let time = record.begin.or(record.end).unwrap_or(0);
    let number = as_float(time) as u64;
    let of_times = duration.scale.or(match number {
        0..100_000_000 if time & FRACTION == 0 => None,
        0..100_000_000_000 => Some(1.0),
        100_000_000_000..100_000_000_000_000 => Some(1e-3),
        100_000_000_000_000..100_000_000_000_000_000 => Some(1e-6),
        _ => Some(1e-9),
    });
    match (unit_of_field(&duration.name), of_times) {
        (Some(unit), Some(times)) => Ok((unit / times, None)),
        // Small numbers beside each other have one unit.
        (_, None) => Ok((1.0, None)),
        (None, Some(times)) => {
            let name = &duration.name;
            if let Some((unit, fits)) = infer_unit(records, times) {
                let note =
                    format!("`{name}` counts {unit}: no other unit fits the times beside it");
                return Ok((fits, Some(note)));
            }
            let question = format!("what is the unit of `{name}`: seconds, milliseconds, …?");
            let units = ["duration_s", "duration_ms", "duration_us", "duration_ns"];
            let answers = units.map(|unit| vec![(&**name, unit)]);
            ambiguity::ask_fields(record.place, &question, &answers)
        }
    }
}

fn as_float(time: u64) -> f64 {
    match time & FRACTION {
        0 => time as f64,
        _ => (time & !FRACTION) as f64 / 1e6,
    }
}

/// The only unit in which operations fill a good part of the time until their client begins the next,
/// and not more than that; as a multiple of that of the times, which have so many seconds.
fn infer_unit(records: &[OpRecord], times: f64) -> Option<(&'static str, f64)> {
    let mut calls: Vec<_> = records
        .iter()
        .filter_map(|it| {
            let duration = it.extras().duration.as_ref()?;
            Some((it.client?, as_float(it.begin.or(it.end)?), duration.number))
        })
        .collect();
    calls.sort_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
    let pairs = calls.windows(2).filter(|both| both[0].0 == both[1].0);
    // A few may look like anything.
    if pairs.clone().count() < 8 {
        return None;
    }
    let parts = pairs.map(|both| both[0].2 / (both[1].1 - both[0].1).max(1e-9));
    let most = parts.fold(0.0, f64::max);
    let mut units = SCALES.iter().map(|(name, unit)| (*name, unit / times));
    units.find(|(_, unit)| (0.03..2.0).contains(&(most * unit)))
}

/// Fills in the begins or ends that whole operations lack; how that was done, in words.
pub(super) fn fill_missing(records: &mut [OpRecord]) -> Option<String> {
    let mut order: Vec<usize> = (0..records.len()).collect();
    let missing = records.iter().filter(|it| it.begin.is_none()).count();
    if missing > 0 {
        order.sort_by_key(|place| records[*place].end);
        // When each client was free.
        let mut free: HashMap<u64, u64> = HashMap::new();
        for place in order {
            let record = &mut records[place];
            let free = record
                .client_number()
                .map(|number| free.entry(number).or_insert(0));
            record
                .begin
                .get_or_insert(free.as_deref().copied().unwrap_or(0));
            if let (Some(free), Some(end)) = (free, record.end) {
                *free = end;
            }
        }
        let which = match missing == records.len() {
            true => "operations have".to_owned(),
            false => format!("{missing} of {} operations have", records.len()),
        };
        return Some(format!(
            "{which} no start: each may have begun as soon as its client was free"
        ));
    }
    if records.len() < 2 || records.iter().any(|it| it.end.is_some()) {
        return None;
    }
    order.sort_by_key(|place| records[*place].begin);
    let latest = order.last().and_then(|place| records[*place].begin)?;
    let mut next: HashMap<u64, u64> = HashMap::new();
    for place in order.into_iter().rev() {
        let record = &mut records[place];
        let next = record
            .client_number()
            .map(|number| next.entry(number).or_insert(latest));
        record.end = record.begin.max(next.as_deref().copied().or(Some(latest)));
        if let (Some(next), Some(begin)) = (next, record.begin) {
            *next = begin;
        }
    }
    let how = "operations have no end: each may have lasted until its client began the next";
    Some(how.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_times_of_a_file_have_one_unit() {
        let settled = |written: &[&str]| {
            let value = |text: &&str| text.parse().map_or_else(|_| Value::from(*text), Value::Int);
            let mut times: Vec<u64> = written
                .iter()
                .filter_map(|it| parse_time(&value(it)))
                .collect();
            let unit = TimeUnit::infer(times.iter().copied());
            times.iter_mut().for_each(|time| unit.convert(time));
            times
        };
        assert_eq!(settled(&["3", "4"]), [3, 4]);
        assert_eq!(settled(&["3.5", "4"]), [3_500_000_000, 4_000_000_000]);
        assert_eq!(settled(&["0,5", "1"]), [500_000_000, 1_000_000_000]);
        let unix = "1700000000.25";
        assert_eq!(settled(&[unix]), [1_700_000_000_250_000_000]);
        let milliseconds = settled(&["1700000000001", "1700000000000.5"]);
        assert!(milliseconds[0] > milliseconds[1], "{milliseconds:?}");
        let microseconds = settled(&["1700000000000001", "1700000000000000.5"]);
        assert!(microseconds[0] > microseconds[1], "{microseconds:?}");
        let moments = settled(&["2026-12-20T03:14:51Z", "2026-12-20 03:14:50,5"]);
        assert!(moments[0] > moments[1], "{moments:?}");
        assert_eq!(settled(&["noon"]), [0; 0]);
    }
}
