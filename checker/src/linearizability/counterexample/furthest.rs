//! Finds the longest partial orders of a refuted history, for its counterexample.
//!
//! For example, `write 1` and `write 2` overlap, and a later read returns 3. Two orders get as far
//! as the read: one ends with 1, and the other with 2. A counterexample shows one order for each
//! such state.
//!
//! A *search* here tries orders of the calls. A *move* is one decision of a search, such as to put
//! a call next in the order. Moves also measure its work.

use std::sync::Arc;

use super::first_refuted::MoveLimits;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId, UNNAMED};
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::depth_first::{DepthFirst, depth_first};
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::timeline::Timeline;

const ORDERS_SHOWN: usize = 8;

/// The number of moves for which a search continues after it has reached the refuted call. That is
/// enough to reorder the last few calls, which decide the state.
const MOVES_IN_TURN: u64 = 1 << 12;

#[derive(Clone)]
pub(crate) struct FurthestOrders {
    /// The call whose completion the orders do not explain.
    pub(crate) refuted: Option<u32>,
    /// The calls of each order. The orders leave different states. Empty if none was found in time.
    pub(crate) orders: Vec<Vec<u32>>,
    /// The possible states at that completion.
    pub(crate) states: Vec<StateId>,
}

impl FurthestOrders {
    pub(crate) fn empty(refuted: Option<u32>) -> FurthestOrders {
        FurthestOrders {
            refuted,
            orders: Vec::new(),
            states: Vec::new(),
        }
    }
}

/// Finds the longest partial orders of refuted calls, within `moves`. `blamed` is the call at which
/// they probably end.
pub(crate) fn find_furthest(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
    blamed: Option<u32>,
    moves: &MoveLimits,
    budget: &Budget<'_>,
) -> FurthestOrders {
    if !budget.may_run() {
        return FurthestOrders::empty(blamed);
    }

    // A search keeps the orders only at the call that it watches, so a wrong guess costs a second
    // search.
    let search_watching = |call| {
        let mut search = depth_first(object, timeline, call);
        // `to_show` limits this search for all orders. `to_show_one` limits the fallback below.
        let mut left = moves.to_show;
        let progress = budget.with_limiter(object, |limiter| search.run(&mut left, limiter));
        (search, progress)
    };
    let (mut search, mut progress) = search_watching(blamed);
    if progress == SearchStatus::Refuted && search.furthest() != blamed {
        (search, progress) = search_watching(search.furthest());
    }
    if progress == SearchStatus::Refuted {
        return distinct_orders(object, timeline, &mut *search);
    }

    // The search did not finish. Look for an order in which the blamed call is still open.
    let mut order =
        blamed.and_then(|call| order_without(object, timeline, call, moves.to_show_one, budget));
    if order.is_none() && search.furthest() == blamed {
        order = search.orders().into_iter().next();
    }
    let states = order.iter().map(|order| end_state(object, timeline, order));
    FurthestOrders {
        refuted: blamed,
        states: states.collect(),
        orders: order.into_iter().collect(),
    }
}

/// Finds some orders up to the completion of `blamed`, which no order is known to get past. Returns
/// `None` if none is found within `moves`.
pub(crate) fn orders_up_to(
    object: &Arc<Object>,
    calls: &[Call],
    blamed: Option<u32>,
    moves: u64,
    budget: &Budget<'_>,
) -> Option<FurthestOrders> {
    // The search takes up to one move for each call, so `moves` is probably too few for a longer
    // history.
    if calls.len() as u64 > moves {
        return None;
    }

    budget.with_limiter(object, |limiter| {
        let timeline = Arc::new(Timeline::new(object, calls.to_vec(), limiter).ok()?);
        if !limiter.reserve(timeline.bytes()) {
            return None;
        }

        let mut search = depth_first(object, &timeline, blamed);
        for _ in 0..moves / MOVES_IN_TURN {
            // Test before running, so that the search gets one more turn after it has arrived.
            let has_arrived = search.furthest() == blamed;
            search.run(&mut MOVES_IN_TURN.clone(), limiter);
            if has_arrived {
                return Some(distinct_orders(object, &timeline, &mut *search));
            }
        }
        None
    })
}

/// Collects the longest partial orders that a search has found, one for each final state.
fn distinct_orders(
    object: &Object,
    timeline: &Timeline,
    search: &mut dyn DepthFirst,
) -> FurthestOrders {
    let mut furthest = FurthestOrders::empty(search.furthest());
    furthest.states = search.states();

    let mut end_states = Vec::new();
    for order in search.orders() {
        let state = end_state(object, timeline, &order);
        if end_states.len() < ORDERS_SHOWN && !end_states.contains(&state) {
            end_states.push(state);
            furthest.orders.push(order);
        }
    }

    // The search merges all states that no later call can see into `UNNAMED`, which has no value to
    // show.
    if furthest.states.contains(&UNNAMED) {
        resolve_unnamed(object, &mut furthest.states, end_states.into_iter());
    }
    furthest
}

/// Returns the state after an order. If the order fails its replay, returns the initial state
/// instead, because the result is only displayed.
fn end_state(object: &Object, timeline: &Timeline, order: &[u32]) -> StateId {
    let state = object.state_after(&timeline.calls, order);
    state.unwrap_or(object.initial)
}

/// Finds an order of the calls up to the completion of `call`, which is treated as open.
fn order_without(
    object: &Arc<Object>,
    timeline: &Timeline,
    call: u32,
    moves: u64,
    budget: &Budget<'_>,
) -> Option<Vec<u32>> {
    if !budget.may_run() {
        return None;
    }

    let until = timeline.calls[call as usize].completed;
    let in_prefix = |call: &Call| {
        if call.completed < until {
            return *call;
        }
        // The call is still open at `until`, so use the same call without its response.
        Call {
            class: object.classes[call.class as usize].unknown,
            completed: NEVER,
            ..*call
        }
    };

    let begun = timeline.calls.iter().take_while(|it| it.invoked <= until);
    let mut judge = KeyChecker::new(object, begun.map(in_prefix).collect(), None);
    match judge.decide_within(moves, budget) {
        SearchStatus::Explained => judge.order(),
        SearchStatus::Paused | SearchStatus::Refuted => None,
    }
}

/// Replaces `UNNAMED` in `states` with the exact states that the orders leave.
fn resolve_unnamed(object: &Object, states: &mut Vec<StateId>, all: impl Iterator<Item = StateId>) {
    states.retain(|&state| state != UNNAMED);
    let shown = |state: StateId| object.steps.show(state);
    for left in all {
        // Compare values, because appends can give two numbers to the same value.
        let is_listed = states.iter().any(|&known| shown(known) == shown(left));
        if !is_listed && states.len() < ORDERS_SHOWN {
            states.push(left);
        }
    }
}
