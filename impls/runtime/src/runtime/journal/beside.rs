//! The file beside a journal, for [`Bulk`](crate::Bulk) data, which may be damaged.
//!
//! It begins with the data of the checkpoint, followed by that of each frame, which is durable
//! before the frame is written. Only the journal knows its structure. A start accepts any content,
//! and treats a missing file as an empty one.

use super::disk::DiskFile;
use super::folder::Folder;
use super::reading::Generations;
use super::{BULK, JournalError, name};

pub(super) struct Beside {
    name: String,
    /// `None` while it is empty.
    file: Option<Box<dyn DiskFile>>,
    pub(super) length: u64,
}

impl Beside {
    fn of(generation: u64) -> Self {
        Beside {
            name: name(BULK, generation),
            file: None,
            length: 0,
        }
    }

    /// Opens the existing file, and returns its content.
    pub(super) fn open(
        folder: &Folder,
        generations: &Generations,
    ) -> Result<(Self, Vec<u8>), JournalError> {
        let generation = generations.newest();
        let mut beside = Beside::of(generation);
        let mut bytes = Vec::new();
        if generations.with(BULK).any(|found| found == generation) {
            bytes = folder.read(&beside.name)?;
            beside.file = Some(folder.append(&beside.name)?);
            beside.length = bytes.len() as u64;
        }
        Ok((beside, bytes))
    }

    /// Creates the file of the next generation, with this content.
    pub(super) fn begin(
        folder: &Folder,
        generation: u64,
        bytes: &[u8],
    ) -> Result<Self, JournalError> {
        let mut beside = Beside::of(generation);
        beside.append(folder, bytes)?;
        Ok(beside)
    }

    /// Appends bytes, and syncs them.
    pub(super) fn append(&mut self, folder: &Folder, bytes: &[u8]) -> Result<(), JournalError> {
        if bytes.is_empty() {
            return Ok(());
        }
        let path = folder.path(&self.name);
        match &mut self.file {
            Some(file) => {
                let written = file.write(bytes);
                written.map_err(JournalError::io("write", &path))?;
                file.sync().map_err(JournalError::io("sync", &path))?;
            }
            None => {
                folder.replace(&self.name, bytes)?;
                self.file = Some(folder.append(&self.name)?);
            }
        }
        self.length += bytes.len() as u64;
        Ok(())
    }

    pub(super) fn remove(self, folder: &Folder) -> Result<(), JournalError> {
        match self.file {
            Some(_) => folder.remove(&self.name),
            None => Ok(()),
        }
    }
}
