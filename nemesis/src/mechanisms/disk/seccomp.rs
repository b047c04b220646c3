//! Intercepts syncs and writes of processes with seccomp's user notification (`man 2
//! seccomp_unotify`).
//!
//! ```text
//!   child    filter ── listener ──> harness        between fork and exec
//!   node     fsync … waits ── notice ──> answer    from then on, with all its children
//! ```
//!
//! The filter only stops calls that sync, so all others cost next to nothing. Writes are frequent
//! and include sockets, so it stops them only if a fault needs it.

mod recorded;
mod syncs;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::mem::{size_of, size_of_val, zeroed};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, c_void, sock_filter};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;

use self::syncs::SyncScope;
use super::calls::{FileCall, FileEvent, OpenFile, WriteCall, read_memory};
use super::{CallPhase, CallReply};
use crate::vocabulary::DiskCall;

/// The kernel's name for this architecture: system call numbers depend on it.
#[cfg(target_arch = "x86_64")]
const OWN_ARCH: u32 = 0xc000_003e;
#[cfg(not(target_arch = "x86_64"))]
const OWN_ARCH: u32 = 0xc000_00b7;

const IO_URING: &str = "it writes through io_uring, whose syncs cannot be intercepted";
const BY_FLAG: &str = "it syncs at every write to a file that the harness cannot identify";

const SYNCS_AT_ONCE: c_int = libc::RWF_DSYNC | libc::RWF_SYNC;

/// A system call, and its uses that matter.
#[derive(Clone, Copy)]
struct WatchedCall(c_long, Uses);

#[derive(Clone, Copy)]
enum Uses {
    All,
    /// The argument at this place has one of these bits. Later entries for the call do not apply.
    WithBits(u32, c_int),
    /// The argument at this place has this value.
    WithValue(u32, u32),
}

const OPENS: c_int = libc::O_DSYNC | libc::O_TRUNC;

/// Calls that sync, and those that cut off a file.
const SYNCS: &[WatchedCall] = &[
    WatchedCall(libc::SYS_fsync, Uses::All),
    WatchedCall(libc::SYS_fdatasync, Uses::All),
    WatchedCall(libc::SYS_sync, Uses::All),
    WatchedCall(libc::SYS_syncfs, Uses::All),
    WatchedCall(libc::SYS_msync, Uses::WithBits(2, libc::MS_SYNC)),
    WatchedCall(libc::SYS_openat, Uses::WithBits(2, OPENS)),
    #[cfg(target_arch = "x86_64")]
    WatchedCall(libc::SYS_open, Uses::WithBits(1, OPENS)),
    WatchedCall(libc::SYS_ftruncate, Uses::All),
    WatchedCall(libc::SYS_truncate, Uses::All),
    WatchedCall(libc::SYS_openat2, Uses::All),
    WatchedCall(libc::SYS_io_submit, Uses::All),
    WatchedCall(libc::SYS_pwritev2, Uses::WithBits(5, SYNCS_AT_ONCE)),
    WatchedCall(libc::SYS_io_uring_setup, Uses::All),
];

