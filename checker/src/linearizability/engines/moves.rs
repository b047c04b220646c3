//! Lists and applies the moves of the search for a linearizable order. [`super::search`] does the
//! backtracking.
//!
//! A cursor walks through the *moments*: the invocations and completions of the calls. `config` has
//! the object's state, and the open calls that are already *placed* in the order. The cursor stops
//! at a completion whose call is not placed, and the search makes one of these *moves*:
//!
//! - place the completing call, or skip it (`list_completing`);
//! - place another open call first (`list_open`);
//! - place a call with unknown outcome first (`list_unknown`). Such calls stay open forever.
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
//! 4. For the same reason, a write is placed before its completion only if it leads to a *wanted*
//!    state: one that an open call waits for. The same holds for calls with unknown outcome.
//!
//! ```text
//! write 1    |-----|
//! write 2      |-------|
//! read -> 2               |--|
//! ```
//!
//! At the first completion, no open call wants 2, so the only move is to place `write 1`. That
//! makes `write 2` skippable. At its completion, there are two moves: to place it, which explains
//! the read, or to skip it. If the read returned 1, no call would see 2, and `write 2` would be
//! skipped at once.
//!
//! There are three entry points. `list_moves` lists the moves at a completion, and `apply_move`
//! makes one. `settle` then advances to the next completion that needs a decision. Three tests keep
//! moves out of the list:
//!
//! | test | asks whether |
//! |---|---|
//! | `makes_a_difference` | a write changes the state, or makes another write skippable |
//! | `is_useful` | a call that could wait or be left out may help an open call (rules 3 and 4) |
//! | `may_come_early` | an open call is useful, or is a required update that is possible now |
//!
//! The rules rely on the `Effect` that the specification declares for each call:
//!
//! | effect | example | possible in |
//! |---|---|---|
//! | `Observe(Some(s))` | a read | only `s` |
//! | `Avoid(s)` | a failed cas | every state except `s` |
//! | `Replace(to)` | a write | every state |
//! | `Change { from, to }` | a cas | only `from` |
//! | `Total` | an append | every state; only running the step shows the result |
//! | `Observe(None)`, `Other` | any other read or update | states that only running the step shows |

use super::order::OrderTrace;
use super::search::{Move, OrderSearch, SearchState, WantedStates};
use super::slots::SlotSet;
use super::timeline::{CallEnd, Moment};
use crate::linearizability::calls::object::StateId;
use crate::specification::Effect;

/// The maximum number of wanted states. With more, every state counts as wanted.
const WANTED_MAX: usize = 64;

impl WantedStates {
    fn add(&mut self, state: StateId) {
        if !self.states.contains(&state) {
            self.wants_any |= self.states.len() == WANTED_MAX;
            self.states.push(state);
        }
    }

    /// Returns whether it may be useful to reach `state`.
    fn contains(&self, state: StateId) -> bool {
        // A failed cas waits for any state except one, which `wants_change` records. Every state
        // then counts, even the one to avoid, because a cas may lead on from there.
        self.wants_any || self.wants_change || self.states.contains(&state)
    }
}

