//! Inserts calls that avoid a value, like a failed cas, into an order of all others, if every value
//! is written once.
//!
//! Each call is inserted as early as possible, in the order of invocation, because this leaves more
//! room for later ones. An earlier call that is in the way may move forward: an unseen write with
//! unknown outcome can be inserted just before the next write, and the call after it.
//!
//! A call is refuted if the value that it avoids was present before it began and is seen after it
//! ended, because a value that is written once cannot return. Otherwise, a call without room proves
//! nothing: another order may have room for it.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::Effect;

/// Twice the number of other calls before it, plus one after an inserted unseen write.
type InsertPos = u32;

/// The size in bytes of an inserted call in all lists.
const INSERTED_BYTES: usize =
    size_of::<InsertedCall>() + 4 * size_of::<usize>() + size_of::<(InsertPos, u32)>();

pub(super) struct CasInserter<'a> {
    object: &'a Object,
    calls: &'a [Call],
    order: Vec<u32>,
    /// For each position, the first completion from there on, and the last invocation up to there.
    /// Both grow with the position.
    completed: Vec<u32>,
    invoked: Vec<u32>,
    /// The value of the register at each position, and the position of the next change.
    states: Vec<StateId>,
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
    /// Whether the avoided value was present when it began, so that it waited for the next change.
    waited: bool,
}

impl<'a> CasInserter<'a> {
    /// `order` contains all other calls that must have taken effect, and `spare` the other writes.
    pub(super) fn new(
        object: &'a Object,
        calls: &'a [Call],
        order: Vec<u32>,
        mut spare: Vec<u32>,
    ) -> Option<Self> {
        let ends = order.iter().map(|&call| calls[call as usize]);
        let mut completed: Vec<u32> = ends.clone().map(|call| call.completed).collect();
        for place in (1..completed.len()).rev() {
            completed[place - 1] = completed[place - 1].min(completed[place]);
        }
        let mut invoked: Vec<u32> = ends.map(|call| call.invoked).collect();
        for place in 1..invoked.len() {
            invoked[place] = invoked[place].max(invoked[place - 1]);
        }
        let mut held = vec![object.initial];
        for &call in &order {
            let state = *held.last()?;
            held.push(object.step(calls[call as usize].class, state)?);
        }
        let mut changes: Vec<u32> = (1..=held.len() as u32).collect();
        for place in (1..held.len()).rev() {
            if held[place - 1] == held[place] {
                changes[place - 1] = changes[place];
            }
        }
        let effect = |call: &Call| object.effect(call.class);
        let avoided: FxHashSet<StateId> = calls
            .iter()
            .filter_map(|call| match effect(call) {
                Effect::Avoid(state) => Some(state),
                _ => None,
            })
            .collect();
        // A write of an avoided value would only be in the way.
        spare.retain(|&call| {
            let written = effect(&calls[call as usize]).leaves();
            written.is_some_and(|state| !avoided.contains(&state))
        });
        spare.reverse();
        Some(CasInserter {
            object,
            calls,
            order,
            completed,
            invoked,
            states: held,
            changes,
            spare,
            inserted: FxHashMap::default(),
            placed: Vec::new(),
        })
    }

    /// The order with all avoiding calls; `None` if this is unknown, or if `limiter` stops.
    ///
    /// # Errors
    ///
    /// The call that no order has room for.
    pub(super) fn decide(mut self, limiter: &mut Limiter<'_>) -> Option<Result<Vec<u32>, u32>> {
        if !limiter.reserve(self.bytes()) {
            return None;
        }
        // The inserted calls that may still be open, by completion.
        let mut open: BinaryHeap<Reverse<(u32, usize)>> = BinaryHeap::new();
        let mut over: Vec<usize> = Vec::new();
        let mut earliest: InsertPos = 0;
        for (number, call) in (0..).zip(self.calls) {
            let Effect::Avoid(avoided) = self.object.effect(call.class) else {
                continue;
            };
            while let Some(&Reverse((ended, placed))) = open.peek()
                && ended < call.invoked
            {
                open.pop();
                over.push(placed);
                earliest = earliest.max(self.placed[placed].place);
            }
            let begin = self.completed.partition_point(|&it| it < call.invoked) as u32;
            let last = self.invoked.partition_point(|&it| it <= call.completed) as u32;
            loop {
                if !limiter.allows(|| self.placed.len() * INSERTED_BYTES) {
                    return None;
                }
                let from = earliest.max(2 * begin);
                let place = self.possible_from(from, avoided);
                // After the next change, it is too late, but perhaps not before. The beginning is
                // never late.
                let change = place.div_ceil(2).saturating_sub(1);
                let place = match place / 2 <= last {
                    true => Some(place),
                    false if place > from && change == last && self.add_write(change, number) => {
                        Some(2 * change + 1)
                    }
                    false => None,
                };
                if let Some(place) = place {
                    open.push(Reverse((call.completed, self.placed.len())));
                    self.placed.push(InsertedCall {
                        call: number,
                        place,
                        waited: place > from,
                    });
                    break;
                }
                if earliest <= 2 * begin {
                    // Whether a later call sees the avoided value.
                    let is_seen = change > last || !self.is_overwritten(change);
                    return is_seen.then_some(Err(number));
                }
                let is_latest = |&it: &usize| self.placed[it].place == earliest;
                let latest: Vec<usize> = over.iter().copied().filter(is_latest).collect();
                for placed in latest {
                    self.move_forward(placed)?;
                }
                let places = over.iter().map(|&it| self.placed[it].place);
                earliest = places.max().unwrap_or(0);
            }
        }
        Some(Ok(self.into_order()))
    }

    fn bytes(&self) -> usize {
        let ends = self.completed.capacity() + self.invoked.capacity();
        let states = self.states.capacity() + self.changes.capacity();
        (self.order.capacity() + ends + states + self.spare.capacity()) * size_of::<u32>()
    }

    /// The first position at which the register does not have the avoided value.
    fn possible_from(&self, from: InsertPos, avoided: StateId) -> InsertPos {
        let before = from / 2;
        if from % 2 == 1 || self.states[before as usize] != avoided {
            return from;
        }
        let change = self.changes[before as usize];
        match self.inserted.contains_key(&(change - 1)) {
            true => 2 * change - 1,
            false => 2 * change,
        }
    }

    /// Moves a call that waited for a change to just before it, after an unseen write, if possible.
    fn move_forward(&mut self, placed: usize) -> Option<()> {
        let InsertedCall {
            call,
            place,
            waited,
        } = self.placed[placed];
        if !waited || place % 2 == 1 {
            return None;
        }
        let moves = self.add_write(place / 2 - 1, call);
        self.placed[placed].place -= u32::from(moves);
        moves.then_some(())
    }

    /// Whether `call` can come after an unseen write at this position. Inserts one if possible.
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

    /// Whether anything may come before this position: the next call is a write, or there is none.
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
