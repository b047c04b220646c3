//! Shrinks the calls on a key that is not linearizable to a few that prove it. An *order* here is a
//! linearization, and calls without one are *refuted*.
//!
//! The shrinking only relaxes the history, so it keeps every order, and may add more. If the result
//! has no order, the history has none. There are two ways to relax:
//!
//! - Cut off the beginning. A *window* is the history from some moment on. The object may have any
//!   state at that moment, and the calls that are open then may take effect later or not.
//! - *Drop* a call: make it *optional*, so that it may or may not take effect. The calls that an
//!   order must contain are *needed*.
//!
//! `EvidenceShrinker` applies them in four steps:
//!
//! 1. Find a window without an order. Begin with the very end of the history, and double the
//!    length.
//! 2. Drop the needed calls in ever smaller chunks, as long as there is still no order (Zeller and
//!    Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002). Each drop only adds
//!    orders. So a call that could not be dropped once never can, and one pass for each size is
//!    enough.
//! 3. Try windows that begin after the first needed call. If one has no order, repeat step 2 on it.
//! 4. Check the result independently.
//!
//! For example, a long history ends with `write 2`, a failed cas from 5, and `read -> 1` in a row.
//! These three are a window: they have no order, whatever came before. Step 2 drops the
//! cas, because the other two still have none.
//!
//! A window needs a search from "any state". That is only feasible for objects like registers,
//! whose calls name the states that they depend on, so that those few can be tried. For other
//! objects, steps 1 and 3 are skipped, and the evidence starts in the initial state.
//!
//! A *moment* is a position in the list of all invocations and completions of the calls.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::KeyEvidence;
use super::allowance::Allowance;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::Object;
use crate::linearizability::counterexample::certificate::{CALLS_MAX, Recheck, recheck};
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::subhistory::{CallSelector, StartState, may_start_anywhere};
use crate::linearizability::engines::timeline::{Moment, Timeline};
use crate::sort::sort_by_u64;

/// Shrinks a refuted history to a late window, and to the few calls in it that are needed.
pub(super) struct EvidenceShrinker<'a> {
    object: &'a Arc<Object>,
    timeline: &'a Timeline,
    /// Builds a *sub-history* from some needed calls, by adding the optional calls that may matter.
    selector: CallSelector<'a>,
    budget: &'a Budget<'a>,
    allowance: Allowance<'a>,
    start: StartState,
    /// The moment at which the window begins.
    from: u32,
    needed: Vec<u32>,
    /// True if no sub-history was left undecided.
    is_minimal: bool,
}

impl<'a> EvidenceShrinker<'a> {
    pub(super) fn new(
        object: &'a Arc<Object>,
        timeline: &'a Timeline,
        budget: &'a Budget<'a>,
    ) -> Self {
        EvidenceShrinker {
            object,
            timeline,
            selector: CallSelector::new(object, timeline),
            budget,
            allowance: Allowance::new(budget),
            start: StartState::Initial,
            from: 0,
            needed: Vec::new(),
            is_minimal: true,
        }
    }

    /// Shrinks a timeline that is itself a window. Its `needed` calls are known to have no order
    /// from any state.
    pub(super) fn run_in_window(&mut self, needed: Vec<u32>) -> KeyEvidence {
        self.start = StartState::Anywhere;
        self.needed = needed;
        self.drop_calls(self.needed.clone());
        self.narrow_window(self.timeline.moments.len() as u32);
        self.evidence(SearchStatus::Refuted)
    }

