//! Append-only lists that are read as a whole.
//!
//! The longest read determines how the list begins. Every other read must be a prefix of it. An
//! append that returned its position determines the entry there. What remains open is which append
//! made each of the other entries, and when.
//!
//! Entries are made as late as possible: when an append ends without an entry, or when a read ends
//! that saw more entries than exist. Among the running appends that could make an entry, the one
//! that ends first makes it. One with an unknown outcome is used only if there is no other. An
//! append without a remaining entry comes after all known entries.
//!
//! No valid order has fewer entries at any time, and this choice of appends leaves the most room
//! for later ones. So the history is invalid if a read begins after more entries than it saw, or if
//! an entry is needed before an append for it has begun.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use rustc_hash::FxHashMap;

use super::{Decided, End, Interval, NONE, Place, Stopped, ends, go_on};
use crate::linearizability::guard::Guard;

/// An operation on a list that is empty at first. `L` is any type of list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Operation<L> {
    /// Appends a value.
    Append(u32),
    /// Appends a value, and returns its position.
    AppendAt {
        /// The value.
        value: u32,
        /// The number of entries before it.
        index: usize,
    },
    /// Returns all values.
    Read(L),
}

/// Approximate memory in bytes, without the lists of reads.
const BYTES: usize = 320;
const BYTES_OF_ENTRY: usize = 48;

/// Decides the history of one list, in O(n log n) plus the total length of all reads.
pub fn decide<L: AsRef<[u32]>>(intervals: &[Interval<Operation<L>>]) -> Decided {
    let decided = decide_within(intervals, &mut Guard::none());
    decided.expect("nothing ends it")
}

pub(crate) fn decide_within<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    guard: &mut Guard<'_>,
) -> Option<Decided> {
    let completed = (0..).zip(intervals).filter_map(|(operation, interval)| {
        let list = interval.operation.seen()?;
        interval.completed.map(|_| (operation, list))
    });
    let longest = completed.clone().max_by_key(|(_, list)| list.len());
    let (by, list) = longest.unwrap_or((NONE, &[]));
    let bytes = BYTES * intervals.len() + BYTES_OF_ENTRY * list.len();
    if !guard.holds(bytes) {
        return None;
    }
    for (read, seen) in completed {
        go_on(guard, 0).ok()?;
        if !list.starts_with(seen) {
            return Some(Decided::refuted(vec![read, by]));
        }
    }
    Some(match order(intervals, list, guard).ok()? {
        Ok(order) => Decided::Order(order),
        Err(blame) => {
            let blame = blame.into_iter().chain([by]).filter(|&it| it != NONE);
            Decided::refuted(blame.collect())
        }
    })
}

/// An order of operations whose reads are all prefixes of `list`, or the operations to blame.
pub(super) fn order<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    list: &[u32],
    guard: &mut Guard<'_>,
) -> Result<Result<Vec<u32>, Vec<u32>>, Stopped> {
    let mut sweep = match Sweep::new(intervals, list) {
        Ok(sweep) => sweep,
        Err(blame) => return Ok(Err(blame)),
    };
    for end in ends(intervals) {
        go_on(guard, 0)?;
        let interval = &intervals[end.operation as usize];
        let is_known = interval.completed.is_some();
        let ok = match &interval.operation {
            Operation::AppendAt { index, .. } if is_known && end.completes => {
                sweep.make(index + 1, end.operation)
            }
            Operation::AppendAt { .. } if is_known => continue,
            Operation::Append(value) | Operation::AppendAt { value, .. } => {
                sweep.append(end, *value)
            }
            Operation::Read(_) if !is_known => continue,
            Operation::Read(seen) => sweep.read(end, seen.as_ref().len()),
        };
        if let Err(blame) = ok {
            return Ok(Err(blame));
        }
    }
    Ok(Ok(sweep.order))
}

impl<L: AsRef<[u32]>> Operation<L> {
    fn seen(&self) -> Option<&[u32]> {
        match self {
            Operation::Append(_) | Operation::AppendAt { .. } => None,
            Operation::Read(list) => Some(list.as_ref()),
        }
    }
}

