//! The library that changes a node's clock. `nemesis/build.rs` compiles it, the harness contains
//! it, and the node's processes load it before the C library (`LD_PRELOAD`).
//!
//! The library shifts the time of day as described by the *page*: a file that the harness and the
//! node's processes share in memory. `TRIBUNAL_CLOCK` has its path. Monotonic clocks are
//! untouched.
//!
//! The library replaces two kinds of function. Suppose that the node's clock is an hour ahead, and
//! the true time is 12:00:
//!
//! 1. Functions that read the time, such as `clock_gettime`, add the offset, and return 13:00.
//! 2. Functions that wait until a time of day, such as `pthread_cond_timedwait`, subtract it. A
//!    wait until 13:01 reaches the kernel as one until 12:01, so it takes a minute, as the node
//!    expects.
//!
//! The file has the lookup of the C library's own functions (`RealFn`), then the access to the
//! page, and then these two kinds.

#![no_std]

use core::ffi::{CStr, c_char, c_int, c_long, c_void};
use core::mem::transmute;
use core::ptr::{from_ref, null, null_mut};
use core::sync::atomic::Ordering::{Acquire, Relaxed};
use core::sync::atomic::{AtomicPtr, AtomicU64, AtomicUsize, fence};

#[path = "../no_std_support.rs"]
mod no_std_support;
mod page;

#[repr(C)]
#[derive(Clone, Copy)]
pub struct Timespec {
    seconds: i64,
    nanoseconds: i64,
}

const ZERO: Timespec = Timespec {
    seconds: 0,
    nanoseconds: 0,
};

#[repr(C)]
pub struct Timeval {
    seconds: i64,
    microseconds: i64,
}

#[repr(C)]
pub struct Itimerspec {
    interval: Timespec,
    value: Timespec,
}

#[link(name = "c")]
unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
    fn dlvsym(handle: *mut c_void, name: *const c_char, version: *const c_char) -> *mut c_void;
    fn getenv(name: *const c_char) -> *const c_char;
    fn getpid() -> c_int;
    fn __errno_location() -> *mut c_int;
    fn open(path: *const c_char, flags: c_int, ...) -> c_int;
    fn close(file: c_int) -> c_int;
    fn mmap(
        at: *mut c_void,
        size: usize,
        may: c_int,
        how: c_int,
        file: c_int,
        from: i64,
    ) -> *mut c_void;
    fn pthread_atfork(
        before: Option<extern "C" fn()>,
        parent: Option<extern "C" fn()>,
        child: Option<extern "C" fn()>,
    ) -> c_int;
}

/// The handle that looks a symbol up in the libraries that were loaded after this one.
const RTLD_NEXT: *mut c_void = -1_isize as *mut c_void;
const READ_WRITE_CLOEXEC: c_int = 0o2 | 0o2_000_000;
const PROT_READ_WRITE: c_int = 1 | 2;
const MAP_SHARED: c_int = 1;

const CLOCK_REALTIME: c_int = 0;
const CLOCK_MONOTONIC: c_int = 1;
const TIMER_ABSTIME: c_int = 1;
/// The clocks that tell the time of day: real-time, coarse, alarm and TAI.
const OF_DAY: [c_int; 4] = [CLOCK_REALTIME, 5, 8, 11];

const ENOSYS: c_int = 38;
const SECOND: i64 = 1_000_000_000;

#[cfg(target_arch = "x86_64")]
const SYS_CLOCK_GETTIME: c_long = 228;
#[cfg(not(target_arch = "x86_64"))]
const SYS_CLOCK_GETTIME: c_long = 113;

#[cfg(target_arch = "x86_64")]
const SYS_FUTEX: c_long = 202;
#[cfg(not(target_arch = "x86_64"))]
const SYS_FUTEX: c_long = 98;

/// A number of seconds that separates times of day from monotonic times: no host has been up this
/// long.
const LONG_AGO: i64 = 1_000_000_000;

/// The shared page, or null if the node has none.
static PAGE: AtomicPtr<AtomicU64> = AtomicPtr::new(null_mut());
/// The index of this process's counters on the page, or 0 before its first read of the clock.
static READER: AtomicUsize = AtomicUsize::new(0);

