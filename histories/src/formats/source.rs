//! The input and the errors of the parsers for histories, such as those for EDN and JSON.
//!
//! `ByteReader` reads a file through a buffer of a fixed size, and tracks the line and the column.
//! Its methods fall into three groups:
//!
//! - `peek`, `next`, `eat`, `take_while` and `token` refill the buffer when they must.
//! - `read_digits` and `eat_word` are shortcuts that look only at the buffer. If they fail, they
//!   consume nothing, and the caller reads the token in the usual way.
//! - `begin_record` and `blame_record` put an error on the right line. A *record* is one entry of
//!   the file, such as the map for one event.

use std::io::{self, Read};

use crate::{Answer, Truncated};

/// The deepest nesting that serde_json reads in an event. With the same limit for all formats, any
/// history can be written in Tribunal's own format and read again.
pub(super) const DEPTH_MAX: usize = 126;
/// The longest text in bytes. `TOKEN_MAX` limits numbers, names and symbols.
pub(super) const TEXT_MAX: usize = 1 << 24;
pub(super) const TOKEN_MAX: usize = 1 << 10;
const BUFFER: usize = 1 << 16;

/// A position in a file. Lines and columns count from 1, and columns count bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub line: usize,
    pub column: usize,
}

impl Position {
    /// The start of a line.
    pub(super) fn of_line(line: usize) -> Position {
        Position { line, column: 1 }
    }

    /// Returns the error that `expected` was not found at this position.
    pub(super) fn expected(self, expected: impl Into<String>) -> ParseError {
        ParseError::At(self, expected.into())
    }
}

#[derive(Debug)]
pub(super) enum ParseError {
    Io(io::Error),
    /// A syntax error: its place, and what was expected there.
    At(Position, String),
    /// A syntax error in a last line that its writer has not finished.
    Unfinished(Truncated, String),
    /// A place with several possible meanings, and the answers that choose one.
    Ambiguous(Position, String, Vec<Answer>),
}

impl ParseError {
    pub(super) fn line(&self) -> Option<usize> {
        match self {
            ParseError::Io(_) => None,
            ParseError::At(place, _) | ParseError::Ambiguous(place, ..) => Some(place.line),
            ParseError::Unfinished(last, _) => Some(last.line),
        }
    }
}

impl From<io::Error> for ParseError {
    fn from(error: io::Error) -> Self {
        ParseError::Io(error)
    }
}

pub(super) type ParseResult<T> = Result<T, ParseError>;

pub(super) struct ByteReader<R> {
    reader: R,
    buffer: Box<[u8]>,
    /// The unread bytes are `buffer[at..end]`.
    at: usize,
    end: usize,
    /// The offset of the buffer in the file.
    buffer_offset: usize,
    line: usize,
    /// The offset of the current line in the file.
    line_offset: usize,
    /// The length of the line before the current one.
    previous_line_length: usize,
    /// The start of the current record. `is_first_on_line` is true if no earlier record began on
    /// that line.
    record: Position,
    is_first_on_line: bool,
}

impl ByteReader<io::Empty> {
    /// Creates a reader of a part of one line, which begins at `place`.
    pub(super) fn of_line(part: &[u8], place: Position) -> Self {
        ByteReader {
            reader: io::empty(),
            buffer: part.into(),
            at: 0,
            end: part.len(),
            buffer_offset: place.column - 1,
            line: place.line,
            line_offset: 0,
            previous_line_length: 0,
            record: Position::default(),
            is_first_on_line: false,
        }
    }
}

impl<R: Read> ByteReader<R> {
    pub(super) fn new(reader: R) -> Self {
        ByteReader {
            reader,
            buffer: vec![0; BUFFER].into_boxed_slice(),
            at: 0,
            end: 0,
            buffer_offset: 0,
            line: 1,
            line_offset: 0,
            previous_line_length: 0,
            record: Position::default(),
            is_first_on_line: false,
        }
    }

    pub(super) fn place(&self) -> Position {
        Position {
            line: self.line,
            column: self.buffer_offset + self.at - self.line_offset + 1,
        }
    }

    #[inline]
    pub(super) fn peek(&mut self) -> ParseResult<Option<u8>> {
        if self.at == self.end && !self.fill()? {
            return Ok(None);
        }
        Ok(Some(self.buffer[self.at]))
    }

