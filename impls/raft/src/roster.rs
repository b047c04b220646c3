//! The roster: the *founders* of the cluster, which are its first members, and the addresses of
//! added nodes. It is kept in the log.
//!
//! As in etcd, an address travels with the change that adds its node. The leader appends the whole
//! new [`Roster`] just before that membership, and only if it accepts the change. Like a
//! membership, a roster is in effect as soon as it is in a node's log, until a truncation removes
//! it (diss. §4.1). A snapshot has the latest roster as its last part. A node that joins learns the
//! founders in the same way.
//!
//! The public enums of requests, entries and parts are released, and cannot get a new variant. So
//! these values are encoded in the variant `Other`, as bytes that begin with a tag.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Command, Config, Log, Raft, Request, Snapshot};
use tribunal_machine::NodeId;
use tribunal_machine::object::{Call, Part};
use tribunal_machine::roster::Roster;

const ADDITION_TAG: &[u8] = b"\0tribunal: add\0";
const ROSTER_TAG: &[u8] = b"\0tribunal: roster\0";

fn encode(tag: &[u8], value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, tag.to_vec()).expect("what travels can be written")
}

fn decode<T: DeserializeOwned>(tag: &[u8], bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes.strip_prefix(tag)?).ok()
}

/// A request to add a learner with its address.
#[derive(Serialize, Deserialize)]
pub(super) struct Addition {
    pub(super) node: NodeId,
    pub(super) address: SocketAddr,
    /// The founders, as the runtime of the receiving server knows them. They are used only by a
    /// leader that joined later, and has no roster.
    pub(super) founders: BTreeSet<NodeId>,
}

impl Addition {
    /// Decodes the addition in `call`, if it has one.
    pub(super) fn of(call: &Call) -> Option<Addition> {
        match call {
            Call::Other(bytes) => decode(ADDITION_TAG, bytes),
            _ => None,
        }
    }

    pub(super) fn into_request(self) -> Request {
        Request::Call(Call::Other(encode(ADDITION_TAG, &self)))
    }
}

impl Request {
    /// Like [`Change::AddLearner`](crate::Change), for a node whose address the members do not know yet.
    pub fn add_learner_at(node: NodeId, address: SocketAddr) -> Request {
        let founders = BTreeSet::new();
        Addition {
            node,
            address,
            founders,
        }
        .into_request()
    }
}

/// The roster that an entry sets, if it sets one.
pub(super) fn roster_in(command: &Command) -> Option<Roster> {
    match command {
        Command::Call(Call::Other(bytes)) => decode(ROSTER_TAG, bytes),
        _ => None,
    }
}

/// Encodes a roster as the last part of a snapshot.
pub(super) fn to_part(roster: &Roster) -> Part {
    Part::Other(encode(ROSTER_TAG, roster))
}

/// The latest roster up to the index `last`, in a log or in the snapshot before it.
pub(super) fn roster_up_to(snapshot: &Snapshot, log: &Log, last: u64) -> Option<Roster> {
    let mut newest_first = log.between(snapshot.head.last.index, last).iter().rev();
    let in_log = newest_first.find_map(|entry| roster_in(&entry.command));
    in_log.or_else(|| match snapshot.parts.last()? {
        Part::Other(bytes) => decode(ROSTER_TAG, bytes),
        _ => None,
    })
}

/// The roster that is in effect at a node with this snapshot and this log.
pub(super) fn latest_roster(snapshot: &Snapshot, log: &Log) -> Option<Roster> {
    roster_up_to(snapshot, log, log.last_index())
}

impl Raft {
    /// Returns the command that sets a new roster, with the added node's address.
    pub(super) fn roster_with(&self, addition: Addition, config: &Config) -> Command {
        // The field is wrapped in `HashedIfSet`, which keeps the hashes in old traces valid.
        let mut roster = self.roster.0.as_deref().cloned().unwrap_or_default();
        // The first roster names the founders. A node that joined later has no voters in its
        // configuration, so it takes them from the request.
        if roster.founders.is_empty() {
            let known = Some(config.voters.clone()).filter(|voters| !voters.is_empty());
            roster.founders = known.unwrap_or(addition.founders);
        }

        roster.addresses.insert(addition.node, addition.address);
        Command::Call(Call::Other(encode(ROSTER_TAG, &roster)))
    }

    /// Adopts the roster in `command`, if any. Must be called for each command that is added to the
    /// log.
    pub(super) fn note_roster(&mut self, command: &Command) {
        if let Some(roster) = roster_in(command) {
            self.roster.0 = Some(Arc::new(roster));
        }
    }

    /// Finds the latest roster again. Must be called after entries were replaced, by other entries
    /// or by a snapshot of the leader.
    pub(super) fn reread_roster(&mut self) {
        self.roster.0 = latest_roster(&self.snapshot, &self.log).map(Arc::new);
    }

    /// Returns the roster as a part for a snapshot up to the index `last`, if a node was added by
    /// then.
    pub(super) fn roster_part(&self, last: u64) -> Option<Part> {
        // Most clusters never add a node, and need not search their logs.
        self.roster.0.as_ref()?;
        roster_up_to(&self.snapshot, &self.log, last)
            .as_ref()
            .map(to_part)
    }
}
