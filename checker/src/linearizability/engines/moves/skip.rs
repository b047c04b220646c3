//! Recognises the completions at which the search for an order has nothing to decide.
//!
//! A call that is already *placed* in the order simply ends. The other case is a *skippable* write:
//! one that may have taken effect unseen, just before another write. The search could still place
//! it at its completion, but need not try that if no later call would gain from it:
//!
//! ```text
//! write 1    |-----|
//! write 2      |-------|
//! read -> 1               |--|
//! ```
//!
//! Once `write 1` is placed, `write 2` is skippable. No later call sees 2, so it is skipped at
//! once.

use super::Configuration;
use crate::linearizability::calls::object::StateId;
use crate::linearizability::engines::search::OrderSearch;
use crate::linearizability::engines::slots::SlotSet;
use crate::linearizability::engines::timeline::CallEnd;
use crate::specification::Effect;

impl<B: SlotSet> OrderSearch<B> {
    /// Returns whether the search must make a move at the completion of `call`, which is at the
    /// cursor.
    pub(super) fn must_decide(&self, config: &Configuration<B>, call: u32) -> bool {
        let CallEnd { moment, slot } = self.end(call);
        if config.placed.contains(slot) {
            return false;
        }
        match self.effect(call) {
            Effect::Replace(to) if config.skippable.contains(slot) => {
                self.may_help_later(config, to, moment) && self.has_way_to_place(config, to)
            }
            _ => true,
        }
    }

    /// Returns whether a write of `to`, which completes at `moment`, may help a later call. A read
    /// or a cas may see its value. Or a failed cas may need the old value gone: after `write 1`, a
    /// `cas 1 9` can fail only if `write 2` has replaced the 1.
    fn may_help_later(&self, config: &Configuration<B>, to: StateId, moment: u32) -> bool {
        self.timeline.may_be_seen(to, moment) || self.is_avoided_later(config, moment)
    }

    /// Returns whether the search has a way to place a write of `to` before its completion passes.
    fn has_way_to_place(&self, config: &Configuration<B>, to: StateId) -> bool {
        let may_come_now = !config.must_be_seen && self.makes_a_difference(config, to);
        // Otherwise another call must come first. For example, the state is 2, and `cas 2 3` is
        // open. That cas sees the 2, and after it `write 2` changes the state again.
        may_come_now || self.has_unplaced_non_write(config)
    }

    /// Returns whether a call after `moment` must not find a state that the object may be in at
    /// `moment`. That is the current state, or one that an unplaced open call produces. It may also
    /// be one that such a call needs, because a call with unknown outcome may yet produce it.
    fn is_avoided_later(&self, config: &Configuration<B>, moment: u32) -> bool {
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
    fn has_unplaced_non_write(&self, config: &Configuration<B>) -> bool {
        let mut waits = false;
        self.cursor.open.each_without(&config.placed, |slot| {
            waits |= !self.is_write(self.cursor.call_in(slot));
        });
        waits
    }
}
