//! Shrinks the calls on a key that is not linearizable to a few that prove it: the *evidence* that
//! a counterexample shows. An *order* here is a linearization.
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
//! 4. [`super::certificate`] checks the result independently.
//!
//! For example, a long history ends with `write 2`, a failed cas from 5, and `read -> 1` in a row.
//! These three are a window: they have no order, whatever came before. Step 2 drops the
//! cas, because the other two still have none.
//!
//! Windows work only for objects like registers, whose calls name the states that they depend on.
//! For other objects, steps 1 and 3 are skipped, and the evidence starts in the initial state. For
//! containers, such as queues, [`super::elements`] first selects the relevant calls. For a counter
//! or a versioned register, [`super::counters`] looks for two conflicting responses if the evidence
//! is large.
//!
//! A *moment* is a position in the list of all invocations and completions of the calls. Work is
//! measured in *moves*: decisions of a search, such as to put a call next in the order.

use std::sync::Arc;

use rustc_hash::FxHashSet;
use tribunal_histories::Value;

use super::certificate::{CALLS_MAX, Recheck, recheck};
use super::counters::evidence_of_two;
use super::elements::SubObject;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::engines::subhistory::{CallSelector, StartState, may_start_anywhere};
use crate::linearizability::engines::timeline::{Moment, Timeline};
use crate::linearizability::engines::windows::TimeWindow;
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;

/// The maximum number of moves of all searches for one piece of evidence.
const MOVES_MAX: u64 = 1 << 19;
/// The maximum number of moves of a single search.
const MOVES_EACH: u64 = 1 << 14;
/// The maximum number of moves without a window, where each is slower and less useful.
const MOVES_WITHOUT_WINDOW: u64 = 1 << 16;
/// The maximum number of moves if the user supplied the specification at run time, such as a
/// program in another language. Each move queries that program several times.
const MOVES_OF_USER_MODEL: u64 = 1 << 13;
/// The number of needed calls up to which evidence counts as small enough.
const SMALL_ENOUGH: usize = 12;
/// The number of calls that take as long to prepare as one move.
const CALLS_PER_MOVE: u64 = 8;

/// A few calls on one key that have no order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyEvidence {
    /// The calls that must take effect for the refutation to hold, in order of invocation.
    pub(crate) needed: Vec<u32>,
    /// The calls that may or may not take effect. No choice of them gives the needed calls an
    /// order.
    pub(crate) optional: Vec<u32>,
    /// The elements to which the evidence is restricted; empty if it is not restricted.
    pub(crate) elements: Vec<Value>,
    pub(crate) start: StartState,
    /// True if every later window certainly has an order, and each needed call is necessary.
    pub(crate) smallest: bool,
    /// The result of the independent check. Empty evidence has `LimitMet`, because it is the result
    /// when a limit is reached first.
    pub(crate) rechecked: Recheck,
}

impl KeyEvidence {
    pub(crate) const NONE: KeyEvidence = KeyEvidence {
        needed: Vec::new(),
        optional: Vec::new(),
        elements: Vec::new(),
        start: StartState::Initial,
        smallest: false,
        rechecked: Recheck::LimitMet,
    };

    /// Gives the calls their numbers in the whole history, if the evidence was found in a subset.
    fn renumber(&mut self, call_ids: &[u32]) {
        for call in self.needed.iter_mut().chain(&mut self.optional) {
            *call = call_ids[*call as usize];
        }
    }
}

/// Finds the evidence for calls that have no order.
///
/// `refuted_subset` has the calls on a few elements of a container, if those are known to have no
/// order by themselves. `blame` has the calls that the checker named when it refuted the history,
/// such as the read at which it was stuck.
pub(crate) fn find_evidence(
    object: &Arc<Object>,
    timeline: &Timeline,
    refuted_subset: Option<SubObject>,
    blame: &[u32],
    budget: &Budget<'_>,
) -> KeyEvidence {
    if !budget.may_run() {
        return KeyEvidence::NONE;
    }
    let Some(subset) = refuted_subset else {
        return evidence_of_all(object, timeline, blame, budget);
    };

    // Find the evidence in the subset, and then give its calls their numbers in the whole history.
    let (object, calls) = (&subset.object, subset.calls);
    let prepare = |limiter: &mut Limiter<'_>| Timeline::new(object, calls, limiter).ok();
    let Some(timeline) = budget.with_limiter(object, prepare) else {
        return KeyEvidence::NONE;
    };
    let mut found = evidence_of_all(object, &timeline, &subset.blame, budget);
    found.renumber(&subset.call_ids);
    found.elements = subset.elements;
    found
}

