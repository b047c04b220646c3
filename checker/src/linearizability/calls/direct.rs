//! Checks calls that a program has built in memory, without a recorded history.

use std::sync::Arc;

use super::object::Object;
use crate::linearizability::budget::Budget;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::{Limits, unknown_reason};
use crate::specification::{Specification, TimedCallOf};
use crate::verdict::Limit;

/// The result of [`check_calls`]. Calls are identified by their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// A linearization, with all completed calls, and the other calls that must have taken effect.
    /// The checker has verified it by a replay.
    Found(Vec<usize>),
    /// The calls are not linearizable. Contains the call that no order explains, if there is a
    /// single one.
    None(Option<usize>),
    /// The result is unknown, because of this limit.
    Unknown(Limit),
}

/// Checks that calls on one object are linearizable: searches for an order that `spec` allows, and
/// in which no call comes before another that had completed when it was invoked.
///
/// The times may come from one clock, or be numbers of events. If one call completes at the time at
/// which another is invoked, they overlap.
pub fn check_calls<S: Specification>(spec: &S, calls: &[TimedCallOf<S>], limits: &Limits) -> Order {
    let budget = Budget::new(limits);
    let (object, numbered) = Object::of_calls(spec.clone(), calls);
    // `None` lets the checker choose its algorithms.
    let mut judge = KeyChecker::new(&Arc::new(object), numbered, None);
    let progress = judge.decide_within(u64::MAX, &budget);
    let place = |call: u32| call as usize;
    let order = match progress {
        SearchStatus::Refuted => return Order::None(judge.blamed_call().map(place)),
        SearchStatus::Explained => judge.order(),
        SearchStatus::Paused => None,
    };
    // A search that succeeded has no order if its replay failed. The verdict is then unknown too.
    match order {
        Some(order) => Order::Found(order.into_iter().map(place).collect()),
        None => Order::Unknown(Limit {
            // The flag says that an order was found, but was wrong. `None`: no engine was forced.
            reason: unknown_reason(&budget, progress == SearchStatus::Explained, None),
            resource: budget.exhausted(),
            checked: 0,
        }),
    }
}
