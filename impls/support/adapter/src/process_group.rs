//! Protects programs from Ctrl-C at the harness's terminal.

use std::process::{Child, Command};

/// Gives a command its own process group, so that Ctrl-C at the terminal reaches only this process.
#[cfg(unix)]
pub fn new_process_group(command: &mut Command) -> &mut Command {
    std::os::unix::process::CommandExt::process_group(command, 0)
}

/// Gives a command its own process group. On Windows, processes in a new group ignore Ctrl-C.
#[cfg(windows)]
pub fn new_process_group(command: &mut Command) -> &mut Command {
    /// CREATE_NEW_PROCESS_GROUP, from winbase.h.
    const NEW_GROUP: u32 = 0x200;
    std::os::windows::process::CommandExt::creation_flags(command, NEW_GROUP)
}

/// Kills a child that has its own process group, with everything that it started. The child must
/// not have been waited for.
#[cfg(unix)]
pub(crate) fn kill_group(child: &mut Child) {
    // SAFETY: `killpg` takes no pointer. Until the child is waited for, no other group has its id.
    unsafe { libc::killpg(child.id() as libc::pid_t, libc::SIGKILL) };
}

/// Kills only the child, because Windows cannot kill a group.
#[cfg(windows)]
pub(crate) fn kill_group(child: &mut Child) {
    // The child may have ended already.
    let _ = child.kill();
}

#[doc(hidden)] // former names
pub use self::new_process_group as apart;
