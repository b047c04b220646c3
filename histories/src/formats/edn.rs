//! Reads and writes EDN as Clojure prints it, value by value. Existing crates build a tree of the
//! whole text, nest without a limit (clojure-reader, edn-format), or read only one form (edn-rs).
//!
//! A keyword becomes a text with its name, and a set becomes a sorted list. Fractions and large
//! numbers are kept as texts. The keys of a map are texts, keywords and whole numbers. Characters,
//! symbols and tagged literals are not values. The first of them is kept in `invalid`, and the reader
//! of the field refuses or ignores it.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use super::rows::RecordReader;
use super::source::{ByteReader, ParseResult, Position, TEXT_MAX, TOKEN_MAX, into_string, utf8};
use crate::Value;

pub(super) struct EdnReader<R> {
    source: ByteReader<R>,
    token: Vec<u8>,
    depth: usize,
    invalid: Option<(Position, String)>,
    outer: EdnContainer,
}

/// What surrounds the operations: nothing in a `Row`, or a list `Until` its closing byte.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EdnContainer {
    Unknown,
    Row,
    Until(u8),
    Ended,
}

impl<R: Read> EdnReader<R> {
    pub(super) fn new(source: ByteReader<R>) -> Self {
        EdnReader {
            source,
            token: Vec::new(),
            depth: 0,
            invalid: None,
            outer: EdnContainer::Unknown,
        }
    }

    pub(super) fn first_comment(&mut self) -> ParseResult<Option<String>> {
        if self.source.peek()? != Some(b';') {
            return Ok(None);
        }
        let mut comment = Vec::new();
        while let Some(byte) = self.source.next()?.filter(|&byte| byte != b'\n') {
            if comment.len() < TEXT_MAX {
                comment.push(byte);
            }
        }
        let comment = String::from_utf8_lossy(&comment);
        Ok(Some(comment.trim_start_matches(';').trim().to_owned()))
    }

    pub(super) fn has_ended(&mut self) -> ParseResult<bool> {
        Ok(self.skip_blanks()?.is_none())
    }

