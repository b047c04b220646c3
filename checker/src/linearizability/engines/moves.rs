//! Defines the moves of the search for a linearizable order, and applies them. [`super::search`]
//! does the backtracking.
//!
//! A cursor walks through the *moments*: the invocations and completions of the calls. It stops at
//! a completion whose call is not yet *placed* in the order, and the search makes a `Move`. It may
//! place that call, skip it, or place another open call first. `settle` then advances to the next
//! completion that needs a decision.
//!
//! A call *sees* a state if it depends on it, as a read or a cas does. Four rules keep the moves
//! few, and lose no order:
//!
//! 1. A read is placed as soon as it is possible, without a move. It changes nothing, so it cannot
//!    harm any other call.
//! 2. When a write is placed, every other open write could have taken effect just before it, where
//!    no call sees it. So those writes become *skippable*: they may be placed later, but need not.
//! 3. Suppose that a write is placed although it could wait or be skipped. If another write
//!    followed it directly, the first would be unseen, and rule 2 covers that order already. So
//!    `config.must_be_seen` forbids writes until some other call is placed.
//! 4. For the same reason, a write is placed before its completion only if an open call waits for
//!    its value. The same holds for calls with unknown outcome, which stay open forever.
//!
//! ```text
//! write 1    |-----|
//! write 2      |-------|
//! read -> 2               |--|
//! ```
//!
//! At the first completion, no open call waits for 2, so the only move is to place `write 1`. That
//! makes `write 2` skippable. At its completion, there are two moves: to place it, which explains
//! the read, or to skip it.
//!
//! | module | content |
//! |---|---|
//! | `list` | the moves that are worth trying at a completion |
//! | `wanted` | the states that open calls wait for, for rule 4 |
//! | `skip` | the completions that need no decision |
//! | `user_model` | the exceptions for a specification that is supplied at run time |

mod list;
mod skip;
mod user_model;
mod wanted;

pub(super) use self::wanted::WantedStates;
use super::order::OrderTrace;
use super::pending_set::UsedSet;
use super::search::OrderSearch;
use super::slots::SlotSet;
use super::timeline::{CallEnd, Moment};
use crate::linearizability::calls::object::StateId;
use crate::specification::Effect;

/// Everything about the order so far that matters for the rest of the search. Its size depends on
/// the number of concurrent calls, and not on the length of the history. `B` is a bit set, in which
/// each open call has one bit: its *slot*.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Configuration<B> {
    /// The open calls that are in the order.
    pub(super) placed: B,
    /// The open calls that may complete without being placed.
    pub(super) skippable: B,
    /// The moment of the next completion that the order does not explain yet.
    pub(super) at: u32,
    /// The number of placed calls with unknown outcome, for each *kind* of interchangeable calls.
    pub(super) used: UsedSet,
    /// The state of the object.
    pub(super) state: StateId,
    /// True if the last call was placed only so that another can see its state. No write may follow
    /// until one has.
    pub(super) must_be_seen: bool,
}

/// A decision of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    /// Place this call next.
    Place(u32),
    /// Place a call of this kind with unknown outcome next.
    Use(u32),
    /// Skip the skippable call that completes here.
    Pass,
    /// Continue with this result, one of several that the last step has.
    Choose(StateId),
}

impl<B: SlotSet> OrderSearch<B> {
    /// Performs `next`, and everything after it that needs no decision.
    pub(super) fn apply_move(
        &mut self,
        config: &mut Configuration<B>,
        next: Move,
        trace: &mut OrderTrace,
    ) {
        match next {
            Move::Place(call) => self.place(config, call, trace),
            Move::Use(kind) => {
                // Use the calls of a kind in order of invocation.
                let used = self.used_sets.count(config.used, kind) as usize;
                let call = self.timeline.unknown.calls[kind as usize][used];
                // One variant of the search, which can only refute, lets such calls repeat.
                if !self.rules.may_repeat_unknown {
                    config.used = self.used_sets.add(config.used, kind);
                }
                self.take_effect(config, call, trace);
                // Rule 3 holds for every call with unknown outcome, a cas too. If a write followed
                // directly, this call could just as well be left out.
                config.must_be_seen = true;
            }
            // Skip the call that completes here.
            Move::Pass => {
                if let Some((_, CallEnd { slot, .. })) = self.completing() {
                    config.skippable.remove(slot);
                    self.cursor.forward(&self.timeline);
                }
            }
            Move::Choose(state) => config.state = state,
        }

        // A step of a user's model may have several results. The possible reads depend on the
        // result, so wait until `Move::Choose` has picked one.
        if self.unchosen_results(config).is_empty() {
            self.settle(config, trace);
        }
    }