    pub(super) fn peek_second(&mut self) -> ParseResult<Option<u8>> {
        while self.end - self.at < 2 {
            if !self.fill()? {
                return Ok(None);
            }
        }
        Ok(Some(self.buffer[self.at + 1]))
    }

    /// Consumes the byte that `peek` has just returned.
    #[inline]
    pub(super) fn advance(&mut self) {
        if self.buffer[self.at] == b'\n' {
            self.line += 1;
            self.previous_line_length = self.buffer_offset + self.at - self.line_offset;
            self.line_offset = self.buffer_offset + self.at + 1;
        }
        self.at += 1;
    }

    pub(super) fn next(&mut self) -> ParseResult<Option<u8>> {
        let byte = self.peek()?;
        if byte.is_some() {
            self.advance();
        }
        Ok(byte)
    }

    /// Skips the next byte if it is this one.
    #[inline]
    pub(super) fn eat(&mut self, byte: u8) -> ParseResult<bool> {
        let is_next = self.peek()? == Some(byte);
        if is_next {
            self.advance();
        }
        Ok(is_next)
    }

    /// The next bytes, as far as they are in the buffer.
    #[inline]
    pub(super) fn buffered(&self) -> &[u8] {
        &self.buffer[self.at..self.end]
    }

    /// Skips some of [`ByteReader::buffered`], none of which is a newline.
    #[inline]
    pub(super) fn skip(&mut self, count: usize) {
        self.at += count;
    }

    /// Reads a number that has only a few digits and no leading zero, as most have. Returns `None`
    /// and consumes nothing for any other. `is_part` accepts the bytes that would continue the
    /// token.
    #[inline(always)]
    pub(super) fn read_digits(&mut self, is_part: impl Fn(u8) -> bool) -> Option<i64> {
        /// The number of digits that always fit an `i64`.
        const DIGITS_MAX: usize = 18;

        let rest = self.buffered();
        let (mut number, mut count) = (0, 0);
        while count < DIGITS_MAX && rest.get(count)?.is_ascii_digit() {
            number = 10 * number + i64::from(rest[count] - b'0');
            count += 1;
        }
        if count == 0 || count > 1 && rest[0] == b'0' || is_part(*rest.get(count)?) {
            return None;
        }
        self.skip(count);
        Some(number)
    }

    /// Skips `word` if [`ByteReader::take_while`] would return just that, without any copy.
    #[inline]
    pub(super) fn eat_word(&mut self, word: &str, is_part: impl Fn(u8) -> bool) -> bool {
        let rest = self.buffered();
        let is_next = rest.get(word.len()).is_some_and(|&after| !is_part(after))
            && word
                .bytes()
                .zip(rest)
                .all(|(wanted, &found)| wanted == found && is_part(found));
        if is_next {
            self.skip(word.len());
        }
        is_next
    }

    /// Appends bytes to `into` while `wanted` accepts them, up to `max` bytes. `wanted` must refuse
    /// newlines, because they are not counted here. `what` names the token, for the error if it is
    /// too long.
    #[inline]
    pub(super) fn take_while(
        &mut self,
        into: &mut Vec<u8>,
        max: usize,
        what: &str,
        wanted: impl Fn(u8) -> bool,
    ) -> ParseResult<()> {
        loop {
            let rest = &self.buffer[self.at..self.end];
            let count = rest.iter().take_while(|&&byte| wanted(byte)).count();
            if into.len() + count > max {
                return Err(self.expected(format!("{what} of at most {max} bytes")));
            }
            into.extend_from_slice(&rest[..count]);
            self.at += count;
            if self.at < self.end || !self.fill()? {
                return Ok(());
            }
        }
    }

