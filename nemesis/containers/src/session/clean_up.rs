//! Cleans up the folder of a run after its containers have ended. They leave three problems there:
//!
//! - Secrets, in the copies of mounted files and in the files from which containers are started.
//!   These are removed.
//! - Copies of the project's source files, which its test runner would find. These are renamed.
//! - Files of the containers' users, which the real user can neither read nor delete. These are
//!   given to the real user. This code runs in the containers' user namespace, where that user is
//!   root.
//!
//! A run that ends normally calls `clean_up` itself. The *janitor* is a helper process that
//! outlives `tribunal`, and calls it even after a kill.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::Path;

use nix::unistd::setsid;

use crate::launcher::LAUNCH_FILE;
use crate::layout::{FILES, Launch, SCRATCH, SHARED, SHARED_MOUNTS, Storage};

/// The endings of the files that pytest, `node --test`, Jest, Vitest and `go test` look for in a project.
const SOURCE_ENDINGS: [&str; 10] = [
    "py", "js", "cjs", "mjs", "jsx", "ts", "cts", "mts", "tsx", "go",
];

/// The maximum number of passes that return files to the user. After a SIGKILL, containers may
/// write for a moment longer, so the pass is repeated until it finds nothing.
const PASSES_MAX: usize = 10;

/// Runs as the janitor. Its standard input has the folders of runs, separated by zero bytes. That
/// input ends when all other processes have ended, and the janitor then cleans the folders up.
pub fn clean_up_after_end() {
    // Leave the terminal's session, so that its signals do not end the janitor.
    let _ = setsid();
    let mut paths = Vec::new();
    let _ = io::stdin().read_to_end(&mut paths);

    for path in paths
        .split(|byte| *byte == 0)
        .filter(|path| !path.is_empty())
    {
        clean_up(Path::new(OsStr::from_bytes(path)));
    }
}

/// Cleans up the folder of one run. Errors are ignored, because nobody could act on them.
pub fn clean_up(run: &Path) {
    // `SHARED` has the storage that several nodes mount. Within it, `SHARED_MOUNTS` has the mount
    // points of overlays, and `FILES` the copies of single mounted files, many of which are
    // secrets.
    let _ = fs::remove_dir_all(run.join(SHARED).join(SHARED_MOUNTS));
    let _ = fs::remove_dir_all(run.join(SHARED).join(FILES));
    rename_sources(&run.join(SHARED));

    let nodes = fs::read_dir(run.join("nodes"));
    for node in nodes.into_iter().flatten().flatten() {
        // `SCRATCH` has the files from which the container was started. `clean_up_disk` reads one
        // of them, so it must come first.
        clean_up_disk(&node.path());
        let _ = fs::remove_dir_all(node.path().join(SCRATCH));
        let _ = fs::remove_dir_all(node.path().join("data").join(FILES));
    }

    for _ in 0..PASSES_MAX {
        if !give_files_to_user(run) {
            break;
        }
    }
}

/// Removes the configs from the data folder of a node, and renames the source files there. The
/// node's `Launch`, which describes its container, says where the configs are.
fn clean_up_disk(node: &Path) {
    let text = fs::read(node.join(SCRATCH).join(LAUNCH_FILE)).unwrap_or_default();
    let Ok(launch) = serde_json::from_slice::<Launch>(&text) else {
        return;
    };

    for mount in &launch.mounts {
        // `InRoot` is a config of the Compose file that was written among the container's own
        // files. Remove it, because it can have passwords. Skip a path in which the container has
        // put a link, because the link could lead to a file of the host.
        if let Storage::InRoot { path, .. } = &mount.storage
            && path.canonicalize().is_ok_and(|real| real == *path)
        {
            let _ = fs::remove_file(path);
        }
    }
    rename_sources(&launch.node.data);
}

/// Adds `.copy` to the names of source files, and replaces links.
///
/// A mounted project is an overlay, whose upper layer is in the run's folder. A `chown -R` in a
/// container copies every file of the project into that layer. The run's folder often lies within
/// the project, so its test runner would find every test twice.
fn rename_sources(folder: &Path) {
    let entries = Vec::from_iter(fs::read_dir(folder).into_iter().flatten().flatten());
    for entry in entries {
        let (path, Ok(kind)) = (entry.path(), entry.file_type()) else {
            continue;
        };

        let ending = path.extension().unwrap_or_default();
        // pytest collects the files `test*.txt` as doctests.
        let is_doctest = ending == "txt" && entry.file_name().as_bytes().starts_with(b"test");
        if kind.is_dir() {
            rename_sources(&path);
        } else if kind.is_symlink() {
            replace_link(&path);
        } else if is_doctest || SOURCE_ENDINGS.iter().any(|it| ending == *it) {
            let _ = fs::rename(&path, path.with_added_extension("copy"));
        }
    }
}

/// Replaces a link with a text file that names its target. Test runners follow links, and fail at a
/// dangling one. A container's link means nothing on the host.
fn replace_link(link: &Path) {
    // Only a relative link to an existing folder stays.
    if let Ok(target) = fs::read_link(link)
        && (target.is_absolute() || !link.is_dir())
        && let Ok(mut note) = fs::File::create_new(link.with_added_extension("link"))
        && note.write_all(target.as_os_str().as_bytes()).is_ok()
    {
        let _ = fs::remove_file(link);
    }
}

/// Gives all files of a run to the user, who is root in this namespace. Returns whether any file
/// had another owner.
fn give_files_to_user(run: &Path) -> bool {
    let mut has_changed = false;
    let mut unvisited = vec![run.to_owned()];

    while let Some(path) = unvisited.pop() {
        let Ok(metadata) = fs::symlink_metadata(&path) else {
            continue;
        };
        if metadata.uid() != 0 {
            has_changed |= lchown(&path, Some(0), Some(0)).is_ok();
        }

        // Let the user read and write everything, and clear the set-user-ID and set-group-ID bits
        // of files.
        let mode = metadata.mode() & 0o7777;
        let wanted = if metadata.is_dir() {
            mode | 0o700
        } else {
            (mode | 0o600) & 0o777
        };
        if mode != wanted && !metadata.is_symlink() {
            let _ = fs::set_permissions(&path, Permissions::from_mode(wanted));
        }

        if metadata.is_dir() {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            unvisited.extend(entries.map(|entry| entry.path()));
        }
    }
    has_changed
}
