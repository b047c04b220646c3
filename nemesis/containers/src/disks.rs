//! Creates the files and folders that the containers of a run mount.
//!
//! A run must not change the user's files or those of images. So `RunLayout` has given each mount a
//! `Storage` of its own, and this file creates it:
//!
//! | storage | is |
//! |---|---|
//! | `Folder` | a plain folder, such as a volume |
//! | `Overlay` | a read-only *lower* folder, shown with the changes that are kept in an *upper* folder |
//! | `Copy` | a copy of a file |
//! | `Text` | a file with a given content |
//! | `InRoot` | the same, but among the container's own files, and not mounted |
//! | `Memory` | a tmpfs, which needs no files |
//!
//! A user's test on the host may look for a file that a container has written to a bind mount. That
//! file is only in the storage. So tests get a *view*, in which the storage is mounted over the
//! user's folders.

mod mount_point;
pub mod overlay;
pub mod own_user;
pub mod view;

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::{MntFlags, umount2};
use nix::sys::stat::{Mode, SFlag, mknod};

use self::mount_point::MountPoint;
use crate::launcher::LAUNCH_FILE;
use crate::layout::{HostView, Launch, NodeMount, RunLayout, Storage, has_entries};
use crate::session;
use crate::stack::{MountSource, TextFile};
use crate::tools::output_of;

/// The disks of a run's containers. After it is dropped, the run's folder has only files that the
/// user can read and delete.
#[derive(Debug)]
pub struct RunDisks {
    /// The run's folder.
    run: PathBuf,
    /// The paths at which the shared overlays are mounted.
    mounted: Vec<PathBuf>,
    /// The user's folders that the view will be mounted over.
    mount_points: Vec<MountPoint>,
}

impl RunDisks {
    /// Creates everything that the launchers need. A *launcher* is the process that starts a node's
    /// container. The calling thread must have its own mount namespace.
    pub fn create(layout: &RunLayout, run: &Path) -> Result<RunDisks, String> {
        // Ask a separate process to clean up the run's folder, even if this process is killed.
        session::entrust(run);
        let mut disks = RunDisks {
            run: run.to_owned(),
            mounted: Vec::new(),
            mount_points: Vec::new(),
        };

        for launch in &layout.launches {
            let name = &launch.node.name;
            prepare_node(launch)
                .map_err(|why| format!("cannot create the disk of {name}: {why}"))?;
        }
        for storage in &layout.shared {
            disks.mount_shared(storage)?;
        }
        if let Some(view) = &layout.host_view {
            let prepared = disks.prepare_view(view);
            prepared.map_err(|why| format!("cannot show the bind mounts to the tests: {why}"))?;
        }
        Ok(disks)
    }

    /// Writes the description of the view, from which each test mounts it for itself.
    fn prepare_view(&mut self, view: &HostView) -> io::Result<()> {
        // A mount needs an existing folder. The user's folder, the source of a bind mount, may be
        // missing, so create an empty one in its place.
        self.mount_points =
            Vec::from_iter(view.outermost_sources().filter_map(MountPoint::reserve));

        let file = HostView::file(&self.run);
        fs::create_dir_all(file.parent().unwrap_or(&file))?;
        fs::write(file, serde_json::to_vec(&view)?)
    }

    /// Mounts a shared overlay once for all its users. Two overlays with the same layers would not
    /// see each other's changes.
    fn mount_shared(&mut self, storage: &Storage) -> Result<(), String> {
        if let Some(target) = mount_shared_overlay(storage)? {
            self.mounted.push(target.to_owned());
        }
        Ok(())
    }

    /// Mounts the shared overlays again after the disks have been replaced, because an overlay does
    /// not notice changes to its layers. No container may be running.
    pub fn remount(&self, layout: &RunLayout) -> Result<(), String> {
        self.unmount();
        for storage in &layout.shared {
            mount_shared_overlay(storage)?;
        }
        Ok(())
    }

