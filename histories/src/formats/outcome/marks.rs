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
//! `FIELD:*` matches a word only in a status, a client, a node, a key or an operation. For other
//! fields, it matches only the records that ignore the field. For example, deposits use `amount` as
//! their argument, and reads ignore it. So `amount:*` matches only the reads.
//!
//! The module `words` saves the words of each row, before the import converts them. `apply_marks`
//! sets the outcomes later, once each completion has its invocation. The module `usage` reports the
//! marks that name nothing.

mod usage;
mod words;

pub(in crate::formats) use self::usage::MarkUsage;
use super::Meanings;
use crate::formats::fields::OpRecord;
use crate::formats::pairs::PairedRecords;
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
    /// The status word that a mark has matched, with the mark's outcome. The call's statuses and
    /// response are still interpreted afterwards, and may revise its outcome. They use this in
    /// place of the word's usual meaning. Otherwise `"result":"timeout"` would turn a marked `ok`
    /// into `info`.
    pub(super) meaning: Option<(String, Kind)>,
}

impl Meanings {
    /// Gives each operation the outcome of the mark that matches it, if any.
    pub(super) fn apply_marks(&self, pairs: &mut PairedRecords, usage: &mut MarkUsage) {
        if self.marks.is_empty() {
            return;
        }
        // This visits invocations and faults too. An invocation's outcome is never used.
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
