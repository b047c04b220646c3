//! Searches for an order in which each read returns one of the k newest values of its key.
//! `sequential` and `staleness` both use this search, each with its own `Precedence`.
//!
//! The search *places* operations by appending them to a partial order. A *slot* is a pair of a key
//! and a value. A state consists of the placed operations, and of the values that may still be
//! read. No state is visited twice. Three rules reduce the search:
//!
//! - A read that is possible now is placed at once, because it changes nothing.
//! - A branch is abandoned if it pushes a value out of the k newest while a later operation must
//!   still read it, unless the value can be written again.
//! - The write that completed first is tried first.
//!
//! For example, `write 1, write 2, read 1`, one after the other, is refuted for k = 1 as soon as
//! the second write is placed. For k = 2, the search finds an order.
//!
//! A *move* places one write. A read of any value except a given one (`RwKind::ReadOther`) is a
//! failed cas.

use super::Property;
use super::operations::{OpTable, RwKind, ValueId};
use super::states::VisitedSet;
use super::witness::{self, Witness};
use crate::linearizability::budget::Budget;
use crate::sort::sort_by_u64;

/// The completion time of an operation with unknown outcome.
const NEVER: u64 = u64::MAX;

#[derive(Clone, Copy, Debug)]
pub(super) struct SearchOp {
    /// The index of the operation in `OpTable::list`.
    pub(super) id: u32,
    pub(super) key: usize,
    pub(super) kind: RwKind,
    pub(super) invoked: u64,
    pub(super) completed: u64,
    /// True if the operation must be in the order.
    pub(super) needed: bool,
}

impl SearchOp {
    pub(super) fn from_history(history: &OpTable<'_>) -> Vec<SearchOp> {
        let ops = (0..).zip(&history.list).map(|(number, op)| SearchOp {
            id: number,
            key: op.key as usize,
            kind: op.kind,
            invoked: op.invoked,
            completed: op.completed.unwrap_or(NEVER),
            needed: op.is_certain(),
        });
        ops.collect()
    }
}

/// The rule that says which operations must come before which. An implementation also tracks the
/// placed operations.
pub(super) trait Precedence {
    /// Returns the unplaced operations that may come next.
    fn candidates(&self) -> Vec<u32>;
    /// Returns true if everything that is known to come before a candidate is placed.
    fn is_ready(&self, _op: u32) -> bool {
        true
    }
    fn place(&mut self, op: u32);
    /// Removes `op`, the last placed operation.
    fn undo(&mut self, op: u32);
    /// Appends numbers that identify the placed operations.
    fn write_state(&self, row: &mut Vec<u32>);
}

/// The outcome of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StaleStatus {
    /// An order exists, and its stalest read has this staleness.
    Found(usize),
    Refuted,
    /// The search made as many moves as it was allowed, or reached the limit of time or memory.
    Paused,
}

/// A depth-first search for an order in which no read is staler than `k`.
pub(super) struct StaleSearch<'a> {
    history: &'a OpTable<'a>,
    /// The operations to order, sorted by invocation.
    ops: &'a [SearchOp],
    k: usize,
    precedence: Box<dyn Precedence + 'a>,
    placed: Vec<u32>,
    /// The values of each key so far, oldest first.
    values: Vec<Vec<ValueId>>,
    /// For each slot, its last position in `values`.
    latest: Vec<Option<usize>>,
    /// For each placed write, the entry of `latest` that it replaced, so that `undo` can restore
    /// it.
    replaced: Vec<Option<usize>>,
    /// For each slot, the number of unplaced operations that must read it.
    readers: Vec<u32>,
    /// For each slot, the number of unplaced operations that may write it.
    writers: Vec<u32>,
    /// True if a cas failed, so that a value without reads may matter.
    has_failed_cas: bool,
    /// The number of remaining operations that must be in the order.
    needed: usize,
    /// For each number of placed operations, the staleness of their stalest read.
    stalest: Vec<usize>,
    seen: VisitedSet,
    /// The length of the longest partial order so far.
    furthest: usize,
    /// The required operations that could not follow the longest partial order.
    stuck: Vec<u32>,
}

/// One level of the search: the number of placed operations, and the writes that remain to be
/// tried.
struct MoveFrame {
    placed: usize,
    next: Vec<u32>,
}

/// A placeholder in a state's key, for a slot that does not matter.
const NONE: ValueId = ValueId::MAX;

