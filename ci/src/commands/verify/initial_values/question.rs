//! Builds the question about the initial values of a log's keys. Each of its answers is a value for
//! `--initial` that could explain the log's first reads.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Choice, Question, Value};

use super::scan::InitialScan;
use super::{AT_FIRST, write_op};
use crate::commands::verify::load::InputFile;

/// The most keys that a proposed `--initial {…}` spells out.
const NAMED_KEYS_MAX: usize = 4;

/// Returns a question about the keys' initial values, unless every value that was read had been
/// written before. Its answers are these values of `--initial`, as far as they apply:
///
/// 1. the value in the history's header, which the verdict so far has assumed;
/// 2. the one value that all keys seem to have held, such as `7`;
/// 3. `0` or `""`, if that may be how the log shows an empty key;
/// 4. a value for each key, such as `{"a":7,"b":3}`;
/// 5. `unknown`.
pub fn ask_for_values(input: &InputFile, checker: Checker) -> Option<Question> {
    let history = &input.history;
    let mut scan = InitialScan::of_input(input);
    // A counter starts at 0 anyway.
    if checker == Checker::Order(Spec::Counter) {
        scan.held.retain(|_, value| *value != Value::Int(0));
        scan.found_zero = false;
    }
    // If nobody writes, initial values would explain every read, and nothing would be left to
    // check.
    if !scan.has_writes() {
        scan.held.clear();
    }

    let empty_value = guess_empty_value(&scan, input);
    let was_in_use = !scan.held.is_empty() || !scan.deleted.is_empty();
    if !was_in_use && empty_value.is_none() {
        return None;
    }

    let mut answers = vec![Some(history.header.initial.clone())];
    let values: BTreeSet<&Value> = scan.held.values().collect();
    if values.len() == 1 {
        answers.extend(values.iter().map(|it| Some((*it).clone())));
    }
    if empty_value.is_some() && !answers.contains(&empty_value) {
        answers.push(empty_value);
    }
    if write_op(checker).is_some() && was_in_use {
        // A map needs a name for every key. Offer it only if the keys had different values, and if
        // the flag stays short.
        let each = scan.held.iter();
        let named = each.map(|(key, value)| Some((key.as_ref()?.to_text(), value.clone())));
        let by_name: Option<BTreeMap<String, Value>> = named.collect();
        let by_name = by_name.filter(|map| values.len() > 1 && map.len() <= NAMED_KEYS_MAX);
        answers.extend(by_name.map(|map| Some(Value::Map(map))));

        let initial_unknown = None;
        answers.push(initial_unknown);
    }
    Some(Question::new(
        AT_FIRST,
        answers.into_iter().map(Choice::Initial),
    ))
}

/// Returns 0 or `""` if that may be how the log shows an empty key, as a Go client does. A key that
/// nobody has written would then begin with that value. A log shows an empty key in only one way,
/// so both signs require that reads never found nil.
fn guess_empty_value(scan: &InitialScan, input: &InputFile) -> Option<Value> {
    // The first sign is an early read of 0. The scan's `held` may lack it: in `write 0` next to
    // `read -> 0`, the read seems explained.
    if scan.found_zero && !scan.found_nil {
        return Some(Value::Int(0));
    }

    // The second is a log with deletes, whose reads should find empty keys at some point.
    let has_read =
        |found: &Value| input.has_answer(|f, value| matches!(f, "read" | "get") && value == found);
    if !input.has_answer(|f, _| f == "delete") || has_read(&Value::Null) {
        return None;
    }
    [Value::Int(0), "".into()].into_iter().find(has_read)
}
