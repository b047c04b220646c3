//! Controls one traced thread (`man 2 ptrace`).
//!
//! A thread can be killed at any time, so any request may fail. Those without a result ignore that,
//! because the thread's end is reported next. This file calls `libc`, because the types of `nix`
//! cannot hold real-time signals.

use std::io::{IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, user_regs_struct};
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

/// The instruction `syscall`.
const SYSCALL_INSTRUCTION: [u8; 2] = [0x0f, 0x05];

/// The id of a traced thread. That of a process is the id of its first thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tracee(pub c_int);

/// An event that the kernel reports about a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Stopped(Stop),
    Exited(c_int),
    Killed(c_int),
}

/// The reason why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The thread is about to make a call that a seccomp filter has selected.
    Call,
    /// The thread has finished the call in which [`Tracee::finish_call`] resumed it.
    CallEnd,
    /// The thread has started a thread or a process.
    Birth,
    /// The thread has started a process that borrows its memory, until an exec or an exit.
    Vfork,
    Exec,
    /// A signal such as SIGSTOP has stopped the whole process.
    Group,
    /// The thread is new, or was interrupted.
    Interrupt,
    /// The thread is about to receive this signal.
    Signal(c_int),
}

/// The registers of a stopped thread, seen as a system call.
#[derive(Clone, Copy)]
pub struct Call(pub user_regs_struct);

impl Status {
    fn decode(status: c_int) -> Status {
        if libc::WIFEXITED(status) {
            return Status::Exited(libc::WEXITSTATUS(status));
        }
        if libc::WIFSIGNALED(status) {
            return Status::Killed(libc::WTERMSIG(status));
        }

        let signal = libc::WSTOPSIG(status);
        Status::Stopped(match status >> 16 {
            libc::PTRACE_EVENT_SECCOMP => Stop::Call,
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK => Stop::Birth,
            libc::PTRACE_EVENT_VFORK => Stop::Vfork,
            libc::PTRACE_EVENT_EXEC => Stop::Exec,
            libc::PTRACE_EVENT_STOP if signal == libc::SIGTRAP => Stop::Interrupt,
            libc::PTRACE_EVENT_STOP => Stop::Group,
            // `PTRACE_O_TRACESYSGOOD` sets this bit.
            _ if signal == libc::SIGTRAP | 0x80 => Stop::CallEnd,
            _ => Stop::Signal(signal),
        })
    }
}

/// Waits for the next event of any thread. Fails if a signal interrupts the wait, or if no thread
/// is left.
pub fn await_event() -> nix::Result<(Tracee, Status)> {
    wait(-1, 0)?.ok_or(Errno::EINTR)
}

/// Returns an event that has already happened.
pub fn take_event() -> Option<(Tracee, Status)> {
    wait(-1, libc::WNOHANG).ok()?
}

/// Waits until a thread that the calling thread traces has an event, and leaves that to be taken.
/// Returns `None` if no such thread is left.
pub fn peek_own_event() -> Option<Tracee> {
    let event = peek(libc::P_ALL, 0, libc::__WNOTHREAD)?;
    // SAFETY: the events of children have this field.
    Some(Tracee(unsafe { event.si_pid() }))
}

fn peek(kind: libc::idtype_t, id: c_int, flags: c_int) -> Option<libc::siginfo_t> {
    let flags = flags | libc::WSTOPPED | libc::WEXITED | libc::WNOWAIT | libc::__WALL;
    let mut event = MaybeUninit::<libc::siginfo_t>::zeroed();
    // SAFETY: the kernel fills in the structure, for which zeros are valid too.
    unsafe {
        while libc::waitid(kind, id as _, event.as_mut_ptr(), flags) != 0 {
            if Errno::last() != Errno::EINTR {
                return None;
            }
        }
        Some(event.assume_init())
    }
}

fn wait(id: c_int, flags: c_int) -> nix::Result<Option<(Tracee, Status)>> {
    let mut status = 0;
    // SAFETY: the kernel writes one number.
    let id = Errno::result(unsafe { libc::waitpid(id, &mut status, flags | libc::__WALL) })?;
    Ok((id > 0).then(|| (Tracee(id), Status::decode(status))))
}

impl Default for Call {
    fn default() -> Call {
        // SAFETY: registers are plain numbers.
        Call(unsafe { std::mem::zeroed() })
    }
}

impl Call {
    pub fn number(&self) -> c_long {
        self.0.orig_rax as c_long
    }

