//! The lines of a trace: JSON, one event each. A node writes its trace during a run
//! (`recorder.rs`), and a replay later checks it against the state machine (`replay.rs`).
//!
//! A *persist* is a write that the state machine requests, and a *frame* is a batch of persists
//! that is synced together. A node that grants a vote, and must persist it first, writes lines such
//! as these:
//!
//! ```text
//! Step(request for a vote)   the state machine asks for a persist, and its response waits
//! Handed(1)                  the persist goes to the disk
//! Durable(1)                 the disk has synced it
//! Step(Persisted(1))         the state machine learns that
//! Leaves([the response])     the response leaves the node
//! ```
//!
//! Messages and requests are in their binary format, as hexadecimal digits. Hashes are those of
//! [`hash_of`], which are equal in all builds with the same toolchain.

use std::fmt::Write;

use crate::Compaction;
use crate::settings::ChosenSettings;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tribunal_machine::{Input, Machine, NodeId, Outcome, Output};

pub use tribunal_machine::fingerprint::{Fingerprint, hash_of};
pub(crate) use tribunal_machine::fingerprint::{answer_to, message_to};

/// The version of these lines, and of the built-in protocols' rules. Later versions are refused.
///
/// Releases up to 0.4.0 wrote version 1, 0.5.0 wrote version 2, and 0.6.0 version 3. All have the same lines.
pub const VERSION: u32 = 4;

/// The options with which a node starts, from which its state machine gets its configuration. A
/// trace calls them the node's `role`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeConfig {
    /// The node.
    pub node: NodeId,
    /// The other nodes.
    pub peers: Vec<NodeId>,
    /// The seeded bug, if any.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub bug: Option<String>,
    /// The automatic compaction of the log.
    #[serde(skip_serializing_if = "Compaction::is_usual", default)]
    pub compaction: Compaction,
    /// The settings.
    #[serde(skip_serializing_if = "ChosenSettings::is_empty", default)]
    pub settings: ChosenSettings,
}

/// The setting that marks a node that has joined a running cluster. Such a node has no `peers`, so
/// without a mark it would look like the only founder of a cluster. No user can choose this
/// setting, because no system lists it.
const JOINED: &str = "(joined)";

impl NodeConfig {
    /// Returns these options for a cluster with these founders, which are the nodes that began the
    /// cluster. `founders` is empty for a node that joined later.
    #[cfg(unix)]
    pub(crate) fn with_founders(self, founders: &std::collections::BTreeSet<NodeId>) -> NodeConfig {
        let joined = founders.is_empty().then_some((JOINED, "1"));
        let settings = self.settings.iter().chain(joined);
        let peers = founders.iter().filter(|node| **node != self.node);
        NodeConfig {
            peers: peers.copied().collect(),
            settings: settings
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            ..self
        }
    }

    pub(crate) fn has_joined(&self) -> bool {
        self.peers.is_empty() && self.settings.get(JOINED).is_some()
    }
}

/// One event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum TraceLine {
    /// The node has recovered, and starts.
    Start(TraceStart),
    /// The machine took one step.
    Step(TraceStep),
    /// These outputs leave now, in this order.
    Leaves(Vec<Fingerprint>),
    /// This number of persists goes to the disk, as one frame.
    Handed(usize),
    /// The frame with this number of persists is durable.
    Durable(usize),
    /// The node was stopped.
    Stop {},
    /// The node ends because of this error.
    Crash(String),
}

/// The results of the free choices, such as a vote, that the next start or step makes. They get a
/// line of their own, because [`TraceLine`] and its parts are public, so new variants or fields
/// would break their users.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChoiceLine {
    pub(super) chose: Vec<u8>,
}

