//! The fingerprints of all visited states.
//!
//! An open-addressing table with linear probing. It consists of segments that grow one at a time,
//! so that there is never a second copy of the whole. A fingerprint's highest bits determine its
//! slot, so a growing segment is read and written in order.
//!
//! Each thread of a search repeats these steps:
//!
//! 1. `open` takes the table's read lock, and returns a guard.
//! 2. The thread inserts a batch of fingerprints through the guard, with atomic operations only.
//! 3. Dropping the guard updates the counts, and notes whether a segment is full.
//! 4. `grow` takes the write lock, if that is needed, and enlarges the full segments.
//!
//! If memory is short, step 4 *spills* instead: the table's content moves to a file
//! ([`super::spill`]), and it starts again empty. A fingerprint that is new to the table must then
//! also be looked up in the files.

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{OnceLock, PoisonError, RwLock, RwLockReadGuard};

use super::pages::alloc_table;
use super::prefetch;
use super::spill::{SpillConfig, SpillFiles};

/// The base-2 logarithm of the number of segments.
const SEGMENT_BITS: u32 = 2;

/// The minimum size of a segment, per thread. A segment cannot grow during a batch, so the
/// slots that `LOAD_MAX` leaves free must be enough for one batch of every thread.
const SLOTS_MIN: usize = 1 << 15;

/// The share of used slots at which a segment grows by half.
const LOAD_MAX: (usize, usize) = (4, 5);

/// The set of visited fingerprints that all threads share.
pub(super) struct VisitedSet {
    table: RwLock<VisitedTable>,
    /// True if the table must grow or spill.
    needs_room: AtomicBool,
    /// The number of different fingerprints, in memory and in files. It can be read without the
    /// lock.
    count: AtomicU64,
    /// The first failure to use the files, which ends the search.
    error: OnceLock<String>,
}

struct VisitedTable {
    segments: Vec<TableSegment>,
    slots_min: usize,
    /// The fingerprints in files. Some may also be in a segment, if they were seen again.
    spilled: Option<SpillFiles>,
}

struct TableSegment {
    /// 0 marks an empty slot.
    slots: Box<[AtomicU64]>,
    used: AtomicUsize,
}

/// A thread's hold on the table, for inserting. Dropping it updates the counts.
pub(super) struct VisitedGuard<'a> {
    set: &'a VisitedSet,
    table: RwLockReadGuard<'a, VisitedTable>,
    /// Additions to each segment that are not counted there yet.
    added: [Cell<u32>; 1 << SEGMENT_BITS],
    /// The number of those additions that were already in a file.
    already_spilled: Cell<u32>,
}

impl VisitedSet {
    /// Creates an empty set. `threads` determines the minimum size. Without `spill`, everything
    /// stays in memory.
    pub(super) fn new(threads: usize, spill: Option<SpillConfig>) -> Self {
        let slots_min = SLOTS_MIN * threads;
        VisitedSet {
            table: RwLock::new(VisitedTable {
                segments: new_segments(slots_min),
                slots_min,
                spilled: spill.map(SpillFiles::new),
            }),
            needs_room: AtomicBool::new(false),
            count: AtomicU64::new(0),
            error: OnceLock::new(),
        }
    }

