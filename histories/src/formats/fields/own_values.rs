//! Finds the argument and the response in the record of [an operation that the user's model
//! defines](crate::formats::own_operations), for `tribunal verify --model`.
//!
//! The model names the parameters of each operation. For `resize(width, height)`, these three rows
//! give the same argument, `{"width":1,"height":2}`:
//!
//! ```text
//! {"op":"resize","width":1,"height":2}              a field for each parameter, as in a table
//! {"op":"resize","args":[1,2]}                      a list of arguments
//! {"op":"resize","value":{"width":1,"height":2}}    the whole argument in one field
//! ```
//!
//! A record is an invocation (`Begin`), a completion (`End`), or a whole operation (`Whole`). Only
//! the last has both an argument, in `value`, and a response, in `answer`.

use std::collections::BTreeMap;

use super::record::RowFields;
use super::{Field, OpRecord, RecordPart, fill_extras};
use crate::Value;
use crate::formats::own_operations::{self, OwnOperations};

/// Fills in the key, the argument and the response of a record. Also *masks* its name with the
/// prefix `own:`, so that later passes do not take it for a built-in operation.
pub(super) fn fill(record: &mut OpRecord, fields: &mut RowFields, operations: &OwnOperations) {
    if !record.f.is_empty() {
        record.f = own_operations::mask(&record.f);
    }
    let parameters = own_operations::parameters(operations, &record.f).unwrap_or_default();

    let value = fields.take_own_value(parameters, record.part);
    record.key = fields.take_key();
    let answer = fields.take(Field::Result);
    (record.value, record.answer) = match record.part {
        RecordPart::Begin => (value, None),
        // A completion carries its response in `value`, as in Jepsen.
        RecordPart::End => (answer.or(value), None),
        // If the argument came from other fields, the field `value` is still there, and is the
        // response: `{"op":"resize","args":[1,2],"value":true}`.
        RecordPart::Whole => (value, answer.or_else(|| fields.take(Field::Value))),
    };
    // Take the rest, such as the status and the node, as for any other operation.
    fill_extras(record, fields);
}

/// Returns true if the record has NaN as the argument of an operation that takes none. That shows
/// that the file writes NaN for an empty cell, as the export of a data frame does.
pub(super) fn has_nan_for_nil(record: &OpRecord, operations: &OwnOperations) -> bool {
    // The only value of a whole operation may be its response, where NaN can be a real result. If
    // the response has a field of its own, `value` can only be the argument.
    let is_argument = record.part == RecordPart::Begin || record.answer.is_some();
    is_argument
        && record.value.as_ref().is_some_and(Value::is_nan)
        && own_operations::parameters(operations, &record.f).is_none_or(<[String]>::is_empty)
}

impl RowFields<'_> {
    /// Takes the argument from the row, trying the header's three forms in order. A completion
    /// needs no argument. The field that would hold one may hold its response, which is returned
    /// instead.
    fn take_own_value(&mut self, parameters: &[String], part: RecordPart) -> Option<Value> {
        if self.is_argument_spread(parameters, part) {
            let named = self
                .fields
                .extract_if(.., |it| parameters.iter().any(|name| *name == it.name));
            let named: BTreeMap<String, Value> =
                named.map(|it| (it.name.into_owned(), it.value)).collect();
            // In a completion, these fields only repeat the argument. Go on to look for the
            // response.
            if part != RecordPart::End {
                return Some(Value::Map(named));
            }
        }

        // `take_some` skips a field that is nil.
        if let Some(arguments) = self.take_some(Field::Args) {
            return Some(from_list(arguments, parameters));
        }
        let roles = [Field::Value, Field::Input, Field::Content, Field::Item];
        roles.into_iter().find_map(|role| self.take(role))
    }

    /// Returns true if the argument is spread over one field for each parameter. That needs all
    /// these fields, and no field `value` that holds the whole argument instead.
    fn is_argument_spread(&self, parameters: &[String], part: RecordPart) -> bool {
        let has_field = |name: &String| self.fields.iter().any(|it| it.name == *name);
        if parameters.is_empty() || !parameters.iter().all(has_field) {
            return false;
        }

        let Some(value) = self.get(Field::Value).filter(|it| it.value != Value::Null) else {
            return true;
        };
        if parameters.iter().any(|name| *name == value.name) {
            // A parameter is itself called `value`. With one parameter, or if the field holds a map
            // of all parameters, the field is the whole argument. Otherwise it is one part of the
            // argument.
            let has_all = |fields: &BTreeMap<String, Value>| {
                parameters.iter().all(|it| fields.contains_key(it))
            };
            return parameters.len() > 1 && !value.value.as_map().is_some_and(has_all);
        }
        // The row has a field `value` next to those of the parameters. Usually that is the
        // response, and the parameters are the argument. But an invocation has no response, and
        // another row may have its response in a separate field. Then `value` is the argument.
        let value_is_argument = part == RecordPart::Begin || self.has(Field::Result);
        !value_is_argument
    }
}

/// Converts a list of arguments to the single value that a model takes: nil for no argument, the
/// argument itself for one, and a map by the parameters' names for several. If there are more
/// arguments than names, they stay a list.
fn from_list(arguments: Value, parameters: &[String]) -> Value {
    let Value::List(mut all) = arguments else {
        return arguments;
    };
    match all.len() {
        0 => Value::Null,
        1 => all.remove(0),
        count if count <= parameters.len() => {
            Value::Map(parameters.iter().cloned().zip(all).collect())
        }
        _ => Value::List(all),
    }
}
