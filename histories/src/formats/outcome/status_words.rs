//! Translates the statuses in an imported log, such as `timeout` or `409`, into outcomes. `fail`
//! means that the operation certainly never happened. Anything that leaves a doubt, such as a
//! timeout, is `info`.
//!
//! A `Vocabulary` works on three levels. `classify` takes one text. `classify_field` takes one
//! field, whose name matters too: 5 in `grpc_code` differs from 5 in `exit_code`. `combine` takes
//! all status fields of a call.
//!
//! The user's flags ([`Meanings`]) come first. Other words are looked up in `words.txt`, whose
//! lines have the form `LIST GROUP: WORDS`, as in `outcome info: timeout cancelled`. The lookup
//! uses the *plain* form of a text: in lower case, with only its letters and digits. These lists
//! matter here:
//!
//! | list | holds |
//! |---|---|
//! | `outcome` | whole words, grouped by their outcome |
//! | `part` | phrases that give an outcome within a longer message, such as `deadline` |
//! | `absent` | whole words (`word`) and phrases (`part`) for "not found" |
//! | `nothing` | words for an empty value, such as `null` |
//! | `noerror` | words by which an error field says that there was no error |
//!
//! Each level returns a `Meaning`, and several of its variants sound alike:
//!
//! | status | `Meaning` | says |
//! |---|---|---|
//! | `timeout` | `Outcome(Info)` | the outcome, here that it is unknown |
//! | `false` | `Wrong(Fail)` | that something went wrong; another field may know better |
//! | `404` | `Absent` | that the key or element does not exist |
//! | `null` | `Nothing` | nothing about the outcome |
//! | `LIMBO` | `Unknown` | something that the import does not recognise |
//!
//! If the outcome depends on an unrecognised word, the import stops and asks the user.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::Deserialize;

use super::Meanings;
use crate::formats::ambiguity::{ask_outcome, truncate};
use crate::formats::fields::is_cas;
use crate::formats::source::{ParseResult, Position};
use crate::synonyms::{self, normalize};
use crate::{Kind, Value, objects};

/// The kind of a status field. The variants are named after the lists in `words.txt`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StatusKind {
    /// A word for the outcome.
    Status,
    /// A flag that the operation took effect.
    Ok,
    /// A flag that the operation failed.
    Fail,
    /// A flag that the outcome is unknown, such as `timed_out`.
    Info,
    /// A field such as `timeout`. If it is `true`, time ran out. A number is only the call's time
    /// limit, and says nothing about the outcome.
    Limit,
    Http,
    Grpc,
    /// The five characters of an SQLSTATE.
    SqlState,
    /// A code for which only zero means success.
    Zero,
    /// The error, if there was one.
    Error,
    /// A flag that the key or the element was found.
    Found,
    /// A flag that the request had been executed before, and the response only repeats the result.
    Replayed,
}

/// A field that says something about how an operation ended.
#[derive(Clone, Debug)]
pub struct StatusField {
    pub kind: StatusKind,
    pub name: String,
    pub value: Value,
}

impl StatusField {
    pub fn new(kind: StatusKind, name: &str, value: Value) -> Self {
        let name = name.to_owned();
        StatusField { kind, name, value }
    }

    pub fn error(&self) -> Option<String> {
        let is_error = self.kind == StatusKind::Error && self.value != Value::Null;
        let text = is_error.then(|| self.value.to_text());
        text.filter(|text| !is_nothing(text))
    }

    /// Returns true for `"swapped":true`, and for its counterparts on a lock, `acquired` and
    /// `granted`.
    pub fn says_swapped(&self) -> bool {
        self.kind == StatusKind::Ok
            && self.value == Value::Bool(true)
            && is_specific_to_operations(&self.name)
    }

    /// Returns whether the response was replayed, if the field says so.
    pub fn replayed(&self) -> Option<bool> {
        let is_no = matches!(self.value, Value::Bool(false) | Value::Null | Value::Int(0));
        (self.kind == StatusKind::Replayed).then_some(!is_no)
    }
}

/// The meaning of a status word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    Outcome(Kind),
    /// The field is empty, or says nothing about the outcome.
    Nothing,
    /// There was nothing there to read, or to change.
    Absent,
    /// A vague failure, such as `false` or `error`. Other fields may give a more exact outcome.
    Wrong(Kind),
    /// An unrecognised word. This is not an unknown outcome, which is `Outcome(Kind::Info)`.
    Unknown,
}

