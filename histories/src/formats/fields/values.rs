//! Fills in the key, the argument and the response of a record, and rewrites special forms of
//! operations as the few that the checkers know. For example, `withdraw 5` becomes `add -5`, and a
//! write with a condition becomes a cas.
//!
//! A field that is used is *taken* out of the row, so that only the ignored fields remain. As in
//! Jepsen, `f` is the name of an operation. A *status* is a field that says how an operation ended.

use super::RecordPart::{Begin, End, Whole};
use super::record::{RowField, RowFields};
use super::{Field, OpRecord, RecordSet, is_cas, is_transaction, micro_name};
use crate::Value;
use crate::formats::outcome::{self, StatusField, StatusKind};
use crate::objects::ArgumentChange::{IfAbsent, Same, Times};
use crate::objects::{self, canonical_name, is_query};
use crate::synonyms::normalize;

impl RecordSet {
    pub(super) fn fill_values(&mut self, record: &mut OpRecord, fields: &mut RowFields) {
        let is_called_cas = is_cas(&record.f);
        self.object_hint = self.object_hint.or(fields.object_hint);
        // These two steps look at single fields, and decide what the later steps find.
        if record.part == Whole && take_if_none_match(fields, &record.f) {
            record.f = "setnx".to_owned();
        }
        drop_foreign_statuses(fields, &record.f);

        // The key and the argument.
        let value = fields.take_value(&record.f);
        record.key = fields.take_key();
        self.has_ids_as_keys |= fields.has_id_as_key;
        let mut value = value.or_else(|| take_vague_value(fields, &record.f));

        // The response.
        let mut answer = take_result(fields, &record.f);
        let has_result = answer.as_ref().is_some_and(|it| *it != Value::Null);
        if fields.has(Field::Token) && canonical_name(&["acquire"], &record.f).is_some() {
            answer = fields.take_some(Field::Token).or(answer);
        }
        take_log_position(record, fields, &mut value, &mut answer);

        // Operations that only their values identify.
        if record.f.is_empty() && value.as_ref().is_some_and(is_transaction) {
            record.f = "txn".to_owned();
        }
        if fields.has(Field::Condition)
            && micro_name(&record.f) == Some("w")
            && let Some(old) = fields.take_some(Field::Condition)
        {
            record.f = "cas".to_owned();
            value = Some(Value::List(vec![old, value.unwrap_or_default()]));
        }

        (record.value, record.answer) = match record.part {
            Begin => (value, None),
            // Jepsen has its responses in `value`, so a lone result moves there.
            End if self.is_jepsens && value.is_none() => (answer, None),
            // Next to a result, a value only repeats the argument.
            End if has_result => (value, answer),
            End => (value.or(answer), None),
            Whole => (value, answer),
        };
        self.translate_answer(record, fields);
        fill_extras(record, fields);

        generalize(record);
        // If the operation has become a cas only here, the log says whether it succeeded.
        self.omitted_false.has_cas_answer |= !is_called_cas && is_cas(&record.f);
    }

    /// Translates the responses of some well-known APIs into true or false for success.
    fn translate_answer(&mut self, record: &mut OpRecord, fields: &mut RowFields) {
        let Some(answer) = record.answer.as_mut().filter(|_| !is_query(&record.f)) else {
            return;
        };
        match (&*normalize(&record.f), &*answer) {
            // Redis' sets return the number of changed elements, and Java's maps the previous
            // value.
            ("sadd" | "srem", Value::Int(count @ (0 | 1))) => {
                (self.object_hint, *answer) = (Some("set"), Value::Bool(*count == 1));
            }
            ("putifabsent", Value::Bool(_)) => {}
            ("putifabsent", before) => *answer = Value::Bool(*before == Value::Null),
            // These responses mean that the operation was refused. Record them like `ok: false`.
            ("setxx", Value::Null) | ("withdraw" | "deposit", Value::Bool(false)) => {
                fields.add(Field::Status(StatusKind::Ok), "result", Value::Bool(false));
            }
            _ => {}
        }
    }
}

/// Takes `If-None-Match: *` from a write, which then succeeds only if the key has no value.
/// Returns true if `f` is such a write.
fn take_if_none_match(fields: &mut RowFields, f: &str) -> bool {
    let is_condition = |field: &RowField| {
        field.role == Field::Unknown
                && field.value.as_text() == Some("*")
                && normalize(&field.name).ends_with("ifnonematch")
                // Leave the field alone if the user has said what it means.
                && fields.meanings.is_none_or(|it| !it.explains(&field.name))
    };
    let Some(at) = fields.fields.iter().position(is_condition) else {
        return false;
    };

    let is_write = micro_name(f) == Some("w");
    if is_write {
        fields.fields.remove(at);
    }
    is_write
}

/// Drops the statuses that do not apply to `f`, such as `swapped` on a write. For a delete or a
/// `contains`, the status `found` is really the response, so it becomes the result.
fn drop_foreign_statuses(fields: &mut RowFields, f: &str) {
    let found = outcome::retain_statuses(&mut fields.statuses, f);
    if let Some(found) = found.filter(|_| !fields.has(Field::Result)) {
        fields.add(Field::Result, found.name, found.value);
    }
}

