//! Intercepts the file operations of a node, so that disk faults can fail, delay or record them.
//! This uses seccomp's user notification (`man 2 seccomp_unotify`):
//!
//! 1. Between fork and exec, the child that becomes the node installs a `SeccompFilter`. The kernel
//!    returns a descriptor, the *listener*.
//! 2. The child passes the listener through a socket pair to the harness's `SeccompServer`.
//! 3. From then on, the kernel suspends each watched call of the node and its children, such as an
//!    `fsync`. The harness reads a *notice* of the call from the listener.
//! 4. The harness replies. The call then goes on, fails, or returns a given value.
//!
//! Calls that are not watched cost next to nothing. Syncs are always watched. Writes are frequent
//! and include those to sockets, so they are watched only if a fault needs it.
//!
//! This file has the system calls for these steps. `filter` lists the watched calls, and `dispatch`
//! decides on the replies. In virtual time, a tracer takes the place of the listener (`traced`).

mod decode;
mod dispatch;
mod filter;
mod probe;
mod recorded;
mod syncs;
mod system_call;
#[cfg(target_arch = "x86_64")]
pub(crate) mod traced;

use std::io;
use std::mem::{size_of, size_of_val, zeroed};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_void};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use self::filter::{READS, SYNCS, WRITES, calls_on_names};
pub(super) use self::probe::probe;
use super::{CallReply, FaultyDisk};
use crate::mechanisms::call_filter::{CallFilter, WatchedCall};
use crate::vocabulary::DiskCall;

/// The child's side of the interception.
#[derive(Debug)]
pub(crate) struct SeccompFilter {
    /// The BPF program that selects the watched calls.
    filter: CallFilter,
    to_harness: UnixStream,
}

/// The harness's side of the interception: its end of the socket pair.
///
/// The harness must be serving before it spawns the child. The child may make a watched call even
/// before exec, and would wait for the reply.
#[derive(Debug)]
pub(crate) struct SeccompServer(UnixStream);

/// The listener, on which the notices of intercepted calls arrive.
struct NotifyFd(OwnedFd);

/// Returns the calls that a disk needs to see.
fn watched_calls(disk: &FaultyDisk) -> Vec<WatchedCall> {
    // A recorded disk tracks every change, so that a crash can lose the unsynced ones.
    let is_recorded = disk.recorded.is_some();
    let mut calls = SYNCS.to_vec();
    // `DiskCall` sorts as syncs, writes, reads. A disk that intercepts one kind intercepts the
    // earlier kinds too.
    if is_recorded || disk.intercepts >= DiskCall::Write {
        calls.extend(WRITES);
    }
    if disk.intercepts == DiskCall::Read {
        calls.extend(READS);
    }
    // A disk with a tally counts all file calls, so that faults can wait for creations, renames
    // and deletions too.
    if is_recorded || disk.tally.is_some() {
        calls.extend(calls_on_names());
    }
    if is_recorded {
        calls.extend(recorded::further_calls());
    }
    calls
}

impl SeccompFilter {
    /// Intercepts the calls that this disk needs.
    pub fn new(disk: &FaultyDisk) -> io::Result<(SeccompFilter, SeccompServer)> {
        SeccompFilter::watching(watched_calls(disk))
    }

    /// Creates both sides of an interception of these calls.
    fn watching(calls: Vec<WatchedCall>) -> io::Result<(SeccompFilter, SeccompServer)> {
        let (to_harness, to_child) = UnixStream::pair()?;
        let filter = SeccompFilter {
            filter: CallFilter::new(calls, libc::SECCOMP_RET_USER_NOTIF),
            to_harness,
        };
        Ok((filter, SeccompServer(to_child)))
    }

    /// Intercepts calls of this process and its children. Safe between fork and exec.
    pub fn install(&self) -> io::Result<()> {
        self.send_listener(&self.create_listener()?)
    }

    /// Loads the filter with the best flags that this kernel has, and returns the listener.
    fn create_listener(&self) -> Result<OwnedFd, Errno> {
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
        // Without this flag, a signal interrupts a call that waits for its reply, and the process
        // repeats the call. Kernels before 5.19 lack the flag.
        let uninterruptible = flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
        self.load(uninterruptible).or_else(|_| self.load(flags))
    }

    /// Hands the filter to the kernel. The flags must ask for a listener, which is returned.
    fn load(&self, flags: libc::c_ulong) -> Result<OwnedFd, Errno> {
        let listener = self.filter.load(flags)?;
        // SAFETY: the descriptor is new and has no other owner.
        Ok(unsafe { OwnedFd::from_raw_fd(listener as c_int) })
    }

