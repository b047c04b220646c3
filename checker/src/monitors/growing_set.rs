//! Monitors sets with adds but no removes, and with reads of the whole set.
//!
//! An element is present from the first add that took effect. So every operation on the element
//! bounds that moment. The moment comes after the invocation of an add that may be the first, and
//! of any operation that did not find the element. It comes before the completion of every add, and
//! of any operation that found the element.
//!
//! All reads must be ordered by inclusion. This places each element between two reads, or after all
//! of them if no read saw it. The order of elements between the same two reads does not matter. The
//! history is valid if no operation is placed before one that had ended when it began.
//!
//! This history is invalid even though all operations overlap, because neither read includes the
//! other:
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

pub(crate) fn decide_within<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let mut set = GrowingSet::new(intervals, limiter).ok()?;
    to_decision(set.order_reads(limiter).and_then(|()| Ok(set.order()?)))
}

/// The bounds on the moment at which an element appears, each with the operation that sets it.
#[derive(Clone, Debug)]
struct ElementBounds {
    /// The add that reported the element as new.
    new_by: Option<u32>,
    /// The earliest add that may have been the first.
    earliest: TimedOp,
    /// The latest invocation of an operation that did not find the element.
    not_before: TimedOp,
    /// The earliest completion of an operation that added or found the element.
    until: TimedOp,
    /// The smallest read that saw the element.
    read: Option<u32>,
    /// The group of that read: the number of different sizes among smaller reads.
    group: u32,
    /// The last read whose list was found to contain the element.
    listed: u32,
    /// The time at which the element appears in the order.
    since: Option<Time>,
}

impl ElementBounds {
    const NEW: ElementBounds = ElementBounds {
        new_by: None,
        earliest: TimedOp::new(NEVER, NONE),
        not_before: TimedOp::new(0, NONE),
        until: TimedOp::new(NEVER, NONE),
        read: None,
        group: u32::MAX,
        listed: NONE,
        since: None,
    };

    /// Returns the add that makes the element a member.
    fn first_add(&self) -> Option<u32> {
        let earliest = Some(self.earliest.operation).filter(|&add| add != NONE);
        self.new_by.or(earliest)
    }

    /// Returns true if any operation proves that the element was present.
    fn is_required(&self) -> bool {
        self.read.is_some() || self.until.operation != NONE
    }
}

/// A completed read. The reads of a group saw the same elements, and later groups saw more.
#[derive(Clone, Copy)]
struct GroupedRead {
    operation: u32,
    group: u32,
}

struct GrowingSet<'a, L> {
    intervals: &'a [Interval<Operation<L>>],
    elements: Vec<ElementBounds>,
    /// The element of each operation; [`NONE`] for reads, and for operations that reveal nothing.
    about: Vec<u32>,
    places: FxHashMap<u32, u32>,
    /// The completed reads, smallest first.
    reads: Vec<GroupedRead>,
    /// Two adds that both reported the same element as new.
    twice: Option<Vec<u32>>,
}

