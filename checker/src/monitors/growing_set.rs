//! Sets with adds but no removes, and with reads of the whole set.
//!
//! An element is present from the first add that took effect. So every operation on it bounds that
//! moment. It comes after the invocation of an add that may be the first, and of any operation that
//! did not find the element. It comes before the completion of every add, and of any operation that
//! found it.
//!
//! All reads must be ordered by inclusion. This places each element between two reads, or after all
//! of them if no read saw it. The order of elements between the same two reads does not matter. The
//! history is valid if no operation is placed before one that had ended when it began.

use rustc_hash::FxHashMap;

use super::{Blame, Decision, Failure, Interval, NEVER, NONE, Time, check_limit, to_decision};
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
        /// The answer.
        present: bool,
    },
    /// Returns all elements.
    Read(L),
}

/// Approximate memory for each operation without its list, in bytes.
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

/// A bound in time, and the operation that sets it.
type TimeBound = (Time, u32);

#[derive(Clone, Debug)]
struct ElementBounds {
    /// The add that reported the element as new.
    new_by: Option<u32>,
    /// The earliest add that may have been the first.
    earliest: TimeBound,
    /// The element appears after this.
    not_before: TimeBound,
    /// The element appears before this.
    until: TimeBound,
    /// The smallest read that saw it.
    read: Option<u32>,
    /// The number of different sizes among smaller reads.
    group: u32,
    /// The last read whose list was found to contain it.
    listed: u32,
    /// When it appears in the order.
    since: Option<Time>,
}

impl ElementBounds {
    const NEW: ElementBounds = ElementBounds {
        new_by: None,
        earliest: (NEVER, NONE),
        not_before: (0, NONE),
        until: (NEVER, NONE),
        read: None,
        group: u32::MAX,
        listed: NONE,
        since: None,
    };

    /// The add that makes it a member.
    fn first_add(&self) -> Option<u32> {
        let earliest = (self.earliest.1 != NONE).then_some(self.earliest.1);
        self.new_by.or(earliest)
    }

    /// Whether any operation proves that it was present.
    fn is_required(&self) -> bool {
        self.read.is_some() || self.until.1 != NONE
    }
}

