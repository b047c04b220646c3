//! Stores the ids that reveal when a node has lost its data folder ([`tribunal_machine::folders`]).

use std::io;
use std::sync::Arc;

use rand::TryRng;
use rand::rngs::SysRng;
use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;
use tribunal_machine::folders::{ChangedFolder, FolderGreeting, FolderGuard, FolderId, FolderIds};

use super::NodeError;
use super::journal::{DataFolder, DynJournal, FOLDERS};
use super::stored_settings::StoredSettings;

/// The part of a peer's greeting that describes its data folder, like an identity card.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FolderCard {
    ids: FolderGreeting,
    settings: StoredSettings,
}

/// The reason why two nodes cannot work together.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// The peer had another folder before.
    PeerHasLostFolder,
    /// This node had another folder before.
    HasLostFolder,
    /// Another reason, in words: different settings, another cluster, or ids that could not be
    /// stored.
    Other(String),
}

impl From<String> for Mismatch {
    fn from(why: String) -> Self {
        Mismatch::Other(why)
    }
}

impl From<ChangedFolder> for Mismatch {
    fn from(changed: ChangedFolder) -> Self {
        match changed {
            ChangedFolder::Peer => Mismatch::PeerHasLostFolder,
            ChangedFolder::Own => Mismatch::HasLostFolder,
            // Nothing shows which of the two nodes is the stray, so neither exits.
            ChangedFolder::Both => Mismatch::Other(
                "its data folder belongs to another cluster of the same name".to_owned(),
            ),
        }
    }
}

/// The ids of a node's own folder, and of the folders of the peers that it has heard from.
pub(super) struct KnownFolders {
    folder: Arc<DataFolder>,
    /// The content of the file [`FOLDERS`].
    ids: FolderIds,
    /// The precautions against a lost folder, such as refusing clients until a peer has accepted
    /// it.
    guard: FolderGuard,
    settings: StoredSettings,
}

impl KnownFolders {
    /// Reads the stored ids, or gives a new folder a random id.
    pub(super) fn open(
        journal: &DynJournal,
        has_peers: bool,
        guard: FolderGuard,
        settings: StoredSettings,
    ) -> Result<Self, NodeError> {
        let folder = Arc::clone(&journal.folder);
        let ids = match folder.load(FOLDERS).map_err(NodeError::Recover)? {
            Some(ids) => ids,
            None => {
                let own = FolderId(SysRng.try_next_u64().map_err(io::Error::other)?);
                // An empty folder may replace a lost one, until a peer accepts it. A node without
                // peers has nobody to ask, so it trusts its folder.
                let ids = FolderIds::new(own, journal.is_empty() && has_peers);
                folder.store(FOLDERS, &ids).map_err(NodeError::Disk)?;
                ids
            }
        };
        Ok(KnownFolders {
            folder,
            ids,
            guard,
            settings,
        })
    }

    /// Returns whether clients must be refused until a peer has confirmed this node's folder.
    pub(super) fn holds_clients(&self) -> bool {
        self.ids.holds_clients(self.guard)
    }

    pub(super) fn card_for(&self, peer: NodeId) -> FolderCard {
        FolderCard {
            ids: self.ids.greeting_for(peer),
            settings: self.settings.clone(),
        }
    }

    /// Compares a peer's card with the known ids and settings, and stores its id. Earlier releases
    /// send no card.
    pub(super) fn meet(&mut self, peer: NodeId, card: Option<&FolderCard>) -> Result<(), Mismatch> {
        // Work on a copy, so that the ids change only after they are stored.
        let mut ids = self.ids.clone();
        ids.meet(peer, card.map(|card| card.ids), self.guard)?;
        if let Some(card) = card {
            self.settings.compare_with_peer(&card.settings)?;
        }

        if ids != self.ids {
            let stored = self.folder.store(FOLDERS, &ids);
            // No message may be accepted from a peer whose id is not stored, so refuse the peer.
            stored.map_err(|error| format!("failed to {error}"))?;
            self.ids = ids;
        }
        Ok(())
    }
}

/// Builds the error with which a node exits once `peer` has shown that the node's folder is lost.
pub(super) fn lost_folder_error(node: NodeId, peer: NodeId, can_be_replaced: bool) -> NodeError {
    let remedy = if can_be_replaced {
        format!(
            "or, if a majority of the voters is left, remove {node} from the cluster, and add a node \
             with a new number and an empty folder"
        )
    } else {
        format!("or go on without {node}; a new cluster needs empty folders on all nodes")
    };
    let why = format!(
        "{peer} knows it with another data folder, so it has lost its data. Start it with that folder, \
         {remedy} (docs/reference/systems.md#a-lost-folder)"
    );
    NodeError::Options { node, why }
}
