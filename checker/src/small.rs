//! Checks the linearizability of a handful of operations, in well under a microsecond.
//!
//! A model checker calls this in every state that it visits. A bounded cluster produces a dozen
//! operations at most. The check allocates only if it has to backtrack.
//!
//! The search is depth first: it appends any operation whose predecessors in real time are placed
//! and that the specification allows. For a register that holds 0, it finds the order read, write,
//! read in this history. With the two responses exchanged, there is no order.
//!
//! ```text
//! 0..9   write 1
//! 1..2   read -> 0
//! 3..4   read -> 1
//! ```
//!
//! An operation without a response is *optional*: the order may leave it out. An optional read is
//! always left out, since it changes nothing and has no response to explain.
//!
//! All sets of operations are bit sets, in which bit `i` stands for the operation at index `i`.
//!
//! The time is exponential in the number of concurrent operations. For recorded histories, use
//! [`crate::linearizability`].

use rustc_hash::FxHashSet;

use crate::linearizability::{Limits, Order, check_calls};
use crate::specification::{Specification, TimedCallOf};

/// The number of operations that a search supports: a set of them is a `u64`.
pub(crate) const OPERATIONS_MAX: usize = 64;

/// Returns true if the operations on one object are linearizable: they have an order that `spec`
/// allows, and in which none comes before another that had completed when it was invoked.
///
/// Accepts any number of operations, but is designed for a few.
pub fn is_linearizable_small<S: Specification>(spec: &S, operations: &[TimedCallOf<S>]) -> bool {
    // Too many operations for a bit set, so use the general checker.
    if operations.len() > OPERATIONS_MAX {
        let limits = Limits {
            threads: 1,
            ..Limits::default()
        };
        return match check_calls(spec, operations, &limits) {
            Order::Found(_) => true,
            Order::None(_) => false,
            Order::Unknown(limit) => panic!("nothing limits it: {limit}"),
        };
    }

    // A bit set with one bit for each operation. `unbounded_shr` allows the shift by 64 for an
    // empty history.
    let all = u64::MAX.unbounded_shr(64 - operations.len() as u32);
    let mut search = SmallSearch::new(spec, all, |index| {
        let operation = &operations[index];
        (&operation.call, operation.returned())
    });

    // An operation precedes all those that began after it had completed.
    for (index, operation) in operations.iter().enumerate() {
        let Some((completed, _)) = operation.completed else {
            continue;
        };
        for (other, later) in operations.iter().enumerate() {
            search.before[other] |= u64::from(completed < later.invoked) << index;
        }
    }

    search.find_order()
}

/// The search for an order of a few operations.
pub(crate) struct SmallSearch<'a, S: Specification, F> {
    specification: &'a S,
    /// Returns the call and the response of the operation at an index.
    call_at: F,
    /// For each operation, the set of those that must precede it. The caller fills it in.
    pub(crate) before: [u64; OPERATIONS_MAX],
    /// For each operation, the optional ones that are left out for good if that operation is placed
    /// before them. Only `keep_near` sets this restriction; otherwise the list is empty.
    omitted_by: Vec<u64>,
    /// The operations that may be placed.
    all: u64,
    /// The operations that must be placed.
    required: u64,
    /// The operations that change no state.
    read_only: u64,
    /// The dead ends so far: each is a set of placed operations, and the state after them.
    dead_ends: FxHashSet<(u64, S::State)>,
    /// The number of dead ends beyond which the search gives up.
    pub(crate) dead_ends_max: usize,
    /// The placed operations, in order.
    pub(crate) order: OpOrder,
}

