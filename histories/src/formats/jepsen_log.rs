//! Reads Jepsen's operations line by line, as in its logs and its `history.txt`.
//!
//! ```text
//! 0  :invoke  :write  1                                                 history.txt
//! 2025-01-20 12:08:03,850{GMT}  INFO  [jepsen worker 0] jepsen.util: 0  :invoke  :write  1
//! INFO  jepsen.util - 0 :invoke :write 1                                  older logs
//! {"message":"0\t:invoke\t:write\t1","logger_name":"jepsen.util",…}       as JSON
//! ```
//!
//! Process, type, operation and value are in EDN, separated by spaces or tabs. An error after them
//! is ignored. After `:info` and `:fail`, the value can be the reason, such as `:timed-out` or an
//! exception, which may take several lines. There are no times; the order is that of the lines.
//!
//! `jepsen.log` also has many other *entries*, each a message with a date, a level and a logger.
//! They are skipped. But a damaged operation must not be skipped with them, because a missing write
//! causes a false violation. The module `line_kind` tells the two apart.
//!
//! Porcupine includes such logs of Jepsen's etcd test (`test_data/jepsen` and `test_data/etcd`). In
//! its model, a failed cas has observed a different value. Use `--failed-cas observed` for that. By
//! default, a failed cas proves nothing, as in all other formats.

mod line_kind;

use std::io::BufRead;

use self::line_kind::{LineKind, classify, count_levels, count_type_columns, date_width};
pub(super) use self::line_kind::{is_etcd, is_line};
use super::edn::EdnReader;
use super::lines::LineReader;
use super::outcome::Vocabulary;
use super::remarks::{Remark, Remarks};
use super::rows::{RawField, RawRow, RecordReader};
use super::source::{ByteReader, ParseError, ParseResult, Position};
use crate::Truncated;

const EXAMPLE: &str = "a line such as `0 :invoke :read nil`";

pub(super) struct LogReader<R> {
    lines: LineReader<R>,
    /// True if fractions and numbers beyond 64 bits stay numbers. Otherwise they become texts.
    keeps_numbers: bool,
    remarks: Remarks,
    /// True if the last entry may continue on the next line, as an exception does.
    is_in_entry: bool,
    /// The [`date_width`] of the first operation.
    date_width: Option<usize>,
}

impl<R: BufRead> LogReader<R> {
    pub(super) fn new(source: R, words: &Vocabulary) -> Self {
        LogReader {
            lines: LineReader::new(source),
            keeps_numbers: words.meanings.keeps_numbers,
            remarks: Remarks::default(),
            is_in_entry: false,
            date_width: None,
        }
    }

    /// Parses the current line. Returns `None` if it is skipped.
    fn read_line(&mut self) -> ParseResult<Option<RawRow>> {
        // The lines of other loggers need not be UTF-8.
        let line = String::from_utf8_lossy(&self.lines.line);
        let kind = classify(&line, self.is_in_entry);
        match kind {
            LineKind::Operation(at) => return self.read_operation(at).map(Some),
            LineKind::DamagedOperation => return Err(self.lines.expected(1, EXAMPLE)),
            LineKind::Entry => self.is_in_entry = true,
            // A *remark* is a warning that names the line.
            LineKind::Other => self.remarks.add(Remark::NoOperation, self.lines.number),
        }
        Ok(None)
    }

