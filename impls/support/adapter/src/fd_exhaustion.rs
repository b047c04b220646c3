//! Detects whether the harness itself ran out of open files.
//!
//! Every connection and every started process needs file descriptors. If a client cannot connect
//! for lack of them, that says nothing about the node. So pass the result of opening a file or
//! connection through [`track_fds`], and call [`ran_out`] before drawing conclusions.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

/// True once opening a file has failed for lack of descriptors. It is global, because the limit
/// applies to the whole process.
static RAN_OUT: AtomicBool = AtomicBool::new(false);

/// Returns `opened`, and remembers whether it failed because too many files were open.
pub fn track_fds<T>(opened: io::Result<T>) -> io::Result<T> {
    if opened.as_ref().is_err_and(is_out_of_fds) {
        RAN_OUT.store(true, Ordering::Relaxed);
    }
    opened
}

/// Returns whether this process has ever had too many open files.
pub fn ran_out() -> bool {
    RAN_OUT.load(Ordering::Relaxed)
}

/// Returns whether an error means that this process or the host has too many open files.
pub fn is_out_of_fds(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    code.is_some_and(|code| FD_ERRORS.contains(&code))
}

#[cfg(unix)]
const FD_ERRORS: [i32; 2] = [libc::EMFILE, libc::ENFILE];

/// ERROR_TOO_MANY_OPEN_FILES, and WSAEMFILE for sockets, from winerror.h.
#[cfg(windows)]
const FD_ERRORS: [i32; 2] = [4, 10024];

#[doc(hidden)] // former names
pub use self::{is_out_of_fds as is_shortage, track_fds as noted};
