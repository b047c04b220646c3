//! The methods that an object only needs if its steps come from a *user's model*: a specification
//! that is supplied at run time, such as a program in another language. Such steps are slow, may
//! have several results, and may fail.
//!
//! Calls with the same arguments and response form a *class*, and are given by its number.

use std::time::Duration;

use tribunal_histories::Value;

use super::StateId;

/// The defaults are those of a built-in specification.
pub(crate) trait UserModel {
    /// Returns true if the steps come from a user's model.
    fn is_model(&self) -> bool {
        false
    }

    /// Returns the number of steps requested from the model so far. A step counts even if its
    /// result was cached for another key. Otherwise the number would depend on which key came
    /// first.
    fn model_steps(&self) -> u64 {
        0
    }

    /// Returns the alternatives that `state` stands for, or an empty list if it is a single state.
    /// A step with several possible results returns one number for all of them, and the search then
    /// tries each.
    fn choices(&self, _state: StateId) -> Vec<StateId> {
        Vec::new()
    }

    /// Makes the steps thorough, so that a second search can confirm a refutation. Returns true if
    /// that is a change. The caller must then clear the cache, and search again.
    ///
    /// The first search could have refuted a valid history in two ways:
    ///
    /// - The model needed a part of a lost response, such as an id that the server chose, and only
    ///   the likely values were guessed. Thorough steps guess every value of the calls that had
    ///   begun where the search failed. Classes are numbered in order of their first invocation, so
    ///   these calls have the first `begun_classes` classes.
    /// - The model replied at random. Thorough steps make it give each reply twice.
    fn make_thorough(&self, _begun_classes: usize) -> bool {
        false
    }

    /// Returns the reason why the result of some step could not be computed, such as an error in
    /// the model. An order that contains such a step proves nothing.
    fn doubt(&self) -> Option<String> {
        None
    }

    /// Returns a sentence on why a call is impossible, if the object can say more than the default
    /// sentence.
    fn explain(&self, _dead_end: &DeadEnd<'_>) -> Option<String> {
        None
    }
}

/// A call that no order can explain, with the context that `UserModel::explain` needs to say why.
pub(crate) struct DeadEnd<'a> {
    pub(crate) class: u32,
    /// True if the call is a read that a user's model allows to return an earlier state.
    pub(crate) is_stale: bool,
    /// The call's key; `None` if the history has only one object.
    pub(crate) key: Option<&'a Value>,
    /// A user's model may declare that a read only has to be correct eventually. For such a read,
    /// this is the time that the system had to catch up: the time since the first read of its kind.
    pub(crate) waited: Option<Duration>,
    /// The states after the partial orders that got furthest.
    pub(crate) states: &'a [StateId],
    /// The classes of the longest of these orders.
    pub(crate) order: &'a [u32],
}
