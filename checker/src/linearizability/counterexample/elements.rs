//! Shrinks the counterexample of a container that is not linearizable to the calls on a few
//! elements.
//!
//! An *order* here is a linearization. Suppose that the history of a queue, a stack, a deque or a
//! priority queue has one. Take any subset of its elements, here called a *part*, and remove the
//! calls on all other elements. The rest still has an order. Three kinds of call name no element:
//!
//! - A removal with unknown outcome stays. If it took an element outside the part, it now has no
//!   effect, which its unknown outcome allows.
//! - A call that found the container empty may stay or go. With fewer elements, it still finds it
//!   empty.
//! - A call that sees only the container as a whole, such as `size`, must go. Its response would be
//!   wrong for a part. It changes nothing, so the other calls do not need it.
//!
//! So if the calls on a part have no order, the whole history has none.
//!
//! A set or a log has the same property if reads return its whole content: with fewer elements, a
//! read returns only these. (Bouajjani, Emmi, Enea and Hamza, "On Reducing Linearizability to State
//! Reachability", ICALP 2015, call this closed under projection.)
//!
//! For example, a queue gets 1, 2 and 3 in a row, and then dequeues return 1, 3 and 2. The four
//! calls on the elements 2 and 3 have no order, so the calls on 1 are not part of the evidence.
//!
//! `find` looks for such a part, `bisect` for the shortest prefix of the history that it refutes,
//! and `shrink` removes its unnecessary elements. Each gives up on further parts when its
//! allowance of work is used up. A part that is not decided counts as having an order. The
//! counterexample may then be larger than necessary, but it is still right.

mod suspects;

use std::sync::Arc;

use rustc_hash::FxHashSet;
use tribunal_histories::Value;

use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::{Call, ElementIndex, Object, Usage};
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;

// Work is measured in *moves*: decisions of a search, such as to put a call next in the order.

/// The maximum number of moves in the search of one part.
const MOVES_EACH: u64 = 1 << 16;
/// The allowance for all parts that one `find`, `bisect` or `shrink` tries. Each part is charged
/// for filtering the calls, and for its search only if that stays undecided.
const ALLOWANCE: u64 = 1 << 18;
/// The charge for filtering: this many calls take as long as one move.
const CALLS_PER_MOVE: u64 = 64;
/// The charge for an undecided search. The allowance covers 16 of them.
const CHARGE_IF_UNDECIDED: u64 = 1 << 14;

/// The maximum number of elements in a part that `find` tries.
const ELEMENTS_MAX: usize = 64;

/// Searches for a few elements whose calls have no order.
pub(crate) struct ElementSearch<'a> {
    object: &'a Arc<Object>,
    /// The limits on time and memory of the whole check.
    budget: &'a Budget<'a>,
    /// The numbered elements, and those that each *class* of calls concerns. Calls have the same
    /// class if they have the same arguments and response.
    index: ElementIndex,
    allowance_left: u64,
}

/// A part: a subset of the container's elements.
#[derive(Clone, Debug, Default)]
pub(crate) struct ElementSet {
    elements: FxHashSet<u32>,
    /// True if calls that found no element are included.
    with_empty: bool,
}

impl ElementSet {
    fn sorted(&self) -> Vec<u32> {
        let mut elements: Vec<u32> = self.elements.iter().copied().collect();
        elements.sort_unstable();
        elements
    }
}

/// The history of a part: the calls on its elements, with only those elements in their responses.
pub(crate) struct SubObject {
    pub(crate) object: Arc<Object>,
    /// The elements to which the counterexample must shorten the responses that it shows. Empty
    /// unless responses list all elements, because no other response needs shortening.
    pub(crate) elements: Vec<Value>,
    pub(crate) calls: Vec<Call>,
    /// The number of each call in the whole object.
    pub(crate) call_ids: Vec<u32>,
    /// The calls that caused the refutation, as far as known.
    pub(crate) blame: Vec<u32>,
}

impl<'a> ElementSearch<'a> {
    /// Returns `None` if the elements of the object cannot be left out one by one.
    pub(crate) fn new(object: &'a Arc<Object>, budget: &'a Budget<'a>) -> Option<Self> {
        let index = budget.with_limiter(object, |limiter| object.steps.elements(limiter))?;
        Some(ElementSearch {
            object,
            budget,
            index,
            allowance_left: 0,
        })
    }

    /// Finds elements whose calls have no order. Starts with the elements of the `blamed` calls,
    /// which the checker named when it refuted the history, and adds those of earlier calls.
    pub(crate) fn find(&mut self, calls: &[Call], blamed: &[u32]) -> Option<ElementSet> {
        let mut part = ElementSet {
            elements: self.blamed_elements(calls, blamed),
            with_empty: false,
        };
        let blamed_end = blamed.last().map(|&call| calls[call as usize].completed);
        let begun = calls.partition_point(|call| blamed_end.is_none_or(|end| call.invoked <= end));
        let mut earlier_calls = calls[..begun].iter().rev();

        self.allowance_left = ALLOWANCE;
        loop {
            // Include the calls that found no element only if the others are not enough.
            for with_empty in [false, true] {
                part.with_empty = with_empty;
                // If reads list all elements, as in a set or a log, an empty read is just another
                // list. The first attempt has included it already.
                if with_empty && self.index.lists_all {
                    continue;
                }
                if self.is_refuted(calls, &part) == Some(true) {
                    return Some(part);
                }
            }

            // Double the part with the elements of the latest calls before the blamed ones.
            let wanted = 2 * part.elements.len().max(1);
            let had = part.elements.len();
            while part.elements.len() < wanted
                && let Some(call) = earlier_calls.next()
            {
                part.elements.extend(self.element(call));
            }
            if wanted > ELEMENTS_MAX || part.elements.len() == had {
                return None;
            }
        }
    }

