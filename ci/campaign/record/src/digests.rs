//! The outcome of comparing the replicas after the heal.

use std::path::PathBuf;

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replica {
    pub node: String,
    /// The position up to which the replica has applied decisions.
    pub applied: u64,
    pub digest: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaLag {
    /// The replica that stays behind.
    pub stays: Replica,
    /// The most advanced replica.
    pub ahead: Replica,
    /// The time for which no lagging node has made progress.
    pub still_ms: u64,
}

/// Two replicas whose `digest` commands printed different states. The replica with the rarer state
/// comes first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StateDifference {
    pub nodes: [String; 2],
    pub files: [PathBuf; 2],
    /// The number of the first line that differs, from 1.
    pub line: u64,
    /// The differing line of each state, or `None` if the state ends before it.
    pub texts: [Option<String>; 2],
    /// The time for which no replica has changed.
    pub still_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Digests {
    /// The run ended before the comparison.
    #[default]
    Skipped,
    /// The system does not report digests, or has a single node.
    NothingToCompare,
    Equal(Vec<Replica>),
    /// This many nodes give clients the same responses or print the same state. Used for systems
    /// without positions.
    Agree(usize),
    /// Two nodes responded differently although they had time to agree. The text gives their
    /// responses.
    Disagree(String),
    /// Different digests at the same position.
    Different(Replica, Replica),
    /// A node made no progress while others did.
    Behind(ReplicaLag),
    /// The replicas did not reach the same position, and this many nodes were silent.
    Apart(Vec<Replica>, usize),
    StatesDiffer(StateDifference),
    /// The printed states prove nothing, for this reason.
    NotCompared(String),
}
