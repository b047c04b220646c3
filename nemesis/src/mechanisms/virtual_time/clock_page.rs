//! Gives a traced process a clock that its tracer controls.
//!
//! Programs read the time through the vDSO, a library that the kernel maps into every process, and
//! so make no system call (`man 7 vdso`). That includes Go and static programs. At each exec, the
//! tracer maps two pages into the process, and makes the vDSO's functions jump to the first:
//!
//! ```text
//!   vDSO ── jumps to ──> code │ words <── writes ── tracer
//! ```
//!
//! The words are those of [`page`]. In real time, they are the page of the node's fake clock.

use std::arch::global_asm;
use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::ptr::NonNull;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use nix::libc::{self, c_int, c_long, c_void};

use super::tracee::Tracee;
use crate::clock::page;

pub const SECOND: i64 = 1_000_000_000;

const PAGE_SIZE: usize = page::BYTES;

/// The offset in the first page from which no code comes.
const CODE_MAX: u64 = 1024;

/// The clocks that show the time of day, as bits by their ids.
pub const WALL_CLOCKS: i64 = 1 << libc::CLOCK_REALTIME
    | 1 << libc::CLOCK_REALTIME_COARSE
    | 1 << libc::CLOCK_REALTIME_ALARM
    | 1 << libc::CLOCK_TAI;

/// The clocks that count from the host's start. All remaining clocks measure processor time.
pub const STEADY_CLOCKS: i64 = 1 << libc::CLOCK_MONOTONIC
    | 1 << libc::CLOCK_MONOTONIC_RAW
    | 1 << libc::CLOCK_MONOTONIC_COARSE
    | 1 << libc::CLOCK_BOOTTIME
    | 1 << libc::CLOCK_BOOTTIME_ALARM;

/// Returns whether the clock with this id is among `clocks`.
pub fn is_among(clock: c_int, clocks: i64) -> bool {
    (0..i64::BITS as c_int).contains(&clock) && clocks >> clock & 1 == 1
}

