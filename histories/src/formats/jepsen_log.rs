//! Jepsen's operations line by line, as in its logs and its `history.txt`.
//!
//! ```text
//! 0  :invoke  :write  1                                                 history.txt
//! 2025-01-20 12:08:03,850{GMT}  INFO  [jepsen worker 0] jepsen.util: 0  :invoke  :write  1
//! INFO  jepsen.util - 0 :invoke :write 1                                  older logs
//! {"message":"0\t:invoke\t:write\t1","logger_name":"jepsen.util",…}       as JSON
//! ```
//!
//! Process, type, operation and value are in EDN, separated by spaces or tabs. Everything after
//! them, such as an error, is ignored, and so are the lines of other loggers. After `:info` and
//! `:fail`, the value can be the reason, such as `:timed-out` or an exception, which may take
//! several lines. There are no times; the order is that of the lines.
//!
//! Porcupine includes such logs of Jepsen's etcd test (`test_data/jepsen` and `test_data/etcd`). In
//! its model, a failed cas has observed a different value. Use `--failed-cas observed` for that. By
//! default, a failed cas proves nothing, as in all other formats.

use std::io::BufRead;

use super::edn::EdnReader;

use super::lines::LineReader;
use super::outcome::Vocabulary;
use super::rows::{RawField, RawRow, RecordReader};
use super::source::{ByteReader, ParseResult, Position};

const LOGGER: &str = "jepsen.util";

pub(super) fn is_etcd(line: &str) -> bool {
    line.starts_with("INFO") && find_operation(line).is_some()
}

pub(super) fn is_line(line: &str) -> bool {
    find_operation(line).is_some() || line.contains("{GMT}\t") && line.contains("[jepsen ")
}

/// The offset of the operation on a line.
fn find_operation(line: &str) -> Option<usize> {
    let rest = match line.find(LOGGER) {
        Some(logger) => {
            let rest = line[logger + LOGGER.len()..].trim_start();
            match rest.strip_prefix([':', '-']) {
                Some(after) if !rest.starts_with(":nemesis") => after.trim_start(),
                _ => rest,
            }
        }
        None => line,
    };
    let (process, behind) = rest.split_once([' ', '\t'])?;
    let is_number = !process.is_empty() && process.bytes().all(|byte| byte.is_ascii_digit());
    let behind = behind.trim_start();
    let mut kinds = [":invoke", ":ok", ":fail", ":info"].into_iter();
    let is_kind = kinds.any(|kind| behind.starts_with(kind));
    (is_kind && (is_number || process == ":nemesis")).then(|| line.len() - rest.len())
}

pub(super) struct LogReader<R> {
    lines: LineReader<R>,
    keeps_numbers: bool,
}

impl<R: BufRead> LogReader<R> {
    pub(super) fn new(source: R, words: &Vocabulary) -> Self {
        LogReader {
            lines: LineReader::new(source),
            keeps_numbers: words.meanings.keeps_numbers,
        }
    }
}

impl<R: BufRead> RecordReader for LogReader<R> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        let is_first = names.is_empty();
        if is_first {
            names.extend(COLUMNS.map(str::to_owned));
        }

        let lines = &mut self.lines;
        let mut is_empty = true;
        while lines.next()? {
            is_empty = false;
            // The lines of other loggers need not be UTF-8.
            let Some(at) = find_operation(&String::from_utf8_lossy(&lines.line)) else {
                continue;
            };
            let line = lines.text()?;
            let place = lines.place(at + 1);
            let edn = EdnReader::new(ByteReader::of_line(&line.as_bytes()[at..], place));
            let edn = edn.keep_numbers(self.keeps_numbers);
            return parse_row(edn, place, line.contains(ERROR_TAG)).map(Some);
        }

        // A test that breaks off before its first operation leaves an empty `history.txt`.
        if is_first && !is_empty {
            let expected = "a line such as `0 :invoke :read nil`";
            return Err(Position::of_line(1).expected(expected));
        }
        Ok(None)
    }
}

const COLUMNS: [&str; 5] = ["process", "type", "f", "value", "error"];

/// Clojure prints an exception with this tag, and over several lines.
const ERROR_TAG: &str = "#error {";

fn parse_row(
    mut edn: EdnReader<std::io::Empty>,
    place: Position,
    has_exception: bool,
) -> ParseResult<RawRow> {
    let mut fields: Vec<RawField> = Vec::new();
    while fields.len() < 4 && !edn.has_ended()? {
        let field = match edn.read_field(fields.len()) {
            // The rest of the exception is on lines that are no operations.
            Err(_) if has_exception && fields.len() == 3 && is_unanswered(&fields) => break,
            field => field?,
        };
        if field.name == 2 && (field.invalid.is_some() || field.value.as_text().is_none()) {
            return Err(field.place.expected("an operation such as :read"));
        }
        fields.push(field);
    }

    if is_unanswered(&fields)
        && let [process, _, _, last] = &mut fields[..]
        && process.value.as_text() != Some("nemesis")
        && (last.value.as_text().is_some() || last.invalid.is_some())
    {
        // It is the error, and not the value.
        last.name = 4;
    }
    Ok(RawRow { place, fields })
}

fn is_unanswered(fields: &[RawField]) -> bool {
    let kind = fields.get(1).and_then(|kind| kind.value.as_text());
    matches!(kind, Some("fail" | "info"))
}
