//! Reads the EDN forms that Clojure prints after a `#`.
//!
//! | printed | value |
//! |---|---|
//! | `#{…}` | a sorted list |
//! | `#:ns{…}` | a map with the namespace in its keys |
//! | `#"…"`, `#'name` | that text |
//! | `#object[class address "text"]` | a text without the address, which differs between equal objects |
//! | `#error {…}` | a text with its cause |
//! | `#inst "…"`, `#uuid "…"`, records and other tags | the value after the tag |
//! | `##Inf`, `#<…>`, an object that prints only its identity | none |

use std::io::Read;

use super::EdnReader;
use crate::Value;
use crate::formats::source::{ParseResult, Position, TEXT_MAX};

const NO_CONTENT: &str = "an object that prints no content";

impl<R: Read> EdnReader<R> {
    /// Reads the form after the `#` at `place`, which is already consumed.
    pub(super) fn read_dispatch(&mut self, place: Position) -> ParseResult<Value> {
        if self.source.eat(b'{')? {
            let mut values = self.nested(|it| it.read_list(b'}', place))?;
            // Clojure prints a set in any order.
            values.sort_unstable();
            return Ok(Value::List(values));
        }
        if self.source.eat(b'"')? {
            return Ok(Value::Text(format!("#\"{}\"", self.read_pattern()?)));
        }
        if self.source.eat(b'<')? {
            // The value is still returned. The reader of the field decides whether an invalid value
            // is an error.
            self.set_invalid(place, || NO_CONTENT.to_owned());
            return Ok(Value::Text(format!("#<{}>", self.read_unreadable()?)));
        }

        let tag = self.read_token(place)?.to_owned();
        if let Some(name) = tag.strip_prefix('#') {
            // With `keeps_numbers`, `##Inf` and `##NaN` are numbers, like fractions.
            if self.keeps_numbers
                && let Some(number) = Value::number(&name.replace("Inf", "Infinity"))
            {
                return Ok(number);
            }
            self.set_invalid(place, || format!("##{name}"));
            return Ok(name.into());
        }
        if let Some(namespace) = tag.strip_prefix(':') {
            return Ok(with_namespace(self.nested(Self::next_value)?, namespace));
        }
        match &*tag {
            "" => Err(self.source.expected("a tag after the #")),
            "object" => self.read_object(place),
            "error" => self.read_error(),
            _ if tag.starts_with('\'') => Ok(Value::Text(format!("#{tag}"))),
            _ => self.nested(Self::next_value),
        }
    }

    /// Reads a form without marking its symbols and addresses as invalid.
    fn read_description(&mut self) -> ParseResult<Value> {
        let earlier = self.invalid.take();
        let description = self.nested(Self::next_value)?;
        self.invalid = earlier;
        Ok(description)
    }

    fn read_object(&mut self, place: Position) -> ParseResult<Value> {
        let description = self.read_description()?;
        if let Some([Value::Text(class), _, Value::Text(text)]) = description.as_list()
            && !is_identity(class, text)
        {
            return Ok(Value::Text(format!("#object[{class} {text}]")));
        }

        // Without content, there is no way to tell whether two such objects are equal.
        self.set_invalid(place, || NO_CONTENT.to_owned());
        Ok(Value::Text(format!("#object{description}")))
    }

    fn read_error(&mut self) -> ParseResult<Value> {
        let description = self.read_description()?;
        let cause = description.field("cause").unwrap_or(&description);
        Ok(Value::Text(format!("#error {}", cause.to_text())))
    }

    /// Reads a regular expression up to its closing quote. It has escapes of its own.
    fn read_pattern(&mut self) -> ParseResult<String> {
        let mut is_escaped = false;
        self.read_until("the end of the regular expression", |byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        })
    }

    /// Reads an object as Clojure printed it before 1.7, up to its closing `>`.
    fn read_unreadable(&mut self) -> ParseResult<String> {
        let mut depth = 1;
        self.read_until("the > of the object", |byte| {
            depth += i32::from(byte == b'<') - i32::from(byte == b'>');
            depth == 0
        })
    }

    /// Returns the text before the byte that `is_end` accepts, and skips that byte.
    fn read_until(&mut self, end: &str, mut is_end: impl FnMut(u8) -> bool) -> ParseResult<String> {
        let mut bytes = Vec::new();
        while let Some(byte) = self.source.next()?.filter(|_| bytes.len() < TEXT_MAX) {
            if is_end(byte) {
                return Ok(String::from_utf8_lossy(&bytes).into_owned());
            }
            bytes.push(byte);
        }
        Err(self.source.expected(end))
    }
}

/// Returns true if an object's text leaves out its content. Java's `Object.toString` has the class,
/// `@` and a hash, and that of a buffer has the class and its positions.
fn is_identity(class: &str, text: &str) -> bool {
    text.strip_prefix(class)
        .is_some_and(|rest| rest.starts_with('@') || rest.starts_with("[pos="))
}

/// Qualifies the keys of `#:ns{…}`. A key with its own namespace keeps it, and `_/` opts out.
fn with_namespace(map: Value, namespace: &str) -> Value {
    let Value::Map(map) = map else {
        return map;
    };
    let qualify = |name: String| match name.strip_prefix("_/") {
        Some(plain) => plain.to_owned(),
        None if name.contains('/') => name,
        None => format!("{namespace}/{name}"),
    };
    Value::Map(
        map.into_iter()
            .map(|(name, value)| (qualify(name), value))
            .collect(),
    )
}