    pub(super) fn open(&self) -> VisitedGuard<'_> {
        VisitedGuard {
            set: self,
            table: self.table.read().unwrap_or_else(PoisonError::into_inner),
            added: [const { Cell::new(0) }; 1 << SEGMENT_BITS],
            already_spilled: Cell::new(0),
        }
    }

    /// Grows or spills the table, if that is due. The caller must not hold a guard.
    pub(super) fn grow(&self) {
        if !self.needs_room.load(Ordering::Relaxed) {
            return;
        }
        let table = self.table.write();
        let mut table = table.unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = table.make_room() {
            self.fail(&error);
        }
        self.needs_room.store(false, Ordering::Relaxed);
    }

    /// Makes the next `grow` spill the table, if the process uses too much memory. A table of the
    /// minimum size stays, because spilling it would free nothing.
    pub(super) fn check_memory(&self) {
        // Do not wait while files are merged.
        let Ok(table) = self.table.try_read() else {
            return;
        };
        let is_too_much = |it: &SpillFiles| table.is_large() && it.exceeds_limit(0);
        if table.spilled.as_ref().is_some_and(is_too_much) {
            self.needs_room.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn len(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Restores the count of a resumed search. The stored fingerprints may contain duplicates, so
    /// it does not follow from them.
    pub(super) fn set_len(&self, count: u64) {
        self.count.store(count, Ordering::Relaxed);
    }

    /// The number of fingerprints that [`VisitedSet::for_each`] yields.
    pub(super) fn stored_count(&self) -> u64 {
        let table = &self.open().table;
        let used = table.segments.iter().map(|it| it.used() as u64);
        let spilled = table.spilled.iter().map(SpillFiles::stored_count);
        used.chain(spilled).sum()
    }

    /// Yields all fingerprints, some of them twice if there are files.
    pub(super) fn for_each(&self, mut take: impl FnMut(u64) -> io::Result<()>) -> io::Result<()> {
        let table = &self.open().table;
        for hash in table.segments.iter().flat_map(TableSegment::hashes) {
            take(hash)?;
        }
        let mut spilled = table.spilled.iter();
        spilled.try_for_each(|it| it.for_each(&mut take))
    }

    /// Fills an empty set with `count` fingerprints from [`VisitedSet::for_each`]. The table gets
    /// its final size first: the fingerprints arrive nearly sorted, so they would crowd into one
    /// end of a growing table.
    pub(super) fn fill(
        &mut self,
        count: u64,
        mut next: impl FnMut() -> io::Result<u64>,
    ) -> io::Result<()> {
        let table = self.table.get_mut().unwrap_or_else(PoisonError::into_inner);
        // Leave about a third of the slots free.
        let slots = (count as usize >> SEGMENT_BITS) / 2 * 3 + table.slots_min;
        let bytes = (slots << SEGMENT_BITS) * size_of::<u64>();
        let spilled = table.spilled.as_mut();
        // Leave as much memory again for the waiting states, which are rebuilt afterwards. If that
        // does not fit, the fingerprints go straight to a file.
        if let Some(spilled) = spilled.filter(|it| it.exceeds_limit(2 * bytes)) {
            return spilled.fill(count, next);
        }
        table.segments = new_segments(slots);
        for _ in 0..count {
            let hash = next()?;
            let segment = &mut table.segments[segment_of(hash)];
            let is_new = segment.insert(hash, segment.slot(hash));
            *segment.used.get_mut() += usize::from(is_new);
        }
        Ok(())
    }

    pub(super) fn error(&self) -> Option<&String> {
        self.error.get()
    }

    fn fail(&self, error: &io::Error) {
        let why = || format!("cannot write fingerprints to the disk: {error}");
        self.error.get_or_init(why);
    }
}

impl VisitedTable {
    /// Returns whether any segment has grown beyond the minimum size.
    fn is_large(&self) -> bool {
        let mut segments = self.segments.iter();
        segments.any(|segment| segment.slots.len() > self.slots_min)
    }

    /// Grows the full segments, or moves all fingerprints to a file if memory is short.
    fn make_room(&mut self) -> io::Result<()> {
        // Growing takes half as much memory again. Meanwhile the last of the four segments exists
        // twice, which adds a quarter.
        let slots = self.segments.iter().map(|it| it.slots.len());
        let bytes = slots.sum::<usize>() * size_of::<u64>();
        let bytes_to_grow = match self.segments.iter().any(TableSegment::is_full) {
            true => bytes / 4 * 3,
            // Nothing has to grow, but `check_memory` may have asked to spill.
            false if self.is_large() => 0,
            // Another thread has made room already.
            false => return Ok(()),
        };
        let spilled = self.spilled.as_mut();
        if let Some(spilled) = spilled.filter(|it| it.exceeds_limit(bytes_to_grow)) {
            let most = self.segments.iter().map(|it| it.used() as u64).sum();
            // The highest bits select the segment, so sorted segments are in order as a whole.
            let sorted = self.segments.iter_mut().flat_map(|segment| {
                let slots = &mut segment.slots;
                slots.sort_unstable_by_key(|slot| slot.load(Ordering::Relaxed));
                segment.hashes()
            });
            spilled.write(most, sorted)?;
            // Merge files while the table is small.
            self.segments = new_segments(self.slots_min);
            return spilled.merge();
        }
        for segment in self.segments.iter_mut().filter(|segment| segment.is_full()) {
            *segment = segment.grown();
        }
        Ok(())
    }
}

impl VisitedGuard<'_> {
    pub(super) fn prefetch(&self, hash: u64) {
        let segment = &self.table.segments[segment_of(hash)];
        prefetch(&segment.slots[segment.slot(hash)]);
    }

    /// Adds a fingerprint. Returns whether it is new.
    pub(super) fn insert(&self, hash: u64) -> bool {
        let number = segment_of(hash);
        let segment = &self.table.segments[number];
        // 0 marks an empty slot, so the fingerprint 0 is stored as 1.
        let is_new = segment.insert(hash.max(1), segment.slot(hash));
        if is_new {
            self.added[number].update(|added| added + 1);
            if let Some(spilled) = &self.table.spilled {
                return self.is_new_to(spilled, hash.max(1));
            }
        }
        is_new
    }

    /// Returns whether no file has the fingerprint. Only the thread that put it into the table
    /// calls this.
    fn is_new_to(&self, spilled: &SpillFiles, hash: u64) -> bool {
        let is_in_file = spilled.contains(hash).unwrap_or_else(|error| {
            // The search ends with this error, so the state need not be explored.
            self.set.fail(&error);
            true
        });
        self.already_spilled
            .update(|count| count + u32::from(is_in_file));
        !is_in_file
    }
}

impl Drop for VisitedGuard<'_> {
    fn drop(&mut self) {
        let added = self.added.each_ref().map(Cell::get);
        let new = added.iter().sum::<u32>() - self.already_spilled.get();
        self.set.count.fetch_add(new.into(), Ordering::Relaxed);
        for (segment, added) in self.table.segments.iter().zip(added) {
            segment.used.fetch_add(added as usize, Ordering::Relaxed);
            if added > 0 && segment.is_full() {
                self.set.needs_room.store(true, Ordering::Relaxed);
            }
        }
    }
}