/// Runs when the library is loaded, while there is only one thread.
#[unsafe(link_section = ".init_array")]
#[used]
static BEGIN: extern "C" fn() = begin;

extern "C" fn begin() {
    // Look up the real functions now, before an allocator or another thread can need them.
    let others = [
        &CLOCK_GETTIME,
        &CLOCK_NANOSLEEP,
        &TIMERFD_SETTIME,
        &TIMER_SETTIME,
    ];
    for real in others.iter().chain(WAITS) {
        real.find();
    }
    // SAFETY: the names are zero-terminated, and the file is as long as a page.
    unsafe {
        let path = getenv(c"TRIBUNAL_CLOCK".as_ptr());
        if path.is_null() {
            return;
        }
        let file = open(path, READ_WRITE_CLOEXEC);
        if file < 0 {
            return;
        }
        let page = mmap(
            null_mut(),
            page::BYTES,
            PROT_READ_WRITE,
            MAP_SHARED,
            file,
            0,
        );
        close(file);
        if page as isize != -1 {
            PAGE.store(page.cast(), Relaxed);
            pthread_atfork(None, None, Some(reset_reader));
        }
    }
}

/// Runs in the child after a fork, so that the child gets its own counters.
extern "C" fn reset_reader() {
    READER.store(0, Relaxed);
}

/// The name and address of a function of the C library. The address is looked up at the start,
/// because a look-up may allocate, and an allocator may ask for the time.
struct RealFn {
    name: &'static CStr,
    address: AtomicPtr<c_void>,
}

impl RealFn {
    const fn new(name: &'static CStr) -> RealFn {
        RealFn {
            name,
            address: AtomicPtr::new(null_mut()),
        }
    }

    fn find(&self) -> *mut c_void {
        // Prefer the version `GLIBC_2.3.2`. Functions such as `pthread_cond_timedwait` also exist
        // in an older version, which takes different arguments.
        //
        // SAFETY: the names are zero-terminated.
        let found = unsafe {
            match dlvsym(RTLD_NEXT, self.name.as_ptr(), c"GLIBC_2.3.2".as_ptr()) {
                found if found.is_null() => dlsym(RTLD_NEXT, self.name.as_ptr()),
                found => found,
            }
        };
        self.address.store(found, Relaxed);
        found
    }

    /// Returns the address, or `None` if the function does not exist or was not looked up yet.
    fn found(&self) -> Option<*mut c_void> {
        let found = self.address.load(Relaxed);
        (!found.is_null()).then_some(found)
    }
}

static CLOCK_GETTIME: RealFn = RealFn::new(c"clock_gettime");
static CLOCK_NANOSLEEP: RealFn = RealFn::new(c"clock_nanosleep");
static TIMERFD_SETTIME: RealFn = RealFn::new(c"timerfd_settime");
static TIMER_SETTIME: RealFn = RealFn::new(c"timer_settime");

/// Calls a `RealFn` that has the type after the colon. Gives `ENOSYS` if the C library lacks it.
macro_rules! real {
    ($real:ident($($value:expr),*): $function:ty) => {
        match $real.found().unwrap_or_else(|| $real.find()) {
            found if found.is_null() => ENOSYS.into(),
            // SAFETY: the function has this name, and the arguments come from its caller.
            found => unsafe { transmute::<*mut c_void, $function>(found)($($value),*) },
        }
    };
}

/// Reads the true time of a clock.
fn read_true_time(clock: c_int, time: *mut Timespec) -> c_int {
    type Read = extern "C" fn(c_int, *mut Timespec) -> c_int;
    match CLOCK_GETTIME.found() {
        Some(_) => real!(CLOCK_GETTIME(clock, time): Read),
        // The real function is not known yet, and a look-up from here could recurse.
        None => ask_kernel_for_time(clock, time),
    }
}

fn ask_kernel_for_time(clock: c_int, time: *mut Timespec) -> c_int {
    let arguments = [clock.into(), time as c_long, 0, 0, 0, 0];
    raw_syscall(SYS_CLOCK_GETTIME, arguments) as c_int
}

