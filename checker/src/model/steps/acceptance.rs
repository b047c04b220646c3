//! Decides whether the guesses for a lost response stand for all responses that a server may have
//! given. If they do not, a refutation could be a false alarm.
//!
//! | for a part of the response, the model accepts | so it takes | the guesses are |
//! |---|---|---|
//! | a made-up value | any new value | enough |
//! | only values that it knows or does not keep | one of a few, such as a waiting job | enough |
//! | a real value that is new to it, and keeps it | new values of a form that no guess has | not enough |
//! | nothing | values of an unknown form | not enough |

use std::collections::BTreeMap;

use tribunal_histories::Value;

use crate::model::memo::{Outcome, Step};

/// The guesses that a model has accepted in one call, by the path of their part. A model may ask
/// for several parts before it rejects the first, so the record covers all their combinations.
#[derive(Default)]
pub(super) struct Acceptance(BTreeMap<Vec<Value>, PartAcceptance>);

#[derive(Default)]
pub(super) struct PartAcceptance {
    /// True if the model has accepted a value that does not occur in the history.
    pub(super) has_made_up: bool,
    /// True if it has accepted a value of the history.
    has_seen: bool,
    /// True if it has added such a value to its state, as it would a new id.
    has_kept_seen: bool,
}

impl Acceptance {
    pub(super) fn of_part(&mut self, path: &[Value]) -> &mut PartAcceptance {
        self.0.entry(path.to_vec()).or_default()
    }

    pub(super) fn is_enough(&self) -> bool {
        let mut parts = self.0.values();
        parts.all(|part| part.has_made_up || (part.has_seen && !part.has_kept_seen))
    }
}

impl PartAcceptance {
    /// Records that the model has accepted a value of the history in a step, with these outcomes.
    pub(super) fn add_seen(&mut self, value: &Value, step: &Step, outcomes: &[Outcome]) {
        self.has_seen = true;
        if matches!(value, Value::Null | Value::Bool(_)) {
            return;
        }

        // States are opaque to the checker, so this searches their JSON text.
        let text = value.to_text();
        let is_new =
            !step.state.text().contains(&text) && !step.call.argument.to_text().contains(&text);
        let is_kept = outcomes.iter().any(|it| it.state.text().contains(&text));
        self.has_kept_seen |= is_new && is_kept;
    }
}
