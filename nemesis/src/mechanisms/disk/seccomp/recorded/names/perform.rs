//! Makes a node's rename, link, deletion or `mkdir` in the harness, so that the harness learns the
//! result. The call keeps its arguments, except for its paths, which must work in the harness.
//!
//! For a node in a container, one file has three paths:
//!
//! | path | example | is used |
//! |---|---|---|
//! | inside the container | `/etc/app.conf` | by the node |
//! | in the data folder | `data/overlay-layers/root/etc/app.conf` | by the recording |
//! | through the container's mounts | `/proc/PID/root/etc/app.conf` | for the call, because an overlay does not notice direct changes to its layers |

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc::{AT_SYMLINK_FOLLOW, SYS_mkdirat, SYS_symlinkat, c_long, syscall};

use super::c_path;
use crate::container_paths::below;
use crate::disk::container::ContainerView;
use crate::disk::seccomp::system_call::{CWD, SystemCall};

impl SystemCall {
    /// Performs a call on names. `folder_args` has the position of each folder's descriptor, which
    /// is followed by a path. `paths` has these paths as the recording knows them.
    pub(super) fn perform(
        self,
        folder_args: &[usize],
        paths: &[PathBuf],
    ) -> Option<nix::Result<c_long>> {
        let is_link_from_descriptor = self.follows_link_source() && paths[0].starts_with("/proc");
        let path_for_harness = |(folder, path): (&usize, &PathBuf)| match self
            .container_path_nofollow(self.path_after(*folder))
        {
            Some((view, inside)) => c_path(&view.through_mounts(&inside)),
            // A link cannot cross mounts, and the node's descriptor may be in mounts of its own.
            None if is_link_from_descriptor && !path.starts_with("/proc") => c_path(&below(
                Path::new(&format!("/proc/{}/root", self.thread)),
                path,
            )),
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
        // With `AT_EMPTY_PATH`, the source of a link is a descriptor of the node. `paths` then has
        // that descriptor's link in `/proc`, which the call must follow.
        if is_link_from_descriptor {
            a[4] = AT_SYMLINK_FOLLOW as u64;
        }

        // SAFETY: the paths outlive the call, and its other arguments are numbers.
        let call = || Errno::result(unsafe { syscall(self.number, a[0], a[1], a[2], a[3], a[4]) });
        // A server in a container may run as another user, and must own the files that it creates.
        // `as_caller` makes the call with that user's ids.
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
