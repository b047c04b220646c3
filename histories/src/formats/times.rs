//! Parses the times of an imported log, in the many forms that people write, and converts them to
//! the whole numbers that events have. Only the order of times decides a verdict, so the real unit
//! need not be known.
//!
//! A time goes through two stages, and is a `RawTime` in both:
//!
//! 1. While the rows are read, it is the written number multiplied by `UNIT`, so that fractions are
//!    exact. A date counts as seconds since 1970.
//! 2. Once all rows are known, `settle` computes missing ends from durations, and divides all times
//!    by one number. It keeps the decimals only if the file has any.
//!
//! | the file has | stage 1 | stage 2 |
//! |---|---|---|
//! | `3` and `4` | 3,000,000,000 and 4,000,000,000 | 3 and 4 |
//! | `3.5` and `4` | 3,500,000,000 and 4,000,000,000 | unchanged, and so read as nanoseconds |
//!
//! The file begins with functions for one written value, such as `parse_time`. `Clock` then
//! collects the facts about all times of a log, such as their zone, and `settle` uses them for
//! stage 2. The child modules infer what a log does not say:
//!
//! | module | infers |
//! |---|---|
//! | `durations` | the other end of a call that has one time and a duration |
//! | `duration_unit`, `fit` | the unit of those durations |
//! | `resolution` | the *tick* of the clock: the smallest step of its times |
//! | `steps` | that the clock was set back during the test |

mod duration_unit;
mod durations;
mod fit;
mod resolution;
mod steps;

use std::sync::Arc;

pub(super) use self::duration_unit::{DurationScale, TimeFields, WrittenTime};
pub(super) use self::durations::RawDuration;
use self::resolution::Resolution;
pub(super) use self::resolution::decimal_tick;
use super::fields::{Field, OpRecord, RecordSet};
use super::order::Slack;
use super::source::{ParseResult, Position};
use crate::synonyms::{self, normalize};
use crate::{Value, datetime};

/// A time in billionths of the unit of its file; after [`Clock::normalize`], the time of an event.
pub(super) type RawTime = i128;

/// The number of digits after the point that count: enough for nanoseconds.
const DECIMALS: u8 = 9;
/// The `RawTime` of a time that is written as 1.
pub(super) const UNIT: RawTime = 1_000_000_000;
const DAY: RawTime = 86_400 * UNIT;

/// The units that a field's name may end with, each in seconds.
const SCALES: [(&str, f64); 4] = [("ms", 1e-3), ("us", 1e-6), ("ns", 1e-9), ("s", 1.0)];

/// Returns each way to split a unit off a normalised name, as the stem and the unit in seconds.
/// There may be several: `durations` ends with `s` and with `ns`.
pub(super) fn without_unit(plain: &str) -> impl Iterator<Item = (&str, f64)> {
    synonyms::words_in("unit").filter_map(move |(unit, word)| {
        let (_, scale) = SCALES.iter().find(|(known, _)| *known == unit)?;
        Some((plain.strip_suffix(word)?, *scale))
    })
}

/// Returns the unit of a time field in seconds, if its name gives one.
pub(super) fn unit_of_field(name: &str) -> Option<f64> {
    let plain = normalize(&name.replace(['µ', 'μ'], "u"));
    let meaning = |name| synonyms::meaning("field", name);
    let is_time = |name| matches!(meaning(name), Some("duration" | "start" | "end" | "time"));
    let mut names = without_unit(&plain);
    names.find_map(|(name, scale)| is_time(name).then_some(scale))
}

pub(super) fn is_time_field(name: &str) -> bool {
    use Field::{End, Start, Time};
    matches!(Field::named(name), Some(Start | End | Time))
}

