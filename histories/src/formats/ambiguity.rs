//! Builds the questions for the user when a log of another tool cannot be imported without help.
//!
//! The import knows the usual names of fields. A field with any other name is *ignored*. If
//! something essential is then missing, an ignored field probably holds it:
//!
//! ```text
//! {"op": "write", "paid_in": 7, "start": 1, "end": 2}
//!
//! question:  no write has a value; is it in one of these fields: paid_in …?
//! answers:   --field paid_in=value
//!            --field paid_in=none
//! ```
//!
//! Each question is returned as the error `Ambiguous`, with its answers. An answer is a list of
//! flags, and `--field NAME=none` confirms that a field means nothing. A function that returns
//! `ParseResult<T>` always asks. One that returns `ParseResult<()>` gives `Ok` if it finds no field
//! to offer. A `Column` holds the values of one ignored field in all records.

use super::fields::{IgnoredFields, OpRecord};
use super::ignored::{Column, columns};
use super::source::ParseError::Ambiguous;
use super::source::{ParseResult, Position};
use super::times;
use crate::{Answer, Choice, Kind, Value, objects, synonyms};

/// The maximum number of characters of a word that a question quotes.
const WORD_MAX: usize = 60;

/// The maximum number of fields, or pairs of fields, that a question offers.
const OFFERED_MAX: usize = 4;

/// Cuts a text to `WORD_MAX` characters.
pub(super) fn truncate(text: &str) -> &str {
    let end = text.char_indices().nth(WORD_MAX);
    &text[..end.map_or(text.len(), |(at, _)| at)]
}

/// Returns the beginning of a value as JSON.
pub(super) fn abbreviate(value: &Value) -> String {
    truncate(&value.to_string()).to_owned()
}

/// Asks which outcome a word means: ok, fail or info. `lead_in` is the beginning of the question,
/// which says where the word was found.
pub(super) fn ask_outcome<T>(place: Position, lead_in: &str, word: &str) -> ParseResult<T> {
    let brief = truncate(word);
    let kinds = [Kind::Ok, Kind::Fail, Kind::Info];
    let answers = kinds.map(|kind| Choice::Outcome(brief.to_owned(), kind).into());
    let question = format!(
        "{lead_in} `{brief}`; does this mean that the operation took effect (ok), that it never did \
         (fail), or that its outcome is unknown (info)?"
    );
    Err(Ambiguous(place, question, answers.into()))
}

/// Asks what operations do, if the file names them by numbers or booleans, as in `"op": 0`. `names`
/// has up to four such names.
pub(super) fn ask_operations<T>(place: Position, names: &[String]) -> ParseResult<T> {
    // Each guess becomes one answer, which pairs the names with these operations in order.
    let guesses: &[&[&str]] = match names.len() {
        1 => &[&["read"], &["write"], &["cas"], &["append"]],
        2 => &[&["read", "write"], &["write", "read"]],
        _ => &[
            &["get", "put", "append", "delete"],
            &["read", "write", "cas", "append"],
        ],
    };
    let answer = |guess: &&[&str]| {
        let pairs = names.iter().zip(*guess);
        Answer::from_iter(pairs.map(|(name, operation)| Choice::operation(name, operation)))
    };
    let question = format!(
        "operations are called {}; what do they do? You can also give other names, such as enqueue",
        names.join(" and ")
    );
    Err(Ambiguous(
        place,
        question,
        guesses.iter().map(answer).collect(),
    ))
}

pub(super) fn field_answer(name: &str, meaning: &str) -> Answer {
    Choice::field(name, meaning).into()
}

pub(super) fn fields_answer<'a>(meanings: impl IntoIterator<Item = (&'a str, &'a str)>) -> Answer {
    let meanings = meanings.into_iter();
    meanings.map(|(name, it)| Choice::field(name, it)).collect()
}

/// Asks which of the `meanings` the field `name` has.
pub(super) fn ask_meaning<T>(
    at: Position,
    text: &str,
    name: &str,
    meanings: &[&str],
) -> ParseResult<T> {
    let answers = meanings.iter().map(|meaning| field_answer(name, meaning));
    Err(Ambiguous(at, text.to_owned(), answers.collect()))
}

/// Asks which of the fields `names` has this `meaning`, such as `end`. Asks nothing without fields.
fn ask_which(place: Position, question: &str, names: &[&str], meaning: &str) -> ParseResult<()> {
    if names.is_empty() {
        return Ok(());
    }
    // Also offer "none of them", unless the import cannot go on without the field. It needs the
    // name of each operation, and the clients if operations overlap.
    let may_be_none = !matches!(meaning, "op" | "client");
    let none = may_be_none.then(|| fields_answer(names.iter().map(|name| (*name, "none"))));
    let answers = names
        .iter()
        .take(OFFERED_MAX)
        .map(|name| field_answer(name, meaning));
    let answers = answers.chain(none).collect();
    Err(Ambiguous(place, question.to_owned(), answers))
}

