//! Reads a log that is a table, for `tribunal verify`: CSV from a spreadsheet or a script, or the
//! output of `psql`.
//!
//! The *header* is the line that names the columns. It also shows the separator. Each further line
//! is one record. A cell is a number, a word, empty, or JSON such as `[1,2]`. Some words also mean
//! an empty cell, such as R's `NA`.
//!
//! Real files have other lines too, and none may lose an operation unnoticed:
//!
//! | line | example | treatment |
//! |---|---|---|
//! | *decoration* | `---+---`, `(3 rows)` | skipped |
//! | *prose* | `reconnecting to n1` | skipped, with a *remark*: a warning that names the line |
//! | *torn*: its end is missing, as after a crash | `3,wri` | an error, unless it is a last line without a line break |
//!
//! The *role* of a column (`Field`) is its meaning, which its name shows: `method` has the role
//! `Op`.
//!
//! `TableReader::new` finds the header. `next_row`, at the end of this file, then takes these
//! steps:
//!
//! 1. `read_row` reads the cells, and refuses a quote that runs on into other rows.
//! 2. `is_decoration` and `is_prose` skip the lines without a record.
//! 3. `check_length` refuses a torn row.
//! 4. `parse_cell` turns each cell into a value.

mod line_ends;

use std::io::{BufRead, BufReader, Chain, Cursor, Read};

use self::line_ends::LineEnds;
use super::fields::Field;
use super::json::JsonReader;
use super::outcome::{Vocabulary, is_nothing};
use super::remarks::{Remark, Remarks};
use super::rows::{Invalid, RawField, RawRow, RecordReader, intern_name};
use super::source::{ByteReader, ParseError, ParseResult, Position, utf8};
use super::times::parse_time;
use crate::Value;
use crate::limits::LimitReached;
use crate::objects::is_known;

const SEPARATORS: [u8; 4] = *b",;\t|";

/// The most lines that the search for the header reads, and the most bytes in each.
const HEADER_LINES_MAX: usize = 20;
const HEADER_BYTES_MAX: usize = 1 << 14;

pub(super) struct TableReader<'a> {
    /// Reads the lines below the header: first those that the search for it has already consumed,
    /// and then the rest of the file.
    reader: csv::Reader<Chain<Cursor<String>, BufReader<LineEnds<'a>>>>,
    separator: u8,
    /// The cells of the header. The last may be empty, as when each line ends with a separator.
    header: Vec<String>,
    /// The role of each column, up to the last one that has a name. So this may be shorter than
    /// `header`.
    roles: Vec<Field>,
    remarks: Remarks,
    /// The length of the longest first cell so far. A row with a single, longer cell is prose, and
    /// not a torn row.
    first_cell_max: usize,
    /// The cells of the current row.
    row: csv::StringRecord,
    /// The number of lines up to and including the header, which the CSV reader does not count.
    line_offset: usize,
    /// The first unusual word that was read as nil, such as `NA`, for a note to the user.
    nil_word: Option<String>,
    /// True if fractions and large numbers stay numbers, because a user's model may compute with
    /// them. Otherwise they become texts, which is enough to compare them.
    keeps_numbers: bool,
}

/// Reads a line into `line`. Returns false at the end of the file, or if the line is too long.
fn take_line(source: &mut impl BufRead, line: &mut Vec<u8>) -> ParseResult<bool> {
    loop {
        let Some(&byte) = source.fill_buf()?.first() else {
            return Ok(false);
        };
        source.consume(1);
        if byte == b'\n' || line.len() == HEADER_BYTES_MAX {
            return Ok(line.len() < HEADER_BYTES_MAX);
        }
        line.push(byte);
    }
}

/// Returns the separator that splits a line into at least three known names of fields.
pub(super) fn find_separator(line: &str) -> Option<u8> {
    separator_of(line, |name| Field::named(name).is_some())
}

fn split_cells(line: &str, separator: u8) -> impl Iterator<Item = &str> {
    let cells = line.split(char::from(separator));
    cells.map(|cell| cell.trim().trim_matches('"'))
}

