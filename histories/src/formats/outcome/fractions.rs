//! Matches up fractions that a store prints with other trailing zeros than its client wrote, such
//! as 1.50 for 1.5.
//!
//! Fractions stay texts, because `1.1` and `1.10` may well be the first and the tenth value of
//! client 1.

use std::collections::{HashMap, HashSet};

use super::notation::{is_update, returned_value};
use crate::Value;
use crate::formats::fields::{OpRecord, is_cas};

/// The styles in which writes and reads print their fractions.
#[derive(Default)]
pub(in crate::formats) struct FractionHabits {
    of_writes: Habit,
    of_reads: Habit,
}

#[derive(Default, PartialEq)]
struct Habit {
    has_last_zero: bool,
    most_decimals: usize,
}

impl FractionHabits {
    pub(in crate::formats) fn observe(&mut self, records: &[OpRecord]) {
        written_fractions(records).for_each(|it| self.of_writes.observe(it));
        let answers = records.iter().filter_map(returned_value);
        answers
            .filter_map(as_fraction)
            .for_each(|it| self.of_reads.observe(it));
    }

    /// Returns true if [`respell`] may change a response. If reads print fractions like writes, the
    /// store keeps their spelling, and so different spellings are different values.
    pub(in crate::formats) fn differ(&self) -> bool {
        self.of_reads != Habit::default() && self.of_reads != self.of_writes
    }
}

impl Habit {
    fn observe(&mut self, fraction: &str) {
        let decimals = fraction.rsplit('.').next().map_or(0, str::len);
        self.has_last_zero |= fraction.ends_with('0');
        self.most_decimals = self.most_decimals.max(decimals);
    }
}

/// Gives each fraction in a response the spelling of the equal written fraction, if there is
/// exactly one.
pub(in crate::formats) fn respell(records: &mut [OpRecord]) {
    let mut habits = FractionHabits::default();
    habits.observe(records);
    if !habits.differ() {
        return;
    }

    let mut spellings: HashMap<String, HashSet<String>> = HashMap::new();
    for fraction in written_fractions(records) {
        let equal = spellings.entry(fraction.trim_end_matches('0').to_owned());
        equal.or_default().insert(fraction.to_owned());
    }
    let respelled = |value: &Value| {
        let equal = spellings.get(as_fraction(value)?.trim_end_matches('0'))?;
        equal
            .iter()
            .next()
            .filter(|_| equal.len() == 1)
            .map(|it| Value::from(&**it))
    };
    for record in records {
        if let Some(answer) = returned_value(record).and_then(respelled) {
            *record.result_mut() = Some(answer);
        }

        // A cas expects what a read has returned.
        let both = [&mut record.value, &mut record.answer]
            .into_iter()
            .flatten();
        for value in both.filter(|_| is_cas(&record.f)) {
            if let Value::List(pair) = value
                && let Some(old) = pair.first().and_then(respelled)
            {
                pair[0] = old;
            }
        }
    }
}

/// Returns the fractions that updates wrote; for a cas, its new value.
fn written_fractions(records: &[OpRecord]) -> impl Iterator<Item = &str> {
    let values = records.iter().filter(is_update).flat_map(|it| &it.value);
    let values = values.map(|it| it.as_list().and_then(<[_]>::last).unwrap_or(it));
    values.filter_map(as_fraction)
}

fn as_fraction(value: &Value) -> Option<&str> {
    let text = value.as_text()?;
    let (whole, decimals) = text.trim_start_matches('-').split_once('.')?;
    let are_digits = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit());
    (are_digits(whole) && are_digits(decimals)).then_some(text)
}
