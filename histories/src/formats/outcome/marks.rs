//! Applies *marks*: flags `--outcome NAME:VALUE=KIND`, with which a user of `tribunal verify` gives
//! an outcome to some calls only. NAME is a field or an operation, and VALUE may be `*` for any
//! value. Take this record:
//!
//! ```text
//! {"op":"put","node":"n3","status":"TIMEOUT","retry":true,…}
//! ```
//!
//! All the marks below match it. If the user gives several, the one highest in this table wins.
//!
//! | mark | matches |
//! |---|---|
//! | `retry:true`, `retry:*` | an *ignored field*, for which the import has found no use |
//! | `put:timeout`, `status:timeout`, `node:n3`, `node:*` | a *word*: the value of a field, as it is written |
//! | `put:*` | all calls of the operation |
//!
//! An operation's name, as in `put:timeout`, matches only the words in a status or a response.
//!
//! The import converts and discards the fields that it knows. So `Marked::of_row` first saves the
//! words that some mark may match. `apply_marks` sets the outcomes later, once each completion has
//! its invocation.

use std::collections::{BTreeMap, BTreeSet};

use super::{Meanings, is_nothing};
use crate::formats::fields::{Field, OpRecord};
use crate::formats::pairs::PairedRecords;
use crate::formats::rows::RawRow;
use crate::formats::source::{ParseResult, Position};
use crate::objects::is_known;
use crate::{Kind, Value};

const ANY: &str = "*";

/// A field whose word some mark may match. Both texts are in lower case, as marks are.
#[derive(Clone, Debug)]
pub(in crate::formats) struct WrittenWord {
    field: String,
    word: String,
    /// True if the field is a status, a response, or a part of a status.
    is_status_or_response: bool,
}

/// The parts of a record's original spelling that marks need.
#[derive(Clone, Debug, Default)]
pub(in crate::formats) struct Marked {
    /// The file's name for its operation.
    operation: Option<String>,
    words: Vec<WrittenWord>,
    /// True if a mark has given the record its outcome.
    pub(super) has_outcome: bool,
    /// The status word that a mark has matched, with its outcome. The parent module interprets the
    /// call's statuses and response afterwards, and uses this in place of the word's usual meaning.
    pub(super) meaning: Option<(String, Kind)>,
}

/// Finds the marks that name nothing in a file.
#[derive(Default)]
pub(in crate::formats) struct MarkUsage {
    /// The fields and operations of the file.
    names: BTreeSet<String>,
    /// The words in statuses and responses that some mark may match. Each has the position at which
    /// it first occurs, and its field there.
    outcomes: BTreeMap<String, (Position, String)>,
}

impl Marked {
    /// Collects the words of a row that marks may match; `None` if the user has given no marks.
    pub(in crate::formats) fn of_row(
        row: &RawRow,
        names: &[String],
        meanings: &Meanings,
    ) -> Option<Box<Marked>> {
        if meanings.marks.is_empty() {
            return None;
        }
        let mut marked = Box::<Marked>::default();
        let is_inside_status = false;
        for field in &row.fields {
            marked.add(&names[field.name], &field.value, is_inside_status, meanings);
        }
        Some(marked)
    }

    /// Saves the word of a field, or the words of its parts, if some mark may match them.
    fn add(&mut self, name: &str, value: &Value, is_inside_status: bool, meanings: &Meanings) {
        // The role is the field's meaning, by its name or by `--field`.
        let role = meanings.role(name);
        let has_status_role = matches!(role, Some(Field::Type | Field::Status(_)));
        let is_status = has_status_role || is_inside_status;
        match value {
            Value::Null => return,
            Value::Map(parts) if !parts.is_empty() => {
                // All parts of a status count as statuses. The parts of a response count only by
                // their own roles.
                for (name, part) in parts {
                    self.add(name, part, is_status, meanings);
                }
                return;
            }
            _ => {}
        }

        let (field, word) = (name.to_lowercase(), value.to_text().to_lowercase());
        if role == Some(Field::Op) {
            self.operation.get_or_insert_with(|| word.clone());
        }
        // `FIELD:*` matches every word only in a status, and in a field that says who did what.
        // Fields with data are left to `mark_of_ignored`. For example, deposits may use `amount`,
        // and reads ignore it. `amount:*` then matches only the reads.
        let takes_any = has_status_role
            || matches!(
                role,
                Some(Field::Client | Field::Node | Field::Key | Field::Op)
            );
        let may_match = |mark: &String| {
            let is_any = takes_any && !is_nothing(&word) && *mark == format!("{field}:{ANY}");
            // Any NAME will do here, since it may be an operation that is not known yet.
            let has_word_as_value = mark.strip_suffix(&word).is_some_and(|it| it.ends_with(':'));
            is_any || has_word_as_value
        };
        if meanings.marks.keys().any(may_match) {
            self.words.push(WrittenWord {
                field,
                word,
                is_status_or_response: is_status || role == Some(Field::Result),
            });
        }
    }
}

