//! Reads TOML files into structs, with the position of errors, and writes structs as TOML.
//!
//! The deserializer of the crate `toml` is compiled again for every type of field, which took a
//! tenth of the whole build. So this module uses only that crate's parser, and has a small
//! deserializer of its own. Reading has two steps:
//!
//! 1. `parse` turns a text into a `DeTable`, in which every key and value is `Spanned`: it has its
//!    position in the text.
//! 2. `read_fields` turns such a table into a struct, and `read_value` does so for a single value.
//!    `ValueReader` is the deserializer, with `TableAccess` and `ArrayAccess` for nested values.
//!
//! `read` and `read_file` take both steps. An error gets the position of the innermost key or value
//! that caused it.
//!
//! `write` needs no serializer of TOML. It serializes the struct as JSON, and `LineWriter` reads
//! that text back, field by field.

use std::fmt::{self, Display};
use std::path::Path;

use serde::de::value::{CowStrDeserializer, MapAccessDeserializer};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error as _, IntoDeserializer, MapAccess, SeqAccess,
    Visitor,
};
use serde::ser::Serialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::did_you_mean::did_you_mean;
use crate::unclosed::{closer_of, find_unclosed};

/// Writes a line `name = value` for each field that is not `None`, in the order of the struct.
pub fn write(of: &impl Serialize) -> serde_json::Result<String> {
    serde_json::Deserializer::from_str(&serde_json::to_string(of)?).deserialize_map(LineWriter)
}

/// A visitor for strings. It holds a description of the expected text, and the text's parser.
pub(crate) struct TextVisitor<T>(pub &'static str, pub fn(&str) -> Option<T>);

impl<T> Visitor<'_> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<T, E> {
        let TextVisitor(_, parse_text) = &self;
        parse_text(text).ok_or_else(|| E::invalid_value(serde::de::Unexpected::Str(text), &self))
    }
}

/// Implements `Deserialize` for a type that is parsed from a string. The parser's error is shown.
macro_rules! parsed_from_text {
    ($name:ty, $parse:expr) => {
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let parse: fn(&str) -> Result<Self, String> = $parse;
                let text: String = serde::Deserialize::deserialize(deserializer)?;
                parse(&text).map_err(serde::de::Error::custom)
            }
        }
    };
}
pub(crate) use parsed_from_text;

/// A visitor that turns the fields of a JSON object into lines of TOML.
struct LineWriter;

impl<'de> Visitor<'de> for LineWriter {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("fields")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<String, A::Error> {
        let mut lines = String::new();
        while let Some((name, value)) = fields.next_entry::<String, Option<toml::Value>>()? {
            lines.extend(value.map(|value| format!("{name} = {value}\n")));
        }
        Ok(lines)
    }
}

/// Parses a file into a table. The caller can change the table, for example to insert settings,
/// before [`read_value`] reads it.
pub fn parse(text: &str) -> Result<DeTable<'_>, TomlError> {
    let table = DeTable::parse(text).map_err(|error| {
        let at = error.span().map(|span| span.start);
        // The parser notices an unclosed bracket or quote only further down, where its error would
        // confuse. So report the place where it was opened, unless the parser's error comes first.
        let unclosed =
            find_unclosed(text).filter(|(opened_at, _)| at.is_none_or(|at| *opened_at <= at));
        let Some((opened_at, opener)) = unclosed else {
            let what = error.message().to_owned();
            return TomlError { what, at };
        };
        let what = format!("`{opener}` is not closed, expected `{}`", closer_of(opener));
        TomlError::custom(what).or_at(opened_at)
    });
    table.map(Spanned::into_inner)
}

/// Reads a struct.
pub fn read<'de, T: Deserialize<'de>>(text: &'de str) -> Result<T, TomlError> {
    read_fields(parse(text)?)
}

/// Reads a struct from a parsed table.
pub fn read_fields<'de, T: Deserialize<'de>>(fields: DeTable<'de>) -> Result<T, TomlError> {
    T::deserialize(MapAccessDeserializer::new(TableAccess::new(fields)))
}

/// Reads a parsed value.
pub fn read_value<'de, T: Deserialize<'de>>(value: Spanned<DeValue<'de>>) -> Result<T, TomlError> {
    // In serde, `PhantomData<T>` is the seed that simply deserializes a `T`.
    read_with_seed(std::marker::PhantomData, value)
}

/// Reads a value, and adds its position to any error. Every value passes through this function.
fn read_with_seed<'de, S: DeserializeSeed<'de>>(
    seed: S,
    value: Spanned<DeValue<'de>>,
) -> Result<S::Value, TomlError> {
    let place = value.span().start;
    let read = seed.deserialize(ValueReader(value.into_inner()));
    read.map_err(|error| error.or_at(place))
}

/// Refuses fields with unknown names. This is for structs with `#[serde(flatten)]`, which does not
/// work with `deny_unknown_fields`.
pub fn check_names(text: &str, known: &[&str]) -> Result<(), TomlError> {
    check_fields(&parse(text)?, known)
}

