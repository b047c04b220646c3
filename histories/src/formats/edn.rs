//! Reads and writes EDN as Clojure prints it, value by value. Existing crates build a tree of the
//! whole text, nest without a limit (clojure-reader, edn-format), or read only one form (edn-rs).
//!
//! A keyword becomes a text with its name, and a set becomes a sorted list. Fractions and large
//! numbers become texts by default. The keys of a map are texts, keywords and whole numbers. A
//! tagged value becomes the value after its tag; [`dispatch`] has the exceptions.
//!
//! Jepsen's operations, such as `{:process 0, :type :invoke}`, are read as *rows* of fields. A
//! field has a number instead of its name: the position of that name in `names`, a list for the
//! whole file.
//!
//! Characters, symbols and objects that print no content are *invalid* as values. That is no error
//! yet, because the field may not matter. The field just records its first invalid part, and the
//! import later refuses or ignores it.

mod dispatch;

use std::collections::BTreeMap;
use std::io::Read;

use self::EdnContainer::{Ended, Row, Unknown, Until};
use super::rows::{Invalid, RawField, RawRow, RecordReader, intern_name, refuse_repeated_field};
use super::source::{ByteReader, ParseResult, Position, TEXT_MAX, utf8};
use crate::Value;

/// A streaming reader of EDN values, and of Jepsen's operations as rows.
pub(super) struct EdnReader<R> {
    source: ByteReader<R>,
    token: Vec<u8>,
    /// The emptied vector of an earlier row, whose memory the next row reuses.
    spare_fields: Vec<RawField>,
    depth: usize,
    /// The first invalid part of the value that is being read.
    invalid: Option<Invalid>,
    outer: EdnContainer,
    keeps_numbers: bool,
    /// True if an invocation was read, so that rows of other types are completions.
    has_invocations: bool,
}

