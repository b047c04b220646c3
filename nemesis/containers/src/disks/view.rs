//! Runs a user's test on the host so that it sees the bind mounts as the containers do.
//!
//! Containers never change the user's folders. If a service mounts `./uploads`, its writes go to an
//! overlay or a copy in the folder of the run. A test that looks for a new file in `./uploads`
//! would not find it there. So the containers' version is mounted over `./uploads` before the test
//! starts.
//!
//! The test gets its own mount namespace for that. The harness, which may keep its runs in the same
//! project, still sees the real files.

use std::env;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::with_path;
use crate::layout::HostView;

const NONE: Option<&str> = None;

/// Replaces this process with `program`, which sees the containers' files. `run` is the folder of
/// the run. Returns only if that fails, with the reason.
pub fn execute(run: &Path, program: &str, arguments: &[&str]) -> String {
    if let Err(error) = enter(run) {
        return format!("cannot show the bind mounts to the test: {error}");
    }

    let error = Command::new(program).args(arguments).exec();
    format!(
        "the test {program} cannot be run: {error}; is it executable, and does the interpreter in its first line exist?"
    )
}

/// Enters a new mount namespace, and mounts the containers' files over the user's paths.
fn enter(run: &Path) -> io::Result<()> {
    let view: HostView = serde_json::from_slice(&fs::read(HostView::file(run))?)?;
    let working_folder = env::current_dir()?;
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Keep the mounts below from spreading back to the harness's namespace.
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;

    // Open everything that will be mounted first. The containers' versions lie in the run's folder,
    // which the first mount may cover. Skip a version that cannot be opened, since a power loss may
    // have removed it.
    let mut mounts = Vec::new();
    for (users_path, containers_version) in &view.sources {
        mounts.extend(File::open(containers_version).map(|source| (users_path.as_path(), source)));
    }
    // Mount the real folder of the run last, so that the test can reach it even if an earlier mount
    // covers it.
    mounts.push((run, File::open(run)?));

    let mut covered: Vec<&Path> = Vec::new();
    for (target, source) in &mounts {
        // Create a missing target only below an earlier mount, so that the user's own folders stay
        // unchanged.
        if !target.exists()
            && source.metadata()?.is_dir()
            && covered.iter().any(|it| target.starts_with(it))
        {
            fs::create_dir_all(target).map_err(|error| with_path(target, &error))?;
        }
        if target.exists() {
            bind(source, target)?;
            covered.push(target);
        }
    }

    // Cover the run's copies of the project with empty folders. Otherwise a test runner would
    // collect the tests in them too.
    for folder in view.hidden.iter().filter(|it| it.is_dir()) {
        mount(
            Some("tmpfs"),
            folder,
            Some("tmpfs"),
            MsFlags::MS_RDONLY,
            NONE,
        )?;
    }
    // Enter the working folder again, since a mount may now cover it.
    env::set_current_dir(working_folder)
}

/// Mounts an open file or folder over `target`.
fn bind(source: &File, target: &Path) -> io::Result<()> {
    let source_path = format!("/proc/self/fd/{}", source.as_raw_fd());
    let bound = mount(Some(&*source_path), target, NONE, MsFlags::MS_BIND, NONE);
    bound.map_err(|error| with_path(target, &error.into()))
}
