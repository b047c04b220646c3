//! Makes up values that a server may have chosen, and that no operation saw. They are guesses for
//! an id in a lost response.
//!
//! Only the position of such an id among the other values can matter. So it is enough to try the
//! *gaps*, which lie just above the known values, and one value above them all. There are three
//! forms:
//!
//! | form | known value | gaps | above all |
//! |---|---|---|---|
//! | a number | `3` | `4`, `5`, … | `1000011` |
//! | a numbered string | `job-3` | `job-4`, `job-5`, … | `job-1000011` |
//! | any other string | `ab` | `ab 1`, `ab 2`, … | `ab 8~0~` |

use std::collections::BTreeSet;

use tribunal_histories::Value;

use super::{KeyValues, PartSamples, Scrutiny};
use crate::model::{numbered, numbers};

/// The number of unseen values that are guessed above each known one. Each operation with unknown
/// outcome may have used up one, so this many can come in a row. That is enough for a run, whose
/// clients move on to a new key before one has more unknown outcomes.
pub(super) const GAP_WIDTH: i64 = 8;

/// The distance of fresh numbers from real ones. A number counts as fresh if the text of the state
/// does not contain its digits. A short number would often be found there by chance.
const FAR: i64 = 1_000_000;

/// Unseen values of one form, next to the seen ones.
pub(in crate::model) struct Gaps {
    form: Form,
    pub(in crate::model) ascending: Vec<Value>,
}

impl Gaps {
    /// Returns whether the values are arbitrary strings. A model that accepts them checks no form.
    pub(in crate::model) fn is_free_text(&self) -> bool {
        matches!(self.form, Form::Text)
    }

    /// Returns different values of this form that lie above all gaps.
    pub(super) fn far_values(&self) -> impl Iterator<Item = Value> {
        (0..FAR).map_while(move |count| self.form.far_above(self.ascending.last()?, count))
    }
}

#[derive(Clone, Copy)]
enum Form {
    Number,
    Text,
    /// A string that ends with a number, such as `job-17` or `1700000000000-3`. A model may parse
    /// it.
    NumberedText,
}

impl Form {
    /// Returns a value of this form far above `value`. Each `count` gives a different one.
    fn far_above(self, value: &Value, count: i64) -> Option<Value> {
        match (self, value) {
            (Form::Number, number) => numbers::add(number, FAR + count),
            // A longer string sorts after `text`, and `~` is the last printable character of ASCII.
            (Form::Text, Value::Text(text)) => Some(Value::Text(format!("{text}~{count}~"))),
            (Form::NumberedText, Value::Text(text)) => {
                numbered::add(text, FAR + count).map(Value::Text)
            }
            _ => None,
        }
    }
}

/// Returns the gaps for each form that a value like `parts` may have.
pub(super) fn gaps_by_form(
    values: &KeyValues,
    parts: &PartSamples<'_>,
    scrutiny: Scrutiny,
) -> Vec<Gaps> {
    let mut gaps = vec![Gaps {
        form: Form::Number,
        ascending: number_gaps(&values.all),
    }];
    if let Some(example) = parts.first_numbered() {
        gaps.push(Gaps {
            form: Form::NumberedText,
            ascending: numbered_gaps(&values.from_server, &example.to_text()),
        });
    }

    // If all samples are numbered, other strings are unlikely, but a refutation must rule them
    // out too.
    if !parts.are_all_numbered() || scrutiny.is_thorough() {
        gaps.push(Gaps {
            form: Form::Text,
            ascending: text_gaps(&values.from_server),
        });
    }
    gaps
}

/// Returns 0, and the numbers just above 0 or just above a number among the `known` values.
fn number_gaps(known: &BTreeSet<Value>) -> Vec<Value> {
    let has_fractions = known.iter().any(numbers::is_fraction);
    let mut gaps = vec![Value::Int(0)];
    for value in known.iter().chain([&Value::Int(0)]) {
        gaps.extend((1..=GAP_WIDTH).filter_map(|step| numbers::add(value, step)));
        if has_fractions {
            gaps.extend(numbers::fractions_above(value).take(GAP_WIDTH as usize));
        }
    }

    gaps.sort_by(numbers::compare);
    gaps.dedup();
    gaps
}

/// Returns the strings with the form of `example` that come just after the smallest such
/// string, or after one that the server returned.
fn numbered_gaps(from_server: &BTreeSet<Value>, example: &str) -> Vec<Value> {
    let smallest = numbered::smallest_like(example);
    let mut gaps = Vec::new();
    let returned = from_server.iter().map(Value::to_text);
    for text in returned.chain([smallest.clone()]) {
        if numbered::have_same_form(&text, &smallest) {
            gaps.extend((1..=GAP_WIDTH).filter_map(|step| numbered::add(&text, step)));
        }
    }

    gaps.sort_by_cached_key(|text| numbered::numbers(text));
    gaps.dedup();
    gaps.into_iter().map(Value::Text).collect()
}

/// Returns the strings that come just after the empty one, or after one that the server returned.
/// They continue with a space, which sorts before every other printable character.
fn text_gaps(from_server: &BTreeSet<Value>) -> Vec<Value> {
    let mut gaps = BTreeSet::new();
    for value in from_server.iter().chain([&Value::from("")]) {
        if let Some(text) = as_text(value) {
            gaps.extend((1..=GAP_WIDTH).map(|step| Value::Text(format!("{text} {step}"))));
        }
    }
    gaps.into_iter().collect()
}

pub(super) fn is_numbered(value: &Value) -> bool {
    as_text(value).is_some_and(numbered::is_numbered)
}

/// Returns the text of a real string, and `None` for a wide number.
pub(super) fn as_text(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) if value.as_wide_number().is_none() => Some(text),
        _ => None,
    }
}
