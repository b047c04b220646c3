//! Detects a write that was *placed* too soon, in the search for one order of the calls on several
//! keys. A *session* is the calls of one process, which must stay in order.
//!
//! The *dependents* of a key are the unplaced calls that need its current value, and that end
//! before any call can write that value again. The key must not change until they are placed, as if
//! it were locked. If a dependent waits for a call that needs the key to change, that is a
//! deadlock:
//!
//! ```text
//! session A: write x=1
//! session B: write x=2, write y=1
//! session C: read y=1, read x=1
//! ```
//!
//! If `write x=1` is placed first, `read x=1` is a dependent. It waits for `read y=1`, which waits
//! for `write y=1`, which waits for `write x=2`. That write would change the locked key.
//!
//! Each "waits for" holds in every order that continues the current one, so undoing the write loses
//! no order. The test only saves time, so it may leave out any "waits for". The search then finds
//! the dead end by itself, after it has tried all orders of the other keys.

use rustc_hash::FxHashSet;

use super::{NONE, SessionSearch};

/// The maximum number of calls that the search for a deadlock visits. That covers a few busy ticks
/// of the clock. A deadlock that is missed only costs time.
const CALLS_VISITED_MAX: usize = 512;

impl SessionSearch {
    /// Returns whether `write`, which was just placed, has a dependent that can never be placed.
    pub(super) fn is_deadlocked_after(&mut self, write: u32) -> bool {
        let locked_key = self.joint.key_of(write);
        let write_end = self.call(write).completed;
        let mut awaited = self.awaited_by_dependents(write);

        // Follow the calls that the dependents wait for. Reaching one that must change the locked
        // key is a deadlock.
        let mut visited = FxHashSet::default();
        while let Some(call) = awaited.pop().filter(|_| visited.len() < CALLS_VISITED_MAX) {
            if call == NONE || self.is_placed[call as usize] || !visited.insert(call) {
                continue;
            }
            if self.joint.key_of(call) == locked_key && self.needs_change(call) {
                return true;
            }
            // A call that begins after the write has ended follows it in every order.
            if self.call(call).invoked <= write_end {
                self.add_awaited(call, &mut awaited);
            }
        }
        false
    }

    /// Returns the calls that the dependents of `write`, which was just placed, directly wait for.
    fn awaited_by_dependents(&mut self, write: u32) -> Vec<u32> {
        let locked_key = self.joint.key_of(write);
        let mut dependents = Vec::new();
        self.add_dependents(locked_key, NONE, &mut dependents);
        let mut awaited = Vec::new();

        // A write in turn follows the order that was found for its key by itself. A deadlock within
        // that key is then unlikely, so save the time to look for one.
        if self.is_out_of_turn(write) {
            self.add_earlier_calls(locked_key, &dependents, &mut awaited);
        }

        // A dependent waits for the previous call of its session. Skip the dependents that begin
        // after the write has ended, because no later position of the write could help them.
        let write_end = self.call(write).completed;
        dependents.retain(|it| self.call(*it).invoked <= write_end);
        awaited.extend(dependents.iter().map(|it| self.all.previous[*it as usize]));
        awaited
    }

    /// Adds the unplaced calls on `key` that ended before one of the `dependents` began.
    fn add_earlier_calls(&self, key: usize, dependents: &[u32], awaited: &mut Vec<u32>) {
        let Some(latest_start) = dependents.iter().map(|it| self.call(*it).invoked).max() else {
            return;
        };
        // The first `ended` calls of `by_completion` are placed.
        let remaining = self.by_completion[self.now.ended as usize..].iter();
        let earlier = remaining.take_while(|it| self.call(**it).completed < latest_start);
        let nearest = earlier.take(CALLS_VISITED_MAX);
        awaited.extend(nearest.filter(|it| self.joint.key_of(**it) == key));
    }

    /// Returns whether a call needs or writes a state other than its key's current one.
    fn needs_change(&self, call: u32) -> bool {
        let (effect, state) = (self.effect(call), self.key(call).state);
        let mut states = effect.needs().into_iter().chain(effect.leaves());
        states.any(|it| it != state)
    }

    /// Adds the calls that must be placed before `call`: its predecessor in its session, and, if it
    /// needs its key to change, that key's dependents and the only write that it can read from.
    fn add_awaited(&mut self, call: u32, awaited: &mut Vec<u32>) {
        awaited.push(self.all.previous[call as usize]);
        if !self.needs_change(call) {
            return;
        }

        let key = self.joint.key_of(call);
        self.add_dependents(key, call, awaited);

        let needed = self.effect(call).needs();
        let completed = self.call(call).completed;
        // If the call needs another state, and only one call can write that in time, it waits for
        // that call. `demand` indexes the calls that need or write each state.
        if let Some(state) = needed.filter(|it| *it != self.keys[key].state)
            && let Some(demand) = &mut self.keys[key].demand
        {
            awaited.extend(demand.only_supplier(state, completed, &self.is_placed));
        }
    }

    /// Adds the dependents of a key, other than the call `except`, which may be [`NONE`].
    fn add_dependents(&mut self, key: usize, except: u32, calls: &mut Vec<u32>) {
        let key = &mut self.keys[key];
        if let Some(demand) = &mut key.demand {
            let dependents = demand.dependents(key.state, &self.is_placed);
            calls.extend(
                dependents
                    .filter(|it| *it != except)
                    .take(CALLS_VISITED_MAX),
            );
        }
    }
}
