//! Restores the zeros in a log that leaves them out, as Go's `omitempty` does. Here, the first line
//! lacks client 0 and start 0, and the last line lacks a duration of 0:
//!
//! ```text
//! {"op":"write","value":1,"duration_ms":2}
//! {"client":1,"op":"write","value":2,"start":3,"duration_ms":1}
//! {"client":2,"op":"read","result":2,"start":5}
//! ```
//!
//! A field can also be missing by mistake. So it is taken for 0 only if no record has an explicit 0
//! in it, and 0 fits the other records:
//!
//! | missing | counts as 0 if |
//! |---|---|
//! | a client | all other clients have numbers |
//! | a time | the other times start near 0, and the record is among the first |
//! | a duration | the other durations are whole numbers, and the shortest is 1 or 2 |
//!
//! These decisions need all records. So the parser does not fail at a record without times, but
//! hands its error to `defer`, and the record to `add_untimed`. After the last record,
//! `confirm_times`, `fill_clients` and `fill_durations` decide.
//!
//! A call without a duration may also have never ended. If nothing else shows that it ended, the
//! history gets a question: `tribunal verify` tries both meanings, and asks the user if the
//! verdicts differ.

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

/// A log counts from 0 if its earliest written time is at most this, in the file's own unit. Times
/// since 1970 are far larger.
const FIRST_TIME_MAX: i128 = 100_000;

/// The maximum number of records without times. No real log has more calls at time 0.
const UNTIMED_MAX: usize = 10_000;

/// If even the shortest written duration is above this, no call was quick enough to be logged as 0.
const SHORTEST_DURATION_MAX: f64 = 2.0;

#[derive(Default)]
pub(super) struct OmittedZeros {
    /// The numbers of the records without times, whose times provisionally count as 0.
    untimed: Vec<u32>,
    /// The error for the first of those records, in case their times are not zeros.
    error: Option<ParseError>,
    /// True if a zero was filled in or asked about. That decision needs all records at once, so
    /// such a file is loaded into memory, and not streamed.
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

    /// Decides whether the records without times began at time 0, and returns the deferred error if
    /// not. Each must be among the first calls of its client, and the log must count from 0.
    ///
    /// Times are not normalised yet, so a time that is written as 1 is `UNIT` here.
    pub(super) fn confirm_times(
        &mut self,
        records: &[OpRecord],
        files: &FileLines,
    ) -> ParseResult<()> {
        let Some(error) = self.error.take() else {
            return Ok(());
        };

        let mut timed_clients = FxHashSet::default();
        // The files that have had a time above 1. A time of exactly 1 does not count: a very short
        // call may begin at 0, and be logged among the calls at 1.
        let mut advanced_files = FxHashSet::default();
        let mut earliest = None::<i128>;
        for record in records.iter().filter(|it| !it.is_nemesis()) {
            let (file, _) = files.locate(record.place.line);
            if self.untimed.binary_search(&record.number).is_ok() {
                // A line is usually written when its call ends. So a long call from time 0 may come
                // late in its file, but a call without a duration must come before the time
                // advances.
                let is_too_late =
                    record.extras().duration.is_none() && advanced_files.contains(&file);
                if is_too_late || timed_clients.contains(&record.client) {
                    return Err(error);
                }
                continue;
            }

            timed_clients.insert(record.client);
            let times = record.begin.into_iter().chain(record.end);
            if times.clone().any(|it| it > UNIT) {
                advanced_files.insert(file);
            }
            earliest = times.chain(earliest).min();
            // Times are restored only in files whose records are whole operations, rather than
            // single events.
            if record.part != Whole {
                return Err(error);
            }
        }
        // An explicit 0 would show that the log does not omit its zeros.
        match earliest {
            Some(time) if (1..=FIRST_TIME_MAX * UNIT).contains(&time) => Ok(()),
            _ => Err(error),
        }
    }

