//! Infers the conventions for responses from all records of an imported log. One response alone is
//! often ambiguous. For example, `"timeout"` is a value if some client wrote it, and 404 is a value
//! if other reads return numbers such as 7.

use super::cas::parse_bool;
use super::{AnswerStyle, in_lower_case, is_key_update, may_be_status};
use crate::Value;
use crate::formats::fields::RecordPart::End;
use crate::formats::fields::{OpRecord, is_cas};
use crate::formats::outcome::Meanings;
use crate::formats::outcome::numbers::NumberMeanings;
use crate::formats::outcome::status_words::is_http;
use crate::formats::pairs::PairedRecords;
use crate::objects::{canonical_name, is_query};

/// The conventions for responses that all operations of a file show together.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct AnswerRules {
    /// True if the latest records change the meaning of a response that is already resolved, as
    /// when a client writes the text `timeout`. That can happen if a long file is read in batches.
    /// The rules then differ from those of the first batch, so the file is read again as a whole.
    changes_earlier_answer: bool,
    /// True if clients wrote objects. An object in a response is then a value, and is not
    /// unwrapped.
    pub(super) writes_objects: bool,
    /// True if clients wrote other values than objects.
    pub(super) writes_others: bool,
    /// True if the responses of a cas have numbers other than 0 and 1.
    pub(super) has_cas_numbers: bool,
    pub(super) write_numbers: WriteNumbers,
    /// True if some read returned a number that is not an HTTP code. A read's number that looks
    /// like a code, such as 404, is then a value too.
    pub(super) reads_answer_values: bool,
    /// The meaning of the responses of additions and removals. For example, an increment may return
    /// the new value, or only acknowledge.
    pub(in crate::formats::outcome) numbers: NumberMeanings,
    /// True if messages are polled with their offsets.
    pub(super) has_offsets: bool,
}

/// The meaning of the numbers that writes returned.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum WriteNumbers {
    /// There are none, or some cannot be HTTP codes.
    #[default]
    NotHttp,
    /// All look like HTTP codes, but none means success. They may be something else, such as the
    /// revisions of a store.
    MaybeHttp,
    /// All are HTTP codes, and at least one means success.
    Http,
}

impl AnswerStyle {
    /// Updates the rules with more records.
    pub(in crate::formats::outcome) fn observe(
        &mut self,
        pairs: &PairedRecords,
        meanings: &Meanings,
    ) {
        self.rules.numbers = self.number_answers.observe(pairs, meanings);
        for record in pairs.records.iter().filter(|it| !it.is_nemesis()) {
            if record.part != End && !has_unused_value(record) {
                // The argument of a transfer is an object, and a read of all accounts returns one.
                self.rules.writes_objects |= record.f.eq_ignore_ascii_case("transfer");
                record
                    .value
                    .iter()
                    .for_each(|value| self.add_written(value));
            }

            let is_poll = matches!(&*record.f, "poll" | "Poll" | "consume");
            self.rules.has_offsets |= is_poll && record.result().is_some_and(are_offsets);
            if let Some(answer) = &record.answer {
                self.observe_answer(&record.f, answer);
            }
        }
        if self.has_non_http_number {
            self.rules.write_numbers = WriteNumbers::NotHttp;
        }
    }

    /// Updates the rules with one response to the operation `f`.
    fn observe_answer(&mut self, f: &str, answer: &Value) {
        if is_cas(f) {
            match parse_bool(answer) {
                Some(truth) => self.rules.changes_earlier_answer |= self.cas_answers.note(truth),
                None => self.rules.has_cas_numbers |= matches!(answer, Value::Int(_)),
            }
        }
        if let Value::Int(number @ 1..) = *answer {
            self.rules.reads_answer_values |= !is_http(number) && is_query(f);
        }
        if let Value::Int(number) = *answer
            && is_key_update(&in_lower_case(f))
        {
            self.has_non_http_number |= !is_http(number);
            let has_success = self.rules.write_numbers == WriteNumbers::Http || number < 300;
            self.rules.write_numbers = if has_success {
                WriteNumbers::Http
            } else {
                WriteNumbers::MaybeHttp
            };
        }
    }

    /// Records the argument of a call, so that a response with the same text counts as a value.
    fn add_written(&mut self, value: &Value) {
        match value {
            Value::Null => {}
            Value::Map(_) => self.rules.writes_objects = true,
            Value::List(all) => all.iter().for_each(|each| self.add_scalar(each)),
            other => self.add_scalar(other),
        }
    }

    fn add_scalar(&mut self, value: &Value) {
        self.rules.writes_others = true;
        if let Value::Text(text) = value
            && may_be_status(text)
        {
            self.rules.changes_earlier_answer |= self.status_texts.contains(text);
            self.written_texts.insert(text.clone());
        }
    }
}

/// Returns true if an operation that writes nothing has an empty text for its value, as Go prints
/// an unset field.
fn has_unused_value(record: &OpRecord) -> bool {
    record.value.as_ref().and_then(Value::as_text) == Some("")
        && (is_query(&record.f) || canonical_name(&["delete"], &record.f).is_some())
}

/// Returns true for a list of `[offset, message]`.
fn are_offsets(value: &Value) -> bool {
    let is_one = |one: &Value| matches!(one.as_list(), Some([Value::Int(_), _]));
    matches!(value, Value::List(all) if !all.is_empty() && all.iter().all(is_one))
}
