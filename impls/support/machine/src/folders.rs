//! Notices a node that has lost its data folder, or has been given another one or an older copy.
//!
//! Such a node has forgotten its votes and its records, and every protocol here relies on them. The
//! node cannot tell this from an ordinary start, but its peers can. Each node keeps a
//! [`FolderRecord`], and greets its peers with it. Servers and simulations both follow these rules:
//!
//! 1. Each folder has a random id. A node stores the id of a peer before it accepts a message from
//!    that peer, and refuses the peer if it returns with another id.
//! 2. A node announces the [`Mark`] of its latest write ahead of its messages. Its peers store that
//!    too, and refuse a folder that lacks this write.
//! 3. Nodes pass on the ids and marks of third nodes. So a node that was away, or is new, refuses
//!    the same folders as its peers.
//! 4. An id without a mark may be that of a mistyped folder. No node has relied on that folder, so
//!    the id gives way to one that another peer has accepted.
//! 5. A refused node exits. If it is started again with the same folder, it waits for the peer that
//!    has refused it, and works with no other.
//!
//! A node cannot notice a loss of which neither it nor its peers have heard.

mod history;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::history::History;
pub use self::history::{Mark, StartId};
use crate::machine::NodeId;

/// The way in which a host keeps a node with an empty folder from doing harm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FolderGuard {
    /// The node's peers refuse it. Until then, it may answer clients.
    #[default]
    OnlyPeers,
    /// The node's peers refuse it, and the protocol answers no client without a peer. Simulations
    /// verify that.
    NeedsPeers,
    /// The node's peers refuse it, and its host refuses all clients until a peer has accepted it.
    HoldsClients,
    /// A seeded bug: no node notices the loss.
    Off,
}

impl FolderGuard {
    /// Returns the guard for a node. `serves_alone` is true if the node can answer clients without
    /// any peer.
    pub fn for_node(serves_alone: bool) -> FolderGuard {
        if serves_alone {
            return FolderGuard::HoldsClients;
        }
        FolderGuard::NeedsPeers
    }
}

/// Identifies a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderId(pub u64);

/// A node's knowledge of its own folder, and of the folders of the other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderRecord {
    node: NodeId,
    id: FolderId,
    /// True if the folder began empty, and no peer has accepted it yet.
    is_new: bool,
    /// The peer that has refused this folder, until it accepts it.
    refused_by: Option<NodeId>,
    /// `None` before the first start, and for a node of release 0.7.0.
    history: Option<History>,
    peers: BTreeMap<NodeId, PeerFolder>,
}

/// A node's knowledge of the folder of another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerFolder {
    id: FolderId,
    /// The latest write that the folder's node has announced.
    announced: Option<Mark>,
    /// The latest write that a third node has passed on. It may be from another copy of the folder,
    /// so it does not replace `announced`.
    passed_on: Option<Mark>,
}

/// The way in which a node has lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The node had another folder before.
    OtherFolder,
    /// The folder lacks a write that the node has announced.
    OlderCopy,
}

/// The reason why the receiver of a greeting cannot work with its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// The sender has lost data.
    Peer(Loss),
    /// The receiver has lost data.
    Own(Loss),
    /// Each knows the other with another folder, so they belong to different clusters.
    OtherCluster,
    /// One of the two waits for a third node.
    Waiting {
        /// The sender or the receiver.
        node: NodeId,
        /// The node that has refused its folder.
        refused_by: NodeId,
    },
}

impl PeerFolder {
    fn unwritten(id: FolderId) -> PeerFolder {
        PeerFolder {
            id,
            announced: None,
            passed_on: None,
        }
    }

    fn latest_mark(&self) -> Option<Mark> {
        self.announced.max(self.passed_on)
    }

    /// Compares this knowledge with the record that the folder's node has sent.
    fn find_loss(&self, record: &FolderRecord) -> Option<Loss> {
        if record.id != self.id {
            let is_accepted_elsewhere = !record.is_new && record.history.is_some();
            let gives_way = self.latest_mark().is_none() && is_accepted_elsewhere;
            return (!gives_way).then_some(Loss::OtherFolder);
        }

        let history = record.history.as_ref()?;
        let mut marks = self.announced.into_iter().chain(self.passed_on);
        let lacks_write = marks.any(|mark| !history.contains(mark));
        lacks_write.then_some(Loss::OlderCopy)
    }

    /// Adds a third node's knowledge of the same node.
    fn learn(&mut self, other: &PeerFolder) {
        if self.latest_mark().is_none() && other.latest_mark().is_some() {
            self.id = other.id;
        }
        if self.id == other.id {
            self.passed_on = self.passed_on.max(other.latest_mark());
        }
    }
}

impl FolderRecord {
    /// Creates the record for a folder that had none. A folder of an earlier release need not be
    /// empty.
    pub fn new(node: NodeId, id: FolderId, is_empty: bool) -> FolderRecord {
        FolderRecord {
            node,
            id,
            is_new: is_empty,
            refused_by: None,
            history: None,
            peers: BTreeMap::new(),
        }
    }

    /// Adds the ids of peers' folders, as release 0.7.0 has stored or sent them.
    pub fn with_peers(mut self, ids: impl IntoIterator<Item = (NodeId, FolderId)>) -> FolderRecord {
        for (peer, id) in ids {
            self.peers.insert(peer, PeerFolder::unwritten(id));
        }
        self
    }

