//! Jepsen's operations as JSON objects, one after the other or in an array. The array can be a
//! field, as in `{"seed":9,"ops":[…]}`, and each client can have its own:
//! `{"alice":[…],"bob":[…]}`. Arrays may follow each other. Fractions, and numbers that do not fit 64 bits, become texts
//! unless the reader keeps numbers.
//!
//! The text is read byte by byte like [EDN](super::edn), because a parser for a whole array would
//! keep it in memory next to the events.

use std::collections::BTreeMap;
use std::io::Read;

use self::JsonContainer::{Array, Begun, Ended, Inside, Row, Unknown};
use super::fields::Field::{self, Client, End, Input, Key, Op, Start, Time, Type};
use super::fields::has_role;
use super::remarks::{Remark, Remarks};
use super::rows::{
    Invalid, RawField, RawRow, RecordReader, are_records, intern_name, refuse_repeated_field,
};
use super::source::{ByteReader, ParseResult, Position, TEXT_MAX, TOKEN_MAX, utf8};
use crate::{Value, synonyms};

pub(super) struct JsonReader<R> {
    source: ByteReader<R>,
    token: Vec<u8>,
    depth: usize,
    /// The first number in the current field that has probably lost digits, with its position. It
    /// moves into the field, and is an error only if that field matters.
    pub(super) invalid: Option<Invalid>,
    outer: JsonContainer,
    /// The first operation of a nested list, which was read to recognise the list.
    first: Option<(Position, BTreeMap<String, Value>)>,
    /// The current client, if each client has its own list.
    client: Option<String>,
    keeps_numbers: bool,
    remarks: Remarks,
    /// The line on which the last record or message has ended.
    last_line: usize,
}

/// The fields that belong to an operation itself.
const OWN_FIELDS: [Field; 6] = [Op, Client, Key, Input, Field::Value, Field::Result];

