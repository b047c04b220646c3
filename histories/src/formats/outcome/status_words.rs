//! What became of an operation, in the words that people and their tools have for it.
//!
//! A word is known from `words.txt`, or since somebody said what it means ([`Meanings`]); any other
//! is asked for. `fail` is what certainly never happened: what leaves a doubt, such as a timeout, is
//! `info`.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::Deserialize;

use super::Meanings;
use crate::formats::ambiguity::{ask_outcome, truncate};
use crate::formats::fields::is_cas;
use crate::formats::source::{ParseResult, Position};
use crate::synonyms::{self, normalize};
use crate::{Kind, Value, objects};

/// What a field says of an operation, by the lists of `words.txt`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StatusKind {
    /// A word for it.
    Status,
    /// Whether it took effect.
    Ok,
    /// Whether this became of it.
    Fail,
    Info,
    /// Whether time ran out, or how much there was.
    Limit,
    Http,
    Grpc,
    /// The five characters that SQL has.
    SqlState,
    /// Nothing but zero is good.
    Zero,
    /// What went wrong, if something did.
    Error,
    /// Whether there was anything.
    Found,
    /// Whether it was done before, and the answer only repeated.
    Replayed,
}

/// A field that says something of how an operation ended.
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

    /// Whether it is a field of some operations only, such as `swapped`, and says yes.
    pub fn says_swapped(&self) -> bool {
        self.kind == StatusKind::Ok
            && self.value == Value::Bool(true)
            && is_of_some_operations(&self.name)
    }

    /// Whether it was done before, if it says that.
    pub fn replayed(&self) -> Option<bool> {
        let is_no = matches!(self.value, Value::Bool(false) | Value::Null | Value::Int(0));
        (self.kind == StatusKind::Replayed).then_some(!is_no)
    }
}

/// What a word comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    Outcome(Kind),
    /// Nothing stands there.
    Nothing,
    /// There was nothing there to read, or to change.
    Absent,
    /// It went wrong, and what is said beside it may tell how: `false`, `error`.
    Wrong(Kind),
    /// Some word that nobody knows.
    Unknown,
}

/// Leaves the fields that are about `f`. Whether there was something counts for reads. It is also the answer
/// of a delete, or of whether a set has an element, and is then returned.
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

/// Whether only some operations set a field of this name.
pub(super) fn is_of_some_operations(field: &str) -> bool {
    !is_about(field, "")
}

/// Whether a field that says how an operation ended is about one that is called `f`: Go's structs
/// have all fields in every record.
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

/// Whether a sentence says that what was looked for is not there.
fn is_absent(plain: &str) -> bool {
    let has_part = |(kind, part)| kind == "part" && plain.contains(part);
    let is_about_way = || synonyms::words_in("way").any(|(_, part)| plain.contains(part));
    synonyms::means("absent", "word", plain)
        || synonyms::words_in("absent").any(has_part) && !is_about_way()
}

pub fn is_nothing(text: &str) -> bool {
    let text = text.trim();
    text.is_empty()
        || text.len() < 12 && synonyms::means("nothing", "word", &text.to_ascii_lowercase())
}

pub(super) fn is_no(text: &str) -> bool {
    matches!(&*normalize(text), "false" | "no" | "f" | "n" | "0")
}

/// What a plain word means that stands in the table of outcomes.
fn outcome_word(plain: &str) -> Option<Kind> {
    synonyms::meaning("outcome", plain).map(kind_of)
}

fn kind_of(list: &str) -> Kind {
    Kind::named(list).unwrap_or(Kind::Info)
}

fn http_outcome(number: i64) -> Option<Kind> {
    Some(match number {
        // It was accepted, and may be done later; a page elsewhere tells what became of it.
        202 | 303 => Kind::Info,
        200..300 => Kind::Ok,
        408 | 499 => Kind::Info,
        300..500 | 501 | 505 => Kind::Fail,
        100..200 | 500..600 => Kind::Info,
        _ => return None,
    })
}

pub(super) fn is_http(number: i64) -> bool {
    matches!(number, 200..=208 | 226 | 300..=308 | 400..=418 | 421..=431 | 451 | 499 | 500..=511)
}