/// Returns the separator that splits a line into the most names, if these are at least three.
fn separator_of(line: &str, is_name: impl Fn(&str) -> bool) -> Option<u8> {
    let names = |by: &u8| split_cells(line, *by).filter(|cell| is_name(cell)).count();
    let best = SEPARATORS.into_iter().max_by_key(names)?;
    (names(&best) >= 3).then_some(best)
}

/// Returns the separator of a line whose cells all look like names, known or not.
fn separator_of_unknown_names(line: &str) -> Option<u8> {
    let is_name = |cell: &str| cell.starts_with(char::is_alphabetic) && cell.len() < 40;
    let has_only_names = |by: &u8| split_cells(line, *by).all(|it| it.is_empty() || is_name(it));
    separator_of(line, is_name).filter(has_only_names)
}

impl<'a> TableReader<'a> {
    /// Finds the header: the first line with three known names, or else the first that looks like
    /// names. `words` has the known names, including those from the user's flags.
    pub(super) fn new(source: impl Read + 'a, words: &Vocabulary) -> ParseResult<Self> {
        let mut source = BufReader::new(LineEnds::new(Box::new(source)));
        let mut lines: Vec<String> = Vec::new();
        let mut found = None;
        while found.is_none() && lines.len() < HEADER_LINES_MAX {
            let mut line = Vec::new();
            let has_more = take_line(&mut source, &mut line)?;
            if !has_more && line.is_empty() {
                break;
            }
            let line = utf8(&line, Position::of_line(lines.len() + 1))?.to_owned();
            let separator = separator_of(&line, |name| words.knows_field(name));
            found = separator.map(|separator| (lines.len(), separator));
            lines.push(line);
        }
        let by_looks = |at: usize| Some((at, separator_of_unknown_names(&lines[at])?));
        let found = found.or_else(|| (0..lines.len()).find_map(by_looks));
        let Some((header_index, separator)) = found else {
            let names = "a line that names the columns, such as `process,type,f,value` or \
                         `process,f,value,start,end`";
            return Err(Position::of_line(1).expected(names));
        };

        let mut builder = csv::ReaderBuilder::new();
        builder
            .delimiter(separator)
            .has_headers(false)
            .flexible(true);
        let mut cells = csv::StringRecord::new();
        let parsed = builder
            .from_reader(lines[header_index].as_bytes())
            .read_record(&mut cells);
        parsed.map_err(|error| csv_error(error, header_index))?;
        let header = Vec::from_iter(cells.iter().map(|name| name.trim().to_ascii_lowercase()));
        let named_columns = header
            .iter()
            .rposition(|it| !it.is_empty())
            .map_or(0, |last| last + 1);
        let roles = header[..named_columns]
            .iter()
            .map(|name| words.meanings.role(name));

        let mut remarks = Remarks::default();
        // Warn about text above the header, except for comments and code fences.
        for (line, number) in lines[..header_index].iter().zip(1..) {
            if line.contains(char::is_alphanumeric) && !line.starts_with(['#', '`']) {
                remarks.add(Remark::NoOperation, number);
            }
        }

        // The search may have read past the header, so give those lines back to the CSV reader.
        let below: String = lines[header_index + 1..]
            .iter()
            .flat_map(|it| [it, "\n"])
            .collect();
        Ok(TableReader {
            reader: builder.from_reader(Cursor::new(below).chain(source)),
            separator,
            roles: roles.map(|role| role.unwrap_or(Field::Unknown)).collect(),
            header,
            remarks,
            first_cell_max: 0,
            row: csv::StringRecord::new(),
            line_offset: header_index + 1,
            nil_word: None,
            keeps_numbers: words.meanings.keeps_numbers,
        })
    }

    /// Returns true if the row is blank, a rule, a comment, a code fence, the count of rows that
    /// databases print, or the names of another table that was appended.
    fn is_decoration(&self) -> bool {
        let first = self.row.get(0).unwrap_or_default();
        self.row.iter().all(|cell| cell.trim().is_empty())
            || self.is_rule()
            || self.is_comment(first)
            || first.starts_with("```")
            || (self.row.len() == 1 && is_row_count(first))
            || self.repeats_names()
    }

