//! Stops the search for an order from backtracking into calls on which no other call depends.
//!
//! A state is *spent* if no call outside the order needs it. A *block* is a run of calls in the
//! order that began in a spent state, and whose states are all spent by now. So no other call
//! depends on what the block wrote or overwrote.
//!
//! Take any valid order that continues differently from the start of the block. That order stays
//! valid if the block's calls are pulled forward to there. So if no order continues after the
//! block, none continues from its start, and all frames of the block can go, including its first.
//!
//! For example, the cas here is the only call that needs 1, and no call needs nil or 2:
//!
//! ```text
//! placed     state       frames on the stack
//!            nil, spent  …, nil
//! write 1    1           …, nil, 1
//! cas 1 2    2, spent    …, 2
//! ```
//!
//! If every value is written once, the search thus has nothing to guess. Either all reads of a
//! write can follow it, and make a block with it. Or one of those reads waits for another write.
//! That other write would destroy the value of the read, so the search goes back at once.

use super::{FIRST_KEY, SessionSearch};
use crate::linearizability::calls::object::StateId;

impl SessionSearch {
    /// Returns whether a block may end or begin in the current state. A search on several keys uses
    /// no blocks, because the blocks of its keys overlap.
    pub(super) fn is_at_block_boundary(&mut self) -> bool {
        !self.is_joint() && self.is_spent(FIRST_KEY, self.keys[FIRST_KEY].state)
    }

    /// Drops the frames since the last spent state, if the calls since then are a block.
    pub(super) fn drop_alternatives_of_block(&mut self) {
        let Some(first) = self.frames.iter().rposition(|it| it.is_state_spent) else {
            return;
        };
        let block = self.frames[first].depth as usize..self.placements.len();
        if block
            .rev()
            .all(|index| self.is_spent(FIRST_KEY, self.placements[index].state_before))
        {
            self.frames.truncate(first);
        }
    }

    /// Returns whether no unplaced call needs a state. A failed cas may have a use for any state,
    /// so on a key that has one, no state is ever spent.
    pub(super) fn is_spent(&mut self, key: usize, state: StateId) -> bool {
        let demand = self.keys[key].demand.as_mut();
        demand.is_some_and(|it| it.is_spent(state, &self.is_placed))
    }
}
