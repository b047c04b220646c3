//! Decides what the responses of additions and removals mean.
//!
//! One response does not show its meaning: 4 may be the new value of a counter, or repeat the
//! amount. All responses of a file together usually show it. If they do not, they count as a field
//! `F.answer`, and the user can have them checked with `--field F.answer=result`.
//!
//! If all responses of additions repeat the amount, or all are 0 or 200, they only acknowledge the operation.
//! So do those of deletes, if all are `true` or HTTP status codes.

use std::collections::BTreeSet;

use super::answer::wrapped_value;
use super::status_words::is_http;
use super::{Meanings, PendingAnswer, is_count, is_zero};
use crate::formats::fields::RecordPart::End;
use crate::formats::fields::{OpRecord, micro_name};
use crate::formats::pairs::PairedRecords;
use crate::objects::{canonical_name, is_query};
use crate::{Choice, Kind, Question, Value};

/// The meaning of the responses of additions and removals in a file.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct NumberMeanings {
    /// True if increments and decrements return the new value.
    has_counts: bool,
    /// True if `add` returns the new value.
    has_sums: bool,
    /// True if no response of `add` can be a new value: all repeat the amount, or only acknowledge
    /// it. Responses of 0 and 1 may be new values, so with those, both this field and `has_sums`
    /// are false.
    pub(super) repeats_amounts: bool,
    /// True if removals return whether there was something to remove.
    has_removal_counts: bool,
    /// True if removals return the value that they removed.
    has_removed_values: bool,
    /// True if writes return 0, so that 0 is a status, or a field that they leave unset.
    pub(super) is_zero_no_answer: bool,
    /// True if the user has said that the responses of removals mean nothing.
    ignores_removals: bool,
}

/// The responses that one kind of operation got.
#[derive(Default)]
struct Answers {
    values: BTreeSet<Value>,
    /// True if the user has asked to check these responses.
    are_results: bool,
    are_ignored: bool,
    count: usize,
}

impl Answers {
    fn add(&mut self, f: &str, answer: Value, meanings: &Meanings) {
        let field = format!("{f}.answer");
        self.are_ignored |= meanings.ignores(&field);
        if !meanings.ignores(&field) {
            self.count += 1;
            self.values.insert(answer);
            self.are_results |= meanings.field(&field) == Some("result");
        }
    }

    fn all(&self, is: impl Fn(&Value) -> bool) -> bool {
        self.values.iter().all(is)
    }

    /// Returns true if the responses may be HTTP codes. A counter that passes 200 looks the same.
    fn may_be_statuses(&self) -> bool {
        let is_success = |answer: &Value| matches!(answer, Value::Int(200..300));
        self.values.iter().any(is_success) && self.all(is_http_code)
    }

    fn are_new_values(&self) -> bool {
        let may_be_unset = self.all(|it| *it == Value::Int(0));
        self.are_results || !may_be_unset && !self.may_be_statuses()
    }

    /// Returns true if the responses are 1 and 0, or true and false. If all are `true`, they only
    /// acknowledge.
    fn are_yes_or_no(&self) -> bool {
        self.all(is_yes_or_no) && !self.all(|answer| *answer == Value::Bool(true))
    }
}

/// The responses so far, from which the meanings are inferred.
#[derive(Default)]
pub(super) struct NumberAnswers {
    counts: Answers,
    sums: Answers,
    removals: Answers,
    writes_answer_zero: bool,
    /// The name of the operation that removes a key.
    delete: Option<String>,
}

impl NumberAnswers {
    /// Adds the responses of more records, and returns the meanings that all show together.
    pub(super) fn observe(&mut self, pairs: &PairedRecords, meanings: &Meanings) -> NumberMeanings {
        let NumberAnswers {
            counts,
            sums,
            removals,
            writes_answer_zero,
            delete,
        } = self;
        for (call, answer) in own_answers(pairs) {
            let answer = bare_answer(answer, &call.f);
            match (&*call.f, &answer) {
                (_, Value::Null) => {}
                (f, _) if micro_name(f) == Some("w") => {
                    *writes_answer_zero |= answer == Value::Int(0)
                }
                (f, _) if is_removal(f) => {
                    // A removal without an argument deletes a key. With one, it removes an element.
                    if is_zero(call.value.as_ref()) {
                        delete.get_or_insert_with(|| f.to_owned());
                    }
                    removals.add(f, answer, meanings);
                }
                (f, Value::Int(_)) if is_count(f) => counts.add(f, answer, meanings),
                (f, Value::Int(_)) if is_add(f) && matches!(call.value, Some(Value::Int(_))) => {
                    sums.add(f, answer, meanings)
                }
                _ => {}
            }
        }

        // A set's `add` returns the number of new elements.
        let may_count_elements = sums.are_yes_or_no() && !sums.are_results;
        // If writes return 0, then 0 is a status, like a process's exit code.
        let are_statuses = *writes_answer_zero && !removals.all(|it| matches!(it, Value::Bool(_)));
        let count_keys = removals.are_yes_or_no() && !are_statuses;
        let is_written = |call: &OpRecord| {
            // The argument of an update. A completion (`End`) has none.
            let value = call
                .value
                .as_ref()
                .filter(|_| call.part != End && !is_query(&call.f));
            value.is_some_and(|it| !is_zero(Some(it)) && removals.values.contains(it))
        };
        let may_be_values = removals.are_results && !removals.all(is_yes_or_no);
        NumberMeanings {
            has_counts: counts.are_new_values(),
            has_sums: sums.are_new_values() && !may_count_elements,
            repeats_amounts: !sums.are_new_values(),
            has_removal_counts: removals.are_results || count_keys,
            has_removed_values: may_be_values && pairs.records.iter().any(is_written),
            is_zero_no_answer: *writes_answer_zero,
            ignores_removals: removals.are_ignored,
        }
    }