    /// Returns true for a line such as `---+---` or `|---|---|`.
    fn is_rule(&self) -> bool {
        // A rule has either no separators, or a cell for each column. A table has at least three
        // columns, so a row with two cells is no rule.
        let is_line = |cell: &str| cell.bytes().all(|byte| b"-+:= ".contains(&byte));
        self.row.len() != 2 && self.row.iter().all(is_line)
    }

    /// Returns true if the row, whose first cell is `first`, is a comment.
    fn is_comment(&self, first: &str) -> bool {
        let Some(rest) = first.strip_prefix('#') else {
            return false;
        };
        // A record may begin with `#` too: with a spreadsheet's `#VALUE!`, or with a number such as
        // `#1`. Such a cell has no space, so a space always shows a comment.
        let has_all_cells = self.row.len() == self.header.len();
        let may_be_record = has_all_cells || rest.starts_with(|it: char| it.is_ascii_digit());
        rest.contains(' ') || !may_be_record
    }

    fn repeats_names(&self) -> bool {
        let mut cells = self.row.iter().zip(&self.header);
        self.row.len() == self.header.len()
            && cells.all(|(cell, name)| cell.trim().eq_ignore_ascii_case(name))
    }

    /// Returns true if the row is prose. A row that is torn within its first cell is a single cell
    /// too, but no longer than the first cells of other rows.
    fn is_prose(&self) -> bool {
        self.row.len() == 1
            && self.row[0].len() > self.first_cell_max
            && !self.row[0].contains('\0')
    }

    /// Returns true if the row's last cell is an end time that is shorter and earlier than its
    /// start, as if cut off.
    fn has_cut_end(&self) -> bool {
        let cell = |role| self.row.get(self.roles.iter().position(|it| *it == role)?);
        let (Some(start), Some(end)) = (cell(Field::Start), cell(Field::End)) else {
            return false;
        };
        self.roles.last() == Some(&Field::End)
            && end.trim_start().starts_with(|it: char| it.is_ascii_digit())
            && end.len() < start.len()
            && parse_time(&end.into()) < parse_time(&start.into())
    }

    /// Reads the next row into `row`, and returns the number of its first line. A quoted cell may
    /// make a row span several lines.
    fn read_row(&mut self) -> ParseResult<Option<usize>> {
        let read = self.reader.read_record(&mut self.row);
        if !read.map_err(|error| csv_error(error, self.line_offset))? {
            return Ok(None);
        }

        // The CSV reader's position for a row includes the blank lines before it. So count back
        // from the line after the row instead: one line for the row, and one for each line break in
        // its quoted cells.
        let next_line = self.line_offset + self.reader.position().line() as usize;
        let breaks = memchr::memchr_iter(b'\n', self.row.as_slice().as_bytes()).count();
        if breaks == 0 {
            return Ok(Some(next_line - 1));
        }

        // If a quote is never closed, the row's own line break is inside the cell, and so among
        // `breaks` already.
        let is_unclosed = self.source().has_ended() && self.row.as_slice().ends_with('\n');
        let line = next_line - breaks - usize::from(!is_unclosed);
        if is_unclosed || self.has_swallowed_rows() {
            return Err(self.torn(line, "the quote that ends a cell of this line".to_owned()));
        }
        // The cell seems to be a real text of several lines, but warn anyway.
        self.remarks.add(Remark::RunsOn, line);
        Ok(Some(line))
    }

    /// Returns true if a cell with line breaks is not a real text of several lines. If a line is
    /// torn within a quoted cell, that cell swallows the following rows up to the next quote. Any
    /// of these signs shows that:
    ///
    /// - The row has the wrong number of cells.
    /// - The line break is in a column that holds short names, such as the client.
    /// - A later line of the cell looks like a row.
    fn has_swallowed_rows(&self) -> bool {
        use Field::{Client, Key, Op, Type};

        // A line looks like a row if it has the right number of cells, and one names a known
        // operation.
        let is_row = |line: &str| {
            split_cells(line, self.separator).count() == self.header.len()
                && split_cells(line, self.separator).any(is_known)
        };
        let cells = self.row.iter().zip(&self.roles);
        let mut multiline_cells = cells.filter(|(cell, _)| cell.contains('\n'));
        self.row.len() != self.header.len()
            || multiline_cells.any(|(cell, role)| {
                [Client, Key, Op, Type].contains(role) || cell.lines().skip(1).any(is_row)
            })
    }

