//! Turns the bare response of a successful call into the value that its specification expects. The
//! *bare* response has no object around it, and reports no failure.
//!
//! A read keeps its response. An update whose response only acknowledges it gets its argument as
//! its value, as in Jepsen. Some updates have a real result, such as the new value of a counter.
//! `rules.numbers` knows which of those the file records.
//!
//! A response may have a field of its own (`has_response_field`). Otherwise the log is in Jepsen's
//! style, where the response is the `value` of a completion, and may only repeat the argument.

use super::cas::parse_bool;
use super::{AnswerStyle, is_key_update, is_lock};
use crate::formats::fields::is_cas;
use crate::formats::outcome::status_words::is_no;
use crate::formats::outcome::{Meaning, PendingAnswer, Vocabulary};
use crate::formats::source::ParseResult;
use crate::objects::is_known;
use crate::{Kind, Value};

impl AnswerStyle {
    /// Returns the value to record for a successful call. `f` is its name in lower case.
    pub(super) fn result_of_success(
        &mut self,
        f: &str,
        answer: Option<Value>,
        call: &PendingAnswer,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = call.argument_or_nil();
        let numbers = self.rules.numbers;
        let answer = answer.map(|answer| numbers.parse(f, answer));
        if call.is_read {
            // In `{"op":"read","value":7}`, there is no field for the response. The value then
            // takes the place of the argument.
            let beside = call.has_response_field().then_some(argument);
            return Ok(answer.or_else(|| beside.cloned()).unwrap_or_default());
        }

        // A delete returns the removed value. Go writes `""` if there was none.
        if numbers.is_removed_value(call) {
            return Ok(answer
                .filter(|it| it.as_text() != Some(""))
                .unwrap_or_default());
        }
        if let Some(answer) = &answer {
            // A delete says whether it found anything, as Redis does with 1 or 0.
            if let Some(found) = numbers.removal_answer(call, answer) {
                return Ok(found);
            }
            // The completion of an addition repeats its amount, perhaps without the sign.
            if f == "add" && numbers.is_repeat(call, answer) {
                return Ok(argument.clone());
            }
        }

        // A completion in Jepsen's style stays as it is, unless a write has returned something new.
        let is_new =
            |answer: &Value| !matches!(answer, Value::Null | Value::List(_)) && answer != argument;
        let is_write_with_news = is_key_update(f) && answer.as_ref().is_some_and(is_new);
        if !call.has_response_field() && !is_write_with_news {
            return Ok(answer.unwrap_or_default());
        }

        if is_cas(f) {
            let has_swapped = self.has_swapped(call, answer, words)?;
            return Ok(if has_swapped {
                argument.clone()
            } else {
                Value::Bool(false)
            });
        }
        match answer {
            Some(answer) => self.result_of_update(f, answer, call, words),
            None => Ok(argument.clone()),
        }
    }

    /// Returns the result of any other update that has a response.
    fn result_of_update(
        &mut self,
        f: &str,
        answer: Value,
        call: &PendingAnswer,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = call.argument_or_nil();
        let word = answer.as_text().filter(|it| is_word(it));
        let meaning = word.map(|it| words.classify(it));

        // The specifications of these operations check the response. Nil stands for a response that
        // cannot be interpreted.
        match (f, &answer) {
            ("contains", _) => return Ok(parse_bool(&answer).map_or(Value::Null, Value::Bool)),
            ("add-and-get" | "get-and-add", Value::Int(_)) | ("count", _) => return Ok(answer),
            ("add-and-get" | "get-and-add", _) => return Ok(Value::Null),
            // A queue's `remove` returns its first element, and a swap the previous value.
            ("remove", _) if *argument == Value::Null => return Ok(answer),
            ("swap", _) => return Ok(answer),
            (_, Value::Int(_)) if self.returns_number(f) => return Ok(answer),
            _ => {}
        }

        // A lock's word must be a clear no, or a clear yes.
        if is_lock(f) {
            match (&answer, meaning) {
                (Value::Text(word), _) if is_no(word) => return Ok(Value::Bool(false)),
                (_, Some(Meaning::Outcome(Kind::Ok))) => return Ok(argument.clone()),
                (_, Some(_)) => return call.ask_meaning(f, &answer),
                (_, None) => {}
            }
        }
        if self.leaves_outcome_unclear(f, &answer, meaning, call) {
            return call.ask_meaning(f, &answer);
        }

        // Leave these to the checker: a boolean, a list, and any response of an operation that
        // Tribunal has no specification for.
        if !is_known(f) || matches!(answer, Value::Bool(_) | Value::List(_)) {
            return Ok(answer);
        }

        let only_acknowledges = answer == *argument || matches!(meaning, Some(Meaning::Outcome(_)));
        if !only_acknowledges {
            self.note_unchecked(f, answer);
        }
        Ok(argument.clone())
    }

    /// Returns true if a number that `f` returns is checked: the new value of a counter, the offset
    /// of a message, or the fencing token of a lock.
    fn returns_number(&self, f: &str) -> bool {
        let is_offset = self.rules.has_offsets && matches!(f, "send" | "produce");
        self.rules.numbers.is_new_value(f) || is_offset || is_lock(f)
    }

    /// Returns true if the user must say whether an update took effect. That is so after a no to a
    /// write, and after a word of unknown `meaning`, unless the response may be just data.
    fn leaves_outcome_unclear(
        &self,
        f: &str,
        answer: &Value,
        meaning: Option<Meaning>,
        call: &PendingAnswer,
    ) -> bool {
        let is_no_to_write = is_key_update(f) && parse_bool(answer) == Some(false);
        let is_unknown_word =
            meaning == Some(Meaning::Unknown) && call.has_response_field() && is_known(f);
        let may_be_data = match answer {
            Value::Text(text) => self.written_texts.contains(text),
            answer => matches!(answer, Value::Int(_)),
        };
        (is_no_to_write || is_unknown_word) && !may_be_data
    }

    /// Turns a response that is not checked into an ignored field, such as `write.answer`.
    fn note_unchecked(&mut self, f: &str, answer: Value) {
        self.has_append_numbers |= f == "append" && matches!(answer, Value::Int(_));
        match answer {
            Value::Map(fields) => self.note_ignored_fields(fields),
            Value::Null => {}
            Value::Text(text) if text.is_empty() => {}
            answer => self.ignored.push((format!("{f}.answer"), answer)),
        }
    }
}

/// Returns true if a text consists of words only, and so is not an id or a number.
fn is_word(text: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphabetic() || b"_- ".contains(&byte);
    text.len() > 1 && text.bytes().all(is_part)
}