/// Finds the evidence if the checker has already refuted the history by a window, which replaces
/// step 1. Such a window may end before the history does. The calls outside it play no part.
pub(crate) fn find_evidence_in_window(
    object: &Arc<Object>,
    calls: &[Call],
    window: TimeWindow,
    budget: &Budget<'_>,
) -> KeyEvidence {
    let numbered = (0..).zip(calls.iter().copied());
    let kept = numbered.filter(|(_, call)| window.overlaps(call));
    let (call_ids, kept): (Vec<u32>, Vec<Call>) = kept.unzip();

    let needed = window.needed_calls(object, &kept);
    let prepare = |limiter: &mut Limiter<'_>| Timeline::new(object, kept, limiter).ok();
    let Some(timeline) = budget.with_limiter(object, prepare) else {
        return KeyEvidence::NONE;
    };

    let mut found = EvidenceShrinker::new(object, &timeline, budget).run_in_window(needed);
    found.renumber(&call_ids);
    // Windows with later calls were not tried.
    found.smallest &= calls.iter().all(|call| call.invoked <= window.last);
    found
}

/// Shrinks all calls of the timeline. Falls back to a pair of responses if the result is large, or
/// could not be checked.
fn evidence_of_all(
    object: &Arc<Object>,
    timeline: &Timeline,
    blame: &[u32],
    budget: &Budget<'_>,
) -> KeyEvidence {
    let found = EvidenceShrinker::new(object, timeline, budget).run(blame);
    if found.rechecked == Recheck::Holds && found.needed.len() <= SMALL_ENOUGH {
        return found;
    }

    // `evidence_of_two` finds something only for objects that count, such as counters. Its evidence
    // may have too many orders to check. `OutOfBounds` then says that arithmetic proves it instead:
    // a returned count is lower or higher than the adds allow.
    let refutes = |it: &KeyEvidence| matches!(it.rechecked, Recheck::Holds | Recheck::OutOfBounds);
    let is_better = |other: &KeyEvidence| {
        let is_smaller = other.needed.len() < found.needed.len();
        refutes(other) && (is_smaller || !refutes(&found))
    };
    let two = evidence_of_two(object, &timeline.calls, blame, budget);
    two.filter(is_better).unwrap_or(found)
}

/// Shrinks a refuted history to a late window, and to the few calls in it that are needed.
struct EvidenceShrinker<'a> {
    object: &'a Arc<Object>,
    timeline: &'a Timeline,
    /// Builds a *sub-history* from some needed calls, by adding the optional calls that may matter.
    selector: CallSelector<'a>,
    budget: &'a Budget<'a>,
    moves_left: u64,
    start: StartState,
    /// The moment at which the window begins.
    from: u32,
    needed: Vec<u32>,
    /// True if no sub-history was left undecided.
    is_minimal: bool,
}

impl<'a> EvidenceShrinker<'a> {
    fn new(object: &'a Arc<Object>, timeline: &'a Timeline, budget: &'a Budget<'a>) -> Self {
        EvidenceShrinker {
            object,
            timeline,
            selector: CallSelector::new(object, timeline),
            budget,
            moves_left: MOVES_MAX,
            start: StartState::Initial,
            from: 0,
            needed: Vec::new(),
            is_minimal: true,
        }
    }

    /// Shrinks a timeline that is itself a window. Its `needed` calls are known to have no order
    /// from any state.
    fn run_in_window(&mut self, needed: Vec<u32>) -> KeyEvidence {
        self.start = StartState::Anywhere;
        self.needed = needed;
        self.drop_calls(self.needed.clone());
        self.narrow_window(self.timeline.moments.len() as u32);
        let has_no_order = true;
        self.evidence(has_no_order)
    }

    /// Finds the evidence in the whole timeline.
    fn run(&mut self, blame: &[u32]) -> KeyEvidence {
        if may_start_anywhere(self.object, &self.timeline.calls)
            && let Some((from, until)) = self.find_window()
        {
            self.start = StartState::Anywhere;
            self.minimize_window(from);
            self.narrow_window(until);
            let has_no_order = true;
            return self.evidence(has_no_order);
        }

        // Without a window, the evidence begins in the initial state.
        self.moves_left = self.moves_left.min(MOVES_WITHOUT_WINDOW);
        if self.object.steps.is_model() {
            self.moves_left = self.moves_left.min(MOVES_OF_USER_MODEL);
        }
        // Start from few calls if possible: the blamed ones, or else the last to complete.
        let few = match self.is_refuted(blame) {
            Some(true) => Some(blame.to_vec()),
            Some(false) | None => self.last_that_refute(),
        };
        self.needed = few.unwrap_or_else(|| self.begun_from(0));
        // The history is known to be refuted, so only an order would contradict that. An undecided
        // search does not, and the evidence is checked independently anyway.
        let has_no_order = self.is_refuted(&self.needed.clone()) != Some(false);

        // Drop reads first. An optional read is simply left out, but an optional update gives the
        // later searches one more choice, which makes them slower.
        let (reads, others) = self.needed.iter().partition(|&&call| self.is_read(call));
        self.drop_calls(reads);
        self.drop_calls(others);
        self.evidence(has_no_order)
    }

