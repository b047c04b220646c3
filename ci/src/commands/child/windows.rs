//! Ends a child process on Windows, where no command needs to clean up.

use std::process::Command;

use tokio::process::Child;

pub(super) fn ask_to_end(child: &mut Child) {
    // The child may have exited already.
    let _ = child.start_kill();
}

/// Does nothing: after a suite is killed, its children continue until they are done.
pub(super) fn end_with_parent(_: &mut Command) {}

/// Does nothing: the child prints its own path in commands.
pub(super) fn inherit_program_name(_: &mut Command) {}