/// Like [`check_names`], for a parsed table.
pub fn check_fields(fields: &DeTable<'_>, known: &[&str]) -> Result<(), TomlError> {
    let mut names = fields.keys();
    match names.find(|name| !known.contains(&&**name.get_ref())) {
        None => Ok(()),
        Some(name) => Err(TomlError::unknown(name.get_ref(), known).or_at(name.span().start)),
    }
}

/// Returns the keys of a struct that derives `Deserialize`. The derived code passes them to its
/// deserializer, so this starts a deserialization only to catch them.
pub(crate) fn field_names<T: for<'de> Deserialize<'de>>() -> &'static [&'static str] {
    let mut names: &[&str] = &[];
    // The deserialization fails on purpose, as soon as it has seen the names.
    let _ = T::deserialize(NameReader(&mut names));
    names
}

/// A deserializer that only records the field names of a struct.
struct NameReader<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for NameReader<'_> {
    type Error = TomlError;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, TomlError> {
        *self.0 = fields;
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, TomlError> {
        Err(TomlError::custom("there are no values"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
        unit unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// Reads a file. Errors begin with their position: `path:line:column: …`.
pub fn read_file<T: for<'de> Deserialize<'de>>(path: &Path) -> Result<T, String> {
    let shown = path.display();
    let text = std::fs::read_to_string(path).map_err(|error| format!("{shown}: {error}"))?;
    read(&text).map_err(|mistake| mistake.in_file(path, &text))
}

/// A mistake in a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct TomlError {
    /// The description.
    pub what: String,
    /// The byte position, if there is one.
    pub at: Option<usize>,
}

impl TomlError {
    /// Formats the error as one line, with its position in a file.
    pub fn in_file(&self, path: &Path, text: &str) -> String {
        let (line, column) = line_and_column(text, self.at.unwrap_or(0));
        let what = self.what.replace('\n', " ");
        format!("{}:{line}:{column}: {what}", path.display())
    }

    fn unknown(field: &str, known: &[&str]) -> TomlError {
        TomlError::custom(match did_you_mean(field, known) {
            Some(near) => format!("unknown field `{field}`; did you mean `{near}`?"),
            None => format!("unknown field `{field}`; known: {}", known.join(", ")),
        })
    }

    /// Adds a position unless an inner value has set one.
    pub(crate) fn or_at(mut self, place: usize) -> TomlError {
        self.at.get_or_insert(place);
        self
    }
}

impl serde::de::Error for TomlError {
    fn custom<T: Display>(what: T) -> Self {
        TomlError {
            what: what.to_string(),
            at: None,
        }
    }

    fn unknown_field(field: &str, expected: &'static [&'static str]) -> Self {
        TomlError::unknown(field, expected)
    }
}

/// Hands the entries of a table to serde.
struct TableAccess<'de> {
    remaining: <DeTable<'de> as IntoIterator>::IntoIter,
    /// The value of the key that serde has just read.
    value: Option<Spanned<DeValue<'de>>>,
}

impl<'de> TableAccess<'de> {
    fn new(table: DeTable<'de>) -> Self {
        let remaining = table.into_iter();
        TableAccess {
            remaining,
            value: None,
        }
    }
}

impl<'de> MapAccess<'de> for TableAccess<'de> {
    type Error = TomlError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, TomlError> {
        let Some((name, value)) = self.remaining.next() else {
            return Ok(None);
        };
        self.value = Some(value);
        let place = name.span().start;
        let name: CowStrDeserializer<'_, TomlError> = name.into_inner().into_deserializer();
        let read = seed.deserialize(name);
        read.map(Some).map_err(|error| error.or_at(place))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, TomlError> {
        let value = self.value.take().expect("a key comes before its value");
        read_with_seed(seed, value)
    }
}

/// Hands the items of an array to serde.
struct ArrayAccess<'de>(std::vec::IntoIter<Spanned<DeValue<'de>>>);

impl<'de> SeqAccess<'de> for ArrayAccess<'de> {
    type Error = TomlError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, TomlError> {
        let item = self.0.next();
        item.map(|item| read_with_seed(seed, item)).transpose()
    }
}

/// The deserializer of one parsed value.
struct ValueReader<'de>(DeValue<'de>);

