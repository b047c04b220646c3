//! Handles files that leave out `false`, as Go does with `omitempty`.
//!
//! Some calls of an operation say `"ok":true`, none says `false`, and the others say nothing. The
//! silent calls have probably failed, but the user has to confirm that. No question is needed if
//! the field is the operation's *own*, which means that only this kind of operation sets it, as
//! only a cas sets `swapped`.

use std::collections::{BTreeMap, BTreeSet};

use super::Meanings;
use super::answer::wrapped_value;
use super::status_words::{
    Meaning, StatusField, StatusKind, Vocabulary, is_nothing, is_of_some_operations,
};
use crate::formats::fields::{Field, OpRecord, RecordPart, is_cas};
use crate::formats::pairs::PairedRecords;
use crate::{Choice, Kind, Question, Value};

/// The name by which flags refer to the responses of cas calls.
const CAS_ANSWER: &str = "cas.answer";

#[derive(Default)]
pub(in crate::formats) struct OmittedFalse {
    /// For each operation that some field confirmed with `true`, that field.
    confirmed: BTreeMap<String, String>,
    /// The operations with a call of which no field gives the outcome.
    silent: BTreeSet<String>,
    /// Like `confirmed`, for fields that only some operations have. `lacking_own` has the
    /// operations with a call that lacked all such fields.
    confirmed_by_own: BTreeMap<String, String>,
    lacking_own: BTreeSet<String>,
    /// The fields that were false somewhere. For these, the recorder evidently prints `false`.
    printed: BTreeSet<String>,
    /// True if some cas has a response of its own. Also true if some cas was recorded as a write
    /// with a condition, whose outcome already says whether it has swapped.
    pub(in crate::formats) has_cas_answer: bool,
}

/// The end of a call, with the fields that give its outcome, in the record or in its response.
struct End<'a> {
    f: &'a str,
    record: &'a OpRecord,
}

impl OmittedFalse {
    pub(super) fn observe(&mut self, pairs: &PairedRecords, words: &mut Vocabulary) {
        for end in (0..pairs.records.len()).filter_map(|at| End::at(pairs, at)) {
            let mut has_own = false;
            for (field, truth) in end.confirmations() {
                let is_own = is_of_some_operations(field);
                has_own |= is_own;
                let confirmed = match is_own {
                    true => &mut self.confirmed_by_own,
                    false => &mut self.confirmed,
                };
                if !truth && !self.printed.contains(field) {
                    self.printed.insert(field.to_owned());
                } else if truth && !confirmed.contains_key(end.f) {
                    confirmed.insert(end.f.to_owned(), field.to_owned());
                }
            }

            self.has_cas_answer =
                self.has_cas_answer || is_cas(end.f) && (has_own || end.has_answer());
            if !has_own && !self.lacking_own.contains(end.f) {
                self.lacking_own.insert(end.f.to_owned());
            }
            if !self.silent.contains(end.f) && end.is_silent(words) {
                self.silent.insert(end.f.to_owned());
            }
        }
    }

    /// Returns true if some calls lack a field that others have as true.
    pub(in crate::formats) fn is_suspected(&self) -> bool {
        let mut lacking = self.lacking_own.iter();
        self.field().is_some() || lacking.any(|f| self.own_field(f).is_some())
    }

    fn field(&self) -> Option<&str> {
        let mut fields = self.silent.iter().filter_map(|f| self.confirmed.get(f));
        fields
            .find(|it| !self.printed.contains(*it))
            .map(String::as_str)
    }

    fn own_field(&self, f: &str) -> Option<&str> {
        let confirmed = self
            .confirmed_by_own
            .get(f)
            .filter(|it| !self.printed.contains(*it));
        confirmed.map(String::as_str)
    }

    /// Asks whether a cas without a response has swapped. If no cas has ever swapped, no record
    /// shows that `swapped` is left out. Call this only if no read has returned the new value of
    /// any cas, because such a read would prove a swap.
    pub(in crate::formats) fn ask_about_cas(&self, meanings: &Meanings) -> Option<Question> {
        let topic = "whether a cas without a response has swapped (none), although no read returned its \
                     value, or its response is a `false` that was left out (result)";
        let answers = ["none", "result"].map(|it| Choice::field(CAS_ANSWER, it));
        let is_open = !self.has_cas_answer && self.printed.is_empty();
        // The question matters only for an invalid verdict, and has no further answers.
        (is_open && meanings.field(CAS_ANSWER).is_none())
            .then(|| Question::new(topic, answers).limited_to(false, false))
    }

