//! Finds the first prefix of a key's history that has no *order*, that is, no linearization. A
//! counterexample reports the end of that prefix as the event at which the violation happened.
//!
//! Every prefix of a linearizable history is linearizable (calls that complete later are open in
//! it), so there is a shortest prefix without an order. The search of the whole history shows where
//! to look: no order explains one completion, and the prefix before it has an order. Usually, the
//! prefix up to that completion has no order. The shortest prefix is longer only if an operation is
//! still open at that completion, and fails later.
//!
//! For example, `write 1` begins, a read returns 1, and then the write fails. No order of the whole
//! history explains the read. But the prefix up to the read has one, since the write is still open
//! there. So the first refuted prefix ends with the failure.
//!
//! To search many prefixes is expensive, so `first_refuted` first tries two shortcuts:
//!
//! 1. The checker may have refuted the key by a *window*: a span of time whose calls have no order
//!    from any state.
//! 2. For a container, [`super::elements`] finds a few elements whose calls have no order.
//!
//! The first prefix that the window or the elements refute is cheap to find, and is usually the
//! shortest. One search of the prefix before it confirms that. If neither shortcut succeeds,
//! `shortest_refuted` searches the prefixes themselves.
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
    /// The limit for refuting a prefix. A prefix that is not refuted by then is assumed to have an
    /// order.
    pub(crate) to_refute: u64,
    /// The limit for finding all the longest partial orders, which the counterexample shows. That
    /// search must try every order, and may not finish if a cheaper method refuted the prefix.
    pub(crate) to_show: u64,
    /// The limit for finding one of those orders.
    pub(crate) to_show_one: u64,
}

/// Returns the maximum effort to explain a refutation of this many calls. For containers, every
/// move creates a state with all elements. For a model that the user supplied, every move is a
/// request to another program.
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
    pub(crate) refuting_elements: Option<(ElementSearch<'a>, ElementSet)>,
    /// A window that is enough to refute the prefix.
    pub(crate) window: Option<TimeWindow>,
}

/// Finds the first refuted prefix. `job` is the check that refuted the key. Its search was stuck at
/// the call `job.furthest`, so the prefix cannot end before that call's completion. `job.blame` has
/// the calls that caused the refutation, as far as known, and the last is the *blamed call*.
pub(crate) fn first_refuted<'a>(
    key: &'a KeyHistory,
    job: &KeyJob<'_>,
    budget: &'a Budget<'a>,
) -> RefutedPrefix<'a> {
    // The candidates for the end of the prefix. The last one includes all completions, and so is
    // known to be refuted.
    let from = key.completion_of(job.furthest);
    let mut prefix_ends = completions_from(key, from);
    if prefix_ends.is_empty() {
        return RefutedPrefix {
            until: from,
            is_shortest: false,
            refuting_elements: None,
            window: None,
        };
    }
    let mut moves = moves_for(key.spec, key.operations.len()).to_refute;

    // If a window refuted the history, it shows where to look, and one search confirms the prefix.
    if let Some(window) = job.window {
        let first = first_refuted_by(window, key, &prefix_ends, budget);
        // This limit also applies to the searches further down.
        moves = CONFIRMING_MOVES_PER_CALL * key.operations.len() as u64 + CONFIRMING_MOVES_EXTRA;
        let shorter = check_longest(key, &prefix_ends[..first], moves, budget);
        if shorter != ShorterPrefixes::OneIsRefuted {
            return RefutedPrefix {
                until: prefix_ends[first],
                is_shortest: shorter == ShorterPrefixes::AllHaveOrders,
                refuting_elements: None,
                window: Some(window),
            };
        }
        // An earlier prefix is refuted for another reason.
        prefix_ends.truncate(first);
    }

    // For a container, a few elements show where to look, and one search confirms it.
    let mut element_search = ElementSearch::new(&key.object, budget);
    if let Some(elements) = &mut element_search
        && let calls = key.all_calls().collect::<Vec<_>>()
        && let Some(element_set) = elements.find(&calls, &job.blame)
    {
        let first = elements.bisect(key, &element_set, &prefix_ends);
        let shorter = check_longest(key, &prefix_ends[..first], moves, budget);
        if shorter != ShorterPrefixes::OneIsRefuted {
            return RefutedPrefix {
                until: prefix_ends[first],
                is_shortest: shorter == ShorterPrefixes::AllHaveOrders,
                refuting_elements: element_search.map(|elements| (elements, element_set)),
                window: None,
            };
        }
        // Other elements refute an earlier prefix.
        prefix_ends.truncate(first);
    }

    let mut prefix = shortest_refuted(key, job, &prefix_ends, moves, budget);
    prefix.refuting_elements = element_search.and_then(|mut elements| {
        let element_set = find_refuting_elements(&mut elements, key, prefix.until)?;
        Some((elements, element_set))
    });
    prefix
}

