//! A small file whose value changes too often to be replaced and synced each time.
//!
//! Each value overwrites the previous one, so it costs one system call, and survives a kill. A
//! power failure may leave any value since the last sync, or a torn one, which reads as none.

use std::path::PathBuf;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::JournalError;
use super::disk::DiskFile;
use super::folder::DataFolder;
use super::frames::{self, FrameRead};

/// The sequence number of the frame with the value.
const SEQUENCE: u64 = 1;

/// An open handle of such a file.
pub(in crate::runtime) struct OverwrittenFile {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    /// The position of the value, after the preamble.
    start: u64,
}

impl OverwrittenFile {
    /// Reads the value, if the file exists and has an intact one.
    pub fn read<T: DeserializeOwned>(
        folder: &DataFolder,
        name: &str,
    ) -> Result<Option<T>, JournalError> {
        let file = match folder.read_if_present(name) {
            Ok(Some(file)) => file,
            // The preamble shares a sector with the value, so a torn write may have hit it too.
            Ok(None) | Err(JournalError::Damaged { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };

        // The end of a longer, earlier value may follow the frame.
        match frames::read_at(&file.bytes, file.start, SEQUENCE) {
            FrameRead::Frame { payload, .. } => Ok(postcard::from_bytes(payload).ok()),
            _ => Ok(None),
        }
    }

    /// Replaces the file with one without a value, and opens it.
    pub fn create(folder: &DataFolder, name: &str) -> Result<Self, JournalError> {
        folder.replace(name, &folder.preamble(name, SEQUENCE))?;
        Self::open(folder, name)
    }

    /// Opens a further handle of a file that `create` has made.
    pub fn open(folder: &DataFolder, name: &str) -> Result<Self, JournalError> {
        Ok(OverwrittenFile {
            file: folder.append(name)?,
            path: folder.path(name),
            start: folder.preamble(name, SEQUENCE).len() as u64,
        })
    }

    pub fn write(&mut self, value: &impl Serialize) -> Result<(), JournalError> {
        let payload = postcard::to_allocvec(value).expect("it is plain data");
        let frame = frames::encode(SEQUENCE, &payload);
        let written = self.file.rewrite(self.start, &frame);
        written.map_err(|error| JournalError::io("write", &self.path)(error))
    }

    pub fn sync(&mut self) -> Result<(), JournalError> {
        let synced = self.file.sync();
        synced.map_err(JournalError::io("sync", &self.path))
    }
}