    /// Passes the listener's descriptor to the harness.
    fn send_listener(&self, listener: &OwnedFd) -> io::Result<()> {
        with_fd_message(|message| {
            // SAFETY: the buffer has room for one header with one descriptor.
            unsafe {
                let header = libc::CMSG_FIRSTHDR(message);
                (*header).cmsg_level = libc::SOL_SOCKET;
                (*header).cmsg_type = libc::SCM_RIGHTS;
                (*header).cmsg_len = libc::CMSG_LEN(size_of::<c_int>() as u32) as usize;
                let number = libc::CMSG_DATA(header).cast::<c_int>();
                number.write_unaligned(listener.as_raw_fd());
                let sent = libc::sendmsg(self.to_harness.as_raw_fd(), message, 0);
                Errno::result(sent).map(drop)
            }
        })
    }
}

impl SeccompServer {
    /// Receives the listener's descriptor from the child.
    fn listener(&self) -> io::Result<NotifyFd> {
        with_fd_message(|message| {
            // SAFETY: the buffer has room for one header with one descriptor, and the kernel
            // reports the received length.
            unsafe {
                let received = libc::recvmsg(self.0.as_raw_fd(), message, libc::MSG_CMSG_CLOEXEC);
                Errno::result(received)?;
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

/// Calls `then` with a message that has room for one descriptor. Does not allocate, so a child can
/// use it between fork and exec.
fn with_fd_message<T>(then: impl FnOnce(&mut libc::msghdr) -> Result<T, Errno>) -> io::Result<T> {
    // A descriptor can only travel with at least one byte of data.
    let mut byte = [0_u8];
    // Room for one control message: a header of 16 bytes and a descriptor, padded to 24 bytes.
    let mut control = [0_u64; 3];
    let mut part = libc::iovec {
        iov_base: byte.as_mut_ptr().cast::<c_void>(),
        iov_len: 1,
    };

    // SAFETY: an all-zero header is an empty message.
    let mut message: libc::msghdr = unsafe { zeroed() };
    message.msg_iov = &mut part;
    message.msg_iovlen = 1;
    message.msg_control = control.as_mut_ptr().cast();
    message.msg_controllen = size_of_val(&control);
    Ok(then(&mut message)?)
}

impl NotifyFd {
    /// Calls `then` for each notice. Returns when no process with the filter is left.
    fn for_each_notice(&self, mut then: impl FnMut(libc::seccomp_notif)) {
        self.share_processor();
        loop {
            let mut poll_fds = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
            let polled = poll(&mut poll_fds, PollTimeout::NONE);
            let events = poll_fds[0].revents().unwrap_or(PollFlags::empty());
            if polled.is_ok() && events.contains(PollFlags::POLLIN) {
                // The process may have died in the meantime.
                if let Some(notice) = self.receive() {
                    then(notice);
                }
            } else if polled != Err(Errno::EINTR) {
                return;
            }
        }
    }

    /// Lets the node's thread and this one take turns on one processor, which saves two wake-ups
    /// for each intercepted call. Linux before 6.6 refuses that, which only costs time.
    fn share_processor(&self) {
        // `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP` in linux/seccomp.h.
        const SYNC_WAKE_UP: u64 = 1;
        let number = libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS;
        // SAFETY: the argument is a number.
        unsafe { libc::ioctl(self.0.as_raw_fd(), number, SYNC_WAKE_UP) };
    }

    fn receive(&self) -> Option<libc::seccomp_notif> {
        // SAFETY: the kernel expects zeros and overwrites them with a notice.
        unsafe {
            let mut notice: libc::seccomp_notif = zeroed();
            let number = libc::SECCOMP_IOCTL_NOTIF_RECV;
            let status = libc::ioctl(self.0.as_raw_fd(), number, &mut notice);
            if status == 0 { Some(notice) } else { None }
        }
    }

    /// Sends a reply, unless the call is to wait. Returns whether the node has received a reply.
    fn respond(&self, notice: &libc::seccomp_notif, answer: CallReply) -> bool {
        let (val, error, flags) = match answer {
            CallReply::Continue => (0, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            CallReply::Fail(error) => (0, -error, 0),
            CallReply::Return(value) => (value, 0, 0),
            // A hanging call never gets a reply. A waiting call gets its reply later, from its own
            // thread.
            CallReply::Hang | CallReply::Wait(_) => return false,
        };
        let mut response = libc::seccomp_notif_resp {
            id: notice.id,
            val,
            error,
            flags,
        };

        // The `ioctl` fails if the node has stopped waiting, and there is nothing more to do. But
        // if a signal interrupts it, it must be repeated, or the node would wait forever.
        loop {
            let number = libc::SECCOMP_IOCTL_NOTIF_SEND;
            // SAFETY: the kernel reads a response.
            let sent = unsafe { libc::ioctl(self.0.as_raw_fd(), number, &mut response) };
            if Errno::result(sent) != Err(Errno::EINTR) {
                return sent == 0;
            }
        }
    }
}
