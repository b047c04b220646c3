//! Writes the sentences of a report on a user's *model*: a sequential specification that is a
//! program of its own, for example in Python. The sentences use the author's names for operations
//! and parameters.
//!
//! The functions at the top format single things: calls, values and states, and the reasons for an
//! unknown verdict. `Refusal` combines them into the explanation of a violation:
//!
//! ```text
//! `seats()` returned 3, but the model says 2; its state was {"free":2}. That response was possible
//! until `hold(seat=1, customer=c39)` (#4)
//! ```
//!
//! A model may allow several outcomes of a call. So after some calls, it is in one of a set of
//! *possible states*.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tribunal_histories::Value;

use super::class_key::{Answer, ClassKey};
use super::difference;
use super::memo::Reply;
use super::steps::Doubt;
use super::{Access, AnswerPart, ModelOperation, ModelState};
use crate::interrupt;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::Call;

/// The maximum length of a value in a sentence, in characters.
const VALUE_MAX: usize = 120;
/// The maximum length of a state in a sentence, in characters.
const STATE_MAX: usize = 240;

/// The maximum number of responses that a sentence lists.
const ANSWERS_MAX: usize = 4;

/// The advice after a check that has reached a limit.
pub(super) const FEWER_STATES: &str = "a model is checked faster if it keeps only what later \
    responses depend on, and if each key has fewer operations (--ops-per-key of a run) and fewer \
    clients at once";

/// The reminder after a model has failed with an error, perhaps in a state that its author did not
/// expect.
pub(super) const EVERY_STATE: &str =
    "the search also tries orders that never happened, so an operation must work in every state";

/// Formats a call as it is written in code: `hold(seat=1, customer=c39)`.
pub(super) fn call_text(operation: &ModelOperation, argument: &Value) -> String {
    let arguments = match argument {
        Value::Null => String::new(),
        Value::Map(fields) => {
            // Show the fields in the order of the parameters, and unknown fields last.
            let position = |name: &String| operation.parameters.iter().position(|it| it == name);
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(name, _)| position(name).unwrap_or(usize::MAX));

            let fields = fields.iter();
            let fields = fields.map(|(name, value)| format!("{name}={}", argument_text(value)));
            fields.collect::<Vec<_>>().join(", ")
        }
        single => argument_text(single),
    };
    format!("{}({})", operation.name, shorten(&arguments, VALUE_MAX))
}

/// Formats an argument. A string has no quotes if it is a word that looks like no other value.
fn argument_text(value: &Value) -> String {
    let is_word = |text: &str| {
        text.starts_with(char::is_alphabetic)
            && text
                .chars()
                .all(|it| it.is_alphanumeric() || "-_".contains(it))
            && !matches!(text, "true" | "false" | "nil")
    };
    match value {
        Value::Text(text) if is_word(text) => text.clone(),
        other => value_text(other),
    }
}

pub(super) fn value_text(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        other => shorten(&other.to_string(), VALUE_MAX),
    }
}

/// Formats the state in a counterexample, where [`states_value`] has already made it a value.
pub(crate) fn shown_state_text(state: &Value) -> String {
    shorten(&state.to_text(), STATE_MAX)
}

/// Formats a single state.
pub(super) fn state_text(state: &ModelState) -> String {
    shown_state_text(&state_value(state))
}

/// Converts a set of possible states to a value for a counterexample.
pub(super) fn states_value(states: &[Arc<ModelState>]) -> Value {
    match states {
        // The empty set marks a step whose result could not be computed, so any state is possible.
        [] => Value::from("any state"),
        [only] => state_value(only),
        [first, others @ ..] => {
            let first = state_value(first).to_text();
            Value::Text(format!("{first} (or {} more)", others.len()))
        }
    }
}

/// Converts a state to a value. A state that is nested too deeply becomes a string.
fn state_value(state: &ModelState) -> Value {
    serde_json::from_str(state.text()).unwrap_or_else(|_| Value::from(state.text()))
}

