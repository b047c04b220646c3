//! Priority queues in which few values are equal.
//!
//! The value with the lowest priority never blocks another one. It can only be polled at a moment
//! when the queue is otherwise empty, and choosing that moment does not affect the rest of the
//! history. By induction, a history is valid exactly if each value has a moment during its poll at
//! which no value of higher priority must be inside.
//!
//! Removing one value and deciding the rest is an idea of Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", OOPSLA 2025.

mod copies;

use std::collections::BTreeSet;

use super::container::{self, BYTES, Contents, Fault, Held, Role, roles};
use super::cover::{Stretch, chain};
use super::trees::Counts;
use super::{Decided, Interval, NEVER, NONE, Place, go_on};
use crate::in_order::places;
use crate::linearizability::guard::Guard;
use copies::Copies;

/// An operation on a priority queue that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Inserts a value.
    Insert(u32),
    /// Takes the value with the highest priority, if there is one.
    Poll(Option<u32>),
}

/// The value with the highest priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum First {
    /// The smallest one.
    Smallest,
    /// The largest one.
    Largest,
}

/// Decides the history of one priority queue, in O(n log n). `None` for some histories with polls of
/// unknown outcome, and for some invalid ones with many equal values.
pub fn decide(intervals: &[Interval<Operation>], first: First) -> Option<Decided> {
    decide_within(intervals, first, &mut Guard::none())
}

pub(crate) fn decide_within(
    intervals: &[Interval<Operation>],
    first: First,
    guard: &mut Guard<'_>,
) -> Option<Decided> {
    let rank = |value: u32| match first {
        First::Smallest => value,
        First::Largest => u32::MAX - value,
    };
    if Copies::are_in(intervals) {
        return Copies::of(intervals, guard)?.decide(&rank, guard);
    }
    let role = |operation: &Operation| match *operation {
        Operation::Insert(value) => Role::Put(value),
        Operation::Poll(value) => Role::Take(value),
    };
    of_roles(&roles(intervals, role, guard)?, &rank, guard)
}

/// Decides a history in which every inserted value has its own number. `rank` orders them by priority,
/// and may be the same for several.
fn of_roles(
    roles: &[Interval<Role>],
    rank: &dyn Fn(u32) -> u32,
    guard: &mut Guard<'_>,
) -> Option<Decided> {
    let rank = |held: &Held| rank(held.value);
    let order = |contents: &Contents, guard: &mut Guard<'_>| order(contents, &rank, guard);
    container::decide(roles, &order, guard)
}

fn order(
    contents: &Contents,
    rank: &dyn Fn(&Held) -> u32,
    guard: &mut Guard<'_>,
) -> Result<Vec<u32>, Fault> {
    let held = &contents.held;
    let by_rank = places(held.len(), &|value| rank(&held[value]).into());
    let by_rank: Vec<usize> = by_rank.iter().map(|&value| value as usize).collect();
    let mut open = Open::new(contents);
    let mut moments = vec![NEVER; held.len()];
    let (mut done, mut closed) = (0, 0);
    for (place, &value) in by_rank.iter().enumerate() {
        go_on(guard, BYTES * held.len())?;
        let this = &held[value];
        // Equal values do not block each other, so they are added together.
        if rank(this) != rank(&held[by_rank[done]]) {
            done = place;
        }
        for &before in &by_rank[closed..done] {
            open.close(&held[before]);
        }
        closed = done;
        if this.is_taken() && !this.may_stay() {
            moments[value] = open.from(this.last);
            if moments[value] > this.take_until {
                let before = by_rank[..done].iter();
                let inside = before.map(|&other| inside_alone(other, &held[other]));
                let mut chain = chain(inside.collect(), this.last, this.take_until);
                chain.push(value);
                return Err(contents.blame(&chain).into());
            }
        }
    }
    let mut events = Vec::with_capacity(held.len());
    let empty = contents.moments_empty()?;
    if held.iter().any(Held::may_stay) {
        // Values that may stay leave just before they would block another one.
        let mut needed: BTreeSet<Place> = empty.iter().map(|(place, _)| *place).collect();
        for &value in by_rank.iter().rev() {
            if held[value].may_stay() {
                let next = needed.range(held[value].put_until + 1..).next();
                moments[value] = next.copied().unwrap_or(NEVER);
            } else {
                needed.insert(moments[value]);
            }
        }
    }
    for (place, operation) in empty {
        events.push(Event {
            place,
            rank: Event::EMPTY,
            put: NONE,
            take: operation,
        });
    }
    for (this, place) in held.iter().zip(moments) {
        let together = place <= this.put_until;
        if !together {
            events.push(Event {
                place: this.put_until,
                rank: Event::PUT,
                put: this.put,
                take: NONE,
            });
        }
        if place < NEVER {
            events.push(Event {
                place,
                rank: rank(this).into(),
                put: if together { this.put } else { NONE },
                take: this.take,
            });
        }
    }
    events.sort_unstable();
    let operations = events.iter().flat_map(|event| [event.put, event.take]);
    Ok(operations.filter(|&operation| operation != NONE).collect())
}

/// When a value is inside if no poll of unknown outcome takes it.
fn inside_alone(value: usize, held: &Held) -> Stretch {
    let inside = held.inside(value);
    Stretch {
        before: if held.may_stay() {
            NEVER
        } else {
            inside.before
        },
        ..inside
    }
}

