//! A thread's cache of recent results.

use super::pages::alloc_table;
use super::prefetch;

/// A direct-mapped cache of values by hash, assuming that hashes do not collide. Each hash has one
/// slot, and the latest value stays. A depth-first search soon repeats its latest look-ups, so a
/// few thousand slots are enough.
pub(crate) struct DirectCache<V> {
    slots: Box<[Option<(u64, V)>]>,
    slots_max: usize,
    /// The number of values that were replaced by others.
    replaced: usize,
}

/// The initial number of slots. Most searches are small, and end before a large cache would be
/// filled.
const SLOTS_MIN: usize = 1 << 9;

impl<V> DirectCache<V> {
    /// Creates a small cache that can grow to `slots_max`, which must be a power of two.
    pub(crate) fn new(slots_max: usize) -> Self {
        Self::with_slots(SLOTS_MIN.min(slots_max), slots_max)
    }

    fn with_slots(slots: usize, slots_max: usize) -> Self {
        DirectCache {
            slots: alloc_table(slots, || None),
            slots_max,
            replaced: 0,
        }
    }

    pub(super) fn prefetch(&self, hash: u64) {
        // A slot may reach into a second cache line.
        let slot = std::ptr::from_ref(&self.slots[self.slot(hash)]);
        prefetch(slot);
        prefetch(slot.wrapping_add(1).wrapping_byte_sub(1));
    }

    pub(crate) fn get(&mut self, hash: u64, compute: impl FnOnce() -> V) -> &V {
        let mut slot = self.slot(hash);
        let known = &mut self.slots[slot];
        if known.as_ref().is_some_and(|(of, _)| *of != hash) {
            *known = None;
            self.replaced += 1;
            // Many evictions mean that the cache is too small. Replace it with a larger, empty one.
            if self.replaced > self.slots.len() && self.slots.len() < self.slots_max {
                *self = Self::with_slots(self.slots_max.min(4 * self.slots.len()), self.slots_max);
                slot = self.slot(hash);
            }
        }
        let (_, value) = self.slots[slot].get_or_insert_with(|| (hash, compute()));
        value
    }

    pub(super) fn remove(&mut self, hash: u64) {
        let slot = self.slot(hash);
        self.slots[slot] = None;
    }

    pub(super) fn clear(&mut self) {
        self.slots.fill_with(|| None);
    }

    fn slot(&self, hash: u64) -> usize {
        hash as usize & (self.slots.len() - 1)
    }
}

/// The latest fingerprints. A depth-first search soon meets most states again, and this table is so
/// small that it is faster than the table of all fingerprints.
pub(super) struct RecentHashes(Box<[u64]>);

impl RecentHashes {
    pub(super) fn new() -> Self {
        Self::with_slots(1 << 13)
    }

    /// Creates a table with `count` slots, which must be a power of two, and at least 2.
    pub(super) fn with_slots(count: usize) -> Self {
        // No slot may start with a fingerprint that belongs there. 0 belongs in slot 0, so that
        // slot gets 1.
        let mut slots = alloc_table(count, || 0);
        slots[0] = 1;
        RecentHashes(slots)
    }

    pub(super) fn slot_count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn prefetch(&self, hash: u64) {
        prefetch(&self.0[self.slot(hash)]);
    }

    /// Stores a fingerprint. Returns whether its slot already held it.
    pub(super) fn test_and_set(&mut self, hash: u64) -> bool {
        let slot = self.slot(hash);
        std::mem::replace(&mut self.0[slot], hash) == hash
    }

    fn slot(&self, hash: u64) -> usize {
        hash as usize & (self.0.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_table_knows_no_fingerprint() {
        for hash in 0..8 {
            let mut recent = RecentHashes::with_slots(4);
            assert!(!recent.test_and_set(hash));
            assert!(recent.test_and_set(hash));
        }
    }

    #[test]
    fn a_slot_keeps_its_latest_entry_and_never_returns_that_of_another_key() {
        let mut recent = DirectCache::new(4);
        let other = 7 + 4;
        assert_eq!(recent.get(7, || "one"), &"one");
        assert_eq!(recent.get(7, || "one more"), &"one");
        assert_eq!(recent.get(other, || "other"), &"other");
        assert_eq!(recent.get(7, || "one again"), &"one again");
        recent.remove(7);
        assert_eq!(recent.get(7, || "last"), &"last");
    }
}