    /// Gives the records without a client the number 0, if all others have other numbers.
    pub(super) fn fill_clients(&mut self, records: &mut [OpRecord]) {
        let fits_client_zero = |it: &OpRecord| {
            // Clients with names are numbered from `FIRST_NAMED`, so this accepts only real numbers
            // above 0.
            it.client_number()
                .is_none_or(|it| (1..FIRST_NAMED).contains(&it))
        };
        let is_call_without_client = |it: &OpRecord| it.client.is_none() && it.part != End;
        if !records.iter().any(is_call_without_client) || !records.iter().all(fits_client_zero) {
            return;
        }

        self.are_suspected = true;
        for record in records {
            record.client.get_or_insert(Process::Client(0));
        }
    }

    /// Gives the duration 0 to calls that lack one and whose outcome is not marked as unknown.
    /// Returns a question if they may also be calls that never ended.
    ///
    /// A call that has surely ended always gets the 0. For the others, the user can decide with a
    /// flag such as `--outcome without-duration_ms=ok`, or `=info` for calls that never ended.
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
        if lacking.is_empty() {
            return None;
        }

        // If some have surely ended, the others probably have too. `Ok` stands for "took no time",
        // and `Info` for "never ended".
        let has_ended = Vec::from_iter(lacking.iter().map(|it| has_surely_ended(it, words)));
        let assumed = if has_ended.contains(&true) {
            Kind::Ok
        } else {
            Kind::Info
        };
        let name = fields.name_of_duration();
        let word = format!("without-{name}");
        let declared = words.user_outcome(&word);
        let question = (declared.is_none() && has_ended.contains(&false)).then(|| {
            let topic = format!(
                "whether the calls that lack `{name}` never ended (info), or took no time (ok), since no \
                 other call has a duration of 0"
            );
            let other = if assumed == Kind::Ok { Kind::Info } else { Kind::Ok };
            let answers = [assumed, other].map(|it| Choice::Outcome(word.clone(), it));
            // A call that never ends allows more orders than a call that took no time. So assuming
            // `info` can only hide a violation, and assuming `ok` can only invent one.
            let (doubts_valid_verdict, is_open_ended) = (assumed == Kind::Info, false);
            Question::new(topic, answers).limited_to(doubts_valid_verdict, is_open_ended)
        });

        let zero = RawDuration::new(&Value::Int(0), fields);
        for (record, is_certain) in lacking.iter_mut().zip(has_ended) {
            if is_certain || declared.unwrap_or(assumed) == Kind::Ok {
                record.extras_mut().duration.clone_from(&zero);
            } else if let Some(outcome) = declared {
                record.kind = Some(outcome);
            }
        }
        question
    }
}

/// Returns true if a call has an outcome, or is a read that returned a value.
fn has_surely_ended(record: &OpRecord, words: &mut Vocabulary) -> bool {
    // `combine` interprets fields such as `status` and `error`. `Absent` means "not found".
    let meaning = words.combine(&record.extras().statuses, record.place);
    let is_answered = record.answer.as_ref().is_some_and(|it| *it != Value::Null);
    let has_outcome =
        record.kind.is_some() || matches!(meaning, Ok(Meaning::Outcome(_) | Meaning::Absent));
    has_outcome || (is_query(&record.f) && is_answered)
}

/// Returns true if a call has one time and no duration, and no unknown outcome explains that.
fn lacks_duration(record: &OpRecord, words: &mut Vocabulary) -> bool {
    let extras = record.extras();
    let has_one_time = record.begin.is_some() != record.end.is_some();
    if record.part != Whole || record.is_nemesis() || extras.duration.is_some() || !has_one_time {
        return false;
    }

    let has_doubt = |it| matches!(it, Ok(Meaning::Outcome(Kind::Info)));
    record.kind != Some(Kind::Info) && !has_doubt(words.combine(&extras.statuses, record.place))
}
