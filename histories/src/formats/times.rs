//! When operations began and ended, as people write it.
//!
//! Times are held in millionths of the file's unit until all are known. A missing start or end is
//! assumed to be as far away as possible, so that no possible order is excluded.

use std::collections::HashMap;

use super::ambiguity;
use super::calls::CallSpan;
use super::fields::{Field, OpRecord};
use super::source::{ParseResult, Position};
use crate::synonyms::{self, normalize};
use crate::{Value, datetime};

/// A time in millionths of the unit of its file; after [`Clock::normalize`], that of an event.
pub(super) type RawTime = i128;

const MILLION: RawTime = 1_000_000;
const DAY: RawTime = 86_400 * MILLION;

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
    use Field::{End, Start, Time};
    matches!(Field::named(name), Some(Start | End | Time))
}

pub(super) fn parse_time(value: &Value) -> Option<RawTime> {
    match value {
        Value::Int(number) => Some(RawTime::from(*number) * MILLION),
        Value::Text(_) => {
            // As PowerShell writes dates.
            let text = value.as_text()?.trim().trim_start_matches("/Date(");
            let text = text.trim_end_matches(")/");
            if let Ok(whole) = text.parse() {
                return parse_time(&Value::Int(whole));
            }
            // A comma is what some spreadsheets write.
            if let Ok(number) = text.replace(',', ".").parse::<f64>() {
                return (number.abs() < 1e20).then(|| (number * 1e6).round() as RawTime);
            }
            let (local, zone) = split_zone(text)?;
            let micros = datetime::parse_cell(local).or_else(|| datetime::parse_datetime(local))?;
            Some(RawTime::from(micros) - RawTime::from(zone_offset(zone).unwrap_or(0)) * MILLION)
        }
        // MongoDB's dates and numbers, and what Rust and protocol buffers write.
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
            Some((RawTime::from(seconds) * 1_000_000_000 + RawTime::from(nanos)) * MILLION)
        }
        _ => None,
    }
}

/// A time or a duration as it is written, or a date in seconds since 1970.
pub(super) fn parse_number(value: &Value) -> Option<f64> {
    parse_time(value).map(|time| time as f64 / MILLION as f64)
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
    let is_zone = !zone.starts_with(char::is_lowercase) || zone_offset(zone).is_some();
    is_zone.then(|| (&text[..text.len() - zone.len()], zone))
}

/// The seconds by which a zone is ahead of UTC, unless its name is unknown or ambiguous.
fn zone_offset(zone: &str) -> Option<i64> {
    let by_name = || synonyms::meaning("zone", &normalize(zone));
    let offset = zone.find(['+', '-']).map(|sign| &zone[sign..]);
    offset.or_else(by_name).map(datetime::utc_offset)
}

/// Whether a number beside a time of today is one as well, and not before it.
pub(super) fn is_timestamp(begin: Option<RawTime>, number: &Value) -> bool {
    begin >= Some(100_000_000 * MILLION) && parse_time(number) >= begin
}

/// What the times of a file have in common. Only their order decides a verdict.
#[derive(Debug, Default)]
pub(super) struct Clock {
    has_fractions: bool,
    /// The first date with slashes, and the first in which either number may be the month.
    first_date: Option<String>,
    unclear_date: Option<String>,
    first_zone: Option<String>,
    pub(super) lacks_dates: bool,
}

impl Clock {
    /// Whether [`Clock::normalize`] takes the times for seconds, and converts them to nanoseconds.
    pub(super) fn has_fractions(&self) -> bool {
        self.has_fractions
    }

    /// Parses a time. Refuses one that cannot be compared with the earlier ones.
    pub(super) fn read(&mut self, value: &Value, place: Position) -> ParseResult<Option<RawTime>> {
        let Some(time) = parse_time(value) else {
            return Ok(None);
        };
        let text = value.field("$date").unwrap_or(value).as_text();
        self.has_fractions |= text.is_some();
        let Some((local, zone)) = text.and_then(split_zone) else {
            return Ok(Some(time));
        };
        let first = self.first_zone.get_or_insert_with(|| zone.to_owned());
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
        self.lacks_dates |= time < 2 * DAY;
        Ok(Some(time))
    }

