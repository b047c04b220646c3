//! Generates histories of simulated objects, to test the *monitors*: the algorithms that decide
//! linearizability for one kind of object each. The benchmark includes this file too.
//!
//! `simulate` lets concurrent clients use one sequential object, a `SimObject`. Each operation
//! takes effect at one instant between its invocation and its completion, so the history is
//! linearizable. For an invalid history, the object is corrupted on the way.
//!
//! The rest of the file has one or more such objects for each monitor. Their `step` also serves as
//! the specification in `brute_force`.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;

use super::{Interval, bounds, counter, growing_set, log, priority_queue, queue, set, stack};

/// A xorshift generator, whose numbers are the same in every run.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 20) % bound
    }

    /// Returns true once in `count` calls on average, and never if `count` is 0.
    pub fn one_in(&mut self, count: u64) -> bool {
        count > 0 && self.below(count) == 0
    }
}

/// A sequential object.
pub trait SimObject: Clone + Default {
    type Operation: Clone + Debug;

    /// Performs an operation, which includes its result. Returns whether the object gives that
    /// result. `is_known` is false for an operation without a completion, whose result is ignored.
    fn step(&mut self, operation: &Self::Operation, is_known: bool) -> bool;

    /// Generates a possible next operation with its result. `fresh` is a new value.
    fn draw(&self, random: &mut Random, fresh: u32) -> Self::Operation;

    /// Corrupts the state. Returns false if the object holds too little for later operations to be
    /// sure to notice. `simulate` then tries again at the next operation.
    fn corrupt(&mut self) -> bool;
}

/// The progress of a simulated client. `number` is the position of its operation in the history.
#[derive(Clone, Copy)]
enum ClientState {
    Idle,
    Invoked { invoked: u32, number: usize },
    TookEffect { number: usize },
}