/// Keeps only the status fields that apply to the operation `f`.
///
/// A field such as `found` is a status only for a read, and is removed for any other operation. For
/// a delete or a set's `contains`, it is really the response, so it is returned.
pub fn retain_statuses(statuses: &mut Vec<StatusField>, f: &str) -> Option<StatusField> {
    statuses.retain(|status| is_about(&status.name, f));
    let is_found = |status: &StatusField| status.kind == StatusKind::Found;
    if !statuses.iter().any(is_found) || objects::is_query(f) {
        return None;
    }

    let is_answer = matches!(objects::canonical_name(objects::SET, f), Some("contains"))
        || objects::canonical_name(objects::KV, f) == Some("delete");
    let found = statuses.extract_if(.., |it| is_found(it)).last();
    found.filter(|_| is_answer)
}

/// Returns true if only some operations set a field of this name, as with `swapped`.
pub(super) fn is_specific_to_operations(field: &str) -> bool {
    // Any other field applies to every operation, even to one without a name.
    !is_about(field, "")
}

/// Returns true if a status field applies to the operation `f`. A Go program logs one struct for
/// all operations, so every write may have `"swapped":false`. That must not make the write fail.
fn is_about(field: &str, f: &str) -> bool {
    match &*normalize(field) {
        "swapped" => is_cas(f),
        "acquired" | "granted" => {
            let f = normalize(f);
            !f.contains("unlock") && (f.contains("lock") || f.contains("acquire"))
        }
        _ => true,
    }
}

/// Returns true if a message says that the requested key or element does not exist.
fn means_not_found(plain: &str) -> bool {
    let has_phrase = |(group, phrase)| group == "part" && plain.contains(phrase);
    // The words in `way` name things that are looked up on the way to the object, such as a leader
    // or a host. "Leader not found" says nothing about the key.
    let is_about_way = || synonyms::words_in("way").any(|(_, part)| plain.contains(part));
    let is_whole_word = synonyms::means("absent", "word", plain);
    is_whole_word || (synonyms::words_in("absent").any(has_phrase) && !is_about_way())
}

/// Returns true for an empty text, or a word for an empty value, such as `null` or `N/A`.
pub fn is_nothing(text: &str) -> bool {
    let text = text.trim();
    text.is_empty()
        // The words for nothing are short, so skip the look-up for a long text.
        || text.len() < 12 && synonyms::means("nothing", "word", &text.to_ascii_lowercase())
}

pub(super) fn is_no(text: &str) -> bool {
    matches!(&*normalize(text), "false" | "no" | "f" | "n" | "0")
}

/// Looks a normalised word up in the table of outcomes.
fn outcome_word(plain: &str) -> Option<Kind> {
    synonyms::meaning("outcome", plain).map(kind_of)
}

/// Returns the outcome that a group in `words.txt` is named after.
fn kind_of(group: &str) -> Kind {
    Kind::named(group).unwrap_or(Kind::Info)
}

fn http_outcome(number: i64) -> Option<Kind> {
    Some(match number {
        // 202 means accepted, and perhaps done later. 303 points to another page for the outcome.
        202 | 303 => Kind::Info,
        200..300 => Kind::Ok,
        // After a timeout or a closed connection, the request may still have taken effect.
        408 | 499 => Kind::Info,
        300..500 | 501 | 505 => Kind::Fail,
        100..200 | 500..600 => Kind::Info,
        _ => return None,
    })
}

/// Returns true for the HTTP codes that are in common use. This decides whether an unlabelled
/// number may be a code at all, so it is narrower than `http_outcome`, which interprets a known
/// status.
pub(super) fn is_http(number: i64) -> bool {
    matches!(number, 200..=208 | 226 | 300..=308 | 400..=418 | 421..=431 | 451 | 499 | 500..=511)
}

