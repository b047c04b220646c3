//! Builds the report's sentence about a *dead end*: the call that no order gets past, in a check
//! against a user's model.
//!
//! The sentence lists the responses that the model would have given instead, in the states that the
//! longest partial orders reach.

use std::sync::Arc;

use super::KeySteps;
use crate::linearizability::calls::object::DeadEnd;
use crate::model::ModelState;
use crate::model::describe::{Refusal, TurningPoint};

impl KeySteps {
    /// Returns `None` if the model's responses cannot be computed.
    pub(super) fn refusal_text(&self, dead_end: &DeadEnd<'_>) -> Option<String> {
        let class = &self.classes[dead_end.class as usize];
        let mut possible: Vec<Arc<ModelState>> = Vec::new();
        for state in dead_end.states {
            possible.extend(self.states(*state).iter().cloned());
        }

        let mut expected = Vec::new();
        for state in &possible {
            let outcomes = self.outcomes(state, class).ok()?;
            expected.extend(outcomes.into_iter().map(|outcome| outcome.answer));
        }

        // The turning point is the earlier call after which the recorded response became
        // impossible.
        let turning_point = self.turning_point(dead_end).map(|position| {
            let class = dead_end.order[position];
            TurningPoint {
                number: position + 1,
                class: &self.classes[class as usize],
            }
        });
        let refusal = Refusal {
            operations: self.context.model.operations(),
            class,
            expected,
            states: &possible,
            // `is_stale` and `waited` add to the sentence that the call was a read that was allowed
            // to be stale, or that it had time to catch up.
            is_stale: dead_end.is_stale,
            key: dead_end.key,
            waited: dead_end.waited,
            turning_point,
        };
        Some(refusal.to_string())
    }
}