impl<'a> StaleSearch<'a> {
    /// Prepares a search among `ops`, which are some of those in `history`.
    pub(super) fn new(
        history: &'a OpTable<'a>,
        ops: &'a [SearchOp],
        k: usize,
        precedence: Box<dyn Precedence + 'a>,
    ) -> Self {
        let slots = history.key_of.len();
        let mut search = StaleSearch {
            history,
            ops,
            k,
            precedence,
            placed: Vec::new(),
            values: history.initial.iter().map(|&slot| vec![slot]).collect(),
            latest: vec![None; slots],
            replaced: Vec::new(),
            readers: vec![0; slots],
            writers: vec![0; slots],
            has_failed_cas: ops.iter().any(|op| matches!(op.kind, RwKind::ReadOther(_))),
            needed: ops.iter().filter(|op| op.needed).count(),
            stalest: vec![1],
            seen: VisitedSet::default(),
            furthest: 0,
            stuck: Vec::new(),
        };

        for &slot in &history.initial {
            search.latest[slot as usize] = Some(0);
        }
        for op in ops {
            if op.needed
                && let Some(slot) = op.kind.reads()
            {
                search.readers[slot as usize] += 1;
            }
            if let Some(slot) = op.kind.writes() {
                search.writers[slot as usize] += 1;
            }
        }
        search
    }

    /// Runs the search for at most `moves` moves. `base` is the size of the caller's data in bytes.
    pub(super) fn run(&mut self, moves: u64, base: usize, budget: &Budget<'_>) -> StaleStatus {
        let mut frames = Vec::new();
        frames.extend(self.expand());
        let mut made = 0;
        while self.needed > 0 {
            let Some(frame) = frames.last_mut() else {
                return StaleStatus::Refuted;
            };
            let next = frame.next.pop();
            // Backtrack to this frame's state before trying its next write.
            self.undo(frame.placed);
            let Some(op) = next else {
                frames.pop();
                continue;
            };

            if made >= moves || !budget.allows_move(|| base + self.bytes(&frames)) {
                return StaleStatus::Paused;
            }
            made += 1;
            self.place(op);
            // Prune the branch if the write pushed out a value that a read still needs.
            if !self.has_lost_a_value(self.op(op).key) {
                frames.extend(self.expand());
            }
        }
        StaleStatus::Found(self.stalest.last().copied().unwrap_or(1))
    }

    /// Builds the counterexample after a refutation. `scope` describes the operations or the
    /// orders.
    pub(super) fn witness(&self, property: Property, scope: &str) -> Box<Witness> {
        let needed = self.ops.iter().filter(|op| op.needed).count();
        let of = format!("the {needed} operations{scope}");
        witness::no_order(self.history, property, &of, self.furthest, &self.stuck)
    }

    /// Returns the size of the search in bytes, without the operations.
    fn bytes(&self, frames: &[MoveFrame]) -> usize {
        let next = frames.last().map_or(0, |frame| frame.next.capacity());
        self.seen.bytes() + frames.len() * (size_of::<MoveFrame>() + next * size_of::<u32>())
    }

    /// Places all possible reads, and returns the operations that may come next, best last; `None`
    /// if this state was visited before.
    fn expand(&mut self) -> Option<MoveFrame> {
        let mut next = self.place_reads();
        let state = self.state_key();
        if !self.seen.insert(&state) {
            return None;
        }

        // Remember the furthest point for the counterexample.
        if self.placed.len() >= self.furthest && self.needed > 0 {
            self.furthest = self.placed.len();
            let needed = next.iter().map(|&op| self.op(op)).filter(|op| op.needed);
            self.stuck = needed.map(|op| op.id).collect();
        }

        next.retain(|&op| self.may_write(self.op(op)) && self.precedence.is_ready(op));
        // Sort in descending order, so that `pop` yields the earliest completion. Ties go to the
        // earliest invocation. `!` flips all bits of a sort key, which reverses the order.
        sort_by_u64(&mut next, |&op| (!op).into());
        sort_by_u64(&mut next, |&op| !self.op(op).completed);
        let placed = self.placed.len();
        Some(MoveFrame { placed, next })
    }

    fn op(&self, op: u32) -> SearchOp {
        self.ops[op as usize]
    }

