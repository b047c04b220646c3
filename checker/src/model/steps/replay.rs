//! Follows an order of calls through the states of a user's model. That verifies an order that the
//! search for a linearization has found, or helps to explain a violation.
//!
//! A model may allow several states after a call. So a `StateId` stands for a *set* of possible
//! states, which `self.states` looks up. A replay first carries the whole set along, which needs no
//! backtracking. If the set grows too large, it begins again and follows one state at a time.
//!
//! A call is given by its *class*: an id that all calls with the same arguments and response share.

use rustc_hash::FxHashSet;

use super::KeySteps;
use crate::linearizability::calls::object::{DeadEnd, DynSteps, StateId, UserModel};

/// The maximum number of possible states that a replay carries along at once.
const REPLAYED_MAX: usize = 64;

/// The maximum number of earlier states in which a refuted call is tried. That takes about a
/// second.
const LOOKED_BACK_MAX: usize = 5_000;

/// The result of a replay with all possible states.
enum Replayed {
    Reached(StateId),
    /// Some call is possible in none of the states.
    Impossible,
    TooManyStates,
}

impl KeySteps {
    /// Returns a state after these calls, or `None` if they are impossible in this order.
    pub(super) fn replay_order(&self, start: StateId, classes: &[u32]) -> Option<StateId> {
        match self.replay_with_all_states(start, classes) {
            Replayed::Reached(state) => Some(state),
            Replayed::Impossible => None,
            Replayed::TooManyStates => self.replay_depth_first(start, classes),
        }
    }

    fn replay_with_all_states(&self, mut state: StateId, classes: &[u32]) -> Replayed {
        for class in classes {
            if self.states(state).len() > REPLAYED_MAX {
                return Replayed::TooManyStates;
            }
            match self.step(state, *class) {
                Some(next) => state = next,
                None => return Replayed::Impossible,
            }
        }
        Replayed::Reached(state)
    }

    /// Finds one possible state after these calls, by a depth-first search through the choices.
    fn replay_depth_first(&self, start: StateId, classes: &[u32]) -> Option<StateId> {
        let mut visited = FxHashSet::default();
        let mut open = vec![(0, start)];
        while let Some((position, state)) = open.pop() {
            if !visited.insert((position, state)) {
                continue;
            }

            // A set of several states is split before the next call, so that sets stay small.
            let choices = self.choices(state);
            if !choices.is_empty() {
                open.extend(choices.into_iter().map(|choice| (position, choice)));
                continue;
            }

            let Some(class) = classes.get(position) else {
                return Some(state);
            };
            open.extend(self.step(state, *class).map(|next| (position + 1, next)));
        }
        None
    }

    /// Finds the call that made a response impossible, for a counterexample.
    ///
    /// `dead_end` has the *refuted* call, which no order can explain, and the longest partial order
    /// that the search has found. This returns a position in that order. The refuted call was
    /// possible just before that position, and in no later state.
    pub(super) fn turning_point(&self, dead_end: &DeadEnd<'_>) -> Option<usize> {
        let states = self.states_along(dead_end.order)?;

        let mut latest_first = (0..states.len()).rev().take(LOOKED_BACK_MAX);
        let position = latest_first.find(|&position| {
            let next = self.step(states[position], dead_end.class);
            // `ANY` means that the step could not be computed, which does not show that the call
            // was possible.
            next.is_some_and(|next| next != KeySteps::ANY)
        });

        // No call follows the last state.
        position.filter(|position| *position < dead_end.order.len())
    }

    /// Returns the states before each call of an order, and after the last. Returns `None` if a set
    /// of possible states is too large.
    fn states_along(&self, order: &[u32]) -> Option<Vec<StateId>> {
        let mut states = vec![KeySteps::INITIAL];
        for class in order {
            let last = *states.last()?;
            if self.states(last).len() > REPLAYED_MAX {
                return None;
            }
            states.push(self.step(last, *class)?);
        }
        Some(states)
    }
}
