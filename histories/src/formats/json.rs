//! Reads a log in JSON for `tribunal verify`, and returns each record as a *row* of named fields.
//! The records may be laid out in these ways:
//!
//! ```text
//! {"op":…} {"op":…}                        standalone objects, perhaps with lines of prose between them
//! [{"op":…},{"op":…}]                      an array, or several in a row
//! {"seed":9,"ops":[{"op":…},…]}            a wrapper: an object with the list in a field, at any depth
//! {"alice":[{"op":…}],"bob":[{"op":…}]}    a wrapper with a list for each client
//! ```
//!
//! The text is read byte by byte like [EDN](super::edn), because a parser for a whole array would
//! keep it in memory next to the events. So the reader cannot look ahead to tell a wrapper from a
//! standalone record. It reads the first object as a record, and switches over if it meets a list
//! that begins with an operation.
//!
//! Operations are recognised by the *roles* of their fields (`Field`): the meanings that their
//! names usually have. Both `f` and `op` have the role `Op`, for example.
//!
//! The methods form three layers, from the outside in:
//!
//! | methods | job |
//! |---|---|
//! | `read_row`, `enter_next_element`, `leave_wrapper`, `skip_prose` | move from record to record, and keep `container` up to date |
//! | `read_record`, `read_row_or_wrapper`, `read_array_or_enter_list` | read one record, or find that it is a wrapper |
//! | `next_value`, and the other `read_…` methods | parse plain JSON values |
//!
//! The parameter `names` lists all names of fields so far. A row refers to them by their indices.

use std::collections::BTreeMap;
use std::io::Read;

use self::JsonContainer::{ArrayStart, Ended, InArray, InWrapper, Standalone, Unknown};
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
    /// The bytes of the latest string, name, number or line. The buffer is reused.
    token: Vec<u8>,
    /// The number of arrays and objects that are open within the current field's value. It is
    /// limited, to protect the stack.
    value_depth: usize,
    /// The first number in the current field that has probably lost digits, such as `1.78143E+18`,
    /// with its position. The finished `RawField` takes it along. The import reports it as an error
    /// only if it uses that field.
    pub(super) invalid: Option<Invalid>,
    container: JsonContainer,
    /// The first operation of a nested list, which was read to recognise the list.
    first_operation: Option<(Position, BTreeMap<String, Value>)>,
    /// The current client, if each client has its own list.
    client: Option<String>,
    /// True if fractions and numbers beyond 64 bits stay numbers, because a user's model may
    /// compute with them. Otherwise they become texts, which is enough to compare them.
    keeps_numbers: bool,
    /// Warnings about the lines of prose that were skipped.
    remarks: Remarks,
    /// The line on which the last record has ended.
    last_line: usize,
}

/// The fields that show that an object is an operation, and not a wrapper.
const OPERATION_FIELDS: [Field; 6] = [Op, Client, Key, Input, Field::Value, Field::Result];

/// The smallest number with twelve digits. From here on, spreadsheets round a number, and write it
/// with an exponent.
const ROUNDED_MIN: f64 = 1e11;

/// The reader's position in the syntax around the records. The layout of the file selects one of
/// three paths:
///
/// ```text
/// Unknown -> Standalone
/// Unknown -> ArrayStart -> InArray -> Ended    and back to ArrayStart for a further array
/// Unknown -> Standalone -> InWrapper -> Ended  and back to InWrapper for a further client
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonContainer {
    /// Before the first byte.
    Unknown,
    /// Among objects that follow each other without an array.
    Standalone,
    /// Right after the `[` of an outermost array, where no comma is expected.
    ArrayStart,
    /// In an outermost array, after its first element.
    InArray,
    /// In a wrapper's list, this many objects deep.
    InWrapper(usize),
    /// After the `]`.
    Ended,
}