/// Returns the outcome of an SQLSTATE, by its class of two characters, with a few exceptions.
fn sql_state(text: &str) -> Option<Kind> {
    let is_code_byte = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
    let has_digit = text.bytes().any(|byte| byte.is_ascii_digit());
    if text.len() != 5 || !text.bytes().all(is_code_byte) || !has_digit {
        return None;
    }
    Some(match (text, &text[..2]) {
        // The statement's completion is unknown, or the server was shut down or has crashed.
        ("40003" | "57P01" | "57P02", _) => Kind::Info,
        // The connection was never established.
        ("08001" | "08004", _) => Kind::Fail,
        // Success, and success with a warning.
        (_, "00" | "01") => Kind::Ok,
        // Errors of the connection, the system, the server's internals and the driver.
        (_, "08" | "58" | "XX" | "HY") => Kind::Info,
        // The server refused the statement: for example, for bad data (22), a constraint (23), a
        // rollback (40), its syntax (42), or a lack of resources (53).
        (
            _,
            "21" | "22" | "23" | "25" | "27" | "28" | "40" | "42" | "44" | "53" | "54" | "55"
            | "57",
        ) => Kind::Fail,
        _ => return None,
    })
}

/// Returns the outcome of a longer message. `plain` is the plain form of `text`. The first of these
/// that the message has decides:
///
/// 1. an SQLSTATE;
/// 2. an HTTP code;
/// 3. a gRPC code;
/// 4. a telling phrase, such as `deadline`;
/// 5. the name of an error, at its beginning.
fn message_outcome(text: &str, plain: &str) -> Option<Kind> {
    if let Some((_, state)) = text.split_once("SQLSTATE") {
        let state = state.chars().filter(char::is_ascii_alphanumeric).take(5);
        return sql_state(&state.collect::<String>());
    }

    // `HTTP/1.1 409 Conflict`, `409 Conflict`, `status code 409`.
    let may_be_http = text.starts_with(|first: char| first.is_ascii_digit())
        || plain.starts_with("http")
        || plain.starts_with("status");
    let ends_word =
        |letter: char| !letter.is_ascii_alphanumeric() && letter != '.' && letter != '/';
    let mut numbers = text.split(ends_word).filter(|word| word.len() == 3);
    if may_be_http && let Some(kind) = numbers.find_map(|word| http_outcome(word.parse().ok()?)) {
        return Some(kind);
    }

    // `rpc error: code = Aborted desc = …`
    if let Some((_, code)) = text.split_once("code = ")
        && let Some(kind) = outcome_word(&normalize(code.split(' ').next()?))
    {
        return Some(kind);
    }

    if let Some((group, phrase)) = synonyms::words_in("part").find(|(_, it)| plain.contains(it)) {
        // `fail` must be certain. So a phrase for it does not count if the rest of the message has
        // a word from the list `doubt`, as in `no conflict` or `aborted after send`.
        let mut words = text.split(|letter: char| !letter.is_alphanumeric());
        let is_doubted = words.any(|word| {
            let word = self::normalize(word);
            synonyms::means("doubt", "word", &word) && !phrase.contains(&word)
        });
        return (group != "fail" || !is_doubted).then(|| kind_of(group));
    }

    // A name such as `StatusCode.ABORTED` or `java.io.EOFException: …`. A sentence with spaces
    // before the colon may say anything.
    let name = text.split([':', '(']).next()?.trim();
    let name = self::normalize(name.rsplit('.').next().filter(|name| !name.contains(' '))?);
    let without = |suffix| name.strip_suffix(suffix);
    let name = without("exception").or(without("error")).unwrap_or(&name);
    // The list `bare` has words such as `failed`, which say too little if they only begin a longer
    // message.
    outcome_word(name).filter(|kind| *kind != Kind::Ok && !synonyms::means("bare", "word", name))
}

/// Classifies the status words of a file, and remembers the outcome that each was taken for.
#[derive(Debug, Default)]
pub struct Vocabulary {
    pub meanings: Rc<Meanings>,
    /// The first few words that counted as `fail` or `info`, for the note in `summary`.
    classified_words: BTreeSet<(Kind, String)>,
    /// A word with the outcome that it has in the current call only. `resolve_outcomes` sets it
    /// from a flag such as `--outcome write:timeout=fail`.
    pub(super) of_call: Option<(String, Kind)>,
    /// The word whose usual meaning made the current call fail. If those failures turn out to be
    /// implausible, the user gets a question about this word.
    pub(super) refusal: Option<String>,
}

/// The number of words that a note lists with their outcomes.
const SHOWN_MAX: usize = 8;

impl Vocabulary {
    pub fn new(meanings: Meanings) -> Self {
        Vocabulary {
            meanings: meanings.into(),
            ..Vocabulary::default()
        }
    }

