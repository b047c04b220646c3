//! Decides whether the history of a set is linearizable, without a search. The set has adds, tests
//! for one element and reads of the whole set, but no removes.
//!
//! Such a set only grows, so its reads dictate most of the order:
//!
//! 1. `GrowingSet::new` bounds the moment at which each element appears. That moment comes after
//!    the invocation of the add that inserts the element, and of any test that did not find it. It
//!    comes before the completion of every add of the element, and of any test that found it.
//! 2. `order_reads` sorts the reads by size. Each must include all smaller ones. Reads of the same
//!    size form a *group*. An element belongs to the first group that saw it, or comes after all
//!    groups if no read did.
//! 3. `steps` lists the reads, and the add that inserts each element. These *steps* fall into
//!    *stages*: the adds of the first group, its reads, the adds of the second group, and so on.
//!    The order within a stage does not matter.
//! 4. `place_steps` gives each step the earliest possible time. The history is invalid if a step
//!    had ended before a step of an earlier stage could begin.
//! 5. `place_observers` fits in the other operations. The bounds from 1 have left room for them.
//!
//! For example, reads of `{a}` and `{a, b, c}` give four stages:
//!
//! ```text
//! add a    <    read -> {a}    <    add b, add c    <    read -> {a, b, c}
//! ```
//!
//! This history is invalid even though all operations overlap, because neither read includes the
//! other. `0..9` is the time from invocation to completion:
//!
//! ```text
//! 0..9   add a
//! 0..9   add b
//! 1..8   read -> {a}
//! 1..8   read -> {b}
//! ```

use rustc_hash::FxHashMap;

use super::{
    Blame, Decision, Failure, Interval, NEVER, NONE, Time, TimedOp, check_limit, to_decision,
};
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;

/// An operation on a set that is empty at first. `L` is any type of list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Operation<L> {
    /// Adds an element.
    Add {
        /// The element.
        element: u32,
        /// True if the element was new; `None` if the operation did not report it.
        added: Option<bool>,
    },
    /// Asks whether an element is present.
    Contains {
        /// The element.
        element: u32,
        /// True if the element was found.
        present: bool,
    },
    /// Returns all elements.
    Read(L),
}

/// The approximate memory for each operation without its list, in bytes.
const OP_BYTES: usize = 256;

/// Decides the history of one set, in O(n log n) plus the total length of all reads.
pub fn decide<L: AsRef<[u32]>>(intervals: &[Interval<Operation<L>>]) -> Decision {
    decide_within(intervals, &mut Limiter::none()).expect("nothing ends it")
}

/// Like `decide`, but returns `None` if the limiter's time or memory runs out.
pub(crate) fn decide_within<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let mut set = GrowingSet::new(intervals, limiter).ok()?;
    to_decision(set.order_reads(limiter).and_then(|()| Ok(set.order()?)))
}

/// The group of an element that no read saw.
const AFTER_ALL_GROUPS: u32 = u32::MAX;

/// The bounds on the moment at which an element appears. A `TimedOp` is a time together with the
/// operation that it comes from, which is blamed for a conflict. Operations are given by their
/// indices in the history, and `NONE` stands for no operation.
#[derive(Clone, Debug)]
struct ElementBounds {
    /// The add that reported the element as new.
    new_by: Option<u32>,
    /// The earliest invocation of an add without a known result. That add may have been the first.
    earliest_possible_add: TimedOp,
    /// The latest invocation of an operation that did not find the element.
    not_before: TimedOp,
    /// The earliest completion of an operation that added or found the element.
    until: TimedOp,
    /// The smallest read that saw the element.
    first_read: Option<u32>,
    /// The group of that read, or `AFTER_ALL_GROUPS`.
    group: u32,
    /// The last read in which `mark_listed` has met the element.
    last_listed_by: u32,
    /// The time at which the element appears, once `place_steps` has chosen it.
    present_since: Option<Time>,
}

impl ElementBounds {
    const NEW: ElementBounds = ElementBounds {
        new_by: None,
        earliest_possible_add: TimedOp::new(NEVER, NONE),
        not_before: TimedOp::new(0, NONE),
        until: TimedOp::new(NEVER, NONE),
        first_read: None,
        group: AFTER_ALL_GROUPS,
        last_listed_by: NONE,
        present_since: None,
    };