impl<B: SlotSet> OrderSearch<B> {
    /// Performs `next`, and everything after it that needs no decision.
    pub(super) fn apply_move(
        &mut self,
        config: &mut SearchState<B>,
        next: Move,
        trace: &mut OrderTrace,
    ) {
        match next {
            Move::Place(call) => self.place(config, call, trace),
            Move::Use(kind) => {
                // A *kind* is a group of interchangeable calls with unknown outcome. Use them in
                // order of invocation.
                let used = self.used_sets.count(config.used, kind) as usize;
                let call = self.timeline.unknown.calls[kind as usize][used];
                // `unlimited` is a faster variant of the search, which can only refute. It may use
                // a call any number of times, so it counts nothing.
                if !self.rules.unlimited {
                    config.used = self.used_sets.add(config.used, kind);
                }
                self.take_effect(config, call, trace);
                // The call need not be placed at all, so rule 3 applies.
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

        // The possible reads depend on the chosen state, so wait until it is chosen.
        if self.unchosen_results(config).is_empty() {
            self.settle(config, trace);
        }
    }

    /// Returns the possible results of the last step, if it has several and none is chosen yet.
    /// Only a *user's model* has such steps. That is a specification that is supplied at run time,
    /// and it may be nondeterministic.
    #[inline]
    pub(super) fn unchosen_results(&self, config: &SearchState<B>) -> Vec<StateId> {
        if !self.is_model {
            return Vec::new();
        }
        self.object.steps.choices(config.state)
    }

    /// Places possible reads, and passes explained completions, until a decision is needed.
    pub(super) fn settle(&mut self, config: &mut SearchState<B>, trace: &mut OrderTrace) {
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
                    if !self.needs_no_decision(config, call) {
                        break;
                    }
                    // The call is over, so free its *slot*: its bit in the sets of open calls.
                    let CallEnd { slot, .. } = self.end(call);
                    config.placed.remove(slot);
                    config.skippable.remove(slot);
                    self.cursor.forward(&self.timeline);
                }
            }
        }
        config.at = self.cursor.at;
    }

    /// Appends the possible moves to `self.moves`, best last.
    pub(super) fn list_moves(&mut self, config: &SearchState<B>) {
        let choices = self.unchosen_results(config);
        if !choices.is_empty() {
            self.moves.extend(choices.into_iter().map(Move::Choose));
            return;
        }

        let Some((completing, _)) = self.completing() else {
            return;
        };
        self.find_wanted_states(config);
        self.list_unknown(config);
        self.list_open(config, completing);
        self.list_completing(config, completing);
    }

    /// Performs the tests that `list_moves` has postponed for a user's model. Returns whether the
    /// move is possible, and can make a difference.
    pub(super) fn is_worth_trying(&self, config: &SearchState<B>, next: Move) -> bool {
        match next {
            Move::Place(call) if self.end(call).moment != config.at => {
                self.may_come_early(config, call)
            }
            Move::Use(kind) => {
                self.is_useful(config, self.timeline.unknown.calls[kind as usize][0])
            }
            Move::Place(_) | Move::Pass | Move::Choose(_) => true,
        }
    }

    /// Returns whether a move with this call is listed without a test. The steps of a user's model
    /// are slow, and most listed moves are never tried. So `is_worth_trying` tests the move later.
    fn is_tested_lazily(&self, call: u32) -> bool {
        self.is_model && !self.effect(call).is_read_only()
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

    fn place(&mut self, config: &mut SearchState<B>, call: u32, trace: &mut OrderTrace) {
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
    fn take_effect(&mut self, config: &mut SearchState<B>, call: u32, trace: &mut OrderTrace) {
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
    fn make_writes_skippable(&self, config: &mut SearchState<B>, trace: &mut OrderTrace) {
        let skippable = &mut config.skippable;
        self.cursor.open.each_without(&config.placed, |slot| {
            let call = self.cursor.call_in(slot);
            if self.is_write(call) && !skippable.contains(slot) {
                skippable.insert(slot);
                trace.became_skippable(call);
            }
        });
    }

    fn place_reads(&self, config: &mut SearchState<B>, trace: &mut OrderTrace) {
        let before = config.placed.clone();
        self.cursor.open.each_without(&before, |slot| {
            self.place_if_read(config, self.cursor.call_in(slot), trace);
        });
    }

    fn place_if_read(&self, config: &mut SearchState<B>, call: u32, trace: &mut OrderTrace) {
        let CallEnd { slot, .. } = self.end(call);
        if self.effect(call).is_read_only() && self.step(call, config.state).is_some() {
            config.placed.insert(slot);
            config.must_be_seen = false;
            trace.place(call);
        }
    }

    /// Returns whether the completion of `call`, which is at the cursor, needs no decision. That is
    /// so if the call is placed already. It is also so for a skippable write that can only be
    /// skipped, because it would help no later call, or there is no way to place it.
    fn needs_no_decision(&self, config: &SearchState<B>, call: u32) -> bool {
        let CallEnd { moment, slot } = self.end(call);
        if config.placed.contains(slot) {
            return true;
        }
        let Effect::Replace(to) = self.effect(call) else {
            return false;
        };
        if !config.skippable.contains(slot) {
            return false;
        }

        // The call is a skippable write. Skip it at once if placing it can help no call: no later
        // call sees its value, and none needs it to replace an avoided state.
        let may_help_later =
            self.timeline.may_be_seen(to, moment) || self.is_avoided_later(config, moment);
        if !may_help_later {
            return true;
        }

        // Otherwise the search must decide, if it has a way to place the write. It may place the
        // write now. Or it may first place another open call, such as a cas, which changes the
        // state and satisfies `must_be_seen`.
        let may_come_now = !config.must_be_seen && self.makes_a_difference(config, to);
        let has_choice = may_come_now || self.has_unplaced_non_write(config);
        !has_choice
    }

    /// Returns whether it achieves anything to place a write of `to` now. Even if the state is `to`
    /// already, the write may be useful: by rule 2, it makes the other open writes skippable.
    fn makes_a_difference(&self, config: &SearchState<B>, to: StateId) -> bool {
        let mut has_unskippable_write = false;
        self.cursor.open.each_without(&config.placed, |slot| {
            let is_write = self.is_write(self.cursor.call_in(slot));
            has_unskippable_write |= is_write && !config.skippable.contains(slot);
        });
        has_unskippable_write || to != config.state
    }

    /// Returns whether a call after `moment` avoids a state that the object may be in at `moment`.
    /// That is the current state, or one that an unplaced open call needs or produces.
    ///
    /// A write is then useful even if no call sees its value. For example, `write 2` can replace
    /// the 1 that a later failed cas must not find.
    fn is_avoided_later(&self, config: &SearchState<B>, moment: u32) -> bool {
        let is_avoided = |state: StateId| self.timeline.avoided_until(state) > moment;
        let mut may_be_in_avoided_state = is_avoided(config.state);
        let each = |slot| {
            let effect = self.effect(self.cursor.call_in(slot));
            let states_of_call = [effect.needs(), effect.leaves()];
            may_be_in_avoided_state |= states_of_call.into_iter().flatten().any(is_avoided);
        };
        self.cursor.open.each_without(&config.placed, each);
        may_be_in_avoided_state
    }

    /// Returns whether some open call that is not a write is still unplaced.
    fn has_unplaced_non_write(&self, config: &SearchState<B>) -> bool {
        let mut waits = false;
        self.cursor.open.each_without(&config.placed, |slot| {
            waits |= !self.is_write(self.cursor.call_in(slot));
        });
        waits
    }

    /// Collects the states that the open calls wait for.
    fn find_wanted_states(&mut self, config: &SearchState<B>) {
        let mut wanted = std::mem::take(&mut self.wanted);
        wanted.states.clear();
        wanted.wants_change = false;
        wanted.wants_any = false;

        self.cursor.open.each_without(&config.placed, |slot| {
            match self.effect(self.cursor.call_in(slot)) {
                Effect::Observe(Some(from)) | Effect::Change { from, .. } => {
                    wanted.add(from);
                }
                Effect::Avoid(_) => wanted.wants_change = true,
                // These effects name no state, so any state may suit the call better.
                Effect::Observe(None) | Effect::Total | Effect::Other => wanted.wants_any = true,
                Effect::Replace(_) => {}
            }
        });

        // Some calls with unknown outcome have an effect that names no result. Such a call may lead
        // from any state to a wanted one.
        let opaque_kinds = &self.timeline.unknown.others;
        wanted.wants_any |= opaque_kinds
            .iter()
            .any(|&kind| self.is_unused(config, kind));
        self.add_states_that_lead_to_wanted(config, &mut wanted);
        self.wanted = wanted;
    }

    /// Adds each state from which unused calls of unknown outcome lead to a wanted state. If a read
    /// wants 2, and `cas 1 2` has timed out, then 1 is wanted too.
    fn add_states_that_lead_to_wanted(&self, config: &SearchState<B>, wanted: &mut WantedStates) {
        let unknown = &self.timeline.unknown;
        let mut place = 0;
        // The list grows while it is scanned, so chains of calls are found too.
        while let Some(&target) = wanted.states.get(place).filter(|_| !wanted.wants_any) {
            for &kind in unknown.writers_of(target) {
                if let Effect::Change { from, .. } = unknown.effect(kind)
                    && self.is_unused(config, kind)
                {
                    wanted.add(from);
                }
            }
            place += 1;
        }
    }

    /// Returns whether some call of this kind has begun and has not been used.
    fn is_unused(&self, config: &SearchState<B>, kind: u32) -> bool {
        let begun = self.cursor.begun(kind);
        begun > 0 && begun > self.used_sets.count(config.used, kind)
    }

    /// Lists the calls with unknown outcome that may lead to a wanted state.
    fn list_unknown(&mut self, config: &SearchState<B>) {
        let mut moves = std::mem::take(&mut self.moves);
        let unknown = &self.timeline.unknown;
        let has_unused = |kind: u32| self.is_unused(config, kind);
        let mut consider = |kind: u32| {
            let call = unknown.calls[kind as usize][0];
            if (self.is_tested_lazily(call) || self.is_useful(config, call)) && has_unused(kind) {
                moves.push(Move::Use(kind));
            }
        };

        if self.wanted.wants_any {
            // Every kind may help.
            (0..unknown.calls.len() as u32).for_each(&mut consider);
        } else if self.wanted.wants_change {
            // Consider the kinds that can replace the current state.
            let state = config.state;
            let kinds = unknown.away_from(state, self.cursor.at, &self.timeline, has_unused);
            kinds.for_each(&mut consider);
        } else {
            // Consider the kinds that produce a wanted state, and those whose result is not known.
            let targets = self.wanted.states.iter();
            let producing = targets.flat_map(|&target| unknown.writers_of(target));
            let kinds = producing.chain(&unknown.others);
            kinds.copied().for_each(&mut consider);
        }
        self.moves = moves;
    }

    /// Returns whether it may help to place a call now, although it could wait or be left out. This
    /// applies rules 3 and 4. A read never needs a move.
    fn is_useful(&self, config: &SearchState<B>, call: u32) -> bool {
        let state = config.state;
        match self.effect(call) {
            Effect::Observe(_) | Effect::Avoid(_) => false,
            Effect::Replace(to) => {
                !config.must_be_seen
                    && self.wanted.contains(to)
                    && self.makes_a_difference(config, to)
            }
            Effect::Change { from, to } => from == state && to != from && self.wanted.contains(to),
            Effect::Total | Effect::Other => {
                let next = self.step(call, state);
                next.is_some_and(|next| !self.are_states_alike(state, next, config.at))
            }
        }
    }

    /// Returns whether two states are the same for all calls from the moment `at` on.
    fn are_states_alike(&self, one: StateId, other: StateId, at: u32) -> bool {
        let is_unseen = |state| !self.is_seen_from(state, at);
        one == other || (is_unseen(one) && is_unseen(other))
    }

    /// Returns whether a call from the moment `at` on can see a state, directly or after appends.
    pub(super) fn is_seen_from(&self, state: StateId, at: u32) -> bool {
        self.timeline.seen_until(state) >= at
    }

    /// Lists the open calls that may come before the completing one.
    fn list_open(&mut self, config: &SearchState<B>, completing: u32) {
        let mut candidates = std::mem::take(&mut self.candidates);
        candidates.clear();
        self.cursor.open.each_without(&config.placed, |slot| {
            let call = self.cursor.call_in(slot);
            let possible = self.is_tested_lazily(call) || self.may_come_early(config, call);
            if possible && call != completing && !self.are_interchangeable(call, completing) {
                self.keep_first_to_complete(&mut candidates, call);
            }
        });
        self.moves
            .extend(candidates.iter().map(|&call| Move::Place(call)));
        self.candidates = candidates;
    }

    /// Returns whether an open call can be placed before its completion, and may be useful there.
    fn may_come_early(&self, config: &SearchState<B>, call: u32) -> bool {
        match self.effect(call) {
            Effect::Observe(_) | Effect::Avoid(_) => false,
            Effect::Replace(_) => self.is_useful(config, call),
            _ if self.is_optional(call) => self.is_useful(config, call),
            // A call such as a cas must be placed, and may be possible only in this state.
            _ => self.step(call, config.state).is_some(),
        }
    }

    /// Adds `call` to the candidates. Of interchangeable calls, keeps only the first to complete,
    /// because the others can wait longer.
    fn keep_first_to_complete(&self, candidates: &mut Vec<u32>, call: u32) {
        let moment = |call: u32| self.end(call).moment;
        match candidates
            .iter_mut()
            .find(|it| self.are_interchangeable(**it, call))
        {
            Some(other) if moment(call) < moment(*other) => *other = call,
            Some(_) => {}
            None => candidates.push(call),
        }
    }

    /// Returns whether two calls that complete are interchangeable. Calls have the same *class* if
    /// they have the same arguments and response.
    fn are_interchangeable(&self, one: u32, other: u32) -> bool {
        self.timeline.class(one) == self.timeline.class(other)
            && self.is_optional(one) == self.is_optional(other)
    }

    /// Lists the moves for the call that completes at the cursor: to place it, or to skip it.
    fn list_completing(&mut self, config: &SearchState<B>, call: u32) {
        let CallEnd { slot, .. } = self.end(call);
        let skippable = config.skippable.contains(slot);
        // A call that can be skipped is only placed if that makes a difference.
        let possible = match self.effect(call) {
            // By rule 1, a read that is possible here would be placed already.
            Effect::Observe(_) | Effect::Avoid(_) => false,
            Effect::Replace(to) => {
                !config.must_be_seen && (!skippable || self.makes_a_difference(config, to))
            }
            Effect::Change { .. } | Effect::Total | Effect::Other => {
                let next = self.step(call, config.state);
                let changes_nothing = |next| self.are_states_alike(config.state, next, config.at);
                next.is_some_and(|next| !skippable || !changes_nothing(next))
            }
        };

        if skippable {
            self.moves.push(Move::Pass);
        }
        if possible {
            self.moves.push(Move::Place(call));
        }
        // The last move in the list is tried first. With both moves, begin with the skip, unless
        // the next call needs this write.
        if possible && skippable && !self.is_wanted_next(config, call) {
            let last = self.moves.len() - 1;
            self.moves.swap(last - 1, last);
        }
    }

    /// Returns whether the next call that needs a state needs the one that `call` writes, and not
    /// the current one. This only determines which decision is tried first.
    fn is_wanted_next(&self, config: &SearchState<B>, call: u32) -> bool {
        let Effect::Replace(to) = self.effect(call) else {
            return false;
        };
        let upcoming = self.timeline.moments.iter().skip(self.cursor.at as usize);
        // This is only a heuristic, so limit how far it looks ahead.
        for moment in upcoming.take(8 * self.timeline.slots) {
            let &Moment::Begin(next) = moment else {
                continue;
            };
            if let Some(from) = self.effect(next).needs() {
                if from == to {
                    return true;
                }
                if from == config.state {
                    return false;
                }
            }
        }
        false
    }
}
