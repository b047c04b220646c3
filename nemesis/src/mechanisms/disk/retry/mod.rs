//! Hides the `EINTR` that the interception of calls causes.
//!
//! The harness intercepts a node's file calls with seccomp: the call waits, while the harness
//! receives a *notice* of it and decides.
//!
//! Linux never lets a signal interrupt a write or sync on a disk (`man 7 signal`). But it does
//! interrupt a call that waits for the harness to receive its notice, if the signal's handler has
//! no `SA_RESTART`, and the harness cannot prevent that. The call has not begun then. So the node
//! loads a library (`preload.rs`) that repeats it.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

/// The library; empty if the build could not compile it.
static LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/retry.so"));

/// Saves the library in a folder, and lets a command and all its children load it.
pub(crate) fn preload(command: &mut Command, folder: &Path) -> io::Result<()> {
    let path = std::path::absolute(folder.join("retry.so"))?;
    // Spaces and colons both separate the libraries in `LD_PRELOAD`, so such a path cannot be used.
    if LIBRARY.is_empty() || path.to_string_lossy().contains([' ', ':']) {
        return Ok(());
    }

    // A process that has mapped the file would crash if it were written again.
    if !path.exists() {
        fs::write(&path, LIBRARY)?;
    }

    append_to_variable(command, "LD_PRELOAD", path.into());
    // A program with AddressSanitizer refuses to start if another library is loaded first.
    append_to_variable(command, "ASAN_OPTIONS", "verify_asan_link_order=0".into());
    Ok(())
}

/// Appends an item to an environment variable that holds a colon-separated list.
fn append_to_variable(command: &mut Command, name: &str, item: OsString) {
    let before = match command.get_envs().find(|(given, _)| *given == name) {
        Some((_, value)) => value.map(OsString::from),
        None => env::var_os(name),
    };

    let mut list = before.unwrap_or_default();
    if !list.is_empty() {
        list.push(":");
    }
    list.push(item);
    command.env(name, list);
}
