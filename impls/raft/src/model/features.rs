//! The building blocks from which `tribunal check raft` generates searches.
//!
//! Predefined searches cover only the cases that their author thought of. So a default check also
//! generates searches. It takes a *base*, which is a minimal search, and adds *features* to it. A
//! feature is a kind of event, such as a crash, or a setting, such as `pre-vote`. The check tries
//! to find, for each pair of features, a state in which both have had an effect. `shows` tells it
//! whether a feature has.

use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits;

use super::settings::{
    BATCH, CHECK_QUORUM, CHUNK, COMPACT_AFTER, KEEP, PRE_VOTE, SESSIONS, SETTINGS, SPARES,
};
use super::{RaftModel, Scope};

/// The settings that a real server has on by default. The generated searches have them on too.
pub(super) const SERVER_SETTINGS: &[(&str, u8)] = &[(PRE_VOTE.name, 1), (CHECK_QUORUM.name, 1)];

/// The number of states that all generated searches together may use. With this many, they take a
/// little longer than the predefined searches.
pub(super) const BUDGET: u64 = 10_300_000;

/// Returns the bases. `behind` names the prefix that a base starts from. No base has a client's
/// write, because each leader adds an entry anyway.
pub(super) fn bases() -> Vec<Profile> {
    let pair = Bounds::of(2)
        .with(Limit::Elections, 1)
        .with(Limit::Timers, 1);
    let growing = pair.with_setting(SETTINGS, SPARES.name, 1);
    vec![
        // Two new nodes.
        Profile::new("pair", pair),
        // n1 is the only member, and n2 can be added.
        Profile::new("growing", growing),
        // The whole life of a member: n2 can join, become a voter, and leave. From the base above,
        // that is three steps wider, and the many pairs of features would use up the budget first.
        Profile::new("passing", growing.with(Limit::Changes, 3)),
        // n1 leads, and all nodes know that its first entry is committed.
        Profile::new("elected", Bounds::of(3)).behind("elected"),
        // n1 has committed its first entry with n2, and crashed. n3 has received nothing.
        Profile::new("fallen", Bounds::of(3).with(Limit::Elections, 1)).behind("fallen"),
        // n1 leads and has compacted its log. Its snapshot is on the way to n3.
        Profile::new("installing", Bounds::of(3)).behind("installing"),
    ]
}

/// Returns the features. `needing` raises a bound without which the feature could have no effect.
/// Every kind of event is a feature anyway, so an event is listed only to say what it needs.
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
        // Transfers in several messages. Two idle client sessions give every snapshot at least two
        // parts, and a message carries only one part of a snapshot, or one entry.
        Feature::named(CHUNK.name)
            .setting(CHUNK.name, 1)
            .setting(BATCH.name, 1)
            .setting(SESSIONS.name, 2),
        // Lowers a server's thresholds, so that one write fills a queue and a message.
        low_limits::feature(),
    ]
}

/// Returns whether `feature` has had an effect in this state of the cluster.
pub(super) fn shows<A: Scope>(
    system: &RaftModel<A>,
    feature: &str,
    cluster: &Cluster<RaftModel<A>>,
) -> bool {
    // `believed` returns a node's state in memory.
    let mut nodes = cluster.nodes().map(|id| (id, cluster.believed(id)));
    if feature == PRE_VOTE.name {
        // With this feature, every election begins with a pre-vote, unless there is only one voter.
        system.first_voters().len() > 1
    } else if feature == CHECK_QUORUM.name {
        // A leader has stepped down, although it knows of no later term. The ghost, which is the
        // model's record of past events, has the leader of each term.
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