    pub fn result(&self) -> i64 {
        self.0.rax as i64
    }

    pub fn arguments(&self) -> [u64; 6] {
        let registers = &self.0;
        [
            registers.rdi,
            registers.rsi,
            registers.rdx,
            registers.r10,
            registers.r8,
            registers.r9,
        ]
    }

    pub fn with_argument(mut self, position: usize, value: u64) -> Call {
        let registers = &mut self.0;
        *[
            &mut registers.rdi,
            &mut registers.rsi,
            &mut registers.rdx,
            &mut registers.r10,
            &mut registers.r8,
            &mut registers.r9,
        ][position] = value;
        self
    }

    pub fn with_number(mut self, number: c_long) -> Call {
        self.0.orig_rax = number as u64;
        self
    }

    pub fn with_result(mut self, result: i64) -> Call {
        self.0.rax = result as u64;
        self
    }

    /// Returns the registers with which the thread makes this call once more.
    pub fn again(mut self) -> Call {
        self.0.rip -= SYSCALL_INSTRUCTION.len() as u64;
        self.with_result(self.number()).with_number(-1)
    }
}

impl Tracee {
    /// Begins to trace a process and the processes that it starts, with further options.
    pub fn seize(self, options: c_int) -> nix::Result<()> {
        let options = options
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK
            | libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_TRACESYSGOOD;
        self.request(libc::PTRACE_SEIZE as _, 0, options as usize)
    }

    /// Ends the tracing of a stopped thread. It receives the `signal`, unless that is 0.
    pub fn detach(self, signal: c_int) {
        let _ = self.request(libc::PTRACE_DETACH as _, 0, signal as usize);
    }

    /// Lets the parent of a process that has ended learn of that.
    pub fn pass_on_end(self) {
        let _ = wait(self.0, libc::WNOHANG);
    }

    fn request(self, request: c_long, address: usize, data: usize) -> nix::Result<()> {
        // SAFETY: the callers pass a number, or the address of a value of the request's type.
        let result = unsafe { libc::syscall(libc::SYS_ptrace, request, self.0, address, data) };
        Errno::result(result).map(drop)
    }

    /// Lets the thread continue. It receives the `signal`, unless that is 0.
    pub fn resume(self, signal: c_int) {
        let _ = self.request(libc::PTRACE_CONT as _, 0, signal as usize);
    }

    /// Lets the thread continue until its call ends.
    pub fn finish_call(self) {
        let _ = self.request(libc::PTRACE_SYSCALL as _, 0, 0);
    }

    /// Leaves the thread in its [`Stop::Group`] until its process is continued.
    pub fn listen(self) {
        let _ = self.request(libc::PTRACE_LISTEN as _, 0, 0);
    }

    pub fn interrupt(self) {
        let _ = self.request(libc::PTRACE_INTERRUPT as _, 0, 0);
    }

    /// Returns the new thread of a birth, or the former id of the thread that made an exec.
    pub fn other_thread(self) -> Option<Tracee> {
        let mut id: libc::c_ulong = 0;
        self.request(libc::PTRACE_GETEVENTMSG as _, 0, &raw mut id as usize)
            .ok()?;
        Some(Tracee(id as c_int))
    }

    pub fn call(self) -> Option<Call> {
        let mut registers = MaybeUninit::uninit();
        self.request(
            libc::PTRACE_GETREGS as _,
            0,
            registers.as_mut_ptr() as usize,
        )
        .ok()?;
        // SAFETY: the kernel has written all registers.
        Some(Call(unsafe { registers.assume_init() }))
    }

    pub fn set_call(self, call: Call) {
        let _ = self.request(libc::PTRACE_SETREGS as _, 0, &raw const call.0 as usize);
    }

    /// Makes the call that the thread is about to make return `result`, without the kernel.
    pub fn skip(self, call: Call, result: i64) {
        // The later registers stay as they are, and would take the kernel as long again.
        let mut registers = call.with_number(-1).with_result(result).0;
        let first_ones = libc::iovec {
            iov_base: (&raw mut registers).cast(),
            iov_len: std::mem::offset_of!(user_regs_struct, rip),
        };
        let (kind, data) = (libc::NT_PRSTATUS as usize, &raw const first_ones as usize);
        let _ = self.request(libc::PTRACE_SETREGSET as _, kind, data);
    }