impl<'de> Deserializer<'de> for ValueReader<'de> {
    type Error = TomlError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, TomlError> {
        match self.0 {
            DeValue::String(text) => visitor.visit_str(&text),
            DeValue::Integer(number) => {
                let (digits, radix) = (number.as_str(), number.radix());
                let signed = i64::from_str_radix(digits, radix);
                match (signed, u64::from_str_radix(digits, radix)) {
                    (Ok(number), _) => visitor.visit_i64(number),
                    (_, Ok(number)) => visitor.visit_u64(number),
                    _ => Err(TomlError::custom("integer number overflowed")),
                }
            }
            DeValue::Float(number) => match number.as_str().parse() {
                Ok(number) => visitor.visit_f64(number),
                Err(_) => Err(TomlError::custom("floating-point number overflowed")),
            },
            DeValue::Boolean(is_so) => visitor.visit_bool(is_so),
            DeValue::Array(items) => visitor.visit_seq(ArrayAccess(items.into_iter())),
            DeValue::Table(table) => visitor.visit_map(TableAccess::new(table)),
            // No field takes a date, so present it as an empty table. Most fields refuse that with
            // their usual error about a wrong type. A struct whose fields all have defaults accepts
            // it.
            DeValue::Datetime(_) => visitor.visit_map(TableAccess::new(DeTable::default())),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, TomlError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, TomlError> {
        visitor.visit_newtype_struct(self)
    }

    /// Reads a variant from its name. Variants with content, which are written as tables, are not
    /// supported. The error still mentions tables, because it is that of the crate `toml`.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, TomlError> {
        match self.0 {
            DeValue::String(text) => visitor.visit_enum(CowStrDeserializer::new(text)),
            _ => Err(TomlError::custom("wanted string or table")),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// Converts a byte position in a text to a line and column, from 1.
pub fn line_and_column(text: &str, at: usize) -> (usize, usize) {
    let before = &text[..at.min(text.len())];
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let line = before.matches('\n').count() + 1;
    (line, before[line_start..].chars().count() + 1)
}

#[doc(hidden)] // former names
pub use self::TomlError as Mistake;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn writing_agrees_with_the_toml_crate() {
        let options = serde_json::json!({
            "bool": true, "float": 100.0, "list": ["a", "b"], "none": [], "number": -3,
            "text": "a \"quoted\" \\ text\nof 'two' lines é\t", "word": "x",
        });
        assert_eq!(write(&options).unwrap(), toml::to_string(&options).unwrap());
        let nothing = serde_json::json!({ "nothing": null });
        assert_eq!(write(&nothing).unwrap(), "");
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    struct Every {
        nodes: Option<u8>,
        seed: Option<u64>,
        rate: Option<f64>,
        retry: Option<bool>,
        net: Option<Net>,
        faults: Option<Vec<String>>,
        variables: Option<BTreeMap<String, String>>,
        part: Option<Part>,
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Net {
        Auto,
        Proxy,
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Part {
        command: Vec<String>,
        #[serde(default)]
        ports: Vec<u16>,
    }

    /// Accepts and refuses the same texts as the crate `toml`, with the same positions.
    #[test]
    fn reading_agrees_with_the_toml_crate() {
        for text in [
            "nodes = 3\nrate = 0.5\nretry = true\nfaults = [\"kill\"]",
            "net = \"proxy\"\nseed = 0x10",
            "[variables]\na = \"1\"\nb = '2'\n[part]\ncommand = [\"x\"]\nports = [1, 2]",
            "part = { command = [] }",
            "[part]\nports = [1]",
            "[part]\ncommand = [3]",
            "[part]\ncommand = []\nports = [70000]",
            "[variables]\na = 1",
            "nodes = 300",
            "nodes = \"3\"",
            "nodes = -1",
            "nodes = 3.5",
            "nodes = [3]",
            "nodes = {}",
            "nodes = 1979-05-27",
            "seed = 18446744073709551615",
            "rate = 5",
            "retry = 1",
            "net = \"flood\"",
            "net = 5",
            "faults = \"kill\"",
            "faults = [\"kill\", 5]",
            "nodes = 3\nnodes = 4",
            "nodes = ",
            "[nodes]\nx = 1",
        ] {
            let ours = read::<Every>(text);
            let theirs = toml::from_str::<Every>(text).map_err(|error| TomlError {
                what: error.message().to_owned(),
                at: error.span().map(|span| span.start),
            });
            assert_eq!(ours, theirs, "{text}");
        }
    }

    #[test]
    fn an_unclosed_bracket_is_reported_where_it_was_opened() {
        let text = "nodes = 3\nfaults = [\"kill\"\nseed = 1\n";
        let error = read::<Every>(text).unwrap_err();
        assert_eq!(
            error.in_file(Path::new("x.toml"), text),
            "x.toml:2:10: `[` is not closed, expected `]`"
        );
        // An earlier syntax error takes precedence.
        let error = read::<Every>("nodes = = 3\nfaults = [").unwrap_err();
        assert_eq!(error.at, Some(8));
    }

    #[test]
    fn a_field_that_is_not_there_is_refused_with_the_one_that_was_meant() {
        let what = |text| read::<Every>(text).unwrap_err().what;
        assert_eq!(
            what("node = 3"),
            "unknown field `node`; did you mean `nodes`?"
        );
        let far = what("flood = true");
        assert!(
            far.starts_with("unknown field `flood`; known: nodes, seed, "),
            "{far}"
        );
    }

    #[test]
    fn a_place_is_counted_in_characters() {
        assert_eq!(line_and_column("é = 1\nxé = 2", 10), (2, 3));
    }
}
