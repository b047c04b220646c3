//! The library that appends the records of Antithesis's SDKs to their usual file.
//! `nemesis/build.rs` compiles it. A container gets it in place of `libvoidstar.so`, which the SDKs
//! load.
//!
//! Source of the names and their meanings: github.com/antithesishq/antithesis_stub. An instrumented
//! program calls a *coverage hook* to report each edge of its code that it executes. Coverage is of
//! no use here, so each hook asks the caller not to report again.

#![no_std]

use core::ffi::{c_char, c_int, c_long};
use core::sync::atomic::AtomicI32;
use core::sync::atomic::Ordering::Relaxed;

#[path = "../no_std_support.rs"]
mod no_std_support;

/// `struct iovec`.
#[repr(C)]
struct Part(*const u8, usize);

#[link(name = "c")]
unsafe extern "C" {
    fn getenv(name: *const c_char) -> *const c_char;
    fn open(path: *const c_char, flags: c_int, ...) -> c_int;
    fn writev(file: c_int, parts: *const Part, count: c_int) -> isize;
    fn syscall(number: c_long, ...) -> c_long;
    fn __errno_location() -> *mut c_int;
}

/// `O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC`.
const APPEND: c_int = 0o1 | 0o100 | 0o2000 | 0o2_000_000;
const EINTR: c_int = 4;

#[cfg(target_arch = "x86_64")]
const SYS_GETRANDOM: c_long = 318;
#[cfg(not(target_arch = "x86_64"))]
const SYS_GETRANDOM: c_long = 278;

const INTERFACE_VERSION: u64 = 2;

/// The largest *lease*, which is the number of times that the caller may execute an edge without a
/// report. It has two fields of 20 bits: the hits granted, and the hits left.
const LONGEST_LEASE: u64 = (1 << 40) - 1;

/// The descriptor of the output file. It stays open, because the harness gives each `open` a file
/// of its own, and one `open` per record would make a file per record.
static OUTPUT: AtomicI32 = AtomicI32::new(-1);

static LEASE_GENERATION: u64 = 0;

/// Repeats a call that a signal has interrupted.
fn patiently(call: impl Fn() -> isize) -> isize {
    loop {
        let result = call();
        // SAFETY: each thread has this variable.
        if result >= 0 || unsafe { *__errno_location() } != EINTR {
            return result;
        }
    }
}

fn output() -> c_int {
    // SAFETY: the name ends with a zero.
    let path = unsafe { getenv(c"ANTITHESIS_SDK_LOCAL_OUTPUT".as_ptr()) };
    if OUTPUT.load(Relaxed) < 0 && !path.is_null() {
        // SAFETY: the value of a variable ends with a zero.
        let file = patiently(|| unsafe { open(path, APPEND, 0o666) } as isize);
        OUTPUT.store(file as c_int, Relaxed);
    }
    OUTPUT.load(Relaxed)
}

#[unsafe(no_mangle)]
extern "C" fn fuzz_json_data(record: *const u8, length: usize) {
    // A single `writev` keeps the lines of several threads apart.
    let parts = [Part(record, length), Part(b"\n".as_ptr(), 1)];
    let file = output();
    // SAFETY: the kernel checks the descriptor and both parts.
    patiently(|| unsafe { writev(file, parts.as_ptr(), 2) });
}

#[unsafe(no_mangle)]
extern "C" fn fuzz_json_data_unfilterable(record: *const u8, length: usize) {
    fuzz_json_data(record, length);
}

#[unsafe(no_mangle)]
extern "C" fn fuzz_flush() {}

#[unsafe(no_mangle)]
extern "C" fn fuzz_get_random() -> u64 {
    let mut number = 0_u64;
    // SAFETY: the size is that of the number. So few bytes always come whole.
    unsafe { syscall(SYS_GETRANDOM, &raw mut number, 8_usize, 0) };
    number
}

#[unsafe(no_mangle)]
extern "C" fn init_coverage_module(_edges: usize, _symbols: *const c_char) -> usize {
    // The offset for the module's edge numbers. It is unused here, and has the value that
    // Antithesis's stub returns.
    1 << 32
}

#[unsafe(no_mangle)]
extern "C" fn notify_coverage(_edge: usize) -> bool {
    false
}

#[unsafe(no_mangle)]
extern "C" fn notify_coverage_v2(_edge: usize, _hits: u64) -> u64 {
    LONGEST_LEASE
}

#[unsafe(no_mangle)]
extern "C" fn coverage_lease_generation_addr() -> *const u64 {
    &raw const LEASE_GENERATION
}

#[unsafe(no_mangle)]
extern "C" fn instrumentation_max_abi_version() -> u64 {
    INTERFACE_VERSION
}

#[unsafe(no_mangle)]
extern "C" fn instrumentation_request_abi_version(_wanted: u64) -> u64 {
    INTERFACE_VERSION
}

// The hooks of LLVM's coverage. Guards that stay zero are not reported.

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_trace_pc_guard_init(_first: *mut u32, _end: *mut u32) {}

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_trace_pc_guard(_guard: *mut u32) {}

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_trace_pc_guard_internal(_guard: *mut u32, _edge: u64) {}

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_pcs_init(_first: *const usize, _end: *const usize) {}
