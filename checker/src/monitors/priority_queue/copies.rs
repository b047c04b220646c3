//! Decides the linearizability of priority queues with equal values. The monitor in the parent
//! module needs distinct values, so that each poll (`ItemOp::Take`) identifies its insert
//! (`ItemOp::Put`).
//!
//! With equal values, a poll may have taken any of the copies, since they have the same priority.
//! An *assignment* says which insert each poll took, and so makes the values distinct. A history is
//! valid exactly if it is valid for some assignment. There are too many to try, so `decide` works
//! in *rounds*:
//!
//! 1. Check the whole history with the current assignment, at first a guess. If it is valid, stop.
//! 2. Otherwise the monitor *blames* a few operations that have no order by themselves. Take all
//!    operations blamed so far, and all others on their values.
//! 3. Try this subset with every assignment. If one suits it, use that in the next round.
//! 4. If none does, the history is refuted. An order of the whole history would stay valid without
//!    the other values, and so be an order of the subset.
//!
//! This history is valid if the first poll took the first 7, and invalid with the other assignment:
//!
//! ```text
//! 0..1   insert 7
//! 2..3   poll -> 7
//! 4..5   insert 7
//! 6..7   poll -> 7
//! ```

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::linearizability::limiter::Limiter;
use crate::monitors::container::ItemOp;
use crate::monitors::{Decision, Interval, NONE, TimedOp};

/// The maximum number of assignments that one round tries. Their total can be factorial in the
/// number of polls.
const ASSIGNMENTS_MAX: u32 = 1000;
/// The maximum number of polls that one round reassigns.
const POLLS_MAX: usize = 16;
/// The maximum number of rounds. Each decides the whole history once.
const ROUNDS_MAX: usize = 100;

/// The approximate memory for each operation, in bytes.
const OP_BYTES: usize = 200;

/// The number of earlier polls of the same value that are searched for an exchange of inserts.
const SWAP_WINDOW: usize = 64;

/// The operations on a queue, and the insert assigned to each poll.
pub(super) struct Matching<'a> {
    /// The operations, each from its invocation (`from`) to its completion (`until`). Everywhere
    /// else, an operation is its index in this list.
    intervals: &'a [Interval<ItemOp>],
    values: FxHashMap<u32, ValueOps>,
    /// For each poll, the insert whose value it took; [`NONE`] if it has none.
    took: Vec<u32>,
}

/// The inserts and the completed polls of one value.
#[derive(Default)]
struct ValueOps {
    inserts: Vec<u32>,
    polls: Vec<u32>,
}

impl<'a> Matching<'a> {
    /// Returns true if some value is inserted several times.
    pub(super) fn has_duplicates(intervals: &[Interval<ItemOp>]) -> bool {
        let value = |interval: &Interval<ItemOp>| match interval.operation {
            ItemOp::Put(value) => Some(value),
            ItemOp::Take(_) | ItemOp::Peek(_) => None,
        };
        let mut values: Vec<u32> = intervals.iter().filter_map(value).collect();
        values.sort_unstable();
        values.windows(2).any(|both| both[0] == both[1])
    }

    /// Assigns inserts to polls. Returns `None` if `limiter` refuses the memory, or if there is a
    /// peek, which may have seen any of the copies.
    pub(super) fn new(
        intervals: &'a [Interval<ItemOp>],
        limiter: &mut Limiter<'_>,
    ) -> Option<Self> {
        if !limiter.reserve(OP_BYTES * intervals.len()) {
            return None;
        }

        let mut values: FxHashMap<u32, ValueOps> = FxHashMap::default();
        for (number, interval) in (0..).zip(intervals) {
            match interval.operation {
                ItemOp::Put(value) => values.entry(value).or_default().inserts.push(number),
                ItemOp::Take(Some(value)) if interval.completed.is_some() => {
                    values.entry(value).or_default().polls.push(number);
                }
                ItemOp::Take(_) => {}
                ItemOp::Peek(_) => return None,
            }
        }

        let mut took = vec![NONE; intervals.len()];
        for ops in values.values_mut() {
            ops.polls
                .sort_unstable_by_key(|&poll| intervals[poll as usize].from());
            FreeInserts::new(intervals, &ops.inserts).assign(&ops.polls, &mut took);
        }
        Some(Matching {
            intervals,
            values,
            took,
        })
    }

