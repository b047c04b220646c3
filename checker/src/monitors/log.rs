//! Monitors append-only lists that are read as a whole. A *monitor* is an algorithm that decides
//! linearizability for one kind of object, without trying all orders. The checker of
//! linearizability tries it before a search.
//!
//! The longest read determines how the list begins. Every other read must be a prefix of it. An
//! append that returned its position determines the entry there. The monitor must still decide
//! which append made each of the other entries, and when.
//!
//! Entries are made as late as possible: when an append ends without an entry, or when a read ends
//! that saw more entries than exist. Among the running appends that could make an entry, the one
//! that ends first makes it. An append with an unknown outcome is used only if there is no other.
//! An append without a remaining entry comes after all known entries.
//!
//! No valid order has fewer entries at any time, and this choice of appends leaves the most room
//! for later ones. So the history is invalid if a read begins after more entries than it saw, or if
//! an entry is needed before an append for it has begun.
//!
//! This history is invalid. The first read forces both entries, and a later one sees only one:
//!
//! ```text
//! 0..9   append a
//! 1..9   append b
//! 2..3   read -> [b, a]
//! 4..5   read -> [b]
//! ```

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use rustc_hash::FxHashMap;

use super::{
    Blame, Decision, Endpoint, Failure, Interval, NONE, Time, check_limit, endpoints, to_decision,
};
use crate::linearizability::limiter::Limiter;

/// An operation on a list that is empty at first. `L` is any type of list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Operation<L> {
    /// Appends a value.
    Append(u32),
    /// Appends a value, and returns its position.
    AppendAt {
        /// The value.
        value: u32,
        /// The number of entries before the new one.
        index: usize,
    },
    /// Returns all values.
    Read(L),
}

/// The approximate memory for each operation without its list, in bytes.
const OP_BYTES: usize = 320;
const ENTRY_BYTES: usize = 48;

/// Decides the history of one list, in O(n log n) plus the total length of all reads.
pub fn decide<L: AsRef<[u32]>>(intervals: &[Interval<Operation<L>>]) -> Decision {
    decide_within(intervals, &mut Limiter::none()).expect("nothing ends it")
}

pub(crate) fn decide_within<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let completed = (0..).zip(intervals).filter_map(|(operation, interval)| {
        let list = interval.operation.seen()?;
        interval.completed.map(|_| (operation, list))
    });
    let longest = completed.clone().max_by_key(|(_, list)| list.len());
    // `by` is the read that returned the longest list, or `NONE` if no read completed.
    let (by, list) = longest.unwrap_or((NONE, &[]));

    let bytes = OP_BYTES * intervals.len() + ENTRY_BYTES * list.len();
    if !limiter.reserve(bytes) {
        return None;
    }

    for (read, seen) in completed {
        // The memory was reserved above, so report none here.
        check_limit(limiter, 0).ok()?;
        if !list.starts_with(seen) {
            return Some(Decision::refuted(vec![read, by]));
        }
    }

    let mut found = find_order(intervals, list, limiter);
    if let Err(Failure::Refuted(blame)) = &mut found {
        // The order of the entries rests on the longest read.
        blame.push(by);
        blame.retain(|&it| it != NONE);
    }
    to_decision(found)
}

/// Finds an order of operations whose reads are all prefixes of `list`. If there is none, the error
/// has the operations to blame.
pub(super) fn find_order<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    list: &[u32],
    limiter: &mut Limiter<'_>,
) -> Result<Vec<u32>, Failure> {
    let mut sweep = LogSweep::new(intervals, list)?;
    // `end` is either end of an interval: an invocation or a completion.
    for end in endpoints(intervals) {
        check_limit(limiter, 0)?;
        let interval = &intervals[end.operation as usize];
        let is_known = interval.completed.is_some();
        match &interval.operation {
            Operation::AppendAt { index, .. } if is_known && end.completes => {
                sweep.extend_to(index + 1, end.operation)
            }
            // The append's entry is known already, so it need not wait among the running appends.
            Operation::AppendAt { .. } if is_known => continue,
            Operation::Append(value) | Operation::AppendAt { value, .. } => {
                sweep.append(end, *value)
            }
            Operation::Read(_) if !is_known => continue,
            Operation::Read(seen) => sweep.read(end, seen.as_ref().len()),
        }?;
    }
    Ok(sweep.order)
}