/// The syntax around the operations. It is `Unknown` before the first byte. With `Row`, the
/// operations follow each other without brackets. Otherwise, they are in a list that lasts `Until`
/// its closing byte, and has then `Ended`.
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
            spare_fields: Vec::new(),
            depth: 0,
            invalid: None,
            outer: Unknown,
            keeps_numbers: false,
            has_invocations: false,
        }
    }

    /// Chooses whether [wide numbers](crate::numbers) stay numbers.
    pub(super) fn keep_numbers(mut self, keeps_numbers: bool) -> Self {
        self.keeps_numbers = keeps_numbers;
        self
    }

    /// Reads the comment at the current position, if there is one, without its semicolons.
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

    #[inline(always)]
    pub(super) fn has_ended(&mut self) -> ParseResult<bool> {
        Ok(self.skip_blanks()?.is_none())
    }

    /// Skips white space, commas and comments, and returns the next byte without consuming it.
    #[inline(always)]
    fn skip_blanks(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.source.buffered().first() {
                Some(b' ' | b',') => self.source.skip(1),
                Some(&byte) if byte > b' ' && byte != b';' && byte != b'#' => {
                    return Ok(Some(byte));
                }
                _ => return self.skip_lines_and_comments(),
            }
        }
    }

    #[inline(never)]
    fn skip_lines_and_comments(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.source.peek()? {
                Some(b' ' | b'\n' | b'\r' | b'\t' | b',' | b'\x0c' | b'\x0b') => {
                    self.source.advance()
                }
                Some(b';') => while self.source.next()?.is_some_and(|byte| byte != b'\n') {},
                // `#_` discards the value after it.
                Some(b'#') if self.source.peek_second()? == Some(b'_') => {
                    self.source.advance();
                    self.source.advance();
                    self.nested(Self::discard)?;
                }
                other => return Ok(other),
            }
        }
    }

    /// Calls `read` one level of nesting deeper, within the limit on depth.
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> ParseResult<T>) -> ParseResult<T> {
        self.depth += 1;
        self.source.check_depth(self.depth)?;
        read(self).inspect(|_| self.depth -= 1)
    }

    /// Records a form that cannot be a value, unless an earlier one is recorded.
    fn set_invalid(&mut self, place: Position, found: impl FnOnce() -> String) {
        if self.invalid.is_none() {
            let expected = "nil, true, false, a whole number, a string, a keyword, or a list, \
                            set or map of such";
            self.invalid = Some(Box::new((place, format!("{expected}, found {}", found()))));
        }
    }

    /// Reads a name or a number that is part of a value at `place`.
    fn read_token(&mut self, place: Position) -> ParseResult<&str> {
        let token = self
            .source
            .token(&mut self.token, "a name or number", is_token_byte)?;
        utf8(token, place)
    }

    #[inline(always)]
    fn next_value(&mut self) -> ParseResult<Value> {
        let first = self.skip_blanks()?;
        match self.source.read_digits(is_token_byte) {
            Some(number) => Ok(Value::Int(number)),
            None => self.read_value(first),
        }
    }

    fn read_value(&mut self, first: Option<u8>) -> ParseResult<Value> {
        let place = self.source.place();
        match first {
            None | Some(b')' | b']' | b'}') => Err(place.expected("a value")),
            Some(b'0'..=b'9') => self.read_number(place),
            Some(b'+' | b'-') if matches!(self.source.peek_second()?, Some(b'0'..=b'9')) => {
                self.read_number(place)
            }
            Some(sign @ (b'"' | b':' | b'[' | b'(' | b'{' | b'#' | b'\\')) => {
                self.source.advance();
                self.read_after(sign, place)
            }
            // With `*print-meta*`, metadata comes before its value.
            Some(b'^') => {
                self.source.advance();
                self.nested(Self::discard)?;
                self.nested(Self::next_value)
            }
            Some(_) if self.source.eat_word("nil", is_token_byte) => Ok(Value::Null),
            Some(_) => self.read_symbol(place),
        }
    }

    /// Reads the rest of a value that begins with the punctuation `sign`.
    fn read_after(&mut self, sign: u8, place: Position) -> ParseResult<Value> {
        match sign {
            b'"' => Ok(utf8(self.read_string(place)?, place)?.into()),
            b':' => match self.read_token(place)? {
                "" => Err(self.source.expected("a keyword's name after the colon")),
                name => Ok(name.into()),
            },
            b'[' => self.nested(|it| it.read_list(b']', place)).map(Value::List),
            b'(' => self.nested(|it| it.read_list(b')', place)).map(Value::List),
            b'{' => self.nested(|it| it.read_map(place)),
            b'#' => self.read_dispatch(place),
            _ => {
                // The character itself can be a delimiter, as in `\)`.
                while self.source.next()?.is_some()
                    && self.source.peek()?.is_some_and(is_token_byte)
                {}
                self.set_invalid(place, || "a character".to_owned());
                Ok(Value::Null)
            }
        }
    }

    fn read_symbol(&mut self, place: Position) -> ParseResult<Value> {
        match self.read_token(place)? {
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

    fn read_number(&mut self, place: Position) -> ParseResult<Value> {
        let text = self.read_token(place)?;
        // Clojure marks big integers with an N, but many fit 64 bits.
        let digits = text.strip_suffix('N').unwrap_or(text);
        let unsigned = digits.trim_start_matches(['+', '-']);
        let is_whole = unsigned.bytes().all(|byte| byte.is_ascii_digit())
            && (unsigned == "0" || !unsigned.starts_with('0'));
        if is_whole && let Ok(number) = digits.parse() {
            return Ok(Value::Int(number));
        }
        let digits = digits.to_owned();
        // Clojure marks decimals with an M.
        let bare = digits.trim_start_matches('+').trim_end_matches('M');
        if self.keeps_numbers
            && let Some(number) = Value::number(bare)
        {
            return Ok(number);
        }
        let is_plain = |byte: u8| byte.is_ascii_digit() || b"+-.".contains(&byte);
        // Plain decimals and large whole numbers become texts. Other forms, such as ratios, are
        // invalid.
        if !is_whole && (!digits.contains('.') || !digits.bytes().all(is_plain)) {
            self.set_invalid(place, || format!("the number {digits}"));
        }
        Ok(Value::Text(digits))
    }

    /// Reads a string whose opening quote is already consumed.
    fn read_string(&mut self, Position { line, .. }: Position) -> ParseResult<&[u8]> {
        let (source, bytes) = (&mut self.source, &mut self.token);
        bytes.clear();
        loop {
            let plain = |byte| !matches!(byte, b'"' | b'\\' | b'\n');
            source.take_while(bytes, TEXT_MAX, "a string", plain)?;
            match source.next()? {
                Some(b'"') => return Ok(bytes),
                Some(b'\\') => {
                    // JSON also allows `\/`, but EDN does not.
                    let may_escape_slash = false;
                    let letter = source.read_escape(may_escape_slash)?;
                    bytes.extend(letter.encode_utf8(&mut [0; 4]).bytes())
                }
                Some(byte) => bytes.push(byte),
                None => {
                    let expected = format!("the end of the string that begins on line {line}");
                    return Err(source.expected(expected));
                }
            }
        }
    }

    fn read_list(&mut self, end: u8, begins: Position) -> ParseResult<Vec<Value>> {
        // Most lists are a key with its value, or a step of a transaction.
        let mut values = Vec::with_capacity(3);
        while self.has_element(end, begins)? {
            values.push(self.next_value()?);
        }
        Ok(values)
    }

    /// Returns true if another value follows; otherwise skips `end`.
    #[inline(always)]
    fn has_element(&mut self, end: u8, Position { line, .. }: Position) -> ParseResult<bool> {
        if self.has_ended()? {
            let expected = format!("the {} of what begins on line {line}", end as char);
            return Err(self.source.expected(expected));
        }
        Ok(!self.source.eat(end)?)
    }

    fn read_map(&mut self, begins: Position) -> ParseResult<Value> {
        let mut map = BTreeMap::new();
        while self.has_element(b'}', begins)? {
            let place = self.source.place();
            let name = match self.next_value()? {
                Value::Text(name) => name,
                Value::Int(number) => number.to_string(),
                other => {
                    self.set_invalid(place, || format!("{other} as a key"));
                    other.to_string()
                }
            };
            if !self.has_element(b'}', begins)? {
                return Err(self.source.expected("a value for the last key of the map"));
            }
            let value = self.next_value()?;
            if map.contains_key(&name) {
                self.set_invalid(place, || format!("the key {name} twice"));
            }
            map.insert(name, value);
        }
        Ok(Value::Map(map))
    }

    /// Skips a value, even an invalid one.
    fn discard(&mut self) -> ParseResult<()> {
        let invalid_before = self.invalid.take();
        self.next_value()?;
        self.invalid = invalid_before;
        Ok(())
    }

    /// Reads the next field's name, and returns its number. Returns `None` at the end of the row.
    /// Rows usually have the same fields in the same order, so the number `probable` is tried
    /// first.
    #[inline]
    fn read_name(
        &mut self,
        names: &mut Vec<String>,
        probable: usize,
        row: Position,
    ) -> ParseResult<Option<usize>> {
        let name = match self.skip_blanks()? {
            None => return Err(self.source.expected("the } of an operation")),
            Some(b':') => {
                self.source.skip(1);
                if names
                    .get(probable)
                    .is_some_and(|name| self.source.eat_word(name, is_token_byte))
                {
                    return Ok(Some(probable));
                }
                self.read_token(row)?.as_bytes()
            }
            _ if self.source.eat(b'}')? => return Ok(None),
            _ if self.source.eat(b'"')? => self.read_string(self.source.place())?,
            // A key that is a number or a list cannot be a known field. Skip it, and call the field
            // "".
            Some(b'0'..=b'9' | b'-' | b'[') => self.discard().map(|()| b"")?,
            // After a torn line, this is the next operation, or the rest of a word.
            _ => {
                return Err(self
                    .source
                    .expected("a field such as :value, or the } of the operation"));
            }
        };
        Ok(Some(intern_name(names, name, probable)))
    }

    /// Reads the next value as the field with this number.
    #[inline(always)]
    pub(super) fn read_field(&mut self, name: usize) -> ParseResult<RawField> {
        self.skip_blanks()?;
        Ok(RawField {
            name,
            place: self.source.place(),
            value: self.next_value()?,
            invalid: self.invalid.take(),
        })
    }

    /// Replaces an invalid value of an `:info` or a `:fail` with nil. That value is not a response,
    /// so it may be anything, such as an exception, and the invocation has the argument.
    ///
    /// A file without invocations has a row for each whole operation. The value is then the only
    /// copy of the argument, and must stay. So this also notes the file's first invocation.
    fn drop_invalid_answer(&mut self, fields: &mut [RawField], names: &[String]) {
        // Most rows have nothing to note or to drop, so do not look up their type.
        if self.has_invocations && fields.iter().all(|field| field.invalid.is_none()) {
            return;
        }

        let kind = fields.iter().find(|field| names[field.name] == "type");
        match kind.and_then(|field| field.value.as_text()) {
            Some("invoke") => self.has_invocations = true,
            Some("info" | "fail") if self.has_invocations => {
                // The nemesis's value describes the fault, so keep it. It need not be valid.
                let is_nemesis = fields
                    .iter()
                    .any(|it| it.value.as_text() == Some("nemesis"));
                let value = fields.iter_mut().find(|field| names[field.name] == "value");
                if let Some(value) = value.filter(|it| it.invalid.is_some() && !is_nemesis) {
                    (value.value, value.invalid) = (Value::Null, None);
                }
            }
            _ => {}
        }
    }

    fn read_record(&mut self, names: &mut Vec<String>) -> ParseResult<RawRow> {
        let (place, mut fields) = (self.source.place(), std::mem::take(&mut self.spare_fields));
        if self.source.eat(b'#')? && !is_record_tag(self.read_token(place)?.as_bytes()) {
            let expected = "an operation: a map such as {:process 0, :type :invoke, :f :read}, or \
                            a record #jepsen.history.Op{…}";
            return Err(place.expected(expected));
        }
        if self.has_ended()? || !self.source.eat(b'{')? {
            let shown = "a map such as {:process 0, :type :invoke, :f :read, :value nil}";
            return Err(self.source.expected(shown));
        }

        while let Some(name) = self.read_name(names, fields.len(), place)? {
            fields.push(self.read_field(name)?);
        }
        self.drop_invalid_answer(&mut fields, names);

        let row = RawRow { place, fields };
        refuse_repeated_field(&row, names)?;
        Ok(row)
    }

    /// Skips the brackets around the operations. Returns whether an operation follows.
    fn has_record(&mut self) -> ParseResult<bool> {
        self.outer = match (self.outer, self.skip_blanks()?) {
            (Unknown, Some(b'[')) => Until(b']'),
            (Unknown, Some(b'(')) => Until(b')'),
            (Until(end), Some(byte)) if byte == end => Ended,
            (Unknown | Row, next) => {
                self.outer = Row;
                return Ok(next.is_some());
            }
            (Until(_), Some(_)) => return Ok(true),
            (Until(end), None) => {
                let expected = format!("an operation, or the {} of their list", end as char);
                return Err(self.source.expected(expected));
            }
            (Ended, None) => return Ok(false),
            (Ended, _) => return Err(self.source.expected("nothing after the list of operations")),
        };
        // Skip the opening or closing bracket, and look again.
        self.source.advance();
        self.has_record()
    }
}

impl<R: Read> RecordReader for EdnReader<R> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        if !self.has_record()? {
            return Ok(None);
        }
        self.source.begin_record();
        // Make an error name the record's line. Only a record outside a list can be an unfinished
        // last line.
        self.read_record(names)
            .map(Some)
            .map_err(|error| self.source.blame_record(error, self.outer == Row))
    }

    fn reuse(&mut self, row: RawRow) {
        self.spare_fields = row.fields;
        self.spare_fields.clear();
    }
}

