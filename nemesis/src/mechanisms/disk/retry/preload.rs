//! The library that repeats interrupted calls on files. `nemesis/build.rs` compiles it, and the
//! node's processes load it before the C library (`LD_PRELOAD`).
//!
//! A signal can interrupt a call while it waits for the harness, which intercepts it. Programs do
//! not expect `EINTR` from a disk, so this library hides it.
//!
//! All these functions take at most six integers or pointers, which x86_64 and aarch64 pass in
//! registers. So one signature serves for all of them.

#![no_std]

use core::ffi::{c_char, c_int, c_long, c_void};
use core::mem::transmute;
use core::ptr::null_mut;
use core::sync::atomic::AtomicPtr;
use core::sync::atomic::Ordering::Relaxed;

#[path = "../../no_std_support.rs"]
mod no_std_support;

type Arguments = [usize; 6];
type Function = unsafe extern "C" fn(usize, usize, usize, usize, usize, usize) -> isize;

#[link(name = "c")]
unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
    fn __errno_location() -> *mut c_int;
    fn syscall(number: c_long, ...) -> c_long;
}

const RTLD_NEXT: *mut c_void = -1_isize as *mut c_void;
const EINTR: c_int = 4;
const AT_FDCWD: usize = -100_isize as usize;
const AT_EMPTY_PATH: usize = 0x1000;

#[cfg(target_arch = "x86_64")]
const SYS_STATX: c_long = 332;
#[cfg(not(target_arch = "x86_64"))]
const SYS_STATX: c_long = 291;

/// Returns whether a path or descriptor is a pipe, a socket or a terminal. A signal may interrupt
/// calls on those, and programs rely on that.
fn is_stream(folder: usize, path: usize) -> bool {
    const STATX_TYPE: usize = 1;
    // `struct statx` has 256 bytes, and its mode is at byte 28.
    #[repr(C, align(8))]
    struct Statx([u16; 128]);

    let mut about = Statx([0; 128]);
    // SAFETY: the kernel checks the path, and the buffer has the size that it expects.
    unsafe { syscall(SYS_STATX, folder, path, AT_EMPTY_PATH, STATX_TYPE, &raw mut about) };
    // The file types `S_IFIFO`, `S_IFCHR` and `S_IFSOCK`.
    matches!(about.0[14] & 0o170_000, 0o010_000 | 0o020_000 | 0o140_000)
}

fn is_open_stream(descriptor: usize) -> bool {
    is_stream(descriptor, c"".as_ptr() as usize)
}

/// Returns the C library's function with this name, and caches it in `known`. `name` must end in a
/// zero byte.
fn find_real(known: &AtomicPtr<c_void>, name: &str) -> *mut c_void {
    if known.load(Relaxed).is_null() {
        // SAFETY: the name is a C string.
        known.store(unsafe { dlsym(RTLD_NEXT, name.as_ptr().cast()) }, Relaxed);
    }
    known.load(Relaxed)
}

/// Repeats a function while it fails with `EINTR`. `can_wait` returns true if the call can block
/// even without the harness, as on a pipe. A signal may really interrupt such a call, so it is not
/// repeated.
unsafe fn repeat(real: *mut c_void, arguments: Arguments, can_wait: fn(Arguments) -> bool) -> isize {
    let [a, b, c, d, e, f] = arguments;
    // SAFETY: the program has called this function with these arguments.
    unsafe {
        let real = transmute::<*mut c_void, Function>(real);
        let errno = __errno_location();
        let errno_before = *errno;
        loop {
            let result = real(a, b, c, d, e, f);
            // Many of these functions return an `int`, which leaves the upper half of the register
            // undefined.
            if result as c_int != -1 || *errno != EINTR {
                return result;
            }
            if can_wait(arguments) {
                // `can_wait` makes a system call, which may have changed `errno`.
                *errno = EINTR;
                return result;
            }
            *errno = errno_before;
        }
    }
}

macro_rules! repeated {
    ($can_wait:expr => $($name:ident)+) => {$(
        const _: () = {
            const NAME: &str = concat!(stringify!($name), "\0");
            static REAL: AtomicPtr<c_void> = AtomicPtr::new(null_mut());

            // The first call may come from a signal handler, where `dlsym` is not safe.
            #[used]
            #[unsafe(link_section = ".init_array")]
            static FIND_AT_START: extern "C" fn() = find_at_start;

            extern "C" fn find_at_start() {
                find_real(&REAL, NAME);
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn $name(a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> isize {
                // SAFETY: the arguments are passed on as they came.
                unsafe { repeat(find_real(&REAL, NAME), [a, b, c, d, e, f], $can_wait) }
            }
        };
    )+};
}

repeated!(|_| false =>
    fsync fdatasync syncfs msync sync_file_range copy_file_range
    truncate truncate64 ftruncate ftruncate64 fallocate fallocate64
    rename renameat renameat2 link linkat symlink symlinkat unlink unlinkat remove rmdir mkdir mkdirat
    setxattr lsetxattr fsetxattr removexattr lremovexattr fremovexattr
);
repeated!(|[file, ..]| is_open_stream(file) =>
    write pwrite pwrite64 writev pwritev pwritev64 pwritev2 pwritev64v2 sendfile sendfile64
    read pread pread64 readv preadv preadv64 preadv2 preadv64v2
);
repeated!(|[path, ..]| is_stream(AT_FDCWD, path) => open open64 creat creat64);
repeated!(|[folder, path, ..]| is_stream(folder, path) => openat openat64);
