//! The write-ahead log of a server, the *journal*: its recovery at a start, and its appends.
//! `Journal` wraps this code, and adds the types of a state machine.
//!
//! A state machine asks for a *persist*, a list of records that must become durable together.
//! `append` writes several persists as one *frame*, with one sync. Frames are numbered from 1. A
//! data folder has these files, and the number in a name is its *generation*:
//!
//! ```text
//! checkpoint-0007   the state that all earlier files had built, which it replaces
//! journal-0008      a header (the preamble), and the frames since then
//! bulk-0008         the side file: bulk data of these frames, which the protocol can repair
//! incarnation       the number of the node's starts
//! ```
//!
//! A *mutant* is a seeded bug of this runtime, and is off in normal use.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::checkpoint::Checkpoint;
use super::disk::{Disk, DiskFile};
use super::folder::{DataFolder, Identity};
use super::recovery::{FolderListing, read_folder};
use super::side_file::SideFile;
use super::{
    CHECKPOINT, INCARNATION, JOURNAL, JournalError, JournalSettings, Recovery, file_name, frames,
};
use crate::options::Mutant;
use crate::side_file::write_bulk;
use crate::untyped::{AnyValue, DynDurable, MachineType};

pub(in crate::runtime) struct DynJournal {
    pub folder: Arc<DataFolder>,
    /// The operations on the state machine's types, which this code does not know.
    kind: &'static MachineType,
    /// The generation of the current journal file.
    generation: u64,
    /// The number of the next frame.
    sequence: u64,
    /// The current journal file, and its path for errors.
    file: Box<dyn DiskFile>,
    path: PathBuf,
    side_file: SideFile,
    /// The number of bytes written since the latest checkpoint began, including bulk data.
    bytes: u64,
    /// The value of `bytes` above which the next checkpoint is due; `None` while a checkpoint is
    /// being written. See `checkpoint_threshold`.
    bytes_max: Option<u64>,
    settings: JournalSettings,
    /// The findings of this start's recovery.
    pub recovery: Recovery,
}