/// Parses a number, a date or a time of day, into billionths of its unit. The unit of a date is the
/// second.
pub(super) fn parse_time(value: &Value) -> Option<RawTime> {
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
            let (local, zone) = split_zone(text)?;
            let micros = datetime::parse_cell(local).or_else(|| datetime::parse_datetime(local))?;
            // The parsers stop at microseconds, so add the last three of the nine decimals.
            let extra_nanos = billionths(fraction_of(local)) % 1_000;
            let nanos = RawTime::from(micros) * 1_000 + extra_nanos;
            Some(nanos - RawTime::from(zone_offset(zone).unwrap_or(0)) * UNIT)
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
            Some((RawTime::from(seconds) * 1_000_000_000 + RawTime::from(nanos)) * UNIT)
        }
        _ => None,
    }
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
fn decimals(value: &Value) -> u8 {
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
pub(super) fn parse_number(value: &Value) -> Option<f64> {
    parse_time(value).map(|time| time as f64 / UNIT as f64)
}

/// The number of units in a second, if the number is a time since 1970 between 2001 and 2128.
pub(super) fn epoch_ticks_per_second(time: f64) -> Option<f64> {
    let is_recent = |ticks: &f64| (1e9..5e9).contains(&(time / ticks));
    [1.0, 1e3, 1e6, 1e9].into_iter().find(is_recent)
}

/// Splits a date or a time of day from its zone, which may be empty.
fn split_zone(text: &str) -> Option<(&str, &str)> {
    let rest = text[text.find(':')?..].trim_start_matches(|it: char| "0123456789:., ".contains(it));
    let halves = ["AM", "PM", "am", "pm", "A.M.", "P.M.", "a.m.", "p.m."];
    let zone = halves.iter().find_map(|half| rest.strip_prefix(half));
    let zone = zone.unwrap_or(rest).trim_start();
    // Text in upper case counts as a zone even if it is unknown, and text in lower case only if it
    // is known.
    let is_zone = !zone.starts_with(char::is_lowercase) || zone_offset(zone).is_some();
    is_zone.then(|| (&text[..text.len() - zone.len()], zone))
}

/// The seconds by which a zone is ahead of UTC, unless its name is unknown or ambiguous.
fn zone_offset(zone: &str) -> Option<i64> {
    let by_name = || synonyms::meaning("zone", &normalize(zone));
    let offset = zone.find(['+', '-']).map(|sign| &zone[sign..]);
    offset.or_else(by_name).map(datetime::utc_offset)
}

/// Returns true if `number` is the end of a call rather than its duration. A field such as
/// `responseTime` may hold either. The number is an end if `begin` is a time since 1970, and the
/// number is not below it.
pub(super) fn is_timestamp(begin: Option<RawTime>, number: &Value) -> bool {
    // Any recent time since 1970 is above this, even in seconds.
    begin >= Some(100_000_000 * UNIT) && parse_time(number) >= begin
}

/// Returns true if an end is a placeholder for a call that never completed. Programs write two
/// kinds:
///
/// - The largest integer.
/// - Zero or less, such as `0`, `-1` or `1970-01-01`. This counts only if the start is later.
pub(super) fn is_unset_end(start: &Value, end: &Value) -> bool {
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

/// The properties that the times of a file share.
#[derive(Debug, Default)]
pub(super) struct Clock {
    /// True if some time is not a plain whole number: it has a fraction, or is a date.
    has_fractions: bool,
    /// The first date with slashes.
    first_date: Option<String>,
    /// The first date in which either number may be the month, such as `03/04/2026`.
    unclear_date: Option<String>,
    /// The zone of the first date or time of day; empty if that names none.
    first_zone: Option<String>,
    /// True if some time is only a time of day, such as `23:59:58`.
    pub(super) lacks_dates: bool,
    /// The number of decimals that each client's times have.
    pub(super) resolution: Resolution,
    /// The places where a client's time goes back.
    pub(super) steps: steps::ClockSteps,
    /// The time fields of the latest call with a duration.
    pub(super) latest_fields: Option<Arc<TimeFields>>,
    /// A note on how the units were inferred.
    note_on_units: Option<String>,
}

impl Clock {
    /// Returns true if [`Clock::normalize`] takes the times for seconds, and converts them to
    /// nanoseconds.
    pub(super) fn has_fractions(&self) -> bool {
        self.has_fractions
    }

    /// Parses a time. Refuses one that cannot be compared with the earlier ones.
    pub(super) fn read(&mut self, value: &Value, place: Position) -> ParseResult<Option<RawTime>> {
        let Some(time) = parse_time(value) else {
            return Ok(None);
        };
        let text = value.field("$date").unwrap_or(value).as_text();
        // Fractions and dates both arrive as texts.
        self.has_fractions |= text.is_some();
        let Some((local, zone)) = text.and_then(split_zone) else {
            return Ok(Some(time));
        };
        let first = self.first_zone.get_or_insert_with(|| zone.to_owned());
        // Times in different zones can be compared only if both offsets are known.
        if first != zone && zone_offset(first).and(zone_offset(zone)).is_none() {
            let earlier = match first.is_empty() {
                true => "without a zone".to_owned(),
                false => format!("in {first}"),
            };
            return Err(place.expected(format!(
                "an offset such as +01:00 or Z in every time, because {value} cannot be compared \
                 with an earlier time {earlier}"
            )));
        }
        self.check_date(local, place)?;
        // A time of day counts from 0. The offset of its zone can move it into a second day.
        self.lacks_dates |= time < 2 * DAY;
        Ok(Some(time))
    }

    /// Handles a log without dates that passes midnight. Returns a note if it has changed the
    /// times.
    ///
    /// Picture the times on a dial of 24 hours. The log is taken to begin after the largest gap on
    /// that dial. Take 23:58, 23:59 and 00:01. The gap across midnight is 2 minutes, and the gap
    /// from 00:01 to 23:58 is far larger. So the log begins at 23:58, and 00:01 moves to the next
    /// day. If no gap stands out, the result is an error.
    pub(super) fn pass_midnight(&self, records: &mut [OpRecord]) -> ParseResult<Option<String>> {
        const HOUR: RawTime = DAY / 24;

        // The list stays empty for a log with dates.
        let undated = all_times(records).filter(|_| self.lacks_dates);
        let mut times: Vec<RawTime> = undated.map(|it| *it).collect();
        times.sort_unstable();
        let gaps_with_ends = times.windows(2).map(|it| (it[1] - it[0], it[1]));
        let Some((largest_inner_gap, after_gap)) = gaps_with_ends.max() else {
            return Ok(None);
        };
        let midnight_gap = DAY - (times[times.len() - 1] - times[0]);

        // The log lies within one day if the gap across midnight is the largest, and at least an
        // hour. A gap of six hours there is enough even if another is larger.
        let is_within_one_day = midnight_gap >= largest_inner_gap.clamp(HOUR, 6 * HOUR);
        // Times that span more than two days are not just times of day.
        let spans_days = midnight_gap < -DAY;
        if is_within_one_day || spans_days {
            return Ok(None);
        }

        // To mark the log's beginning, the inner gap must stand out clearly.
        if largest_inner_gap < (2 * midnight_gap).max(HOUR) {
            let expected = "dates with the times, because these may pass midnight";
            return Err(records[0].place.expected(expected));
        }
        for time in all_times(records).filter(|time| **time < after_gap) {
            *time += DAY;
        }
        let note = "the times have no dates, and were taken to pass midnight";
        Ok(Some(note.to_owned()))
    }

    /// Refuses a log that spans several days if day and month can be confused in one of its dates.
    fn check_date(&mut self, time: &str, place: Position) -> ParseResult<()> {
        let date = time.split_whitespace().next().unwrap_or_default();
        const NO_MONTH: u32 = 99;
        let mut parts = date.split('/').map(|part| part.parse().unwrap_or(NO_MONTH));
        let (Some(one), Some(two), Some(_)) = (parts.next(), parts.next(), parts.next()) else {
            return Ok(());
        };
        if one <= 12 && two <= 12 && one != two {
            self.unclear_date.get_or_insert_with(|| date.to_owned());
        }
        let first = self.first_date.get_or_insert_with(|| date.to_owned());
        match &self.unclear_date {
            Some(unclear) if first != date => Err(place.expected(format!(
                "dates such as 2026-12-20, because it is unclear which number in {unclear} is the month"
            ))),
            _ => Ok(()),
        }
    }

    /// Converts all times to those of events, which are whole and not negative. Times with
    /// fractions count as seconds, unless they are too large for that. Returns the new zero and the
    /// divisor.
    pub(super) fn normalize(&self, records: &mut [OpRecord]) -> (RawTime, RawTime) {
        // If some times are negative, the earliest becomes the new zero.
        let zero = all_times(records).fold(0, |least, it| RawTime::min(least, *it));
        let latest = all_times(records).fold(zero, |most, it| most.max(*it));
        // Keep as many decimals as fit: `i64::MAX` is about 9.2e18.
        let divisor = match (latest - zero) / UNIT {
            0..9_200_000_000 if self.has_fractions => 1,
            0..9_200_000_000_000 if self.has_fractions => 1_000,
            0..9_200_000_000_000_000 if self.has_fractions => 1_000_000,
            _ => UNIT,
        };
        for time in all_times(records) {
            *time = ((*time - zero) / divisor).min(u64::MAX.into());
        }
        (zero, divisor)
    }
}

/// Converts the times of all records to those of events, and refuses impossible ones. Returns notes
/// for the report. `are_whole` is true if each record is a whole operation, rather than a single
/// event.
///
/// The conclusions go into `parsed.decisions`. The module `order` needs them to decide which calls
/// may overlap, and reports need them to show times as they were written.
pub(super) fn settle(
    records: &mut [OpRecord],
    are_whole: bool,
    parsed: &mut RecordSet,
) -> ParseResult<Vec<String>> {
    let midnight = match parsed.clock.pass_midnight(records) {
        // Separate events also have the order of their lines, so this is no error for them.
        Err(_) if !are_whole => None,
        note => note?,
    };
    let durations = durations::apply(records, parsed)?;
    parsed.clock.note_on_units.clone_from(&durations.note);
    let (zero, divisor) = parsed.clock.normalize(records);

    parsed.decisions.time_scale = (zero, divisor);
    parsed.decisions.duration_scale = durations.scale;
    // A *suspected step* is a tick that the times suggest, but do not prove. If all times are 15 ms
    // apart, the clock may be that coarse, or the clients may just be paced.
    parsed.decisions.suspected_step = durations.suspected_step;
    // The *slack* is the most by which a time that was computed from a rounded duration may be off.
    // If the file has the ends, the computed times are the starts.
    parsed.decisions.slack = match u64::try_from(durations.slack / divisor).unwrap_or(u64::MAX) {
        0 => Slack::None,
        width if durations.are_from_ends => Slack::OfBegins(width),
        width => Slack::OfEnds(width),
    };

    let is_reversed = |it: &&OpRecord| it.end.is_some() && it.end < it.begin;
    if let Some(wrong) = records.iter().find(is_reversed) {
        return Err(wrong.place.expected("an end that is not before the start"));
    }

    let mut notes = Vec::from_iter(durations.note.into_iter().chain(midnight));
    if durations.slack > 0 {
        notes.push(
            "times and durations are rounded, so each call counts as a tick longer".to_owned(),
        );
    }
    Ok(notes)
}

/// A time after [`Clock::normalize`].
pub(super) fn event_time(time: Option<RawTime>) -> u64 {
    time.unwrap_or(0) as u64
}

fn all_times(records: &mut [OpRecord]) -> impl Iterator<Item = &mut RawTime> {
    let both = records.iter_mut().map(|it| [&mut it.begin, &mut it.end]);
    both.flatten().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_times_of_a_file_have_one_unit() {
        let settled = |written: &[&str]| {
            let value = |text: &&str| text.parse().map_or_else(|_| Value::from(*text), Value::Int);
            let mut clock = Clock::default();
            let record = |text| OpRecord {
                begin: clock
                    .read(&value(text), Position::default())
                    .expect("comparable"),
                ..OpRecord::default()
            };
            let mut records: Vec<OpRecord> = written.iter().map(record).collect();
            clock.pass_midnight(&mut records).expect("a clear pause");
            clock.normalize(&mut records);
            records.iter().filter_map(|it| it.begin).collect::<Vec<_>>()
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
        let moments = settled(&["2026-12-20T03:14:51Z", "2026-12-20 03:14:50,5 UTC"]);
        assert!(moments[0] > moments[1], "{moments:?}");
        assert_eq!(settled(&["noon"]), [0; 0]);
        assert_eq!(settled(&["-30", "-5", "2"]), [0, 25, 32]);
        let day = settled(&["06:30:00", "20:00:00"]);
        assert!(day[0] < day[1], "{day:?}");
        for (earlier, later) in [
            ("23:59:59", "00:00:01"),
            ("11:59:59 PM", "12:00:01 AM"),
            ("2026-02-03 11:59:59 AM", "2026-02-03 12:00:01 PM"),
            ("2026-02-03 12:59:59 PM", "2026-02-03 01:00:01 PM"),
            ("2026-02-03 15:00:00 CET", "2026-02-03 14:00:02 WET"),
            ("2026-02-03 15:00:00 +0100 CET", "2026-02-03T14:00:02Z"),
            ("2026-02-03 15:00:00 UTC+1", "2026-02-03 09:00:02 EST"),
            ("2026-02-03 15:00:00 IST", "2026-02-03 15:00:02 IST"),
        ] {
            let (forth, back) = (settled(&[earlier, later]), settled(&[later, earlier]));
            assert_eq!(
                [forth[1] - forth[0], back[0] - back[1]],
                [2_000_000_000; 2],
                "{earlier}"
            );
        }
    }
}