/// Returns the index of the first prefix in which `window` has no order. The prefixes end at
/// `prefix_ends`, and the last one is known to be refuted.
fn first_refuted_by(
    window: TimeWindow,
    key: &KeyHistory,
    prefix_ends: &[u32],
    budget: &Budget<'_>,
) -> usize {
    // A call that is open at the end of the window has an unknown outcome in the shortest prefix,
    // and gets its real outcome in a longer one. No other later event changes the window's calls.
    // So only the completions of those calls are candidates.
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
        let mut moves_left = WINDOW_MOVES;
        let is_refuted = budget.with_limiter(&key.object, |limiter| {
            window.is_refuted(&key.object, &calls, &mut moves_left, limiter)
        });
        is_refuted == Some(true)
    };

    // Try the shortest prefix first, because it is the most likely one.
    let until = if is_refuted_at(window.last) {
        window.last
    } else {
        // At the last candidate, all outcomes are known, so it needs no test.
        let untested = &ends[..ends.len() - 1];
        let first_refuted = untested.partition_point(|&end| !is_refuted_at(end));
        ends[first_refuted]
    };
    prefix_ends.partition_point(|&event| event < until)
}

/// The result of checking the prefixes before the one that a shortcut has found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShorterPrefixes {
    AllHaveOrders,
    OneIsRefuted,
    Undecided,
}

/// Checks the prefixes that end at `prefix_ends`, with one search of the longest. If that has an
/// order, so have all the others.
fn check_longest(
    key: &KeyHistory,
    prefix_ends: &[u32],
    moves: u64,
    budget: &Budget<'_>,
) -> ShorterPrefixes {
    let Some(&longest) = prefix_ends.last() else {
        return ShorterPrefixes::AllHaveOrders;
    };
    match refutes(key, longest, moves, budget) {
        Some(true) => ShorterPrefixes::OneIsRefuted,
        Some(false) => ShorterPrefixes::AllHaveOrders,
        None => ShorterPrefixes::Undecided,
    }
}

/// Returns the positions of the key's completions from the event `from` on, in ascending order.
fn completions_from(key: &KeyHistory, from: u32) -> Vec<u32> {
    let completed = key.operations.iter().map(|operation| operation.completed);
    let later = completed.filter(|&event| event != NEVER && event >= from);
    let mut prefix_ends: Vec<u32> = later.collect();
    prefix_ends.sort_unstable();
    prefix_ends
}

/// Finds elements that refute the prefix up to the event `until`, starting with those of its last
/// call.
fn find_refuting_elements(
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

/// Finds the first refuted prefix among those that end at `prefix_ends`. The last one is known to
/// be refuted.
fn shortest_refuted<'a>(
    key: &KeyHistory,
    job: &KeyJob<'_>,
    prefix_ends: &[u32],
    moves: u64,
    budget: &Budget<'_>,
) -> RefutedPrefix<'a> {
    let blamed = key.completion_of(job.blamed_call());
    let mut stride = Stride::AtBlamedCall;
    let mut is_shortest = true;

    // The prefix at `high` is refuted, and none before `low` is known to be.
    let (mut low, mut high) = (0, prefix_ends.len() - 1);
    while low < high {
        let next = match stride {
            Stride::AtBlamedCall => prefix_ends.partition_point(|&event| event < blamed),
            Stride::Back(step) => high.saturating_sub(step),
            Stride::Forward(step) => low + step - 1,
            Stride::Bisect => low + (high - low) / 2,
        };
        let next = next.clamp(low, high - 1);

        let is_refuted = refutes(key, prefix_ends[next], moves, budget);
        if is_refuted == Some(true) {
            high = next;
        } else {
            low = next + 1;
        }
        // An undecided prefix is assumed to have an order, so the result may not be the shortest.
        is_shortest &= is_refuted.is_some();
        stride = stride.after(is_refuted == Some(true));
    }

    RefutedPrefix {
        until: prefix_ends[high],
        is_shortest,
        refuting_elements: None,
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
