//! A call of a model with its answer, as the history has it.

use std::sync::Arc;

use tribunal_histories::Value;

use super::memo::{ModelCall, Outcome};

/// Calls with the same key are one class: the search cannot tell them apart.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct ClassKey {
    pub(super) call: Arc<ModelCall>,
    pub(super) answer: Answer,
    /// Whether the model must give this answer.
    pub(super) completes: bool,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Answer {
    Known(Arc<Value>),
    /// The history has the argument instead of an answer.
    Echo,
    Unknown,
}

impl ClassKey {
    /// Whether an outcome of the model agrees with the answer in the history.
    pub(super) fn accepts(&self, outcome: &Outcome) -> bool {
        match &self.answer {
            Answer::Known(answer) if self.completes => outcome.has_answer(answer),
            Answer::Echo if self.completes => {
                let is_success = matches!(outcome.answer, Value::Null | Value::Bool(true));
                is_success || outcome.has_answer(&self.call.argument)
            }
            _ => true,
        }
    }
}
