//! The exceptions that the search for an order makes for a *user's model*: a specification that is
//! supplied at run time, such as a program in another language.
//!
//! - A step may have several results, as when `take` removes any element of a bag. The step then
//!   returns one state number that stands for all of them, and the next move chooses one.
//! - Steps are slow, and most listed moves are never tried. So a move that needs a step to test it
//!   is listed untested. `is_worth_trying` tests it when its turn has come.

use super::{Configuration, Move};
use crate::linearizability::calls::object::StateId;
use crate::linearizability::engines::search::OrderSearch;
use crate::linearizability::engines::slots::SlotSet;

impl<B: SlotSet> OrderSearch<B> {
    /// Returns the possible results of the last step, if it has several and none is chosen yet.
    #[inline]
    pub(in crate::linearizability::engines) fn unchosen_results(
        &self,
        config: &Configuration<B>,
    ) -> Vec<StateId> {
        if !self.is_model {
            return Vec::new();
        }
        self.object.steps.choices(config.state)
    }

    /// Returns whether a move with this call is listed untested.
    pub(super) fn is_tested_lazily(&self, call: u32) -> bool {
        self.is_model && !self.effect(call).is_read_only()
    }

    /// Performs the test that `list_moves` has postponed. Returns whether the move is possible, and
    /// can make a difference.
    pub(in crate::linearizability::engines) fn is_worth_trying(
        &self,
        config: &Configuration<B>,
        next: Move,
    ) -> bool {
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
}
