//! Writes a checkpoint: one file with a node's durable state, which replaces the journal so far.
//!
//! When its journal has grown too large, the node closes it, and continues in a new one. Another
//! thread then rebuilds the durable state from the closed files, as a start would. That thread
//! shares nothing with the running node, which need neither wait for it nor keep a second copy of
//! its data.
//!
//! The number in a file's name is its *generation*. For example, `checkpoint-0007` and
//! `journal-0008` become `checkpoint-0009`, while the node writes to `journal-0010`.
//!
//! *Bulk data* is the part of the state that a protocol can repair from other nodes (`Bulk`). A
//! node refuses to start with a damaged checkpoint, but may start with damaged bulk data. So that
//! data goes into a file of its own, here `bulk-0009`.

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
    /// The number in the name of the new checkpoint, and of its bulk file.
    pub(super) generation: u64,
    /// The sequence number of the first *frame* (batch of records in the journal) after the
    /// checkpoint.
    pub(super) sequence: u64,
}

impl Checkpoint {
    /// Writes the checkpoint, and deletes what it replaces. Returns its length, with its bulk data.
    pub fn write(self) -> Result<u64, JournalError> {
        let (folder, sequence) = (&*self.folder, self.sequence);
        // Begin with the empty durable state of this kind of state machine, and apply the files.
        let mut state = (self.kind.new_memory)();
        let scan = read_folder(folder, &self.closed, &mut *state)?;
        if scan.sequence != sequence {
            let path = folder.path(&file_name(JOURNAL, scan.last.generation));
            let why = "frames that were written are missing";
            return Err(JournalError::damaged(&path, scan.last.end as usize, why));
        }

        let name = file_name(CHECKPOINT, self.generation);
        let encode = || check_size(&folder.path(&name), state.durable().write(Vec::new()));
        // While `encode` runs, `write_bulk` collects the bytes of each `Bulk` value in a
        // thread-local buffer. The encoded state gets only their position and length in the bulk
        // file. That file is new, so the positions begin at 0.
        let (encoded_state, bulk) = write_bulk(0, encode);
        drop(state);
        let mut bytes = folder.preamble(CHECKPOINT, sequence);
        bytes.extend(frames::encode(sequence, &encoded_state?));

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
