//! The numbers that additions and removals answer.
//!
//! One number does not show its meaning: 4 may be the new value of a counter, or repeat the amount.
//! All answers of a file together show it.

use std::collections::BTreeSet;

use super::status_words::is_http;
use super::{Meanings, PendingAnswer, is_count};
use crate::Value;
use crate::formats::fields::RecordPart::End;
use crate::formats::pairs::PairedRecords;
use crate::objects::canonical_name;

/// What the answers of additions and removals mean in a file.
#[derive(Default)]
pub(super) struct NumberMeanings {
    /// Increments and decrements answer the new value.
    has_counts: bool,
    /// So does `add`.
    has_sums: bool,
    /// Removals answer whether there was something to remove.
    has_removal_counts: bool,
}

impl NumberMeanings {
    pub(super) fn infer(pairs: &PairedRecords, meanings: &Meanings) -> NumberMeanings {
        let mut counts = Vec::new();
        let mut sums = Vec::new();
        let mut removals = Vec::new();
        for (record, begin) in pairs.records.iter().zip(&pairs.begins) {
            let (Some(answer @ (Value::Int(_) | Value::Bool(_))), Some(begin)) =
                (record.result(), begin)
            else {
                continue;
            };
            let call = &pairs.records[*begin];
            let argument = call.value.as_ref().unwrap_or(&Value::Null);
            let is_repeat = record.part == End && repeats(argument, answer);
            if is_repeat || matches!(&*call.f, "read" | "write" | "get" | "put") {
                continue;
            }
            if meanings.ignores(&format!("{}.answer", call.f)) {
                continue;
            }

            match (argument, answer) {
                _ if is_removal(&call.f) => removals.push(answer),
                (_, Value::Int(number)) if is_count(&call.f) => counts.push(*number),
                (Value::Int(_), Value::Int(number)) if is_add(&call.f) => sums.push(*number),
                _ => {}
            }
        }

        // A set answers how many elements are new.
        let are_new_elements = sums.iter().all(|sum| matches!(sum, 0 | 1));
        // `true` alone only acknowledges.
        let are_acks = removals.iter().all(|answer| **answer == Value::Bool(true));
        NumberMeanings {
            has_counts: !counts.is_empty() && !are_statuses(&counts),
            has_sums: !are_new_elements && !are_statuses(&sums),
            has_removal_counts: !are_acks && removals.iter().all(|it| was_found(it).is_some()),
        }
    }

    /// Whether a number that `f` answers is the new value of its counter.
    pub(super) fn is_new_value(&self, f: &str) -> bool {
        self.has_counts && is_count(f) || self.has_sums && is_add(f)
    }

    /// Whether the completion of an addition only repeats its amount.
    pub(super) fn is_repeat(&self, op: &PendingAnswer, answer: &Value) -> bool {
        let argument = op.argument.as_ref().unwrap_or(&Value::Null);
        !op.is_whole && !self.is_new_value(&op.f) && repeats(argument, answer)
    }

    /// The answer of a removal as its specification has it: how many keys it removed, or whether it
    /// found its element.
    pub(super) fn removal_answer(&self, op: &PendingAnswer, answer: &Value) -> Option<Value> {
        if !self.has_removal_counts || !is_removal(&op.f) {
            return None;
        }
        let was_found = was_found(answer)?;
        match &op.argument {
            None | Some(Value::Null) => Some(Value::Int(was_found.into())),
            Some(element) if !op.is_whole && element == answer => None,
            Some(_) => Some(Value::Bool(was_found)),
        }
    }
}

fn is_add(f: &str) -> bool {
    f.eq_ignore_ascii_case("add")
}

fn is_removal(f: &str) -> bool {
    canonical_name(&["delete"], f).is_some()
}

/// Whether an answer is the argument again. A withdrawal has become an addition with the other sign.
fn repeats(argument: &Value, answer: &Value) -> bool {
    matches!((argument, answer), (Value::Int(asked), Value::Int(told))
        if asked.unsigned_abs() == told.unsigned_abs())
}

fn was_found(answer: &Value) -> Option<bool> {
    match answer {
        Value::Bool(true) | Value::Int(1) => Some(true),
        Value::Bool(false) | Value::Int(0) => Some(false),
        _ => None,
    }
}

/// Whether numbers are HTTP's codes. A counter that passes 200 or 400 looks like them, but it gives
/// each number only once.
fn are_statuses(numbers: &[i64]) -> bool {
    let different: BTreeSet<i64> = numbers.iter().copied().collect();
    let has_success = different.iter().any(|code| (200..300).contains(code));
    let is_counting = numbers.len() > 1 && different.len() == numbers.len();
    has_success && !is_counting && different.into_iter().all(is_http)
}
