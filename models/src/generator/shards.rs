//! Divides the generated searches among the *shards* of a check: several hosts that each run a part
//! of it, with `--shard`.
//!
//! Each *base*, a small search from which others are generated, goes to one shard. A base has a
//! *weight*, its relative claim on the check's budget of states. A shard gets a part of the budget
//! in proportion to the total weight of its work.

use std::cmp::Reverse;

use super::mix::Origin;
use super::queue::FULL_SHARE;
use super::{Generator, Ingredients};

/// A shard's budget, as a percentage of its proportional part.
///
/// In a whole check, a base that needs less than its part leaves the rest to the other bases. One
/// shard cannot leave states to another. With 100, a large base would thus get fewer states than in
/// a whole check. The extra 30 percent are a flat allowance for that loss.
const SHARD_PERCENT: u64 = 130;

/// The weight of all searches that widen predefined ones: one normal base's weight for the searches
/// with atomic disk writes, and one for the others. All shards divide it equally.
const PREDEFINED_WEIGHT: u64 = 2 * FULL_SHARE;

impl Generator {
    /// Keeps only the work of one of several shards, counted from 1. Call this before the first
    /// batch. Each base belongs to one shard, and each shard widens the predefined searches that it
    /// `has_run`.
    pub fn keep_share(&mut self, (number, count): (usize, usize), has_run: impl Fn(&str) -> bool) {
        let Ingredients {
            bases, predefined, ..
        } = &self.ingredients;

        // Give each base, heaviest first, to the shard with the least total weight.
        let mut shard_weights = vec![0; count];
        let mut shard_of_base = vec![0; bases.len()];
        let mut heaviest_first = Vec::from_iter(0..bases.len());
        heaviest_first.sort_by_key(|index| Reverse(bases[*index].weight));
        for index in heaviest_first {
            let lightest = (0..count)
                .min_by_key(|shard| shard_weights[*shard])
                .unwrap_or(0);
            shard_weights[lightest] += bases[index].weight;
            shard_of_base[index] = lightest + 1;
        }

        self.queue.retain(|mix| match mix.origin {
            Origin::Base(index) => shard_of_base[index] == number,
            Origin::Predefined(index) | Origin::PredefinedAsInServers(index) => {
                has_run(predefined[index].name)
            }
        });

        let weight_of_predefined = if predefined.is_empty() {
            0
        } else {
            PREDEFINED_WEIGHT
        };
        let own = shard_weights[number - 1] + weight_of_predefined.div_ceil(count as u64);
        let all = shard_weights.iter().sum::<u64>() + weight_of_predefined;
        self.budget = self
            .budget
            .min(self.budget / all * own * SHARD_PERCENT / 100);
    }
}