    /// Places possible reads, and passes explained completions, until a decision is needed.
    pub(super) fn settle(&mut self, config: &mut Configuration<B>, trace: &mut OrderTrace) {
        self.place_reads(config, trace);
        while let Some(&moment) = self.timeline.moments.get(self.cursor.at as usize) {
            match moment {
                Moment::Begin(call) => {
                    self.cursor.forward(&self.timeline);
                    if self.is_optional(call) {
                        config.skippable.insert(self.end(call).slot);
                    }
                    self.place_if_read(config, call, trace);
                }
                Moment::BeginUnknown(_) => self.cursor.forward(&self.timeline),
                Moment::End(call) => {
                    if self.must_decide(config, call) {
                        break;
                    }
                    // The call is over, so free its slot.
                    let CallEnd { slot, .. } = self.end(call);
                    config.placed.remove(slot);
                    config.skippable.remove(slot);
                    self.cursor.forward(&self.timeline);
                }
            }
        }
        config.at = self.cursor.at;
    }

    /// Returns the call that completes at the cursor, if there is one.
    fn completing(&self) -> Option<(u32, CallEnd)> {
        match self.timeline.moments.get(self.cursor.at as usize) {
            Some(&Moment::End(call)) => Some((call, self.end(call))),
            _ => None,
        }
    }

    fn effect(&self, call: u32) -> Effect<StateId> {
        self.object.effect(self.timeline.class(call))
    }

    fn step(&self, call: u32, state: StateId) -> Option<StateId> {
        self.object.step(self.timeline.class(call), state)
    }

    fn end(&self, call: u32) -> CallEnd {
        self.timeline.ends[call as usize]
    }

    /// Returns whether the caller of the search allows this call to have no effect. That happens in
    /// checks of a part of the history. Such a call is skippable from its invocation on.
    fn is_optional(&self, call: u32) -> bool {
        self.rules.optional.get(call as usize) == Some(&true)
    }

    /// Returns whether a call replaces any state, so that it can come directly after another write.
    fn is_write(&self, call: u32) -> bool {
        matches!(self.effect(call), Effect::Replace(_))
    }

    fn place(&mut self, config: &mut Configuration<B>, call: u32, trace: &mut OrderTrace) {
        let CallEnd { moment, slot } = self.end(call);
        let was_skippable = config.skippable.contains(slot);
        config.placed.insert(slot);
        config.skippable.remove(slot);
        self.take_effect(config, call, trace);

        // Rule 3: a write that could have waited or been skipped must be seen.
        let must_be_here = !was_skippable && moment == config.at;
        config.must_be_seen = self.is_write(call) && !must_be_here;
    }

    /// Appends a call to the order, and applies it to the state. A write also triggers rule 2.
    fn take_effect(&mut self, config: &mut Configuration<B>, call: u32, trace: &mut OrderTrace) {
        if self.is_write(call) {
            self.make_writes_skippable(config, trace);
        }
        if let Some(state) = self.step(call, config.state) {
            config.state = state;
        }
        trace.place(call);
    }

    /// Rule 2: marks all open writes as skippable, because each could have taken effect just before
    /// the write that is placed now.
    fn make_writes_skippable(&self, config: &mut Configuration<B>, trace: &mut OrderTrace) {
        let skippable = &mut config.skippable;
        self.cursor.open.each_without(&config.placed, |slot| {
            let call = self.cursor.call_in(slot);
            if self.is_write(call) && !skippable.contains(slot) {
                skippable.insert(slot);
                trace.became_skippable(call);
            }
        });
    }

    fn place_reads(&self, config: &mut Configuration<B>, trace: &mut OrderTrace) {
        let before = config.placed.clone();
        self.cursor.open.each_without(&before, |slot| {
            self.place_if_read(config, self.cursor.call_in(slot), trace);
        });
    }

    fn place_if_read(&self, config: &mut Configuration<B>, call: u32, trace: &mut OrderTrace) {
        let CallEnd { slot, .. } = self.end(call);
        if self.effect(call).is_read_only() && self.step(call, config.state).is_some() {
            config.placed.insert(slot);
            config.must_be_seen = false;
            trace.place(call);
        }
    }

    /// Returns whether it achieves anything to place a write of `to` now. Even if the state is `to`
    /// already, the write may be useful: by rule 2, it makes the other open writes skippable.
    fn makes_a_difference(&self, config: &Configuration<B>, to: StateId) -> bool {
        let mut has_unskippable_write = false;
        self.cursor.open.each_without(&config.placed, |slot| {
            let is_write = self.is_write(self.cursor.call_in(slot));
            has_unskippable_write |= is_write && !config.skippable.contains(slot);
        });
        has_unskippable_write || to != config.state
    }

    /// Returns whether some call of this kind has begun and has not been used.
    fn is_unused(&self, config: &Configuration<B>, kind: u32) -> bool {
        let begun = self.cursor.begun(kind);
        begun > 0 && begun > self.used_sets.count(config.used, kind)
    }

    /// Returns whether two states are the same for all calls from the moment `at` on.
    fn are_states_alike(&self, one: StateId, other: StateId, at: u32) -> bool {
        let is_unseen = |state| !self.is_seen_from(state, at);
        one == other || (is_unseen(one) && is_unseen(other))
    }

    /// Returns whether a call that completes at `at` or later can see a state, directly or after
    /// appends.
    pub(super) fn is_seen_from(&self, state: StateId, at: u32) -> bool {
        self.timeline.seen_until(state) >= at
    }
}
