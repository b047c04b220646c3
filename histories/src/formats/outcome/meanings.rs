//! Holds the user's flags for the import of a log, such as `--field tenant=key`, `--op put=write`
//! and `--outcome busy=fail`. All passes of the import look their names and words up here first.

use std::collections::BTreeMap;

use crate::formats::ambiguity::truncate;
use crate::formats::fields::Field;
use crate::formats::order::{RealOrder, Ties};
use crate::formats::own_operations::OwnOperations;
use crate::objects::canonical_name;
use crate::synonyms::normalize;
use crate::{Choice, Kind};

/// The name that stands for all unknown fields.
pub(in crate::formats) const ALL_FIELDS: &str = "*";

/// Meanings that the user gave for words and fields of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meanings {
    /// The outcome of each word, from `--outcome WORD=fail`.
    pub(super) words: BTreeMap<String, Kind>,
    /// The outcomes that apply only to some calls, by their marks in lower case. A *mark*
    /// selects calls: it is the `node:n3` in `--outcome node:n3=info`.
    pub(super) marks: BTreeMap<String, Kind>,
    /// The meaning of each field, from `--field NAME=WHAT`.
    pub(super) fields: BTreeMap<String, String>,
    /// The usual name of each operation, by the file's name for it.
    pub(super) operations: BTreeMap<String, String>,
    /// The operations that the user's model defines, if it does.
    pub(in crate::formats) own_operations: Option<OwnOperations>,
    /// True if fractions and large numbers are numbers, and not texts.
    pub(in crate::formats) keeps_numbers: bool,
    /// The way to order calls with equal times. `None` means [`Ties::Proved`], except in a log of
    /// locks, where it means [`Ties::Guessed`].
    pub ties: Option<Ties>,
    /// With [`Ties::Proved`], one client whose calls keep their order even where their times are
    /// equal. That is safe for only one client: keeping the order of two would also order their
    /// calls against each other, which the file does not prove.
    pub favoured_client: Option<String>,
    /// The real order of a log of events; by default, the file shows it.
    pub order: Option<RealOrder>,
    /// True if responses are compared as they are, and never decoded.
    pub is_literal: bool,
    /// True if a line that repeats another is left out, and false if it counts. With `None`, it
    /// counts, and raises a question.
    pub drops_duplicates: Option<bool>,
}

impl Meanings {
    /// Applies a choice, which is one flag of the user's reply to a question about the file.
    /// Ignores the choices that concern the check and not the import.
    pub fn choose(&mut self, choice: &Choice) {
        match choice {
            Choice::Field(name, meaning) => drop(self.say_field(name, meaning)),
            Choice::Operation(word, name) => self.say_operation(word, name),
            Choice::Outcome(word, outcome) => self.say(word, *outcome),
            Choice::DropsRepeats(drops) => self.drops_duplicates = Some(*drops),
            Choice::Order(order) => self.order = Some(*order),
            Choice::Nil(_) | Choice::Initial(_) | Choice::Spec(_) => {}
        }
    }

    /// Declares that `word` means this outcome, whatever it usually means. `FIELD:VALUE` gives the
    /// outcome to operations whose field has that value, and `FIELD:*` to all that have the field.
    /// `OPERATION:WORD` gives it to the calls of that operation that ended with that word, and
    /// `OPERATION:*` to all its calls.
    pub fn say(&mut self, word: &str, outcome: Kind) {
        // A text with a colon may be a mark, or a plain word such as `error: busy`. Store it as
        // both.
        if word.contains(':') {
            self.marks.insert(word.to_lowercase(), outcome);
        }
        self.words.insert(normalize(truncate(word)), outcome);
    }

    /// Declares that the field `name` has the meaning of `known`, such as `value` or `start`; with
    /// `none`, it is ignored. The name `*` stands for all unknown fields, and only takes `none`.
    /// Returns false if there is no field `known`.
    pub fn say_field(&mut self, name: &str, known: &str) -> bool {
        let is_known = Field::declared(known).is_some() && (name != ALL_FIELDS || known == "none");
        if is_known {
            self.fields.insert(normalize(name), known.to_owned());
        }
        is_known
    }

    /// Declares that `word` is the file's name for the operation `name`, such as `read`.
    pub fn say_operation(&mut self, word: &str, name: &str) {
        self.operations.insert(word.to_owned(), name.to_owned());
    }

    /// Declares that the operations are the user's own: no name has its usual meaning, and all
    /// arguments and responses stay as they are written.
    pub fn keep_operations(&mut self) {
        self.own_operations.get_or_insert_default();
        self.keep_numbers();
    }

    /// Makes fractions and large numbers [stay numbers](crate::numbers). By default they become
    /// texts, which is enough for a checker that only compares values.
    pub fn keep_numbers(&mut self) {
        self.keeps_numbers = true;
    }

    /// Like [`Meanings::keep_operations`], and names the parameters of one operation. A record may
    /// then have a field for each of them.
    pub fn define_operation(&mut self, name: &str, parameters: &[String]) {
        let operations = self.own_operations.get_or_insert_default();
        operations.insert(name.to_owned(), parameters.to_vec());
        self.keep_numbers();
    }

    /// Returns the `WHAT` of the user's `--field NAME=WHAT` for this field, such as `value`.
    pub(in crate::formats) fn field(&self, name: &str) -> Option<&str> {
        let plain = (!self.fields.is_empty()).then(|| normalize(name))?;
        // `OPERATION.answer` names the response of an operation. A flag for `increment.answer` also
        // applies if the file calls that operation `incr`.
        let by_usual_name = || {
            let usual = canonical_name(
                &["increment", "decrement", "delete"],
                name.strip_suffix(".answer")?,
            )?;
            // The keys are normalised, which removes the dot.
            self.fields.get(&format!("{usual}answer"))
        };
        self.fields
            .get(&plain)
            .or_else(by_usual_name)
            .map(String::as_str)
    }

    /// The meaning of a field: the user's, or else the usual one.
    pub(in crate::formats) fn role(&self, name: &str) -> Option<Field> {
        self.field(name)
            .map_or_else(|| Field::named(name), Field::declared)
    }

    /// Returns true if a flag accounts for a field that the import has no use for: `--field`
    /// ignores it, or a mark names it.
    pub(in crate::formats) fn explains(&self, name: &str) -> bool {
        let prefix = name.to_lowercase() + ":";
        self.ignores(name)
            || self.ignores(ALL_FIELDS)
            || self.marks.keys().any(|it| it.starts_with(&prefix))
    }

    /// Returns true if the user has said that the field of this name changes nothing.
    pub(in crate::formats) fn ignores(&self, name: &str) -> bool {
        self.field(name) == Some("none")
    }

    /// Returns the file's names for the operation `f`: all that the user has mapped to `f`. Without
    /// any, returns `f` itself, unless the user has mapped that name to another operation.
    pub(in crate::formats) fn words_for<'a>(&'a self, f: &'a str) -> Vec<&'a str> {
        let renamed = self.operations.iter().filter(|(_, name)| *name == f);
        let own = (!self.operations.contains_key(f)).then_some(f);
        let words = Vec::from_iter(renamed.map(|(word, _)| word.as_str()));
        if words.is_empty() {
            Vec::from_iter(own)
        } else {
            words
        }
    }
}
