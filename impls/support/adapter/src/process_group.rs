//! Protects programs from Ctrl-C at the harness's terminal.

use std::process::Command;

/// Gives a command its own process group, so that Ctrl-C at the terminal reaches only this process.
#[cfg(unix)]
pub fn new_process_group(command: &mut Command) -> &mut Command {
    std::os::unix::process::CommandExt::process_group(command, 0)
}

/// On Windows, processes in a new group ignore Ctrl-C.
#[cfg(windows)]
pub fn new_process_group(command: &mut Command) -> &mut Command {
    /// CREATE_NEW_PROCESS_GROUP, from winbase.h.
    const NEW_GROUP: u32 = 0x200;
    std::os::windows::process::CommandExt::creation_flags(command, NEW_GROUP)
}

#[doc(hidden)] // former names
pub use self::new_process_group as apart;
