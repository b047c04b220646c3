//! The bases and the features of Zab's generated searches, which a check builds by itself in
//! addition to the predefined ones. A *base* is a minimal search. A *feature* is a setting or a
//! kind of event, which generated searches add to the bases.

use crate::{Config, Cursor, Learner, Role, Zab};
use tribunal_machine::ActivityTracker;
use tribunal_machine::object::{Call, Operation};

use super::prefixes::ESTABLISHED;
use super::{
    BATCH, CAS, CHECK_QUORUM, CHUNK, COMPACT_AFTER, COUNTER_MAX, KEEP, LOCAL_READS, OBSERVERS,
    ROUNDS, SETTINGS, SETTLE_LATE, Scope, ZabModel,
};
use tribunal_search::bounds::{Bounds, Limit, Profile, START, Setting};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits;

/// The settings that a real server has on. With `settle-late`, an election waits for a better vote
/// once a quorum agrees. It is not a feature of its own: only an election of three voters waits,
/// and that has too many states for most pairs of features. The predefined search `failover` lets
/// the wait end.
pub(super) const SERVER_SETTINGS: &[(&str, u8)] = &[(CHECK_QUORUM.name, 1), (SETTLE_LATE.name, 1)];

/// Returns the bounds of a base. `rounds` is the number of further election rounds that a search
/// covers.
fn bounds(nodes: u8, writes: u8, rounds: u8) -> Bounds {
    Bounds::of(nodes)
        .with(Limit::Operations, writes)
        .with_setting(SETTINGS, ROUNDS.name, rounds)
}

/// Returns the bases. `behind` names the prefix that each starts from.
pub(super) fn bases() -> Vec<Profile> {
    vec![
        Profile::new("pair", bounds(2, 1, 2)).behind(START),
        Profile::new("busy-pair", bounds(2, 2, 1)).behind(START),
        Profile::new(ESTABLISHED, bounds(3, 1, 1)).behind(ESTABLISHED),
        Profile::new("compacted", bounds(3, 2, 0)).behind("compacted"),
    ]
}

pub(super) fn election_bases() -> Vec<Profile> {
    vec![
        Profile::new("pair", bounds(2, 0, 2)).behind(START),
        Profile::new(ESTABLISHED, bounds(3, 0, 1)).behind(ESTABLISHED),
    ]
}

fn setting(setting: &Setting, value: u8) -> Feature {
    Feature::named(setting.name).setting(setting.name, value)
}

pub(super) fn features() -> Vec<Feature> {
    let mut all = election_features();
    all.extend([
        setting(&LOCAL_READS, 1).needing(Limit::Reads, 1),
        setting(&COUNTER_MAX, 1),
        // Real servers compact by themselves, and keep some transactions.
        setting(&COMPACT_AFTER, 2).setting(KEEP.name, 1),
        // With `chunk=0`, every snapshot takes several messages.
        setting(&CHUNK, 0).setting(BATCH.name, 1),
        setting(&CAS, 1),
        low_limits::feature(),
    ]);
    all
}

pub(super) fn election_features() -> Vec<Feature> {
    vec![
        Feature::event(Limit::Elections),
        Feature::event(Limit::Retries).needing(Limit::Operations, 1),
        Feature::event(Limit::Compactions).needing(Limit::Operations, 1),
        setting(&CHECK_QUORUM, 1).needing(Limit::Timers, 1),
        setting(&OBSERVERS, 1),
    ]
}

/// Returns whether `feature` has had an effect in this state of the cluster.
pub(super) fn shows<A: Scope>(
    config: &Config,
    feature: &str,
    cluster: &Cluster<ZabModel<A>>,
) -> bool {
    // `believed` returns a node's state machine, even while its outputs wait for the disk.
    let mut nodes = cluster.nodes().map(|node| cluster.believed(node));
    // The ghost records past events, such as proposals and deliveries.
    let ghost = cluster.ghost();

    if feature == CHECK_QUORUM.name {
        nodes.any(has_checked_quorum)
    } else if feature == OBSERVERS.name {
        let mut observers = config.observers.iter();
        // An observer has taken over a leader's history.
        observers.any(|node| cluster.believed(*node).current > 0)
    } else if feature == COUNTER_MAX.name {
        ghost
            .delivered
            .keys()
            .any(|zxid| zxid.counter == config.counter_max)
    } else if feature == COMPACT_AFTER.name {
        // A compaction has kept some of the transactions that its snapshot covers.
        nodes.any(|zab| zab.snapshot.head > zab.history.base())
    } else if feature == CHUNK.name {
        nodes.any(is_amid_snapshot)
    } else if feature == CAS.name {
        ghost.broadcast.values().any(is_cas)
    } else {
        // The other features need no evidence besides their events, which the caller counts.
        true
    }
}

/// Returns whether a leader has run a quorum check. It has heard the promises of its followers, and
/// only a check clears that record.
fn has_checked_quorum(zab: &Zab) -> bool {
    let Role::Leading(leading) = &zab.role else {
        return false;
    };
    // `roll` has the followers that the leader has heard since its last check.
    !leading.promised.is_empty() && leading.roll == ActivityTracker::default()
}

/// Returns whether a leader has sent only some parts of its snapshot.
fn is_amid_snapshot(zab: &Zab) -> bool {
    let Role::Leading(leading) = &zab.role else {
        return false;
    };
    let mut learners = leading.learners.values();
    learners.any(|learner| matches!(learner, Learner::Receiving(Cursor::Snapshot { .. })))
}

fn is_cas(call: &Call) -> bool {
    matches!(
        call,
        Call::Execute {
            operation: Operation::Cas { .. },
            ..
        }
    )
}
