//! Parses one written time of an imported log: a number, a date, a time of day, or an object around
//! one of these.
//!
//! The result is a fixed-point number with nine decimals, so that fractions are exact: the written
//! number multiplied by `UNIT`, which is a billion. For example, `3.5` gives 3,500,000,000. A date
//! counts as seconds since 1970.

use super::{DECIMALS, RawTime, UNIT};
use crate::synonyms::{self, normalize};
use crate::{Value, datetime};

const NANOS_PER_SECOND: RawTime = 1_000_000_000;

/// Parses a number, a date or a time of day, into billionths of its unit. The unit of a date is the
/// second.
pub(in crate::formats) fn parse_time(value: &Value) -> Option<RawTime> {
    match value {
        Value::Int(number) => Some(RawTime::from(*number) * UNIT),
        Value::Text(_) => {
            // PowerShell writes dates as `/Date(…)/`.
            let text = value.as_text()?.trim().trim_start_matches("/Date(");
            let text = text.trim_end_matches(")/");
            if let Ok(whole) = text.parse() {
                return parse_time(&Value::Int(whole));
            }
            if let Some(time) = parse_decimal(text) {
                return Some(time);
            }
            parse_date(text)
        }
        // MongoDB's wrapped dates and numbers, or the seconds and nanoseconds of Rust and protocol
        // buffers.
        Value::Map(fields) => {
            let inner = ["$date", "$numberLong", "$numberInt"];
            if let Some(inner) = inner.iter().find_map(|name| fields.get(*name)) {
                return parse_time(inner);
            }
            let number = |begins: &str| {
                let found = fields.iter().find(|(name, _)| name.starts_with(begins));
                found?.1.as_u64()
            };
            let (seconds, nanos) = (number("sec")?, number("nano").unwrap_or(0));
            // Such a time counts as one whole number of nanoseconds: `{"secs":2,"nanos":3}` is read
            // like `2000000003`.
            let written = RawTime::from(seconds) * NANOS_PER_SECOND + RawTime::from(nanos);
            Some(written * UNIT)
        }
        _ => None,
    }
}

/// Parses a date or a time of day, and converts it to UTC if its zone is known.
fn parse_date(text: &str) -> Option<RawTime> {
    let (local, zone) = split_zone(text)?;
    let micros = datetime::parse_cell(local).or_else(|| datetime::parse_datetime(local))?;
    // The parsers stop at microseconds, so add the last three of the nine decimals.
    let extra_nanos = billionths(fraction_of(local)) % 1_000;
    let nanos = RawTime::from(micros) * 1_000 + extra_nanos;
    Some(nanos - RawTime::from(zone_offset(zone).unwrap_or(0)) * UNIT)
}

/// Parses a number with a point or, as some spreadsheets write it, a comma. A float cannot hold
/// today's time in nanoseconds, so only numbers with an exponent or a sign go through one.
fn parse_decimal(text: &str) -> Option<RawTime> {
    if let Some((whole, fraction)) = text.split_once(['.', ','])
        && let Ok(whole) = whole.parse::<u64>()
        && fraction.bytes().all(|byte| byte.is_ascii_digit())
    {
        return Some(RawTime::from(whole) * UNIT + billionths(fraction));
    }
    let number: f64 = text.replace(',', ".").parse().ok()?;
    (number.abs() < 1e20).then(|| (number * UNIT as f64).round() as RawTime)
}

/// The digits after the point of a number, or of the seconds of a date.
fn fraction_of(text: &str) -> &str {
    // Skip to the time of day, because a date such as `20.12.2026` has points too.
    let time = text.split_once(':').map_or(text, |(_, rest)| rest);
    let rest = time.split_once(['.', ',']).map_or("", |(_, rest)| rest);
    &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()]
}

/// Converts the digits after a point: `25` gives 250,000,000.
fn billionths(fraction: &str) -> RawTime {
    let digits = fraction
        .bytes()
        .chain(std::iter::repeat(b'0'))
        .take(DECIMALS.into());
    digits
        .fold(0, |number, digit| 10 * number + u32::from(digit - b'0'))
        .into()
}

/// The number of digits after the point with which a time or a duration is written.
pub(super) fn decimals(value: &Value) -> u8 {
    let Some(text) = value.field("$date").unwrap_or(value).as_text() else {
        return 0;
    };
    let exponent = text
        .split_once(['e', 'E'])
        .and_then(|(_, it)| it.parse::<i16>().ok());
    let digits = fraction_of(text).len() as i64 - i64::from(exponent.unwrap_or(0));
    digits.clamp(0, DECIMALS.into()) as u8
}

/// Returns a time or a duration in its written unit, or a date in seconds since 1970.
pub(in crate::formats) fn parse_number(value: &Value) -> Option<f64> {
    parse_time(value).map(|time| time as f64 / UNIT as f64)
}

/// Splits a date or a time of day from its zone, which may be empty.
pub(super) fn split_zone(text: &str) -> Option<(&str, &str)> {
    let rest = text[text.find(':')?..].trim_start_matches(|it: char| "0123456789:., ".contains(it));
    let halves = ["AM", "PM", "am", "pm", "A.M.", "P.M.", "a.m.", "p.m."];
    let zone = halves.iter().find_map(|half| rest.strip_prefix(half));
    let zone = zone.unwrap_or(rest).trim_start();

    // An unknown abbreviation such as `IST` is a zone too. A word in lower case must be a known
    // zone, such as `utc`; otherwise the text is no time.
    let is_zone = !zone.starts_with(char::is_lowercase) || zone_offset(zone).is_some();
    is_zone.then(|| (&text[..text.len() - zone.len()], zone))
}

/// The seconds by which a zone is ahead of UTC, unless its name is unknown or ambiguous.
pub(super) fn zone_offset(zone: &str) -> Option<i64> {
    let by_name = || synonyms::meaning("zone", &normalize(zone));
    let offset = zone.find(['+', '-']).map(|sign| &zone[sign..]);
    offset.or_else(by_name).map(datetime::utc_offset)
}

/// Returns true if `number` is the end of a call rather than its duration. A field such as
/// `responseTime` may hold either. The number is an end if `begin` is a time since 1970, and the
/// number is not below it.
pub(in crate::formats) fn is_timestamp(begin: Option<RawTime>, number: &Value) -> bool {
    // Any recent time since 1970 is above this, even in seconds.
    begin >= Some(100_000_000 * UNIT) && parse_time(number) >= begin
}

/// Returns true if an end is a placeholder for a call that never completed. Programs write two
/// kinds:
///
/// - The largest integer.
/// - Zero or less, such as `0`, `-1` or `1970-01-01`. This counts only if the start is later.
pub(in crate::formats) fn is_unset_end(start: &Value, end: &Value) -> bool {
    // Filter cheaply first, because parsing every date twice would be slow.
    let is_candidate = match end {
        Value::Int(number) => *number <= 0 || *number == i64::MAX,
        // The zero time of Go and .NET.
        Value::Text(text) if text.starts_with("0001-01-01") => return true,
        Value::Text(text) if text.contains(':') => text.starts_with("1970-"),
        // `i64::MAX` begins with 9, and `u64::MAX` with 1844.
        Value::Text(text) => text.starts_with(['0', '-', '9']) || text.starts_with("1844"),
        _ => true,
    };
    let Some(time) = is_candidate.then(|| parse_time(end)).flatten() else {
        return false;
    };

    // Compare as floats, because some programs round the largest integer.
    let is_largest = [i64::MAX as f64, u64::MAX as f64].contains(&((time / UNIT) as f64));
    is_largest || (time <= 0 && parse_time(start) > Some(time))
}
