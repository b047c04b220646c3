//! The unit of the durations of a file, by their name or by the times beside them.

use super::durations::with_durations;
use super::{Clock, SCALES, UNIT, unit_of_field};
use crate::formats::ambiguity;
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;

/// The longest call fills at least this share of the time until its client's next one. Units are a
/// thousand apart, so at most one fits between the two limits.
const SHARE_MIN: f64 = 0.03;

/// Rounded times can make a call look longer than the time until the next one.
const SHARE_MAX: f64 = 2.0;

/// Each unit is this many times the next smaller one.
const UNIT_RATIO: f64 = 1000.0;

/// Fewer gaps between calls may look like anything.
const GAPS_MIN: usize = 8;

/// By what a duration is multiplied to be in the unit of the times beside it, and how that is known
/// if not by a name.
pub(super) fn unit_beside(
    records: &[OpRecord],
    clock: &Clock,
) -> ParseResult<(f64, Option<String>)> {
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
            let shares = shares_of_gaps(records);
            if let Some((unit, fits)) = shares.and_then(|shares| infer_unit(shares, times)) {
                let note = format!(
                    "`{name}` has the unit `{unit}`: no other unit fits the times beside it"
                );
                return Ok((fits, Some(note)));
            }
            let question = format!("what is the unit of `{name}`: seconds, milliseconds, …?");
            let units = possible_fields(shares, times);
            ambiguity::ask_meaning(record.place, &question, name, &units)
        }
    }
}

/// The only unit in which operations fill a good part of the time between their client's calls, and
/// not more than that; as a multiple of that of the times, which have so many seconds.
fn infer_unit(Shares { median, most }: Shares, times: f64) -> Option<(&'static str, f64)> {
    let mut units = SCALES.iter().map(|(name, unit)| (*name, unit / times));
    let (name, unit) = units.find(|(_, unit)| (SHARE_MIN..SHARE_MAX).contains(&(most * unit)))?;

    // One call that its client gave up on can outlast its gap by far. Too small a unit would then
    // shorten all other calls, and accuse a correct system.
    let fits_next_unit = median * unit * UNIT_RATIO < SHARE_MAX;
    if fits_next_unit && name != "s" {
        return None;
    }
    Some((name, unit))
}

/// The units to ask about. One in which most calls outlast their client's next call is wrong, and would
/// make so many calls overlap that their check takes all the time.
fn possible_fields(shares: Option<Shares>, times: f64) -> Vec<&'static str> {
    let mut fields = vec!["duration_s", "duration_ms", "duration_us", "duration_ns"];
    let is_too_large = |field: &str| {
        let unit = unit_of_field(field).expect("the name has a unit") / times;
        shares.is_some_and(|shares| shares.median * unit >= SHARE_MAX)
    };
    while fields.len() > 2 && is_too_large(fields[0]) {
        fields.remove(0);
    }
    fields
}

/// Between the times of two successive calls of a client lies one duration. Its share is its number,
/// divided by the gap between those times.
#[derive(Clone, Copy)]
struct Shares {
    median: f64,
    most: f64,
}

/// `None` if there are too few calls to tell.
fn shares_of_gaps(records: &[OpRecord]) -> Option<Shares> {
    let mut calls = Vec::new();
    for (record, duration) in with_durations(records) {
        if let (Some(client), Some(time)) = (record.client, record.begin.or(record.end)) {
            calls.push(TimedCall {
                client,
                time: time as f64 / UNIT as f64,
                is_at_start: record.begin.is_some(),
                duration: duration.number,
            });
        }
    }
    calls.sort_by(|one, other| {
        one.client
            .cmp(&other.client)
            .then(one.time.total_cmp(&other.time))
    });

    let mut shares = Vec::new();
    for pair in calls
        .windows(2)
        .filter(|pair| pair[0].client == pair[1].client)
    {
        let (earlier, later) = (&pair[0], &pair[1]);
        let between = if earlier.is_at_start { earlier } else { later };
        shares.push(between.duration / (later.time - earlier.time).max(1e-9));
    }
    if shares.len() < GAPS_MIN {
        return None;
    }

    shares.sort_by(f64::total_cmp);
    Some(Shares {
        median: shares[shares.len() / 2],
        most: shares[shares.len() - 1],
    })
}

struct TimedCall<Client> {
    client: Client,
    time: f64,
    /// Otherwise the time is that of its end.
    is_at_start: bool,
    duration: f64,
}
