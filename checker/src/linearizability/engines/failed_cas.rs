//! Completes the check of a register in which every value is written once. The module `zones` has
//! ordered all calls except the *avoiding* ones, and this file inserts those. An avoiding call,
//! like a failed cas, is possible in every state except one.
//!
//! A *spare* write has an unknown outcome, and no call read its value. It is not in the order, but
//! can be inserted just before another write, to give the register a harmless value for a while.
//!
//! The avoiding calls are inserted in order of invocation, each as early as possible, because this
//! leaves more room for later ones. `find_room` tries these steps:
//!
//! 1. Take the first position that real time allows, and at which the register has another value.
//! 2. If that is too late, insert a spare write, and put the call after it.
//! 3. If an earlier avoiding call forces this one to be so late, move that call back, and retry.
//! 4. If the avoided value was there before the call began, and is seen after it ended, the call is
//!    refuted, because a value that is written once cannot return. Any other failure proves
//!    nothing: another order may have room for the call.
//!
//! ```text
//! write 1               |--|
//! write 7, unknown      |---------------------------
//! write 2                    |-----------------|
//! A: cas 1>9 -> false           |---|
//! B: cas 2>9 -> false                  |---|
//! read -> 2                                       |--|
//! ```
//!
//! Here A is first inserted after `write 2`. B must follow A, and would then find 2. So step 3
//! inserts `write 7` before `write 2`, and moves A there. The result is `write 1`, `write 7`, A, B,
//! `write 2`.
//!
//! A *gap* is the room between two calls of the order. It has a position for avoiding calls on each
//! side of its spare write.

mod gaps;

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::{FxHashMap, FxHashSet};

use self::gaps::{
    Gaps, InsertPos, after_spare, before_spare, gap_of, is_after_spare, last_gap_before,
};
use super::zones::NoOrder;
use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::Effect;

/// The size in bytes of an inserted call in all lists.
const INSERTED_BYTES: usize =
    size_of::<InsertedCall>() + 4 * size_of::<usize>() + size_of::<(InsertPos, u32)>();

/// An order of the other calls, with the avoiding calls that have been inserted so far.
pub(super) struct CasInserter<'a> {
    object: &'a Object,
    /// All calls, in order of invocation. Elsewhere, a call is an index into this list.
    calls: &'a [Call],
    /// The calls that `zones` has ordered.
    order: Vec<u32>,
    gaps: Gaps,
    /// The spare writes that were not inserted. The earliest is last, so that `pop` returns it.
    spare: Vec<u32>,
    /// The spare write that was inserted in each gap.
    spare_in_gap: FxHashMap<u32, u32>,
    /// The avoiding calls that have a position so far.
    inserted_calls: Vec<InsertedCall>,
}

struct InsertedCall {
    call: u32,
    position: InsertPos,
    /// True if the register had the avoided value at the call's earliest position, so that the call
    /// waited for the next change.
    waited: bool,
}

/// The inserted calls that constrain the next call. Each is an index into `inserted_calls`.
#[derive(Default)]
struct Predecessors {
    /// The calls that may still be open, by completion.
    open: BinaryHeap<Reverse<(u32, usize)>>,
    /// The calls that completed before the next one began.
    finished: Vec<usize>,
    /// The last position of the calls in `finished`. The next call cannot come before it.
    bound: InsertPos,
}

impl Predecessors {
    /// Moves the calls that completed before `invoked` from `open` to `finished`.
    fn advance_to(&mut self, invoked: u32, inserted_calls: &[InsertedCall]) {
        while let Some(&Reverse((completed, index))) = self.open.peek()
            && completed < invoked
        {
            self.open.pop();
            self.finished.push(index);
            self.bound = self.bound.max(inserted_calls[index].position);
        }
    }
}

