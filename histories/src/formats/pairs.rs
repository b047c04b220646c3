//! Pass 3: each begin meets its end.
//!
//! What is left out is filled in where there is one sensible reading, and a note says how it was
//! taken. Whole operations are put into the order of their times; begins and ends stay in that of
//! the file.

use std::collections::HashMap;

use super::fields::RecordPart::{Begin, End, Whole};
use super::fields::{OpRecord, RecordSet, is_transaction, missing_field};
use super::source::{ParseResult, Position};
use super::times::RawTime;
use super::{ambiguity, times};
use crate::objects::is_query;
use crate::{Process, Value};

/// The records of a file, and where each operation begins.
#[derive(Default)]
pub(super) struct PairedRecords {
    pub(super) records: Vec<OpRecord>,
    /// The begin of each end; of others themselves.
    pub(super) begins: Vec<Option<usize>>,
    pub(super) are_whole: bool,
    pub(super) notes: Vec<String>,
    /// Why the order of the file may not be the one that is meant.
    pub(super) doubt: Option<String>,
    /// Whether clients were made up, since no record names one.
    pub(super) has_made_up: bool,
}

/// Pairs what the records of a file say.
pub(super) fn pair_records(parsed: &mut RecordSet) -> ParseResult<PairedRecords> {
    let mut pairs = PairedRecords {
        records: std::mem::take(&mut parsed.records),
        ..PairedRecords::default()
    };
    let is_whole = |record: &&OpRecord| record.part == Whole && !record.is_nemesis();
    let first = pairs.records.iter().find(is_whole);
    let mut others = pairs.records.iter().filter(|it| it.part != Whole);
    if let (Some(first), Some(other)) = (first, others.next()) {
        let place = Position::of_line(first.place.line.max(other.place.line));
        let expected = "a start and an end for every operation, or a type for every one";
        return Err(place.expected(expected));
    }
    pairs.are_whole = first.is_some();
    let is_nobodys = pairs.records.iter().any(|it| it.client.is_none());
    match pairs.are_whole {
        true => {
            pairs.resolve_times(parsed)?;
            pairs.has_made_up = is_nobodys;
        }
        false => pairs.resolve_events(parsed, is_nobodys)?,
    }
    pairs.begins = find_begins(&pairs.records);
    // An end need not repeat what is done, if its begin says it.
    let says_nothing = |(record, begin): &(&OpRecord, &Option<usize>)| {
        record.f.is_empty() && begin.is_none_or(|begin| pairs.records[begin].f.is_empty())
    };
    match pairs.records.iter().zip(&pairs.begins).find(says_nothing) {
        Some((record, _)) => Err(missing_field(
            record.place,
            "f",
            "what is done, such as read",
        )),
        None => Ok(pairs),
    }
}