    fn skip_blanks(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.source.peek()? {
                Some(b' ' | b'\n' | b'\r' | b'\t' | b',' | b'\x0c' | b'\x0b') => {
                    self.source.advance()
                }
                Some(b';') => while self.source.next()?.is_some_and(|byte| byte != b'\n') {},
                Some(b'#') if self.source.peek_second()? == Some(b'_') => {
                    self.source.advance();
                    self.source.advance();
                    self.enter()?;
                    self.discard()?;
                    self.depth -= 1;
                }
                other => return Ok(other),
            }
        }
    }

    fn enter(&mut self) -> ParseResult<()> {
        self.depth += 1;
        self.source.check_depth(self.depth)
    }

    fn set_invalid(&mut self, place: Position, found: impl FnOnce() -> String) {
        if self.invalid.is_none() {
            let expected = "nil, true, false, a whole number, a string, a keyword, or a list, \
                            set or map of such";
            self.invalid = Some((place, format!("{expected}, found {}", found())));
        }
    }

    fn read_token(&mut self) -> ParseResult<()> {
        self.token.clear();
        self.rest_of_token()
    }

    fn rest_of_token(&mut self) -> ParseResult<()> {
        let (token, what) = (&mut self.token, "a name or number");
        self.source
            .take_while(token, TOKEN_MAX, what, is_token_byte)
    }

    fn value_here(&mut self, first: u8) -> ParseResult<Value> {
        let place = self.source.place();
        match first {
            b'"' => {
                let mut bytes = Vec::new();
                self.string_into(&mut bytes)?;
                into_string(bytes, place).map(Value::Text)
            }
            b':' => {
                self.read_token()?;
                let name = utf8(&self.token[1..], place)?;
                if name.is_empty() {
                    return Err(self.source.expected("a keyword's name after the colon"));
                }
                Ok(Value::Text(name.to_owned()))
            }
            b'[' => Ok(Value::List(self.read_list(b']')?)),
            b'(' => Ok(Value::List(self.read_list(b')')?)),
            b'{' => self.read_map(),
            b'#' => self.read_dispatch(),
            b'\\' => {
                self.source.advance();
                // The character itself can be a delimiter, as in `\)`.
                if self.source.next()?.is_some() {
                    self.read_token()?;
                }
                self.set_invalid(place, || "a character".to_owned());
                Ok(Value::Null)
            }
            b'0'..=b'9' => self.read_number(),
            b'+' | b'-' if matches!(self.source.peek_second()?, Some(b'0'..=b'9')) => {
                self.read_number()
            }
            b')' | b']' | b'}' => Err(self.source.expected("a value")),
            _ => self.read_symbol(),
        }
    }

    fn read_symbol(&mut self) -> ParseResult<Value> {
        let place = self.source.place();
        self.read_token()?;
        match utf8(&self.token, place)? {
            "nil" => Ok(Value::Null),
            "true" => Ok(Value::Bool(true)),
            "false" => Ok(Value::Bool(false)),
            name => {
                let name = name.to_owned();
                self.set_invalid(place, || format!("the symbol {name}"));
                Ok(Value::Text(name))
            }
        }
    }

    fn read_number(&mut self) -> ParseResult<Value> {
        let place = self.source.place();
        self.token.clear();
        let is_digit = |byte: u8| byte.is_ascii_digit();
        self.source
            .take_while(&mut self.token, TOKEN_MAX, "a name or number", is_digit)?;
        let ends = !self.source.peek()?.is_some_and(is_token_byte);
        if let [first, rest @ ..] = self.token.as_slice()
            && ends
            && rest.len() < 18
            && (*first != b'0' || rest.is_empty())
        {
            let number = |so_far, digit: &u8| so_far * 10 + i64::from(digit - b'0');
            return Ok(Value::Int(self.token.iter().fold(0, number)));
        }
        self.rest_of_token()?;
        let text = utf8(&self.token, place)?;
        // Clojure marks big integers with an N, but many fit 64 bits.
        let digits = text.strip_suffix('N').unwrap_or(text);
        let unsigned = digits.trim_start_matches(['+', '-']);
        let is_whole = unsigned.bytes().all(|byte| byte.is_ascii_digit())
            && (unsigned == "0" || !unsigned.starts_with('0'));
        match digits.parse::<i64>() {
            Ok(number) if is_whole => Ok(Value::Int(number)),
            _ => {
                let digits = digits.to_owned();
                let is_plain = |byte: u8| byte.is_ascii_digit() || b"+-.".contains(&byte);
                if !is_whole && (!digits.contains('.') || !digits.bytes().all(is_plain)) {
                    self.set_invalid(place, || format!("the number {digits}"));
                }
                Ok(Value::Text(digits))
            }
        }
    }

    fn string_into(&mut self, bytes: &mut Vec<u8>) -> ParseResult<()> {
        let begins = self.source.place();
        self.source.advance();
        loop {
            let plain = |byte| !matches!(byte, b'"' | b'\\' | b'\n');
            self.source.take_while(bytes, TEXT_MAX, "a string", plain)?;
            match self.source.next()? {
                Some(b'"') => return Ok(()),
                Some(b'\\') => {
                    let escaped = self.source.read_escape("")?;
                    bytes.extend_from_slice(escaped.encode_utf8(&mut [0; 4]).as_bytes());
                }
                Some(byte) => bytes.push(byte),
                None => {
                    let begun = begins.line;
                    let expected = format!("the end of the string that begins on line {begun}");
                    return Err(self.source.expected(expected));
                }
            }
        }
    }

    fn read_list(&mut self, end: u8) -> ParseResult<Vec<Value>> {
        let begins = self.source.place();
        self.source.advance();
        self.enter()?;
        let mut values = Vec::new();
        while let Some(first) = self.next_element(end, begins)? {
            values.push(self.value_here(first)?);
        }
        self.depth -= 1;
        Ok(values)
    }

    /// Returns the first byte of the next value, or skips `end` and returns none.
    fn next_element(&mut self, end: u8, begins: Position) -> ParseResult<Option<u8>> {
        match self.skip_blanks()? {
            Some(byte) if byte == end => {
                self.source.advance();
                Ok(None)
            }
            Some(byte) => Ok(Some(byte)),
            None => {
                let (end, line) = (end as char, begins.line);
                let expected = format!("the {end} of what begins on line {line}");
                Err(self.source.expected(expected))
            }
        }
    }

    fn read_map(&mut self) -> ParseResult<Value> {
        let begins = self.source.place();
        self.source.advance();
        self.enter()?;
        let mut map = BTreeMap::new();
        while let Some(first) = self.next_element(b'}', begins)? {
            let place = self.source.place();
            let name = match self.value_here(first)? {
                Value::Text(name) => name,
                Value::Int(number) => number.to_string(),
                other => {
                    self.set_invalid(place, || format!("{other} as a key"));
                    other.to_string()
                }
            };
            let Some(first) = self.next_element(b'}', begins)? else {
                return Err(self.source.expected("a value for the last key of the map"));
            };
            let value = self.value_here(first)?;
            if map.contains_key(&name) {
                self.set_invalid(place, || format!("the key {name} twice"));
            }
            map.insert(name, value);
        }
        self.depth -= 1;
        Ok(Value::Map(map))
    }

    fn read_dispatch(&mut self) -> ParseResult<Value> {
        let place = self.source.place();
        self.source.advance();
        match self.source.peek()? {
            Some(b'{') => {
                let mut values = self.read_list(b'}')?;
                // Clojure prints a set in any order.
                values.sort_unstable();
                Ok(Value::List(values))
            }
            Some(b'#') => {
                self.source.advance();
                self.read_token()?;
                let name = utf8(&self.token, place)?.to_owned();
                self.set_invalid(place, || format!("##{name}"));
                Ok(Value::Text(name))
            }
            _ => {
                self.read_token()?;
                let tag = utf8(&self.token, place)?.to_owned();
                self.set_invalid(place, || format!("the tagged literal #{tag}"));
                self.enter()?;
                let value = self.next_value()?;
                self.depth -= 1;
                Ok(value)
            }
        }
    }

    fn discard(&mut self) -> ParseResult<()> {
        let odd = self.invalid.take();
        self.next_value()?;
        self.invalid = odd;
        Ok(())
    }

    fn record_name(&mut self) -> ParseResult<Option<u8>> {
        let place = self.source.place();
        self.source.advance();
        self.read_token()?;
        if !self.token.ends_with(b".Op") {
            let expected = "an operation: a map such as {:process 0, :type :invoke, :f :read}, or \
                            a record #jepsen.history.Op{…}";
            return Err(place.expected(expected));
        }
        self.skip_blanks()
    }
}

