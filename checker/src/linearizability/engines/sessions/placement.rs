//! *Places* a call at the end of the search's order, and takes it back. Both update the list of
//! *ready* calls: the unplaced calls that may come next.
//!
//! A call is ready under two conditions:
//!
//! - It has *begun*: all calls that ended before its invocation are placed.
//! - It is *free*: its predecessor in its session is placed.
//!
//! A call with unknown outcome need not be placed at all, so it is never listed as ready.

use super::{NONE, SessionSearch, UnknownListId};
use crate::linearizability::calls::object::{NEVER, StateId};

/// A placed call, with all that `undo` needs to take it back.
#[derive(Clone, Copy)]
pub(super) struct Placement {
    pub(super) call: u32,
    before: Progress,
    /// The state of the call's key before the call.
    pub(super) state_before: StateId,
}

/// The part of the history that the order has dealt with.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    /// The number of calls that have *begun*: no unplaced call ended before their invocation. Calls
    /// are numbered in order of invocation, so `call < begun` tests this. `NONE` never passes.
    pub(super) begun: u32,
    /// The number of leading calls of `by_completion` that are placed.
    pub(super) ended: u32,
    /// The placed calls with unknown outcome.
    pub(super) placed_unknown: UnknownListId,
}

impl SessionSearch {
    /// Appends a call to the order. `state` is the state of its key after it.
    pub(super) fn place(&mut self, call: u32, state: StateId) {
        self.placements.push(Placement {
            call,
            before: self.now,
            state_before: self.key(call).state,
        });
        self.is_placed[call as usize] = true;
        self.set_state(call, state);
        // No call waits for a call of unknown outcome, so the ready calls stay the same.
        if self.call(call).is_unknown() {
            let unused_id = self.unknown_lists.len() as UnknownListId + 1;
            let longer_list = self.unknown_lists.entry((self.now.placed_unknown, call));
            self.now.placed_unknown = *longer_list.or_insert(unused_id);
            return;
        }

        self.ready.retain(|it| *it != call);
        // The session's next call becomes ready, if it has begun.
        let successor = self.successors[call as usize];
        if successor < self.now.begun {
            self.add_ready(successor);
        }
        self.advance_time();
    }

    /// Updates `now.ended` and `now.begun`. Every call that was invoked by the earliest completion
    /// of an unplaced call has begun, and becomes ready unless it waits for its predecessor.
    pub(super) fn advance_time(&mut self) {
        let mut deadline = NEVER;
        while let Some(&first) = self.by_completion.get(self.now.ended as usize) {
            if !self.is_placed[first as usize] {
                deadline = self.call(first).completed;
                break;
            }
            self.now.ended += 1;
        }

        while let Some(&call) = self.all.calls.get(self.now.begun as usize)
            && call.invoked <= deadline
        {
            if !call.is_unknown() && self.is_free(self.now.begun) {
                self.add_ready(self.now.begun);
            }
            self.now.begun += 1;
        }
    }

    pub(super) fn add_ready(&mut self, call: u32) {
        let rank = self.rank(call);
        let index = self.ready.partition_point(|it| self.rank(*it) < rank);
        self.ready.insert(index, call);
    }

    /// Takes the last call out of the order.
    pub(super) fn undo(&mut self) {
        let Some(placement) = self.placements.pop() else {
            return;
        };
        let Placement { call, before, .. } = placement;
        self.now = before;
        self.set_state(call, placement.state_before);
        self.is_placed[call as usize] = false;
        self.deepest.shared = self.deepest.shared.min(self.placements.len());

        let undone = self.call(call);
        let key = &mut self.keys[self.joint.key_of(call)];
        // The cursors of the index skip placed calls, so move them back to this one.
        if let Some(demand) = &mut key.demand {
            demand.restore(&key.object, undone);
        }
        if !undone.is_unknown() {
            let successor = self.successors[call as usize];
            // Remove the calls that became ready because of this one.
            self.ready
                .retain(|it| *it < before.begun && *it != successor);
            self.add_ready(call);
        }
    }

    /// Returns whether a call that has begun is *free*: it is not placed, and does not wait for its
    /// predecessor.
    pub(super) fn is_free(&self, call: u32) -> bool {
        let previous = self.all.previous[call as usize];
        !self.is_placed[call as usize] && (previous == NONE || self.is_placed[previous as usize])
    }

    /// Sets the state of a call's key, and updates the fingerprint.
    fn set_state(&mut self, call: u32, state: StateId) {
        let key = self.joint.key_of(call);
        let before = std::mem::replace(&mut self.keys[key].state, state);
        self.fingerprint ^= scramble(key, before) ^ scramble(key, state);
    }
}

/// Hashes a key's state with the finaliser of SplitMix64 (Steele, Lea and Flood, "Fast Splittable
/// Pseudorandom Number Generators", 2014). The finaliser is a bijection, so two states of a single
/// key never share a fingerprint.
fn scramble(key: usize, state: StateId) -> u64 {
    let mut bits = (key as u64) << 32 | u64::from(state);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
