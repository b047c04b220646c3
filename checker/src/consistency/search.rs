//! Searches for a total order of a history's operations in which each read returns one of the k
//! newest values of its key. A successful cas must find the newest value, whatever k is.
//!
//! Two checkers use this search, and each gives it a `Precedence` that the order must respect.
//! `sequential` demands the order of each session, with k = 1. `staleness` demands the order of
//! real time, and looks for the smallest k.
//!
//! The search is depth first. It builds a prefix of the order, and *places* an operation by
//! appending it to that prefix. It has succeeded once all *needed* operations are placed. The
//! others have an unknown outcome, and may be left out. Four rules keep the search short:
//!
//! - A read that is possible now is placed at once, because it changes nothing. So the search
//!   branches only on writes, and a *move* places one write or cas.
//! - A branch is abandoned if it pushes a value out of the k newest while an unplaced operation
//!   must still read it, unless the value can be written again.
//! - No state is visited twice. A state is the set of placed operations, with the values that may
//!   still be read.
//! - The write that completed first is tried first.
//!
//! For example, `write 1, write 2, read 1`, one after the other, is refuted for k = 1 as soon as
//! the second write is placed. For k = 2, the search finds an order.
//!
//! Operations name their values by *slots*. A slot (`ValueId`) is the number of a pair of a key and
//! a value, so equal values of different keys have different slots.

use super::Property;
use super::operations::{OpTable, RwKind, ValueId};
use super::states::VisitedSet;
use super::witness::{self, Witness};
use crate::linearizability::budget::Budget;
use crate::sort::sort_by_u64;

/// The completion time of an operation with unknown outcome.
const NEVER: u64 = u64::MAX;

/// An operation as the search sees it.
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
/// placed operations. Each `op` is an index into the search's list of `SearchOp`s.
pub(super) trait Precedence {
    /// Returns the unplaced operations that may come next.
    fn candidates(&self) -> Vec<u32>;
    /// Returns false if a candidate must still wait. For `sequential`, the candidates are the next
    /// operations of all sessions, and one may be known to follow an operation of another session.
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
    /// An order exists, and its stalest read has this staleness: 1 for the newest value.
    Found(usize),
    /// No order exists.
    Refuted,
    /// The search made as many moves as it was allowed, or reached the limit of time or memory.
    /// It cannot be resumed, so a caller with more moves begins a new search.
    Paused,
}

/// A depth-first search for an order in which no read is staler than `k`.
pub(super) struct StaleSearch<'a> {
    history: &'a OpTable<'a>,
    /// The operations to order, sorted by invocation.
    ops: &'a [SearchOp],
    k: usize,
    precedence: Box<dyn Precedence + 'a>,
    /// The prefix of the order, as indices into `ops`.
    placed: Vec<u32>,
    /// For each key, the slots that it has held so far, oldest first.
    values: Vec<Vec<ValueId>>,
    /// For each slot, its last position in its key's list in `values`.
    last_position: Vec<Option<usize>>,
    /// For each placed write, the entry of `last_position` that it replaced, so that `undo_to` can
    /// restore it.
    replaced_positions: Vec<Option<usize>>,
    /// For each slot, the number of unplaced operations that must read it.
    readers: Vec<u32>,
    /// For each slot, the number of unplaced operations that may write it.
    writers: Vec<u32>,
    /// True if any cas failed. Such a cas reads any value except the one that it expected
    /// (`RwKind::ReadOther`). So it may need a value that has no `readers`.
    has_failed_cas: bool,
    /// The number of needed operations that are not placed yet.
    needed_left: usize,
    /// For each length of the prefix, the staleness of its stalest read.
    stalest: Vec<usize>,
    visited: VisitedSet,
    /// For the counterexample: the length of the longest prefix so far, and the `id`s of the needed
    /// candidates that were left after it.
    furthest: usize,
    stuck: Vec<u32>,
}

/// One level of the depth-first search.
struct MoveFrame {
    /// The number of operations that are placed at this level.
    prefix_length: usize,
    /// The writes that remain to be tried here, best last.
    untried: Vec<u32>,
}