impl<'a> CasInserter<'a> {
    /// Prepares the insertion. `order` contains all other calls that must have taken effect.
    /// Returns `None` if the specification does not allow that order.
    pub(super) fn new(
        object: &'a Object,
        calls: &'a [Call],
        order: Vec<u32>,
        mut spare: Vec<u32>,
    ) -> Option<Self> {
        let gaps = Gaps::new(object, calls, &order)?;

        // Keep only the spare writes whose value no call avoids.
        let avoided = avoided_states(object, calls);
        spare.retain(|&call| {
            let written = object.effect(calls[call as usize].class).leaves();
            written.is_some_and(|state| !avoided.contains(&state))
        });
        spare.reverse();

        Some(CasInserter {
            object,
            calls,
            order,
            gaps,
            spare,
            spare_in_gap: FxHashMap::default(),
            inserted_calls: Vec::new(),
        })
    }

    /// Inserts all avoiding calls, and returns the complete order.
    pub(super) fn insert_all(mut self, limiter: &mut Limiter<'_>) -> Result<Vec<u32>, NoOrder> {
        if !limiter.reserve(self.bytes()) {
            return Err(NoOrder::Undecided);
        }

        let mut predecessors = Predecessors::default();
        for (number, call) in (0..).zip(self.calls) {
            let Effect::Avoid(avoided) = self.object.effect(call.class) else {
                continue;
            };
            predecessors.advance_to(call.invoked, &self.inserted_calls);
            let inserted = self.find_room(number, avoided, &mut predecessors, limiter)?;
            predecessors
                .open
                .push(Reverse((call.completed, self.inserted_calls.len())));
            self.inserted_calls.push(inserted);
        }
        Ok(self.into_order())
    }

    /// Finds the first position for a call, by the steps in the module's description.
    fn find_room(
        &mut self,
        call: u32,
        avoided: StateId,
        predecessors: &mut Predecessors,
        limiter: &mut Limiter<'_>,
    ) -> Result<InsertedCall, NoOrder> {
        let (first_gap, last_gap) = self.gaps.allowed_for(self.calls[call as usize]);
        loop {
            if !limiter.allows(|| self.inserted_calls.len() * INSERTED_BYTES) {
                return Err(NoOrder::Undecided);
            }

            // Step 1.
            let earliest = predecessors.bound.max(before_spare(first_gap));
            let possible = self.possible_from(earliest, avoided);
            let waited = possible > earliest;
            let at_position = |position| InsertedCall {
                call,
                position,
                waited,
            };
            if gap_of(possible) <= last_gap {
                return Ok(at_position(possible));
            }

            // Step 2. A spare write fits only into the last gap with the avoided value. In an
            // earlier gap, it would hide that value from a read that follows.
            if waited && last_gap_before(possible) == last_gap && self.add_spare(last_gap, call) {
                return Ok(at_position(after_spare(last_gap)));
            }

            let is_held_up_by_predecessor = predecessors.bound > before_spare(first_gap);
            if !is_held_up_by_predecessor {
                return Err(self.reason_for_failure(call, last_gap, possible));
            }

            // Step 3.
            self.move_predecessors(predecessors)?;
        }
    }

    /// Step 4, for a call that finds the avoided value in every gap that real time allows. The
    /// register had that value before the call began, and loses it just before `possible`.
    fn reason_for_failure(&self, call: u32, last_gap: u32, possible: InsertPos) -> NoOrder {
        // The call that follows `last_gap` began after this call ended. It saw the avoided value if
        // it is a read or a cas.
        let next_call_keeps_value = last_gap_before(possible) > last_gap;
        let next_call_needs_value = !self.is_before_write(last_gap);
        if next_call_keeps_value || next_call_needs_value {
            return NoOrder::Refuted(Some(call));
        }
        NoOrder::Undecided
    }

