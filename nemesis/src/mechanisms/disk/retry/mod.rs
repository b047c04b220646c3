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

const NAME: &str = "retry.so";

/// Saves the library in a folder, and lets a command and all its children load it.
pub(crate) fn preload(command: &mut Command, folder: &Path) -> io::Result<()> {
    let folder = std::path::absolute(folder)?;
    // A colon separates the items of both variables below.
    if LIBRARY.is_empty() || folder.to_string_lossy().contains(':') {
        return Ok(());
    }

    // A process that has mapped the file would crash if it were written again.
    let path = folder.join(NAME);
    if !path.exists() {
        fs::write(&path, LIBRARY)?;
    }

    // A space also separates the libraries in `LD_PRELOAD`, so the loader must search for this one.
    if folder.to_string_lossy().contains(' ') {
        append_to_variable(command, "LD_LIBRARY_PATH", folder.into());
        append_to_variable(command, "LD_PRELOAD", NAME.into());
    } else {
        append_to_variable(command, "LD_PRELOAD", path.into());
    }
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

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_library_is_loaded_from_a_folder_with_a_space() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().join("my runs");
        fs::create_dir(&folder).unwrap();

        let mut cat = Command::new("cat");
        preload(&mut cat, &folder).unwrap();
        let maps = cat.arg("/proc/self/maps").output().unwrap().stdout;
        assert!(String::from_utf8_lossy(&maps).contains("my runs/retry.so"));
    }
}