    /// Returns a note if the user named a field that no record has.
    pub fn unused_note(&self, names: &[String]) -> Option<String> {
        let names: BTreeSet<_> = names.iter().map(|name| normalize(name)).collect();
        let mut fields = self.meanings.fields.keys();
        // A name such as `delete.answer` stands for a response. Like the fields of nested objects,
        // it is not among `names`, so assume that it exists.
        let is_used = |name: &String| names.contains(name) || name.ends_with("answer");
        // `--field NAME=none` only ignores a field, so it does no harm if there is none.
        let name = fields.find(|it| !is_used(it) && self.meanings.fields[*it] != "none")?;
        Some(format!(
            "no record has a field `{name}`, so --field says nothing of it"
        ))
    }

    pub fn knows_field(&self, name: &str) -> bool {
        self.meanings.field(name) != Some("none") && self.meanings.role(name).is_some()
    }

    /// Returns the operation that the user declared for the file's name `word`.
    pub fn operation(&self, word: &str) -> Option<&str> {
        self.meanings.operations.get(word).map(String::as_str)
    }

    /// Returns the outcome that the user has given this word with `--outcome`, if any.
    pub fn user_outcome(&self, word: &str) -> Option<Kind> {
        if let Some((marked, kind)) = &self.of_call
            && *marked == word.to_lowercase()
        {
            return Some(*kind);
        }

        let words = &self.meanings.words;
        let word = (!words.is_empty()).then(|| normalize(truncate(word)))?;
        words.get(&word).copied()
    }

    /// Classifies a text that says how an operation ended.
    pub fn classify(&mut self, text: &str) -> Meaning {
        if let Some(kind) = self.user_outcome(text) {
            return Meaning::Outcome(kind);
        }
        if let Some(kind) = Kind::named(text).filter(|kind| *kind != Kind::Invoke) {
            return Meaning::Outcome(kind);
        }
        if is_nothing(text) {
            return Meaning::Nothing;
        }
        let plain = normalize(text);
        match &*plain {
            "false" | "no" | "f" | "n" | "failed" | "failure" => return Meaning::Wrong(Kind::Fail),
            "error" | "exception" => return Meaning::Wrong(Kind::Info),
            word if means_not_found(word) => return Meaning::Absent,
            _ => {}
        }
        let kind = outcome_word(&plain)
            .or_else(|| http_outcome(text.trim().parse().ok()?))
            .or_else(|| sql_state(text.trim()))
            .or_else(|| message_outcome(text, &plain));
        self.remember(text, kind)
    }

    /// Classifies a status field, by its kind and its value. The kind decides what a yes, a no or a
    /// number means. Most other values are classified as texts.
    pub(super) fn classify_field(&mut self, field_kind: StatusKind, value: &Value) -> Meaning {
        if *value == Value::Null {
            return Meaning::Nothing;
        }
        if field_kind == StatusKind::Status
            && let Some(word @ ("ok" | "fail" | "info")) = value.as_text()
        {
            return self.classify(word);
        }

        let text = value.to_text();
        if let Some(kind) = self.user_outcome(&text) {
            return Meaning::Outcome(kind);
        }
        if is_nothing(&text) {
            return Meaning::Nothing;
        }
        let number = text.trim().parse::<i64>().ok();
        let yes_or_no = match (value, number) {
            (Value::Bool(yes_or_no), _) => Some(*yes_or_no),
            (_, Some(0)) => Some(false),
            (_, Some(1)) => Some(true),
            (_, Some(_)) => None,
            _ if is_no(&text) => Some(false),
            _ => matches!(&*normalize(&text), "true" | "yes" | "t" | "y").then_some(true),
        };

        // `outcome` is `None` for a code that is not recognised.
        let outcome = match (field_kind, yes_or_no, number) {
            (StatusKind::Replayed, ..) => return Meaning::Nothing,
            // `timeout: true` says that time ran out. Any number, even 1, is a time limit.
            (StatusKind::Limit, Some(true), None) => Some(Kind::Info),
            (StatusKind::Limit, ..) => return Meaning::Nothing,
            // A number above 1 counts the nodes that applied the operation, or names one.
            (StatusKind::Ok, None, Some(number)) if number > 1 => return Meaning::Nothing,
            (StatusKind::Error, Some(false), _) => return Meaning::Nothing,
            // `error: true` does not say whether the operation took effect.
            (StatusKind::Error, Some(true), _) => return Meaning::Outcome(Kind::Info),
            (StatusKind::Error, ..) => return self.classify_error(value, &text),
            // In a general status, 0 and 1 may be codes of any meaning, so they are no yes or no.
            (StatusKind::Ok, Some(true), _) | (StatusKind::Status, Some(true), None) => {
                Some(Kind::Ok)
            }
            (StatusKind::Ok, Some(false), _) | (StatusKind::Status, Some(false), None) => {
                return Meaning::Wrong(Kind::Fail);
            }
            (StatusKind::Fail, Some(true), _) => Some(Kind::Fail),
            (StatusKind::Info, Some(true), _) => Some(Kind::Info),
            // A flag that is not set says nothing. A number other than 0 or 1 is something else,
            // such as a time limit.
            (StatusKind::Fail | StatusKind::Info, Some(false), _)
            | (StatusKind::Fail | StatusKind::Info, _, Some(_)) => return Meaning::Nothing,
            (StatusKind::Found, Some(false), _) => return Meaning::Absent,
            (StatusKind::Found, ..) => return Meaning::Nothing,
            // gRPC's code 5 is `NOT_FOUND`.
            (StatusKind::Grpc, _, Some(5)) => return Meaning::Absent,
            (StatusKind::Grpc, _, Some(number)) => {
                // The list `grpc` has the names of the codes, in the order of their numbers.
                let code = |number| synonyms::words_in("grpc").nth(number);
                let word = usize::try_from(number).ok().and_then(code);
                word.and_then(|(_, word)| outcome_word(word))
            }
            (StatusKind::SqlState, _, Some(number)) => sql_state(&format!("{number:05}")),
            (StatusKind::Zero, _, Some(0)) => Some(Kind::Ok),
            (StatusKind::Zero, _, Some(number)) => http_outcome(number).or(Some(Kind::Info)),
            _ => return self.classify(&text),
        };
        self.remember(&text, outcome)
    }

