//! Mounts an overlay. Source: docs.kernel.org/filesystems/overlayfs.html.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use nix::mount::MsFlags;

/// The mount options. `userxattr` lets an overlay work without root, since Linux 5.11. `volatile`
/// skips the sync of the whole file system at the end of each container. That is safe, because the
/// host never loses power: the harness only simulates the loss of unsynced data. With `index=off`,
/// a new overlay can use the layers of one that a test still has mounted.
const OPTIONS: &str = "userxattr,volatile,index=off";

/// Shows `lower` at `target`, with all changes in `upper`. `work` is on the same file system, and is
/// emptied first.
pub fn mount(lower: &Path, upper: &Path, work: &Path, target: &Path) -> Result<(), String> {
    if let Err(error) = File::open(lower) {
        return Err(format!(
            "cannot read {}: {error}; if it has the data of a container of Docker's, mount a named volume \
             instead, which begins empty",
            lower.display()
        ));
    }

    try_mount(lower, upper, work, target).map_err(|error| {
        format!(
            "cannot mount an overlay over {}: {error}; that needs Linux 5.11, no other mounts within \
             that folder, and an --out on a local file system that is no overlay itself",
            lower.display()
        )
    })
}

fn try_mount(lower: &Path, upper: &Path, work: &Path, target: &Path) -> io::Result<()> {
    // The kernel refuses the work folder of an earlier volatile mount.
    if work.exists() {
        fs::remove_dir_all(work)?;
    }
    fs::create_dir_all(work)?;
    fs::create_dir_all(target)?;

    // Pass the folders by descriptor, because the options cannot hold a path with commas or colons.
    let folders = [File::open(lower)?, File::open(upper)?, File::open(work)?];
    let [lower, upper, work] = folders
        .each_ref()
        .map(|it| format!("/proc/self/fd/{}", it.as_raw_fd()));
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work},{OPTIONS}");

    let kind = Some("overlay");
    Ok(nix::mount::mount(
        kind,
        target,
        kind,
        MsFlags::empty(),
        Some(&*options),
    )?)
}
