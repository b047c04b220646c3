//! The extra rules for one order of the calls on several keys. The search in `sessions` builds that
//! order by *placing* one call after another, each after its predecessor in its session.
//!
//! Each key was checked by itself first, and the order found for it is its *guide*. But the guides
//! may contradict each other where a coarse clock gave several calls the same time, a *tick*: one
//! key may need a session to act before another, and a second key the reverse. So the search
//! follows the guides where it can, and tries other calls where they wait for each other.
//!
//! A register keeps its value until all calls that depend on it are placed, as if it were locked. A
//! write is undone at once if those calls wait, through any keys, for a call that the lock holds
//! up. Without this rule, the mistake would show only after all orders of the other keys had been
//! tried.

use rustc_hash::FxHashSet;

use super::{NONE, SessionSearch};

/// The maximum number of calls that the search for a deadlock visits. That covers a few busy ticks.
const CALLS_VISITED_MAX: usize = 512;

/// The key and the guide of each call, for a search on several keys.
#[derive(Default)]
pub(crate) struct JointCalls {
    pub(crate) keys: Vec<u32>,
    /// Each call's predecessor in its guide, or [`NONE`].
    pub(crate) guides: Vec<u32>,
}

impl JointCalls {
    pub(super) fn key_of(&self, call: u32) -> usize {
        self.keys.get(call as usize).map_or(0, |key| *key as usize)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.keys) + size_of_val(&*self.guides)
    }
}

impl SessionSearch {
    /// Returns the call to try for a ready `call`. The search goes through the ready calls twice.
    /// The first pass follows the guide, whose next call may have an unknown outcome. The second
    /// pass tries `call` itself, out of its turn.
    pub(super) fn guided_move(&self, call: u32, is_first_pass: bool) -> Option<u32> {
        if !is_first_pass {
            // A call that awaits nothing in its guide was tried in the first pass.
            return self.awaited_in_guide(call).map(|_| call);
        }

        // Walk back through the guide's unplaced calls. Only calls of unknown outcome may be in the
        // way.
        let mut first = call;
        while let Some(earlier) = self.awaited_in_guide(first) {
            if !self.call(earlier).is_unknown() {
                return None;
            }
            first = earlier;
        }
        // The call must have been invoked by now, and must not wait for its predecessor in its
        // session.
        (first < self.now.begun && self.is_free(first)).then_some(first)
    }

    /// Returns the call's predecessor in its guide, if that is not placed yet.
    fn awaited_in_guide(&self, call: u32) -> Option<u32> {
        let earlier = self.joint.guides[call as usize];
        (earlier != NONE && !self.is_placed[earlier as usize]).then_some(earlier)
    }

    /// Returns whether some call that depends on the value of the placed `write` can never be
    /// placed.
    pub(super) fn is_deadlocked_after(&mut self, write: u32) -> bool {
        let locked = self.joint.key_of(write);
        let mut dependents = Vec::new();
        self.add_dependents(locked, NONE, &mut dependents);
        let Some(latest_start) = dependents.iter().map(|it| self.call(*it).invoked).max() else {
            return false;
        };

        // A guide respects the real-time order of its key, so times matter only for a call out of
        // its turn.
        let mut awaited = Vec::new();
        if self.awaited_in_guide(write).is_some() {
            let left = self.by_completion[self.now.ended as usize..].iter();
            let earlier = left.take_while(|it| self.call(**it).completed < latest_start);
            let close = earlier.take(CALLS_VISITED_MAX);
            awaited.extend(close.filter(|it| self.joint.key_of(**it) == locked));
        }

        // Calls that begin after the write has ended cannot have come before it.
        let horizon = self.call(write).completed;
        dependents.retain(|it| self.call(*it).invoked <= horizon);
        // Each dependent also waits for the previous call of its session.
        awaited.extend(dependents.iter().map(|it| self.all.previous[*it as usize]));

        // Follow the calls that the dependents wait for. Reaching one that must change the locked
        // key is a deadlock.
        let mut visited = FxHashSet::default();
        while let Some(call) = awaited.pop().filter(|_| visited.len() < CALLS_VISITED_MAX) {
            if call == NONE || self.is_placed[call as usize] || !visited.insert(call) {
                continue;
            }
            if self.joint.key_of(call) == locked && self.needs_change(call) {
                return true;
            }
            if self.call(call).invoked <= horizon {
                self.add_awaited(call, &mut awaited);
            }
        }
        false
    }

    /// Returns whether a call needs or leaves a state other than its key's current one.
    fn needs_change(&self, call: u32) -> bool {
        let (effect, state) = (self.effect(call), self.key(call).state);
        let mut states = effect.needs().into_iter().chain(effect.leaves());
        states.any(|it| it != state)
    }

    /// Adds the calls that must be placed before `call`.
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

    /// Adds the calls other than `except` that must be placed before this key changes.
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
