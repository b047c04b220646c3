//! Saves the words of a row that the user's *marks* may match later. A mark is a flag `--outcome
//! NAME:VALUE=KIND`, and a *word* is the value of a field as it is written.
//!
//! The import converts and discards the fields that it knows, long before the marks are applied. To
//! save memory, this step keeps only the words that are candidates. It does not decide which mark
//! matches.

use super::{ANY, Marked, WrittenWord};
use crate::Value;
use crate::formats::fields::Field;
use crate::formats::outcome::{Meanings, is_nothing};
use crate::formats::rows::RawRow;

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

        // `FIELD:*` matches the words of a status, and of a field that says who did what.
        let takes_any = has_status_role
            || matches!(
                role,
                Some(Field::Client | Field::Node | Field::Key | Field::Op)
            );
        let is_candidate = |mark: &String| {
            // An empty word, such as `null`, is no value.
            let is_any = takes_any && !is_nothing(&word) && *mark == format!("{field}:{ANY}");
            // Any NAME will do here, since it may be an operation that is not known yet.
            let has_word_as_value = mark.strip_suffix(&word).is_some_and(|it| it.ends_with(':'));
            is_any || has_word_as_value
        };
        if meanings.marks.keys().any(is_candidate) {
            self.words.push(WrittenWord {
                field,
                word,
                is_status_or_response: is_status || role == Some(Field::Result),
            });
        }
    }
}
