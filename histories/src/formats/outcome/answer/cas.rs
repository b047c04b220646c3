//! Decides from its response whether a cas has *swapped*: found its old value, and written the new
//! one. Logs say that in many ways, such as `true`, `1`, `"OK"`, `{"swapped":true}`, or no response
//! at all. If the response is unclear, the import stops and asks the user.

use super::object::WrappedAnswer;
use super::{AnswerRules, AnswerStyle};
use crate::formats::outcome::status_words::is_no;
use crate::formats::outcome::{
    Meaning, PendingAnswer, StatusField, StatusKind, Vocabulary, is_zero,
};
use crate::formats::source::ParseResult;
use crate::synonyms::normalize;
use crate::{Kind, Value};

/// The kinds of response that the file's cas calls have had so far.
#[derive(Default)]
pub(super) struct CasAnswers {
    has_yes: bool,
    has_no: bool,
    /// True if a cas with a nil or missing response has been resolved, by the two fields above.
    has_nil: bool,
}

impl CasAnswers {
    /// Notes a response of yes or no. Returns true if that may change the meaning of a nil that is
    /// already resolved.
    pub(super) fn note(&mut self, is_yes: bool) -> bool {
        let is_seen = if is_yes {
            &mut self.has_yes
        } else {
            &mut self.has_no
        };
        let was_seen = std::mem::replace(is_seen, true);
        self.has_nil && !was_seen
    }
}

impl AnswerStyle {
    /// Returns true if a cas has swapped. `answer` is its bare response.
    pub(super) fn has_swapped(
        &mut self,
        call: &PendingAnswer,
        answer: Option<Value>,
        words: &mut Vocabulary,
    ) -> ParseResult<bool> {
        let (is_given, answer) = (answer.is_some(), answer.unwrap_or_default());
        let seen = &mut self.cas_answers;
        seen.has_nil |= answer == Value::Null;
        let pair = call.argument.as_ref().and_then(Value::as_list);
        let is_in_pair = pair.is_some_and(|pair| pair.contains(&answer));
        Ok(match (&answer, parse_bool(&answer)) {
            // If the file only ever shows one of yes and no, a missing response means the other.
            (Value::Null, _) if seen.has_no && !seen.has_yes => true,
            (Value::Null, _) if seen.has_yes && !seen.has_no => false,
            // Without any response, the call's success is all that is known.
            (Value::Null, _) if !is_given => true,
            // 1 and 0 mean yes and no, unless other numbers show that a cas returns values.
            (Value::Int(_), Some(truth)) if !self.rules.has_cas_numbers => truth,
            // The response is the old or the new value. This assumes that a cas returns a value
            // only if it has swapped. A failed cas that returns the current value would be misread
            // if that equals the new value.
            (Value::Int(_) | Value::Text(_), _) if is_in_pair => true,
            (Value::Null | Value::Int(_), _) => return call.ask_meaning("cas", &answer),
            (_, Some(truth)) => truth,
            // The response repeats the argument.
            (Value::List(_), None) => true,
            _ if words.classify(&answer.to_text()) == Meaning::Outcome(Kind::Ok) => true,
            _ => return call.ask_meaning("cas", &answer),
        })
    }
}

/// Returns true if the object that a cas returned says that it has swapped. The object's statuses
/// report no failure.
///
/// | object | result |
/// |---|---|
/// | `{"ok":true}`, without a field for a value | true |
/// | `{"swapped":true,"value":5}` | true |
/// | `{"ok":true,"value":""}`, with an unset value | true |
/// | `{"ok":true,"value":false}` | false: `ok` is only about the request, so the value decides |
pub(super) fn object_says_swapped(object: &WrappedAnswer, rules: &AnswerRules) -> bool {
    if object.name.is_none() || object.statuses.iter().any(StatusField::says_swapped) {
        return true;
    }

    let is_value_unset = match &object.value {
        // 0 is a no, unless writes return 0 too. Then it is a status, or the default of a field.
        Value::Int(0) => rules.numbers.writes_return_zero,
        other => is_zero(Some(other)),
    };
    let says_ok = |it: &StatusField| it.kind == StatusKind::Ok && it.value == Value::Bool(true);
    is_value_unset && object.statuses.iter().any(says_ok)
}

/// Parses a yes or a no, in any usual spelling.
pub(super) fn parse_bool(answer: &Value) -> Option<bool> {
    match answer {
        Value::Bool(truth) => Some(*truth),
        Value::Int(0) => Some(false),
        Value::Int(1) => Some(true),
        Value::Text(word) if is_no(word) => Some(false),
        Value::Text(word) => {
            let yes = "true yes y t 1 ok success swapped stored done";
            let plain = normalize(word);
            yes.split(' ').any(|word| word == plain).then_some(true)
        }
        _ => None,
    }
}
