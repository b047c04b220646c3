//! Reads a file line by line, skips blank lines, and builds errors with positions.

use std::io::{BufRead, Read};

use super::source::{ParseError, ParseResult, Position};

const LINE_MAX: usize = 1 << 24;

pub(super) struct LineReader<R> {
    source: R,
    pub(super) number: usize,
    /// The current line, with its newline if it has one.
    pub(super) line: Vec<u8>,
}

impl<R: BufRead> LineReader<R> {
    pub(super) fn new(source: R) -> Self {
        LineReader {
            source,
            number: 0,
            line: Vec::new(),
        }
    }

    /// Advances to the next line that is not blank. Returns false at the end of the file.
    pub(super) fn next(&mut self) -> ParseResult<bool> {
        loop {
            self.line.clear();
            let mut limited = (&mut self.source).take(LINE_MAX as u64 + 1);
            let count = limited.read_until(b'\n', &mut self.line)?;
            self.number += 1;
            if count == 0 {
                return Ok(false);
            }
            if count > LINE_MAX {
                return Err(self.expected(1, format!("a line of at most {LINE_MAX} bytes")));
            }
            if !self.line.trim_ascii().is_empty() {
                return Ok(true);
            }
        }
    }

    /// Returns true if this is the last line, and its writer may have been killed in the middle of
    /// it.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.line.ends_with(b"\n")
    }

    pub(super) fn text(&self) -> ParseResult<&str> {
        std::str::from_utf8(&self.line)
            .map_err(|error| self.expected(error.valid_up_to() + 1, "text in UTF-8"))
    }

    pub(super) fn place(&self, column: usize) -> Position {
        let line = self.number;
        Position { line, column }
    }

    pub(super) fn expected(&self, column: usize, expected: impl Into<String>) -> ParseError {
        self.place(column).expected(expected)
    }

    /// Returns an error that points at `part`, which must be a slice of the line.
    pub(super) fn expected_at(&self, part: &str, expected: &str) -> ParseError {
        let offset = part.as_ptr() as usize - self.line.as_ptr() as usize;
        self.expected(offset + 1, expected)
    }
}