/// Makes a system call without the C library. A negative result is an error.
fn raw_syscall(number: c_long, [one, two, three, four, five, six]: [c_long; 6]) -> c_long {
    let result: c_long;
    // SAFETY: the arguments are those of a call that the program makes.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        core::arch::asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") one,
            in("rsi") two,
            in("rdx") three,
            in("r10") four,
            in("r8") five,
            in("r9") six,
            out("rcx") _,
            out("r11") _,
            options(nostack)
        );
        #[cfg(not(target_arch = "x86_64"))]
        core::arch::asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") one => result,
            in("x1") two,
            in("x2") three,
            in("x3") four,
            in("x4") five,
            in("x5") six,
            options(nostack)
        );
    }
    result
}

/// Returns the current offset of the time of day, in nanoseconds.
fn ahead(words: *const AtomicU64) -> i64 {
    let mut now = ZERO;
    read_true_time(CLOCK_MONOTONIC, &mut now);
    // SAFETY: the page covers all indices and is never unmapped.
    let word = |place: usize| unsafe { &*words.add(place) };
    loop {
        let version = word(page::VERSION).load(Acquire);
        let value = |place| word(place).load(Relaxed) as i64;
        let now = now.seconds * SECOND + now.nanoseconds;
        // `AHEAD` is a fixed offset, `GAIN` the rate of drift, and `SWAY` the jump of a strobing
        // clock. `SINCE` is the time at which the change began.
        let ahead = page::ahead(
            value(page::AHEAD),
            value(page::GAIN),
            value(page::SWAY),
            value(page::SINCE),
            now,
        );
        fence(Acquire);
        // This is a seqlock: the version is odd while the harness writes the words. Retry if it has
        // written in the meantime.
        if version % 2 == 0 && word(page::VERSION).load(Relaxed) == version {
            return ahead;
        }
        core::hint::spin_loop();
    }
}

/// Counts one read of the time in this process's slot on the page. The harness uses these counts as
/// evidence that the fault had an effect.
fn count_read(words: *const AtomicU64, is_skewed: bool) {
    // SAFETY: the page covers all indices and is never unmapped.
    let word = |place: usize| unsafe { &*words.add(place) };
    let mut reader = READER.load(Relaxed);
    // On the first read, take a slot by process id. A slot has three words: the id and two
    // counters. Processes that share a slot add up their counts under the latest id.
    if reader == 0 {
        // SAFETY: `getpid` has no preconditions.
        let pid = unsafe { getpid() } as usize;
        reader = page::READERS + 3 * (pid % page::READERS_MAX);
        word(reader + page::PID).store(pid as u64, Relaxed);
        READER.store(reader, Relaxed);
    }
    if is_skewed {
        word(reader + page::SKEWED).fetch_add(1, Relaxed);
    }
    word(reader + page::READS).fetch_add(1, Relaxed);
}

fn add_nanos(time: Timespec, by: i64) -> Timespec {
    let nanoseconds = time.nanoseconds + by % SECOND;
    Timespec {
        seconds: time.seconds + by / SECOND + nanoseconds.div_euclid(SECOND),
        nanoseconds: nanoseconds.rem_euclid(SECOND),
    }
}

/// Reads a time of day, adds the node's offset, and counts the read.
fn read_shifted_time(clock: c_int, time: &mut Timespec) -> c_int {
    let result = read_true_time(clock, time);
    let words = PAGE.load(Relaxed);
    if result == 0 && !words.is_null() {
        let ahead = ahead(words);
        if ahead != 0 {
            // In a Go program with parts in C, the C library has shifted the time already.
            ask_kernel_for_time(clock, time);
        }
        *time = add_nanos(*time, ahead);
        count_read(words, ahead != 0);
    }
    result
}

#[unsafe(no_mangle)]
pub extern "C" fn clock_gettime(clock: c_int, time: *mut Timespec) -> c_int {
    // SAFETY: the pointer belongs to the caller, and the C library would write to it too.
    match unsafe { time.as_mut() } {
        Some(time) if OF_DAY.contains(&clock) => read_shifted_time(clock, time),
        _ => read_true_time(clock, time),
    }
}

