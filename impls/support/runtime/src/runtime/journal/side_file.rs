//! The file next to a journal, for [`Bulk`](crate::Bulk) data, which may be damaged.
//!
//! Bulk data is data that a node can lose for a while. It is kept outside the journal, because a
//! journal with a damaged byte is refused completely.
//!
//! The file holds the bulk data of a checkpoint, or of each frame of a journal. A *frame* is a
//! batch of records that is written atomically. A frame's data is durable before the frame is
//! written. Only the checkpoint or the frames know the file's structure. A start accepts any
//! content, and treats a missing file as empty.

use super::disk::DiskFile;
use super::folder::DataFolder;
use super::recovery::FolderListing;
use super::{BULK, JournalError, file_name};

pub(super) struct SideFile {
    name: String,
    /// The open file; `None` while there is no data.
    file: Option<Box<dyn DiskFile>>,
    pub(super) length: u64,
}

impl SideFile {
    /// Returns a side file without data. `generation` is the number in the name of the checkpoint
    /// or journal that the file belongs to.
    pub(super) fn empty(generation: u64) -> Self {
        SideFile {
            name: file_name(BULK, generation),
            file: None,
            length: 0,
        }
    }

    /// The content of the file with this number.
    pub(super) fn read(
        folder: &DataFolder,
        listing: &FolderListing,
        generation: u64,
    ) -> Result<Vec<u8>, JournalError> {
        if !listing.has(BULK, generation) {
            return Ok(Vec::new());
        }
        folder.read(&file_name(BULK, generation))
    }

    /// Opens the file with this number and length, to append to it.
    pub(super) fn open(
        folder: &DataFolder,
        generation: u64,
        length: u64,
    ) -> Result<Self, JournalError> {
        let mut side = SideFile::empty(generation);
        if length > 0 {
            side.file = Some(folder.append(&side.name)?);
            side.length = length;
        }
        Ok(side)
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
                // The first write creates the file, and makes its name durable too.
                folder.replace(&self.name, bytes)?;
                self.file = Some(folder.append(&self.name)?);
            }
        }
        self.length += bytes.len() as u64;
        Ok(())
    }
}
