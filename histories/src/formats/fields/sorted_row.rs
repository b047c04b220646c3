//! Groups the fields of one row by their roles, and parses the row's client. `RecordSet::sort_row`
//! is the entry point. `Meanings` holds the roles that the user has declared with `--field`.

use super::RecordPart::{End, Whole};
use super::record::RowFields;
use super::type_field::TypeField;
use super::{FIRST_NAMED, Field, RecordPart, RecordSet, jepsen};
use crate::formats::outcome::{Marked, Meanings};
use crate::formats::rows::{Invalid, RawField, RawRow};
use crate::formats::source::{ParseResult, Position};
use crate::synonyms::normalize;
use crate::{Process, Value, synonyms};

/// The fields of a row, sorted by their roles.
#[derive(Default)]
pub(super) struct SortedRow<'a> {
    pub(super) place: Position,
    pub(super) client: Option<Process>,
    /// True if the user has declared the field that holds the client.
    has_declared_client: bool,
    /// The words of the row that a flag `--outcome NAME:VALUE=…` may match.
    pub(super) marked: Option<Box<Marked>>,
    pub(super) type_field: TypeField,
    pub(super) index: Option<u64>,
    /// All fields except the client and the type.
    pub(super) fields: RowFields<'a>,
    /// The first field that needs a value and has none, with what was expected there.
    invalid: Option<Invalid>,
}

impl SortedRow<'_> {
    pub(super) fn is_nemesis(&self) -> bool {
        self.client == Some(Process::Nemesis)
    }

    /// Returns the part of an operation that the row is, if its type or its times show that.
    pub(super) fn part(&self) -> Option<RecordPart> {
        let has_start = self.fields.has(Field::Start);
        let has_end = self.fields.has(Field::End);
        let has_span = has_start && (has_end || self.fields.has(Field::Duration));
        match self.type_field.part {
            None if has_start || has_end => Some(Whole),
            // In `{"type": "ok", "start": 1, "end": 2}`, the type is only the outcome. No other row
            // has the invocation.
            Some(End) if has_span => Some(Whole),
            part => part,
        }
    }
}

