//! Builds a record from a row whose fields have their roles, or rejects the row.
//!
//! The steps *take* the fields that they use out of the row: first the operation's name, then its
//! values, and then its times. The fields that remain count as ignored.

use super::RecordPart::{Begin, End, Whole};
use super::record::RowFields;
use super::sorted_row::SortedRow;
use super::type_field::TypeField;
use super::{Field, OpRecord, RecordSet, own_values};
use crate::formats::ambiguity;
use crate::formats::remarks::Remark;
use crate::formats::source::{ParseError, ParseResult, Position};
use crate::objects::is_known;
use crate::{Value, synonyms};

impl RecordSet {
    /// Makes a record of a row, and keeps it if it is an operation.
    pub(super) fn add_record(&mut self, row: &mut SortedRow) -> ParseResult<()> {
        let op_field = row.fields.get(Field::Op);
        let has_op_field = op_field.is_some_and(|field| field.value != Value::Null);
        let f = self.operation_name(&mut row.fields, &mut row.type_field, row.place);
        if let Some(seconds) = row.fields.take_lifetime() {
            self.shortest_ttl = Some(seconds.min(self.shortest_ttl.unwrap_or(seconds)));
        }
        // Skip the operations that are mapped to `none`.
        if f.as_deref() == Some("none") {
            return Ok(());
        }
        if let Some((place, word)) = &row.type_field.word
            && !row.is_nemesis()
        {
            return ambiguity::ask_outcome(*place, "`type` is", word);
        }

        row.fields.recognize_response_time();
        let part = row.part();
        let mut record = OpRecord {
            place: row.place,
            client: row.client,
            part: part.unwrap_or(Whole),
            kind: row.type_field.kind,
            f: f.unwrap_or_default(),
            ..OpRecord::default()
        };
        match &self.words.meanings.own_operations {
            Some(own) if !row.is_nemesis() => {
                own_values::fill(&mut record, &mut row.fields, own);
                self.has_nan_for_nil |= own_values::has_nan_for_nil(&record, own);
            }
            _ => self.fill_values(&mut record, &mut row.fields),
        }

        // The row has neither a type nor times.
        let is_untimed = part.is_none();
        if is_untimed {
            // The test tool TiPocket ends its files with a `dump`, which is not an operation.
            let is_of_client = record.client_number().is_some() && record.f != "dump";
            let is_clients_call = is_of_client && has_op_field;
            let is_operation = is_known(&record.f) || is_clients_call;
            let error = || untimed_error(row.place, &row.fields);
            if !is_operation {
                return self.reject_row(row.place, error(), is_operation);
            }
            // The recorder may have left out times of 0, as Go's `omitempty` does. Assume that, and
            // keep the error in case the other records do not confirm it.
            self.omitted_zeros.defer(error)?;
            row.fields.add_zero_times();
        }

        // A completion needs no name: its client's invocation has one.
        let gets_name_later = record.part == End && record.client.is_some();
        let is_named = !record.f.is_empty() || gets_name_later;
        if !is_named {
            let is_operation = record.client.is_some();
            return self.reject_row(
                row.place,
                unnamed_error(row.place, std::mem::take(&mut row.fields)),
                is_operation,
            );
        }

        self.keep_record(record, row, is_untimed)
    }

    /// Completes a record with the rest of its row, and adds it to the set.
    fn keep_record(
        &mut self,
        mut record: OpRecord,
        row: &mut SortedRow,
        is_untimed: bool,
    ) -> ParseResult<()> {
        if !record.is_nemesis() {
            // `None` sorts first, so a missing index counts as odd too.
            self.has_odd_index |= row.index <= self.last_index;
            self.last_index = row.index;
        }

        // If the history has several files, each may have its own client 1.
        self.name_by_file(&mut record, &row.fields);
        record.number = self.spellings.add_record(row.index);
        self.fill_times(&mut record, &mut row.fields)?;
        self.file_clients.note_time(&record);
        if is_untimed {
            self.omitted_zeros.add_untimed(&record);
        }
        if let Some(marked) = row.marked.take() {
            record.extras_mut().marked = Some(marked);
        }
        let ignored = row.fields.take_ignored();
        if !ignored.is_empty() && !record.is_nemesis() {
            record.extras_mut().ignored = ignored;
        }
        self.records.push(record);
        Ok(())
    }