#[unsafe(no_mangle)]
pub extern "C" fn gettimeofday(time: *mut Timeval, zone: *mut c_void) -> c_int {
    // SAFETY: the pointers belong to the caller, and the C library would write to them too. The C
    // library also fills the zone with zeros.
    unsafe {
        if !zone.is_null() {
            zone.cast::<u64>().write_unaligned(0);
        }
        let Some(time) = time.as_mut() else { return 0 };
        let mut now = ZERO;
        let result = read_shifted_time(CLOCK_REALTIME, &mut now);
        time.seconds = now.seconds;
        time.microseconds = now.nanoseconds / 1_000;
        result
    }
}

#[unsafe(no_mangle)]
pub extern "C" fn time(time: *mut c_long) -> c_long {
    let mut now = ZERO;
    read_shifted_time(CLOCK_REALTIME, &mut now);
    // SAFETY: the pointer belongs to the caller, and the C library would write to it too.
    if let Some(time) = unsafe { time.as_mut() } {
        *time = now.seconds as c_long;
    }
    now.seconds as c_long
}

#[unsafe(no_mangle)]
pub extern "C" fn timespec_get(time: *mut Timespec, base: c_int) -> c_int {
    const UTC: c_int = 1;
    // SAFETY: the pointer belongs to the caller, and the C library would write to it too.
    let time = unsafe { time.as_mut() }.filter(|_| base == UTC);
    let result = time.map(|time| read_shifted_time(CLOCK_REALTIME, time));
    if result == Some(0) { base } else { 0 }
}

/// Converts a deadline of the node to the kernel's time.
fn to_kernel_time(until: *const Timespec) -> Timespec {
    // SAFETY: the pointer belongs to the caller, and the C library would read it too.
    let until = unsafe { *until };
    let words = PAGE.load(Relaxed);
    // A small deadline belongs to a monotonic clock, which is not shifted.
    match until.seconds < LONG_AGO || words.is_null() {
        true => until,
        false => add_nanos(until, -ahead(words)),
    }
}

/// Defines wrappers for functions whose last argument is an absolute deadline.
macro_rules! waits {
    ($($real:ident = $name:ident($($value:ident: $kind:ty),+) -> $result:ty;)*) => {
        static WAITS: &[&RealFn] = &[$(&$real),*];
        $(
        static $real: RealFn = RealFn::new(match CStr::from_bytes_with_nul(
            concat!(stringify!($name), "\0").as_bytes(),
        ) {
            Ok(name) => name,
            Err(_) => c"",
        });

        #[unsafe(no_mangle)]
        pub extern "C" fn $name($($value: $kind,)+ until: *const Timespec) -> $result {
            let kernel_time = (!until.is_null()).then(|| to_kernel_time(until));
            let until = kernel_time.as_ref().map_or(null(), from_ref);
            real!($real($($value,)+ until): extern "C" fn($($kind,)+ *const Timespec) -> $result)
        }
        )*
    };
}

waits! {
    PTHREAD_COND_TIMEDWAIT = pthread_cond_timedwait(condition: *mut c_void, mutex: *mut c_void) -> c_int;
    PTHREAD_COND_CLOCKWAIT = pthread_cond_clockwait(condition: *mut c_void, mutex: *mut c_void, clock: c_int) -> c_int;
    PTHREAD_MUTEX_TIMEDLOCK = pthread_mutex_timedlock(mutex: *mut c_void) -> c_int;
    PTHREAD_RWLOCK_TIMEDRDLOCK = pthread_rwlock_timedrdlock(lock: *mut c_void) -> c_int;
    PTHREAD_RWLOCK_TIMEDWRLOCK = pthread_rwlock_timedwrlock(lock: *mut c_void) -> c_int;
    SEM_TIMEDWAIT = sem_timedwait(semaphore: *mut c_void) -> c_int;
    SEM_CLOCKWAIT = sem_clockwait(semaphore: *mut c_void, clock: c_int) -> c_int;
    PTHREAD_MUTEX_CLOCKLOCK = pthread_mutex_clocklock(mutex: *mut c_void, clock: c_int) -> c_int;
    PTHREAD_RWLOCK_CLOCKRDLOCK = pthread_rwlock_clockrdlock(lock: *mut c_void, clock: c_int) -> c_int;
    PTHREAD_RWLOCK_CLOCKWRLOCK = pthread_rwlock_clockwrlock(lock: *mut c_void, clock: c_int) -> c_int;
    PTHREAD_TIMEDJOIN = pthread_timedjoin_np(thread: c_long, value: *mut c_void) -> c_int;
    PTHREAD_CLOCKJOIN = pthread_clockjoin_np(thread: c_long, value: *mut c_void, clock: c_int) -> c_int;
    CND_TIMEDWAIT = cnd_timedwait(condition: *mut c_void, mutex: *mut c_void) -> c_int;
    MTX_TIMEDLOCK = mtx_timedlock(mutex: *mut c_void) -> c_int;
    MQ_TIMEDSEND = mq_timedsend(queue: c_int, text: *mut c_void, length: usize, rank: c_int) -> c_int;
    MQ_TIMEDRECEIVE = mq_timedreceive(queue: c_int, text: *mut c_void, length: usize, rank: *mut c_int) -> c_long;
}

