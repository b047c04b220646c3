//! Reads a data folder without changing it: at a start, and for a checkpoint.
//!
//! A *frame* is a batch of records with a checksum and a sequence number. A *generation* is the
//! number in a file's name. *Bulk data* is kept in a side file, where it may be damaged. The
//! *incarnation* counts the node's starts. *Layout 1* is the file format of earlier releases.

use std::path::Path;

use super::folder::{DataFolder, TEMPORARY};
use super::frames::{self, FrameRead};
use super::side_file::SideFile;
use super::{
    BULK, CHECKPOINT, FOLDERS, INCARNATION, JOURNAL, JournalError, MEMBERS, SETTINGS, file_name,
};
use crate::side_file::{bulk_position, read_bulk};
use crate::untyped::DynDurable;

/// The result of reading the newest checkpoint and the journals after it.
#[derive(Default)]
pub(super) struct FolderScan {
    /// The length of the checkpoint. Like `journals_length`, it includes the bulk data.
    pub(super) checkpoint_length: u64,
    pub(super) journals_length: u64,
    /// The number of the next frame.
    pub(super) sequence: u64,
    pub(super) frames: u64,
    pub(super) last: JournalEnd,
}

/// The end of a journal.
#[derive(Default)]
pub(super) struct JournalEnd {
    pub(super) generation: u64,
    /// The position at which the journal's complete frames end.
    pub(super) end: u64,
    pub(super) torn_bytes: u64,
    /// The bytes of the last complete frame. A start writes them again, in case their sync had
    /// failed.
    pub(super) last_frame: Vec<u8>,
    pub(super) bulk_length: u64,
}

/// Reads the files of a listing into an empty state.
pub(super) fn read_folder(
    folder: &DataFolder,
    listing: &FolderListing,
    memory: &mut dyn DynDurable,
) -> Result<FolderScan, JournalError> {
    let mut scan = FolderScan {
        sequence: 1,
        ..FolderScan::default()
    };

    let first = listing.newest_checkpoint();
    let mut checkpoint_bulk = 0;
    if first > 0 {
        let bulk = SideFile::read(folder, listing, first)?;
        checkpoint_bulk = read_bulk(bulk, || read_checkpoint(folder, first, memory, &mut scan))?;
    }

    let journals = listing.current_journals();
    let Some(&last) = journals.last() else {
        // Name the journal that should follow. Only in layout 1 does it share the checkpoint's
        // number.
        let path = folder.path(&file_name(JOURNAL, first + 1));
        return Err(JournalError::damaged(
            &path,
            0,
            "the journal after the checkpoint is missing",
        ));
    };
    for generation in journals {
        let bulk = SideFile::read(folder, listing, generation)?;
        let bulk_length = bulk.len() as u64;
        let end = read_bulk(bulk, || read_journal(folder, generation, memory, &mut scan))?;
        // Only the last journal can have been interrupted by a crash.
        if generation != last && end.torn_bytes > 0 {
            let path = folder.path(&file_name(JOURNAL, generation));
            let why = "its last frame is incomplete, but another journal follows";
            return Err(JournalError::damaged(&path, end.end as usize, why));
        }

        // In layout 1, a checkpoint shares its bulk file with its journal, so count those bytes
        // once.
        let shared = if generation == first {
            checkpoint_bulk
        } else {
            0
        };
        scan.journals_length += bulk_length.saturating_sub(shared);
        scan.last = JournalEnd { bulk_length, ..end };
    }
    Ok(scan)
}

/// Reads a checkpoint into `memory`. Returns the length of its bulk data.
fn read_checkpoint(
    folder: &DataFolder,
    generation: u64,
    memory: &mut dyn DynDurable,
    scan: &mut FolderScan,
) -> Result<u64, JournalError> {
    let file = folder.read_checked(CHECKPOINT, &file_name(CHECKPOINT, generation))?;
    // This fails if the content is in an unknown format.
    let known = memory.read_durable(file.only_frame()?);
    known.map_err(|error| undecodable(&file.path, file.start, &error))?;

    // The number in a checkpoint's header is the sequence number of the next frame.
    scan.sequence = file.number;
    scan.checkpoint_length = file.bytes.len() as u64 + bulk_position();
    Ok(bulk_position())
}