    /// Returns the add that inserts the element. If no add reported it as new, takes the earliest
    /// candidate, which leaves the most room.
    fn first_add(&self) -> Option<u32> {
        let earliest = Some(self.earliest_possible_add.operation).filter(|&add| add != NONE);
        self.new_by.or(earliest)
    }

    /// Returns true if any operation proves that the element was present. Otherwise all its adds
    /// have an unknown outcome, and the order can leave them out.
    fn is_required(&self) -> bool {
        self.first_read.is_some() || self.until.operation != NONE
    }
}

/// A completed read. The reads of a group saw the same elements, and later groups saw more.
#[derive(Clone, Copy)]
struct GroupedRead {
    operation: u32,
    group: u32,
}

/// The history of one set, indexed by element.
struct GrowingSet<'a, L> {
    intervals: &'a [Interval<Operation<L>>],
    elements: Vec<ElementBounds>,
    /// For each operation, the index of its element in `elements`. [`NONE`] for reads, and for
    /// tests whose result is unknown.
    element_of: Vec<u32>,
    /// The index in `elements` of each element that an add or a test names.
    element_indices: FxHashMap<u32, u32>,
    /// The completed reads, smallest first.
    reads: Vec<GroupedRead>,
    /// Two adds that both reported the same element as new.
    added_twice: Option<Vec<u32>>,
}

impl<'a, L: AsRef<[u32]>> GrowingSet<'a, L> {
    fn new(
        intervals: &'a [Interval<Operation<L>>],
        limiter: &mut Limiter<'_>,
    ) -> Result<Self, Failure> {
        let mut set = GrowingSet {
            intervals,
            elements: Vec::new(),
            element_of: Vec::with_capacity(intervals.len()),
            element_indices: FxHashMap::default(),
            reads: Vec::new(),
            added_twice: None,
        };

        for (operation, interval) in (0..).zip(intervals) {
            check_limit(limiter, OP_BYTES * intervals.len())?;
            let is_known = interval.completed.is_some();
            let index = match interval.operation {
                Operation::Add { element, added } => set.record_add(operation, element, added),
                Operation::Contains { element, present } if is_known => {
                    set.record_contains(operation, element, present)
                }
                Operation::Read(_) if is_known => {
                    set.reads.push(GroupedRead {
                        operation,
                        group: 0,
                    });
                    NONE
                }
                Operation::Contains { .. } | Operation::Read(_) => NONE,
            };
            set.element_of.push(index);
        }
        Ok(set)
    }

    /// Narrows the bounds of the element, and returns its index.
    fn record_add(&mut self, add: u32, element: u32, added: Option<bool>) -> u32 {
        let (invocation, completion) = (self.invocation(add), self.completion(add));
        let is_known = self.interval(add).completed.is_some();
        let index = self.intern(element);
        let bounds = &mut self.elements[index as usize];

        if is_known {
            bounds.until = bounds.until.min(completion);
        }
        match (added, bounds.new_by) {
            (Some(true), None) if is_known => bounds.new_by = Some(add),
            (Some(true), Some(first)) if is_known => {
                self.added_twice.get_or_insert_with(|| vec![first, add]);
            }
            (Some(false), _) if is_known => {}
            // An add that did not report a result may have been the first.
            _ => bounds.earliest_possible_add = bounds.earliest_possible_add.min(invocation),
        }
        index
    }

    /// Narrows the bounds of the element, and returns its index.
    fn record_contains(&mut self, contains: u32, element: u32, present: bool) -> u32 {
        let (invocation, completion) = (self.invocation(contains), self.completion(contains));
        let index = self.intern(element);
        let bounds = &mut self.elements[index as usize];

        if present {
            bounds.until = bounds.until.min(completion);
        } else {
            bounds.not_before = bounds.not_before.max(invocation);
        }
        index
    }

    /// Returns the index of the element in `elements`, and adds an entry if it has none.
    fn intern(&mut self, element: u32) -> u32 {
        let next = self.elements.len() as u32;
        let index = *self.element_indices.entry(element).or_insert(next);
        if index == next {
            self.elements.push(ElementBounds::NEW);
        }
        index
    }

