//! Lets the harness perform an intercepted call with the user and the groups of the node's process
//! that has made it. The servers in containers change their user, and must own the files that they
//! create.

use super::*;
use crate::disk::crash::Owner;

/// The ids by which the kernel checks the access of a thread to files (`man 7 credentials`).
struct FileCredentials {
    owner: Owner,
    groups: Vec<gid_t>,
}

impl FileCredentials {
    fn of(thread: u32) -> Option<FileCredentials> {
        let ids = |name| -> Option<Vec<u32>> {
            let line = proc_field(thread, "status", name)?;
            line.split_whitespace().map(|id| id.parse().ok()).collect()
        };

        // The fourth id is the one for the file system (`man 5 proc_pid_status`).
        Some(FileCredentials {
            owner: (*ids("Uid:")?.get(3)?, *ids("Gid:")?.get(3)?),
            groups: ids("Groups:")?,
        })
    }

    /// Applies the credentials to this thread only. The C library's `setgroups` would change all
    /// threads.
    fn assume(&self) {
        let (user, group) = self.owner;
        // SAFETY: the list outlives the call, and the other arguments are numbers.
        unsafe {
            syscall(SYS_setgroups, self.groups.len(), self.groups.as_ptr());
            setfsgid(group);
            setfsuid(user);
        }
    }
}

impl SystemCall {
    /// Returns the owner of a file that the call creates.
    pub(super) fn owner(self) -> Option<Owner> {
        FileCredentials::of(self.thread).map(|it| it.owner)
    }

    /// Runs `work` with the rights of the caller. Uses a temporary thread, because the former
    /// groups may have no number in this user namespace, and then cannot be restored.
    pub(super) fn as_caller<T: Send>(self, work: impl FnOnce() -> T + Send) -> Option<T> {
        let credentials = FileCredentials::of(self.thread)?;
        thread::scope(|threads| {
            let working = threads.spawn(|| {
                credentials.assume();
                work()
            });
            working.join().ok()
        })
    }
}
