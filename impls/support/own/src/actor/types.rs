//! Wrappers that give the messages, timers and data of a stateright actor the traits that a
//! protocol's types need: an order and, for timers, a fixed size.

use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};
use tribunal_machine::fingerprint::{Fingerprint, hash_of};
use tribunal_machine::machine::RequestId;

/// A value that has no order of its own, and is ordered by its hash. Two different values with the
/// same 64-bit hash would be ordered as equal.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ByHash<T>(pub(super) T);

impl<T: PartialEq> PartialEq for ByHash<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T: PartialEq> Eq for ByHash<T> {}

impl<T: Hash> Hash for ByHash<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.hash(hasher);
    }
}

impl<T: PartialEq + Hash> Ord for ByHash<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        hash_of(self).0.cmp(&hash_of(other).0)
    }
}

impl<T: PartialEq + Hash> PartialOrd for ByHash<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Debug> Debug for ByHash<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The messages between the nodes of an actor.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ActorMessage<M> {
    /// A message of the actor.
    Peer(ByHash<M>),
    /// A response for a client of the receiver.
    Answer(RequestId, Option<i64>),
    /// A client's copy of a request. In a search or a simulation, only messages between nodes are
    /// duplicated. So a node sends itself this message, to let the request arrive twice.
    Repeat(RequestId, ByHash<M>),
}

impl<M: Eq + Hash> Ord for ActorMessage<M> {
    fn cmp(&self, other: &Self) -> Ordering {
        ByHash(self).cmp(&ByHash(other))
    }
}

impl<M: Eq + Hash> PartialOrd for ActorMessage<M> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<M: Debug> Debug for ActorMessage<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ActorMessage::Peer(message) | ActorMessage::Repeat(_, message) => message.fmt(f),
            ActorMessage::Answer(request, value) => write!(f, "Answer({request:?}, {value:?})"),
        }
    }
}

/// The number of bytes of a timer's text that counterexamples show.
const LABEL_BYTES: usize = 32;

/// The name of an actor's timer, or of one case of its `choose_random`. It is `Copy`, whatever the
/// timer's own type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ActorTimer {
    /// The beginning of the timer's `Debug` text, padded with zeros.
    label: [u8; LABEL_BYTES],
    hash: u64,
}

impl ActorTimer {
    pub(super) fn of(timer: &(impl Debug + Hash)) -> Self {
        let text = format!("{timer:?}");
        let shown = &text[..text.floor_char_boundary(LABEL_BYTES)];
        let mut label = [0; LABEL_BYTES];
        label[..shown.len()].copy_from_slice(shown.as_bytes());

        let Fingerprint(hash) = hash_of(timer);
        ActorTimer { label, hash }
    }
}

impl Debug for ActorTimer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(String::from_utf8_lossy(&self.label).trim_end_matches('\0'))
    }
}
