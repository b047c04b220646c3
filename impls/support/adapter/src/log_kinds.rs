//! Groups log lines into kinds, and shortens a line to its message. Lines of one *kind* differ only
//! in numbers and ids, so they probably come from the same statement.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use serde_json::{Map, Value as Json};

use crate::log_times::without_time;

/// The length at which a kind is cut off. Lines that agree in this many bytes are of one kind.
const KIND_BYTES_MAX: usize = 200;

/// The minimum length of a hexadecimal id. A shorter word of the letters a to f may be English,
/// such as `facade`.
const HEX_ID_MIN: usize = 8;

/// The number of words in a pattern. A pattern with fewer would match most lines, and one with more
/// is hard to read.
const PATTERN_WORDS: RangeInclusive<usize> = 2..=8;

/// The maximum length of a word in a pattern. A longer word is taken to be data.
const WORD_BYTES_MAX: usize = 40;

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

/// The fields of a JSON log line that are left out of its message.
const ROUTINE_FIELDS: [&str; 5] = ["ts", "time", "timestamp", "caller", "logger"];

/// Returns the words of a line without its numbers and ids. The result is the same for all lines
/// that one statement of a program prints.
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

/// Returns a regular expression for the lines that the same statement prints: the first words of the
/// message, with `.*` for numbers, ids, paths and punctuation. `None` if the line has too few words.
pub fn pattern_of(line: &str) -> Option<String> {
    let line = &*without_colours(line);
    let from_json = serde_json::from_str(line).ok().and_then(bare_message);
    let message = from_json.as_deref().unwrap_or_else(|| without_time(line));

    let (mut pattern, mut words, mut is_adjacent) = (String::new(), 0, false);
    for part in message.split_inclusive([' ', '\t', '=', '"']) {
        let word = part.trim_matches(|letter: char| !letter.is_alphanumeric());
        if !is_fixed_word(word) {
            is_adjacent = false;
            continue;
        }

        if words > 0 {
            // Join two words with a space only if nothing else came between them in the line.
            let follows = is_adjacent && part.starts_with(word);
            pattern += if follows { " " } else { ".*" };
        }
        pattern += word;
        is_adjacent = part.strip_suffix(' ').is_some_and(|it| it.ends_with(word));
        words += 1;
        if words == *PATTERN_WORDS.end() {
            break;
        }
    }
    PATTERN_WORDS.contains(&words).then_some(pattern)
}

/// The `msg` or `message` field of a JSON log line.
fn bare_message(fields: Map<String, Json>) -> Option<String> {
    let message = fields.get("msg").or_else(|| fields.get("message"))?;
    message.as_str().map(str::to_owned)
}

/// Returns whether a word can go into a pattern as it is: it is not data, and has no character that
/// is special in a regular expression.
fn is_fixed_word(word: &str) -> bool {
    let is_plain = |letter: char| letter.is_alphabetic() || matches!(letter, '-' | '_');
    word.len() <= WORD_BYTES_MAX && word.chars().all(is_plain) && !is_variable(word)
}

/// Returns whether a word is empty or may differ from line to line, as numbers and ids do.
fn is_variable(word: &str) -> bool {
    let is_hex = word.len() >= HEX_ID_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    word.is_empty() || is_hex || word.bytes().any(|byte| byte.is_ascii_digit())
}

/// Returns whether a line has a word with which programs report trouble, such as `error`.
pub fn is_complaint(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    COMPLAINTS.iter().any(|word| line.contains(word))
}

/// Returns a line without its time and its colours. For a JSON line, the result begins with the
/// level and the message.
pub fn message_of(line: &str) -> String {
    let line = &*without_colours(line);
    let from_json = serde_json::from_str(line).ok().and_then(message_of_fields);
    from_json.unwrap_or_else(|| without_time(line).to_owned())
}

/// Removes the escape sequences with parameters (ECMA-48: CSI), each of which ends with a letter.
pub fn without_colours(line: &str) -> Cow<'_, str> {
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
    fn a_pattern_has_the_words_of_its_line_and_matches_it() {
        for (line, expected) in [
            (
                "2026-12-20 08:12:13.123 UTC [12] LOG:  redo starts at 0/1A2B",
                "LOG.*redo starts at",
            ),
            (
                r#"{"level":"info","msg":"saved \"x\" to /tmp/a/b (3 MB) at last","to":"n"}"#,
                "saved.*x.*to.*MB.*at last",
            ),
            (
                r#"level=warn msg="leader lost" id=7"#,
                "level.*warn msg.*leader lost.*id",
            ),
            ("a b c d e f g h i j", "a b c d e f g h"),
        ] {
            let pattern = pattern_of(line).unwrap();
            assert_eq!(pattern, expected);
            assert!(regex_lite::Regex::new(&pattern).unwrap().is_match(line));
        }
        assert_eq!(pattern_of("INFO 17 c45"), None);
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
