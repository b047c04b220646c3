//! Parses plain JSON values, byte by byte.
//!
//! A `Value` has only whole numbers of 64 bits. Any other number becomes a text, unless
//! `keeps_numbers` is set. A number that has probably lost digits, such as `1.78143E+18`, is also
//! noted in `invalid`. Strings, names and numbers are read into the buffer `token`.

use std::collections::BTreeMap;
use std::io::Read;

use super::JsonReader;
use crate::Value;
use crate::formats::source::{ParseResult, Position, TEXT_MAX, TOKEN_MAX, utf8};

/// The smallest number with twelve digits. From here on, spreadsheets round a number, and write it
/// with an exponent.
const ROUNDED_MIN: f64 = 1e11;

impl<R: Read> JsonReader<R> {
    pub(in crate::formats) fn has_ended(&mut self) -> ParseResult<bool> {
        Ok(self.skip_blanks()?.is_none())
    }

    #[inline(always)]
    pub(super) fn skip_blanks(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.source.peek()? {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.source.advance(),
                other => return Ok(other),
            }
        }
    }

    pub(in crate::formats) fn next_value(&mut self) -> ParseResult<Value> {
        let (next, place) = (self.skip_blanks()?, self.source.place());
        match next {
            Some(b'"') => {
                self.source.advance();
                self.read_string()?;
                Ok(utf8(&self.token, place)?.into())
            }
            Some(b'[') => self.read_array(),
            Some(b'{') => self.read_object(),
            // The fast path, for a few digits that no further part of a number follows.
            Some(_) if let Some(number) = self.source.read_digits(is_number_byte) => {
                Ok(Value::Int(number))
            }
            // `I` and `N` begin `Infinity` and `NaN`.
            Some(b'-' | b'0'..=b'9' | b'I' | b'N') if self.keeps_numbers => {
                self.read_number_as_number(place)
            }
            Some(b'-' | b'0'..=b'9') => self.read_number_or_text(place),
            Some(b'a'..=b'z' | b'N') => {
                self.read_token(|byte| byte.is_ascii_alphanumeric())?;
                match self.token.as_slice() {
                    // Python writes NaN for an empty cell of a data frame.
                    b"null" | b"NaN" => Ok(Value::Null),
                    b"true" => Ok(Value::Bool(true)),
                    b"false" => Ok(Value::Bool(false)),
                    _ => Err(place.expected("a JSON value")),
                }
            }
            _ => Err(self.source.expected("a JSON value")),
        }
    }

    fn read_token(&mut self, is_part: impl Fn(u8) -> bool) -> ParseResult<()> {
        self.token.clear();
        self.source
            .take_while(&mut self.token, TOKEN_MAX, "a number", is_part)
    }

    /// Reads a number of any size or precision, for `keeps_numbers`.
    fn read_number_as_number(&mut self, place: Position) -> ParseResult<Value> {
        self.read_token(is_number_byte)?;
        let number = utf8(&self.token, place)?;
        Value::number(number).ok_or_else(|| place.expected(format!("a number, found {number}")))
    }

    /// Reads a number. It becomes a text unless it is whole and fits 64 bits.
    fn read_number_or_text(&mut self, place: Position) -> ParseResult<Value> {
        self.read_token(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte))?;
        let number = utf8(&self.token, place)?;
        let unsigned = number.strip_prefix('-').unwrap_or(number);
        if let Ok(whole) = number.parse()
            && (unsigned == "0" || !unsigned.starts_with('0'))
        {
            return Ok(Value::Int(whole));
        }
        let Ok(float) = serde_json::from_str::<f64>(number) else {
            return Err(place.expected(format!("a number, found {number}")));
        };

        // Some languages write whole numbers as `1.0`, and spreadsheets as `1.00E+00`. The second
        // form is exact only below `ROUNDED_MIN`. Its text must also be short, because an `f64`
        // holds only 15 digits, and may have dropped a tiny fraction.
        let is_exact = float.abs() < ROUNDED_MIN && float.fract() == 0.0 && number.len() < 16;
        let whole = number.strip_suffix(".0").and_then(|it| it.parse().ok());
        if let Some(whole) = whole.or(is_exact.then_some(float as i64)) {
            return Ok(Value::Int(whole));
        }
        // A large number with an exponent has probably lost digits.
        if self.invalid.is_none() && number.contains(['e', 'E']) && float.abs() >= ROUNDED_MIN {
            let expected = format!("a whole number of 64 bits, found {number}");
            self.invalid = Some(Box::new((place, expected)));
        }
        Ok(Value::Text(number.to_owned()))
    }

    /// Reads a string into `token`. Its opening quote is already consumed.
    fn read_string(&mut self) -> ParseResult<()> {
        let (source, bytes) = (&mut self.source, &mut self.token);
        bytes.clear();
        loop {
            let plain = |byte| !matches!(byte, b'"' | b'\\' | 0..=0x1f);
            source.take_while(bytes, TEXT_MAX, "a string", plain)?;
            if source.eat(b'"')? {
                return Ok(());
            }
            if !source.eat(b'\\')? {
                return Err(source.expected("the end of a string"));
            }
            let may_escape_slash = true;
            let escaped = source.read_escape(may_escape_slash)?;
            bytes.extend(escaped.encode_utf8(&mut [0; 4]).bytes());
        }
    }

    /// Skips the `[` or `{` of a value.
    pub(super) fn enter_value(&mut self) -> ParseResult<()> {
        self.source.advance();
        self.value_depth += 1;
        self.source.check_depth(self.value_depth)
    }

    /// Moves past the comma to the next element of an array or object, and returns its position. If
    /// the closing bracket `end` comes instead, skips that and returns `None`.
    #[inline(always)]
    pub(super) fn next_element(
        &mut self,
        end: u8,
        is_first: bool,
    ) -> ParseResult<Option<Position>> {
        let next = self.skip_blanks()?;
        if self.source.eat(end)? {
            return Ok(None);
        }
        if is_first {
            if next.is_none() {
                return Err(self
                    .source
                    .expected(format!("the {} that ends it", end as char)));
            }
            return Ok(Some(self.source.place()));
        }
        if !self.source.eat(b',')? {
            let expected = format!("a comma or the {} that ends it", end as char);
            return Err(self.source.expected(expected));
        }
        match self.skip_blanks()? {
            Some(byte) if byte != end => Ok(Some(self.source.place())),
            _ => Err(self.source.expected("another value after the comma")),
        }
    }

    /// Reads the name of an object's next field into `token`. Returns its position, or `None` at
    /// the end of the object.
    pub(super) fn next_name(&mut self, is_first: bool) -> ParseResult<Option<Position>> {
        let Some(place) = self.next_element(b'}', is_first)? else {
            return Ok(None);
        };
        if !self.source.eat(b'"')? {
            return Err(place.expected("a field's name in double quotes"));
        }
        self.read_string()?;
        self.skip_blanks()?;
        match self.source.eat(b':')? {
            true => Ok(Some(place)),
            false => Err(self.source.expected("a colon after the field's name")),
        }
    }

    fn read_array(&mut self) -> ParseResult<Value> {
        self.enter_value()?;
        // Most lists are the values of a cas, or a step of a transaction.
        let mut values = Vec::with_capacity(3);
        while self.next_element(b']', values.is_empty())?.is_some() {
            values.push(self.next_value()?);
        }
        self.value_depth -= 1;
        Ok(Value::List(values))
    }

    fn read_object(&mut self) -> ParseResult<Value> {
        self.enter_value()?;
        let mut map = BTreeMap::new();
        while let Some(place) = self.next_name(map.is_empty())? {
            let name = utf8(&self.token, place)?.to_owned();
            let value = self.next_value()?;
            if map.contains_key(&name) {
                return Err(place.expected(format!("each field once, found {name} again")));
            }
            map.insert(name, value);
        }
        self.value_depth -= 1;
        Ok(Value::Map(map))
    }
}

