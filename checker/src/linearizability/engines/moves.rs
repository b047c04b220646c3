//! Lists and applies the moves of the search for a linearizable order. A *move* is one decision,
//! such as to put a call next. [`super::search`] contains the rules, and explains why they miss no
//! order.
//!
//! A *configuration* is a point in the history, with the object's state and the open calls that are
//! already *placed* in the order. Each open call has a *slot*. In this file, a *goal* is a state
//! that an open call waits for. A call of unknown outcome may be placed at any time after it began,
//! to reach a goal. Interchangeable calls of that sort form a *kind*.
//!
//! An *optional* call may be left out of the order. A call *avoids* a state if it is possible in
//! all others, like a failed cas.

use super::order::OrderTrace;
use super::search::{GoalStates, Move, OrderSearch, SearchState};
use super::slots::SlotSet;
use super::timeline::{CallEnd, Moment};
use crate::linearizability::calls::object::StateId;
use crate::specification::Effect;

/// The maximum number of goals. With more, every call counts as useful.
const GOALS_MAX: usize = 64;

impl GoalStates {
    fn add(&mut self, state: StateId) {
        if !self.states.contains(&state) {
            self.any |= self.states.len() == GOALS_MAX;
            self.states.push(state);
        }
    }

    /// Returns whether it may be useful to reach `state`. If a call waits for any state except the
    /// current one, even this state is useful, because another call may lead away from it.
    fn contains(&self, state: StateId) -> bool {
        // `any`: an open call may wait for any state. `other`: one waits for any state except the
        // current one.
        self.any || self.other || self.states.contains(&state)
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
                // The calls of a kind are interchangeable, so use them in order of invocation.
                let used = self.used_sets.count(config.used, kind) as usize;
                let call = self.timeline.unknown.calls[kind as usize][used];
                // In an unlimited search, a call may be used any number of times, so nothing is
                // counted.
                if !self.rules.unlimited {
                    config.used = self.used_sets.add(config.used, kind);
                }
                self.replace_state(config, call, trace);
                // The call is only worth placing if another call sees its state before the next
                // write.
                config.unseen = true;
            }
            // Skip the optional call that completes here.
            Move::Pass => {
                if let Some((_, CallEnd { slot, .. })) = self.completing() {
                    config.optional.remove(slot);
                    self.cursor.forward(&self.timeline);
                }
            }
            Move::Choose(state) => config.state = state,
        }

        // The possible reads depend on the chosen state, so wait until no choice is open.
        if self.open_choices(config).is_empty() {
            self.settle(config, trace);
        }
    }

    /// Returns the possible results of a model's last step, if it has several and none is chosen
    /// yet.
    #[inline]
    pub(super) fn open_choices(&self, config: &SearchState<B>) -> Vec<StateId> {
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
                        config.optional.insert(self.end(call).slot);
                    }
                    self.place_if_read(config, call, trace);
                }
                Moment::BeginUnknown(_) => self.cursor.forward(&self.timeline),
                Moment::End(call) => {
                    if !self.is_accounted_for(config, call) {
                        break;
                    }
                    // The call is over, so free its slot.
                    let CallEnd { slot, .. } = self.end(call);
                    config.placed.remove(slot);
                    config.optional.remove(slot);
                    self.cursor.forward(&self.timeline);
                }
            }
        }
        config.at = self.cursor.at;
    }

    /// Lists the possible decisions, best last. Most of them are never tried, so a model is not
    /// queried about them yet: see [`OrderSearch::is_worth_trying`].
    pub(super) fn list_moves(&mut self, config: &SearchState<B>) {
        let choices = self.open_choices(config);
        if !choices.is_empty() {
            self.moves.extend(choices.into_iter().map(Move::Choose));
            return;
        }

        let Some((completing, _)) = self.completing() else {
            return;
        };
        self.find_goals(config);
        self.list_unknown(config);
        self.list_open(config, completing);
        self.list_completing(config, completing);
    }

    /// Returns whether a move that was listed for a model is possible, and can make a difference.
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

    /// Returns whether a move with this call is listed without first asking the model for its
    /// effect.
    fn is_asked_later(&self, call: u32) -> bool {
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

    fn is_optional(&self, call: u32) -> bool {
        self.rules.optional.get(call as usize) == Some(&true)
    }

    /// Returns whether a call replaces any state, so that it can come directly after another write.
    fn is_write(&self, call: u32) -> bool {
        matches!(self.effect(call), Effect::Replace(_))
    }

    fn place(&mut self, config: &mut SearchState<B>, call: u32, trace: &mut OrderTrace) {
        let CallEnd { moment, slot } = self.end(call);
        // True if the order must contain this call.
        let owed = !config.optional.contains(slot);
        config.placed.insert(slot);
        config.optional.remove(slot);
        self.replace_state(config, call, trace);

        // A write that could have waited or been skipped is only worth placing if a call sees it.
        let must_be_here = owed && moment == config.at;
        config.unseen = self.is_write(call) && !must_be_here;
    }

    fn replace_state(&mut self, config: &mut SearchState<B>, call: u32, trace: &mut OrderTrace) {
        if self.is_write(call) {
            self.make_writes_optional(config, trace);
        }
        if let Some(state) = self.step(call, config.state) {
            config.state = state;
        }
        trace.place(call);
    }

    /// Marks all open writes as optional, because each could have taken effect just before the
    /// write that is placed now.
    fn make_writes_optional(&self, config: &mut SearchState<B>, trace: &mut OrderTrace) {
        let optional = &mut config.optional;
        self.cursor.open.each_without(&config.placed, |slot| {
            let call = self.cursor.call_in(slot);
            if self.is_write(call) && !optional.contains(slot) {
                optional.insert(slot);
                trace.became_optional(call);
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
            config.unseen = false;
            trace.place(call);
        }
    }

    /// Returns whether the completion of `call`, which is at the cursor, needs no decision.
    fn is_accounted_for(&self, config: &SearchState<B>, call: u32) -> bool {
        let CallEnd { moment, slot } = self.end(call);
        if config.placed.contains(slot) {
            return true;
        }
        let Effect::Replace(to) = self.effect(call) else {
            return false;
        };
        if !config.optional.contains(slot) {
            return false;
        }

        // An optional write is skipped without a decision if it does not matter. It matters if a
        // later call sees its value, or if it replaces an avoided value. A write that matters is
        // skipped too if it makes no difference now, and no open call waits that could see an
        // earlier value before it.
        let of_use_now = !config.unseen && self.makes_a_difference(config, to);
        let matters =
            self.timeline.may_be_seen(to, moment) || self.is_avoided_later(config, moment);
        !matters || !of_use_now && !self.has_waiting_call(config)
    }

    /// Returns whether a write of `to` changes the state, or hides another write that still needs a
    /// position.
    fn makes_a_difference(&self, config: &SearchState<B>, to: StateId) -> bool {
        let mut owed = false;
        self.cursor.open.each_without(&config.placed, |slot| {
            let is_write = self.is_write(self.cursor.call_in(slot));
            owed |= is_write && !config.optional.contains(slot);
        });
        owed || to != config.state
    }

    /// Returns whether a call after `moment` avoids the current state, or a state that an open call
    /// needs or leaves.
    fn is_avoided_later(&self, config: &SearchState<B>, moment: u32) -> bool {
        let is_avoided = |state: StateId| self.timeline.avoided_until(state) > moment;
        let mut leads_there = is_avoided(config.state);
        let each = |slot| {
            let effect = self.effect(self.cursor.call_in(slot));
            let about = [effect.needs(), effect.leaves()];
            leads_there |= about.into_iter().flatten().any(is_avoided);
        };
        self.cursor.open.each_without(&config.placed, each);
        leads_there
    }

    /// Returns whether some open call that is not a write is still unplaced.
    fn has_waiting_call(&self, config: &SearchState<B>) -> bool {
        let mut waits = false;
        self.cursor.open.each_without(&config.placed, |slot| {
            waits |= !self.is_write(self.cursor.call_in(slot));
        });
        waits
    }

    /// Collects the states that the open calls wait for.
    fn find_goals(&mut self, config: &SearchState<B>) {
        let mut goals = std::mem::take(&mut self.goals);
        goals.states.clear();
        goals.other = false;
        goals.any = false;

        self.cursor.open.each_without(&config.placed, |slot| {
            match self.effect(self.cursor.call_in(slot)) {
                Effect::Observe(Some(from)) | Effect::Change { from, .. } => {
                    goals.add(from);
                }
                Effect::Avoid(_) => goals.other = true,
                // The hints of these calls name no state: `Total` is possible in every state, and
                // `Other` may do anything.
                Effect::Observe(None) | Effect::Total | Effect::Other => goals.any = true,
                Effect::Replace(_) => {}
            }
        });

        // A call with an unknown effect may lead from any state to a goal.
        let others = &self.timeline.unknown.others;
        goals.any |= others.iter().any(|&kind| self.is_unused(config, kind));
        self.find_goals_through_unknown(config, &mut goals);
        self.goals = goals;
    }

    /// Adds each state from which unused calls of unknown outcome lead to a goal.
    fn find_goals_through_unknown(&self, config: &SearchState<B>, goals: &mut GoalStates) {
        let unknown = &self.timeline.unknown;
        let mut place = 0;
        // The list of goals grows while it is scanned, so chains of calls are found too.
        while let Some(&goal) = goals.states.get(place).filter(|_| !goals.any) {
            for &kind in unknown.writers_of(goal) {
                if let Effect::Change { from, .. } = unknown.effect(kind)
                    && self.is_unused(config, kind)
                {
                    goals.add(from);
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

    /// Lists the calls with unknown outcome that may lead to a goal.
    fn list_unknown(&mut self, config: &SearchState<B>) {
        let mut moves = std::mem::take(&mut self.moves);
        let unknown = &self.timeline.unknown;
        let is_left = |kind: u32| self.is_unused(config, kind);
        let mut consider = |kind: u32| {
            let call = unknown.calls[kind as usize][0];
            if (self.is_asked_later(call) || self.is_useful(config, call)) && is_left(kind) {
                moves.push(Move::Use(kind));
            }
        };

        // Consider only the kinds that can help: all of them, those that lead away from the current
        // state, or those that write a goal. `leaving` has the last sort: they leave a goal behind
        // as the state.
        if self.goals.any {
            (0..unknown.calls.len() as u32).for_each(&mut consider);
        } else if self.goals.other {
            let state = config.state;
            let kinds = unknown.away_from(state, self.cursor.at, &self.timeline, is_left);
            kinds.for_each(&mut consider);
        } else {
            let goals = self.goals.states.iter();
            let leaving = goals.flat_map(|&goal| unknown.writers_of(goal));
            let kinds = leaving.chain(&unknown.others);
            kinds.copied().for_each(&mut consider);
        }
        self.moves = moves;
    }

    /// Returns whether a later call could see the effect of this optional call.
    fn is_useful(&self, config: &SearchState<B>, call: u32) -> bool {
        let state = config.state;
        match self.effect(call) {
            Effect::Observe(_) | Effect::Avoid(_) => false,
            Effect::Replace(to) => {
                !config.unseen && self.goals.contains(to) && self.makes_a_difference(config, to)
            }
            Effect::Change { from, to } => from == state && to != from && self.goals.contains(to),
            Effect::Total | Effect::Other => {
                let next = self.step(call, state);
                next.is_some_and(|next| !self.is_alike(state, next, config.at))
            }
        }
    }

    /// Returns whether no call from the moment `at` on can distinguish two states or their
    /// successors.
    fn is_alike(&self, one: StateId, other: StateId, at: u32) -> bool {
        // If no call sees either state or its successors, none can tell them apart.
        one == other || !self.is_seen(one, at) && !self.is_seen(other, at)
    }

    /// Returns whether a call from the moment `at` on can see a state or its successors.
    pub(super) fn is_seen(&self, state: StateId, at: u32) -> bool {
        self.timeline.seen_until(state) >= at
    }

    /// Lists the open calls that may come before the completing one.
    fn list_open(&mut self, config: &SearchState<B>, completing: u32) {
        let mut candidates = std::mem::take(&mut self.candidates);
        candidates.clear();
        self.cursor.open.each_without(&config.placed, |slot| {
            let call = self.cursor.call_in(slot);
            let possible = self.is_asked_later(call) || self.may_come_early(config, call);
            if possible && call != completing && !self.is_equal(call, completing) {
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
            _ => self.step(call, config.state).is_some(),
        }
    }

    /// Adds `call` to the candidates. Of interchangeable calls, keeps only the first to complete.
    fn keep_first_to_complete(&self, candidates: &mut Vec<u32>, call: u32) {
        let moment = |call: u32| self.end(call).moment;
        match candidates.iter_mut().find(|it| self.is_equal(**it, call)) {
            Some(other) if moment(call) < moment(*other) => *other = call,
            Some(_) => {}
            None => candidates.push(call),
        }
    }

    /// Returns whether two calls that complete are interchangeable.
    fn is_equal(&self, one: u32, other: u32) -> bool {
        self.timeline.class(one) == self.timeline.class(other)
            && self.is_optional(one) == self.is_optional(other)
    }

    /// Lists the moves for the call that completes at the cursor: to place it, or to skip it.
    fn list_completing(&mut self, config: &SearchState<B>, call: u32) {
        let CallEnd { slot, .. } = self.end(call);
        let optional = config.optional.contains(slot);
        let possible = match self.effect(call) {
            Effect::Observe(_) | Effect::Avoid(_) => false,
            Effect::Replace(to) => {
                !config.unseen && (!optional || self.makes_a_difference(config, to))
            }
            Effect::Change { .. } | Effect::Total | Effect::Other => {
                let next = self.step(call, config.state);
                let is_alike = |next| self.is_alike(config.state, next, config.at);
                next.is_some_and(|next| !optional || !is_alike(next))
            }
        };

        // The last move is tried first. Make that the skip, unless the next call needs this write.
        if optional {
            self.moves.push(Move::Pass);
        }
        if possible {
            self.moves.push(Move::Place(call));
        }
        if possible && optional && !self.is_wanted_next(config, call) {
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
