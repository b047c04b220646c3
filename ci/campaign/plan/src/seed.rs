//! Chooses the seeds of runs for which the user gave none.

use std::hash::{BuildHasher, Hasher};

/// The upper bound of a random seed, which keeps it short enough to type.
const RANDOM_SEED_LIMIT: u64 = 1_000_000;

pub fn random_seed() -> u64 {
    random_u64() % RANDOM_SEED_LIMIT
}

pub fn random_u64() -> u64 {
    // The standard library seeds each `RandomState` at random.
    std::hash::RandomState::new().build_hasher().finish()
}
