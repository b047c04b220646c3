//! Finds the first prefix of a key's history that has no order.
//!
//! Every prefix of a linearizable history is linearizable (calls that complete later are open in
//! it), so there is a shortest prefix without an order. The search of the whole history shows where
//! to look: no order explains one completion, and the prefix before it is correct. Usually, the
//! prefix up to that completion has no order. The shortest prefix is longer only if an operation is
//! still open at that completion, and fails later.
//!
//! For example, `write 1` begins, a read returns 1, and then the write fails. No order of the whole
//! history explains the read. But the prefix up to the read has one, since the write is still open
//! there. So the first refuted prefix ends with the failure.
//!
//! For containers, a search of each prefix would be expensive. [`super::elements`] finds a few
//! elements whose calls have no order. The first prefix in which these have none is usually the
//! shortest. A *window*, a span of time whose calls have no order from any state, is used in the
//! same way.
//!
//! A *move* is one decision of a search, such as to put a call next in the order. Moves also
//! measure its work.

use super::elements::{ElementSearch, ElementSet};
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::NEVER;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::windows::TimeWindow;
use crate::linearizability::scheduler::KeyJob;
use crate::spec::Spec;

/// The number of moves for checking a window in one prefix: a few hundredths of a second. If they
/// are too few, a slightly longer prefix is reported.
const WINDOW_MOVES: u64 = 1 << 15;

/// The moves per call for the search that follows a window, and only confirms that no shorter
/// prefix is refuted. An easy search takes about one move for each call.
const CONFIRMING_MOVES_PER_CALL: u64 = 4;
/// The extra moves for a hard confirming search: about a tenth of a second.
const CONFIRMING_MOVES_EXTRA: u64 = 1 << 17;

/// The numbers of moves that the searches for a counterexample may make.
pub(crate) struct MoveLimits {
    /// The limit for refuting a prefix. A prefix that is not refuted by then counts as correct.
    pub(crate) to_refute: u64,
    /// The limit for finding all the longest partial orders, which the counterexample shows. That
    /// search must try every order, and may not finish if a cheaper method refuted the prefix.
    pub(crate) to_show: u64,
    /// The limit for finding one of those orders.
    pub(crate) to_show_one: u64,
}

/// Returns the maximum effort to explain a refutation of this many calls. For containers, every
/// move creates a state with all elements. For models, every move is a request to another program.
pub(crate) fn moves_for(spec: Spec, calls: usize) -> MoveLimits {
    const MANY: u64 = 1 << 14;
    // The states of a log or a set grow with the calls, and so does the cost of each move.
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
    /// The event that ends the prefix.
    pub(crate) until: u32,
    /// True if every shorter prefix is known to have an order.
    pub(crate) is_shortest: bool,
    /// A few elements that are enough to refute the prefix.
    pub(crate) enough: Option<(ElementSearch<'a>, ElementSet)>,
    /// A window that is enough to refute the prefix.
    pub(crate) window: Option<TimeWindow>,
}

/// Finds the first refuted prefix. It cannot end before the furthest completion that `job` reached.
pub(crate) fn first_refuted<'a>(
    key: &'a KeyHistory,
    job: &KeyJob<'_>,
    budget: &'a Budget<'a>,
) -> RefutedPrefix<'a> {
    // `true`: the search can be trusted, because no order of it has failed a replay.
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

    // If a window refuted the history, it shows where to look, and one search confirms the prefix.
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
        // An earlier prefix is refuted for another reason.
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
        // Other elements refute an earlier prefix.
        places.truncate(first);
    }

    let mut prefix = shortest_refuted(key, job, &places, moves, budget);
    prefix.enough = element_search.and_then(|mut elements| {
        let part = refuting_elements(&mut elements, key, prefix.until)?;
        Some((elements, part))
    });
    prefix
}

/// Returns the index of the first prefix in which `window` has no order. The prefixes end at
/// `places`, and the last one is known to be refuted.
fn first_refuted_by(
    window: TimeWindow,
    key: &KeyHistory,
    places: &[u32],
    budget: &Budget<'_>,
) -> usize {
    // The window changes between prefixes only until the operations that span its end have
    // completed.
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

    // Try the shortest prefix first, because it is the most likely one.
    let until = if is_refuted_at(window.last) {
        window.last
    } else {
        ends[ends[..ends.len() - 1].partition_point(|&end| !is_refuted_at(end))]
    };
    places.partition_point(|&place| place < until)
}

/// Like [`refutes`], for the prefix that ends at the last of `places`. Returns false if `places` is
/// empty.
fn refutes_last(key: &KeyHistory, places: &[u32], moves: u64, budget: &Budget<'_>) -> Option<bool> {
    match places.last() {
        Some(&place) => refutes(key, place, moves, budget),
        None => Some(false),
    }
}

/// Returns the positions of the key's completions from the event `from` on, in ascending order.
fn completions_from(key: &KeyHistory, from: u32) -> Vec<u32> {
    let completed = key.operations.iter().map(|operation| operation.completed);
    let later = completed.filter(|&place| place != NEVER && place >= from);
    let mut places: Vec<u32> = later.collect();
    places.sort_unstable();
    places
}

/// Finds elements that refute the prefix up to the event `until`, starting with those of its last
/// call.
fn refuting_elements(
    elements: &mut ElementSearch<'_>,
    key: &KeyHistory,
    until: u32,
) -> Option<ElementSet> {
    let (calls, _) = key.calls(until);
    let last = calls.iter().position(|call| call.completed == until);
    elements.find(&calls, last.map(|call| call as u32).as_slice())
}

/// The step to the next prefix to check. The step doubles until the result changes, because the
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

/// Finds the first refuted prefix among those that end at `places`. The last one is known to be
/// refuted.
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
        // An undecided prefix was treated as correct, so the result may not be the shortest.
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

/// Returns whether the prefix up to the event `at` is refuted, or `None` if that takes more than
/// `moves`.
pub(crate) fn refutes(key: &KeyHistory, at: u32, moves: u64, budget: &Budget<'_>) -> Option<bool> {
    if !budget.may_run() {
        return None;
    }
    let (calls, _) = key.calls(at);
    let progress = KeyChecker::new(&key.object, calls, None).decide_within(moves, budget);
    key.object.steps.clear_cache();
    progress.is_refuted()
}