/// The state of a node at its start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TraceStart {
    /// The [`VERSION`] of the release that recorded the start.
    pub version: u32,
    /// The machine's name.
    pub machine: String,
    /// The node's options.
    pub role: NodeConfig,
    /// The number of starts, including this one.
    pub incarnation: u64,
    /// The fingerprint of the data on the node's disk.
    pub found: Fingerprint,
    /// The data on the node's disk itself, if some of it may have been damaged.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub whole: Option<Bytes>,
    /// The node's clock.
    #[serde(skip_serializing_if = "is_zero", default)]
    pub clock: u64,
    /// The fingerprint of the outputs of the start.
    pub outputs: Fingerprint,
    /// The fingerprint of the recovered state machine.
    pub state: Fingerprint,
}

/// One step of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TraceStep {
    /// The input.
    pub input: TraceInput,
    /// The node's clock.
    #[serde(skip_serializing_if = "is_zero", default)]
    pub clock: u64,
    /// The fingerprint of the outputs.
    pub outputs: Fingerprint,
    /// The fingerprint of the state machine after the step, if there was time to hash it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub state: Option<Fingerprint>,
}

/// An input in a trace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the fields are those of `Input`")]
pub enum TraceInput {
    /// A message was delivered.
    Message { from: NodeId, message: Bytes },
    /// A session began or broke.
    Link { peer: NodeId, up: bool },
    /// A timer expired. The fingerprint identifies it, and the name is for readers.
    Timer { timer: Fingerprint, name: String },
    /// A client sent a request.
    Request { id: u64, request: Bytes },
    /// This number of persists is durable.
    Persisted(usize),
}

impl TraceInput {
    /// The input in the format of a trace.
    pub fn of<M: Machine>(input: &Input<M>) -> TraceInput {
        match input {
            Input::Message { from, message } => TraceInput::Message {
                from: *from,
                message: Bytes::of(message),
            },
            Input::Link { peer, up } => TraceInput::Link {
                peer: *peer,
                up: *up,
            },
            Input::Timer(timer) => TraceInput::Timer {
                timer: hash_of(timer),
                name: format!("{timer:?}"),
            },
            Input::Request { id, request } => TraceInput::Request {
                id: id.0,
                request: Bytes::of(request),
            },
            Input::Persisted(count) => TraceInput::Persisted(*count),
        }
    }
}

/// Identifies an output that leaves the node; `None` for other outputs.
pub fn departure<M: Machine>(output: &Output<M>) -> Option<Fingerprint> {
    match output {
        Output::Send { to, message, .. } => Some(sent::<M>(*to, message)),
        Output::Answer { id, outcome, .. } => Some(answered::<M>(id.0, outcome)),
        Output::Persist(_) | Output::SetTimer { .. } | Output::CancelTimer(_) => None,
    }
}

/// The fingerprint of a message to a node.
pub fn sent<M: Machine>(to: NodeId, message: &M::Message) -> Fingerprint {
    message_to(to, message)
}

/// The fingerprint of an answer to a client.
pub fn answered<M: Machine>(id: u64, outcome: &Outcome<M::Response>) -> Fingerprint {
    answer_to(id, outcome)
}

/// A serialized value, shown as hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bytes(Vec<u8>);

impl Bytes {
    pub(super) fn of<T: Serialize>(value: &T) -> Bytes {
        Bytes(postcard::to_extend(value, Vec::new()).expect("what travels can be written"))
    }

    pub(crate) fn as_slice(&self) -> &[u8] {
        &self.0
    }

    /// Deserializes the value.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, postcard::Error> {
        postcard::from_bytes(&self.0)
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut text = String::with_capacity(2 * self.0.len());
        for byte in &self.0 {
            let _ = write!(text, "{byte:02x}");
        }
        serializer.serialize_str(&text)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
        let bytes: Option<Vec<u8>> = (0..text.len()).step_by(2).map(byte).collect();
        let invalid = || D::Error::custom("expected pairs of hexadecimal digits");
        bytes.map(Bytes).ok_or_else(invalid)
    }
}

fn is_zero(clock: &u64) -> bool {
    *clock == 0
}

#[doc(hidden)] // former names
pub use self::{
    NodeConfig as Role, TraceInput as Taken, TraceLine as Line, TraceStart as Start,
    TraceStep as Step,
};