const WRITES: &[WatchedCall] = &[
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

const READS: &[WatchedCall] = &[
    WatchedCall(libc::SYS_read, Uses::All),
    WatchedCall(libc::SYS_pread64, Uses::All),
    WatchedCall(libc::SYS_readv, Uses::All),
    WatchedCall(libc::SYS_preadv, Uses::All),
    WatchedCall(libc::SYS_preadv2, Uses::All),
];

/// Calls that give a file another name.
const RENAMES: &[WatchedCall] = &[
    WatchedCall(libc::SYS_renameat, Uses::All),
    WatchedCall(libc::SYS_renameat2, Uses::All),
    WatchedCall(libc::SYS_linkat, Uses::All),
    #[cfg(target_arch = "x86_64")]
    WatchedCall(libc::SYS_rename, Uses::All),
    #[cfg(target_arch = "x86_64")]
    WatchedCall(libc::SYS_link, Uses::All),
];

/// Linux refuses a write with more parts (`IOV_MAX`).
const PARTS_MAX: u64 = 1024;

/// The `at` forms of the calls on names, with the arguments that are a folder and a path in it.
const ON_NAMES: [(c_long, &str, &[usize]); 6] = [
    (libc::SYS_renameat, "rename", &[0, 2]),
    (libc::SYS_renameat2, "rename", &[0, 2]),
    (libc::SYS_linkat, "link", &[0, 2]),
    (libc::SYS_symlinkat, "symlink", &[1]),
    (libc::SYS_unlinkat, "delete", &[0]),
    (libc::SYS_mkdirat, "mkdir", &[0]),
];

type Arguments = [u64; 6];

/// Turns a call into its `at` form.
type ToModern = fn(Arguments) -> (c_long, Arguments);

const CWD: u64 = libc::AT_FDCWD as u64;
#[cfg(target_arch = "x86_64")]
const CREAT: u64 = (libc::O_CREAT | libc::O_TRUNC) as u64;

/// The older calls, which only x86 has.
#[cfg(target_arch = "x86_64")]
#[rustfmt::skip]
const LEGACY: &[(c_long, ToModern)] = &[
    (libc::SYS_open, |a| (libc::SYS_openat, [CWD, a[0], a[1], a[2], 0, 0])),
    (libc::SYS_creat, |a| (libc::SYS_openat, [CWD, a[0], CREAT, a[1], 0, 0])),
    (libc::SYS_rename, |a| (libc::SYS_renameat, [CWD, a[0], CWD, a[1], 0, 0])),
    (libc::SYS_link, |a| (libc::SYS_linkat, [CWD, a[0], CWD, a[1], 0, 0])),
    (libc::SYS_symlink, |a| (libc::SYS_symlinkat, [a[0], CWD, a[1], 0, 0, 0])),
    (libc::SYS_unlink, |a| (libc::SYS_unlinkat, [CWD, a[0], 0, 0, 0, 0])),
    (libc::SYS_rmdir, |a| (libc::SYS_unlinkat, [CWD, a[0], libc::AT_REMOVEDIR as u64, 0, 0, 0])),
    (libc::SYS_mkdir, |a| (libc::SYS_mkdirat, [CWD, a[0], a[1], 0, 0, 0])),
];
#[cfg(not(target_arch = "x86_64"))]
const LEGACY: &[(c_long, ToModern)] = &[];

/// A call of a process. An older call appears in its `at` form.
#[derive(Clone, Copy)]
struct SystemCall {
    process: u32,
    number: c_long,
    arguments: Arguments,
}

/// The child's side of the interception.
#[derive(Debug)]
pub(crate) struct SeccompFilter {
    filter: Vec<sock_filter>,
    harness: UnixStream,
}

/// The harness's side. It must listen first: the child may write before its program runs.
#[derive(Debug)]
pub(crate) struct SeccompServer(UnixStream);

struct NotifyFd(OwnedFd);

impl SeccompFilter {
    pub fn new(asks: DiskCall) -> io::Result<(SeccompFilter, SeccompServer)> {
        // Intercepted writes come first, because their flags no longer matter then.
        SeccompFilter::watching(match asks {
            DiskCall::Sync => [SYNCS, RENAMES].concat(),
            DiskCall::Write => [WRITES, SYNCS, RENAMES].concat(),
            DiskCall::Read => [READS, WRITES, SYNCS, RENAMES].concat(),
        })
    }

    fn watching(calls: Vec<WatchedCall>) -> io::Result<(SeccompFilter, SeccompServer)> {
        let (harness, child) = UnixStream::pair()?;
        let filter = SeccompFilter {
            filter: build_filter(calls),
            harness,
        };
        Ok((filter, SeccompServer(child)))
    }

    /// Intercepts calls of this process and its children. Safe between fork and exec.
    pub fn install(&self) -> io::Result<()> {
        // Without root, a filter requires this.
        prctl::set_no_new_privs()?;
        let program = libc::sock_fprog {
            len: self.filter.len() as u16,
            filter: self.filter.as_ptr().cast_mut(),
        };
        let install = |flags: libc::c_ulong| {
            // SAFETY: the filter outlives the call, and its length is correct.
            let listener = unsafe {
                let mode = libc::SECCOMP_SET_MODE_FILTER;
                libc::syscall(libc::SYS_seccomp, mode, flags, &program)
            };
            Errno::result(listener)
        };
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
        // Otherwise a signal makes a waiting process repeat its call. Kernels before 5.19 cannot
        // prevent that.
        let patiently = flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
        let listener = install(patiently).or_else(|_| install(flags))?;
        // SAFETY: the descriptor is new and has no other owner.
        let listener = unsafe { OwnedFd::from_raw_fd(listener as c_int) };
        self.send(&listener)
    }

    fn send(&self, listener: &OwnedFd) -> io::Result<()> {
        with_fd_message(|message| {
            // SAFETY: the buffer has room for one header with one descriptor.
            unsafe {
                let header = libc::CMSG_FIRSTHDR(message);
                (*header).cmsg_level = libc::SOL_SOCKET;
                (*header).cmsg_type = libc::SCM_RIGHTS;
                (*header).cmsg_len = libc::CMSG_LEN(size_of::<c_int>() as u32) as usize;
                let number = libc::CMSG_DATA(header).cast::<c_int>();
                number.write_unaligned(listener.as_raw_fd());
                let sent = libc::sendmsg(self.harness.as_raw_fd(), message, 0);
                Errno::result(sent).map(drop)
            }
        })
    }
}

impl SeccompServer {
    /// Answers until no process is left that could ask, or returns at once if none ever could.
    /// `data` is the node's data folder.
    pub fn serve(
        self,
        data: &Path,
        answer: &(dyn Fn(FileCall, CallPhase) -> CallReply + Sync),
        observe: &dyn Fn(FileEvent),
    ) {
        if let Ok(listener) = self.listener() {
            listener.serve(data, answer, observe);
        }
    }

    fn listener(&self) -> io::Result<NotifyFd> {
        with_fd_message(|message| {
            // SAFETY: as above; the kernel reports the received length.
            unsafe {
                let came = libc::recvmsg(self.0.as_raw_fd(), message, libc::MSG_CMSG_CLOEXEC);
                Errno::result(came)?;
                let header = libc::CMSG_FIRSTHDR(message);
                if header.is_null() || (*header).cmsg_type != libc::SCM_RIGHTS {
                    return Err(Errno::ENOMSG);
                }
                let number = libc::CMSG_DATA(header).cast::<c_int>().read_unaligned();
                Ok(NotifyFd(OwnedFd::from_raw_fd(number)))
            }
        })
    }
}

fn with_fd_message<T>(then: impl FnOnce(&mut libc::msghdr) -> Result<T, Errno>) -> io::Result<T> {
    let (mut byte, mut parcel) = ([0_u8], [0_u64; 3]);
    let mut part = libc::iovec {
        iov_base: byte.as_mut_ptr().cast::<c_void>(),
        iov_len: 1,
    };
    // SAFETY: an all-zero header is an empty message.
    let mut message: libc::msghdr = unsafe { zeroed() };
    message.msg_iov = &mut part;
    message.msg_iovlen = 1;
    message.msg_control = parcel.as_mut_ptr().cast();
    message.msg_controllen = size_of_val(&parcel);
    Ok(then(&mut message)?)
}

fn build_filter(calls: Vec<WatchedCall>) -> Vec<sock_filter> {
    let step = |code: u32, k: u32, jt: u8, jf: u8| sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let load = |at: u32| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, at, 0, 0);
    let end = |action: u32| step(libc::BPF_RET | libc::BPF_K, action, 0, 0);
    let jump = |test: u32, k: u32, jt, jf| step(libc::BPF_JMP | test | libc::BPF_K, k, jt, jf);
    let is = |k: u32, jt, jf| jump(libc::BPF_JEQ, k, jt, jf);
    let (ask, pass) = (libc::SECCOMP_RET_USER_NOTIF, libc::SECCOMP_RET_ALLOW);
    // Offsets in `seccomp_data`.
    const NUMBER: u32 = 0;
    const ARCH: u32 = 4;
    const ARGUMENTS: u32 = 16;
    let mut steps = vec![load(ARCH), is(OWN_ARCH, 1, 0), end(pass), load(NUMBER)];
    for WatchedCall(number, uses) in calls {
        match uses {
            Uses::All => steps.extend([is(number as u32, 0, 1), end(ask)]),
            Uses::WithBits(argument, bits) => steps.extend([
                is(number as u32, 0, 4),
                load(ARGUMENTS + 8 * argument),
                jump(libc::BPF_JSET, bits as u32, 0, 1),
                end(ask),
                end(pass),
            ]),
            Uses::WithValue(argument, value) => steps.extend([
                is(number as u32, 0, 4),
                load(ARGUMENTS + 8 * argument),
                is(value, 0, 1),
                end(ask),
                load(NUMBER),
            ]),
        }
    }
    steps.push(end(pass));
    steps
}

