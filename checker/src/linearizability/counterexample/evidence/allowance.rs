//! Limits the work that is spent on one piece of evidence. Shrinking searches many small histories
//! for a linearization, and all these searches share one allowance.
//!
//! Work is measured in *moves*: decisions of a search, such as to put a call next in the order.

use std::sync::Arc;

use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::Object;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::subhistory::SubHistory;
use crate::linearizability::limiter::Limiter;

/// The maximum number of moves of all searches for one piece of evidence.
const MOVES_MAX: u64 = 1 << 19;
/// The maximum number of moves of a single search.
const MOVES_EACH: u64 = 1 << 14;
/// The maximum number of moves without a window, where each is slower and less useful.
const MOVES_WITHOUT_WINDOW: u64 = 1 << 16;
/// The maximum number of moves if the user supplied the specification at run time, such as a
/// program in another language. Each move queries that program several times.
const MOVES_OF_USER_MODEL: u64 = 1 << 13;
/// The number of calls that take as long to prepare as one move.
const CALLS_PER_MOVE: u64 = 8;

pub(super) struct Allowance<'a> {
    /// The limits on time and memory of the whole check.
    budget: &'a Budget<'a>,
    pub(super) moves_left: u64,
}

impl<'a> Allowance<'a> {
    pub(super) fn new(budget: &'a Budget<'a>) -> Self {
        Allowance {
            budget,
            moves_left: MOVES_MAX,
        }
    }

    /// Lowers the allowance for evidence that has to begin in the initial state.
    pub(super) fn lower_without_window(&mut self, object: &Object) {
        self.moves_left = self.moves_left.min(MOVES_WITHOUT_WINDOW);
        if object.steps.is_model() {
            self.moves_left = self.moves_left.min(MOVES_OF_USER_MODEL);
        }
    }

    pub(super) fn is_exhausted(&mut self) -> bool {
        if !self.budget.may_run() {
            self.moves_left = 0;
        }
        self.moves_left == 0
    }

    /// Searches a sub-history for an order, and charges the work. Returns `Paused` if the moves run
    /// out first.
    pub(super) fn search(&mut self, object: &Arc<Object>, subhistory: &SubHistory) -> SearchStatus {
        // The preparation has a cost, too.
        let prepared = subhistory.calls.len() as u64 / CALLS_PER_MOVE;
        self.moves_left = self.moves_left.saturating_sub(prepared);
        if self.is_exhausted() {
            return SearchStatus::Paused;
        }

        let given = self.moves_left.min(MOVES_EACH);
        let mut unused = given;
        let search =
            |limiter: &mut Limiter<'_>| subhistory.is_refuted(object, &mut unused, limiter);
        let refuted = self.budget.with_limiter(object, search);
        self.moves_left -= given - unused;
        match refuted {
            Some(true) => SearchStatus::Refuted,
            Some(false) => SearchStatus::Explained,
            None => SearchStatus::Paused,
        }
    }
}