// The code is copied, so it refers to nothing outside itself. It uses only registers that a caller
// must save, and almost no stack, because Go calls it on a small one.
global_asm!(
    ".pushsection .rodata",
    ".globl tribunal_clock_code, tribunal_clock_code_end",
    ".hidden tribunal_clock_code, tribunal_clock_code_end",
    ".balign 16",
    "tribunal_clock_code:",
    // A table of jumps, in the order of `FUNCTIONS`.
    "2: jmp 20f",
    ".balign 8",
    "jmp 30f",
    ".balign 8",
    "jmp 40f",
    ".balign 8",
    // `getrandom` fails, so that the C library makes the system call.
    "mov rax, -{ENOSYS}",
    "ret",
    // `clock_gettime(edi, rsi)`.
    "20: lea r8, [rip + 2b + {PAGE_SIZE}]",
    "cmp edi, 63",
    "ja 23f",
    "mov edi, edi",
    "mov rax, [r8 + 8 * {VIRTUAL_CLOCKS}]",
    "bt rax, rdi",
    "jc 21f",
    "mov eax, {WALL_CLOCKS}",
    "bt rax, rdi",
    "jnc 23f",
    // A real time of day. First work out its offset in `rdx`, as `page::ahead` does.
    "25: mov r10, [r8 + 8 * {VERSION}]",
    "mov rdx, [r8 + 8 * {GAIN}]",
    "or rdx, [r8 + 8 * {SWAY}]",
    "jz 26f",
    "push rdi",
    "mov edi, {CLOCK_MONOTONIC}",
    "mov eax, {CLOCK_GETTIME}",
    "syscall",
    "pop rdi",
    "imul r11, [rsi], {SECOND}",
    "add r11, [rsi + 8]",
    "sub r11, [r8 + 8 * {SINCE}]",
    "mov rax, r11",
    "imul qword ptr [r8 + 8 * {GAIN}]",
    "mov ecx, 1000000",
    "idiv rcx",
    "xchg rax, r11",
    "cqo",
    "mov ecx, {BEAT_NS}",
    "idiv rcx",
    "mov rdx, r11",
    "test al, 1",
    "jnz 26f",
    "add rdx, [r8 + 8 * {SWAY}]",
    "26: add rdx, [r8 + 8 * {AHEAD}]",
    // Try again if the harness has been writing.
    "test r10, 1",
    "jnz 25b",
    "cmp r10, [r8 + 8 * {VERSION}]",
    "jne 25b",
    // Add the offset, and count the read in the first slot.
    "mov eax, {CLOCK_GETTIME}",
    "syscall",
    "test rax, rax",
    "jnz 24f",
    "imul rax, [rsi], {SECOND}",
    "add rax, [rsi + 8]",
    "lock inc qword ptr [r8 + 8 * {READS}]",
    "test rdx, rdx",
    "jz 22f",
    "add rax, rdx",
    "lock inc qword ptr [r8 + 8 * {SKEWED}]",
    "jmp 22f",
    // A virtual time.
    "21: mov rax, [r8 + 8 * {READ_TIME}]",
    "lock xadd [r8 + 8 * {NOW}], rax",
    "cmp rax, [r8 + 8 * {YIELD_AT}]",
    "jle 27f",
    "mov r10, rax",
    "mov eax, {SCHED_YIELD}",
    "syscall",
    "mov rax, r10",
    "27: mov ecx, {WALL_CLOCKS}",
    "bt rcx, rdi",
    "jnc 22f",
    "add rax, [r8 + 8 * {AHEAD}]",
    // Split the nanoseconds in `rax`.
    "22: xor edx, edx",
    "mov ecx, {SECOND}",
    "div rcx",
    "mov [rsi], rax",
    "mov [rsi + 8], rdx",
    "xor eax, eax",
    "ret",
    // Any other clock is left to the kernel.
    "23: mov eax, {CLOCK_GETTIME}",
    "syscall",
    "24: ret",
    // `gettimeofday(rdi, rsi)`.
    "30: test rsi, rsi",
    "jz 31f",
    "mov qword ptr [rsi], 0",
    "31: call 50f",
    "test r9, r9",
    "jz 32f",
    "mov [r9], rax",
    "mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [r9 + 8], rax",
    "32: xor eax, eax",
    "ret",
    // `time(rdi)`.
    "40: call 50f",
    "test r9, r9",
    "jz 41f",
    "mov [r9], rax",
    "41: ret",
    // Returns the time of day: seconds in `rax`, and nanoseconds in `rcx`. Moves `rdi` to `r9`.
    "50: mov r9, rdi",
    "sub rsp, 16",
    "xor edi, edi",
    "mov rsi, rsp",
    "call 20b",
    "pop rax",
    "pop rcx",
    "ret",
    "tribunal_clock_code_end:",
    ".popsection",
    PAGE_SIZE = const PAGE_SIZE,
    SECOND = const SECOND,
    WALL_CLOCKS = const WALL_CLOCKS,
    ENOSYS = const libc::ENOSYS,
    CLOCK_GETTIME = const libc::SYS_clock_gettime,
    CLOCK_MONOTONIC = const libc::CLOCK_MONOTONIC,
    SCHED_YIELD = const libc::SYS_sched_yield,
    YIELD_AT = const page::YIELD_AT,
    VERSION = const page::VERSION,
    AHEAD = const page::AHEAD,
    GAIN = const page::GAIN,
    SWAY = const page::SWAY,
    SINCE = const page::SINCE,
    NOW = const page::NOW,
    READ_TIME = const page::READ_TIME,
    VIRTUAL_CLOCKS = const page::VIRTUAL_CLOCKS,
    READS = const page::READERS + page::READS,
    SKEWED = const page::READERS + page::SKEWED,
    BEAT_NS = const page::BEAT_NS,
);

unsafe extern "C" {
    static tribunal_clock_code: u8;
    static tribunal_clock_code_end: u8;
}

/// The functions that the code replaces. It has a jump for each, every eight bytes.
const FUNCTIONS: [&CStr; 4] = [
    c"__vdso_clock_gettime",
    c"__vdso_gettimeofday",
    c"__vdso_time",
    c"__vdso_getrandom",
];