/// Applies the frames of one journal file to `memory`, up to its end or a torn write.
fn read_journal(
    folder: &DataFolder,
    generation: u64,
    memory: &mut dyn DynDurable,
    scan: &mut FolderScan,
) -> Result<JournalEnd, JournalError> {
    let file = folder.read_checked(JOURNAL, &file_name(JOURNAL, generation))?;
    let (found, expected) = (file.number, scan.sequence);
    if found != expected {
        let why =
            format!("it begins at frame {found}, not at {expected}: the file before it is missing");
        return Err(file.damaged(&why));
    }

    let (mut last, mut at) = (file.start, file.start);
    loop {
        match frames::read_at(&file.bytes, at, scan.sequence) {
            FrameRead::Frame { payload, end } => {
                let known = memory.read_persists(payload);
                known.map_err(|error| undecodable(&file.path, at, &error))?;
                scan.sequence += 1;
                scan.frames += 1;
                (last, at) = (at, end);
            }
            FrameRead::End | FrameRead::Torn => break,
            FrameRead::Damaged(why) => return Err(JournalError::damaged(&file.path, at, &why)),
        }
    }

    scan.journals_length += (at - file.start) as u64;
    Ok(JournalEnd {
        generation,
        end: at as u64,
        torn_bytes: (file.bytes.len() - at) as u64,
        last_frame: file.bytes[last..at].to_vec(),
        bulk_length: 0,
    })
}

/// The files of a data folder, by kind.
#[derive(Debug, Default)]
pub(super) struct FolderListing {
    /// The kind and generation of each complete file.
    numbered: Vec<(&'static str, u64)>,
    /// Incomplete files.
    temporary: Vec<String>,
    has_incarnation: bool,
}

impl FolderListing {
    /// Lists the folder. A folder with unknown files is not a data folder, and must not be changed;
    /// the error then calls it `path`.
    pub(super) fn list(folder: &DataFolder, path: &Path) -> Result<Self, JournalError> {
        let mut found = FolderListing::default();
        for name in folder.names()? {
            let whole = name.strip_suffix(TEMPORARY).unwrap_or(&name);
            let numbered = [JOURNAL, CHECKPOINT, BULK].into_iter().find_map(|kind| {
                let number = whole.strip_prefix(kind)?.strip_prefix('-')?;
                Some((kind, number.parse().ok()?))
            });
            match numbered {
                None if ![INCARNATION, MEMBERS, FOLDERS, SETTINGS].contains(&whole) => {
                    let file = folder.path(&name);
                    let found = format!("`{}`, which is not a file of a node", file.display());
                    return Err(JournalError::foreign(path, found));
                }
                _ if whole != name => found.temporary.push(name),
                Some(numbered) => found.numbered.push(numbered),
                None => found.has_incarnation |= whole == INCARNATION,
            }
        }
        Ok(found)
    }

    pub(super) fn generations(&self, kind: &'static str) -> impl Iterator<Item = u64> {
        let files = self.numbered.iter().filter(move |file| file.0 == kind);
        files.map(|(_, generation)| *generation)
    }

    pub(super) fn has(&self, kind: &'static str, generation: u64) -> bool {
        self.numbered.contains(&(kind, generation))
    }

    /// The number of the newest checkpoint; 0 if there is none.
    pub(super) fn newest_checkpoint(&self) -> u64 {
        self.generations(CHECKPOINT).max().unwrap_or(0)
    }

    /// Returns the numbers of the journals from the newest checkpoint on, in order.
    fn current_journals(&self) -> Vec<u64> {
        let first = self.newest_checkpoint();
        let mut current = Vec::from_iter(self.generations(JOURNAL).filter(|it| *it >= first));
        current.sort_unstable();
        current
    }

    /// The names of all complete files with a number.
    pub(super) fn numbered_files(&self) -> impl Iterator<Item = String> {
        let files = self.numbered.iter();
        files.map(|(kind, generation)| file_name(kind, *generation))
    }

    /// Returns the files that a checkpoint has replaced, and those of a checkpoint that was never
    /// completed.
    pub(super) fn stale_files(&self) -> impl Iterator<Item = String> {
        let first = self.newest_checkpoint();
        // A later number without a journal belongs to an unfinished checkpoint.
        let is_stale = move |generation: u64| {
            generation < first || (generation > first && !self.has(JOURNAL, generation))
        };
        let stale = self.numbered.iter().filter(move |file| is_stale(file.1));
        let named = stale.map(|(kind, generation)| file_name(kind, *generation));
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