fn new_segments(slots: usize) -> Vec<TableSegment> {
    let new = |_| TableSegment::new(slots);
    (0..1 << SEGMENT_BITS).map(new).collect()
}

fn segment_of(hash: u64) -> usize {
    (hash >> (u64::BITS - SEGMENT_BITS)) as usize
}

impl TableSegment {
    fn new(slots: usize) -> Self {
        TableSegment {
            slots: alloc_table(slots, AtomicU64::default),
            used: AtomicUsize::new(0),
        }
    }

    fn hashes(&self) -> impl Iterator<Item = u64> {
        let slots = self.slots.iter();
        let hashes = slots.map(|slot| slot.load(Ordering::Relaxed));
        hashes.filter(|hash| *hash != 0)
    }

    fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    fn is_full(&self) -> bool {
        let (part, of) = LOAD_MAX;
        self.used() > self.slots.len() / of * part
    }

    /// Scales the bits below the segment's number to an index, which keeps fingerprints in order.
    fn slot(&self, hash: u64) -> usize {
        let share = u128::from(hash << SEGMENT_BITS);
        ((share * self.slots.len() as u128) >> u64::BITS) as usize
    }

    /// Probes from the slot `first`, and returns whether the fingerprint is new.
    fn insert(&self, hash: u64, first: usize) -> bool {
        let slots = self.slots[first..].iter().chain(&self.slots[..first]);
        for slot in slots {
            let mut stored = slot.load(Ordering::Relaxed);
            if stored == 0 {
                let taken = slot.compare_exchange(0, hash, Ordering::Relaxed, Ordering::Relaxed);
                let Err(other) = taken else { return true };
                // Another thread took the slot, perhaps for the same fingerprint.
                stored = other;
            }
            if stored == hash {
                return false;
            }
        }
        unreachable!("a segment grows before it has no slot left")
    }

