//! The bases and the features of the generated searches of two-phase commit. A *base* is a minimal
//! search, and generated searches add *features* to it. The servers have no settings, so the
//! features are events and kinds of transaction.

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
        // Two writes have too many states for some pairs of features, so this base has none, and
        // the first write is a feature.
        Profile::new("pair", Bounds::of(2)),
        Profile::new("three", three),
        // This search starts after the prefix `voted`.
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
        // Keep `kinds` at 0: other kinds of transaction would replace those that cause write skew.
        Feature::named(SKEW.name)
            .setting(SKEW.name, 1)
            .setting(KINDS.name, 0),
        // A transaction reads a key and then writes it, which needs the stronger lock.
        Feature::named(UPGRADES).setting(KINDS.name, 1),
        Feature::named(THREE_KEYS).setting(KINDS.name, 2),
        Feature::named(LIMITS).setting(KINDS.name, 3),
    ];
    all.map(|feature| feature.needing(Limit::Operations, 1))
        .into()
}

/// Returns whether `feature` has had an effect in this state. It looks at the first transaction,
/// which is of the feature's kind.
pub(super) fn shows(feature: &str, cluster: &Cluster<TwoPhaseSystem>) -> bool {
    let ghost = cluster.ghost();
    // The ghost records past events. Its `of` maps each transaction to the index of the client's
    // operation that it executes.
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