    /// Finds the evidence in the whole timeline.
    pub(super) fn run(&mut self, blame: &[u32]) -> KeyEvidence {
        if may_start_anywhere(self.object, &self.timeline.calls)
            && let Some((from, until)) = self.find_window()
        {
            self.start = StartState::Anywhere;
            self.minimize_window(from);
            self.narrow_window(until);
            return self.evidence(SearchStatus::Refuted);
        }

        // Without a window, the evidence begins in the initial state.
        self.allowance.lower_without_window(self.object);
        // Start from few calls if possible: the blamed ones, or else the last to complete.
        let few = match self.search(blame) {
            SearchStatus::Refuted => Some(blame.to_vec()),
            SearchStatus::Explained | SearchStatus::Paused => self.last_that_refute(),
        };
        self.needed = few.unwrap_or_else(|| self.begun_from(0));
        let status = self.search(&self.needed.clone());

        // Drop reads first. An optional read is simply left out, but an optional update gives the
        // later searches one more choice, which makes them slower.
        let (reads, others) = self.needed.iter().partition(|&&call| self.is_read(call));
        self.drop_calls(reads);
        self.drop_calls(others);
        self.evidence(status)
    }

    /// Step 4: builds the evidence from the needed calls, and checks it independently. `status` is
    /// the result of their search.
    fn evidence(&mut self, status: SearchStatus) -> KeyEvidence {
        // Give up if the budget is spent, and there are too many calls to check or to show.
        if self.needed.len() > CALLS_MAX && !self.budget.may_run() {
            return KeyEvidence::NONE;
        }

        let subhistory = self.selector.choose(&self.needed, self.from, self.start);
        let calls_where = |needed: bool| {
            let some = subhistory
                .calls
                .iter()
                .filter(|(_, it)| it.needed == needed);
            some.map(|&(call, _)| call).collect()
        };

        // The history is known to be refuted, so an undecided search leaves the evidence plausible.
        // Only an order disproves it.
        let is_plausible = status != SearchStatus::Explained;
        let claimed: Vec<_> = subhistory.calls.iter().map(|&(_, it)| it).collect();
        let rechecked = if is_plausible {
            self.budget.with_limiter(self.object, |limiter| {
                recheck(
                    self.object,
                    &claimed,
                    &subhistory.starts(self.object),
                    limiter,
                )
            })
        } else {
            Recheck::Fails
        };

        KeyEvidence {
            needed: calls_where(true),
            optional: calls_where(false),
            elements: Vec::new(),
            start: self.start,
            smallest: self.is_minimal && is_plausible,
            rechecked,
        }
    }

    /// Step 1: searches backwards for a window without an order. Returns its first moment, and the
    /// nearest later moment whose window was not refuted.
    fn find_window(&mut self) -> Option<(u32, u32)> {
        let all = self.timeline.moments.len() as u32;
        let mut until = all;
        let mut length = 4;
        loop {
            let from = all.saturating_sub(length);
            match self.search_window(from) {
                SearchStatus::Refuted => return Some((from, until)),
                status => self.is_minimal &= status == SearchStatus::Explained,
            }
            if from == 0 || self.allowance.moves_left == 0 {
                return None;
            }
            until = from;
            length = length.saturating_mul(2);
        }
    }

    /// Finds a refuted set among the calls that completed last, doubling their number at each
    /// attempt.
    fn last_that_refute(&mut self) -> Option<Vec<u32>> {
        let mut calls = self.begun_from(0);
        // Latest completion first: `!` flips all bits, which reverses the order.
        sort_by_u64(&mut calls, |&call| {
            (!self.timeline.ends[call as usize].moment).into()
        });

        let given = self.allowance.moves_left;
        let mut count = 1;
        // Keep half of the allowance for the shrinking that follows.
        while count < calls.len() && count <= CALLS_MAX && self.allowance.moves_left > given / 2 {
            let mut last = calls[..count].to_vec();
            last.sort_unstable();
            if self.search(&last) == SearchStatus::Refuted {
                return Some(last);
            }
            count *= 2;
        }
        None
    }

