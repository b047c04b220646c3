//! Finds out whether this process should end with its terminal.

use std::mem::MaybeUninit;
use std::ptr;

/// Returns whether this process should outlive its terminal, because it was started with SIGHUP
/// ignored, as by `nohup`. A handler for SIGHUP would undo that.
pub fn is_ignored() -> bool {
    let mut current = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action, the call only writes the current one.
    let known = unsafe { libc::sigaction(libc::SIGHUP, ptr::null(), current.as_mut_ptr()) };
    // SAFETY: an all-zero action is valid.
    known == 0 && unsafe { current.assume_init() }.sa_sigaction == libc::SIG_IGN
}
