//! Prepares one object's history for the search for a linearization. A `Timeline` lists the
//! *moments*, each the beginning or the end of a call. A `TimeCursor` moves through them in both
//! directions, as the search advances and backtracks.
//!
//! A call holds a *slot* while it is open, and a later call reuses that slot. So a set of open
//! calls needs only as many bits as there are concurrent calls.
//!
//! ```text
//! call 0, slot 0    |-----|
//! call 1, slot 1       |-----------|
//! call 2, slot 0             |--|
//! moments           B0 B1 E0 B2 E2 E1
//! ```
//!
//! Moments are numbered by their place in this list. A `Call` has other times, `invoked` and
//! `completed`, which are positions among the events of the history. A call with unknown outcome
//! has only a beginning, and holds no slot.
//!
//! The timeline also records how long each state of the object matters. A call *sees* a state if it
//! can tell that state from others: a read returns it, or a cas expects it. A failed cas also
//! *avoids* that state: it is possible in all others. Once no later call sees a state, the search
//! need not place a write of it, and can treat all such states as one.
//!
//! With appends, a state also matters if it can grow into one that is seen. If a read that ends at
//! moment 9 returns "ab", then "a" counts as seen until moment 9 too.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::pending_ops::PendingOps;
use super::slots::SlotSet;
use crate::linearizability::calls::append_prefixes::PrefixStates;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId, UNNAMED};
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;
use crate::specification::{Effect, Visibility};

/// The number of calls between two checks of the limits.
const CALLS_IN_SLICE: usize = 1 << 12;

/// The calls of one object, with the indices that a search needs.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    pub(crate) calls: Vec<Call>,
    /// The end of each call; [`CallEnd::NONE`] for a call with unknown outcome.
    pub(crate) ends: Vec<CallEnd>,
    pub(crate) moments: Vec<Moment>,
    /// The number of slots that the calls share.
    pub(crate) slots: usize,
    /// The calls with unknown outcome.
    pub(crate) unknown: PendingOps,
    /// For each state, the end of the last call that sees it.
    seen_until: Vec<u32>,
    /// For each state, the end of the last call that avoids it.
    avoided_until: Vec<u32>,
    /// The end of the last call that does not declare which states it sees. Until then, every state
    /// counts as seen.
    any_seen_until: u32,
    /// If calls append to a string, a state may be a mere prefix of a recorded string, such as "a"
    /// of "ab". Such a state has no entry in the lists above. This maps it to the whole string.
    prefixes: PrefixStates,
}

/// The variations of a search: where it starts, and which calls it may skip or repeat.
#[derive(Clone, Debug)]
pub(crate) struct SearchRules {
    /// The possible initial states.
    pub(crate) starts: Vec<StateId>,
    /// For each call, true if it need not take effect. If it does, it must do so before its
    /// completion.
    pub(crate) optional: Vec<bool>,
    /// True if a call with unknown outcome can take effect any number of times once it has begun.
    /// This allows more orders than the history does, so only a refutation is conclusive. In
    /// return, the search need not track which of these calls it has used, so it has far fewer
    /// cases to tell apart.
    pub(crate) may_repeat_unknown: bool,
}

/// The moment at which a call ends, and the slot that it holds until then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CallEnd {
    pub(crate) moment: u32,
    pub(crate) slot: u32,
}

impl CallEnd {
    pub(crate) const NONE: CallEnd = CallEnd {
        moment: u32::MAX,
        slot: u32::MAX,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// The beginning of a call that will complete. Each variant holds an index in `calls`.
    Begin(u32),
    /// The beginning of a call with unknown outcome.
    BeginUnknown(u32),
    End(u32),
}

impl Timeline {
    /// Builds the timeline of an object's calls, or hands the calls back if `limiter` stops. Calls
    /// that change nothing and have no known response are left out, because they reveal nothing.
    pub(crate) fn new(
        object: &Object,
        calls: Vec<Call>,
        limiter: &mut Limiter<'_>,
    ) -> Result<Self, Vec<Call>> {
        let mut timeline = Timeline {
            ends: vec![CallEnd::NONE; calls.len()],
            calls,
            ..Timeline::default()
        };
        if !timeline.build_moments(object, limiter) {
            return Err(timeline.calls);
        }

        timeline.index_visibility(object);
        timeline.unknown = PendingOps::new(object, &timeline);
        Ok(timeline)
    }

    /// Builds a timeline without any limits.
    #[cfg(test)]
    pub(crate) fn unlimited(object: &Object, calls: Vec<Call>) -> Self {
        Timeline::new(object, calls, &mut Limiter::none()).expect("nothing ends it")
    }

    /// Returns the usual minimum size in bytes of a timeline, without `calls`.
    pub(crate) fn bytes_of(calls: &[Call]) -> usize {
        calls.len() * (size_of::<CallEnd>() + 2 * size_of::<Moment>())
    }

