//! Refutes a history by the calls around the completion at which a search is stuck.
//!
//! A search for a linearization soon reaches a wrong response, and is then *stuck*: no order gets
//! past that completion. But to prove that none does, it must try every order of all earlier calls.
//! A *window* is a short span of time before that completion, and is checked without the rest of
//! the history:
//!
//! - The object may be in any state at its beginning.
//! - The calls that lie within it are *needed*: an order must contain them.
//! - The calls that cross an edge are optional. A call with unknown outcome never ends, so
//!   every earlier one is among them.
//!
//! ```text
//! write 3     |--------------|                     optional
//! write 1          |--|                            needed
//! write 2               |--|                       needed
//! read -> 1                    |--|                needed
//! cas 3 4                  |------------|          optional
//! window           [--------------]
//! ```
//!
//! This window has no order, whatever the register held before: 2 overwrites 1, and no optional
//! call writes 1 again.
//!
//! **A window without an order refutes the history.** Suppose that the history has an order, so
//! that each call takes effect at a point in its interval. The calls whose points lie in the window
//! are consecutive in that order, and begin in some state. They include every call within the
//! window, and otherwise only calls that cross an edge. So they are an order of the window. This
//! remains true if fewer calls are needed. A window with an order proves nothing.
//!
//! Amid many busy clients, even a short window has too many orders. So a window can have a *focus*:
//! the state that the stuck call *sees*, that is, returns or expects. Then only writes and the
//! calls that see this state are needed, and [`super::subhistory`] leaves out most of the others.
//!
//! A *move* is one decision of a search, such as to put a call next in the order. Moves also
//! measure its work.

use std::sync::Arc;

use super::subhistory::{CallSelector, StartState};
use super::timeline::{Moment, Timeline};
use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::{Effect, Visibility};

/// The number of calls that take about as long to select and prepare as one move.
const CALLS_PER_MOVE: u64 = 4;

/// The memory for each call of a window: three copies of it, two timelines, and the selector.
const CALL_BYTES: usize = 128;

/// A span of a history. Its edges are positions among all events, like `Call::invoked`, so they
/// mean the same in every prefix of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeWindow {
    pub(crate) first: u32,
    pub(crate) last: u32,
    /// The state that the stuck call sees, if the window needs only writes and the calls that see
    /// that state.
    pub(crate) focus: Option<StateId>,
}

impl TimeWindow {
    /// Returns the call whose completion ends the window.
    pub(crate) fn last_call(&self, calls: &[Call]) -> Option<u32> {
        let last = calls.iter().rposition(|call| call.completed == self.last)?;
        Some(last as u32)
    }

    pub(crate) fn needed_calls(&self, object: &Object, calls: &[Call]) -> Vec<u32> {
        let numbered = (0..).zip(calls);
        let needed = numbered.filter(|(_, call)| self.is_needed(object, call));
        needed.map(|(number, _)| number).collect()
    }

    fn is_needed(&self, object: &Object, call: &Call) -> bool {
        if call.invoked < self.first || self.last < call.completed {
            return false;
        }
        match (self.focus, object.effect(call.class)) {
            (None, _) | (_, Effect::Replace(_)) => true,
            (Some(focus), effect) => effect.sees() == Visibility::One(focus),
        }
    }

    pub(crate) fn overlaps(&self, call: &Call) -> bool {
        call.invoked <= self.last && self.first <= call.completed
    }

    fn overlapping_calls(&self, calls: &[Call]) -> Vec<Call> {
        let overlapping = calls.iter().filter(|call| self.overlaps(call));
        overlapping.copied().collect()
    }

    /// Returns whether this window of `calls` has no order. Returns `None` if the moves or
    /// `limiter` run out first, or `supports_windows` refuses the calls. Subtracts the moves that
    /// it makes from `moves`.
    pub(crate) fn is_refuted(
        &self,
        object: &Arc<Object>,
        calls: &[Call],
        moves: &mut u64,
        limiter: &mut Limiter<'_>,
    ) -> Option<bool> {
        let calls = self.overlapping_calls(calls);
        *moves = moves.saturating_sub(1 + calls.len() as u64 / CALLS_PER_MOVE);
        if *moves == 0 || !supports_windows(object, &calls) {
            return None;
        }

        let needed = self.needed_calls(object, &calls);
        let timeline = Timeline::new(object, calls, limiter).ok()?;
        // The timeline has only the calls that overlap the window, so none is too early to include.
        let omit_before = 0;
        let part =
            CallSelector::new(object, &timeline).choose(&needed, omit_before, StartState::Anywhere);
        part.is_refuted(object, moves, limiter)
    }
}

