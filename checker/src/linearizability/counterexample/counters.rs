//! Finds a small proof that the history of an object with a *count* is not linearizable. The count
//! is the value of a counter, or the version of a register that numbers its versions.
//!
//! The checker has refuted the history already, and has named a few calls, the *blamed* ones. The
//! last of them is the *violating* call. This file looks for one other call, its *partner*, that
//! shows what is wrong, in one of two ways:
//!
//! 1. The two responses contradict each other, such as two values of one version.
//! 2. The count that the violating call found is out of bounds. A bound is the count after the
//!    partner, plus the calls between the two. The bounds are those of [`crate::monitors::bounds`],
//!    which finds the violating call. This file computes them from their definition for a single
//!    pair, by visiting all other calls.
//!
//! The proof, or *evidence*, has two kinds of calls. The *needed* ones certainly took effect. The
//! *optional* ones may have taken effect between the pair, and could move the count towards the
//! value that was found. Even with all of them, that value is out of bounds.
//!
//! For example, `read -> 5`, `add 2` and `read -> 6` come in a row. After the first two, the count
//! is at least 7, so these three are the evidence. An `add -1` that overlaps them would lower the
//! bound to 6, and then they would prove nothing.
//!
//! In the code, a `u32` that stands for a call is its index in `calls`.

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

/// The values of `sign`. To test an upper bound, the code multiplies all counts and deltas by -1,
/// which turns it into a lower bound. So the comments below speak only of lower bounds.
const LOWER_BOUND: i128 = 1;
const UPPER_BOUND: i128 = -1;

/// Finds evidence made of the violating call, which is the last of `blamed`, and a partner that
/// contradicts or bounds it.
pub(crate) fn evidence_of_two(
    object: &Object,
    calls: &[Call],
    blamed: &[u32],
    budget: &Budget<'_>,
) -> Option<KeyEvidence> {
    find_conflict(object, calls, blamed).or_else(|| out_of_bounds(object, calls, blamed, budget))
}

/// Finds a blamed call that contradicts the violating one. The specification rules out both orders
/// of the two calls, so no other check is necessary.
fn find_conflict(object: &Object, calls: &[Call], blamed: &[u32]) -> Option<KeyEvidence> {
    // Calls with the same arguments and response have the same *class*. A call of unknown outcome
    // has no response that could contradict another.
    let class = |call: u32| {
        let call = &calls[call as usize];
        (!call.is_unknown()).then_some(call.class)
    };
    let (&violating, others) = blamed.split_last()?;
    let contradicts = |&other: &u32| {
        let classes = class(other).zip(class(violating));
        classes.is_some_and(|(one, other)| object.steps.contradict(one, other))
    };
    let other = others.iter().copied().rfind(contradicts)?;
    Some(KeyEvidence {
        needed: vec![other.min(violating), other.max(violating)],
        start: StartState::Anywhere,
        rechecked: Recheck::Holds,
        ..KeyEvidence::NONE
    })
}

/// Finds a partner after which the count of the violating call is out of bounds.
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

    // All calls of a class have the same effect on the count.
    let effect_of = |call: &Call| counting.effects[call.class as usize];
    let (&violating, others) = blamed.split_last()?;
    let check = BoundCheck {
        initial: counting.initial,
        effects_of_calls: calls.iter().map(effect_of).collect::<Option<_>>()?,
        calls,
        violating,
    };
    check.latest_pair(others, budget)
}

/// A call that may change the count between the partner and the violating call.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Shift {
    /// The call's delta, multiplied by `sign`.
    adds: i128,
    call: u32,
}

/// Searches for a partner that proves that the violating call found a count out of bounds.
struct BoundCheck<'a> {
    /// The count before the first call.
    initial: i128,
    calls: &'a [Call],
    /// For each call, the amount that it `adds`, and the count that it `leaves` behind, if its
    /// response reveals that.
    effects_of_calls: Vec<CountEffect>,
    violating: u32,
}