impl Meanings {
    /// Gives each operation the outcome of the mark that matches it, if any.
    pub(super) fn apply_marks(&self, pairs: &mut PairedRecords, usage: &mut MarkUsage) {
        if self.marks.is_empty() {
            return;
        }
        for (end, begin) in pairs.begins.iter().enumerate() {
            // The completion, and then the invocation: a mark may match either. For a whole
            // operation, they are one record.
            let records_of_call = [end, begin.unwrap_or(end)].map(|at| &pairs.records[at]);
            let operations = operations_of(records_of_call);
            usage.observe(&pairs.records[end], &operations);

            let of_word = self.mark_of_word(records_of_call, &operations);
            // A mark on an ignored field wins, then one on a word, then one on the whole operation.
            let kind = self.mark_of_ignored(records_of_call);
            let kind = kind.or(of_word.map(|(_, kind)| kind));
            let kind = kind.or_else(|| operations.iter().find_map(|it| self.mark(it, ANY)));
            let meaning = of_word.filter(|(it, _)| it.is_status_or_response);
            let meaning = meaning.map(|(it, kind)| (it.word.clone(), kind));

            let record = &mut pairs.records[end];
            record.kind = kind.or(record.kind);
            if let Some(marked) = &mut record.extras_mut().marked {
                (marked.has_outcome, marked.meaning) = (kind.is_some(), meaning);
            }
        }
    }

    /// Returns the outcome that the user has given to `name:value`, if any.
    fn mark(&self, name: &str, value: &str) -> Option<Kind> {
        let mark = format!("{name}:{value}").to_lowercase();
        self.marks.get(&mark).copied()
    }

    fn mark_of_ignored(&self, records_of_call: [&OpRecord; 2]) -> Option<Kind> {
        let fields = records_of_call
            .into_iter()
            .flat_map(|it| &it.extras().ignored);
        let mut fields = fields.filter(|(_, value)| *value != Value::Null);
        fields.find_map(|(name, value)| self.mark(name, &value.to_text()).or(self.mark(name, ANY)))
    }

    /// Returns the first word that a mark matches, with the mark's outcome.
    fn mark_of_word<'a>(
        &self,
        records_of_call: [&'a OpRecord; 2],
        operations: &[String],
    ) -> Option<(&'a WrittenWord, Kind)> {
        let marked = records_of_call
            .into_iter()
            .flat_map(|it| &it.extras().marked);
        marked.flat_map(|it| &it.words).find_map(|written| {
            let mut operations = operations.iter().filter(|_| written.is_status_or_response);
            let of_operation = operations.find_map(|it| self.mark(it, &written.word));
            let of_field = || self.mark(&written.field, &written.word);
            let of_any = || self.mark(&written.field, ANY);
            Some((written, of_operation.or_else(of_field).or_else(of_any)?))
        })
    }
}

/// Returns the file's name for the operation of these records, and Tribunal's.
fn operations_of(records_of_call: [&OpRecord; 2]) -> Vec<String> {
    let mut names = Vec::new();
    for record in records_of_call.into_iter().filter(|it| !it.is_nemesis()) {
        let marked = record.extras().marked.as_ref();
        names.extend(marked.and_then(|it| it.operation.clone()));
        names.extend((!record.f.is_empty()).then(|| record.f.to_lowercase()));
    }
    names
}

impl MarkUsage {
    fn observe(&mut self, record: &OpRecord, operations: &[String]) {
        let ignored = record.extras().ignored.iter();
        let ignored = ignored.map(|(name, _)| name.to_lowercase());
        self.names.extend(ignored.chain(operations.iter().cloned()));

        for written in record.extras().marked.iter().flat_map(|it| &it.words) {
            self.names.insert(written.field.clone());
            if written.is_status_or_response {
                let first = self.outcomes.entry(written.word.clone());
                first.or_insert_with(|| (record.place, written.field.clone()));
            }
        }
    }

    /// Looks for marks whose NAME does not occur in this file. If the VALUE is a status here, the
    /// mark is meant for this file and has a wrong name, so that is an error. Any other such mark
    /// may be meant for another file, and only gets a warning.
    pub(in crate::formats) fn check(&self, meanings: &Meanings) -> ParseResult<Vec<String>> {
        let mut warnings = Vec::new();
        for (name, word) in meanings.marks.keys().filter_map(|it| it.split_once(':')) {
            // A sentence such as `error: timed out` is an outcome word that happens to have a
            // colon. A name with a dot may be a part of a response, such as `delete.answer`.
            let is_sentence = name.contains(' ') || word.starts_with(' ');
            let may_exist = is_known(name) || meanings.role(name).is_some() || name.contains('.');
            if is_sentence || may_exist || self.names.contains(name) {
                continue;
            }

            if let Some((place, field)) = self.outcomes.get(word) {
                return Err(place.expected(format!(
                    "a field or an operation `{name}` for --outcome {name}:{word}; here, `{word}` is in \
                     the field `{field}`"
                )));
            }
            warnings.push(format!(
                "no record has a field or an operation `{name}`, so --outcome says nothing of it"
            ));
        }
        Ok(warnings)
    }
}
