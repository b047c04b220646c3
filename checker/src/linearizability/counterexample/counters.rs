//! Finds a small proof that the history of an object that counts is not linearizable. Such an
//! object is a counter, or a register that numbers its versions. Two responses, and the calls
//! between them, are enough.
//!
//! Either the two responses contradict each other, such as two values of one version. Or the second
//! is out of bounds after the first, given the calls between them that must have changed the
//! number. The bounds are those of [`crate::monitors::bounds`], which finds the violating call.
//! This file computes them from their definition for a single pair, by visiting all other calls.
//!
//! The proof, or *evidence*, has two kinds of calls. The *needed* ones certainly took effect. The
//! *optional* ones may have taken effect between the two responses, and could move the number
//! towards the value that was seen. Even with all of them, the second response is out of bounds.
//!
//! For example, `read -> 5`, `add 2` and `read -> 6` come in a row. After the first two, the number
//! is at least 7, so these three are the evidence. An `add -1` that overlaps them would lower the
//! bound to 6, and then they would prove nothing.

use super::certificate::{EvidenceCall, Recheck, recheck};
use super::evidence::KeyEvidence;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::engines::subhistory::StartState;
use crate::monitors::bounds::Operation as CountEffect;
use crate::sort::{sort_by_u64, sort_with};
use crate::specification::TimedCall;
use crate::specification::counter::{AddResult, Counter, CounterCall, CounterReturn};

/// The number of earlier calls that are tried as the violating call's partner, latest first.
const PAIRS_MAX: usize = 64;

/// Finds evidence made of the last `blamed` call, and another call that contradicts or bounds it.
/// The `blamed` calls are those that the checker named when it refuted the history.
pub(crate) fn evidence_of_two(
    object: &Object,
    calls: &[Call],
    blamed: &[u32],
    budget: &Budget<'_>,
) -> Option<KeyEvidence> {
    find_conflict(object, calls, blamed).or_else(|| out_of_bounds(object, calls, blamed, budget))
}

/// Finds a blamed call that contradicts the last one. The specification rules out both orders of
/// the two calls, so no other check is necessary.
fn find_conflict(object: &Object, calls: &[Call], blamed: &[u32]) -> Option<KeyEvidence> {
    let class = |call: u32| {
        let call = &calls[call as usize];
        (!call.is_unknown()).then_some(call.class)
    };
    let (&last, others) = blamed.split_last()?;
    let contradicts = |&other: &u32| {
        let classes = class(other).zip(class(last));
        classes.is_some_and(|(one, other)| object.steps.contradict(one, other))
    };
    let other = others.iter().copied().rfind(contradicts)?;
    Some(KeyEvidence {
        needed: vec![other.min(last), other.max(last)],
        start: StartState::Anywhere,
        rechecked: Recheck::Holds,
        ..KeyEvidence::NONE
    })
}

/// Finds a call after which the count of the last blamed call is out of bounds.
fn out_of_bounds(
    object: &Object,
    calls: &[Call],
    blamed: &[u32],
    budget: &Budget<'_>,
) -> Option<KeyEvidence> {
    if !budget.may_run() {
        return None;
    }
    let counting = object.steps.count_effects()?;

    // Reserve the memory for the lists below, and give up if that exceeds the limit.
    let mut share = budget.share();
    let bytes = counting.effects.len() * size_of::<Option<CountEffect>>()
        + calls.len() * (size_of::<CountEffect>() + 2 * size_of::<Shift>());
    if !share.resize(bytes) {
        return None;
    }

    // Calls with the same arguments and response have the same *class*, and so the same effect.
    let effect_of = |call: &Call| counting.effects[call.class as usize];
    let (&last, others) = blamed.split_last()?;
    let bounds = BoundCheck {
        initial: counting.initial,
        effects_of_calls: calls.iter().map(effect_of).collect::<Option<_>>()?,
        calls,
        last,
    };
    bounds.latest_pair(others, budget)
}

/// A call that moves the number between the two calls of a pair.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Shift {
    /// The call's delta, multiplied by the sign of the bound, so that every bound is a lower bound.
    adds: i128,
    call: u32,
}

/// Searches for a call that proves that the count seen by the call `last` is out of bounds.
struct BoundCheck<'a> {
    initial: i128,
    calls: &'a [Call],
    /// For each call, the amount that it `adds`, and the count that it `leaves` behind, if its
    /// response reveals that.
    effects_of_calls: Vec<CountEffect>,
    last: u32,
}

