//! The outcome of comparing the replicas at the end of a run, when all of them should hold the same
//! data. There are three ways to compare them:
//!
//! | the nodes | valid | invalid | unknown |
//! |---|---|---|---|
//! | report a position in their log and a *digest*, a hash of their state | `Equal` | `Different`, `Behind` | `Apart` |
//! | are read by clients | `Agree` | `Disagree` | |
//! | print their state with the manifest's `digest` command | `Agree` | `StatesDiffer` | `NotCompared` |
//!
//! `Behind` becomes unknown if a fault is still in place, or if the cluster does not serve again.
//! The node may then be waiting for a leader, or for a node that is gone.

use std::path::PathBuf;

use serde::Serialize;

/// The position and the digest that a node reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replica {
    pub node: String,
    /// The position in the log up to which the replica has applied entries.
    pub applied: u64,
    pub digest: u64,
}

/// A replica that does not catch up.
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

/// The outcome of the comparison, in whichever of the three ways it was made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Digests {
    /// The run ended before the comparison.
    #[default]
    Skipped,
    /// The system does not report digests, or has a single node.
    NothingToCompare,
    /// All replicas have the same position and the same digest.
    Equal(Vec<Replica>),
    /// This many nodes give clients the same responses, or print the same state.
    Agree(usize),
    /// Two nodes responded differently although they had time to agree. The text gives their
    /// responses.
    Disagree(String),
    /// Different digests at the same position.
    Different(Replica, Replica),
    /// A node has stayed at the same position for a long time, while others advanced.
    Behind(ReplicaLag),
    /// The replicas did not reach the same position, so their digests cannot be compared. The
    /// number counts the nodes that did not report.
    Apart(Vec<Replica>, usize),
    /// Two nodes printed different states, which no longer change.
    StatesDiffer(StateDifference),
    /// The printed states prove nothing, for this reason.
    NotCompared(String),
}
