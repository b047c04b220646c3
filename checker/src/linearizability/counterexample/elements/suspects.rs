//! Guesses which elements of a container are at fault, from the calls that the checker *blamed*
//! when it refuted the history. The search for a small counterexample starts with these elements.
//!
//! A blamed call on one element names its suspect. A blamed read of a set or a log lists many
//! elements, so only a few are picked, for three kinds of violation:
//!
//! | violation | example | suspects |
//! |---|---|---|
//! | a phantom or a duplicate | a read returns `[1, 9]`, and nothing added 9 | 9 |
//! | a lost element | reads return `[1, 2]` and `[1]` | 2 |
//! | a reordering | reads return `[1, 2, 3]` and `[1, 3, 2]` | 2 and 3 |

use rustc_hash::FxHashSet;

use super::ElementSearch;
use crate::linearizability::calls::object::{Call, Usage};

impl ElementSearch<'_> {
    /// Returns the elements that the `blamed` calls concern, or that are wrong in the lists they
    /// returned.
    pub(super) fn blamed_elements(&self, calls: &[Call], blamed: &[u32]) -> FxHashSet<u32> {
        let blamed = || blamed.iter().map(|&call| &calls[call as usize]);
        let mut elements: FxHashSet<u32> = blamed().filter_map(|call| self.element(call)).collect();
        let lists = || {
            blamed().filter_map(|call| match self.usage(call) {
                Usage::Listed(listed) => Some((call, &listed[..])),
                _ => None,
            })
        };

        for (call, listed) in lists() {
            // A phantom or a duplicate: a listed element that no earlier call accounts for.
            let begun = calls.iter().take_while(|it| it.invoked <= call.completed);
            let mut unmatched: FxHashSet<u32> = begun.filter_map(|it| self.element(it)).collect();
            let unexplained = listed.iter().find(|element| !unmatched.remove(element));
            elements.extend(unexplained);

            let these: FxHashSet<u32> = listed.iter().copied().collect();
            for (_, others) in lists() {
                // A lost element: one that only the other list has.
                elements.extend(others.iter().find(|element| !these.contains(element)));

                // A reordering: the two elements at the first position where the lists differ.
                let both = listed.iter().zip(others);
                let differ = both.filter(|(this, other)| this != other).take(1);
                elements.extend(differ.flat_map(|(&this, &other)| [this, other]));
            }
        }
        elements
    }
}