impl<R: Read> JsonReader<R> {
    pub(super) fn new(source: ByteReader<R>) -> Self {
        JsonReader {
            source,
            token: Vec::new(),
            value_depth: 0,
            invalid: None,
            container: Unknown,
            first_operation: None,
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

    /// Reads an object as a row. `object_depth` is 1 for an outermost object. A list may lie
    /// deeper, as in `{"test":{"ops":[…]}}`, so this also reads the nested objects of a possible
    /// wrapper, each with a depth of one more.
    ///
    /// With `may_wrap_list`, the object may turn out to be a wrapper. The result is then `None`.
    /// The reader has stopped inside the list, and has kept its first element in `first_operation`.
    fn read_row_or_wrapper(
        &mut self,
        names: &mut Vec<String>,
        object_depth: usize,
        mut may_wrap_list: bool,
    ) -> ParseResult<Option<RawRow>> {
        let (place, mut fields) = (self.source.place(), Vec::with_capacity(names.len()));
        self.source.advance();
        self.source.check_depth(object_depth)?;
        let mut has_start = false;
        while self.next_name(fields.is_empty())?.is_some() {
            let name = intern_name(names, &self.token, fields.len());
            let (next, place) = (self.skip_blanks()?, self.source.place());
            // Once the object has a field of an operation, it is no wrapper, and any list in it is
            // data.
            let role = may_wrap_list.then(|| Field::named(&names[name])).flatten();
            may_wrap_list &= !role.is_some_and(|it| OPERATION_FIELDS.contains(&it));
            let value = match next {
                Some(b'[') if may_wrap_list => {
                    self.read_array_or_enter_list(&names[name], has_start, object_depth)?
                }
                Some(b'{') if may_wrap_list => {
                    let mut names = Vec::new();
                    let inner =
                        self.read_row_or_wrapper(&mut names, object_depth + 1, may_wrap_list)?;
                    inner.map(|row| row.into_value(&names))
                }
                _ => Some(self.next_value()?),
            };
            // `None`: the list of operations has been found.
            let Some(value) = value else { return Ok(None) };
            has_start |= role == Some(Start);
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

    /// Reads the array in the field `name` of a possible wrapper. If it begins with an operation,
    /// stops there, keeps that operation in `first_operation`, and returns `None`. `has_start` is
    /// true if the enclosing object has a start time.
    fn read_array_or_enter_list(
        &mut self,
        name: &str,
        has_start: bool,
        object_depth: usize,
    ) -> ParseResult<Option<Value>> {
        // An object with a start time may be a transaction, and this array its reads and writes.
        // Such steps look like operations, but have no times of their own.
        let is_step =
            |fields: &BTreeMap<String, Value>| has_start && !has_role(fields, &[Start, End, Time]);

        self.enter_value()?;
        let mut values = Vec::new();
        while let Some(place) = self.next_element(b']', values.is_empty())? {
            match self.next_value()? {
                Value::Map(fields)
                    if values.is_empty() && is_operation(&fields) && !is_step(&fields) =>
                {
                    self.value_depth -= 1;
                    // Unless the field has a usual name for a list, such as `ops`, it names a
                    // client.
                    self.client = (!synonyms::matches("list", "field", name)).then(|| name.into());
                    (self.first_operation, self.container) =
                        (Some((place, fields)), InWrapper(object_depth));
                    return Ok(None);
                }
                value => values.push(value),
            }
        }
        self.value_depth -= 1;
        Ok(Some(Value::List(values)))
    }

    /// After a wrapper's list, skips the rest of the objects around it. Stops early in the next
    /// client's list. Refuses any other list of operations, which would otherwise be lost.
    fn leave_wrapper(&mut self, object_depth: usize) -> ParseResult<()> {
        for open_objects in (1..=object_depth).rev() {
            while self.next_name(false)?.is_some() {
                let name = String::from_utf8_lossy(&self.token).into_owned();
                let (next, place) = (self.skip_blanks()?, self.source.place());
                if self.client.is_some() && next == Some(b'[') {
                    let has_start = false;
                    let Some(list) =
                        self.read_array_or_enter_list(&name, has_start, open_objects)?
                    else {
                        // The reader has entered the next client's list.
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
        // A rounded number in the skipped fields does not matter.
        self.invalid = None;
        Ok(())
    }

    pub(super) fn next_value(&mut self) -> ParseResult<Value> {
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
            // `read_escape` also serves EDN, which cannot escape a slash. Its error message lists
            // the valid escapes and includes this text as it is, hence the space.
            let extra_escapes = "/ ";
            let escaped = source.read_escape(extra_escapes)?;
            bytes.extend(escaped.encode_utf8(&mut [0; 4]).bytes());
        }
    }

    /// Skips the `[` or `{` of a value.
    fn enter_value(&mut self) -> ParseResult<()> {
        self.source.advance();
        self.value_depth += 1;
        self.source.check_depth(self.value_depth)
    }

    /// Moves past the comma to the next element of an array or object, and returns its position. If
    /// the closing bracket `end` comes instead, skips that and returns `None`.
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

    /// Takes the operation in `first_operation`, as a row.
    fn take_first_operation(&mut self, names: &mut Vec<String>) -> Option<RawRow> {
        let (place, fields) = self.first_operation.take()?;
        let (mut row, invalid) = (RawRow::new(place, fields, names), self.invalid.take());
        for field in &mut row.fields {
            // It is no longer known which field had the invalid number. That number became a text,
            // so mark all texts.
            field.invalid = invalid.clone().filter(|_| field.value.as_text().is_some());
        }
        Some(row)
    }

    /// Reads an object as a row. Returns `None` if it is a wrapper, as `read_row_or_wrapper` does.
    fn read_record(
        &mut self,
        names: &mut Vec<String>,
        may_wrap_list: bool,
    ) -> ParseResult<Option<RawRow>> {
        self.source.begin_record();
        // If a line is cut off, the parser takes the next line for its rest, and fails only there.
        // `blame_record` moves the error back to the record's own line. It also recognises a
        // cut-off last line, which is forgiven only outside an array.
        let row = self
            .read_row_or_wrapper(names, 1, may_wrap_list)
            .map_err(|error| {
                self.source
                    .blame_record(error, self.container == Standalone)
            })?;
        if let Some(row) = &row {
            refuse_repeated_field(row, names)?;
        }
        self.last_line = self.source.place().line;
        Ok(row)
    }

    /// Skips the lines of plain text between records that are not in an array.
    fn skip_prose(&mut self) -> ParseResult<()> {
        while self.skip_blanks()?.is_some_and(|next| next != b'{') {
            let place = self.source.place();
            self.token.clear();
            (self.source).take_while(&mut self.token, TEXT_MAX, "a line", |byte| byte != b'\n')?;
            // Prose has a line of its own. Text right after a record is a sign of damage.
            if place.line == self.last_line || !is_prose(&self.token) {
                return Err(place.expected(EXPECTED_RECORD));
            }
            self.remarks.add(Remark::NoOperation, place.line);
        }
        Ok(())
    }

    /// Goes to the next element of the array, or of one that follows it. If there is none,
    /// `container` becomes `Ended`.
    fn enter_next_element(&mut self) -> ParseResult<()> {
        loop {
            let container = self.container;
            if self.next_element(b']', container == ArrayStart)?.is_some() {
                if container == ArrayStart {
                    self.container = InArray;
                }
                return Ok(());
            }

            // This array has ended.
            self.container = Ended;
            if let InWrapper(object_depth) = container {
                return self.leave_wrapper(object_depth);
            }
            self.skip_blanks()?;
            if !self.source.eat(b'[')? {
                return Ok(());
            }
            self.container = ArrayStart;
        }
    }

    /// Reads the next record, in any layout. Returns `None` at the end of the file.
    fn read_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        // The first object may be an operation, or a wrapper around a list of them.
        if self.container == Unknown {
            let next = self.skip_blanks()?;
            self.container = if self.source.eat(b'[')? {
                ArrayStart
            } else {
                Standalone
            };
            if next == Some(b'{') {
                let may_wrap_list = true;
                return Ok(self.read_record(names, may_wrap_list)?.or_else(|| {
                    // The fields around the list are not those of operations.
                    names.clear();
                    self.take_first_operation(names)
                }));
            }
        }

        // Move to the start of the next record.
        match self.container {
            Standalone => self.skip_prose()?,
            Ended => {}
            _ => self.enter_next_element()?,
        }

        let (first_of_list, next) = (self.take_first_operation(names), self.skip_blanks()?);
        // The move has entered another client's list, and has already read its first record.
        if first_of_list.is_some() {
            return Ok(first_of_list);
        }

        // Only the first object of a file can be a wrapper.
        let may_wrap_list = false;
        match (self.container, next) {
            (Standalone | Ended, None) => Ok(None),
            (Ended, _) => Err(self
                .source
                .expected("nothing after the array of operations")),
            (_, Some(b'{')) => self.read_record(names, may_wrap_list),
            _ => Err(self.source.expected(EXPECTED_RECORD)),
        }
    }
}

impl<R: Read> RecordReader for JsonReader<R> {
    fn next_row(&mut self, names: &mut Vec<String>) -> ParseResult<Option<RawRow>> {
        let mut row = self.read_row(names)?;
        // If the list belongs to one client, add its name to the row as a field.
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

const EXPECTED_RECORD: &str =
    r#"an object such as {"process":0,"type":"invoke","f":"read","value":null}"#;

/// Returns true if a line is prose, which can be skipped. Skipping must not lose an operation, so
/// these are not prose: a line that may hold a record, the tail of a record, and the zero bytes
/// that a crash leaves.
fn is_prose(line: &[u8]) -> bool {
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

/// Returns true if an object can be an element of the list of operations. That is an operation, or
/// a group such as `{"client":"a","calls":[…]}`, which the module `rows` later splits into its
/// operations.
fn is_operation(fields: &BTreeMap<String, Value>) -> bool {
    let has_part = has_role(fields, &[Key, Field::Value, Input, Field::Result, Client]);
    let is_single = has_part && has_role(fields, &[Op, Type, Start]);
    is_single || fields.values().any(are_records)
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
