//! The handshake between two nodes.
//!
//! ```text
//!   dialler                           listener
//!      | ---- Hello: from, to, cluster -> |  checks
//!      | <--- Welcome, or Refused: why -- |
//!      | ---- message, message, … ------> |
//! ```
//!
//! A connection carries messages in one direction, from the node that opened it, so that each
//! direction of a link can fail separately.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;
use tribunal_machine::folders::FolderRecord;

use super::folders::FolderCard;
use super::founders::Members;
use super::framing::{self, FrameError};
use crate::untyped::MachineType;

const VERSION: u32 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PeerHello {
    /// Identifies the protocol, so that other data is not mistaken for a hello.
    magic: [u8; 8],
    version: u32,
    cluster: String,
    machine: String,
    /// The version of the state machine's data format, `Machine::FORMAT`.
    format: u32,
    pub(super) from: NodeId,
    to: NodeId,
    /// The number of the sender's starts.
    pub(super) incarnation: u64,
    /// The session of the connection; `None` for unordered links. A session is a pair of
    /// connections, one for each direction, which keeps messages in order.
    pub(super) session: Option<SessionName>,
}

/// The first frame of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Greeting {
    pub(super) hello: PeerHello,
    /// The members, only if they can change. They follow the hello, because earlier releases read
    /// no further than that.
    pub(super) members: Option<Members>,
    /// The ids and stored settings of the sender's data folder, by which the receiver notices a
    /// lost or mismatched folder. They come next for the same reason, after empty members if there
    /// are none.
    pub(super) folder: Option<FolderCard>,
    /// The sender's whole knowledge of folders. It follows `folder`, at which release 0.7.0 stops.
    pub(super) record: Option<FolderRecord>,
}

impl Greeting {
    pub(super) fn encode(&self) -> Result<Vec<u8>, FrameError> {
        match (&self.members, &self.folder) {
            (members, Some(folder)) => {
                let members = members.clone().unwrap_or_default();
                match &self.record {
                    Some(record) => framing::encode(&(&self.hello, members, folder, record)),
                    None => framing::encode(&(&self.hello, members, folder)),
                }
            }
            (Some(members), None) => framing::encode(&(&self.hello, members)),
            (None, None) => framing::encode(&self.hello),
        }
    }

    pub(super) fn decode(payload: &[u8]) -> Result<Greeting, FrameError> {
        let (hello, mut rest) = postcard::take_from_bytes(payload)?;
        Ok(Greeting {
            hello,
            // Empty members that only precede a folder are decoded as `Some`, like any others.
            members: take_if_any(&mut rest)?,
            folder: take_if_any(&mut rest)?,
            record: take_if_any(&mut rest)?,
        })
    }
}

