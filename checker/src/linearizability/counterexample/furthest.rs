//! Finds the longest partial orders of a refuted history, for its counterexample.
//!
//! For example, `write 1` and `write 2` overlap, and a later read returns 3. Two orders get as far
//! as the read: one ends with 1, and the other with 2. A counterexample shows one order for each
//! such state.
//!
//! A *search* here tries orders of the calls. A *move* is one decision of a search, such as to put
//! a call next in the order. Moves also measure its work. Calls are given by their indices.
//!
//! The caller passes in the *blamed* call, which is where it expects the orders to end: the read in
//! the example. `search.furthest()` is the call at which a search is really stuck. There are two
//! entry points:
//!
//! - `find_furthest` tries all orders. If that takes too long, it settles for a single order that
//!   gets as far as the blamed call.
//! - `orders_up_to` is for a blamed call that is already known to be a dead end. It stops soon
//!   after it has reached that call.

use std::sync::Arc;

use super::first_refuted::MoveLimits;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId, UNNAMED};
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::depth_first::{DepthFirst, depth_first};
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::timeline::Timeline;

/// The most orders, and states, that a counterexample shows.
const ORDERS_SHOWN: usize = 8;

/// `orders_up_to` runs its search in slices of this many moves, and for one more slice after it has
/// reached the blamed call. That is enough to reorder the last few calls, which decide the state.
const MOVES_IN_SLICE: u64 = 1 << 12;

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

/// Finds the longest partial orders of a timeline that has no complete order, within `moves`.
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

    // Copying orders is slow, so a search saves them only at one call, which it *watches*. If it
    // gets stuck at another call than the blamed one, it must run again and watch that call.
    let search_watching = |call| {
        let mut search = depth_first(object, timeline, call);
        // `to_show` limits this search for all orders. `to_show_one` limits the fallback below.
        let mut moves_left = moves.to_show;
        let status = budget.with_limiter(object, |limiter| search.run(&mut moves_left, limiter));
        (search, status)
    };
    let (mut search, mut status) = search_watching(blamed);
    if status == SearchStatus::Refuted && search.furthest() != blamed {
        (search, status) = search_watching(search.furthest());
    }
    if status == SearchStatus::Refuted {
        return distinct_orders(object, timeline, &mut *search);
    }

    // The search did not finish, so settle for one order that leads up to the blamed call. Failing
    // that, take one from the unfinished search, if it has got that far.
    let mut order = blamed.and_then(|call| {
        order_before_completion(object, timeline, call, moves.to_show_one, budget)
    });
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
        for _ in 0..moves / MOVES_IN_SLICE {
            // Test before running, so that the search gets one more slice after it has arrived.
            let has_arrived = search.furthest() == blamed;
            search.run(&mut MOVES_IN_SLICE.clone(), limiter);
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

/// Finds an order for the history as it was just before `call` completed. At that time, `call` and
/// all other open calls had no response yet, so they count as calls with unknown outcome.
fn order_before_completion(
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
        // A class is a call's arguments and response. `unknown` is the class without the response.
        Call {
            class: object.classes[call.class as usize].unknown,
            completed: NEVER,
            ..*call
        }
    };

    let begun = timeline.calls.iter().take_while(|it| it.invoked <= until);
    let mut checker = KeyChecker::new(object, begun.map(in_prefix).collect(), None);
    match checker.decide_within(moves, budget) {
        SearchStatus::Explained => checker.order(),
        SearchStatus::Paused | SearchStatus::Refuted => None,
    }
}

/// Replaces `UNNAMED` in `states` with the exact states that the orders leave.
fn resolve_unnamed(
    object: &Object,
    states: &mut Vec<StateId>,
    end_states: impl Iterator<Item = StateId>,
) {
    states.retain(|&state| state != UNNAMED);
    let shown = |state: StateId| object.steps.show(state);
    for end_state in end_states {
        // Compare values, because appends can give two numbers to the same value.
        let is_listed = states.iter().any(|&known| shown(known) == shown(end_state));
        if !is_listed && states.len() < ORDERS_SHOWN {
            states.push(end_state);
        }
    }
}