    fn grown(&self) -> Self {
        let grown = TableSegment::new(self.slots.len() / 2 * 3);
        for hash in self.hashes() {
            grown.insert(hash, grown.slot(hash));
        }
        grown.used.store(self.used(), Ordering::Relaxed);
        grown
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::state::shared::content_hash;

    fn fill(seen: &VisitedSet, hashes: std::ops::Range<u64>) -> usize {
        let is_new = |hash: &u64| {
            seen.grow();
            seen.open().insert(content_hash(0, hash))
        };
        hashes.filter(is_new).count()
    }

    #[test]
    fn every_fingerprint_is_new_once_however_much_the_set_grows() {
        let seen = VisitedSet::new(1, None);
        assert_eq!(fill(&seen, 0..200_000), 200_000);
        assert_eq!(fill(&seen, 100_000..300_000), 100_000);
        assert_eq!(seen.len(), 300_000);
        let segments = &seen.open().table.segments;
        let slots: usize = segments.iter().map(|it| it.slots.len()).sum();
        assert!(slots < 600_000, "{slots} slots");
    }

    #[test]
    fn spilled_fingerprints_are_still_known() {
        let folder = tempfile::tempdir().expect("a folder");
        let spill = SpillConfig {
            folder: folder.path().to_owned(),
            memory: 0,
        };
        let seen = VisitedSet::new(1, Some(spill.clone()));
        // Enough fingerprints that files were merged.
        assert_eq!(fill(&seen, 0..230_000), 230_000);
        assert_eq!(fill(&seen, 229_000..231_000), 1_000);
        assert_eq!(fill(&seen, 0..10_000), 0);
        assert_eq!(seen.len(), 231_000);
        let mut all = BTreeSet::new();
        let each = seen.for_each(|hash| {
            all.insert(hash);
            Ok(())
        });
        each.expect("the files can be read");
        assert_eq!(all.len(), 231_000);
        let table = &seen.open().table;
        let used: usize = table.segments.iter().map(TableSegment::used).sum();
        assert!(used < 4 * SLOTS_MIN, "{used} in memory");
        for spill in [None, Some(spill)] {
            let mut again = VisitedSet::new(1, spill);
            let mut hashes = all.iter();
            let next = || Ok(*hashes.next().expect("as many"));
            let filled = again.fill(all.len() as u64, next);
            filled.expect("the folder is mine");
            assert_eq!(fill(&again, 229_000..232_000), 1_000);
        }
        let left = std::fs::read_dir(folder.path()).expect("a folder").count();
        assert_eq!(left, 0, "files have no names");
    }

    #[test]
    fn only_one_of_two_threads_finds_a_fingerprint_new() {
        let seen = VisitedSet::new(2, None);
        let new = std::thread::scope(|scope| {
            let threads = [(); 2].map(|()| scope.spawn(|| fill(&seen, 0..100_000)));
            threads.map(|thread| thread.join().expect("no panic"))
        });
        assert_eq!(new[0] + new[1], 100_000);
        assert_eq!(seen.len(), 100_000);
    }

    #[test]
    fn the_least_fingerprints_share_a_place() {
        let seen = VisitedSet::new(1, None);
        assert!(seen.open().insert(0));
        assert!(!seen.open().insert(1), "0 says that a slot is empty");
    }
}
