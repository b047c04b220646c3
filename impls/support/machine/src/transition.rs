//! What happens to a node, in terms that another process understands.
//!
//! Processes share no memory. So messages, timers and states are identified by their fingerprints,
//! and requests of clients are bytes.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::fingerprint::Fingerprint;

/// An event at a node, and the node afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transition {
    /// The node.
    pub node: NodeId,
    /// The event.
    pub event: Event,
    /// The node's clock.
    pub clock: u64,
    /// The machine. `None` if it panics, or stops for good.
    pub state: Option<Fingerprint>,
    /// The durable data.
    pub disk: Fingerprint,
    /// The number of persists that are not complete.
    pub pending: usize,
    /// The messages and answers that left, in order.
    pub left: Vec<Fingerprint>,
}

/// An event at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are those of `Input`")]
pub enum Event {
    /// Its first start.
    Start,
    /// A message arrives. With `copy`, it can arrive again.
    Message {
        from: NodeId,
        message: Fingerprint,
        copy: bool,
    },
    /// A timer expires.
    Timer(Fingerprint),
    /// A client asks.
    Request { id: u64, request: Vec<u8> },
    /// A session begins or breaks.
    Link { peer: NodeId, up: bool },
    /// This many of the oldest persists complete.
    Persist(usize),
    /// A crash that keeps this many persists, and a recovery. With `damaged`, data outside the
    /// journal is damaged before.
    Crash { kept: usize, damaged: bool },
    /// The clock advances.
    Tick,
    /// The node stops for good.
    Halt,
}

/// [`Event`] can get no further variant. So a choice is written as the expiry of a timer whose
/// fingerprint begins with these bits, and ends with the number of the case.
const CHOICE_MARK: u64 = 0xc401_ce00_c401_ce00;

impl Event {
    /// A crash in which the node loses its whole folder. No node has so many persists to keep.
    #[doc(hidden)] // for the hosts
    pub const FOLDER_LOSS: Event = Event::Crash {
        kept: u32::MAX as usize,
        damaged: true,
    };

    /// The event that the node takes a case of its open choice. The transition before it at the same
    /// node has ended at that choice.
    #[doc(hidden)] // for the hosts
    pub fn choice(case: u8) -> Event {
        Event::Timer(Fingerprint(CHOICE_MARK | u64::from(case)))
    }

    /// The case, if this is an [`Event::choice`].
    #[doc(hidden)] // for the hosts
    pub fn chosen_case(&self) -> Option<u8> {
        match self {
            Event::Timer(Fingerprint(name)) => u8::try_from(name ^ CHOICE_MARK).ok(),
            _ => None,
        }
    }
}

#[doc(hidden)] // former names
pub use self::Transition as Turn;