    /// Places all possible reads, and returns the candidates that remain.
    fn place_reads(&mut self) -> Vec<u32> {
        // Placing a read can make further reads possible, so repeat until none is placed.
        loop {
            let (candidates, placed) = (self.precedence.candidates(), self.placed.len());
            for &op in &candidates {
                if self.staleness(self.op(op)).is_some() && self.precedence.is_ready(op) {
                    self.place(op);
                }
            }
            if self.placed.len() == placed {
                return candidates;
            }
        }
    }

    /// Returns the staleness that `op` would have if it were placed now: 1 for the newest value.
    /// Returns `None` for a write, or for a read that is not possible now.
    fn staleness(&self, op: SearchOp) -> Option<usize> {
        let values = &self.values[op.key];
        let age = match op.kind {
            RwKind::Read(slot) => values.len() - self.latest[slot as usize]?,
            RwKind::ReadOther(slot) => {
                let mut newest = values.iter().rev().take(self.k);
                1 + newest.position(|&it| it != slot)?
            }
            RwKind::Write(_) | RwKind::Cas { .. } => return None,
        };
        (age <= self.k).then_some(age)
    }

    /// Returns true if `op` is a write or cas that is possible now, and worth trying.
    fn may_write(&self, op: SearchOp) -> bool {
        let newest = self.values[op.key].last().copied();
        // For k = 1, an optional write of the current value changes nothing.
        let is_useless = self.k == 1 && !op.needed && op.kind.writes() == newest;
        let is_possible = op.kind.reads().is_none_or(|from| Some(from) == newest);
        op.kind.writes().is_some() && is_possible && !is_useless
    }

    /// Returns true if a value of `key` is now too old for an operation that must still see it.
    fn has_lost_a_value(&self, key: usize) -> bool {
        // Only the value that has just left the k newest can be lost.
        let Some(place) = self.values[key].len().checked_sub(self.k.saturating_add(1)) else {
            return false;
        };
        let slot = self.values[key][place] as usize;
        self.latest[slot] == Some(place) && self.readers[slot] > 0 && self.writers[slot] == 0
    }

    /// Encodes the current state: the placed operations, and the values that may still be read.
    fn state_key(&self) -> Vec<u32> {
        let mut state = Vec::new();
        self.precedence.write_state(&mut state);
        state.push(NONE);
        // Without a limit on the staleness, a read may return any value written so far, and the
        // placed operations say which those are. Only a cas needs more: the newest value.
        let ages = if self.k == usize::MAX { 1 } else { self.k };
        for values in &self.values {
            let newest = values.iter().rev().take(ages).enumerate();
            // Mask the old values that no read needs, so that equivalent states get equal keys.
            state.extend(newest.map(|(age, &slot)| {
                let is_seen = self.has_failed_cas || age == 0 || self.readers[slot as usize] > 0;
                if is_seen { slot } else { NONE }
            }));
            // Trailing placeholders say nothing. The keys stay distinguishable without them,
            // because each slot belongs to one key.
            while state.pop_if(|slot| *slot == NONE).is_some() {}
        }
        state
    }

    fn place(&mut self, number: u32) {
        let op = self.op(number);
        self.precedence.place(number);
        self.placed.push(number);
        self.needed -= usize::from(op.needed);
        let stalest = self.stalest.last().copied().unwrap_or(1);
        self.stalest
            .push(stalest.max(self.staleness(op).unwrap_or(1)));
        if op.needed
            && let Some(slot) = op.kind.reads()
        {
            self.readers[slot as usize] -= 1;
        }
        if let Some(slot) = op.kind.writes() {
            self.writers[slot as usize] -= 1;
            let place = self.values[op.key].len();
            self.values[op.key].push(slot);
            self.replaced
                .push(self.latest[slot as usize].replace(place));
        }
    }

    /// Removes operations from the order until only `placed` remain.
    fn undo(&mut self, placed: usize) {
        while self.placed.len() > placed
            && let Some(number) = self.placed.pop()
        {
            let op = self.op(number);
            self.precedence.undo(number);
            self.needed += usize::from(op.needed);
            self.stalest.pop();
            if op.needed
                && let Some(slot) = op.kind.reads()
            {
                self.readers[slot as usize] += 1;
            }
            if let Some(slot) = op.kind.writes() {
                self.writers[slot as usize] += 1;
                self.values[op.key].pop();
                self.latest[slot as usize] = self.replaced.pop().flatten();
            }
        }
    }
}
