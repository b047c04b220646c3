//! One object's history as a list of *moments*, each the beginning or the end of a call, and a
//! cursor that moves through them in both directions.
//!
//! A call holds a *slot* while it is open, and a later call reuses that slot. So a set of open
//! calls needs only as many bits as there are concurrent calls.
//!
//! A call *leaves* the state that the object has after it. It *avoids* a state if it is possible in
//! all others, like a failed cas. `UNNAMED` stands for all states that no call mentions. Calls with
//! the same arguments and response form a *class*, and interchangeable calls with unknown outcome
//! form a *kind*.
//!
//! ```text
//! call 0, slot 0    |-----|
//! call 1, slot 1       |-----------|
//! call 2, slot 0             |--|
//! moments           B0 B1 E0 B2 E2 E1
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::pending_ops::PendingOps;
use super::slots::SlotSet;
use crate::linearizability::calls::object::{Call, NEVER, Object, PrefixStates, StateId, UNNAMED};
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
    /// The last moment at which a call can see each state, for calls that see a single state.
    seen_until: Vec<u32>,
    /// The last moment at which a call avoids each state or its successors.
    avoided_until: Vec<u32>,
    /// The last moment at which any state can matter.
    any_seen_until: u32,
    /// The state numbers for the beginnings of strings, if calls append to a string.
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
    /// True if calls with unknown outcome can be used any number of times once they have begun.
    /// This allows more orders, so only a refutation is conclusive. But the search need not count
    /// how many of these calls each partial order has used, so far fewer partial orders are
    /// distinct.
    pub(crate) unlimited: bool,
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
    /// The beginning of a call that will complete.
    Begin(u32),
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
    /// possible in every other state, so leaving `state` is useful until then.
    #[inline]
    pub(crate) fn avoided_until(&self, state: StateId) -> u32 {
        self.last_moment(&self.avoided_until, state)
    }

    #[inline]
    fn last_moment(&self, lasts: &[u32], state: StateId) -> u32 {
        // The beginning of a string has a state number, but no entry of its own. So use the entry
        // of the whole string, whose state is the second field in `prefixes`.
        let text = || lasts.get(self.prefixes.0[self.prefixes.position(state)?].1 as usize);
        *lasts.get(state as usize).or_else(text).unwrap_or(&0)
    }

    #[inline]
    pub(crate) fn class(&self, call: u32) -> u32 {
        self.calls[call as usize].class
    }

    /// Lists the moments in order, and assigns the slots. Returns false if `limiter` stops.
    fn build_moments(&mut self, object: &Object, limiter: &mut Limiter<'_>) -> bool {
        // The calls are usually sorted already. Then `order` stays empty, which saves its memory.
        let mut order: Vec<u32> = Vec::new();
        if !self.calls.is_sorted_by_key(|call| call.invoked) {
            order.extend(0..self.calls.len() as u32);
            sort_by_u64(&mut order, |&call| self.calls[call as usize].invoked.into());
        }

        self.moments.reserve_exact(2 * self.calls.len());
        let mut free = Vec::new();
        let mut open = BinaryHeap::new();
        for place in 0..self.calls.len() {
            // Reserving no memory just checks the limits.
            if place % CALLS_IN_SLICE == 0 && !limiter.reserve(0) {
                return false;
            }
            let call = order.get(place).map_or(place as u32, |&call| call);
            let Call {
                class,
                invoked,
                completed,
            } = self.calls[call as usize];

            // Calls at the same position overlap, so the invocation comes before the completion.
            self.end_calls_before(invoked, &mut open, &mut free);
            if completed != NEVER {
                self.moments.push(Moment::Begin(call));
                open.push(Reverse((completed, call)));
                self.ends[call as usize].slot = free.pop().unwrap_or_else(|| self.add_slot());
            } else if !object.effect(class).is_read_only() {
                self.moments.push(Moment::BeginUnknown(call));
            }
        }

        self.end_calls_before(NEVER, &mut open, &mut free);
        true
    }

    fn add_slot(&mut self) -> u32 {
        self.slots += 1;
        self.slots as u32 - 1
    }

    /// Lists the completions before the event `place`, and frees their slots.
    fn end_calls_before(
        &mut self,
        place: u32,
        open: &mut BinaryHeap<Reverse<(u32, u32)>>,
        free: &mut Vec<u32>,
    ) {
        while let Some(&Reverse((completed, call))) = open.peek()
            && completed < place
        {
            open.pop();
            let end = &mut self.ends[call as usize];
            end.moment = self.moments.len() as u32;
            free.push(end.slot);
            self.moments.push(Moment::End(call));
        }
    }

    /// Finds the first completion that no order can explain, because no earlier call leaves the
    /// state that it needs. This finds most wrong reads. Without it, a search would try every order
    /// of the earlier calls to explain them.
    pub(super) fn find_dead_end(&self, object: &Object, rules: &SearchRules) -> Option<u32> {
        // `left` has 1 for each state that some call leaves. No call needs the unnamed state.
        let mut left: Vec<u32> = Vec::new();
        for start in rules.starts.iter().copied().filter(|&it| it != UNNAMED) {
            extend_until(&mut left, start, 1);
        }

        for (place, &moment) in (0..).zip(&self.moments) {
            match moment {
                Moment::Begin(call) | Moment::BeginUnknown(call) => {
                    let effect = object.effect(self.class(call));
                    match effect.leaves() {
                        Some(to) => extend_until(&mut left, to, 1),
                        None if effect.is_read_only() => {}
                        // Only a search can find the results of such a call.
                        None => return None,
                    }
                }
                Moment::End(call) => {
                    let needed = object.effect(self.class(call)).needs();
                    let is_missing = |state: StateId| left.get(state as usize) != Some(&1);
                    if needed.is_some_and(is_missing)
                        && rules.optional.get(call as usize) != Some(&true)
                    {
                        return Some(place);
                    }
                }
            }
        }
        None
    }

    /// Records the last moment at which a call sees or avoids each state.
    fn index_visibility(&mut self, object: &Object) {
        // Until this moment, calls that are always possible may replace a state with a successor.
        let mut extended_until = 0;
        for (number, call) in self.calls.iter().enumerate() {
            let effect = object.effect(call.class);
            if call.is_unknown() && effect.is_read_only() {
                continue;
            }
            // A call with unknown outcome ends after every moment.
            let until = self.ends[number].moment;

            if let Effect::Avoid(state) = effect {
                extend_until(&mut self.avoided_until, state, until);
            }
            match effect.sees() {
                Visibility::One(state) => extend_until(&mut self.seen_until, state, until),
                // A call that is possible in every state, such as an append.
                Visibility::Any if effect == Effect::Total => {
                    extended_until = extended_until.max(until);
                }
                Visibility::Any => self.any_seen_until = self.any_seen_until.max(until),
                Visibility::None => {}
            }
        }

        if extended_until == 0 {
            return;
        }

        // A state also matters if it leads to one that a call sees or avoids. If the successors are
        // unknown, every state matters. Both calls return the same prefixes, so one result is
        // enough.
        object.steps.propagate(&mut self.avoided_until);
        match object.steps.propagate(&mut self.seen_until) {
            Some(prefixes) => self.prefixes = prefixes,
            None => self.any_seen_until = self.any_seen_until.max(extended_until),
        }
    }
}

/// Records that `state` matters at least until the moment `until`.
fn extend_until(lasts: &mut Vec<u32>, state: StateId, until: u32) {
    let state = state as usize;
    if lasts.len() <= state {
        lasts.resize(state + 1, 0);
    }
    lasts[state] = until.max(lasts[state]);
}

/// A position in a timeline, with the open calls.
#[derive(Debug)]
pub(crate) struct TimeCursor<B> {
    pub(crate) at: u32,
    pub(crate) open: B,
    /// The call in each open slot.
    holders: Vec<u32>,
    /// For each kind of call with unknown outcome, the number of calls that have begun.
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
