//! Inserts *avoiding* calls into an order of all other calls, if every value is written once. An
//! avoiding call, like a failed cas, is possible in every state except one. An *unseen* write is
//! one whose value no call reads.
//!
//! Each call is inserted as early as possible, in the order of invocation, because this leaves more
//! room for later ones. An earlier call that is in the way may move towards the start: an unseen
//! write with unknown outcome can be inserted just before the next write, and the call after it.
//!
//! A call is refuted if the value that it avoids was present before it began and is seen after it
//! ended, because a value that is written once cannot return. Otherwise, a call without room proves
//! nothing: another order may have room for it.
//!
//! For example, the failed cas below fits after `write 3`. Without that write, and with a later
//! read of 1, the register held 1 all the time, and the cas is refuted.
//!
//! ```text
//! write 1             |---|
//! cas 1>2 -> false           |---------|
//! write 3                       |---|
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::zones::NoOrder;
use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::Effect;

/// The position of an inserted call: twice the number of ordered calls before it, plus one if it
/// follows an inserted unseen write.
type InsertPos = u32;

/// The size in bytes of an inserted call in all lists.
const INSERTED_BYTES: usize =
    size_of::<InsertedCall>() + 4 * size_of::<usize>() + size_of::<(InsertPos, u32)>();

/// An order of the other calls, with the avoiding calls that have been inserted so far.
pub(super) struct CasInserter<'a> {
    object: &'a Object,
    calls: &'a [Call],
    order: Vec<u32>,
    /// For each position, the earliest completion from there on. It grows with the position.
    completed: Vec<u32>,
    /// For each position, the latest invocation up to there. It grows with the position.
    invoked: Vec<u32>,
    /// The value of the register at each position.
    states: Vec<StateId>,
    /// For each position, the position of the next change of the value.
    changes: Vec<u32>,
    /// The unseen writes that were not inserted, last invocation first.
    spare: Vec<u32>,
    /// The unseen write that was inserted at each position.
    inserted: FxHashMap<u32, u32>,
    placed: Vec<InsertedCall>,
}

struct InsertedCall {
    call: u32,
    place: InsertPos,
    /// True if the avoided value was present when the call began, so the call waited for the next
    /// change.
    waited: bool,
}

/// The inserted calls that constrain the next call. Each is an index into `placed`.
#[derive(Default)]
struct Predecessors {
    /// The calls that may still be open, by completion.
    open: BinaryHeap<Reverse<(u32, usize)>>,
    /// The calls that completed before the next one began.
    over: Vec<usize>,
    /// The last position of the calls in `over`. The next call cannot come before it.
    bound: InsertPos,
}

impl Predecessors {
    /// Moves the calls that completed before `invoked` from `open` to `over`.
    fn advance_to(&mut self, invoked: u32, placed: &[InsertedCall]) {
        while let Some(&Reverse((completed, index))) = self.open.peek()
            && completed < invoked
        {
            self.open.pop();
            self.over.push(index);
            self.bound = self.bound.max(placed[index].place);
        }
    }
}

