//! Parses the field of a row that is called `type`, `kind` or the like. Such a field has many uses:
//!
//! | value | says |
//! |---|---|
//! | `invoke`, `call` | that the row is an invocation |
//! | `return` | that the row is a completion |
//! | `ok`, `timeout` | that the row is a completion, with this outcome |
//! | `read`, or any other word | perhaps the name of the operation; that is decided later |

use super::RecordPart::{Begin, End};
use super::sorted_row::SortedRow;
use super::{Field, RecordPart, RecordSet};
use crate::formats::outcome::Meaning;
use crate::formats::source::{ParseResult, Position};
use crate::objects::is_known;
use crate::synonyms::normalize;
use crate::{Kind, Value, synonyms};

/// The parsed `type` of a row.
#[derive(Default)]
pub(super) struct TypeField {
    pub(super) part: Option<RecordPart>,
    pub(super) kind: Option<Kind>,
    /// A word that names neither a part nor an outcome, with its position.
    pub(super) word: Option<(Position, String)>,
}

impl TypeField {
    pub(super) fn is_empty(&self) -> bool {
        self.part.is_none() && self.word.is_none()
    }

    fn names_operation(&self) -> bool {
        self.word.as_ref().is_some_and(|(_, word)| is_known(word))
    }

    /// Handles a row with a second type field, if one field gives the part and the other names the
    /// operation. Keeps the part in `self`, and returns the name.
    fn separate_operation(&mut self, second: TypeField) -> Option<String> {
        // `{"type": "invoke", "kind": "read"}`
        if self.part.is_some() && second.names_operation() {
            return second.word.map(|(_, name)| name);
        }
        // `{"kind": "read", "type": "invoke"}`
        if self.names_operation() && second.part.is_some() {
            let first = std::mem::replace(self, second);
            return first.word.map(|(_, name)| name);
        }
        None
    }
}

impl RecordSet {
    /// Sets a row's type. A field with such a name may turn out to hold the operation instead.
    pub(super) fn add_type_field<'a>(
        &mut self,
        row: &mut SortedRow<'a>,
        name: &'a str,
        place: Position,
        value: Value,
    ) -> ParseResult<()> {
        if let Value::Text(word) = &value
            && !row.type_field.is_empty()
        {
            let second = self.parse_type(place, word.clone());
            if let Some(operation) = row.type_field.separate_operation(second) {
                row.fields.add(Field::Op, name, Value::Text(operation));
                return Ok(());
            }
        }

        // Only Jepsen's own name replaces a type that the row already has.
        if name != "type" && !row.type_field.is_empty() {
            row.fields.add(Field::Unknown, name, value);
            return Ok(());
        }

        match value {
            Value::Null => {}
            Value::Text(word) => row.type_field = self.parse_type(place, word),
            // Porcupine's events have `Kind`: 0 for a call, and 1 for a return.
            Value::Int(0) if name == "Kind" => row.type_field.part = Some(Begin),
            Value::Int(1) if name == "Kind" => row.type_field.part = Some(End),
            // A number or a boolean may be the code of the operation.
            Value::Int(_) | Value::Bool(_) => row.fields.add(Field::Op, name, value),
            _ => return Err(place.expected("a type: invoke, ok, fail or info")),
        }
        Ok(())
    }

    /// Parses the word in a type field. The word may mark an event, as `call` and `return` do, or
    /// give an outcome, as `timeout` does. An outcome also makes the row a completion.
    fn parse_type(&mut self, place: Position, word: String) -> TypeField {
        // `None` if the word must be read as an outcome.
        let event = match &*word {
            jepsens @ ("invoke" | "ok") => Some(jepsens),
            "fail" | "info" => None,
            _ if self.words.user_outcome(&word).is_some() => None,
            _ => synonyms::meaning("end", &normalize(&word)),
        };
        let (part, kind, word) = match event {
            Some("invoke") => (Some(Begin), None, None),
            Some("ok") => (Some(End), Some(Kind::Ok), None),
            // A word such as `return`, which leaves the outcome open.
            Some(_) => (Some(End), None, None),
            None => match self.words.classify(&word) {
                // `Wrong` is a vague word for a failure. `Absent` says that nothing was there.
                Meaning::Outcome(kind) | Meaning::Wrong(kind) => (Some(End), Some(kind), None),
                Meaning::Absent => (Some(End), Some(Kind::Fail), None),
                Meaning::Nothing => (None, None, None),
                Meaning::Unknown => (None, None, Some((place, word))),
            },
        };
        TypeField { part, kind, word }
    }
}
