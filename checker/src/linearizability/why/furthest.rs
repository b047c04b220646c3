//! The longest partial orders of a refuted history.

use std::sync::Arc;

use super::first_refuted::Moves;
use crate::linearizability::calls::object::{Call, ELSEWHERE, NEVER, Object, State};
use crate::linearizability::engines::depth_first::depth_first;
use crate::linearizability::engines::search::Progress;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::judge::Judge;
use crate::linearizability::meter::Meter;

const ORDERS_SHOWN: usize = 8;

pub(crate) struct Furthest {
    /// The call whose completion the orders do not explain.
    pub(crate) refuted: Option<u32>,
    /// The calls of each order. The orders leave different states. Empty if none was found in time.
    pub(crate) orders: Vec<Vec<u32>>,
    /// The possible states at that completion.
    pub(crate) states: Vec<State>,
}

impl Furthest {
    pub(crate) fn untold(refuted: Option<u32>) -> Furthest {
        Furthest {
            refuted,
            orders: Vec::new(),
            states: Vec::new(),
        }
    }
}

/// The furthest orders of these refuted calls within `moves`. `last` is the last to complete.
pub(crate) fn furthest(
    object: &Arc<Object>,
    timeline: &Arc<Timeline>,
    judge: &Judge,
    last: Option<u32>,
    moves: &Moves,
    meter: &Meter<'_>,
) -> Furthest {
    let blamed = judge.blamed().or(last);
    if !meter.goes_on() {
        return Furthest::untold(blamed);
    }
    let exact = |watch| {
        let mut search = depth_first(object, timeline, watch);
        let mut left = moves.to_show;
        let progress = meter.guarding(object, |guard| search.run(&mut left, guard));
        (search, progress)
    };
    let (mut search, mut progress) = exact(blamed);
    if search.furthest() != blamed {
        (search, progress) = exact(search.furthest());
    }
    if progress == Progress::Refuted {
        let mut furthest = Furthest {
            refuted: search.furthest(),
            orders: Vec::new(),
            states: search.states(),
        };
        for order in search.orders() {
            furthest.add(object, timeline, order);
        }
        furthest.tell_elsewhere(object, timeline);
        return furthest;
    }
    // The search did not finish. There is an order if the last call is open instead.
    let open =
        blamed.and_then(|call| order_without(object, timeline, call, moves.to_show_one, meter));
    let mut reached = || match search.furthest() == blamed {
        true => search.orders().into_iter().next(),
        false => None,
    };
    let orders: Vec<_> = open.or_else(&mut reached).into_iter().collect();
    let left = |order: &Vec<u32>| left_by(object, timeline, order);
    Furthest {
        refuted: blamed,
        states: orders.iter().map(left).collect(),
        orders,
    }
}

/// An order of the calls up to the completion of `call`, which is treated as open.
fn order_without(
    object: &Arc<Object>,
    timeline: &Timeline,
    call: u32,
    moves: u64,
    meter: &Meter<'_>,
) -> Option<Vec<u32>> {
    if !meter.goes_on() {
        return None;
    }
    let until = timeline.calls[call as usize].completed;
    let opened = |it: &Call| match it.completed < until {
        true => *it,
        false => Call {
            class: object.classes[it.class as usize].unknown,
            completed: NEVER,
            ..*it
        },
    };
    let begun = timeline.calls.iter().take_while(|it| it.invoked <= until);
    let mut judge = Judge::new(object, begun.map(opened).collect(), None);
    match judge.decide_within(moves, meter) {
        Progress::Explained => judge.order(),
        Progress::Paused | Progress::Refuted => None,
    }
}

fn left_by(object: &Object, timeline: &Timeline, order: &[u32]) -> State {
    let left = object.left_by(&timeline.calls, order);
    left.unwrap_or(object.initial)
}

impl Furthest {
    /// Replaces a state without a name by the states that the orders leave.
    fn tell_elsewhere(&mut self, object: &Object, timeline: &Timeline) {
        if !self.states.contains(&ELSEWHERE) {
            return;
        }
        self.states.retain(|&state| state != ELSEWHERE);
        let shown = |state: State| object.steps.show(state);
        let orders = self.orders.iter();
        for left in orders.map(|order| left_by(object, timeline, order)) {
            // Appends can give two names to the same value.
            let is_told = self.states.iter().any(|&told| shown(told) == shown(left));
            if !is_told && self.states.len() < ORDERS_SHOWN {
                self.states.push(left);
            }
        }
    }

    /// Adds an order, unless another leaves the same state.
    fn add(&mut self, object: &Object, timeline: &Timeline, order: Vec<u32>) {
        let left = |order: &[u32]| left_by(object, timeline, order);
        let state = left(&order);
        if self.orders.len() < ORDERS_SHOWN && self.orders.iter().all(|it| left(it) != state) {
            self.orders.push(order);
        }
    }
}
