//! The signals of a *launcher*, the process that starts a node's container. They are blocked, and
//! its main thread waits for them.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use nix::unistd::Pid;

/// The number of times that a process is inspected for a signal handler. An entry point may be
/// about to start a server that handles the signal.
const SAMPLES: u32 = 10;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the signals that the launcher waits for: SIGCHLD when a child ends, and SIGTERM when the
/// harness asks for a shutdown.
fn awaited() -> SigSet {
    [Signal::SIGCHLD, Signal::SIGTERM].into_iter().collect()
}

/// Blocks the awaited signals. Call this before starting any thread, which would otherwise receive
/// them.
pub fn block() {
    // This fails only for a wrong argument.
    let _ = awaited().thread_block();
}

/// Waits for the next signal, and returns whether it asks for a shutdown.
pub fn next_is_stop() -> bool {
    awaited().wait() == Ok(Signal::SIGTERM)
}

pub fn await_stop() {
    while !next_is_stop() {}
}

/// Gives a command its own process group and unblocks its signals, so that it gets none meant for
/// the launcher's group.
pub fn detach(command: &mut Command) {
    command.process_group(0);
    // SAFETY: one system call, without allocation.
    unsafe { command.pre_exec(|| Ok(awaited().thread_unblock()?)) };
}

/// Returns whether the first process of a container would not notice a signal. The kernel drops a
/// signal that this process neither handles nor waits for (`man 7 pid_namespaces`).
pub fn is_deaf(process: Pid, signal: i32) -> bool {
    let mut was_seen_deaf = false;
    for _ in 0..SAMPLES {
        match would_notice(process, signal) {
            Some(true) => return false,
            Some(false) => was_seen_deaf = true,
            None => {}
        }
        thread::sleep(SAMPLE_INTERVAL);
    }
    was_seen_deaf
}

/// Returns whether the process handles, blocks or waits for the signal, or `None` while it is in no
/// system call. A process that waits for signals shows none as blocked, so only its current call
/// reveals that.
fn would_notice(process: Pid, signal: i32) -> Option<bool> {
    let read = |name: &str| fs::read_to_string(format!("/proc/{process}/{name}")).ok();
    let status = read("status")?;
    let has_signal = |field: &str| {
        let mask = status.lines().find_map(|line| line.strip_prefix(field))?;
        let mask = u64::from_str_radix(mask.trim(), 16).ok()?;
        Some(mask.checked_shr(u32::try_from(signal - 1).ok()?)? & 1 == 1)
    };
    if has_signal("SigCgt:")? || has_signal("SigBlk:")? {
        return Some(true);
    }

    let call: libc::c_long = read("syscall")?.split_whitespace().next()?.parse().ok()?;
    Some(call == libc::SYS_rt_sigtimedwait)
}
