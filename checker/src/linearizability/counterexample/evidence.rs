//! Finds as few operations as possible that have no order.
//!
//! The search for this *evidence* has three steps. Each step keeps every order that the whole
//! history allows, and may add more. So if the result has no order, the history has none. A call is
//! *needed* if an order must contain it, and otherwise *optional*.
//!
//! 1. A window. Everything before some moment is forgotten: the object may have any state then, and
//!    open calls may take effect later or not. The first window tried is the very end of the
//!    history, and its length doubles until it has no order. Step 2 may then find that the first
//!    needed call begins later than the window. If so, later windows are tried too. If calls do not
//!    reveal the state, the window is the whole history. If a window has already refuted the
//!    history, this step begins with that window.
//! 2. The fewest operations. One call after another, at first in halves, is allowed not to take
//!    effect (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002).
//!    Nothing is ever forbidden again, so one pass at each size is enough. The calls without which
//!    there is an order are needed.
//! 3. [`super::certificate`] checks the result independently.
//!
//! For example, a long history ends with `write 2`, a failed cas from 5, and `read -> 1` in a row.
//! These three are a window: they have no order, whatever came before. The cas is not needed.
//!
//! For containers, such as queues, [`super::elements`] selects the relevant calls. If the evidence
//! against a counter or a versioned register is large, two responses are enough
//! ([`super::counters`]).
//!
//! A *moment* is a position in the list of all invocations and completions of the calls. A
//! *configuration* is a partial order with its state. Each *move* of a search visits one, so both
//! measure its work.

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

/// The maximum number of configurations that all searches for one piece of evidence may visit.
const CONFIGURATIONS_MAX: u64 = 1 << 19;
/// The maximum number of configurations for one sub-history.
const CONFIGURATIONS_EACH: u64 = 1 << 14;
/// The maximum number of configurations without a window, where each is larger and less useful.
const CONFIGURATIONS_WHOLE: u64 = 1 << 16;
/// The maximum number of configurations for a model, which is queried several times in each.
const CONFIGURATIONS_OF_MODEL: u64 = 1 << 13;
/// The number of needed calls up to which evidence counts as small enough.
const SMALL_ENOUGH: usize = 12;
/// The number of calls that take as long to prepare as one configuration.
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

    /// Gives the calls of a part their numbers in the whole history.
    fn renumber(&mut self, call_ids: &[u32]) {
        for call in self.needed.iter_mut().chain(&mut self.optional) {
            *call = call_ids[*call as usize];
        }
    }
}