    /// Returns the index of the first prefix in which `part` has no order. `ends` has the last
    /// event of each prefix, and the last prefix is known to be refuted.
    pub(crate) fn bisect(&mut self, key: &KeyHistory, part: &ElementSet, ends: &[u32]) -> usize {
        self.allowance_left = ALLOWANCE;
        let ends = &ends[..ends.len().saturating_sub(1)];
        // `calls` returns the calls of the prefix, and then the numbers of their operations.
        ends.partition_point(|&end| self.is_refuted(&key.calls(end).0, part) != Some(true))
    }

    /// Leaves out unnecessary elements, and returns the remaining calls.
    pub(crate) fn shrink(&mut self, calls: &[Call], mut part: ElementSet) -> Option<SubObject> {
        self.allowance_left = ALLOWANCE;
        for element in part.sorted() {
            part.elements.remove(&element);
            if self.is_refuted(calls, &part) != Some(true) {
                part.elements.insert(element);
            }
        }

        let mut projected = self.project(calls, &part)?;
        // `None` lets the checker choose its algorithms.
        let mut checker = KeyChecker::new(&projected.object, projected.calls.clone(), None);
        if self.decide(&mut checker) == SearchStatus::Refuted {
            projected.blame = checker.into_blame();
        }
        Some(projected)
    }

    fn usage(&self, call: &Call) -> &Usage<u32> {
        &self.index.uses[call.class as usize]
    }

    /// Returns the single element that a call adds, removes or sees. There is none if the call
    /// lists all elements (`Listed`), may have removed any (`Any`), found none (`None`), or sees
    /// only the container as a whole (`Whole`).
    fn element(&self, call: &Call) -> Option<u32> {
        match self.usage(call) {
            Usage::Element(element) => Some(*element),
            Usage::Listed(_) | Usage::Any | Usage::None | Usage::Whole => None,
        }
    }

    /// Returns the calls that concern a part, in order of invocation.
    fn calls_of(&self, calls: &[Call], part: &ElementSet) -> Vec<u32> {
        let is_kept = |(_, call): &(u32, &Call)| match self.usage(call) {
            Usage::Element(element) => part.elements.contains(element),
            Usage::Any | Usage::Listed(_) => true,
            // Without a response, a call that changes nothing cannot help to refute the part.
            Usage::None => part.with_empty && !call.is_unknown(),
            Usage::Whole => false,
        };
        let kept = (0..).zip(calls).filter(is_kept);
        kept.map(|(number, _)| number).collect()
    }

    /// Returns whether the calls on a part have no order, or `None` if a limit was reached.
    fn is_refuted(&mut self, calls: &[Call], part: &ElementSet) -> Option<bool> {
        let cost = calls.len() as u64 / CALLS_PER_MOVE;
        self.allowance_left = self.allowance_left.saturating_sub(cost);
        if self.allowance_left == 0 || !self.budget.may_run() {
            return None;
        }
        let projected = self.project(calls, part)?;
        let mut checker = KeyChecker::new(&projected.object, projected.calls, None);
        self.decide(&mut checker).is_refuted()
    }

    /// Returns the calls on a part, as an object with only that part's elements.
    fn project(&self, calls: &[Call], part: &ElementSet) -> Option<SubObject> {
        let call_ids = self.calls_of(calls, part);
        let kept_calls = || call_ids.iter().map(|&call| calls[call as usize]);
        let old_classes: Vec<u32> = kept_calls().map(|call| call.class).collect();

        // The object uses `values` to simplify its specification, and `keeps` to shorten the lists
        // in responses. The classes get new numbers.
        let elements = part.sorted().into_iter();
        let values: Vec<&Value> = elements
            .map(|it| &self.index.elements[it as usize])
            .collect();
        let listed = |class: u32| match &self.index.uses[class as usize] {
            Usage::Listed(listed) => &listed[..],
            _ => &[],
        };
        let keeps = |class, place| part.elements.contains(&listed(class)[place]);
        let (object, new_classes) = self.object.steps.project(&old_classes, &values, &keeps)?;

        let calls = kept_calls().zip(new_classes);
        let calls = calls.map(|(call, class)| Call { class, ..call });
        let shown = values.into_iter().filter(|_| self.index.lists_all);
        Some(SubObject {
            object: Arc::new(object),
            elements: shown.cloned().collect(),
            calls: calls.collect(),
            call_ids,
            blame: Vec::new(),
        })
    }

    /// Searches for an order of a part, and charges the allowance if that stays undecided.
    fn decide(&mut self, checker: &mut KeyChecker) -> SearchStatus {
        let progress = checker.decide_within(MOVES_EACH, self.budget);
        if progress == SearchStatus::Paused {
            self.allowance_left = self.allowance_left.saturating_sub(CHARGE_IF_UNDECIDED);
        }
        progress
    }
}