fn find_begins(records: &[OpRecord]) -> Vec<Option<usize>> {
    let mut open: HashMap<Option<Process>, usize> = HashMap::new();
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

impl PairedRecords {
    fn add_note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    /// Gives the times of whole operations one unit, fills in those that are missing, and refuses
    /// those that cannot be meant.
    fn resolve_times(&mut self, parsed: &RecordSet) -> ParseResult<()> {
        let records = &mut self.records;
        let midnight = parsed.clock.pass_midnight(records)?;
        let unit_of_durations = times::apply_durations(records, &parsed.clock)?;
        parsed.clock.normalize(records);
        if let Some(wrong) = records
            .iter()
            .find(|it| it.end.is_some() && it.end < it.begin)
        {
            return Err(wrong.place.expected("an end that is not before the start"));
        }
        if let [first, _, ..] = &**records
            && records.iter().all(|it| it.end.is_none())
        {
            ambiguity::ask_for_ends(records, first.place)?;
        }
        let count = records.iter().filter(|it| !it.is_nemesis()).count();
        let filled = times::fill_missing(records);
        let sorted = || format!("{count} operations were sorted by their start and end times");
        self.add_note(filled.unwrap_or_else(sorted));
        self.notes
            .extend(unit_of_durations.into_iter().chain(midnight));
        Ok(())
    }

    /// Settles records of which each is one end of an operation.
    fn resolve_events(&mut self, parsed: &RecordSet, is_nobodys: bool) -> ParseResult<()> {
        let records = &mut self.records;
        let is_untimed = records.iter().any(|it| it.begin.is_none());
        // Without a clear pause, the order of the file counts.
        self.notes
            .extend(parsed.clock.pass_midnight(records).unwrap_or_default());
        parsed.clock.normalize(records);
        let is_begin = |it: &OpRecord| it.part == Begin;
        let have_begins = records.iter().any(is_begin);
        if is_nobodys {
            let mut both = records.windows(2);
            if let Some([_, second]) = both.find(|both| both.iter().all(is_begin)) {
                ambiguity::ask_for_clients(records, second.place)?;
            }
            for (number, record) in records.iter_mut().enumerate() {
                let number = if have_begins { 0 } else { number as u64 };
                record.client = Some(Process::Client(number));
            }
            if have_begins {
                self.add_note("no operation names its process, so all count as one client's");
            }
        }
        self.has_made_up = is_nobodys && !have_begins;
        if !have_begins && !self.records.is_empty() {
            self.begin_all(is_nobodys);
        } else if !parsed.is_indexed && !is_untimed {
            self.order_joined();
        }
        Ok(())
    }

    /// Begins every operation of which the end alone is there: as early as it may have been, which
    /// is when its client was free.
    fn begin_all(&mut self, is_nobodys: bool) {
        let ends = std::mem::take(&mut self.records);
        // Of each client the place behind which its next operation may begin.
        let mut free: HashMap<Option<Process>, usize> = HashMap::new();
        let mut begins: Vec<Vec<OpRecord>> = ends.iter().map(|_| Vec::new()).collect();
        for (place, end) in ends.iter().enumerate().filter(|(_, it)| !it.is_nemesis()) {
            let after = free.insert(end.client, place + 1).unwrap_or(0);
            begins[after].push(begin_of(end));
        }
        for (begins, end) in begins.into_iter().zip(ends) {
            self.records.extend(begins);
            self.records.push(end);
        }
        let who = match is_nobodys {
            true => "all may have overlapped",
            false => "each may have begun as soon as its process was free",
        };
        self.add_note(format!("operations have no start: {who}"));
    }

    /// Puts logs of several clients that stand behind each other into the order of their times.
    ///
    /// A file of one clock stays as it is: published ones run back by up to a millisecond here and
    /// there. Where logs were joined, every client stands in one of them, and the next log begins
    /// far before the end of the one before.
    fn order_joined(&mut self) {
        let time = |record: &OpRecord| record.begin.unwrap_or(0);
        let records = || self.records.iter().enumerate();
        let clients = records().filter(|(_, it)| !it.is_nemesis());
        let last: HashMap<_, _> = clients.map(|(place, it)| (it.client, place)).collect();
        // The last place of the clients of the log that is read, and its times.
        let (mut until, mut begun, mut ended) = (0, RawTime::MAX, 0);
        let mut joined = 0;
        for (place, record) in records() {
            let back = ended - time(record);
            // Less is a clock that several threads read.
            if place > until && back > 0 && back >= (ended - begun) / 2 {
                joined += 1;
                (begun, ended) = (RawTime::MAX, 0);
            }
            (begun, ended) = (begun.min(time(record)), ended.max(time(record)));
            until = until.max(last.get(&record.client).copied().unwrap_or(0));
        }
        if joined == 0 {
            self.doubt = running_back(&self.records);
            return;
        }
        self.records.sort_by_key(time);
        self.add_note(format!(
            "the file joins {} logs, each of which begins before the previous one ends; they were \
             sorted by time",
            joined + 1
        ));
    }
}

/// Shorter files say nothing of their clock.
const JITTER: RawTime = 100_000_000;

/// Where times run back so far that no clock does it, if they do somewhere.
fn running_back(records: &[OpRecord]) -> Option<String> {
    let times = || records.iter().filter_map(|it| it.begin);
    let span = times().max()? - times().min()?;
    let mut latest = 0;
    let back = times().position(|time| {
        latest = latest.max(time);
        latest - time > span / 4 && span >= JITTER
    })?;
    Some(format!(
        "on line {}, the time jumps back by more than a quarter of the whole history",
        records[back].place.line
    ))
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