    fn read_result(&self, read: u32) -> &'a [u32] {
        match &self.intervals[read as usize].operation {
            Operation::Read(list) => list.as_ref(),
            Operation::Add { .. } | Operation::Contains { .. } => &[],
        }
    }

    fn interval(&self, operation: u32) -> &'a Interval<Operation<L>> {
        &self.intervals[operation as usize]
    }

    fn invocation(&self, operation: u32) -> TimedOp {
        TimedOp::new(self.interval(operation).from(), operation)
    }

    fn completion(&self, operation: u32) -> TimedOp {
        TimedOp::new(self.interval(operation).until(), operation)
    }

    /// Orders the reads by inclusion, or returns reads that contradict each other.
    fn order_reads(&mut self, limiter: &mut Limiter<'_>) -> Result<(), Failure> {
        let mut reads = std::mem::take(&mut self.reads);
        // Sort by size, and then by invocation, which has 32 bits.
        sort_by_u64(&mut reads, |read| {
            let size = self.read_result(read.operation).len() as u64;
            size << 32 | self.interval(read.operation).from()
        });

        // The number of different elements in all reads so far.
        let mut union_size = 0;
        let mut group = 0;
        let mut last_size = None;
        for read in &mut reads {
            let size = self.read_result(read.operation).len();
            if last_size.replace(size).is_some_and(|last| last < size) {
                group += 1;
            }
            read.group = group;

            // The read contains everything that earlier reads saw exactly if it is as large as the
            // union of all reads so far.
            union_size += self.mark_listed(*read, limiter)?;
            if union_size != size {
                return Err(self.blame_missing(read.operation).into());
            }
        }

        self.reads = reads;
        Ok(())
    }

    /// Marks the elements of a read, and counts those that no smaller read saw. Fails if the read
    /// has an element twice, or one that no operation names.
    fn mark_listed(
        &mut self,
        read: GroupedRead,
        limiter: &mut Limiter<'_>,
    ) -> Result<usize, Failure> {
        let mut new = 0;
        for element in self.read_result(read.operation) {
            check_limit(limiter, OP_BYTES * self.intervals.len())?;
            let Some(&index) = self.element_indices.get(element) else {
                return Err(vec![read.operation].into());
            };
            let bounds = &mut self.elements[index as usize];
            if bounds.last_listed_by == read.operation {
                return Err(vec![read.operation].into());
            }

            bounds.last_listed_by = read.operation;
            if bounds.first_read.is_none() {
                bounds.first_read = Some(read.operation);
                bounds.group = read.group;
                new += 1;
            }
        }
        Ok(new)
    }

    /// Blames the read that was marked last, and an earlier one with an element that it misses.
    fn blame_missing(&self, read: u32) -> Blame {
        let seen_by = self
            .elements
            .iter()
            .filter(|bounds| bounds.last_listed_by != read)
            .find_map(|bounds| bounds.first_read);
        seen_by.into_iter().chain([read]).collect()
    }

    /// Returns an order, or the operations to blame.
    fn order(&mut self) -> Result<Vec<u32>, Blame> {
        if let Some(added_twice) = self.added_twice.take() {
            return Err(added_twice);
        }

        let mut steps = self.steps()?;
        steps.sort_unstable_by_key(|step| (step.stage(), step.from));

        let mut order = Vec::with_capacity(self.intervals.len());
        self.place_steps(&steps, &mut order)?;
        self.place_observers(&mut order);

        sort_by_u64(&mut order, |placed| placed.time);
        Ok(order.into_iter().map(|placed| placed.operation).collect())
    }

    /// Places each of the sorted steps as early as possible. Fails if one ends before a step of an
    /// earlier stage begins.
    fn place_steps(&mut self, steps: &[OrderStep], order: &mut Vec<TimedOp>) -> Result<(), Blame> {
        // The latest beginning of a step so far, and the group of that step.
        let mut latest = TimedOp::new(0, NONE);
        let mut latest_group = None;

        for stage in steps.chunk_by(|one, other| one.stage() == other.stage()) {
            let not_before = latest;
            for step in stage {
                if step.until.time < not_before.time {
                    let mut blame = vec![not_before.operation, step.until.operation];
                    // The two steps must be in this order because of what the earlier step's group
                    // saw. So blame a read of that group too.
                    let between = self
                        .reads
                        .iter()
                        .find(|read| Some(read.group) == latest_group);
                    blame.extend(between.map(|read| read.operation));
                    return Err(blame);
                }
                if step.from > latest {
                    latest = step.from;
                    latest_group = Some(step.group);
                }

                let time = not_before.time.max(step.from.time);
                if let Some(element) = step.element {
                    self.elements[element as usize].present_since = Some(time);
                }
                order.push(TieBreak::Step.at(time, step.operation));
            }
        }
        Ok(())
    }

    /// Places the operations that only see whether one element is present: the tests, and the adds
    /// after the first. A test that missed the element goes at its invocation. The others go at
    /// their invocation or at the element's appearance, whichever is later.
    fn place_observers(&self, order: &mut Vec<TimedOp>) {
        for (operation, interval) in (0..).zip(self.intervals) {
            // `NONE` is out of range, so this skips the operations without an element.
            let Some(element) = self
                .elements
                .get(self.element_of[operation as usize] as usize)
            else {
                continue;
            };

            if let Operation::Contains { present: false, .. } = interval.operation {
                order.push(TieBreak::SeesAbsent.at(interval.from(), operation));
            } else if let Some(since) = element.present_since
                && interval.completed.is_some()
                && element.first_add() != Some(operation)
            {
                order.push(TieBreak::SeesPresent.at(since.max(interval.from()), operation));
            }
        }
    }

    /// Returns the steps that must be ordered: the reads, and the add that inserts each element.
    /// Fails if an element was present but has no such add, or if its bounds leave no moment.
    fn steps(&self) -> Result<Vec<OrderStep>, Blame> {
        let mut steps = Vec::with_capacity(self.elements.len() + self.reads.len());
        for (index, element) in (0..).zip(&self.elements) {
            if !element.is_required() {
                continue;
            }

            let found_by = element.first_read.unwrap_or(element.until.operation);
            let add = element.first_add().ok_or_else(|| vec![found_by])?;
            let from = element.not_before.max(self.invocation(add));
            if element.until.time < from.time {
                return Err(vec![from.operation, element.until.operation]);
            }
            steps.push(OrderStep {
                group: element.group,
                from,
                until: element.until,
                operation: add,
                element: Some(index),
            });
        }

        steps.extend(self.reads.iter().map(|read| OrderStep {
            group: read.group,
            from: self.invocation(read.operation),
            until: self.completion(read.operation),
            operation: read.operation,
            element: None,
        }));
        Ok(steps)
    }
}

