//! Runs Compose so that some files do not exist for it.
//!
//! Docker leaves out of a build only what the user's own `.dockerignore` names, and a copy of the
//! context could take gigabytes. So Compose gets its own mount namespace. There, each folder with a
//! hidden entry is covered by an empty one, into which its other entries are mounted.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use crate::helper;

const NONE: Option<&str> = None;

/// Returns a command that is like `inner`, but does not see these paths.
pub fn without_paths(inner: Command, hidden: &BTreeSet<PathBuf>) -> Result<Command, String> {
    if hidden.is_empty() {
        return Ok(inner);
    }

    let mut command = helper::command("hide")?;
    command.args(hidden).arg("--");
    command.arg(inner.get_program()).args(inner.get_args());
    command.envs(
        inner
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    Ok(command)
}

/// Replaces this process with `program`, which does not see the `hidden` paths. Returns only if
/// that fails, with the reason.
pub fn execute(hidden: &[&str], program: &str, arguments: &[&str]) -> String {
    if let Err(error) = hide(&hidden.iter().map(Path::new).collect()) {
        return format!("cannot keep the folders of runs from the build: {error}");
    }

    let error = Command::new(program).args(arguments).exec();
    format!("`{program}` cannot be run: {error}")
}

fn hide(hidden: &BTreeSet<&Path>) -> io::Result<()> {
    let working_folder = std::env::current_dir()?;
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Keep the mounts below from spreading back to the user's namespace.
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;

    // Outer folders sort first. One of them may hide an inner one altogether.
    let folders = BTreeSet::from_iter(hidden.iter().filter_map(|path| path.parent()));
    for folder in folders.into_iter().filter(|folder| folder.exists()) {
        cover(folder, hidden)?;
    }

    // Enter the working folder again, since a mount may now cover it. If it is hidden, stay in it.
    let _ = std::env::set_current_dir(working_folder);
    Ok(())
}

/// Covers a folder with one that lacks the hidden entries.
fn cover(folder: &Path, hidden: &BTreeSet<&Path>) -> io::Result<()> {
    // The descriptor still leads to the real folder after the mount.
    let real = File::open(folder)?;
    mount(Some("tmpfs"), folder, Some("tmpfs"), MsFlags::empty(), NONE)?;
    fs::set_permissions(folder, real.metadata()?.permissions())?;

    for entry in fs::read_dir(format!("/proc/self/fd/{}", real.as_raw_fd()))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if !hidden.contains(&*path) {
            show(&entry, &path)?;
        }
    }
    Ok(())
}

/// Makes a real entry appear at `path`.
fn show(entry: &fs::DirEntry, path: &Path) -> io::Result<()> {
    let kind = entry.file_type()?;
    if kind.is_symlink() {
        return symlink(fs::read_link(entry.path())?, path);
    }

    if kind.is_dir() {
        fs::create_dir(path)?;
    } else {
        File::create(path)?;
    }
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    Ok(mount(Some(&entry.path()), path, NONE, flags, NONE)?)
}