/// Asks which field holds the value or the response, when no operation named `f` has one.
pub(super) fn ask_for_value(records: &[OpRecord], f: &str, place: Position) -> ParseResult<()> {
    let mut fields = columns(records);
    // A cell of a column is a value, with the index of its record.
    let is_of_f = |(record, _): &(usize, &Value)| records[*record].f == f;
    // The import itself adds a pseudo-field such as `delete.answer`, for responses that it does not
    // check. That is not a field of the file, so do not offer it.
    let may_hold = |it: &Column| it.cells.iter().any(is_of_f) && !it.name.ends_with(".answer");
    // For an operation that no built-in object knows, no field remains, so nothing is asked.
    fields.retain(|it| objects::is_known(f) && may_hold(it));
    // A field that every record has is less likely to belong to `f`, so it comes last.
    fields.sort_by_key(|it| it.cells.len() == records.len());
    // The missing thing in words, and as `--field` calls it.
    let (what, meaning) = match objects::is_query(f) {
        true => ("a response", "result"),
        false => ("a value", "value"),
    };
    let shown: Vec<String> = fields
        .iter()
        .take(OFFERED_MAX)
        .map(Column::describe)
        .collect();
    let shown = shown.join(", ");
    let question = format!("no {f} has {what}; is it in one of these fields: {shown}?");
    let names: Vec<&str> = fields.iter().map(|it| it.name).collect();
    ask_which(place, &question, &names, meaning)
}

/// Returns the names of the fields whose value `fits`. If some of them are also likely, returns
/// only those.
fn candidates(
    fields: &IgnoredFields,
    fits: fn(&Value) -> bool,
    is_likely: fn(&str, &Value) -> bool,
) -> Vec<&str> {
    let fitting = fields.iter().filter(|(_, value)| fits(value));
    let has_likely = fitting.clone().any(|(name, value)| is_likely(name, value));
    let best = fitting.filter(|(name, value)| !has_likely || is_likely(name, value));
    best.map(|(name, _)| &**name).collect()
}

/// Asks which of a record's fields are its times.
pub(super) fn ask_for_times(place: Position, fields: &IgnoredFields) -> ParseResult<()> {
    let is_time = |value: &Value| times::parse_time(value).is_some();
    // A whole number below 100 million is too small for a Unix time, and may be an id or a value.
    // So it is likely only if the field's name suggests a time.
    let is_likely = |name: &str, value: &Value| {
        !matches!(value, Value::Int(..100_000_000)) || times::is_time_field(name)
    };
    let names = candidates(fields, is_time, is_likely);
    if let [one] = names[..] {
        let question = format!(
            "operations have one time; is `{one}` their start, their end, or both (instant)?"
        );
        return ask_meaning(place, &question, one, &["start", "end", "instant"]);
    }
    let answer = |start, end| fields_answer([(start, "start"), (end, "end")]);
    // Offer neighbouring fields as start and end, in both orders.
    let neighbours = names.windows(2).take(OFFERED_MAX);
    let answers = neighbours.flat_map(|it| [answer(it[0], it[1]), answer(it[1], it[0])]);
    let question = format!(
        "operations have no start time; which of the fields `{}` is the start, and which the end?",
        names.join("`, `")
    );
    match names[..] {
        [] => Ok(()),
        _ => Err(Ambiguous(place, question, answers.collect())),
    }
}

/// Asks which field holds the end times of operations, if there is a candidate.
pub(super) fn ask_for_ends(records: &[OpRecord], place: Position) -> ParseResult<()> {
    // End times seldom recur, so a field that has any value twice is not offered.
    let is_time =
        |it: &&Column| !it.repeats() && it.cells.iter().any(|it| times::parse_time(it.1).is_some());
    let fields = columns(records);
    let names: Vec<&str> = fields.iter().filter(is_time).map(|it| it.name).collect();
    let question = "no operation has an end; which field is it, if any?";
    ask_which(place, question, &names, "end")
}

/// Asks which of a record's fields names the operation, if there is a candidate.
pub(super) fn ask_for_function(place: Position, fields: &IgnoredFields) -> ParseResult<()> {
    let is_word = |value: &Value| value.as_text().is_some_and(|word| !word.contains(' '));
    let names = candidates(fields, is_word, |_, it| objects::is_known(&it.to_text()));
    let question = "operations have no name, such as read or write; which field is it?";
    ask_which(place, question, &names, "op")
}

/// Asks which field names the client, if there is a candidate.
pub(super) fn ask_for_clients(records: &[OpRecord], place: Position) -> ParseResult<()> {
    let question =
        "operations overlap, so they come from several clients; which field names the client?";
    ask_which(place, question, &client_fields(records), "client")
}

/// The ignored fields that may name the client, the likely ones first.
pub(super) fn client_fields(records: &[OpRecord]) -> Vec<&str> {
    let is_likely = |it: &Column| synonyms::matches("client", "field", it.name);
    let mut fields = columns(records);
    // There are several clients, and each makes several calls. `values` are the distinct values.
    let varies_like_clients = |it: &Column| it.values.len() > 1 && it.repeats();
    // `has_names` means that all values are texts or whole numbers.
    fields.retain(|it| it.has_names() && (is_likely(it) || varies_like_clients(it)));
    fields.sort_by_key(|it| !is_likely(it));
    fields.iter().map(|it| it.name).collect()
}
