//! Translates the statuses in an imported log, such as `timeout` or `409`, into outcomes. `fail`
//! means that the operation certainly never happened. Anything that leaves a doubt, such as a
//! timeout, is `info`.
//!
//! A `Vocabulary` works on three levels, each of which returns a `Meaning`:
//!
//! | method | takes | module |
//! |---|---|---|
//! | `classify` | one text | this one, with `codes` for codes and longer messages |
//! | `classify_field` | one `field`, whose name matters too | `by_kind` |
//! | `combine` | all status fields of a call | `combine` |
//!
//! The user's flags ([`Meanings`]) come first. Other words are looked up in the lists of
//! `words.txt`, by their *plain* form: in lower case, with only letters and digits.

mod by_kind;
mod codes;
mod combine;
mod field;

use std::collections::BTreeSet;
use std::rc::Rc;

pub(super) use self::codes::is_http;
use self::codes::{http_outcome, message_outcome, outcome_word, sql_state};
pub(super) use self::field::is_specific_to_operations;
pub use self::field::{StatusField, StatusKind, retain_statuses};
use super::Meanings;
use crate::Kind;
use crate::formats::ambiguity::truncate;
use crate::synonyms::{self, normalize};

/// The meaning of a status word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The outcome itself, as with `committed` or `timeout`.
    Outcome(Kind),
    /// Nothing about the outcome, as with `null` or an empty field.
    Nothing,
    /// There was nothing there to read, or to change, as with `404`.
    Absent,
    /// A vague failure, such as `false` or `error`. Other fields may give a more exact outcome.
    Wrong(Kind),
    /// An unrecognised word. This is not an unknown outcome, which is `Outcome(Kind::Info)`.
    Unknown,
}

/// Classifies the status words of a file, and remembers the outcome that each was taken for.
#[derive(Debug, Default)]
pub struct Vocabulary {
    pub meanings: Rc<Meanings>,
    /// The first few words that counted as `fail` or `info`, for the note in `summary`.
    classified_words: BTreeSet<(Kind, String)>,
    current_call: CurrentCall,
}

/// The state of the call whose outcome is being decided. `Vocabulary::begin_call` resets it.
#[derive(Debug, Default)]
struct CurrentCall {
    /// A word with the outcome that it has in this call only, from a flag such as `--outcome
    /// write:timeout=fail`.
    marked_word: Option<(String, Kind)>,
    /// The word whose usual meaning made the call fail. If such failures turn out to be
    /// implausible, the user gets a question about this word.
    refusal: Option<String>,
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
        if let Some((marked, kind)) = &self.current_call.marked_word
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

/// The state of the current call.
impl Vocabulary {
    pub(super) fn begin_call(&mut self, marked_word: Option<(String, Kind)>) {
        self.current_call = CurrentCall {
            marked_word,
            refusal: None,
        };
    }

    /// Forgets the last call, so that its marked word does not outlast it.
    pub(super) fn end_calls(&mut self) {
        self.current_call = CurrentCall::default();
    }

    /// Returns true if the user has given an outcome to a plain no, such as `false`, in this call.
    pub(super) fn is_marked_word_no(&self) -> bool {
        matches!(&self.current_call.marked_word, Some((word, _)) if is_no(word))
    }

    /// Records a word that made the call fail, for a later question. The first specific word, such
    /// as `conflict`, stays. A plain no gives way to any later word. If that word needs or allows
    /// no question, none is recorded.
    pub(super) fn note_refusal(&mut self, word: &str) {
        let refusal = &self.current_call.refusal;
        if refusal.as_deref().is_some_and(|earlier| !is_no(earlier)) {
            return;
        }

        let is_certain = word == "fail" || self.user_outcome(word).is_some();
        // A question must be able to quote the whole word in a flag.
        let is_open_to_question = !is_certain && truncate(word) == word;
        self.current_call.refusal = is_open_to_question.then(|| word.to_owned());
    }

    pub(super) fn take_refusal(&mut self) -> Option<String> {
        self.current_call.refusal.take()
    }
}

/// Returns true if a message says that the requested key or element does not exist.
fn means_not_found(plain: &str) -> bool {
    // The list `absent` has whole words (`word`), and phrases within a message (`part`).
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
