//! A call of a model with its response, as the history recorded it.

use std::sync::Arc;

use tribunal_histories::Value;

use super::memo::{ModelCall, Outcome};

/// The identity of a *class* of calls: a call with its response. The search cannot distinguish
/// calls with the same `ClassKey`. It is unrelated to the keys of the history.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct ClassKey {
    pub(super) call: Arc<ModelCall>,
    pub(super) answer: Answer,
    /// True if the call completed, so the model must give this response.
    pub(super) completes: bool,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Answer {
    Known(Arc<Value>),
    /// The completion repeats the argument instead of giving a response.
    Echo,
    Unknown,
}

impl ClassKey {
    /// Returns whether an outcome of the model agrees with the response in the history.
    pub(super) fn accepts(&self, outcome: &Outcome) -> bool {
        match &self.answer {
            Answer::Known(answer) if self.completes => outcome.has_answer(answer),
            Answer::Echo if self.completes => {
                // An echo only acknowledges the call, so any sign of success matches it.
                let is_success = matches!(outcome.answer, Value::Null | Value::Bool(true));
                is_success || outcome.has_answer(&self.call.argument)
            }
            _ => true,
        }
    }
}