/// What SQL's five characters say, by their class; some are apart from it.
fn sql_state(text: &str) -> Option<Kind> {
    let is_part = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
    let has_digit = text.bytes().any(|byte| byte.is_ascii_digit());
    if text.len() != 5 || !text.bytes().all(is_part) || !has_digit {
        return None;
    }
    Some(match (text, &text[..2]) {
        ("40003" | "57P01" | "57P02", _) => Kind::Info,
        // The connection was never there.
        ("08001" | "08004", _) => Kind::Fail,
        (_, "00" | "01") => Kind::Ok,
        (_, "08" | "58" | "XX" | "HY") => Kind::Info,
        (
            _,
            "21" | "22" | "23" | "25" | "27" | "28" | "40" | "42" | "44" | "53" | "54" | "55"
            | "57",
        ) => Kind::Fail,
        _ => return None,
    })
}

/// What a text says that holds more than a word: the code in it, or a part that tells.
fn message_outcome(text: &str, plain: &str) -> Option<Kind> {
    if let Some((_, state)) = text.split_once("SQLSTATE") {
        let state = state.chars().filter(char::is_ascii_alphanumeric).take(5);
        return sql_state(&state.collect::<String>());
    }
    // `HTTP/1.1 409 Conflict`, `409 Conflict`, `status code 409`.
    let is_http = text.starts_with(|first: char| first.is_ascii_digit())
        || plain.starts_with("http")
        || plain.starts_with("status");
    let parts = |letter: char| !letter.is_ascii_alphanumeric() && letter != '.' && letter != '/';
    let mut numbers = text.split(parts).filter(|word| word.len() == 3);
    if is_http && let Some(kind) = numbers.find_map(|word| http_outcome(word.parse().ok()?)) {
        return Some(kind);
    }
    // `rpc error: code = Aborted desc = …`
    if let Some((_, code)) = text.split_once("code = ")
        && let Some(kind) = outcome_word(&normalize(code.split(' ').next()?))
    {
        return Some(kind);
    }
    if let Some((kind, part)) = synonyms::words_in("part").find(|(_, part)| plain.contains(part)) {
        let mut beside = text.split(|letter: char| !letter.is_alphanumeric());
        let is_doubted = beside.any(|word| {
            let word = self::normalize(word);
            synonyms::means("doubt", "word", &word) && !part.contains(&word)
        });
        return (kind != "fail" || !is_doubted).then(|| kind_of(kind));
    }
    // `StatusCode.ABORTED`, `java.io.EOFException: …`; a sentence that begins so may say anything.
    let name = text.split([':', '(']).next()?.trim();
    let name = self::normalize(name.rsplit('.').next().filter(|name| !name.contains(' '))?);
    let without = |suffix| name.strip_suffix(suffix);
    let name = without("exception").or(without("error")).unwrap_or(&name);
    outcome_word(name).filter(|kind| *kind != Kind::Ok && !synonyms::means("bare", "word", name))
}

/// Words as they occur in a file, with what they were taken for.
#[derive(Debug, Default)]
pub struct Vocabulary {
    pub meanings: Rc<Meanings>,
    taken: BTreeSet<(Kind, String)>,
    /// A word with the outcome that it has in the current call only.
    pub(super) of_call: Option<(String, Kind)>,
    /// The word by whose usual meaning the current call has failed.
    pub(super) refusal: Option<String>,
}

/// So many words are told with what they were taken for.
const SHOWN_MAX: usize = 8;

impl Vocabulary {
    pub fn new(meanings: Meanings) -> Self {
        Vocabulary {
            meanings: meanings.into(),
            ..Vocabulary::default()
        }
    }

    /// That the user named fields which no record has.
    pub fn unused_note(&self, names: &[String]) -> Option<String> {
        let names: BTreeSet<_> = names.iter().map(|name| normalize(name)).collect();
        let mut fields = self.meanings.fields.keys();
        // Those of answers and of nested objects are not among the names.
        let is_used = |name: &String| names.contains(name) || name.ends_with("answer");
        let name = fields.find(|it| !is_used(it) && self.meanings.fields[*it] != "none")?;
        Some(format!(
            "no record has a field `{name}`, so --field says nothing of it"
        ))
    }

