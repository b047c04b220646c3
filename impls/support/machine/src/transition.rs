//! The events of a node, in a form that another process understands. With them, a server process
//! can repeat the steps of a model, and the states of both can be compared.
//!
//! Processes share no memory. So messages, timers and states are identified by their fingerprints,
//! and requests of clients are bytes.
//!
//! A *persist* is a request to write records to disk.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::fingerprint::Fingerprint;

/// An event at a node, and the node's state afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transition {
    /// The node.
    pub node: NodeId,
    /// The event.
    pub event: Event,
    /// The node's clock.
    pub clock: u64,
    /// The state machine. `None` if it panics, or stops for good.
    pub state: Option<Fingerprint>,
    /// The durable data.
    pub disk: Fingerprint,
    /// The number of persists that are not complete.
    pub pending: usize,
    /// The messages and responses that left the node, in order.
    pub left: Vec<Fingerprint>,
}

/// An event at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are those of `Input`")]
pub enum Event {
    /// The node starts for the first time.
    Start,
    /// A message arrives. With `copy`, it can arrive again.
    Message {
        from: NodeId,
        message: Fingerprint,
        copy: bool,
    },
    /// A timer expires.
    Timer(Fingerprint),
    /// A client's request arrives.
    Request { id: u64, request: Vec<u8> },
    /// A session begins or breaks.
    Link { peer: NodeId, up: bool },
    /// This many of the oldest persists complete.
    Persist(usize),
    /// A crash that keeps `kept` of the outstanding persists, and a recovery. With `damaged`, data
    /// outside the journal is damaged before the recovery.
    Crash { kept: usize, damaged: bool },
    /// The clock advances.
    Tick,
    /// The node stops for good.
    Halt,
}

/// The upper bits of a timer's fingerprint that mark it as a *choice*: a node's free pick among a
/// few cases, such as a vote. [`Event`] is public and exhaustive, so a further variant would break
/// users' programs. A choice is therefore written as the expiry of such a timer. The lowest byte is
/// the number of the case.
const CHOICE_MARK: u64 = 0xc401_ce00_c401_ce00;

impl Event {
    /// A crash in which the node loses its whole folder. It is marked by a `kept` that no real
    /// crash has.
    #[doc(hidden)] // for the hosts
    pub const FOLDER_LOSS: Event = Event::Crash {
        kept: u32::MAX as usize,
        damaged: true,
    };

    /// Returns the event in which the node takes a case of its open choice. The node's previous
    /// transition has ended at that choice.
    #[doc(hidden)] // for the hosts
    pub fn choice(case: u8) -> Event {
        Event::Timer(Fingerprint(CHOICE_MARK | u64::from(case)))
    }

    /// The case, if this is an [`Event::choice`].
    #[doc(hidden)] // for the hosts
    pub fn chosen_case(&self) -> Option<u8> {
        match self {
            // Only a fingerprint with the mark leaves a value that fits into a byte.
            Event::Timer(Fingerprint(name)) => u8::try_from(name ^ CHOICE_MARK).ok(),
            _ => None,
        }
    }
}

#[doc(hidden)] // former names
pub use self::Transition as Turn;