impl<'a, S: Specification, F> SmallSearch<'a, S, F>
where
    F: Fn(usize) -> (&'a S::Call, Option<&'a S::Return>),
{
    /// Creates a search among the operations in the bit set `all`. Those with a response must be
    /// placed.
    pub(crate) fn new(specification: &'a S, all: u64, call_at: F) -> Self {
        let mut search = SmallSearch {
            specification,
            before: [0; OPERATIONS_MAX],
            omitted_by: Vec::new(),
            all,
            required: 0,
            read_only: 0,
            dead_ends: FxHashSet::default(),
            dead_ends_max: usize::MAX,
            order: OpOrder::default(),
            call_at,
        };
        for index in set_bits(all) {
            let (call, returned) = (search.call_at)(index);
            let effect = specification.effect(call, returned);
            search.read_only |= u64::from(effect.is_read_only()) << index;
            search.required |= u64::from(returned.is_some()) << index;
        }
        search
    }

    /// Makes the search a quick guess, which tries only orders that resemble `sequence`.
    ///
    /// The incremental checker knows an order for the history before its latest event, and the new
    /// order is usually similar. Optional operations make a full search slow, because they fit
    /// almost anywhere. So each of them must now be left out, or be at most `slack` positions from
    /// its position in `sequence`. A search that then finds no order refutes nothing.
    pub(crate) fn keep_near(&mut self, sequence: &[usize], slack: usize) {
        self.omitted_by = vec![0; OPERATIONS_MAX];
        // `earlier` collects the operations that are more than `slack` positions before `index`.
        let mut earlier: u64 = 0;
        for (&far_before, &index) in sequence.iter().zip(sequence.iter().skip(slack + 1)) {
            earlier |= 1 << far_before;
            // An optional operation may not come too late: not after one that is much later in
            // `sequence`.
            self.omitted_by[index] = earlier & !self.required;
            // Nor too early: not before the required operations that are much earlier in
            // `sequence`.
            if self.is_optional(index) {
                self.before[index] |= earlier & self.required;
            }
        }
    }

    /// Returns true if there is an order, and leaves it in `order`.
    pub(crate) fn find_order(&mut self) -> bool {
        self.explains_rest(0, self.specification.initial())
    }

    /// Returns true if the search stopped before it had tried all orders.
    pub(crate) fn has_given_up(&self) -> bool {
        self.dead_ends.len() > self.dead_ends_max
    }

    /// Returns true if the order can be completed from `state`, which the operations in `placed`
    /// have led to. After false, the caller must cut `order` back.
    fn explains_rest(&mut self, placed: u64, state: S::State) -> bool {
        let placed = self.place_reads(placed, &state);
        if self.required & !placed == 0 {
            return true;
        }
        if !self.dead_ends.is_empty() && self.dead_ends.contains(&(placed, state.clone())) {
            return false;
        }

        let length = self.order.length;
        for index in set_bits(self.all & !self.read_only & !placed) {
            if !self.may_be_next(index, placed) {
                continue;
            }
            let Some(next) = self.step(index, &state) else {
                continue;
            };
            // An optional operation that changes nothing cannot help.
            if self.is_optional(index) && next == state {
                continue;
            }

            self.order.push(index);
            // Count the omitted operations as placed, so that they cannot follow.
            let omitted = self.omitted_by.get(index).copied().unwrap_or(0);
            if self.explains_rest(placed | omitted | 1 << index, next) {
                return true;
            }
            if self.has_given_up() {
                return false;
            }
            self.order.length = length;
        }

        self.dead_ends.insert((placed, state));
        false
    }

    /// Places all reads that are possible now. They change no state, so placing them early loses no
    /// order, and the search need not try them later instead. One read may let another follow, so
    /// this repeats until no more fit.
    fn place_reads(&mut self, mut placed: u64, state: &S::State) -> u64 {
        loop {
            let placed_earlier = placed;
            for index in set_bits(self.read_only & self.required & !placed) {
                if self.may_be_next(index, placed) && self.step(index, state).is_some() {
                    placed |= 1 << index;
                    self.order.push(index);
                }
            }
            if placed == placed_earlier {
                return placed;
            }
        }
    }

    fn is_optional(&self, index: usize) -> bool {
        self.required >> index & 1 == 0
    }

    fn may_be_next(&self, index: usize, placed: u64) -> bool {
        self.before[index] & !placed == 0
    }

    fn step(&self, index: usize, state: &S::State) -> Option<S::State> {
        let (call, returned) = (self.call_at)(index);
        self.specification.step(state, call, returned)
    }
}

/// An order in which operations take effect, as a list of their indices.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpOrder {
    /// The indices. Only the first `length` count.
    places: [u8; OPERATIONS_MAX],
    length: u8,
}

impl Default for OpOrder {
    fn default() -> Self {
        OpOrder {
            places: [0; OPERATIONS_MAX],
            length: 0,
        }
    }
}

