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
//! causes a false violation. The usual damage is a *torn* line, which breaks off in the middle. The
//! next line may then continue right behind it. `LogReader::read_line` lists the cases.
//!
//! Porcupine includes such logs of Jepsen's etcd test (`test_data/jepsen` and `test_data/etcd`). In
//! its model, a failed cas has observed a different value. Use `--failed-cas observed` for that. By
//! default, a failed cas proves nothing, as in all other formats.

use std::io::BufRead;

use super::edn::EdnReader;

use super::lines::LineReader;
use super::outcome::Vocabulary;
use super::remarks::{Remark, Remarks};
use super::rows::{RawField, RawRow, RecordReader};
use super::source::{ByteReader, ParseError, ParseResult, Position};
use crate::Truncated;

const LOGGER: &str = "jepsen.util";
const TYPES: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];
const EXAMPLE: &str = "a line such as `0 :invoke :read nil`";

/// The log levels of SLF4J, through which Jepsen logs.
const LEVELS: [&str; 5] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"];

/// Returns true for a line of Porcupine's etcd logs, which begin with the level rather than a date.
pub(super) fn is_etcd(line: &str) -> bool {
    line.starts_with("INFO") && find_operation(line).is_some()
}

/// Returns true if a line comes from Jepsen: it has an operation, or the prefix of `jepsen.log`,
/// whose dates end with `{GMT}`.
pub(super) fn is_line(line: &str) -> bool {
    let has_log_prefix = line.contains("{GMT}\t") && line.contains("[jepsen ");
    find_operation(line).is_some() || has_log_prefix
}

/// Returns a line without the prefix of Jepsen's own logger.
fn message_of(line: &str) -> &str {
    let Some((_, rest)) = line.split_once(LOGGER) else {
        return line;
    };
    let rest = rest.trim_start();
    match rest.strip_prefix([':', '-']) {
        // A colon before a letter is no separator: it begins a keyword such as `:nemesis`.
        Some(after) if !after.starts_with(char::is_alphabetic) => after.trim_start(),
        _ => rest,
    }
}

/// The offset of the operation on a line.
fn find_operation(line: &str) -> Option<usize> {
    let message = message_of(line);
    let (process, behind) = message.split_once([' ', '\t'])?;
    let is_process = process.starts_with(|it: char| it.is_alphanumeric() || ":\"".contains(it));
    let kind = behind.split_ascii_whitespace().next()?;
    (is_process && TYPES.contains(&kind)).then(|| line.len() - message.len())
}

/// Returns true if a line that is not an operation looks like a fragment of one: its beginning, or
/// its type and name.
fn is_torn(line: &str) -> bool {
    let words = Vec::from_iter(message_of(line).split_ascii_whitespace());
    match words[..] {
        // `3`
        [process] => process.parse::<u64>().is_ok(),
        // `3 :inv`
        [_, kind] if TYPES.iter().any(|known| known.starts_with(kind)) => true,
        // `… :ok :write …`
        _ => words
            .windows(2)
            .any(|both| TYPES.contains(&both[0]) && both[1].starts_with(':')),
    }
}

/// Returns true if a line begins an entry of a log: it has a level, a logger and a message.
fn is_entry(line: &str) -> bool {
    let prefix = line.split_once(": ").or_else(|| line.split_once(" - "));
    prefix.is_some_and(|(prefix, message)| count_levels(prefix) == 1 && !message.trim().is_empty())
}

/// Returns the width of the date in a line's prefix: all text before the level or the `[thread]`.
/// Dates have a fixed width, so a greater width suggests that a torn line precedes the date.
fn date_width(prefix: &str) -> usize {
    let starts = LEVELS.iter().chain(&["["]).filter_map(|it| prefix.find(it));
    starts.min().unwrap_or(0)
}

/// Counts the operations on a line, by their tab-separated type and name. Jepsen separates the
/// parts of an operation by tabs, and those of a value by spaces.
fn count_type_columns(line: &str) -> usize {
    let columns = line.split('\t');
    let pairs = columns.clone().zip(columns.skip(1));
    pairs
        .filter(|(kind, f)| TYPES.contains(kind) && f.starts_with(':'))
        .count()
}

fn count_levels(text: &str) -> usize {
    LEVELS.iter().map(|level| text.matches(level).count()).sum()
}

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

    /// Parses the current line, which is the first of these that applies:
    ///
    /// 1. An operation. All other cases return `None` or an error.
    /// 2. An operation whose beginning is damaged: an error.
    /// 3. An entry of another logger, or a further line of an entry, such as a stack trace:
    ///    skipped.
    /// 4. A fragment of an operation: an error.
    /// 5. Any other entry of Jepsen's own logger: skipped.
    /// 6. Anything else: skipped, with a *remark*, which is a warning that names the line.
    fn read_line(&mut self) -> ParseResult<Option<RawRow>> {
        // The lines of other loggers need not be UTF-8.
        let line = String::from_utf8_lossy(&self.lines.line);
        if let Some(at) = find_operation(&line) {
            return self.read_operation(at).map(Some);
        }

        // Case 2.
        if count_type_columns(&line) > 0 && !is_entry(&line) {
            return Err(self.lines.expected(1, EXAMPLE));
        }

        // Case 3. An entry begins with a date or a level, and its further lines hardly ever do.
        let first_word = line
            .split([' ', '\t', '\r', '\n'])
            .next()
            .unwrap_or_default();
        let begins_with_date = line.starts_with(|it: char| it.is_ascii_digit());
        let begins_with_level =
            !first_word.is_empty() && LEVELS.iter().any(|it| it.starts_with(first_word));
        let continues_entry = self.is_in_entry && !begins_with_date && !begins_with_level;
        let has_jepsens_logger = line.contains(LOGGER);
        if !has_jepsens_logger && (is_entry(&line) || continues_entry) {
            self.is_in_entry = true;
            return Ok(None);
        }

        // Case 4. Within an entry, a line such as a lone number may be a part of the message,
        // unless it names Jepsen's logger.
        let may_be_message = self.is_in_entry && !has_jepsens_logger;
        if is_torn(&line) && !may_be_message {
            return Err(self.lines.expected(1, EXAMPLE));
        }

        // Cases 5 and 6.
        if is_entry(&line) {
            self.is_in_entry = true;
        } else {
            self.remarks.add(Remark::NoOperation, self.lines.number);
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
