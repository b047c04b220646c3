//! Questions about a file, with the flags of each answer.

use super::source::ParseError::Ambiguous;
use super::source::{ParseResult, Position};
use crate::escape::shell_flag;

/// Longer texts are no words to ask for.
const WORD_MAX: usize = 60;

/// As much of a text as is asked for.
pub(super) fn truncate(text: &str) -> &str {
    let end = text.char_indices().nth(WORD_MAX);
    &text[..end.map_or(text.len(), |(at, _)| at)]
}

/// Asks what a word means.
pub(super) fn ask_outcome<T>(place: Position, of: &str, word: &str) -> ParseResult<T> {
    let brief = truncate(word);
    let answers =
        ["ok", "fail", "info"].map(|kind| shell_flag("--outcome", format!("{brief}={kind}")));
    let question = format!(
        "{of} `{brief}`; does this mean that the operation took effect (ok), that it never did \
         (fail), or that its outcome is unknown (info)?"
    );
    Err(Ambiguous(place, question, answers.into()))
}

/// Asks what operations are that have numbers, or true and false, for names.
pub(super) fn ask_operations<T>(place: Position, names: &[String]) -> ParseResult<T> {
    let all: &[&[&str]] = match names.len() {
        1 => &[&["read"], &["write"], &["cas"], &["append"]],
        2 => &[&["read", "write"], &["write", "read"]],
        _ => &[
            &["get", "put", "append", "delete"],
            &["read", "write", "cas", "append"],
        ],
    };
    let flag = |(name, known): (&String, &&str)| shell_flag("--op", format!("{name}={known}"));
    let answer = |known: &&[&str]| {
        let flags: Vec<String> = names.iter().zip(*known).map(flag).collect();
        flags.join(" ")
    };
    let question = format!(
        "operations are called {}; what do they do? You can also give other names, such as enqueue",
        names.join(" and ")
    );
    Err(Ambiguous(place, question, all.iter().map(answer).collect()))
}

/// Fields, each with what it would mean.
type FieldFlags<'a> = Vec<(&'a str, &'a str)>;

/// Asks what fields are.
pub(super) fn ask_fields<T>(
    place: Position,
    question: &str,
    answers: &[FieldFlags<'_>],
) -> ParseResult<T> {
    let flag = |(name, known): &(&str, &str)| shell_flag("--field", format!("{name}={known}"));
    let answers = answers.iter().map(|all| {
        let flags: Vec<String> = all.iter().map(flag).collect();
        flags.join(" ")
    });
    Err(Ambiguous(place, question.to_owned(), answers.collect()))
}