/// Formats a part of a response that the model has asked for, as a further line of an error.
pub(super) fn part_line(part: &AnswerPart) -> String {
    let path: Vec<String> = part.path.iter().map(|step| format!("[{step}]")).collect();
    format!("\n  response{}: {}", path.concat(), value_text(&part.value))
}

/// Describes a reply of the model, which the text calls "it".
pub(super) fn reply_text(reply: &Reply) -> String {
    let outcomes = match reply {
        // The model asked for a part of the server's response before it would give outcomes.
        Reply::Ask(_) => return "it looked at the response".to_owned(),
        Reply::Error(error) => return error.text.clone(),
        Reply::Outcomes(outcomes) => outcomes,
    };
    let Some(first) = outcomes.first() else {
        return "it refused the response".to_owned();
    };

    let (answer, state) = (value_text(&first.answer), state_text(&first.state));
    let mut text = format!("it returned {answer}, and left the state {state}");
    if outcomes.len() > 1 {
        text += &format!(" (the first of {} outcomes)", outcomes.len());
    }
    text
}

/// Returns the reason why a step of the model could not be computed, which makes a verdict unknown.
pub(super) fn doubt_text(doubt: Doubt, operations: &[ModelOperation]) -> String {
    match doubt {
        Doubt::ModelFailed => "the model failed".to_owned(),
        Doubt::TooManyStates => format!(
            "the model has too many possible states at once, because no response shows which of its \
             choices were made; {FEWER_STATES}"
        ),
        Doubt::CannotGuess => "the model looks at a list or an object in the response to an \
            operation whose outcome is unknown; let it ask for single numbers or texts instead"
            .to_owned(),
        Doubt::RejectedGuesses(operation) => format!(
            "the model rejects every new value that was guessed for a lost response of `{}`, so the \
             effect of that call is unknown; let it list the possible values with `choose`, or \
             accept any new value",
            operations[operation].name
        ),
        Doubt::OutOfTime if interrupt::is_requested() => interrupt::REASON.to_owned(),
        Doubt::OutOfTime => format!("the time limit was met; {FEWER_STATES}"),
    }
}

/// Names the key that is the likeliest cause of an unknown verdict: the one with the most updates
/// of unknown outcome, since the search must try their combinations. Considers only keys that a
/// model checks. Returns `None` unless that key has a name, and at least two such updates.
pub(crate) fn hardest_key<'a>(undecided: impl Iterator<Item = &'a KeyHistory>) -> Option<String> {
    let unknown_calls = |key: &KeyHistory| {
        let changes = key
            .all_calls()
            .filter(|call| !key.object.effect(call.class).is_read_only());
        changes.filter(Call::is_unknown).count()
    };
    let of_model = undecided.filter(|key| key.spec.model().is_some());
    let key = of_model.max_by_key(|key| unknown_calls(key))?;

    let name = key.key.as_ref()?;
    let count = unknown_calls(key);
    if count <= 1 {
        return None;
    }
    let name = value_text(name);
    Some(format!(
        "key {name} is undecided, and has {count} changes with an unknown outcome"
    ))
}

/// A response that the model gives in none of the possible states. It displays as the sentence that
/// explains the violation.
pub(super) struct Refusal<'a> {
    /// All operations of the model. A call names its operation by an index into this list.
    pub(super) operations: &'a [ModelOperation],
    /// The call, with the response that the server gave.
    pub(super) class: &'a ClassKey,
    /// The model's responses in those states.
    pub(super) expected: Vec<Value>,
    /// The possible states before the call.
    pub(super) states: &'a [Arc<ModelState>],
    /// True if the call was allowed to return an earlier state.
    pub(super) is_stale: bool,
    pub(super) key: Option<&'a Value>,
    /// The time for which the call was repeated, if it only had to be correct eventually.
    pub(super) waited: Option<Duration>,
    pub(super) turning_point: Option<TurningPoint<'a>>,
}

/// The call that made a refused response impossible. Just before it, the model still gave that
/// response.
pub(super) struct TurningPoint<'a> {
    /// The call's position, counted from 1, in the longest valid order that the search has found.
    pub(super) number: usize,
    pub(super) class: &'a ClassKey,
}

