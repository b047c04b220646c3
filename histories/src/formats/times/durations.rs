//! Computes the other end of a call from its duration.
//!
//! Both numbers are rounded, so their sum can lose a tick: a call from 104.9 to 107.8 is logged as 104 and
//! 2. The other end is therefore the furthest time that the clock can have shown.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Clock, RawTime, SCALES, UNIT, decimals, parse_time, unit_of_field};
use crate::Value;
use crate::formats::ambiguity;
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;

/// With fewer calls, a common factor of their times may be chance, or the taste of their author.
const CALLS_FOR_STEP_MIN: usize = 16;

/// How long something took, as it is written.
#[derive(Clone, Debug)]
pub(in crate::formats) struct RawDuration {
    number: f64,
    /// What its last digit counts.
    tick: f64,
    /// The nanoseconds of the unit that is written after it, or 0.
    own_unit: u32,
    /// The field that says it.
    name: String,
    /// Of how many seconds the times beside it are multiples, if a name says it.
    scale: Option<f64>,
}

impl RawDuration {
    pub(in crate::formats) fn new(value: &Value, name: &str, scale: Option<f64>) -> Option<Self> {
        let with_unit = value.as_text().and_then(parse_seconds);
        let name = with_unit.map_or(name, |_| "duration_s").to_owned();
        let tick = match value {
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
                Value::Map(_) => parse_time(value).map(|time| time as f64 / 1e18),
                _ => None,
            })?;
        Some(RawDuration {
            number,
            tick,
            own_unit: with_unit.map_or(0, |(_, unit)| (unit * 1e9).round() as u32),
            name,
            scale,
        })
    }
}

/// The number in a text such as Go's `1.5ms`, and how many seconds its unit has.
fn parse_seconds(text: &str) -> Option<(f64, f64)> {
    let text = text.trim();
    // Java's `PT0.005S`, and .NET's `00:00:00.005`.
    let clock = text.strip_prefix("PT").and_then(|it| it.strip_suffix('S'));
    if let Some(seconds) = clock.or(text.contains(':').then_some(text)) {
        let parts = seconds.split([':', 'H', 'M']).map(str::parse::<f64>);
        let sum = |sum: Option<f64>, part: Result<f64, _>| Some(sum? * 60.0 + part.ok()?);
        return parts.fold(Some(0.0), sum).zip(Some(1.0));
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
    (number >= 0.0).then_some((number, scale))
}

/// How the durations of a file were read.
#[derive(Default)]
pub(super) struct Durations {
    /// The result of [`unit_beside`].
    pub(super) scale: f64,
    pub(super) note: Option<String>,
    /// How far a computed time may be from the one that the clock has shown.
    pub(super) slack: RawTime,
    pub(super) are_from_ends: bool,
}

/// Gives each call with a duration its other end.
pub(super) fn apply(records: &mut [OpRecord], clock: &Clock) -> ParseResult<Durations> {
    let (scale, note) = unit_beside(records, clock)?;
    let to_time = |number: f64| (number * scale * UNIT as f64).round().clamp(0.0, 1e30) as RawTime;
    if with_durations(records).next().is_none() {
        return Ok(Durations::default());
    }

    let [clock_step, duration_step] = find_steps(records, clock, &to_time);
    let tick = clock.resolution.finest_tick().max(clock_step);
    let lasting = with_durations(records).filter(|(_, it)| it.number > 0.0);
    let has_spans = FxHashSet::from_iter(lasting.map(|(record, _)| record.client));
    let mut roundings = FxHashMap::default();
    for (record, duration) in with_durations(records) {
        // Zeros have lost their decimals by now. Those of the times in their unit stand in.
        let last_digit = if scale == 1.0 && !has_spans.contains(&record.client) {
            tick
        } else {
            to_time(duration.tick)
        };
        let finest = roundings
            .entry((record.client, duration.own_unit))
            .or_insert(RawTime::MAX);
        *finest = last_digit.max(duration_step).max(1).min(*finest);
    }
    let in_whole_ticks = |span: RawTime| (span + tick - 1) / tick * tick;

    let mut are_from_ends = false;
    for record in records {
        let Some(duration) = &record.extras().duration else {
            continue;
        };
        let span = in_whole_ticks(
            to_time(duration.number) + roundings[&(record.client, duration.own_unit)],
        );
        are_from_ends |= record.begin.is_none();
        record.begin = record.begin.or(record.end.map(|end| end - span));
        record.end = record.end.or(record.begin.map(|begin| begin + span));
    }

    // A duration that was rounded up has gained what the others have lost.
    let slack = 2 * in_whole_ticks(roundings.into_values().max().unwrap_or(0));
    Ok(Durations {
        scale,
        note,
        slack,
        are_from_ends,
    })
}

/// The steps of the times and of the durations, if these are coarser than their digits, such as
/// milliseconds that are written as nanoseconds. A step is 0 if the file does not show one.
fn find_steps(
    records: &[OpRecord],
    clock: &Clock,
    to_time: &dyn Fn(f64) -> RawTime,
) -> [RawTime; 2] {
    let spans = Vec::from_iter(with_durations(records).map(|(_, it)| to_time(it.number)));
    let are_made_up = spans.iter().all(|span| *span == spans[0] && *span > 0);
    if spans.len() < CALLS_FOR_STEP_MIN || are_made_up {
        return [0, 0];
    }

    let times = Vec::from_iter(records.iter().filter_map(|it| it.begin.or(it.end)));
    let gaps = times.windows(2).map(|both| (both[1] - both[0]).abs());
    let of_times = gaps.fold(0, greatest_common_divisor);
    let of_both = spans.into_iter().fold(of_times, greatest_common_divisor);

    // Starts may also be regular because the calls are paced, but not to a thousandth of their gaps.
    let has_equal_times = FxHashSet::from_iter(&times).len() < times.len();
    if has_equal_times && of_times >= 1_000 * clock.resolution.finest_tick() {
        return [of_times, of_both];
    }
    [of_both; 2]
}

fn greatest_common_divisor(mut one: RawTime, mut other: RawTime) -> RawTime {
    while one != 0 {
        (one, other) = (other % one, one);
    }
    other
}

/// By what a duration is multiplied to be in the unit of the times beside it, and how that is known
/// if not by a name.
fn unit_beside(records: &[OpRecord], clock: &Clock) -> ParseResult<(f64, Option<String>)> {
    let Some((record, duration)) = with_durations(records).next() else {
        return Ok((1.0, None));
    };
    let time = record.begin.or(record.end).unwrap_or(0);
    let of_times = duration.scale.or(match time.abs() / UNIT {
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
        Some((
            it.client?,
            it.begin.or(it.end)? as f64 / UNIT as f64,
            took.number,
        ))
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