    /// Returns the value that an operation inserts or returns. `None` for a poll that found the
    /// queue empty, or whose outcome is unknown.
    fn value(&self, operation: u32) -> Option<u32> {
        let interval = self.intervals.get(operation as usize)?;
        match interval.operation {
            ItemOp::Put(value) => Some(value),
            ItemOp::Take(value) | ItemOp::Peek(value) => {
                value.filter(|_| interval.completed.is_some())
            }
        }
    }

    fn is_repeated(&self, value: u32) -> bool {
        self.values
            .get(&value)
            .is_some_and(|ops| ops.inserts.len() > 1)
    }

    /// Decides the history, where `rank` orders the values by priority. Returns `None` if it gives
    /// up at a limit.
    pub(super) fn decide(
        mut self,
        rank: &dyn Fn(u32) -> u32,
        limiter: &mut Limiter<'_>,
    ) -> Option<Decision> {
        let all: Vec<u32> = (0..self.intervals.len() as u32).collect();
        let mut blamed = BTreeSet::new();
        for _ in 0..ROUNDS_MAX {
            let blame = match self.decide_for(&all, rank, limiter)? {
                Decision::Refuted { blame } => blame,
                order @ Decision::Order(_) => return Some(order),
            };

            // Without a repeated value, the refutation holds for every assignment.
            let mut blamed_values = blame.iter().filter_map(|&operation| self.value(operation));
            if !blamed_values.any(|value| self.is_repeated(value)) {
                return Some(Decision::Refuted { blame });
            }

            // Otherwise, look for an assignment that suits everything that was blamed so far.
            blamed.extend(blame);
            let values = blamed
                .iter()
                .filter_map(|&operation| self.value(operation))
                .collect();
            let mut subset = self.related_ops(&blamed, &values);
            let polls = self.ambiguous_polls(&values);
            if polls.len() > POLLS_MAX {
                return None;
            }

            let mut tries_left = ASSIGNMENTS_MAX;
            if !self.try_assignments(&subset, &polls, 0, rank, &mut tries_left, limiter)? {
                // The completed operations of the subset are enough for the counterexample. Suppose
                // that they had an order. The operations of unknown outcome could all have had no
                // effect, so the whole subset would have an order too.
                subset.retain(|&operation| self.intervals[operation as usize].completed.is_some());
                return Some(Decision::refuted(subset));
            }
        }
        None
    }

    /// Returns the blamed operations, all other operations on their `values`, and the polls of
    /// unknown outcome.
    fn related_ops(&self, blamed: &BTreeSet<u32>, values: &BTreeSet<u32>) -> Vec<u32> {
        let mut related = Vec::new();
        for (operation, interval) in (0..).zip(self.intervals) {
            let may_touch_values = match self.value(operation) {
                Some(value) => values.contains(&value),
                None => interval.completed.is_none(),
            };
            if may_touch_values || blamed.contains(&operation) {
                related.push(operation);
            }
        }
        related
    }

    /// Returns the polls of those `values` that were inserted several times.
    fn ambiguous_polls(&self, values: &BTreeSet<u32>) -> Vec<u32> {
        values
            .iter()
            .filter(|&&value| self.is_repeated(value))
            .flat_map(|value| &self.values[value].polls)
            .copied()
            .collect()
    }

