//! The longest partial orders of a refuted history.
//!
//! For example, `write 1` and `write 2` overlap, and a later read returns 3. Two orders come as far
//! as the read: one ends with 1, and the other with 2. A witness shows one order for each such
//! state.

use std::sync::Arc;

use super::first_refuted::MoveLimits;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId, UNNAMED};
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::depth_first::{DepthFirst, depth_first};
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::timeline::Timeline;

const ORDERS_SHOWN: usize = 8;

/// A search that has reached the refuted call goes on for this many moves. That is enough to reorder
/// the last few calls, which decide the state.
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

/// The furthest orders of these refuted calls within `moves`. They probably end at `blamed`.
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
    // one.
    let search_watching = |call| {
        let mut search = depth_first(object, timeline, call);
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

    // The search did not finish. There is an order if the last call is open instead.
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

/// Some orders up to the completion of `blamed`, which is known to be as far as any order comes.
/// `None` if none is found within `moves`.
pub(crate) fn orders_up_to(
    object: &Arc<Object>,
    calls: &[Call],
    blamed: Option<u32>,
    moves: u64,
    budget: &Budget<'_>,
) -> Option<FurthestOrders> {
    // The search takes up to a move for each call, so they are probably too few for a longer history.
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
            let has_arrived = search.furthest() == blamed;
            search.run(&mut MOVES_IN_TURN.clone(), limiter);
            if has_arrived {
                return Some(distinct_orders(object, &timeline, &mut *search));
            }
        }
        None
    })
}

/// The furthest orders that a search has found, one for each state that they leave.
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

    if furthest.states.contains(&UNNAMED) {
        resolve_unnamed(object, &mut furthest.states, end_states.into_iter());
    }
    furthest
}

fn end_state(object: &Object, timeline: &Timeline, order: &[u32]) -> StateId {
    let state = object.state_after(&timeline.calls, order);
    state.unwrap_or(object.initial)
}

/// An order of the calls up to the completion of `call`, which is treated as open.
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

/// Replaces a state without a name by the states that the orders leave.
fn resolve_unnamed(object: &Object, states: &mut Vec<StateId>, all: impl Iterator<Item = StateId>) {
    states.retain(|&state| state != UNNAMED);
    let shown = |state: StateId| object.steps.show(state);
    for left in all {
        // Appends can give two names to the same value.
        let is_listed = states.iter().any(|&known| shown(known) == shown(left));
        if !is_listed && states.len() < ORDERS_SHOWN {
            states.push(left);
        }
    }
}