    /// Step 3: searches for the latest refuted window that begins before `until`, a moment whose
    /// window is not refuted.
    ///
    /// A later window only relaxes an earlier one, so if one has an order, all later ones have too.
    /// That allows a bisection. Its first test is just after the first needed call began, which
    /// ends the search at once if the window cannot be narrowed.
    fn narrow_window(&mut self, until: u32) {
        let Some(&first_call) = self.needed.first() else {
            return;
        };
        // The window from `first` still has all needed calls, and "any state" covers whatever
        // earlier calls did. So that window is refuted, and by the same needed calls.
        let first = self.invocation_of(first_call);

        // The window from `low` is refuted. The window from `high` has an order, or is undecided.
        let (mut low, mut high) = (first, until);
        let mut middle = first + 1;
        while low + 1 < high {
            match self.search_window(middle) {
                SearchStatus::Refuted => low = middle,
                status => {
                    self.is_minimal &= status == SearchStatus::Explained;
                    high = middle;
                }
            }
            middle = low + (high - low) / 2;
        }

        if low > first {
            // This window lacks a needed call, so other calls refute it.
            self.minimize_window(low);
        } else {
            self.from = first;
        }
    }

    /// Returns the moment at which a call of the current window begins.
    fn invocation_of(&self, call: u32) -> u32 {
        let moments = self.timeline.moments[self.from as usize..].iter();
        let earlier = moments.take_while(|&&it| it != Moment::Begin(call));
        self.from + earlier.count() as u32
    }

    /// Returns the completed calls that begin at or after the moment `from`.
    fn begun_from(&self, from: u32) -> Vec<u32> {
        let moments = self.timeline.moments[from as usize..].iter();
        let begun = moments.filter_map(|&moment| match moment {
            Moment::Begin(call) => Some(call),
            Moment::BeginUnknown(_) | Moment::End(_) => None,
        });
        begun.collect()
    }

    /// Switches to the window that begins at this moment, and runs step 2 on all its calls.
    fn minimize_window(&mut self, from: u32) {
        self.from = from;
        self.needed = self.begun_from(from);
        self.drop_calls(self.needed.clone());
    }

    /// Step 2: drops as many of these calls as possible, while the remaining calls still have no
    /// order.
    fn drop_calls(&mut self, mut calls: Vec<u32>) {
        let mut size = calls.len().div_ceil(2);
        // Only the last pass, which drops single calls, shows that each call is necessary.
        let mut are_all_decided = true;
        // Try to drop chunks of `size` calls, and halve the size after each pass.
        while size > 0 {
            are_all_decided = true;
            let mut at = 0;
            while at < calls.len() {
                let until = (at + size).min(calls.len());
                let dropped: FxHashSet<u32> = calls[at..until].iter().copied().collect();
                let kept = self.needed.iter().filter(|call| !dropped.contains(call));
                let kept: Vec<u32> = kept.copied().collect();

                match self.search(&kept) {
                    SearchStatus::Refuted => {
                        self.needed = kept;
                        calls.drain(at..until);
                    }
                    status => {
                        are_all_decided &= status == SearchStatus::Explained;
                        at = until;
                    }
                }

                if self.allowance.moves_left == 0 {
                    self.is_minimal = false;
                    return;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
        self.is_minimal &= are_all_decided;
    }

    fn is_read(&self, call: u32) -> bool {
        self.object.effect(self.timeline.class(call)).is_read_only()
    }

    /// Searches the current window for an order with these needed calls.
    fn search(&mut self, needed: &[u32]) -> SearchStatus {
        if needed.is_empty() {
            return SearchStatus::Explained;
        }
        self.search_subhistory(needed, self.from, self.start)
    }

    /// Searches for an order of all calls from the moment `from` on, from any state.
    fn search_window(&mut self, from: u32) -> SearchStatus {
        self.search_subhistory(&self.begun_from(from), from, StartState::Anywhere)
    }

    /// Returns `Explained` if there is an order, and `Paused` if the search stays undecided.
    fn search_subhistory(&mut self, needed: &[u32], from: u32, start: StartState) -> SearchStatus {
        if self.allowance.is_exhausted() {
            return SearchStatus::Paused;
        }
        let subhistory = self.selector.choose(needed, from, start);
        self.allowance.search(self.object, &subhistory)
    }
}
