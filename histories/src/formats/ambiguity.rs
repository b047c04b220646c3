//! Questions about a file, with the flags of each answer.

use super::fields::{IgnoredFields, OpRecord};
use super::ignored::{Column, columns};
use super::source::ParseError::Ambiguous;
use super::source::{ParseResult, Position};
use super::times;
use crate::escape::shell_flag;
use crate::{Value, objects, synonyms};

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
    let answers = answers.iter().map(|all| field_flags(all.iter().copied()));
    Err(Ambiguous(place, question.to_owned(), answers.collect()))
}

pub(super) fn field_flags<'a>(meanings: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let flag = |(name, known)| shell_flag("--field", format!("{name}={known}"));
    meanings.into_iter().map(flag).collect::<Vec<_>>().join(" ")
}

/// Asks which of these fields has a meaning, if there are any. `may_be_none` adds that answer.
fn ask_which(
    place: Position,
    question: &str,
    names: &[&str],
    meaning: &str,
    may_be_none: bool,
) -> ParseResult<()> {
    let mut answers: Vec<_> = names
        .iter()
        .take(4)
        .map(|name| vec![(*name, meaning)])
        .collect();
    answers.extend(may_be_none.then(|| names.iter().map(|name| (*name, "none")).collect()));
    match names {
        [] => Ok(()),
        _ => ask_fields(place, question, &answers),
    }
}

/// Asks for the field with the value or the answer that no `f` has.
pub(super) fn ask_for_value(records: &[OpRecord], f: &str, place: Position) -> ParseResult<()> {
    let mut fields = columns(records);
    let is_of_f = |(at, _): &(usize, &Value)| records[*at].f == f;
    fields.retain(|it| {
        objects::is_known(f) && it.cells.iter().any(is_of_f) && !it.name.ends_with(".answer")
    });
    // A field that other operations lack is more likely.
    fields.sort_by_key(|it| it.cells.len() == records.len());
    let (what, known) = match objects::is_query(f) {
        true => ("an answer", "result"),
        false => ("a value", "value"),
    };
    let shown: Vec<String> = fields.iter().take(4).map(Column::describe).collect();
    let question = format!(
        "no {f} has {what}; is it in one of these fields: {}?",
        shown.join(", ")
    );
    let names: Vec<&str> = fields.iter().map(|it| it.name).collect();
    ask_which(place, &question, &names, known, true)
}

/// Asks which of a record's fields are its times.
pub(super) fn ask_for_times(place: Position, fields: &IgnoredFields) -> ParseResult<()> {
    let times = fields
        .iter()
        .filter(|(_, value)| times::parse_time(value).is_some());
    let mut times: Vec<_> = times.collect();
    // Dates, fractions and large numbers are more likely than small numbers.
    let is_likely = |(name, value): &&(String, Value)| {
        !matches!(value, Value::Int(..100_000_000)) || times::is_time_field(name)
    };
    if times.iter().any(is_likely) {
        times.retain(is_likely);
    }
    let names: Vec<&str> = times.iter().map(|(name, _)| &**name).collect();
    let both = |[one, other]: [_; 2]| vec![(names[one], "start"), (names[other], "end")];
    let answers: Vec<_> = match names[..] {
        [] => return Ok(()),
        [one] => {
            let question = format!(
                "operations have one time; is `{one}` their start, their end, or both (instant)?"
            );
            return ask_fields(
                place,
                &question,
                &["start", "end", "instant"].map(|it| vec![(one, it)]),
            );
        }
        _ => (1..names.len().min(5))
            .flat_map(|at| [[at - 1, at], [at, at - 1]])
            .map(both)
            .collect(),
    };
    let question = format!(
        "operations have no start time; which of the fields `{}` is the start, and which the end?",
        names.join("`, `")
    );
    ask_fields(place, &question, &answers)
}

/// Asks which field tells when operations ended, if one may.
pub(super) fn ask_for_ends(records: &[OpRecord], place: Position) -> ParseResult<()> {
    let is_time =
        |it: &&Column| !it.repeats() && it.cells.iter().any(|it| times::parse_time(it.1).is_some());
    let fields = columns(records);
    let names: Vec<&str> = fields.iter().filter(is_time).map(|it| it.name).collect();
    ask_which(
        place,
        "no operation has an end; which field is it, if any?",
        &names,
        "end",
        true,
    )
}

/// Asks which of a record's fields names the operation, if one may.
pub(super) fn ask_for_function(place: Position, fields: &IgnoredFields) -> ParseResult<()> {
    let words = fields
        .iter()
        .filter_map(|(name, value)| Some((&**name, value.as_text()?)));
    let mut words: Vec<_> = words.filter(|(_, word)| !word.contains(' ')).collect();
    if words.iter().any(|(_, word)| objects::is_known(word)) {
        words.retain(|(_, word)| objects::is_known(word));
    }
    let names: Vec<&str> = words.into_iter().map(|(name, _)| name).collect();
    let question = "operations have no name, such as read or write; which field is it?";
    ask_which(place, question, &names, "op", false)
}

/// Asks which field says who did what, if one may.
pub(super) fn ask_for_clients(records: &[OpRecord], place: Position) -> ParseResult<()> {
    let question =
        "operations overlap, so they come from several clients; which field names the client?";
    ask_which(place, question, &client_fields(records), "client", false)
}

/// The ignored fields that may name the client, the likely ones first.
pub(super) fn client_fields(records: &[OpRecord]) -> Vec<&str> {
    let is_likely = |it: &Column| synonyms::matches("client", "field", it.name);
    let mut fields = columns(records);
    fields.retain(|it| it.has_names() && (is_likely(it) || it.values.len() > 1 && it.repeats()));
    fields.sort_by_key(|it| !is_likely(it));
    fields.iter().map(|it| it.name).collect()
}
