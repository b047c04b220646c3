//! The outcome of comparing the replicas after the heal.

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replica {
    pub node: String,
    /// The position up to which it has applied decisions.
    pub applied: u64,
    pub digest: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaLag {
    pub stays: Replica,
    /// The most advanced replica.
    pub ahead: Replica,
    /// How long no lagging node has made progress.
    pub still_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Digests {
    #[default]
    Skipped,
    /// The system does not report digests, or has a single node.
    NothingToCompare,
    Equal(Vec<Replica>),
    /// So many nodes answer clients alike, in systems that report no digests.
    Agree(usize),
    /// What two nodes answer when they had time to agree.
    Disagree(String),
    /// Different digests at the same position.
    Different(Replica, Replica),
    /// A node made no progress while others did.
    Behind(ReplicaLag),
    /// The replicas did not reach the same position, and this many nodes were silent.
    Apart(Vec<Replica>, usize),
}