impl<L: AsRef<[u32]>> Operation<L> {
    fn seen(&self) -> Option<&[u32]> {
        match self {
            Operation::Append(_) | Operation::AppendAt { .. } => None,
            Operation::Read(list) => Some(list.as_ref()),
        }
    }
}

/// The running appends that have no entry yet, with the next to end on top.
type OpenAppends = BinaryHeap<Reverse<(Time, u32)>>;

/// Appends of the same value that did not return a position.
#[derive(Default)]
struct EqualAppends {
    open: OpenAppends,
    /// The entries with this value that are still to be made.
    entries: VecDeque<usize>,
}

/// The facts that are known about an entry.
#[derive(Clone, Copy)]
enum KnownEntry {
    /// This append made the entry.
    By(u32),
    /// The entry has this value.
    Is(u32),
    /// The entry exists, but its value is unknown.
    Any,
}

/// Combines the longest read, `list`, with the positions that appends returned.
fn known_entries<L>(
    intervals: &[Interval<Operation<L>>],
    list: &[u32],
) -> Result<Vec<KnownEntry>, Blame> {
    let mut entries: Vec<KnownEntry> = list.iter().copied().map(KnownEntry::Is).collect();

    for (append, interval) in (0..).zip(intervals) {
        let Operation::AppendAt { value, index } = interval.operation else {
            continue;
        };
        if interval.completed.is_none() {
            continue;
        }
        if index >= intervals.len() {
            // The list cannot be that long, because there are fewer operations.
            return Err(vec![append]);
        }

        if index >= entries.len() {
            entries.resize(index + 1, KnownEntry::Any);
        }
        match entries[index] {
            KnownEntry::By(other) => return Err(vec![other, append]),
            KnownEntry::Is(seen) if seen != value => return Err(vec![append]),
            KnownEntry::Is(_) | KnownEntry::Any => entries[index] = KnownEntry::By(append),
        }
    }
    Ok(entries)
}

/// Sweeps over all invocations and completions, and makes each entry as late as possible.
struct LogSweep<'a, L> {
    intervals: &'a [Interval<Operation<L>>],
    entries: Vec<KnownEntry>,
    /// The number of entries so far.
    made: usize,
    /// True if an append came after all known entries.
    is_past: bool,
    /// For each value, its running appends and its remaining entries.
    same: FxHashMap<u32, EqualAppends>,
    /// All running appends, if there are entries with unknown values.
    open: Option<OpenAppends>,
    /// The reads that wait for more entries, by the number of entries that they saw.
    reads: FxHashMap<usize, Vec<u32>>,
    done: Vec<bool>,
    order: Vec<u32>,
    /// The last operation that forced an entry.
    moved_by: u32,
}