/// Takes the argument from a field with a vague name, such as `input`, `data` or `item`.
fn take_vague_value(fields: &mut RowFields, f: &str) -> Option<Value> {
    if fields.has(Field::Input) {
        return fields.take(Field::Input);
    }
    // A read needs no argument. Its vague field matters only as a stand-in for the result.
    if fields.has(Field::Result) && is_query(f) {
        return None;
    }
    fields
        .take(Field::Content)
        .or_else(|| fields.take(Field::Item))
}

fn take_result(fields: &mut RowFields, f: &str) -> Option<Value> {
    let mut answer = fields.take(Field::Result);
    if is_cas(f) && fields.statuses.iter().any(StatusField::says_swapped) {
        // `"swapped":true` is already the response of the cas. A zero result is only the default of
        // a field that other operations set.
        answer.take_if(|it| outcome::is_zero(Some(it)));
    }
    answer
}

/// Takes the partition and the offset of an operation on a log, as in Kafka. The partition becomes
/// part of the key, and the offset part of the response:
///
/// | operation | response |
/// |---|---|
/// | `append` | `[offset, entry]` |
/// | `send`, `produce` | `offset` |
/// | `poll`, `consume` | `[[offset, entry]]` |
///
/// If a poll's response is such a list already, its offset is the one that it asked for.
fn take_log_position(
    record: &mut OpRecord,
    fields: &mut RowFields,
    value: &mut Option<Value>,
    answer: &mut Option<Value>,
) {
    if (fields.has(Field::Offset) || fields.has(Field::Partition))
        && let plain @ ("send" | "produce" | "append" | "poll" | "consume") = &*normalize(&record.f)
    {
        record.key = match (record.key.take(), fields.take_some(Field::Partition)) {
            (Some(key), Some(part)) => Some(Value::List(vec![key, part])),
            (key, part) => key.or(part),
        };
        match (plain, &*value, fields.take_some(Field::Offset)) {
            ("append", Some(entry), Some(offset)) => {
                *answer = Some(Value::List(vec![offset, entry.clone()]));
            }
            ("send" | "produce", _, Some(offset)) => *answer = Some(offset),
            ("poll" | "consume", None, Some(offset)) if answer.as_ref().is_some_and(is_batch) => {
                *value = Some(offset);
            }
            ("poll" | "consume", _, Some(offset)) if record.part != Begin => {
                let entry = answer.take().or_else(|| value.take());
                let entry = vec![offset, entry.unwrap_or_default()];
                *answer = Some(Value::List(vec![Value::List(entry)]));
            }
            _ => {}
        }
    }
}

/// Returns whether a poll's response lists messages with their offsets, or is empty.
fn is_batch(response: &Value) -> bool {
    let is_message = |entry: &Value| matches!(entry.as_list(), Some([Value::Int(_), _]));
    response
        .as_list()
        .is_some_and(|entries| entries.iter().all(is_message))
}

/// Takes the fields that few records have.
pub(super) fn fill_extras(record: &mut OpRecord, fields: &mut RowFields) {
    if let Some(Value::Bool(true)) = fields.take(Field::Final) {
        record.extras_mut().is_final = true;
    }

    let statuses = std::mem::take(&mut fields.statuses);
    let request = fields.take_some(Field::Request);
    let transaction = fields.take_some(Field::Parts);
    let node = fields.take_some(Field::Node);
    if !statuses.is_empty() || request.is_some() || transaction.is_some() || node.is_some() {
        let extras = record.extras_mut();
        extras.error = statuses.iter().find_map(StatusField::error);
        extras.replayed = statuses.iter().find_map(StatusField::replayed);
        extras.node = match node {
            Some(Value::Text(name)) => Some(name),
            Some(Value::Int(number)) => Some(number.to_string()),
            _ => None,
        };
        extras.transaction = transaction;
        (extras.statuses, extras.request) = (statuses, request);
    }
}

/// Replaces an operation that is a special case by its [general form](objects::general_form), which
/// the checkers know. For example, `withdraw 5` becomes `add -5`, `getAndDecrement` becomes
/// `get-and-add -1`, and `setnx 7` becomes `cas [nil 7]`.
fn generalize(record: &mut OpRecord) {
    // The most common operations skip the lookup.
    let is_usual = matches!(&*record.f, "read" | "write" | "get" | "put" | "cas" | "txn");
    let general = (!is_usual).then(|| objects::general_form(&record.f));
    let Some((name, argument)) = general.flatten() else {
        return;
    };
    record.f = name.to_owned();
    record.value = match (argument, record.value.take()) {
        // `Times` multiplies the amount, which is 1 if the call has none. A completion holds the
        // response instead, which stays as it is.
        (Times(_), value) if record.part == End => value,
        (Times(by), Some(Value::Int(number))) => Some(number.saturating_mul(by).into()),
        (Times(by), _) => Some(by.into()),
        // `IfAbsent` becomes a cas from nil: `[nil value]`. A boolean or a list is left alone,
        // because it may be the response, or such a pair already.
        (Same, value) | (IfAbsent, value @ Some(Value::Bool(_) | Value::List(_))) => value,
        (IfAbsent, value) => Some(Value::List(vec![Value::Null, value.unwrap_or_default()])),
    };
}
