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

mod perform;

use std::ffi::CString;

use super::*;

impl NodeCall<'_> {
    /// Performs a call on names, and records it if it succeeds. Returns `None` if the call is left
    /// to the kernel. `verb` names the call in reports, such as `rename`, `delete` or `link`.
    ///
    /// Each path of such a call takes two arguments: a folder's descriptor, and a path relative to
    /// it. `folder_args` has the position of each descriptor, such as 0 and 2 for `renameat`.
    pub(super) fn change_names(&mut self, verb: &str, folder_args: &[usize]) -> Option<CallReply> {
        let call = self.call;
        let paths = folder_args
            .iter()
            .map(|at| call.host_path_nofollow(call.path_after(*at)));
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
            if let Some((view, path)) = call.container_path_nofollow(call.path_after(*folder)) {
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
            self.back_up_vanishing_file(&paths, &before);
        }

        let result = self.call.perform(folder_args, &paths)?;
        if result.is_ok() {
            self.begin(text);
            self.record_new_names(&paths, &before);
        }
        Some(reply_with(result))
    }

    /// Backs up the file that a rename or a deletion removes from the data folder. `before` has the
    /// file of each path. The file to save is at the last path that lies within the folder:
    ///
    /// | call | vanishes |
    /// |---|---|
    /// | delete `a` | the file of `a` |
    /// | rename `a` to `b` | the file of `b`, if any |
    /// | rename `a` to a path outside the folder | the file of `a` |
    ///
    /// An exchange of two names counts as a rename here, although it removes no file.
    fn back_up_vanishing_file(&mut self, paths: &[PathBuf], before: &[Option<InodeId>]) {
        let vanishing = paths
            .iter()
            .zip(before)
            .rfind(|(path, _)| self.recording.name_of(self.node, path).is_some());
        if let Some((path, Some(id))) = vanishing {
            self.recording.back_up_from(*id, path, 0);
        }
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

    /// Records the file that each path names after a successful call. `before` has the files that
    /// the paths named before the call.
    fn record_new_names(&mut self, paths: &[PathBuf], before: &[Option<InodeId>]) {
        let mut names_after = Vec::new();
        match (paths, before) {
            // A link leaves its source as it is.
            ([_, target], &[source_file, _]) if self.call.number == SYS_linkat => {
                names_after.push(self.name_after_call(target, source_file));
            }
            // A rename usually removes its source. If that name still exists, the call was an
            // exchange, or both names had the same file.
            ([source, target], &[source_file, target_file]) => {
                names_after.push(self.name_after_call(source, target_file));
                names_after.push(self.name_after_call(target, source_file));
            }
            // A deletion, a new folder or a new symbolic link has a single path.
            _ => names_after.push(self.name_after_call(&paths[0], before[0])),
        }
        self.recording.set_names(self.node, &names_after);

        for folder in paths.iter().filter_map(|path| path.parent()) {
            self.observe_times_at(folder);
        }
    }

    /// Returns a path with the file that it names after the call, if the real data folder still has
    /// that path. The file is `expected`, or else a new one, which is read from the real disk.
    fn name_after_call<'p>(
        &mut self,
        path: &'p Path,
        expected: Option<InodeId>,
    ) -> (&'p Path, Option<InodeId>) {
        let is_in_folder = self.recording.name_of(self.node, path).is_some();
        if !is_in_folder || path.symlink_metadata().is_err() {
            return (path, None);
        }

        // An overlay leaves a whiteout under the name that a file of an image has lost.
        let expected = expected.filter(|_| !is_whiteout_at(path));
        (path, expected.or_else(|| self.recording.import(path)))
    }
}

impl SystemCall {
    /// Returns whether this is a `linkat` whose source is the file behind a symbolic link or a
    /// descriptor, and not the path itself.
    fn follows_link_source(self) -> bool {
        let flags = self.arguments[4] as i32;
        self.number == SYS_linkat && flags & (AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) != 0
    }
}

pub(super) fn c_path(path: &Path) -> Option<CString> {
    CString::new(path.as_os_str().as_bytes()).ok()
}