    pub(crate) fn bytes(&self) -> usize {
        self.calls.capacity() * size_of::<Call>()
            + self.ends.capacity() * size_of::<CallEnd>()
            + self.moments.capacity() * size_of::<Moment>()
            + (self.seen_until.capacity() + self.avoided_until.capacity()) * size_of::<u32>()
            + self.unknown.bytes()
    }

    /// Returns whether a call after `moment` may see `state`.
    pub(crate) fn may_be_seen(&self, state: StateId, moment: u32) -> bool {
        self.seen_until(state) > moment
    }

    /// Returns the last moment at which a call may see `state`, or 0 if none does.
    #[inline]
    pub(crate) fn seen_until(&self, state: StateId) -> u32 {
        self.last_moment(&self.seen_until, state)
            .max(self.any_seen_until)
    }

    /// Returns the last moment at which a call avoids `state`, or 0 if none does. Such a call is
    /// possible in every other state, so a write that replaces `state` is useful until then.
    #[inline]
    pub(crate) fn avoided_until(&self, state: StateId) -> u32 {
        self.last_moment(&self.avoided_until, state)
    }

    /// Looks up `state` in `until`, which is `seen_until` or `avoided_until`.
    #[inline]
    fn last_moment(&self, until: &[u32], state: StateId) -> u32 {
        // The prefix of a string matters as long as the whole string does.
        let of_whole_string = || {
            let string = self.prefixes.owner(state)?;
            until.get(string as usize)
        };
        *until
            .get(state as usize)
            .or_else(of_whole_string)
            .unwrap_or(&0)
    }

    /// Returns the call's *class*: a number that it shares with all calls that have the same
    /// arguments and response.
    #[inline]
    pub(crate) fn class(&self, call: u32) -> u32 {
        self.calls[call as usize].class
    }

    /// Lists the moments in order, and assigns the slots. Returns false if `limiter` stops.
    fn build_moments(&mut self, object: &Object, limiter: &mut Limiter<'_>) -> bool {
        // `sorted` lists the calls by their invocations. They are usually in that order already,
        // and the list then stays empty to save its memory.
        let mut sorted: Vec<u32> = Vec::new();
        if !self.calls.is_sorted_by_key(|call| call.invoked) {
            sorted.extend(0..self.calls.len() as u32);
            sort_by_u64(&mut sorted, |&call| {
                self.calls[call as usize].invoked.into()
            });
        }

        self.moments.reserve_exact(2 * self.calls.len());
        let mut free_slots = Vec::new();
        // The open calls as `(completed, call)`, with the earliest completion on top.
        let mut open = BinaryHeap::new();
        for rank in 0..self.calls.len() {
            // Reserving no memory just checks the limits.
            if rank % CALLS_IN_SLICE == 0 && !limiter.reserve(0) {
                return false;
            }
            let call = sorted.get(rank).map_or(rank as u32, |&call| call);
            let Call {
                class,
                invoked,
                completed,
            } = self.calls[call as usize];

            // A call that completes at the position `invoked` overlaps this one, so it stays open.
            self.end_calls_before(invoked, &mut open, &mut free_slots);
            if completed != NEVER {
                self.moments.push(Moment::Begin(call));
                open.push(Reverse((completed, call)));
                self.ends[call as usize].slot = free_slots.pop().unwrap_or_else(|| self.add_slot());
            } else if !object.effect(class).is_read_only() {
                self.moments.push(Moment::BeginUnknown(call));
            }
        }

        self.end_calls_before(NEVER, &mut open, &mut free_slots);
        true
    }

    fn add_slot(&mut self) -> u32 {
        self.slots += 1;
        self.slots as u32 - 1
    }

    /// Lists the ends of the calls that complete before this position in the history, and frees
    /// their slots.
    fn end_calls_before(
        &mut self,
        position: u32,
        open: &mut BinaryHeap<Reverse<(u32, u32)>>,
        free_slots: &mut Vec<u32>,
    ) {
        while let Some(&Reverse((completed, call))) = open.peek()
            && completed < position
        {
            open.pop();
            let end = &mut self.ends[call as usize];
            end.moment = self.moments.len() as u32;
            free_slots.push(end.slot);
            self.moments.push(Moment::End(call));
        }
    }

    /// Returns the first end of a call that needs a state which no call so far produces. No order
    /// can get past that moment. An example is a read of 3 that ends before any write of 3 has
    /// begun. This finds most wrong reads. Without it, a search would try every order of the
    /// earlier calls to explain them. `None` proves nothing.
    pub(super) fn find_dead_end(&self, object: &Object, rules: &SearchRules) -> Option<u32> {
        // The initial states and the results of the calls that have begun. The set is a list by
        // state, with 1 for each member.
        let mut produced: Vec<u32> = Vec::new();
        let insert = |set: &mut Vec<u32>, state: StateId| raise(set, state, 1);
        // `UNNAMED` stands for the states that no call mentions, so no call needs it.
        for start in rules.starts.iter().copied().filter(|&it| it != UNNAMED) {
            insert(&mut produced, start);
        }

        for (number, &moment) in (0..).zip(&self.moments) {
            match moment {
                Moment::Begin(call) | Moment::BeginUnknown(call) => {
                    let effect = object.effect(self.class(call));
                    // `leaves` is the state after the call, if that is always the same.
                    match effect.leaves() {
                        Some(to) => insert(&mut produced, to),
                        None if effect.is_read_only() => {}
                        // The result of a call such as an append depends on the order, so the set
                        // would be incomplete from here on.
                        None => return None,
                    }
                }
                Moment::End(call) => {
                    let needed = object.effect(self.class(call)).needs();
                    let is_missing = |state: StateId| produced.get(state as usize) != Some(&1);
                    let is_optional = rules.optional.get(call as usize) == Some(&true);
                    if needed.is_some_and(is_missing) && !is_optional {
                        return Some(number);
                    }
                }
            }
        }
        None
    }