struct GrowingSet<'a, L> {
    intervals: &'a [Interval<Operation<L>>],
    elements: Vec<ElementBounds>,
    /// The element of each operation.
    about: Vec<u32>,
    places: FxHashMap<u32, u32>,
    /// Completed reads, the smallest first, with their groups. Reads of a group saw the same
    /// elements.
    reads: Vec<(u32, u32)>,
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
            let until = (interval.until(), operation);
            let from = (interval.from(), operation);
            let about = match interval.operation {
                Operation::Add { element, added } => {
                    let place = set.intern(element);
                    let element = &mut set.elements[place as usize];
                    match added.filter(|_| is_known) {
                        Some(true) => match element.new_by {
                            Some(first) => {
                                set.twice.get_or_insert_with(|| vec![first, operation]);
                            }
                            None => element.new_by = Some(operation),
                        },
                        Some(false) => {}
                        None => element.earliest = element.earliest.min(from),
                    }
                    if is_known {
                        element.until = element.until.min(until);
                    }
                    place
                }
                Operation::Contains { element, present } if is_known => {
                    let place = set.intern(element);
                    let element = &mut set.elements[place as usize];
                    match present {
                        true => element.until = element.until.min(until),
                        false => element.not_before = element.not_before.max(from),
                    }
                    place
                }
                Operation::Read(_) if is_known => {
                    set.reads.push((operation, 0));
                    NONE
                }
                Operation::Contains { .. } | Operation::Read(_) => NONE,
            };
            set.about.push(about);
        }
        Ok(set)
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

    /// Orders the reads by inclusion, or returns reads that contradict each other.
    fn order_reads(&mut self, limiter: &mut Limiter<'_>) -> Result<(), Failure> {
        let mut reads = std::mem::take(&mut self.reads);
        sort_by_u64(&mut reads, |&(read, _)| {
            (self.read_result(read).len() as u64) << 32 | u64::from(self.interval(read).invoked)
        });
        let (mut seen, mut group) = (0, 0);
        let mut size = reads.first().map_or(0, |it| self.read_result(it.0).len());
        for (read, of) in &mut reads {
            let listed = self.read_result(*read);
            group += u32::from(size < listed.len());
            size = listed.len();
            *of = group;
            for &element in listed {
                check_limit(limiter, OP_BYTES * self.intervals.len())?;
                // No add has this element.
                let Some(&place) = self.places.get(&element) else {
                    return Err(vec![*read].into());
                };
                let element = &mut self.elements[place as usize];
                if std::mem::replace(&mut element.listed, *read) == *read {
                    return Err(vec![*read].into());
                }
                if element.read.is_none() {
                    element.read = Some(*read);
                    element.group = group;
                    seen += 1;
                }
            }
            // The read must contain everything that smaller reads saw.
            if seen != listed.len() {
                let mut elements = self.elements.iter();
                let missing = elements.find(|it| it.read.is_some() && it.listed != *read);
                let seen_by = missing.and_then(|element| element.read);
                let blame = seen_by.into_iter().chain([*read]);
                return Err(Failure::Refuted(blame.collect()));
            }
        }
        self.reads = reads;
        Ok(())
    }

    /// An order, or the operations to blame.
    fn order(&mut self) -> Result<Vec<u32>, Blame> {
        if let Some(twice) = self.twice.take() {
            return Err(twice);
        }
        let mut steps = self.steps()?;
        steps.sort_unstable_by_key(|step| (step.group, step.is_read, step.from));
        // At the same moment: operations that did not see the element, then the steps, then all
        // others.
        let mut order: Vec<(u64, u32)> = Vec::with_capacity(self.intervals.len());
        // The latest invocation in earlier groups: the next group cannot end before it.
        let mut over: TimeBound = (0, NONE);
        let mut before = over;
        let mut of_before = u32::MAX;
        let mut last = None;
        for step in &steps {
            if last.replace((step.group, step.is_read)) != Some((step.group, step.is_read)) {
                before = over;
            }
            if step.until.0 < before.0 {
                let between = self.reads.iter().find(|(_, group)| *group == of_before);
                let between = between.map(|&(read, _)| read);
                let blamed = [before.1, step.until.1].into_iter();
                return Err(blamed.chain(between).collect());
            }
            if step.from > over {
                over = step.from;
                of_before = step.group;
            }
            let place = before.0.max(step.from.0);
            if let Some(element) = step.element {
                self.elements[element as usize].since = Some(place);
            }
            order.push((4 * place + 1, step.operation));
        }
        for (operation, interval) in (0..).zip(self.intervals) {
            let Some(element) = self.elements.get(self.about[operation as usize] as usize) else {
                continue;
            };
            let is_over = interval.completed.is_some();
            match (&interval.operation, element.since) {
                (Operation::Contains { present: false, .. }, _) => {
                    order.push((4 * interval.from(), operation));
                }
                (_, Some(since)) if is_over && element.first_add() != Some(operation) => {
                    order.push((4 * since.max(interval.from()) + 2, operation));
                }
                _ => {}
            }
        }
        sort_by_u64(&mut order, |&(moment, _)| moment);
        Ok(order.into_iter().map(|(_, operation)| operation).collect())
    }

    /// The steps that must be ordered: reads, and the adds that make a member.
    fn steps(&self) -> Result<Vec<OrderStep>, Blame> {
        let mut steps = Vec::with_capacity(self.elements.len() + self.reads.len());
        for (place, element) in (0..).zip(&self.elements) {
            if !element.is_required() {
                continue;
            }
            let proof = element.read.unwrap_or(element.until.1);
            let maker = element.first_add().ok_or_else(|| vec![proof])?;
            let from = element.not_before.max((self.interval(maker).from(), maker));
            if element.until.0 < from.0 {
                return Err(vec![from.1, element.until.1]);
            }
            steps.push(OrderStep {
                group: element.group,
                is_read: false,
                from,
                until: element.until,
                operation: maker,
                element: Some(place),
            });
        }
        let reads = self.reads.iter().map(|&(read, group)| OrderStep {
            group,
            is_read: true,
            from: (self.interval(read).from(), read),
            until: (self.interval(read).until(), read),
            operation: read,
            element: None,
        });
        steps.extend(reads);
        Ok(steps)
    }
}

struct OrderStep {
    group: u32,
    is_read: bool,
    from: TimeBound,
    until: TimeBound,
    operation: u32,
    /// The element that it adds.
    element: Option<u32>,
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
