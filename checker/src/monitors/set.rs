//! Monitors sets whose adds and removes report whether they changed anything.
//!
//! Elements are independent, so each is a single bit. A successful add flips it up, a successful
//! remove flips it down, and all other operations only see it.
//!
//! A sweep over the invocations and completions builds one order, by these rules:
//!
//! 1. The bit is flipped as late as possible: when an operation completes that has not taken
//!    effect.
//! 2. Among the running operations that can flip it, the one that completes first is used.
//! 3. An operation with an unknown outcome is used only if there is no other, because it can also
//!    take effect later.
//!
//! If no operation is left for a flip, the history is invalid.
//!
//! This history is invalid, because no remove lets the second add flip the bit again:
//!
//! ```text
//! 0..1   add 7 -> true
//! 2..3   contains 7 -> true
//! 4..5   add 7 -> true
//! ```
//!
//! The sweep finds an order if there is one. Compare it with any valid order, by induction over
//! time. The sweep flips only when it must, so the valid order has flipped the bit at least as
//! often. That order has thus used up at least as many of the adds, and of the removes, that have
//! begun. So whenever it still has an operation for a flip that is needed, the sweep has one too.
//!
//! Abdulla et al., "Efficient Linearizability Monitoring", PLDI 2025, decide sets with another
//! algorithm, in linear time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

use super::{Decision, Interval, NONE, check_limit, endpoints};
use crate::linearizability::limiter::Limiter;

/// An operation on a set that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Adds the element.
    Add {
        /// The element.
        element: u32,
        /// True if the element was new; `None` if the operation did not report it.
        added: Option<bool>,
    },
    /// Removes the element.
    Remove {
        /// The element.
        element: u32,
        /// True if the element was present; `None` if the operation did not report it.
        removed: Option<bool>,
    },
    /// Asks whether an element is present.
    Contains {
        /// The element.
        element: u32,
        /// True if the element was found.
        present: bool,
    },
}

/// The effect of an operation on the element's bit.
#[derive(Clone, Copy, Debug)]
enum BitOp {
    /// Changes the bit to this value.
    Flip(bool),
    /// Sees this value.
    See(bool),
}

impl Operation {
    fn element(&self) -> u32 {
        match *self {
            Operation::Add { element, .. }
            | Operation::Remove { element, .. }
            | Operation::Contains { element, .. } => element,
        }
    }

    /// Returns the operation's effect on the bit, or `None` if the operation did not report its
    /// result.
    fn bit_op(&self) -> Option<BitOp> {
        Some(match *self {
            Operation::Add { added, .. } if added? => BitOp::Flip(true),
            Operation::Add { .. } => BitOp::See(true),
            Operation::Remove { removed, .. } if removed? => BitOp::Flip(false),
            Operation::Remove { .. } => BitOp::See(false),
            Operation::Contains { present, .. } => BitOp::See(present),
        })
    }

    /// Returns the bit that the operation leaves if its outcome is unknown and it took effect.
    fn may_flip(&self) -> Option<bool> {
        match self {
            Operation::Add { .. } => Some(true),
            Operation::Remove { .. } => Some(false),
            Operation::Contains { .. } => None,
        }
    }
}

/// The approximate memory for each operation, in bytes.
const OP_BYTES: usize = 100;

/// Decides the history of one set, in O(n log n). Returns `None` if a completed add or remove did
/// not report whether it changed anything.
pub fn decide(intervals: &[Interval<Operation>]) -> Option<Decision> {
    decide_within(intervals, &mut Limiter::none())
}

pub(crate) fn decide_within(
    intervals: &[Interval<Operation>],
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let mut sweep = SetSweep::new(intervals, limiter)?;

    for endpoint in endpoints(intervals) {
        check_limit(limiter, OP_BYTES * intervals.len()).ok()?;
        let operation = endpoint.operation;
        let element = sweep.element_of[operation as usize];

        match sweep.bit_ops[operation as usize] {
            None => sweep.invoke_unknown(element, operation),
            Some(bit_op) if !endpoint.completes => sweep.invoke(element, operation, bit_op),
            Some(bit_op) => {
                if let Err(NoFlip) = sweep.complete(element, operation, bit_op) {
                    let mut blame = std::mem::take(&mut sweep.elements[element].evidence);
                    blame.push(operation);
                    return Some(Decision::refuted(blame));
                }
            }
        }
    }
    Some(Decision::Order(sweep.order))
}

/// The error that no operation is left that could flip the bit.
struct NoFlip;

/// Sweeps over all invocations and completions, and flips each element's bit as late as possible.
struct SetSweep<'a> {
    intervals: &'a [Interval<Operation>],
    elements: Vec<ElementBit>,
    /// For each operation, the index of its element in `elements`.
    element_of: Vec<usize>,
    /// The effect of each operation; `None` if its outcome is unknown.
    bit_ops: Vec<Option<BitOp>>,
    /// True for each operation that is in the order.
    done: Vec<bool>,
    order: Vec<u32>,
}

/// The state of an element. In each pair, index 0 is for absent, and index 1 for present.
#[derive(Default)]
struct ElementBit {
    present: bool,
    /// The operations that must flip the bit before they end, as the time of their completion and
    /// their number. The first to end is on top.
    flips: [BinaryHeap<Reverse<(u32, u32)>>; 2],
    /// The operations with an unknown outcome, which may flip the bit at any later time.
    unknown_flips: [Vec<u32>; 2],
    /// The operations that must see the bit before they end.
    waiting_to_see: [Vec<u32>; 2],
    /// The operations that a counterexample needs to explain the bit's current value. These are the
    /// flips since the list was last trimmed, and the operations that forced them.
    evidence: Vec<u32>,
}

