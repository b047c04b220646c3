//! Turns a log in any notation, such as JSON or CSV, into rows of named fields. This is the first
//! of the import's four passes. The later passes expect one operation or event in each row, so this
//! pass also undoes two kinds of nesting:
//!
//! ```text
//! {"level":"INFO","fields":{"op":"read","start":1}}    a logger's wrapper: its fields move into the row
//! {"client":"a","calls":[{"op":"read","start":1},…]}   a list of records: each becomes a row of client a
//! ```
//!
//! Both are recognised by the *roles* of their fields. A role (`Field`) is the meaning that a name
//! usually has: `op` and `method` both have the role `Op`.
//!
//! A `RecordReader` parses one notation, and `RowReader` undoes the nesting in its rows. To save
//! memory, the names of a file's fields are stored once, in the list `names`. A field holds the
//! index of its name.

use std::collections::VecDeque;
use std::path::Path;

use super::fields::Field::{self, Client, Content, End, Id, Op, Parts, Start, Time};
use super::fields::{has_role, jepsen};
use super::source::{ParseResult, Position};
use crate::Value;
use crate::origin::FileLines;

/// The number of names that `intern_name` searches. A later name may be listed several times.
const NAMES_MAX: usize = 1 << 10;

/// A reader of the records in one notation, such as JSON or CSV.
pub(super) trait RecordReader {
    /// Reads the next record; `None` at the end. Adds new names of fields to `names`.
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>>;
    /// Takes a row back, so that the next one needs no memory of its own.
    fn reuse(&mut self, _row: RawRow) {}
    /// Returns a note on how the file was interpreted, if the user should know.
    fn note(&self) -> Option<String> {
        None
    }
    /// Returns the [warnings](super::remarks) about lines that were skipped or repaired so far.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }
    /// For a reader of several files, returns the number and the path of the file with the last
    /// row.
    fn current_file(&self) -> Option<(usize, &Path)> {
        None
    }
    /// Returns the line at which each file begins.
    fn file_lines(&self) -> FileLines {
        FileLines::default()
    }
}

impl RecordReader for Box<dyn RecordReader + '_> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        (**self).next_row(names)
    }

    fn reuse(&mut self, row: RawRow) {
        (**self).reuse(row);
    }

    fn note(&self) -> Option<String> {
        (**self).note()
    }

    fn warnings(&self) -> Vec<String> {
        (**self).warnings()
    }

    fn current_file(&self) -> Option<(usize, &Path)> {
        (**self).current_file()
    }

    fn file_lines(&self) -> FileLines {
        (**self).file_lines()
    }
}

/// A row whose fields are not interpreted yet.
pub(super) struct RawRow {
    pub(super) place: Position,
    pub(super) fields: Vec<RawField>,
}

/// The position of an invalid value, and what was expected there. Boxed, because few fields have
/// one.
pub(super) type Invalid = Box<(Position, String)>;

pub(super) struct RawField {
    /// The index of the field's name in `names`.
    pub(super) name: usize,
    /// The field's position in the file, for errors.
    pub(super) place: Position,
    pub(super) value: Value,
    /// The first invalid part of the value, if any.
    pub(super) invalid: Option<Invalid>,
}

impl RawRow {
    /// Creates a row of valid values, which have no positions of their own.
    pub(super) fn new(
        place: Position,
        values: impl IntoIterator<Item = (impl AsRef<[u8]>, Value)>,
        names: &mut Vec<String>,
    ) -> RawRow {
        let field = |(at, (name, value))| RawField {
            name: intern_name(names, AsRef::as_ref(&name), at),
            place,
            value,
            invalid: None,
        };
        let fields = values.into_iter().enumerate().map(field).collect();
        RawRow { place, fields }
    }

    /// Converts the row into an object.
    pub(super) fn into_value(self, names: &[String]) -> Value {
        let entry = |it: RawField| (names[it.name].clone(), it.value);
        Value::Map(self.fields.into_iter().map(entry).collect())
    }
}

/// Reads rows without nesting.
pub(super) struct RowReader<N> {
    /// The parser of the file's notation.
    pub(super) notation: N,
    /// The names of all fields so far, as they are written.
    pub(super) names: Vec<String>,
    /// The nested records of an earlier row that are still to be returned.
    nested: VecDeque<RawRow>,
}

impl<N: RecordReader> RowReader<N> {
    pub(super) fn new(notation: N) -> Self {
        RowReader {
            notation,
            names: Vec::new(),
            nested: VecDeque::new(),
        }
    }

