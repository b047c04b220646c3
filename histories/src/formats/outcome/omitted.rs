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
//! changes the outcomes, and returns the question. `ask_about_cas` covers a log that lacks the
//! sign.
//!
//! The `Vocabulary` interprets status fields, and holds the user's flags. In the names here, a
//! call's `answer` is its response.

use std::collections::{BTreeMap, BTreeSet};

use super::Meanings;
use super::answer::wrapped_value;
use super::status_words::{
    Meaning, StatusField, StatusKind, Vocabulary, is_nothing, is_specific_to_operations,
};
use crate::formats::fields::{Field, OpRecord, RecordPart, is_cas};
use crate::formats::pairs::PairedRecords;
use crate::{Choice, Kind, Question, Value};

/// The name by which flags refer to the responses of cas calls.
const CAS_ANSWER: &str = "cas.answer";

/// The evidence that a log leaves out `false`. Operations are given by name, such as `put`.
#[derive(Default)]
pub(in crate::formats) struct OmittedFalse {
    /// For each operation, a general field that one of its calls had as `true`.
    true_general_fields: BTreeMap<String, String>,
    /// The operations that have a silent call.
    have_silent_call: BTreeSet<String>,
    /// For each operation, a specific field that one of its calls had as `true`.
    true_specific_fields: BTreeMap<String, String>,
    /// The operations that have a call without any specific field.
    lack_specific_field: BTreeSet<String>,
    /// The fields that were `false` somewhere. The recorder evidently does not leave these out.
    fields_seen_false: BTreeSet<String>,
    /// True if the log says of some cas whether it has swapped, by a specific field or by its
    /// response. Also true if some cas was recorded as a write with a condition, whose outcome says
    /// that.
    pub(in crate::formats) has_cas_answer: bool,
}

/// The end of a call, with the fields that give its outcome, in the record or in its response.
struct CallEnd<'a> {
    /// The name of the operation, which may come from the record of its beginning.
    f: &'a str,
    record: &'a OpRecord,
}

impl OmittedFalse {
    /// Notes which boolean status fields the calls in `pairs` have, and which they lack.
    pub(super) fn observe(&mut self, pairs: &PairedRecords, vocabulary: &mut Vocabulary) {
        for end in (0..pairs.records.len()).filter_map(|at| CallEnd::at(pairs, at)) {
            let mut has_specific_field = false;
            for (field, is_true) in end.confirmations() {
                let is_specific = is_specific_to_operations(field);
                has_specific_field |= is_specific;
                let true_fields = match is_specific {
                    true => &mut self.true_specific_fields,
                    false => &mut self.true_general_fields,
                };
                if !is_true && !self.fields_seen_false.contains(field) {
                    self.fields_seen_false.insert(field.to_owned());
                } else if is_true && !true_fields.contains_key(end.f) {
                    true_fields.insert(end.f.to_owned(), field.to_owned());
                }
            }

            self.has_cas_answer =
                self.has_cas_answer || (is_cas(end.f) && (has_specific_field || end.has_answer()));
            if !has_specific_field && !self.lack_specific_field.contains(end.f) {
                self.lack_specific_field.insert(end.f.to_owned());
            }
            if !self.have_silent_call.contains(end.f) && end.is_silent(vocabulary) {
                self.have_silent_call.insert(end.f.to_owned());
            }
        }
    }

    /// Returns true if some calls lack a field that others have as true.
    pub(in crate::formats) fn is_suspected(&self) -> bool {
        let mut lacking = self.lack_specific_field.iter();
        self.omitted_general_field().is_some()
            || lacking.any(|f| self.omitted_specific_field(f).is_some())
    }

    /// Returns a general field that the log seems to leave out when it is `false`.
    fn omitted_general_field(&self) -> Option<&str> {
        let operations = self.have_silent_call.iter();
        let mut fields = operations.filter_map(|f| self.true_general_fields.get(f));
        fields
            .find(|it| !self.fields_seen_false.contains(*it))
            .map(String::as_str)
    }

    /// Returns the specific field of the operation `f`, if the log has it as `true` but never as
    /// `false`.
    fn omitted_specific_field(&self, f: &str) -> Option<&str> {
        let field = self
            .true_specific_fields
            .get(f)
            .filter(|it| !self.fields_seen_false.contains(*it));
        field.map(String::as_str)
    }

    /// Covers a case without the usual sign: if every cas has failed, `swapped` never appears in
    /// the log at all. Returns a question with two answers for a cas without a response. With
    /// `--field cas.answer=none` it has swapped, as the import assumes. With `--field
    /// cas.answer=result` it has returned `false`.
    ///
    /// Use this only if no read has returned the new value of any cas, because such a read would
    /// prove a swap.
    pub(in crate::formats) fn ask_about_cas(&self, meanings: &Meanings) -> Option<Question> {
        let topic = "whether a cas without a response has swapped (none), although no read returned its \
                     value, or its response is a `false` that was left out (result)";
        let answers = ["none", "result"].map(|it| Choice::field(CAS_ANSWER, it));
        let may_be_omitted = !self.has_cas_answer && self.fields_seen_false.is_empty();
        let is_unanswered = meanings.field(CAS_ANSWER).is_none();
        // Swaps that never happened show up as violations, so ask only if the verdict is invalid.
        // The two answers cover all cases.
        let (verdict_is_valid, has_other_answers) = (false, false);
        (may_be_omitted && is_unanswered)
            .then(|| Question::new(topic, answers).limited_to(verdict_is_valid, has_other_answers))
    }

