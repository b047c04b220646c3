//! Builds the linearization of an append-only list, in one sweep through the invocations and
//! completions.
//!
//! An *entry* is a position in the list. The longest read shows the values of the first entries. An
//! append that returned its position shows one more entry, and that all entries before it exist.
//! These are the *known* entries. With a read of `[a]`, and an append of `c` that returned position
//! 2, they are `[a, any value, c]`.
//!
//! To *make* the next entry is to put an append for it into the order. The sweep is greedy:
//!
//! 1. It makes entries as late as possible, which is when a completion forces it to. A read that
//!    ends forces all entries that it saw. An append that ends must be in the order by then, so it
//!    forces the entries up to one that it can make.
//! 2. Among the running appends that could make an entry, it takes the one that ends first. The
//!    others can wait longer, so this leaves the most choice for later entries. An append with an
//!    unknown outcome never ends, and is taken last.
//! 3. If an append ends, and no known entry is left for it, its value lies behind all known
//!    entries. No read has seen that value.
//!
//! By rule 1, the list is at all times as short as it can be in any valid order. So the history is
//! invalid if a read begins when the list is already longer than its result. By rule 2, it is also
//! invalid if an entry is forced while no append for it is running.
//!
//! Both arguments also cover an entry with any value, for which all running appends compete. Such
//! entries lie behind the longest read. So they are made last, and cannot use up an append that an
//! entry with a known value needs.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use rustc_hash::FxHashMap;

use super::Operation;
use crate::monitors::{Blame, Endpoint, Interval, NONE, Time};

/// Appends that have begun, each with the time of its completion. The first to end is on top.
type RunningAppends = BinaryHeap<Reverse<(Time, u32)>>;

/// Appends of the same value that did not return a position.
#[derive(Default)]
struct EqualAppends {
    running: RunningAppends,
    /// The positions of the entries with this value that are still to be made.
    positions: VecDeque<usize>,
}

/// The facts that are known about an entry.
#[derive(Clone, Copy)]
enum KnownEntry {
    /// This append made the entry.
    By(u32),
    /// The entry has this value.
    Is(u32),
    /// No read has seen the entry, but it exists, because an append returned a later position.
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
pub(super) struct LogSweep<'a, L> {
    intervals: &'a [Interval<Operation<L>>],
    entries: Vec<KnownEntry>,
    /// The number of entries that are made so far.
    made: usize,
    /// True once an append lies behind all known entries (rule 3). The list is then longer than the
    /// result of any read.
    is_beyond_known: bool,
    /// For each value, its running appends and its remaining entries.
    by_value: FxHashMap<u32, EqualAppends>,
    /// The running appends of all values, which can make a `KnownEntry::Any`. `None` if there is no
    /// such entry.
    all_running: Option<RunningAppends>,
    /// The reads that wait for more entries, by the length of their result.
    waiting_reads: FxHashMap<usize, Vec<u32>>,
    /// For each operation, true if it is in `order`.
    is_ordered: Vec<bool>,
    /// The linearization so far.
    pub(super) order: Vec<u32>,
    /// The last operation whose completion made the list grow. It shares the blame for a read that
    /// is too short.
    last_forced_by: u32,
}

impl<'a, L: AsRef<[u32]>> LogSweep<'a, L> {
    /// Creates the state before the first operation. If the returned positions contradict the
    /// longest read, the error has the operations to blame.
    pub(super) fn new(
        intervals: &'a [Interval<Operation<L>>],
        list: &[u32],
    ) -> Result<Self, Blame> {
        let entries = known_entries(intervals, list)?;

        let mut by_value: FxHashMap<u32, EqualAppends> = FxHashMap::default();
        for (position, entry) in entries.iter().enumerate() {
            if let KnownEntry::Is(value) = entry {
                by_value
                    .entry(*value)
                    .or_default()
                    .positions
                    .push_back(position);
            }
        }
        let has_unseen_entry = entries.iter().any(|entry| matches!(entry, KnownEntry::Any));

        Ok(LogSweep {
            intervals,
            all_running: has_unseen_entry.then(RunningAppends::new),
            entries,
            made: 0,
            is_beyond_known: false,
            by_value,
            waiting_reads: FxHashMap::default(),
            is_ordered: vec![false; intervals.len()],
            order: Vec::with_capacity(intervals.len()),
            last_forced_by: NONE,
        })
    }