/// Finds the evidence for calls that have no order. `enough` is a subset of the calls that has no
/// order by itself, if one is known. `blame` has the calls that caused the refutation, as far as
/// known.
pub(crate) fn find_evidence(
    object: &Arc<Object>,
    timeline: &Timeline,
    enough: Option<SubObject>,
    blame: &[u32],
    budget: &Budget<'_>,
) -> KeyEvidence {
    if !budget.may_run() {
        return KeyEvidence::NONE;
    }
    let Some(subset) = enough else {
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

/// Finds the evidence for calls that `window` refutes. The calls outside the window play no part in
/// it.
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

    // A pair of responses may be smaller, or may hold where this evidence could not be checked.
    // `OutOfBounds` counts as a proof: a returned count is lower or higher than the adds allow,
    // though not all orders were tried.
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
    selector: CallSelector<'a>,
    budget: &'a Budget<'a>,
    /// The number of configurations that may still be visited.
    left: u64,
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
            left: CONFIGURATIONS_MAX,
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
        // `true`: the needed calls are known to have no order.
        self.evidence(true)
    }

    /// Finds the evidence in the whole timeline. `blame` has the calls that caused the refutation,
    /// as far as known.
    fn run(&mut self, blame: &[u32]) -> KeyEvidence {
        if may_start_anywhere(self.object, &self.timeline.calls)
            && let Some((from, until)) = self.find_window()
        {
            self.start = StartState::Anywhere;
            self.shrink(from);
            self.narrow_window(until);
            return self.evidence(true);
        }

        // Without a window, the evidence begins in the initial state.
        self.left = self.left.min(CONFIGURATIONS_WHOLE);
        if self.object.steps.is_model() {
            self.left = self.left.min(CONFIGURATIONS_OF_MODEL);
        }
        // Start from few calls if possible: the blamed ones, or else the last to complete.
        let few = match self.is_refuted(blame) {
            Some(true) => Some(blame.to_vec()),
            Some(false) | None => self.last_that_refute(),
        };
        self.needed = few.unwrap_or_else(|| self.begun_from(0));
        // The history is known to be refuted, so only an order would contradict that. An undecided
        // search does not, and the evidence is checked independently anyway.
        let holds = self.is_refuted(&self.needed.clone()) != Some(false);

        // Drop reads first, because that never adds configurations.
        let (reads, others) = self.needed.iter().partition(|&&call| self.is_read(call));
        self.drop_calls(reads);
        self.drop_calls(others);
        self.evidence(holds)
    }

    /// Builds the evidence from the needed calls. If they have no order (`holds`), checks that
    /// independently.
    fn evidence(&mut self, holds: bool) -> KeyEvidence {
        // Give up if the budget is spent, and there are too many calls to check or to show.
        if self.needed.len() > CALLS_MAX && !self.budget.may_run() {
            return KeyEvidence::NONE;
        }

        let part = self.selector.choose(&self.needed, self.from, self.start);
        let of = |needed: bool| {
            let some = part.calls.iter().filter(|(_, it)| it.needed == needed);
            some.map(|&(call, _)| call).collect()
        };

        let claimed: Vec<_> = part.calls.iter().map(|&(_, it)| it).collect();
        let rechecked = if holds {
            self.budget.with_limiter(self.object, |limiter| {
                recheck(self.object, &claimed, &part.starts(self.object), limiter)
            })
        } else {
            Recheck::Fails
        };

        KeyEvidence {
            needed: of(true),
            optional: of(false),
            elements: Vec::new(),
            start: self.start,
            smallest: self.is_minimal && holds,
            rechecked,
        }
    }

    /// Searches backwards for a window without an order. Returns its first moment, and the nearest
    /// later moment whose window was not refuted.
    fn find_window(&mut self) -> Option<(u32, u32)> {
        let all = self.timeline.moments.len() as u32;
        let mut until = all;
        let mut length = 4;
        loop {
            let from = all.saturating_sub(length);
            match self.is_window(from) {
                Some(true) => return Some((from, until)),
                decided => self.is_minimal &= decided.is_some(),
            }
            if from == 0 || self.left == 0 {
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

        let given = self.left;
        let mut count = 1;
        // Keep half of the allowance for the shrinking that follows.
        while count < calls.len() && count <= CALLS_MAX && self.left > given / 2 {
            let mut last = calls[..count].to_vec();
            last.sort_unstable();
            if self.is_refuted(&last) == Some(true) {
                return Some(last);
            }
            count *= 2;
        }
        None
    }

    /// Searches for the latest window that begins before `until`. The first test shows whether any
    /// window begins after the first needed call.
    fn narrow_window(&mut self, until: u32) {
        let Some(&first) = self.needed.first() else {
            return;
        };
        let after = self.timeline.moments[self.from as usize..].iter();
        let first = self.from + after.take_while(|&&it| it != Moment::Begin(first)).count() as u32;

        // Bisect. The window from `low` has no order, and the window from `high` has one.
        let (mut low, mut high) = (first, until);
        let mut middle = first + 1;
        while low + 1 < high {
            match self.is_window(middle) {
                Some(true) => low = middle,
                decided => {
                    self.is_minimal &= decided.is_some();
                    high = middle;
                }
            }
            middle = low + (high - low) / 2;
        }

        if low > first {
            self.shrink(low);
        } else {
            // Start at the first needed call. Earlier calls only leave an unknown state.
            self.from = first;
        }
    }

    /// Returns whether the calls from the moment `from` on have no order, whatever the state was
    /// then.
    fn is_window(&mut self, from: u32) -> Option<bool> {
        self.check_part(&self.begun_from(from), from, StartState::Anywhere)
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

    /// Finds the needed calls in the window that begins at this moment.
    fn shrink(&mut self, from: u32) {
        self.from = from;
        self.needed = self.begun_from(from);
        self.drop_calls(self.needed.clone());
    }

    /// Drops as many of these calls as possible, while the remaining calls still have no order.
    fn drop_calls(&mut self, mut calls: Vec<u32>) {
        let mut size = calls.len().div_ceil(2);
        // Only the last pass, which drops single calls, shows that each call is necessary.
        let mut sure = true;
        // Try to drop chunks of `size` calls, and halve the size after each pass.
        while size > 0 {
            sure = true;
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
                    decided => {
                        sure &= decided.is_some();
                        at = until;
                    }
                }

                if self.left == 0 {
                    self.is_minimal = false;
                    return;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
        self.is_minimal &= sure;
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
        self.check_part(needed, self.from, self.start)
    }

    fn is_exhausted(&mut self) -> bool {
        if !self.budget.may_run() {
            self.left = 0;
        }
        self.left == 0
    }

    /// Searches one sub-history for an order, and charges the work to `left`. Returns true if there
    /// is none.
    fn check_part(&mut self, needed: &[u32], from: u32, start: StartState) -> Option<bool> {
        if self.is_exhausted() {
            return None;
        }

        let part = self.selector.choose(needed, from, start);
        // The preparation has a cost, too.
        let prepared = part.calls.len() as u64 / CALLS_PER_MOVE;
        self.left = self.left.saturating_sub(prepared);
        if self.is_exhausted() {
            return None;
        }

        let mut left = self.left.min(CONFIGURATIONS_EACH);
        let given = left;
        let object = self.object;
        let judge = |limiter: &mut Limiter<'_>| part.is_refuted(object, &mut left, limiter);
        let refuted = self.budget.with_limiter(object, judge);
        self.left -= given - left;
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
