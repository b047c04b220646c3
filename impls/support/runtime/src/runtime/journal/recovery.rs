//! Reads a server's data folder without changing it, and rebuilds the durable state from it. That
//! happens at a start, and to write a checkpoint.
//!
//! The number in a file's name is its *generation*. This folder was left by a crash during a
//! checkpoint:
//!
//! ```text
//!   checkpoint-0007  bulk-0007   the state so far; read first
//!   journal-0008     bulk-0008   records since then; closed when the new checkpoint began
//!                    bulk-0009   stale: its checkpoint-0009 was never completed
//!   journal-0010     bulk-0010   the current records; only this one may end in a torn write
//!   incarnation                  the number of the node's starts
//! ```
//!
//! A journal is a series of *frames*: batches of records, each with a checksum and a sequence
//! number. Data that a node can afford to lose is kept in the `bulk` file of the same generation,
//! and a record has only its position. serde cannot pass that file to the decoder of a record. So
//! `read_bulk` puts it into a thread-local variable while its closure runs, and `bulk_position`
//! says how far the decoding has read in it.
//!
//! In *layout 1*, the format of earlier releases, a checkpoint and the journal after it have the
//! same generation.

use std::path::Path;

use super::folder::{DataFolder, TEMPORARY};
use super::frames::{self, FrameRead};
use super::side_file::SideFile;
use super::{
    BULK, CHECKPOINT, FOLDERS, INCARNATION, JOURNAL, JournalError, MARKS, MEMBERS, SETTINGS,
    file_name,
};
use crate::side_file::{bulk_position, read_bulk};
use crate::untyped::DynDurable;

/// The result of reading the newest checkpoint and the journals after it.
#[derive(Default)]
pub(super) struct FolderScan {
    /// The bytes of the checkpoint, with its bulk data. From this and `journals_length`, the node
    /// decides when its next checkpoint is due.
    pub(super) checkpoint_length: u64,
    /// The bytes of all journals, with their bulk data.
    pub(super) journals_length: u64,
    /// The sequence number of the next frame.
    pub(super) sequence: u64,
    /// The number of frames that were read from the journals.
    pub(super) frames: u64,
    /// The end of the newest journal, at which the node continues to write.
    pub(super) last: JournalEnd,
}

/// The end of a journal.
#[derive(Default)]
pub(super) struct JournalEnd {
    pub(super) generation: u64,
    /// The position at which the journal's complete frames end.
    pub(super) end: u64,
    /// The number of bytes after `end`, which an interrupted write has left.
    pub(super) torn_bytes: u64,
    /// The bytes of the last complete frame. A start writes them again, in case their sync had
    /// failed.
    pub(super) last_frame: Vec<u8>,
    pub(super) bulk_length: u64,
}

/// Reads the newest checkpoint and the journals after it into `durable`, which must be empty.
pub(super) fn read_folder(
    folder: &DataFolder,
    listing: &FolderListing,
    durable: &mut dyn DynDurable,
) -> Result<FolderScan, JournalError> {
    let mut scan = FolderScan {
        sequence: 1,
        ..FolderScan::default()
    };

    let checkpoint = listing.newest_checkpoint();
    let mut checkpoint_bulk = 0;
    // Generation 0 means that there is no checkpoint yet.
    if checkpoint > 0 {
        let bulk = SideFile::read(folder, listing, checkpoint)?;
        checkpoint_bulk = read_bulk(bulk, || {
            read_checkpoint(folder, checkpoint, durable, &mut scan)
        })?;
    }

    let journals = listing.current_journals();
    let Some(&newest) = journals.last() else {
        // For the error, name the journal that the current layout would have.
        let path = folder.path(&file_name(JOURNAL, checkpoint + 1));
        return Err(JournalError::damaged(
            &path,
            0,
            "the journal after the checkpoint is missing",
        ));
    };
    for generation in journals {
        let bulk = SideFile::read(folder, listing, generation)?;
        let bulk_length = bulk.len() as u64;
        let end = read_bulk(bulk, || {
            read_journal(folder, generation, durable, &mut scan)
        })?;
        // Only the last journal can have been interrupted by a crash.
        if generation != newest && end.torn_bytes > 0 {
            let path = folder.path(&file_name(JOURNAL, generation));
            let why = "its last frame is incomplete, but another journal follows";
            return Err(JournalError::damaged(&path, end.end as usize, why));
        }

        // In layout 1, a checkpoint shares its bulk file with its journal, so count those bytes
        // once.
        let shared = if generation == checkpoint {
            checkpoint_bulk
        } else {
            0
        };
        scan.journals_length += bulk_length.saturating_sub(shared);
        scan.last = JournalEnd { bulk_length, ..end };
    }
    Ok(scan)
}

