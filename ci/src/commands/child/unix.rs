//! Controls a child process on Unix, where it can clean up before it ends.

use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::Child;
pub(super) use tribunal_nemesis::process::end_with_parent;

/// Lets the child print the same program name in commands as this process.
pub(super) fn inherit_program_name(command: &mut Command) {
    if let Some(typed) = std::env::args_os().next() {
        command.arg0(typed);
    }
}

pub(super) fn ask_to_end(child: &mut Child) {
    // Nothing has waited for the child yet, so the process id is still its own.
    if let Some(pid) = child.id() {
        let _ = kill(Pid::from_raw(pid as i32), Signal::SIGTERM);
    }
}