/// The line of a file in `/proc/PID` that begins with this name, without the name.
fn proc_field(process: u32, file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/{process}/{file}")).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(value.trim().to_owned())
}

impl NotifyFd {
    /// Syncs get their own thread: files may be read before their answers, and writes must not wait
    /// for that. A call that is delayed waits in a thread of its own.
    fn serve(
        &self,
        data: &Path,
        answer: &(dyn Fn(FileCall, CallPhase) -> CallReply + Sync),
        observe: &dyn Fn(FileEvent),
    ) {
        let (syncs, asked_for) = mpsc::channel::<(libc::seccomp_notif, FileCall)>();
        thread::scope(|threads| {
            let take = move |notice, call| match answer(call, CallPhase::First) {
                CallReply::Wait(phase) => {
                    threads.spawn(move || self.respond(&notice, answer(call, phase)));
                }
                reply => self.respond(&notice, reply),
            };
            threads.spawn(move || {
                for (notice, call) in asked_for {
                    take(notice, call);
                }
            });
            self.for_each_notice(|notice| {
                let call = SystemCall::of(&notice);
                if let Some(event) = call.decode_event() {
                    observe(event);
                    return self.respond(&notice, CallReply::Continue);
                }

                match call.decode(data) {
                    FileCall::Other => self.respond(&notice, CallReply::Continue),
                    call @ (FileCall::Write(_) | FileCall::Read(_) | FileCall::Truncate(..)) => {
                        take(notice, call)
                    }
                    // The receiver lives as long as the sender.
                    call => drop(syncs.send((notice, call))),
                }
            });
            drop(syncs);
        });
    }

