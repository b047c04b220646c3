//! Performs and records a node's calls on names: renames, links, deletions and new folders. The
//! harness intercepts the calls of a node with seccomp, and records them to work out which disks a
//! crash can leave. It makes these calls itself, to learn their result.
//!
//! `tribunal crashes` keeps a full recording, with the content of all files. The fault `power-loss`
//! keeps only an undo log of the unsynced changes. To undo a deletion, that log must back up the
//! file first.
//!
//! A container's files are in an overlay. The overlay copies a file from the image into the data
//! folder when it first changes. If a file of the image is deleted, it leaves a marker under that
//! name, a *whiteout*. That marker must not be mistaken for the file itself.

use std::ffi::{CString, OsStr};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::disk::container::ContainerView;

impl NodeCall<'_> {
    /// Performs a call on names, and records it if it succeeds. Returns `None` if the call is left
    /// to the kernel. `verb` names the call in reports, such as `rename`, `delete` or `link`.
    ///
    /// Each path of such a call takes two arguments: a folder's descriptor, and a path relative to
    /// it. `folder_args` has the position of each descriptor, such as 0 and 2 for `renameat`.
    pub(super) fn change_names(&mut self, verb: &str, folder_args: &[usize]) -> Option<CallReply> {
        let paths = folder_args.iter().map(|at| self.call.resolved_path(*at));
        let paths: Vec<_> = paths.collect::<Option<_>>()?;
        let names = paths.iter();
        let names = names.filter_map(|path| self.recording.name_of(self.node, path));
        let names: Vec<_> = names.map(|name| name.display().to_string()).collect();
        // Calls outside the data folder pass through.
        if names.is_empty() {
            return None;
        }
        // If the data folder itself is renamed or deleted, the undo log starts afresh, so there is
        // nothing to record. A `mkdir` of that folder does not move it.
        if self.call.number != SYS_mkdirat && self.recording.close_if_moved(&paths) {
            return None;
        }
        let text = format!("{verb} {}", names.join(" to "));

        // In a container, make the overlay copy the files from the image first, so that the
        // recording knows them.
        for folder in folder_args {
            if let Some((view, path)) = self.call.resolved_in_container(*folder) {
                self.copy_up_resolved(&view, &path);
            }
        }

        // Find the recorded file that each path names before the call.
        let mut before = Vec::new();
        for path in &paths {
            // The recording may not know the file yet, as when it has just come from an image.
            self.recording.adopt_copies(self.node, path);
            // If it is still unknown, the recording is incomplete, and notes that.
            self.recording.check_is_known(self.node, path, &text);
            // The node may have the file open, and go on writing after the file has lost its name.
            let id = self.recording.remember_identity(self.node, path);
            before.push(id.filter(|_| !is_whiteout_at(path)));
        }
        if self.call.follows_link_source() {
            before[0] = self.find_link_source(&paths[0]);
        }

        if matches!(verb, "rename" | "delete") {
            // Back up the file that vanishes from the data folder, from its first byte on. That is
            // the one at the last path within the folder: the deleted file, the file that a rename
            // replaces, or the source of a rename to the outside.
            let vanishing = paths
                .iter()
                .zip(&before)
                .rfind(|(path, _)| self.recording.name_of(self.node, path).is_some());
            if let Some((path, Some(id))) = vanishing {
                self.recording.back_up_from(*id, path, 0);
            }
        }

        let result = self.call.perform(folder_args, &paths)?;
        if result.is_ok() {
            self.begin(text);
            self.record_new_names(verb, &paths, before);
        }
        Some(reply_with(result))
    }

    /// Returns the file behind a symbolic link, or behind a descriptor in `/proc`.
    fn find_link_source(&mut self, path: &Path) -> Option<InodeId> {
        if !path.starts_with("/proc") {
            return self
                .recording
                .remember_identity(self.node, &path.canonicalize().ok()?);
        }

        // The path has the form `/proc/PID/fd/NUMBER`.
        let file = OpenFile {
            process: path.iter().nth(2)?.to_str()?.parse().ok()?,
            number: path.file_name()?.to_str()?.parse().ok()?,
        };
        self.recording.find_open(self.node, file)
    }

    /// Records the file that each path names after a call, if any. `before` has the files that the
    /// paths named before the call. If `a` named the file F, and `b` named G:
    ///
    /// | call | `a` | `b` |
    /// |---|---|---|
    /// | rename `a` to `b` | none | F |
    /// | exchange `a` and `b` | G | F |
    /// | link `a` to `b` | unchanged | F |
    /// | delete `a` | none | |
    ///
    /// So a path that still exists gets the former file of the other path. A new folder or symbolic
    /// link has no former file, and is read from the real disk.
    fn record_new_names(&mut self, verb: &str, paths: &[PathBuf], before: Vec<Option<InodeId>>) {
        let (node, recording) = (self.node, &mut *self.recording);
        // The real folder decides below whether a name still exists. After an exchange, or a rename
        // to another name of the same file, both names do.
        let mut names_after = Vec::new();
        let with_other_file = paths.iter().zip(before.into_iter().rev());
        // The source of a link keeps its file.
        let unchanged_paths = usize::from(verb == "link");
        for (path, moved_here) in with_other_file.skip(unchanged_paths) {
            let exists = recording.name_of(node, path).is_some() && path.symlink_metadata().is_ok();
            let id = if exists {
                // An overlay leaves a whiteout under the name that a file of an image has lost.
                let moved_here = moved_here.filter(|_| !is_whiteout_at(path));
                moved_here.or_else(|| recording.import(path))
            } else {
                None
            };
            names_after.push((path.as_path(), id));
        }
        recording.set_names(node, &names_after);
    }
}