/// Returns whether a window of these calls can start in "any state".
///
/// The search tries a short list of start states. A read of 1 only distinguishes the state 1 from
/// all others. If every call is like that, the list has the states that the calls see, and one more
/// that stands for the rest. A call with `Visibility::Any`, such as an append, may behave
/// differently in every state, so no list is enough.
pub(crate) fn supports_windows(object: &Object, calls: &[Call]) -> bool {
    let is_supported = |call: &Call| {
        let effect = object.effect(call.class);
        // A read without a response is left out of every search.
        let is_ignored = call.is_unknown() && effect.is_read_only();
        effect.sees() != Visibility::Any || is_ignored
    };
    // The state that stands for the rest is made up. A user's model, which is supplied at run time,
    // can only take steps from its own states.
    !object.steps.is_model() && calls.iter().all(is_supported)
}

/// Looks for a window without an order that ends with the completion of the call `stuck`.
pub(crate) fn find_refuted_window(
    object: &Arc<Object>,
    timeline: &Timeline,
    stuck: u32,
    moves: u64,
    limiter: &mut Limiter<'_>,
) -> Option<TimeWindow> {
    // A window with more calls than there are moves would not be decided.
    let beginnings: Vec<u32> = invocations_back_from(timeline, stuck)
        .take(moves as usize)
        .collect();
    let longest = TimeWindow {
        first: *beginnings.last()?,
        last: timeline.calls[stuck as usize].completed,
        focus: None,
    };
    let windows = NestedWindows {
        object,
        calls: longest.overlapping_calls(&timeline.calls),
        beginnings,
        last: longest.last,
    };
    if !limiter.reserve(windows.calls.len() * CALL_BYTES) {
        return None;
    }

    // Try focused windows first, because they have far fewer orders. Each kind gets half of the
    // moves.
    if let Visibility::One(state) = object.effect(timeline.class(stuck)).sees()
        && let Some(window) = windows.find_refuted(Some(state), moves / 2, limiter)
    {
        return Some(window);
    }
    windows.find_refuted(None, moves / 2, limiter)
}

/// Returns the positions at which `call` and the completed calls before it began, latest first.
fn invocations_back_from(timeline: &Timeline, call: u32) -> impl Iterator<Item = u32> {
    // `moments` lists the invocations and completions in order.
    let end = timeline.ends[call as usize].moment as usize;
    let earlier = timeline.moments[..end].iter().rev();
    let earlier = earlier.skip_while(move |&&moment| moment != Moment::Begin(call));
    earlier.filter_map(|&moment| match moment {
        Moment::Begin(begun) => Some(timeline.calls[begun as usize].invoked),
        Moment::BeginUnknown(_) | Moment::End(_) => None,
    })
}

/// A series of windows that all end at the same event.
struct NestedWindows<'a> {
    object: &'a Arc<Object>,
    /// The calls that overlap the longest window.
    calls: Vec<Call>,
    /// The beginning of each window, from the shortest to the longest.
    beginnings: Vec<u32>,
    last: u32,
}

impl NestedWindows<'_> {
    /// Finds a window without an order. Doubles the length while windows have an order. Once a
    /// window is too hard, bisects, because a slightly shorter one may be both easy and long
    /// enough.
    fn find_refuted(
        &self,
        focus: Option<StateId>,
        mut moves: u64,
        limiter: &mut Limiter<'_>,
    ) -> Option<TimeWindow> {
        // The windows before `low` have an order, and those from `high` on are too hard.
        let (mut low, mut high) = (0, self.beginnings.len());
        // Reserving no memory just checks the limits.
        while low < high && moves > 0 && limiter.reserve(0) {
            // While windows have an order, `low` becomes `next + 1`, so the indices tried are 0, 2,
            // 6, 14, ….
            let next = low.midpoint(high).min(2 * low);
            let window = TimeWindow {
                first: self.beginnings[next],
                last: self.last,
                focus,
            };

            // Give each window half of the remaining moves, so that a hard one leaves some for the
            // others.
            let mut share = moves.div_ceil(2);
            moves -= share;
            match window.is_refuted(self.object, &self.calls, &mut share, limiter) {
                Some(true) => return Some(window),
                Some(false) => low = next + 1,
                None => high = next,
            }
            moves += share;
        }
        None
    }
}
