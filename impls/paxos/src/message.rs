//! The messages between nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Accepted, Ballot, Chunk, Command, Lease, Slot};

/// The messages between nodes. 1a to 2b are the phases of "Paxos Made Simple" (§2.2, §3).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Promise me this ballot for all slots (1a).
    Prepare {
        /// The sender's ballot.
        ballot: Ballot,
        /// The first slot whose decision the sender does not know.
        from: Slot,
    },
    /// I will accept no values of lower ballots (1b).
    Promise {
        /// The promised ballot.
        ballot: Ballot,
        /// The last slot that the sender has only in a snapshot. It is `Slot::MAX` if more values
        /// follow: then the promise does not count yet, and another `Prepare` asks for the rest.
        base: Slot,
        /// The accepted values of the requested slots after `base`.
        accepted: BTreeMap<Slot, Accepted>,
    },
    /// Accept these values (2a).
    Accept {
        /// The sender's ballot.
        ballot: Ballot,
        /// The slot of the first command. The others are in the next slots.
        first: Slot,
        /// The values.
        commands: Vec<Command>,
        /// All slots up to this one are decided.
        decided: Slot,
    },
    /// I have accepted these values (2b).
    Accepted {
        /// The ballot of the values.
        ballot: Ballot,
        /// The first slot.
        first: Slot,
        /// The number of slots.
        count: u64,
    },
    /// Your ballot is too low.
    Refused {
        /// The ballot that the sender has promised.
        promised: Ballot,
    },
    /// A heartbeat of the leader.
    Heartbeat {
        /// The sender's ballot.
        ballot: Ballot,
        /// All slots up to this one are decided.
        decided: Slot,
        /// The lease that the sender requests; `None` without leases.
        lease: Option<Lease>,
    },
    /// The reply to a heartbeat, if the leader needs one.
    Following {
        /// The ballot of the heartbeat.
        ballot: Ballot,
        /// The granted lease, as it was requested.
        lease: Option<Lease>,
    },
    /// Send me missing decisions.
    Fetch {
        /// The first slot whose decision the sender does not know.
        next: Slot,
        /// The last slot of the arriving snapshot, if any, and the number of its parts so far.
        arrived: Option<(Slot, u64)>,
    },
    /// Store this chunk of a snapshot: the sender has deleted the missing slots.
    Install {
        /// The chunk.
        chunk: Chunk,
    },
}

impl Message {
    /// The ballot that the sender leads or wants to lead.
    pub fn proposed_in(&self) -> Option<Ballot> {
        match self {
            Message::Prepare { ballot, .. }
            | Message::Accept { ballot, .. }
            | Message::Heartbeat { ballot, .. } => Some(*ballot),
            _ => None,
        }
    }
}