    /// Parses the operation that begins at the offset `at` of the current line. Clear damage is an
    /// error, and possible damage gets a remark.
    fn read_operation(&mut self, at: usize) -> ParseResult<RawRow> {
        let (line, place) = (self.lines.text()?, self.lines.place(at + 1));
        // Two levels or two operations mean that lines ran together.
        if count_levels(&line[..at]) > 1 || count_type_columns(line) > 1 {
            return Err(self.lines.expected(1, "one entry on each line"));
        }

        let width = date_width(&line[..at]);
        if width > *self.date_width.get_or_insert(width) {
            self.remarks.add(Remark::LongPrefix, place.line);
        }

        let text = line[at..].trim_end().as_bytes();
        let mut edn =
            EdnReader::new(ByteReader::of_line(text, place)).keep_numbers(self.keeps_numbers);
        let row = parse_row(&mut edn, place, line.contains(ERROR_TAG))?;

        // Only a reason may follow the value, and only an exception goes on in further lines.
        self.is_in_entry = line.contains(ERROR_TAG);
        if !is_fail_or_info(&row.fields) {
            if row.fields.len() <= VALUE {
                self.remarks.add(Remark::NoValue, place.line);
            } else if !edn.has_ended()? {
                self.remarks.add(Remark::TextAfterValue, place.line);
            } else if self.lines.is_unfinished() {
                self.remarks.add(Remark::NoLineBreak, place.line);
            }
        }
        Ok(row)
    }
}

impl<R: BufRead> RecordReader for LogReader<R> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        let is_first_row = names.is_empty();
        if is_first_row {
            names.extend(COLUMNS.map(str::to_owned));
        }

        let mut has_lines = false;
        while self.lines.next()? {
            has_lines = true;
            match self.read_line() {
                Ok(None) => {}
                // The file ends in the middle of this line, so report it as truncated.
                Err(ParseError::At(_, expected)) if self.lines.is_unfinished() => {
                    let (line, bytes) = (self.lines.number, self.lines.line.len());
                    return Err(ParseError::Unfinished(Truncated { line, bytes }, expected));
                }
                row => return row,
            }
        }

        // A file with lines but no operation is an error. An empty file is not, because a test that
        // breaks off before its first operation leaves an empty `history.txt`.
        if is_first_row && has_lines {
            return Err(Position::of_line(1).expected(EXAMPLE));
        }
        Ok(None)
    }

    fn warnings(&self) -> Vec<String> {
        self.remarks.warnings()
    }
}

const COLUMNS: [&str; 5] = ["process", "type", "f", "value", "error"];

// Positions in `COLUMNS`. A `RawField` has such a position as its `name`.
const TYPE: usize = 1;
const OPERATION: usize = 2;
const VALUE: usize = 3;
const ERROR: usize = 4;

/// Clojure prints an exception with this tag, and over several lines.
const ERROR_TAG: &str = "#error {";

/// Parses the process, the type, the operation and, if there is one, the value. `has_exception` is
/// true if the line has an `ERROR_TAG`.
fn parse_row(
    edn: &mut EdnReader<std::io::Empty>,
    place: Position,
    has_exception: bool,
) -> ParseResult<RawRow> {
    let mut fields: Vec<RawField> = Vec::new();
    while fields.len() <= VALUE && !edn.has_ended()? {
        let column = fields.len();
        let field = match edn.read_field(column) {
            // The rest of the exception is on the following lines.
            Err(_) if has_exception && column == VALUE && is_fail_or_info(&fields) => break,
            field => field?,
        };
        if field.name == OPERATION && (field.invalid.is_some() || field.value.as_text().is_none()) {
            return Err(field.place.expected("an operation such as :read"));
        }
        fields.push(field);
    }
    if fields.len() <= OPERATION {
        return Err(place.expected(EXAMPLE));
    }

    if is_fail_or_info(&fields)
        && let [process, _, _, last] = &mut fields[..]
        // The nemesis's events are all `:info`, and their last column is a real value.
        && process.value.as_text() != Some("nemesis")
        && (last.value.as_text().is_some() || last.invalid.is_some())
    {
        // A keyword such as `:timed-out`, a string or an invalid value is the reason for the
        // outcome. Anything else, such as `[1 2]`, repeats the operation's value.
        last.name = ERROR;
    }
    Ok(RawRow { place, fields })
}

fn is_fail_or_info(fields: &[RawField]) -> bool {
    let kind = fields.get(TYPE).and_then(|kind| kind.value.as_text());
    matches!(kind, Some("fail" | "info"))
}