    /// Tries all assignments for `polls[index..]`, while the earlier polls keep their inserts.
    /// Returns whether the operations in `subset` are valid with one of them, which then stays in
    /// `took`. Returns `None` if `tries_left` or a limit runs out.
    fn try_assignments(
        &mut self,
        subset: &[u32],
        polls: &[u32],
        index: usize,
        rank: &dyn Fn(u32) -> u32,
        tries_left: &mut u32,
        limiter: &mut Limiter<'_>,
    ) -> Option<bool> {
        let Some(&poll) = polls.get(index) else {
            *tries_left = tries_left.checked_sub(1)?;
            let decided = self.decide_for(subset, rank, limiter)?;
            return Some(matches!(decided, Decision::Order(_)));
        };

        let inserts = self
            .value(poll)
            .map(|value| self.values[&value].inserts.clone());
        for insert in inserts.unwrap_or_default() {
            let mut before = polls[..index].iter();
            let is_free = !before.any(|&other| self.took[other as usize] == insert);
            let began = self.intervals[insert as usize].from();
            if is_free && began <= self.intervals[poll as usize].until() {
                self.took[poll as usize] = insert;
                if self.try_assignments(subset, polls, index + 1, rank, tries_left, limiter)? {
                    return Some(true);
                }
            }
        }
        Some(false)
    }

    /// Decides some of the operations with the current assignment.
    fn decide_for(
        &self,
        operations: &[u32],
        rank: &dyn Fn(u32) -> u32,
        limiter: &mut Limiter<'_>,
    ) -> Option<Decision> {
        // Use the number of each insert as its value, which makes all values distinct.
        let with_distinct_value = |&number: &u32| {
            let interval = &self.intervals[number as usize];
            interval.with(match interval.operation {
                ItemOp::Put(_) => ItemOp::Put(number),
                ItemOp::Take(value) => ItemOp::Take(value.map(|_| self.took[number as usize])),
                ItemOp::Peek(_) => unreachable!("a history with peeks gets no matching"),
            })
        };
        let distinct: Vec<Interval<ItemOp>> = operations.iter().map(with_distinct_value).collect();

        // A poll without an insert has the value `NONE`. It refutes the history whatever its rank.
        let rank_of_insert = |insert| self.value(insert).map_or(NONE, rank);
        let decided = super::decide_distinct(&distinct, &rank_of_insert, limiter)?;
        Some(decided.renumber(|it| Some(operations[it as usize])))
    }
}

/// The inserts of one value that no poll has taken yet.
struct FreeInserts<'a> {
    intervals: &'a [Interval<ItemOp>],
    by_completion: BTreeSet<TimedOp>,
}

impl<'a> FreeInserts<'a> {
    fn new(intervals: &'a [Interval<ItemOp>], inserts: &[u32]) -> Self {
        let by_completion = inserts
            .iter()
            .map(|&insert| completion(intervals, insert))
            .collect();
        FreeInserts {
            intervals,
            by_completion,
        }
    }

    /// Guesses an assignment for `polls`, which are sorted by invocation. Each gets the insert that
    /// completed first, so that the values are in the queue for as short a time as possible.
    fn assign(mut self, polls: &[u32], took: &mut [u32]) {
        for (index, &poll) in polls.iter().enumerate() {
            let insert = self
                .take_first(poll)
                .or_else(|| self.take_from_earlier(poll, &polls[..index], took));
            took[poll as usize] = insert.unwrap_or(NONE);
        }
    }

    /// Takes the insert that completed first among those that `poll` can have seen.
    fn take_first(&mut self, poll: u32) -> Option<u32> {
        let first = *self
            .by_completion
            .iter()
            .find(|insert| self.can_precede(insert.operation, poll))?;
        self.by_completion.remove(&first);
        Some(first.operation)
    }

    /// Helps a poll that ended before any free insert began. Takes an insert for it from one of the
    /// `earlier` polls, which lasted longer and gets a free one instead.
    fn take_from_earlier(&mut self, poll: u32, earlier: &[u32], took: &mut [u32]) -> Option<u32> {
        for &other in earlier.iter().rev().take(SWAP_WINDOW) {
            let insert = took[other as usize];
            if insert != NONE
                && self.can_precede(insert, poll)
                && let Some(instead) = self.take_first(other)
            {
                took[other as usize] = instead;
                return Some(insert);
            }
        }
        None
    }

    fn can_precede(&self, insert: u32, poll: u32) -> bool {
        self.intervals[insert as usize].from() <= self.intervals[poll as usize].until()
    }
}

fn completion(intervals: &[Interval<ItemOp>], operation: u32) -> TimedOp {
    TimedOp::new(intervals[operation as usize].until(), operation)
}