    /// Records a start of the node, which has found this many writes in its folder. The record must
    /// be durable before the next write.
    pub fn begin_start(&mut self, start: StartId, writes: u64) {
        // Every copy of a folder without a history must give its writes the same marks.
        let first = StartId(self.id.0);
        let history = self.history.get_or_insert_with(|| History::new(first));
        history.begin_start(start, writes);

        // Endless restarts of a refused folder must not push out the starts that give it away.
        if self.refused_by.is_none() {
            history.forget_oldest_starts();
        }
    }

    /// Counts a write that has become durable.
    pub fn count_write(&mut self) {
        if let Some(history) = &mut self.history {
            history.count_write();
        }
    }

    /// The id of the node's own folder.
    pub fn id(&self) -> FolderId {
        self.id
    }

    /// The id of a peer's folder, if it is known.
    pub fn id_of(&self, peer: NodeId) -> Option<FolderId> {
        Some(self.peers.get(&peer)?.id)
    }

    /// The mark that the node announces; `None` before its first write.
    pub fn latest_mark(&self) -> Option<Mark> {
        self.history.as_ref()?.latest_mark()
    }

    /// The peer that has refused this folder. The node must refuse its clients while there is one.
    pub fn refused_by(&self) -> Option<NodeId> {
        self.refused_by
    }

    /// Returns whether a node that has peers must refuse its clients, because its folder may
    /// replace a lost one.
    pub fn holds_clients(&self, guard: FolderGuard) -> bool {
        self.is_new && guard == FolderGuard::HoldsClients
    }

    /// Accepts the node that has sent `theirs` and learns from it, or refuses it.
    pub fn meet(&mut self, theirs: &FolderRecord, guard: FolderGuard) -> Result<(), Conflict> {
        if guard != FolderGuard::Off {
            self.compare(theirs)?;
        }

        if self.id_of(theirs.node) != Some(theirs.id) {
            let folder = PeerFolder::unwritten(theirs.id);
            self.peers.insert(theirs.node, folder);
        }
        for (third, other) in theirs.peers.iter().filter(|(it, _)| **it != self.node) {
            let known = self.peers.entry(*third);
            known
                .or_insert(PeerFolder::unwritten(other.id))
                .learn(other);
        }

        // The greeting also shows what the peer knows of this folder, so the peer accepts this node
        // too.
        self.note_welcome(theirs.node);
        Ok(())
    }

    /// Checks each of two folders against the other node's knowledge.
    fn compare(&self, theirs: &FolderRecord) -> Result<(), Conflict> {
        match (self.find_loss(theirs), theirs.find_loss(self)) {
            (Some(Loss::OtherFolder), Some(Loss::OtherFolder)) => {
                return Err(Conflict::OtherCluster);
            }
            (_, Some(loss)) => return Err(Conflict::Own(loss)),
            (Some(loss), None) => return Err(Conflict::Peer(loss)),
            (None, None) => {}
        }

        self.check_wait(theirs.node)?;
        theirs.check_wait(self.node)
    }

    fn find_loss(&self, other: &FolderRecord) -> Option<Loss> {
        self.peers.get(&other.node)?.find_loss(other)
    }

    /// Fails if this node waits for another node than `peer`.
    fn check_wait(&self, peer: NodeId) -> Result<(), Conflict> {
        match self.refused_by {
            Some(refused_by) if refused_by != peer => Err(Conflict::Waiting {
                node: self.node,
                refused_by,
            }),
            _ => Ok(()),
        }
    }

    /// Records that a peer accepts this folder.
    pub fn note_welcome(&mut self, peer: NodeId) {
        self.is_new = false;
        self.refused_by.take_if(|refuser| *refuser == peer);
    }

    /// Records that a peer has found a [`Loss`] in this folder.
    pub fn note_refusal(&mut self, peer: NodeId) {
        self.refused_by = Some(peer);
    }

    /// Records a mark that a peer has announced for the folder `id`. Returns false if the peer is
    /// known with another folder by now.
    pub fn hear(&mut self, peer: NodeId, id: FolderId, mark: Mark) -> bool {
        let Some(known) = self.peers.get_mut(&peer).filter(|known| known.id == id) else {
            return false;
        };
        known.announced = known.announced.max(Some(mark));
        true
    }

    /// Returns whether the two records agree on all but their marks and histories. Those change
    /// with every write, so a server stores them in a cheaper way.
    pub fn has_same_ids(&self, other: &FolderRecord) -> bool {
        let has_same_id = |peer: &NodeId| self.id_of(*peer) == other.id_of(*peer);
        (self.id, self.is_new, self.refused_by) == (other.id, other.is_new, other.refused_by)
            && self.peers.keys().chain(other.peers.keys()).all(has_same_id)
    }

    /// Returns the knowledge of peers that has changed since the record was `earlier`.
    pub fn marks_since(&self, earlier: &FolderRecord) -> Vec<(NodeId, PeerFolder)> {
        let all = self.peers.iter().map(|(peer, known)| (*peer, *known));
        all.filter(|(peer, known)| earlier.peers.get(peer) != Some(known))
            .collect()
    }

    /// Adds the result of [`FolderRecord::marks_since`] to a stored record, which may be newer.
    pub fn restore_marks(&mut self, marks: &[(NodeId, PeerFolder)]) {
        for (peer, saved) in marks {
            if let Some(known) = self.peers.get_mut(peer).filter(|it| it.id == saved.id) {
                known.announced = known.announced.max(saved.announced);
                known.passed_on = known.passed_on.max(saved.passed_on);
            }
        }
    }
}

#[cfg(test)]
mod tests;
