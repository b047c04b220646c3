//! Tables from spreadsheets and scripts: a line with the names of the columns, then one record per
//! line. The line of names shows the separator, and lines above it are ignored. A cell is a number,
//! a word, empty, or JSON such as `[1,2]`. Some words also mean an empty cell, such as R's `NA`.

use std::io::{self, BufRead, BufReader, Chain, Cursor, Read};

use super::fields::Field;
use super::json::JsonReader;
use super::outcome::{Vocabulary, is_nothing};
use super::rows::RecordReader;
use super::source::{ByteReader, ParseError, ParseResult, Position, TEXT_MAX, into_string};
use crate::Value;
use crate::limits::LimitReached;

const SEPARATORS: [u8; 4] = [b',', b';', b'\t', b'|'];

/// Limits on the search for the line of names: lines above it, and bytes in each line.
const ABOVE_MAX: usize = 20;
const NAMES_MAX: usize = 1 << 14;

/// What follows the names: lines that the search has read already, then the rest.
type TableBody<R> = Chain<Cursor<String>, BufReader<R>>;

pub(super) struct TableReader<R> {
    reader: csv::Reader<LineLimit<TableBody<R>>>,
    names: Vec<String>,
    row: csv::StringRecord,
    /// Lines that the CSV reader does not count, because they are above the first record.
    above: usize,
    column: usize,
    invalid: Option<(Position, String)>,
    /// The first unusual word that was read as nil.
    nothing: Option<String>,
}

/// Refuses long lines, because the CSV reader would hold them in memory.
struct LineLimit<R> {
    source: R,
    length: usize,
}

impl<R: Read> Read for LineLimit<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(into)?;
        let behind = into[..count].iter().rev().position(|byte| *byte == b'\n');
        self.length = behind.unwrap_or(self.length + count);
        if self.length > TEXT_MAX {
            let why = format!("a line has more than {TEXT_MAX} bytes");
            return Err(io::Error::other(why));
        }
        Ok(count)
    }
}

fn take_line(source: &mut impl BufRead, line: &mut Vec<u8>) -> ParseResult<bool> {
    loop {
        let Some(&byte) = source.fill_buf()?.first() else {
            return Ok(false);
        };
        source.consume(1);
        if matches!(byte, b'\n' | b'\r') || line.len() == NAMES_MAX {
            return Ok(line.len() < NAMES_MAX);
        }
        line.push(byte);
    }
}

pub(super) fn find_separator(line: &str) -> Option<u8> {
    separator_of(line, |name| Field::named(name).is_some())
}

fn split_names(line: &str, separator: u8) -> impl Iterator<Item = &str> {
    let cells = line.split(char::from(separator));
    cells.map(|cell| cell.trim().trim_matches('"'))
}

fn separator_of(line: &str, is_name: impl Fn(&str) -> bool) -> Option<u8> {
    let names = |by: &u8| split_names(line, *by).filter(|cell| is_name(cell)).count();
    let best = SEPARATORS.into_iter().max_by_key(names)?;
    (names(&best) >= 3).then_some(best)
}

fn separator_of_any(line: &str) -> Option<u8> {
    let is_name = |cell: &str| cell.starts_with(char::is_alphabetic) && cell.len() < 40;
    let has_only_names = |by: &u8| split_names(line, *by).all(|it| it.is_empty() || is_name(it));
    separator_of(line, is_name).filter(has_only_names)
}

impl<R: Read> TableReader<R> {
    /// Takes the first line with three known names, or else the first that looks like names.
    pub(super) fn new(source: R, words: &Vocabulary) -> ParseResult<Self> {
        let mut source = BufReader::new(source);
        let mut lines: Vec<String> = Vec::new();
        let mut found = None;
        while found.is_none() && lines.len() < ABOVE_MAX {
            let mut line = Vec::new();
            let has_more = take_line(&mut source, &mut line)?;
            if !has_more && line.is_empty() {
                break;
            }
            let line = into_string(line, Position::of_line(lines.len() + 1))?;
            let separator = separator_of(&line, |name| words.knows_field(name));
            found = separator.map(|separator| (lines.len(), separator));
            lines.push(line);
        }
        let any = |at: usize| Some((at, separator_of_any(&lines[at])?));
        let Some((at, separator)) = found.or_else(|| (0..lines.len()).find_map(any)) else {
            let names = "a line that names the columns, such as `process,type,f,value` or \
                         `process,f,value,start,end`";
            return Err(Position::of_line(1).expected(names));
        };
        let mut builder = csv::ReaderBuilder::new();
        builder
            .delimiter(separator)
            .has_headers(false)
            .flexible(true);
        let mut names = csv::StringRecord::new();
        let one_line = builder
            .from_reader(lines[at].as_bytes())
            .read_record(&mut names);
        one_line.map_err(|error| csv_error(error, at))?;
        let names = names.iter().map(|name| name.trim().to_ascii_lowercase());
        let below: String = lines[at + 1..].iter().flat_map(|it| [it, "\n"]).collect();
        let source = Cursor::new(below).chain(source);
        Ok(TableReader {
            reader: builder.from_reader(LineLimit { source, length: 0 }),
            names: names.collect(),
            row: csv::StringRecord::new(),
            above: at + 1,
            column: 0,
            invalid: None,
            nothing: None,
        })
    }