    pub fn read_bytes(self, address: u64, size: usize) -> Option<Vec<u8>> {
        let mut bytes = vec![0; size];
        self.read_into(address, &mut bytes)?;
        Some(bytes)
    }

    pub fn read_into(self, address: u64, bytes: &mut [u8]) -> Option<()> {
        let remote = RemoteIoVec {
            base: address as usize,
            len: bytes.len(),
        };
        let local = &mut [IoSliceMut::new(bytes)];
        let size = process_vm_readv(Pid::from_raw(self.0), local, &[remote]).ok()?;
        (size == remote.len).then_some(())
    }

    /// Reads consecutive words, such as the two of a `timespec`.
    pub fn read_words<const N: usize>(self, address: u64) -> Option<[i64; N]> {
        let mut words = [[0; 8]; N];
        self.read_into(address, words.as_flattened_mut())?;
        Some(words.map(i64::from_ne_bytes))
    }

    /// Writes to the thread's memory. The address 0 stands for a result that the caller does not
    /// want.
    pub fn write_bytes(self, address: u64, bytes: &[u8]) {
        let remote = RemoteIoVec {
            base: address as usize,
            len: bytes.len(),
        };
        if address != 0 {
            let _ = process_vm_writev(Pid::from_raw(self.0), &[IoSlice::new(bytes)], &[remote]);
        }
    }

    pub fn write_words<const N: usize>(self, address: u64, words: [i64; N]) {
        self.write_bytes(address, words.map(i64::to_ne_bytes).as_flattened());
    }

    /// Writes up to eight bytes, even to memory that the thread cannot write.
    pub fn patch(self, address: u64, bytes: &[u8]) -> Option<()> {
        let mut word = [0; 8];
        self.read_into(address, &mut word)?;
        word[..bytes.len()].copy_from_slice(bytes);
        let word = usize::from_ne_bytes(word);
        self.request(libc::PTRACE_POKETEXT as _, address as usize, word)
            .ok()
    }

    /// Makes a system call in the thread, which must be at a [`Stop::CallEnd`] with these
    /// registers. Overwrites the code at `scratch`, and leaves the registers changed.
    pub fn inject(
        self,
        registers: Call,
        scratch: u64,
        number: c_long,
        arguments: &[u64],
    ) -> Option<i64> {
        self.patch(scratch, &SYSCALL_INSTRUCTION)?;
        let mut call = registers.with_number(-1).with_result(number);
        call.0.rip = scratch;
        for (position, argument) in arguments.iter().enumerate() {
            call = call.with_argument(position, *argument);
        }
        self.set_call(call);

        // The kernel reports both the beginning and the end of a call.
        self.run_to_call_edge()?;
        self.run_to_call_edge()?;
        Some(self.call()?.result())
    }

    /// Runs the thread to the next beginning or end of a call. Returns `None` if the thread ends,
    /// and leaves that event to be taken.
    pub fn run_to_call_edge(self) -> Option<()> {
        let mut signal = 0;
        loop {
            self.request(libc::PTRACE_SYSCALL as _, 0, signal as usize)
                .ok()?;
            signal = match self.await_stop()? {
                Stop::CallEnd => return Some(()),
                Stop::Signal(signal) => signal,
                _ => 0,
            };
        }
    }

    /// Like [`await_event`], for this thread alone. That is faster, because the kernel does not look
    /// at every thread.
    pub fn await_event(self) -> nix::Result<(Tracee, Status)> {
        wait(self.0, 0)?.ok_or(Errno::EINTR)
    }

    /// Waits until the thread stops. Returns `None` if it ends, and leaves that event to be taken.
    pub fn await_stop(self) -> Option<Stop> {
        if peek(libc::P_PID, self.0, 0)?.si_code != libc::CLD_TRAPPED {
            return None;
        }

        match wait(self.0, libc::WNOHANG) {
            Ok(Some((_, Status::Stopped(stop)))) => Some(stop),
            _ => None,
        }
    }

    /// Returns a copy of a descriptor of this process (`man 2 pidfd_getfd`).
    pub fn copy_descriptor(self, number: c_int) -> nix::Result<OwnedFd> {
        // SAFETY: both calls take numbers, and return a new descriptor.
        unsafe {
            let process = Errno::result(libc::syscall(libc::SYS_pidfd_open, self.0, 0))?;
            let process = OwnedFd::from_raw_fd(process as c_int);
            let copy = libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), number, 0);
            Ok(OwnedFd::from_raw_fd(Errno::result(copy)? as c_int))
        }
    }
}
