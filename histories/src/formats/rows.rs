//! Pass 1: a file becomes rows of named fields, whatever it is written in.
//!
//! A list of records that is a field of a record becomes rows of its own: those of one client.

use std::collections::VecDeque;

use super::source::{Place, Step};
use super::{names, times};
use crate::Value;

/// So many names of fields are told apart.
const NAMES_MAX: usize = 1 << 10;

/// A way to write records.
pub(super) trait Notation {
    /// Goes into the next record; where it begins, none at the end.
    fn record(&mut self) -> Step<Option<Place>>;
    /// The name of the record's next field; false at its end.
    fn field(&mut self, into: &mut Vec<u8>) -> Step<bool>;
    /// The value that comes next.
    fn value(&mut self) -> Step<Value>;
    /// Where the next value begins.
    fn place(&mut self) -> Step<Place>;
    /// The first thing in the record that is no value, and what was expected in its place.
    fn odd_mut(&mut self) -> &mut Option<(Place, String)>;
    /// How something was taken, if that is to be told.
    fn note(&self) -> Option<String> {
        None
    }
    /// Whether the file ends here, where records stand in a row.
    fn is_over(&mut self) -> bool {
        false
    }
    /// Whether nothing stands where the last value does, as in a table.
    fn is_blank(&self) -> bool {
        false
    }
}

/// A record of a file.
pub(super) struct Row {
    pub(super) place: Place,
    pub(super) fields: Vec<Field>,
}

/// A field of a record.
pub(super) struct Field {
    /// The number of its name.
    pub(super) name: usize,
    pub(super) place: Place,
    pub(super) value: Value,
    /// What in it is no value, and what was expected there.
    pub(super) odd: Option<(Place, String)>,
}

impl Field {
    /// A field with a valid value.
    pub(super) fn new(name: usize, place: Place, value: Value) -> Field {
        let odd = None;
        Field {
            name,
            place,
            value,
            odd,
        }
    }
}

/// The rows of a file.
pub(super) struct Rows<N> {
    pub(super) notation: N,
    /// The names of all fields so far, as they are written.
    pub(super) names: Vec<String>,
    /// Records that stood in one that was read.
    inner: VecDeque<Row>,
    /// The name that is read.
    name: Vec<u8>,
}

impl<N: Notation> Rows<N> {
    pub(super) fn new(notation: N) -> Self {
        Rows {
            notation,
            names: Vec::new(),
            inner: VecDeque::new(),
            name: Vec::new(),
        }
    }

    /// The next row; none at the end.
    pub(super) fn next(&mut self) -> Step<Option<Row>> {
        if let Some(row) = self.inner.pop_front() {
            return Ok(Some(row));
        }
        let Some(place) = self.notation.record()? else {
            return Ok(None);
        };
        let mut fields = Vec::with_capacity(self.names.len());
        while self.notation.field(&mut self.name)? {
            let name = number(&mut self.names, &self.name, fields.len());
            let place = self.notation.place()?;
            let value = self.notation.value()?;
            let odd = self.notation.odd_mut().take();
            if !self.notation.is_blank() {
                let field = Field::new(name, place, value);
                fields.push(Field { odd, ..field });
            }
        }
        self.split(Row { place, fields })
    }

    /// The row, or the first of the records in it.
    fn split(&mut self, row: Row) -> Step<Option<Row>> {
        let holds =
            |field: &Field| are_records(&field.value) && names::is_list(&self.names[field.name]);
        let Some(at) = row.fields.iter().position(holds) else {
            return Ok(Some(row));
        };
        let Row { place, mut fields } = row;
        let Value::List(records) = fields.swap_remove(at).value else {
            return self.next();
        };
        let client = |field: &&Field| names::may_be_client(&self.names[field.name]);
        let client = fields.iter().find(client).map(|field| field.value.clone());
        for record in records {
            let Value::Map(inner) = record else { continue };
            let names_client = inner.keys().any(|name| names::is_client(name));
            let client = client.clone().filter(|_| !names_client);
            let client = client.map(|client| ("client".to_owned(), client));
            let mut fields = Vec::new();
            for (name, value) in inner.into_iter().chain(client) {
                let name = number(&mut self.names, name.as_bytes(), fields.len());
                fields.push(Field::new(name, place, value));
            }
            self.inner.push_back(Row { place, fields });
        }
        self.next()
    }
}

/// The number of a name, which is often the one at `probable`.
fn number(names: &mut Vec<String>, name: &[u8], probable: usize) -> usize {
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
    let is_record = |one: &Value| match one {
        Value::Map(fields) => fields.keys().any(|name| times::is_told_by(name)),
        _ => false,
    };
    matches!(list, Value::List(all) if !all.is_empty() && all.iter().all(is_record))
}
