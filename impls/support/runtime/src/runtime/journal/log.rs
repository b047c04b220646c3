//! An open journal, without the types of its machine.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{Disk, DiskFile};
use super::folder::{DataFolder, Identity};
use super::recovery::{FolderListing, read_generation};
use super::side_file::SideFile;
use super::{
    CHECKPOINT, INCARNATION, JOURNAL, JournalError, JournalSettings, Recovery, file_name, frames,
};
use crate::options::Mutant;
use crate::side_file::{read_bulk, write_bulk};
use crate::untyped::{AnyValue, DynDurable};

pub(in crate::runtime) struct DynJournal {
    folder: DataFolder,
    generation: u64,
    sequence: u64,
    file: Box<dyn DiskFile>,
    path: PathBuf,
    side_file: SideFile,
    /// The number of bytes in the journal, and in the file beside it.
    bytes: u64,
    /// The maximum before the next generation.
    bytes_max: u64,
    settings: JournalSettings,
    pub memory: Box<dyn DynDurable>,
    pub recovery: Recovery,
}

impl DynJournal {
    /// Opens a data folder like [`Journal::open_on`](super::Journal::open_on), and reads it into
    /// the empty memory of a machine.
    pub fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        identity: &Identity,
        settings: JournalSettings,
        mut memory: Box<dyn DynDurable>,
    ) -> Result<Self, JournalError> {
        let folder = DataFolder::open(disk, path, identity, settings.mutant)?;
        let mut listing = FolderListing::list(&folder, path)?;
        let incarnation = listing.read_incarnation(&folder)?;
        if listing.generations(JOURNAL).count() + listing.generations(CHECKPOINT).count() == 0 {
            if incarnation.is_some() {
                let gone = "the node was started before, but its journal is missing";
                return Err(JournalError::damaged(path, 0, gone));
            }
            folder.replace(&file_name(JOURNAL, 0), &folder.preamble(JOURNAL, 1))?;
            listing = FolderListing::list(&folder, path)?;
        }
        let generation = listing.newest();
        let (side_file, bytes) = SideFile::open(&folder, &listing)?;
        let read = read_bulk(bytes, || read_generation(&folder, generation, &mut *memory))?;
        let name = file_name(JOURNAL, generation);
        let path = folder.path(&name);
        listing.check_unfinished(&folder)?;
        if incarnation.is_none() && (generation > 0 || read.frames > 0) {
            let why = "the node has written data before, but the number of its starts is missing";
            return Err(JournalError::damaged(&folder.path(INCARNATION), 0, why));
        }

        // Nothing was changed before this line. From here on, the folder belongs to this node.
        let mut file = folder.append(&name)?;
        let keeps = settings.mutant == Some(Mutant::TornTailKept);
        if read.torn_bytes > 0 && !keeps {
            file.cut(read.end).map_err(JournalError::io("cut", &path))?;
        }
        // If its sync failed earlier, its pages are clean, but not on the disk. Without another
        // write, the next sync would do nothing.
        let again = file.rewrite(read.end - read.last_frame.len() as u64, &read.last_frame);
        again.map_err(JournalError::io("write", &path))?;
        let mut journal = DynJournal {
            folder,
            generation,
            sequence: read.sequence,
            file,
            path,
            bytes: read.end - read.start + side_file.length.saturating_sub(read.checkpoint_bulk),
            bytes_max: (settings.checkpoint_bytes)
                .max(read.checkpoint_length + read.checkpoint_bulk),
            side_file,
            settings,
            memory,
            recovery: Recovery {
                incarnation: match (incarnation, settings.mutant) {
                    (Some(same), Some(Mutant::IncarnationNotRaised)) => same,
                    (before, _) => before.unwrap_or(0) + 1,
                },
                frames: read.frames,
                torn_bytes: read.torn_bytes,
            },
        };
        journal.finish_recovery(&listing)?;
        Ok(journal)
    }

    /// Syncs the data that recovery trusted, deletes unused files, and counts the start.
    fn finish_recovery(&mut self, listing: &FolderListing) -> Result<(), JournalError> {
        let synced = self.file.sync();
        synced.map_err(JournalError::io("sync", &self.path))?;
        if self.generation > 0 {
            let checkpoint = file_name(CHECKPOINT, self.generation);
            let path = self.folder.path(&checkpoint);
            let synced = self.folder.append(&checkpoint)?.sync();
            synced.map_err(JournalError::io("sync", &path))?;
        }
        // The replacement's name must be durable before the old files go, or both could disappear.
        self.folder.sync()?;
        for superfluous in listing.stale_files() {
            self.folder.remove(&superfluous)?;
        }
        let incarnation = self.recovery.incarnation;
        if incarnation == 1 {
            self.folder.sync_above()?;
        }
        let bytes = self.folder.preamble(INCARNATION, incarnation);
        // This also syncs the folder.
        self.folder.replace(INCARNATION, &bytes)
    }

    pub fn append(&mut self, persists: &[&dyn AnyValue]) -> Result<(), JournalError> {
        let write = || {
            // The format of a list of lists of records, which begins with its length.
            let length = postcard::to_extend(&persists.len(), Vec::new());
            let bytes = persists.iter().fold(length, |bytes, it| it.write(bytes?));
            check_size(&self.path, bytes)
        };
        let (payload, bulk) = write_bulk(self.side_file.length, write);
        let payload = payload?;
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
        for persist in persists {
            self.memory.apply(*persist);
        }
        Ok(())
    }

    pub fn checkpoint_is_due(&self) -> bool {
        self.bytes > self.bytes_max
    }

    pub fn checkpoint(&mut self) -> Result<(), JournalError> {
        let next = self.generation + 1;
        let folder = &self.folder;
        let [journal_name, checkpoint_name] = [JOURNAL, CHECKPOINT].map(|it| file_name(it, next));
        folder.replace(&journal_name, &folder.preamble(JOURNAL, self.sequence))?;
        let mut checkpoint = folder.preamble(CHECKPOINT, self.sequence);
        let path = folder.path(&checkpoint_name);
        let write = || check_size(&path, self.memory.durable().write(Vec::new()));
        let (durable, bulk) = write_bulk(0, write);
        let durable = durable?;
        let mut side_file = SideFile::empty(next);
        side_file.append(folder, &bulk)?;
        checkpoint.extend(frames::encode(self.sequence, &durable));
        folder.replace(&checkpoint_name, &checkpoint)?;

        self.file = folder.append(&journal_name)?;
        self.path = folder.path(&journal_name);
        folder.remove(&file_name(JOURNAL, self.generation))?;
        if self.generation > 0 {
            folder.remove(&file_name(CHECKPOINT, self.generation))?;
        }
        std::mem::replace(&mut self.side_file, side_file).remove(folder)?;
        self.generation = next;
        self.bytes = 0;
        let written = checkpoint.len() as u64 + self.side_file.length;
        self.bytes_max = self.settings.checkpoint_bytes.max(written);
        Ok(())
    }
}

fn check_size(path: &Path, bytes: postcard::Result<Vec<u8>>) -> Result<Vec<u8>, JournalError> {
    let failed = JournalError::io("encode for", path);
    let bytes = bytes.map_err(io::Error::other).map_err(&failed)?;
    if u32::try_from(bytes.len()).is_err() {
        return Err(failed(io::Error::other("more than 4 GiB in one frame")));
    }
    Ok(bytes)
}