fn is_number_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.')
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use proptest::prelude::*;

    use super::*;
    use crate::formats::source::{ByteReader, ParseError};
    use crate::value::tests::any_value;

    fn read(text: &str) -> Result<(Value, bool), String> {
        let mut json = JsonReader::new(ByteReader::new(text.as_bytes()));
        match json.next_value() {
            Ok(value) => Ok((value, json.invalid.is_some())),
            Err(ParseError::At(place, expected) | ParseError::Ambiguous(place, expected, _)) => {
                Err(format!("{}:{}: {expected}", place.line, place.column))
            }
            Err(other) => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn numbers_that_are_no_values_are_remembered() {
        for (text, is_odd) in [
            ("1.5", false),
            ("1.78143E+18", true),
            ("9223372036854775808", false),
        ] {
            assert_eq!(read(text), Ok((Value::Text(text.to_owned()), is_odd)));
        }
        assert_eq!(read("-0"), Ok((Value::Int(0), false)));
        assert_eq!(read("3.00E+01"), Ok((Value::Int(30), false)));
    }

    #[test]
    fn malformed_json_is_refused_with_its_place() {
        let refused = |text: &str, expected: expect_test::Expect| {
            expected.assert_eq(&read(text).expect_err("refused"));
        };
        refused("", expect!["1:1: a JSON value"]);
        refused("nul", expect!["1:1: a JSON value"]);
        refused("01", expect!["1:1: a number, found 01"]);
        refused("[1\n 2]", expect!["2:2: a comma or the ] that ends it"]);
        refused("[1,]", expect!["1:4: another value after the comma"]);
        refused("{1:2}", expect!["1:2: a field's name in double quotes"]);
        refused("{\"a\" 2}", expect!["1:6: a colon after the field's name"]);
        refused(
            "{\"a\":1,\"a\":2}",
            expect!["1:8: each field once, found a again"],
        );
        refused("\"a\nb\"", expect!["1:3: the end of a string"]);
        let deep = "[".repeat(100_000);
        refused(&deep, expect!["1:128: values nested at most 126 deep"]);
    }

    proptest! {
        #[test]
        fn a_value_is_read_as_serde_json_reads_it(value in any_value()) {
            prop_assert_eq!(read(&value.to_string()), Ok((value, false)));
        }
    }
}
