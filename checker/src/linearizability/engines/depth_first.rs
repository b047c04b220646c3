//! Depth-first searches for any number of concurrent calls, and their results.

use std::sync::Arc;

use super::search::{Progress, Search};
use super::timeline::{Leeway, Timeline};
use crate::linearizability::calls::object::{Object, State};
use crate::linearizability::guard::Guard;

pub(crate) trait DepthFirst: Send {
    /// Tries at most `moves` more, while `guard` allows it, and subtracts them.
    fn run(&mut self, moves: &mut u64, guard: &mut Guard<'_>) -> Progress;
    /// The size in bytes, without the history.
    fn bytes(&self) -> usize;
    /// The call whose completion no order has explained so far.
    fn furthest(&self) -> Option<u32>;
    /// The possible states at that completion.
    fn states(&self) -> Vec<State>;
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
    with_leeway(object, timeline, whole(object, false), watch)
}

/// A search that refutes a history with many unknown outcomes much earlier, but whose orders prove
/// nothing. `None` if the effects of such calls are unknown, because the search would never end.
pub(crate) fn relaxed(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
) -> Option<Box<dyn DepthFirst>> {
    let unknown = &timeline.unknown;
    let qualifies = !unknown.calls.is_empty() && unknown.others.is_empty();
    qualifies.then(|| with_leeway(object, timeline, whole(object, true), None))
}

fn whole(object: &Object, unlimited: bool) -> Leeway {
    Leeway {
        starts: vec![object.initial],
        excused: Vec::new(),
        unlimited,
    }
}

pub(crate) fn with_leeway(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
    leeway: Leeway,
    watch: Option<u32>,
) -> Box<dyn DepthFirst> {
    let watch = watch.map(|call| timeline.ends[call as usize].moment);
    let (object, timeline) = (Arc::clone(object), Arc::clone(timeline));
    match timeline.slots {
        0..=64 => Box::new(Search::<u64>::new(object, timeline, leeway, watch)),
        _ => Box::new(Search::<Box<[u64]>>::new(object, timeline, leeway, watch)),
    }
}
