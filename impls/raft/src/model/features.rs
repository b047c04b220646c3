//! The bases and the features of Raft's generated searches. A *base* is a minimal search, which may
//! start `behind` a named prefix. A *feature* is a setting or a kind of event, which generated
//! searches add to the bases.

use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits;

use super::{
    BATCH, CHECK_QUORUM, CHUNK, COMPACT_AFTER, KEEP, PRE_VOTE, RaftModel, SESSIONS, SETTINGS,
    SPARES, Scope,
};

/// The settings that a real server has on by default.
pub(super) const SERVER_SETTINGS: &[(&str, u8)] = &[(PRE_VOTE.name, 1), (CHECK_QUORUM.name, 1)];

/// The number of states that the generated searches may use. They take a little longer than the
/// predefined searches.
pub(super) const BUDGET: u64 = 9_000_000;

/// Returns the bases. None has a write, because each leader adds an entry anyway.
pub(super) fn bases() -> Vec<Profile> {
    let pair = Bounds::of(2)
        .with(Limit::Elections, 1)
        .with(Limit::Timers, 1);
    vec![
        Profile::new("pair", pair),
        Profile::new("growing", pair.with_setting(SETTINGS, SPARES.name, 1)),
        Profile::new("elected", Bounds::of(3)).behind("elected"),
        Profile::new("fallen", Bounds::of(3).with(Limit::Elections, 1)).behind("fallen"),
        Profile::new("installing", Bounds::of(3)).behind("installing"),
    ]
}

pub(super) fn features() -> Vec<Feature> {
    vec![
        Feature::event(Limit::Retries).needing(Limit::Operations, 1),
        Feature::named(PRE_VOTE.name)
            .setting(PRE_VOTE.name, 1)
            .needing(Limit::Elections, 1),
        Feature::named(CHECK_QUORUM.name)
            .setting(CHECK_QUORUM.name, 1)
            .needing(Limit::Timers, 1),
        // Real servers compact by themselves, and keep some entries.
        Feature::named(COMPACT_AFTER.name)
            .setting(COMPACT_AFTER.name, 2)
            .setting(KEEP.name, 1)
            .needing(Limit::Operations, 1),
        Feature::named(CHUNK.name)
            .setting(CHUNK.name, 1)
            .setting(BATCH.name, 1)
            .setting(SESSIONS.name, 2),
        low_limits::feature(),
    ]
}

/// Returns whether `feature` has had an effect in this state of the cluster.
pub(super) fn shows<A: Scope>(
    system: &RaftModel<A>,
    feature: &str,
    cluster: &Cluster<RaftModel<A>>,
) -> bool {
    // `believed` returns a node's state in memory, even while its outputs wait for its disk.
    let mut nodes = cluster.nodes().map(|id| (id, cluster.believed(id)));
    if feature == PRE_VOTE.name {
        // With this feature, every election begins with a pre-vote, unless there is only one voter.
        system.first_voters().len() > 1
    } else if feature == CHECK_QUORUM.name {
        // A leader has stepped down, although it knows of no later term.
        nodes
            .any(|(id, node)| !node.leads() && cluster.ghost().leaders.get(&node.term) == Some(&id))
    } else if feature == COMPACT_AFTER.name {
        // A compaction has kept some of the entries that its snapshot covers.
        nodes.any(|(_, node)| node.snapshot.head.last.index > node.log.base().index)
    } else if feature == CHUNK.name {
        // A node has received some, but not all, parts of a snapshot.
        nodes.any(|(_, node)| node.arriving.is_some())
    } else {
        // The other features have no test of their own, and always count as effective.
        true
    }
}
