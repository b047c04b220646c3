//! Reads a data folder at a start, without changing it.

use std::path::Path;

use super::folder::{DataFolder, TEMPORARY};
use super::frames::{self, FrameRead};
use super::{BULK, CHECKPOINT, INCARNATION, JOURNAL, JournalError, file_name};
use crate::side_file::bulk_position;
use crate::untyped::DynDurable;

/// The findings in the checkpoint and the journal of one generation.
#[derive(Default)]
pub(super) struct GenerationScan {
    pub(super) checkpoint_length: u64,
    /// The length of the checkpoint's data in the file beside the journal.
    pub(super) checkpoint_bulk: u64,
    pub(super) sequence: u64,
    pub(super) frames: u64,
    /// The positions where the journal's frames begin and end.
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) torn_bytes: u64,
    pub(super) last_frame: Vec<u8>,
}

/// Reads a generation into an empty state.
pub(super) fn read_generation(
    folder: &DataFolder,
    generation: u64,
    memory: &mut dyn DynDurable,
) -> Result<GenerationScan, JournalError> {
    let mut read = GenerationScan {
        sequence: 1,
        ..GenerationScan::default()
    };
    if generation > 0 {
        let file = folder.read_checked(CHECKPOINT, &file_name(CHECKPOINT, generation))?;
        // It was complete before it was renamed, so it cannot be torn.
        match frames::read_at(&file.bytes, file.start, file.number) {
            FrameRead::Frame { payload, end } if end == file.bytes.len() => {
                let known = memory.read_durable(payload);
                known.map_err(|error| undecodable(&file.path, file.start, &error))?;
            }
            _ => return Err(file.damaged("the checkpoint is broken")),
        }
        read.sequence = file.number;
        read.checkpoint_length = file.bytes.len() as u64;
        read.checkpoint_bulk = bulk_position();
    }
    let file = folder.read_checked(JOURNAL, &file_name(JOURNAL, generation))?;
    let (found, expected) = (file.number, read.sequence);
    if found != expected {
        return Err(file.damaged(&format!("it begins at frame {found}, not at {expected}")));
    }
    let (mut last, mut at) = (file.start, file.start);
    loop {
        match frames::read_at(&file.bytes, at, read.sequence) {
            FrameRead::Frame { payload, end } => {
                let known = memory.read_persists(payload);
                known.map_err(|error| undecodable(&file.path, at, &error))?;
                read.sequence += 1;
                read.frames += 1;
                (last, at) = (at, end);
            }
            FrameRead::End | FrameRead::Torn => break,
            FrameRead::Damaged(why) => return Err(JournalError::damaged(&file.path, at, &why)),
        }
    }
    (read.start, read.end) = (file.start as u64, at as u64);
    read.torn_bytes = (file.bytes.len() - at) as u64;
    read.last_frame = file.bytes[last..at].to_vec();
    Ok(read)
}

#[derive(Debug, Default)]
pub(super) struct FolderListing {
    /// The kind and generation of each complete file.
    numbered: Vec<(&'static str, u64)>,
    /// Incomplete files.
    temporary: Vec<String>,
    has_incarnation: bool,
}

impl FolderListing {
    /// A folder with other files is not a data folder, and must not be changed. The error calls it
    /// `path`.
    pub(super) fn list(folder: &DataFolder, path: &Path) -> Result<Self, JournalError> {
        let mut found = FolderListing::default();
        for name in folder.names()? {
            let whole = name.strip_suffix(TEMPORARY).unwrap_or(&name);
            let numbered = [JOURNAL, CHECKPOINT, BULK].into_iter().find_map(|kind| {
                let number = whole.strip_prefix(kind)?.strip_prefix('-')?;
                Some((kind, number.parse().ok()?))
            });
            match numbered {
                None if whole != INCARNATION => {
                    let file = folder.path(&name);
                    let found = format!("`{}`, which is not a file of a node", file.display());
                    return Err(JournalError::foreign(path, found));
                }
                _ if whole != name => found.temporary.push(name),
                Some(numbered) => found.numbered.push(numbered),
                None => found.has_incarnation = true,
            }
        }
        Ok(found)
    }

    pub(super) fn generations(&self, kind: &'static str) -> impl Iterator<Item = u64> {
        let files = self.numbered.iter().filter(move |file| file.0 == kind);
        files.map(|(_, generation)| *generation)
    }

    /// The valid generation: that of the newest checkpoint, or the first.
    pub(super) fn newest(&self) -> u64 {
        self.generations(CHECKPOINT).max().unwrap_or(0)
    }

    /// Journals without a checkpoint must be empty. Otherwise, their checkpoint was lost.
    pub(super) fn check_unfinished(&self, folder: &DataFolder) -> Result<(), JournalError> {
        for generation in self.generations(JOURNAL).filter(|g| *g > self.newest()) {
            let file = folder.read_checked(JOURNAL, &file_name(JOURNAL, generation))?;
            if file.start != file.bytes.len() {
                return Err(file.damaged("the checkpoint that it continues is missing"));
            }
        }
        Ok(())
    }

    pub(super) fn stale_files(&self) -> impl Iterator<Item = String> {
        let others = self.numbered.iter().filter(|(_, g)| *g != self.newest());
        let named = others.map(|(kind, g)| file_name(kind, *g));
        named.chain(self.temporary.iter().cloned())
    }

    pub(super) fn read_incarnation(
        &self,
        folder: &DataFolder,
    ) -> Result<Option<u64>, JournalError> {
        if !self.has_incarnation {
            return Ok(None);
        }
        let file = folder.read_checked(INCARNATION, INCARNATION)?;
        match file.start == file.bytes.len() {
            true => Ok(Some(file.number)),
            false => Err(file.damaged("it has more bytes than were written")),
        }
    }
}

fn undecodable(path: &Path, offset: usize, error: &postcard::Error) -> JournalError {
    let why = format!("the checksum is correct, but the content is unknown: {error}");
    JournalError::damaged(path, offset, &why)
}
