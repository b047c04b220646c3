//! Restores the zeros in files that leave them out, as Go does with `omitempty`: the first client,
//! the time of the first calls, and the duration of a quick call.
//!
//! A missing number is taken for 0 only if no record has a 0 there, and the others come close to it.
//!
//! A missing client is client 0 if all other clients have numbers. The missing times of the first
//! lines are 0 if the log counts from 0. A missing duration may be 0 if the other durations are
//! whole numbers down to 1 or 2. It counts as 0 if the call has an outcome or has read a value.
//! Otherwise the user gets a question.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::fields::RecordPart::{End, Whole};
use super::fields::{FIRST_NAMED, OpRecord};
use super::outcome::{Meaning, Vocabulary};
use super::source::{ParseError, ParseResult};
use super::times::{RawDuration, UNIT};
use crate::objects::is_query;
use crate::origin::FileLines;
use crate::{Choice, Kind, Process, Question, Value};

/// The latest that the first recorded time may be, for missing times to count as 0. It is in
/// *ticks*, the unit of the file's times.
const FIRST_TIME_MAX: i128 = 100_000;

/// The maximum number of records without times. No real log has more calls in its first tick.
const UNTIMED_MAX: usize = 10_000;

/// The longest that the shortest duration may be, in the unit of the file's durations. Above this,
/// no duration was rounded to 0.
const SHORTEST_DURATION_MAX: f64 = 2.0;

#[derive(Default)]
pub(super) struct OmittedZeros {
    /// The numbers of the records without times, whose times provisionally count as 0.
    untimed: Vec<u32>,
    /// The error for the first of those records, in case their times are not zeros.
    error: Option<ParseError>,
    /// True if a zero was filled in or asked about. That decision needs all records, so such a file
    /// is not read in batches.
    pub(super) are_suspected: bool,
}

impl OmittedZeros {
    /// Keeps the error of an operation without times, until the other records have been read.
    pub(super) fn defer(&mut self, error: impl FnOnce() -> ParseError) -> ParseResult<()> {
        self.are_suspected = true;
        let error = self.error.take().unwrap_or_else(error);
        if self.untimed.len() >= UNTIMED_MAX {
            return Err(error);
        }
        self.error = Some(error);
        Ok(())
    }

    pub(super) fn add_untimed(&mut self, record: &OpRecord) {
        self.untimed.push(record.number);
    }

    /// Returns the deferred error if there is one, because it comes earlier in the file than
    /// `later`.
    pub(super) fn first_error(&mut self, later: ParseError) -> ParseError {
        self.error.take().unwrap_or(later)
    }

    /// Accepts the records without times, if they are the first of their file in a log that counts
    /// from 0. A call with a duration may come later in the file, because it may have ended late.
    /// It must still be the first call of its client.
    pub(super) fn confirm_times(
        &mut self,
        records: &[OpRecord],
        files: &FileLines,
    ) -> ParseResult<()> {
        let Some(error) = self.error.take() else {
            return Ok(());
        };

        let (mut timed_clients, mut timed_files) = (FxHashSet::default(), FxHashSet::default());
        let mut earliest = None::<i128>;
        for record in records.iter().filter(|it| !it.is_nemesis()) {
            let (file, _) = files.locate(record.place.line);
            if self.untimed.binary_search(&record.number).is_ok() {
                let is_late = record.extras().duration.is_none() && timed_files.contains(&file);
                match is_late || timed_clients.contains(&record.client) {
                    true => return Err(error),
                    false => continue,
                }
            }
            timed_clients.insert(record.client);
            let times = record.begin.into_iter().chain(record.end);
            // A call shorter than a tick may begin in the first tick, and end among the calls of
            // the second.
            if times.clone().any(|it| it > UNIT) {
                timed_files.insert(file);
            }
            earliest = times.chain(earliest).min();
            // Times are restored only in files whose records are whole operations, rather than
            // single events.
            if record.part != Whole {
                return Err(error);
            }
        }
        match earliest {
            Some(time) if (1..=FIRST_TIME_MAX * UNIT).contains(&time) => Ok(()),
            _ => Err(error),
        }
    }

