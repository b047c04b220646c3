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
    /// This kind of request can happen: reads, retries, or an operator's, such as for a compaction.
    Allows(Limit),
    /// Links lose messages.
    Losses,
    /// Links duplicate messages.
    Duplicates,
    /// Timers expire early.
    EarlyTimers,
}

/// Returns the features that this system can have, with these faults.
pub(super) fn all_features(spec: &SystemSpec, faults: &[Fault]) -> Vec<SwarmFeature> {
    let of_faults = faults.iter().copied().map(SwarmFeature::Fault);
    // Retries and operators' requests are either unlimited in a seed, or absent. Reads are not in
    // that list, because a seed has a random number of them.
    let limits = ON_OFF_LIMITS.into_iter().map(SwarmFeature::Allows);
    let others = [
        SwarmFeature::Allows(Limit::Reads),
        SwarmFeature::Losses,
        SwarmFeature::Duplicates,
        SwarmFeature::EarlyTimers,
    ];

    // The kind of event that a system must have for a feature.
    let needs = |feature: &SwarmFeature| match feature {
        SwarmFeature::Allows(limit) => Some(*limit),
        // Only lossy links lose and repeat messages; ordered connections (sessions) do neither. A
        // system has lossy links exactly if it can have duplicates.
        SwarmFeature::Losses | SwarmFeature::Duplicates => Some(Limit::Duplicates),
        SwarmFeature::Fault(_) | SwarmFeature::EarlyTimers => None,
    };
    // `lacks` returns the reason why the system cannot have an event.
    let can_have = |limit: Limit| spec.lacks(limit).is_none();
    let all = of_faults.chain(limits).chain(others);
    all.filter(|feature| needs(feature).is_none_or(can_have))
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
