//! Notices a node that has lost its data folder, or has been given another one.
//!
//! Such a node has forgotten its votes and its records, and every protocol here relies on them. It cannot
//! tell this from a first start, but its peers can. So each folder has a random id, and a node stores the id
//! of a peer before it takes a message from it. A node that returns with another id is refused, and ends.
//!
//! A peer that has never heard from the node cannot notice the loss.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use rand::TryRng;
use rand::rngs::SysRng;
use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;

use super::NodeError;
use super::journal::{DataFolder, DynJournal, FOLDERS};
use super::stored_settings::StoredSettings;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FolderId(u64);

/// The content of the file [`FOLDERS`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FolderIds {
    own: FolderId,
    /// Whether the folder began empty, and no peer has accepted that yet.
    is_new: bool,
    peers: BTreeMap<NodeId, FolderId>,
}

/// What a greeting says about the data of its sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FolderCard {
    own: FolderId,
    /// The folder with which the sender knows the receiver.
    yours: Option<FolderId>,
    settings: StoredSettings,
}

/// The reason why two nodes cannot work together.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// The peer had another folder before.
    PeerHasLostFolder,
    /// This node had.
    HasLostFolder,
    Other(String),
}

impl From<String> for Mismatch {
    fn from(why: String) -> Self {
        Mismatch::Other(why)
    }
}

impl FolderIds {
    fn compare(&self, peer: NodeId, card: &FolderCard) -> Result<(), Mismatch> {
        let is_peer_other = self.peers.get(&peer).is_some_and(|it| *it != card.own);
        let is_own_other = card.yours.is_some_and(|it| it != self.own);
        match (is_peer_other, is_own_other) {
            (false, false) => Ok(()),
            (true, false) => Err(Mismatch::PeerHasLostFolder),
            (false, true) => Err(Mismatch::HasLostFolder),
            // Nothing shows which of the two is the stray one, so neither ends.
            (true, true) => Err(Mismatch::Other(
                "its data folder belongs to another cluster of the same name".to_owned(),
            )),
        }
    }
}

/// The folder of a node, and those of the peers that it has heard from.
pub(super) struct KnownFolders {
    folder: Arc<DataFolder>,
    ids: FolderIds,
    settings: StoredSettings,
}

impl KnownFolders {
    /// Reads the ids, or gives the folder its own.
    pub(super) fn open(journal: &DynJournal, settings: StoredSettings) -> Result<Self, NodeError> {
        let folder = Arc::clone(&journal.folder);
        let ids = match folder.load(FOLDERS).map_err(NodeError::Recover)? {
            Some(ids) => ids,
            None => {
                let ids = FolderIds {
                    own: FolderId(SysRng.try_next_u64().map_err(io::Error::other)?),
                    is_new: journal.is_empty(),
                    peers: BTreeMap::new(),
                };
                folder.store(FOLDERS, &ids).map_err(NodeError::Disk)?;
                ids
            }
        };
        Ok(KnownFolders {
            folder,
            ids,
            settings,
        })
    }

    /// Whether the folder may replace a lost one, as far as this node knows.
    pub(super) fn is_new(&self) -> bool {
        self.ids.is_new
    }

    pub(super) fn card_for(&self, peer: NodeId) -> FolderCard {
        FolderCard {
            own: self.ids.own,
            yours: self.ids.peers.get(&peer).copied(),
            settings: self.settings.clone(),
        }
    }

    /// Compares a peer's card with what is known, and stores its id. Earlier releases send no card.
    pub(super) fn meet(&mut self, peer: NodeId, card: Option<&FolderCard>) -> Result<(), Mismatch> {
        let mut ids = self.ids.clone();
        ids.is_new = false;
        if let Some(card) = card {
            self.ids.compare(peer, card)?;
            self.settings.compare_with_peer(&card.settings)?;
            ids.peers.insert(peer, card.own);
        }

        if ids != self.ids {
            let stored = self.folder.store(FOLDERS, &ids);
            stored.map_err(|error| format!("failed to {error}"))?;
            self.ids = ids;
        }
        Ok(())
    }
}

/// The error with which a node ends once `peer` has shown that its folder is lost.
pub(super) fn lost_folder_error(node: NodeId, peer: NodeId, can_be_replaced: bool) -> NodeError {
    let remedy = if can_be_replaced {
        format!("or remove {node} from the cluster, and add a node with a new number")
    } else {
        format!("or go on without {node}; a new cluster needs empty folders on all nodes")
    };
    let why = format!(
        "{peer} knows it with another data folder, so it has lost its data. Start it with that folder, \
         {remedy} (docs/reference/systems.md)"
    );
    NodeError::Options { node, why }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict of n1, whose folder is 1 and who knows n2 with `known`, on a card of n2.
    fn compare(known: Option<u64>, own: u64, yours: Option<u64>) -> Result<(), Mismatch> {
        let peer = NodeId(2);
        let ids = FolderIds {
            own: FolderId(1),
            is_new: false,
            peers: known.map(|it| (peer, FolderId(it))).into_iter().collect(),
        };
        let card = FolderCard {
            own: FolderId(own),
            yours: yours.map(FolderId),
            settings: StoredSettings::default(),
        };
        ids.compare(peer, &card)
    }

    #[test]
    fn a_loss_is_noticed_whichever_node_greets() {
        assert_eq!(compare(None, 2, None), Ok(()));
        assert_eq!(compare(Some(2), 2, Some(1)), Ok(()));
        assert_eq!(compare(Some(2), 9, None), Err(Mismatch::PeerHasLostFolder));
        assert_eq!(compare(None, 2, Some(9)), Err(Mismatch::HasLostFolder));
    }

    #[test]
    fn the_folder_of_another_cluster_ends_no_node() {
        let verdict = compare(Some(2), 8, Some(9));
        assert!(matches!(verdict, Err(Mismatch::Other(_))), "{verdict:?}");
    }
}
