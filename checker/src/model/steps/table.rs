//! Numbers the sets of possible states of one key, and remembers the steps between them.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::heap_size;
use crate::linearizability::calls::object::StateId;
use crate::model::ModelState;

/// A set of possible states, sorted by their text.
pub(super) type PossibleStates = Arc<[Arc<ModelState>]>;

#[derive(Default)]
pub(super) struct StateTable {
    /// The sets, indexed by their numbers. The table is empty before the first step.
    pub(super) sets: Vec<PossibleStates>,
    numbers: FxHashMap<PossibleStates, StateId>,
    /// The set that follows each set under each *class*, which is a numbered call with its
    /// response; `None` if the call is impossible there.
    pub(super) steps: FxHashMap<(StateId, u32), Option<StateId>>,
    /// The size of the sets with their states.
    heap: usize,
}

impl StateTable {
    pub(super) fn intern(&mut self, states: PossibleStates) -> StateId {
        if let Some(&number) = self.numbers.get(&states) {
            return number;
        }

        let number = self.sets.len() as StateId;
        self.heap += heap_size::allocated(size_of_val(&*states));
        self.heap += states.iter().map(|state| state.bytes()).sum::<usize>();
        self.sets.push(Arc::clone(&states));
        self.numbers.insert(states, number);
        number
    }

    pub(super) fn bytes(&self) -> usize {
        let (numbers, steps) = (&self.numbers, &self.steps);
        self.heap
            + heap_size::list(&self.sets)
            + heap_size::table::<(PossibleStates, StateId)>(numbers.capacity(), numbers.len())
            + heap_size::table::<((StateId, u32), Option<StateId>)>(steps.capacity(), steps.len())
    }
}
