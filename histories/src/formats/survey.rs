//! Estimates whether two logs are parts of one history, when `tribunal verify` gets several files
//! without `--files`. Checking the parts apart causes false violations, because each lacks the
//! other's writes. So does joining two separate tests.
//!
//! A `Survey` summarises one file, and `Survey::kinship` compares two:
//!
//! | kinship | typical case | `verify` checks the files |
//! |---|---|---|
//! | `Together` | different clients at the same time | joined |
//! | `Unclear` | the same clients, or none, at the same time | both ways, and asks the user if the verdicts differ |
//! | `InTurn` | one after the other, as in a rotated log | both ways too, but a valid verdict for the joined files stands |
//! | `Alike` | two executions of the same test | apart, and also joined if that is not valid |
//! | `Apart` | no common key, or two Jepsen tests | apart |

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::fields::{FIRST_NAMED, RecordPart, RecordSet};
use super::import::add_next_row;
use super::outcome::{Vocabulary, is_zero};
use super::rows::{RecordReader, RowReader};
use super::source::ParseResult;
use super::times::{self, RawTime, UNIT};
use crate::Value;
use crate::objects::is_query;

/// The highest index of the first call in a whole Jepsen test. At most a few faults come before it.
const FIRST_INDEX_MAX: u64 = 16;

/// The maximum number of written values that a survey keeps.
const WRITTEN_MAX: usize = 1_000;

/// A summary of a file: its clients, its keys and its times.
#[derive(Clone, Debug)]
pub struct Survey {
    /// The names of the clients; empty if no record names its client.
    clients: BTreeSet<String>,
    keys: BTreeSet<Option<Value>>,
    /// The first written values, with their keys.
    written: BTreeSet<(Option<Value>, Value)>,
    times: RangeInclusive<RawTime>,
    /// True if the survey covers all records. Otherwise the file may have further keys, and later
    /// times.
    covers_all: bool,
    /// True if the times are dates, and do not count from the start of a test.
    has_dates: bool,
    /// The mean of all starts and ends, which stands for the middle of the file.
    mean_time: RawTime,
    /// True if the file looks like a Jepsen test from its beginning.
    is_jepsen_test: bool,
}

/// The likelihood that two files are parts of one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kinship {
    /// Nothing suggests that the files belong together.
    Apart,
    /// One file continues with the same keys after the other.
    InTurn,
    /// The files have the same keys at the same time, but may be two tests.
    Unclear,
    /// Different clients used the same keys at the same time.
    Together,
    /// The files look like two tests of one kind. Only a violation that disappears when they are
    /// joined suggests otherwise.
    Alike,
}

