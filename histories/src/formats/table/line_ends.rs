//! Ends each line of a table with one `\n`, so that its rows have the numbers that an editor shows.

use std::io::{self, Read};

use crate::Truncated;
use crate::formats::source::TEXT_MAX;

pub(super) struct LineEnds<'a> {
    source: Box<dyn Read + 'a>,
    whole_lines: usize,
    /// The bytes of the current line so far.
    length: usize,
    is_after_return: bool,
    unfinished: Option<Truncated>,
    has_ended: bool,
}

impl<'a> LineEnds<'a> {
    pub(super) fn new(source: Box<dyn Read + 'a>) -> Self {
        LineEnds {
            source,
            whole_lines: 0,
            length: 0,
            is_after_return: false,
            unfinished: None,
            has_ended: false,
        }
    }

    /// The last line, once it has been read, if the file has no line break after it.
    pub(super) fn unfinished_line(&self) -> Option<Truncated> {
        self.unfinished.clone()
    }

    /// Returns true if the reader has asked for more than the last line.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Turns `\r\n`, `\r`, and the `\r\r\n` of Python on Windows into `\n`. Returns the new length.
    fn replace_returns(&mut self, bytes: &mut [u8]) -> usize {
        if !self.is_after_return && memchr::memchr(b'\r', bytes).is_none() {
            return bytes.len();
        }

        let mut kept = 0;
        for at in 0..bytes.len() {
            let byte = bytes[at];
            if !matches!(byte, b'\n' | b'\r') || !self.is_after_return {
                bytes[kept] = if byte == b'\r' { b'\n' } else { byte };
                kept += 1;
            }
            self.is_after_return = byte == b'\r';
        }
        kept
    }

    /// Supplies the line break that the last line lacks, and records that line as unfinished.
    fn finish_last_line(&mut self, into: &mut [u8]) -> usize {
        if self.length == 0 {
            self.has_ended = true;
            return 0;
        }
        self.unfinished = Some(Truncated {
            line: self.whole_lines + 1,
            bytes: std::mem::take(&mut self.length),
        });
        into[0] = b'\n';
        1
    }
}

impl Read for LineEnds<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        while count == 0 && !into.is_empty() {
            count = match self.source.read(into)? {
                0 => return Ok(self.finish_last_line(into)),
                read => self.replace_returns(&mut into[..read]),
            };
        }

        let bytes = &into[..count];
        self.whole_lines += memchr::memchr_iter(b'\n', bytes).count();
        self.length = match memchr::memrchr(b'\n', bytes) {
            Some(last) => count - last - 1,
            None => self.length + count,
        };

        // The CSV reader would hold a long line in memory.
        if self.length > TEXT_MAX {
            return Err(io::Error::other(format!(
                "a line has more than {TEXT_MAX} bytes"
            )));
        }
        Ok(count)
    }
}
