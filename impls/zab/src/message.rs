//! The messages between nodes.

use serde::{Deserialize, Serialize};

use super::election::Notification;
use super::{Chunk, Epoch, Txn, Zxid};

/// The messages between nodes, with their names in the papers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A message of an election.
    Election(Notification),
    /// FOLLOWERINFO: I follow you.
    FollowerInfo {
        /// The latest epoch that the sender has promised.
        accepted: Epoch,
        /// The number of the sender's attempt to follow in this session.
        attempt: u32,
    },
    /// NEWEPOCH: I will lead in this epoch.
    NewEpoch {
        /// The epoch.
        epoch: Epoch,
        /// The attempt of the receiver that this message answers.
        attempt: u32,
    },
    /// ACKEPOCH: I will follow no leader in an earlier epoch.
    AckEpoch {
        /// The epoch of the last history that the sender has taken over.
        current: Epoch,
        /// The end of the sender's history.
        last: Zxid,
        /// True if the promise is to this leader. False if the sender had already promised the same
        /// epoch to another would-be leader, so that the promise must not count towards this
        /// leader's quorum.
        counts: bool,
    },
    /// TRUNC: delete the end of your history.
    Trunc {
        /// The last transaction to keep.
        to: Zxid,
    },
    /// SNAP: this chunk of a snapshot replaces your history.
    Snap(Chunk),
    /// DIFF: the next transactions of my history.
    Diff(Vec<Txn>),
    /// NEWLEADER: my history is complete. Take it over, with the epoch.
    NewLeader {
        /// The epoch.
        epoch: Epoch,
    },
    /// ACK-LD: the history and the epoch are durable.
    AckNewLeader {
        /// The epoch.
        epoch: Epoch,
    },
    /// UPTODATE, or COMMIT-LD: a quorum has taken over my history.
    UpToDate {
        /// The last committed transaction.
        committed: Zxid,
    },
    /// PROPOSE: append this transaction to your history.
    Propose(Txn),
    /// ACK: this transaction and all earlier ones are durable.
    Ack {
        /// The transaction.
        zxid: Zxid,
    },
    /// COMMIT: this transaction and all earlier ones are committed.
    Commit {
        /// The transaction.
        zxid: Zxid,
    },
    /// INFORM, for observers: the next committed transaction.
    Inform(Txn),
    /// I still lead.
    Ping,
    /// I still follow, and have received all messages up to your PING.
    Pong,
}
