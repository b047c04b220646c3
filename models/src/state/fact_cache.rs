//! A cache of recent results that are true or false.
//!
//! A search asks many questions about the same node in a row. One slot holds 64 of the answers, so
//! the table is small enough to stay in the processor's cache.

use std::cell::{Cell, RefCell};
use std::hash::Hash;

use thread_local::ThreadLocal;

use crate::engine::DirectCache;
use crate::state::shared::content_hash;

/// The maximum number of slots, which take about 128 KiB for each thread. Larger tables made Raft's
/// largest search no faster.
const SLOTS_MAX: usize = 1 << 12;

/// Numbered facts about subjects, assuming that hashes do not collide.
#[derive(Default)]
pub(crate) struct FactCache(ThreadLocal<ThreadFacts>);

/// One thread's facts, on their own cache lines, because even a read marks the `RefCell`.
#[repr(align(128))]
struct ThreadFacts(RefCell<DirectCache<FactGroup>>);

impl Default for ThreadFacts {
    fn default() -> Self {
        ThreadFacts(RefCell::new(DirectCache::new(SLOTS_MAX)))
    }
}

/// Bit sets of facts with consecutive numbers.
#[derive(Default)]
struct FactGroup {
    known: Cell<u64>,
    holding: Cell<u64>,
}

impl FactCache {
    /// Returns whether a fact holds for a subject. Calls `compute` unless the answer is known.
    pub(crate) fn get(
        &self,
        subject: impl Hash,
        fact: u32,
        compute: impl FnOnce() -> bool,
    ) -> bool {
        // Each group of 64 consecutive facts about a subject shares a slot.
        let key = content_hash(u64::from(fact / u64::BITS), &subject);
        let bit = 1 << (fact % u64::BITS);

        let ThreadFacts(groups) = self.0.get_or_default();
        let mut groups = groups.borrow_mut();
        let group = groups.get(key, FactGroup::default);

        if group.known.get() & bit == 0 {
            if compute() {
                group.holding.update(|bits| bits | bit);
            }
            group.known.update(|bits| bits | bit);
        }
        group.holding.get() & bit != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fact_is_remembered_and_never_taken_for_another() {
        let cache = FactCache::default();
        for subject in 0..SLOTS_MAX as u32 {
            for fact in 0..130 {
                let holds = (subject + fact).is_multiple_of(3);
                assert_eq!(cache.get(subject, fact, || holds), holds);
                assert_eq!(cache.get(subject, fact, || unreachable!()), holds);
            }
        }
    }
}
