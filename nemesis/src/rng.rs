//! Random numbers that do not change with the version of a library.

use std::ops::Range;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::vocabulary::Node;

/// Returns a random number generator for one component of a run. It is independent of all other
/// components, and the same for the same seed and name.
pub fn stream(seed: u64, component: &str) -> ChaCha8Rng {
    // FNV-1a: the same on every build and platform.
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    let number = component.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(number);
    rng
}

/// Returns a random time whose logarithm is spread evenly, so that each order of magnitude is
/// equally likely. The range must not begin at zero.
pub fn log_uniform(rng: &mut ChaCha8Rng, range: Range<Duration>) -> Duration {
    let share = f64::from(rng.next_u32()) / f64::from(u32::MAX);
    let ratio = range.end.div_duration_f64(range.start);
    range.start.mul_f64(ratio.powf(share))
}

pub(crate) struct FaultRng(pub ChaCha8Rng);

impl FaultRng {
    /// Returns a number below `limit`, which must not be 0.
    pub fn below(&mut self, limit: u64) -> u64 {
        // Scale a 64-bit number into the range by a widening multiplication.
        ((u128::from(self.0.next_u64()) * u128::from(limit)) >> 64) as u64
    }

    pub fn between(&mut self, least: u64, most: u64) -> u64 {
        least + self.below(most.saturating_sub(least) + 1)
    }

    pub fn one_of<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize].clone()
    }

    /// Returns a random index, with chances in proportion to `weights`, which must not all be 0.
    pub fn weighted(&mut self, weights: impl Iterator<Item = u64> + Clone) -> usize {
        let mut left = self.below(weights.clone().sum());
        for (place, weight) in weights.enumerate() {
            match left.checked_sub(weight) {
                Some(rest) => left = rest,
                None => return place,
            }
        }
        unreachable!("less was drawn than the sum of the weights")
    }

    /// Shuffles with the algorithm of Fisher and Yates.
    pub fn shuffle<T>(&mut self, all: &mut [T]) {
        for last in (1..all.len()).rev() {
            all.swap(last, self.between(0, last as u64) as usize);
        }
    }

    /// Returns at most `size` random nodes, in their original order.
    pub fn subset(&mut self, mut nodes: Vec<Node>, size: usize) -> Vec<Node> {
        while nodes.len() > size {
            let gone = self.below(nodes.len() as u64) as usize;
            nodes.remove(gone);
        }
        nodes
    }
}
