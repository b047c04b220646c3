//! Gives a single number to each set of calls with unknown outcome, so that a search can cheaply
//! record which of them its order has used.
//!
//! Such calls stay possible forever, so a bit for each would make every configuration as long as
//! the history. Instead, equal ones are counted. The counts of all classes are the leaves of a
//! binary tree whose nodes are shared and numbered. So equal counts have equal numbers, and adding
//! a call takes logarithmic time in the number of classes.

use rustc_hash::FxHashMap;

use crate::heap_size;

/// A handle for the numbers of used calls of all classes: the root of their tree in `UsedSets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UsedSet(u32);

impl UsedSet {
    pub(crate) const NONE: UsedSet = UsedSet(0);
}

/// The shared nodes of all trees of counts.
#[derive(Debug)]
pub(crate) struct UsedSets {
    levels: u32,
    /// The two children of each node. At the lowest level, they are counts. At every level, number
    /// 0 is the node without used calls.
    nodes: Vec<[u32; 2]>,
    numbers: FxHashMap<[u32; 2], u32>,
}

impl UsedSets {
    pub(crate) fn new(classes: usize) -> Self {
        UsedSets {
            levels: classes.next_power_of_two().trailing_zeros().max(1),
            nodes: vec![[0, 0]],
            numbers: FxHashMap::from_iter([([0, 0], 0)]),
        }
    }

    pub(crate) fn count(&self, used: UsedSet, class: u32) -> u32 {
        (0..self.levels).rev().fold(used.0, |node, level| {
            self.nodes[node as usize][branch(class, level)]
        })
    }

    pub(crate) fn add(&mut self, used: UsedSet, class: u32) -> UsedSet {
        UsedSet(self.add_below(used.0, class, self.levels))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.nodes.capacity() * size_of::<[u32; 2]>()
            + heap_size::table::<([u32; 2], u32)>(self.numbers.capacity(), self.numbers.len())
    }

    /// Returns the node that results from adding a call of `class` below `node`. At level 0, a
    /// node's number is the count itself.
    fn add_below(&mut self, node: u32, class: u32, level: u32) -> u32 {
        if level == 0 {
            return node + 1;
        }
        let mut halves = self.nodes[node as usize];
        let side = branch(class, level - 1);
        halves[side] = self.add_below(halves[side], class, level - 1);
        self.number(halves)
    }

    fn number(&mut self, halves: [u32; 2]) -> u32 {
        if let Some(&number) = self.numbers.get(&halves) {
            return number;
        }
        let number = u32::try_from(self.nodes.len()).expect("fewer than 2^32 nodes");
        self.nodes.push(halves);
        self.numbers.insert(halves, number);
        number
    }
}

fn branch(class: u32, level: u32) -> usize {
    (class >> level & 1) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_counts_are_one_number_whatever_the_order() {
        for classes in [1, 2, 3, 5, 9, 1000] {
            let mut sets = UsedSets::new(classes);
            let last = classes as u32 - 1;
            let add = |sets: &mut UsedSets, order: &[u32]| {
                order
                    .iter()
                    .fold(UsedSet::NONE, |used, &class| sets.add(used, class))
            };
            let one = add(&mut sets, &[0, last, 0, last / 2]);
            let other = add(&mut sets, &[last / 2, 0, 0, last]);
            let less = add(&mut sets, &[0, last, last / 2]);
            assert_eq!(one, other);
            assert_ne!(one, less);
            let is_within = |one, other| {
                (0..=last).all(|class| sets.count(one, class) <= sets.count(other, class))
            };
            assert!(is_within(less, one) && !is_within(one, less));
            let all: u32 = (0..=last).map(|class| sets.count(one, class)).sum();
            assert_eq!(all, 4);
        }
    }
}