    /// Checks that the row is complete. The cases are:
    ///
    /// | the row has | accepted, with a remark | an error |
    /// |---|---|---|
    /// | too few cells | it may have left out empty cells at its end | it lacks a column that every record needs |
    /// | too many cells | free text in its last column may contain separators | that column has no free text, or two rows may have run together |
    /// | no line break, at the end of the file | usually | its end time has lost digits |
    fn check_length(&mut self, line: usize) -> ParseResult<()> {
        use Field::{Aside, Client, Duration, End, Op, Start, Status, Time, Type, Unknown};

        let (cells, columns) = (self.row.len(), self.roles.len());
        // True for the file's last line, if it has no line break.
        let is_unfinished = self
            .source()
            .unfinished_line()
            .is_some_and(|it| it.line == line);
        let has_extra_cells = cells > self.header.len()
            && self
                .row
                .iter()
                .skip(columns)
                .any(|it| !it.trim().is_empty());
        let (remark, is_torn) = if cells < columns {
            let is_needed = |role| [Client, Duration, End, Op, Start, Time, Type].contains(role);
            (Remark::FewCells, self.roles[cells..].iter().any(is_needed))
        } else if has_extra_cells {
            // Free text is plausible in a status, or in a column that does not matter (`Aside`,
            // `Unknown`).
            let may_end_with_text = matches!(self.roles.last(), Some(Aside | Status(_) | Unknown));
            // Two rows that have run together share one cell, so they have `2 * columns - 1` cells.
            let may_be_two_rows = cells + 1 >= 2 * columns;
            (Remark::ManyCells, !may_end_with_text || may_be_two_rows)
        } else if is_unfinished && self.has_cut_end() {
            // All cells are there, but the end time has lost digits.
            return Err(self.torn(line, "the rest of its end".to_owned()));
        } else if is_unfinished {
            (Remark::NoLineBreak, false)
        } else {
            return Ok(());
        };

        if is_torn {
            let expected = format!("{columns} cells, found {cells}; mend or delete line {line}");
            return Err(self.torn(line, expected));
        }
        self.remarks.add(remark, line);
        Ok(())
    }

    /// Returns the error for a torn row, which the user sees as "expected …". For a last line
    /// without a line break, it is `Unfinished`, and the import then drops that line with a
    /// warning.
    fn torn(&self, line: usize, expected: String) -> ParseError {
        match self.source().unfinished_line() {
            Some(last) if last.line == line && self.row.len() <= self.header.len() => {
                ParseError::Unfinished(last, expected)
            }
            _ => Position::of_line(line).expected(expected),
        }
    }

    /// Returns the file underneath the CSV reader, which knows how its last line ends.
    fn source(&self) -> &LineEnds<'a> {
        self.reader.get_ref().get_ref().1.get_ref()
    }
}

/// `(3 rows)`, or `3 rows in set`.
fn is_row_count(text: &str) -> bool {
    let parts = text.trim_start_matches([' ', '(']).split_once(" row");
    parts.is_some_and(|(count, _)| count.parse::<u64>().is_ok())
}

fn csv_error(error: csv::Error, line_offset: usize) -> ParseError {
    if let csv::ErrorKind::Io(source) = error.kind()
        && let Some(inner) = source.get_ref()
        && inner.is::<LimitReached>()
    {
        return ParseError::Io(error.into());
    }
    let line = error.position().map_or(1, |at| at.line() as usize);
    Position::of_line(line_offset + line).expected(format!("a row of a table ({error})"))
}

/// Returns true if a key is a number with a leading zero or plus. It stays a text, because `007`
/// and `7` are two keys.
fn is_padded_key(cell: &str, role: Option<&Field>) -> bool {
    // A key may also be the name of an object, such as a queue, or have a container (`Within`),
    // such as a table.
    let is_key = matches!(
        role,
        Some(Field::Key | Field::KeyPart | Field::Name | Field::Within)
    );
    is_key && matches!(cell.as_bytes(), [b'0' | b'+', b'0'..=b'9', ..])
}

