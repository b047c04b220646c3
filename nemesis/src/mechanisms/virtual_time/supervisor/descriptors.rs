//! The calls that wait for descriptors, such as `read` and `epoll_wait`.
//!
//! The supervisor keeps a copy of each descriptor on which a process has waited. These copies
//! show which parked threads can continue. A copy keeps its file open, so it is dropped just before
//! the process closes the original.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::*;
use nix::sys::socket::{getsockopt, sockopt};
use nix::sys::time::TimeValLike;

use super::readiness::{FileCopy, Interest, is_any_ready};
use super::state::{Resume, State, Supervisor};
use super::turn::{CONTINUE, Step};
use super::waits::{Condition, Timeout, Wait, begin};
use crate::virtual_time::tracee::{Call, Tracee};

/// The most descriptors of one call that are copied. A longer wait is left to the kernel.
const INTERESTS_MAX: usize = 256;

const SENDS: [c_long; 6] = [
    SYS_write,
    SYS_writev,
    SYS_sendto,
    SYS_sendmsg,
    SYS_sendmmsg,
    SYS_sendfile,
];

/// The kinds of file that a descriptor can refer to.
#[derive(Clone)]
pub enum Descriptor {
    /// A file on a disk, which is always ready.
    Stored,
    /// `/dev/random` or `/dev/urandom`.
    Random,
    /// Any other file, with the supervisor's copy.
    Pollable(Rc<FileCopy>),
}

impl Descriptor {
    fn of(copy: OwnedFd) -> Option<Descriptor> {
        let about = nix::sys::stat::fstat(&copy).ok()?;
        let is_random = [makedev(1, 8), makedev(1, 9)].contains(&about.st_rdev);
        // Linux gives the mode of a regular file to some that have no name, such as an eventfd.
        let is_nameless = about.st_nlink <= 1 && is_anonymous(&copy);
        Some(match about.st_mode & S_IFMT {
            S_IFREG | S_IFDIR if !is_nameless => Descriptor::Stored,
            S_IFCHR if is_random => Descriptor::Random,
            _ => Descriptor::Pollable(FileCopy::new(copy)),
        })
    }
}

fn is_anonymous(file: &OwnedFd) -> bool {
    // From linux/magic.h.
    const ANON_INODE_FS_MAGIC: i64 = 0x0904_1934;
    const PID_FS_MAGIC: i64 = 0x5049_4446;
    const MQUEUE_MAGIC: i64 = 0x1980_0202;
    let about = nix::sys::statfs::fstatfs(file);
    about.is_ok_and(|about| {
        [ANON_INODE_FS_MAGIC, PID_FS_MAGIC, MQUEUE_MAGIC]
            .contains(&(about.filesystem_type().0 as _))
    })
}

fn interests_of(wait: &Wait) -> &[Interest] {
    match &wait.condition {
        Condition::Ready(interests) | Condition::Rest(interests) => interests,
        _ => &[],
    }
}

impl Supervisor {
    /// Returns `None` if the descriptor is not open, or cannot be copied.
    pub fn descriptor(&mut self, id: Tracee, number: c_int) -> Option<Descriptor> {
        let process = self.thread(id).process;
        let known = &mut self.process_of(id).descriptors;
        if let Some(descriptor) = known.get(&number) {
            return Some(descriptor.clone());
        }

        let descriptor = Descriptor::of(process.copy_descriptor(number).ok()?)?;
        known.insert(number, descriptor.clone());
        Some(descriptor)
    }

    /// Handles a call that reads from a descriptor, or accepts a connection.
    pub fn handle_read(&mut self, id: Tracee, call: Call) -> Step {
        let [number, address, size, ..] = call.arguments();
        let number = number as c_int;
        let copy = match self.descriptor(id, number) {
            Some(Descriptor::Pollable(copy)) => copy,
            Some(Descriptor::Random) if call.number() == SYS_read => {
                return self.give_random_bytes(id, call, address, size);
            }
            _ => return CONTINUE,
        };
        let flags = match call.number() {
            SYS_recvfrom => call.arguments()[3],
            SYS_recvmsg => call.arguments()[2],
            _ => 0,
        };
        if flags as c_int & MSG_DONTWAIT != 0 || !is_blocking(&copy) {
            return CONTINUE;
        }

        let timeout = getsockopt(&*copy, sockopt::ReceiveTimeout);
        let timeout = socket_timeout(timeout.map_or(0, |it| it.num_nanoseconds()));
        if flags as c_int & MSG_WAITALL != 0 {
            // The first byte does not end this wait.
            return self.wait(id, call, timeout, Condition::Unknown);
        }
        let events = POLLIN;
        let interest = Interest {
            number,
            copy,
            events,
        };
        self.wait_for(id, call, timeout, Some(vec![interest]))
    }

