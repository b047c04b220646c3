//! The names that a report gives to a violation in a history, such as "A stale read" or "A write
//! skew". A name begins the report's sentence about the violation, and summaries count by it.
//!
//! The module `diagnosis` chooses the `Anomaly`, in one of two ways:
//!
//! - Many checkers name the anomaly in their counterexample. `Anomaly::named` translates that name.
//! - Others only find that no order exists, or find a cycle. The diagnosis then works out from the
//!   operations what went wrong. Variants that arise only in this way, such as `LostLock` and
//!   `WriteSkew`, are missing from `named`.

use std::fmt;

/// The names of properties that are adjectives, and so can follow "Not".
const ADJECTIVES: [&str; 5] = [
    "sequential",
    "per-key-sequential",
    "causal",
    "regular",
    "safe",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Anomaly {
    // Single objects.
    StaleRead,
    StaleReadAtDeposedLeader,
    StaleReadAtFollower,
    LostWrite,
    DivergedReplicas,
    AppliedTwice,
    FailedWrite,
    WrongCas,
    /// A read returned a value before any write of it had begun.
    FutureValue,
    UnwrittenValue,
    UnaddedValue,
    MissingElement,
    DoubleDelivery,
    LostIncrements,
    ExtraIncrements,
    LostLock,
    TwoHolders,

    // Transactions.
    GarbageRead,
    DuplicateElement,
    IncompatibleOrders,
    /// A read contradicts earlier operations of its own transaction.
    Internal,
    /// A read returned a value that its own transaction writes only later.
    FutureRead,
    DirtyWrite,
    AbortedRead,
    IntermediateRead,
    CircularFlow,
    DirtyUpdate,
    LostUpdate,
    ReadSkew,
    WriteSkew,
    LongFork,
    MissedOwnWrite,

    // Workloads with a checker of their own.
    UnknownAccount,
    MissingBalance,
    WrongTotal,
    Overdrawn,
    LostData,
    LostJob,
    StalledJob,
    StalledWorkers,
    RepeatedJob,
    UnexpectedValue,
    UndoneRemoval,
    DuplicateId,
    SharedOffset,
    DuplicateMessage,
    OffsetsGoBack,
    UncommittedSkip,
    WriteOrder,
    SessionOrder,
    SharedRevision,
    RevisionGoesBack,
    EventOrder,
    MissedEvent,
    DuplicateEvent,
    WrongEcho,
    WrongLocalRead,

    /// The user's model does not allow the answer of the operation with this name.
    WrongAnswer(String),
    /// The history lacks the property with this name, such as a consistency model.
    Lacks(String),
    /// No order explains the operations, and the history proves no more. Contains the checker's
    /// name for the cycle, if it has one.
    NoOrder(Option<String>),
}

impl Anomaly {
    /// Returns the anomaly that has this name in a checker's counterexample.
    pub fn named(name: &str) -> Option<Anomaly> {
        Some(match name {
            // A read of a bank's accounts missed a transfer that had completed before it began.
            "missing-transfer" => Anomaly::StaleRead,
            "doubled" => Anomaly::DoubleDelivery,
            "missing-element" => Anomaly::MissingElement,
            "unadded-element" => Anomaly::UnaddedValue,
            "garbage-read" => Anomaly::GarbageRead,
            "duplicate-elements" => Anomaly::DuplicateElement,
            "incompatible-order" => Anomaly::IncompatibleOrders,
            "internal" => Anomaly::Internal,
            "future-read" => Anomaly::FutureRead,
            "G1a" => Anomaly::AbortedRead,
            "G1b" => Anomaly::IntermediateRead,
            "dirty-update" => Anomaly::DirtyUpdate,
            "lost-update" => Anomaly::LostUpdate,
            "unexpected-key" => Anomaly::UnknownAccount,
            "nil-balance" => Anomaly::MissingBalance,
            "wrong-total" => Anomaly::WrongTotal,
            "negative-value" => Anomaly::Overdrawn,
            "lost" => Anomaly::LostData,
            "unexpected" => Anomaly::UnexpectedValue,
            "lost-job" => Anomaly::LostJob,
            "stalled-job" => Anomaly::StalledJob,
            "stalled-workers" => Anomaly::StalledWorkers,
            "repeated-job" => Anomaly::RepeatedJob,
            "undone" => Anomaly::UndoneRemoval,
            "duplicate-id" => Anomaly::DuplicateId,
            "inconsistent-offset" => Anomaly::SharedOffset,
            "duplicate" => Anomaly::DuplicateMessage,
            "backwards" => Anomaly::OffsetsGoBack,
            "uncommitted-skip" => Anomaly::UncommittedSkip,
            "Write Order" => Anomaly::WriteOrder,
            "Session Order" => Anomaly::SessionOrder,
            "shared-revision" => Anomaly::SharedRevision,
            "revision-goes-back" => Anomaly::RevisionGoesBack,
            "event-order" => Anomaly::EventOrder,
            "missed-event" => Anomaly::MissedEvent,
            "duplicate-event" => Anomaly::DuplicateEvent,
            "other-echo" => Anomaly::WrongEcho,
            "Local Reads" => Anomaly::WrongLocalRead,
            _ => return None,
        })
    }

    /// Returns the title under which a summary counts the anomaly.
    pub fn title(&self) -> String {
        let title = match self {
            Anomaly::StaleRead => "A stale read",
            Anomaly::StaleReadAtDeposedLeader => "A stale read at a deposed leader",
            Anomaly::StaleReadAtFollower => "A stale read at a follower",
            Anomaly::LostWrite => "A lost write",
            Anomaly::DivergedReplicas => "Diverged replicas",
            Anomaly::AppliedTwice => "An operation applied twice",
            Anomaly::FailedWrite => "A failed write took effect",
            Anomaly::WrongCas => "A cas that should have failed",
            Anomaly::FutureValue => "A value from the future",
            Anomaly::UnwrittenValue => "A value that nobody wrote to its key",
            Anomaly::UnaddedValue => "A value that was never added",
            Anomaly::MissingElement => "A missing element",
            Anomaly::DoubleDelivery => "A double delivery",
            Anomaly::LostIncrements => "Lost increments",
            Anomaly::ExtraIncrements => "Too many increments",
            Anomaly::LostLock => "A lost lock",
            Anomaly::TwoHolders => "Two clients hold a lock at once",
            Anomaly::GarbageRead => "A garbage read",
            Anomaly::DuplicateElement => "A duplicate element",
            Anomaly::IncompatibleOrders => "Incompatible orders",
            Anomaly::Internal => "An internal contradiction",
            Anomaly::FutureRead => "A future read",
            Anomaly::DirtyWrite => "A dirty write",
            Anomaly::AbortedRead => "An aborted read",
            Anomaly::IntermediateRead => "An intermediate read",
            Anomaly::CircularFlow => "Circular information flow",
            Anomaly::DirtyUpdate => "A dirty update",
            Anomaly::LostUpdate => "A lost update",
            Anomaly::ReadSkew => "A read skew",
            Anomaly::WriteSkew => "A write skew",
            Anomaly::LongFork => "A long fork",
            Anomaly::MissedOwnWrite => "A missed own write",
            Anomaly::UnknownAccount => "An unknown account",
            Anomaly::MissingBalance => "A missing balance",
            Anomaly::WrongTotal => "A wrong total",
            Anomaly::Overdrawn => "An overdrawn account",
            Anomaly::LostData => "Lost data",
            Anomaly::LostJob => "A lost job",
            Anomaly::StalledJob => "A stalled job",
            Anomaly::StalledWorkers => "Stalled workers",
            Anomaly::RepeatedJob => "A repeated job",
            Anomaly::UnexpectedValue => "An unexpected value",
            Anomaly::UndoneRemoval => "An undone removal",
            Anomaly::DuplicateId => "A duplicate id",
            Anomaly::SharedOffset => "Two messages at one offset",
            Anomaly::DuplicateMessage => "A duplicate message",
            Anomaly::OffsetsGoBack => "Offsets that go back",
            Anomaly::UncommittedSkip => "A committed offset that skips a message",
            Anomaly::WriteOrder => "Writes out of order",
            Anomaly::SessionOrder => "A client that went back",
            Anomaly::SharedRevision => "Two changes at one revision",
            Anomaly::RevisionGoesBack => "A revision that goes back",
            Anomaly::EventOrder => "Events out of order",
            Anomaly::MissedEvent => "A missed event",
            Anomaly::DuplicateEvent => "A duplicate event",
            Anomaly::WrongEcho => "A wrong echo",
            Anomaly::WrongLocalRead => "A wrong local read",
            Anomaly::WrongAnswer(f) => return format!("A wrong answer to `{f}`"),
            Anomaly::Lacks(property) if ADJECTIVES.contains(&property.as_str()) => {
                return format!("Not {property}");
            }
            Anomaly::Lacks(property) => return format!("A violation of {property}"),
            Anomaly::NoOrder(name) => name.as_deref().unwrap_or("no order"),
        };
        title.to_owned()
    }

    /// Returns the anomaly's name in Adya, "Weak Consistency", 1999, §3.2, if it has one of its
    /// own.
    fn phenomenon(&self) -> Option<&'static str> {
        match self {
            Anomaly::DirtyWrite => Some("G0"),
            Anomaly::AbortedRead => Some("G1a"),
            Anomaly::IntermediateRead => Some("G1b"),
            Anomaly::CircularFlow => Some("G1c"),
            _ => None,
        }
    }
}

/// Writes the beginning of a sentence about the anomaly.
impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title())?;
        match self.phenomenon() {
            Some(phenomenon) => write!(f, " ({phenomenon})"),
            None => Ok(()),
        }
    }
}
