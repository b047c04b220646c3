//! Decides what the responses of additions and removals mean in an imported log, so that they can
//! be checked.
//!
//! One response does not show its meaning: after `add 4`, a 4 may be the new value of the counter,
//! or repeat the amount. All responses of the operation together usually show it:
//!
//! | operation | all its responses | meaning |
//! |---|---|---|
//! | increment, decrement, `add` | repeat the amount in a completion, are 0, or are HTTP codes | acknowledgement |
//! | `add` | are 0 or 1 | unclear: a set's `add` counts its new elements |
//! | increment, decrement, `add` | are any other numbers | the new value |
//! | delete | are 0 or 1, or booleans that are not all `true` | whether it found anything |
//! | delete | are 0 or 1, but writes return 0 too | a status, like an exit code |
//! | delete | are anything else | acknowledgement |
//!
//! `NumberAnswers` collects the responses and applies this table. Its result, `NumberMeanings`,
//! then converts each single response.
//!
//! A response that is not checked becomes the field `F.answer`, where F is the operation. The user
//! can override the table with `--field F.answer=result` or `=none`. With `result`, a delete may
//! also return the value that it removed.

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
    increments_return_value: bool,
    /// True if `add` returns the new value.
    add_returns_value: bool,
    /// True if no response of `add` can be a new value: all repeat the amount, or only acknowledge
    /// it. Responses of 0 and 1 may be new values, so with those, both this field and
    /// `add_returns_value` are false.
    pub(super) repeats_amounts: bool,
    /// True if removals return whether there was something to remove.
    removals_say_if_found: bool,
    /// True if removals return the value that they removed.
    removals_return_value: bool,
    /// True if writes return 0, so that 0 is a status, or a field that they leave unset.
    pub(super) is_zero_no_answer: bool,
    /// True if the user has said that the responses of removals mean nothing.
    ignores_removals: bool,
}

/// The responses that one kind of operation got.
#[derive(Default)]
struct Answers {
    values: BTreeSet<Value>,
    /// True if the user has passed `--field F.answer=result`.
    are_declared_results: bool,
    /// True if the user has passed `--field F.answer=none`.
    are_ignored: bool,
    /// The number of responses, including equal ones.
    count: usize,
}

