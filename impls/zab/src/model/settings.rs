//! The settings of Zab's model, and the configuration that a node gets from them.
//!
//! Most settings set one field of `Config`. Two also prepare the store, because the clients of a
//! search use only one key, and such a store is too small to test some code:
//!
//! - `chunk=0` makes every snapshot take several messages. A snapshot has one *part* for each key,
//!   and one for each client session. So this value allows one part in a message, and opens an idle
//!   session as a second part.
//! - `limit` lowers a server's thresholds, so that a store with a few keys counts as large. The
//!   setting also adds commands that write those keys and open client sessions (`limit_calls`).
//!   `LowLimits` computes all of its effects.

use crate::{Config, Wrong};
use tribunal_machine::machine::NodeId;
use tribunal_machine::object::Call;

use tribunal_search::bounds::{Bounds, Setting, settings};
use tribunal_search::low_limits::{LIMIT, LowLimits};
use tribunal_search::register;

// Each row has a setting's name, its default, its range and its description.
settings! {
    pub(super) CHECK_QUORUM = "check-quorum", 0 in 0..=1:
        "a leader that cannot reach a quorum gives up its role, 0 or 1";
    pub(super) SETTLE_LATE = "settle-late", 0 in 0..=1:
        "once a quorum agrees on a leader, wait a little for a better vote, 0 or 1";
    pub(super) OBSERVERS = "observers", 0 in 0..=8:
        "number of nodes, the last ones, that receive what is committed, but never vote";
    pub(super) ROUNDS = "rounds", 1 in 0..=255:
        "number of election rounds that a check covers beyond the first ones";
    pub(super) LOCAL_READS = "local-reads", 0 in 0..=1:
        "every node answers reads from its own copy of the data, 0 or 1";
    pub(super) COUNTER_MAX = "counter-max", 0 in 0..=255:
        "number of proposals after which a leader must begin a new epoch; 0 for no limit";
    pub(super) BATCH = "batch", 2 in 1..=255:
        "largest number of transactions of a history in one message";
    pub(super) CHUNK = "chunk", 2 in 0..=255:
        "largest number of parts of a snapshot in one message, and of such messages in flight; 0 for one part and an idle session, so that every snapshot takes several messages";
    pub(super) COMPACT_AFTER = "compact-after", 0 in 0..=255:
        "number of committed transactions after which a node compacts its history; 0 for never";
    pub(super) KEEP = "keep", 0 in 0..=255:
        "number of committed transactions that such a compaction leaves";
    pub(super) CAS = "cas", 0 in 0..=1:
        "every second write is a compare-and-swap, 0 or 1";
}

pub(super) const SETTINGS: &[Setting] = &[
    CHECK_QUORUM,
    SETTLE_LATE,
    OBSERVERS,
    ROUNDS,
    LOCAL_READS,
    COUNTER_MAX,
    BATCH,
    CHUNK,
    COMPACT_AFTER,
    KEEP,
    CAS,
    LIMIT,
];

/// Returns the configuration of n1 for these bounds and this seeded bug.
pub(super) fn first_config(bounds: &Bounds, bug: Option<Wrong>) -> Config {
    let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    let unless_zero = |setting| Some(value_of(setting)).filter(|value| *value > 0);
    let voters = bounds.nodes - value_of(&OBSERVERS);
    let low = LowLimits::of(bounds, SETTINGS);
    let server = Config::new(NodeId(1), (1..=voters).map(NodeId));
    Config {
        observers: (voters + 1..=bounds.nodes).map(NodeId).collect(),
        settles_late: value_of(&SETTLE_LATE) > 0,
        check_quorum: value_of(&CHECK_QUORUM) > 0,
        counter_max: unless_zero(&COUNTER_MAX).map_or(u32::MAX, u32::from),
        batch_max: value_of(&BATCH).into(),
        chunk_max: value_of(&CHUNK).max(1).into(),
        compact_after: unless_zero(&COMPACT_AFTER).map(u64::from),
        // The public `Config` cannot get a new field for the thresholds of `limit`. So `mark` puts
        // them into the unused upper bits of this number.
        compact_keep: low.limits.mark(value_of(&KEEP).into()),
        sessions_max: low.sessions_max(server.sessions_max),
        sessions_founding: founding_sessions(bounds),
        bug,
        ..server
    }
}

/// Returns the number of client sessions that the store has from the start. By its session, the
/// store recognises a client's retry.
pub(super) fn founding_sessions(bounds: &Bounds) -> u64 {
    let for_chunks = u64::from(bounds.setting(SETTINGS, CHUNK.name) == 0);
    let for_limit = LowLimits::of(bounds, SETTINGS).founding_sessions();
    let for_clients = register::sessions_used(bounds);
    for_clients.max(for_chunks).max(for_limit)
}

/// Returns the commands that the setting `limit` adds.
pub(super) fn limit_calls(bounds: &Bounds) -> Vec<Call> {
    let described_calls = LowLimits::of(bounds, SETTINGS).calls().into_iter();
    described_calls.map(|(call, _)| call).collect()
}
