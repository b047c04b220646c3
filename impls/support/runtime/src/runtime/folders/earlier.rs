//! The file and the greeting of release 0.7.0, which had only the ids of folders.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;
use tribunal_machine::folders::{FolderId, FolderRecord};

/// The layout of that release's files.
pub(super) const IDS_LAYOUT: u32 = 2;

/// The content of the file `folders` in that layout.
#[derive(Deserialize)]
pub(super) struct StoredIds {
    own: FolderId,
    is_new: bool,
    peers: BTreeMap<NodeId, FolderId>,
}

impl StoredIds {
    pub(super) fn into_record(self, node: NodeId) -> FolderRecord {
        FolderRecord::new(node, self.own, self.is_new).with_peers(self.peers)
    }
}

/// The part of a greeting that names the folders of its sender and its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GreetingIds {
    own: FolderId,
    /// The receiver's folder, as the sender knows it.
    yours: Option<FolderId>,
}

impl GreetingIds {
    pub(super) fn new(record: &FolderRecord, receiver: NodeId) -> GreetingIds {
        GreetingIds {
            own: record.id(),
            yours: record.id_of(receiver),
        }
    }

    pub(super) fn into_record(self, sender: NodeId, receiver: NodeId) -> FolderRecord {
        // The greeting does not say, and a folder that may be new displaces no other.
        let is_new = true;
        let known = self.yours.map(|id| (receiver, id));
        FolderRecord::new(sender, self.own, is_new).with_peers(known)
    }
}
