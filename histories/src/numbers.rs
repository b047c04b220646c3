//! Numbers that [`Value::Int`] cannot hold: fractions, whole numbers beyond `i64`, NaN and the
//! infinities. They are called *wide* numbers here.
//!
//! A wide number is a [`Value::Text`] with `MARK` before its digits, because a new variant would
//! break every `match` on a value. Checkers treat it like any other scalar, and it differs from the
//! text with the same digits. When a value is serialized, the number loses its mark again, unless
//! most JSON parsers would refuse it. With `#` for the mark:
//!
//! | JSON that is read | value | JSON that is written |
//! |---|---|---|
//! | `1.50` | `Text("#1.5")` | `1.5` |
//! | `3.0` | `Int(3)` | `3` |
//! | `NaN` | `Text("#NaN")` | `"#NaN"` |
//! | `"1.5"` | `Text("1.5")` | `"1.5"` |
//!
//! Each number has one spelling, so equal numbers are equal values. Whole numbers are exact, and a
//! fraction is the nearest `f64`.
//!
//! Parse all JSON that contains values with `from_json`. Plain `serde_json` would round large
//! numbers, and refuse NaN.

use std::borrow::Cow;

use serde::de::DeserializeOwned;

use crate::Value;

/// Unicode reserves this code point for the internal use of programs.
const MARK: char = '\u{fdd0}';

/// The spellings of Python and JavaScript.
const NON_FINITE: [&str; 3] = ["NaN", "Infinity", "-Infinity"];

impl Value {
    /// Parses a number of any size as JSON writes it, or `NaN`, `Infinity` or `-Infinity`.
    pub fn number(text: &str) -> Option<Value> {
        if NON_FINITE.contains(&text) {
            return Some(marked(text));
        }
        if !is_json_number(text) {
            return None;
        }

        // Keep a whole number exact, also if it is written as `3.0`.
        let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
        if !whole.contains(['e', 'E']) && decimals.bytes().all(|digit| digit == b'0') {
            return Some(from_digits(whole));
        }
        text.parse().ok().map(Value::from_float)
    }

    /// Converts a floating-point number, which may be a whole one.
    pub fn from_float(number: f64) -> Value {
        if number.is_nan() {
            marked("NaN")
        } else if number == f64::INFINITY {
            marked("Infinity")
        } else if number == f64::NEG_INFINITY {
            marked("-Infinity")
        } else if number.fract() == 0.0 {
            // `Display` writes all digits of a whole number, without an exponent.
            from_digits(&number.to_string())
        } else {
            // `Debug` uses an exponent for tiny numbers, as in `2.5e-8`.
            marked(&format!("{number:?}"))
        }
    }

    /// Returns the digits, if the value is a number that [`Value::Int`] cannot hold.
    #[inline]
    pub fn as_wide_number(&self) -> Option<&str> {
        match self {
            Value::Text(text) => digits_in(text),
            _ => None,
        }
    }

    /// Returns true if the value is or contains a number that [`Value::Int`] cannot hold.
    pub fn has_wide_number(&self) -> bool {
        match self {
            Value::List(all) => all.iter().any(Value::has_wide_number),
            Value::Map(fields) => fields.values().any(Value::has_wide_number),
            scalar => scalar.as_wide_number().is_some(),
        }
    }

    pub(crate) fn is_nan(&self) -> bool {
        self.as_wide_number() == Some("NaN")
    }
}

fn marked(digits: &str) -> Value {
    Value::Text(format!("{MARK}{digits}"))
}

/// Converts a whole number, which is wide unless it fits an `i64`.
pub(crate) fn from_digits(digits: &str) -> Value {
    digits.parse().map_or_else(|_| marked(digits), Value::Int)
}

/// The number in a text with the mark.
#[inline]
pub(crate) fn digits_in(text: &str) -> Option<&str> {
    text.strip_prefix(MARK).filter(|digits| is_number(digits))
}

/// Returns true if the number is a finite `f64`, perhaps after rounding. Every JSON parser accepts
/// such a number.
pub(crate) fn fits_json(digits: &str) -> bool {
    digits.parse().is_ok_and(f64::is_finite)
}

fn is_number(text: &str) -> bool {
    NON_FINITE.contains(&text) || is_json_number(text)
}