/// Running appends without an entry, the next to end on top.
type Open = BinaryHeap<Reverse<(Place, u32)>>;

/// Appends of the same value that did not return a position.
#[derive(Default)]
struct Same {
    open: Open,
    /// The entries with this value that are still to be made.
    entries: VecDeque<usize>,
}

/// What is known about an entry.
#[derive(Clone, Copy)]
enum Entry {
    /// This append made it.
    By(u32),
    /// It has this value.
    Is(u32),
    /// It exists.
    Any,
}

struct Sweep<'a, L> {
    intervals: &'a [Interval<Operation<L>>],
    entries: Vec<Entry>,
    /// The number of entries so far.
    made: usize,
    /// Whether an append came after all known entries.
    is_past: bool,
    same: FxHashMap<u32, Same>,
    /// All running appends, if there are entries with unknown values.
    open: Option<Open>,
    /// Reads that wait for more entries, by the number that they saw.
    reads: FxHashMap<usize, Vec<u32>>,
    done: Vec<bool>,
    order: Vec<u32>,
    /// The last operation that forced an entry.
    moved_by: u32,
}

impl<'a, L: AsRef<[u32]>> Sweep<'a, L> {
    /// The state before the first operation. Returns operations to blame if positions and the
    /// longest read contradict each other.
    fn new(intervals: &'a [Interval<Operation<L>>], list: &[u32]) -> Result<Self, Vec<u32>> {
        let mut entries: Vec<Entry> = list.iter().copied().map(Entry::Is).collect();
        for (append, interval) in (0..).zip(intervals) {
            let Operation::AppendAt { value, index } = interval.operation else {
                continue;
            };
            if interval.completed.is_none() {
                continue;
            }
            if index >= intervals.len() {
                // There are fewer operations than that.
                return Err(vec![append]);
            }
            if index >= entries.len() {
                entries.resize(index + 1, Entry::Any);
            }
            match entries[index] {
                Entry::By(other) => return Err(vec![other, append]),
                Entry::Is(seen) if seen != value => return Err(vec![append]),
                Entry::Is(_) | Entry::Any => entries[index] = Entry::By(append),
            }
        }
        let mut same: FxHashMap<u32, Same> = FxHashMap::default();
        for (number, entry) in entries.iter().enumerate() {
            if let Entry::Is(value) = entry {
                same.entry(*value).or_default().entries.push_back(number);
            }
        }
        let is_any = |entry: &Entry| matches!(entry, Entry::Any);
        Ok(Sweep {
            intervals,
            open: entries.iter().any(is_any).then(Open::new),
            entries,
            made: 0,
            is_past: false,
            same,
            reads: FxHashMap::default(),
            done: vec![false; intervals.len()],
            order: Vec::with_capacity(intervals.len()),
            moved_by: NONE,
        })
    }

    fn append(&mut self, end: End, value: u32) -> Result<(), Vec<u32>> {
        let append = end.operation;
        if !end.completes {
            let open = Reverse((self.intervals[append as usize].until(), append));
            self.same.entry(value).or_default().open.push(open);
            if let Some(all) = &mut self.open {
                all.push(open);
            }
            return Ok(());
        }
        while !self.done[append as usize] {
            let next = self.same.get(&value).and_then(|same| same.entries.front());
            match next.copied().or_else(|| self.next_of_any()) {
                Some(entry) => self.make(entry + 1, append)?,
                None => {
                    self.make(self.entries.len(), append)?;
                    self.is_past = true;
                    self.moved_by = append;
                    self.emit(append);
                }
            }
        }
        Ok(())
    }

    /// The next entry with an unknown value.
    fn next_of_any(&self) -> Option<usize> {
        self.open.as_ref()?;
        let mut left = self.entries[self.made..].iter();
        let next = left.position(|entry| matches!(entry, Entry::Any))?;
        Some(self.made + next)
    }

