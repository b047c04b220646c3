//! Checks the evidence of a refutation independently, by trying all orders.
//!
//! This file implements only the definition: it uses the calls, and the specification's result for
//! one call in one state. It shares no code and no optimisations with the engines, so that it
//! cannot repeat their mistakes. The price is that it supports only a few calls.
//!
//! For example, the evidence is `write 1`, `write 2` and `read -> 1` in a row. It holds if all
//! three are needed. If `write 2` is optional, the other two are an order, and the evidence fails.

use rustc_hash::FxHashSet;

use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;

/// The maximum number of calls. A set of calls is a `u128`, with one bit for each.
pub(crate) const CALLS_MAX: usize = 128;
/// The maximum number of attempts to place a call.
const TRIES_MAX: u64 = 1 << 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EvidenceCall {
    pub(crate) call: Call,
    /// True if every order must contain the call. Other calls are optional.
    pub(crate) needed: bool,
}

/// The result of the independent check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recheck {
    /// The evidence holds: its calls have no order.
    Holds,
    /// The evidence is wrong: its calls have an order.
    Fails,
    /// There are too many calls or orders to try them all.
    TooLarge,
    /// Like `TooLarge`, but the object is a counter, and a count that it returned is lower or
    /// higher than the adds allow. That sum covered all calls, so the evidence still refutes the
    /// history.
    OutOfBounds,
    /// The check reached a limit of time or memory.
    LimitMet,
}

/// Checks that these calls have no order from any of the states `starts`. An order contains all
/// needed calls and any optional ones, and no call comes after one that was invoked after its
/// completion.
///
/// Evidence from the middle of a history may begin in any state, so `starts` has one for each that
/// the calls can distinguish.
pub(crate) fn recheck(
    object: &Object,
    calls: &[EvidenceCall],
    starts: &[StateId],
    limiter: &mut Limiter<'_>,
) -> Recheck {
    if calls.len() > CALLS_MAX {
        return Recheck::TooLarge;
    }

    let bounds = calls.iter().map(|next| CallBounds {
        before: subset(calls, |other| {
            other.needed && other.call.completed < next.call.invoked
        }),
        after: subset(calls, |other| next.call.completed < other.call.invoked),
    });
    let mut search = BruteForce {
        object,
        limiter,
        calls,
        bounds: bounds.collect(),
        needed: subset(calls, |call| call.needed),
        seen: FxHashSet::default(),
        left: TRIES_MAX,
    };

    for &start in starts {
        match search.has_order(0, start) {
            Some(false) => {}
            Some(true) => return Recheck::Fails,
            // If attempts are left, it was the limiter that stopped the search.
            None if search.left > 0 => return Recheck::LimitMet,
            None => return Recheck::TooLarge,
        }
    }
    Recheck::Holds
}

/// Returns the calls that satisfy `is_member`, as a bit set.
fn subset(calls: &[EvidenceCall], is_member: impl Fn(&EvidenceCall) -> bool) -> u128 {
    let members = (0..).zip(calls).filter(|(_, call)| is_member(call));
    members.fold(0, |set, (place, _)| set | 1 << place)
}

/// The calls that must come before and after a given call, as bit sets.
struct CallBounds {
    /// The needed calls that completed before the call's invocation.
    before: u128,
    /// The calls that were invoked after the call's completion.
    after: u128,
}

struct BruteForce<'a, 'b> {
    object: &'a Object,
    limiter: &'a mut Limiter<'b>,
    calls: &'a [EvidenceCall],
    bounds: Vec<CallBounds>,
    needed: u128,
    /// The visited sets of placed calls, with the resulting states.
    seen: FxHashSet<(u128, StateId)>,
    /// The number of attempts that remain.
    left: u64,
}

impl BruteForce<'_, '_> {
    /// Returns whether the calls that are not `placed` can follow `state`, or `None` if a limit was
    /// reached.
    fn has_order(&mut self, placed: u128, state: StateId) -> Option<bool> {
        if self.needed & !placed == 0 {
            return Some(true);
        }
        if !self.seen.insert((placed, state)) {
            return Some(false);
        }

        for (place, next) in self.calls.iter().enumerate() {
            let CallBounds { before, after } = self.bounds[place];
            // Skip a call that is placed already, that still waits for a needed call, or that a
            // later call has overtaken.
            if placed >> place & 1 == 1 || before & !placed != 0 || after & placed != 0 {
                continue;
            }

            self.left = self.left.checked_sub(1)?;
            // Report no memory of its own: `TRIES_MAX` keeps this search small.
            if !self.limiter.allows(|| 0) {
                return None;
            }

            let Some(left) = self.object.step_as_specified(next.call.class, state) else {
                continue;
            };
            if self.has_order(placed | 1 << place, left)? {
                return Some(true);
            }
        }
        Some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::{Register, RegisterCall, RegisterReturn, TimedCall};

    fn recheck_all(object: &Object, calls: &[EvidenceCall], starts: &[StateId]) -> Recheck {
        recheck(object, calls, starts, &mut Limiter::none())
    }

    fn writes_and_a_read(writes: u8, seen: u8) -> (Object, Vec<EvidenceCall>) {
        let write = |value: u8| TimedCall {
            call: RegisterCall::Write(value),
            invoked: value.into(),
            completed: Some((200, RegisterReturn::Done)),
        };
        let read = TimedCall {
            call: RegisterCall::Read,
            invoked: 201,
            completed: Some((202, RegisterReturn::Value(seen))),
        };
        let calls: Vec<_> = (1..=writes).map(write).chain([read]).collect();
        let (object, calls) = Object::of_calls(Register { initial: 0 }, &calls);
        let claimed = calls
            .into_iter()
            .map(|call| EvidenceCall { call, needed: true });
        (object, claimed.collect())
    }

    #[test]
    fn evidence_that_has_an_order_fails() {
        let (object, mut calls) = writes_and_a_read(2, 1);
        assert_eq!(recheck_all(&object, &calls, &[0]), Recheck::Fails);
        // After the other write has moved, there is no order.
        calls[1].call.invoked = 201;
        calls[1].call.completed = 201;
        calls[2].call.invoked = 202;
        assert_eq!(recheck_all(&object, &calls, &[0]), Recheck::Holds);
        calls[1].needed = false;
        assert_eq!(recheck_all(&object, &calls, &[0]), Recheck::Fails);
    }

    #[test]
    fn every_start_counts() {
        let (object, calls) = writes_and_a_read(0, 0);
        assert_eq!(recheck_all(&object, &calls, &[0]), Recheck::Fails);
        let (object, calls) = writes_and_a_read(0, 1);
        assert_eq!(
            recheck_all(&object, &calls, &[object.initial]),
            Recheck::Holds
        );
        let seen = 1;
        assert_eq!(recheck_all(&object, &calls, &[0, seen]), Recheck::Fails);
    }

    #[test]
    fn too_many_orders_are_not_tried() {
        for writes in [30, 140] {
            let (object, calls) = writes_and_a_read(writes, 0);
            assert_eq!(recheck_all(&object, &calls, &[0]), Recheck::TooLarge);
        }
    }
}
