//! Finds the *wanted* states at a decision of the search: the states that the open calls outside
//! the order wait for. The search places a write early only if it leads to a wanted state.
//!
//! For example, an open read that returned 2 wants the state 2, and so does an open `cas 2 3`.
//!
//! Interchangeable calls with unknown outcome form a *kind*. Such a call is *unused* if it has
//! begun, and is not in the order.

use super::Configuration;
use crate::linearizability::calls::object::StateId;
use crate::linearizability::engines::search::OrderSearch;
use crate::linearizability::engines::slots::SlotSet;
use crate::specification::Effect;

/// The maximum number of wanted states. With more, every state counts as wanted.
const WANTED_MAX: usize = 64;

#[derive(Default)]
pub(in crate::linearizability::engines) struct WantedStates {
    /// The states that reads and cas need.
    pub(super) states: Vec<StateId>,
    /// True if a call waits for any state except the current one, as a failed cas does.
    pub(super) wants_change: bool,
    /// True if any state may help, because it is not known which states some call needs.
    pub(super) wants_any: bool,
}

impl WantedStates {
    fn add(&mut self, state: StateId) {
        if !self.states.contains(&state) {
            self.wants_any |= self.states.len() == WANTED_MAX;
            self.states.push(state);
        }
    }

    /// Returns whether it may be useful to reach `state`.
    pub(super) fn contains(&self, state: StateId) -> bool {
        // A failed cas waits for any state except one, which `wants_change` records. Every state
        // then counts, even the one to avoid, because a cas may lead on from there.
        self.wants_any || self.wants_change || self.states.contains(&state)
    }
}

impl<B: SlotSet> OrderSearch<B> {
    /// Fills `self.wanted`.
    pub(super) fn find_wanted_states(&mut self, config: &Configuration<B>) {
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
    fn add_states_that_lead_to_wanted(&self, config: &Configuration<B>, wanted: &mut WantedStates) {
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
}