    fn for_each_notice(&self, mut then: impl FnMut(libc::seccomp_notif)) {
        loop {
            let mut asked = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
            let polled = poll(&mut asked, PollTimeout::NONE);
            let came = asked[0].revents().unwrap_or(PollFlags::empty());
            if polled.is_ok() && came.contains(PollFlags::POLLIN) {
                // The process may have died in the meantime.
                self.receive().into_iter().for_each(&mut then);
            } else if polled != Err(Errno::EINTR) {
                return;
            }
        }
    }

    fn receive(&self) -> Option<libc::seccomp_notif> {
        // SAFETY: the kernel expects zeros and overwrites them with a notice.
        unsafe {
            let mut notice: libc::seccomp_notif = zeroed();
            let number = libc::SECCOMP_IOCTL_NOTIF_RECV;
            let came = libc::ioctl(self.0.as_raw_fd(), number, &mut notice);
            (came == 0).then_some(notice)
        }
    }

    fn respond(&self, notice: &libc::seccomp_notif, answer: CallReply) {
        let (val, error, flags) = match answer {
            CallReply::Continue => (0, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            CallReply::Fail(error) => (0, -error, 0),
            CallReply::Return(value) => (value, 0, 0),
            CallReply::Hang | CallReply::Wait(_) => return,
        };
        let mut response = libc::seccomp_notif_resp {
            id: notice.id,
            val,
            error,
            flags,
        };
        // SAFETY: the kernel reads a response. An error is harmless if nobody waits any more, but
        // an interrupted call must be repeated, or the process would wait forever.
        let mut tell = || unsafe {
            let number = libc::SECCOMP_IOCTL_NOTIF_SEND;
            Errno::result(libc::ioctl(self.0.as_raw_fd(), number, &mut response))
        };
        while tell() == Err(Errno::EINTR) {}
    }
}

impl SystemCall {
    fn of(notice: &libc::seccomp_notif) -> SystemCall {
        let given = (c_long::from(notice.data.nr), notice.data.args);
        let legacy = LEGACY.iter().find(|it| it.0 == given.0);
        let (number, arguments) = legacy.map_or(given, |it| it.1(given.1));
        SystemCall {
            process: notice.pid,
            number,
            arguments,
        }
    }