impl Ord for Kinship {
    /// Orders from the least likely. This cannot be derived: the variants are in another order, and
    /// moving them would change their discriminants, which a release has made public.
    fn cmp(&self, other: &Self) -> Ordering {
        let rank = |kinship: &Kinship| match kinship {
            Kinship::Apart => 0,
            Kinship::Alike => 1,
            Kinship::InTurn => 2,
            Kinship::Unclear => 3,
            Kinship::Together => 4,
        };
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for Kinship {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Survey {
    /// Surveys at most `records_max` records. Returns `None` if no record has a time.
    pub(super) fn of(
        notation: impl RecordReader,
        words: Vocabulary,
        records_max: usize,
    ) -> ParseResult<Option<Survey>> {
        let (mut rows, mut parsed) = (RowReader::new(notation), RecordSet::new(words));
        let (mut client_numbers, mut keys) = (BTreeSet::new(), BTreeSet::new());
        let mut written = BTreeSet::new();
        let (mut earliest, mut latest) = (RawTime::MAX, RawTime::MIN);
        let (mut time_sum, mut time_count) = (0, 0);
        let mut first_index = None;
        let mut covers_all = false;

        for _ in 0..records_max {
            // The last argument would note a truncated last line, which a survey does not need.
            covers_all = !add_next_row(&mut rows, &mut parsed, &mut None)?;
            if covers_all {
                break;
            }

            // Drop the earlier records to save memory. Keep the last: without any record,
            // `add_next_row` would treat a cut-off last line as an error.
            let earlier = parsed.records.len().saturating_sub(1);
            parsed.records.drain(..earlier);
            if let Some(record) = parsed.records.last().filter(|it| !it.is_nemesis()) {
                // Clients with names are numbered from `FIRST_NAMED`. They are added below, by
                // their names.
                client_numbers.extend(record.client_number().filter(|it| *it < FIRST_NAMED));
                keys.insert(record.key.clone());
                if written.len() < WRITTEN_MAX
                    && record.part != RecordPart::End
                    && !is_query(&record.f)
                {
                    // Leave out nil, 0 and `""`, which any two logs may have in common.
                    let value = record.value.clone().filter(|it| !is_zero(Some(it)));
                    written.extend(value.map(|it| (record.key.clone(), it)));
                }
                for time in [record.begin, record.end].into_iter().flatten() {
                    (earliest, latest) = (earliest.min(time), latest.max(time));
                    time_sum = RawTime::saturating_add(time_sum, time);
                    time_count += 1;
                }
                first_index = first_index.or(parsed.last_index);
            }
        }

        let client_numbers = client_numbers.iter().map(|it| it.to_string());
        // Records hold each time multiplied by `UNIT`. Test whether the written number is a time
        // since 1970.
        let has_dates = times::epoch_ticks_per_second((earliest / UNIT) as f64).is_some();
        let has_times = earliest <= latest;
        Ok(has_times.then(|| Survey {
            clients: client_numbers
                .chain(parsed.clients.keys().cloned())
                .collect(),
            keys,
            written,
            times: earliest..=latest,
            covers_all,
            has_dates,
            mean_time: time_sum / time_count,
            // A whole test begins with a low index. Without indices, it has times that count from
            // its start.
            is_jepsen_test: parsed.is_jepsens
                && first_index.map_or(!has_dates, |it| it <= FIRST_INDEX_MAX),
        }))
    }

    /// Returns true if the surveyed part of this file ends before the other file begins, but the
    /// unread rest may overlap it. The caller must then survey the whole file.
    pub fn may_last_until(&self, other: &Survey) -> bool {
        !self.covers_all && self.times.end() < other.times.start()
    }

    /// Returns a sort key: the earliest time, and then the latest. Only files with one clock can be
    /// compared.
    pub fn beginning(&self) -> impl Ord + use<> {
        (*self.times.start(), *self.times.end())
    }

    /// Returns true if some client's name occurs in both files.
    pub fn shares_client(&self, other: &Survey) -> bool {
        !self.clients.is_disjoint(&other.clients)
    }

    /// Estimates whether the two files are parts of one history.
    pub fn kinship(&self, other: &Survey) -> Kinship {
        if self.covers_all && other.covers_all && self.keys.is_disjoint(&other.keys) {
            return Kinship::Apart;
        }

        let are_named = !self.clients.is_empty() && !other.clients.is_empty();
        let has_same_client = self.shares_client(other);
        let overlap =
            self.times.start() <= other.times.end() && other.times.start() <= self.times.end();
        let are_jepsen_tests = self.is_jepsen_test && other.is_jepsen_test;
        let have_dates = self.has_dates && other.has_dates;

        if !overlap {
            return match (are_jepsen_tests, has_same_client) {
                // Each Jepsen test numbers its processes from 0, so the same processes mean two
                // tests.
                (true, true) => Kinship::Apart,
                // With different processes, the files may still be parts of one test.
                (true, false) => Kinship::Alike,
                (false, _) => Kinship::InTurn,
            };
        }

        if are_named && !has_same_client {
            Kinship::Together
        } else if has_same_client && are_jepsen_tests && !have_dates {
            // These two tests overlap only because each counts the time from its own start.
            Kinship::Apart
        } else if self.precedes(other) || other.precedes(self) {
            Kinship::InTurn
        } else if has_same_client && self.repeats(other) {
            Kinship::Alike
        } else {
            Kinship::Unclear
        }
    }

    /// Returns true if only this file's last calls overlap the first ones of the other, as when a
    /// log is rotated. The test is that neither file reaches the middle of the other.
    fn precedes(&self, other: &Survey) -> bool {
        self.covers_all
            && self.mean_time < *other.times.start()
            && *self.times.end() < other.mean_time
    }

    /// Returns true if the files look like two executions of one test. Tests that count time from
    /// their start always overlap, and they number their clients and values alike.
    fn repeats(&self, other: &Survey) -> bool {
        let [starts, ends] = [RangeInclusive::start, RangeInclusive::end]
            .map(|bound| [*bound(&self.times), *bound(&other.times)]);
        let span = ends[0].max(ends[1]) - starts[0].min(starts[1]);
        // If both starts are closer to 0 than the logs are long, the times count from the start of
        // a test.
        starts.iter().all(|it| it.abs() <= span) && !self.written.is_disjoint(&other.written)
    }
}
