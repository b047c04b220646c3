//! Performs and records a node's changes of permissions. Some stores mark a file as complete by
//! making it read-only.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::disk::container::is_contained;

pub(super) const CALLS: &[c_long] = &[
    SYS_fchmod,
    SYS_fchmodat,
    #[cfg(target_arch = "x86_64")]
    SYS_chmod,
];

#[allow(non_upper_case_globals)]
impl NodeCall<'_> {
    /// Sets the permissions of a file, and records that if it succeeds. Returns `None` if the call
    /// is left to the kernel, unrecorded.
    pub(super) fn change_permissions(&mut self) -> Option<CallReply> {
        // An overlay would not notice a direct change to its layer.
        if is_contained(self.call.thread) {
            return None;
        }

        let (id, path) = self.permissions_owner()?;
        let position = if self.call.number == SYS_fchmodat {
            2
        } else {
            1
        };
        let mode = self.call.arguments[position] as u32;
        // After an error, the kernel gives the node its own.
        fs::set_permissions(&path, Permissions::from_mode(mode)).ok()?;

        let mode = path.metadata().ok()?.mode();
        if !self.recording.has_permissions(id, mode) {
            let file = self.name(&path.canonicalize().unwrap_or(path));
            self.begin(format!("set the permissions of {file}"));
            self.recording.set_permissions(id, mode);
        }
        Some(DONE)
    }

    /// Returns the recorded file whose permissions the call sets, and a path to it.
    fn permissions_owner(&mut self) -> Option<(InodeId, PathBuf)> {
        let argument = match self.call.number {
            SYS_fchmod => return Some((self.find_open()?, self.call.file(0).proc_link())),
            SYS_fchmodat => self.call.path_after(0),
            _ => PathArgument::in_working_directory(0),
        };
        let path = self.call.host_path_to_open(argument).canonicalize().ok()?;
        Some((self.recording.find(self.node, &path)?, path))
    }
}