    /// Builds the evidence from the needed calls. If they are believed to have no order, checks
    /// that independently.
    fn evidence(&mut self, has_no_order: bool) -> KeyEvidence {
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

        let claimed: Vec<_> = subhistory.calls.iter().map(|&(_, it)| it).collect();
        let rechecked = if has_no_order {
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
            smallest: self.is_minimal && has_no_order,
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
            match self.is_window_refuted(from) {
                Some(true) => return Some((from, until)),
                outcome => self.is_minimal &= outcome.is_some(),
            }
            if from == 0 || self.moves_left == 0 {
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

        let given = self.moves_left;
        let mut count = 1;
        // Keep half of the allowance for the shrinking that follows.
        while count < calls.len() && count <= CALLS_MAX && self.moves_left > given / 2 {
            let mut last = calls[..count].to_vec();
            last.sort_unstable();
            if self.is_refuted(&last) == Some(true) {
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
        // `first` is the moment at which that call began.
        let after = self.timeline.moments[self.from as usize..].iter();
        let first = self.from
            + after
                .take_while(|&&it| it != Moment::Begin(first_call))
                .count() as u32;

        // Bisect. The window from `low` has no order, and that from `high` is not refuted.
        let (mut low, mut high) = (first, until);
        let mut middle = first + 1;
        while low + 1 < high {
            match self.is_window_refuted(middle) {
                Some(true) => low = middle,
                outcome => {
                    self.is_minimal &= outcome.is_some();
                    high = middle;
                }
            }
            middle = low + (high - low) / 2;
        }

        if low > first {
            self.minimize_window(low);
        } else {
            // Start at the first needed call. "Any state" covers whatever earlier calls did.
            self.from = first;
        }
    }

    /// Returns whether the calls from the moment `from` on have no order, whatever the state was
    /// then.
    fn is_window_refuted(&mut self, from: u32) -> Option<bool> {
        self.is_subhistory_refuted(&self.begun_from(from), from, StartState::Anywhere)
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

                match self.is_refuted(&kept) {
                    Some(true) => {
                        self.needed = kept;
                        calls.drain(at..until);
                    }
                    outcome => {
                        are_all_decided &= outcome.is_some();
                        at = until;
                    }
                }

                if self.moves_left == 0 {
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

    /// Returns whether this subset of the needed calls has no order, or `None` if that stays
    /// undecided.
    fn is_refuted(&mut self, needed: &[u32]) -> Option<bool> {
        if needed.is_empty() {
            return Some(false);
        }
        self.is_subhistory_refuted(needed, self.from, self.start)
    }

    fn is_exhausted(&mut self) -> bool {
        if !self.budget.may_run() {
            self.moves_left = 0;
        }
        self.moves_left == 0
    }

    /// Searches one sub-history for an order, and charges the work to `moves_left`. Returns true if
    /// there is none.
    fn is_subhistory_refuted(
        &mut self,
        needed: &[u32],
        from: u32,
        start: StartState,
    ) -> Option<bool> {
        if self.is_exhausted() {
            return None;
        }

        let subhistory = self.selector.choose(needed, from, start);
        // The preparation has a cost, too.
        let prepared = subhistory.calls.len() as u64 / CALLS_PER_MOVE;
        self.moves_left = self.moves_left.saturating_sub(prepared);
        if self.is_exhausted() {
            return None;
        }

        let given = self.moves_left.min(MOVES_EACH);
        let mut unused = given;
        let object = self.object;
        let search =
            |limiter: &mut Limiter<'_>| subhistory.is_refuted(object, &mut unused, limiter);
        let refuted = self.budget.with_limiter(object, search);
        self.moves_left -= given - unused;
        refuted
    }
}

/// Finds the evidence without any limit on time or memory.
#[cfg(test)]
pub(crate) fn of_calls(object: &Arc<Object>, calls: Vec<Call>) -> KeyEvidence {
    let limits = crate::linearizability::Limits::default();
    find_evidence(
        object,
        &Timeline::unlimited(object, calls),
        None,
        &[],
        &Budget::new(&limits),
    )
}
