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
//! | a duration | the other durations are whole numbers, and the shortest is 1 or 2; see the module `durations` |
//!
//! These decisions need all records. So a record without times provisionally gets the time 0, and
//! its error waits here. After the last record, `confirm_times`, `fill_clients` and
//! `fill_durations` decide.
//!
//! Times are still fixed-point numbers at this stage: the written number multiplied by `UNIT`.

mod durations;

use rustc_hash::FxHashSet;

use super::fields::RecordPart::{End, Whole};
use super::fields::{FIRST_NAMED, OpRecord};
use super::source::{ParseError, ParseResult};
use super::times::{RawTime, UNIT};
use crate::Process;
use crate::origin::FileLines;

/// A log counts from 0 if its earliest written time is at most this, in the file's own unit. Times
/// since 1970 are far larger.
const FIRST_TIME_MAX: RawTime = 100_000;

/// The maximum number of records without times. No real log has more calls at time 0.
const UNTIMED_MAX: usize = 10_000;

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
    /// Keeps the error of a row without times, until the other records have been read. Fails at
    /// once if too many rows lack times.
    pub(super) fn defer(&mut self, error: impl FnOnce() -> ParseError) -> ParseResult<()> {
        self.are_suspected = true;
        let error = self.error.take().unwrap_or_else(error);
        if self.untimed.len() >= UNTIMED_MAX {
            return Err(error);
        }
        self.error = Some(error);
        Ok(())
    }

    /// Notes the record that was made of such a row. This comes after `defer`, because only a
    /// finished record has a number.
    pub(super) fn add_untimed(&mut self, record: &OpRecord) {
        self.untimed.push(record.number);
    }

    /// Returns the deferred error if there is one, because it comes earlier in the file than
    /// `later`.
    pub(super) fn first_error(&mut self, later: ParseError) -> ParseError {
        self.error.take().unwrap_or(later)
    }

    /// Decides whether the records without times began at time 0, and returns the deferred error if
    /// not.
    pub(super) fn confirm_times(
        &mut self,
        records: &[OpRecord],
        files: &FileLines,
    ) -> ParseResult<()> {
        let Some(error) = self.error.take() else {
            return Ok(());
        };

        let of_clients = records.iter().filter(|it| !it.is_nemesis());
        let timed = of_clients.clone().filter(|it| !self.is_untimed(it));
        // Times are restored only in files whose records are whole operations.
        let are_whole = timed.clone().all(|it| it.part == Whole);
        if are_whole && counts_from_zero(timed) && self.are_untimed_first(of_clients, files) {
            return Ok(());
        }
        Err(error)
    }

    fn is_untimed(&self, record: &OpRecord) -> bool {
        self.untimed.binary_search(&record.number).is_ok()
    }

    /// Returns true if each record without times comes early enough to have begun at time 0. It
    /// must precede all timed records of its client. Without a duration, it must also precede all
    /// times above 1 in its file:
    ///
    /// ```text
    /// {"client":1,"start":1,"end":1}
    /// {"client":2}                       accepted: a very short call from 0 may be logged at 1
    /// {"client":3,"start":1,"end":4}
    /// {"client":4}                       refused: a call from 0 to 0 would be logged earlier
    /// ```
    fn are_untimed_first<'a>(
        &self,
        records: impl Iterator<Item = &'a OpRecord>,
        files: &FileLines,
    ) -> bool {
        let mut timed_clients = FxHashSet::default();
        let mut files_past_one = FxHashSet::default();
        for record in records {
            let (file, _) = files.locate(record.place.line);
            if !self.is_untimed(record) {
                timed_clients.insert(record.client);
                if times_of(record).any(|it| it > UNIT) {
                    files_past_one.insert(file);
                }
                continue;
            }

            // A line is usually written when its call ends, so a call with a duration may come
            // late.
            let is_too_late = record.extras().duration.is_none() && files_past_one.contains(&file);
            if is_too_late || timed_clients.contains(&record.client) {
                return false;
            }
        }
        true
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
}

/// Returns true if the earliest written time is near 0. An explicit 0 would show that the log does
/// not omit its zeros.
fn counts_from_zero<'a>(timed: impl Iterator<Item = &'a OpRecord>) -> bool {
    let earliest = timed.flat_map(times_of).min();
    earliest.is_some_and(|time| time > 0 && time <= FIRST_TIME_MAX * UNIT)
}

fn times_of(record: &OpRecord) -> impl Iterator<Item = RawTime> {
    record.begin.into_iter().chain(record.end)
}