    /// Sets the outcomes of the calls that lack an omitted field. Returns the question about silent
    /// calls, unless the user has answered it.
    pub(super) fn resolve(
        &self,
        pairs: &mut PairedRecords,
        vocabulary: &mut Vocabulary,
    ) -> Option<Question> {
        if vocabulary.meanings.field(CAS_ANSWER) == Some("result") {
            fill_cas_answers(pairs, vocabulary);
        }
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
        if let Some(specific) = self.omitted_specific_field(end.f)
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
        let lacks_general_field =
            self.true_general_fields.contains_key(end.f) && end.is_silent(vocabulary);
        if !lacks_general_field {
            return None;
        }
        let general = self.omitted_general_field()?;
        vocabulary.user_outcome(&word_for(general))
    }
}

/// Gives each cas without a response the response `false`.
fn fill_cas_answers(pairs: &mut PairedRecords, vocabulary: &mut Vocabulary) {
    for at in 0..pairs.records.len() {
        let lacks_answer = |end: CallEnd<'_>| {
            let has_specific_field = end
                .statuses()
                .any(|(_, field, _)| is_specific_to_operations(field));
            is_cas(end.f)
                && !has_specific_field
                && !end.has_answer()
                && end.seems_successful(vocabulary)
        };
        if CallEnd::at(pairs, at).is_some_and(lacks_answer) {
            pairs.records[at].answer = Some(Value::Bool(false));
        }
    }
}

/// Returns the word by which flags refer to the calls that lack this field.
fn word_for(field: &str) -> String {
    format!("without-{field}")
}

impl<'a> CallEnd<'a> {
    /// Returns `None` unless the record at this position ends a client's call that may have
    /// succeeded.
    fn at(pairs: &'a PairedRecords, at: usize) -> Option<CallEnd<'a>> {
        let record = &pairs.records[at];
        let may_be_ok = matches!(record.kind, None | Some(Kind::Ok));
        if !may_be_ok || record.part == RecordPart::Begin || record.is_nemesis() {
            return None;
        }
        let f = &pairs.records[pairs.begins[at].unwrap_or(at)].f;
        Some(CallEnd { f, record })
    }

    /// Returns the kind, the name and the value of each status field, in the record or inside its
    /// response.
    fn statuses(&self) -> impl Iterator<Item = (StatusKind, &'a str, &'a Value)> {
        let of_record = self.record.extras().statuses.iter();
        let of_record = of_record.map(|it| (it.kind, it.name.as_str(), &it.value));
        let answer = self
            .record
            .result()
            .and_then(Value::as_map)
            .into_iter()
            .flatten();
        of_record.chain(
            answer.filter_map(|(name, value)| match Field::named(name)? {
                Field::Status(kind) => Some((kind, name.as_str(), value)),
                _ => None,
            }),
        )
    }

    /// Returns the boolean fields that say whether the call took effect.
    fn confirmations(&self) -> impl Iterator<Item = (&'a str, bool)> {
        self.statuses().filter_map(|status| match status {
            (StatusKind::Ok, name, Value::Bool(is_true)) => Some((name, *is_true)),
            _ => None,
        })
    }

    /// Returns true if no field gives the outcome. An empty field, such as `"error":null`, gives
    /// none. For a cas, nor does a status such as 200, which is the same whether it has swapped or
    /// not.
    fn is_silent(&self, vocabulary: &mut Vocabulary) -> bool {
        if is_cas(self.f) {
            return !self.has_answer()
                && self.confirmations().next().is_none()
                && self.seems_successful(vocabulary);
        }

        let is_set =
            |value: &Value| *value != Value::Null && !value.as_text().is_some_and(is_nothing);
        self.record.kind.is_none() && !self.statuses().any(|(.., value)| is_set(value))
    }

    /// Returns true if the call returned more than its arguments and its status.
    fn has_answer(&self) -> bool {
        let Some(answer) = self.record.result() else {
            return false;
        };
        let inner = wrapped_value(answer, self.f);
        // A list only repeats the arguments of a cas.
        !matches!(
            inner.as_ref().unwrap_or(answer),
            Value::Null | Value::List(_)
        )
    }

    /// Returns true if the call has ended, and no status reports a failure or a doubt. The field
    /// `found` does not count, because it is about the key, and not about the call.
    fn seems_successful(&self, vocabulary: &mut Vocabulary) -> bool {
        let statuses = self
            .statuses()
            .filter(|(kind, ..)| *kind != StatusKind::Found);
        let statuses =
            statuses.map(|(kind, name, value)| StatusField::new(kind, name, value.clone()));
        let meaning = vocabulary.combine(&Vec::from_iter(statuses), self.record.place);
        let has_ended = self.record.part == RecordPart::End || self.record.end.is_some();
        has_ended && matches!(meaning, Ok(Meaning::Nothing | Meaning::Outcome(Kind::Ok)))
    }
}