impl Refusal<'_> {
    fn call_text(&self, class: &ClassKey) -> String {
        call_text(&self.operations[class.call.operation], &class.call.argument)
    }

    /// Lists the model's responses: `1 or 2`. Returns `None` if it has none.
    fn expected_text(&self) -> Option<String> {
        let expected: BTreeSet<&Value> = self.expected.iter().collect();
        let listed = expected.iter().take(ANSWERS_MAX);
        let listed: Vec<String> = listed.map(|answer| value_text(answer)).collect();
        match expected.len() {
            0 => None,
            1..=ANSWERS_MAX => Some(listed.join(" or ")),
            _ => Some(format!("{} or …", listed.join(" or "))),
        }
    }

    /// Compares a response with the closest expected one, if any of them is too long for a
    /// sentence.
    fn describe_difference(&self, answer: &Value) -> Option<String> {
        let is_long = |value: &Value| value.to_string().chars().count() > VALUE_MAX;
        if !is_long(answer) && !self.expected.iter().any(is_long) {
            return None;
        }
        let differences = self
            .expected
            .iter()
            .filter_map(|it| difference::between(answer, it));
        Some(differences.min()?.words)
    }

    /// Writes the server's response, the model's responses, and its state.
    fn write_whole_values(&self, f: &mut fmt::Formatter<'_>, call: &str) -> fmt::Result {
        match &self.class.answer {
            Answer::Known(answer) => write!(f, "`{call}` returned {}", value_text(answer))?,
            // `Echo` is a completion that only repeats the argument.
            Answer::Echo | Answer::Unknown => write!(f, "`{call}` succeeded")?,
        }
        let Some(state) = self.states.first() else {
            return write!(f, ", which the model allows in no order");
        };

        match self.expected_text() {
            Some(expected) => write!(f, ", but the model says {expected}")?,
            None => write!(f, ", but the model refuses that response")?,
        }

        write!(f, "; its state was {}", state_text(state))?;
        if self.states.len() > 1 {
            write!(f, " (or {} more)", self.states.len() - 1)?;
        }
        Ok(())
    }

    /// Describes an eventual read that never became correct: "`unpaid` of key 3 was still 2 after
    /// 30 s, expected 0".
    fn write_unsettled(
        &self,
        f: &mut fmt::Formatter<'_>,
        answer: &Value,
        waited: Duration,
    ) -> fmt::Result {
        write!(f, "`{}`", self.operations[self.class.call.operation].name)?;
        if let Some(key) = self.key {
            write!(f, " of key {}", argument_text(key))?;
        }

        let difference = self.describe_difference(answer);
        match &difference {
            Some(difference) => write!(f, " still {difference}")?,
            None => write!(f, " was still {}", value_text(answer))?,
        }
        match waited.as_secs() {
            0 => write!(f, " in the end")?,
            seconds => write!(f, " after {seconds} s")?,
        }

        match self.expected_text() {
            Some(_) if difference.is_some() => Ok(()),
            Some(expected) => write!(f, ", expected {expected}"),
            None => write!(f, ", which the model does not allow"),
        }
    }
}

impl fmt::Display for Refusal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let (Some(waited), Answer::Known(answer)) = (self.waited, &self.class.answer) {
            return self.write_unsettled(f, answer, waited);
        }

        let call = self.call_text(self.class);
        match &self.class.answer {
            Answer::Known(answer) if let Some(difference) = self.describe_difference(answer) => {
                write!(f, "`{call}` returned a value that {difference}")?;
            }
            _ => self.write_whole_values(f, &call)?,
        }
        if self.states.is_empty() {
            return Ok(());
        }

        // A `StaleRead` may return the response of any earlier state, unless it is a final read.
        // Say which of the two rules applied.
        if self.is_stale {
            return write!(f, ". No earlier state gives that response either");
        }
        if self.operations[self.class.call.operation].access == Access::StaleRead {
            write!(f, ". It was a final read, which must be current")?;
        }
        if let Some(TurningPoint { number, class }) = self.turning_point {
            let call = self.call_text(class);
            write!(f, ". That response was possible until `{call}` (#{number})")?;
        }
        Ok(())
    }
}

fn shorten(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