    pub fn knows_field(&self, name: &str) -> bool {
        self.meanings.field(name) != Some("none") && self.meanings.role(name).is_some()
    }

    /// What somebody said that an operation is that the file calls so.
    pub fn operation(&self, word: &str) -> Option<&str> {
        self.meanings.operations.get(word).map(String::as_str)
    }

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

    /// What a text means that says how an operation ended.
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
            word if is_absent(word) => return Meaning::Absent,
            _ => {}
        }
        let kind = outcome_word(&plain)
            .or_else(|| http_outcome(text.trim().parse().ok()?))
            .or_else(|| sql_state(text.trim()))
            .or_else(|| message_outcome(text, &plain));
        self.remember(text, kind)
    }

    /// What a field says, by its name and what stands in it.
    pub(super) fn classify_field(&mut self, source: StatusKind, value: &Value) -> Meaning {
        if *value == Value::Null {
            return Meaning::Nothing;
        }
        if source == StatusKind::Status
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
        let truth = match (value, number) {
            (Value::Bool(truth), _) => Some(*truth),
            (_, Some(0)) => Some(false),
            (_, Some(1)) => Some(true),
            (_, Some(_)) => None,
            _ if is_no(&text) => Some(false),
            _ => matches!(&*normalize(&text), "true" | "yes" | "t" | "y").then_some(true),
        };
        let known = match (source, truth, number) {
            (StatusKind::Replayed, ..) => return Meaning::Nothing,
            (StatusKind::Limit, Some(true), None) => Some(Kind::Info),
            (StatusKind::Limit, ..) => return Meaning::Nothing,
            // How many have applied it, or where.
            (StatusKind::Ok, None, Some(number)) if number > 1 => return Meaning::Nothing,
            (StatusKind::Error, Some(false), _) => return Meaning::Nothing,
            (StatusKind::Error, Some(true), _) => return Meaning::Outcome(Kind::Info),
            (StatusKind::Error, ..) => return self.classify_error(value, &text),
            (StatusKind::Ok, Some(true), _) | (StatusKind::Status, Some(true), None) => {
                Some(Kind::Ok)
            }
            (StatusKind::Ok, Some(false), _) | (StatusKind::Status, Some(false), None) => {
                return Meaning::Wrong(Kind::Fail);
            }
            (StatusKind::Fail, Some(true), _) => Some(Kind::Fail),
            (StatusKind::Info, Some(true), _) => Some(Kind::Info),
            // How long it might have taken, say.
            (StatusKind::Fail | StatusKind::Info, Some(false), _)
            | (StatusKind::Fail | StatusKind::Info, _, Some(_)) => return Meaning::Nothing,
            (StatusKind::Found, Some(false), _) => return Meaning::Absent,
            (StatusKind::Found, ..) => return Meaning::Nothing,
            (StatusKind::Grpc, _, Some(5)) => return Meaning::Absent,
            (StatusKind::Grpc, _, Some(number)) => {
                let code = |number| synonyms::words_in("grpc").nth(number);
                let word = usize::try_from(number).ok().and_then(code);
                word.and_then(|(_, word)| outcome_word(word))
            }
            (StatusKind::SqlState, _, Some(number)) => sql_state(&format!("{number:05}")),
            (StatusKind::Zero, _, Some(0)) => Some(Kind::Ok),
            (StatusKind::Zero, _, Some(number)) => http_outcome(number).or(Some(Kind::Info)),
            _ => return self.classify(&text),
        };
        self.remember(&text, known)
    }

    /// What an error says; one that says nothing is none.
    fn classify_error(&mut self, value: &Value, text: &str) -> Meaning {
        let inner: Vec<&Value> = match value {
            Value::List(all) => all.iter().collect(),
            // JavaScript and Go print an error like that.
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

    /// What all that is said of an operation comes to; `Nothing` if it is nothing. Asks for the
    /// word that decides it, where nobody knows it.
    pub(in crate::formats) fn combine(
        &mut self,
        statuses: &[StatusField],
        place: Position,
    ) -> ParseResult<Meaning> {
        let (mut sure, mut wrong, mut error) = (None, None, Meaning::Nothing);
        let (mut is_absent, mut is_not_found, mut other) = (false, false, None);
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
                known @ Meaning::Outcome(_) if is_error => error = known,
                _ if is_error && error != Meaning::Nothing => {}
                Meaning::Unknown | Meaning::Wrong(_) if is_error => error = Meaning::Unknown,
                // What leaves a doubt outweighs the rest.
                Meaning::Outcome(kind) => sure = sure.max(Some(kind)),
                Meaning::Wrong(kind) => wrong = wrong.max(Some(kind)),
                Meaning::Absent if *kind == StatusKind::Found => is_not_found = true,
                Meaning::Absent => is_absent = true,
                Meaning::Unknown => other = other.or(Some((name, value))),
            }
        }
        Ok(match (sure, error) {
            (Some(kind @ (Kind::Fail | Kind::Info)), _) => Meaning::Outcome(kind),
            _ if is_absent => Meaning::Absent,
            (_, Meaning::Outcome(kind @ (Kind::Fail | Kind::Info))) => Meaning::Outcome(kind),
            // Nobody knows what an error left.
            (None, Meaning::Unknown) => Meaning::Outcome(Kind::Info),
            (Some(_), Meaning::Unknown) if wrong.is_some() => Meaning::Outcome(Kind::Info),
            // A call that has gone wrong has found nothing either.
            _ if is_not_found && wrong.is_none() => Meaning::Absent,
            _ => match (wrong.or(sure), other) {
                (Some(kind), _) => Meaning::Outcome(kind),
                (None, None) => Meaning::Nothing,
                (None, Some((name, value))) => {
                    return ask_outcome(place, &format!("`{name}` is"), &value.to_text());
                }
            },
        })
    }

    /// The outcome of a call whose type is `ok`. That may only say that it has returned, beside `"swapped":false`.
    pub(super) fn outcome_beside_ok(&mut self, statuses: &[StatusField], place: Position) -> Kind {
        let says_outcome =
            |it: &&StatusField| !matches!(it.kind, StatusKind::Error | StatusKind::Found);
        let others = Vec::from_iter(statuses.iter().filter(says_outcome).cloned());
        match self.combine(&others, place) {
            Ok(Meaning::Outcome(kind)) => kind,
            _ => Kind::Ok,
        }
    }

    /// Keeps the word by which the current call has failed, unless its meaning is certain. A word that says
    /// more than no outranks one that does not.
    pub(super) fn note_refusal(&mut self, word: &str) {
        let is_certain = word == "fail" || self.user_outcome(word).is_some();
        let is_usable = !is_certain && truncate(word) == word;
        if self.refusal.as_deref().is_none_or(is_no) {
            self.refusal = is_usable.then(|| word.to_owned());
        }
    }

    /// Whether something beside an outcome says that there was nothing.
    pub(super) fn is_absent(&mut self, statuses: &[StatusField]) -> bool {
        let mut statuses = statuses.iter().filter(|it| it.kind != StatusKind::Error);
        statuses.any(|it| self.classify_field(it.kind, &it.value) == Meaning::Absent)
    }

    /// Remembers what a word was taken for, if it is known.
    fn remember(&mut self, word: &str, kind: Option<Kind>) -> Meaning {
        let Some(kind) = kind else {
            return Meaning::Unknown;
        };
        if kind != Kind::Ok && self.taken.len() <= SHOWN_MAX && truncate(word) == word {
            self.taken.insert((kind, word.to_owned()));
        }
        Meaning::Outcome(kind)
    }

    /// Which words were taken for what.
    pub fn summary(&self) -> Option<String> {
        let of = |(kind, what): (Kind, &str)| {
            let words = self.taken.iter().filter(|(of, _)| *of == kind);
            let words: Vec<String> = words.map(|(_, word)| format!("`{word}`")).collect();
            (!words.is_empty()).then(|| format!("{} treated as {what}", words.join(", ")))
        };
        let kinds = [
            (Kind::Fail, "fail (it never took effect)"),
            (Kind::Info, "info (its outcome is unknown)"),
        ];
        let all: Vec<String> = kinds.into_iter().filter_map(of).collect();
        (!all.is_empty()).then(|| format!("{} (to change this, use --outcome)", all.join(", ")))
    }
}