impl SystemCall {
    /// Returns whether this is a `linkat` whose source is the file behind a symbolic link or a
    /// descriptor, and not the path itself.
    fn follows_link_source(self) -> bool {
        let flags = self.arguments[4] as i32;
        self.number == SYS_linkat && flags & (AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) != 0
    }

    /// Performs a call on names in the harness, with these paths in place of the node's.
    fn perform(self, folder_args: &[usize], paths: &[PathBuf]) -> Option<nix::Result<c_long>> {
        let path_for_harness =
            |(folder, path): (&usize, &PathBuf)| match self.resolved_in_container(*folder) {
                Some((view, inside)) => c_path(&view.through_mounts(&inside)),
                None => c_path(path),
            };
        let c_paths: Vec<_> = folder_args
            .iter()
            .zip(paths)
            .map(path_for_harness)
            .collect::<Option<_>>()?;
        // Only `symlinkat` uses this. Its first argument is the text of the link, which is stored
        // as it is.
        let symlink_text = c_path(&self.read_path(0))?;
        let umask = self.umask()?;

        let mut a = self.arguments;
        // Point the arguments at the harness's own copies of the paths.
        for (folder, text) in folder_args.iter().zip(&c_paths) {
            (a[*folder], a[folder + 1]) = (CWD, text.as_ptr() as u64);
        }
        if self.number == SYS_symlinkat {
            a[0] = symlink_text.as_ptr() as u64;
        }
        // An empty path has become the link to its descriptor in `/proc`.
        if self.follows_link_source() && paths[0].starts_with("/proc") {
            a[4] = AT_SYMLINK_FOLLOW as u64;
        }

        // SAFETY: the paths outlive the call, and its other arguments are numbers.
        let call = || Errno::result(unsafe { syscall(self.number, a[0], a[1], a[2], a[3], a[4]) });
        // A server in a container may run as another user, and must own the files that it creates.
        let result = match ContainerView::of(self.thread) {
            Some(_) => self.as_caller(call)?,
            None => call(),
        };

        if result.is_ok() && self.number == SYS_mkdirat {
            // The kernel has applied the umask of the harness, so apply the node's instead.
            let folder = Path::new(OsStr::from_bytes(c_paths[0].as_bytes()));
            let _ = set_permissions(folder, a[2] as u32 & !umask);
        }
        Some(result)
    }
}

/// Sets the permissions of a folder, and keeps its other bits, such as an inherited set-group-ID.
fn set_permissions(folder: &Path, permissions: u32) -> io::Result<()> {
    let others = fs::metadata(folder)?.mode() & 0o7000;
    fs::set_permissions(folder, Permissions::from_mode(others | permissions & 0o777))
}

pub(super) fn c_path(path: &Path) -> Option<CString> {
    CString::new(path.as_os_str().as_bytes()).ok()
}
