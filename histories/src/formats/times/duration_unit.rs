//! The unit of the durations of a file, by their name or by the times beside them.

use super::durations::{RawDuration, with_durations};
use super::{Clock, SCALES, UNIT, unit_of_field};
use crate::formats::ambiguity;
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;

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
