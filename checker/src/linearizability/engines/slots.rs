//! Sets of slots, which identify the open operations.
//!
//! An operation has a slot from its invocation to its completion, and slots are reused. So the size
//! of a set depends on the number of concurrent operations, not on the length of the history. One
//! word is almost always enough.

use std::fmt::Debug;
use std::hash::Hash;

use crate::heap_size;

pub(crate) trait SlotSet: Clone + Eq + Hash + Debug + Send {
    fn empty(slots: usize) -> Self;
    fn words(&self) -> &[u64];
    fn words_mut(&mut self) -> &mut [u64];
    fn heap_bytes(&self) -> usize {
        0
    }

    fn contains(&self, slot: u32) -> bool {
        self.words()[slot as usize / 64] >> (slot % 64) & 1 == 1
    }

    fn insert(&mut self, slot: u32) {
        self.words_mut()[slot as usize / 64] |= 1 << (slot % 64);
    }

    fn remove(&mut self, slot: u32) {
        self.words_mut()[slot as usize / 64] &= !(1 << (slot % 64));
    }

    /// Calls `visit` with each slot that is in this set and not in `other`.
    fn each_without(&self, other: &Self, mut visit: impl FnMut(u32)) {
        for (word, (mine, theirs)) in (0..).zip(self.words().iter().zip(other.words())) {
            let mut left = mine & !theirs;
            while left != 0 {
                visit(word * 64 + left.trailing_zeros());
                // Clear the lowest set bit.
                left &= left - 1;
            }
        }
    }
}

impl SlotSet for u64 {
    fn empty(slots: usize) -> Self {
        assert!(slots <= 64, "{slots} slots do not fit a word");
        0
    }

    fn words(&self) -> &[u64] {
        std::slice::from_ref(self)
    }

    fn words_mut(&mut self) -> &mut [u64] {
        std::slice::from_mut(self)
    }
}

impl SlotSet for Box<[u64]> {
    fn heap_bytes(&self) -> usize {
        heap_size::allocated(size_of_val::<[u64]>(self))
    }

    fn empty(slots: usize) -> Self {
        vec![0; slots.div_ceil(64)].into()
    }

    fn words(&self) -> &[u64] {
        self
    }

    fn words_mut(&mut self) -> &mut [u64] {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_set_holds_slots_beyond_one_word() {
        let mut all: Box<[u64]> = SlotSet::empty(200);
        let mut some: Box<[u64]> = SlotSet::empty(200);
        for slot in [0, 63, 64, 199] {
            all.insert(slot);
        }
        some.insert(64);
        let mut left = Vec::new();
        all.each_without(&some, |slot| left.push(slot));
        assert_eq!(left, [0, 63, 199]);
        all.remove(63);
        assert!(!all.contains(63) && all.contains(199));
    }
}