    /// Classifies the value of an error field. In a list or an object, the first element with a
    /// definite outcome decides, or else the last one that says anything.
    fn classify_error(&mut self, value: &Value, text: &str) -> Meaning {
        let inner: Vec<&Value> = match value {
            Value::List(all) => all.iter().collect(),
            // JavaScript and Go print an error as `{}`.
            Value::Map(all) if all.is_empty() => return Meaning::Unknown,
            Value::Map(all) => all.values().collect(),
            _ if synonyms::matches("noerror", "word", text) => return Meaning::Nothing,
            _ => return self.classify(text),
        };
        let mut found = Meaning::Nothing;
        for each in inner {
            match self.classify_field(StatusKind::Error, each) {
                Meaning::Nothing => {}
                known @ Meaning::Outcome(_) => return known,
                other => found = other,
            }
        }
        found
    }

    /// Combines all status fields of an operation. They may disagree, so the first rule that
    /// applies wins:
    ///
    /// | the fields have | example | result |
    /// |---|---|---|
    /// | 1. a definite `fail` or `info` | `"status":503` | that outcome |
    /// | 2. a status or an error for "not found" | `"status":404` | `Absent` |
    /// | 3. an error that is `fail` or `info` | `"error":"timeout"` | that outcome |
    /// | 4. an unrecognised error, and no clear success | `"error":"oops"` | `info` |
    /// | 5. a false `found`, and no vague failure | `"found":false` | `Absent` |
    /// | 6. a vague failure | `"ok":false` | its outcome |
    /// | 7. a success | `"status":200` | `ok` |
    /// | 8. an unrecognised word | `"status":"LIMBO"` | an error that asks the user |
    ///
    /// If no field says anything, the result is `Nothing`.
    pub(in crate::formats) fn combine(
        &mut self,
        statuses: &[StatusField],
        place: Position,
    ) -> ParseResult<Meaning> {
        // The outcome of the definite statuses, and that of the vague words for a failure.
        let (mut definite, mut vague) = (None, None);
        let mut error = Meaning::Nothing;
        let (mut says_not_found, mut is_found_flag_false) = (false, false);
        let mut unrecognised = None;
        for StatusField { kind, name, value } in statuses {
            let is_error = *kind == StatusKind::Error;
            let meaning = self.classify_field(*kind, value);
            if matches!(
                meaning,
                Meaning::Outcome(Kind::Fail) | Meaning::Wrong(Kind::Fail)
            ) {
                self.note_refusal(&value.to_text());
            }
            match meaning {
                Meaning::Nothing => {}
                // Among several errors, one with a definite outcome replaces the others.
                known @ Meaning::Outcome(_) if is_error => error = known,
                _ if is_error && error != Meaning::Nothing => {}
                Meaning::Unknown | Meaning::Wrong(_) if is_error => error = Meaning::Unknown,
                // `info` outweighs `fail`, which outweighs `ok`.
                Meaning::Outcome(kind) => definite = definite.max(Some(kind)),
                Meaning::Wrong(kind) => vague = vague.max(Some(kind)),
                Meaning::Absent if *kind == StatusKind::Found => is_found_flag_false = true,
                Meaning::Absent => says_not_found = true,
                Meaning::Unknown => unrecognised = unrecognised.or(Some((name, value))),
            }
        }

        Ok(match (definite, error) {
            // Rules 1 to 3.
            (Some(kind @ (Kind::Fail | Kind::Info)), _) => Meaning::Outcome(kind),
            _ if says_not_found => Meaning::Absent,
            (_, Meaning::Outcome(kind @ (Kind::Fail | Kind::Info))) => Meaning::Outcome(kind),
            // Rule 4: there is no success, or a vague failure contradicts it.
            (None, Meaning::Unknown) => Meaning::Outcome(Kind::Info),
            (Some(_), Meaning::Unknown) if vague.is_some() => Meaning::Outcome(Kind::Info),
            // Rule 5 ranks below rule 2, because a call that went wrong has `"found":false` too.
            _ if is_found_flag_false && vague.is_none() => Meaning::Absent,
            // Rules 6 to 8. `definite` can only be a success here.
            _ => match (vague.or(definite), unrecognised) {
                (Some(kind), _) => Meaning::Outcome(kind),
                (None, None) => Meaning::Nothing,
                (None, Some((name, value))) => {
                    return ask_outcome(place, &format!("`{name}` is"), &value.to_text());
                }
            },
        })
    }

