//! The kinds of a machine's messages and records, by the names of their variants: `VoteReply` is a
//! `vote-reply`.
//!
//! No separate list of kinds is needed: a value's `Debug` output contains its name, and a type's
//! `Deserialize` implementation lists all names.

use std::fmt::{self, Debug, Write};

use serde::Deserializer;
use serde::de::value::Error;
use serde::de::{DeserializeOwned, Visitor};

/// All kinds of a type, in the order of their declaration; none if it is not an enum.
pub fn kinds<T: DeserializeOwned>() -> Vec<String> {
    variants::<T>().iter().copied().map(kebab).collect()
}

/// The serialized names of an enum's variants; none for other types.
pub fn variants<T: DeserializeOwned>() -> &'static [&'static str] {
    let mut variants: &'static [&'static str] = &[];
    // The collector always returns an error, but it records the names first.
    let _ = T::deserialize(VariantCollector(&mut variants));
    variants
}

pub(super) fn kind_of(value: &dyn Debug) -> String {
    let mut name = FirstWord(String::new());
    // The formatter stops with an error after the name.
    let _ = write!(name, "{value:?}");
    kebab(&name.0)
}

/// A writer that keeps only the first identifier of a text.
struct FirstWord(String);

impl Write for FirstWord {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.find(|c: char| !c.is_alphanumeric() && c != '_');
        self.0 += &text[..end.unwrap_or(text.len())];
        end.map_or(Ok(()), |_| Err(fmt::Error))
    }
}

/// Converts `VoteReply` to `vote-reply`.
pub fn kebab(name: &str) -> String {
    let mut kind = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !kind.is_empty() {
            kind.push('-');
        }
        kind.extend(letter.to_lowercase());
    }
    kind
}

/// A deserializer that reads nothing, and only records the variant names that an enum passes to it.
struct VariantCollector<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for VariantCollector<'_> {
    type Error = Error;

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        *self.0 = variants;
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, Error> {
        Err(serde::de::Error::custom("there is nothing to read"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        option unit unit_struct newtype_struct seq tuple tuple_struct map struct identifier
        ignored_any
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Debug, Serialize, Deserialize)]
    enum Message {
        Vote { term: u64 },
        VoteReply { term: u64, granted: bool },
    }

    #[derive(Debug, Serialize, Deserialize)]
    enum Record {
        Vote { term: u64 },
        TruncateFrom(u64),
        Append(u64, Vec<u8>),
        Snapshot,
    }

    #[test]
    fn a_value_is_of_a_kind_that_its_type_has() {
        let reply = Message::VoteReply {
            term: 1,
            granted: true,
        };
        assert_eq!(kind_of(&reply), "vote-reply");
        assert_eq!(kind_of(&Record::TruncateFrom(7)), "truncate-from");
        assert!(kinds::<Message>().contains(&kind_of(&reply)));
        assert_eq!(
            kinds::<Record>(),
            ["vote", "truncate-from", "append", "snapshot"]
        );
    }

    #[test]
    fn a_type_that_is_not_an_enum_has_no_kinds() {
        assert!(kinds::<u64>().is_empty());
        assert!(kinds::<Vec<Record>>().is_empty());
    }
}
