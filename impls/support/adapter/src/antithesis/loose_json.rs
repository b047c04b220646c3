//! Parses the JSON that Antithesis's SDKs write for a program's assertions, even where a strict
//! parser gives up: at `NaN` and `-inf`, at deep nesting, at half of a surrogate pair, and at the
//! end of a line that is cut off.
//!
//! This module only finds the boundaries of values, and `serde_json` parses each value. So a
//! malformed value does not hide the others.

use serde_json::Value as Json;

const PUNCTUATION: &[u8] = b"{}[],:";

/// The fields of a JSON object, as far as they could be read.
#[derive(Default)]
pub struct LooseObject<'a> {
    /// Names without their quotes, and the text of each value.
    fields: Vec<(&'a str, &'a str)>,
    /// The text after the object. `None` if it has no proper end.
    pub rest: Option<&'a str>,
}

impl<'a> LooseObject<'a> {
    /// Reads the object at the start of a text.
    pub fn parse(text: &'a str) -> LooseObject<'a> {
        let mut object = LooseObject::default();
        object.rest = object.read_fields(Tokens(text));
        object
    }

    /// The text of a field's value.
    pub fn field(&self, name: &str) -> Option<&'a str> {
        // If a name occurs twice, the last value wins.
        let found = self.fields.iter().rfind(|(own, _)| *own == name);
        found.map(|(_, value)| *value)
    }

    /// The value of a field; null if there is none.
    pub fn value(&self, name: &str) -> Json {
        self.field(name).map_or(Json::Null, parse_value)
    }

    /// Collects fields until the object ends, and returns the text after it. `None` if it is
    /// malformed or cut off.
    fn read_fields(&mut self, mut tokens: Tokens<'a>) -> Option<&'a str> {
        tokens.expect("{")?;
        loop {
            let name = match tokens.next()? {
                "}" => return Some(tokens.0),
                name => name.strip_prefix('"')?.strip_suffix('"')?,
            };
            tokens.expect(":")?;
            self.fields.push((name, tokens.next_value()?));

            match tokens.next()? {
                "," => {}
                "}" => return Some(tokens.0),
                _ => return None,
            }
        }
    }
}

/// Parses a value. Bare words that are not JSON, such as `NaN`, become strings. If parsing still
/// fails, the whole value becomes a string.
pub fn parse_value(text: &str) -> Json {
    let with_quoted_words = |_| serde_json::from_str(&quote_unknown_words(text));
    let parsed = serde_json::from_str(text).or_else(with_quoted_words);
    parsed.unwrap_or_else(|_| text.trim_matches('"').into())
}

fn quote_unknown_words(text: &str) -> String {
    let mut quoted = String::new();
    for token in Tokens(text) {
        let is_word = !token.starts_with('"') && !PUNCTUATION.contains(&token.as_bytes()[0]);
        if is_word && serde_json::from_str::<Json>(token).is_err() {
            quoted += &Json::from(token).to_string();
        } else {
            quoted += token;
        }
    }
    quoted
}

/// An iterator over the strings, punctuation and other words of a text. It stops at an unterminated
/// string.
struct Tokens<'a>(&'a str);

impl<'a> Tokens<'a> {
    fn expect(&mut self, wanted: &str) -> Option<&'a str> {
        self.next().filter(|token| *token == wanted)
    }

    /// Consumes the next value, including everything in its brackets, and returns its text.
    fn next_value(&mut self) -> Option<&'a str> {
        let start = self.0.trim_ascii_start();
        let mut depth = 0_usize;
        loop {
            match self.next()? {
                "{" | "[" => depth += 1,
                "}" | "]" => depth = depth.checked_sub(1)?,
                _ => {}
            }
            if depth == 0 {
                return Some(&start[..start.len() - self.0.len()]);
            }
        }
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let text = self.0.trim_ascii_start();
        let ends_word =
            |byte: u8| PUNCTUATION.contains(&byte) || byte == b'"' || byte.is_ascii_whitespace();
        let length = match text.as_bytes().first()? {
            b'"' => string_length(text.as_bytes())?,
            byte if PUNCTUATION.contains(byte) => 1,
            _ => text.bytes().position(ends_word).unwrap_or(text.len()),
        };

        let (token, rest) = text.split_at(length);
        self.0 = rest;
        Some(token)
    }
}

/// The length of the string at the start of a text, with both quotes.
fn string_length(text: &[u8]) -> Option<usize> {
    let mut index = 1;
    loop {
        match text.get(index)? {
            b'"' => return Some(index + 1),
            b'\\' => index += 2,
            _ => index += 1,
        }
    }
}