    /// Asks about the response of deletes if none has ever found its key. It may be a field that
    /// only other operations set.
    pub(super) fn question(&self) -> Option<Question> {
        let (delete, removals) = (self.delete.as_ref()?, &self.removals);
        let is_no = |it: &Value| matches!(it, Value::Bool(false) | Value::Int(0));
        let is_unset = removals.count > 1 && removals.all(is_no);
        if removals.are_results || !is_unset {
            return None;
        }

        let topic = format!(
            "whether the response of a {delete} says that the key had no value (result), although then \
             none had one, or says nothing (none)"
        );
        let answers = ["result", "none"].map(|it| Choice::field(&format!("{delete}.answer"), it));
        // The question matters only for an invalid verdict, and has no further answers.
        Some(Question::new(topic, answers).limited_to(false, false))
    }
}

impl NumberMeanings {
    /// Returns true if a number that `f` returns is the new value of its counter.
    pub(super) fn is_new_value(&self, f: &str) -> bool {
        self.has_counts && is_count(f) || self.has_sums && is_add(f)
    }

    /// Converts a quoted number into a number, if the response of `f` is checked.
    pub(super) fn parse(&self, f: &str, answer: Value) -> Value {
        if self.is_new_value(f) || self.has_removal_counts && is_removal(f) {
            return unquote(answer);
        }
        answer
    }

    /// Returns true if the completion of an addition only repeats its amount.
    pub(super) fn is_repeat(&self, op: &PendingAnswer, answer: &Value) -> bool {
        let argument = op.argument.as_ref().unwrap_or(&Value::Null);
        // With `is_whole`, the response has a field of its own, and so is never a mere repetition.
        !op.is_whole && !self.is_new_value(&op.f) && repeats(argument, answer)
    }

    /// Returns true for a delete that returns the value which its key had.
    pub(super) fn is_removed_value(&self, op: &PendingAnswer) -> bool {
        self.has_removed_values && is_removal(&op.f) && is_zero(op.argument.as_ref())
    }

    /// Returns the response of a removal as its specification expects it: the number of keys that
    /// it removed, or whether it found its element.
    pub(super) fn removal_answer(&self, op: &PendingAnswer, answer: &Value) -> Option<Value> {
        if self.ignores_removals && is_removal(&op.f) {
            // A response that equals the argument only acknowledges, so nothing is checked.
            return Some(op.argument.clone().unwrap_or_default());
        }
        if !self.has_removal_counts || !is_removal(&op.f) || *answer == Value::Null {
            return None;
        }

        let was_found = !matches!(answer, Value::Bool(false) | Value::Int(0));
        match &op.argument {
            None | Some(Value::Null) => Some(Value::Int(was_found.into())),
            Some(element) if !op.is_whole && element == answer => None,
            Some(_) => Some(Value::Bool(was_found)),
        }
    }
}

/// Returns the updates that may have taken effect, with their responses, unless those only repeat
/// the argument.
fn own_answers(pairs: &PairedRecords) -> impl Iterator<Item = (&OpRecord, &Value)> {
    let ends = pairs.records.iter().zip(&pairs.begins);
    ends.filter_map(|(end, begin)| {
        let (call, answer) = (&pairs.records[(*begin)?], end.result()?);
        let argument = call.value.as_ref().unwrap_or(&Value::Null);
        let is_repeat = end.part == End && repeats(argument, answer);
        let has_failed = matches!(end.kind, Some(Kind::Fail | Kind::Info));
        if is_repeat || has_failed || is_query(&call.f) || *answer == Value::Null {
            return None;
        }
        Some((call, answer))
    })
}

/// Returns a response without the object or the quotes around it.
fn bare_answer(answer: &Value, f: &str) -> Value {
    unquote(wrapped_value(answer, f).unwrap_or_else(|| answer.clone()))
}

fn unquote(answer: Value) -> Value {
    let number = answer.as_text().and_then(|text| text.parse().ok());
    number.map_or(answer, Value::Int)
}

/// Returns true if `--field F.answer=result` would check these responses of `f`. Codes that can
/// only say that a request succeeded are not results.
pub fn may_be_results<'a>(f: &str, mut answers: impl Iterator<Item = &'a Value>) -> bool {
    if is_removal(f) {
        return !answers.all(is_http_code);
    }
    // 200 only acknowledges, and a number that is no HTTP code is checked anyway. Only another
    // code, such as 201, leaves a doubt.
    let is_status = |answer: &Value| *answer == Value::Int(200) || !is_http_code(answer);
    (is_count(f) || is_add(f)) && !answers.all(is_status)
}

fn is_yes_or_no(answer: &Value) -> bool {
    matches!(answer, Value::Bool(_) | Value::Int(0 | 1))
}

fn is_add(f: &str) -> bool {
    f.eq_ignore_ascii_case("add")
}

fn is_removal(f: &str) -> bool {
    canonical_name(&["delete"], f).is_some()
}

fn is_http_code(answer: &Value) -> bool {
    matches!(answer, Value::Int(code) if is_http(*code))
}

/// Returns true if a response repeats the argument. The sign may differ, because a withdrawal has
/// become a negative addition.
fn repeats(argument: &Value, answer: &Value) -> bool {
    match (argument, answer) {
        (Value::Int(asked @ ..0), Value::Int(told)) => asked.unsigned_abs() == told.unsigned_abs(),
        _ => argument == answer,
    }
}