impl<'a> SetSweep<'a> {
    /// Prepares the sweep. Returns `None` if the history is not supported, or a limit is reached.
    fn new(intervals: &'a [Interval<Operation>], limiter: &mut Limiter<'_>) -> Option<Self> {
        let mut indices = FxHashMap::default();
        let mut element_of = Vec::with_capacity(intervals.len());
        let mut bit_ops = Vec::with_capacity(intervals.len());
        for interval in intervals {
            check_limit(limiter, OP_BYTES * intervals.len()).ok()?;
            let next = indices.len();
            element_of.push(*indices.entry(interval.operation.element()).or_insert(next));
            bit_ops.push(match interval.completed {
                Some(_) => Some(interval.operation.bit_op()?),
                None => None,
            });
        }

        let mut elements = Vec::new();
        elements.resize_with(indices.len(), ElementBit::default);
        Some(SetSweep {
            intervals,
            elements,
            element_of,
            bit_ops,
            done: vec![false; intervals.len()],
            order: Vec::with_capacity(intervals.len()),
        })
    }

    /// Begins an operation with an unknown outcome.
    fn invoke_unknown(&mut self, element: usize, operation: u32) {
        if let Some(to) = self.intervals[operation as usize].operation.may_flip() {
            self.elements[element].unknown_flips[usize::from(to)].push(operation);
        }
    }

    /// Begins an operation that will complete. One that only sees the bit takes effect at once if
    /// the bit has the right value. Any other waits.
    fn invoke(&mut self, element: usize, operation: u32, bit_op: BitOp) {
        let bit = &mut self.elements[element];
        match bit_op {
            BitOp::Flip(to) => {
                let until = self.intervals[operation as usize].completed;
                let until = until.unwrap_or(NONE);
                bit.flips[usize::from(to)].push(Reverse((until, operation)));
            }
            BitOp::See(wanted) if wanted == bit.present => {
                self.done[operation as usize] = true;
                self.order.push(operation);
            }
            BitOp::See(wanted) => bit.waiting_to_see[usize::from(wanted)].push(operation),
        }
    }

    /// Flips the bit until the operation has taken effect.
    fn complete(&mut self, element: usize, operation: u32, bit_op: BitOp) -> Result<(), NoFlip> {
        let is_forced = !self.done[operation as usize];
        while !self.done[operation as usize] {
            self.flip(element)?;
        }

        let bit = &mut self.elements[element];
        match bit_op {
            // This operation forced a flip. A counterexample without it could leave that flip out.
            BitOp::See(_) if is_forced => bit.evidence.push(operation),
            BitOp::See(_) => {}
            // The flip is in `evidence` already. Now that it has ended, it may explain the state by
            // itself.
            BitOp::Flip(_) => bit.trim_evidence(self.intervals),
        }
        Ok(())
    }

    /// Flips the bit once, and appends the operations that were waiting to see it.
    fn flip(&mut self, element: usize) -> Result<(), NoFlip> {
        let bit = &mut self.elements[element];
        let to = usize::from(!bit.present);
        let first = bit.flips[to].pop().map(|Reverse((_, flip))| flip);
        let flip = first
            .or_else(|| bit.unknown_flips[to].pop())
            .ok_or(NoFlip)?;

        bit.present = !bit.present;
        bit.evidence.push(flip);
        for operation in std::iter::once(flip).chain(bit.waiting_to_see[to].drain(..)) {
            self.done[operation as usize] = true;
            self.order.push(operation);
        }
        Ok(())
    }
}

impl ElementBit {
    /// Keeps counterexamples short. While no operation on the element waits to take effect, the
    /// past matters only through the bit's value. A present element is then explained by the add
    /// that last flipped it, and an absent one needs no explanation.
    fn trim_evidence(&mut self, intervals: &[Interval<Operation>]) {
        let has_waiting_operations = self.flips.iter().any(|flips| !flips.is_empty())
            || self.waiting_to_see.iter().any(|list| !list.is_empty());
        if has_waiting_operations {
            return;
        }

        let is_flip = |&&operation: &&u32| {
            let interval = &intervals[operation as usize];
            let bit_op = interval.operation.bit_op();
            interval.completed.is_none() || matches!(bit_op, Some(BitOp::Flip(_)))
        };
        let last_add = if self.present {
            self.evidence.iter().rev().find(is_flip).copied()
        } else {
            None
        };

        // An add with an unknown outcome need not have taken effect. By itself, it does not explain
        // a present element, so the operations that forced it must stay. An absent element is the
        // initial state, which needs no operation.
        let is_completed = |flip: u32| intervals[flip as usize].completed.is_some();
        if last_add.is_none_or(is_completed) {
            self.evidence.clear();
            self.evidence.extend(last_add);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{Random, SimSet};

    fn any(random: &mut Random) -> Operation {
        let element = random.below(3) as u32;
        let answer = random.one_in(2);
        let told = (!random.one_in(8)).then_some(answer);
        match random.below(3) {
            0 => Operation::Add {
                element,
                added: told,
            },
            1 => Operation::Remove {
                element,
                removed: told,
            },
            _ => Operation::Contains {
                element,
                present: answer,
            },
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        let mut all = intervals.iter();
        all.all(|interval| interval.completed.is_none() || interval.operation.bit_op().is_some())
    }

    const CASE: MonitorCase<SimSet> = MonitorCase {
        decide,
        any,
        qualifies,
        blames_what_has_no_order: true,
    };

    // Defines the tests against brute force and on long histories. The long ones have no unknown
    // outcomes, and then one in 100.
    tried!(CASE; [0, 100]);
}
