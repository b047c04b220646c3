//! Reports the *marks* that name nothing in a file. A mark is a flag `--outcome NAME:VALUE=KIND`,
//! whose NAME is a field or an operation. A mistyped name would otherwise have no effect, without
//! any sign.

use std::collections::{BTreeMap, BTreeSet};

use crate::formats::fields::OpRecord;
use crate::formats::outcome::Meanings;
use crate::formats::source::{ParseResult, Position};
use crate::objects::is_known;

/// The names and words that the records so far have had.
#[derive(Default)]
pub(in crate::formats) struct MarkUsage {
    /// The fields and operations of the file.
    names: BTreeSet<String>,
    /// The words in statuses and responses that some mark may match. Each has the position at which
    /// it first occurs, and its field there.
    outcomes: BTreeMap<String, (Position, String)>,
}

impl MarkUsage {
    pub(super) fn observe(&mut self, record: &OpRecord, operations: &[String]) {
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
            // `marks` has every `--outcome` with a colon, so also a sentence such as `error: timed
            // out`.
            let is_sentence = name.contains(' ') || word.starts_with(' ');
            // Accept any usual name of an operation or a field. A name with a dot may be a part of
            // a response, such as `delete.answer`.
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
