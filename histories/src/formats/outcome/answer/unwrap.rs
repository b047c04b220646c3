//! Finds the outcome that a response reports, and reduces the response to its bare value. For
//! example, `{"ok":true,"value":7}` becomes a successful 7, and a read's `"not found"` a successful
//! nil.
//!
//! `words: Vocabulary` gives each status word a `Meaning`:
//!
//! | meaning | example |
//! |---|---|
//! | `Outcome` | `OK`, `timeout` |
//! | `Wrong`, a vague failure | `false`, `error` |
//! | `Absent` | `not found` |
//! | `Nothing` | `null`, an empty text |
//! | `Unknown` | any word that it does not know |

use super::object::WrappedAnswer;
use super::{AnswerStyle, cas, may_be_status};
use crate::formats::fields::{Field, is_cas};
use crate::formats::outcome::status_words::is_no;
use crate::formats::outcome::{Meaning, PendingAnswer, Vocabulary};
use crate::formats::source::ParseResult;
use crate::{Kind, Value};

impl AnswerStyle {
    /// Returns the outcome that a response reports, and reduces the response to its bare value.
    pub(super) fn unwrap_answer(
        &mut self,
        f: &str,
        call: &PendingAnswer,
        answer: &mut Value,
        words: &mut Vocabulary,
    ) -> ParseResult<Kind> {
        if let Value::Map(fields) = answer
            && !self.rules.writes_objects
        {
            // The object's statuses come first. If they report no success, its value does not
            // matter.
            let wrapped = WrappedAnswer::parse(fields, &call.f);
            let statuses = wrapped.as_ref().map_or(&[][..], |it| &it.statuses);
            match words.combine(statuses, call.place)? {
                Meaning::Outcome(Kind::Ok) | Meaning::Nothing => {}
                Meaning::Absent if call.is_read => {
                    *answer = Value::Null;
                    return Ok(Kind::Ok);
                }
                Meaning::Outcome(kind) => return Ok(kind),
                _ => return Ok(Kind::Fail),
            }

            // Plain values were written, so a read's object must hold its value in some field.
            // Refuse the file if that field has an unknown name.
            let has_only_unknown_fields =
                |it: &WrappedAnswer| it.name.is_none() && !it.others.is_empty();
            let is_read = matches!(f, "read" | "get") && self.rules.writes_others;
            if is_read && wrapped.as_ref().is_none_or(has_only_unknown_fields) {
                let names: Vec<&str> = fields.keys().take(6).map(String::as_str).collect();
                return Err(call.place.expected(format!(
                    "the value of a {f} in a field `value`, found an object with the fields {}; \
                     rename the one that holds it",
                    names.join(", ")
                )));
            }
            let Some(mut wrapped) = wrapped else {
                return Ok(Kind::Ok);
            };

            if is_cas(f) && cas::object_says_swapped(&wrapped, &self.rules) {
                wrapped.value = Value::Bool(true);
            }
            *answer = wrapped.value;

            // The other fields are not checked, and may lead to a question. Leave out a read's
            // fields that have digits: they are versions or dates, which do not change what the
            // read returned.
            let may_matter = |(_, value): &(_, Value)| {
                !call.is_read || !value.to_text().contains(char::is_numeric)
            };
            self.note_ignored_fields(wrapped.others.into_iter().filter(may_matter));
            // The value may be another object, or a status word.
            return self.unwrap_answer(f, call, answer, words);
        }

        // The response is no wrapper, but it may be a status word.
        let Value::Text(text) = answer else {
            return Ok(Kind::Ok);
        };
        // A text that some client wrote is a value.
        if !may_be_status(text) || self.written_texts.contains(text) {
            return Ok(Kind::Ok);
        }
        Ok(match (self.classify_unwritten(text, words), call.is_read) {
            (Meaning::Nothing | Meaning::Absent, true) => {
                *answer = Value::Null;
                Kind::Ok
            }
            // A plain no may be a value, such as a flag that is off.
            (Meaning::Wrong(Kind::Fail), _) if is_no(text) => Kind::Ok,
            (Meaning::Outcome(kind) | Meaning::Wrong(kind), _) => kind,
            (Meaning::Absent, false) => Kind::Fail,
            _ => Kind::Ok,
        })
    }

    /// Classifies a text that no client has written so far. Remembers it if it counts as a status,
    /// in case a later record writes it.
    pub(super) fn classify_unwritten(&mut self, text: &str, words: &mut Vocabulary) -> Meaning {
        let meaning = words.classify(text);
        if meaning != Meaning::Unknown && !self.status_texts.contains(text) {
            self.status_texts.insert(text.to_owned());
        }
        meaning
    }

    /// Records the fields of a response that are not checked, so that the report can list them.
    /// Skips those that only give a client, a node, a time or an index.
    pub(super) fn note_ignored_fields(
        &mut self,
        fields: impl IntoIterator<Item = (String, Value)>,
    ) {
        for (name, value) in fields {
            if !Field::named(&name).is_some_and(|it| it.is_inert() || it == Field::Index) {
                self.ignored.push((format!("answer.{name}"), value));
            }
        }
    }
}