fn is_json_number(text: &str) -> bool {
    let are_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, decimals) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);

    [whole, decimals, exponent].into_iter().all(are_digits)
        && (whole == "0" || !whole.starts_with('0'))
}

/// Parses JSON that contains [`Value`]s, without rounding a number or refusing NaN.
///
/// # Errors
///
/// If the text is not JSON, or does not fit `T`.
pub fn from_json<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(&quote_wide_numbers(json))
}

/// Puts wide numbers in quotes, with their mark, so that a parser passes them on as they are.
fn quote_wide_numbers(json: &[u8]) -> Cow<'_, [u8]> {
    let is_in_word = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    let mut quoted = Vec::new();
    // `json` is copied to `quoted` only when a wide number is found. This is the end of that copy.
    let mut copied = 0;
    let mut at = 0;
    while at < json.len() {
        if json[at] == b'"' {
            at = end_of_string(json, at);
            continue;
        }

        let end = at + json[at..].iter().take_while(is_in_word).count().max(1);
        // The parser keeps any `u64` exact, so it needs no quotes, even if it is wide.
        if let Ok(word) = str::from_utf8(&json[at..end])
            && word.parse::<i64>().is_err()
            && word.parse::<u64>().is_err()
            && is_number(word)
        {
            quoted.extend_from_slice(&json[copied..at]);
            quoted.extend_from_slice(format!("\"{MARK}{word}\"").as_bytes());
            copied = end;
        }
        at = end;
    }

    if copied == 0 {
        return Cow::Borrowed(json);
    }
    quoted.extend_from_slice(&json[copied..]);
    Cow::Owned(quoted)
}

/// Removes the quotes and the mark from all wide numbers in JSON, for a reader that takes NaN.
pub fn unquote_wide_numbers(json: String) -> String {
    if !json.contains(MARK) {
        return json;
    }

    let mut bare = String::new();
    let mut rest = json.as_str();
    while let Some(start) = rest.find('"') {
        let end = end_of_string(rest.as_bytes(), start);
        let string = &rest[start..end];
        let is_field_name = rest[end..].starts_with(':');
        let digits = digits_in(string.trim_matches('"')).filter(|_| !is_field_name);
        bare.extend([&rest[..start], digits.unwrap_or(string)]);
        rest = &rest[end..];
    }
    bare + rest
}

/// The position after the string whose first quote is at `start`.
fn end_of_string(json: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(rest) = json.get(at..)
        && let Some(offset) = memchr::memchr2(b'"', b'\\', rest)
    {
        if rest[offset] == b'"' {
            return at + offset + 1;
        }
        // Skip the backslash and the byte that it escapes.
        at += offset + 2;
    }
    json.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Value {
        from_json(json.as_bytes()).expect("a value")
    }

    #[test]
    fn a_number_has_one_spelling() {
        for (written, spelling) in [
            ("1.50", "1.5"),
            ("0.10000000000000001", "0.1"),
            ("25E-9", "2.5e-8"),
            ("1e21", "1000000000000000000000"),
            ("1e999", "Infinity"),
        ] {
            assert_eq!(parse(written).as_wide_number(), Some(spelling));
        }

        let whole = [3, 0, 9_007_199_254_740_993].map(Value::Int);
        assert_eq!(
            parse("[0.3e1,-0.0,9007199254740993.0]"),
            Value::List(whole.into())
        );
    }

    #[test]
    fn a_number_survives_json_and_differs_from_its_text() {
        let huge = "9".repeat(400);
        let json = format!(
            r#"{{"a\"1.5":[0.5,18446744073709551615,-18446744073709551617,{huge},NaN,-Infinity,"0.5"]}}"#
        );
        let value = parse(&json);
        assert_eq!(value.to_string(), json);

        let strict = serde_json::to_string(&value).expect("JSON");
        assert!(serde_json::from_str::<serde_json::Value>(&strict).is_ok());
        assert_eq!(parse(&strict), value);
        assert_ne!(parse("0.5"), parse("\"0.5\""));
    }

    #[test]
    fn broken_json_stays_broken() {
        for json in ["01.5", "1.", "1.5.5", "Nan", "[0.5", "\"a\\"] {
            assert!(from_json::<Value>(json.as_bytes()).is_err(), "{json}");
        }
    }
}
