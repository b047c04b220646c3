//! A hash table that maps values to consecutive numbers. The caller stores the values, so one table
//! type serves values of any type.

use std::hash::{BuildHasher, Hash};

use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::heap_size;

const NONE: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct HashIndex {
    /// For each hash, the number of the last value that has it.
    last: FxHashMap<u64, u32>,
    /// For each number, the previous number with the same hash.
    previous: Vec<u32>,
}

pub(crate) fn hash_of(thing: &impl Hash) -> u64 {
    FxBuildHasher.hash_one(thing)
}

impl HashIndex {
    /// Returns the number of a value with this `hash`. `is_it` says whether a number belongs to the
    /// wanted value.
    pub(crate) fn find(&self, hash: u64, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let mut number = self.last.get(&hash).copied().unwrap_or(NONE);
        while number != NONE && !is_it(number) {
            number = self.previous[number as usize];
        }
        if number == NONE {
            return None;
        }
        Some(number)
    }

    /// Assigns the next number to a new value with this `hash`.
    pub(crate) fn add(&mut self, hash: u64) -> u32 {
        let number = self.previous.len() as u32;
        let before = self.last.insert(hash, number);
        self.previous.push(before.unwrap_or(NONE));
        number
    }

    pub(crate) fn bytes(&self) -> usize {
        heap_size::table::<(u64, u32)>(self.last.capacity(), self.last.len())
            + self.previous.capacity() * size_of::<u32>()
    }

    /// Forgets all numbers from `count` on.
    pub(crate) fn truncate(&mut self, count: usize) {
        // Move each chain's head back past the forgotten numbers, and drop the chains that become
        // empty.
        self.last.retain(|_, last| {
            while *last != NONE && *last as usize >= count {
                *last = self.previous[*last as usize];
            }
            *last != NONE
        });
        self.last.shrink_to_fit();
        self.previous.truncate(count);
        self.previous.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_with_the_same_hash_are_distinguished() {
        let things = ["one", "two", "three"];
        let mut numbers = HashIndex::default();
        for _ in things {
            numbers.add(7);
        }
        let find = |numbers: &HashIndex, thing| numbers.find(7, |it| things[it as usize] == thing);
        assert_eq!(find(&numbers, "one"), Some(0));
        assert_eq!(find(&numbers, "three"), Some(2));
        assert_eq!(find(&numbers, "four"), None);
        assert_eq!(numbers.find(8, |_| true), None);
        numbers.truncate(1);
        assert_eq!(find(&numbers, "one"), Some(0));
        assert_eq!(find(&numbers, "three"), None);
        numbers.truncate(0);
        assert_eq!(find(&numbers, "one"), None);
    }
}