    fn file(self, argument: usize) -> OpenFile {
        let (process, number) = (self.process, self.arguments[argument] as i32);
        OpenFile { process, number }
    }

    /// The file that the call changes.
    fn target(self) -> OpenFile {
        match self.number {
            // The first descriptor of these two calls is the source.
            libc::SYS_copy_file_range | libc::SYS_splice => self.file(2),
            libc::SYS_mmap => self.file(4),
            _ => self.file(0),
        }
    }

    /// The flags (0) or the mode (1) of an open. `openat2` has them in a structure.
    fn open_option(self, place: usize) -> Option<u64> {
        match self.number {
            libc::SYS_openat2 => self.read_word(self.arguments[2] + 8 * place as u64),
            _ => Some(self.arguments[2 + place]),
        }
    }

    /// The path in an argument, which begins in the folder with this descriptor.
    fn path_in(self, folder: u64, argument: usize) -> PathBuf {
        let folder = match (self.process, folder as i32) {
            (process, number @ 0..) => OpenFile { process, number }.proc_link(),
            (process, _) => PathBuf::from(format!("/proc/{process}/cwd")),
        };
        let path = folder.join(self.read_path(argument));

        // For the harness, these links lead to its own process.
        let process = PathBuf::from(format!("/proc/{}", self.process));
        for own in ["/proc/self", "/proc/thread-self"] {
            if let Ok(rest) = path.strip_prefix(own) {
                return process.join(rest);
            }
        }
        match path.strip_prefix("/dev/fd") {
            Ok(rest) => process.join("fd").join(rest),
            Err(_) => path,
        }
    }

    /// The path in the argument after a folder. A link at its end is not followed.
    fn resolved_path(self, folder: usize) -> Option<PathBuf> {
        let path = self.path_in(self.arguments[folder], folder + 1);
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    }

    fn read_path(self, argument: usize) -> PathBuf {
        let mut text = [0; libc::PATH_MAX as usize];
        let memory = File::open(format!("/proc/{}/mem", self.process));
        let _ = memory.and_then(|memory| memory.read_at(&mut text, self.arguments[argument]));
        let length = text.iter().position(|byte| *byte == 0);
        OsStr::from_bytes(&text[..length.unwrap_or(0)]).into()
    }

    fn read_word(self, address: u64) -> Option<u64> {
        let bytes = read_memory(self.process, address, 8)?;
        bytes.try_into().ok().map(u64::from_ne_bytes)
    }