    /// Reads the next row; `None` at the end.
    pub(super) fn next(&mut self) -> ParseResult<Option<RawRow>> {
        while self.nested.is_empty() {
            let Some(mut row) = self.notation.next_row(&mut self.names)? else {
                break;
            };
            // Leave a row in Jepsen's format as it is. A Jepsen test may add any field to an
            // operation, but such a field holds no further operations.
            if !row.fields.iter().any(may_hold_records)
                || jepsen::type_of(&row, &self.names).is_some()
            {
                return Ok(Some(row));
            }
            self.unpack_operation(&mut row);
            // `Parts` is the role of a field such as `ops` or `calls`.
            let lists_records =
                |it: &RawField| are_records(&it.value) && self.role(it) == Some(Parts);
            match row.fields.iter().position(lists_records) {
                Some(at) => self.queue_nested(row.fields.swap_remove(at).value, row),
                None => return Ok(Some(row)),
            }
        }
        Ok(self.nested.pop_front())
    }

    fn role(&self, field: &RawField) -> Option<Field> {
        Field::named(&self.names[field.name])
    }

    /// Moves a nested operation's fields into the row. A logger may keep the whole operation in one
    /// field, such as `fields`.
    fn unpack_operation(&mut self, row: &mut RawRow) {
        let holds_operation = |it: &RawField| {
            it.value.as_map().is_some_and(|nested| {
                has_role(nested, &[Op]) && has_role(nested, &[Start, End, Time, Client])
            })
        };
        // The row itself must name no operation. The wrapping field must have an unknown name, or a
        // vague one such as `data` (`Content`).
        if let Some(at) = row.fields.iter().position(holds_operation)
            && !row.fields.iter().any(|it| self.role(it) == Some(Op))
            && matches!(self.role(&row.fields[at]), None | Some(Content))
            && let Value::Map(nested) = row.fields.remove(at).value
        {
            let nested = RawRow::new(row.place, nested, &mut self.names).fields;
            // Of two fields with the same role, the next pass uses the first. So put the nested
            // fields before the logger's own, such as its `time`. A map is sorted by name, so of
            // two nested fields with one role, `rev` lets the later name in the alphabet win.
            row.fields.splice(..0, nested.into_iter().rev());
        }
    }

    /// Queues a row for each of the `records`, which were nested in the row `outer`. A record
    /// without a client gets the client or the id of `outer`. All other fields of `outer` are
    /// dropped.
    fn queue_nested(&mut self, records: Value, outer: RawRow) {
        let is_client = |it: &RawField| matches!(self.role(it), Some(Client | Id));
        let client = outer.fields.into_iter().find(is_client).map(|it| it.value);
        let records = records.as_list().unwrap_or_default();
        for record in records.iter().filter_map(Value::as_map) {
            let client = client.clone().filter(|_| !has_role(record, &[Client]));
            let client = client.map(|client| ("client".to_owned(), client));
            let values = record.clone().into_iter().chain(client);
            let row = RawRow::new(outer.place, values, &mut self.names);
            self.nested.push_back(row);
        }
    }
}

/// Returns the index of `name` in `names`, and adds the name if it is new. Tries `likely_index`
/// first, because most rows of a file have the same fields in the same order.
pub(super) fn intern_name(names: &mut Vec<String>, name: &[u8], likely_index: usize) -> usize {
    if names.get(likely_index).map(String::as_bytes) == Some(name) {
        return likely_index;
    }
    let name = String::from_utf8_lossy(name);
    // Limit the search. Names beyond the limit are unlikely to be known fields.
    let known = names.iter().take(NAMES_MAX).position(|it| *it == name);
    known.unwrap_or_else(|| {
        names.push(name.into_owned());
        names.len() - 1
    })
}

/// Returns true if the value is an object, or a list that begins with one. This quick test saves
/// looking up the roles of a flat row.
fn may_hold_records(field: &RawField) -> bool {
    field.value.as_map().is_some() || matches!(field.value.as_list(), Some([Value::Map(_), ..]))
}

/// Returns true if a list holds records with times. The steps of a transaction have none.
pub(super) fn are_records(list: &Value) -> bool {
    let is_record =
        |one: &Value| matches!(one, Value::Map(it) if has_role(it, &[Start, End, Time]));
    matches!(list, Value::List(all) if !all.is_empty() && all.iter().all(is_record))
}

/// Refuses a row that repeats a field of its operation. If the end of one line and the start of the
/// next are lost, the remains can form one valid object, such as `{"op":"read","op":"write",…}`.
/// Other fields may repeat, because loggers do that with their own, such as the time.
pub(super) fn refuse_repeated_field(row: &RawRow, names: &[String]) -> ParseResult<()> {
    // Bit `i` is set once the row has had the name with index `i`. The fields of an operation are
    // among the first names of a file, so 64 bits are enough.
    let mut seen = 0_u64;
    for field in row.fields.iter().filter(|it| it.name < u64::BITS as usize) {
        let is_repeat = seen & (1 << field.name) != 0;
        seen |= 1 << field.name;

        let name = &names[field.name];
        let is_of_operation = |role| {
            [
                Op,
                Start,
                End,
                Field::Type,
                Field::Key,
                Field::Value,
                Field::Result,
            ]
            .contains(&role)
        };
        if is_repeat && Field::named(name).is_some_and(is_of_operation) {
            return Err(field
                .place
                .expected(format!("each field once, found `{name}` again")));
        }
    }
    Ok(())
}