    /// Returns the outcome of a call whose type is `ok`. That type may only mean that the call
    /// returned, as next to `"swapped":false`.
    pub(super) fn outcome_beside_ok(&mut self, statuses: &[StatusField], place: Position) -> Kind {
        let says_outcome =
            |it: &&StatusField| !matches!(it.kind, StatusKind::Error | StatusKind::Found);
        let others = Vec::from_iter(statuses.iter().filter(says_outcome).cloned());
        match self.combine(&others, place) {
            Ok(Meaning::Outcome(kind)) => kind,
            _ => Kind::Ok,
        }
    }

    /// Records the word that made the current call fail, unless its meaning is certain. A specific
    /// word outranks a plain no.
    pub(super) fn note_refusal(&mut self, word: &str) {
        let is_certain = word == "fail" || self.user_outcome(word).is_some();
        // A question must be able to quote the whole word in a flag.
        let is_usable = !is_certain && truncate(word) == word;
        if self.refusal.as_deref().is_none_or(is_no) {
            self.refusal = is_usable.then(|| word.to_owned());
        }
    }

    /// Returns true if a status field other than the error says that nothing was found.
    pub(super) fn is_absent(&mut self, statuses: &[StatusField]) -> bool {
        let mut statuses = statuses.iter().filter(|it| it.kind != StatusKind::Error);
        statuses.any(|it| self.classify_field(it.kind, &it.value) == Meaning::Absent)
    }

    /// Returns the meaning of a word with this outcome, or with none. Keeps the word for `summary`.
    fn remember(&mut self, word: &str, kind: Option<Kind>) -> Meaning {
        let Some(kind) = kind else {
            return Meaning::Unknown;
        };
        if kind != Kind::Ok && self.classified_words.len() <= SHOWN_MAX && truncate(word) == word {
            self.classified_words.insert((kind, word.to_owned()));
        }
        Meaning::Outcome(kind)
    }

    /// Returns a note that says which words were taken for which outcome.
    pub fn summary(&self) -> Option<String> {
        let clause = |(kind, what): (Kind, &str)| {
            let words = self.classified_words.iter().filter(|(it, _)| *it == kind);
            let words: Vec<String> = words.map(|(_, word)| format!("`{word}`")).collect();
            (!words.is_empty()).then(|| format!("{} treated as {what}", words.join(", ")))
        };
        let kinds = [
            (Kind::Fail, "fail (it never took effect)"),
            (Kind::Info, "info (its outcome is unknown)"),
        ];
        let all: Vec<String> = kinds.into_iter().filter_map(clause).collect();
        (!all.is_empty()).then(|| format!("{} (to change this, use --outcome)", all.join(", ")))
    }
}
