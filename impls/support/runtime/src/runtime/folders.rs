//! Stores the record that reveals when a node has lost data ([`tribunal_machine::folders`]).
//!
//! The record is in two files. `folders` has all of it, and is replaced and synced at each start and
//! whenever an id changes. `marks` has the peers' marks since then, which change with each of their
//! writes. A mark is written to that file before the messages that follow it are accepted, and is
//! synced in the background. To wait for that sync would double the time of a commit.

mod earlier;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::TryRng;
use rand::rngs::SysRng;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tribunal_machine::NodeId;
use tribunal_machine::folders::{
    Conflict, FolderGuard, FolderId, FolderRecord, Loss, Mark, PeerFolder, StartId,
};

use self::earlier::{GreetingIds, IDS_LAYOUT, StoredIds};
use super::NodeError;
use super::journal::{DataFolder, DynJournal, FOLDERS, JournalError, MARKS, OverwrittenFile};
use super::stored_settings::StoredSettings;

/// The pause between two syncs of the marks. It is long enough to leave the disk to the journal.
const SYNC_PAUSE: Duration = Duration::from_secs(1);

/// The part of a peer's greeting that describes its data folder, like an identity card.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FolderCard {
    ids: GreetingIds,
    settings: StoredSettings,
}

/// The reason why two nodes cannot work together.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// The peer has lost data.
    PeerHasLost(Loss),
    /// This node has lost data.
    HasLost(Loss),
    /// Another reason, in words: different settings, another cluster, or ids that could not be
    /// stored.
    Other(String),
}

impl From<String> for Mismatch {
    fn from(why: String) -> Self {
        Mismatch::Other(why)
    }
}

impl From<Conflict> for Mismatch {
    fn from(conflict: Conflict) -> Self {
        match conflict {
            Conflict::Peer(loss) => Mismatch::PeerHasLost(loss),
            Conflict::Own(loss) => Mismatch::HasLost(loss),
            // Nothing shows which of the two nodes is the stray, so neither exits.
            Conflict::OtherCluster => Mismatch::Other(
                "its data folder belongs to another cluster of the same name".to_owned(),
            ),
            Conflict::Waiting { node, refused_by } => Mismatch::Other(format!(
                "{node} waits for {refused_by}, which has refused its data folder"
            )),
        }
    }
}

/// A node's record of its own folder and of its peers' folders, with the files that hold it.
pub(super) struct KnownFolders {
    node: NodeId,
    files: Mutex<RecordFiles>,
    /// The mark of this node's latest durable write.
    own_mark: watch::Sender<Option<Mark>>,
    /// Wakes `keep_marks_synced`.
    marks_written: Notify,
    /// A second handle of the file [`MARKS`], so that a sync blocks no write.
    sync_handle: Arc<Mutex<OverwrittenFile>>,
    /// The precautions against a lost folder, such as refusing clients until a peer has accepted
    /// it.
    guard: FolderGuard,
    settings: StoredSettings,
}

struct RecordFiles {
    folder: Arc<DataFolder>,
    record: FolderRecord,
    /// The content of the file [`FOLDERS`].
    stored: FolderRecord,
    marks: OverwrittenFile,
}

impl KnownFolders {
    /// Reads the record, or creates it, and adds this start to it.
    pub(super) fn open(
        journal: &DynJournal,
        node: NodeId,
        has_peers: bool,
        guard: FolderGuard,
        settings: StoredSettings,
    ) -> Result<Self, NodeError> {
        let folder = Arc::clone(&journal.folder);
        let mut record = match read_record(&folder, node).map_err(NodeError::Recover)? {
            Some(record) => record,
            // An empty folder may replace a lost one, until a peer accepts it. A node without peers
            // has nobody to ask, so it trusts its folder.
            None => FolderRecord::new(node, FolderId(draw_id()?), journal.is_empty() && has_peers),
        };
        record.begin_start(StartId(draw_id()?), journal.frames_written());

        // The record has the old marks now, so store it before their file is emptied.
        folder.store(FOLDERS, &record).map_err(NodeError::Disk)?;
        let marks = OverwrittenFile::create(&folder, MARKS).map_err(NodeError::Disk)?;
        let sync_handle = OverwrittenFile::open(&folder, MARKS).map_err(NodeError::Disk)?;

        Ok(KnownFolders {
            node,
            own_mark: watch::Sender::new(record.latest_mark()),
            files: Mutex::new(RecordFiles {
                folder,
                stored: record.clone(),
                record,
                marks,
            }),
            marks_written: Notify::new(),
            sync_handle: Arc::new(Mutex::new(sync_handle)),
            guard,
            settings,
        })
    }

    /// Returns the reason to refuse clients until a peer has accepted this node's folder, if there
    /// is one. A node without any peers on its command line takes an empty folder for its first
    /// start, because no greeting may ever arrive.
    pub(super) fn refusal_of_clients(&self, has_peers: bool) -> Option<String> {
        let record = &self.files.lock().record;
        if let Some(peer) = record.refused_by() {
            return Some(format!(
                "this node waits for {peer}, which has refused its data folder"
            ));
        }
        if has_peers && record.holds_clients(self.guard) {
            let why = "this node began with an empty folder, and has not heard from a peer yet";
            return Some(why.to_owned());
        }
        None
    }

    /// Returns whether the node would answer clients from its own data, which may be an older copy.
    pub(super) fn serves_stored_data_alone(&self) -> bool {
        self.guard == FolderGuard::HoldsClients && self.own_mark.borrow().is_some()
    }

