//! The ingredients of the searches that `tribunal check paxos` generates, in addition to its
//! predefined ones. Bugs often hide where two features meet, such as leases and compaction. One
//! search with everything would be far too large. So the check adds a few *features* at a time to a
//! small *base*.
//!
//! - A base is a minimal search. It may start `behind` a prefix, which saves the steps to an
//!   interesting state.
//! - A feature is a kind of event (`Feature::event`), or some settings under a name
//!   (`Feature::named`). `needing` gives the lowest bounds with which it can have an effect. If it
//!   shows none, the check can widen the search by raising the bound in its field `event`.
//!
//! A feature counts as covered only in a state where `shows_at` sees its effect.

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

/// The shortest useful lease, in ticks. A leader ends its lease early by a `margin` for clock
/// drift, so a lease must be one tick longer than that. The leader then trusts it until its next
/// tick. The margin is the same for all lengths below 100, so `margin(0)` gives it.
const SHORTEST_LEASE: u8 = margin(0) as u8 + 1;

/// The name of the feature in which the window has one slot, so that a second write must wait.
const FULL_WINDOW: &str = "full-window";

/// The value of `chunk` with which every snapshot takes several messages. A snapshot has a part for
/// each key and each client session. This value sends one part in each message, and opens an idle
/// session as a second part.
const SPLIT_EVERY_SNAPSHOT: u8 = 0;

pub(super) fn bases() -> Vec<Profile> {
    let pair = Bounds::of(2).with(Limit::Elections, 1);
    let written = Bounds::of(3).with(Limit::Operations, 1);
    // With these ticks, the lease can end for the node that has granted it. That takes more than
    // the lease's length: the bound counts the ticks of all nodes together, and the other two
    // clocks must stay within a tick of that node's.
    let expiring = Bounds::of(3)
        .with(Limit::Elections, 1)
        .with(Limit::Ticks, 2 * SHORTEST_LEASE)
        .with_setting(SETTINGS, LEASE.name, SHORTEST_LEASE);
    vec![
        // Two nodes from the start: an election and a write.
        Profile::new("pair", pair.with(Limit::Operations, 1)),
        // `PHASE_1` and `PHASE_2` set the sizes of the quorums. With a quorum of 1 in phase 1, each
        // node can lead without the other, as two of a larger cluster can.
        Profile::new(
            "rivals",
            pair.with(Limit::Elections, 2)
                .with_setting(SETTINGS, PHASE_1.name, 1),
        ),
        // n1 leads, and nothing else has happened.
        Profile::new("elected", Bounds::of(3)).behind("elected"),
        // n1 has decided a write, and the others do not know that. An election must preserve it.
        Profile::new("decided", written.with(Limit::Elections, 1)).behind("decided"),
        // n3 has missed a write that n1 has compacted. One heartbeat lets it notice.
        Profile::new("lagging", written.with(Limit::Timers, 1)).behind("lagging"),
        // n1 has decided and compacted a write by itself, and n2 has asked for it. This is the
        // smallest cluster in which a snapshot is sent, which leaves room for several writes.
        Profile::new(
            "fetching",
            written
                .with_nodes(2)
                .with_setting(SETTINGS, PHASE_2.name, 1),
        )
        .behind("fetching"),
        // n2 has granted n1 a lease. An election can begin before it ends, or after.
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
        needing_writes(PHASE_2.name, 1).setting(PHASE_2.name, 1),
        needing_writes(WINDOW.name, 2).setting(WINDOW.name, u8::MAX),
        needing_writes(FULL_WINDOW, 2).setting(WINDOW.name, 1),
        // Real servers compact by themselves, and keep some slots.
        needing_writes(COMPACT_AFTER.name, 2)
            .setting(COMPACT_AFTER.name, 2)
            .setting(KEEP.name, 1),
        Feature::named(CHUNK.name).setting(CHUNK.name, SPLIT_EVERY_SNAPSHOT),
        // `limit=1`, with which a single write fills a message, and the leader's queue of requests
        // that wait for a slot.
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

/// Returns a feature that needs at least `least` writes. A base's prefix may have used up some of
/// them, so the check may add more.
fn needing_writes(name: &str, least: u8) -> Feature {
    let feature = Feature::named(name).needing(Limit::Operations, least);
    widened_by(Limit::Operations, feature)
}

/// Lets the check raise `limit` to widen a search with this feature.
fn widened_by(limit: Limit, mut feature: Feature) -> Feature {
    feature.event = Some(limit);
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
        // With `check-quorum`, a leader regularly checks that a quorum has replied to it. The usual
        // effect is a failed check, but a leader that is a quorum by itself never fails one. For
        // such a leader, look at `heard`, in which it notes replies only with this setting.
        let quorums = &system.quorums;
        if quorums.is_quorum_where(Phase::Two, |member| member == id) {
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
        // A request waits for a free slot.
        leadership.is_some_and(|leadership| !leadership.waiting.is_empty())
    } else if feature == COMPACT_AFTER.name {
        // A compaction has kept some of the slots that its snapshot covers.
        node.snapshot.head > node.log.base()
    } else if feature == CHUNK.name {
        // The node has some, but not all, parts of a snapshot.
        node.arriving.is_some()
    } else {
        // The other features have no test of their own, and always count as effective.
        true
    }
}

/// Returns whether a quorum check has failed on this node.
fn has_failed_check(id: NodeId, node: &Paxos) -> bool {
    let ballot = node.promised;
    match &node.role {
        // A leader with a lease does not step down at once. It sets this flag, and lets the lease
        // run out.
        Role::Leader(leadership) => leadership.has_lost_quorum.0,
        // Any other leader steps down. It also does so for a higher ballot, so rule that out: its
        // promise is still to its own ballot, and no refusal has reported a higher round.
        // `seen_round` counts only the rounds in refusals.
        Role::Follower => ballot.node == id && ballot.round > node.seen_round,
        Role::Preparing(_) => false,
    }
}
