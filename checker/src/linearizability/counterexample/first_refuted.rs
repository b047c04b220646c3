//! The first prefix of a key's history without an order.
//!
//! Every prefix of a linearizable history is linearizable (calls that complete later are open in
//! it), so there is a shortest prefix without an order. The search of the whole history shows where
//! to look: no order explains one completion, and the prefix before it is correct. Usually, the
//! prefix up to that completion has no order. Only if an operation fails later, and is still open
//! in the prefix, the shortest one is longer.
//!
//! For example, `write 1` begins, a read returns 1, and then the write fails. No order of the whole
//! history explains the read. But the prefix up to the read has one, since the write is still open
//! there. So the first refuted prefix ends with the failure.
//!
//! For containers, a search of each prefix would be expensive. [`super::elements`] finds a few
//! elements without an order. The first prefix in which these have none is usually the shortest.
//! A window that has refuted the whole history is used in the same way.

use super::elements::{ElementSearch, ElementSet};
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::NEVER;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::windows::TimeWindow;
use crate::linearizability::scheduler::KeyJob;
use crate::spec::Spec;

/// The moves for a window in one prefix: a few hundredths of a second. If they are too few, a
/// slightly longer prefix is reported.
const WINDOW_MOVES: u64 = 1 << 15;

/// After a window, a search only confirms that no shorter prefix is refuted. If that is easy, it takes
/// about one move for each call. A hard search may last for a tenth of a second longer.
const CONFIRMING_MOVES_PER_CALL: u64 = 4;
const CONFIRMING_MOVES_EXTRA: u64 = 1 << 17;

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
    /// A window that is enough to refute it.
    pub(crate) window: Option<TimeWindow>,
}

/// The first refuted prefix. It does not end before the furthest completion of the `job`.
pub(crate) fn first_refuted<'a>(
    key: &'a KeyHistory,
    job: &KeyJob<'_>,
    budget: &'a Budget<'a>,
) -> RefutedPrefix<'a> {
    let from = key.event_reached(job.furthest, true);
    let mut places = completions_from(key, from);
    if places.is_empty() {
        return RefutedPrefix {
            until: from,
            is_shortest: false,
            enough: None,
            window: None,
        };
    }
    let mut moves = moves_for(key.spec, key.operations.len()).to_refute;

    if let Some(window) = job.window {
        let first = first_refuted_by(window, key, &places, budget);
        moves = CONFIRMING_MOVES_PER_CALL * key.operations.len() as u64 + CONFIRMING_MOVES_EXTRA;
        let is_earlier_refuted = refutes_last(key, &places[..first], moves, budget);
        if is_earlier_refuted != Some(true) {
            return RefutedPrefix {
                until: places[first],
                is_shortest: is_earlier_refuted == Some(false),
                enough: None,
                window: Some(window),
            };
        }
        places.truncate(first);
    }

    // For a container, a few elements show where to look, and one search confirms it.
    let mut element_search = ElementSearch::new(&key.object, budget);
    if let Some(elements) = &mut element_search
        && let calls = key.all_calls().collect::<Vec<_>>()
        && let Some(part) = elements.find(&calls, &job.blame)
    {
        let first = elements.bisect(key, &part, &places);
        let is_earlier_refuted = refutes_last(key, &places[..first], moves, budget);
        if is_earlier_refuted != Some(true) {
            return RefutedPrefix {
                until: places[first],
                is_shortest: is_earlier_refuted == Some(false),
                enough: element_search.map(|elements| (elements, part)),
                window: None,
            };
        }
        // Other elements are refuted earlier.
        places.truncate(first);
    }

    let mut prefix = shortest_refuted(key, job, &places, moves, budget);
    prefix.enough = element_search.and_then(|mut elements| {
        let part = refuting_elements(&mut elements, key, prefix.until)?;
        Some((elements, part))
    });
    prefix
}