impl Answers {
    fn add(&mut self, f: &str, answer: Value, meanings: &Meanings) {
        let field = format!("{f}.answer");
        self.are_ignored |= meanings.ignores(&field);
        if !meanings.ignores(&field) {
            self.count += 1;
            self.values.insert(answer);
            self.are_declared_results |= meanings.field(&field) == Some("result");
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

    /// Returns true if the responses of an addition may be the new values of its counter.
    fn are_new_values(&self) -> bool {
        // Go prints 0 for a field that was never set.
        let may_be_unset = self.all(|it| *it == Value::Int(0));
        self.are_declared_results || (!may_be_unset && !self.may_be_statuses())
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
    /// The responses of increments and decrements.
    increments: Answers,
    adds: Answers,
    removals: Answers,
    writes_answer_zero: bool,
    /// The file's name for the operation that removes a key, for the question to the user.
    delete: Option<String>,
}

impl NumberAnswers {
    /// Adds the responses of more records, and returns the meanings that all show together.
    pub(super) fn observe(&mut self, pairs: &PairedRecords, meanings: &Meanings) -> NumberMeanings {
        let NumberAnswers {
            increments,
            adds,
            removals,
            writes_answer_zero,
            delete,
        } = self;
        for (call, answer) in real_responses(pairs) {
            let answer = bare_answer(answer, &call.f);
            match (&*call.f, &answer) {
                (_, Value::Null) => {}
                // `w` stands for all names of a write.
                (f, _) if micro_name(f) == Some("w") => {
                    *writes_answer_zero |= answer == Value::Int(0)
                }
                (f, _) if is_removal(f) => {
                    // A removal without an argument deletes a key. With one, it removes an element.
                    // `is_zero` accepts a missing value, nil, and the 0 or `""` that Go prints in
                    // its place.
                    if is_zero(call.value.as_ref()) {
                        delete.get_or_insert_with(|| f.to_owned());
                    }
                    removals.add(f, answer, meanings);
                }
                (f, Value::Int(_)) if is_count(f) => increments.add(f, answer, meanings),
                (f, Value::Int(_)) if is_add(f) && matches!(call.value, Some(Value::Int(_))) => {
                    adds.add(f, answer, meanings)
                }
                _ => {}
            }
        }

        // A set's `add` returns the number of new elements.
        let may_count_elements = adds.are_yes_or_no() && !adds.are_declared_results;

        // If writes return 0, then a delete's 0 is a status too, like a process's exit code.
        let are_booleans = removals.all(|it| matches!(it, Value::Bool(_)));
        let are_exit_codes = *writes_answer_zero && !are_booleans;
        let seem_to_say_if_found = removals.are_yes_or_no() && !are_exit_codes;

        // The user has declared the responses of removals to be results. They may still be counts.
        // Take them for the removed values only if they are not all yes or no, and one of them
        // equals a value that some update has written.
        let may_be_removed_values = removals.are_declared_results && !removals.all(is_yes_or_no);
        let writes_removed_value = |call: &OpRecord| {
            // The argument of an update. A completion (`End`) has none.
            let value = call
                .value
                .as_ref()
                .filter(|_| call.part != End && !is_query(&call.f));
            value.is_some_and(|it| !is_zero(Some(it)) && removals.values.contains(it))
        };

        NumberMeanings {
            increments_return_value: increments.are_new_values(),
            add_returns_value: adds.are_new_values() && !may_count_elements,
            repeats_amounts: !adds.are_new_values(),
            removals_say_if_found: removals.are_declared_results || seem_to_say_if_found,
            removals_return_value: may_be_removed_values
                && pairs.records.iter().any(writes_removed_value),
            is_zero_no_answer: *writes_answer_zero,
            ignores_removals: removals.are_ignored,
        }
    }

    /// Returns a question for the user if every delete returned `false` or 0. Taken at face value,
    /// no delete ever found its key, which is unlikely. The response may instead be a field that
    /// deletes never set.
    pub(super) fn question(&self) -> Option<Question> {
        let (delete, removals) = (self.delete.as_ref()?, &self.removals);
        let is_no = |it: &Value| matches!(it, Value::Bool(false) | Value::Int(0));
        let is_unset = removals.count > 1 && removals.all(is_no);
        if removals.are_declared_results || !is_unset {
            return None;
        }

        let topic = format!(
            "whether the response of a {delete} says that the key had no value (result), although then \
             none had one, or says nothing (none)"
        );
        let answers = ["result", "none"].map(|it| Choice::field(&format!("{delete}.answer"), it));
        // Ignoring the responses only checks less, so a valid verdict stands either way. Ask only
        // after an invalid one.
        let (is_valid, is_open_ended) = (false, false);
        Some(Question::new(topic, answers).limited_to(is_valid, is_open_ended))
    }
}

impl NumberMeanings {
    /// Returns true if a number that `f` returns is the new value of its counter.
    pub(super) fn is_new_value(&self, f: &str) -> bool {
        (self.increments_return_value && is_count(f)) || (self.add_returns_value && is_add(f))
    }

    /// Converts a quoted number into a number, if the response of `f` is checked.
    pub(super) fn parse(&self, f: &str, answer: Value) -> Value {
        if self.is_new_value(f) || (self.removals_say_if_found && is_removal(f)) {
            return unquote(answer);
        }
        answer
    }

    /// Returns true if the completion of an addition only repeats its amount.
    pub(super) fn is_repeat(&self, op: &PendingAnswer, answer: &Value) -> bool {
        let argument = op.argument.as_ref().unwrap_or(&Value::Null);
        // Only the `value` of a completion repeats the argument. A field such as `result` never
        // does.
        !op.has_response_field && !self.is_new_value(&op.f) && repeats(argument, answer)
    }

    /// Returns true for a delete that returns the value which its key had.
    pub(super) fn is_removed_value(&self, op: &PendingAnswer) -> bool {
        self.removals_return_value && is_removal(&op.f) && is_zero(op.argument.as_ref())
    }

    /// Returns the response of a removal as its specification expects it: the number of keys that
    /// it removed, or whether it found its element. Returns `None` if the response says neither.
    pub(super) fn removal_answer(&self, op: &PendingAnswer, answer: &Value) -> Option<Value> {
        if self.ignores_removals && is_removal(&op.f) {
            // A response that equals the argument only acknowledges, so nothing is checked.
            return Some(op.argument.clone().unwrap_or_default());
        }
        if !self.removals_say_if_found || !is_removal(&op.f) || *answer == Value::Null {
            return None;
        }

        let was_found = !matches!(answer, Value::Bool(false) | Value::Int(0));
        match &op.argument {
            None | Some(Value::Null) => Some(Value::Int(was_found.into())),
            // A completion that only repeats the element says nothing.
            Some(element) if !op.has_response_field && element == answer => None,
            Some(_) => Some(Value::Bool(was_found)),
        }
    }
}

/// Returns the updates whose outcome is not `fail` or `info`, with their responses. Leaves out a
/// response that is nil, or that only repeats the argument.
fn real_responses(pairs: &PairedRecords) -> impl Iterator<Item = (&OpRecord, &Value)> {
    let ends = pairs.records.iter().zip(&pairs.begins);
    ends.filter_map(|(end, begin)| {
        let (call, answer) = (&pairs.records[(*begin)?], end.result()?);
        let argument = call.value.as_ref().unwrap_or(&Value::Null);
        let is_repeat = end.part == End && repeats(argument, answer);
        let is_fail_or_info = matches!(end.kind, Some(Kind::Fail | Kind::Info));
        if is_repeat || is_fail_or_info || is_query(&call.f) || *answer == Value::Null {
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
    // code, such as 201, may be either a status or the new value.
    let is_ambiguous = |answer: &Value| is_http_code(answer) && *answer != Value::Int(200);
    (is_count(f) || is_add(f)) && answers.any(is_ambiguous)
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
        (Value::Int(asked @ ..0), Value::Int(returned)) => {
            asked.unsigned_abs() == returned.unsigned_abs()
        }
        _ => argument == answer,
    }
}
