//! Lists the moves that the search tries at a completion whose call is not yet *placed* in the
//! order. There are three sorts:
//!
//! - Place the completing call, or skip it (`list_completing`).
//! - Place another open call first (`list_open`).
//! - Place a call with unknown outcome first (`list_unknown`).
//!
//! A call that could wait, or be left out, is only listed if it may help an open call. For example,
//! an open `write 2` may come early if an open read returned 2. The numbered rules are those of the
//! parent module. They rely on the `Effect` that the specification declares for each call:
//!
//! | effect | example | possible in |
//! |---|---|---|
//! | `Observe(Some(s))` | a read | only `s` |
//! | `Avoid(s)` | a failed cas | every state except `s` |
//! | `Replace(to)` | a write | every state |
//! | `Change { from, to }` | a cas | only `from` |
//! | `Total` | an append | every state; only running the step shows the result |
//! | `Observe(None)`, `Other` | any other read or update | states that only running the step shows |

use super::{Configuration, Move};
use crate::linearizability::engines::search::OrderSearch;
use crate::linearizability::engines::slots::SlotSet;
use crate::linearizability::engines::timeline::{CallEnd, Moment};
use crate::specification::Effect;

impl<B: SlotSet> OrderSearch<B> {
    /// Appends the possible moves to `self.moves`, best last.
    pub(in crate::linearizability::engines) fn list_moves(&mut self, config: &Configuration<B>) {
        // After a step with several possible results, the next move must choose one.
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

    /// Lists the calls with unknown outcome that may lead to a state that an open call waits for.
    /// Interchangeable calls form a *kind*, and need only one move.
    fn list_unknown(&mut self, config: &Configuration<B>) {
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
            // A failed cas waits for any other state. So consider the writes, and each cas that
            // expects the current state.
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
    pub(super) fn is_useful(&self, config: &Configuration<B>, call: u32) -> bool {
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

    /// Lists the open calls that may come before the completing one.
    fn list_open(&mut self, config: &Configuration<B>, completing: u32) {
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
    pub(super) fn may_come_early(&self, config: &Configuration<B>, call: u32) -> bool {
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
    fn list_completing(&mut self, config: &Configuration<B>, call: u32) {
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
    fn is_wanted_next(&self, config: &Configuration<B>, call: u32) -> bool {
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
