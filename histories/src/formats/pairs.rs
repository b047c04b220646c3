//! Pass 3: each begin meets its end.
//!
//! What is left out is filled in where there is one sensible reading, and a note says how it was
//! taken. Whole operations are put into the order of their times; begins and ends stay in that of
//! the file.

use std::collections::HashMap;

use rustc_hash::FxHashMap;

use super::fields::RecordPart::{Begin, End, Whole};
use super::fields::{OpRecord, RecordSet, is_transaction, missing_function};
use super::source::{ParseResult, Position};
use super::times::RawTime;
use super::{ambiguity, times};
use crate::objects::is_query;
use crate::{History, Process, Value};

/// The records of a file, and where each operation begins.
pub(super) struct PairedRecords {
    pub(super) records: Vec<OpRecord>,
    /// The begin of each end; of others themselves.
    pub(super) begins: Vec<Option<usize>>,
    pub(super) are_whole: bool,
    /// Whether clients were made up, since no record names one.
    pub(super) has_made_up: bool,
}

/// Pairs the records of a file, and notes its decisions in `history`.
pub(super) fn pair_records(
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<PairedRecords> {
    let mut records = std::mem::take(&mut parsed.records);
    let is_whole = |record: &&OpRecord| record.part == Whole && !record.is_nemesis();
    let first = records.iter().find(is_whole);
    if let (Some(first), Some(other)) = (first, records.iter().find(|it| it.part != Whole)) {
        let place = Position::of_line(first.place.line.max(other.place.line));
        let expected = "a start and an end for every operation, or a type for every one";
        return Err(place.expected(expected));
    }
    let are_whole = first.is_some();
    let has_made_up = lack_clients(&records) && !records.iter().any(is_begin);
    match are_whole {
        true => resolve_times(&mut records, parsed, history)?,
        false => resolve_events(&mut records, parsed, history)?,
    }
    parsed.decisions.are_whole = are_whole;
    parsed.decisions.has_made_up = has_made_up;

    if let Some(earlier) = &mut parsed.earlier {
        records.splice(..0, earlier.open.drain(..));
    }
    let begins = find_begins(&records);
    for (record, begin) in records.iter().zip(&begins) {
        // An end need not repeat what is done, if its begin says it.
        if record.f.is_empty() && begin.is_none_or(|begin| records[begin].f.is_empty()) {
            return Err(missing_function(record.place));
        }
    }
    Ok(PairedRecords {
        records,
        begins,
        are_whole,
        has_made_up,
    })
}

fn is_begin(record: &OpRecord) -> bool {
    record.part == Begin
}

fn lack_clients(records: &[OpRecord]) -> bool {
    records.iter().any(|it| it.client.is_none())
}

pub(super) fn find_begins(records: &[OpRecord]) -> Vec<Option<usize>> {
    let mut open: FxHashMap<Option<Process>, usize> = FxHashMap::default();
    let begin = |(place, record): (usize, &OpRecord)| match record.part {
        Whole => Some(place),
        Begin => {
            open.insert(record.client, place);
            Some(place)
        }
        End => open.remove(&record.client),
    };
    records.iter().enumerate().map(begin).collect()
}

/// Gives the times of whole operations one unit, fills in those that are missing, and refuses
/// those that cannot be meant.
fn resolve_times(
    records: &mut [OpRecord],
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    let clock = &parsed.clock;
    let midnight = clock.pass_midnight(records)?;
    let (duration_scale, unit) = times::apply_durations(records, clock)?;
    parsed.decisions.duration_scale = duration_scale;
    parsed.decisions.time_scale = clock.normalize(records);

    let is_reversed = |it: &&OpRecord| it.end.is_some() && it.end < it.begin;
    if let Some(wrong) = records.iter().find(is_reversed) {
        return Err(wrong.place.expected("an end that is not before the start"));
    }
    if records.len() > 1 && records.iter().all(|it| it.end.is_none()) {
        ambiguity::ask_for_ends(records, records[0].place)?;
    }
    let earlier = parsed.earlier.as_ref().map_or(0, |it| it.calls);
    let count = earlier + records.iter().filter(|it| !it.is_nemesis()).count();
    let sorted = || format!("{count} operations were sorted by their start and end times");
    let filled = times::fill_missing(records);
    parsed.decisions.lacks_ends = filled.is_some();
    history.add_note(filled.unwrap_or_else(sorted));
    history.notes.extend(unit.into_iter().chain(midnight));
    Ok(())
}

/// Settles records of which each is one end of an operation.
fn resolve_events(
    records: &mut Vec<OpRecord>,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    // Without a clear pause, the order of the file counts.
    let midnight = parsed.clock.pass_midnight(records).unwrap_or_default();
    history.notes.extend(midnight);
    parsed.decisions.time_scale = parsed.clock.normalize(records);
    let (have_begins, is_nobodys) = (records.iter().any(is_begin), lack_clients(records));
    if is_nobodys {
        if let Some([_, second]) = records.windows(2).find(|both| both.iter().all(is_begin)) {
            ambiguity::ask_for_clients(records, second.place)?;
        }
        for (record, number) in records.iter_mut().zip(0..) {
            record.client = Some(Process::Client(if have_begins { 0 } else { number }));
        }
        if have_begins {
            history.add_note("no operation names its process, so all count as one client's");
        }
    }
    if !have_begins && !records.is_empty() {
        parsed.decisions.lacks_ends = true;
        begin_all(records);
        history.add_note(match is_nobodys {
            true => "operations have no start: all may have overlapped",
            false => {
                "operations have no start: each may have begun as soon as its process was free"
            }
        });
    } else if parsed.earlier.is_none()
        && !parsed.is_indexed
        && records.iter().all(|it| it.begin.is_some())
    {
        order_joined(records, history);
    }
    Ok(())
}

/// Begins every operation of which the end alone is there: as early as it may have been, which
/// is when its client was free.
fn begin_all(records: &mut Vec<OpRecord>) {
    let ends = std::mem::take(records);
    // Of each client the place behind which its next operation may begin.
    let mut free: HashMap<Option<Process>, usize> = HashMap::new();
    let mut begins: Vec<Vec<OpRecord>> = ends.iter().map(|_| Vec::new()).collect();
    for (place, end) in ends.iter().enumerate().filter(|(_, it)| !it.is_nemesis()) {
        let after = free.insert(end.client, place + 1).unwrap_or(0);
        begins[after].push(begin_of(end));
    }
    for (begins, end) in begins.into_iter().zip(ends) {
        records.extend(begins);
        records.push(end);
    }
}

/// Puts logs of several clients that stand behind each other into the order of their times.
fn order_joined(records: &mut [OpRecord], history: &mut History) {
    let time = |record: &OpRecord| record.begin.unwrap_or(0);
    let joined = count_joins(records.iter().map(|it| (it.client_number(), time(it))));
    if joined == 0 {
        history.doubt = running_back(records.iter().map(time)).map(|back| {
            format!(
                "on line {}, the time jumps back by more than a quarter of the whole history",
                records[back].place.line
            )
        });
        return;
    }

    records.sort_by_key(time);
    history.add_note(format!(
        "the file joins {} logs, each of which begins before the previous one ends; they were \
         sorted by time",
        joined + 1
    ));
}

/// Counts the places where a new log begins, by the client and the time of each event.
///
/// A file of one clock has none: published ones run back by up to a millisecond here and
/// there. Where logs were joined, every client stands in one of them, and the next log begins
/// far before the end of the one before.
pub(super) fn count_joins(events: impl Iterator<Item = (Option<u64>, RawTime)> + Clone) -> usize {
    let mut last = FxHashMap::default();
    for (place, (client, _)) in events.clone().enumerate() {
        last.insert(client, place);
    }
    last.remove(&None);

    // The last place of the clients of the log that is read, and its times.
    let (mut until, mut begun, mut ended) = (0, RawTime::MAX, 0);
    let mut joined = 0;
    for (place, (client, time)) in events.enumerate() {
        let back = ended - time;
        // Less is a clock that several threads read.
        if place > until && back > 0 && back >= (ended - begun) / 2 {
            joined += 1;
            (begun, ended) = (RawTime::MAX, 0);
        }
        (begun, ended) = (begun.min(time), ended.max(time));
        until = until.max(last.get(&client).copied().unwrap_or(0));
    }
    joined
}

/// Shorter files say nothing of their clock.
const JITTER: RawTime = 100_000_000;

/// Where times run back so far that no clock does it, if they do somewhere.
pub(super) fn running_back(mut times: impl Iterator<Item = RawTime> + Clone) -> Option<usize> {
    let span = times.clone().max()? - times.clone().min()?;
    let mut latest = 0;
    times.position(|time| {
        latest = latest.max(time);
        latest - time > span / 4 && span >= JITTER
    })
}

/// The begin of an operation of which only the end is there.
fn begin_of(end: &OpRecord) -> OpRecord {
    OpRecord {
        place: end.place,
        client: end.client,
        part: Begin,
        f: end.f.clone(),
        key: end.key.clone(),
        value: end.value.as_ref().map(|result| argument_of(&end.f, result)),
        begin: end.begin,
        ..OpRecord::default()
    }
}

/// What was asked of what became of it.
pub(super) fn argument_of(f: &str, result: &Value) -> Value {
    let is_read = |name: &Value| matches!(name, Value::Text(name) if name == "r" || name == "read");
    let invoked = |micro: &Value| match micro {
        Value::List(parts) if parts.first().is_some_and(is_read) => {
            Value::List(parts.iter().take(2).cloned().chain([Value::Null]).collect())
        }
        other => other.clone(),
    };
    match result {
        Value::List(micros) if is_transaction(result) => {
            Value::List(micros.iter().map(invoked).collect())
        }
        _ if is_query(f) => Value::Null,
        other => other.clone(),
    }
}
