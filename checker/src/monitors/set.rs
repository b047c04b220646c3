//! Monitors sets whose adds and removes report whether they changed anything.
//!
//! Elements are independent, so each is a single bit. A successful add flips it up, a successful
//! remove flips it down, and all other operations only see it. The bit is flipped as late as
//! possible: when an operation ends that needs it. Among the operations that can flip it, the one
//! that ends first is used. An operation with an unknown outcome is used only if there is no other,
//! because it can also take effect later.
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

    for end in endpoints(intervals) {
        check_limit(limiter, OP_BYTES * intervals.len()).ok()?;
        let operation = end.operation;
        let element = sweep.element_of[operation as usize];

        match sweep.roles[operation as usize] {
            None => sweep.invoke_pending(element, operation),
            Some(role) if !end.completes => sweep.invoke(element, operation, role),
            Some(role) => {
                if let Err(NoFlip) = sweep.complete(element, operation, role) {
                    let mut blame = std::mem::take(&mut sweep.elements[element].reason);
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
    roles: Vec<Option<BitOp>>,
    /// True for each operation that is in the order.
    done: Vec<bool>,
    order: Vec<u32>,
}

/// The state of an element. In each pair, index 0 is for absent, and index 1 for present.
#[derive(Default)]
struct ElementBit {
    present: bool,
    /// The operations that must flip the bit before they end, with the first to end on top.
    flips: [BinaryHeap<Reverse<(u32, u32)>>; 2],
    /// The operations with an unknown outcome, which may flip the bit at any later time.
    optional: [Vec<u32>; 2],
    /// The operations that must see the bit before they end.
    sights: [Vec<u32>; 2],
    /// The operations that explain the current state by themselves, for a counterexample: the flips
    /// since the list was last trimmed, and the operations that forced them.
    reason: Vec<u32>,
}

impl<'a> SetSweep<'a> {
    /// Prepares the sweep. Returns `None` if the history is not supported, or a limit is reached.
    fn new(intervals: &'a [Interval<Operation>], limiter: &mut Limiter<'_>) -> Option<Self> {
        let mut places = FxHashMap::default();
        let mut element_of = Vec::with_capacity(intervals.len());
        let mut roles = Vec::with_capacity(intervals.len());
        for interval in intervals {
            check_limit(limiter, OP_BYTES * intervals.len()).ok()?;
            let next = places.len();
            element_of.push(*places.entry(interval.operation.element()).or_insert(next));
            roles.push(match interval.completed {
                Some(_) => Some(interval.operation.bit_op()?),
                None => None,
            });
        }

        let mut elements = Vec::new();
        elements.resize_with(places.len(), ElementBit::default);
        Some(SetSweep {
            intervals,
            elements,
            element_of,
            roles,
            done: vec![false; intervals.len()],
            order: Vec::with_capacity(intervals.len()),
        })
    }

    /// Begins an operation with an unknown outcome.
    fn invoke_pending(&mut self, element: usize, operation: u32) {
        if let Some(to) = self.intervals[operation as usize].operation.may_flip() {
            self.elements[element].optional[usize::from(to)].push(operation);
        }
    }

    fn invoke(&mut self, element: usize, operation: u32, role: BitOp) {
        let this = &mut self.elements[element];
        match role {
            BitOp::Flip(to) => {
                let until = self.intervals[operation as usize].completed;
                let until = until.unwrap_or(NONE);
                this.flips[usize::from(to)].push(Reverse((until, operation)));
            }
            BitOp::See(what) if what == this.present => {
                self.done[operation as usize] = true;
                self.order.push(operation);
            }
            BitOp::See(what) => this.sights[usize::from(what)].push(operation),
        }
    }

    /// Flips the bit until the operation has taken effect.
    fn complete(&mut self, element: usize, operation: u32, role: BitOp) -> Result<(), NoFlip> {
        let is_forced = !self.done[operation as usize];
        while !self.done[operation as usize] {
            self.flip(element)?;
        }

        let this = &mut self.elements[element];
        match role {
            // This operation forced a flip. A counterexample without it could leave that flip out.
            BitOp::See(_) if is_forced => this.reason.push(operation),
            BitOp::See(_) => {}
            // The flip is in `reason` already. Now that it has ended, it may explain the state by
            // itself.
            BitOp::Flip(_) => this.trim_reason(self.intervals),
        }
        Ok(())
    }

    /// Flips the bit once, and appends the operations that were waiting to see it.
    fn flip(&mut self, element: usize) -> Result<(), NoFlip> {
        let this = &mut self.elements[element];
        let to = usize::from(!this.present);
        let first = this.flips[to].pop().map(|Reverse((_, flip))| flip);
        let flip = first.or_else(|| this.optional[to].pop()).ok_or(NoFlip)?;

        this.present = !this.present;
        this.reason.push(flip);
        for operation in std::iter::once(flip).chain(this.sights[to].drain(..)) {
            self.done[operation as usize] = true;
            self.order.push(operation);
        }
        Ok(())
    }
}

impl ElementBit {
    /// Shortens `reason` if no operation on the element is running. The last flip explains a
    /// present element, and an absent one needs no explanation.
    fn trim_reason(&mut self, intervals: &[Interval<Operation>]) {
        let under_way = self.flips.iter().any(|flips| !flips.is_empty())
            || self.sights.iter().any(|sights| !sights.is_empty());
        if under_way {
            return;
        }

        let is_flip = |&&operation: &&u32| {
            let interval = &intervals[operation as usize];
            let role = interval.operation.bit_op();
            interval.completed.is_none() || matches!(role, Some(BitOp::Flip(_)))
        };
        let last = if self.present {
            self.reason.iter().rev().find(is_flip).copied()
        } else {
            None
        };

        // An add with an unknown outcome need not have taken effect. By itself, it does not explain
        // a present element, so the operations that forced it must stay. An absent element is the
        // initial state, which needs no operation.
        let is_completed = |flip: u32| intervals[flip as usize].completed.is_some();
        if last.is_none_or(is_completed) {
            self.reason.clear();
            self.reason.extend(last);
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
