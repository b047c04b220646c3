//! Lets a container write to its bind mounts if it runs with the id of the person who runs
//! Tribunal, the *host id*.
//!
//! Say that the host id is 1000. A Compose file may then say `user: 1000` or `PUID=1000`, so that
//! the container owns the mounted project. But without root, our containers run in a user namespace
//! that maps the host id to root. Inside it, the project appears to belong to root, and 1000 is an
//! unrelated id from the range in `/etc/subuid`, which cannot write to the project.
//!
//! A `chown` of the project would change the real files. But a container never mounts those
//! directly. A mounted file is a copy. A mounted folder is the lower layer of an overlay, whose
//! upper layer receives all changes. So before the container starts:
//!
//! 1. `hand_over` gives these copies and upper layers to the container's id 1000. It also recreates
//!    the project's folders in the upper layer, with that owner.
//! 2. The files in those folders still belong to root, so `capabilities` lets the container
//!    override their permissions.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use super::copy_owner_and_mode;
use crate::launcher::user::ContainerUser;
use crate::layout::{Launch, Storage};
use crate::session::outside_user;
use crate::stack::MountSource;

/// The maximum number of folders that are copied. Further folders keep their owner. Folders are
/// visited breadth first, so the limit is enough for a project itself, and affects only its
/// dependencies, which lie deeper.
const FOLDERS_MAX: usize = 2000;

/// The capabilities to read and write any file, and to act as its owner, as `chmod` requires.
const CAPABILITIES: [&str; 2] = ["CAP_DAC_OVERRIDE", "CAP_FOWNER"];

/// Returns the extra capabilities that the container's first process needs if it runs as `user`.
/// `outside_user` is the host id, or `None` without a user namespace.
pub fn capabilities(launch: &Launch, user: u32) -> &'static [&'static str] {
    if outside_user() == Some(user) && writable_binds(launch).next().is_some() {
        return &CAPABILITIES;
    }
    &[]
}

/// Makes the number of the host id the owner of a container's writable bind mounts, if the
/// container uses that number.
pub fn hand_over(launch: &Launch) -> io::Result<()> {
    let Some(id) = outside_user().filter(|id| uses_id(launch, *id)) else {
        return Ok(());
    };

    for storage in writable_binds(launch) {
        if let Some(copy_or_upper_layer) = storage.place() {
            chown_if_owned_by_root(copy_or_upper_layer, id)?;
        }
        if let Storage::Overlay { lower, upper, .. } = storage {
            copy_folders(lower, upper, id)?;
        }
    }
    Ok(())
}

/// Returns whether the container runs as `id`, or may switch to it. Some images start as root, and
/// take their id from a variable such as `PUID` or `USER_ID`. Any name that ends in `ID` counts.
fn uses_id(launch: &Launch, id: u32) -> bool {
    let process = &launch.service.process;
    let user = ContainerUser::find(&launch.service.image.root, &process.user, &[]);
    let mut variables = process.environment.iter();
    user.is_ok_and(|it| it.id == id)
        || variables.any(|(name, value)| name.ends_with("ID") && value.parse() == Ok(id))
}

/// Returns the copy or the overlay behind each writable bind mount.
fn writable_binds(launch: &Launch) -> impl Iterator<Item = &Storage> {
    // `launch.mounts` has the root folder, and then one entry for each mount of the service.
    let mounts = launch.service.mounts.iter().zip(&launch.mounts[1..]);
    let binds = mounts
        .filter(|(mount, _)| matches!(mount.source, MountSource::Bind(_)) && !mount.is_read_only);
    binds.map(|(_, placed)| &placed.storage)
}

/// Recreates the folders of `lower` in `upper`, breadth first, with `id` as their owner.
fn copy_folders(lower: &Path, upper: &Path, id: u32) -> io::Result<()> {
    let mut waiting = VecDeque::from([PathBuf::new()]);
    for _ in 0..FOLDERS_MAX {
        let Some(folder) = waiting.pop_front() else {
            break;
        };
        let (original, copy) = (lower.join(&folder), upper.join(&folder));
        if !copy.exists() {
            fs::create_dir(&copy)?;
            copy_owner_and_mode(&original, &copy)?;
        }
        // The project may contain the folder in which Tribunal keeps its runs. `hide_runs` has
        // hidden that folder from the container with a whiteout, which is a device file in the
        // upper layer. Skip it.
        if !copy.is_dir() {
            continue;
        }
        chown_if_owned_by_root(&copy, id)?;

        let entries = fs::read_dir(original).into_iter().flatten().flatten();
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        waiting.extend(folders.map(|entry| folder.join(entry.file_name())));
    }
    Ok(())
}

fn chown_if_owned_by_root(path: &Path, id: u32) -> io::Result<()> {
    if path.metadata()?.uid() != 0 {
        return Ok(());
    }
    chown(path, Some(id), None).map_err(|error| {
        io::Error::other(format!(
            "without root, a container can have the id {id} only if your range in /etc/subuid has so many ids \
             ({error}); as user 0, it owns your files too"
        ))
    })
}