    /// Handles the invocation or the completion of an append that did not return a position.
    pub(super) fn visit_append(&mut self, event: Endpoint, value: u32) -> Result<(), Blame> {
        let append = event.operation;
        if !event.completes {
            let begun = Reverse((self.intervals[append as usize].until(), append));
            self.by_value.entry(value).or_default().running.push(begun);
            if let Some(all) = &mut self.all_running {
                all.push(begun);
            }
            return Ok(());
        }

        // The append ends, so make the entries up to the next one that it can make. By rule 2, that
        // entry goes to the append that ends first. All that ended earlier are in the order, so
        // only a tie can win against this append. Then try the next entry, of which there are only
        // so many.
        while !self.is_ordered[append as usize] {
            // An entry with this value comes before all entries with any value.
            let with_value = self
                .by_value
                .get(&value)
                .and_then(|it| it.positions.front());
            match with_value.copied().or_else(|| self.next_of_any()) {
                Some(position) => self.extend_to(position + 1, append)?,
                // Rule 3: the append comes after all known entries.
                None => {
                    self.extend_to(self.entries.len(), append)?;
                    self.is_beyond_known = true;
                    self.last_forced_by = append;
                    self.add_to_order(append);
                }
            }
        }
        Ok(())
    }

    /// Returns the position of the next entry with an unknown value.
    fn next_of_any(&self) -> Option<usize> {
        // Skip the scan if the list has no such entry at all.
        self.all_running.as_ref()?;
        let mut left = self.entries[self.made..].iter();
        let next = left.position(|entry| matches!(entry, KnownEntry::Any))?;
        Some(self.made + next)
    }

    /// Handles the invocation or the completion of a read that returned `length` entries.
    pub(super) fn visit_read(&mut self, event: Endpoint, length: usize) -> Result<(), Blame> {
        let read = event.operation;
        if event.completes {
            return self.extend_to(length, read);
        }
        // The read began after the list had outgrown its result.
        if length < self.made || self.is_beyond_known {
            return Err(vec![read, self.last_forced_by]);
        }

        if length == self.made {
            self.add_to_order(read);
        } else {
            self.waiting_reads.entry(length).or_default().push(read);
        }
        Ok(())
    }

    /// Makes entries until the list has this length. Each entry is followed by the reads that wait
    /// for it. `forced_by` is the operation whose completion forces the entries.
    pub(super) fn extend_to(&mut self, length: usize, forced_by: u32) -> Result<(), Blame> {
        while self.made < length {
            self.last_forced_by = forced_by;
            let append = self.next_append(forced_by)?;
            self.add_to_order(append);
            self.made += 1;
            for read in self.waiting_reads.remove(&self.made).unwrap_or_default() {
                self.add_to_order(read);
            }
        }
        Ok(())
    }

    /// Chooses the append that makes the next entry (rule 2). Fails if no such append is running.
    fn next_append(&mut self, forced_by: u32) -> Result<u32, Blame> {
        let (running, value) = match self.entries[self.made] {
            KnownEntry::By(append) => {
                let now = self.intervals[forced_by as usize].until();
                let has_begun = self.intervals[append as usize].from() <= now;
                if !has_begun {
                    return Err(vec![forced_by, append]);
                }
                return Ok(append);
            }
            KnownEntry::Is(value) => {
                let equal = self.by_value.entry(value).or_default();
                equal.positions.pop_front();
                (Some(&mut equal.running), Some(value))
            }
            KnownEntry::Any => (self.all_running.as_mut(), None),
        };

        // An append may enter the order without leaving all its heaps, so skip those that have.
        let heap = running.into_iter();
        let mut by_completion = heap.flat_map(|heap| std::iter::from_fn(|| heap.pop()));
        match by_completion.find(|Reverse((_, append))| !self.is_ordered[*append as usize]) {
            Some(Reverse((_, append))) => Ok(append),
            None => Err(vec![forced_by, self.first_unused(value)]),
        }
    }

    /// Finds the append that came too late for a forced entry: the first that is not in the order,
    /// and has this value, or any value for `None`. Returns `NONE` if there is none.
    ///
    /// The verdict does not depend on this. The result only adds to the blame, which need not be
    /// complete, so an `AppendAt` with unknown outcome is ignored.
    fn first_unused(&self, value: Option<u32>) -> u32 {
        let appends = (0..).zip(self.intervals).filter(|&(append, interval)| {
            let can_make_it = match interval.operation {
                Operation::Append(it) => value.is_none_or(|value| value == it),
                Operation::AppendAt { .. } | Operation::Read(_) => false,
            };
            can_make_it && !self.is_ordered[append as usize]
        });
        let first = appends.min_by_key(|(_, interval)| interval.invoked);
        first.map_or(NONE, |(append, _)| append)
    }

    fn add_to_order(&mut self, operation: u32) {
        self.is_ordered[operation as usize] = true;
        self.order.push(operation);
    }
}
