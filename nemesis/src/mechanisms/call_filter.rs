//! Builds and installs the BPF program with which seccomp selects system calls (`man 2 seccomp`).
//!
//! The program tries the watched calls in their order, and lets all others pass. For `fsync`, and
//! for `msync` with `MS_SYNC`, it reads:
//!
//! ```text
//!   if the architecture is another one: pass
//!   if the call is fsync: select
//!   if the call is msync: if argument 2 has MS_SYNC: select, else pass
//!   pass
//! ```

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, c_ulong, sock_filter};
use nix::sys::prctl;

/// The kernel's name for this architecture: system call numbers depend on it.
#[cfg(target_arch = "x86_64")]
const OWN_ARCH: u32 = 0xc000_003e;
#[cfg(not(target_arch = "x86_64"))]
const OWN_ARCH: u32 = 0xc000_00b7;

/// A system call, and the uses of it that are intercepted.
#[derive(Clone, Copy)]
pub struct WatchedCall(pub c_long, pub Uses);

/// A condition on the arguments of a watched call.
#[derive(Clone, Copy)]
pub enum Uses {
    All,
    /// The argument at this position has one of these bits. Later entries for the call do not
    /// apply.
    WithBits(u32, c_int),
    /// Like `WithBits`, but the argument has none of the bits.
    #[cfg_attr(not(target_arch = "x86_64"), allow(dead_code))]
    WithoutBits(u32, c_int),
    /// The argument at this position has this value.
    WithValue(u32, u32),
    /// The instruction after the call has this address, as far as its lower half shows.
    #[cfg_attr(not(target_arch = "x86_64"), allow(dead_code))]
    From(u64),
}

/// A program for seccomp.
#[derive(Debug)]
pub struct CallFilter(Vec<sock_filter>);

impl CallFilter {
    /// Returns a filter that takes an `action`, such as `SECCOMP_RET_TRACE`, for these calls.
    pub fn new(calls: Vec<WatchedCall>, action: u32) -> CallFilter {
        CallFilter(build_program(calls, action))
    }

    /// Applies the filter to this thread and its descendants. Safe between fork and exec.
    #[cfg_attr(not(target_arch = "x86_64"), allow(dead_code))]
    pub fn install(&self) -> nix::Result<()> {
        // Some kernels would otherwise slow the process down, to protect it against Spectre.
        self.load(libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW).map(drop)
    }

    /// Returns the filter as another process needs it at this address: a `sock_fprog`, and then the
    /// instructions.
    #[cfg(target_arch = "x86_64")]
    pub fn to_bytes_at(&self, address: u64) -> Vec<u8> {
        let first = address + size_of::<libc::sock_fprog>() as u64;
        let mut bytes = [self.0.len() as u64, first].map(u64::to_ne_bytes).concat();
        for sock_filter { code, jt, jf, k } in &self.0 {
            bytes.extend([&code.to_ne_bytes()[..], &[*jt, *jf], &k.to_ne_bytes()].concat());
        }
        bytes
    }

    /// Like [`CallFilter::install`], with these flags. Returns the kernel's result.
    pub fn load(&self, flags: c_ulong) -> nix::Result<c_long> {
        let program = libc::sock_fprog {
            len: self.0.len() as u16,
            filter: self.0.as_ptr().cast_mut(),
        };
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: the filter outlives the call, and its length is correct.
        let load =
            || Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &program) });

        // Without root, a filter requires `no_new_privs`. Set that only when needed, because it
        // would break `sudo` in a container.
        match load() {
            Err(Errno::EACCES) => prctl::set_no_new_privs().and_then(|()| load()),
            other => other,
        }
    }
}

// Offsets in `seccomp_data`.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const PLACE: u32 = 8;
const ARGUMENTS: u32 = 16;

const PASS: sock_filter = statement(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ALLOW);

fn build_program(calls: Vec<WatchedCall>, action: u32) -> Vec<sock_filter> {
    let select = statement(libc::BPF_RET | libc::BPF_K, action);
    let mut program = vec![load(ARCH), jump(libc::BPF_JEQ, OWN_ARCH, 1, 0), PASS];

    // Each entry expects the number of the call to be loaded, and leaves it so for the next one.
    program.push(load(NUMBER));
    for WatchedCall(number, uses) in calls {
        let number = number as u32;
        let select_if_equal = |field, value| {
            let (is_call, is_equal) = (skip_unless_equal(number, 4), skip_unless_equal(value, 1));
            [is_call, field, is_equal, select, load(NUMBER)]
        };
        match uses {
            Uses::All => program.extend([skip_unless_equal(number, 1), select]),
            Uses::WithBits(argument, bits) => program.extend([
                skip_unless_equal(number, 4),
                load_argument(argument),
                jump(libc::BPF_JSET, bits as u32, 0, 1),
                select,
                PASS,
            ]),
            Uses::WithoutBits(argument, bits) => program.extend([
                skip_unless_equal(number, 4),
                load_argument(argument),
                jump(libc::BPF_JSET, bits as u32, 1, 0),
                select,
                PASS,
            ]),
            Uses::WithValue(argument, value) => {
                program.extend(select_if_equal(load_argument(argument), value));
            }
            Uses::From(address) => program.extend(select_if_equal(load(PLACE), address as u32)),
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
