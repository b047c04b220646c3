//! Notices a node that has lost its data folder, or has been given another one.
//!
//! Such a node has forgotten its votes and its records, and every protocol here relies on them. It cannot
//! tell this from a first start, but its peers can. So each folder has a random id, and a node stores the id
//! of a peer before it takes a message from it. A node that returns with another id is refused, and ends.
//!
//! A peer that has never heard from the node cannot notice the loss.
//!
//! Servers and simulations both follow these rules.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::machine::NodeId;

/// How a host keeps a node with an empty folder from doing harm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FolderGuard {
    /// Its peers refuse it. Until then, it may answer clients.
    #[default]
    OnlyPeers,
    /// Its peers refuse it, and the protocol answers no client without a peer. Simulations verify that.
    NeedsPeers,
    /// Its peers refuse it, and its host refuses all clients until a peer has accepted it.
    HoldsClients,
    /// A seeded bug: nobody notices the loss.
    Off,
}

impl FolderGuard {
    /// The guard for a protocol whose nodes answer from their own data alone, or never do.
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

/// The folder of a node, and those of the peers that it has heard from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderIds {
    own: FolderId,
    /// Whether the folder began empty, and no peer has accepted that yet.
    is_new: bool,
    peers: BTreeMap<NodeId, FolderId>,
}

/// What a greeting says about the folders of its sender and its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderGreeting {
    own: FolderId,
    /// The folder with which the sender knows the receiver.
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
    /// The ids of a folder that had none. One of an earlier release need not be empty.
    pub fn new(own: FolderId, is_empty: bool) -> FolderIds {
        FolderIds {
            own,
            is_new: is_empty,
            peers: BTreeMap::new(),
        }
    }

    /// Whether a node that has peers must refuse its clients, because its folder may replace a lost one.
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
        self.is_new = false;
        Ok(())
    }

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

    /// The verdict of n1, whose folder is 1 and who knows n2 with `known`, on a greeting of n2.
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
