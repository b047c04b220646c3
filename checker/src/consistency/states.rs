//! A compact set of the states that `search` has visited. States are compared in full, and not only
//! by hash.

use crate::hash_index::{HashIndex, hash_of};

/// A set of states, each a row of numbers.
#[derive(Default)]
pub(super) struct VisitedSet {
    /// All states, concatenated.
    numbers: Vec<u32>,
    /// The offset in `numbers` at which each state ends.
    ends: Vec<usize>,
    by_hash: HashIndex,
}

impl VisitedSet {
    /// Adds a state, and returns whether it is new. After 2^32 - 1 states, further states are not
    /// stored, so they always count as new.
    pub(super) fn insert(&mut self, state: &[u32]) -> bool {
        let hash = hash_of(&state);
        let is_same = |it| self.get(it as usize) == state;
        let is_new = self.by_hash.find(hash, is_same).is_none();
        if is_new && self.ends.len() < u32::MAX as usize {
            self.by_hash.add(hash);
            self.numbers.extend_from_slice(state);
            self.ends.push(self.numbers.len());
        }
        is_new
    }

    fn get(&self, place: usize) -> &[u32] {
        let from = place.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.numbers[from..self.ends[place]]
    }

    pub(super) fn bytes(&self) -> usize {
        self.numbers.capacity() * size_of::<u32>()
            + self.ends.capacity() * size_of::<usize>()
            + self.by_hash.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_new_once() {
        let mut states = VisitedSet::default();
        let mut insert = |state: &[u32]| states.insert(state);
        for state in [&[][..], &[1], &[1, 2], &[2, 1], &[0]] {
            assert!(insert(state));
            assert!(!insert(state));
        }
        assert!((0..10_000).all(|number| insert(&[number, 7])));
        assert!((0..10_000).all(|number| !insert(&[number, 7])));
        assert!(states.bytes() > 80_000);
    }

    #[test]
    fn states_with_the_same_hash_are_distinguished() {
        let mut states = VisitedSet::default();
        assert!(states.insert(&[1]));
        states.by_hash = HashIndex::default();
        states.by_hash.add(hash_of(&[2_u32].as_slice()));
        assert!(states.insert(&[2]));
        assert!(!states.insert(&[2]));
    }
}