    /// Returns the two parts of a greeting that describe this folder.
    pub(super) fn greeting_for(&self, peer: NodeId) -> (FolderCard, FolderRecord) {
        let record = self.files.lock().record.clone();
        let card = FolderCard {
            ids: GreetingIds::new(&record, peer),
            settings: self.settings.clone(),
        };
        (card, record)
    }

    /// Compares a peer's greeting with the record and the settings, and stores what it adds.
    /// Release 0.7.0 sends only a card, and earlier ones send neither.
    pub(super) fn meet(
        &self,
        peer: NodeId,
        card: Option<&FolderCard>,
        theirs: Option<&FolderRecord>,
    ) -> Result<(), Mismatch> {
        // Work on a copy, so that the record changes only after it is stored.
        let mut files = self.files.lock();
        let mut record = files.record.clone();
        match (theirs, card) {
            (Some(theirs), _) => record.meet(theirs, self.guard)?,
            (None, Some(card)) => {
                record.meet(&card.ids.into_record(peer, self.node), self.guard)?
            }
            (None, None) => record.note_welcome(peer),
        }
        if let Some(card) = card {
            self.settings.compare_with_peer(&card.settings)?;
        }

        // No message may be accepted from a peer whose id is not stored, so refuse the peer.
        let updated = files.update(record);
        updated.map_err(|error| format!("failed to {error}"))?;
        self.marks_written.notify_one();
        Ok(())
    }

    /// Stores that a peer has refused this folder.
    pub(super) fn note_refusal(&self, peer: NodeId) -> Result<(), JournalError> {
        let mut files = self.files.lock();
        let mut record = files.record.clone();
        record.note_refusal(peer);
        files.update(record)
    }

    /// Stores a mark that a peer has announced for the folder `id`. Returns false if the peer is
    /// known with another folder by now.
    pub(super) fn hear(
        &self,
        peer: NodeId,
        id: FolderId,
        mark: Mark,
    ) -> Result<bool, JournalError> {
        let mut files = self.files.lock();
        if !files.record.hear(peer, id, mark) {
            return Ok(false);
        }
        files.write_marks()?;
        self.marks_written.notify_one();
        Ok(true)
    }

    /// Counts a frame of the journal that has become durable.
    pub(super) fn count_write(&self) {
        let record = &mut self.files.lock().record;
        record.count_write();
        self.own_mark.send_replace(record.latest_mark());
    }

    /// Returns a receiver of the mark of this node's latest durable write.
    pub(super) fn own_mark(&self) -> watch::Receiver<Option<Mark>> {
        self.own_mark.subscribe()
    }

    /// Syncs the file of marks whenever it has changed. Returns only if that fails.
    pub(super) async fn keep_marks_synced(&self) -> NodeError {
        loop {
            self.marks_written.notified().await;

            let file = Arc::clone(&self.sync_handle);
            match spawn_blocking(move || file.lock().sync()).await {
                Ok(Ok(())) => sleep(SYNC_PAUSE).await,
                Ok(Err(error)) => return NodeError::Disk(error),
                Err(error) => return NodeError::System(error.into()),
            }
        }
    }
}

impl RecordFiles {
    /// Adopts a changed record. If more than its marks have changed, it is made durable first.
    fn update(&mut self, record: FolderRecord) -> Result<(), JournalError> {
        if record == self.record {
            return Ok(());
        }
        if record.has_same_ids(&self.stored) {
            self.record = record;
            return self.write_marks();
        }

        self.folder.store(FOLDERS, &record)?;
        self.stored = record.clone();
        self.record = record;
        Ok(())
    }

    fn write_marks(&mut self) -> Result<(), JournalError> {
        self.marks.write(&self.record.marks_since(&self.stored))
    }
}

/// Reads the record from its two files, if the folder has one.
fn read_record(folder: &DataFolder, node: NodeId) -> Result<Option<FolderRecord>, JournalError> {
    let Some(file) = folder.read_if_present(FOLDERS)? else {
        return Ok(None);
    };
    if file.layout <= IDS_LAYOUT {
        return Ok(Some(file.decode::<StoredIds>()?.into_record(node)));
    }

    let mut record: FolderRecord = file.decode()?;
    let marks: Option<Vec<(NodeId, PeerFolder)>> = OverwrittenFile::read(folder, MARKS)?;
    record.restore_marks(&marks.unwrap_or_default());
    Ok(Some(record))
}

fn draw_id() -> io::Result<u64> {
    SysRng.try_next_u64().map_err(io::Error::other)
}

/// The reason for refusing a peer that has lost data, for the log.
pub(super) fn describe_loss(loss: Loss) -> &'static str {
    match loss {
        Loss::OtherFolder => "it has lost its data folder",
        Loss::OlderCopy => "its data folder is an older copy",
    }
}

/// Builds the error with which a node exits once `peer` has shown that the node has lost data.
pub(super) fn lost_folder_error(
    node: NodeId,
    peer: NodeId,
    loss: Loss,
    can_be_replaced: bool,
) -> NodeError {
    let finding = match loss {
        Loss::OtherFolder => format!(
            "{peer} knows it with another data folder, so it has lost its data. Start it with that folder"
        ),
        Loss::OlderCopy => format!(
            "{peer} knows of writes that its data folder lacks, so the folder is an older copy. \
             Start it with its latest folder"
        ),
    };
    let remedy = if can_be_replaced {
        format!(
            "or, if a majority of the voters is left, remove {node} from the cluster, and add a node \
             with a new number and an empty folder"
        )
    } else {
        format!("or go on without {node}; a new cluster needs empty folders on all nodes")
    };
    let why = format!("{finding}, {remedy} (docs/reference/systems.md#a-lost-folder)");
    NodeError::Options { node, why }
}

#[cfg(test)]
mod tests;
