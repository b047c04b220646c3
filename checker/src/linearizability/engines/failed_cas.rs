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
//! # Gaps and positions
//!
//! The *gap* g lies just before `order[g]`. It may receive one spare write, so it has two
//! *positions* for avoiding calls: 2g before that write, and 2g + 1 after it.
//!
//! ```text
//! |     gap 0     |          |     gap 1     |          |     gap 2     |
//!   0  (spare)  1   order[0]   2  (spare)  3   order[1]   4  (spare)  5
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::zones::NoOrder;
use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::Effect;

/// The position of an avoiding call.
type InsertPos = u32;

fn before_spare(gap: u32) -> InsertPos {
    2 * gap
}

fn after_spare(gap: u32) -> InsertPos {
    2 * gap + 1
}

fn gap_of(position: InsertPos) -> u32 {
    position / 2
}

fn is_after_spare(position: InsertPos) -> bool {
    position % 2 == 1
}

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
    /// For each index into `order`, the earliest completion from there on. The list is sorted.
    earliest_ends: Vec<u32>,
    /// For each index into `order`, the latest invocation up to there. The list is sorted.
    latest_starts: Vec<u32>,
    /// The value of the register in each gap, before any spare write.
    states: Vec<StateId>,
    /// For each gap, the next gap with another value.
    changes: Vec<u32>,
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
        let ordered = order.iter().map(|&call| calls[call as usize]);
        let earliest_ends = suffix_minima(ordered.clone().map(|call| call.completed).collect());
        let latest_starts = prefix_maxima(ordered.clone().map(|call| call.invoked).collect());

        let mut states = vec![object.initial];
        for call in ordered {
            states.push(object.step(call.class, *states.last()?)?);
        }
        let changes = next_changes(&states);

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
            earliest_ends,
            latest_starts,
            states,
            changes,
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
        // Real time allows the gaps from `first_gap` to `last_gap`. The call just before these
        // completed before this one began. The call just after them began after this one ended.
        let Call {
            invoked, completed, ..
        } = self.calls[call as usize];
        let first_gap = self.earliest_ends.partition_point(|&other| other < invoked) as u32;
        let last_gap = self
            .latest_starts
            .partition_point(|&other| other <= completed) as u32;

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

            // Step 2. If the call waited, the avoided value lasts until just before `possible`. A
            // spare write fits only into the last gap with that value. In an earlier gap, it would
            // hide the value from a read that follows.
            let last_avoided_gap = gap_of(possible.saturating_sub(1));
            if waited && last_avoided_gap == last_gap && self.add_spare(last_gap, call) {
                return Ok(at_position(after_spare(last_gap)));
            }

            let is_held_up_by_predecessor = predecessors.bound > before_spare(first_gap);
            if !is_held_up_by_predecessor {
                // Step 4. The register has the avoided value from `first_gap` to `last_gap`, so it
                // had it before this call began. The call `order[last_gap]` began after this one
                // ended. That later call has seen the value if it leaves the value in place, as a
                // read does. It has also seen the value if it is a cas, and not a plain write.
                let is_seen_later = last_avoided_gap > last_gap || !self.is_before_write(last_gap);
                if is_seen_later {
                    return Err(NoOrder::Refuted(Some(call)));
                }
                return Err(NoOrder::Undecided);
            }

            // Step 3.
            self.move_predecessors(predecessors)?;
        }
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
        let ends = self.earliest_ends.capacity() + self.latest_starts.capacity();
        let states = self.states.capacity() + self.changes.capacity();
        (self.order.capacity() + ends + states + self.spare.capacity()) * size_of::<u32>()
    }

    /// Returns the first position from `from` on at which the register does not have the avoided
    /// value.
    fn possible_from(&self, from: InsertPos, avoided: StateId) -> InsertPos {
        let gap = gap_of(from);
        // No call avoids the value of a spare write.
        if is_after_spare(from) || self.states[gap as usize] != avoided {
            return from;
        }

        // The call waits for the next change, or for a spare write that was inserted just before
        // it.
        let changed_gap = self.changes[gap as usize];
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
        if !waited || is_after_spare(position) || !self.add_spare(gap_of(position) - 1, call) {
            return false;
        }
        self.inserted_calls[index].position -= 1;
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

/// Replaces each number by the smallest one from there on.
fn suffix_minima(mut numbers: Vec<u32>) -> Vec<u32> {
    for index in (1..numbers.len()).rev() {
        numbers[index - 1] = numbers[index - 1].min(numbers[index]);
    }
    numbers
}

/// Replaces each number by the largest one up to there.
fn prefix_maxima(mut numbers: Vec<u32>) -> Vec<u32> {
    for index in 1..numbers.len() {
        numbers[index] = numbers[index].max(numbers[index - 1]);
    }
    numbers
}

/// Returns, for each gap, the next gap with another state, or the number of gaps if there is none.
fn next_changes(states: &[StateId]) -> Vec<u32> {
    let mut changes: Vec<u32> = (1..=states.len() as u32).collect();
    for index in (1..states.len()).rev() {
        if states[index - 1] == states[index] {
            changes[index - 1] = changes[index];
        }
    }
    changes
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