    /// Moves times of day to the next day if they pass midnight: the log begins after the longest
    /// pause of the day. Returns a note, or an error if no pause stands out.
    pub(super) fn pass_midnight(&self, records: &mut [OpRecord]) -> ParseResult<Option<String>> {
        let undated = all_times(records).filter(|_| self.lacks_dates);
        let mut times: Vec<RawTime> = undated.map(|it| *it).collect();
        times.sort_unstable();
        let Some((pause, first)) = times.windows(2).map(|it| (it[1] - it[0], it[1])).max() else {
            return Ok(None);
        };
        let night = DAY - (times[times.len() - 1] - times[0]);
        if night >= pause.clamp(DAY / 24, DAY / 4) || night < -DAY {
            return Ok(None);
        }
        if pause < (2 * night).max(DAY / 24) {
            let expected = "dates with the times, because these may pass midnight";
            return Err(records[0].place.expected(expected));
        }
        for time in all_times(records).filter(|time| **time < first) {
            *time += DAY;
        }
        let note = "the times have no dates, and were taken to pass midnight";
        Ok(Some(note.to_owned()))
    }

    /// Refuses unclear dates if there are several days.
    fn check_date(&mut self, time: &str, place: Position) -> ParseResult<()> {
        let date = time.split_whitespace().next().unwrap_or_default();
        let mut parts = date.split('/').map(|part| part.parse().unwrap_or(99_u32));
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

    /// Converts all times to those of events, which are whole and not negative. Times with fractions
    /// count as seconds, unless they are too large for that. Returns the new zero and the factor.
    pub(super) fn normalize(&self, records: &mut [OpRecord]) -> (RawTime, RawTime) {
        let zero = all_times(records).fold(0, |least, it| RawTime::min(least, *it));
        let latest = all_times(records).fold(zero, |most, it| most.max(*it));
        let factor = match (latest - zero) / MILLION {
            0..9_200_000_000 if self.has_fractions => 1_000 * MILLION,
            0..9_200_000_000_000 if self.has_fractions => MILLION,
            _ => 1,
        };
        for time in all_times(records) {
            *time = ((*time - zero) * factor / MILLION).min(u64::MAX.into());
        }
        (zero, factor)
    }
}

/// A time after [`Clock::normalize`].
pub(super) fn event_time(time: Option<RawTime>) -> u64 {
    time.unwrap_or(0) as u64
}

fn all_times(records: &mut [OpRecord]) -> impl Iterator<Item = &mut RawTime> {
    let both = records.iter_mut().map(|it| [&mut it.begin, &mut it.end]);
    both.flatten().flatten()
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
            Value::Map(_) => parse_time(value).map(|time| time as f64 / 1e15),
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

/// Gives whole operations their other end of which it is known how long they took. Returns the result
/// of [`unit_beside`].
pub(super) fn apply_durations(
    records: &mut [OpRecord],
    clock: &Clock,
) -> ParseResult<(f64, Option<String>)> {
    let (scale, note) = unit_beside(records, clock)?;
    for record in records {
        let Some(duration) = &record.extras().duration else {
            continue;
        };
        let span = match clock.has_fractions {
            true => (duration.number * scale * 1e6).ceil() as RawTime,
            false => (duration.number * scale).ceil() as RawTime * MILLION,
        };
        record.begin = record.begin.or(record.end.map(|end| end - span.max(0)));
        record.end = record.end.or(record.begin.map(|begin| begin + span.max(0)));
    }
    Ok((scale, note))
}

/// By what a duration is multiplied to be in the unit of the times beside it, and how that is known
/// if not by a name.
fn unit_beside(records: &[OpRecord], clock: &Clock) -> ParseResult<(f64, Option<String>)> {
    let Some((record, duration)) = with_durations(records).next() else {
        return Ok((1.0, None));
    };
    let time = record.begin.or(record.end).unwrap_or(0);
    let of_times = duration.scale.or(match time.abs() / MILLION {
        0..100_000_000 if !clock.has_fractions => None,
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
            ambiguity::ask_meaning(record.place, &question, name, &units)
        }
    }
}

fn with_durations(records: &[OpRecord]) -> impl Iterator<Item = (&OpRecord, &RawDuration)> {
    let records = records.iter();
    records.filter_map(|it| Some((it, it.extras().duration.as_ref()?)))
}

/// The only unit in which operations fill a good part of the time until their client begins the next,
/// and not more than that; as a multiple of that of the times, which have so many seconds.
fn infer_unit(records: &[OpRecord], times: f64) -> Option<(&'static str, f64)> {
    let call = |(it, took): (&OpRecord, &RawDuration)| {
        Some((it.client?, it.begin.or(it.end)? as f64 / 1e6, took.number))
    };
    let mut calls: Vec<_> = with_durations(records).filter_map(call).collect();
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
    let mut records: Vec<&mut OpRecord> = records.iter_mut().collect();
    let missing = records.iter().filter(|it| it.begin.is_none()).count();
    if missing > 0 {
        records.sort_by_key(|it| it.end);
        // When each client was free.
        let mut free: HashMap<u64, RawTime> = HashMap::new();
        for record in &mut records {
            let client = record.client_number();
            let since = client.and_then(|it| free.get(&it).copied());
            record.begin = record.begin.or(since).or(Some(0));
            free.extend(client.zip(record.end));
        }
        let which = match missing == records.len() {
            true => "operations have".to_owned(),
            false => format!("{missing} of {} operations have", records.len()),
        };
        let how = "each may have begun as soon as its client was free";
        return Some(format!("{which} no start: {how}"));
    }
    if records.len() < 2 || records.iter().any(|it| it.end.is_some()) {
        return None;
    }
    records.sort_by_key(|it| it.begin);
    let latest = records.last()?.begin;
    let mut next: HashMap<u64, RawTime> = HashMap::new();
    for record in records.into_iter().rev() {
        let client = record.client_number();
        record.end = client.and_then(|it| next.get(&it).copied()).or(latest);
        next.extend(client.zip(record.begin));
    }
    let how = "operations have no end: each may have lasted until its client began the next";
    Some(how.to_owned())
}

/// Describes a clock that orders little, because most operations share their start and their end
/// with those of another client. The flag is set if it orders next to nothing.
///
/// Sorts the calls by their times and clients.
pub(super) fn coarseness(calls: &mut [CallSpan]) -> Option<(String, bool)> {
    calls.sort_unstable_by_key(|it| (it.begin, it.end, it.client));
    let ticks = calls.chunk_by(|one, other| (one.begin, one.end) == (other.begin, other.end));
    let is_tie = |tick: &&[CallSpan]| {
        let (first, last) = (tick[0], tick[tick.len() - 1]);
        // Only made-up times are small.
        (Some(first.begin) == first.end || first.begin > 10_u64.pow(15))
            && tick.len() > 1
            && (first.client.is_none() || first.client != last.client)
    };
    let tied: usize = ticks.clone().filter(is_tie).map(<[_]>::len).sum();
    let ordered = calls
        .windows(2)
        .filter(|both| both[0].end < Some(both[1].begin));
    let (all, ordered) = (calls.len(), ordered.count());
    let text = format!(
        "the times are so coarse that only {ordered} of {all} operations began after the previous \
         one had ended; finer times may show a violation"
    );
    (all > 2 && tied * 2 > all).then(|| (text, ticks.count() <= 3))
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
