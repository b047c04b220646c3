//! Reads a log in JSON for `tribunal verify`, and returns each record as a *row* of named fields.
//! The records may be laid out in these ways:
//!
//! ```text
//! {"op":…} {"op":…}                        standalone objects, perhaps with lines of prose between them
//! [{"op":…},{"op":…}]                      an array, or several in a row
//! {"seed":9,"ops":[{"op":…},…]}            a wrapper: an object with the list in a field, at any depth
//! {"alice":[{"op":…}],"bob":[{"op":…}]}    a wrapper with a list for each client
//! ```
//!
//! The text is read byte by byte like [EDN](super::edn), because a parser for a whole array would
//! keep it in memory next to the events. This file moves from record to record. The module
//! `wrapper` finds the list in a wrapper, and `values` parses plain JSON.
//!
//! The parameter `names` lists all names of fields so far. A row refers to them by their indices.

mod values;
mod wrapper;

use std::collections::BTreeMap;
use std::io::Read;

use self::JsonContainer::{ArrayStart, Ended, InArray, InWrapper, Standalone, Unknown};
use self::wrapper::Scanned;
use super::remarks::{Remark, Remarks};
use super::rows::{Invalid, RawRow, RecordReader, refuse_repeated_field};
use super::source::{ByteReader, ParseResult, Position, TEXT_MAX};
use crate::Value;

pub(super) struct JsonReader<R> {
    source: ByteReader<R>,
    /// The bytes of the latest string, name, number or line. The buffer is reused.
    token: Vec<u8>,
    /// The number of arrays and objects that are open within the current field's value. It is
    /// limited, to protect the stack.
    value_depth: usize,
    /// The first number in the current field that has probably lost digits, such as `1.78143E+18`,
    /// with its position. The finished `RawField` takes it along. The import reports it as an error
    /// only if it uses that field.
    pub(super) invalid: Option<Invalid>,
    container: JsonContainer,
    /// The first operation of a nested list, which was read to recognise the list.
    first_operation: Option<(Position, BTreeMap<String, Value>)>,
    /// The current client, if each client has its own list.
    client: Option<String>,
    /// True if fractions and numbers beyond 64 bits stay numbers, because a user's model may
    /// compute with them. Otherwise they become texts, which is enough to compare them.
    keeps_numbers: bool,
    /// Warnings about the lines of prose that were skipped.
    remarks: Remarks,
    /// The line on which the last record has ended.
    last_line: usize,
}

/// The reader's position in the syntax around the records. The layout of the file selects one of
/// three paths:
///
/// ```text
/// Unknown -> Standalone
/// Unknown -> ArrayStart -> InArray -> Ended    and back to ArrayStart for a further array
/// Unknown -> Standalone -> InWrapper -> Ended  and back to InWrapper for a further client
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonContainer {
    /// Before the first byte.
    Unknown,
    /// Among objects that follow each other without an array.
    Standalone,
    /// Right after the `[` of an outermost array, where no comma is expected.
    ArrayStart,
    /// In an outermost array, after its first element.
    InArray,
    /// In a wrapper's list, this many objects deep.
    InWrapper(usize),
    /// After the `]`.
    Ended,
}

impl<R: Read> JsonReader<R> {
    pub(super) fn new(source: ByteReader<R>) -> Self {
        JsonReader {
            source,
            token: Vec::new(),
            value_depth: 0,
            invalid: None,
            container: Unknown,
            first_operation: None,
            client: None,
            keeps_numbers: false,
            remarks: Remarks::default(),
            last_line: 0,
        }
    }

    /// Chooses whether [wide numbers](crate::numbers) stay numbers.
    pub(super) fn keep_numbers(mut self, keeps_numbers: bool) -> Self {
        self.keeps_numbers = keeps_numbers;
        self
    }

    /// Reads the next record, in any layout. Returns `None` at the end of the file.
    fn read_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        // The first object may be an operation, or a wrapper around a list of them.
        if self.container == Unknown {
            let next = self.skip_blanks()?;
            self.container = if self.source.eat(b'[')? {
                ArrayStart
            } else {
                Standalone
            };
            if next == Some(b'{') {
                let may_wrap_list = true;
                return self.read_record(names, may_wrap_list);
            }
        }

        // Move to the start of the next record.
        match self.container {
            Standalone => self.skip_prose()?,
            Ended => {}
            _ => self.enter_next_element()?,
        }