/// The offsets of the `FUNCTIONS` in the vDSO, which is the same in all processes. Only newer
/// kernels have the last.
static OFFSETS: LazyLock<[Option<u64>; 4]> = LazyLock::new(|| {
    // SAFETY: the names end with a zero, and the library is already loaded.
    unsafe {
        let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD;
        let vdso = libc::dlopen(c"linux-vdso.so.1".as_ptr(), flags);
        let base = libc::getauxval(libc::AT_SYSINFO_EHDR);
        FUNCTIONS.map(|name| {
            let function = NonNull::new(libc::dlsym(NonNull::new(vdso)?.as_ptr(), name.as_ptr()))?;
            Some(function.as_ptr() as u64 - base)
        })
    }
});

/// Returns whether this host's vDSO can be redirected.
pub fn is_possible() -> bool {
    OFFSETS[0].is_some()
}

/// Makes this process read its own clocks by system calls, and so without `rdtsc`. It must have no
/// other threads.
pub fn make_own_clock_ask_kernel() -> io::Result<()> {
    // `mov eax, SYS_clock_gettime`, `syscall` and `ret`.
    const CODE: [u8; 8] = [
        0xb8,
        libc::SYS_clock_gettime as u8,
        0,
        0,
        0,
        0x0f,
        0x05,
        0xc3,
    ];
    let offset = OFFSETS[0].ok_or(io::ErrorKind::NotFound)?;
    // SAFETY: the call takes a number.
    let vdso = unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) };
    let memory = File::options().write(true).open("/proc/self/mem")?;
    memory.write_all_at(&CODE, vdso + offset)
}

/// The tracer's view of the pages of a process. A forked process shares its parent's.
pub struct ClockPage {
    words: NonNull<c_void>,
    /// The address of the code in the process.
    code: u64,
}

impl ClockPage {
    /// Installs the clock in a process that has stopped at its exec. With the file of a fake clock,
    /// the process takes its words from that instead. Returns `None` if that fails, as it does for a
    /// program of 32 bits.
    pub fn install(process: Tracee, words: Option<&Path>) -> Option<ClockPage> {
        // The code segment of programs of 64 bits (`__USER_CS`).
        const LONG_MODE: u64 = 0x33;
        process.run_to_call_edge()?;
        let registers = process.call().filter(|call| call.0.cs == LONG_MODE)?;
        let vdso = auxiliary_value(process, libc::AT_SYSINFO_EHDR)?;

        // The first function is about to be replaced, so it has room for the calls.
        let scratch = vdso + OFFSETS[0]?;
        let original = process.read_bytes(scratch, 8)?;
        let call = |number, arguments: &[u64]| {
            let result = process.inject(registers, scratch, number, arguments)?;
            u64::try_from(result).ok()
        };
        let mapped = ClockPage::map(process, registers.0.rsp, &call);
        if let (Some(page), Some(words)) = (&mapped, words) {
            replace_words(process, page.code, words, &call);
        }
        process.set_call(registers);

        // Without the pages, the program keeps the true time.
        let Some(page) = mapped else {
            process.patch(scratch, &original);
            return None;
        };
        for (target, offset) in (page.code..).step_by(8).zip(*OFFSETS) {
            if let Some(offset) = offset {
                redirect(process, vdso + offset, target)?;
            }
        }
        Some(page)
    }

    /// Maps both pages into a process.
    fn map(process: Tracee, stack_top: u64, call: &Caller<'_>) -> Option<ClockPage> {
        // The name is empty: the stack has only zeros below its top.
        let file = call(libc::SYS_memfd_create, &[stack_top - 8, 0])?;
        let copy = process.copy_descriptor(file as c_int).ok();

        let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let size = 2 * PAGE_SIZE as u64;
        let mapping = [0, size, protection, libc::MAP_SHARED as u64, file, 0];
        let code = call(libc::SYS_mmap, &mapping);
        call(libc::SYS_close, &[file]);
        ClockPage::create(copy?.into(), code?)
    }