/// A number that is no slot. In an encoded state, it ends the part of the `Precedence`, and stands
/// for each old value that does not matter.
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
            last_position: vec![None; slots],
            replaced_positions: Vec::new(),
            readers: vec![0; slots],
            writers: vec![0; slots],
            has_failed_cas: ops.iter().any(|op| matches!(op.kind, RwKind::ReadOther(_))),
            needed_left: ops.iter().filter(|op| op.needed).count(),
            stalest: vec![1],
            visited: VisitedSet::default(),
            furthest: 0,
            stuck: Vec::new(),
        };

        for &slot in &history.initial {
            search.last_position[slot as usize] = Some(0);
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

    /// Runs the search for at most `moves` moves. `caller_bytes` is the size of the caller's data,
    /// which counts towards the memory limit too.
    pub(super) fn run(
        &mut self,
        moves: u64,
        caller_bytes: usize,
        budget: &Budget<'_>,
    ) -> StaleStatus {
        let mut frames = Vec::new();
        frames.extend(self.expand());
        let mut made = 0;
        while self.needed_left > 0 {
            let Some(frame) = frames.last_mut() else {
                return StaleStatus::Refuted;
            };
            let next = frame.untried.pop();
            // Backtrack to this frame's state before trying its next write.
            self.undo_to(frame.prefix_length);
            let Some(op) = next else {
                frames.pop();
                continue;
            };

            if made >= moves || !budget.allows_move(|| caller_bytes + self.bytes(&frames)) {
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

    /// Builds the counterexample after a refutation. In its text, `scope` follows the words "the 12
    /// operations", to say which operations or orders were searched.
    pub(super) fn witness(&self, property: Property, scope: &str) -> Box<Witness> {
        let needed = self.ops.iter().filter(|op| op.needed).count();
        let of = format!("the {needed} operations{scope}");
        witness::no_order(self.history, property, &of, self.furthest, &self.stuck)
    }

    /// Returns the size of the search in bytes, without the operations.
    fn bytes(&self, frames: &[MoveFrame]) -> usize {
        // Take the last frame as typical of all.
        let untried = frames.last().map_or(0, |frame| frame.untried.capacity());
        self.visited.bytes() + frames.len() * (size_of::<MoveFrame>() + untried * size_of::<u32>())
    }

    /// Places all possible reads, and returns the frame of the state that results. Returns `None`
    /// if that state was visited before.
    fn expand(&mut self) -> Option<MoveFrame> {
        let mut next = self.place_reads();
        let state = self.encode_state();
        if !self.visited.insert(&state) {
            return None;
        }

        // Remember the furthest point for the counterexample.
        if self.placed.len() >= self.furthest && self.needed_left > 0 {
            self.furthest = self.placed.len();
            let needed = next.iter().map(|&op| self.op(op)).filter(|op| op.needed);
            self.stuck = needed.map(|op| op.id).collect();
        }

        next.retain(|&op| self.may_write(self.op(op)) && self.precedence.is_ready(op));
        // Sort in descending order, so that `pop` yields the earliest completion. Ties go to the
        // earliest invocation. `!` flips all bits of a sort key, which reverses the order.
        sort_by_u64(&mut next, |&op| (!op).into());
        sort_by_u64(&mut next, |&op| !self.op(op).completed);
        Some(MoveFrame {
            prefix_length: self.placed.len(),
            untried: next,
        })
    }

    fn op(&self, op: u32) -> SearchOp {
        self.ops[op as usize]
    }

    /// Places all possible reads, and returns the candidates that remain.
    fn place_reads(&mut self) -> Vec<u32> {
        // Placing a read can make further reads possible, so repeat until none is placed.
        loop {
            let (candidates, length_before) = (self.precedence.candidates(), self.placed.len());
            for &op in &candidates {
                if self.staleness(self.op(op)).is_some() && self.precedence.is_ready(op) {
                    self.place(op);
                }
            }
            if self.placed.len() == length_before {
                return candidates;
            }
        }
    }

    /// Returns the staleness that `op` would have if it were placed now: 1 for the newest value.
    /// Returns `None` for a write, or for a read that is not possible now.
    fn staleness(&self, op: SearchOp) -> Option<usize> {
        let values = &self.values[op.key];
        let staleness = match op.kind {
            RwKind::Read(slot) => values.len() - self.last_position[slot as usize]?,
            // A failed cas reads the newest value that differs from the one that it expected.
            RwKind::ReadOther(slot) => {
                let mut newest = values.iter().rev().take(self.k);
                1 + newest.position(|&it| it != slot)?
            }
            RwKind::Write(_) | RwKind::Cas { .. } => return None,
        };
        (staleness <= self.k).then_some(staleness)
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
        let Some(position) = self.values[key].len().checked_sub(self.k.saturating_add(1)) else {
            return false;
        };
        let slot = self.values[key][position] as usize;
        let was_written_again = self.last_position[slot] != Some(position);
        !was_written_again && self.readers[slot] > 0 && self.writers[slot] == 0
    }

    /// Encodes the current state: the placed operations, and the values that may still be read.
    fn encode_state(&self) -> Vec<u32> {
        let mut state = Vec::new();
        self.precedence.write_state(&mut state);
        state.push(NONE);
        // Without a limit on the staleness, a read may return any value written so far, and the
        // placed operations say which those are. Only a cas needs more: the newest value.
        let values_per_key = if self.k == usize::MAX { 1 } else { self.k };
        for values in &self.values {
            let newest = values.iter().rev().take(values_per_key).enumerate();
            // Mask the old values that no read needs, so that equivalent states are encoded alike.
            // The newest value always matters, because a cas may expect it.
            state.extend(newest.map(|(age, &slot)| {
                let matters = self.has_failed_cas || age == 0 || self.readers[slot as usize] > 0;
                if matters { slot } else { NONE }
            }));
            // Drop the trailing placeholders. The boundary to the next key stays clear without
            // them, because each slot belongs to one key.
            while state.pop_if(|slot| *slot == NONE).is_some() {}
        }
        state
    }

    /// Appends an operation to the prefix, and updates all tables. `undo_to` reverses each update.
    fn place(&mut self, number: u32) {
        let op = self.op(number);
        self.precedence.place(number);
        self.placed.push(number);
        self.needed_left -= usize::from(op.needed);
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
            let position = self.values[op.key].len();
            self.values[op.key].push(slot);
            self.replaced_positions
                .push(self.last_position[slot as usize].replace(position));
        }
    }

    /// Removes operations from the end of the prefix until it has this length.
    fn undo_to(&mut self, prefix_length: usize) {
        while self.placed.len() > prefix_length
            && let Some(number) = self.placed.pop()
        {
            let op = self.op(number);
            self.precedence.undo(number);
            self.needed_left += usize::from(op.needed);
            self.stalest.pop();
            if op.needed
                && let Some(slot) = op.kind.reads()
            {
                self.readers[slot as usize] += 1;
            }
            if let Some(slot) = op.kind.writes() {
                self.writers[slot as usize] += 1;
                self.values[op.key].pop();
                self.last_position[slot as usize] = self.replaced_positions.pop().flatten();
            }
        }
    }
}
