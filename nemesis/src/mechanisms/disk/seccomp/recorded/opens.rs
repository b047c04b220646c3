//! Records the intercepted calls of a node that create a file or set its size: `open`, `truncate`,
//! `ftruncate` and `fallocate`. The node makes these calls itself, afterwards. So each is recorded
//! as a success, unless the kernel is sure to refuse it.
//!
//! Before a call cuts data off, `back_up_from` saves that data, so that a power loss can restore
//! it.
//!
//! In a container, a file of the image enters the data folder only when the overlay *copies it up*,
//! at its first change. No call shows that, so `copy_up` forces it early, and `adopt_copies` adds
//! the file to the recording.
//!
//! The functions return `None` only to stop early, if there is nothing to record.

use std::path::Path;

use nix::libc::{O_ACCMODE, O_CREAT, O_EXCL, O_RDONLY, O_TRUNC};

use super::NodeCall;
use crate::disk::crash::{InodeId, is_whiteout_at};
use crate::disk::seccomp::system_call::PathArgument;

/// The state of the path that a call opens.
enum OpenTarget {
    /// The path names this recorded file.
    Recorded(InodeId),
    /// The name is free, and its folder exists.
    Free,
    /// The folder is missing, or the recording does not have the file.
    Other,
}

impl NodeCall<'_> {
    /// Records an open that creates or truncates a file.
    pub(super) fn open(&mut self) -> Option<()> {
        let flags = self.call.open_flags()?;
        let mode = self.call.open_mode()?;
        let folder_position = 0;
        let argument = self.call.path_after(folder_position);
        let path = self.call.host_path_follow(argument)?;
        self.copy_up(argument);
        // Stop here if the path is outside the data folder.
        let name = self.recording.name_of(self.node, &path)?.display();
        // Add the file to the recording if the overlay or another program has put it there.
        self.recording.adopt_copies(self.node, &path);

        match self.find_open_target(&path) {
            OpenTarget::Free if flags & O_CREAT != 0 => {
                let mode = mode & 0o777 & !self.call.umask()?;
                self.begin(format!("create {name}"));
                let id = self.recording.create(mode);
                self.recording.set_owner(id, self.call.owner());
                self.recording.set_names(self.node, &[(&path, Some(id))]);
            }
            // With `O_EXCL`, opening an existing file fails and truncates nothing.
            OpenTarget::Recorded(id)
                if flags & (O_TRUNC | O_EXCL) == O_TRUNC && self.recording.size(id) > 0 =>
            {
                self.recording.back_up_from(id, &path, 0);
                self.begin(format!("truncate {name}"));
                self.recording.resize(id, 0);
            }
            _ => {}
        }
        Some(())
    }

    fn find_open_target(&self, path: &Path) -> OpenTarget {
        // An overlay marks a deleted file of the image with a special file, a whiteout.
        if is_whiteout_at(path) {
            return OpenTarget::Free;
        }

        let is_free = !path.exists() && path.parent().is_some_and(Path::exists);
        match self.recording.find(self.node, path) {
            Some(id) => OpenTarget::Recorded(id),
            None if is_free => OpenTarget::Free,
            None => OpenTarget::Other,
        }
    }

    /// Records a `truncate`.
    pub(super) fn truncate_path(&mut self) -> Option<()> {
        let argument = PathArgument::in_working_directory(0);
        let size = self.call.arguments[1];
        self.copy_up(argument);
        let path = self.call.host_path_to_open(argument).canonicalize().ok()?;
        let id = self.recording.find(self.node, &path)?;
        self.recording.back_up_from(id, &path, size);
        self.resize(id, &path, size);
        Some(())
    }

    /// Records a `fallocate` that leaves the file's data alone.
    pub(super) fn allocate(&mut self) -> Option<()> {
        let [_, mode, offset, length, ..] = self.call.arguments;
        let end = offset.checked_add(length)?;
        // Only mode 0 extends the file. `FALLOC_FL_KEEP_SIZE` just reserves space.
        if mode == 0 && end > self.call.file(0).metadata()?.len() {
            self.resize_open(end)?;
        }
        Some(())
    }

    /// Records a new size for the file of the descriptor in the first argument.
    pub(super) fn resize_open(&mut self, size: u64) -> Option<()> {
        let file = self.call.file(0);
        let id = self.find_open()?;
        // The kernel refuses a read-only descriptor and a negative size.
        let (flags, _) = file.flags_and_position()?;
        let is_writable = flags & O_ACCMODE != O_RDONLY;
        if is_writable && size as i64 >= 0 {
            self.recording.back_up_from(id, &file.proc_link(), size);
            self.resize(id, &file.path()?, size);
        }
        Some(())
    }

    fn resize(&mut self, id: InodeId, path: &Path, size: u64) {
        self.begin(format!("set the size of {} to {size}", self.name(path)));
        self.recording.resize(id, size);
    }
}
