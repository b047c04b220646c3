//! Picks the next call that the search tries to *place* at the end of its order.
//!
//! A frame of the search goes through its candidates in three passes:
//!
//! 1. The promising calls among those that are *ready*, which means that time and their sessions
//!    allow them next.
//! 2. The other ready calls.
//! 3. The calls with unknown outcome, which need not be placed at all.
//!
//! With one key, a call is promising unless it is premature (`is_premature`). With several, it is
//! promising if it comes next in the order that was found for its key by itself.
//!
//! No candidate may *strand* a call: overwrite a value that the call needs, if nothing can write
//! that value again before the call ends.

use super::{FIRST_KEY, Key, NONE, SessionSearch};
use crate::linearizability::calls::object::StateId;

/// A point in the three passes.
enum Pass {
    /// The first two passes each go through all ready calls, and are at this call.
    Promising(u32),
    Other(u32),
    /// An index into `SessionSearch::unknown`.
    Unknown(usize),
}

impl SessionSearch {
    /// Returns the last frame's next untried call that can follow, with the state after it.
    pub(super) fn next_move(&mut self) -> Option<(u32, StateId)> {
        loop {
            let tried = self.frames.last()?.tried as usize;
            let call = match self.pass_after(tried) {
                Pass::Promising(call) if self.is_joint() => self.next_in_guide(call),
                Pass::Promising(call) => (!self.is_premature(call)).then_some(call),
                Pass::Other(call) if self.is_joint() => self.is_out_of_turn(call).then_some(call),
                Pass::Other(call) => self.is_premature(call).then_some(call),
                Pass::Unknown(index) => {
                    let (call, previous_equal) = *self.unknown.get(index)?;
                    if self.ends_last_pass(call) {
                        return None;
                    }
                    self.is_worth_using(call, previous_equal).then_some(call)
                }
            };

            let found = call.and_then(|call| Some((call, self.state_after(call)?)));
            let frame = self.frames.last_mut()?;
            frame.tried += 1;
            if found.is_some() {
                frame.has_moved = true;
                return found;
            }
        }
    }

    /// Returns the point that a frame has reached after `tried` candidates.
    fn pass_after(&self, tried: usize) -> Pass {
        let count = self.ready.len();
        if tried < count {
            Pass::Promising(self.ready[tried])
        } else if tried < 2 * count {
            Pass::Other(self.ready[tried - count])
        } else {
            Pass::Unknown(tried - 2 * count)
        }
    }

    /// Returns true if neither this call with unknown outcome nor any later one can be placed.
    fn ends_last_pass(&mut self, call: u32) -> bool {
        // Such a call is of use only if it changes the state, and any change may strand a call.
        let must_keep_state = !self.is_joint() && self.find_stranded(FIRST_KEY, NONE).is_some();
        // The list is in order of invocation. If this call has not begun, no later one has.
        let has_begun = call < self.now.begun;
        !has_begun || must_keep_state
    }

    /// Returns whether it is probably too soon for a write: a call that may need its value still
    /// waits behind another call of its own session. That other call may need or write a different
    /// value, and the write would then be in its way. For example, `write 2` is premature while
    /// another session has `write 1, read -> 2` ahead of it.
    fn is_premature(&mut self, call: u32) -> bool {
        let Key { object, demand, .. } = &mut self.keys[FIRST_KEY];
        let effect_of = |call: u32| object.effect(self.all.calls[call as usize].class);
        // `leaves()` is the state that a call writes, and `needs()` the state that it must find.
        let (Some(state), Some(demand)) = (effect_of(call).leaves(), demand) else {
            return false;
        };

        let completed = self.all.calls[call as usize].completed;
        let needers = demand.needers_of(state, &self.is_placed);
        let mut overlapping =
            needers.take_while(|it| self.all.calls[*it as usize].invoked <= completed);
        // A predecessor that needs the same value can follow `call` at once, so it holds nothing
        // up.
        overlapping.any(|needer| {
            let previous = self.all.previous[needer as usize];
            previous != NONE
                && previous != call
                && !self.is_placed[previous as usize]
                && effect_of(previous).needs() != Some(state)
        })
    }

    /// Returns the state after a call, if the call is a move that may be made now. Returns `None`
    /// if it is a read, is impossible, is useless, or would strand another call.
    fn state_after(&mut self, call: u32) -> Option<StateId> {
        if self.effect(call).is_read_only() {
            return None;
        }

        let state = self.step(call)?;
        // A call of unknown outcome that changes nothing is never worth placing.
        if state == self.key(call).state {
            return (!self.call(call).is_unknown()).then_some(state);
        }
        let stranded = self.find_stranded(self.joint.key_of(call), call);
        stranded.is_none().then_some(state)
    }

    /// Returns whether a call with unknown outcome is allowed by its session, is the first of its
    /// equals, and may be of use to another call.
    fn is_worth_using(&mut self, call: u32, previous_equal: u32) -> bool {
        // Equal calls are interchangeable, so use them in order.
        let is_equal_one_free = previous_equal != NONE && self.is_free(previous_equal);
        if !self.is_free(call) || is_equal_one_free {
            return false;
        }

        // This call has no deadline. Its only use is to give another call on its key a state that
        // it needs, so put it off until such a call is ready.
        let key = self.joint.key_of(call);
        let is_wanted = self.ready.iter().any(|it| self.joint.key_of(*it) == key);
        let written = self.effect(call).leaves();
        is_wanted && !written.is_some_and(|state| self.is_spent(key, state))
    }

    /// Finds a call that would be stranded if the current state of this key changed. `replacing` is
    /// the call that would change it, which cannot strand itself, or `NONE`.
    pub(super) fn find_stranded(&mut self, key: usize, replacing: u32) -> Option<u32> {
        let Key { state, demand, .. } = &mut self.keys[key];
        demand
            .as_mut()?
            .find_stranded(*state, replacing, &self.is_placed)
    }
}