impl BoundCheck<'_> {
    /// Returns the evidence of the latest partner that has some. A partner must have completed
    /// before the violating call began, and must reveal the count. The candidates are the latest
    /// such calls and the `blamed` ones. If none works, the initial count is tried in their place.
    fn latest_pair(&self, blamed: &[u32], budget: &Budget<'_>) -> Option<KeyEvidence> {
        let violating = self.calls[self.violating as usize];
        let begun = self
            .calls
            .partition_point(|it| it.invoked < violating.invoked);
        let before = (0..begun as u32).filter(|&call| {
            self.count_after(call).is_some()
                && self.calls[call as usize].completed < violating.invoked
        });
        let mut partners: Vec<u32> = before.collect();
        // `!` inverts the bits of a key. That reverses the order, so the latest calls come first.
        sort_by_u64(&mut partners, |&call| {
            (!self.calls[call as usize].completed).into()
        });
        partners.truncate(PAIRS_MAX);
        partners.extend(blamed.iter().filter(|&&it| self.count_after(it).is_some()));
        sort_by_u64(&mut partners, |&call| (!call).into());

        // The partner `None` stands for the initial count.
        let partners = partners.into_iter().map(Some).chain([None]);
        let mut partners = partners.take_while(|_| budget.may_run());
        let try_pair = |partner, sign| self.try_pair(partner, sign, budget);
        partners.find_map(|partner| {
            try_pair(partner, LOWER_BOUND).or_else(|| try_pair(partner, UPPER_BOUND))
        })
    }

    /// Returns the count after a call, if the call completed and its response reveals the count.
    fn count_after(&self, call: u32) -> Option<i128> {
        let known = !self.calls[call as usize].is_unknown();
        self.effects_of_calls[call as usize]
            .leaves
            .filter(|_| known)
    }

    /// Returns the pair and the relevant calls between them, if the violating call found less than
    /// the lowest count that is possible after `partner`. Without a partner, the initial count sets
    /// the bound.
    fn try_pair(
        &self,
        partner: Option<u32>,
        sign: i128,
        budget: &Budget<'_>,
    ) -> Option<KeyEvidence> {
        let violating = self.calls[self.violating as usize];
        // Subtract the call's own delta to get the count that it found.
        let found = sign
            * (self.count_after(self.violating)?
                - self.effects_of_calls[self.violating as usize].adds);
        if partner
            .is_some_and(|partner| self.calls[partner as usize].completed >= violating.invoked)
        {
            return None;
        }

        let start =
            sign * partner.map_or(Some(self.initial), |partner| self.count_after(partner))?;
        // The count is lowest if only the certain raises happened, but all possible decreases.
        let mut bound = start
            + self
                .shifts(partner, sign)
                .map(|shift| shift.adds)
                .sum::<i128>();
        if bound <= found {
            return None;
        }

        // Leave out the smallest raises, as long as the bound is still violated without them.
        let (mut raises, decreases): (Vec<_>, Vec<_>) =
            self.shifts(partner, sign).partition(|shift| shift.adds > 0);
        sort_with(&mut raises, Ord::cmp);
        let mut needed: Vec<u32> = partner.into_iter().chain([self.violating]).collect();
        for Shift { adds, call } in raises {
            if bound - adds > found {
                bound -= adds;
            } else {
                needed.push(call);
            }
        }
        needed.sort_unstable();

        let optional: Vec<u32> = decreases.into_iter().map(|shift| shift.call).collect();
        Some(KeyEvidence {
            rechecked: self.recheck(partner, [&needed, &optional], budget),
            needed,
            optional,
            start: partner.map_or(StartState::Initial, |_| StartState::Anywhere),
            ..KeyEvidence::NONE
        })
    }

    /// Returns the calls that certainly raise the count between the pair, and those that may lower
    /// it there. A call of unknown outcome has a `completed` beyond all events, so it is never a
    /// certain raise.
    fn shifts(&self, partner: Option<u32>, sign: i128) -> impl Iterator<Item = Shift> {
        let violating = self.calls[self.violating as usize];
        let partner_call = partner.map(|partner| self.calls[partner as usize]);
        (0..).zip(self.calls).filter_map(move |(index, call)| {
            if index == self.violating || Some(index) == partner {
                return None;
            }

            let adds = sign * self.effects_of_calls[index as usize].adds;
            let began_after_partner =
                partner_call.is_none_or(|partner| partner.completed < call.invoked);
            let ended_before_partner =
                partner_call.is_some_and(|partner| call.completed < partner.invoked);
            let raises = adds > 0 && began_after_partner && call.completed < violating.invoked;
            let may_lower =
                adds < 0 && !ended_before_partner && call.invoked <= violating.completed;
            (raises || may_lower).then_some(Shift { adds, call: index })
        })
    }

    /// Checks the evidence independently, by trying all orders of its calls on a plain counter. The
    /// counter starts at the count after `partner`, so that call itself is left out.
    fn recheck(
        &self,
        partner: Option<u32>,
        [needed, optional]: [&[u32]; 2],
        budget: &Budget<'_>,
    ) -> Recheck {
        let initial = partner.and_then(|partner| self.count_after(partner));
        let needed = needed.iter().map(|&call| (call, true));
        let all = needed.chain(optional.iter().map(|&call| (call, false)));
        let to_order: Vec<_> = all.filter(|&(call, _)| Some(call) != partner).collect();
        let timed: Option<Vec<_>> = to_order
            .iter()
            .map(|&(call, _)| self.to_counter(call))
            .collect();
        let Some(timed) = timed else {
            // A plain counter cannot take these calls, so only the computed bound vouches for them.
            return Recheck::OutOfBounds;
        };

        let counter = Counter::from(initial.unwrap_or(self.initial));
        let (object, calls) = Object::of_calls(counter, &timed);
        let claimed = calls.into_iter().zip(to_order);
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
