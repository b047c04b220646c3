//! The extra rules for a *joint* search, which looks for one order of the calls on several keys.
//! The search in `sessions` builds that order by *placing* one call after another.
//!
//! Linearizability is normally local, so keys need no joint order. But if a coarse clock gives
//! calls the same time, only their *sessions* (processes) order them, and a session spans keys.
//! Below, each key by itself has an order, with the read before the write. But each session writes
//! before it reads, so together these orders form a cycle:
//!
//! ```text
//! session A: write x=1, read y=nil     all at the same time
//! session B: write y=1, read x=nil
//! ```
//!
//! **Guides.** Each key was checked by itself first, and the order found for it is its *guide*. The
//! search follows the guides where it can. Where they contradict each other, it places a call *out
//! of turn*, ahead of its predecessor in the guide.
//!
//! **Deadlocks.** The *dependents* of a key are the unplaced calls that need its current value, and
//! that end before any call can write that value again. The key must not change until they are
//! placed, as if it were locked. So a write is undone at once if one of its dependents waits for a
//! call that needs the key to change. Without this rule, the mistake would show only after all
//! orders of the other keys had been tried.
//!
//! ```text
//! session A: write x=1
//! session B: write x=2, write y=1
//! session C: read y=1, read x=1
//! ```
//!
//! If `write x=1` is placed first, `read x=1` is a dependent. It waits for `read y=1`, which waits
//! for `write y=1`, which waits for `write x=2`. That write would change the locked key.

use rustc_hash::FxHashSet;

use super::{NONE, SessionSearch};

/// The maximum number of calls that the search for a deadlock visits. That covers a few busy ticks
/// of the clock. A deadlock that is missed only costs time.
const CALLS_VISITED_MAX: usize = 512;

/// The key and the guide of each call, for a search on several keys.
#[derive(Default)]
pub(crate) struct JointCalls {
    /// The index of each call's key. Empty if the search has only one key.
    pub(crate) keys: Vec<u32>,
    /// Each call's predecessor in its guide, or [`NONE`].
    pub(crate) previous_in_guide: Vec<u32>,
}

impl JointCalls {
    pub(super) fn key_of(&self, call: u32) -> usize {
        self.keys.get(call as usize).map_or(0, |key| *key as usize)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.keys) + size_of_val(&*self.previous_in_guide)
    }
}

impl SessionSearch {
    /// Returns the call to try for `call`, which is *ready*: its session and real time allow it
    /// next.
    ///
    /// The search goes through the ready calls twice. The first pass follows the guide. It tries
    /// `call`, or a call with unknown outcome that the guide puts before it. The second pass tries
    /// `call` out of turn.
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
        // Calls are numbered in order of invocation, and `begun` counts those invoked so far.
        let has_begun = first < self.now.begun;
        // A call is free if it is unplaced, and its predecessor in its session is placed.
        (has_begun && self.is_free(first)).then_some(first)
    }

    /// Returns the call's predecessor in its guide, if that is not placed yet.
    fn awaited_in_guide(&self, call: u32) -> Option<u32> {
        let earlier = self.joint.previous_in_guide[call as usize];
        (earlier != NONE && !self.is_placed[earlier as usize]).then_some(earlier)
    }

    /// Returns whether `write`, which was just placed, has a dependent that can never be placed.
    ///
    /// This follows a graph of "waits for", starting at the dependents. Each edge holds in every
    /// order that continues the current one, so undoing the write loses no order. Leaving out an
    /// edge is safe: the search then finds the dead end by itself.
    pub(super) fn is_deadlocked_after(&mut self, write: u32) -> bool {
        let locked_key = self.joint.key_of(write);
        let mut dependents = Vec::new();
        self.add_dependents(locked_key, NONE, &mut dependents);
        let Some(latest_start) = dependents.iter().map(|it| self.call(*it).invoked).max() else {
            return false;
        };

        // A dependent waits for the unplaced calls on its key that ended before it began. Skip
        // these if the write is in turn. The guide is a valid order of this key, so it shows that
        // they can be placed.
        let mut awaited = Vec::new();
        let is_out_of_turn = self.awaited_in_guide(write).is_some();
        if is_out_of_turn {
            // The first `ended` calls of `by_completion` are placed.
            let remaining = self.by_completion[self.now.ended as usize..].iter();
            let earlier = remaining.take_while(|it| self.call(**it).completed < latest_start);
            let nearest = earlier.take(CALLS_VISITED_MAX);
            awaited.extend(nearest.filter(|it| self.joint.key_of(**it) == locked_key));
        }

        // The question is whether the write was placed too soon. Calls that begin after it has
        // ended follow it in every order, so do not examine what they wait for.
        let write_end = self.call(write).completed;
        dependents.retain(|it| self.call(*it).invoked <= write_end);
        // Each dependent also waits for the previous call of its session.
        awaited.extend(dependents.iter().map(|it| self.all.previous[*it as usize]));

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
            if self.call(call).invoked <= write_end {
                self.add_awaited(call, &mut awaited);
            }
        }
        false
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
