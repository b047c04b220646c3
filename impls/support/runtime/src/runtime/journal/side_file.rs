//! The file beside a journal, for [`Bulk`](crate::Bulk) data, which may be damaged.
//!
//! It begins with the data of the checkpoint, followed by that of each frame, which is durable
//! before the frame is written. Only the journal knows its structure. A start accepts any content,
//! and treats a missing file as an empty one.

use super::disk::DiskFile;
use super::folder::DataFolder;
use super::recovery::FolderListing;
use super::{BULK, JournalError, file_name};

pub(super) struct SideFile {
    name: String,
    /// `None` while it is empty.
    file: Option<Box<dyn DiskFile>>,
    pub(super) length: u64,
}

impl SideFile {
    pub(super) fn empty(generation: u64) -> Self {
        SideFile {
            name: file_name(BULK, generation),
            file: None,
            length: 0,
        }
    }

    /// Opens the existing file, and returns its content.
    pub(super) fn open(
        folder: &DataFolder,
        listing: &FolderListing,
    ) -> Result<(Self, Vec<u8>), JournalError> {
        let generation = listing.newest();
        let mut side = SideFile::empty(generation);
        let mut bytes = Vec::new();
        if listing.generations(BULK).any(|found| found == generation) {
            bytes = folder.read(&side.name)?;
            side.file = Some(folder.append(&side.name)?);
            side.length = bytes.len() as u64;
        }
        Ok((side, bytes))
    }

    /// Appends bytes, and syncs them.
    pub(super) fn append(&mut self, folder: &DataFolder, bytes: &[u8]) -> Result<(), JournalError> {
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

    pub(super) fn remove(self, folder: &DataFolder) -> Result<(), JournalError> {
        self.file.map_or(Ok(()), |_| folder.remove(&self.name))
    }
}