/// The first of the prefixes that end at `places` in which `window` has no order. It has none in
/// the last one.
fn first_refuted_by(
    window: TimeWindow,
    key: &KeyHistory,
    places: &[u32],
    budget: &Budget<'_>,
) -> usize {
    // Prefixes differ for the window only until the operations across its end have completed.
    let begun = key
        .operations
        .iter()
        .take_while(|it| it.invoked <= window.last);
    let mut ends: Vec<u32> = begun
        .map(|it| it.completed)
        .filter(|end| (window.last..NEVER).contains(end))
        .collect();
    ends.sort_unstable();

    let is_refuted_at = |end: u32| {
        let (calls, _) = key.calls(end);
        let mut left = WINDOW_MOVES;
        let is_refuted = budget.with_limiter(&key.object, |limiter| {
            window.is_refuted(&key.object, &calls, &mut left, limiter)
        });
        is_refuted == Some(true)
    };

    // The very first prefix is the most likely one.
    let until = if is_refuted_at(window.last) {
        window.last
    } else {
        ends[ends[..ends.len() - 1].partition_point(|&end| !is_refuted_at(end))]
    };
    places.partition_point(|&place| place < until)
}

/// Like [`refutes`], for the last of these places; false if there is none.
fn refutes_last(key: &KeyHistory, places: &[u32], moves: u64, budget: &Budget<'_>) -> Option<bool> {
    match places.last() {
        Some(&place) => refutes(key, place, moves, budget),
        None => Some(false),
    }
}

/// The positions of the key's completions from the event `from` on, in ascending order.
fn completions_from(key: &KeyHistory, from: u32) -> Vec<u32> {
    let completed = key.operations.iter().map(|operation| operation.completed);
    let later = completed.filter(|&place| place != NEVER && place >= from);
    let mut places: Vec<u32> = later.collect();
    places.sort_unstable();
    places
}

/// Elements that refute the prefix up to the event `until`, beginning with those of its last call.
fn refuting_elements(
    elements: &mut ElementSearch<'_>,
    key: &KeyHistory,
    until: u32,
) -> Option<ElementSet> {
    let (calls, _) = key.calls(until);
    let last = calls.iter().position(|call| call.completed == until);
    elements.find(&calls, last.map(|call| call as u32).as_slice())
}

/// The way to the next prefix to check. The step doubles until the result changes, because the
/// first refuted prefix is usually close to the blamed call.
#[derive(Clone, Copy)]
enum Stride {
    AtBlamedCall,
    Back(usize),
    Forward(usize),
    Bisect,
}

impl Stride {
    fn after(self, is_refuted: bool) -> Stride {
        match self {
            Stride::AtBlamedCall if is_refuted => Stride::Back(1),
            Stride::AtBlamedCall => Stride::Forward(1),
            Stride::Back(step) if is_refuted => Stride::Back(2 * step),
            Stride::Forward(step) if !is_refuted => Stride::Forward(2 * step),
            Stride::Back(_) | Stride::Forward(_) | Stride::Bisect => Stride::Bisect,
        }
    }
}

/// The first refuted prefix of those that end at these places. The last one is known to be refuted.
fn shortest_refuted<'a>(
    key: &KeyHistory,
    job: &KeyJob<'_>,
    places: &[u32],
    moves: u64,
    budget: &Budget<'_>,
) -> RefutedPrefix<'a> {
    let blamed = key.event_reached(job.blamed_call(), true);
    let mut stride = Stride::AtBlamedCall;
    let mut is_shortest = true;

    // The prefix at `high` is refuted, and none before `low` is known to be.
    let (mut low, mut high) = (0, places.len() - 1);
    while low < high {
        let next = match stride {
            Stride::AtBlamedCall => places.partition_point(|&place| place < blamed),
            Stride::Back(step) => high.saturating_sub(step),
            Stride::Forward(step) => low + step - 1,
            Stride::Bisect => low + (high - low) / 2,
        };
        let next = next.clamp(low, high - 1);

        let is_refuted = refutes(key, places[next], moves, budget);
        if is_refuted == Some(true) {
            high = next;
        } else {
            low = next + 1;
        }
        is_shortest &= is_refuted.is_some();
        stride = stride.after(is_refuted == Some(true));
    }

    RefutedPrefix {
        until: places[high],
        is_shortest,
        enough: None,
        window: None,
    }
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