    /// Gives the calls that lack the field the outcome that the user has named, or else returns the
    /// question.
    pub(super) fn resolve(
        &self,
        pairs: &mut PairedRecords,
        words: &mut Vocabulary,
    ) -> Option<Question> {
        if words.meanings.field(CAS_ANSWER) == Some("result") {
            fill_cas_answers(pairs, words);
        }
        if !self.is_suspected() {
            return None;
        }

        for at in 0..pairs.records.len() {
            let outcome = End::at(pairs, at).and_then(|end| self.outcome_of(&end, words));
            pairs.records[at].kind = outcome.or(pairs.records[at].kind);
        }

        let field = self.field()?;
        let word = word_for(field);
        let topic = format!(
            "what became of the calls that lack `{field}`, which others have as true and none as false"
        );
        let answers =
            [Kind::Ok, Kind::Fail, Kind::Info].map(|it| Choice::Outcome(word.clone(), it));
        words
            .user_outcome(&word)
            .is_none()
            .then(|| Question::new(topic, answers))
    }

    fn outcome_of(&self, end: &End<'_>, words: &mut Vocabulary) -> Option<Kind> {
        if let Some(own) = self.own_field(end.f)
            && end.statuses().all(|(_, field, _)| field != own)
            && end.seems_successful(words)
        {
            // The call lacks the field that would confirm it, such as `swapped`, so that field was
            // false.
            return words.user_outcome(&word_for(own)).or(Some(Kind::Fail));
        }

        let is_meant = self.confirmed.contains_key(end.f) && end.is_silent(words);
        words.user_outcome(&word_for(self.field().filter(|_| is_meant)?))
    }
}

/// Gives each cas without a response the response `false`.
fn fill_cas_answers(pairs: &mut PairedRecords, words: &mut Vocabulary) {
    for at in 0..pairs.records.len() {
        let lacks_answer = |end: End<'_>| {
            let has_own = end
                .statuses()
                .any(|(_, field, _)| is_of_some_operations(field));
            is_cas(end.f) && !has_own && !end.has_answer() && end.seems_successful(words)
        };
        if End::at(pairs, at).is_some_and(lacks_answer) {
            pairs.records[at].answer = Some(Value::Bool(false));
        }
    }
}

/// Returns the word by which flags refer to the calls that lack this field.
fn word_for(field: &str) -> String {
    format!("without-{field}")
}

impl<'a> End<'a> {
    /// Returns `None` unless the record at this position ends a client's call that may have
    /// succeeded.
    fn at(pairs: &'a PairedRecords, at: usize) -> Option<End<'a>> {
        let record = &pairs.records[at];
        let may_be_ok = matches!(record.kind, None | Some(Kind::Ok));
        if !may_be_ok || record.part == RecordPart::Begin || record.is_nemesis() {
            return None;
        }
        let f = &pairs.records[pairs.begins[at].unwrap_or(at)].f;
        Some(End { f, record })
    }

    fn statuses(&self) -> impl Iterator<Item = (StatusKind, &'a str, &'a Value)> {
        let own = self.record.extras().statuses.iter();
        let own = own.map(|it| (it.kind, it.name.as_str(), &it.value));
        let answer = self
            .record
            .result()
            .and_then(Value::as_map)
            .into_iter()
            .flatten();
        own.chain(
            answer.filter_map(|(name, value)| match Field::named(name)? {
                Field::Status(kind) => Some((kind, name.as_str(), value)),
                _ => None,
            }),
        )
    }

    /// Returns the boolean fields that say whether the call took effect.
    fn confirmations(&self) -> impl Iterator<Item = (&'a str, bool)> {
        self.statuses().filter_map(|status| match status {
            (StatusKind::Ok, name, Value::Bool(truth)) => Some((name, *truth)),
            _ => None,
        })
    }

    /// Returns true if no field gives the outcome. An error that was never set says nothing. Nor
    /// does the status of a cas, which is the same whether it has swapped or not.
    fn is_silent(&self, words: &mut Vocabulary) -> bool {
        if is_cas(self.f) {
            return !self.has_answer()
                && self.confirmations().next().is_none()
                && self.seems_successful(words);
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

    fn seems_successful(&self, words: &mut Vocabulary) -> bool {
        let statuses = self
            .statuses()
            .filter(|(kind, ..)| *kind != StatusKind::Found);
        let statuses =
            statuses.map(|(kind, name, value)| StatusField::new(kind, name, value.clone()));
        let meaning = words.combine(&Vec::from_iter(statuses), self.record.place);
        let has_ended = self.record.part == RecordPart::End || self.record.end.is_some();
        has_ended && matches!(meaning, Ok(Meaning::Nothing | Meaning::Outcome(Kind::Ok)))
    }
}