    fn read(&mut self, end: End, seen: usize) -> Result<(), Vec<u32>> {
        let read = end.operation;
        if end.completes {
            return self.make(seen, read);
        }
        if seen < self.made || self.is_past {
            return Err(vec![read, self.moved_by]);
        }
        match seen == self.made {
            true => self.emit(read),
            false => self.reads.entry(seen).or_default().push(read),
        }
        Ok(())
    }

    /// Makes entries up to this number, because the operation `ends`.
    fn make(&mut self, entries: usize, ends: u32) -> Result<(), Vec<u32>> {
        while self.made < entries {
            self.moved_by = ends;
            let append = self.next(ends)?;
            self.emit(append);
            self.made += 1;
            for read in self.reads.remove(&self.made).unwrap_or_default() {
                self.emit(read);
            }
        }
        Ok(())
    }

    /// The append that makes the next entry.
    fn next(&mut self, ends: u32) -> Result<u32, Vec<u32>> {
        let (open, value) = match self.entries[self.made] {
            Entry::By(append) => {
                let end = &self.intervals[ends as usize];
                let has_begun = self.intervals[append as usize].from() <= end.until();
                return match has_begun {
                    true => Ok(append),
                    false => Err(vec![ends, append]),
                };
            }
            Entry::Is(value) => {
                let same = self.same.entry(value).or_default();
                same.entries.pop_front();
                (Some(&mut same.open), Some(value))
            }
            Entry::Any => (self.open.as_mut(), None),
        };
        let mut open = open
            .into_iter()
            .flat_map(|open| std::iter::from_fn(|| open.pop()));
        let next = open.find(|Reverse((_, append))| !self.done[*append as usize]);
        match next {
            Some(Reverse((_, append))) => Ok(append),
            None => Err(vec![ends, self.later(value)]),
        }
    }

    /// The first remaining append of this value, or of any value.
    fn later(&self, value: Option<u32>) -> u32 {
        let appends = (0..).zip(self.intervals).filter(|&(append, interval)| {
            let is_it = match interval.operation {
                Operation::Append(it) => value.is_none_or(|value| value == it),
                Operation::AppendAt { .. } | Operation::Read(_) => false,
            };
            is_it && !self.done[append as usize]
        });
        let first = appends.min_by_key(|(_, interval)| interval.invoked);
        first.map_or(NONE, |(append, _)| append)
    }

    fn emit(&mut self, operation: u32) {
        self.done[operation as usize] = true;
        self.order.push(operation);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitors::oracle::{Case, tried};
    use crate::monitors::simulation::{Log, Random, RepetitiveLog, TellingLog};

    fn any(random: &mut Random) -> Operation<Vec<u32>> {
        let value = |random: &mut Random| 1 + random.below(8) as u32;
        match random.below(4) {
            0 => {
                let length = random.below(4);
                Operation::Read((0..length).map(|_| value(random)).collect())
            }
            1 => Operation::AppendAt {
                value: value(random),
                index: random.below(6) as usize,
            },
            _ => Operation::Append(value(random)),
        }
    }

    /// Of two values alone.
    fn any_of_two(random: &mut Random) -> Operation<Vec<u32>> {
        match any(random) {
            Operation::Append(value) => Operation::Append(value % 2),
            Operation::AppendAt { value, index } => Operation::AppendAt {
                value: value % 2,
                index,
            },
            Operation::Read(list) => Operation::Read(list.iter().map(|it| it % 2).collect()),
        }
    }

    const CASE: Case<Log> = Case {
        decide: |intervals| Some(decide(intervals)),
        any,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    const REPETITIVE: Case<RepetitiveLog> = Case {
        decide: |intervals| Some(decide(intervals)),
        any: any_of_two,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    const TELLING: Case<TellingLog> = Case {
        decide: |intervals| Some(decide(intervals)),
        any: any_of_two,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    tried!(CASE, REPETITIVE, TELLING; [0, 100]);
}
