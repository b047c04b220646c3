//! The bases and the features of Paxos's generated searches. Next to the predefined searches, a
//! check generates its own, by combining the two. A *base* is a minimal search, which may start
//! `behind` a named prefix. A *feature* is a setting or a kind of event, which is added to a base.

use tribunal_machine::NodeId;
use tribunal_machine::quorum::Phase;
use tribunal_search::bounds::{Bounds, Limit, Profile};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits;

use super::{
    CHECK_QUORUM, CHUNK, COMPACT_AFTER, KEEP, LEASE, PHASE_1, PHASE_2, PaxosSystem, SETTINGS,
    WINDOW,
};
use crate::{Paxos, Role, margin};

/// The settings of a real server. The window is the number of slots that may be undecided at once.
/// Servers allow 256, and a setting goes only up to 255, but no search fills either.
pub(super) const SERVER_SETTINGS: &[(&str, u8)] = &[(CHECK_QUORUM.name, 1), (WINDOW.name, u8::MAX)];

/// The shortest useful lease, in ticks: one more than the `margin` that a leader subtracts for
/// clock drift. A leader trusts it until its next tick.
const SHORTEST_LEASE: u8 = margin(0) as u8 + 1;

const FULL_WINDOW: &str = "full-window";

pub(super) fn bases() -> Vec<Profile> {
    let pair = Bounds::of(2).with(Limit::Elections, 1);
    let written = Bounds::of(3).with(Limit::Operations, 1);
    // With these ticks, the lease can end for the node that has granted it.
    let expiring = Bounds::of(3)
        .with(Limit::Elections, 1)
        .with(Limit::Ticks, 2 * SHORTEST_LEASE)
        .with_setting(SETTINGS, LEASE.name, SHORTEST_LEASE);
    vec![
        Profile::new("pair", pair.with(Limit::Operations, 1)),
        // `PHASE_1` and `PHASE_2` set the sizes of the quorums. With a quorum of 1 in phase 1, each
        // node can lead without the other, as two of a larger cluster can.
        Profile::new(
            "rivals",
            pair.with(Limit::Elections, 2)
                .with_setting(SETTINGS, PHASE_1.name, 1),
        ),
        Profile::new("elected", Bounds::of(3)).behind("elected"),
        Profile::new("decided", written.with(Limit::Elections, 1)).behind("decided"),
        Profile::new("lagging", written.with(Limit::Timers, 1)).behind("lagging"),
        // The smallest cluster in which a snapshot is sent, which leaves room for several writes.
        Profile::new(
            "fetching",
            written
                .with_nodes(2)
                .with_setting(SETTINGS, PHASE_2.name, 1),
        )
        .behind("fetching"),
        Profile::new("expiring", expiring).behind("leased"),
    ]
}

pub(super) fn features() -> Vec<Feature> {
    vec![
        Feature::event(Limit::Retries).needing(Limit::Operations, 1),
        Feature::event(Limit::Compactions).needing(Limit::Operations, 1),
        // Only leases read clocks.
        with_lease(Feature::event(Limit::Ticks)),
        with_lease(Feature::named(LEASE.name)),
        Feature::named(CHECK_QUORUM.name)
            .setting(CHECK_QUORUM.name, 1)
            .needing(Limit::Timers, 1),
        of_writes(PHASE_2.name, 1).setting(PHASE_2.name, 1),
        of_writes(WINDOW.name, 2).setting(WINDOW.name, u8::MAX),
        of_writes(FULL_WINDOW, 2).setting(WINDOW.name, 1),
        // Real servers compact by themselves, and keep some slots.
        of_writes(COMPACT_AFTER.name, 2)
            .setting(COMPACT_AFTER.name, 2)
            .setting(KEEP.name, 1),
        // The value 0 makes every snapshot take several messages.
        Feature::named(CHUNK.name).setting(CHUNK.name, 0),
        low_limits::feature(),
    ]
}

/// Turns leases on for `feature`. This needs a timer, because a leader asks for its lease with a
/// heartbeat.
fn with_lease(feature: Feature) -> Feature {
    feature
        .setting(LEASE.name, SHORTEST_LEASE)
        .needing(Limit::Timers, 1)
}

/// Returns a feature that needs at least `least` writes. Its `event` is a write, so the generator
/// can also try the feature with more writes. That matters because a prefix may have used some.
fn of_writes(name: &str, least: u8) -> Feature {
    let mut feature = Feature::named(name).needing(Limit::Operations, least);
    feature.event = Some(Limit::Operations);
    feature
}

/// Returns whether `feature` has had an effect on node `id` in this state of the cluster.
pub(super) fn shows_at(
    system: &PaxosSystem,
    feature: &str,
    cluster: &Cluster<PaxosSystem>,
    id: NodeId,
) -> bool {
    // `believed` returns the node's state in memory, even while its outputs wait for its disk.
    let node = cluster.believed(id);
    let leadership = match &node.role {
        Role::Leader(leadership) => Some(leadership),
        _ => None,
    };

    if feature == LEASE.name {
        node.holds_lease(system.config_of(id), cluster.clock(id))
    } else if feature == CHECK_QUORUM.name {
        // A leader that is a quorum by itself passes every check.
        if system
            .quorums
            .is_quorum_where(Phase::Two, |member| member == id)
        {
            return leadership.is_some_and(|leadership| !leadership.heard.is_empty());
        }
        has_failed_check(id, node)
    } else if feature == PHASE_2.name {
        // A slot is decided that no other node has.
        let mut others = cluster.nodes().filter(|other| *other != id);
        others.all(|other| cluster.believed(other).log.last() < node.decided)
    } else if feature == WINDOW.name {
        // Several slots are open at once.
        node.log.from(node.decided + 1).count() > 1
    } else if feature == FULL_WINDOW {
        leadership.is_some_and(|leadership| !leadership.waiting.is_empty())
    } else if feature == COMPACT_AFTER.name {
        // A compaction has kept some of the slots that its snapshot covers.
        node.snapshot.head > node.log.base()
    } else if feature == CHUNK.name {
        node.arriving.is_some()
    } else {
        // The other features have no test of their own, and always count as effective.
        true
    }
}

/// Returns whether a quorum check has failed: the leader lets its lease run out, or has stepped
/// down although it knows of no higher round.
fn has_failed_check(id: NodeId, node: &Paxos) -> bool {
    let ballot = node.promised;
    match &node.role {
        // The flag is wrapped in `HashedIfSet`, hence `.0`.
        Role::Leader(leadership) => leadership.has_lost_quorum.0,
        Role::Follower => ballot.node == id && ballot.round > node.seen_round,
        Role::Preparing(_) => false,
    }
}
