//! An open journal, without the types of its machine.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::beside::Beside;
use super::disk::{Disk, DiskFile};
use super::folder::{Folder, Identity};
use super::reading::{Generations, read_generation};
use super::{CHECKPOINT, INCARNATION, JOURNAL, JournalError, Recovery, Settings, frames, name};
use crate::bulk::{read_beside, write_beside};
use crate::options::Mutant;
use crate::untyped::{Memory, Value};

pub(in crate::runtime) struct Log {
    folder: Folder,
    generation: u64,
    sequence: u64,
    file: Box<dyn DiskFile>,
    path: PathBuf,
    beside: Beside,
    /// The number of bytes in the journal, and in the file beside it.
    bytes: u64,
    /// The maximum before the next generation.
    bytes_max: u64,
    settings: Settings,
    pub memory: Box<dyn Memory>,
    pub recovery: Recovery,
}

impl Log {
    /// Opens a data folder like [`Journal::open_on`](super::Journal::open_on), and reads it into
    /// the empty memory of a machine.
    pub(in crate::runtime) fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        identity: &Identity,
        settings: Settings,
        mut memory: Box<dyn Memory>,
    ) -> Result<Self, JournalError> {
        let folder = Folder::open(disk, path, identity, settings.mutant)?;
        let mut generations = Generations::list(&folder, path)?;
        let incarnation = generations.read_incarnation(&folder)?;
        if generations.with(JOURNAL).count() + generations.with(CHECKPOINT).count() == 0 {
            if incarnation.is_some() {
                let gone = "the node was started before, but its journal is missing";
                return Err(JournalError::damaged(path, 0, gone));
            }
            folder.replace(&name(JOURNAL, 0), &folder.preamble(JOURNAL, 1))?;
            generations = Generations::list(&folder, path)?;
        }
        let generation = generations.newest();
        let (beside, bytes) = Beside::open(&folder, &generations)?;
        let read = read_beside(bytes, || read_generation(&folder, generation, &mut *memory))?;
        let path = folder.path(&name(JOURNAL, generation));
        generations.check_unfinished(&folder)?;
        if incarnation.is_none() && (generation > 0 || read.frames > 0) {
            let why = "the node has written data before, but the number of its starts is missing";
            return Err(JournalError::damaged(&folder.path(INCARNATION), 0, why));
        }

        // Nothing was changed before this line. From here on, the folder belongs to this node.
        let mut file = folder.append(&name(JOURNAL, generation))?;
        let keeps = settings.mutant == Some(Mutant::TornTailKept);
        if read.torn_bytes > 0 && !keeps {
            file.cut(read.end).map_err(JournalError::io("cut", &path))?;
        }
        // If its sync failed earlier, its pages are clean, but not on the disk. Without another
        // write, the next sync would do nothing.
        let again = file.rewrite(read.end - read.last_frame.len() as u64, &read.last_frame);
        again.map_err(JournalError::io("write", &path))?;
        let mut journal = Log {
            folder,
            generation,
            sequence: read.sequence,
            file,
            path,
            bytes: read.end - read.start + beside.length.saturating_sub(read.checkpoint_bulk),
            bytes_max: (settings.checkpoint_bytes)
                .max(read.checkpoint_length + read.checkpoint_bulk),
            beside,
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
        journal.make_sure(&generations)?;
        Ok(journal)
    }

    /// Syncs the data that recovery trusted, deletes unused files, and counts the start.
    fn make_sure(&mut self, generations: &Generations) -> Result<(), JournalError> {
        self.file
            .sync()
            .map_err(JournalError::io("sync", &self.path))?;
        if self.generation > 0 {
            let checkpoint = name(CHECKPOINT, self.generation);
            let path = self.folder.path(&checkpoint);
            let synced = self.folder.append(&checkpoint)?.sync();
            synced.map_err(JournalError::io("sync", &path))?;
        }
        // The replacement's name must be durable before the old files go, or both could disappear.
        self.folder.sync()?;
        for superfluous in generations.superfluous() {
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

    pub(in crate::runtime) fn append(
        &mut self,
        persists: &[&dyn Value],
    ) -> Result<(), JournalError> {
        let write = || encode(&self.path, persists);
        let (payload, bulk) = write_beside(self.beside.length, write);
        let payload = payload?;
        self.beside.append(&self.folder, &bulk)?;
        let frame = frames::encode(self.sequence, &payload);
        self.file
            .write(&frame)
            .map_err(JournalError::io("write", &self.path))?;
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

    pub(in crate::runtime) fn checkpoint_is_due(&self) -> bool {
        self.bytes > self.bytes_max
    }

    pub(in crate::runtime) fn checkpoint(&mut self) -> Result<(), JournalError> {
        let next = self.generation + 1;
        let journal = self.folder.preamble(JOURNAL, self.sequence);
        self.folder.replace(&name(JOURNAL, next), &journal)?;
        let mut checkpoint = self.folder.preamble(CHECKPOINT, self.sequence);
        let path = self.folder.path(&name(CHECKPOINT, next));
        let write = || checked(&path, self.memory.durable().write(Vec::new()));
        let (durable, bulk) = write_beside(0, write);
        let durable = durable?;
        let beside = Beside::begin(&self.folder, next, &bulk)?;
        checkpoint.extend(frames::encode(self.sequence, &durable));
        self.folder.replace(&name(CHECKPOINT, next), &checkpoint)?;

        self.file = self.folder.append(&name(JOURNAL, next))?;
        self.path = self.folder.path(&name(JOURNAL, next));
        self.folder.remove(&name(JOURNAL, self.generation))?;
        if self.generation > 0 {
            self.folder.remove(&name(CHECKPOINT, self.generation))?;
        }
        std::mem::replace(&mut self.beside, beside).remove(&self.folder)?;
        self.generation = next;
        self.bytes = 0;
        let written = checkpoint.len() as u64 + self.beside.length;
        self.bytes_max = self.settings.checkpoint_bytes.max(written);
        Ok(())
    }
}

/// The format of a list of lists of records, which begins with its length.
fn encode(path: &Path, persists: &[&dyn Value]) -> Result<Vec<u8>, JournalError> {
    let length = postcard::to_extend(&persists.len(), Vec::new());
    let bytes = persists
        .iter()
        .fold(length, |bytes, persist| persist.write(bytes?));
    checked(path, bytes)
}

fn checked(path: &Path, bytes: postcard::Result<Vec<u8>>) -> Result<Vec<u8>, JournalError> {
    let bytes = bytes.map_err(io::Error::other);
    let bytes = bytes.map_err(JournalError::io("encode for", path))?;
    if u32::try_from(bytes.len()).is_err() {
        let error = io::Error::other("more than 4 GiB in one frame");
        return Err(JournalError::io("encode for", path)(error));
    }
    Ok(bytes)
}