impl<R: Read> RecordReader for EdnReader<R> {
    fn next_record(&mut self) -> ParseResult<Option<Position>> {
        let mut next = self.skip_blanks()?;
        if self.outer == EdnContainer::Unknown {
            self.outer = match next {
                Some(b'[') => EdnContainer::Until(b']'),
                Some(b'(') => EdnContainer::Until(b')'),
                _ => EdnContainer::Row,
            };
            if self.outer != EdnContainer::Row {
                self.source.advance();
                next = self.skip_blanks()?;
            }
        }
        match (self.outer, next) {
            (EdnContainer::Row | EdnContainer::Ended, None) => return Ok(None),
            (EdnContainer::Ended, Some(_)) => {
                return Err(self.source.expected("nothing after the list of operations"));
            }
            (EdnContainer::Until(end), Some(byte)) if byte == end => {
                self.source.advance();
                self.outer = EdnContainer::Ended;
                return self.next_record();
            }
            (EdnContainer::Until(end), None) => {
                let expected = format!("an operation, or the {} of their list", end as char);
                return Err(self.source.expected(expected));
            }
            _ => {}
        }
        let place = self.source.place();
        if next == Some(b'#') {
            next = self.record_name()?;
        }
        if next != Some(b'{') {
            let shown = "a map such as {:process 0, :type :invoke, :f :read, :value nil}";
            return Err(self.source.expected(shown));
        }
        self.source.advance();
        self.invalid = None;
        Ok(Some(place))
    }

