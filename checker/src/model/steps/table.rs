//! Caches the steps of a user's model during the linearizability check of one key.
//!
//! Such a model is supplied at run time, for example as a program in another language, and calling
//! it is slow. The search for an order takes the same step many times, so the result of each step
//! is kept here. The parent module calls the model and fills the table.
//!
//! A call may leave the model in one of several states. For example, a bag holds 1 and 2, and the
//! response of a `take` is lost: the bag then holds either 1 or 2. So a step leads from one *set*
//! of possible states to another. The search handles only numbers, so each set gets a `StateId`:
//!
//! ```text
//! sets     5: {[1, 2]}    6: {[1], [2]}
//! steps    (5, take() -> ?): Some(6)    (5, take() -> 3): None
//! ```

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::heap_size;
use crate::linearizability::calls::object::StateId;
use crate::model::ModelState;

/// A set of possible states. They are sorted by their JSON text, so that equal sets are equal
/// slices.
pub(super) type PossibleStates = Arc<[Arc<ModelState>]>;

#[derive(Default)]
pub(super) struct StateTable {
    /// The sets, indexed by their numbers. Empty until the first step.
    pub(super) sets: Vec<PossibleStates>,
    /// The number of each set: the inverse of `sets`.
    numbers: FxHashMap<PossibleStates, StateId>,
    /// The steps that have been computed. The key is a set and the number of a call; calls with the
    /// same arguments and response share a number. The value is the set after the call, or `None`
    /// if no state of the set can give that response.
    pub(super) steps: FxHashMap<(StateId, u32), Option<StateId>>,
    /// The heap memory of all sets and their states, which is added up as they are interned.
    set_bytes: usize,
}

impl StateTable {
    /// Returns the number of a set, and adds the set if it is new.
    pub(super) fn intern(&mut self, states: PossibleStates) -> StateId {
        if let Some(&number) = self.numbers.get(&states) {
            return number;
        }

        let number = self.sets.len() as StateId;
        self.set_bytes += heap_size::allocated(size_of_val(&*states));
        self.set_bytes += states.iter().map(|state| state.bytes()).sum::<usize>();
        self.sets.push(Arc::clone(&states));
        self.numbers.insert(states, number);
        number
    }

    /// Estimates the memory of the table, which counts towards the checker's memory limit.
    pub(super) fn bytes(&self) -> usize {
        let (numbers, steps) = (&self.numbers, &self.steps);
        self.set_bytes
            + heap_size::list(&self.sets)
            + heap_size::table::<(PossibleStates, StateId)>(numbers.capacity(), numbers.len())
            + heap_size::table::<((StateId, u32), Option<StateId>)>(steps.capacity(), steps.len())
    }
}