    /// Like [`ByteReader::take_while`], but returns the bytes. They are borrowed from the buffer,
    /// unless they reach its end. A refill would then overwrite them, so they are copied to
    /// `spare`.
    #[inline]
    pub(super) fn token<'a>(
        &'a mut self,
        spare: &'a mut Vec<u8>,
        what: &str,
        wanted: impl Fn(u8) -> bool,
    ) -> ParseResult<&'a [u8]> {
        if let Some(count @ ..=TOKEN_MAX) = self.buffered().iter().position(|&byte| !wanted(byte)) {
            self.skip(count);
            return Ok(&self.buffer[self.at - count..self.at]);
        }
        spare.clear();
        self.take_while(spare, TOKEN_MAX, what, wanted)?;
        Ok(spare)
    }

    pub(super) fn expected(&self, expected: impl Into<String>) -> ParseError {
        self.place().expected(expected)
    }

    /// Marks the start of a record, for [`ByteReader::blame_record`].
    pub(super) fn begin_record(&mut self) {
        self.is_first_on_line = self.line > self.record.line;
        self.record = self.place();
    }

    /// Adjusts a syntax error in the current record. If the end of a line is missing, the parser
    /// takes the following lines for its continuation, and fails only there. There are three cases:
    ///
    /// 1. The file ends with the record's line. The error becomes `Unfinished`, so that the caller
    ///    can drop that line. This needs a record that `stands_alone`, outside any list, and is the
    ///    first on its line.
    /// 2. The error is on the record's first line, and stays as it is.
    /// 3. The error is on a later line. It moves to the start of the record.
    #[cold]
    pub(super) fn blame_record(&mut self, error: ParseError, stands_alone: bool) -> ParseError {
        let ParseError::At(place, expected) = error else {
            return error;
        };
        let (line, now) = (self.record.line, self.place());

        // If the file ends within the record's line, its writer was probably killed.
        if stands_alone && self.is_first_on_line && matches!(self.peek(), Ok(None)) {
            if now.line == line {
                let bytes = now.column - 1;
                return ParseError::Unfinished(Truncated { line, bytes }, expected);
            }
            // The same, but a newline follows the unfinished record.
            if now == Position::of_line(line + 1) {
                let bytes = self.previous_line_length;
                return ParseError::Unfinished(Truncated { line, bytes }, expected);
            }
        }

        if place.line == line {
            return place.expected(expected);
        }
        self.record.expected(format!(
            "a whole record, but the one that begins on line {line} is cut off or damaged; mend or \
             delete it (at {}:{}, expected {expected})",
            place.line, place.column
        ))
    }

    /// Moves the unread bytes to the front of the buffer, and reads more. Returns false at the end
    /// of the file.
    #[cold]
    fn fill(&mut self) -> ParseResult<bool> {
        self.buffer.copy_within(self.at..self.end, 0);
        self.buffer_offset += self.at;
        self.end -= self.at;
        self.at = 0;
        loop {
            match self.reader.read(&mut self.buffer[self.end..]) {
                Ok(count) => {
                    self.end += count;
                    return Ok(count > 0);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(ParseError::Io(error)),
            }
        }
    }

    /// Refuses values that are nested too deep.
    pub(super) fn check_depth(&self, depth: usize) -> ParseResult<()> {
        match depth > DEPTH_MAX {
            true => Err(self.expected(format!("values nested at most {DEPTH_MAX} deep"))),
            false => Ok(()),
        }
    }

    /// Reads the escape after a backslash. JSON can escape a slash too.
    pub(super) fn read_escape(&mut self, may_escape_slash: bool) -> ParseResult<char> {
        let place = self.place();
        Ok(match self.next()? {
            Some(b'n') => '\n',
            Some(b't') => '\t',
            Some(b'r') => '\r',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(byte @ (b'"' | b'\\')) => byte.into(),
            Some(b'/') if may_escape_slash => '/',
            Some(b'u') => return self.escaped_unicode(),
            _ => {
                let slash = if may_escape_slash { "/ " } else { "" };
                let expected = format!("one of n t r b f u \" \\ {slash}after the backslash");
                return Err(place.expected(expected));
            }
        })
    }

    /// Reads the digits after `\u`, which may be those of a surrogate pair.
    fn escaped_unicode(&mut self) -> ParseResult<char> {
        let place = self.place();
        let mut units = [self.read_hex()?, 0];
        let is_pair = (0xD800..0xDC00).contains(&units[0]);
        if is_pair && self.next()? == Some(b'\\') && self.next()? == Some(b'u') {
            units[1] = self.read_hex()?;
        }
        let first = char::decode_utf16(units).next().and_then(Result::ok);
        first.ok_or_else(|| place.expected("a character after \\u"))
    }

    fn read_hex(&mut self) -> ParseResult<u16> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.peek()?.and_then(|byte| (byte as char).to_digit(16));
            let digit = digit.ok_or_else(|| self.expected("four hexadecimal digits after \\u"))?;
            self.advance();
            unit = unit * 16 + digit as u16;
        }
        Ok(unit)
    }
}

pub(super) fn utf8(bytes: &[u8], place: Position) -> ParseResult<&str> {
    std::str::from_utf8(bytes).map_err(|_| place.expected("text in UTF-8"))
}
