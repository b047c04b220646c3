//! Runs a test on the host with the containers' version of each bind mount in place of its source.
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

/// Replaces this process with `program`, inside the view. Returns only if that fails, with the
/// reason.
pub fn execute(run: &Path, program: &str, arguments: &[&str]) -> String {
    if let Err(error) = enter(run) {
        return format!("cannot show the bind mounts to the test: {error}");
    }

    let error = Command::new(program).args(arguments).exec();
    format!(
        "the test {program} cannot be run: {error}; is it executable, and does the interpreter in its first line exist?"
    )
}

/// Enters a new mount namespace, and mounts the containers' files over their sources.
fn enter(run: &Path) -> io::Result<()> {
    let view: HostView = serde_json::from_slice(&fs::read(HostView::file(run))?)?;
    let working_folder = env::current_dir()?;
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;

    // A *place* has the containers' version of a source, and is mounted over that source. Open all
    // places first, because the first mount may cover the run's folder, which holds them. A power
    // loss may have removed one.
    let mut places = Vec::new();
    for (source, place) in &view.sources {
        places.extend(File::open(place).map(|place| (source.as_path(), place)));
    }
    // Mount the real folder of the run last, so that the test can reach it even if an earlier mount
    // covers it.
    places.push((run, File::open(run)?));

    let mut covered: Vec<&Path> = Vec::new();
    for (target, place) in &places {
        // Create a missing target only below an earlier mount, so that the user's own folders stay
        // unchanged.
        if !target.exists()
            && place.metadata()?.is_dir()
            && covered.iter().any(|it| target.starts_with(it))
        {
            fs::create_dir_all(target).map_err(|error| with_path(target, &error))?;
        }
        if target.exists() {
            bind(place, target)?;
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

fn bind(place: &File, target: &Path) -> io::Result<()> {
    let source = format!("/proc/self/fd/{}", place.as_raw_fd());
    let bound = mount(Some(&*source), target, NONE, MsFlags::MS_BIND, NONE);
    bound.map_err(|error| with_path(target, &error.into()))
}