    /// Handles a row that cannot become a record. An incomplete operation is an error. Any other
    /// row gets a remark, and its error is reported only if the file has no operations.
    fn reject_row(
        &mut self,
        place: Position,
        error: ParseError,
        is_operation: bool,
    ) -> ParseResult<()> {
        if is_operation {
            return Err(error);
        }
        self.remarks.add(Remark::NoOperation, place.line);
        self.first_row_error.get_or_insert(error);
        Ok(())
    }

    /// Returns the name of the operation. It comes from its own field, from the object that is the
    /// argument, or from a `type` that is not an outcome.
    fn operation_name(
        &mut self,
        fields: &mut RowFields,
        type_field: &mut TypeField,
        place: Position,
    ) -> Option<String> {
        let mut f = fields.take_operation();
        // The test tool TiPocket has the part in the first field for the operation: `call` or
        // `return`. A second such field has the operation itself.
        let word = f.as_ref().and_then(Value::as_text);
        if type_field.is_empty() && matches!(word, Some("call" | "return")) {
            type_field.part = Some(if word == Some("call") { Begin } else { End });
            f = fields.take_some(Field::Op).map(name_in_tipocket);
        }

        let f = f.or_else(|| Some(Value::Text(type_field.word.take()?.1)))?;
        let (name, is_word) = match f {
            Value::Text(name) => (name, true),
            other => (other.to_string(), false),
        };
        if let Some(known) = self.words.operation(&name) {
            return Some(known.to_owned());
        }
        if !is_word {
            self.unclear_names.add(&name, place);
        }
        Some(name)
    }
}

/// Translates TiPocket's number for an operation: 0 is `get`, 1 is `put`, and 2 is `delete`. Any
/// other value stays as it is.
fn name_in_tipocket(f: Value) -> Value {
    let number = f.as_u64();
    let name = number.and_then(|it| synonyms::words_in("tipocket").nth(it as usize));
    name.map_or(f, |(_, name)| name.into())
}

/// The first few names of operations that are not words, such as numbers.
#[derive(Default)]
pub(super) struct UnclearNames {
    names: Vec<String>,
    first_place: Option<Position>,
}

impl UnclearNames {
    /// The most names that a question offers meanings for.
    const MAX: usize = 4;

    fn add(&mut self, name: &str, place: Position) {
        if self.names.len() < Self::MAX && self.names.iter().all(|it| it != name) {
            self.first_place.get_or_insert(place);
            self.names.push(name.to_owned());
        }
    }

    /// Returns an error that asks the user what the names mean, if there are any.
    pub(super) fn ask(&mut self) -> ParseResult<()> {
        let Some(place) = self.first_place else {
            return Ok(());
        };
        self.names.sort_unstable();
        ambiguity::ask_operations(place, &self.names)
    }
}

/// The error for a row that does not name its operation.
fn unnamed_error(place: Position, mut fields: RowFields) -> ParseError {
    let question = ambiguity::ask_for_function(place, &fields.take_ignored()).err();
    question.unwrap_or(missing_function(place))
}

/// The error for a row that has neither a type nor times.
fn untimed_error(place: Position, fields: &RowFields) -> ParseError {
    let candidates: Vec<_> = fields
        .fields
        .iter()
        .filter(|field| field.role == Field::Time || !field.role.is_inert())
        .map(|field| (field.name.to_string(), field.value.clone()))
        .collect();
    let question = ambiguity::ask_for_times(place, &candidates).err();

    let shown = "invoke, ok, fail or info; or with its times, `start` and `end`";
    question.unwrap_or(missing_field(place, "type", shown))
}

pub(super) fn missing_field(place: Position, field: &str, shown: &str) -> ParseError {
    place.expected(format!("an operation with a field `{field}`: {shown}"))
}

pub(in crate::formats) fn missing_function(place: Position) -> ParseError {
    missing_field(place, "f", "what is done, such as read")
}
