//! Depth-first searches for any number of concurrent calls, and their results.

use std::sync::Arc;

use super::best_first::BestFirst;
use super::search::{OrderSearch, SearchStatus};
use super::slots::SlotSet;
use super::timeline::{SearchRules, Timeline};
use crate::linearizability::calls::object::{Object, StateId};
use crate::linearizability::limiter::Limiter;

pub(crate) trait DepthFirst: Send {
    /// Tries at most `moves` more, while `limiter` allows it, and subtracts them.
    fn run(&mut self, moves: &mut u64, limiter: &mut Limiter<'_>) -> SearchStatus;
    /// The size in bytes, without the history.
    fn bytes(&self) -> usize;
    /// The call whose completion no order has explained so far.
    fn furthest(&self) -> Option<u32>;
    /// The possible states at that completion.
    fn states(&self) -> Vec<StateId>;
    /// The complete order, or the furthest ones that leave different states, longest first.
    fn orders(&mut self) -> Vec<Vec<u32>>;
}

/// A search with enough slots for the concurrent calls. It keeps the longest orders up to the
/// completion of the call `watch`.
pub(crate) fn depth_first(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
    watch: Option<u32>,
) -> Box<dyn DepthFirst> {
    with_rules(object, timeline, from_initial(object, false), watch)
}

/// A search that refutes a history with many unknown outcomes much earlier, but whose orders prove
/// nothing. `None` if the effects of such calls are unknown, because the search would never end.
pub(crate) fn relaxed_search(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
) -> Option<Box<dyn DepthFirst>> {
    let unknown = &timeline.unknown;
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

fn from_initial(object: &Object, unlimited: bool) -> SearchRules {
    SearchRules {
        starts: vec![object.initial],
        optional: Vec::new(),
        unlimited,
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
    match timeline.slots {
        0..=64 => start(OrderSearch::<u64>::new(object, timeline, rules, watch)),
        _ => start(OrderSearch::<Box<[u64]>>::new(
            object, timeline, rules, watch,
        )),
    }
}

fn start<B: SlotSet + 'static>(search: OrderSearch<B>) -> Box<dyn DepthFirst> {
    if search.is_model {
        return Box::new(BestFirst::start(search));
    }
    Box::new(search.start_depth_first())
}