    /// `None` if the call is no such event, or if its file cannot be identified.
    fn decode_event(self) -> Option<FileEvent> {
        match self.number {
            libc::SYS_renameat | libc::SYS_renameat2 | libc::SYS_linkat => Some(FileEvent::Rename),
            libc::SYS_pwritev2 if self.arguments[5] as i32 & SYNCS_AT_ONCE != 0 => {
                Some(FileEvent::WriteThrough(self.file(0)))
            }
            libc::SYS_openat | libc::SYS_openat2 => {
                let flags = self.open_option(0)? as i32;
                if flags & libc::O_DSYNC == 0 || flags & libc::O_TMPFILE == libc::O_TMPFILE {
                    return None;
                }
                // Without its folder, the call fails, and the path never names a file.
                let path = self.resolved_path(0).unwrap_or_default();
                // The thread may end before its process does.
                let process = proc_field(self.process, "status", "Tgid:");
                let process = process.and_then(|id| id.parse().ok());
                let process = process.unwrap_or(self.process);
                Some(FileEvent::OpenThrough { process, path })
            }
            _ => None,
        }
    }

    /// The number of bytes in all parts of a `writev`.
    fn vector_length(self) -> Option<u64> {
        let [_, address, count, ..] = self.arguments;
        let parts = read_memory(self.process, address, 16 * count.min(PARTS_MAX))?;
        let mut lengths = parts.chunks(16).filter_map(|part| part.last_chunk());
        lengths.try_fold(0_u64, |sum, length| {
            sum.checked_add(u64::from_ne_bytes(*length))
        })
    }

    /// The meaning of the call for faults on a node with this data folder.
    fn decode(self, data: &Path) -> FileCall {
        match self.sync_scope() {
            Some(SyncScope::Nothing) => return FileCall::Other,
            Some(SyncScope::File(open)) => return FileCall::Sync(Some(open)),
            Some(SyncScope::Mapped(ranges)) => {
                return FileCall::Sync(syncs::mapped_file(self.process, &ranges));
            }
            Some(SyncScope::FileSystem(open)) if !syncs::is_on_file_system_of(open, data) => {
                return FileCall::Other;
            }
            Some(SyncScope::FileSystem(_) | SyncScope::Everything) => return FileCall::Sync(None),
            None => {}
        }

        let (open, arguments) = (self.target(), self.arguments);
        let is_exact = match self.number {
            libc::SYS_write | libc::SYS_pwrite64 | libc::SYS_writev | libc::SYS_pwritev => true,
            libc::SYS_pwritev2 => arguments[5] == 0,
            _ => false,
        };
        let write = |at, length, bytes| {
            FileCall::Write(WriteCall {
                open,
                at,
                length,
                bytes,
                is_exact,
            })
        };
        match self.number {
            libc::SYS_io_uring_setup => FileCall::Unseen(IO_URING),
            libc::SYS_io_submit => self.decode_aio().unwrap_or(FileCall::Sync(None)),
            libc::SYS_ftruncate => truncation(open.proc_link(), arguments[1]),
            libc::SYS_truncate => truncation(self.path_in(CWD, 0), arguments[1]),
            libc::SYS_openat | libc::SYS_openat2 => {
                match self.open_option(0).map(|flags| flags as i32 & OPENS) {
                    Some(0) => FileCall::Other,
                    Some(libc::O_TRUNC) => truncation(self.path_in(arguments[0], 1), 0),
                    _ => FileCall::Unseen(BY_FLAG),
                }
            }
            number if READS.iter().any(|read| read.0 == number) => FileCall::Read(open),
            libc::SYS_write => write(None, arguments[2], Some(arguments[1])),
            libc::SYS_pwrite64 => write(Some(arguments[3]), arguments[2], Some(arguments[1])),
            libc::SYS_sendfile => write(None, arguments[3], None),
            libc::SYS_copy_file_range | libc::SYS_splice => write(None, arguments[4], None),
            libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => {
                // The offset -1 stands for the position of the descriptor.
                let has_offset = self.number != libc::SYS_writev && arguments[3] as i64 >= 0;
                let length = self.vector_length().unwrap_or(1);
                write(has_offset.then_some(arguments[3]), length, None)
            }
            libc::SYS_fallocate => match arguments[1] as i32 & !libc::FALLOC_FL_KEEP_SIZE {
                0 => write(Some(arguments[2]), arguments[3], None),
                _ => write(Some(0), 0, None),
            },
            _ => FileCall::Other,
        }
    }

