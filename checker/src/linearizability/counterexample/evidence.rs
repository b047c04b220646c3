//! Finds the *evidence* that a counterexample shows: a few calls on a key that have no *order*,
//! that is, no linearization. The evidence has *needed* calls, which an order would have to
//! contain, and *optional* calls, which may or may not take effect.
//!
//! For example, a long history ends with `write 2` and `read -> 1` in a row. These two calls have
//! no order, whatever came before.
//!
//! The module `shrinker` does the shrinking. This file chooses the calls that it starts from:
//!
//! - For a container, the calls on a few elements, if [`super::elements`] has found such elements.
//! - The calls in a *window*, if the checker has refuted the history by one. That is a span of time
//!   whose calls have no order from any state.
//! - Otherwise, all calls.

mod allowance;
mod shrinker;

use std::sync::Arc;

use tribunal_histories::Value;

use self::shrinker::EvidenceShrinker;
use super::certificate::Recheck;
use super::counters::evidence_of_two;
use super::elements::SubObject;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::engines::subhistory::StartState;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::windows::TimeWindow;
use crate::linearizability::limiter::Limiter;

/// The number of needed calls up to which evidence counts as small enough.
const SMALL_ENOUGH: usize = 12;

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

    /// Returns true if the evidence is confirmed: by a check of all its orders, or by arithmetic on
    /// the bounds of a counter.
    fn is_confirmed(&self) -> bool {
        matches!(self.rechecked, Recheck::Holds | Recheck::OutOfBounds)
    }

    /// Prefers confirmed evidence, and then smaller evidence.
    fn is_better_than(&self, other: &KeyEvidence) -> bool {
        let is_smaller = self.needed.len() < other.needed.len();
        self.is_confirmed() && (is_smaller || !other.is_confirmed())
    }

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

/// Finds the evidence if the checker has already refuted the history by a window. Such a window may
/// end before the history does. The calls outside it play no part.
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

    // Only a counter or a versioned register can have two conflicting responses.
    let two = evidence_of_two(object, &timeline.calls, blame, budget);
    two.filter(|two| two.is_better_than(&found))
        .unwrap_or(found)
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
