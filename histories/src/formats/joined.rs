//! Reads the records of several files as those of one history, such as one file for each client.
//!
//! Each file has its own header, encoding and last line. Its lines are numbered after those of the files
//! before it, and [`FileLines`] tells them apart again.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use super::rows::{RawRow, RecordReader, intern_name};
use super::source::{ParseError, ParseResult, Position};
use crate::Truncated;
use crate::origin::FileLines;

/// A function that opens the file with a given number.
type OpenFile<'a> = Box<dyn FnMut(usize) -> ParseResult<Box<dyn RecordReader + 'a>> + 'a>;

pub(super) struct JoinedReader<'a> {
    paths: &'a [PathBuf],
    open: OpenFile<'a>,
    /// The number of files that were opened.
    opened: usize,
    current: Option<OpenedFile<'a>>,
    lines: &'a RefCell<FileLines>,
    last_line: usize,
    notes: Vec<String>,
    warnings: Vec<String>,
}

struct OpenedFile<'a> {
    reader: Box<dyn RecordReader + 'a>,
    lines_before: usize,
    names: Vec<String>,
    /// For each of the file's field names, its number among the names of all files.
    numbers: Vec<usize>,
}

impl<'a> JoinedReader<'a> {
    /// Creates a reader that adds each file to `lines` when it opens it, so that even an error can
    /// be located.
    pub(super) fn new(
        paths: &'a [PathBuf],
        lines: &'a RefCell<FileLines>,
        open: OpenFile<'a>,
    ) -> Self {
        JoinedReader {
            paths,
            open,
            opened: 0,
            current: None,
            lines,
            last_line: 0,
            notes: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Opens the next file. Returns false if none is left.
    fn open_next(&mut self) -> ParseResult<bool> {
        let Some(path) = self.paths.get(self.opened) else {
            return Ok(false);
        };
        let lines_before = self.last_line;
        self.lines.borrow_mut().add(path, lines_before);
        // Give each file at least one line, even if it has no rows.
        self.last_line += 1;
        self.opened += 1;

        let reader = (self.open)(self.opened - 1).map_err(|it| moved_down(it, lines_before))?;
        self.current = Some(OpenedFile {
            reader,
            lines_before,
            names: Vec::new(),
            numbers: Vec::new(),
        });
        Ok(true)
    }

    /// Collects a finished file's warnings and note. Any file may be `truncated`, because a killed
    /// client leaves its last line unfinished.
    fn close(&mut self, file: &OpenedFile<'_>, truncated: Option<Truncated>) {
        let path = self.paths[self.opened - 1].display();
        let warnings = file.reader.warnings().into_iter();
        let warnings = warnings.chain(truncated.map(|it| it.to_string()));
        self.warnings
            .extend(warnings.map(|it| format!("{path}: {it}")));
        let note = file.reader.note();
        self.notes
            .extend(note.filter(|it| !self.notes.contains(it)));
    }
}

impl RecordReader for JoinedReader<'_> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        while self.current.is_some() || self.open_next()? {
            let Some(file) = &mut self.current else { break };
            let truncated = match file.reader.next_row(&mut file.names) {
                Ok(Some(mut row)) => {
                    file.renumber(&mut row, names);
                    let last = row.fields.iter().map(|it| it.place.line).max();
                    self.last_line = row.place.line.max(last.unwrap_or(0));
                    return Ok(Some(row));
                }
                Ok(None) => None,
                Err(ParseError::Unfinished(last, _)) => Some(last),
                Err(error) => return Err(moved_down(error, file.lines_before)),
            };
            if let Some(file) = self.current.take() {
                self.close(&file, truncated);
            }
        }
        Ok(None)
    }

    fn reuse(&mut self, row: RawRow) {
        if let Some(file) = &mut self.current {
            file.reader.reuse(row);
        }
    }

    fn note(&self) -> Option<String> {
        (!self.notes.is_empty()).then(|| self.notes.join("; "))
    }

    fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    fn current_file(&self) -> Option<(usize, &Path)> {
        let number = self.opened.checked_sub(1)?;
        Some((number, &self.paths[number]))
    }

    fn file_lines(&self) -> FileLines {
        self.lines.borrow().clone()
    }
}

impl OpenedFile<'_> {
    /// Converts a row's line numbers and field numbers to those of the joined history.
    fn renumber(&mut self, row: &mut RawRow, names: &mut Vec<String>) {
        // `probable` is the number that the name has if all files have the same fields. It is tried
        // first.
        for (probable, name) in self.names.iter().enumerate().skip(self.numbers.len()) {
            self.numbers
                .push(intern_name(names, name.as_bytes(), probable));
        }

        row.place.line += self.lines_before;
        for field in &mut row.fields {
            field.name = self.numbers[field.name];
            field.place.line += self.lines_before;
            if let Some(invalid) = &mut field.invalid {
                // The first part of `invalid` is the position of the invalid value.
                invalid.0.line += self.lines_before;
            }
        }
    }
}

/// Adds `lines` to the line number of an error.
fn moved_down(error: ParseError, lines: usize) -> ParseError {
    let moved = |place: Position| Position {
        line: place.line + lines,
        ..place
    };
    match error {
        ParseError::At(place, expected) => ParseError::At(moved(place), expected),
        ParseError::Ambiguous(place, question, answers) => {
            ParseError::Ambiguous(moved(place), question, answers)
        }
        ParseError::Unfinished(last, expected) => {
            moved(Position::of_line(last.line)).expected(expected)
        }
        ParseError::Io(_) => error,
    }
}