/// Returns true for the tag that follows the `#` in `#jepsen.history.Op{…}`.
pub(crate) fn is_record_tag(tag: &[u8]) -> bool {
    tag.ends_with(b".Op") && !tag.contains(&b'#')
}

#[inline]
fn is_token_byte(byte: u8) -> bool {
    const DELIMITERS: &[u8] = b"()[]{}\t\n\x0b\x0c\r ,\";";
    const IS_PART: &[bool; 256] = &{
        let mut table = [true; 256];
        let mut place = 0;
        while place < DELIMITERS.len() {
            table[DELIMITERS[place] as usize] = false;
            place += 1;
        }
        table
    };
    IS_PART[usize::from(byte)]
}

pub(super) fn to_edn(value: &Value) -> String {
    // Jepsen writes bank accounts as numbers.
    let entry = |(name, value): (&String, &Value)| match name.parse::<i64>() {
        Ok(number) if number.to_string() == *name => format!("{name} {}", to_edn(value)),
        _ => format!("{} {}", to_keyword(name), to_edn(value)),
    };
    match value {
        Value::Null => "nil".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Int(value) => value.to_string(),
        Value::Text(text) => match value.as_wide_number() {
            Some(name @ ("NaN" | "Infinity" | "-Infinity")) => {
                format!("##{}", name.replace("Infinity", "Inf"))
            }
            Some(digits) => digits.to_owned(),
            None => quote(text),
        },
        Value::List(values) => to_vector(values.iter().map(to_edn)),
        Value::Map(map) => format!("{{{}}}", Vec::from_iter(map.iter().map(entry)).join(", ")),
    }
}

