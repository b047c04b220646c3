//! Applies *marks*: outcomes that the user gives to some calls only, as in
//! `--outcome NAME:VALUE=fail`.
//!
//! NAME is a field that has this value. Or it is an operation, and VALUE is a status or response of
//! its calls, as in `write:timeout`. VALUE may be `*`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Meanings, is_nothing};
use crate::formats::fields::{Field, OpRecord};
use crate::formats::pairs::PairedRecords;
use crate::formats::rows::RawRow;
use crate::formats::source::{ParseResult, Position};
use crate::objects::is_known;
use crate::{Kind, Value};

const ANY: &str = "*";

/// A known field of a record that some mark may be about. Both texts are in lower case, as marks
/// are.
#[derive(Clone, Debug)]
pub(in crate::formats) struct WrittenWord {
    field: String,
    word: String,
    /// True if the field says how a call ended.
    is_outcome: bool,
}

/// The parts of a record's original spelling that marks need.
#[derive(Clone, Debug, Default)]
pub(in crate::formats) struct Marked {
    /// The file's name for its operation.
    operation: Option<String>,
    words: Vec<WrittenWord>,
    /// True if a mark has given the record its outcome.
    pub(super) has_outcome: bool,
    /// The word that has this outcome in this call, whatever it means in others.
    pub(super) meaning: Option<(String, Kind)>,
}

/// Finds the marks that name nothing in a file.
#[derive(Default)]
pub(in crate::formats) struct MarkUsage {
    /// The fields and operations of the file.
    names: BTreeSet<String>,
    /// The outcomes that are the VALUE of a mark, each with its first place and its field.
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
        for field in &row.fields {
            // `false`: the field is not nested in an outcome.
            marked.add(&names[field.name], &field.value, false, meanings);
        }
        Some(marked)
    }

    fn add(&mut self, name: &str, value: &Value, is_in_outcome: bool, meanings: &Meanings) {
        let role = meanings.role(name);
        let says_outcome = matches!(role, Some(Field::Type | Field::Status(_)));
        let is_outcome = is_in_outcome || says_outcome || role == Some(Field::Result);
        match value {
            Value::Null => return,
            Value::Map(parts) if !parts.is_empty() => {
                // All parts of a status are about the outcome. The parts of a result count only by
                // their own roles.
                let is_whole_outcome = is_in_outcome || says_outcome;
                for (name, part) in parts {
                    self.add(name, part, is_whole_outcome, meanings);
                }
                return;
            }
            _ => {}
        }

        let (field, word) = (name.to_lowercase(), value.to_text().to_lowercase());
        if role == Some(Field::Op) {
            self.operation.get_or_insert_with(|| word.clone());
        }
        // Here, `FIELD:*` applies only to the outcome, client, node, key and operation. A field
        // with a value may be in use on some calls and ignored on others. `FIELD:*` then marks only
        // the calls that ignore it, in `mark_of_ignored`.
        let takes_any = says_outcome
            || matches!(
                role,
                Some(Field::Client | Field::Node | Field::Key | Field::Op)
            );
        let is_meant = |mark: &String| {
            let is_any = takes_any && !is_nothing(&word) && *mark == format!("{field}:{ANY}");
            is_any || mark.strip_suffix(&word).is_some_and(|it| it.ends_with(':'))
        };
        if meanings.marks.keys().any(is_meant) {
            self.words.push(WrittenWord {
                field,
                word,
                is_outcome,
            });
        }
    }
}

impl Meanings {
    /// Gives operations the outcomes that the user named for the values of their fields.
    pub(super) fn apply_marks(&self, pairs: &mut PairedRecords, usage: &mut MarkUsage) {
        if self.marks.is_empty() {
            return;
        }
        for (end, begin) in pairs.begins.iter().enumerate() {
            let both = [end, begin.unwrap_or(end)].map(|at| &pairs.records[at]);
            let operations = operations_of(both);
            usage.observe(both[0], &operations);

            let of_word = self.mark_of_word(both, &operations);
            // A mark on an ignored field wins, then one on a word, then one on the whole operation.
            let kind = self.mark_of_ignored(both);
            let kind = kind.or(of_word.map(|(_, kind)| kind));
            let kind = kind.or_else(|| operations.iter().find_map(|it| self.mark(it, ANY)));
            let meaning = of_word.filter(|(it, _)| it.is_outcome);
            let meaning = meaning.map(|(it, kind)| (it.word.clone(), kind));

            let record = &mut pairs.records[end];
            record.kind = kind.or(record.kind);
            if let Some(marked) = &mut record.extras_mut().marked {
                (marked.has_outcome, marked.meaning) = (kind.is_some(), meaning);
            }
        }
    }

    fn mark(&self, name: &str, value: &str) -> Option<Kind> {
        let mark = format!("{name}:{value}").to_lowercase();
        self.marks.get(&mark).copied()
    }

    fn mark_of_ignored(&self, both: [&OpRecord; 2]) -> Option<Kind> {
        let fields = both.into_iter().flat_map(|it| &it.extras().ignored);
        let mut fields = fields.filter(|(_, value)| *value != Value::Null);
        fields.find_map(|(name, value)| self.mark(name, &value.to_text()).or(self.mark(name, ANY)))
    }

    fn mark_of_word<'a>(
        &self,
        both: [&'a OpRecord; 2],
        operations: &[String],
    ) -> Option<(&'a WrittenWord, Kind)> {
        let marked = both.into_iter().flat_map(|it| &it.extras().marked);
        marked.flat_map(|it| &it.words).find_map(|written| {
            let mut operations = operations.iter().filter(|_| written.is_outcome);
            let of_operation = operations.find_map(|it| self.mark(it, &written.word));
            let of_field = || self.mark(&written.field, &written.word);
            let of_any = || self.mark(&written.field, ANY);
            Some((written, of_operation.or_else(of_field).or_else(of_any)?))
        })
    }
}

/// Returns the file's name for the operation of these records, and Tribunal's.
fn operations_of(both: [&OpRecord; 2]) -> Vec<String> {
    let mut names = Vec::new();
    for record in both.into_iter().filter(|it| !it.is_nemesis()) {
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
            if written.is_outcome {
                let first = self.outcomes.entry(written.word.clone());
                first.or_insert_with(|| (record.place, written.field.clone()));
            }
        }
    }

    /// Refuses a mark whose NAME does not occur in this file, if its VALUE is an outcome there.
    /// Returns warnings about other such marks, which may be meant for other files.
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
