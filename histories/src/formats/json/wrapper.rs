//! Finds the list of operations inside a *wrapper*, such as `{"seed":9,"ops":[{"op":…},…]}`.
//!
//! The reader cannot look ahead to tell a wrapper from a standalone record. So it reads the first
//! object of a file as a record, and stops if it meets a list that begins with an operation. That
//! operation is then already consumed, and waits in `first_operation`.
//!
//! Operations are recognised by the *roles* of their fields (`Field`): the meanings that their
//! names usually have. Both `f` and `op` have the role `Op`, for example.

use std::collections::BTreeMap;
use std::io::Read;

use super::{JsonContainer, JsonReader};
use crate::formats::fields::Field::{self, Client, End, Input, Key, Op, Start, Time, Type};
use crate::formats::fields::has_role;
use crate::formats::rows::{RawField, RawRow, are_records, intern_name};
use crate::formats::source::ParseResult;
use crate::{Value, synonyms};

/// The fields that show that an object is an operation, and not a wrapper.
const OPERATION_FIELDS: [Field; 6] = [Op, Client, Key, Input, Field::Value, Field::Result];

/// The result of reading an object or an array that may contain the list of operations.
pub(super) enum Scanned<T> {
    /// There was no such list, so the reader has read all of it.
    Whole(T),
    /// The reader has stopped inside the list, this many objects deep.
    InList(usize),
}

impl<R: Read> JsonReader<R> {
    /// Reads an object as a row. With `may_wrap_list`, the object may turn out to be a wrapper.
    /// `object_depth` is 1 for an outermost object.
    pub(super) fn read_row_or_wrapper(
        &mut self,
        names: &mut Vec<String>,
        object_depth: usize,
        mut may_wrap_list: bool,
    ) -> ParseResult<Scanned<RawRow>> {
        let (place, mut fields) = (self.source.place(), Vec::with_capacity(names.len()));
        self.source.advance();
        self.source.check_depth(object_depth)?;
        let mut has_start = false;
        while self.next_name(fields.is_empty())?.is_some() {
            let name = intern_name(names, &self.token, fields.len());
            let (next, place) = (self.skip_blanks()?, self.source.place());
            // Once the object has a field of an operation, it is no wrapper, and any list in it is
            // data.
            let role = may_wrap_list.then(|| Field::named(&names[name])).flatten();
            may_wrap_list &= !role.is_some_and(|it| OPERATION_FIELDS.contains(&it));
            let scanned = match next {
                Some(b'[') if may_wrap_list => {
                    self.read_array_or_enter_list(&names[name], has_start, object_depth)?
                }
                Some(b'{') if may_wrap_list => self.read_object_or_wrapper(object_depth + 1)?,
                _ => Scanned::Whole(self.next_value()?),
            };
            let value = match scanned {
                Scanned::Whole(value) => value,
                Scanned::InList(depth) => return Ok(Scanned::InList(depth)),
            };
            has_start |= role == Some(Start);
            fields.push(RawField {
                name,
                place,
                value,
                invalid: self.invalid.take(),
            });
        }
        Ok(Scanned::Whole(RawRow { place, fields }))
    }

    /// Reads an object inside a possible wrapper. The list may lie that deep, as in
    /// `{"test":{"ops":[…]}}`.
    fn read_object_or_wrapper(&mut self, object_depth: usize) -> ParseResult<Scanned<Value>> {
        let mut names = Vec::new();
        let may_wrap_list = true;
        Ok(
            match self.read_row_or_wrapper(&mut names, object_depth, may_wrap_list)? {
                Scanned::Whole(row) => Scanned::Whole(row.into_value(&names)),
                Scanned::InList(depth) => Scanned::InList(depth),
            },
        )
    }

    /// Reads the array in the field `name` of a possible wrapper, but stops if it begins with an
    /// operation. `has_start` is true if an earlier field of the enclosing object was a start time.
    fn read_array_or_enter_list(
        &mut self,
        name: &str,
        has_start: bool,
        object_depth: usize,
    ) -> ParseResult<Scanned<Value>> {
        // An object with a start time may be a transaction, as in
        // `{"start":1,"end":2,"ops":[{"op":"read","key":"x"}]}`. Its steps look like operations,
        // but have no times of their own. A start after the array comes too late to show that.
        let is_step =
            |fields: &BTreeMap<String, Value>| has_start && !has_role(fields, &[Start, End, Time]);

        self.enter_value()?;
        let mut values = Vec::new();
        while let Some(place) = self.next_element(b']', values.is_empty())? {
            match self.next_value()? {
                Value::Map(fields)
                    if values.is_empty() && is_operation(&fields) && !is_step(&fields) =>
                {
                    self.value_depth -= 1;
                    // Unless the field has a usual name for a list, such as `ops`, it names a
                    // client.
                    self.client = (!synonyms::matches("list", "field", name)).then(|| name.into());
                    self.first_operation = Some((place, fields));
                    return Ok(Scanned::InList(object_depth));
                }
                value => values.push(value),
            }
        }
        self.value_depth -= 1;
        Ok(Scanned::Whole(Value::List(values)))
    }

    /// Takes the operation in `first_operation`, as a row.
    pub(super) fn take_first_operation(&mut self, names: &mut Vec<String>) -> Option<RawRow> {
        let (place, fields) = self.first_operation.take()?;
        let (mut row, invalid) = (RawRow::new(place, fields, names), self.invalid.take());
        for field in &mut row.fields {
            // The map does not say which field had the invalid number. That number became a text,
            // so mark all texts.
            field.invalid = invalid.clone().filter(|_| field.value.as_text().is_some());
        }
        Some(row)
    }

    /// After a wrapper's list, skips the rest of the objects around it, or stops in the next
    /// client's list. Returns the reader's new position. Refuses any other list of operations,
    /// which would otherwise be lost.
    pub(super) fn leave_wrapper(&mut self, object_depth: usize) -> ParseResult<JsonContainer> {
        for open_objects in (1..=object_depth).rev() {
            while self.next_name(false)?.is_some() {
                let name = String::from_utf8_lossy(&self.token).into_owned();
                let (next, place) = (self.skip_blanks()?, self.source.place());
                if self.client.is_some() && next == Some(b'[') {
                    let has_start = false;
                    let list =
                        match self.read_array_or_enter_list(&name, has_start, open_objects)? {
                            Scanned::Whole(list) => list,
                            Scanned::InList(depth) => return Ok(JsonContainer::InWrapper(depth)),
                        };
                    if has_operations(&list) {
                        return Err(
                            place.expected(format!("an operation at the start of `{name}`"))
                        );
                    }
                } else if has_operations(&self.next_value()?) {
                    let expected = format!("one list of operations, found another in `{name}`");
                    return Err(place.expected(expected));
                }
            }
        }
        // A rounded number in the skipped fields does not matter.
        self.invalid = None;
        Ok(JsonContainer::Ended)
    }
}

fn has_operations(list: &Value) -> bool {
    let elements = list.as_list().unwrap_or_default();
    elements.iter().filter_map(Value::as_map).any(is_operation)
}

/// Returns true if an object can be an element of the list of operations. That is an operation, or
/// a group such as `{"client":"a","calls":[…]}`, which the module `rows` later splits into its
/// operations.
fn is_operation(fields: &BTreeMap<String, Value>) -> bool {
    let has_part = has_role(fields, &[Key, Field::Value, Input, Field::Result, Client]);
    let is_single = has_part && has_role(fields, &[Op, Type, Start]);
    is_single || fields.values().any(are_records)
}
