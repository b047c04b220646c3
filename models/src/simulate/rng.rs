//! The random numbers of a seed.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub(super) struct SimRng(ChaCha8Rng);

/// The parts of a seed's simulation. Each has its own random stream, so that they do not affect
/// each other.
#[derive(Clone, Copy, Debug)]
pub(super) enum RngStream {
    /// The cluster size, delays and faults of the seed.
    Conditions,
    /// The steps of the phase with faults.
    Safety,
    /// The choice of the nodes that are healed at the end.
    Core,
    /// The first steps after the heal.
    Liveness,
    /// The unusual settings and the workload.
    Variety,
    /// The heal in the middle of a run.
    Fork,
    /// The choice of a long, small or busy seed.
    Length,
    /// The later stages of the liveness phase. Each runs on its own copy of the cluster, so that
    /// they do not disturb each other.
    Calm,
    /// The links of a partial partition.
    Links,
}

impl SimRng {
    pub(super) fn new(seed: u64, stream: RngStream) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(stream as u64);
        SimRng(random)
    }

    /// Returns a new generator that is seeded from this one.
    pub(super) fn split(&mut self) -> Self {
        SimRng(ChaCha8Rng::from_rng(&mut self.0))
    }

    /// Returns a number from `least` to `most`, inclusive. If `most` is lower, returns `least`.
    pub(super) fn between(&mut self, least: u64, most: u64) -> u64 {
        self.0.random_range(least..=most.max(least))
    }

    /// True with a probability of `permille` in a thousand.
    pub(super) fn chance(&mut self, permille: u64) -> bool {
        permille > 0 && self.between(1, 1000) <= permille
    }

    pub(super) fn pick<'a, T>(&mut self, from: &'a [T]) -> Option<&'a T> {
        from.choose(&mut self.0)
    }

    pub(super) fn one_of<T: Copy>(&mut self, from: &[T]) -> T {
        *self.pick(from).expect("there is something to draw from")
    }

    /// Returns one of `from` with a probability of `permille` in a thousand, or always if
    /// `certainly`. Otherwise returns 0.
    pub(super) fn one_or_zero(&mut self, from: &[u64], permille: u64, certainly: bool) -> u64 {
        // Always consume both random numbers, so that `certainly` does not shift the stream.
        let (is_there, one) = (self.chance(permille), self.one_of(from));
        if is_there || certainly { one } else { 0 }
    }

    /// Returns a random subset of at most `count` items, in their original order.
    pub(super) fn sample<T>(&mut self, mut from: Vec<T>, count: usize) -> Vec<T> {
        while from.len() > count {
            let gone = self.between(0, from.len() as u64 - 1);
            from.remove(gone as usize);
        }
        from
    }
}