/// The syntax around the operations. It is `Unknown` before the first byte. With `Row`, the objects
/// follow each other without an array. Otherwise, an array has just `Begun`, is being read
/// (`Array`), or has `Ended`.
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
            outer: Unknown,
            first: None,
            client: None,
            keeps_numbers: false,
            remarks: Remarks::default(),
            last_line: 0,
        }
    }

    /// Chooses whether [wide numbers](crate::numbers) stay numbers.
    pub(super) fn keep_numbers(mut self, keeps_numbers: bool) -> Self {
        self.keeps_numbers = keeps_numbers;
        self
    }

    pub(super) fn has_ended(&mut self) -> ParseResult<bool> {
        Ok(self.skip_blanks()?.is_none())
    }

    #[inline(always)]
    fn skip_blanks(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.source.peek()? {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.source.advance(),
                other => return Ok(other),
            }
        }
    }

    /// Reads an object as a row. If it `may_hold` a list of operations and does, returns `None`,
    /// and keeps the first operation in `first`.
    fn scan_object(
        &mut self,
        names: &mut Vec<String>,
        depth: usize,
        mut may_hold: bool,
    ) -> ParseResult<Option<RawRow>> {
        let (place, mut fields) = (self.source.place(), Vec::with_capacity(names.len()));
        self.source.advance();
        self.source.check_depth(depth)?;
        // A list in an operation's own field, such as its value, is data. An object with a start time
        // may be a transaction, whose steps have no times.
        let mut has_begin = false;
        while self.next_name(fields.is_empty())?.is_some() {
            let name = intern_name(names, &self.token, fields.len());
            let (next, place) = (self.skip_blanks()?, self.source.place());
            let role = may_hold.then(|| Field::named(&names[name])).flatten();
            may_hold &= !role.is_some_and(|it| OWN_FIELDS.contains(&it));
            let value = match next {
                Some(b'[') if may_hold => self.scan_array(&names[name], has_begin, depth)?,
                Some(b'{') if may_hold => {
                    let mut names = Vec::new();
                    let inner = self.scan_object(&mut names, depth + 1, true)?;
                    inner.map(|row| row.into_value(&names))
                }
                _ => Some(self.next_value()?),
            };
            let Some(value) = value else { return Ok(None) };
            has_begin |= role == Some(Start);
            fields.push(RawField {
                name,
                place,
                value,
                invalid: self.invalid.take(),
            });
        }
        Ok(Some(RawRow { place, fields }))
    }

    /// Reads the name of an object's next field into `token`. Returns its position, or `None` at
    /// the end of the object.
    fn next_name(&mut self, is_first: bool) -> ParseResult<Option<Position>> {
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

    /// Reads an array. If it contains operations, returns `None`, and keeps the first of them in
    /// `first`.
    fn scan_array(
        &mut self,
        name: &str,
        has_begin: bool,
        depth: usize,
    ) -> ParseResult<Option<Value>> {
        self.enter()?;
        let mut values = Vec::new();
        while let Some(place) = self.next_element(b']', values.is_empty())? {
            match self.next_value()? {
                Value::Map(fields)
                    if values.is_empty()
                        && is_operation(&fields)
                        && (!has_begin || has_role(&fields, &[Start, End, Time])) =>
                {
                    self.depth -= 1;
                    // Unless the field has a usual name for a list, such as `ops`, it names a
                    // client.
                    self.client = (!synonyms::matches("list", "field", name)).then(|| name.into());
                    (self.first, self.outer) = (Some((place, fields)), Inside(depth));
                    return Ok(None);
                }
                value => values.push(value),
            }
        }
        self.depth -= 1;
        Ok(Some(Value::List(values)))
    }

    /// Skips the rest of `depth` objects, up to the next client's list. Refuses any other list.
    fn leave_objects(&mut self, depth: usize) -> ParseResult<()> {
        for left in (1..=depth).rev() {
            while self.next_name(false)?.is_some() {
                let name = String::from_utf8_lossy(&self.token).into_owned();
                let (next, place) = (self.skip_blanks()?, self.source.place());
                if self.client.is_some() && next == Some(b'[') {
                    let Some(list) = self.scan_array(&name, false, left)? else {
                        return Ok(());
                    };
                    if has_operations(&list) {
                        return Err(
                            place.expected(format!("an operation at the start of `{name}`"))
                        );
                    }
                } else if has_operations(&self.next_value()?) {
                    let expected = format!("one list of operations, found another in `{name}`");
                    return Err(place.expected(expected));
                }
            }
        }
        self.invalid = None;
        Ok(())
    }

    pub(super) fn next_value(&mut self) -> ParseResult<Value> {
        let (first, place) = (self.skip_blanks()?, self.source.place());
        match first {
            Some(b'"') => {
                self.source.advance();
                self.read_string()?;
                Ok(utf8(&self.token, place)?.into())
            }
            Some(b'[') => self.read_array(),
            Some(b'{') => self.read_object(),
            Some(_) if let Some(number) = self.source.read_digits(is_number_byte) => {
                Ok(Value::Int(number))
            }
            Some(b'-' | b'0'..=b'9' | b'I' | b'N') if self.keeps_numbers => self.read_exact(place),
            Some(b'-' | b'0'..=b'9') => self.read_number(place),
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

    fn read_exact(&mut self, place: Position) -> ParseResult<Value> {
        self.read_token(is_number_byte)?;
        let number = utf8(&self.token, place)?;
        Value::number(number).ok_or_else(|| place.expected(format!("a number, found {number}")))
    }

    fn read_number(&mut self, place: Position) -> ParseResult<Value> {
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
        // A large number with an exponent has probably lost digits.
        if self.invalid.is_none() && number.contains(['e', 'E']) && float.abs() >= 1e11 {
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
            // `"/ "` says that a slash can be escaped. It is also a part of the error's list of
            // escapes.
            bytes.extend(source.read_escape("/ ")?.encode_utf8(&mut [0; 4]).bytes());
        }
    }

    fn enter(&mut self) -> ParseResult<()> {
        self.source.advance();
        self.depth += 1;
        self.source.check_depth(self.depth)
    }

    /// Returns the position of the next element, or skips `end` and returns `None`.
    #[inline(always)]
    fn next_element(&mut self, end: u8, is_first: bool) -> ParseResult<Option<Position>> {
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

    fn read_array(&mut self) -> ParseResult<Value> {
        self.enter()?;
        // Most lists are the values of a cas, or a step of a transaction.
        let mut values = Vec::with_capacity(3);
        while self.next_element(b']', values.is_empty())?.is_some() {
            values.push(self.next_value()?);
        }
        self.depth -= 1;
        Ok(Value::List(values))
    }

    fn read_object(&mut self) -> ParseResult<Value> {
        self.enter()?;
        let mut map = BTreeMap::new();
        while let Some(place) = self.next_name(map.is_empty())? {
            let name = utf8(&self.token, place)?.to_owned();
            let value = self.next_value()?;
            if map.contains_key(&name) {
                return Err(place.expected(format!("each field once, found {name} again")));
            }
            map.insert(name, value);
        }
        self.depth -= 1;
        Ok(Value::Map(map))
    }

    /// Takes the operation in `first`, as a row.
    fn take_first(&mut self, names: &mut Vec<String>) -> Option<RawRow> {
        let (place, fields) = self.first.take()?;
        let (mut row, invalid) = (RawRow::new(place, fields, names), self.invalid.take());
        for field in &mut row.fields {
            // It is no longer known which field had the invalid number. That number became a text,
            // so mark all texts.
            field.invalid = invalid.clone().filter(|_| field.value.as_text().is_some());
        }
        Some(row)
    }

    fn read_record(
        &mut self,
        names: &mut Vec<String>,
        may_hold: bool,
    ) -> ParseResult<Option<RawRow>> {
        self.source.begin_record();
        // Make an error name the record's line. Only a record outside an array can be an unfinished
        // last line.
        let row = self
            .scan_object(names, 1, may_hold)
            .map_err(|error| self.source.blame_record(error, self.outer == Row))?;
        if let Some(row) = &row {
            refuse_repeated_field(row, names)?;
        }
        self.last_line = self.source.place().line;
        Ok(row)
    }

    /// Skips the lines of plain text between records that are not in an array.
    fn skip_messages(&mut self) -> ParseResult<()> {
        while self.skip_blanks()?.is_some_and(|next| next != b'{') {
            let place = self.source.place();
            self.token.clear();
            (self.source).take_while(&mut self.token, TEXT_MAX, "a line", |byte| byte != b'\n')?;
            if place.line == self.last_line || !is_message(&self.token) {
                return Err(place.expected(EXAMPLE));
            }
            self.remarks.add(Remark::NoOperation, place.line);
        }
        Ok(())
    }

    /// Goes to the next element of the array, or of one that follows it.
    fn enter_next_element(&mut self) -> ParseResult<()> {
        loop {
            let outer = self.outer;
            if self.next_element(b']', outer == Begun)?.is_some() {
                if outer == Begun {
                    self.outer = Array;
                }
                return Ok(());
            }

            self.outer = Ended;
            if let Inside(depth) = outer {
                return self.leave_objects(depth);
            }
            self.skip_blanks()?;
            if !self.source.eat(b'[')? {
                return Ok(());
            }
            self.outer = Begun;
        }
    }

    fn read_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        // The first object may be an operation, or a wrapper around a list of them.
        if self.outer == Unknown {
            let next = self.skip_blanks()?;
            self.outer = if self.source.eat(b'[')? { Begun } else { Row };
            if next == Some(b'{') {
                return Ok(self.read_record(names, true)?.or_else(|| {
                    // The fields around the list are not those of operations.
                    names.clear();
                    self.take_first(names)
                }));
            }
        }
        match self.outer {
            Row => self.skip_messages()?,
            Ended => {}
            _ => self.enter_next_element()?,
        }
        match (self.take_first(names), self.outer, self.skip_blanks()?) {
            (Some(row), ..) => Ok(Some(row)),
            (_, Row | Ended, None) => Ok(None),
            (_, Ended, _) => Err(self
                .source
                .expected("nothing after the array of operations")),
            (.., Some(b'{')) => self.read_record(names, false),
            _ => Err(self.source.expected(EXAMPLE)),
        }
    }
}

impl<R: Read> RecordReader for JsonReader<R> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        let mut row = self.read_row(names)?;
        if let (Some(row), Some(client)) = (&mut row, &self.client) {
            let client = RawRow::new(row.place, [("client", client.as_str().into())], names);
            row.fields.extend(client.fields);
        }
        Ok(row)
    }

    fn warnings(&self) -> Vec<String> {
        self.remarks.warnings()
    }
}

const EXAMPLE: &str = r#"an object such as {"process":0,"type":"invoke","f":"read","value":null}"#;

/// Returns true if a line is prose. A line that may hold a record, or a fragment of one after a
/// crash, is not.
fn is_message(line: &[u8]) -> bool {
    let Ok(line) = str::from_utf8(line) else {
        return false;
    };
    let has_field = (line.split('"').skip(1)).any(|rest| rest.starts_with(':'));
    let may_be_record = line.contains('{') && has_field;
    let is_tail = line.matches('}').count() > line.matches('{').count();
    line.contains(char::is_alphabetic) && !may_be_record && !is_tail && !line.contains('\0')
}

fn is_number_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.')
}

fn has_operations(list: &Value) -> bool {
    let elements = list.as_list().unwrap_or_default();
    elements.iter().filter_map(Value::as_map).any(is_operation)
}

/// Returns true if an object looks like an operation. So does an object with a list of timed
/// records, such as one client's calls, which `rows` unpacks.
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