/// Simulates a history in which each client invokes one operation after another. One operation in
/// `unknown_one_in` gets no completion; 0 means that all get one. The object is corrupted after
/// `wrong_at` operations.
pub fn simulate<O: SimObject>(
    random: &mut Random,
    operations: usize,
    clients: usize,
    unknown_one_in: u64,
    mut wrong_at: Option<usize>,
) -> Vec<Interval<O::Operation>> {
    let mut object = O::default();
    // An operation gets its entry at its invocation, and its content when it takes effect.
    let mut history: Vec<Option<Interval<O::Operation>>> = Vec::new();
    let mut states = vec![ClientState::Idle; clients];
    let is_busy = |state: &ClientState| !matches!(state, ClientState::Idle);
    let (mut now, mut begun) = (0, 0);

    // At each instant, a random client advances to its next state.
    while begun < operations || states.iter().any(is_busy) {
        now += 1;
        let client = random.below(clients as u64) as usize;
        states[client] = match states[client] {
            ClientState::Idle if begun < operations => {
                begun += 1;
                history.push(None);
                ClientState::Invoked {
                    invoked: now,
                    number: begun - 1,
                }
            }
            ClientState::Idle => ClientState::Idle,
            ClientState::Invoked { invoked, number } => {
                if wrong_at.is_some_and(|at| at <= number) && object.corrupt() {
                    wrong_at = None;
                }
                let operation = object.draw(random, number as u32);
                let is_known = true;
                object.step(&operation, is_known);
                history[number] = Some(Interval {
                    operation,
                    invoked,
                    completed: None,
                });

                // A client that gives up leaves its operation without a completion.
                if random.one_in(unknown_one_in) {
                    ClientState::Idle
                } else {
                    ClientState::TookEffect { number }
                }
            }
            ClientState::TookEffect { number } => {
                if let Some(interval) = &mut history[number] {
                    interval.completed = Some(now);
                }
                ClientState::Idle
            }
        };
    }
    history.into_iter().flatten().collect()
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct SimQueue(VecDeque<u32>);

impl SimObject for SimQueue {
    type Operation = queue::Operation;

    fn step(&mut self, operation: &queue::Operation, is_known: bool) -> bool {
        match *operation {
            queue::Operation::Enqueue(value) => self.0.push_back(value),
            queue::Operation::Dequeue(value) => {
                return self.0.pop_front() == value || !is_known;
            }
            queue::Operation::Peek(value) => {
                return self.0.front().copied() == value || !is_known;
            }
        }
        true
    }

    fn draw(&self, random: &mut Random, fresh: u32) -> queue::Operation {
        match random.below(7) {
            0..=2 => queue::Operation::Enqueue(fresh),
            3..=5 => queue::Operation::Dequeue(self.0.front().copied()),
            _ => queue::Operation::Peek(self.0.front().copied()),
        }
    }

    fn corrupt(&mut self) -> bool {
        let enough = self.0.len() > 50;
        if enough {
            self.0.make_contiguous().reverse();
        }
        enough
    }
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct SimStack(Vec<u32>);

impl SimContainer for SimStack {
    fn first(&self) -> Option<u32> {
        self.0.last().copied()
    }
}

impl SimObject for SimStack {
    type Operation = stack::Operation;

    fn step(&mut self, operation: &stack::Operation, is_known: bool) -> bool {
        match *operation {
            stack::Operation::Push(value) => self.0.push(value),
            stack::Operation::Pop(value) => return self.0.pop() == value || !is_known,
        }
        true
    }

    fn draw(&self, random: &mut Random, fresh: u32) -> stack::Operation {
        match random.below(2) {
            0 => stack::Operation::Push(fresh),
            _ => stack::Operation::Pop(self.0.last().copied()),
        }
    }

    fn corrupt(&mut self) -> bool {
        let enough = self.0.len() > 50;
        if enough {
            self.0.reverse();
        }
        enough
    }
}

/// A priority queue that returns the smallest element first. Each entry is a value and the number
/// of its copy, from 0, so that the set can hold equal values.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct PriorityQueue(BTreeSet<(u32, u32)>);

impl SimContainer for PriorityQueue {
    fn first(&self) -> Option<u32> {
        self.0.first().map(|&(value, _)| value)
    }
}

impl SimObject for PriorityQueue {
    type Operation = priority_queue::Operation;

    fn step(&mut self, operation: &priority_queue::Operation, is_known: bool) -> bool {
        match *operation {
            priority_queue::Operation::Insert(value) => {
                let copies = self.0.range((value, 0)..=(value, u32::MAX)).count();
                self.0.insert((value, copies as u32));
            }
            priority_queue::Operation::Poll(value) => {
                let first = self.first();
                let copies = first.map(|first| self.0.range((first, 0)..=(first, u32::MAX)));
                if let Some(last) = copies.and_then(|mut copies| copies.next_back()).copied() {
                    self.0.remove(&last);
                }
                return first == value || !is_known;
            }
        }
        true
    }

    fn draw(&self, random: &mut Random, fresh: u32) -> priority_queue::Operation {
        match random.below(2) {
            // Multiplying by an odd constant keeps the values distinct, and scrambles their order.
            0 => priority_queue::Operation::Insert(fresh.wrapping_mul(0x9e37_79b1)),
            _ => priority_queue::Operation::Poll(self.first()),
        }
    }

    /// Loses an element.
    fn corrupt(&mut self) -> bool {
        self.0.len() > 10 && self.0.pop_first().is_some()
    }
}

/// A container whose own operations include no peek. `Peeking` adds that operation.
pub trait SimContainer: SimObject {
    /// Returns the value that leaves next.
    fn first(&self) -> Option<u32>;
}

#[derive(Clone, Debug)]
pub enum OrPeek<O> {
    Peek(Option<u32>),
    Other(O),
}

/// A container on which a third of the operations are peeks.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Peeking<C>(C);

impl<C: SimContainer> SimObject for Peeking<C> {
    type Operation = OrPeek<C::Operation>;

    fn step(&mut self, operation: &Self::Operation, is_known: bool) -> bool {
        match operation {
            OrPeek::Peek(value) => self.0.first() == *value || !is_known,
            OrPeek::Other(other) => self.0.step(other, is_known),
        }
    }

    fn draw(&self, random: &mut Random, fresh: u32) -> Self::Operation {
        if random.one_in(3) {
            return OrPeek::Peek(self.0.first());
        }
        OrPeek::Other(self.0.draw(random, fresh))
    }

    fn corrupt(&mut self) -> bool {
        self.0.corrupt()
    }
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct SimSet(BTreeSet<u32>);

/// The number of different elements.
const ELEMENTS: u64 = 3;

impl SimObject for SimSet {
    type Operation = set::Operation;

    fn step(&mut self, operation: &set::Operation, is_known: bool) -> bool {
        match *operation {
            set::Operation::Add { element, added } => {
                let is_new = self.0.insert(element);
                !is_known || added.is_none_or(|added| added == is_new)
            }
            set::Operation::Remove { element, removed } => {
                let was_present = self.0.remove(&element);
                !is_known || removed.is_none_or(|removed| removed == was_present)
            }
            set::Operation::Contains { element, present } => {
                !is_known || present == self.0.contains(&element)
            }
        }
    }

    fn draw(&self, random: &mut Random, _: u32) -> set::Operation {
        let element = random.below(ELEMENTS) as u32;
        let present = self.0.contains(&element);
        match random.below(3) {
            0 => set::Operation::Add {
                element,
                added: Some(!present),
            },
            1 => set::Operation::Remove {
                element,
                removed: Some(present),
            },
            _ => set::Operation::Contains { element, present },
        }
    }

    fn corrupt(&mut self) -> bool {
        for element in 0..ELEMENTS as u32 {
            if !self.0.remove(&element) {
                self.0.insert(element);
            }
        }
        true
    }
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct GrowingSet(BTreeSet<u32>);

impl SimObject for GrowingSet {
    type Operation = growing_set::Operation<Vec<u32>>;

    fn step(&mut self, operation: &Self::Operation, is_known: bool) -> bool {
        let is_right = match operation {
            growing_set::Operation::Add { element, added } => {
                let is_new = self.0.insert(*element);
                added.is_none_or(|added| added == is_new)
            }
            growing_set::Operation::Contains { element, present } => {
                *present == self.0.contains(element)
            }
            // The order of the list does not matter.
            growing_set::Operation::Read(list) => {
                let listed: BTreeSet<u32> = list.iter().copied().collect();
                listed.len() == list.len() && listed == self.0
            }
        };
        is_right || !is_known
    }

    /// Large sets are read less often.
    fn draw(&self, random: &mut Random, fresh: u32) -> Self::Operation {
        let maybe_added = random.below(u64::from(fresh) + 1) as u32;
        match random.below(4 + self.0.len() as u64 / 8) {
            0 => growing_set::Operation::Read(self.0.iter().rev().copied().collect()),
            1 => growing_set::Operation::Contains {
                element: maybe_added,
                present: self.0.contains(&maybe_added),
            },
            2 => growing_set::Operation::Add {
                element: maybe_added,
                added: random.one_in(2).then_some(!self.0.contains(&maybe_added)),
            },
            _ => growing_set::Operation::Add {
                element: fresh,
                added: random.one_in(2).then_some(!self.0.contains(&fresh)),
            },
        }
    }

    /// Loses an element.
    fn corrupt(&mut self) -> bool {
        self.0.len() > 50 && self.0.pop_first().is_some()
    }
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct SimCounter(i64);

impl SimObject for SimCounter {
    type Operation = counter::Operation;

    fn step(&mut self, operation: &counter::Operation, is_known: bool) -> bool {
        match *operation {
            counter::Operation::Add(number) => self.0 += number,
            counter::Operation::Read(value) => return self.0 == value || !is_known,
        }
        true
    }

    fn draw(&self, random: &mut Random, _: u32) -> counter::Operation {
        match random.below(2) {
            0 => counter::Operation::Add(1),
            _ => counter::Operation::Read(self.0),
        }
    }

    fn corrupt(&mut self) -> bool {
        self.0 += 100;
        true
    }
}

/// A counter whose operations can return the value.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct ReturningCounter(i128);

impl SimObject for ReturningCounter {
    type Operation = bounds::Operation;

    fn step(&mut self, operation: &bounds::Operation, is_known: bool) -> bool {
        self.0 += operation.adds;
        operation.leaves.is_none_or(|leaves| leaves == self.0) || !is_known
    }

    /// The value usually increases.
    fn draw(&self, random: &mut Random, _: u32) -> bounds::Operation {
        let adds = [0, 0, 1, 1, 2, -1][random.below(6) as usize];
        bounds::Operation {
            adds,
            leaves: random.one_in(2).then_some(self.0 + adds),
        }
    }

    fn corrupt(&mut self) -> bool {
        self.0 += 1000;
        true
    }
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct SimLog(Vec<u32>);

impl SimObject for SimLog {
    type Operation = log::Operation<Vec<u32>>;

    fn step(&mut self, operation: &Self::Operation, is_known: bool) -> bool {
        match operation {
            log::Operation::Append(value) => self.0.push(*value),
            log::Operation::AppendAt { value, index } => {
                self.0.push(*value);
                return *index == self.0.len() - 1 || !is_known;
            }
            log::Operation::Read(list) => return *list == self.0 || !is_known,
        }
        true
    }

    /// Long lists are read less often.
    fn draw(&self, random: &mut Random, fresh: u32) -> Self::Operation {
        match random.below(2 + self.0.len() as u64 / 8) {
            0 => log::Operation::Read(self.0.clone()),
            _ => log::Operation::Append(fresh),
        }
    }

    fn corrupt(&mut self) -> bool {
        // The log is reversed even if it is too short for that to be certain to show.
        self.0.reverse();
        self.0.len() > 50
    }
}

/// A log with only two different values.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct RepetitiveLog(SimLog);

impl SimObject for RepetitiveLog {
    type Operation = log::Operation<Vec<u32>>;

    fn step(&mut self, operation: &Self::Operation, is_known: bool) -> bool {
        self.0.step(operation, is_known)
    }

    fn draw(&self, random: &mut Random, _: u32) -> Self::Operation {
        let value = random.below(2) as u32;
        self.0.draw(random, value)
    }

    fn corrupt(&mut self) -> bool {
        self.0.corrupt()
    }
}

/// A `RepetitiveLog` in which half of the appends return their position.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct IndexedLog(RepetitiveLog);

impl SimObject for IndexedLog {
    type Operation = log::Operation<Vec<u32>>;

    fn step(&mut self, operation: &Self::Operation, is_known: bool) -> bool {
        self.0.step(operation, is_known)
    }

    fn draw(&self, random: &mut Random, fresh: u32) -> Self::Operation {
        let IndexedLog(RepetitiveLog(SimLog(entries))) = self;
        let index = entries.len();
        match self.0.draw(random, fresh) {
            log::Operation::Append(value) if random.one_in(2) => {
                log::Operation::AppendAt { value, index }
            }
            other => other,
        }
    }

    fn corrupt(&mut self) -> bool {
        self.0.corrupt()
    }
}