impl<'a, L: AsRef<[u32]>> GrowingSet<'a, L> {
    fn new(
        intervals: &'a [Interval<Operation<L>>],
        limiter: &mut Limiter<'_>,
    ) -> Result<Self, Failure> {
        let mut set = GrowingSet {
            intervals,
            elements: Vec::new(),
            about: Vec::with_capacity(intervals.len()),
            places: FxHashMap::default(),
            reads: Vec::new(),
            twice: None,
        };

        for (operation, interval) in (0..).zip(intervals) {
            check_limit(limiter, OP_BYTES * intervals.len())?;
            let is_known = interval.completed.is_some();
            let about = match interval.operation {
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
            set.about.push(about);
        }
        Ok(set)
    }

    /// Narrows the bounds of the element, and returns its index.
    fn record_add(&mut self, add: u32, element: u32, added: Option<bool>) -> u32 {
        let (invocation, completion) = (self.invocation(add), self.completion(add));
        let is_known = self.interval(add).completed.is_some();
        let place = self.intern(element);
        let bounds = &mut self.elements[place as usize];

        if is_known {
            bounds.until = bounds.until.min(completion);
        }
        match (added, bounds.new_by) {
            (Some(true), None) if is_known => bounds.new_by = Some(add),
            (Some(true), Some(first)) if is_known => {
                self.twice.get_or_insert_with(|| vec![first, add]);
            }
            (Some(false), _) if is_known => {}
            // An add that did not report a result may have been the first.
            _ => bounds.earliest = bounds.earliest.min(invocation),
        }
        place
    }

    /// Narrows the bounds of the element, and returns its index.
    fn record_contains(&mut self, contains: u32, element: u32, present: bool) -> u32 {
        let (invocation, completion) = (self.invocation(contains), self.completion(contains));
        let place = self.intern(element);
        let bounds = &mut self.elements[place as usize];

        if present {
            bounds.until = bounds.until.min(completion);
        } else {
            bounds.not_before = bounds.not_before.max(invocation);
        }
        place
    }

    fn intern(&mut self, element: u32) -> u32 {
        let next = self.elements.len() as u32;
        let place = *self.places.entry(element).or_insert(next);
        if place == next {
            self.elements.push(ElementBounds::NEW);
        }
        place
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
        sort_by_u64(&mut reads, |read| {
            let size = self.read_result(read.operation).len() as u64;
            size << 32 | self.interval(read.operation).from()
        });

        let mut seen = 0;
        let mut group = 0;
        let mut last_size = None;
        for read in &mut reads {
            let size = self.read_result(read.operation).len();
            if last_size.replace(size).is_some_and(|last| last < size) {
                group += 1;
            }
            read.group = group;

            // The read must contain everything that smaller reads saw.
            seen += self.mark_listed(*read, limiter)?;
            if seen != size {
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
            let Some(&place) = self.places.get(element) else {
                return Err(vec![read.operation].into());
            };
            let bounds = &mut self.elements[place as usize];
            if bounds.listed == read.operation {
                return Err(vec![read.operation].into());
            }

            bounds.listed = read.operation;
            if bounds.read.is_none() {
                bounds.read = Some(read.operation);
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
            .filter(|bounds| bounds.listed != read)
            .find_map(|bounds| bounds.read);
        seen_by.into_iter().chain([read]).collect()
    }

    /// Returns an order, or the operations to blame.
    fn order(&mut self) -> Result<Vec<u32>, Blame> {
        if let Some(twice) = self.twice.take() {
            return Err(twice);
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
                    self.elements[element as usize].since = Some(time);
                }
                order.push(Turn::Step.place(time, step.operation));
            }
        }
        Ok(())
    }

    /// Places the operations that only see whether one element is present.
    fn place_observers(&self, order: &mut Vec<TimedOp>) {
        for (operation, interval) in (0..).zip(self.intervals) {
            let Some(element) = self.elements.get(self.about[operation as usize] as usize) else {
                continue;
            };

            if let Operation::Contains { present: false, .. } = interval.operation {
                order.push(Turn::SeesAbsent.place(interval.from(), operation));
            } else if let Some(since) = element.since
                && interval.completed.is_some()
                && element.first_add() != Some(operation)
            {
                order.push(Turn::SeesPresent.place(since.max(interval.from()), operation));
            }
        }
    }

    /// Returns the steps that must be ordered: the reads, and the adds that make an element a
    /// member.
    fn steps(&self) -> Result<Vec<OrderStep>, Blame> {
        let mut steps = Vec::with_capacity(self.elements.len() + self.reads.len());
        for (place, element) in (0..).zip(&self.elements) {
            if !element.is_required() {
                continue;
            }

            let proof = element.read.unwrap_or(element.until.operation);
            let add = element.first_add().ok_or_else(|| vec![proof])?;
            let from = element.not_before.max(self.invocation(add));
            if element.until.time < from.time {
                return Err(vec![from.operation, element.until.operation]);
            }
            steps.push(OrderStep {
                group: element.group,
                from,
                until: element.until,
                operation: add,
                element: Some(place),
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

/// The order of operations that take effect at the same time.
#[derive(Clone, Copy)]
enum Turn {
    SeesAbsent,
    Step,
    SeesPresent,
}

impl Turn {
    /// Returns the operation with its time on a finer scale, which has room for the turns.
    fn place(self, time: Time, operation: u32) -> TimedOp {
        TimedOp::new(4 * time + self as Time, operation)
    }
}

/// A read, or the add that makes an element a member.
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