    fn next_field(&mut self, into: &mut Vec<u8>) -> ParseResult<bool> {
        into.clear();
        match self.skip_blanks()? {
            Some(b'}') => {
                self.source.advance();
                return Ok(false);
            }
            None => return Err(self.source.expected("the } of an operation")),
            Some(b':') => {
                self.source.advance();
                self.source
                    .take_while(into, TOKEN_MAX, "a name", is_token_byte)?;
            }
            Some(b'"') => self.string_into(into)?,
            // No known field has such a name, so it is read as empty.
            Some(_) => self.discard()?,
        }
        Ok(true)
    }

    fn next_value(&mut self) -> ParseResult<Value> {
        match self.skip_blanks()? {
            Some(first) => self.value_here(first),
            None => Err(self.source.expected("a value")),
        }
    }

    fn place(&mut self) -> ParseResult<Position> {
        self.skip_blanks()?;
        Ok(self.source.place())
    }

    fn is_at_end(&mut self) -> bool {
        self.outer == EdnContainer::Row && matches!(self.source.peek(), Ok(None))
    }

    fn invalid_mut(&mut self) -> &mut Option<(Position, String)> {
        &mut self.invalid
    }
}

#[inline]
fn is_token_byte(byte: u8) -> bool {
    const PARTS: [bool; 256] = {
        let mut parts = [true; 256];
        let ends = b" \t\n\r\x0b\x0c,()[]{}\";";
        let mut at = 0;
        while at < ends.len() {
            parts[ends[at] as usize] = false;
            at += 1;
        }
        parts
    };
    PARTS[byte as usize]
}

pub(super) fn write(sink: &mut impl Write, value: &Value) -> io::Result<()> {
    match value {
        Value::Null => sink.write_all(b"nil"),
        Value::Bool(value) => write!(sink, "{value}"),
        Value::Int(value) => write!(sink, "{value}"),
        Value::Text(text) => write_text(sink, text),
        Value::List(values) => write_list(sink, values, |sink, _, value| write(sink, value)),
        Value::Map(map) => {
            sink.write_all(b"{")?;
            for (place, (name, value)) in map.iter().enumerate() {
                if place > 0 {
                    sink.write_all(b", ")?;
                }
                // Jepsen writes bank accounts as numbers.
                match name.parse::<i64>() {
                    Ok(number) if number.to_string() == *name => sink.write_all(name.as_bytes())?,
                    _ => write_name(sink, name)?,
                }
                sink.write_all(b" ")?;
                write(sink, value)?;
            }
            sink.write_all(b"}")
        }
    }
}

pub(super) fn write_list<W: Write>(
    sink: &mut W,
    values: &[Value],
    write: impl Fn(&mut W, usize, &Value) -> io::Result<()>,
) -> io::Result<()> {
    sink.write_all(b"[")?;
    for (place, value) in values.iter().enumerate() {
        if place > 0 {
            sink.write_all(b" ")?;
        }
        write(sink, place, value)?;
    }
    sink.write_all(b"]")
}

pub(super) fn write_name(sink: &mut impl Write, name: &str) -> io::Result<()> {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"-_?!*+.".contains(&byte);
    let first = name.bytes().next();
    if first.is_some_and(|byte| byte.is_ascii_alphabetic()) && name.bytes().all(is_part) {
        return write!(sink, ":{name}");
    }
    write_text(sink, name)
}

pub(super) fn write_text(sink: &mut impl Write, text: &str) -> io::Result<()> {
    sink.write_all(b"\"")?;
    let mut rest = text;
    while let Some(at) = rest.find(|it: char| it.is_control() || it == '"' || it == '\\') {
        sink.write_all(&rest.as_bytes()[..at])?;
        let special = rest[at..].chars().next().unwrap_or_default();
        match special {
            '"' | '\\' | '\n' | '\r' | '\t' => write!(sink, "{}", special.escape_default())?,
            other => write!(sink, "\\u{:04x}", u32::from(other))?,
        }
        rest = &rest[at + special.len_utf8()..];
    }
    sink.write_all(rest.as_bytes())?;
    sink.write_all(b"\"")
}

#[cfg(test)]
mod tests {
    use super::super::source::ParseError;
    use expect_test::expect;
    use proptest::prelude::*;

    use super::*;
    use crate::value::tests::any_value;

    fn edn(text: &str) -> EdnReader<&[u8]> {
        EdnReader::new(ByteReader::new(text.as_bytes()))
    }

