//! Extracts the keys that a file has packed into its values, as *tuples*.
//!
//! With several keys, Jepsen writes values as `[key value]`, a cas as `[key [old new]]` or `[key
//! old new]`, and a transaction as `[key transaction]`. Nothing marks these tuples, and a pair
//! could also be a plain value. So values are split only if every call has the shape of a tuple,
//! and one of these holds:
//!
//! - All calls are invocations of `read`, `write` or `cas`, as in Jepsen's tests of registers.
//! - Some call makes no sense without a key, such as a read that is invoked with `[1 nil]`.
//!
//! A *call* is the record of an invocation (`Begin`) or of a whole operation (`Whole`), but not of
//! a completion (`End`). A *step* is a micro-operation of a transaction.
//!
//! | call | key | value |
//! |---|---|---|
//! | `write [1 5]` | 1 | `5` |
//! | `cas [1 [5 6]]`, or `cas [1 5 6]` | 1 | `[5 6]` |
//! | `txn [1 [[w x 5]]]` | none | `[[w [1 x] 5]]` |
//!
//! `have_tuples` decides for the whole file, and `split_record` then splits each record.

use super::RecordPart::{Begin, End, Whole};
use super::{OpRecord, is_transaction, micro_name};
use crate::Value;

/// The result of splitting one record.
#[derive(PartialEq)]
pub(in crate::formats) enum Split {
    Done,
    /// The record is a fault, or a completion that does not repeat the tuple.
    NotNeeded,
    /// The record is a call without a tuple, so the file has no tuples after all. That can happen
    /// only in a long file, where an earlier batch of records has decided.
    Impossible,
}

/// Splits each tuple into a key and a value. Returns false if the values are not tuples.
pub(super) fn split_tuples(records: &mut [OpRecord]) -> bool {
    if !have_tuples(records) {
        return false;
    }

    let are_transactions = calls(records).any(holds_steps);
    for record in records {
        split_record(record, are_transactions);
    }
    true
}

/// Splits one record of a file with tuples.
pub(in crate::formats) fn split_record(record: &mut OpRecord, are_transactions: bool) -> Split {
    let is_call = record.part != End;
    if record.is_nemesis() || (!is_call && !has_tuple(record)) {
        return Split::NotNeeded;
    }
    if is_call && (record.key.is_some() || !has_tuple(record)) {
        return Split::Impossible;
    }
    let Some((key, value)) = record.value.take().and_then(split_tuple) else {
        return Split::Impossible;
    };

    // The response of a whole operation may repeat the key.
    if let Some(tuple @ Value::List(_)) = &record.answer
        && let Some((repeated_key, answer)) = split_tuple(tuple.clone())
        && repeated_key == key
    {
        record.answer = Some(answer);
    }
    record.value = Some(value);

    if are_transactions {
        let values = record.value.iter_mut().chain(&mut record.answer);
        values.for_each(|steps| qualify_registers(steps, &key));
    } else if key != Value::Null {
        record.key = Some(key);
    }
    Split::Done
}

/// Gives each key its own registers: `x` becomes `[key x]`. The checker takes all transactions
/// together rather than key by key, so the `x` of one key must differ from the `x` of another.
fn qualify_registers(steps: &mut Value, key: &Value) {
    let Value::List(steps) = steps else {
        return;
    };
    for step in steps {
        if let Value::List(parts) = step
            && let Some(register) = parts.get_mut(1)
        {
            *register = Value::List(vec![key.clone(), std::mem::take(register)]);
        }
    }
}

/// Returns the records that hold a client's request: invocations and whole operations.
fn calls(records: &[OpRecord]) -> impl Iterator<Item = &OpRecord> {
    let clients = records.iter().filter(|record| !record.is_nemesis());
    clients.filter(|record| record.part != End)
}

/// Returns whether the values of a file are tuples, by the rules at the top of this file.
fn have_tuples(records: &[OpRecord]) -> bool {
    let may_all_be_tuples = calls(records).all(|call| call.key.is_none() && has_tuple(call));
    if !may_all_be_tuples || calls(records).all(begins_with_nil) {
        return false;
    }

    // Only invocations count here. In the whole operation `{"op":"read","value":[1,5]}`, the pair
    // may simply be the value that the read found.
    let are_register_invocations = calls(records)
        .all(|call| call.part == Begin && matches!(&*call.f, "read" | "write" | "cas"));
    are_register_invocations || calls(records).any(shows_key)
}

/// Returns true if a call's pair begins with nil, and so has no key. Jepsen's test of etcd has
/// values `[version value]`. Its invocations are `[nil value]`, because the version is not known
/// yet.
fn begins_with_nil(call: &OpRecord) -> bool {
    let parts = call.value.as_ref().and_then(Value::as_list);
    matches!(parts, Some([Value::Null, ..]))
}

/// Returns true if a call's tuple is `[key transaction]`.
fn holds_steps(call: &OpRecord) -> bool {
    let parts = call.value.as_ref().and_then(Value::as_list);
    let Some([_, Value::List(steps), ..]) = parts else {
        return false;
    };
    steps.first().is_some_and(is_step)
}

/// Returns true if the value of a call makes no sense unless it contains a key.
fn shows_key(call: &OpRecord) -> bool {
    match call.value.as_ref().and_then(Value::as_list) {
        // `[key nil]`: a read takes no value, so the first part must be a key. But in a whole read
        // without another field for the response, the pair may be that response.
        Some([_, Value::Null]) => {
            let is_answered_read = call.f == "read" && call.answer.is_some();
            call.part == Begin || is_answered_read
        }
        // `[key old new]`: a cas takes only two values. Invocations of a cas are left to the rule
        // for registers in `have_tuples`.
        Some([_, _, _]) if call.f == "cas" => call.part == Whole,
        _ => holds_steps(call),
    }
}

/// Returns true if a record's value has the shape of a tuple.
fn has_tuple(record: &OpRecord) -> bool {
    let is_cas_call = record.f == "cas" && record.part != End;
    match record.value.as_ref().and_then(Value::as_list) {
        // A transaction of two steps is not a key with a value.
        Some([first, _]) if is_step(first) => false,
        Some([_, steps]) if record.f == "txn" => is_transaction(steps),
        // A cas needs an old and a new value after its key, so `cas [5 6]` has no key.
        Some([_, rest]) if is_cas_call => matches!(rest.as_list(), Some([_, _])),
        Some([_, _]) => true,
        Some([_, _, _]) => record.f == "cas",
        _ => false,
    }
}

/// Returns true if a value is a micro-operation, such as `["w", 1, 5]`.
fn is_step(value: &Value) -> bool {
    matches!(value.as_list(), Some([Value::Text(f), ..]) if micro_name(f).is_some())
}

/// Splits a tuple into its key and the rest.
fn split_tuple(tuple: Value) -> Option<(Value, Value)> {
    let Value::List(mut parts) = tuple else {
        return None;
    };
    match &mut parts[..] {
        [key, value] => Some((std::mem::take(key), std::mem::take(value))),
        [_, _, _] => Some((parts.remove(0), Value::List(parts))),
        _ => None,
    }
}