impl BoundCheck<'_> {
    /// Finds the latest call that proves that `last` is out of bounds. Tries the `blamed` calls and
    /// the latest completed calls, and finally the initial value.
    fn latest_pair(&self, blamed: &[u32], budget: &Budget<'_>) -> Option<KeyEvidence> {
        let last = self.calls[self.last as usize];
        let begun = self.calls.partition_point(|it| it.invoked < last.invoked);
        let before = (0..begun as u32).filter(|&call| {
            self.value_after(call).is_some() && self.calls[call as usize].completed < last.invoked
        });
        let mut partners: Vec<u32> = before.collect();
        // Negating a key sorts in descending order, so the latest calls come first.
        sort_by_u64(&mut partners, |&call| {
            (!self.calls[call as usize].completed).into()
        });
        partners.truncate(PAIRS_MAX);
        partners.extend(blamed.iter().filter(|&&it| self.value_after(it).is_some()));
        sort_by_u64(&mut partners, |&call| (!call).into());

        // `None` stands for the initial value.
        let partners = partners.into_iter().map(Some).chain([None]);
        let mut partners = partners.take_while(|_| budget.may_run());
        let try_pair = |first, sign| self.try_pair(first, sign, budget);
        // The sign 1 tests a lower bound, and -1 an upper bound.
        partners.find_map(|first| try_pair(first, 1).or_else(|| try_pair(first, -1)))
    }

    /// Returns the count after a call, if the call completed and its response reveals the count.
    fn value_after(&self, call: u32) -> Option<i128> {
        let known = !self.calls[call as usize].is_unknown();
        self.effects_of_calls[call as usize]
            .leaves
            .filter(|_| known)
    }

    /// Returns the pair and the relevant calls between them, if `last` is out of bounds. Without
    /// `first`, the initial value sets the bound. `sign` is 1 for a lower bound, and -1 for an
    /// upper bound.
    fn try_pair(&self, first: Option<u32>, sign: i128, budget: &Budget<'_>) -> Option<KeyEvidence> {
        let last = self.calls[self.last as usize];
        // Subtract the call's own delta to get the count that it found.
        let found =
            sign * (self.value_after(self.last)? - self.effects_of_calls[self.last as usize].adds);
        if first.is_some_and(|first| self.calls[first as usize].completed >= last.invoked) {
            return None;
        }

        let start = sign * first.map_or(Some(self.initial), |first| self.value_after(first))?;
        // `last` must have found at least `bound`.
        let mut bound = start
            + self
                .shifts(first, sign)
                .map(|shift| shift.adds)
                .sum::<i128>();
        if bound <= found {
            return None;
        }

        // Leave out the smallest raises, as long as the bound is still violated without them.
        let (mut raises, lowers): (Vec<_>, Vec<_>) =
            self.shifts(first, sign).partition(|shift| shift.adds > 0);
        sort_with(&mut raises, Ord::cmp);
        let mut needed: Vec<u32> = first.into_iter().chain([self.last]).collect();
        for Shift { adds, call } in raises {
            if bound - adds > found {
                bound -= adds;
            } else {
                needed.push(call);
            }
        }
        needed.sort_unstable();

        let optional: Vec<u32> = lowers.into_iter().map(|shift| shift.call).collect();
        Some(KeyEvidence {
            rechecked: self.recheck(first, [&needed, &optional], budget),
            needed,
            optional,
            start: first.map_or(StartState::Initial, |_| StartState::Anywhere),
            ..KeyEvidence::NONE
        })
    }

    /// Returns the calls between the pair that certainly raise the number, and those that may lower
    /// it.
    fn shifts(&self, first: Option<u32>, sign: i128) -> impl Iterator<Item = Shift> {
        let last = self.calls[self.last as usize];
        let first_call = first.map(|first| self.calls[first as usize]);
        (0..).zip(self.calls).filter_map(move |(number, call)| {
            if number == self.last || Some(number) == first {
                return None;
            }

            let adds = sign * self.effects_of_calls[number as usize].adds;
            let began_after_first = first_call.is_none_or(|first| first.completed < call.invoked);
            let ended_before_first = first_call.is_some_and(|first| call.completed < first.invoked);
            let raises = adds > 0 && began_after_first && call.completed < last.invoked;
            let may_lower = adds < 0 && !ended_before_first && call.invoked <= last.completed;
            (raises || may_lower).then_some(Shift { adds, call: number })
        })
    }

    /// Checks the evidence by trying all orders on a plain counter, which starts at the count after
    /// `first`.
    fn recheck(
        &self,
        first: Option<u32>,
        [needed, optional]: [&[u32]; 2],
        budget: &Budget<'_>,
    ) -> Recheck {
        let initial = first.and_then(|first| self.value_after(first));
        let needed = needed.iter().map(|&call| (call, true));
        let all = needed.chain(optional.iter().map(|&call| (call, false)));
        let later: Vec<_> = all.filter(|&(call, _)| Some(call) != first).collect();
        let timed: Option<Vec<_>> = later
            .iter()
            .map(|&(call, _)| self.to_counter(call))
            .collect();
        let Some(timed) = timed else {
            return Recheck::OutOfBounds;
        };

        let counter = Counter::from(initial.unwrap_or(self.initial));
        let (object, calls) = Object::of_calls(counter, &timed);
        let claimed = calls.into_iter().zip(later);
        let claimed = claimed.map(|(call, (_, needed))| EvidenceCall { call, needed });
        let claimed: Vec<EvidenceCall> = claimed.collect();

        let rechecked = budget.with_limiter(&object, |limiter| {
            recheck(&object, &claimed, &[object.initial], limiter)
        });
        match rechecked {
            // There are too many orders to try, but the computed bound still refutes the history.
            Recheck::TooLarge => Recheck::OutOfBounds,
            other => other,
        }
    }

    /// Converts a call to an add on a plain counter. Returns `None` if its delta does not fit in an
    /// `i64`.
    fn to_counter(&self, call: u32) -> Option<TimedCall<CounterCall, CounterReturn>> {
        let timed = self.calls[call as usize];
        let CountEffect { adds, leaves } = self.effects_of_calls[call as usize];
        let delta = i64::try_from(adds).ok()?;
        let returned = leaves.map_or(CounterReturn::Done, CounterReturn::Value);
        Some(TimedCall {
            call: CounterCall::Add {
                delta,
                tells: AddResult::After,
            },
            invoked: timed.invoked,
            completed: (!timed.is_unknown()).then_some((timed.completed, returned)),
        })
    }
}
