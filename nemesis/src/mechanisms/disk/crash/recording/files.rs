//! Finds the recorded file that a node's system call concerns, and adds new files to a `Recording`.
//!
//! A recording has two in-memory images of the data folders: `first` from before its calls, and
//! `latest` from after them. A file has the same `InodeId` in both. A call may refer to it by a
//! path (`find`), a descriptor (`find_open`) or a mapping (`find_mapped`).
//!
//! A file whose content no recorded call has written is *unexplained*. The recording is then
//! incomplete, and notes that for the report.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::Recording;
use crate::disk::calls::{FileId, OpenFile};
use crate::disk::crash::image::{Inode, InodeId, Owner};
use crate::disk::crash::times::Times;

impl Recording {
    /// Returns a path relative to the data folder of a node, or `None` if it is outside that
    /// folder.
    pub(crate) fn name_of<'a>(&self, node: usize, path: &'a Path) -> Option<&'a Path> {
        path.strip_prefix(self.folders.get(node)?).ok()
    }

    /// Returns the recorded file or folder that a path names now.
    pub(crate) fn find(&self, node: usize, path: &Path) -> Option<InodeId> {
        let relative = self.name_of(node, path)?;
        let mut id = *self.latest.roots.get(node)?;
        for name in relative {
            id = *self.latest.inodes[id].entries.get(name)?;
        }
        Some(id)
    }

    /// Returns the recorded file behind a descriptor. Adds the file if it is in the data folder and
    /// has no name yet.
    pub(crate) fn find_open(&mut self, node: usize, file: OpenFile) -> Option<InodeId> {
        if self.is_idle() {
            return None;
        }
        let path = file.path()?;
        let named = self.find(node, &path).or_else(|| {
            // A container's overlay may have copied the file from the image, which no call shows.
            self.adopt_copies(node, &path);
            self.find(node, &path)
        });
        if named.is_some() {
            return named;
        }
        let about = file.metadata()?;
        let identity = FileId::of(&about);
        if let Some(id) = self.by_identity.get(&identity) {
            return Some(*id);
        }

        // A file opened with `O_TMPFILE` cannot be seen in the call that opens it, so add it on its
        // first use.
        self.name_of(node, &path)?;
        // Such a file is still empty, and has no links.
        if !about.is_file() || about.nlink() > 0 || about.len() > 0 {
            return None;
        }
        let id = self.create(about.mode());
        self.by_identity.insert(identity, id);
        Some(id)
    }

    /// Returns the recorded file behind a mapping, which shows only an inode and the file's first
    /// name.
    pub(crate) fn find_mapped(&self, node: usize, path: &Path, inode: u64) -> Option<InodeId> {
        self.name_of(node, path)?;
        // The mapping keeps the inode in use, so the newest file with this inode is the mapped
        // file.
        let same_inode = self
            .by_identity
            .iter()
            .filter(|(identity, _)| identity.inode == inode);
        let newest = same_inode.max_by_key(|(identity, _)| identity.created);
        self.find(node, path).or(newest.map(|(_, id)| *id))
    }

    /// Notes if a call touches a file in the data folder that no recorded call has created.
    pub(crate) fn check_is_known(&mut self, node: usize, path: &Path, call: &str) {
        let is_unknown = self.name_of(node, path).is_some() && self.find(node, path).is_none();
        if is_unknown && path.is_file() {
            self.note_unexplained(path, call.to_owned());
        }
    }

    /// Notes the first file whose content no recorded call explains. Files that appear during the
    /// start are exempt, because they count as synced.
    fn note_unexplained(&mut self, path: &Path, call: String) {
        if (self.is_serving() || self.is_undo_log()) && self.unexplained_file.is_none() {
            self.unexplained_file = Some(path.to_owned());
            self.unexplained_call = Some(call);
        }
    }

    /// Returns the recorded file at `path`, which is about to lose or change its name. Remembers
    /// its identity, so that `find_open` still finds it afterwards.
    pub(crate) fn remember_identity(&mut self, node: usize, path: &Path) -> Option<InodeId> {
        let id = self.find(node, path)?;
        if let Ok(about) = fs::symlink_metadata(path) {
            self.by_identity.insert(FileId::of(&about), id);
            self.observe_times(id, &about);
        }
        Some(id)
    }

    /// Adds an empty file without a name.
    pub(crate) fn create(&mut self, mode: u32) -> InodeId {
        let inode = Inode {
            mode,
            times: Times::now(),
            ..Inode::default()
        };
        self.first.inodes.add(inode.clone());
        let id = self.latest.inodes.add(inode);
        self.estimated_times.insert(id);
        id
    }

    /// Sets the owner of a file. Owners have no steps, so only `first` needs it: every disk after a
    /// crash is built from that image.
    pub(crate) fn set_owner(&mut self, id: InodeId, owner: Option<Owner>) {
        self.first.inodes[id].owner = owner;
    }

    /// Catches up with the metadata of the real file at `path`: its owner, its time, and any
    /// permissions that no step has recorded, as in a container.
    pub(in crate::mechanisms::disk::crash) fn copy_metadata(&mut self, id: InodeId, path: &Path) {
        let Ok(about) = fs::symlink_metadata(path) else {
            return;
        };
        self.set_owner(id, Some((about.uid(), about.gid())));
        self.observe_times(id, &about);

        if !self.has_permissions(id, about.mode()) {
            // The owner keeps every permission that it had. A store may make a file read-only once
            // it is complete, and a crash can take the file back to before that.
            let mode = about.mode() | (self.first.inodes[id].mode & 0o700);
            self.first.inodes[id].mode = mode;
            self.latest.inodes[id].mode = mode;
        }
    }

    /// Imports the file or folder that has appeared at `path`, without giving it a name. During the
    /// start, it counts as synced.
    pub(crate) fn import(&mut self, path: &Path) -> Option<InodeId> {
        let id = self.latest.import(path);
        // Both images must number their files alike.
        let has_new_data = self.first.inodes.copy_new(&self.latest.inodes);
        if has_new_data {
            let call = self.calls.last().map(|call| call.text.clone());
            self.note_unexplained(path, call.unwrap_or_default());
        }
        id.ok()
    }
}
