//! The system calls that are intercepted, and the BPF program that selects them.
//!
//! The program tries the watched calls in their order, and lets all others pass. For `fsync`, and
//! for `msync` with `MS_SYNC`, it reads:
//!
//! ```text
//!   if the architecture is another one: pass
//!   if the call is fsync: notify
//!   if the call is msync: if argument 2 has MS_SYNC: notify, else pass
//!   pass
//! ```

use nix::libc::{self, c_int, c_long, sock_filter};

use super::system_call::{LEGACY, ON_NAMES};

/// The kernel's name for this architecture: system call numbers depend on it.
#[cfg(target_arch = "x86_64")]
const OWN_ARCH: u32 = 0xc000_003e;
#[cfg(not(target_arch = "x86_64"))]
const OWN_ARCH: u32 = 0xc000_00b7;

/// The flags of `pwritev2` with which a write also syncs its data.
pub(super) const SYNCS_AT_ONCE: c_int = libc::RWF_DSYNC | libc::RWF_SYNC;

/// A system call, and the uses of it that are intercepted.
#[derive(Clone, Copy)]
pub(super) struct WatchedCall(pub c_long, pub Uses);

/// A condition on the arguments of a watched call.
#[derive(Clone, Copy)]
pub(super) enum Uses {
    All,
    /// The argument at this position has one of these bits. Later entries for the call do not
    /// apply.
    WithBits(u32, c_int),
    /// The argument at this position has this value.
    WithValue(u32, u32),
}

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

// Offsets in `seccomp_data`.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const ARGUMENTS: u32 = 16;

const NOTIFY: sock_filter = statement(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_USER_NOTIF);
const PASS: sock_filter = statement(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ALLOW);

pub(super) fn build_filter(calls: Vec<WatchedCall>) -> Vec<sock_filter> {
    let mut program = vec![load(ARCH), jump(libc::BPF_JEQ, OWN_ARCH, 1, 0), PASS];

    // Each entry expects the number of the call to be loaded, and leaves it so for the next one.
    program.push(load(NUMBER));
    for WatchedCall(number, uses) in calls {
        let number = number as u32;
        match uses {
            Uses::All => program.extend([skip_unless_equal(number, 1), NOTIFY]),
            Uses::WithBits(argument, bits) => program.extend([
                skip_unless_equal(number, 4),
                load_argument(argument),
                jump(libc::BPF_JSET, bits as u32, 0, 1),
                NOTIFY,
                PASS,
            ]),
            Uses::WithValue(argument, value) => program.extend([
                skip_unless_equal(number, 4),
                load_argument(argument),
                skip_unless_equal(value, 1),
                NOTIFY,
                load(NUMBER),
            ]),
        }
    }

    program.push(PASS);
    program
}

const fn statement(code: u32, operand: u32) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt: 0,
        jf: 0,
        k: operand,
    }
}

fn load(offset: u32) -> sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset)
}

/// Loads the lower half of an argument.
fn load_argument(place: u32) -> sock_filter {
    load(ARGUMENTS + 8 * place)
}

/// Tests the loaded value, and skips a number of instructions that depends on the result.
fn jump(test: u32, operand: u32, if_true: u8, if_false: u8) -> sock_filter {
    sock_filter {
        jt: if_true,
        jf: if_false,
        ..statement(libc::BPF_JMP | test | libc::BPF_K, operand)
    }
}

fn skip_unless_equal(value: u32, instructions: u8) -> sock_filter {
    jump(libc::BPF_JEQ, value, 0, instructions)
}