    fn unmount(&self) {
        for target in &self.mounted {
            // `renew_overlays` may have stacked several overlays here, so unmount until that fails.
            // If one cannot be unmounted, it disappears when this process ends.
            while umount2(target, MntFlags::MNT_DETACH).is_ok() {}
        }
    }
}

/// Mounts a storage if it is an overlay with several users, and returns its mount point.
fn mount_shared_overlay(storage: &Storage) -> Result<Option<&Path>, String> {
    let Storage::Overlay {
        lower,
        upper,
        mounted_at: Some(target),
    } = storage
    else {
        return Ok(None);
    };

    // Linux needs a scratch folder for each overlay, its *work* folder.
    let work = target.with_added_extension("work");
    overlay::mount(lower, upper, &work, target)?;
    Ok(Some(target))
}

impl Drop for RunDisks {
    fn drop(&mut self) {
        self.unmount();
        // Drop the mount points in reverse: an earlier one may have created the folder that holds a
        // later one.
        self.mount_points.reverse();
        session::clean_up(&self.run);
    }
}

/// Mounts new overlays over those that a container shares with tests. An overlay does not notice
/// changes to its layers, so the old one would still show data that a power loss has removed.
pub fn renew_overlays(launch: &Launch) -> Result<(), String> {
    // Only layers in the node's data folder are part of its disk, so only they can have changed.
    for mount in &launch.mounts {
        if let Storage::Overlay {
            lower,
            upper,
            mounted_at: Some(target),
        } = &mount.storage
            && upper.starts_with(&launch.node.data)
        {
            let work = target.with_added_extension(format!("work-{}", std::process::id()));
            overlay::mount(lower, upper, &work, target)?;
        }
    }
    Ok(())
}

/// Writes a node's launch file, and creates its storage.
fn prepare_node(launch: &Launch) -> io::Result<()> {
    let scratch = launch.node.scratch();
    fs::create_dir_all(&scratch)?;
    // The variables of a service can be secrets.
    fs::set_permissions(&scratch, Permissions::from_mode(0o700))?;
    fs::write(scratch.join(LAUNCH_FILE), serde_json::to_vec(launch)?)?;
    create_missing_storage(launch)?;
    // If the container runs with the user's own id, make that id the owner of its writable bind
    // mounts.
    own_user::hand_over(launch)
}

/// Creates the folders and files of a container's mounts that do not exist yet.
pub fn create_missing_storage(launch: &Launch) -> io::Result<()> {
    for NodeMount {
        storage, target, ..
    } in &launch.mounts
    {
        // `place` is the path that receives the container's changes. A tmpfs has none.
        let Some(place) = storage.place().filter(|place| !place.exists()) else {
            continue;
        };

        // First create the folders above it.
        let parent = place.parent().unwrap_or(place);
        match storage {
            // The file goes into the upper layer of the container's root. An overlay shows the
            // owner and the permissions of a folder in its upper layer, so copy those from the
            // image.
            Storage::InRoot { .. } => copy_parents(&launch.service.image.file(target), place)?,
            _ => fs::create_dir_all(parent)?,
        }

        match storage {
            Storage::Folder { seeds, .. } => create_folder(place, seeds)?,
            Storage::Overlay { lower, .. } => create_layer(place, lower, &launch.run)?,
            Storage::Copy { of, .. } => {
                // Keep the copy private: the original may have been protected only by its folder.
                fs::set_permissions(parent, Permissions::from_mode(0o700))?;
                fs::copy(of, place).map_err(|error| with_path(of, &error))?;
                copy_owner_and_mode(of, place)?;
            }
            Storage::Text { file, .. } | Storage::InRoot { file, .. } => write_text(place, file)?,
            Storage::Memory(_) => {}
        }
    }
    create_implied_mount_points(launch)
}