        let (first_of_list, next) = (self.take_first_operation(names), self.skip_blanks()?);
        // The move has entered another client's list, and has already read its first record.
        if first_of_list.is_some() {
            return Ok(first_of_list);
        }

        // Only the first object of a file can be a wrapper.
        let may_wrap_list = false;
        match (self.container, next) {
            (Standalone | Ended, None) => Ok(None),
            (Ended, _) => Err(self
                .source
                .expected("nothing after the array of operations")),
            (_, Some(b'{')) => self.read_record(names, may_wrap_list),
            _ => Err(self.source.expected(EXPECTED_RECORD)),
        }
    }

    /// Goes to the next element of the array, or of one that follows it. If there is none,
    /// `container` becomes `Ended`.
    fn enter_next_element(&mut self) -> ParseResult<()> {
        loop {
            let container = self.container;
            if self.next_element(b']', container == ArrayStart)?.is_some() {
                if container == ArrayStart {
                    self.container = InArray;
                }
                return Ok(());
            }

            // This array has ended.
            if let InWrapper(object_depth) = container {
                self.container = self.leave_wrapper(object_depth)?;
                return Ok(());
            }
            self.container = Ended;
            self.skip_blanks()?;
            if !self.source.eat(b'[')? {
                return Ok(());
            }
            self.container = ArrayStart;
        }
    }

    /// Skips the lines of plain text between records that are not in an array.
    fn skip_prose(&mut self) -> ParseResult<()> {
        while self.skip_blanks()?.is_some_and(|next| next != b'{') {
            let place = self.source.place();
            self.token.clear();
            (self.source).take_while(&mut self.token, TEXT_MAX, "a line", |byte| byte != b'\n')?;
            // Prose has a line of its own. Text right after a record is a sign of damage.
            if place.line == self.last_line || !is_prose(&self.token) {
                return Err(place.expected(EXPECTED_RECORD));
            }
            self.remarks.add(Remark::NoOperation, place.line);
        }
        Ok(())
    }

    /// Reads an object as a row. If the object turns out to be a wrapper, returns the first row of
    /// its list.
    fn read_record(
        &mut self,
        names: &mut Vec<String>,
        may_wrap_list: bool,
    ) -> ParseResult<Option<RawRow>> {
        self.source.begin_record();
        // If a line is cut off, the parser takes the next line for its rest, and fails only there.
        // `blame_record` moves the error back to the record's own line. It also recognises a
        // cut-off last line, which is forgiven only outside an array.
        let scanned = self
            .read_row_or_wrapper(names, 1, may_wrap_list)
            .map_err(|error| {
                self.source
                    .blame_record(error, self.container == Standalone)
            })?;
        if let Scanned::Whole(row) = &scanned {
            refuse_repeated_field(row, names)?;
        }
        self.last_line = self.source.place().line;

        match scanned {
            Scanned::Whole(row) => Ok(Some(row)),
            Scanned::InList(object_depth) => {
                self.container = InWrapper(object_depth);
                // The fields around the list are not those of operations.
                names.clear();
                Ok(self.take_first_operation(names))
            }
        }
    }
}

impl<R: Read> RecordReader for JsonReader<R> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        let mut row = self.read_row(names)?;
        // If the list belongs to one client, add its name to the row as a field.
        if let (Some(row), Some(client)) = (&mut row, &self.client) {
            let client = RawRow::new(row.place, [("client", client.as_str().into())], names);
            row.fields.extend(client.fields);
        }
        Ok(row)
    }

    fn warnings(&self) -> Vec<String> {
        self.remarks.warnings()
    }
}

const EXPECTED_RECORD: &str =
    r#"an object such as {"process":0,"type":"invoke","f":"read","value":null}"#;

/// Returns true if a line is prose, which can be skipped. Skipping must not lose an operation, so
/// these are not prose: a line that may hold a record, the tail of a record, and the zero bytes
/// that a crash leaves.
fn is_prose(line: &[u8]) -> bool {
    let Ok(line) = str::from_utf8(line) else {
        return false;
    };
    let has_field = (line.split('"').skip(1)).any(|rest| rest.starts_with(':'));
    let may_be_record = line.contains('{') && has_field;
    let is_tail = line.matches('}').count() > line.matches('{').count();
    line.contains(char::is_alphabetic) && !may_be_record && !is_tail && !line.contains('\0')
}
