//! Pass 1: a file becomes rows of named fields, whatever it is written in.
//!
//! A list of records that is a field of a record becomes rows of its own: those of one client.

use std::collections::VecDeque;

use super::fields::Field::{self, Client, Content, End, Id, Op, Parts, Start, Time};
use super::fields::has_role;
use super::source::{ParseResult, Position};
use crate::Value;

/// So many names of fields are told apart.
const NAMES_MAX: usize = 1 << 10;

/// A way to write records.
pub(super) trait RecordReader {
    /// Goes into the next record; where it begins, none at the end.
    fn next_record(&mut self) -> ParseResult<Option<Position>>;
    /// The name of the record's next field; false at its end.
    fn next_field(&mut self, into: &mut Vec<u8>) -> ParseResult<bool>;
    fn next_value(&mut self) -> ParseResult<Value>;
    /// Where the next value begins.
    fn place(&mut self) -> ParseResult<Position>;
    /// The first thing in the record that is no value, and what was expected in its place.
    fn invalid_mut(&mut self) -> &mut Option<(Position, String)>;
    /// Reads the next value as a field with this name.
    fn read_field<N>(&mut self, name: N) -> ParseResult<RawField<N>> {
        let mut field = RawField::new(name, self.place()?, self.next_value()?);
        field.invalid = self.invalid_mut().take();
        Ok(field)
    }
    /// How something was taken, if that is to be told.
    fn note(&self) -> Option<String> {
        None
    }
    /// Whether the file ends here, where records stand in a row.
    fn is_at_end(&mut self) -> bool {
        false
    }
    /// Whether nothing stands where the last value does, as in a table.
    fn is_blank(&self) -> bool {
        false
    }
}

pub(super) struct RawRow {
    pub(super) place: Position,
    pub(super) fields: Vec<RawField>,
}

/// A field with its name, or with the number of its name.
pub(super) struct RawField<N = usize> {
    pub(super) name: N,
    pub(super) place: Position,
    pub(super) value: Value,
    /// What in it is no value, and what was expected there.
    pub(super) invalid: Option<(Position, String)>,
}

impl<N> RawField<N> {
    /// A field with a valid value.
    pub(super) fn new(name: N, place: Position, value: Value) -> Self {
        let invalid = None;
        RawField {
            name,
            place,
            value,
            invalid,
        }
    }
}

pub(super) struct RowReader<N> {
    pub(super) notation: N,
    /// The names of all fields so far, as they are written.
    pub(super) names: Vec<String>,
    /// Records that stood in one that was read.
    inner: VecDeque<RawRow>,
    /// The name that is read.
    name: Vec<u8>,
}

impl<N: RecordReader> RowReader<N> {
    pub(super) fn new(notation: N) -> Self {
        RowReader {
            notation,
            names: Vec::new(),
            inner: VecDeque::new(),
            name: Vec::new(),
        }
    }

    /// The next row; none at the end.
    pub(super) fn next(&mut self) -> ParseResult<Option<RawRow>> {
        if let Some(row) = self.inner.pop_front() {
            return Ok(Some(row));
        }
        let Some(place) = self.notation.next_record()? else {
            return Ok(None);
        };
        let mut fields = Vec::with_capacity(self.names.len());
        while self.notation.next_field(&mut self.name)? {
            let name = intern_name(&mut self.names, &self.name, fields.len());
            let field = self.notation.read_field(name)?;
            if !self.notation.is_blank() {
                fields.push(field);
            }
        }
        let mut row = RawRow { place, fields };
        self.unpack_operation(&mut row);
        self.split(row)
    }

    fn role(&self, field: &RawField) -> Option<Field> {
        Field::named(&self.names[field.name])
    }

    /// A logger may keep the whole operation in one field, such as `fields`.
    fn unpack_operation(&mut self, row: &mut RawRow) {
        let is_whole = |it: &RawField| {
            it.value.as_map().is_some_and(|inner| {
                has_role(inner, &[Op]) && has_role(inner, &[Start, End, Time, Client])
            })
        };
        if let Some(at) = row.fields.iter().position(is_whole)
            && !row.fields.iter().any(|it| self.role(it) == Some(Op))
            && matches!(self.role(&row.fields[at]), None | Some(Content))
            && let Value::Map(inner) = row.fields.remove(at).value
        {
            for (name, value) in inner {
                let name = intern_name(&mut self.names, name.as_bytes(), 0);
                row.fields.insert(0, RawField::new(name, row.place, value));
            }
        }
    }

    /// The row, or the first of the records in it.
    fn split(&mut self, mut row: RawRow) -> ParseResult<Option<RawRow>> {
        let holds = |it: &RawField| are_records(&it.value) && self.role(it) == Some(Parts);
        let Some(at) = row.fields.iter().position(holds) else {
            return Ok(Some(row));
        };
        let (place, Value::List(records)) = (row.place, row.fields.swap_remove(at).value) else {
            return self.next();
        };
        let is_client = |it: &RawField| matches!(self.role(it), Some(Client | Id));
        let client = row.fields.into_iter().find(is_client).map(|it| it.value);
        for record in records {
            let Value::Map(inner) = record else { continue };
            let client = client.clone().filter(|_| !has_role(&inner, &[Client]));
            let client = client.map(|client| ("client".to_owned(), client));
            let mut fields = Vec::new();
            for (name, value) in inner.into_iter().chain(client) {
                let name = intern_name(&mut self.names, name.as_bytes(), fields.len());
                fields.push(RawField::new(name, place, value));
            }
            self.inner.push_back(RawRow { place, fields });
        }
        self.next()
    }
}

/// The number of a name, which is often the one at `probable`.
fn intern_name(names: &mut Vec<String>, name: &[u8], probable: usize) -> usize {
    let name = String::from_utf8_lossy(name);
    if names.get(probable).is_some_and(|known| *known == name) {
        return probable;
    }
    // More are none that anybody knows.
    let known = names.iter().take(NAMES_MAX).position(|it| *it == name);
    known.unwrap_or_else(|| {
        names.push(name.into_owned());
        names.len() - 1
    })
}

/// Whether a list holds records: the steps of a transaction have no times.
pub(super) fn are_records(list: &Value) -> bool {
    let is_record =
        |one: &Value| matches!(one, Value::Map(it) if has_role(it, &[Start, End, Time]));
    matches!(list, Value::List(all) if !all.is_empty() && all.iter().all(is_record))
}
