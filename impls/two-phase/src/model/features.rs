//! The building blocks from which `tribunal check two-phase` generates searches.
//!
//! Predefined searches cover only the cases that their author thought of. So a default check also
//! generates searches. It takes a *base*, which is a minimal search, and adds *features* to it. The
//! check tries to find, for each pair of features, a state in which both have had an effect.
//! `shows` tells it whether a feature has.
//!
//! Here, a feature is a kind of event, or a kind of transaction. The nodes have no settings. The
//! settings `SKEW` and `KINDS` belong to the model, and select the transactions that its clients
//! send.

use crate::Vote;

use super::{
    KINDS, ONE_KIND, SKEW, SUBTRACTING_FIRST, THREE_KEYS_FIRST, TwoPhaseSystem, UPGRADING_FIRST,
};
use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;

const UPGRADES: &str = "upgrades";
const THREE_KEYS: &str = "three-keys";
const LOWER_LIMIT: &str = "limits";

pub(super) fn bases() -> Vec<Profile> {
    let three = Bounds::of(3).with(Limit::Operations, 1);
    vec![
        // Two nodes, and no write. A write is itself a feature, so a base with one write would lead
        // to searches with two. Those have too many states for some pairs of features.
        Profile::new("pair", Bounds::of(2)),
        Profile::new("three", three),
        // After the prefix `voted`, n1 coordinates the write, and both votes are in flight to it.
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
        // Each transaction reads one key and writes the other, which invites write skew. `SKEW` has
        // an effect only with `ONE_KIND`.
        Feature::named(SKEW.name)
            .setting(SKEW.name, 1)
            .setting(KINDS.name, ONE_KIND),
        // The first transaction reads a key and then writes it, which needs the stronger lock.
        Feature::named(UPGRADES).setting(KINDS.name, UPGRADING_FIRST),
        // The first transaction writes three keys.
        Feature::named(THREE_KEYS).setting(KINDS.name, THREE_KEYS_FIRST),
        // The first transaction subtracts 1 from a number that begins at 0, and must not fall below
        // 0.
        Feature::named(LOWER_LIMIT).setting(KINDS.name, SUBTRACTING_FIRST),
    ];
    // No feature has an effect without a transaction that writes.
    all.map(|feature| feature.needing(Limit::Operations, 1))
        .into()
}

/// Returns whether `feature` has had an effect in this state. It looks at the first transaction,
/// which is of the feature's kind.
pub(super) fn shows(feature: &str, cluster: &Cluster<TwoPhaseSystem>) -> bool {
    let ghost = cluster.ghost();
    // The ghost records past events. Its `of` has the index of each transaction among the clients'
    // requests, and `told` says whether the client was told of a commit or an abort.
    let is_first = |txn| ghost.of.get(txn) == Some(&0);
    let mut votes = ghost.voted.iter().filter(|((txn, _), _)| is_first(txn));

    match feature {
        // A participant has executed its writes, and prepared them.
        UPGRADES | THREE_KEYS => votes.any(|(_, vote)| *vote == Vote::Yes),
        // The transaction was aborted, as the lower limit demands.
        LOWER_LIMIT => ghost
            .told
            .iter()
            .any(|(txn, commit)| is_first(txn) && !commit),
        // A participant has only read. That happens only with `SKEW`: without it, the transaction
        // writes both keys.
        _ if feature == SKEW.name => votes.any(|(_, vote)| *vote == Vote::ReadOnly),
        // The other features are events, which the check counts itself.
        _ => true,
    }
}
