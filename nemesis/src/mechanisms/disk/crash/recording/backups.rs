//! Saves the pages that a node's system call is about to destroy, so that the fault `power-loss`
//! can restore them.
//!
//! A run's undo log has two in-memory copies of the data folder: `first` is the disk, and `latest`
//! has the unsynced changes too. Both begin without any pages. Before a write to page 2 of `db`,
//! for example, `back_up` reads that page into both copies. The write then changes only `latest`.
//!
//! | the node's call | before it | as it is recorded |
//! |---|---|---|
//! | a write | `refresh`, then `back_up` | `mark_dirty` for each page |
//! | a truncation | `back_up_from` the new size | `mark_dirty` for the last page |
//! | a deletion, or a rename over a file | `back_up_from` offset 0 | |
//!
//! A change that cannot be backed up *counts as synced*, so a power loss keeps it. The full
//! recording of `tribunal crashes` has all pages anyway, and these methods do nothing there.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::Recording;
use super::undo_log::READ_MAX;
use crate::disk::calls::PAGE;
use crate::disk::crash::image::{InodeId, Page, read_pages};

/// Returns whether the part of a file after `from` is small enough to read at once. Holes cost
/// nothing.
pub(super) fn is_small(file: &File, from: u64) -> bool {
    let about = file.metadata();
    about.is_ok_and(|it| it.len().saturating_sub(from).min(it.blocks() * 512) <= READ_MAX)
}

impl Recording {
    /// Catches up with changes to a file that no call has shown, before a call changes the file.
    pub(crate) fn refresh(&mut self, id: InodeId, path: &Path) {
        let Some(undo_log) = &mut self.undo_log else {
            return;
        };
        // This is the first call that changes the file. Its size is from when the log was opened,
        // and another program may have changed it since. An entry without pages notes that the log
        // follows the size from here on.
        if !undo_log.backed_up.contains_key(&id)
            && let Ok(about) = fs::metadata(path)
        {
            undo_log.backed_up.insert(id, BTreeSet::new());
            self.first.inodes[id].size = about.len();
            self.latest.inodes[id].size = about.len();
        }
        // A *watched* file, such as a mapped one, also changes through memory.
        self.compare_if_watched(id);
    }

    /// Backs up the pages that contain `bytes`, unless that was done before. Pages of zeros are
    /// left out, because both copies read a missing page as zeros.
    pub(crate) fn back_up(&mut self, id: InodeId, path: &Path, bytes: Range<u64>) {
        let end = bytes.end.min(self.size(id));
        let Some(undo_log) = &mut self.undo_log else {
            return;
        };
        let backed_up = undo_log.backed_up.entry(id).or_default();
        let numbers = bytes.start / PAGE..end.div_ceil(PAGE);
        if numbers.clone().all(|number| backed_up.contains(&number)) {
            return;
        }

        let Ok(pages) = File::open(path).and_then(|file| read_pages(&file, numbers)) else {
            undo_log.without_backup.push(id);
            // As with a file that changed without a recorded call, a power loss cannot test this
            // one, and must say so. `path` may be a descriptor's link in `/proc`, so note the
            // file's real name.
            self.unexplained_file = Some(fs::read_link(path).unwrap_or(path.to_owned()));
            return;
        };
        for (number, bytes) in pages {
            if backed_up.insert(number) {
                let page = Page::new(&bytes);
                self.first.inodes[id].pages.insert(number, page.clone());
                self.latest.inodes[id].pages.insert(number, page);
                undo_log.pages_held += 1;
            }
        }
    }

    /// Backs up the data from `offset` on, which a call is about to cut off or delete. If there is
    /// too much, the call counts as synced.
    pub(crate) fn back_up_from(&mut self, id: InodeId, path: &Path, offset: u64) {
        // A symbolic link has a `target`, and no pages to back up.
        if !self.is_undo_log() || self.latest.inodes[id].target.is_some() {
            return;
        }
        // Note the metadata now, because a deleted file must get that back if the deletion is
        // lost.
        if !path.is_symlink() {
            self.copy_metadata(id, path);
        }

        // A watched file that is too large to compare has changes that no step describes.
        let is_comparable = self.watched.get(&id).is_none_or(|it| it.is_comparable);
        // A folder can be restored only if it is empty.
        let mut can_back_up = self.latest.inodes[id].entries.is_empty();
        if path.is_file() {
            self.refresh(id, path);
            can_back_up =
                is_comparable && File::open(path).is_ok_and(|file| is_small(&file, offset));
        }

        if can_back_up {
            self.back_up(id, path, offset..u64::MAX);
        } else {
            self.undo_log().without_backup.push(id);
        }
    }

    /// Notes that a call changes the page with this number. Returns whether a failed sync had
    /// dropped the page, which can now reach the disk again.
    pub(super) fn mark_dirty(&mut self, id: InodeId, number: u64) -> bool {
        let Some(undo_log) = &mut self.undo_log else {
            return false;
        };
        // `back_up` has left the page out if it was all zeros. Mark it as backed up all the same,
        // or a later backup would take the new content for the old.
        undo_log.backed_up.entry(id).or_default().insert(number);
        undo_log.dropped.remove(&(id, number))
    }
}
