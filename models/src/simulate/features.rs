//! The features of a simulation, and the pair of features that each seed is sure to have.
//!
//! Many bugs need two rare features at once, such as a compaction and a restart, or a membership
//! change and a lossy link. Chance can miss some pairs for a long time. So each seed gets one pair
//! by its number and the other features by chance, and a few dozen consecutive seeds cover all
//! pairs.

use crate::definition::bounds::Limit;
use crate::erased::dyn_system::SystemSpec;

use super::swarm::Fault;
use super::world::ON_OFF_LIMITS;

/// Something that a seed turns on or off. The name comes from swarm testing, in which each test has
/// its own random subset of features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SwarmFeature {
    Fault(Fault),
    /// The limit is above zero.
    Has(Limit),
    Losses,
    Copies,
    /// Timers expire early.
    EarlyTimers,
}

/// Returns the features that this system can have, with these faults.
pub(super) fn all_features(spec: &SystemSpec, faults: &[Fault]) -> Vec<SwarmFeature> {
    let strikes = faults.iter().copied().map(SwarmFeature::Fault);
    // Retries and operators' requests are either unlimited in a seed, or absent.
    let limits = ON_OFF_LIMITS.into_iter().map(SwarmFeature::Has);
    let others = [
        SwarmFeature::Has(Limit::Reads),
        SwarmFeature::Losses,
        SwarmFeature::Copies,
        SwarmFeature::EarlyTimers,
    ];
    let needs = |feature: &SwarmFeature| match feature {
        SwarmFeature::Has(limit) => Some(*limit),
        // Only lossy links lose and repeat messages; ordered connections (sessions) do neither. A
        // system has lossy links exactly if it can have duplicates.
        SwarmFeature::Losses | SwarmFeature::Copies => Some(Limit::Duplicates),
        SwarmFeature::Fault(_) | SwarmFeature::EarlyTimers => None,
    };
    let all = strikes.chain(limits).chain(others);
    all.filter(|feature| needs(feature).is_none_or(|limit| spec.lacks(limit).is_none()))
        .collect()
}

/// Returns the pair of features for a seed. Consecutive seeds cycle through all pairs.
pub(super) fn pair_for_seed(features: &[SwarmFeature], seed: u64) -> Vec<SwarmFeature> {
    let count = features.len();
    let mut pairs = (0..count).flat_map(|one| (one + 1..count).map(move |other| [one, other]));
    let turn = seed % (count * (count - 1) / 2).max(1) as u64;
    let pair = pairs.nth(turn as usize).into_iter().flatten();
    pair.map(|place| features[place]).collect()
}
