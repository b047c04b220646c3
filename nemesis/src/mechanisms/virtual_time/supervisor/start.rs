//! Turns this process into the supervisor, and starts the harness under it.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::{self, c_int};
use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
use nix::sys::personality::{self, Persona};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, kill, sigaction};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork, pipe, read};

use super::calls::watched_calls;
use super::signals::RECEIVED;
use super::state::Supervisor;
use crate::mechanisms::call_filter::CallFilter;
use crate::mechanisms::hangup;
use crate::virtual_time::tracee::Tracee;
use crate::virtual_time::{Origin, SUPERVISED, clock_page};

/// Returns why programs cannot run in virtual time on this host, or `None` if they can.
pub fn lacking() -> Option<String> {
    if !clock_page::is_possible() {
        return Some("virtual time needs the vDSO, which this program cannot find".to_owned());
    }
    let error = try_tracing().err()?;
    Some(format!(
        "virtual time needs ptrace and Linux 5.6, and this host refuses them: {error}; in a container, try --cap-add SYS_PTRACE"
    ))
}

/// Traces a child, and copies one of its descriptors.
fn try_tracing() -> nix::Result<()> {
    let (gate, open) = pipe()?;
    // SAFETY: the child only waits until it is killed.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        drop(open);
        await_gate(&gate);
        // SAFETY: `_exit` only ends the process.
        unsafe { libc::_exit(0) }
    };

    let tracee = Tracee(child.as_raw());
    let number = std::os::fd::AsRawFd::as_raw_fd(&gate);
    let result = tracee
        .seize(0)
        .and_then(|()| tracee.copy_descriptor(number));
    kill(child, Signal::SIGKILL)?;
    waitpid(child, None)?;
    result.map(drop)
}

/// Runs a command and all its descendants in virtual time, and returns its exit code. All of them
/// end when this process does. It must have no other threads or children.
///
/// # Errors
///
/// [`io::ErrorKind::Unsupported`] if a program uses something that has no virtual form. The
/// message names both.
pub fn supervise(mut command: Command, origin: Origin) -> io::Result<i32> {
    // Only one thread runs at a time, and a switch to it is fastest on the same core. Runtimes
    // then also start the same number of threads on every host.
    let mut core = CpuSet::new();
    core.set(sched_getcpu()?)?;
    sched_setaffinity(Pid::this(), &core)?;
    avoid_preemption();
    let ticks_per_10ns = measure_time_stamp_counter();

    command.env(SUPERVISED, "1");
    let filter = CallFilter::new(watched_calls(), libc::SECCOMP_RET_TRACE);
    let (gate, open) = pipe()?;
    // SAFETY: this process has only one thread, so its copy is complete.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        drop(open);
        await_gate(&gate);
        let error = enter(&filter).err().unwrap_or_else(|| command.exec());
        eprintln!("harness failure: cannot start in virtual time: {error}");
        // SAFETY: `_exit` only ends the process.
        unsafe { libc::_exit(255) }
    };

    let root = Tracee(child.as_raw());
    // All threads are traced too, and are killed when this process ends.
    let options = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACESECCOMP | libc::PTRACE_O_EXITKILL;
    if let Err(error) = root.seize(options) {
        kill(child, Signal::SIGKILL)?;
        return Err(error.into());
    }
    prepare_supervisor()?;
    // A switch between two threads takes a quarter longer if only one of them may use `rdtsc`.
    if clock_page::make_own_clock_ask_kernel().is_ok() {
        forbid_rdtsc()?;
    }
    drop(open);

    // Until its exec, the child counts as a thread that something outside will wake.
    let mut supervisor = Supervisor::new(root, origin, ticks_per_10ns)?;
    supervisor.run();
    match supervisor.refusal {
        Some(refusal) => Err(io::Error::new(io::ErrorKind::Unsupported, refusal)),
        None => Ok(supervisor.exit_code.unwrap_or_default()),
    }
}

/// Keeps this process and its descendants from taking the core from the thread that wakes them,
/// which is about to sleep anyway (`SCHED_BATCH` in `man 7 sched`). That saves a tenth of the time.
fn avoid_preemption() {
    // SAFETY: zeros are valid parameters, and the kernel only reads them. A failure only costs time.
    unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed()) };
}

/// Waits until the other end of a pipe is closed.
fn await_gate(gate: &OwnedFd) {
    while read(gate, &mut [0]) == Err(Errno::EINTR) {}
}

/// Prepares the traced child. Its descendants inherit all of this.
fn enter(filter: &CallFilter) -> io::Result<()> {
    // Many programs hash by address. A container may forbid this call, and seeds then repeat less
    // well.
    let _ = personality::set(Persona::ADDR_NO_RANDOMIZE);
    forbid_rdtsc()?;
    // Without this, a process of an ordinary user can get no further filter.
    nix::sys::prctl::set_no_new_privs()?;
    Ok(filter.install()?)
}

fn forbid_rdtsc() -> nix::Result<()> {
    // SAFETY: the call takes numbers.
    Errno::result(unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV) }).map(drop)
}

extern "C" fn note_signal(signal: c_int) {
    if signal != libc::SIGALRM {
        RECEIVED.store(signal, Relaxed);
    }
}

/// Takes the signals of the supervisor's timer, and those for the harness.
fn prepare_supervisor() -> io::Result<()> {
    // The supervisor has a copy of many descriptors of every process.
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;

    let handler = SigHandler::Handler(note_signal);
    let action = SigAction::new(handler, SaFlags::empty(), SigSet::empty());
    let hangup = (!hangup::is_ignored()).then_some(Signal::SIGHUP);
    let signals = [Signal::SIGALRM, Signal::SIGINT, Signal::SIGTERM];
    for signal in signals.into_iter().chain(hangup) {
        // SAFETY: the handler only stores a number.
        unsafe { sigaction(signal, &action) }?;
    }
    Ok(())
}

/// Returns the rate of the time stamp counter, which some programs take from `/proc/cpuinfo`. It
/// is rounded to 100 MHz, so that each measurement gives the same result.
fn measure_time_stamp_counter() -> i64 {
    // SAFETY: the instruction only reads the counter.
    let read = || unsafe { std::arch::x86_64::_rdtsc() };
    let measure = |_| {
        let (began, first) = (Instant::now(), read());
        while began.elapsed() < Duration::from_micros(200) {}
        (read() - first) as f64 / began.elapsed().as_nanos() as f64
    };

    // Another process may take the core in the middle of a measurement.
    let mut rates: [f64; 5] = std::array::from_fn(measure);
    rates.sort_by(f64::total_cmp);
    (10.0 * rates[2]).round() as i64
}
