//! Adds files to a recording that have appeared in a data folder without any recorded call.
//!
//! A `Recording` lists the system calls with which nodes change their files, to work out what a
//! power loss can undo. It keeps two in-memory copies of the data folders: `first` from before
//! those calls, and `latest` from after them. It must know a file before it can record a change to
//! it.
//!
//! A container's files are an overlay, whose upper layer is in the data folder, under `LAYERS`.
//! When the container first changes a file of its image, the kernel copies that file into the upper
//! layer. No call of the node shows that. A program cannot tell the copy from the original, so the
//! recording *adopts* it: adds it to `first` and `latest`, as if it had always been there.
//!
//! `tribunal crashes` adopts only such copies. The recording of a run, called an *account*, also
//! adopts any other unknown file in the data folder, such as one that another program has put
//! there.

use std::fs;
use std::path::Path;

use super::Recording;
use crate::container_paths::LAYERS;
use crate::disk::container::is_layered;
use crate::disk::crash::image::{InodeId, is_kept_at};

impl Recording {
    /// Adopts a path and the folders above it, as far as they exist and are unknown. `node` is the
    /// position of the node in the recording.
    pub(crate) fn adopt_copies(&mut self, node: usize, path: &Path) {
        let Some(name) = self.name_of(node, path) else {
            return;
        };
        if !self.is_account() && !is_layered(name) {
            return;
        }

        let mut place = self.folders[node].clone();
        let mut folder = Some(self.latest.roots[node]);
        for part in name {
            place.push(part);
            folder = folder.and_then(|folder| self.find_or_adopt(folder, &place));
        }
    }

    /// Adopts all unknown files of all nodes. A `chown` in a container can cause many copies.
    pub(crate) fn adopt_all_copies(&mut self) {
        for node in 0..self.folders.len() {
            let mut left = vec![self.folders[node].clone()];
            if !self.is_account() {
                left[0].push(LAYERS);
            }
            while let Some(path) = left.pop() {
                self.adopt_copies(node, &path);
                if !path.is_symlink() {
                    let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                    left.extend(entries.map(|entry| entry.path()));
                }
            }
        }
    }

    /// Returns the entry of `folder` for `path`. If only the real folder has it, adopts it first.
    fn find_or_adopt(&mut self, folder: InodeId, path: &Path) -> Option<InodeId> {
        let name = path.file_name()?;
        if let Some(id) = self.latest.inodes[folder].entries.get(name) {
            return Some(*id);
        }
        // Skip a path that does not exist, and sockets and pipes.
        if !is_kept_at(path) {
            return None;
        }

        // Only an account adopts the files of other programs. Such a program may have synced its
        // file, so a power loss must not remove it. That could happen if it undid an unsynced
        // change to the folder's entries, or to the folder's own name. So count those changes as
        // synced.
        if self.is_account() && self.files_with_unsynced_names().contains(&folder) {
            self.count_as_synced([folder]);
        }

        // Both copies must number their files alike. Even a failed import may have added some
        // files, so copy them to `first` before checking the result.
        let imported = self.latest.import(path);
        self.first.inodes.copy_new(&self.latest.inodes);

        let id = imported.ok()?;
        for copy in [&mut self.first, &mut self.latest] {
            let entries = &mut copy.inodes[folder].entries;
            entries.entry(name.to_owned()).or_insert(id);
        }
        Some(id)
    }
}
