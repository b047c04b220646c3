//! Creates searches for any number of concurrent calls, and defines their common interface.

use std::sync::Arc;

use super::best_first::BestFirst;
use super::search::{OrderSearch, SearchStatus};
use super::slots::SlotSet;
use super::timeline::{SearchRules, Timeline};
use crate::linearizability::calls::object::{Object, StateId};
use crate::linearizability::limiter::Limiter;

/// A search for an order that can be paused and resumed.
pub(crate) trait DepthFirst: Send {
    /// Makes at most `moves` more moves, while `limiter` allows it, and subtracts them from
    /// `moves`.
    fn run(&mut self, moves: &mut u64, limiter: &mut Limiter<'_>) -> SearchStatus;
    /// Returns the size in bytes, without the history.
    fn bytes(&self) -> usize;
    /// Returns the call whose completion no order has explained so far.
    fn furthest(&self) -> Option<u32>;
    /// Returns the possible states at the completion of the `furthest` call.
    fn states(&self) -> Vec<StateId>;
    /// Returns the complete order, or else the furthest partial orders that leave different states,
    /// longest first.
    fn orders(&mut self) -> Vec<Vec<u32>>;
}

/// Creates a search for an order of the timeline's calls. Each open call needs one bit, its *slot*,
/// in the search's sets. If there is no order, a counterexample shows the longest partial orders.
/// The search keeps them only up to the completion of the call `watch`, because copying them is
/// slow.
pub(crate) fn depth_first(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
    watch: Option<u32>,
) -> Box<dyn DepthFirst> {
    // `false`: each call of unknown outcome is used at most once.
    with_rules(object, timeline, from_initial(object, false), watch)
}

/// Creates a search that may use each call of unknown outcome any number of times. It refutes a
/// history with many such calls much sooner, but its orders prove nothing. Returns `None` if there
/// are no such calls, or if their effects are unknown, because the search would then never end.
pub(crate) fn relaxed_search(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
) -> Option<Box<dyn DepthFirst>> {
    let unknown = &timeline.unknown;
    // `others` has the calls whose effects are unknown.
    if unknown.calls.is_empty() || !unknown.others.is_empty() {
        return None;
    }
    Some(with_rules(
        object,
        timeline,
        from_initial(object, true),
        None,
    ))
}

fn from_initial(object: &Object, may_repeat_unknown: bool) -> SearchRules {
    SearchRules {
        starts: vec![object.initial],
        optional: Vec::new(),
        may_repeat_unknown,
    }
}

pub(crate) fn with_rules(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
    rules: SearchRules,
    watch: Option<u32>,
) -> Box<dyn DepthFirst> {
    let watch = watch.map(|call| timeline.ends[call as usize].moment);
    let (object, timeline) = (Arc::clone(object), Arc::clone(timeline));
    // Up to 64 concurrent calls fit in a one-word bit set.
    match timeline.slots {
        0..=64 => start(OrderSearch::<u64>::new(object, timeline, rules, watch)),
        _ => start(OrderSearch::<Box<[u64]>>::new(
            object, timeline, rules, watch,
        )),
    }
}

fn start<B: SlotSet + 'static>(search: OrderSearch<B>) -> Box<dyn DepthFirst> {
    // The steps of a specification that a user supplies at run time are slow, and have unknown
    // effects. A best-first search suits them better.
    if search.is_model {
        return Box::new(BestFirst::start(search));
    }
    Box::new(search.start_depth_first())
}