impl<'a, L: AsRef<[u32]>> LogSweep<'a, L> {
    /// Creates the state before the first operation. If the returned positions contradict the
    /// longest read, the error has the operations to blame.
    fn new(intervals: &'a [Interval<Operation<L>>], list: &[u32]) -> Result<Self, Blame> {
        let entries = known_entries(intervals, list)?;

        let mut same: FxHashMap<u32, EqualAppends> = FxHashMap::default();
        for (number, entry) in entries.iter().enumerate() {
            if let KnownEntry::Is(value) = entry {
                same.entry(*value).or_default().entries.push_back(number);
            }
        }
        let mut open = None;
        if entries.iter().any(|entry| matches!(entry, KnownEntry::Any)) {
            open = Some(OpenAppends::new());
        }

        Ok(LogSweep {
            intervals,
            open,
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

    fn append(&mut self, end: Endpoint, value: u32) -> Result<(), Blame> {
        let append = end.operation;
        if !end.completes {
            let open = Reverse((self.intervals[append as usize].until(), append));
            self.same.entry(value).or_default().open.push(open);
            if let Some(all) = &mut self.open {
                all.push(open);
            }
            return Ok(());
        }

        // The append ends, so it must make an entry now, or come after all known entries.
        while !self.done[append as usize] {
            let next = self.same.get(&value).and_then(|same| same.entries.front());
            match next.copied().or_else(|| self.next_of_any()) {
                Some(entry) => self.extend_to(entry + 1, append)?,
                None => {
                    self.extend_to(self.entries.len(), append)?;
                    self.is_past = true;
                    self.moved_by = append;
                    self.emit(append);
                }
            }
        }
        Ok(())
    }

    /// Returns the next entry with an unknown value.
    fn next_of_any(&self) -> Option<usize> {
        self.open.as_ref()?;
        let mut left = self.entries[self.made..].iter();
        let next = left.position(|entry| matches!(entry, KnownEntry::Any))?;
        Some(self.made + next)
    }

    fn read(&mut self, end: Endpoint, seen: usize) -> Result<(), Blame> {
        let read = end.operation;
        if end.completes {
            return self.extend_to(seen, read);
        }
        // The read began after the list had outgrown its result.
        if seen < self.made || self.is_past {
            return Err(vec![read, self.moved_by]);
        }

        if seen == self.made {
            self.emit(read);
        } else {
            self.reads.entry(seen).or_default().push(read);
        }
        Ok(())
    }

    /// Makes entries until there are `entries`. `ends` is the operation whose completion forces
    /// them.
    fn extend_to(&mut self, entries: usize, ends: u32) -> Result<(), Blame> {
        while self.made < entries {
            self.moved_by = ends;
            let append = self.next_append(ends)?;
            self.emit(append);
            self.made += 1;
            for read in self.reads.remove(&self.made).unwrap_or_default() {
                self.emit(read);
            }
        }
        Ok(())
    }

    /// Chooses the append that makes the next entry.
    fn next_append(&mut self, ends: u32) -> Result<u32, Blame> {
        let (open, value) = match self.entries[self.made] {
            KnownEntry::By(append) => {
                let end = &self.intervals[ends as usize];
                let has_begun = self.intervals[append as usize].from() <= end.until();
                if !has_begun {
                    return Err(vec![ends, append]);
                }
                return Ok(append);
            }
            KnownEntry::Is(value) => {
                let same = self.same.entry(value).or_default();
                same.entries.pop_front();
                (Some(&mut same.open), Some(value))
            }
            KnownEntry::Any => (self.open.as_mut(), None),
        };

        // A heap may still hold appends that are in the order already.
        let open = open.into_iter();
        let mut open = open.flat_map(|open| std::iter::from_fn(|| open.pop()));
        match open.find(|Reverse((_, append))| !self.done[*append as usize]) {
            Some(Reverse((_, append))) => Ok(append),
            None => Err(vec![ends, self.first_unused(value)]),
        }
    }

    /// Returns the first unused append of this value, or of any value. The result only completes
    /// the blame, for which appends without a position are enough.
    fn first_unused(&self, value: Option<u32>) -> u32 {
        let appends = (0..).zip(self.intervals).filter(|&(append, interval)| {
            let can_make_it = match interval.operation {
                Operation::Append(it) => value.is_none_or(|value| value == it),
                Operation::AppendAt { .. } | Operation::Read(_) => false,
            };
            can_make_it && !self.done[append as usize]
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
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{IndexedLog, Random, RepetitiveLog, SimLog};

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

    /// Generates a random operation on only two values.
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

    const CASE: MonitorCase<SimLog> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    const REPETITIVE: MonitorCase<RepetitiveLog> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any: any_of_two,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    const TELLING: MonitorCase<IndexedLog> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any: any_of_two,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    tried!(CASE, REPETITIVE, TELLING; [0, 100]);
}
