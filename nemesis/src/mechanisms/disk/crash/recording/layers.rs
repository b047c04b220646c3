//! Adds files to a recording that have appeared in a data folder without any recorded call.
//!
//! A `Recording` lists the system calls with which nodes change their files, to work out what a
//! power loss can undo. It keeps two in-memory trees of the data folders: `first` from before those
//! calls, and `latest` from after them. It must know a file before it can record a change to it.
//!
//! A container's files are an overlay file system, whose upper layer is in the data folder, under
//! `LAYERS`. When the container first changes a file of its image, the kernel copies that file into
//! the upper layer. No call of the node shows that. A program cannot tell the copy from the
//! original, so the recording *adopts* it: adds it to both trees, as if it had always been there.
//!
//! There are two kinds of recording:
//!
//! - That of `tribunal crashes` adopts only the kernel's copies.
//! - That of `tribunal run` is an undo log for the fault `power-loss`. It also adopts any other
//!   unknown file in the data folder, such as one that another program has put there.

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
        let Some(relative_path) = self.name_of(node, path) else {
            return;
        };
        let adopts_any_file = self.is_undo_log();
        if !adopts_any_file && !is_layered(relative_path) {
            return;
        }

        // Descend from the data folder, both on the real disk and in the tree `latest`.
        let mut real_path = self.folders[node].clone();
        let mut folder = Some(self.latest.roots[node]);
        for part in relative_path {
            real_path.push(part);
            folder = folder.and_then(|folder| self.find_or_adopt(folder, &real_path));
        }
    }

    /// Searches the data folders of all nodes for files to adopt, before the recording is compared
    /// with the real files. One `chown` in a container can have caused many copies.
    pub(crate) fn adopt_all_copies(&mut self) {
        for node in 0..self.folders.len() {
            let mut top = self.folders[node].clone();
            let adopts_any_file = self.is_undo_log();
            if !adopts_any_file {
                top.push(LAYERS);
            }

            let mut to_visit = vec![top];
            while let Some(path) = to_visit.pop() {
                self.adopt_copies(node, &path);
                if !path.is_symlink() {
                    let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                    to_visit.extend(entries.map(|entry| entry.path()));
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

        // In a run, the file may come from another program, which may have synced it. So a
        // simulated power loss must not remove it. But the power loss could undo the node's
        // unsynced creation or rename of the folder, or a change to its entries, and take the file
        // with it. To prevent that, count those changes as synced.
        if self.is_undo_log() && self.files_with_unsynced_names().contains(&folder) {
            self.count_as_synced([folder]);
        }

        // Both trees must number their files alike. Even a failed import may have added some
        // files, so copy them to `first` before checking the result.
        let imported = self.latest.import(path);
        self.first.inodes.copy_new(&self.latest.inodes);

        let id = imported.ok()?;
        for tree in [&mut self.first, &mut self.latest] {
            let entries = &mut tree.inodes[folder].entries;
            entries.entry(name.to_owned()).or_insert(id);
        }
        Some(id)
    }
}
