//! The building blocks from which `tribunal check zab` and `tribunal check zab-election` generate
//! searches.
//!
//! Predefined searches cover only the cases that their author thought of. So a default check also
//! generates searches. It takes a *base*, which is a minimal search, and adds *features* to it. A
//! feature is a kind of event, such as a crash, or a setting, such as `observers`. The check tries
//! to find, for each pair of features, a state in which both have had an effect. `shows` tells it
//! whether a feature has.

use crate::{Config, Cursor, Learner, Role, Zab};
use tribunal_machine::ActivityTracker;
use tribunal_machine::object::{Call, Operation};

use super::prefixes::ESTABLISHED;
use super::settings::{
    BATCH, CAS, CHECK_QUORUM, CHUNK, COMPACT_AFTER, COUNTER_MAX, KEEP, LOCAL_READS, OBSERVERS,
    ROUNDS, SETTINGS, SETTLE_LATE,
};
use super::{Scope, ZabModel};
use tribunal_search::bounds::{Bounds, Limit, Profile, START, Setting};
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits;

/// The settings that a real server has on. The generated searches have them on too.
///
/// With `settle-late`, an election waits for a better vote once a quorum agrees. That wait is not a
/// feature, so the check does not pair it with the others. Only an election among three voters
/// waits, and with a second feature, most such searches would be too large. Instead, the predefined
/// search `failover` covers the end of the wait by its timer.
pub(super) const SERVER_SETTINGS: &[(&str, u8)] = &[(CHECK_QUORUM.name, 1), (SETTLE_LATE.name, 1)];

/// Returns the bounds of a base. `rounds` is the number of further election rounds that a search
/// covers.
fn bounds(nodes: u8, writes: u8, rounds: u8) -> Bounds {
    Bounds::of(nodes)
        .with(Limit::Operations, writes)
        .with_setting(SETTINGS, ROUNDS.name, rounds)
}

/// Returns the bases of `zab`. `behind` names the prefix that each starts from. `START` means new
/// nodes, and `ESTABLISHED` a leader that all nodes follow.
pub(super) fn bases() -> Vec<Profile> {
    vec![
        Profile::new("pair", bounds(2, 1, 2)).behind(START),
        Profile::new("busy-pair", bounds(2, 2, 1)).behind(START),
        Profile::new(ESTABLISHED, bounds(3, 1, 1)).behind(ESTABLISHED),
        // n3 has missed two writes, and the leader has compacted the first.
        Profile::new("compacted", bounds(3, 2, 0)).behind("compacted"),
    ]
}

/// Returns the bases of `zab-election`, which has no writes.
pub(super) fn election_bases() -> Vec<Profile> {
    vec![
        Profile::new("pair", bounds(2, 0, 2)).behind(START),
        Profile::new(ESTABLISHED, bounds(3, 0, 1)).behind(ESTABLISHED),
    ]
}

/// Returns the feature that gives a setting this value, and has the setting's name.
fn setting(setting: &Setting, value: u8) -> Feature {
    Feature::named(setting.name).setting(setting.name, value)
}

/// Returns the features of `zab`. `needing` raises a bound without which a feature could have no
/// effect.
pub(super) fn features() -> Vec<Feature> {
    let mut all = election_features();
    all.extend([
        setting(&LOCAL_READS, 1).needing(Limit::Reads, 1),
        // An epoch has only one zxid, so the leader steps down after one transaction.
        setting(&COUNTER_MAX, 1),
        // Real servers compact by themselves, and keep some transactions.
        setting(&COMPACT_AFTER, 2).setting(KEEP.name, 1),
        // Transfers in several messages. The special value `chunk=0` allows one part of a snapshot
        // in a message, and adds an idle client session, so that even a snapshot of one key has two
        // parts. `batch=1` allows one transaction in a message.
        setting(&CHUNK, 0).setting(BATCH.name, 1),
        setting(&CAS, 1),
        // Lowers a server's thresholds, so that one write fills a queue and a message.
        low_limits::feature(),
    ]);
    all
}

/// Returns the features of `zab-election`, which `zab` has too.
pub(super) fn election_features() -> Vec<Feature> {
    vec![
        Feature::event(Limit::Elections),
        Feature::event(Limit::Retries).needing(Limit::Operations, 1),
        Feature::event(Limit::Compactions).needing(Limit::Operations, 1),
        setting(&CHECK_QUORUM, 1).needing(Limit::Timers, 1),
        setting(&OBSERVERS, 1),
    ]
}

/// Returns whether `feature` has had an effect in this state of the cluster. `A` says which of the
/// two systems is checked, and makes no difference here.
pub(super) fn shows<A: Scope>(
    config: &Config,
    feature: &str,
    cluster: &Cluster<ZabModel<A>>,
) -> bool {
    // `believed` returns a node's state in memory.
    let mut nodes = cluster.nodes().map(|node| cluster.believed(node));
    // The ghost records past events, such as proposals and deliveries.
    let ghost = cluster.ghost();

    if feature == CHECK_QUORUM.name {
        nodes.any(has_checked_quorum)
    } else if feature == OBSERVERS.name {
        let mut observers = config.observers.iter();
        // An observer has taken over a leader's history, and with it the leader's epoch, `current`.
        observers.any(|node| cluster.believed(*node).current > 0)
    } else if feature == COUNTER_MAX.name {
        // The last zxid of an epoch has been delivered.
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

/// Returns whether a leader has run a quorum check. A leader with promises has heard from
/// followers, and only a quorum check clears its record of that. So the record is empty only after
/// a check.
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