/// Creates the place of each implied mount whose source is missing, in the storage of the mount
/// around it. The runtime cannot do that if the outer mount is read-only.
fn create_implied_mount_points(launch: &Launch) -> io::Result<()> {
    // `launch.mounts` has the root folder, and then one entry for each mount of the service. So the
    // mounts up to `index` come before this one.
    for (index, mount) in launch.service.mounts.iter().enumerate() {
        let source = match &mount.source {
            MountSource::Bind(source) if mount.is_implied && !source.exists() => source,
            _ => continue,
        };

        let mut earlier = launch.mounts[..=index].iter().rev();
        let place = earlier.find_map(|outer| {
            let inner = mount.target.strip_prefix(&outer.target).ok()?;
            Some(outer.storage.place()?.join(inner))
        });
        if let Some(place) = place.filter(|it| it.symlink_metadata().is_err()) {
            copy_parents(source, &place)?;
            create_folder(&place, &[])?;
        }
    }
    Ok(())
}

fn write_text(path: &Path, file: &TextFile) -> io::Result<()> {
    fs::write(path, &file.text)?;
    chown(path, Some(file.owner.0), Some(file.owner.1))?;
    fs::set_permissions(path, Permissions::from_mode(file.mode))
}

/// Creates the folders above a path in an upper layer, like those above the same path in the lower one.
fn copy_parents(lower: &Path, upper: &Path) -> io::Result<()> {
    let (Some(original), Some(copy)) = (lower.parent(), upper.parent()) else {
        return Ok(());
    };
    if copy.exists() {
        return Ok(());
    }

    copy_parents(original, copy)?;
    create_folder(copy, &[])?;
    if original.exists() {
        copy_owner_and_mode(original, copy)?;
    }
    Ok(())
}

/// Creates a folder as a copy of one of `seeds`, or empty if there is none. Like Docker, this gives
/// a new volume the files, the owner and the permissions of the image's folder.
fn create_folder(path: &Path, seeds: &[PathBuf]) -> io::Result<()> {
    let mut folders = seeds.iter().filter(|seed| seed.is_dir());
    // `seeds` has the initial content of the mount in each container that uses it. Copy the first
    // folder that has files. If all are empty, the last one still gives the owner and the
    // permissions.
    let seed = folders
        .clone()
        .find(|seed| has_entries(seed))
        .or(folders.next_back());
    let Some(seed) = seed else {
        fs::create_dir(path)?;
        return fs::set_permissions(path, Permissions::from_mode(0o755));
    };

    let copied = output_of(Command::new("cp").arg("-a").arg(seed.join(".")).arg(path));
    copied.map(drop).map_err(io::Error::other)
}

/// Creates the upper layer of an overlay. It gets the owner and the permissions of `lower`, because
/// an overlay shows those of its upper layer.
fn create_layer(upper: &Path, lower: &Path, run: &Path) -> io::Result<()> {
    fs::create_dir_all(upper)?;
    copy_owner_and_mode(lower, upper)?;
    hide_runs(upper, lower, run)
}

/// Hides the folder of runs in an overlay. Otherwise a service that mounts its project would see
/// the runs, including its own changes.
fn hide_runs(upper: &Path, lower: &Path, run: &Path) -> io::Result<()> {
    let lower = lower.canonicalize()?;
    // If the runs lie directly in the mounted folder, hiding their parent would hide everything.
    // Hide only this run then.
    let runs = run.parent().filter(|runs| *runs != lower).unwrap_or(run);
    let Ok(hidden) = runs.strip_prefix(&lower) else {
        return Ok(());
    };

    copy_parents(runs, &upper.join(hidden))?;

    // In an overlay, a character device with the number 0 marks a name as deleted.
    Ok(mknod(
        &upper.join(hidden),
        SFlag::S_IFCHR,
        Mode::empty(),
        0,
    )?)
}

fn copy_owner_and_mode(from: &Path, to: &Path) -> io::Result<()> {
    let about = fs::metadata(from).map_err(|error| with_path(from, &error))?;
    // The owner may have no id in this user namespace.
    let _ = chown(to, Some(about.uid()), Some(about.gid()));
    fs::set_permissions(to, about.permissions())
}

/// Adds the path to an error.
fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::other(format!("{}: {error}", path.display()))
}
