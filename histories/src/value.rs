//! `Value`: the keys, arguments and responses of operations, and their form in JSON.
//!
//! A number that `Int` cannot hold, such as a fraction, is a *wide* number. It is stored as a
//! `Text` with a reserved character, the *mark*, before its digits (`numbers.rs`). With `#` for the
//! mark:
//!
//! | value | `Serialize` writes | `Display` writes |
//! |---|---|---|
//! | `Text("#1.5")` | `1.5` | `1.5` |
//! | `Text("#NaN")` | `"#NaN"`, because JSON has no NaN | `NaN` |
//! | `Text("1.5")` | `"1.5"` | `"1.5"` |

use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::numbers;

/// A value in a history: anything that JSON can hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
// The tag takes eight bytes, so that the data after it is aligned. With a tag of one byte, every
// move of a value copies unaligned bytes, which slows down the reading of files.
#[repr(u64)]
pub enum Value {
    /// Nil: never written, or unknown.
    #[default]
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Int(i64),
    /// A text, or [a number that `Int` cannot hold](crate::numbers).
    Text(String),
    /// A list.
    List(Vec<Value>),
    /// A map, such as the balances of accounts.
    Map(BTreeMap<String, Value>),
}

impl Value {
    /// Returns a text, or the digits of a wide number without the mark.
    #[inline]
    pub(crate) fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) => Some(numbers::digits_in(text).unwrap_or(text)),
            _ => None,
        }
    }

    /// Returns the elements, if the value is a list.
    pub fn as_list(&self) -> Option<&[Value]> {
        match self {
            Value::List(all) => Some(all),
            _ => None,
        }
    }

    pub(crate) fn as_map(&self) -> Option<&BTreeMap<String, Value>> {
        match self {
            Value::Map(fields) => Some(fields),
            _ => None,
        }
    }

    pub(crate) fn as_u64(&self) -> Option<u64> {
        match self {
            Value::Int(number) => u64::try_from(*number).ok(),
            _ => None,
        }
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Value> {
        self.as_map()?.get(name)
    }

    /// Returns a text without quotes, or any other value as JSON.
    pub fn to_text(&self) -> String {
        self.as_text()
            .map_or_else(|| self.to_string(), str::to_owned)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = serde_json::to_string(self).map_err(|_| fmt::Error)?;
        f.write_str(&numbers::unquote_wide_numbers(json))
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(value) => serializer.serialize_bool(*value),
            Value::Int(number) => serializer.serialize_i64(*number),
            Value::Text(text) => serialize_text(text, serializer),
            Value::List(all) => all.serialize(serializer),
            Value::Map(fields) => fields.serialize(serializer),
        }
    }
}

/// Writes a wide number as a JSON number if every parser accepts it. Any other text is written as a
/// string, with its mark if it has one.
fn serialize_text<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    if let Some(digits) = numbers::digits_in(text)
        && numbers::fits_json(digits)
        && let Ok(number) = serde_json::from_str::<&RawValue>(digits)
    {
        return number.serialize(serializer);
    }
    serializer.serialize_str(text)
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Value::Int(value)
    }
}

impl From<Option<i64>> for Value {
    fn from(value: Option<i64>) -> Self {
        value.map_or(Value::Null, Value::Int)
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Self {
        Value::Text(value.to_owned())
    }
}

// The derived implementation copies each value once for every variant that it tries, and would
// dominate the time for reading a history.
impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Int(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        let as_wide = |_| numbers::from_digits(&value.to_string());
        Ok(i64::try_from(value).map_or_else(as_wide, Value::Int))
    }

    // The parser may have rounded a large whole number by now. To keep such numbers exact, callers
    // parse with `numbers::from_json`.
    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Value::from_float(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        // A string that begins with the mark of wide numbers stands for a number.
        let number = numbers::digits_in(value).and_then(Value::number);
        Ok(number.unwrap_or_else(|| value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, values: A) -> Result<Value, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(values)).map(Value::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<Value, A::Error> {
        BTreeMap::deserialize(MapAccessDeserializer::new(entries)).map(Value::Map)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(crate) fn any_value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::Bool),
            any::<i64>().prop_map(Value::Int),
            any::<String>().prop_map(Value::Text),
        ];
        leaf.prop_recursive(4, 32, 6, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..6).prop_map(Value::List),
                prop::collection::btree_map(any::<String>(), inner, 0..6).prop_map(Value::Map),
            ]
        })
    }

    #[test]
    fn the_values_of_transactions_and_banks_are_read_back() {
        for text in [
            r#"[["r","x",null],["r",1,[1,2]],["append","x",3],["w",2,-4]]"#,
            r#"{"amount":5,"from":0,"to":1}"#,
            r#"{"0":10,"1":-2}"#,
        ] {
            let value: Value = serde_json::from_str(text).expect("a value");
            assert_eq!(value.to_string(), text);
        }
    }

    proptest! {
        #[test]
        fn a_value_that_was_written_is_read_back(value in any_value()) {
            let again: Value = serde_json::from_str(&value.to_string()).expect("a value");
            prop_assert_eq!(again, value);
        }
    }
}
