//! Handles imported logs that leave out `false`, as Go's `omitempty` does. A call without a status
//! counts as successful by default, so a failed call would pass for a successful one:
//!
//! ```text
//! {"op":"put","ok":true}
//! {"op":"put"}                            perhaps "ok":false
//! {"op":"cas","ok":true,"swapped":true}
//! {"op":"cas","ok":true}                  surely "swapped":false
//! ```
//!
//! The sign is a boolean field that some calls of an operation have as `true`, while others lack
//! it, and no record has it as `false`. There are two kinds of such fields:
//!
//! - A *specific* field belongs to one kind of operation: `swapped` to a cas, and `acquired` or
//!   `granted` to a lock. A call that lacks it counts as failed.
//! - A *general* field, such as `ok`, may be missing for other reasons. A *silent* call, which has
//!   no field with an outcome, leads to a question. The user answers it with a flag such as
//!   `--outcome without-ok=fail`.
//!
//! The import first lets `OmittedFalse::observe` look for the sign in the records. `resolve` then
//! changes the outcomes, and returns the question. The module `call_end` examines one call, and
//! `cas` covers a log in which no cas has succeeded.
//!
//! The `Vocabulary` interprets status fields, and holds the user's flags.

mod call_end;
mod cas;

use std::collections::{BTreeMap, BTreeSet};

use self::call_end::CallEnd;
use super::status_words::{Vocabulary, is_specific_to_operations};
use crate::formats::fields::is_cas;
use crate::formats::pairs::PairedRecords;
use crate::{Choice, Kind, Question};

/// The evidence that a log leaves out `false`.
#[derive(Default)]
pub(in crate::formats) struct OmittedFalse {
    /// The signs of each operation, by its name, such as `put`.
    operations: BTreeMap<String, Signs>,
    /// The fields that were `false` somewhere. The recorder evidently does not leave these out.
    fields_seen_false: BTreeSet<String>,
    /// True if the log says of some cas whether it has swapped. The module `fields` also sets this
    /// when it turns an operation such as `setnx` into a cas.
    pub(in crate::formats) has_cas_answer: bool,
}

/// The fields that the calls of one operation have and lack.
#[derive(Default)]
struct Signs {
    /// A general field that some call had as `true`.
    general_field: Option<String>,
    has_silent_call: bool,
    /// A specific field that some call had as `true`.
    specific_field: Option<String>,
    has_call_without_specific_field: bool,
}

impl OmittedFalse {
    /// Notes which boolean status fields the calls in `pairs` have, and which they lack.
    pub(super) fn observe(&mut self, pairs: &PairedRecords, vocabulary: &mut Vocabulary) {
        for end in (0..pairs.records.len()).filter_map(|at| CallEnd::at(pairs, at)) {
            self.observe_call(&end, vocabulary);
        }
    }

    fn observe_call(&mut self, end: &CallEnd<'_>, vocabulary: &mut Vocabulary) {
        if !self.operations.contains_key(end.f) {
            self.operations.insert(end.f.to_owned(), Signs::default());
        }
        let signs = self.operations.get_mut(end.f).expect("it was inserted");

        let mut has_specific_field = false;
        for (field, is_true) in end.success_flags() {
            let is_specific = is_specific_to_operations(field);
            has_specific_field |= is_specific;
            if is_true && is_specific {
                signs.specific_field.get_or_insert_with(|| field.to_owned());
            } else if is_true {
                signs.general_field.get_or_insert_with(|| field.to_owned());
            } else if !self.fields_seen_false.contains(field) {
                self.fields_seen_false.insert(field.to_owned());
            }
        }

        self.has_cas_answer =
            self.has_cas_answer || (is_cas(end.f) && (has_specific_field || end.has_response()));
        signs.has_call_without_specific_field |= !has_specific_field;
        signs.has_silent_call = signs.has_silent_call || end.is_silent(vocabulary);
    }

    /// Returns true if some calls lack a field that others have as true.
    pub(in crate::formats) fn is_suspected(&self) -> bool {
        let omits_specific_field = |signs: &Signs| {
            signs.has_call_without_specific_field
                && self
                    .if_never_false(signs.specific_field.as_deref())
                    .is_some()
        };
        self.omitted_general_field().is_some() || self.operations.values().any(omits_specific_field)
    }

    /// Returns the first general field that the log seems to leave out when it is `false`.
    fn omitted_general_field(&self) -> Option<&str> {
        let mut with_silent_calls = self.operations.values().filter(|it| it.has_silent_call);
        with_silent_calls.find_map(|it| self.if_never_false(it.general_field.as_deref()))
    }

    fn if_never_false<'a>(&self, field: Option<&'a str>) -> Option<&'a str> {
        field.filter(|it| !self.fields_seen_false.contains(*it))
    }

    /// Sets the outcomes of the calls that lack an omitted field. Returns the question about silent
    /// calls, unless the user has answered it.
    pub(super) fn resolve(
        &self,
        pairs: &mut PairedRecords,
        vocabulary: &mut Vocabulary,
    ) -> Option<Question> {
        cas::fill_responses(pairs, vocabulary);
        if !self.is_suspected() {
            return None;
        }

        for at in 0..pairs.records.len() {
            let outcome = CallEnd::at(pairs, at).and_then(|end| self.outcome_of(&end, vocabulary));
            pairs.records[at].kind = outcome.or(pairs.records[at].kind);
        }

        let field = self.omitted_general_field()?;
        let word = word_for(field);
        let topic = format!(
            "what became of the calls that lack `{field}`, which others have as true and none as false"
        );
        let answers =
            [Kind::Ok, Kind::Fail, Kind::Info].map(|it| Choice::Outcome(word.clone(), it));
        vocabulary
            .user_outcome(&word)
            .is_none()
            .then(|| Question::new(topic, answers))
    }

    /// Returns the outcome of a call that lacks an omitted field; `None` if its outcome stays as it
    /// is.
    fn outcome_of(&self, end: &CallEnd<'_>, vocabulary: &mut Vocabulary) -> Option<Kind> {
        let signs = self.operations.get(end.f)?;
        if let Some(specific) = self.if_never_false(signs.specific_field.as_deref())
            && end.statuses().all(|(_, field, _)| field != specific)
            && end.seems_successful(vocabulary)
        {
            // The call lacks the field that would confirm it, such as `swapped`, so that field was
            // false.
            return vocabulary
                .user_outcome(&word_for(specific))
                .or(Some(Kind::Fail));
        }

        // A silent call changes only if the user has said what became of such calls.
        if signs.general_field.is_none() || !end.is_silent(vocabulary) {
            return None;
        }
        // The question names one field for the whole log, so its answer covers all operations.
        let general = self.omitted_general_field()?;
        vocabulary.user_outcome(&word_for(general))
    }
}

/// Returns the word by which flags refer to the calls that lack this field.
fn word_for(field: &str) -> String {
    format!("without-{field}")
}