    pub fn is_pollable(&mut self, id: Tracee, number: c_int) -> bool {
        matches!(self.descriptor(id, number), Some(Descriptor::Pollable(_)))
    }

    /// Handles `connect`. The call must begin before anything can end its wait, so the kernel gets
    /// that.
    pub fn handle_connect(&mut self, id: Tracee, call: Call) -> Step {
        match self.find_send_timeout(id, call) {
            Some(timeout) => self.wait(id, call, timeout, Condition::Unknown),
            None => CONTINUE,
        }
    }

    /// Returns the timeout for sending on the call's descriptor, or `None` if that never blocks.
    fn find_send_timeout(&mut self, id: Tracee, call: Call) -> Option<Timeout> {
        let Descriptor::Pollable(copy) = self.descriptor(id, call.arguments()[0] as c_int)? else {
            return None;
        };
        let timeout = getsockopt(&*copy, sockopt::SendTimeout);
        let timeout = socket_timeout(timeout.map_or(0, |it| it.num_nanoseconds()));
        is_blocking(&copy).then_some(timeout)
    }

    /// Returns the state of a thread that has blocked in a call that no filter stops, or `None` if
    /// the thread is about to end.
    pub fn handle_blocked(&mut self, id: Tracee) -> Option<State> {
        let wait = match read_blocked_call(id) {
            Some(call)
                if self
                    .process_of(id)
                    .filters
                    .add_read((call.number(), call.0.rip)) =>
            {
                return self.stop_blocked_read(id);
            }
            Some(call) if SENDS.contains(&call.number()) => self.prepare_blocked_send(id, call),
            _ => None,
        };
        Some(State::InKernel(wait))
    }

    /// Returns the wait of a thread that has blocked while it sends on a socket with a timeout.
    /// Sends are frequent and seldom block, so no filter stops them.
    fn prepare_blocked_send(&mut self, id: Tracee, call: Call) -> Option<Box<Wait>> {
        let timeout = self.find_send_timeout(id, call)?;
        let mut wait = self.prepare_wait(id, call, timeout, Condition::Unknown)?;
        wait.is_untraced = true;
        Some(wait)
    }

    /// Handles `poll`, `select`, `epoll_wait` and their variants.
    pub fn handle_poll(&mut self, id: Tracee, call: Call) -> Step {
        let arguments = call.arguments();
        let wanted = match call.number() {
            // With a mask of signals, a signal that is blocked now may end the wait.
            SYS_ppoll if arguments[3] != 0 => None,
            SYS_epoll_pwait | SYS_epoll_pwait2 if arguments[4] != 0 => None,
            SYS_pselect6 if id.read_words(arguments[5]).is_some_and(|[mask]| mask != 0) => None,
            SYS_poll | SYS_ppoll => read_poll_entries(id, arguments[0], arguments[1] as usize),
            SYS_select | SYS_pselect6 => read_select_sets(id, arguments),
            _ => Some(vec![(arguments[0] as c_int, POLLIN)]),
        };
        let interests = wanted.and_then(|wanted| self.find_interests(id, wanted));
        self.wait_for(id, call, Timeout::of(call), interests)
    }

    /// Returns `None` if one of the descriptors cannot be polled by the supervisor.
    pub fn find_interests(
        &mut self,
        id: Tracee,
        wanted: Vec<(c_int, c_short)>,
    ) -> Option<Vec<Interest>> {
        let mut interests = Vec::new();
        for (number, events) in wanted {
            let Descriptor::Pollable(copy) = self.descriptor(id, number)? else {
                return None;
            };
            interests.push(Interest {
                number,
                copy,
                events,
            });
        }
        Some(interests)
    }

    /// Waits until one of the interests is ready. Without them, the kernel gets the wait.
    fn wait_for(
        &mut self,
        id: Tracee,
        call: Call,
        timeout: Timeout,
        interests: Option<Vec<Interest>>,
    ) -> Step {
        let condition = match interests {
            Some(interests) if !self.process_of(id).has_signalfd => Condition::Ready(interests),
            _ => Condition::Unknown,
        };
        let Some(wait) = self.prepare_wait(id, call, timeout, condition) else {
            return CONTINUE;
        };

        let interests = interests_of(&wait);
        if interests.is_empty() || !is_any_ready(interests) {
            self.inputs.add(interests);
            return begin(wait);
        }
        match wait.resume_when_ready() {
            Resume::IntoKernel(wait) => Step::EnterKernel(wait),
            _ => CONTINUE,
        }
    }