    /// Writes the code to an empty file, and maps the page after it.
    fn create(file: File, code_address: u64) -> Option<ClockPage> {
        // SAFETY: both labels are in the same read-only section.
        let code = unsafe {
            let start = &raw const tribunal_clock_code;
            let size = (&raw const tribunal_clock_code_end).offset_from_unsigned(start);
            std::slice::from_raw_parts(start, size)
        };
        file.set_len(2 * PAGE_SIZE as u64).ok()?;
        file.write_all_at(code, 0).ok()?;

        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let descriptor = std::os::fd::AsRawFd::as_raw_fd(&file);
        // SAFETY: the kernel chooses the address, and the file has this page.
        let address = unsafe {
            let (anywhere, offset) = (std::ptr::null_mut(), PAGE_SIZE as i64);
            libc::mmap(
                anywhere,
                PAGE_SIZE,
                protection,
                libc::MAP_SHARED,
                descriptor,
                offset,
            )
        };
        if address == libc::MAP_FAILED {
            return None;
        }
        Some(ClockPage {
            words: NonNull::new(address)?,
            code: code_address,
        })
    }

    /// Returns a word by its index in [`page`].
    pub fn word(&self, index: usize) -> &AtomicI64 {
        // SAFETY: the page is mapped until this is dropped, and any bytes are valid words.
        let words: &[AtomicI64; PAGE_SIZE / 8] = unsafe { self.words.cast().as_ref() };
        &words[index]
    }

    /// Returns the address in the process of 3 KiB that the tracer may use for a moment.
    pub fn spare_address(&self) -> u64 {
        self.code + CODE_MAX
    }

    pub fn now(&self) -> i64 {
        self.word(page::NOW).load(Relaxed)
    }
}

impl Drop for ClockPage {
    fn drop(&mut self) {
        // SAFETY: `create` has mapped this page, and no reference to it is left.
        unsafe { libc::munmap(self.words.as_ptr(), PAGE_SIZE) };
    }
}

/// Makes a system call in a traced process, and returns its result unless that is an error.
type Caller<'a> = dyn Fn(c_long, &[u64]) -> Option<u64> + 'a;

/// Maps a file over the page after the `code`. If that fails, the words stay zero, which stands for
/// the true time.
fn replace_words(process: Tracee, code: u64, words: &Path, call: &Caller<'_>) -> Option<()> {
    let path = words.as_os_str().as_bytes();
    if CODE_MAX as usize + path.len() >= PAGE_SIZE {
        return None;
    }
    process.write_bytes(code + CODE_MAX, path);
    let file = call(libc::SYS_open, &[code + CODE_MAX, libc::O_RDWR as u64])?;

    let (address, size) = (code + PAGE_SIZE as u64, PAGE_SIZE as u64);
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
    call(libc::SYS_mmap, &[address, size, protection, flags, file, 0]);
    call(libc::SYS_close, &[file]);

    let reader = address + 8 * (page::READERS + page::PID) as u64;
    process.write_words(reader, [process.0.into()]);
    Some(())
}

/// Overwrites the start of a function with a jump. Functions are at least 16 bytes apart.
fn redirect(process: Tracee, function: u64, target: u64) -> Option<()> {
    // `mov rax, target` and `jmp rax`.
    let code = [&[0x48, 0xb8][..], &target.to_le_bytes(), &[0xff, 0xe0]].concat();
    process.patch(function, &code[..8])?;
    process.patch(function + 8, &code[8..])
}

/// Returns a value that the kernel has passed to a program at its start (`man 3 getauxval`).
pub fn auxiliary_value(process: Tracee, kind: u64) -> Option<u64> {
    let vector = fs::read(format!("/proc/{}/auxv", process.0)).ok()?;
    let (words, _) = vector.as_chunks();
    let (pairs, _) = words.as_chunks::<2>();
    let [_, value] = pairs.iter().find(|[key, _]| *key == kind.to_ne_bytes())?;
    Some(u64::from_ne_bytes(*value))
}