/// The order of operations that take effect at the same time. An add must come after the tests that
/// missed its element, and before the operations that found it.
#[derive(Clone, Copy)]
enum TieBreak {
    SeesAbsent,
    Step,
    SeesPresent,
}

impl TieBreak {
    /// Returns the operation with a time that sorts by `time` first, and by this variant second.
    /// The variant takes the two lowest bits.
    fn at(self, time: Time, operation: u32) -> TimedOp {
        TimedOp::new(4 * time + self as Time, operation)
    }
}

/// A read, or the add that inserts an element. The step must take effect between `from` and
/// `until`.
struct OrderStep {
    group: u32,
    from: TimedOp,
    until: TimedOp,
    operation: u32,
    /// The element that the step adds; `None` for a read.
    element: Option<u32>,
}

impl OrderStep {
    /// Returns a key that sorts the adds of a group before its reads. Steps of one stage commute.
    fn stage(&self) -> (u32, bool) {
        (self.group, self.element.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{GrowingSet, Random};

    fn any(random: &mut Random) -> Operation<Vec<u32>> {
        let element = |random: &mut Random| 1 + random.below(8) as u32;
        let answer = random.one_in(2);
        match random.below(4) {
            0 => {
                let length = random.below(4);
                Operation::Read((0..length).map(|_| element(random)).collect())
            }
            1 => Operation::Contains {
                element: element(random),
                present: answer,
            },
            _ => Operation::Add {
                element: element(random),
                added: random.one_in(2).then_some(answer),
            },
        }
    }

    const CASE: MonitorCase<GrowingSet> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    tried!(CASE; [0, 100]);
}