    /// Returns the parked threads whose descriptors are ready. The thread that awaits the rest is
    /// not among them, and the flag says whether its own are ready.
    pub fn poll_descriptors(&mut self) -> (Vec<Tracee>, bool) {
        self.inputs.look();
        let mut ready = Vec::new();
        let mut has_news = false;
        for thread in &self.threads {
            let Some(wait) = thread.parked().filter(|_| !self.is_paused(thread.group)) else {
                continue;
            };
            if !self.inputs.has_seen_any(interests_of(wait)) {
                continue;
            }
            if wait.is_for_rest() {
                has_news = true;
            } else {
                ready.push(thread.id);
            }
        }
        (ready, has_news)
    }

    /// Handles a call that closes or replaces the descriptors with these numbers.
    pub fn handle_close(&mut self, id: Tracee, numbers: RangeInclusive<c_int>) -> Step {
        let process = self.thread(id).process;
        let is_affected = |wait: &Wait| {
            let mut interests = interests_of(wait).iter();
            !wait.is_for_rest() && interests.any(|it| numbers.contains(&it.number))
        };

        // In the kernel, a waiting thread holds on to its file. A parked one has only the number,
        // which may soon stand for another file. So let such threads begin their calls first.
        let threads = self.threads.iter().filter(|it| it.process == process);
        let waiters = threads.filter(|it| it.parked().is_some_and(is_affected));
        for waiter in Vec::from_iter(waiters.map(|thread| thread.id)) {
            let State::Parked(mut wait) = self.thread(waiter).take_state() else {
                continue;
            };
            wait.condition = Condition::Unknown;
            if let Some(state) = self.enter_kernel(waiter, wait) {
                self.thread(waiter).state = state;
            }
        }

        if let Some(process) = self.processes.get_mut(&process.0) {
            process.descriptors.retain(|it, _| !numbers.contains(it));
            process.alarms.retain(|it| !it.is_file_among(&numbers));
        }
        CONTINUE
    }
}

/// Returns the number, the first argument and the place of the call in which a thread sleeps.
fn read_blocked_call(id: Tracee) -> Option<Call> {
    // `man 5 proc_pid_syscall`: the number of the call, and in hexadecimal its arguments, the stack
    // pointer and the instruction pointer.
    let text = std::fs::read_to_string(format!("/proc/{0}/task/{0}/syscall", id.0)).ok()?;
    let (number, arguments) = text.split_once(" 0x")?;
    let descriptor = u64::from_str_radix(arguments.split(' ').next()?, 16).ok()?;
    let mut call = Call::default().with_number(number.parse().ok()?);
    call.0.rip = u64::from_str_radix(arguments.trim().rsplit_once(" 0x")?.1, 16).ok()?;
    Some(call.with_argument(0, descriptor))
}

fn is_blocking(file: &FileCopy) -> bool {
    fcntl(file, FcntlArg::F_GETFL).is_ok_and(|flags| flags & O_NONBLOCK == 0)
}

/// A socket without a timeout has the length zero.
fn socket_timeout(length: i64) -> Timeout {
    if length > 0 {
        Timeout::OfSocket(length)
    } else {
        Timeout::None
    }
}

/// Returns the descriptors and events in an array of `pollfd`.
pub fn read_poll_entries(id: Tracee, address: u64, count: usize) -> Option<Vec<(c_int, c_short)>> {
    if count > INTERESTS_MAX {
        return None;
    }
    let bytes = id.read_bytes(address, count * size_of::<pollfd>())?;

    let mut wanted = Vec::new();
    for [number @ .., low, high, _, _] in bytes.as_chunks::<8>().0 {
        // The kernel ignores an entry with a negative descriptor.
        if let number @ 0.. = c_int::from_ne_bytes(*number) {
            wanted.push((number, c_short::from_ne_bytes([*low, *high])));
        }
    }
    Some(wanted)
}

/// Returns the descriptors and events in the three sets of a `select`.
fn read_select_sets(id: Tracee, arguments: [u64; 6]) -> Option<Vec<(c_int, c_short)>> {
    let count = usize::try_from(arguments[0] as c_int).ok()?;
    // `poll` always reports a hang-up, but `select` does so only for reading.
    if arguments[3] != 0
        && id
            .read_bytes(arguments[3], count.div_ceil(8))?
            .iter()
            .any(|it| *it != 0)
    {
        return None;
    }

    let mut wanted = Vec::new();
    for (address, events) in [(arguments[1], POLLIN), (arguments[2], POLLOUT)] {
        if address == 0 {
            continue;
        }
        let set = id.read_bytes(address, count.div_ceil(8))?;
        let members = (0..count).filter(|number| set[number / 8] >> (number % 8) & 1 == 1);
        wanted.extend(members.map(|number| (number as c_int, events)));
    }
    (wanted.len() <= INTERESTS_MAX).then_some(wanted)
}