/// Wraps `syscall` to convert the deadline of a futex wait, which C++ uses for a `future`. The
/// kernel ignores arguments that the caller did not give. The C library's function is not looked
/// up, because allocators call it while they initialise.
#[unsafe(no_mangle)]
pub extern "C" fn syscall(
    number: c_long,
    one: c_long,
    two: c_long,
    three: c_long,
    four: c_long,
    five: c_long,
    six: c_long,
) -> c_long {
    const FUTEX_CLOCK_REALTIME: c_long = 256;
    // For a futex wait, `two` is the operation and `four` points to the deadline.
    let has_deadline = number == SYS_FUTEX && two & FUTEX_CLOCK_REALTIME != 0 && four != 0;
    let kernel_time = has_deadline.then(|| to_kernel_time(four as *const Timespec));
    let four = kernel_time
        .as_ref()
        .map_or(four, |it| from_ref(it) as c_long);
    match raw_syscall(number, [one, two, three, four, five, six]) {
        // The kernel returns an error as a small negative number, which C callers expect in
        // `errno`.
        error @ -4095..0 => {
            // SAFETY: each thread has its own `errno`.
            unsafe { *__errno_location() = -error as c_int };
            -1
        }
        result => result,
    }
}

#[unsafe(no_mangle)]
pub extern "C" fn clock_nanosleep(
    clock: c_int,
    flags: c_int,
    time: *const Timespec,
    left: *mut Timespec,
) -> c_int {
    let has_deadline = flags & TIMER_ABSTIME != 0 && !time.is_null();
    let kernel_time = has_deadline.then(|| to_kernel_time(time));
    let time = kernel_time.as_ref().map_or(time, from_ref);
    real!(CLOCK_NANOSLEEP(clock, flags, time, left):
        extern "C" fn(c_int, c_int, *const Timespec, *mut Timespec) -> c_int)
}

/// Defines wrappers for functions that set a timer.
macro_rules! timers {
    ($($real:ident = $name:ident($timer:ty);)*) => { $(
        #[unsafe(no_mangle)]
        pub extern "C" fn $name(
            timer: $timer,
            flags: c_int,
            new: *const Itimerspec,
            old: *mut Itimerspec,
        ) -> c_int {
            let kernel_time = to_kernel_timer(flags, new);
            let new = kernel_time.as_ref().map_or(new, from_ref);
            real!($real(timer, flags, new, old):
                extern "C" fn($timer, c_int, *const Itimerspec, *mut Itimerspec) -> c_int)
        }
    )* };
}

timers! {
    TIMERFD_SETTIME = timerfd_settime(c_int);
    TIMER_SETTIME = timer_settime(*mut c_void);
}

/// Converts the setting of a timer to the kernel's time. Returns `None` unless the setting is an
/// absolute time.
fn to_kernel_timer(flags: c_int, new: *const Itimerspec) -> Option<Itimerspec> {
    let has_deadline = flags & TIMER_ABSTIME != 0 && !new.is_null();
    // SAFETY: the pointer belongs to the caller, and the C library would read it too.
    has_deadline.then(|| unsafe {
        Itimerspec {
            interval: (*new).interval,
            value: to_kernel_time(&(*new).value),
        }
    })
}
