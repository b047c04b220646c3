//! The first prefix of a key's history without an order.
//!
//! Every prefix of a linearizable history is linearizable (calls that complete later are open in
//! it), so there is a shortest prefix without an order. The search of the whole history shows where
//! to look: no order explains one completion, and the prefix before it is correct. Usually, the
//! prefix up to that completion has no order. Only if an operation fails later, and is still open
//! in the prefix, the shortest one is longer.
//!
//! For containers, a search of each prefix would be expensive. [`super::elements`] finds a few
//! elements without an order. The first prefix in which these have none is usually the shortest.

use super::elements::{ElementSearch, ElementSet};
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::NEVER;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::scheduler::KeyJob;
use crate::spec::Spec;

pub(crate) struct MoveLimits {
    /// If a prefix is not refuted after this many, it counts as correct.
    pub(crate) to_refute: u64,
    /// For all orders that are shown, if only an easier search refutes the prefix.
    pub(crate) to_show: u64,
    /// For one of these orders.
    pub(crate) to_show_one: u64,
}

/// The maximum effort to explain a refutation of this many calls. For containers, every move
/// creates a state with all elements, and for models it is a request to another program.
pub(crate) fn moves_for(spec: Spec, calls: usize) -> MoveLimits {
    const MANY: u64 = 1 << 14;
    let few = (1 << 20) / calls.max(1 << 6) as u64;
    let (to_refute, to_show, to_show_one) = match spec {
        Spec::Log | Spec::Set | Spec::Multiset => (few, few / 4, few),
        _ if spec.is_container() || spec.model().is_some() => (MANY, MANY, MANY),
        _ => (1 << 22, 1 << 18, 1 << 18),
    };
    MoveLimits {
        to_refute,
        to_show,
        to_show_one,
    }
}

/// The first refuted prefix, as far as it is known.
pub(crate) struct RefutedPrefix<'a> {
    /// The event that ends it.
    pub(crate) until: u32,
    /// Whether it is certain that no shorter prefix has no order.
    pub(crate) is_shortest: bool,
    /// The elements that are enough to refute it.
    pub(crate) enough: Option<(ElementSearch<'a>, ElementSet)>,
}

/// The first refuted prefix. It does not end before the furthest completion of the `job`.
pub(crate) fn first_refuted<'a>(
    key: &'a KeyHistory,
    job: &KeyJob<'_>,
    budget: &'a Budget<'a>,
) -> RefutedPrefix<'a> {
    let from = key.event_reached(job.furthest, true);
    let completed = key.operations.iter().map(|it| it.completed);
    let later = completed.filter(|&place| place != NEVER && place >= from);
    let mut places: Vec<u32> = later.collect();
    places.sort_unstable();
    if places.is_empty() {
        return RefutedPrefix {
            until: from,
            is_shortest: false,
            enough: None,
        };
    }
    let moves = moves_for(key.spec, key.operations.len());
    let mut all = ElementSearch::new(&key.object, budget);
    if let Some(elements) = &mut all
        && let calls = key.all_calls().collect::<Vec<_>>()
        && let Some(part) = elements.find(&calls, &job.blame)
    {
        let first = elements.bisect(key, &part, &places);
        let before = first.checked_sub(1).map(|before| places[before]);
        let refuted = before.map(|until| refutes(key, until, moves.to_refute, budget));
        if refuted != Some(Some(true)) {
            return RefutedPrefix {
                until: places[first],
                is_shortest: refuted.is_none_or(|refuted| refuted == Some(false)),
                enough: all.map(|elements| (elements, part)),
            };
        }
        // No other elements are refuted earlier.
        places.truncate(first);
    }
    let (until, is_shortest) = shortest_refuted(key, job, &places, moves.to_refute, budget);
    let (calls, _) = key.calls(until);
    let last = calls.iter().position(|call| call.completed == until);
    let blame: Vec<u32> = last.into_iter().map(|call| call as u32).collect();
    let enough = all.and_then(|mut elements| {
        let part = elements.find(&calls, &blame)?;
        Some((elements, part))
    });
    RefutedPrefix {
        until,
        is_shortest,
        enough,
    }
}

/// The first refuted prefix of those that end at these places, and whether this is certain.
fn shortest_refuted(
    key: &KeyHistory,
    job: &KeyJob<'_>,
    places: &[u32],
    moves: u64,
    budget: &Budget<'_>,
) -> (u32, bool) {
    let last = places.len() - 1;
    let mut sure = true;
    // Usually, the first refuted prefix ends with the call that caused the refutation.
    let (mut low, mut high) = (0, last);
    let blamed = key.event_reached(job.blamed_call(), true);
    let mut place = places.partition_point(|&it| it < blamed);
    let mut first = None;
    let mut step = Some(1);
    while low < high {
        let judged = place.clamp(low, high - 1);
        let refuted = refutes(key, places[judged], moves, budget);
        match refuted {
            Some(true) => high = judged,
            decided => {
                sure &= decided.is_some();
                low = judged + 1;
            }
        }
        // From there, the step doubles until the result changes.
        let is_refuted = refuted == Some(true);
        step = step.filter(|_| *first.get_or_insert(is_refuted) == is_refuted);
        place = match step {
            Some(step) if is_refuted => high.saturating_sub(step),
            Some(step) => low + step - 1,
            None => low + (high - low) / 2,
        };
        step = step.map(|step| step * 2);
    }
    (places[high], sure)
}

/// Whether the prefix up to the event `at` is refuted; `None` if this needs more moves.
pub(crate) fn refutes(key: &KeyHistory, at: u32, moves: u64, budget: &Budget<'_>) -> Option<bool> {
    if !budget.may_run() {
        return None;
    }
    let (calls, _) = key.calls(at);
    let progress = KeyChecker::new(&key.object, calls, None).decide_within(moves, budget);
    key.object.steps.clear_cache();
    progress.is_refuted()
}
