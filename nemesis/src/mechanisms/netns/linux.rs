//! Gives a program its own network on Linux, without root.
//!
//! `run_again` creates namespaces for the network, for process ids and for mounts, within a user
//! namespace unless root can do without one. It then starts the program again in them. The first
//! process in a PID namespace inherits all orphans, so a small `init` takes that place.
//!
//! ```text
//!   this process ── waits, passes signals on
//!     └─ init      ── process 1 inside: reaps the orphans of servers
//!          └─ the same program, with the same arguments
//! ```
//!
//! When this process dies for any reason, the kernel kills process 1 and everything else inside,
//! and removes the namespaces.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, geteuid, getppid, pipe, setpgid, write};

use super::{Kind, NetnsError, ON_UBUNTU};
use crate::mechanisms::process::FakeUser;
use crate::mechanisms::switch::device;
use crate::mechanisms::{hangup, virtual_time};

/// The environment variable that `init` sets for the program, so that it knows that it is inside.
const INSIDE: &str = "TRIBUNAL_INSIDE";

/// Returns the command that would allow namespaces on this host. In a container, returns how to
/// start the container instead.
pub(super) fn hint() -> &'static str {
    let exists_at = |path| fs::exists(path).unwrap_or(false);
    if exists_at("/.dockerenv") || exists_at("/run/.containerenv") {
        return "docker run --cap-add SYS_ADMIN --cap-add NET_ADMIN --cap-add SETFCAP --cap-add SYS_PTRACE --security-opt seccomp=unconfined --security-opt apparmor=unconfined …";
    }
    if geteuid().is_root() {
        return "start it with the capabilities SYS_ADMIN, NET_ADMIN and SETFCAP, which root lacks here";
    }
    let sysctl_is = |name: &str, value: &str| {
        fs::read_to_string(format!("/proc/sys/{name}")).is_ok_and(|text| text.trim() == value)
    };
    if sysctl_is("kernel/apparmor_restrict_unprivileged_userns", "1") {
        ON_UBUNTU
    } else if sysctl_is("kernel/unprivileged_userns_clone", "0") {
        "sudo sysctl -w kernel.unprivileged_userns_clone=1"
    } else if sysctl_is("user/max_user_namespaces", "0") {
        "sudo sysctl -w user.max_user_namespaces=10000"
    } else {
        "run it as root"
    }
}

/// Returns a function that turns an error into a `NetnsError` for this step.
fn in_step<E: Into<io::Error>>(step: &str) -> impl Fn(E) -> NetnsError + '_ {
    move |error| NetnsError {
        step: step.to_owned(),
        error: error.into().to_string(),
    }
}

/// Returns whether this process runs in its own namespaces.
pub fn is_inside() -> bool {
    // In virtual time, the supervisor stands between process 1 and the harness.
    let has_right_parent = getppid() == Pid::from_raw(1) || virtual_time::is_inside();
    std::env::var_os(INSIDE).is_some() && has_right_parent
}

/// Tests whether this host lets a program create namespaces. Returns the kind of network device
/// that works for the virtual network: a TAP device, or a pair of virtual Ethernet devices. The
/// test runs in a temporary process.
///
/// # Errors
///
/// The first step that failed.
pub fn probe() -> Result<Kind, NetnsError> {
    let (reader, writer) = pipe().map_err(in_step("start a process"))?;
    // The child reports through the pipe: the name of a device, or a step and an error on two
    // lines.
    let report = |found: Result<Kind, NetnsError>| {
        let text = match found {
            Ok(kind) => kind.name().to_owned(),
            Err(NetnsError { step, error }) => format!("{step}\n{error}"),
        };
        let _ = write(&writer, text.as_bytes());
    };
    let usable = || {
        mount_proc().map_err(in_step("see only its own processes"))?;
        device::usable().map_err(in_step("make a network device"))
    };
    in_child(|| {
        // Only the new process 1 can test the rest. The test needs threads, and Linux lets no
        // process start one after it has unshared its PID namespace.
        let inside = own_namespaces().and_then(|()| in_child(|| report(usable())));
        if let Err(obstacle) = inside {
            report(Err(obstacle));
        }
    })?;
    drop(writer);
    let mut text = String::new();
    let read = fs::File::from(reader).read_to_string(&mut text);
    read.map_err(in_step("start a process"))?;
    let (step, error) = text.split_once('\n').unwrap_or_default();
    Kind::named(&text).ok_or_else(|| NetnsError {
        step: step.to_owned(),
        error: error.to_owned(),
    })
}

/// Runs `work` in a forked process, and waits for that to end.
fn in_child(work: impl FnOnce()) -> Result<(), NetnsError> {
    // SAFETY: the child only has this thread, and ends here.
    match unsafe { fork() }.map_err(in_step("start a process"))? {
        ForkResult::Child => {
            work();
            // `exit` would run the parent's exit handlers. SAFETY: `_exit` only ends the process.
            unsafe { libc::_exit(0) }
        }
        ForkResult::Parent { child } => {
            let _ = waitpid(child, None);
            Ok(())
        }
    }
}

