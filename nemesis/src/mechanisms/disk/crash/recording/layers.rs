//! Adds the files that an overlay has copied from an image into a data folder.
//!
//! No call creates such a copy. A program cannot tell the copy from the original, so the recording
//! treats it as present from the beginning.
//!
//! An *account* is the recording of one running node, reduced to its unsynced changes. It does the
//! same with every file that comes from outside its node.

use std::fs;
use std::path::Path;

use super::Recording;
use crate::container_paths::LAYERS;
use crate::disk::container::is_layered;
use crate::disk::crash::image::{InodeId, is_kept_at};

impl Recording {
    /// Adds a path in a layer, and the folders above it, as far as they exist and are unknown.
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

    /// Adds every unknown file in the layers of all nodes, such as the copies that a `chown`
    /// causes.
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

    /// Returns the entry of `folder` for `path`. If only the real folder has it, first adds it to
    /// both of the recording's copies of the disk, `first` and `latest`.
    fn find_or_adopt(&mut self, folder: InodeId, path: &Path) -> Option<InodeId> {
        let name = path.file_name()?;
        if let Some(id) = self.latest.inodes[folder].entries.get(name) {
            return Some(*id);
        }
        // Skip a path that does not exist, and sockets and pipes.
        if !is_kept_at(path) {
            return None;
        }

        // The program that put the file there may have synced it, so a power loss must not remove
        // it. That could happen if an unsynced step has changed the folder or its name, so count
        // the folder as synced.
        if self.is_account() && self.find_renamed_files().contains(&folder) {
            self.sync_files([folder]);
        }

        let imported = self.latest.import(path);
        self.first.inodes.copy_new(&self.latest.inodes);

        let id = imported.ok()?;
        for image in [&mut self.first, &mut self.latest] {
            let entries = &mut image.inodes[folder].entries;
            entries.entry(name.to_owned()).or_insert(id);
        }
        Some(id)
    }
}
