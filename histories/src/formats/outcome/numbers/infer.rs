//! Infers from all responses of a log whether those of additions and removals are results, or only
//! acknowledgements. For example, increments that return 1, 2 and 3 return the new value, and
//! increments that all return 200 do not.
//!
//! Responses that were never seen count as acknowledgements. The user can decide with `--field
//! F.answer=result` or `=none`, where F is the operation.

use std::collections::BTreeSet;

use super::{
    AddAnswer, NumberMeanings, RemovalAnswer, is_add, is_http_code, is_removal, repeats, unquote,
};
use crate::formats::fields::RecordPart::End;
use crate::formats::fields::{OpRecord, micro_name};
use crate::formats::outcome::answer::wrapped_value;
use crate::formats::outcome::{Meanings, is_count, is_zero};
use crate::formats::pairs::PairedRecords;
use crate::objects::is_query;
use crate::{Choice, Kind, Question, Value};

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

    /// Returns true if all responses pass the test, or if there are none.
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
pub(in crate::formats::outcome) struct NumberAnswers {
    /// The responses of increments and decrements.
    increments: Answers,
    adds: Answers,
    removals: Answers,
    writes_return_zero: bool,
    /// The file's name for the operation that removes a key, for the question to the user.
    delete: Option<String>,
}

impl NumberAnswers {
    /// Adds the responses of more records, and returns the meanings that all show together.
    pub(in crate::formats::outcome) fn observe(
        &mut self,
        pairs: &PairedRecords,
        meanings: &Meanings,
    ) -> NumberMeanings {
        for (call, answer) in real_responses(pairs) {
            self.add(call, bare_answer(answer, &call.f), meanings);
        }
        NumberMeanings {
            increments_return_value: self.increments.are_new_values(),
            adds: self.meaning_of_adds(),
            removals: self.meaning_of_removals(&pairs.records),
            ignores_removals: self.removals.are_ignored,
            writes_return_zero: self.writes_return_zero,
        }
    }

    fn add(&mut self, call: &OpRecord, answer: Value, meanings: &Meanings) {
        match (&*call.f, &answer) {
            (_, Value::Null) => {}
            // `w` stands for all names of a write.
            (f, _) if micro_name(f) == Some("w") => {
                self.writes_return_zero |= answer == Value::Int(0)
            }
            (f, _) if is_removal(f) => {
                // A removal without an argument deletes a key. With one, it removes an element.
                // `is_zero` accepts a missing value, nil, and the 0 or `""` that Go prints in
                // its place.
                if is_zero(call.value.as_ref()) {
                    self.delete.get_or_insert_with(|| f.to_owned());
                }
                self.removals.add(f, answer, meanings);
            }
            (f, Value::Int(_)) if is_count(f) => self.increments.add(f, answer, meanings),
            (f, Value::Int(_)) if is_add(f) && matches!(call.value, Some(Value::Int(_))) => {
                self.adds.add(f, answer, meanings)
            }
            _ => {}
        }
    }

    fn meaning_of_adds(&self) -> AddAnswer {
        if !self.adds.are_new_values() {
            return AddAnswer::Acknowledgement;
        }
        // A set's `add` returns the number of new elements.
        if self.adds.are_yes_or_no() && !self.adds.are_declared_results {
            return AddAnswer::Unclear;
        }
        AddAnswer::NewValue
    }

    fn meaning_of_removals(&self, records: &[OpRecord]) -> RemovalAnswer {
        let removals = &self.removals;
        if removals.are_declared_results {
            // Declared results may still be counts. Take them for the removed values only if they
            // are not all yes or no, and an update has written one of them.
            if !removals.all(is_yes_or_no) && records.iter().any(|it| writes_one_of(it, removals)) {
                return RemovalAnswer::RemovedValue;
            }
            return RemovalAnswer::WasFound;
        }

        // If writes return 0, then a delete's 0 is a status too, like a process's exit code.
        let are_booleans = removals.all(|it| matches!(it, Value::Bool(_)));
        let are_exit_codes = self.writes_return_zero && !are_booleans;
        if removals.are_yes_or_no() && !are_exit_codes {
            return RemovalAnswer::WasFound;
        }
        RemovalAnswer::Acknowledgement
    }

    /// Returns a question for the user if every delete returned `false` or 0. Taken at face value,
    /// no delete ever found its key, which is unlikely. The response may instead be a field that
    /// deletes never set.
    pub(in crate::formats::outcome) fn question(&self) -> Option<Question> {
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
        Some(Question::new(topic, answers).only_if_invalid())
    }
}

/// Returns true if a record is the request of an update, whose argument is one of these responses.
fn writes_one_of(record: &OpRecord, answers: &Answers) -> bool {
    if record.part == End || is_query(&record.f) {
        return false;
    }
    let value = record.value.as_ref();
    value.is_some_and(|it| !is_zero(Some(it)) && answers.values.contains(it))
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

fn is_yes_or_no(answer: &Value) -> bool {
    matches!(answer, Value::Bool(_) | Value::Int(0 | 1))
}
