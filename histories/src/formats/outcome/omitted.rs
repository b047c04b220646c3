//! Files that leave out `false`, as Go does with `omitempty`.
//!
//! Some calls of an operation say `"ok":true`, none says `false`, and the others say nothing. Those have
//! probably failed, but the file does not tell.

use std::collections::{BTreeMap, BTreeSet};

use super::status_words::{StatusKind, Vocabulary, is_nothing};
use crate::formats::fields::{Field, OpRecord, RecordPart};
use crate::{Choice, Kind, Question, Value};

#[derive(Default)]
pub(in crate::formats) struct OmittedFalse {
    /// For each operation that was confirmed, the field that did it.
    confirmed: BTreeMap<String, String>,
    silent: BTreeSet<String>,
    has_false: bool,
}

impl OmittedFalse {
    pub(super) fn observe(&mut self, records: &[OpRecord]) {
        for record in records.iter().filter(|it| has_open_outcome(it)) {
            match confirmation(record) {
                Some((_, false)) => self.has_false = true,
                Some((field, true)) if !self.confirmed.contains_key(&record.f) => {
                    self.confirmed.insert(record.f.clone(), field.to_owned());
                }
                None if is_silent(record) && !self.silent.contains(&record.f) => {
                    self.silent.insert(record.f.clone());
                }
                _ => {}
            }
        }
    }

    /// The field that some calls lack.
    pub(in crate::formats) fn field(&self) -> Option<&str> {
        let field = self.silent.iter().find_map(|f| self.confirmed.get(f))?;
        (!self.has_false).then_some(field)
    }

    /// Gives the calls that lack it the outcome that the user has named, or else asks for that.
    pub(super) fn resolve(&self, records: &mut [OpRecord], words: &Vocabulary) -> Option<Question> {
        let field = self.field()?;
        let word = format!("without-{field}");
        let Some(outcome) = words.user_outcome(&word) else {
            let topic = format!(
                "what became of the calls that lack `{field}`, which others have as true and none as false"
            );
            let answers = [Kind::Ok, Kind::Fail, Kind::Info];
            return Some(Question::new(
                topic,
                answers.map(|it| Choice::Outcome(word.clone(), it)),
            ));
        };

        for record in records.iter_mut().filter(|it| has_open_outcome(it)) {
            if self.confirmed.contains_key(&record.f) && is_silent(record) {
                record.kind = Some(outcome);
            }
        }
        None
    }
}

fn has_open_outcome(record: &OpRecord) -> bool {
    record.kind.is_none() && record.part != RecordPart::Begin && !record.is_nemesis()
}

/// The field that says whether it took effect, in the record or in its answer.
fn confirmation(record: &OpRecord) -> Option<(&str, bool)> {
    for status in &record.extras().statuses {
        if let (StatusKind::Ok, Value::Bool(truth)) = (status.kind, &status.value) {
            return Some((&status.name, *truth));
        }
    }

    let is_status = |name| Field::named(name) == Some(Field::Status(StatusKind::Ok));
    let mut fields = record.result()?.as_map()?.iter();
    fields.find_map(|(name, value)| match value {
        Value::Bool(truth) if is_status(name) => Some((&**name, *truth)),
        _ => None,
    })
}

/// Whether no field says how it ended. An error that was never set says nothing.
fn is_silent(record: &OpRecord) -> bool {
    let is_set = |value: &Value| *value != Value::Null && !value.as_text().is_some_and(is_nothing);
    let is_status = |name: &str| matches!(Field::named(name), Some(Field::Status(_)));

    let mut answer = record
        .result()
        .and_then(Value::as_map)
        .into_iter()
        .flatten();
    !record.extras().statuses.iter().any(|it| is_set(&it.value))
        && !answer.any(|(name, value)| is_status(name) && is_set(value))
}