pub(super) fn to_vector(elements: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(elements).join(" "))
}

/// Formats a name as a keyword, or as a string if no keyword can have this name.
pub(super) fn to_keyword(name: &str) -> String {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"-_?!*+.".contains(&byte);
    match name.starts_with(|it: char| it.is_ascii_alphabetic()) && name.bytes().all(is_part) {
        true => format!(":{name}"),
        false => quote(name),
    }
}

pub(super) fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' | '\n' | '\r' | '\t' => quoted.extend(letter.escape_default()),
            _ if letter.is_control() => quoted += &format!("\\u{:04x}", u32::from(letter)),
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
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
                    .map(|invalid_part| format!("{}: {}", invalid_part.0.column, invalid_part.1)),
            )),
            Err(ParseError::At(place, expected) | ParseError::Ambiguous(place, expected, _)) => {
                Err(format!("{}:{}: {expected}", place.line, place.column))
            }
            Err(other) => Err(format!("{other:?}")),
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
    fn all_that_follows_a_hash_is_read() {
        is(r#"#inst "2020""#, r#""2020""#);
        is(r#"[#uuid "0-1" 2]"#, r#"["0-1",2]"#);
        is("#my.Record{:a 1}", r#"{"a":1}"#);
        is(
            "#:db{:id 1, :a/b 2, :_/c 3}",
            r#"{"db/id":1,"a/b":2,"c":3}"#,
        );
        is(r##"#"\d\"+""##, r##""#\"\\d\\\"+\"""##);
        is("[#'user/f 1]", r##"["#'user/f",1]"##);
        is("^{:line 1} [1]", "[1]");
        // The address differs between equal objects.
        is(
            r#"#object[java.net.URI 0x1a "a:b"]"#,
            r##""#object[java.net.URI a:b]""##,
        );
        let error = "#error {:cause \"gone\"\n :via [{:type a.B$C :at [a.B run \"B.java\" -1]}]}";
        is(error, r##""#error gone""##);
    }

    #[test]
    fn an_unsupported_value_is_named_with_its_column() {
        let invalid_part = |text: &str| read(text).expect("it can be read").1.expect("it is odd");
        for (text, found) in [
            ("[1 2e5]", "4: the number 2e5"),
            ("1/2", "1: the number 1/2"),
            ("007", "1: the number 007"),
            ("[\\a \\) \\newline]", "2: a character"),
            ("[foo]", "2: the symbol foo"),
            (
                r#"[#object["[B" 0x1a "[B@1a"]]"#,
                "2: an object that prints no content",
            ),
            (
                r#"#object[java.nio.HeapByteBuffer 0x1a "java.nio.HeapByteBuffer[pos=0 lim=4 cap=4]"]"#,
                "1: an object that prints no content",
            ),
            (
                "#object[clojure.lang.Atom 0x1a {:val 1}]",
                "1: an object that prints no content",
            ),
            ("#<Atom@1a: 1>", "1: an object that prints no content"),
            ("##Inf", "1: ##Inf"),
            ("{[1] 2}", "2: [1] as a key"),
            ("{:a 1 \"a\" 2}", "7: the key a twice"),
        ] {
            let said = invalid_part(text);
            let (place, _) = found.split_once(": ").expect("two parts");
            let kept = said.split_once("found ").expect("what was found").1;
            assert_eq!(format!("{place}: {kept}"), found);
            assert!(said.starts_with(place), "{said}");
        }
    }

    #[test]
    fn malformed_edn_is_refused_with_its_place() {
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
            let text = to_edn(&value);
            prop_assert_eq!(read(&text), Ok((value, None)), "{}", text);
        }
    }
}
