//! Jepsen's operations as JSON objects, one after the other or in an array. The array can be a
//! field, as in `{"seed":9,"ops":[…]}`, and each client can have its own:
//! `{"alice":[…],"bob":[…]}`. Fractions, and numbers that do not fit 64 bits, become texts.
//!
//! The text is read byte by byte like [EDN](super::edn), because a parser for a whole array would
//! keep it in memory next to the events.

use std::collections::{BTreeMap, VecDeque};
use std::io::Read;

use super::fields::Field::{self, Client, End, Input, Key, Op, Start, Time, Type};
use super::fields::has_role;
use super::rows::{RawField, RecordReader, are_records};
use super::source::{ByteReader, ParseResult, Position, TEXT_MAX, TOKEN_MAX, into_string, utf8};
use crate::{Value, synonyms};

pub(super) struct JsonReader<R> {
    source: ByteReader<R>,
    token: Vec<u8>,
    depth: usize,
    invalid: Option<(Position, String)>,
    outer: JsonContainer,
    has_field: bool,
    /// Fields that were read during the search for a list of operations.
    buffered: Option<VecDeque<BufferedField>>,
    /// The current client, if each client has its own list.
    client: Option<String>,
}

type BufferedField = RawField<String>;

/// The fields that belong to an operation itself.
const OWN_FIELDS: [Field; 6] = [Op, Client, Key, Input, Field::Value, Field::Result];

/// What surrounds the operations: nothing in a `Row`, or else an array.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonContainer {
    Unknown,
    Row,
    Begun,
    Array,
    /// In an array that is a field, this many objects deep.
    Inside(usize),
    Ended,
}

impl<R: Read> JsonReader<R> {
    pub(super) fn new(source: ByteReader<R>) -> Self {
        JsonReader {
            source,
            token: Vec::new(),
            depth: 0,
            invalid: None,
            outer: JsonContainer::Unknown,
            has_field: false,
            buffered: None,
            client: None,
        }
    }

    pub(super) fn has_ended(&mut self) -> ParseResult<bool> {
        Ok(self.skip_blanks()?.is_none())
    }

