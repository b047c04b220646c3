//! The messages between nodes. A bare § cites the Raft paper (Ongaro & Ousterhout 2014), and
//! "diss." Ongaro's dissertation.

use serde::{Deserialize, Serialize};

use super::{Chunk, ChunkAck, Entry, Position};

/// The messages between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Would you vote for me in that term? (diss. §9.6)
    PreVote {
        /// The term for which the sender would be a candidate.
        asked: u64,
        /// The end of the sender's log.
        last: Position,
    },
    /// The reply to [`Message::PreVote`].
    PreVoteReply {
        /// The term of the replying node.
        term: u64,
        /// The term of the request.
        asked: u64,
        /// True if the replying node would vote for the sender.
        granted: bool,
    },
    /// Vote for me (§5.2).
    Vote {
        /// The term of the candidate.
        term: u64,
        /// The end of the sender's log.
        last: Position,
    },
    /// The reply to [`Message::Vote`].
    VoteReply {
        /// The term of the replying node.
        term: u64,
        /// True if the replying node voted for the candidate.
        granted: bool,
    },
    /// Append these entries after `previous` (§5.3). Without entries, it is a heartbeat (§5.2).
    Append {
        /// The leader's term.
        term: u64,
        /// The position before the first of `entries`.
        previous: Position,
        /// The entries.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: u64,
        /// The leader's latest round of heartbeats that checks whether it still leads.
        round: u64,
    },
    /// The reply to [`Message::Append`].
    AppendReply {
        /// The term of the replying node.
        term: u64,
        /// The round of the append.
        round: u64,
        /// The outcome.
        result: AppendResult,
    },
    /// Store this chunk of a snapshot, because the missing entries are deleted (§7).
    Install {
        /// The leader's term.
        term: u64,
        /// The leader's latest round of heartbeats that checks whether it still leads.
        round: u64,
        /// The chunk.
        chunk: Chunk,
    },
    /// The reply to [`Message::Install`] while parts are missing. Once the snapshot is complete,
    /// the reply is an [`Message::AppendReply`].
    InstallReply {
        /// The term of the replying node.
        term: u64,
        /// The round of the message.
        round: u64,
        /// The parts that have arrived.
        receipt: ChunkAck,
    },
    /// Start an election at once (diss. §3.10).
    TimeoutNow {
        /// The leader's term.
        term: u64,
    },
}

/// The outcome of an append.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AppendResult {
    /// The follower's log matches the leader's up to this index, and is durable.
    Matched(u64),
    /// The follower's log has another entry, or none, at `previous`.
    Rejected {
        /// The index of `previous`.
        previous: u64,
        /// The index that the leader should try next.
        next: u64,
    },
}