    /// Gives the records without a client the number 0, if all others have other numbers.
    pub(super) fn fill_clients(&mut self, records: &mut [OpRecord]) {
        let is_other = |it: &OpRecord| {
            // Clients with names are numbered from `FIRST_NAMED`, so this accepts only real numbers
            // above 0.
            it.client_number()
                .is_none_or(|it| (1..FIRST_NAMED).contains(&it))
        };
        let has_own_call = |it: &OpRecord| it.client.is_none() && it.part != End;
        if !records.iter().any(has_own_call) || !records.iter().all(is_other) {
            return;
        }

        self.are_suspected = true;
        for record in records {
            record.client.get_or_insert(Process::Client(0));
        }
    }

    /// Gives the duration 0 to calls that lack one and whose outcome is not marked as unknown.
    /// Returns a question if they may also be calls that never ended.
    pub(super) fn fill_durations(
        &mut self,
        records: &mut [OpRecord],
        words: &mut Vocabulary,
    ) -> Option<Question> {
        let durations = || {
            records
                .iter()
                .filter_map(|it| it.extras().duration.as_ref())
        };
        let shortest = durations().min_by(|one, other| one.number.total_cmp(&other.number))?;
        let may_be_omitted = shortest.number > 0.0 && shortest.number <= SHORTEST_DURATION_MAX;
        if !may_be_omitted || !durations().all(RawDuration::is_whole_number) {
            return None;
        }

        let fields = Arc::clone(&shortest.fields);
        let mut lacking = Vec::from_iter(records.iter_mut().filter(|it| lacks_duration(it, words)));
        self.are_suspected |= !lacking.is_empty();
        // Return if no call lacks a duration.
        lacking.first()?;

        // If some have surely ended, the others probably have too.
        let has_ended = Vec::from_iter(lacking.iter().map(|it| has_surely_ended(it, words)));
        let likely = if has_ended.contains(&true) {
            Kind::Ok
        } else {
            Kind::Info
        };
        let name = fields.name_of_duration();
        let word = format!("without-{name}");
        let said = words.user_outcome(&word);
        let question = (said.is_none() && has_ended.contains(&false)).then(|| {
            let topic = format!(
                "whether the calls that lack `{name}` never ended (info), or took no time (ok), since no \
                 other call has a duration of 0"
            );
            let other = if likely == Kind::Ok { Kind::Info } else { Kind::Ok };
            let answers = [likely, other].map(|it| Choice::Outcome(word.clone(), it));
            // The question matters only for a valid verdict if the calls count as unfinished, and
            // otherwise only for an invalid one. It has no further answers.
            Question::new(topic, answers).limited_to(likely == Kind::Info, false)
        });

        let zero = RawDuration::new(&Value::Int(0), fields);
        for (record, has_ended) in lacking.iter_mut().zip(has_ended) {
            match said {
                _ if has_ended || said.unwrap_or(likely) == Kind::Ok => {
                    record.extras_mut().duration.clone_from(&zero);
                }
                Some(outcome) => record.kind = Some(outcome),
                None => {}
            }
        }
        question
    }
}

/// Returns true if a call has an outcome, or is a read that returned a value.
fn has_surely_ended(record: &OpRecord, words: &mut Vocabulary) -> bool {
    let meaning = words.combine(&record.extras().statuses, record.place);
    let is_answered = record.answer.as_ref().is_some_and(|it| *it != Value::Null);
    record.kind.is_some()
        || matches!(meaning, Ok(Meaning::Outcome(_) | Meaning::Absent))
        || is_query(&record.f) && is_answered
}

fn lacks_duration(record: &OpRecord, words: &mut Vocabulary) -> bool {
    let extras = record.extras();
    let has_one_time = record.begin.is_some() != record.end.is_some();
    if record.part != Whole || record.is_nemesis() || extras.duration.is_some() || !has_one_time {
        return false;
    }

    let has_doubt = |it| matches!(it, Ok(Meaning::Outcome(Kind::Info)));
    record.kind != Some(Kind::Info) && !has_doubt(words.combine(&extras.statuses, record.place))
}
