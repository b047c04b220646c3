//! The bases and the features of the generated searches of two-phase commit. Its servers have no
//! settings, so the features are events and kinds of transaction.

use crate::Vote;

use super::{KINDS, SKEW, TwoPhaseSystem};
use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;

const UPGRADES: &str = "upgrades";
const THREE_KEYS: &str = "three-keys";
const LIMITS: &str = "limits";

pub(super) fn bases() -> Vec<Profile> {
    let three = Bounds::of(3).with(Limit::Operations, 1);
    vec![
        // Two writes have too many states for some pairs, so here the first one is a feature.
        Profile::new("pair", Bounds::of(2)),
        Profile::new("three", three),
        Profile::new("voted", three).behind("voted"),
    ]
}

pub(super) fn features() -> Vec<Feature> {
    let all = [
        Feature::event(Limit::Timers),
        Feature::event(Limit::Reads),
        Feature::event(Limit::Crashes),
        Feature::event(Limit::Duplicates),
        Feature::event(Limit::Halts),
        // Other kinds of transaction would replace those that skew.
        Feature::named(SKEW.name)
            .setting(SKEW.name, 1)
            .setting(KINDS.name, 0),
        Feature::named(UPGRADES).setting(KINDS.name, 1),
        Feature::named(THREE_KEYS).setting(KINDS.name, 2),
        Feature::named(LIMITS).setting(KINDS.name, 3),
    ];
    all.map(|feature| feature.needing(Limit::Operations, 1))
        .into()
}

/// The first transaction is the one of the feature's kind.
pub(super) fn shows(feature: &str, cluster: &Cluster<TwoPhaseSystem>) -> bool {
    let ghost = cluster.ghost();
    let is_first = |txn| ghost.of.get(txn) == Some(&0);
    let mut votes = ghost.voted.iter().filter(|((txn, _), _)| is_first(txn));

    match feature {
        UPGRADES | THREE_KEYS => votes.any(|(_, vote)| *vote == Vote::Yes),
        LIMITS => ghost
            .told
            .iter()
            .any(|(txn, commit)| is_first(txn) && !commit),
        _ if feature == SKEW.name => votes.any(|(_, vote)| *vote == Vote::ReadOnly),
        _ => true,
    }
}