/// Parses a cell that is not empty. The `Invalid` marks a number that has probably lost digits.
fn parse_cell(cell: &str, place: Position, keeps_numbers: bool) -> (Value, Option<Invalid>) {
    // Spreadsheets and data frames write 1 as `1.0` if the column has empty cells.
    if let Ok(number) = cell.strip_suffix(".0").unwrap_or(cell).parse() {
        return (Value::Int(number), None);
    }
    // Keep a cell such as `1e5` as a text. It is more likely a hexadecimal id than a number,
    // because programs write an exponent with a point or a sign, as in `1e+05`. A whole number that
    // does not fit 64 bits becomes a text here too.
    if !keeps_numbers
        && cell
            .bytes()
            .all(|it| it.is_ascii_digit() || b"eE".contains(&it))
    {
        return (Value::Text(cell.to_owned()), None);
    }
    match cell {
        "True" | "TRUE" | "WAHR" => return (Value::Bool(true), None),
        "False" | "FALSE" | "FALSCH" => return (Value::Bool(false), None),
        "inf" | "Inf" | "Infinity" if keeps_numbers => {
            return (Value::from_float(f64::INFINITY), None);
        }
        "-inf" | "-Inf" if keeps_numbers => return (Value::from_float(f64::NEG_INFINITY), None),
        _ if is_nothing(cell) => return (Value::Null, None),
        _ => {}
    }
    // The `t` and `f` begin `true` and `false`.
    let may_be_json = b"[{\"-0123456789tf".contains(&cell.as_bytes()[0]);
    if may_be_json {
        let json = JsonReader::new(ByteReader::of_line(cell.as_bytes(), place));
        let mut json = json.keep_numbers(keeps_numbers);
        if let (Ok(value), Ok(true)) = (json.next_value(), json.has_ended()) {
            return (value, json.invalid);
        }
    }
    // Clojure writes keywords with a colon.
    let name = cell.strip_prefix(':').unwrap_or(cell);
    (Value::Text(name.to_owned()), None)
}

impl RecordReader for TableReader<'_> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        let line = loop {
            match self.read_row()? {
                None => return Ok(None),
                Some(_) if self.is_decoration() => {}
                Some(line) if self.is_prose() => self.remarks.add(Remark::NoOperation, line),
                Some(line) => break line,
            }
        };
        // A crash can leave a run of zero bytes in a file. A single one may belong to a value.
        if self.row.as_slice().contains("\0\0") {
            return Err(self.torn(
                line,
                "text, found zero bytes as a crash leaves them".to_owned(),
            ));
        }
        self.check_length(line)?;
        self.first_cell_max = self.first_cell_max.max(self.row[0].len());

        let (place, mut fields) = (Position::of_line(line), Vec::with_capacity(names.len()));
        for (name, column) in self.header.iter().zip(1..) {
            // A field refers to its name by an index into the caller's `names`.
            let name = intern_name(names, name.as_bytes(), column - 1);
            let cell = self.row.get(column - 1).unwrap_or_default().trim();
            if cell.is_empty() {
                continue;
            }
            let place = Position { line, column };
            let (value, invalid) = match is_padded_key(cell, self.roles.get(column - 1)) {
                true => (Value::from(cell), None),
                false => parse_cell(cell, place, self.keeps_numbers),
            };
            if value == Value::Null && !matches!(cell, "nil" | "null" | "None" | "NULL") {
                self.nil_word.get_or_insert_with(|| cell.to_owned());
            }
            fields.push(RawField {
                name,
                place,
                value,
                invalid,
            });
        }
        Ok(Some(RawRow { place, fields }))
    }

    fn warnings(&self) -> Vec<String> {
        self.remarks.warnings()
    }

    fn note(&self) -> Option<String> {
        let word = self.nil_word.as_ref()?;
        Some(format!("`{word}` treated as nil"))
    }
}
