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
//! The module `infer` collects the responses and applies this table. Its result, `NumberMeanings`,
//! converts each single response.
//!
//! A response that is not checked becomes the field `F.answer`, where F is the operation. The user
//! can override the table with `--field F.answer=result` or `=none`. With `result`, a delete may
//! also return the value that it removed.

mod infer;

pub(super) use self::infer::NumberAnswers;
use super::status_words::is_http;
use super::{PendingAnswer, is_count, is_zero};
use crate::Value;
use crate::objects::canonical_name;

/// The meaning of the responses of additions and removals in a file.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct NumberMeanings {
    /// True if increments and decrements return the new value.
    increments_return_value: bool,
    adds: AddAnswer,
    removals: RemovalAnswer,
    /// True if the user has said that the responses of removals mean nothing.
    ignores_removals: bool,
    /// True if writes return 0, so that 0 is a status, or a field that they leave unset.
    pub(super) writes_return_zero: bool,
}

/// The meaning of the responses of `add`.
#[derive(Clone, Copy, Default, PartialEq)]
enum AddAnswer {
    /// The responses are 0 and 1: new values of a counter, or the numbers of new elements in a set.
    #[default]
    Unclear,
    Acknowledgement,
    NewValue,
}

/// The meaning of the responses of removals.
#[derive(Clone, Copy, Default, PartialEq)]
enum RemovalAnswer {
    #[default]
    Acknowledgement,
    /// The response says whether there was something to remove.
    WasFound,
    /// A delete returns the value that its key had. The removal of an element still says whether it
    /// found the element.
    RemovedValue,
}

impl NumberMeanings {
    /// Returns true if a number that `f` returns is the new value of its counter.
    pub(super) fn is_new_value(&self, f: &str) -> bool {
        let is_increment_or_decrement = || is_count(f);
        (self.increments_return_value && is_increment_or_decrement())
            || (self.adds == AddAnswer::NewValue && is_add(f))
    }

    /// Returns true if no response of `add` can be a new value.
    pub(super) fn do_adds_only_acknowledge(&self) -> bool {
        self.adds == AddAnswer::Acknowledgement
    }

    fn is_checked_removal(&self, f: &str) -> bool {
        self.removals != RemovalAnswer::Acknowledgement && is_removal(f)
    }

    /// Converts a quoted number into a number, if the response of `f` is checked.
    pub(super) fn parse(&self, f: &str, answer: Value) -> Value {
        if self.is_new_value(f) || self.is_checked_removal(f) {
            return unquote(answer);
        }
        answer
    }

    /// Returns true if the completion of an addition only repeats its amount.
    pub(super) fn is_repeat(&self, op: &PendingAnswer, answer: &Value) -> bool {
        let argument = op.argument_or_nil();
        // Only the `value` of a completion repeats the argument. A field such as `result` never
        // does.
        !op.has_response_field() && !self.is_new_value(&op.f) && repeats(argument, answer)
    }

    /// Returns true for a delete that returns the value which its key had.
    pub(super) fn is_removed_value(&self, op: &PendingAnswer) -> bool {
        self.removals == RemovalAnswer::RemovedValue
            && is_removal(&op.f)
            && is_zero(op.argument.as_ref())
    }

    /// Returns the response of a removal as its specification expects it: the number of keys that
    /// it removed, or whether it found its element. Returns `None` if this file has no rule for the
    /// response. The caller then treats it like that of any update, and may report it as an ignored
    /// field.
    pub(super) fn removal_answer(&self, op: &PendingAnswer, answer: &Value) -> Option<Value> {
        if self.ignores_removals && is_removal(&op.f) {
            // The user has dismissed the response. An update that returns its argument is only
            // acknowledged.
            return Some(op.argument.clone().unwrap_or_default());
        }
        if !self.is_checked_removal(&op.f) || *answer == Value::Null {
            return None;
        }

        let was_found = !matches!(answer, Value::Bool(false) | Value::Int(0));
        match &op.argument {
            None | Some(Value::Null) => Some(Value::Int(was_found.into())),
            // A completion that only repeats the element says nothing.
            Some(element) if !op.has_response_field() && element == answer => None,
            Some(_) => Some(Value::Bool(was_found)),
        }
    }
}

fn unquote(answer: Value) -> Value {
    let number = answer.as_text().and_then(|text| text.parse().ok());
    number.map_or(answer, Value::Int)
}

/// Returns true if `--field F.answer=result` would check these responses of `f`, which are not
/// checked so far.
pub fn may_be_results<'a>(f: &str, mut answers: impl Iterator<Item = &'a Value>) -> bool {
    if is_removal(f) {
        // HTTP codes can only say that the request succeeded. Any other response may be a result.
        return !answers.all(is_http_code);
    }
    if !is_count(f) && !is_add(f) {
        return false;
    }
    // The responses of additions go unchecked if they look like HTTP codes. 200 surely is a code,
    // but 201 may also be the new value.
    answers.any(|answer| is_http_code(answer) && *answer != Value::Int(200))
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