impl DynJournal {
    /// Opens a data folder like [`Journal::open_on`](super::Journal::open_on). Also returns the
    /// durable state that its records build.
    pub fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        identity: &Identity,
        settings: JournalSettings,
        kind: &'static MachineType,
    ) -> Result<(Self, Box<dyn DynDurable>), JournalError> {
        let folder = DataFolder::open(disk, path, identity, settings.mutant)?;
        let mut listing = FolderListing::list(&folder, path)?;
        let incarnation = listing.read_incarnation(&folder)?;
        // A new folder gets an empty first journal.
        if listing.generations(JOURNAL).count() + listing.generations(CHECKPOINT).count() == 0 {
            if incarnation.is_some() {
                let gone = "the node was started before, but its journal is missing";
                return Err(JournalError::damaged(path, 0, gone));
            }
            // The file has only its preamble, which says that the first frame is number 1.
            folder.replace(&file_name(JOURNAL, 0), &folder.preamble(JOURNAL, 1))?;
            listing = FolderListing::list(&folder, path)?;
        }

        // Apply the checkpoint and all later frames. `last` describes the newest journal file.
        let mut durable = (kind.new_memory)();
        let scan = read_folder(&folder, &listing, &mut *durable)?;
        let last = scan.last;
        if incarnation.is_none() && (last.generation > 0 || scan.frames > 0) {
            let why = "the node has written data before, but the number of its starts is missing";
            return Err(JournalError::damaged(&folder.path(INCARNATION), 0, why));
        }

        // So far, no existing file has been changed, so a refused folder stays as it was. Now
        // repair the end of the journal: a crash may have left a torn frame there.
        let name = file_name(JOURNAL, last.generation);
        let path = folder.path(&name);
        let mut file = folder.append(&name)?;
        let keeps_torn_tail = settings.mutant == Some(Mutant::TornTailKept);
        if last.torn_bytes > 0 && !keeps_torn_tail {
            file.cut(last.end).map_err(JournalError::io("cut", &path))?;
        }
        // Write the last frame again. Its sync may have failed in the previous process. Linux then
        // keeps the pages in its cache but marks them as clean. So recovery has read a frame that
        // is not on the disk, and the next sync would skip it.
        let rewritten = file.rewrite(last.end - last.last_frame.len() as u64, &last.last_frame);
        rewritten.map_err(JournalError::io("write", &path))?;

        let mut journal = DynJournal {
            side_file: SideFile::open(&folder, last.generation, last.bulk_length)?,
            folder: Arc::new(folder),
            kind,
            generation: last.generation,
            sequence: scan.sequence,
            file,
            path,
            bytes: scan.journals_length,
            bytes_max: Some(checkpoint_threshold(&settings, scan.checkpoint_length)),
            settings,
            recovery: Recovery {
                incarnation: match (incarnation, settings.mutant) {
                    (Some(same), Some(Mutant::IncarnationNotRaised)) => same,
                    (before, _) => before.unwrap_or(0) + 1,
                },
                frames: scan.frames,
                torn_bytes: last.torn_bytes,
            },
        };
        journal.finish_recovery(&listing)?;
        Ok((journal, durable))
    }

    /// Returns whether the node has never written a record.
    pub fn is_empty(&self) -> bool {
        self.frames_written() == 0
    }

    /// The number of frames that the node has ever written, including those in checkpoints.
    pub fn frames_written(&self) -> u64 {
        self.sequence - 1
    }

    /// Syncs the data that recovery has read, deletes unused files, and counts the start.
    ///
    /// The previous process may have been killed before a sync, so that data may be only in the
    /// page cache. The node is about to act on it, and a power failure must not take it back.
    fn finish_recovery(&mut self, listing: &FolderListing) -> Result<(), JournalError> {
        let synced = self.file.sync();
        synced.map_err(JournalError::io("sync", &self.path))?;
        if listing.newest_checkpoint() > 0 {
            let checkpoint = file_name(CHECKPOINT, listing.newest_checkpoint());
            let path = self.folder.path(&checkpoint);
            let synced = self.folder.append(&checkpoint)?.sync();
            synced.map_err(JournalError::io("sync", &path))?;
        }
        // The checkpoint's name must be durable before the files that it replaces are deleted.
        // Otherwise a power failure could lose both.
        self.folder.sync()?;
        for superfluous in listing.stale_files() {
            self.folder.remove(&superfluous)?;
        }
        let incarnation = self.recovery.incarnation;
        if incarnation == 1 {
            // The first start may have created the data folder and those above it, so sync their
            // names.
            self.folder.sync_above()?;
        }
        let bytes = self.folder.preamble(INCARNATION, incarnation);
        // This also syncs the folder.
        self.folder.replace(INCARNATION, &bytes)
    }

    /// Writes the persists as one frame, and syncs it.
    pub fn append(&mut self, persists: &[&dyn AnyValue]) -> Result<(), JournalError> {
        let encode = || {
            // Encode the persists as a list of lists of records, which begins with its length.
            let length = postcard::to_extend(&persists.len(), Vec::new());
            let bytes = persists.iter().fold(length, |bytes, it| it.write(bytes?));
            check_size(&self.path, bytes)
        };
        // While `encode` runs, each `Bulk` value in a record puts its bytes into a thread-local
        // buffer, which `write_bulk` returns. The payload only refers to their place in the side
        // file.
        let (payload, bulk) = write_bulk(self.side_file.length, encode);
        let payload = payload?;
        // The bulk data must be durable before the frame that refers to it.
        self.side_file.append(&self.folder, &bulk)?;
        let frame = frames::encode(self.sequence, &payload);
        let written = self.file.write(&frame);
        written.map_err(JournalError::io("write", &self.path))?;
        let synced = match self.file.sync() {
            Err(_) if self.settings.mutant == Some(Mutant::SyncRetried) => self.file.sync(),
            first => first,
        };
        synced.map_err(JournalError::io("sync", &self.path))?;
        self.sequence += 1;
        self.bytes += (frame.len() + bulk.len()) as u64;
        Ok(())
    }

    pub fn checkpoint_is_due(&self) -> bool {
        self.bytes_max.is_some_and(|most| self.bytes > most)
    }

    /// Switches to a new journal file, and returns the checkpoint that is to replace all earlier
    /// files. After `journal-0008`, appends go to `journal-0010`, while the caller writes
    /// `checkpoint-0009` and then calls `end_checkpoint`.
    pub fn begin_checkpoint(&mut self) -> Result<Checkpoint, JournalError> {
        let folder = &self.folder;
        let checkpoint = Checkpoint {
            folder: Arc::clone(folder),
            kind: self.kind,
            closed: FolderListing::list(folder, &folder.path(""))?,
            generation: self.generation + 1,
            sequence: self.sequence,
        };

        // Skip the number that the checkpoint takes.
        self.generation += 2;
        let name = file_name(JOURNAL, self.generation);
        folder.replace(&name, &folder.preamble(JOURNAL, self.sequence))?;
        self.file = folder.append(&name)?;
        self.path = folder.path(&name);
        self.side_file = SideFile::empty(self.generation);
        (self.bytes, self.bytes_max) = (0, None);
        Ok(checkpoint)
    }

    /// Records that the checkpoint was written, with this length.
    pub fn end_checkpoint(&mut self, length: u64) {
        self.bytes_max = Some(checkpoint_threshold(&self.settings, length));
    }
}

/// Returns the size that the journal may reach before the next checkpoint. The journal may grow at
/// least as long as the last checkpoint, so that a large state is not rewritten after every few
/// records.
fn checkpoint_threshold(settings: &JournalSettings, checkpoint_length: u64) -> u64 {
    settings.checkpoint_bytes.max(checkpoint_length)
}

/// Returns the encoded bytes, unless the encoding failed or is too long for one frame.
pub(super) fn check_size(
    path: &Path,
    bytes: postcard::Result<Vec<u8>>,
) -> Result<Vec<u8>, JournalError> {
    let failed = JournalError::io("encode for", path);
    let bytes = bytes.map_err(io::Error::other).map_err(&failed)?;
    if u32::try_from(bytes.len()).is_err() {
        return Err(failed(io::Error::other("more than 4 GiB in one frame")));
    }
    Ok(bytes)
}