/// Reads a checkpoint into `durable`. Returns the length of its bulk data.
fn read_checkpoint(
    folder: &DataFolder,
    generation: u64,
    durable: &mut dyn DynDurable,
    scan: &mut FolderScan,
) -> Result<u64, JournalError> {
    let file = folder.read_checked(CHECKPOINT, &file_name(CHECKPOINT, generation))?;
    let decoded = durable.read_durable(file.only_frame()?);
    decoded.map_err(|error| undecodable(&file.path, file.start, &error))?;

    // The number in a checkpoint's header is the sequence number of the next frame.
    scan.sequence = file.number;
    scan.checkpoint_length = file.bytes.len() as u64 + bulk_position();
    Ok(bulk_position())
}

/// Applies the frames of one journal file to `durable`, up to its end or a torn write.
fn read_journal(
    folder: &DataFolder,
    generation: u64,
    durable: &mut dyn DynDurable,
    scan: &mut FolderScan,
) -> Result<JournalEnd, JournalError> {
    let file = folder.read_checked(JOURNAL, &file_name(JOURNAL, generation))?;
    let (found, expected) = (file.number, scan.sequence);
    if found != expected {
        let why =
            format!("it begins at frame {found}, not at {expected}: the file before it is missing");
        return Err(file.damaged(&why));
    }

    let (mut last_frame_at, mut at) = (file.start, file.start);
    loop {
        match frames::read_at(&file.bytes, at, scan.sequence) {
            FrameRead::Frame { payload, end } => {
                let decoded = durable.read_persists(payload);
                decoded.map_err(|error| undecodable(&file.path, at, &error))?;
                scan.sequence += 1;
                scan.frames += 1;
                (last_frame_at, at) = (at, end);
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
        last_frame: file.bytes[last_frame_at..at].to_vec(),
        // The caller fills this in.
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
    /// Lists the folder. Fails if it has an unknown file, because it is then not a data folder, and
    /// must not be changed. `path` is the folder's name for that error.
    pub(super) fn list(folder: &DataFolder, path: &Path) -> Result<Self, JournalError> {
        let mut listing = FolderListing::default();
        for name in folder.names()? {
            let final_name = name.strip_suffix(TEMPORARY).unwrap_or(&name);
            let numbered = [JOURNAL, CHECKPOINT, BULK].into_iter().find_map(|kind| {
                let number = final_name.strip_prefix(kind)?.strip_prefix('-')?;
                Some((kind, number.parse().ok()?))
            });
            match numbered {
                None if ![INCARNATION, MEMBERS, FOLDERS, MARKS, SETTINGS].contains(&final_name) => {
                    let file = folder.path(&name);
                    let found = format!("`{}`, which is not a file of a node", file.display());
                    return Err(JournalError::foreign(path, found));
                }
                _ if final_name != name => listing.temporary.push(name),
                Some(numbered) => listing.numbered.push(numbered),
                None => listing.has_incarnation |= final_name == INCARNATION,
            }
        }
        Ok(listing)
    }

    pub(super) fn generations(&self, kind: &'static str) -> impl Iterator<Item = u64> {
        let files = self
            .numbered
            .iter()
            .filter(move |(file_kind, _)| *file_kind == kind);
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
        let checkpoint = self.newest_checkpoint();
        let mut current = Vec::from_iter(self.generations(JOURNAL).filter(|it| *it >= checkpoint));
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
        let checkpoint = self.newest_checkpoint();
        // A checkpoint writes its bulk file first, and its own file last. So a later generation
        // without a journal is the bulk file of a checkpoint that was never completed.
        let is_stale = move |generation: u64| {
            generation < checkpoint || (generation > checkpoint && !self.has(JOURNAL, generation))
        };
        let stale = self
            .numbered
            .iter()
            .filter(move |(_, generation)| is_stale(*generation));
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
        // The file is only a header, whose number is the incarnation.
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
