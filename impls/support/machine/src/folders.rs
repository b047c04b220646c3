//! Notices a node that has lost its data folder, or has been given another one.
//!
//! Such a node has forgotten its votes and its records, and every protocol here relies on them. The
//! node cannot tell this from a first start, but its peers can. So each folder has a random id, and
//! a node stores the id of a peer before it accepts a message from that peer. A node that returns
//! with another id is refused, and exits.
//!
//! A peer that has never heard from the node cannot notice the loss.
//!
//! Servers and simulations both follow these rules.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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

/// The id of a node's folder, and the ids of the folders of the peers that it has heard from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderIds {
    own: FolderId,
    /// True if the folder began empty, and no peer has accepted it yet.
    is_new: bool,
    peers: BTreeMap<NodeId, FolderId>,
}

/// The part of a greeting between two nodes that names the folders of its sender and its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderGreeting {
    own: FolderId,
    /// The receiver's folder, as the sender knows it.
    yours: Option<FolderId>,
}

/// The node that had another folder before, as the receiver of a greeting sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangedFolder {
    /// The sender.
    Peer,
    /// The receiver.
    Own,
    /// Both, so they belong to different clusters.
    Both,
}

impl FolderIds {
    /// Creates the ids for a folder that had none. A folder of an earlier release need not be
    /// empty.
    pub fn new(own: FolderId, is_empty: bool) -> FolderIds {
        FolderIds {
            own,
            is_new: is_empty,
            peers: BTreeMap::new(),
        }
    }

    /// Returns whether a node that has peers must refuse its clients, because its folder may
    /// replace a lost one.
    pub fn holds_clients(&self, guard: FolderGuard) -> bool {
        self.is_new && guard == FolderGuard::HoldsClients
    }

    /// The greeting to a peer.
    pub fn greeting_for(&self, peer: NodeId) -> FolderGreeting {
        FolderGreeting {
            own: self.own,
            yours: self.peers.get(&peer).copied(),
        }
    }

    /// Accepts a peer and notes its folder, or refuses it. Earlier releases send no greeting.
    pub fn meet(
        &mut self,
        peer: NodeId,
        greeting: Option<FolderGreeting>,
        guard: FolderGuard,
    ) -> Result<(), ChangedFolder> {
        if let Some(greeting) = greeting {
            if guard != FolderGuard::Off {
                self.compare(peer, greeting)?;
            }
            self.peers.insert(peer, greeting.own);
        }
        // The greeting also shows what the peer knows of this folder, so the peer accepts this node
        // too.
        self.is_new = false;
        Ok(())
    }

    /// Checks the greeting against the folders that this node knows, the peer's and its own.
    fn compare(&self, peer: NodeId, greeting: FolderGreeting) -> Result<(), ChangedFolder> {
        let is_peer_other = self.peers.get(&peer).is_some_and(|it| *it != greeting.own);
        let is_own_other = greeting.yours.is_some_and(|it| it != self.own);
        match (is_peer_other, is_own_other) {
            (false, false) => Ok(()),
            (true, false) => Err(ChangedFolder::Peer),
            (false, true) => Err(ChangedFolder::Own),
            (true, true) => Err(ChangedFolder::Both),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict of n1 on a greeting of n2. n1 has folder 1, and knows n2 with the folder
    /// `known`.
    fn compare(known: Option<u64>, own: u64, yours: Option<u64>) -> Result<(), ChangedFolder> {
        let peer = NodeId(2);
        let mut ids = FolderIds::new(FolderId(1), false);
        ids.peers.extend(known.map(|it| (peer, FolderId(it))));

        let greeting = FolderGreeting {
            own: FolderId(own),
            yours: yours.map(FolderId),
        };
        ids.meet(peer, Some(greeting), FolderGuard::default())
    }

    #[test]
    fn a_loss_is_noticed_whichever_node_greets() {
        assert_eq!(compare(None, 2, None), Ok(()));
        assert_eq!(compare(Some(2), 2, Some(1)), Ok(()));
        assert_eq!(compare(Some(2), 9, None), Err(ChangedFolder::Peer));
        assert_eq!(compare(None, 2, Some(9)), Err(ChangedFolder::Own));
    }

    #[test]
    fn the_folder_of_another_cluster_blames_neither_node() {
        assert_eq!(compare(Some(2), 8, Some(9)), Err(ChangedFolder::Both));
    }
}
