//! Blocks a process that opens a file for writing, until the harness has moved the file away.
//!
//! Antithesis's SDKs all write to one file name, and several truncate the file when they open it.
//! `sdk_files` uses these leases to give each process a file of its own.
//!
//! Source: fcntl(2), "Leases" and "Managing signals".

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc::{self, c_int};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::stat::{Mode, fchmod};
use nix::sys::time::TimeSpec;
use nix::unistd::gettid;

/// Constants from `asm-generic/fcntl.h`, which the crate `libc` lacks.
const F_SETSIG: c_int = 10;
const F_SETOWN_EX: c_int = 15;
const F_OWNER_TID: c_int = 0;

/// The signal that announces a broken lease. Unlike the default, `SIGIO`, it is harmless after its
/// thread has ended.
const SIGNAL: Signal = Signal::SIGURG;

/// Wakes one thread when a process waits for one of its leases.
#[derive(Default)]
pub struct LeaseKeeper {
    thread: OnceLock<c_int>,
}

/// A lease on a file. Dropping it lets the blocked process continue.
pub struct Lease(File);

impl LeaseKeeper {
    /// Sleeps until a process is blocked by a lease, for at most `limit`. Always call it on the
    /// same thread.
    pub fn wait(&self, limit: Duration) {
        let signals = SigSet::from(SIGNAL);
        self.thread.get_or_init(|| {
            // Block the signal, so that `sigtimedwait` receives it. If that fails, only the limit
            // ends a wait.
            let _ = signals.thread_block();
            gettid().as_raw()
        });

        let limit = TimeSpec::from(limit);
        // SAFETY: both references outlive the call, and the information on the signal is optional.
        unsafe { libc::sigtimedwait(signals.as_ref(), std::ptr::null_mut(), limit.as_ref()) };
    }

    /// Creates an empty file with a lease. Blocks until [`LeaseKeeper::wait`] has been called.
    pub fn create(&self, path: &Path) -> io::Result<Lease> {
        // Open read-only, because the kernel grants no lease on a file that is open for writing.
        let flags = OFlag::O_RDONLY | OFlag::O_CREAT | OFlag::O_CLOEXEC;
        let file = File::from(open(path, flags, Mode::from_bits_truncate(0o666))?);

        // If the folder is writable by all users, as a container's is, make the file writable by
        // all too.
        let folder = path.parent().and_then(|folder| folder.metadata().ok());
        if folder.is_some_and(|folder| folder.mode() & 0o002 != 0) {
            fchmod(&file, Mode::from_bits_truncate(0o666))?;
        }

        let (fd, owner) = (file.as_raw_fd(), [F_OWNER_TID, *self.thread.wait()]);
        // SAFETY: `owner` has the layout of `struct f_owner_ex`, and the others take a number.
        unsafe {
            Errno::result(libc::fcntl(fd, F_SETOWN_EX, owner.as_ptr()))?;
            Errno::result(libc::fcntl(fd, F_SETSIG, SIGNAL as c_int))?;
            Errno::result(libc::fcntl(fd, libc::F_SETLEASE, libc::F_RDLCK))?;
        }
        Ok(Lease(file))
    }
}

impl Lease {
    /// Returns whether the leased file still has a name, and no process has tried to write it.
    pub fn is_untouched(&self) -> bool {
        // SAFETY: this takes no argument.
        let lease = unsafe { libc::fcntl(self.0.as_raw_fd(), libc::F_GETLEASE) };
        lease == libc::F_RDLCK && self.0.metadata().is_ok_and(|file| file.nlink() > 0)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        // Closing is not enough while a new process has a copy of the descriptor.
        // SAFETY: this takes a number.
        unsafe { libc::fcntl(self.0.as_raw_fd(), libc::F_SETLEASE, libc::F_UNLCK) };
    }
}