impl<'a> CasInserter<'a> {
    /// Prepares the insertion. `order` contains all other calls that must have taken effect, and
    /// `spare` the remaining writes.
    pub(super) fn new(
        object: &'a Object,
        calls: &'a [Call],
        order: Vec<u32>,
        mut spare: Vec<u32>,
    ) -> Option<Self> {
        let ordered = order.iter().map(|&call| calls[call as usize]);
        let completed = suffix_minima(ordered.clone().map(|call| call.completed).collect());
        let invoked = prefix_maxima(ordered.clone().map(|call| call.invoked).collect());

        let mut states = vec![object.initial];
        for call in ordered {
            states.push(object.step(call.class, *states.last()?)?);
        }
        let changes = next_changes(&states);

        // A write of an avoided value would only be in the way.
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
            completed,
            invoked,
            states,
            changes,
            spare,
            inserted: FxHashMap::default(),
            placed: Vec::new(),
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
            predecessors.advance_to(call.invoked, &self.placed);
            let inserted = self.find_room(number, avoided, &mut predecessors, limiter)?;
            predecessors
                .open
                .push(Reverse((call.completed, self.placed.len())));
            self.placed.push(inserted);
        }
        Ok(self.into_order())
    }

    /// Finds the first position for a call, and moves predecessors that are in its way.
    fn find_room(
        &mut self,
        call: u32,
        avoided: StateId,
        predecessors: &mut Predecessors,
        limiter: &mut Limiter<'_>,
    ) -> Result<InsertedCall, NoOrder> {
        // Real time requires between `first` and `last` calls of the order to come before this one.
        let Call {
            invoked, completed, ..
        } = self.calls[call as usize];
        let first = self.completed.partition_point(|&other| other < invoked) as u32;
        let last = self.invoked.partition_point(|&other| other <= completed) as u32;

        loop {
            if !limiter.allows(|| self.placed.len() * INSERTED_BYTES) {
                return Err(NoOrder::Undecided);
            }

            let from = predecessors.bound.max(2 * first);
            let place = self.possible_from(from, avoided);
            let inserted_at = |place| InsertedCall {
                call,
                place,
                waited: place > from,
            };
            if place / 2 <= last {
                return Ok(inserted_at(place));
            }

            // A position after the next change is too late. An unseen write just before that change
            // may help. `change` is the index in `order` of the call that makes this change.
            let change = place.div_ceil(2).saturating_sub(1);
            if place > from && change == last && self.add_write(change, call) {
                return Ok(inserted_at(2 * change + 1));
            }

            // With no predecessor in the way, the call is refuted if a later call sees the avoided
            // value.
            if predecessors.bound <= 2 * first {
                if change > last || !self.is_overwritten(change) {
                    return Err(NoOrder::Refuted(Some(call)));
                }
                return Err(NoOrder::Undecided);
            }
            self.move_predecessors(predecessors)?;
        }
    }

    /// Moves all predecessors that are at the bound to an earlier position.
    fn move_predecessors(&mut self, predecessors: &mut Predecessors) -> Result<(), NoOrder> {
        for &index in &predecessors.over {
            if self.placed[index].place == predecessors.bound && !self.move_earlier(index) {
                return Err(NoOrder::Undecided);
            }
        }

        let places = predecessors
            .over
            .iter()
            .map(|&index| self.placed[index].place);
        predecessors.bound = places.max().unwrap_or(0);
        Ok(())
    }

    fn bytes(&self) -> usize {
        let ends = self.completed.capacity() + self.invoked.capacity();
        let states = self.states.capacity() + self.changes.capacity();
        (self.order.capacity() + ends + states + self.spare.capacity()) * size_of::<u32>()
    }

    /// Returns the first position from `from` on at which the register does not have the avoided
    /// value.
    fn possible_from(&self, from: InsertPos, avoided: StateId) -> InsertPos {
        let before = from / 2;
        // An odd position follows an unseen write, whose value no call avoids.
        if from % 2 == 1 || self.states[before as usize] != avoided {
            return from;
        }

        // The call waits for the next change, or for an unseen write that was inserted just before
        // it.
        let change = self.changes[before as usize];
        if self.inserted.contains_key(&(change - 1)) {
            return 2 * change - 1;
        }
        2 * change
    }

    /// Moves a call that waited for a change to just before it, after an unseen write. Returns
    /// whether that was possible.
    fn move_earlier(&mut self, placed: usize) -> bool {
        let InsertedCall {
            call,
            place,
            waited,
        } = self.placed[placed];
        if !waited || place % 2 == 1 || !self.add_write(place / 2 - 1, call) {
            return false;
        }
        self.placed[placed].place -= 1;
        true
    }

    /// Returns whether `call` can come after an unseen write at this position. Inserts such a write
    /// if necessary and possible.
    fn add_write(&mut self, before: u32, call: u32) -> bool {
        if self.inserted.contains_key(&before) {
            return true;
        }

        // The write may be wherever the call after it may be.
        let invoked = |it: u32| self.calls[it as usize].invoked;
        let may_stand = |spare: &u32| invoked(*spare) <= invoked(call);
        if !self.is_overwritten(before) || !self.spare.last().is_some_and(may_stand) {
            return false;
        }
        let spare = self.spare.pop();
        spare.is_some_and(|spare| self.inserted.insert(before, spare).is_none())
    }

    /// Returns whether any value may be written at this position: the next call is a write, or
    /// there is none.
    fn is_overwritten(&self, before: u32) -> bool {
        self.order.get(before as usize).is_none_or(|&call| {
            let effect = self.object.effect(self.calls[call as usize].class);
            matches!(effect, Effect::Replace(_))
        })
    }

    fn into_order(self) -> Vec<u32> {
        let mut placed: Vec<(InsertPos, u32)> =
            self.placed.iter().map(|it| (it.place, it.call)).collect();
        placed.sort_unstable();
        let mut placed = placed.into_iter().peekable();

        let mut whole = Vec::with_capacity(self.calls.len());
        // Each gap has the calls at its even position, then the unseen write, then the calls at its
        // odd position.
        for before in 0..=self.order.len() as u32 {
            while let Some((_, call)) = placed.next_if(|it| it.0 == 2 * before) {
                whole.push(call);
            }
            whole.extend(self.inserted.get(&before));
            while let Some((_, call)) = placed.next_if(|it| it.0 == 2 * before + 1) {
                whole.push(call);
            }
            whole.extend(self.order.get(before as usize));
        }
        whole
    }
}

/// Replaces each number by the smallest one from there on.
fn suffix_minima(mut numbers: Vec<u32>) -> Vec<u32> {
    for place in (1..numbers.len()).rev() {
        numbers[place - 1] = numbers[place - 1].min(numbers[place]);
    }
    numbers
}

/// Replaces each number by the largest one up to there.
fn prefix_maxima(mut numbers: Vec<u32>) -> Vec<u32> {
    for place in 1..numbers.len() {
        numbers[place] = numbers[place].max(numbers[place - 1]);
    }
    numbers
}

/// Returns, for each position, the next position with another state, or the end.
fn next_changes(states: &[StateId]) -> Vec<u32> {
    let mut changes: Vec<u32> = (1..=states.len() as u32).collect();
    for place in (1..states.len()).rev() {
        if states[place - 1] == states[place] {
            changes[place - 1] = changes[place];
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