    fn read(text: &str) -> Result<(Value, Option<String>), String> {
        let mut edn = edn(text);
        match edn.next_value() {
            Ok(value) => Ok((
                value,
                edn.invalid
                    .map(|(place, odd)| format!("{}: {odd}", place.column)),
            )),
            Err(ParseError::At(place, expected) | ParseError::Ambiguous(place, expected, _)) => {
                Err(format!("{}:{}: {expected}", place.line, place.column))
            }
            Err(ParseError::Io(error)) => Err(error.to_string()),
        }
    }

    fn is(text: &str, json: &str) {
        assert_eq!(read(text), Ok((json_value(json), None)), "{text}");
    }

    fn json_value(json: &str) -> Value {
        serde_json::from_str(json).expect("a value")
    }

    #[test]
    fn values_of_every_kind_are_read() {
        is("nil", "null");
        is(" , true", "true");
        is("-7", "-7");
        is("+7N", "7");
        is("9223372036854775807", "9223372036854775807");
        is(r#""a\"\\\n\u00e9\ud83d\ude00""#, r#""a\"\\\né😀""#);
        is(":append", r#""append""#);
        is(":jepsen/key", r#""jepsen/key""#);
        is("[[:r 1 nil] (:w \"x\" 2)]", r#"[["r",1,null],["w","x",2]]"#);
        is("#{3 1 2}", "[1,2,3]");
        is("{0 10, :b 20 \"c d\" []}", r#"{"0":10,"b":20,"c d":[]}"#);
        is("; a comment\n #_(left #_out) [1 ;2\n 3]", "[1,3]");
    }

    #[test]
    fn what_is_no_value_is_named_with_its_column() {
        let odd = |text: &str| read(text).expect("it can be read").1.expect("it is odd");
        for (text, found) in [
            ("[1 2e5]", "4: the number 2e5"),
            ("1/2", "1: the number 1/2"),
            ("007", "1: the number 007"),
            ("[\\a \\) \\newline]", "2: a character"),
            ("[foo]", "2: the symbol foo"),
            ("[#inst \"2020\"]", "2: the tagged literal #inst"),
            ("##Inf", "1: ##Inf"),
            ("{[1] 2}", "2: [1] as a key"),
            ("{:a 1 \"a\" 2}", "7: the key a twice"),
        ] {
            let said = odd(text);
            let (place, _) = found.split_once(": ").expect("two parts");
            let kept = said.split_once("found ").expect("what was found").1;
            assert_eq!(format!("{place}: {kept}"), found);
            assert!(said.starts_with(place), "{said}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_refused_with_its_place() {
        let refused = |text: &str, expected: expect_test::Expect| {
            expected.assert_eq(&read(text).expect_err("refused"));
        };
        refused("", expect!["1:1: a value"]);
        refused("\n ]", expect!["2:2: a value"]);
        refused("[1\n 2", expect!["2:3: the ] of what begins on line 1"]);
        refused("{:a}", expect!["1:5: a value for the last key of the map"]);
        refused(
            "\"a\nb",
            expect!["2:2: the end of the string that begins on line 1"],
        );
        refused(
            r#""\q""#,
            expect![[r#"1:3: one of n t r b f u " \ after the backslash"#]],
        );
        refused(r#""\ud83d""#, expect![[r"1:4: a character after \u"]]);
        refused(":", expect!["1:2: a keyword's name after the colon"]);
        let deep = "[".repeat(100_000);
        refused(&deep, expect!["1:128: values nested at most 126 deep"]);
        refused(
            &"#_".repeat(100_000),
            expect!["1:255: values nested at most 126 deep"],
        );
        let long = "a".repeat(2_000);
        refused(
            &long,
            expect!["1:1: a name or number of at most 1024 bytes"],
        );
    }

    proptest! {
        #[test]
        fn a_value_that_was_written_is_read_back(value in any_value()) {
            let mut bytes = Vec::new();
            write(&mut bytes, &value).expect("written");
            let text = String::from_utf8(bytes).expect("text");
            prop_assert_eq!(read(&text), Ok((value, None)), "{}", text);
        }
    }
}