    fn skip_blanks(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.source.peek()? {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.source.advance(),
                other => return Ok(other),
            }
        }
    }

    /// Reads an object's fields. At a list of operations, returns none, with the first in `buffered`.
    fn scan_object(&mut self, depth: usize) -> ParseResult<Option<Vec<BufferedField>>> {
        self.source.check_depth(depth)?;
        let mut fields: Vec<BufferedField> = Vec::new();
        // A list in an operation's own field, such as its value, is data. An object with a start time
        // may be a transaction, whose steps have no times.
        let (mut may_hold, mut has_begin) = (true, false);
        while let Some(name) = self.next_name(fields.is_empty())? {
            let next = self.skip_blanks()?;
            let place = self.source.place();
            let role = Field::named(&name);
            may_hold &= !role.is_some_and(|it| OWN_FIELDS.contains(&it));
            let value = match next {
                Some(b'[') if may_hold => self.scan_array(&name, has_begin, depth)?,
                Some(b'{') if may_hold => {
                    self.source.advance();
                    let inner = self.scan_object(depth + 1)?;
                    let entry = |it: BufferedField| (it.name, it.value);
                    inner.map(|all| Value::Map(all.into_iter().map(entry).collect()))
                }
                next => Some(self.value_here(next)?),
            };
            let Some(value) = value else { return Ok(None) };
            has_begin |= role == Some(Start);
            let mut field = RawField::new(name, place, value);
            field.invalid = self.invalid.take();
            fields.push(field);
        }
        Ok(Some(fields))
    }

    /// The name of an object's next field, or none at its end.
    fn next_name(&mut self, is_first: bool) -> ParseResult<Option<String>> {
        let Some(first) = self.next_element(b'}', is_first)? else {
            return Ok(None);
        };
        let mut name = Vec::new();
        self.field_name(first, &mut name)?;
        Ok(Some(String::from_utf8_lossy(&name).into_owned()))
    }

    /// Reads an array. If it contains operations, returns none, with the first in `buffered`.
    fn scan_array(
        &mut self,
        name: &str,
        has_begin: bool,
        depth: usize,
    ) -> ParseResult<Option<Value>> {
        self.enter()?;
        let mut values = Vec::new();
        while let Some(first) = self.next_element(b']', values.is_empty())? {
            let place = self.source.place();
            let value = self.value_here(Some(first))?;
            if let Value::Map(fields) = &value
                && values.is_empty()
                && is_operation(fields)
                && (!has_begin || has_role(fields, &[Start, End, Time]))
            {
                self.depth -= 1;
                let invalid = self.invalid.take();
                let queue = fields.iter().map(|(name, value)| RawField {
                    invalid: invalid.clone().filter(|_| matches!(value, Value::Text(_))),
                    ..RawField::new(name.clone(), place, value.clone())
                });
                let mut queue: VecDeque<BufferedField> = queue.collect();
                self.client = (!synonyms::matches("list", "field", name)).then(|| name.to_owned());
                queue.extend(self.client_field(place));
                (self.buffered, self.outer) = (Some(queue), JsonContainer::Inside(depth));
                return Ok(None);
            }
            values.push(value);
        }
        self.depth -= 1;
        Ok(Some(Value::List(values)))
    }

    /// The last field of an operation in a client's list.
    fn client_field(&self, place: Position) -> Option<BufferedField> {
        let client = Value::Text(self.client.clone()?);
        Some(RawField::new("client".to_owned(), place, client))
    }

    /// Skips the rest of `depth` objects, up to the next client's list. Refuses any other list.
    fn leave_objects(&mut self, depth: usize) -> ParseResult<()> {
        for left in (1..=depth).rev() {
            while let Some(name) = self.next_name(false)? {
                let next = self.skip_blanks()?;
                let place = self.source.place();
                if self.client.is_some() && next == Some(b'[') {
                    if self.scan_array(&name, false, left)?.is_none() {
                        return Ok(());
                    }
                } else if let Value::List(all) = self.next_value()?
                    && let Some(Value::Map(fields)) = all.first()
                    && is_operation(fields)
                {
                    let expected = format!("one list of operations, found another in `{name}`");
                    return Err(place.expected(expected));
                }
            }
        }
        self.invalid = None;
        Ok(())
    }

    fn value_here(&mut self, first: Option<u8>) -> ParseResult<Value> {
        match first {
            Some(b'"') => {
                let (place, mut bytes) = (self.source.place(), Vec::new());
                self.string_into(&mut bytes)?;
                into_string(bytes, place).map(Value::Text)
            }
            Some(b'[') => self.read_array(),
            Some(b'{') => self.read_object(),
            Some(b'-' | b'0'..=b'9') => self.read_number(),
            Some(b'a'..=b'z' | b'N') => {
                let place = self.source.place();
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

    fn read_number(&mut self) -> ParseResult<Value> {
        let place = self.source.place();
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
        // Some languages write whole numbers as `1.0`, and spreadsheets as `1.00E+00`. From twelve digits
        // on, spreadsheets round.
        let is_small = float.abs() < 1e11 && float.fract() == 0.0 && number.len() < 16;
        let whole = number.strip_suffix(".0").and_then(|it| it.parse().ok());
        if let Some(whole) = whole.or(is_small.then_some(float as i64)) {
            return Ok(Value::Int(whole));
        }
        if self.invalid.is_none() && number.contains(['e', 'E']) {
            let expected = format!("a whole number of 64 bits, found {number}");
            self.invalid = Some((place, expected));
        }
        Ok(Value::Text(number.to_owned()))
    }

    fn string_into(&mut self, bytes: &mut Vec<u8>) -> ParseResult<()> {
        self.source.advance();
        loop {
            let plain = |byte| !matches!(byte, b'"' | b'\\' | 0..=0x1f);
            self.source.take_while(bytes, TEXT_MAX, "a string", plain)?;
            match self.source.peek()? {
                Some(b'"') => {
                    self.source.advance();
                    return Ok(());
                }
                Some(b'\\') => {
                    self.source.advance();
                    let escaped = self.source.read_escape("/ ")?;
                    bytes.extend_from_slice(escaped.encode_utf8(&mut [0; 4]).as_bytes());
                }
                _ => return Err(self.source.expected("the end of a string")),
            }
        }
    }

    fn enter(&mut self) -> ParseResult<()> {
        self.source.advance();
        self.depth += 1;
        self.source.check_depth(self.depth)
    }

    /// Returns the first byte of the next element, or skips `end` and returns none.
    fn next_element(&mut self, end: u8, is_first: bool) -> ParseResult<Option<u8>> {
        let next = self.skip_blanks()?;
        if next == Some(end) {
            self.source.advance();
            return Ok(None);
        }
        if is_first {
            return Ok(next);
        }
        if next != Some(b',') {
            let expected = format!("a comma or the {} that ends it", end as char);
            return Err(self.source.expected(expected));
        }
        self.source.advance();
        match self.skip_blanks()? {
            Some(byte) if byte != end => Ok(Some(byte)),
            _ => Err(self.source.expected("another value after the comma")),
        }
    }

    fn read_array(&mut self) -> ParseResult<Value> {
        self.enter()?;
        let mut values = Vec::new();
        while let Some(first) = self.next_element(b']', values.is_empty())? {
            values.push(self.value_here(Some(first))?);
        }
        self.depth -= 1;
        Ok(Value::List(values))
    }

    fn read_object(&mut self) -> ParseResult<Value> {
        self.enter()?;
        let mut map = BTreeMap::new();
        while let Some(first) = self.next_element(b'}', map.is_empty())? {
            let (place, mut name) = (self.source.place(), Vec::new());
            self.field_name(first, &mut name)?;
            let name = into_string(name, place)?;
            let value = self.next_value()?;
            if map.contains_key(&name) {
                return Err(place.expected(format!("each field once, found {name} again")));
            }
            map.insert(name, value);
        }
        self.depth -= 1;
        Ok(Value::Map(map))
    }

    fn field_name(&mut self, first: u8, into: &mut Vec<u8>) -> ParseResult<()> {
        if first != b'"' {
            return Err(self.source.expected("a field's name in double quotes"));
        }
        self.string_into(into)?;
        if self.skip_blanks()? != Some(b':') {
            return Err(self.source.expected("a colon after the field's name"));
        }
        self.source.advance();
        Ok(())
    }
}

impl<R: Read> RecordReader for JsonReader<R> {
    fn next_record(&mut self) -> ParseResult<Option<Position>> {
        self.buffered = None;
        if self.outer == JsonContainer::Unknown {
            let (first, place) = (self.skip_blanks()?, self.source.place());
            self.outer = JsonContainer::Row;
            if first == Some(b'[') {
                self.source.advance();
                self.outer = JsonContainer::Begun;
            } else if first == Some(b'{') {
                self.source.advance();
                if let Some(fields) = self.scan_object(1)? {
                    self.buffered = Some(fields.into());
                }
                return Ok(Some(place));
            }
        }
        let (outer, is_first) = (self.outer, self.outer == JsonContainer::Begun);
        if is_first {
            self.outer = JsonContainer::Array;
        }
        let is_in_array = !matches!(outer, JsonContainer::Row | JsonContainer::Ended);
        if is_in_array && self.next_element(b']', is_first)?.is_none() {
            self.outer = JsonContainer::Ended;
            if let JsonContainer::Inside(depth) = outer {
                self.leave_objects(depth)?;
            }
            if let Some(first) = self.buffered.as_ref().and_then(VecDeque::front) {
                return Ok(Some(first.place));
            }
        }
        match self.skip_blanks()? {
            None if matches!(self.outer, JsonContainer::Row | JsonContainer::Ended) => Ok(None),
            Some(_) if self.outer == JsonContainer::Ended => Err(self
                .source
                .expected("nothing after the array of operations")),
            Some(b'{') => {
                let place = self.source.place();
                self.source.advance();
                self.invalid = None;
                self.has_field = false;
                Ok(Some(place))
            }
            _ => Err(self.source.expected(EXAMPLE)),
        }
    }

    fn next_field(&mut self, into: &mut Vec<u8>) -> ParseResult<bool> {
        into.clear();
        if let Some(queue) = &self.buffered {
            into.extend(queue.front().iter().flat_map(|field| field.name.bytes()));
            return Ok(!queue.is_empty());
        }
        let Some(first) = self.next_element(b'}', !self.has_field)? else {
            if self.client.is_none() {
                return Ok(false);
            }
            let place = self.place()?;
            self.buffered = Some(self.client_field(place).into_iter().collect());
            return self.next_field(into);
        };
        self.has_field = true;
        self.field_name(first, into)?;
        Ok(true)
    }

    fn next_value(&mut self) -> ParseResult<Value> {
        if let Some(field) = self.buffered.as_mut().and_then(VecDeque::pop_front) {
            self.invalid = self.invalid.take().or(field.invalid);
            return Ok(field.value);
        }
        let first = self.skip_blanks()?;
        self.value_here(first)
    }

    fn place(&mut self) -> ParseResult<Position> {
        if let Some(field) = self.buffered.as_ref().and_then(VecDeque::front) {
            return Ok(field.place);
        }
        self.skip_blanks()?;
        Ok(self.source.place())
    }

    fn is_at_end(&mut self) -> bool {
        self.outer == JsonContainer::Row && matches!(self.source.peek(), Ok(None))
    }

    fn invalid_mut(&mut self) -> &mut Option<(Position, String)> {
        &mut self.invalid
    }
}

const EXAMPLE: &str = r#"an object such as {"process":0,"type":"invoke","f":"read","value":null}"#;

fn is_operation(fields: &BTreeMap<String, Value>) -> bool {
    let has_part = has_role(fields, &[Key, Field::Value, Input, Field::Result, Client]);
    has_part && has_role(fields, &[Op, Type, Start]) || fields.values().any(are_records)
}

#[cfg(test)]
mod tests {
    use super::super::source::ParseError;
    use expect_test::expect;
    use proptest::prelude::*;

    use super::*;
    use crate::value::tests::any_value;

    fn read(text: &str) -> Result<(Value, bool), String> {
        let mut json = JsonReader::new(ByteReader::new(text.as_bytes()));
        match json.next_value() {
            Ok(value) => Ok((value, json.invalid.is_some())),
            Err(ParseError::At(place, expected) | ParseError::Ambiguous(place, expected, _)) => {
                Err(format!("{}:{}: {expected}", place.line, place.column))
            }
            Err(ParseError::Io(error)) => Err(error.to_string()),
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
    fn what_cannot_be_read_is_refused_with_its_place() {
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