/// An event at a moment. Polls come first, by priority, then operations that found the queue empty.
/// Inserts come last, so that their values are not inside yet.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    place: Place,
    rank: u64,
    put: u32,
    take: u32,
}

impl Event {
    const EMPTY: u64 = 1 << 32;
    const PUT: u64 = 2 << 32;
}

/// The moments at which none of the values so far must be inside. Values that may stay can be gone
/// if enough polls of unknown outcome have begun. Only moments at which the situation can improve
/// are listed: when a value can first be taken, or such a poll begins.
struct Open {
    moments: Vec<Place>,
    /// The number of values that must have left by then, minus the polls that could have taken
    /// them. Far above zero if a value is certainly inside.
    excess: Counts,
}

impl Open {
    fn new(contents: &Contents) -> Self {
        let lasts = contents.held.iter().map(|held| held.last);
        let mut moments: Vec<Place> = lasts.chain(contents.lost_from()).collect();
        moments.sort_unstable();
        moments.dedup();
        let mut open = Open {
            excess: Counts::new(moments.len()),
            moments,
        };
        if contents.held.iter().any(Held::may_stay) {
            for from in contents.lost_from() {
                open.add(from, NEVER + 1, -1);
            }
        }
        open
    }

    fn from(&self, place: Place) -> Place {
        let begin = self.moments.partition_point(|moment| *moment < place);
        let free = self.excess.first_free(begin, self.moments.len());
        free.map_or(NEVER, |free| self.moments[free])
    }

    /// Closes the moments at which a value must be inside.
    fn close(&mut self, held: &Held) {
        /// More than the number of operations.
        const MANY: i64 = 1 << 32;
        match held.may_stay() {
            true => self.add(held.put_until + 1, NEVER + 1, 1),
            false => self.add(held.put_until + 1, held.last, MANY),
        }
    }

    fn add(&mut self, from: Place, before: Place, by: i64) {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let end = self.moments.partition_point(|moment| *moment < before);
        self.excess.add(begin, end, by);
    }
}

#[cfg(test)]
mod tests {
    use rustc_hash::FxHashSet;

    use super::*;
    use crate::monitors::oracle::{Case, agree, long};
    use crate::monitors::simulation::{Object, PriorityQueue, Random};

    fn any(random: &mut Random) -> Operation {
        let value = 1 + random.below(8) as u32;
        match random.below(5) {
            0 | 1 => Operation::Insert(value.wrapping_mul(0x9e37_79b1)),
            2 | 3 => Operation::Poll(Some(value.wrapping_mul(0x9e37_79b1))),
            _ => Operation::Poll(None),
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        let mut seen = FxHashSet::default();
        intervals.iter().all(|interval| match interval.operation {
            Operation::Insert(value) => seen.insert(value),
            Operation::Poll(_) => interval.completed.is_some(),
        })
    }

    /// A queue with many equal values.
    #[derive(Clone, Default, PartialEq, Eq, Hash)]
    struct Few(PriorityQueue);

    impl Object for Few {
        type Operation = Operation;

        fn step(&mut self, operation: &Operation, is_known: bool) -> bool {
            self.0.step(operation, is_known)
        }

        fn draw(&self, random: &mut Random, fresh: u32) -> Operation {
            self.0.draw(random, fresh % 4)
        }

        fn spoil(&mut self) -> bool {
            self.0.spoil()
        }
    }

    fn equal_values_agree_with_brute_force(part: usize) {
        let case: Case<Few> = Case {
            decide: |intervals| decide(intervals, First::Smallest),
            any: |random| {
                let value = (random.below(4) as u32).wrapping_mul(0x9e37_79b1);
                match random.below(2) {
                    0 => Operation::Insert(value),
                    _ => Operation::Poll(Some(value)),
                }
            },
            qualifies: |intervals| intervals.iter().all(|it| it.completed.is_some()),
            blames_what_has_no_order: true,
        };
        agree(&case, part);
    }

    const CASE: Case<PriorityQueue> = Case {
        decide: |intervals| decide(intervals, First::Smallest),
        any,
        qualifies,
        blames_what_has_no_order: true,
    };

    fn it_agrees_with_brute_force(part: usize) {
        agree(&CASE, part);
    }

    /// The same with the order of priorities turned round.
    fn largest_first(intervals: &[Interval<Operation>]) -> Option<Decided> {
        let turned = intervals.iter().map(|interval| Interval {
            operation: match interval.operation {
                Operation::Insert(value) => Operation::Insert(!value),
                Operation::Poll(value) => Operation::Poll(value.map(|value| !value)),
            },
            ..*interval
        });
        decide(&turned.collect::<Vec<_>>(), First::Largest)
    }

    fn the_largest_first_agrees_with_brute_force(part: usize) {
        let case = Case {
            decide: largest_first,
            ..CASE
        };
        agree(&case, part);
    }

    #[test]
    fn long_histories_are_decided() {
        long(&CASE, 0);
    }

    swept! {
        it_agrees_with_brute_force: 1 in 20;
        the_largest_first_agrees_with_brute_force: 1 in 20;
        equal_values_agree_with_brute_force: 1 in 20;
    }
}
