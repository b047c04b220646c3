//! Analyses a prefix of one key's history that has no *order*, that is, no linearization. The
//! result has two parts:
//!
//! - The longest partial orders, from `find_furthest`.
//! - The *evidence*, from `find_evidence`: the few calls that prove the violation.
//!
//! Both start from a hint of the checker. The usual hint is its *blame*: the calls that it holds
//! responsible, such as the read at which its search was stuck. The checker may instead have a
//! *window*: a short span of the history whose calls have no order from any state.

use std::sync::Arc;

use crate::linearizability::Prepared;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::{Call, NEVER, Object};
use crate::linearizability::counterexample::certificate::Recheck;
use crate::linearizability::counterexample::evidence::{
    KeyEvidence, find_evidence, find_evidence_in_window,
};
use crate::linearizability::counterexample::first_refuted::{RefutedPrefix, moves_for};
use crate::linearizability::counterexample::furthest::{
    FurthestOrders, find_furthest, orders_up_to,
};
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::windows::TimeWindow;
use crate::linearizability::limiter::Limiter;

/// The analysis of one refuted prefix, from which its `Witness` is built.
pub(super) struct Refutation<'a> {
    /// The whole history, with each invocation paired with its completion.
    pub(super) prepared: &'a Prepared<'a>,
    pub(super) key: &'a KeyHistory,
    /// The key's specification, as steps between numbered states.
    pub(super) object: &'a Object,
    /// The end of the refuted prefix, as a position among all events of the history.
    pub(super) until: u32,
    /// True if it is certain that no shorter prefix is refuted.
    pub(super) is_shortest: bool,
    /// The calls of the prefix. Other fields refer to a call by its index here.
    pub(super) calls: Vec<Call>,
    /// The operation of each call, as an index into `prepared.pairs`.
    pub(super) op_ids: Vec<u32>,
    /// The longest partial orders, and the call that none of them explains (`refuted`).
    pub(super) furthest: FurthestOrders,
    pub(super) evidence: KeyEvidence,
}

impl<'a> Refutation<'a> {
    pub(super) fn new(
        prepared: &'a Prepared<'a>,
        key: &'a KeyHistory,
        prefix: RefutedPrefix<'_>,
        budget: &Budget<'_>,
    ) -> Self {
        let RefutedPrefix {
            until, is_shortest, ..
        } = prefix;
        let (calls, op_ids) = key.calls(until);
        // Without a search, blame the call that ends the shortest prefix.
        let ends_it = |call: &Call| call.completed == until;
        let last = calls.iter().position(ends_it).map(|call| call as u32);
        let (furthest, evidence) = analyze_prefix(key, &calls, last, prefix, budget)
            .unwrap_or_else(|| (FurthestOrders::empty(last), KeyEvidence::NONE));
        Refutation {
            prepared,
            key,
            object: &key.object,
            until,
            is_shortest,
            calls,
            op_ids,
            furthest,
            evidence,
        }
    }

    /// Wraps the longest partial orders of a whole history whose events have tied times. Searches
    /// for no evidence.
    pub(super) fn of_tied(
        prepared: &'a Prepared<'a>,
        key: &'a KeyHistory,
        mut furthest: FurthestOrders,
    ) -> Self {
        // `NEVER - 1` lies after every event, so these are the calls of the whole history.
        let (calls, op_ids) = key.calls(NEVER - 1);
        // The object drops its table of states after a search, so compute the final states again.
        let orders = furthest.orders.iter();
        furthest.states =
            Vec::from_iter(orders.filter_map(|it| key.object.state_after(&calls, it)));

        let completions = calls.iter().filter(|it| !it.is_unknown());
        let until = completions.map(|it| it.completed).max().unwrap_or(0);
        Refutation {
            prepared,
            key,
            object: &key.object,
            until,
            is_shortest: false,
            calls,
            op_ids,
            furthest,
            // The report gives this as the reason why nothing was rechecked.
            evidence: KeyEvidence {
                rechecked: Recheck::TooLarge,
                ..KeyEvidence::NONE
            },
        }
    }
}

/// Finds the longest partial orders of these calls, and the evidence against them. Returns `None`
/// if a limit was reached. `last` is the call that completes last.
fn analyze_prefix(
    key: &KeyHistory,
    calls: &[Call],
    last: Option<u32>,
    prefix: RefutedPrefix<'_>,
    budget: &Budget<'_>,
) -> Option<(FurthestOrders, KeyEvidence)> {
    if !budget.may_run() {
        return None;
    }
    if let Some(window) = prefix.window {
        return Some(analyze_window(key, calls, window, budget));
    }

    let (object, moves) = (&key.object, moves_for(key.spec, calls.len()));
    // For a container, the calls on a few elements may be known to refute the prefix. Remove the
    // unnecessary elements, and look for the evidence only among the remaining calls.
    let refuted_subset = prefix
        .refuting_elements
        .and_then(|(mut search, elements)| search.shrink(calls, elements));

    let blame = match find_hint(object, calls, moves.to_refute, budget) {
        Hint::Window(window) => return Some(analyze_window(key, calls, window, budget)),
        Hint::Blame(blame) => blame,
    };

    let prepare = |limiter: &mut Limiter<'_>| Timeline::new(object, calls.to_vec(), limiter).ok();
    let timeline = Arc::new(budget.with_limiter(object, prepare)?);
    // Count the timeline towards the memory limit, for as long as `share` lives.
    let mut share = budget.share();
    share.resize(timeline.bytes());

    let blamed = blame.last().copied().or(last);
    let furthest = find_furthest(object, &timeline, blamed, &moves, budget);
    let evidence = find_evidence(object, &timeline, refuted_subset, &blame, budget);
    Some((furthest, evidence))
}

enum Hint {
    Window(TimeWindow),
    /// The blamed calls, if any are known.
    Blame(Vec<u32>),
}

/// Runs the checker on the calls of the prefix. The check that refuted the key had the whole
/// history, so its hint may concern later calls.
fn find_hint(object: &Arc<Object>, calls: &[Call], moves: u64, budget: &Budget<'_>) -> Hint {
    // `None` allows every algorithm.
    let mut checker = KeyChecker::new(object, calls.to_vec(), None);
    if checker.decide_within(moves, budget) != SearchStatus::Refuted {
        return Hint::Blame(Vec::new());
    }
    match checker.window() {
        Some(window) => Hint::Window(window),
        None => Hint::Blame(checker.into_blame()),
    }
}

/// Like `analyze_prefix`, for calls that `window` refutes. A search of all their orders would not
/// finish.
fn analyze_window(
    key: &KeyHistory,
    calls: &[Call],
    window: TimeWindow,
    budget: &Budget<'_>,
) -> (FurthestOrders, KeyEvidence) {
    // The evidence matters more, so it comes first in case a limit is near.
    let evidence = find_evidence_in_window(&key.object, calls, window, budget);

    let blamed = window.last_call(calls);
    let moves = moves_for(key.spec, calls.len()).to_show;
    let furthest = orders_up_to(&key.object, calls, blamed, moves, budget);
    (furthest.unwrap_or(FurthestOrders::empty(blamed)), evidence)
}