    /// Moves all predecessors that are at the bound to an earlier position, and lowers the bound.
    /// Gives up if one cannot move.
    fn move_predecessors(&mut self, predecessors: &mut Predecessors) -> Result<(), NoOrder> {
        for &index in &predecessors.finished {
            let is_at_bound = self.inserted_calls[index].position == predecessors.bound;
            if is_at_bound && !self.move_earlier(index) {
                return Err(NoOrder::Undecided);
            }
        }

        let positions = predecessors
            .finished
            .iter()
            .map(|&index| self.inserted_calls[index].position);
        predecessors.bound = positions.max().unwrap_or(0);
        Ok(())
    }

    fn bytes(&self) -> usize {
        (self.order.capacity() + self.spare.capacity()) * size_of::<u32>() + self.gaps.bytes()
    }

    /// Returns the first position from `from` on at which the register does not have the avoided
    /// value.
    fn possible_from(&self, from: InsertPos, avoided: StateId) -> InsertPos {
        let gap = gap_of(from);
        // No call avoids the value of a spare write.
        if is_after_spare(from) || self.gaps.states[gap as usize] != avoided {
            return from;
        }

        // The call waits for the next change, or for a spare write that was inserted just before
        // it.
        let changed_gap = self.gaps.changes[gap as usize];
        if self.spare_in_gap.contains_key(&(changed_gap - 1)) {
            return after_spare(changed_gap - 1);
        }
        before_spare(changed_gap)
    }

    /// Moves a call that waited for a change into the previous gap, after a spare write. Returns
    /// whether that was possible.
    fn move_earlier(&mut self, index: usize) -> bool {
        let InsertedCall {
            call,
            position,
            waited,
        } = self.inserted_calls[index];
        if !waited || is_after_spare(position) {
            return false;
        }

        let previous_gap = gap_of(position) - 1;
        if !self.add_spare(previous_gap, call) {
            return false;
        }
        self.inserted_calls[index].position = after_spare(previous_gap);
        true
    }

    /// Returns whether `call` can come after a spare write in this gap. Inserts such a write if
    /// necessary and possible.
    fn add_spare(&mut self, gap: u32, call: u32) -> bool {
        if self.spare_in_gap.contains_key(&gap) {
            return true;
        }

        // A spare write never completes. So if it began no later than `call`, real time allows it
        // directly before `call`.
        let invoked = |it: u32| self.calls[it as usize].invoked;
        let began_in_time = |spare: &u32| invoked(*spare) <= invoked(call);
        if !self.is_before_write(gap) || !self.spare.last().is_some_and(began_in_time) {
            return false;
        }
        let spare = self.spare.pop();
        spare.is_some_and(|spare| self.spare_in_gap.insert(gap, spare).is_none())
    }

    /// Returns whether a plain write, or nothing, follows this gap. Only then may the gap change
    /// the value, because a read or a cas would need the old one.
    fn is_before_write(&self, gap: u32) -> bool {
        self.order.get(gap as usize).is_none_or(|&call| {
            let effect = self.object.effect(self.calls[call as usize].class);
            matches!(effect, Effect::Replace(_))
        })
    }

    fn into_order(self) -> Vec<u32> {
        let mut avoiding: Vec<(InsertPos, u32)> = self
            .inserted_calls
            .iter()
            .map(|it| (it.position, it.call))
            .collect();
        avoiding.sort_unstable();
        let mut avoiding = avoiding.into_iter().peekable();

        let mut whole = Vec::with_capacity(self.calls.len());
        for gap in 0..=self.order.len() as u32 {
            while let Some((_, call)) = avoiding.next_if(|&(at, _)| at == before_spare(gap)) {
                whole.push(call);
            }
            whole.extend(self.spare_in_gap.get(&gap));
            while let Some((_, call)) = avoiding.next_if(|&(at, _)| at == after_spare(gap)) {
                whole.push(call);
            }
            whole.extend(self.order.get(gap as usize));
        }
        whole
    }
}

fn avoided_states(object: &Object, calls: &[Call]) -> FxHashSet<StateId> {
    let avoided = calls
        .iter()
        .filter_map(|call| match object.effect(call.class) {
            Effect::Avoid(state) => Some(state),
            _ => None,
        });
    avoided.collect()
}
