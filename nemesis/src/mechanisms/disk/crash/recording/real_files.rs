//! Checks the undo log of a dead node against its real files, before a power loss or a restart.
//!
//! The undo log has the node's unsynced changes, the *steps*, and `latest`, an in-memory image of
//! the data folder after them. The real files can differ from that image for three reasons:
//!
//! - A *watched* file, such as a mapped one, changes without any call.
//! - Some calls are recorded before they run. Such a call may have failed, or a kill came first.
//! - Another program has changed the folder.
//!
//! The first kind of difference becomes steps. Any other file that differs cannot be restored, so
//! it *counts as synced*: a power loss leaves it as it is.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::Recording;
use super::undo_log::ONLY_NODE;
use crate::disk::calls::{EMPTY, PAGE};
use crate::disk::crash::image::InodeId;

impl Recording {
    /// Catches up with the changes to the real files that no call of the dead node has shown.
    pub(super) fn compare_with_files(&mut self) {
        if self.is_idle() {
            return;
        }

        // Record the last changes of the watched files.
        self.compare_watched();
        for id in Vec::from_iter(self.watched.keys().copied()) {
            self.unwatch(id);
        }

        // Drop the steps that are already durable.
        self.write_back();
        // Add the files that the undo log does not know, such as those of another program.
        self.adopt_all_copies();

        // The node may have only created a file, which another program then filled. Undoing that
        // creation would destroy the other program's data. So compare the size of each file whose
        // name is not durable. An entry in `backed_up` asks for that, even without any pages.
        for id in self.files_with_unsynced_names() {
            self.undo_log().backed_up.entry(id).or_default();
        }

        // A step can only be undone if it was the last change to its file. So a file that differs
        // from the recording counts as synced. The reversed list has each folder after its content.
        for (path, id) in self.latest.list(&self.folders).into_iter().rev() {
            self.copy_metadata(id, &path);
            if path.symlink_metadata().is_err() {
                self.forget_missing(id, &path);
            } else if !self.has_content_of(id, &path).unwrap_or(false) {
                // The whole file counts as synced, even pages that a failed sync has dropped.
                self.undo_log().dropped.retain(|(file, _)| *file != id);
                self.count_as_synced([id]);
                self.unexplained_file = Some(path);
            }
        }
    }

    /// Removes the name of a recorded file that does not exist. Either a kill came before its
    /// creation, or another program has deleted it.
    fn forget_missing(&mut self, id: InodeId, path: &Path) {
        // Every step belongs to a call, so record the removal as a call of the harness.
        self.begin_own_call();
        self.set_names(ONLY_NODE, &[(path, None)]);
        // A file with content was certainly created, so another program has deleted it. Its content
        // is gone, so the deletion must not be undone.
        if self.size(id) > 0 {
            self.count_as_synced([id]);
        }
    }

    /// Returns whether the real file matches the recording in its size, and in the pages that the
    /// undo log has saved. A file without an entry in `backed_up` always matches, and so does
    /// anything but a regular file.
    fn has_content_of(&mut self, id: InodeId, path: &Path) -> io::Result<bool> {
        let Some(backed_up) = self.undo_log().backed_up.get(&id).cloned() else {
            return Ok(true);
        };
        if !path.symlink_metadata()?.is_file() {
            return Ok(true);
        }

        let (file, inode) = (File::open(path)?, &self.latest.inodes[id]);
        for number in backed_up {
            let mut page = EMPTY;
            file.read_at(&mut page, number * PAGE)?;
            if page != inode.page(number) {
                return Ok(false);
            }
        }
        Ok(file.metadata()?.len() == inode.size)
    }
}
