//! The system calls that are intercepted.

use nix::libc::{self, c_int};

use super::system_call::{LEGACY, ON_NAMES};
use crate::mechanisms::call_filter::{Uses, WatchedCall};

/// The flags of `pwritev2` with which a write also syncs its data.
pub(super) const SYNCS_AT_ONCE: c_int = libc::RWF_DSYNC | libc::RWF_SYNC;

/// The calls that sync, and the calls after which a process could sync without a call.
pub(super) const SYNCS: &[WatchedCall] = &[
    WatchedCall(libc::SYS_fsync, Uses::All),
    WatchedCall(libc::SYS_fdatasync, Uses::All),
    WatchedCall(libc::SYS_sync, Uses::All),
    WatchedCall(libc::SYS_syncfs, Uses::All),
    WatchedCall(libc::SYS_msync, Uses::WithBits(2, libc::MS_SYNC)),
    WatchedCall(libc::SYS_io_setup, Uses::All),
    WatchedCall(libc::SYS_io_uring_setup, Uses::All),
];

pub(super) const WRITES: &[WatchedCall] = &[
    WatchedCall(libc::SYS_sendfile, Uses::All),
    WatchedCall(libc::SYS_copy_file_range, Uses::All),
    WatchedCall(libc::SYS_splice, Uses::All),
    WatchedCall(libc::SYS_write, Uses::All),
    WatchedCall(libc::SYS_pwrite64, Uses::All),
    WatchedCall(libc::SYS_writev, Uses::All),
    WatchedCall(libc::SYS_pwritev, Uses::All),
    WatchedCall(libc::SYS_pwritev2, Uses::All),
    WatchedCall(libc::SYS_fallocate, Uses::All),
];

pub(super) const READS: &[WatchedCall] = &[
    WatchedCall(libc::SYS_read, Uses::All),
    WatchedCall(libc::SYS_pread64, Uses::All),
    WatchedCall(libc::SYS_readv, Uses::All),
    WatchedCall(libc::SYS_preadv, Uses::All),
    WatchedCall(libc::SYS_preadv2, Uses::All),
];

/// Calls that create, empty, rename and delete files and folders.
pub(super) fn calls_on_names() -> Vec<WatchedCall> {
    const OPENS: c_int = libc::O_CREAT | libc::O_TRUNC;
    let mut calls = vec![
        WatchedCall(libc::SYS_openat, Uses::WithBits(2, OPENS)),
        #[cfg(target_arch = "x86_64")]
        WatchedCall(libc::SYS_open, Uses::WithBits(1, OPENS)),
        WatchedCall(libc::SYS_openat2, Uses::All),
    ];

    // `ON_NAMES` lists calls such as `renameat`, and `LEGACY` their older forms, such as `rename`.
    let others = LEGACY.iter().map(|legacy| legacy.0);
    let others = others.chain(ON_NAMES.map(|on_names| on_names.0));
    calls.extend(others.map(|number| WatchedCall(number, Uses::All)));
    calls
}
