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
//! A record is an invocation (`Begin`), a completion (`End`), or a whole operation (`Whole`). A
//! whole operation has its argument in `value`, and its response in `answer`. A *call* is an
//! invocation or a whole operation. A *step* is a micro-operation of a transaction.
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

/// Splits one record of a file with tuples. Returns false if it is a call without a tuple, which
/// shows that the file has no tuples after all. That can happen in a long file, where an earlier
/// batch of records has decided.
pub(in crate::formats) fn split_record(record: &mut OpRecord, are_transactions: bool) -> bool {
    if record.is_nemesis() {
        return true;
    }
    let is_completion = record.part == End;
    let is_call_with_key = !is_completion && record.key.is_some();
    if is_call_with_key || tuple_value(record).is_none() {
        // There is nothing to split. That is fine for a completion, which need not repeat the
        // tuple.
        return is_completion;
    }
    let Some((key, value)) = record.value.take().and_then(split_tuple) else {
        return false;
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
    true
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
    let may_all_be_tuples =
        calls(records).all(|call| call.key.is_none() && tuple_value(call).is_some());
    if !may_all_be_tuples || calls(records).all(begins_with_nil) {
        return false;
    }

    // Only invocations count here. A whole read may have its response in `value`, so a pair there
    // may simply be the value that it found.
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

/// Returns true if a call's value is `[key transaction]`.
fn holds_steps(call: &OpRecord) -> bool {
    let steps = tuple_value(call).and_then(Value::as_list);
    steps.and_then(<[Value]>::first).is_some_and(is_step)
}

/// Returns true if the value of a call makes no sense unless it contains a key.
fn shows_key(call: &OpRecord) -> bool {
    match call.value.as_ref().and_then(Value::as_list) {
        // `[key nil]`: a read takes no value, so the first part must be a key. In a whole read, the
        // pair is surely the argument only if the response is in another field.
        Some([_, Value::Null]) => {
            let is_answered_read = call.f == "read" && call.answer.is_some();
            call.part == Begin || is_answered_read
        }
        // `[key old new]`: a cas takes only two values. Invocations of a cas are left to the rule
        // for registers in `have_tuples`.
        Some([_, _, _]) => call.part == Whole,
        _ => holds_steps(call),
    }
}

/// Returns the part after the key if a record's value has the shape of a tuple, and otherwise
/// `None`. The tuple of a cas must have an old and a new value, so `cas [5 6]` is none.
fn tuple_value(record: &OpRecord) -> Option<&Value> {
    let is_cas = record.f == "cas" && record.part != End;
    match record.value.as_ref()?.as_list()? {
        // A transaction of two steps is not a key with a value.
        [first, _] if is_step(first) => None,
        [_, steps] if record.f == "txn" => Some(steps).filter(|steps| is_transaction(steps)),
        [_, both @ Value::List(old_new)] if is_cas => (old_new.len() == 2).then_some(both),
        [_, _] if is_cas => None,
        [_, value] => Some(value),
        // `[key old new]` has no single second part. `old` stands in for it, and `split_tuple`
        // keeps both.
        [_, old, _] if record.f == "cas" => Some(old),
        _ => None,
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