    /// The sync among operations that are submitted together (`struct iocb` in `linux/aio_abi.h`).
    /// `None` if they cannot be read.
    fn decode_aio(self) -> Option<FileCall> {
        const FSYNC: u16 = 2;
        const FDSYNC: u16 = 3;
        let (process, [_, count, list, ..]) = (self.process, self.arguments);
        let mut found = FileCall::Other;
        for place in 0..count {
            let operation = read_memory(process, self.read_word(list + 8 * place)?, 24)?;
            let field = |at: usize| Some(i32::from_ne_bytes(*operation[at..].first_chunk()?));
            let (flags, code, number) = (field(12)?, field(16)? as u16, field(20)?);
            let open = OpenFile { process, number };
            found = match (code, found) {
                (FSYNC | FDSYNC, FileCall::Other) => FileCall::Sync(Some(open)),
                (FSYNC | FDSYNC, _) => FileCall::Sync(None),
                _ if flags & SYNCS_AT_ONCE != 0 => return Some(FileCall::Unseen(BY_FLAG)),
                (_, found) => found,
            };
        }
        Some(found)
    }
}

/// The call that cuts off this file, if it is longer.
fn truncation(path: PathBuf, length: u64) -> FileCall {
    match fs::metadata(path) {
        Ok(about) if about.is_file() && about.len() > length => {
            FileCall::Truncate(about.dev(), about.ino(), length)
        }
        _ => FileCall::Other,
    }
}

/// Longer than any sync of a folder takes, and than the kernel needs to tell of an end.
const PROBE_MAX: Duration = Duration::from_secs(10);

/// Tries what faults need: that a sync can fail, that it can go on, and that the end of a node is
/// noticed. Linux does the last two since 5.5 and 5.8.
pub(super) fn probe() -> io::Result<()> {
    for reply in [CallReply::Fail(libc::EIO), CallReply::Continue] {
        let (filter, server) = SeccompFilter::new(DiskCall::Sync)?;
        let mut sync = Command::new("sync");
        sync.arg("/").stdout(Stdio::null()).stderr(Stdio::null());
        // SAFETY: a few system calls without allocation.
        unsafe { sync.pre_exec(move || filter.install()) };
        let (asked, was_asked) = mpsc::channel();
        let (over, is_over) = mpsc::channel();
        thread::spawn(move || {
            server.serve(
                Path::new("/"),
                &|_, _| {
                    let _ = asked.send(());
                    reply
                },
                &drop,
            );
            let _ = over.send(());
        });
        let mut child = sync.spawn()?;
        // Closes the descriptor that the other thread waits for.
        drop(sync);
        let began = Instant::now();
        while child.try_wait()?.is_none() && began.elapsed() <= PROBE_MAX {
            thread::sleep(Duration::from_millis(1));
        }
        // This does nothing if it has ended.
        child.kill()?;
        let status = child.wait()?;
        if was_asked.try_recv().is_err() {
            return Err(io::Error::other("`sync` was not stopped before it synced"));
        }
        if status.success() != (reply == CallReply::Continue) {
            let why = format!("`sync` did not do as it was told ({status}); Linux 5.8 is needed");
            return Err(io::Error::other(why));
        }
        if is_over.recv_timeout(PROBE_MAX).is_err() {
            let why = "the kernel does not tell when a node has ended; Linux 5.8 is needed";
            return Err(io::Error::other(why));
        }
    }
    Ok(())
}