impl RecordSet {
    /// Sorts a row, whose fields have these names. Fails if a field that matters has an invalid
    /// value.
    pub(super) fn sort_row<'a>(
        &mut self,
        raw: &mut RawRow,
        names: &'a [String],
        meanings: &'a Meanings,
    ) -> ParseResult<SortedRow<'a>> {
        self.classify_new_fields(names, meanings);

        let mut row = SortedRow {
            place: raw.place,
            marked: Marked::of_row(raw, names, meanings),
            ..SortedRow::default()
        };
        self.sort_fields(raw, &mut row, names, meanings)?;
        // The values of the nemesis may be anything.
        if let Some(invalid) = row.invalid.take()
            && !row.is_nemesis()
        {
            let (place, expected) = *invalid;
            return Err(place.expected(expected));
        }
        Ok(row)
    }

    /// Finds the role of each field that no earlier row had.
    fn classify_new_fields(&mut self, names: &[String], meanings: &Meanings) {
        // Some names mean a start and an end only as a pair. Next to `requestTime`, a
        // `responseTime` is the end. By itself, it is a duration.
        let paired = |name: &String| synonyms::meaning("paired", &normalize(name));
        let are_paired = || names.iter().any(|name| paired(name) == Some("start"));
        for name in &names[self.roles.len()..] {
            let role = match (meanings.field(name), paired(name)) {
                (None, Some("start")) => Field::Start,
                (None, Some(_)) if are_paired() => Field::End,
                _ => meanings.role(name).unwrap_or(Field::Unknown),
            };
            self.roles.push(role);
            self.has_suites_fields |= jepsen::is_suites_own(name, role);
        }
    }

    /// Moves all fields of `raw` into `row`.
    fn sort_fields<'a>(
        &mut self,
        raw: &mut RawRow,
        row: &mut SortedRow<'a>,
        names: &'a [String],
        meanings: &'a Meanings,
    ) -> ParseResult<()> {
        self.is_jepsens = self.is_jepsens || jepsen::type_of(raw, names) == Some("invoke");
        let is_jepsens_completion =
            self.is_jepsens && self.has_suites_fields && jepsen::is_completion(raw, names);

        row.fields.fields = Vec::with_capacity(raw.fields.len());
        row.fields.meanings = Some(meanings);

        for field in &mut raw.fields {
            let name = &*names[field.name];
            let role = self.roles[field.name];
            if field.value.is_nan() && !may_hold_nan(role, meanings) {
                self.has_nan_for_nil = true;
                field.value = Value::Null;
            }

            // A Jepsen suite may add any key to a completion, so such a key gets no role.
            if is_jepsens_completion
                && jepsen::is_suites_own(name, role)
                && meanings.field(name).is_none()
            {
                row.fields
                    .add(Field::Unknown, name, std::mem::take(&mut field.value));
                continue;
            }

            if role.is_strict() && row.invalid.is_none() {
                row.invalid = field.invalid.take();
            }
            self.add_field(row, name, field, meanings)?;
        }
        Ok(())
    }

    /// Moves one field into a row, according to its role.
    fn add_field<'a>(
        &mut self,
        row: &mut SortedRow<'a>,
        name: &'a str,
        field: &mut RawField,
        meanings: &'a Meanings,
    ) -> ParseResult<()> {
        let role = self.roles[field.name];
        let (place, value) = (field.place, std::mem::take(&mut field.value));
        match role {
            Field::Client => self.add_client_field(row, name, place, value)?,
            Field::Type => self.add_type_field(row, name, place, value)?,
            Field::Index => {
                row.index = value.as_u64();
                // Outside Jepsen's histories, `index` may also be the position of an element.
                if !self.is_jepsens || name != "index" {
                    row.fields.add(role, name, value);
                }
            }
            Field::Unknown => row.fields.add_unknown(name.into(), value),
            Field::Instant => {
                row.fields.add(Field::Start, name, value.clone());
                row.fields.add(Field::End, name, value);
            }
            Field::Request | Field::Result if meanings.field(name).is_none() => {
                // Remember the name of the first field whose role was only guessed from that name.
                let guessed_name = match role {
                    Field::Request => &mut self.request_field,
                    _ => &mut self.result_field,
                };
                guessed_name.get_or_insert_with(|| name.to_owned());
                row.fields.add(role, name, value);
            }
            _ => row.fields.add(role, name, value),
        }
        Ok(())
    }

    /// Sets a row's client. The user's field outranks Jepsen's own name, and that outranks the
    /// others. Among equals, the first counts.
    fn add_client_field(
        &mut self,
        row: &mut SortedRow<'_>,
        name: &str,
        place: Position,
        value: Value,
    ) -> ParseResult<()> {
        let is_declared = self.words.meanings.field(name).is_some();
        let outranks = !row.has_declared_client && (is_declared || name == "process");
        if row.client.is_some() && !outranks {
            return Ok(());
        }

        let parsed = self.parse_client(place, value, name)?;
        row.client = parsed.or(row.client);
        row.has_declared_client = is_declared;
        if self
            .client_field
            .as_ref()
            .is_none_or(|it| is_declared && it != name)
        {
            self.client_field = Some(name.to_owned());
        }
        Ok(())
    }

    /// Parses a client's number or name. A value of any other type is ignored, except in Jepsen's
    /// own field `process`.
    fn parse_client(
        &mut self,
        place: Position,
        value: Value,
        field: &str,
    ) -> ParseResult<Option<Process>> {
        if let Some(number) = value.as_u64() {
            return Ok(Some(Process::Client(number)));
        }

        let digits = value.as_wide_number().map(Value::from);
        Ok(match digits.unwrap_or(value) {
            // A number too large for a `Value` arrives as text, but is still a client's number.
            Value::Text(name) => Some(match name.parse() {
                _ if synonyms::matches("nemesis", "client", &name) => Process::Nemesis,
                Ok(number) if number > i64::MAX as u64 => Process::Client(number),
                _ => Process::Client(self.number_of_client(name)),
            }),
            Value::Null => None,
            _ if field != "process" => None,
            _ => return Err(place.expected("a process: a whole number, a name, or nemesis")),
        })
    }

    pub(super) fn number_of_client(&mut self, name: String) -> u64 {
        let next = FIRST_NAMED + self.clients.len() as u64;
        *self.clients.entry(name).or_insert(next)
    }
}

/// Returns true if NaN in a field can be a real number. Only the user's own operations take or
/// return NaN.
fn may_hold_nan(role: Field, meanings: &Meanings) -> bool {
    meanings.own_operations.is_some() && matches!(role, Field::Value | Field::Result)
}