impl OpOrder {
    /// Appends an operation.
    pub(crate) fn push(&mut self, index: usize) {
        self.places[usize::from(self.length)] = index as u8;
        self.length += 1;
    }

    /// Inserts an operation after `at` others.
    pub(crate) fn insert(&mut self, at: usize, index: usize) {
        let length = usize::from(self.length);
        self.places.copy_within(at..length, at + 1);
        self.places[at] = index as u8;
        self.length += 1;
    }

    /// Removes an operation. Returns true if it was in the order.
    pub(crate) fn remove(&mut self, index: usize) -> bool {
        let Some(at) = self.places().position(|other| other == index) else {
            return false;
        };
        self.places
            .copy_within(at + 1..usize::from(self.length), at);
        self.length -= 1;
        true
    }

    /// Returns the indices of the operations, in order.
    pub(crate) fn places(&self) -> impl DoubleEndedIterator<Item = usize> + ExactSizeIterator {
        let placed = &self.places[..usize::from(self.length)];
        placed.iter().map(|index| usize::from(*index))
    }
}

/// Returns the members of a bit set, in ascending order.
pub(crate) fn set_bits(mut set: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        if set == 0 {
            return None;
        }
        let index = set.trailing_zeros() as usize;
        set &= set - 1;
        Some(index)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::{Register, RegisterCall, RegisterReturn};

    type Operation = TimedCallOf<Register<u8>>;

    fn write(value: u8, invoked: u32, completed: Option<u32>) -> Operation {
        Operation {
            call: RegisterCall::Write(value),
            invoked,
            completed: completed.map(|at| (at, RegisterReturn::Done)),
        }
    }

    fn read(value: u8, invoked: u32, completed: u32) -> Operation {
        Operation {
            call: RegisterCall::Read,
            invoked,
            completed: Some((completed, RegisterReturn::Value(value))),
        }
    }

    fn linearizable(operations: &[Operation]) -> bool {
        is_linearizable_small(&Register { initial: 0 }, operations)
    }

    #[test]
    fn an_empty_history_is_linearizable() {
        assert!(linearizable(&[]));
    }

    #[test]
    fn a_stale_read_is_refuted() {
        assert!(!linearizable(&[
            write(1, 0, Some(1)),
            write(2, 2, Some(3)),
            read(1, 4, 5)
        ]));
    }

    #[test]
    fn overlapping_writes_may_take_effect_in_either_order() {
        let writes = [write(1, 0, Some(3)), write(2, 1, Some(2))];
        for value in [1, 2] {
            assert!(linearizable(&[
                writes[0].clone(),
                writes[1].clone(),
                read(value, 4, 5)
            ]));
        }
        assert!(!linearizable(&[
            writes[0].clone(),
            writes[1].clone(),
            read(0, 4, 5)
        ]));
    }

    #[test]
    fn an_open_write_may_take_effect_once_and_late() {
        let open = write(1, 0, None);
        let later = write(2, 1, Some(2));
        assert!(linearizable(&[
            open.clone(),
            later.clone(),
            read(2, 3, 4),
            read(1, 5, 6)
        ]));
        let back = [open, later, read(1, 3, 4), read(2, 5, 6)];
        assert!(!linearizable(&back));
        assert!(linearizable(&[write(1, 5, None), read(0, 0, 1)]));
        assert!(!linearizable(&[write(1, 5, None), read(1, 0, 1)]));
    }

    #[test]
    fn the_order_in_which_operations_are_given_does_not_matter() {
        let [first, second] = [read(0, 0, 1), read(0, 2, 3)];
        assert!(linearizable(&[second, first]));
    }

    #[test]
    fn operations_that_meet_in_one_place_overlap() {
        assert!(linearizable(&[write(1, 0, Some(5)), read(0, 5, 6)]));
        assert!(!linearizable(&[write(1, 0, Some(4)), read(0, 5, 6)]));
    }

    #[test]
    fn more_operations_than_are_small_are_judged_alike() {
        for count in [32, 33] {
            let mut operations: Vec<Operation> = (0..count)
                .flat_map(|n| {
                    let at = 4 * u32::from(n);
                    [write(n, at, Some(at + 2)), read(n, at + 2, at + 3)]
                })
                .collect();
            assert!(linearizable(&operations));
            operations.push(read(0, 1000, 1001));
            assert!(!linearizable(&operations));
        }
    }
}
