//! The settings of Raft's model, and the configuration that a node gets from them.
//!
//! Most settings set one field of `Config`. `LIMIT` is shared with other systems. It lowers a
//! server's thresholds for large stores and long queues, so that a small search reaches them.

use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::limits::Limits;
use tribunal_machine::machine::NodeId;
use tribunal_search::bounds::{Bounds, Setting, settings};
use tribunal_search::low_limits::{LIMIT, LowLimits};
use tribunal_search::register;

use crate::bugs::{IGNORES_SILENCE, LATER_BUGS};
use crate::{Config, Wrong};

// Each row has a setting's name, its default, its range and its description.
settings! {
    pub(super) PRE_VOTE = "pre-vote", 0 in 0..=1:
        "hold a pre-vote before each election, 0 or 1";
    pub(super) CHECK_QUORUM = "check-quorum", 0 in 0..=1:
        "a leader that cannot reach a majority steps down, 0 or 1";
    pub(super) BATCH = "batch", 2 in 1..=255:
        "largest number of entries in one append";
    pub(super) SPARES = "spares", 0 in 0..=15:
        "number of nodes, the last ones, that are not members at first";
    pub(super) CHUNK = "chunk", 2 in 1..=255:
        "largest number of parts of a snapshot in one message";
    pub(super) SESSIONS = "sessions", 0 in 0..=255:
        "number of idle client sessions that are open from the start";
    pub(super) COMPACT_AFTER = "compact-after", 0 in 0..=255:
        "number of committed entries after which a node compacts its log, 0 for never";
    pub(super) KEEP = "keep", 0 in 0..=255:
        "number of committed entries that such a compaction leaves in the log";
    pub(super) COUNT_SILENCE = "count-silence", 0 in 0..=1:
        "a leader counts unanswered heartbeats, and refuses changes that need a silent node, 0 or 1";
    pub(super) ADDRESSES = "addresses", 2 in 1..=2:
        "number of addresses with which a spare can be added; the second is a typing error";
}

pub(super) const SETTINGS: &[Setting] = &[
    PRE_VOTE,
    CHECK_QUORUM,
    BATCH,
    SPARES,
    CHUNK,
    SESSIONS,
    COMPACT_AFTER,
    KEEP,
    COUNT_SILENCE,
    ADDRESSES,
    LIMIT,
];

/// Returns the configuration of n1 for these bounds and this seeded bug.
pub(super) fn first_config(bounds: &Bounds, bug: Option<&str>) -> Config {
    let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    // At least one node must be a voter.
    let spares = value_of(&SPARES).min(bounds.nodes - 1);
    let server_defaults = Config::new(NodeId(1), (1..=bounds.nodes - spares).map(NodeId));
    // The effects of the setting `LIMIT`.
    let low = LowLimits::of(bounds, SETTINGS);
    let sessions = register::sessions_used(bounds) + u64::from(value_of(&SESSIONS));

    Config {
        pre_vote: value_of(&PRE_VOTE) > 0,
        check_quorum: value_of(&CHECK_QUORUM) > 0,
        batch_max: value_of(&BATCH) as usize,
        chunk_max: value_of(&CHUNK) as usize,
        compact_after: Some(value_of(&COMPACT_AFTER).into()).filter(|after| *after > 0),
        compact_keep: keep_with_options(bounds, low.limits, bug),
        sessions_max: low.sessions_max(server_defaults.sessions_max),
        // The client sessions that are open from the start.
        sessions_founding: sessions.max(low.founding_sessions()),
        bug: bug.and_then(Wrong::named),
        ..server_defaults
    }
}

/// Returns the setting `KEEP`, with the options that have no field of their own in its upper bits.
/// A new field in the public `Config` would break users' programs.
fn keep_with_options(bounds: &Bounds, limits: Limits, bug: Option<&str>) -> u64 {
    let mut keep = limits.mark(bounds.setting(SETTINGS, KEEP.name).into());

    // A server's leader counts unanswered heartbeats. By default, the model does not: counting only
    // makes a leader refuse more changes, and multiplies the number of states.
    if bounds.setting(SETTINGS, COUNT_SILENCE.name) == 0 {
        keep = IGNORES_SILENCE.mark(keep);
    }
    // A seeded bug that is newer than the public enum `Wrong` has no variant in it.
    if let Some(later_bug) = LaterBug::named(LATER_BUGS, bug) {
        keep = later_bug.mark(keep);
    }
    keep
}