/// Makes `/proc` show the processes of these namespaces.
fn mount_proc() -> nix::Result<()> {
    let proc = Some("proc");
    mount(proc, "/proc", proc, MsFlags::empty(), None::<&str>)
}

/// Runs this program again in its own namespaces with these arguments, passes signals on to it, and
/// returns its exit code. The calling process must have only one thread.
///
/// # Errors
///
/// If this host does not allow namespaces; see [`probe`].
pub fn run_again(arguments: Vec<OsString>) -> Result<i32, NetnsError> {
    let signals = forwarded_signals();
    // Blocked signals stay pending until `forward_signals` takes them. `init` inherits the block.
    signals.thread_block().map_err(in_step("block signals"))?;
    own_namespaces()?;
    // The parent keeps one end of this pipe open, so that the child can tell whether the parent is
    // alive.
    let (parent_watch, parent_end) = pipe().map_err(in_step("start a process inside"))?;
    // SAFETY: this process has only one thread, so its copy is complete.
    match unsafe { fork() }.map_err(in_step("start a process inside"))? {
        ForkResult::Child => {
            drop(parent_end);
            let code = init(&parent_watch, arguments).unwrap_or_else(|error| {
                // The exit code shows the failure even if nobody reads this.
                let why = "cannot start in its own namespaces";
                let _ = writeln!(io::stderr(), "harness failure: {why}: {error}");
                255
            });
            std::process::exit(code)
        }
        ForkResult::Parent { child } => {
            drop(parent_watch);
            let code = forward_signals(&signals, child);
            drop(parent_end);
            code.map_err(in_step("wait for it"))
        }
    }
}

/// Creates the namespaces. The next child will be process 1 in them.
fn own_namespaces() -> Result<(), NetnsError> {
    let namespaces = CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS;
    // Root tries without a user namespace first, and so keeps the host's users.
    if !geteuid().is_root() || unshare(namespaces).is_err() {
        let root = FakeUser::new(0, 0);
        unshare(CloneFlags::CLONE_NEWUSER).map_err(in_step("have users of its own"))?;
        root.map_users().map_err(in_step("map its users"))?;
        unshare(namespaces).map_err(in_step("have a network of its own"))?;
    }
    // Hides new mounts from the outside.
    let none = None::<&str>;
    let slave = MsFlags::MS_REC | MsFlags::MS_SLAVE;
    mount(none, "/", none, slave, none).map_err(in_step("have mounts of its own"))
}

/// Process 1: starts the program, and reaps orphaned processes.
fn init(parent_watch: &OwnedFd, arguments: Vec<OsString>) -> io::Result<i32> {
    set_pdeathsig(Signal::SIGKILL)?;
    // The parent may have died before that call. Then the other end is closed.
    let mut ends = [PollFd::new(parent_watch.as_fd(), PollFlags::POLLIN)];
    if poll(&mut ends, PollTimeout::ZERO)? > 0 {
        return Ok(255);
    }
    // In its own process group, this process receives Ctrl-C only once, from its parent.
    setpgid(Pid::from_raw(0), Pid::from_raw(0))?;
    let program = std::env::current_exe()?;
    mount_proc()?;
    let mut again = Command::new(program);
    if let Some(typed) = std::env::args_os().next() {
        again.arg0(typed);
    }
    again.args(arguments).env(INSIDE, "1");
    let signals = forwarded_signals();
    // SAFETY: one system call, without allocation.
    unsafe { again.pre_exec(move || Ok(signals.thread_unblock()?)) };
    let child = again.spawn()?;
    let pid = Pid::from_raw(child.id() as i32);
    Ok(forward_signals(&signals, pid)?)
}

/// Returns the signals to forward, and SIGCHLD. Under `nohup`, SIGHUP is ignored, and must be left
/// out: a signal that is blocked and waited for arrives even if it is ignored.
fn forwarded_signals() -> SigSet {
    use Signal::{SIGCHLD, SIGINT, SIGQUIT, SIGTERM};
    let always = [SIGINT, SIGTERM, SIGQUIT, SIGCHLD];
    let hangup = (!hangup::is_ignored()).then_some(Signal::SIGHUP);
    always.into_iter().chain(hangup).collect()
}

/// Forwards signals to `child`, and reaps processes until `child` ends. Returns its exit code as a
/// shell would.
fn forward_signals(signals: &SigSet, child: Pid) -> Result<i32, Errno> {
    loop {
        let signal = signals.wait()?;
        if signal != Signal::SIGCHLD {
            let _ = kill(child, signal);
            continue;
        }
        // One signal can announce several exits.
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) | Err(_) => break,
                Ok(WaitStatus::Exited(pid, code)) if pid == child => return Ok(code),
                Ok(WaitStatus::Signaled(pid, by, _)) if pid == child => return Ok(128 + by as i32),
                Ok(_) => {}
            }
        }
    }
}