/// Reads the next value, unless no bytes are left.
fn take_if_any<T: DeserializeOwned>(rest: &mut &[u8]) -> postcard::Result<Option<T>> {
    if rest.is_empty() {
        return Ok(None);
    }
    let value;
    (value, *rest) = postcard::take_from_bytes(rest)?;
    Ok(Some(value))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SessionName {
    /// The incarnation of the node that began the session.
    pub(super) incarnation: u64,
    /// The number of the session in that incarnation.
    pub(super) number: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum HelloReply {
    Welcome,
    Refused(String),
    /// The dialler is known with another data folder.
    FolderLost,
    /// A welcome for a greeting with a record. The dialler may send marks between its messages.
    WelcomeWithMarks,
    /// The dialler's data folder lacks a write that it has announced.
    OlderCopy,
}

#[derive(Clone, Debug)]
pub(super) struct PeerIdentity {
    pub(super) cluster: String,
    pub(super) machine: &'static str,
    pub(super) format: u32,
    pub(super) node: NodeId,
    pub(super) incarnation: u64,
}

impl PeerIdentity {
    pub(super) fn new(kind: &MachineType, cluster: &str, node: NodeId, incarnation: u64) -> Self {
        PeerIdentity {
            cluster: cluster.to_owned(),
            machine: kind.name,
            format: kind.format,
            node,
            incarnation,
        }
    }

    pub(super) fn hello(&self, to: NodeId, session: Option<SessionName>) -> PeerHello {
        PeerHello {
            magic: *b"TRIBUNAL",
            version: VERSION,
            cluster: self.cluster.clone(),
            machine: self.machine.to_owned(),
            format: self.format,
            from: self.node,
            to,
            incarnation: self.incarnation,
            session,
        }
    }

    /// Returns the reason to refuse a hello that is for another protocol, cluster, state machine or
    /// node.
    pub(super) fn refusal(&self, hello: &PeerHello) -> Option<String> {
        let expected = self.hello(self.node, None);
        if (hello.magic, hello.version) != (expected.magic, expected.version) {
            return Some(format!("peer protocol {}, not {VERSION}", hello.version));
        }
        let (found, cluster) = (&hello.cluster, &self.cluster);
        if found != cluster {
            return Some(format!("cluster `{found}`, not `{cluster}`"));
        }
        let machine_of = |it: &PeerHello| format!("{} format {}", it.machine, it.format);
        let (found, machine) = (machine_of(hello), machine_of(&expected));
        if found != machine {
            return Some(format!("state machine {found}, not {machine}"));
        }
        if hello.to != self.node {
            return Some(format!("it called {}, but this is {}", hello.to, self.node));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn card() -> PeerIdentity {
        PeerIdentity {
            cluster: "blue".into(),
            machine: "raft",
            format: 1,
            node: NodeId(1),
            incarnation: 4,
        }
    }

    /// Nodes of earlier versions must be able to talk to nodes of this version.
    #[test]
    fn a_hello_travels_as_it_always_has() {
        let session = SessionName {
            incarnation: 4,
            number: 300,
        };
        let frame = framing::encode(&card().hello(NodeId(2), Some(session))).unwrap();
        let (header, payload) = frame.split_at(8);
        assert_eq!(header, [0x1b, 0x00, 0x00, 0x00, 0xbf, 0xf4, 0x0d, 0x6a]);
        let words = b"TRIBUNAL\x01\x04blue\x04raft\x01\x01\x02\x04\x01\x04\xac\x02";
        assert_eq!(payload, words);
    }

    #[test]
    fn the_members_in_a_greeting_do_not_disturb_an_earlier_version() {
        for members in [None, Some(Members::default())] {
            let hello = card().hello(NodeId(2), None);
            let greeting = Greeting {
                hello,
                members,
                folder: None,
                record: None,
            };
            let payload = &greeting.encode().unwrap()[8..];
            assert_eq!(Greeting::decode(payload).unwrap(), greeting);
            assert_eq!(postcard::from_bytes(payload), Ok(greeting.hello));
        }
    }

    #[test]
    fn a_peer_is_welcome() {
        let two = PeerIdentity {
            node: NodeId(2),
            ..card()
        };
        assert_eq!(card().refusal(&two.hello(NodeId(1), None)), None);
    }

    #[test]
    fn each_mismatch_is_refused_with_its_reason() {
        let two = PeerIdentity {
            node: NodeId(2),
            ..card()
        };
        let hello = |card: PeerIdentity| card.hello(NodeId(1), None);
        let cases = [
            (
                hello(PeerIdentity {
                    cluster: "red".into(),
                    ..two.clone()
                }),
                "cluster `red`, not `blue`",
            ),
            (
                hello(PeerIdentity {
                    machine: "zab",
                    ..two.clone()
                }),
                "zab format 1, not raft format 1",
            ),
            (
                hello(PeerIdentity {
                    format: 2,
                    ..two.clone()
                }),
                "raft format 2, not raft format 1",
            ),
            (two.hello(NodeId(3), None), "it called n3, but this is n1"),
            (
                PeerHello {
                    version: 9,
                    ..hello(two.clone())
                },
                "peer protocol 9, not 1",
            ),
        ];
        for (hello, reason) in cases {
            let refusal = card().refusal(&hello).unwrap();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
}
