//! Random walks: scripts that are generated from a seed, with invariants that are checked after
//! every command.
//!
//! A walk that fails prints its seed and its commands, which are a script.

#[path = "../../../../two-phase/tests/walk.rs"]
mod two_phase;
#[path = "../../../../zab/tests/walk.rs"]
mod zab;

/// A random number generator (SplitMix64).
struct Draw(u64);

impl Draw {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn of<'a, T>(&mut self, all: &'a [T]) -> Option<&'a T> {
        (!all.is_empty()).then(|| &all[self.below(all.len())])
    }
}
