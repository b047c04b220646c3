//! Tells from their records whether two files are parts of one history.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::fields::{FIRST_NAMED, RecordSet};
use super::import::add_next_row;
use super::outcome::Vocabulary;
use super::rows::{RecordReader, RowReader};
use super::source::ParseResult;
use super::times::{self, RawTime, UNIT};
use crate::Value;

/// Who wrote a file, about what, and when.
#[derive(Clone, Debug)]
pub struct Survey {
    /// It is empty if no record names its client.
    clients: BTreeSet<String>,
    keys: BTreeSet<Option<Value>>,
    times: RangeInclusive<RawTime>,
    /// Whether it is of all records. Otherwise the file may have further keys, and later times.
    is_whole: bool,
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
    /// `None` if no record has a time.
    pub(super) fn of(
        notation: impl RecordReader,
        words: Vocabulary,
        records_max: usize,
    ) -> ParseResult<Option<Survey>> {
        let (mut rows, mut parsed) = (RowReader::new(notation), RecordSet::new(words));
        let (mut numbers, mut keys) = (BTreeSet::new(), BTreeSet::new());
        let (mut first, mut last) = (RawTime::MAX, RawTime::MIN);
        let mut is_whole = false;

        for _ in 0..records_max {
            is_whole = !add_next_row(&mut rows, &mut parsed, &mut None)?;
            if is_whole {
                break;
            }

            // One record stays, because only a file with records may end in a cut line.
            let earlier = parsed.records.len().saturating_sub(1);
            parsed.records.drain(..earlier);
            if let Some(record) = parsed.records.last().filter(|it| !it.is_nemesis()) {
                numbers.extend(record.client_number().filter(|it| *it < FIRST_NAMED));
                keys.insert(record.key.clone());
                for time in [record.begin, record.end].into_iter().flatten() {
                    (first, last) = (first.min(time), last.max(time));
                }
            }
        }

        let numbers = numbers.iter().map(|it| it.to_string());
        Ok((first <= last).then(|| Survey {
            clients: numbers.chain(parsed.clients.keys().cloned()).collect(),
            keys,
            times: first..=last,
            is_whole,
            has_dates: times::epoch_ticks_per_second((first / UNIT) as f64).is_some(),
        }))
    }

    /// Whether only the rest of its file can tell if that lasts until the other begins.
    pub fn may_last_until(&self, other: &Survey) -> bool {
        !self.is_whole && self.times.end() < other.times.start()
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
        if self.is_whole && other.is_whole && self.keys.is_disjoint(&other.keys) {
            return Kinship::Apart;
        }
        kinship
    }
}
