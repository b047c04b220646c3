//! Tells the kinds of line in a log apart, and shortens a line to its message.

use std::borrow::Cow;

use serde_json::{Map, Value as Json};

use crate::log_times::without_time;

/// Lines that agree in this many bytes are of one kind.
const KIND_BYTES_MAX: usize = 200;

/// A shorter word of the letters a to f may be English, such as `facade`.
const HEX_ID_MIN: usize = 8;

const COMPLAINTS: [&str; 9] = [
    "error",
    "fail",
    "fatal",
    "panic",
    "warn",
    "exception",
    "refused",
    "timeout",
    "timed out",
];

/// The fields of a line in JSON that a reader can do without.
const ROUTINE_FIELDS: [&str; 5] = ["ts", "time", "timestamp", "caller", "logger"];

/// Returns the words of a line without its numbers and ids, which are the same for each line that one
/// statement of a program prints.
pub fn kind_of(line: &str) -> String {
    let mut kind = String::new();
    let line = without_colours(line);
    let words = line.split(|letter: char| !letter.is_alphanumeric());
    for word in words.filter(|word| !is_variable(word)) {
        if kind.len() >= KIND_BYTES_MAX {
            break;
        }
        kind.extend(word.chars().take(KIND_BYTES_MAX));
        kind.push(' ');
    }
    kind
}

fn is_variable(word: &str) -> bool {
    let is_hex = word.len() >= HEX_ID_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    word.is_empty() || is_hex || word.bytes().any(|byte| byte.is_ascii_digit())
}

/// Whether a line has a word with which programs report trouble.
pub fn is_complaint(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    COMPLAINTS.iter().any(|word| line.contains(word))
}

/// Returns a line without its time and its colours. A line in JSON begins with its level and its message.
pub fn message_of(line: &str) -> String {
    let line = &*without_colours(line);
    let from_json = serde_json::from_str(line).ok().and_then(message_of_fields);
    from_json.unwrap_or_else(|| without_time(line).to_owned())
}

/// Removes the escape sequences with parameters (ECMA-48: CSI), each of which ends with a letter.
fn without_colours(line: &str) -> Cow<'_, str> {
    let Some((start, rest)) = line.split_once("\x1b[") else {
        return Cow::Borrowed(line);
    };
    let texts = rest.split("\x1b[").map(|part| {
        let after_sequence = part.split_once(|letter: char| letter.is_ascii_alphabetic());
        after_sequence.map_or("", |(_, text)| text)
    });
    Cow::Owned([start].into_iter().chain(texts).collect())
}

fn message_of_fields(mut fields: Map<String, Json>) -> Option<String> {
    let message = fields.remove("msg").or_else(|| fields.remove("message"))?;
    let level = fields.remove("level");
    fields.retain(|name, _| !ROUTINE_FIELDS.contains(&name.as_str()));

    let text = |value: &Json| value.as_str().map_or(value.to_string(), str::to_owned);
    let mut words = Vec::from_iter(level.map(|level| format!("{}:", text(&level))));
    words.push(text(&message));
    words.extend(fields.iter().map(|(name, value)| format!("{name}={value}")));
    Some(words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_differ_in_numbers_and_ids_are_of_one_kind() {
        let paid = kind_of("08:12:13.123 paid order 7 of c45 (deadbeefcafe, 10.0.0.1:80)");
        let other = "08:12:14 paid order -1.5 of c9 (550e8400-e29b-41d4, [::1]:5432)";
        assert_eq!(paid, kind_of(other));
        assert_ne!(paid, kind_of("08:12:13.123 lost order 7 of c45"));
        assert!(kind_of(&"word ".repeat(10_000)).len() < 2 * KIND_BYTES_MAX);
    }

    #[test]
    fn a_message_has_no_time() {
        for (line, message) in [
            ("2026-12-20 08:12:13.123 UTC [12] LOG:  up", "LOG:  up"),
            ("12:M 20 Dec 2026 08:12:13.123 * Ready", "* Ready"),
            ("[2026-12-20 08:12:13,123] 3 left", "3 left"),
            ("\x1b[1;31mPANIC\x1b[0m: é", "PANIC: é"),
            ("404 not found", "404 not found"),
            (
                r#"{"level":"warn","ts":1797754333.1,"msg":"slow","took":3}"#,
                "warn: slow took=3",
            ),
        ] {
            assert_eq!(message_of(line), message);
        }
    }
}
