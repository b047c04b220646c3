//! Parses the times of an imported log, in the many forms that people write, and converts them to
//! the whole numbers that events have. Only the order of times decides a verdict, so the real unit
//! need not be known.
//!
//! A time has two scales, although its type is `RawTime` in both:
//!
//! 1. While the rows are read, it is a fixed-point number with nine decimals: the written number
//!    multiplied by `UNIT`. A date counts as seconds since 1970.
//! 2. After `settle`, it is the time of an event. The decimals remain only if the file has any.
//!
//! | the file has | scale 1 | scale 2 |
//! |---|---|---|
//! | `3` and `4` | 3,000,000,000 and 4,000,000,000 | 3 and 4 |
//! | `3.5` and `4` | 3,500,000,000 and 4,000,000,000 | unchanged, and so read as nanoseconds |
//!
//! | module | job |
//! |---|---|
//! | `parse` | parses one written value |
//! | `clock` | collects the facts about all times of a log, and converts them to scale 2 |
//! | `midnight` | repairs times of day that pass midnight |
//! | `durations` | computes the other end of a call that has one time and a duration |
//! | `duration_unit`, `fit` | infer the unit of those durations |
//! | `resolution` | infers the *tick* of the clock: the smallest difference that it can show |
//! | `steps` | notices that the clock was set back during the test |

mod clock;
mod duration_unit;
mod durations;
mod fit;
mod midnight;
mod parse;
mod resolution;
mod steps;

pub(super) use self::clock::{Clock, TimeScale};
pub(super) use self::duration_unit::{DurationScale, TimeFields, WrittenTime};
pub(super) use self::durations::RawDuration;
use self::parse::decimals;
pub(super) use self::parse::{is_timestamp, is_unset_end, parse_number, parse_time};
pub(super) use self::resolution::decimal_tick;
use super::fields::{Field, OpRecord, RecordSet};
use super::order::Slack;
use super::source::ParseResult;
use crate::synonyms::{self, normalize};

/// A time in billionths of the unit of its file. After `settle`, the time of an event.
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

/// The number of units in a second, if the number is a time since 1970 between 2001 and 2128.
pub(super) fn epoch_ticks_per_second(time: f64) -> Option<f64> {
    let is_recent = |ticks: &f64| (1e9..5e9).contains(&(time / ticks));
    [1.0, 1e3, 1e6, 1e9].into_iter().find(is_recent)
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
    let scale = parsed.clock.normalize(records);

    parsed.decisions.time_scale = scale;
    parsed.decisions.duration_scale = durations.scale;
    parsed.decisions.suspected_tick = durations.suspected_step;
    parsed.decisions.slack = slack_of(durations.slack / scale.divisor, durations.are_from_ends);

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

/// Describes by how much the times that were computed from rounded durations may be off. With
/// `are_from_ends`, the file has the ends, so the computed times are the starts.
fn slack_of(width: RawTime, are_from_ends: bool) -> Slack {
    match u64::try_from(width).unwrap_or(u64::MAX) {
        0 => Slack::None,
        width if are_from_ends => Slack::OfBegins(width),
        width => Slack::OfEnds(width),
    }
}

/// Returns a time after `settle` in the type that events have.
pub(super) fn event_time(time: Option<RawTime>) -> u64 {
    time.unwrap_or(0) as u64
}

fn all_times(records: &mut [OpRecord]) -> impl Iterator<Item = &mut RawTime> {
    let both = records.iter_mut().map(|it| [&mut it.begin, &mut it.end]);
    both.flatten().flatten()
}
