//! The messages between nodes.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};

use serde::{Deserialize, Serialize};

use super::{OpResult, Operation};
use tribunal_machine::machine::NodeId;

/// The unique id of a transaction. Ids are ordered by age: the stamp is from a logical clock
/// (Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", 1978), and the
/// other fields break ties.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId {
    /// The beginning of the transaction, by the coordinator's logical clock.
    pub stamp: u64,
    /// The coordinator.
    pub coordinator: NodeId,
    /// The coordinator's incarnation: the number of times that it has started.
    pub incarnation: u32,
}

impl Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{}.{}",
            self.stamp, self.coordinator, self.incarnation
        )
    }
}

impl Debug for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// The id of an execution: the time in which a transaction holds its locks on a participant. If the
/// transaction loses its locks and takes them again, the execution has a new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Execution {
    /// The participant's incarnation: the number of times that it has started.
    pub incarnation: u32,
    /// The number of the execution within this incarnation.
    pub serial: u32,
}

impl Debug for Execution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.incarnation, self.serial)
    }
}

/// The reason why a transaction was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Reason {
    /// The transaction died because an older one holds or requests one of its locks.
    Younger,
    /// An operation does not fit the type of its key's value.
    Mismatch,
    /// A sum would be below its limit.
    TooLow,
    /// A sum would overflow.
    Overflow,
    /// A participant had lost the transaction before it was asked to prepare.
    Lost,
    /// A participant did not answer in time.
    Late,
}

impl Reason {
    /// All reasons.
    pub const ALL: [Reason; 6] = [
        Reason::Younger,
        Reason::Mismatch,
        Reason::TooLow,
        Reason::Overflow,
        Reason::Lost,
        Reason::Late,
    ];

    /// The text for the client.
    pub fn told(self) -> String {
        format!("aborted: {self}")
    }
}

impl Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::Younger => "an older transaction is in its way",
            Reason::Mismatch => "an operation does not go with what its key holds",
            Reason::TooLow => "a sum would be less than it may be",
            Reason::Overflow => "a sum is out of range",
            Reason::Lost => "a participant lost it",
            Reason::Late => "a participant did not answer in time",
        })
    }
}

/// The vote of a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Vote {
    /// The participant can commit, even after a crash, and waits for the decision.
    Yes,
    /// The participant has only read, and needs no decision.
    ReadOnly,
    /// The participant cannot commit.
    No,
}

/// The messages between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Lock the keys of these operations, and execute them.
    Execute {
        /// The transaction.
        txn: TxnId,
        /// The transaction's operations on the receiver's keys, in order.
        operations: Vec<Operation>,
    },
    /// The operations were executed, and their keys are locked.
    Executed {
        /// The transaction.
        txn: TxnId,
        /// The id of the execution.
        execution: Execution,
        /// The results of the operations.
        seen: Vec<OpResult>,
    },
    /// The operations were not executed, and hold no locks.
    Refused {
        /// The transaction.
        txn: TxnId,
        /// The reason.
        reason: Reason,
    },
    /// PREPARE: can you commit?
    Prepare {
        /// The transaction.
        txn: TxnId,
        /// The execution that must still hold its locks.
        execution: Execution,
        /// The participants that write.
        writers: BTreeSet<NodeId>,
    },
    /// The vote.
    Voted {
        /// The transaction.
        txn: TxnId,
        /// The vote.
        vote: Vote,
    },
    /// COMMIT or ABORT.
    Decided {
        /// The transaction.
        txn: TxnId,
        /// True if the transaction committed.
        commit: bool,
    },
    /// ACK: the commit is durable on this node.
    Acked {
        /// The transaction.
        txn: TxnId,
    },
    /// All participants have acknowledged the commit, so none will ask about it.
    Settled {
        /// The transaction.
        txn: TxnId,
    },
    /// I am prepared. What is the decision?
    Inquire {
        /// The transaction.
        txn: TxnId,
    },
}