    /// Records the last moment at which a call sees or avoids each state.
    fn index_visibility(&mut self, object: &Object) {
        // The end of the last append, or 0 if there is none.
        let mut appends_until = 0;
        for (number, call) in self.calls.iter().enumerate() {
            let effect = object.effect(call.class);
            if call.is_unknown() && effect.is_read_only() {
                continue;
            }
            // A call with unknown outcome ends after every moment.
            let until = self.ends[number].moment;

            if let Effect::Avoid(state) = effect {
                raise(&mut self.avoided_until, state, until);
            }
            match effect.sees() {
                Visibility::One(state) => raise(&mut self.seen_until, state, until),
                // An append is possible in every state (`Total`), so it sees none itself. But it
                // carries the state on to later calls.
                Visibility::Any if effect == Effect::Total => {
                    appends_until = appends_until.max(until);
                }
                Visibility::Any => self.any_seen_until = self.any_seen_until.max(until),
                Visibility::None => {}
            }
        }

        if appends_until == 0 {
            return;
        }

        // `propagate` raises the entry of each state to those of the states that appends can turn
        // it into.
        object.steps.propagate(&mut self.avoided_until);
        object.steps.propagate(&mut self.seen_until);

        // `None` means that the object does not know where appends lead, so every state matters
        // until the last append.
        match object.steps.prefix_states() {
            Some(prefixes) => self.prefixes = prefixes,
            None => self.any_seen_until = self.any_seen_until.max(appends_until),
        }
    }
}

/// Raises the entry of `state` to at least `value`. Missing entries count as 0.
fn raise(by_state: &mut Vec<u32>, state: StateId, value: u32) {
    let state = state as usize;
    if by_state.len() <= state {
        by_state.resize(state + 1, 0);
    }
    by_state[state] = value.max(by_state[state]);
}

/// A position in a timeline, with the open calls.
#[derive(Debug)]
pub(crate) struct TimeCursor<B> {
    /// The next moment. All earlier ones have been passed.
    pub(crate) at: u32,
    /// The slots of the open calls.
    pub(crate) open: B,
    /// The call in each open slot.
    holders: Vec<u32>,
    /// For each *kind* of call with unknown outcome, the number of calls that have begun. A kind
    /// has the calls that can replace each other in an order: those of one class, or all writes of
    /// values that no call sees.
    begun: Vec<u32>,
}

impl<B: SlotSet> TimeCursor<B> {
    pub(crate) fn new(timeline: &Timeline) -> Self {
        TimeCursor {
            at: 0,
            open: B::empty(timeline.slots),
            holders: vec![0; timeline.slots],
            begun: vec![0; timeline.unknown.calls.len()],
        }
    }

    pub(crate) fn call_in(&self, slot: u32) -> u32 {
        self.holders[slot as usize]
    }

    pub(crate) fn begun(&self, kind: u32) -> u32 {
        self.begun[kind as usize]
    }

    pub(crate) fn forward(&mut self, timeline: &Timeline) {
        match timeline.moments[self.at as usize] {
            Moment::Begin(call) => self.occupy(timeline, call),
            Moment::BeginUnknown(call) => {
                self.begun[timeline.unknown.kind(timeline.class(call)) as usize] += 1;
            }
            Moment::End(call) => self.release(timeline, call),
        }
        self.at += 1;
    }

    pub(crate) fn go_to(&mut self, timeline: &Timeline, at: u32) {
        while self.at < at {
            self.forward(timeline);
        }
        // Going backwards undoes each moment.
        while self.at > at {
            self.at -= 1;
            match timeline.moments[self.at as usize] {
                Moment::Begin(call) => self.release(timeline, call),
                Moment::BeginUnknown(call) => {
                    self.begun[timeline.unknown.kind(timeline.class(call)) as usize] -= 1;
                }
                Moment::End(call) => self.occupy(timeline, call),
            }
        }
    }

    fn occupy(&mut self, timeline: &Timeline, call: u32) {
        let slot = timeline.ends[call as usize].slot;
        self.open.insert(slot);
        self.holders[slot as usize] = call;
    }

    fn release(&mut self, timeline: &Timeline, call: u32) {
        self.open.remove(timeline.ends[call as usize].slot);
    }
}
