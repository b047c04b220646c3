//! Folds the closed files of a data folder into a checkpoint.
//!
//! The files are read again, as at a start. The checkpoint thus shares nothing with the running
//! node, which need neither wait for it nor keep a second copy of its data.

use std::sync::Arc;

use super::folder::DataFolder;
use super::log::check_size;
use super::recovery::{FolderListing, read_folder};
use super::side_file::SideFile;
use super::{CHECKPOINT, JOURNAL, JournalError, file_name, frames};
use crate::side_file::write_bulk;
use crate::untyped::MachineType;

/// A checkpoint that is yet to be written, on any thread.
pub(in crate::runtime) struct Checkpoint {
    pub(super) folder: Arc<DataFolder>,
    pub(super) kind: &'static MachineType,
    /// The files that the checkpoint replaces.
    pub(super) closed: FolderListing,
    pub(super) generation: u64,
    /// The sequence number of the first *frame* (batch of records in the journal) after the
    /// checkpoint.
    pub(super) sequence: u64,
}

impl Checkpoint {
    /// Writes the checkpoint, and deletes what it replaces. Returns its length, with its bulk data.
    pub fn write(self) -> Result<u64, JournalError> {
        let (folder, sequence) = (&*self.folder, self.sequence);
        let mut memory = (self.kind.new_memory)();
        let scan = read_folder(folder, &self.closed, &mut *memory)?;
        if scan.sequence != sequence {
            let path = folder.path(&file_name(JOURNAL, scan.last.generation));
            let why = "frames that were written are missing";
            return Err(JournalError::damaged(&path, scan.last.end as usize, why));
        }

        let name = file_name(CHECKPOINT, self.generation);
        let encode = || check_size(&folder.path(&name), memory.durable().write(Vec::new()));
        // Bulk data is kept in a file of its own, where it may be damaged. That file is new, so the
        // data begins at position 0.
        let (durable, bulk) = write_bulk(0, encode);
        drop(memory);
        let mut bytes = folder.preamble(CHECKPOINT, sequence);
        bytes.extend(frames::encode(sequence, &durable?));

        // The order keeps a crash safe: first the bulk data, then the checkpoint that refers to it,
        // and only then the removal of the old files.
        SideFile::empty(self.generation).append(folder, &bulk)?;
        folder.replace(&name, &bytes)?;

        for replaced in self.closed.numbered_files() {
            folder.remove(&replaced)?;
        }
        Ok((bytes.len() + bulk.len()) as u64)
    }
}