    fn cell(&self) -> &str {
        self.row.get(self.column - 1).unwrap_or_default().trim()
    }

    fn position(&self) -> Position {
        let line = self.row.position().map_or(1, csv::Position::line);
        Position {
            line: self.above + line as usize,
            column: self.column.max(1),
        }
    }
}

fn csv_error(error: csv::Error, above: usize) -> ParseError {
    if let csv::ErrorKind::Io(source) = error.kind()
        && let Some(inner) = source.get_ref()
        && inner.is::<LimitReached>()
    {
        return ParseError::Io(error.into());
    }
    let line = error.position().map_or(1, |at| at.line() as usize);
    Position::of_line(above + line).expected(format!("a row of a table ({error})"))
}

fn parse_cell(cell: &str, place: Position) -> (Value, Option<(Position, String)>) {
    // Spreadsheets and data frames write 1 as `1.0` if the column has empty cells.
    if let Ok(number) = cell.strip_suffix(".0").unwrap_or(cell).parse() {
        return (Value::Int(number), None);
    }
    match cell {
        "True" | "TRUE" | "WAHR" => return (Value::Bool(true), None),
        "False" | "FALSE" | "FALSCH" => return (Value::Bool(false), None),
        _ if is_nothing(cell) => return (Value::Null, None),
        _ => {}
    }
    let begins = cell.as_bytes()[0];
    if b"[{\"-0123456789tf".contains(&begins) {
        let mut json = JsonReader::new(ByteReader::of_line(cell.as_bytes(), place));
        if let (Ok(value), Ok(true)) = (json.next_value(), json.has_ended()) {
            return (value, json.invalid_mut().take());
        }
    }
    // Clojure writes keywords with a colon.
    let name = cell.strip_prefix(':').unwrap_or(cell);
    (Value::Text(name.to_owned()), None)
}

impl<R: Read> RecordReader for TableReader<R> {
    fn next_record(&mut self) -> ParseResult<Option<Position>> {
        loop {
            let read = self.reader.read_record(&mut self.row);
            if !read.map_err(|error| csv_error(error, self.above))? {
                return Ok(None);
            }
            self.column = 0;
            self.invalid = None;
            let cells = self.row.iter();
            let is_blank = cells.clone().all(|cell| cell.trim().is_empty());
            // Skips comments, code fences, rules, and the count of rows that databases print.
            let is_rule = |cell: &str| cell.bytes().all(|byte| b"-+:= ".contains(&byte));
            let is_comment = |cell: &str| {
                // A full row may begin with a spreadsheet's `#VALUE!`, or with `#1`.
                cell.starts_with('#') && (self.row.len() != self.names.len() || cell.contains(' '))
                    || cell.starts_with("```")
                    || self.row.len() == 1 && cell.contains(" row")
            };
            let is_blank = is_blank || self.row.len() != 2 && cells.clone().all(is_rule);
            if !is_blank && !cells.take(1).any(is_comment) {
                return Ok(Some(self.position()));
            }
        }
    }

    fn next_field(&mut self, into: &mut Vec<u8>) -> ParseResult<bool> {
        into.clear();
        let Some(name) = self.names.get(self.column) else {
            return Ok(false);
        };
        into.extend_from_slice(name.as_bytes());
        self.column += 1;
        Ok(true)
    }

    fn next_value(&mut self) -> ParseResult<Value> {
        let cell = self.cell();
        let (value, invalid) = parse_cell(cell, self.position());
        let is_usual = matches!(cell, "" | "nil" | "null" | "None" | "NULL");
        if value == Value::Null && !is_usual && self.nothing.is_none() {
            self.nothing = Some(cell.to_owned());
        }
        self.invalid = self.invalid.take().or(invalid);
        Ok(value)
    }

    fn place(&mut self) -> ParseResult<Position> {
        Ok(self.position())
    }

    fn invalid_mut(&mut self) -> &mut Option<(Position, String)> {
        &mut self.invalid
    }

    fn note(&self) -> Option<String> {
        let word = self.nothing.as_ref()?;
        Some(format!("`{word}` treated as nil"))
    }

    fn is_blank(&self) -> bool {
        self.cell().is_empty()
    }
}
