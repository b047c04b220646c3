//! Tells from their first records whether two files are parts of one history.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::fields::{FIRST_NAMED, RecordSet};
use super::import::add_next_row;
use super::outcome::Vocabulary;
use super::rows::{RecordReader, RowReader};
use super::times::{self, RawTime, UNIT};
use crate::Value;

/// Enough to meet the clients of a file and its busy keys, and read in a few milliseconds.
const RECORDS_MAX: usize = 2_000;

/// Who wrote a file, about what, and when.
#[derive(Clone, Debug)]
pub struct Survey {
    /// It is empty if no record names its client.
    clients: BTreeSet<String>,
    /// `None` if the file is too long to know them.
    keys: Option<BTreeSet<Option<Value>>>,
    times: RangeInclusive<RawTime>,
    /// Whether its times are dates, and do not count from the start of a test.
    has_dates: bool,
}

/// How likely two files are parts of one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kinship {
    /// Nothing suggests that.
    Apart,
    /// Other clients went on with the same keys, later.
    InTurn,
    /// They have the same keys at the same time, but may be two tests.
    Unclear,
    /// Different clients used the same keys at the same time.
    Together,
}

impl Survey {
    pub(super) fn of(notation: impl RecordReader, words: Vocabulary) -> Option<Survey> {
        let (mut rows, mut parsed) = (RowReader::new(notation), RecordSet::new(words));
        let mut is_whole = false;
        while !is_whole && parsed.records.len() < RECORDS_MAX {
            is_whole = !add_next_row(&mut rows, &mut parsed, &mut None).ok()?;
        }

        let records = || parsed.records.iter().filter(|it| !it.is_nemesis());
        let numbers = records().filter_map(|it| it.client_number());
        let numbers = numbers.filter(|it| *it < FIRST_NAMED);
        let names = parsed.clients.keys().cloned();
        let all_times = || records().flat_map(|it| [it.begin, it.end]).flatten();
        let (first, last) = (all_times().min()?, all_times().max()?);
        Some(Survey {
            clients: numbers.map(|it| it.to_string()).chain(names).collect(),
            keys: is_whole.then(|| records().map(|it| it.key.clone()).collect()),
            times: first..=if is_whole { last } else { RawTime::MAX },
            has_dates: times::epoch_ticks_per_second((first / UNIT) as f64).is_some(),
        })
    }

    /// What these two surveys suggest.
    pub fn kinship(&self, other: &Survey) -> Kinship {
        let are_named = !self.clients.is_empty() && !other.clients.is_empty();
        let has_same_client = !self.clients.is_disjoint(&other.clients);
        let have_dates = self.has_dates && other.has_dates;
        let overlap =
            self.times.start() <= other.times.end() && other.times.start() <= self.times.end();

        let kinship = match (overlap, are_named, has_same_client) {
            (true, true, false) => Kinship::Together,
            // Tests that count from their start always overlap, and number their clients alike.
            (true, _, true) if !have_dates => Kinship::Apart,
            (true, ..) => Kinship::Unclear,
            (false, _, false) => Kinship::InTurn,
            (false, _, true) => Kinship::Apart,
        };
        match (&self.keys, &other.keys) {
            (Some(own), Some(others)) if kinship != Kinship::Apart && own.is_disjoint(others) => {
                Kinship::Apart
            }
            _ => kinship,
        }
    }
}
