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

mod decode;
mod filter;
mod probe;
mod recorded;
mod syncs;
mod system_call;

use std::io;
use std::mem::{size_of, size_of_val, zeroed};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_void, sock_filter};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;

use self::filter::{NAMES, READS, RENAMES, SYNCS, WRITES, WatchedCall, build_filter};
pub(super) use self::probe::probe;
use self::system_call::SystemCall;
use super::calls::{FileCall, FileEvent, NameChange};
use super::{CallPhase, CallReply};
use crate::vocabulary::DiskCall;

/// The child's side of the interception.
#[derive(Debug)]
pub(crate) struct SeccompFilter {
    filter: Vec<sock_filter>,
    harness: UnixStream,
}

/// The harness's side. It must listen first: the child may write before its program runs.
#[derive(Debug)]
pub(crate) struct SeccompServer(UnixStream);

/// The descriptor on which the notices of intercepted calls arrive.
struct NotifyFd(OwnedFd);

impl SeccompFilter {
    pub fn new(intercepts: DiskCall) -> io::Result<(SeccompFilter, SeccompServer)> {
        SeccompFilter::watching(calls_up_to(intercepts))
    }

    /// Also intercepts the calls that create and delete files.
    pub fn with_names(intercepts: DiskCall) -> io::Result<(SeccompFilter, SeccompServer)> {
        SeccompFilter::watching([NAMES, &calls_up_to(intercepts)].concat())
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
        // Without root, a filter requires this. It would break `sudo` in a container.
        let listener = match self.listen() {
            Err(Errno::EACCES) => prctl::set_no_new_privs().and_then(|()| self.listen()),
            other => other,
        };
        self.send(&listener?)
    }

    fn listen(&self) -> Result<OwnedFd, Errno> {
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
        // Otherwise a signal makes a waiting process repeat its call. Kernels before 5.19 cannot
        // prevent that.
        let patiently = flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
        self.load(patiently).or_else(|_| self.load(flags))
    }

    /// Hands the filter to the kernel. The flags must ask for a listener, which is returned.
    fn load(&self, flags: libc::c_ulong) -> Result<OwnedFd, Errno> {
        let program = libc::sock_fprog {
            len: self.filter.len() as u16,
            filter: self.filter.as_ptr().cast_mut(),
        };
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: the filter outlives the call, and its length is correct.
        let listener = unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &program) };
        let listener = Errno::result(listener)?;
        // SAFETY: the descriptor is new and has no other owner.
        Ok(unsafe { OwnedFd::from_raw_fd(listener as c_int) })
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

/// Intercepted writes come first, because their flags no longer matter then.
fn calls_up_to(intercepts: DiskCall) -> Vec<WatchedCall> {
    match intercepts {
        DiskCall::Sync => [SYNCS, RENAMES].concat(),
        DiskCall::Write => [WRITES, SYNCS, RENAMES].concat(),
        DiskCall::Read => [READS, WRITES, SYNCS, RENAMES].concat(),
    }
}

impl SeccompServer {
    /// Answers until no process is left that could ask, or returns at once if none ever could.
    /// `data` is the node's data folder. `is_awaited` says whether a change of names must wait for a
    /// fault.
    pub fn serve(
        self,
        data: &Path,
        answer: &(dyn Fn(FileCall, CallPhase) -> CallReply + Sync),
        observe: &dyn Fn(FileEvent),
        is_awaited: &dyn Fn(NameChange) -> bool,
    ) {
        if let Ok(listener) = self.listener() {
            listener.serve(data, answer, observe, is_awaited);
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

/// Provides a message with room for one descriptor. It does not allocate, so a child can use it
/// between fork and exec.
fn with_fd_message<T>(then: impl FnOnce(&mut libc::msghdr) -> Result<T, Errno>) -> io::Result<T> {
    // A descriptor can only travel with at least one byte of data.
    let mut byte = [0_u8];
    let mut parcel = [0_u64; 3];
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

impl NotifyFd {
    /// Syncs get their own thread: files may be read before their answers, and writes must not wait
    /// for that. A call that is delayed waits in a thread of its own.
    fn serve(
        &self,
        data: &Path,
        answer: &(dyn Fn(FileCall, CallPhase) -> CallReply + Sync),
        observe: &dyn Fn(FileEvent),
        is_awaited: &dyn Fn(NameChange) -> bool,
    ) {
        let (syncs, queued_syncs) = mpsc::channel::<(libc::seccomp_notif, FileCall)>();
        thread::scope(|threads| {
            let take = move |notice, call| match answer(call, CallPhase::First) {
                CallReply::Wait(phase) => {
                    threads.spawn(move || self.respond(&notice, answer(call, phase)));
                }
                reply => self.respond(&notice, reply),
            };
            threads.spawn(move || {
                for (notice, call) in queued_syncs {
                    take(notice, call);
                }
            });

            self.for_each_notice(|notice| {
                let call = SystemCall::of(&notice);
                if call.opens_optional_ring() {
                    return self.respond(&notice, CallReply::Fail(libc::ENOSYS));
                }

                let is_event = call.decode_event().map(observe).is_some();
                if call.decode_name_change().is_some_and(is_awaited) {
                    let hold =
                        move || self.respond(&notice, answer(FileCall::Other, CallPhase::Held));
                    threads.spawn(hold);
                    return;
                }
                if is_event {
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

            // Ends the thread for syncs.
            drop(syncs);
        });
    }

    /// Returns when no process with the filter is left.
    fn for_each_notice(&self, mut then: impl FnMut(libc::seccomp_notif)) {
        loop {
            let mut asked = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
            let polled = poll(&mut asked, PollTimeout::NONE);
            let came = asked[0].revents().unwrap_or(PollFlags::empty());
            if polled.is_ok() && came.contains(PollFlags::POLLIN) {
                // The process may have died in the meantime.
                if let Some(notice) = self.receive() {
                    then(notice);
                }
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
            if came == 0 { Some(notice) } else { None }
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

        // An error is harmless if nobody waits any more, but an interrupted call must be repeated,
        // or the process would wait forever.
        loop {
            let number = libc::SECCOMP_IOCTL_NOTIF_SEND;
            // SAFETY: the kernel reads a response.
            let sent = unsafe { libc::ioctl(self.0.as_raw_fd(), number, &mut response) };
            if Errno::result(sent) != Err(Errno::EINTR) {
                return;
            }
        }
    }
}
