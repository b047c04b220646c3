//! The last step of the fault `power-loss`: changes the real files of a dead node, so that they
//! match a disk that a power failure could have left.
//!
//! While the node ran, a `Recording` kept an undo log of its unsynced changes. From that come two
//! images in memory: `latest` matches the real files, and `disk` is the chosen state after the
//! power failure. An image has all names and sizes, but only the pages that unsynced calls have
//! touched. All other pages exist only in the real files. So the files cannot be written from
//! scratch, and are patched and renamed in place.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::disk::calls::PAGE;
use crate::disk::crash::image::{DiskImage, Inode, InodeId};
use crate::disk::crash::times::Times;
use crate::disk::crash::{Recording, attributes};

/// The temporary folder for the hard links of `restore_names`.
const LINK_FOLDER: &str = ".tribunal-power-failure";

impl Recording {
    /// Restores the content of the real files to that of `disk`, then their names, and then their
    /// times.
    pub(super) fn put_in_place(&mut self, disk: &DiskImage) -> io::Result<()> {
        // The pages that unsynced calls have touched, by file. Only these can differ from `disk`.
        // The caller discards the undo log afterwards, so they can be moved out of it.
        let backed_up = std::mem::take(&mut self.undo_log().backed_up);
        // The inode at each path, in the real files and after the power failure.
        let current = BTreeMap::from_iter(self.latest.list(&self.folders));
        let target = BTreeMap::from_iter(disk.list(&self.folders));

        let real_times = read_times(&current);

        // Skip files that `disk` does not have. Such a file may have a hard link outside the data
        // folder, whose content must not change.
        let surviving = BTreeSet::from_iter(target.values());
        for (path, id) in current.iter().filter(|(_, id)| surviving.contains(id)) {
            let inode = &disk.inodes[*id];
            if let Some(pages) = backed_up.get(id)
                && path.symlink_metadata()?.is_file()
            {
                restore_pages(path, inode, pages)?;
            }
            if inode.attributes != self.latest.inodes[*id].attributes {
                attributes::write(&File::open(path)?, &inode.attributes)?;
            }
            if inode.permissions() != self.latest.inodes[*id].permissions() {
                fs::set_permissions(path, Permissions::from_mode(inode.permissions()))?;
            }
        }

        if current != target {
            restore_names(disk, &current, &target, &self.folders[0].join(LINK_FOLDER))?;
        }

        // The work above has changed times, also those of files that have lost nothing. Such a file
        // gets its real times back, because another program may have set them.
        for (path, id) in &target {
            let mut times = disk.inodes[*id].times;
            if times == self.latest.inodes[*id].times {
                times = real_times.get(id).copied().unwrap_or(times);
            }
            if Times::of(&path.symlink_metadata()?) != times {
                times.write(path)?;
            }
        }
        Ok(())
    }
}

fn read_times(paths: &BTreeMap<PathBuf, InodeId>) -> BTreeMap<InodeId, Times> {
    let times = paths
        .iter()
        .filter_map(|(path, id)| Some((*id, Times::of(&path.symlink_metadata().ok()?))));
    times.collect()
}

/// Gives a real file the size of `inode`, and its content in the pages with these numbers.
fn restore_pages(path: &Path, inode: &Inode, pages: &BTreeSet<u64>) -> io::Result<()> {
    // Some stores make a file read-only as soon as it is written.
    let permissions = fs::metadata(path)?.permissions();
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    let file = File::options().write(true).open(path);
    fs::set_permissions(path, permissions)?;

    let file = file?;
    for number in pages {
        file.write_all_at(inode.page(*number), number * PAGE)?;
    }
    file.set_len(inode.size)
}

/// Changes the real paths from `current` to `target`, in three steps. For example, if a rename of
/// `tmp` to `state` is lost:
///
/// 1. Link each file that will get another path into `link_folder`. This keeps the file alive, with
///    the pages that no image has.
/// 2. Remove the changed paths of `current`, here `state`.
/// 3. Create the changed paths of `target`, here `tmp`. Files with a link are linked from there,
///    and all others are written from `disk`.
fn restore_names(
    disk: &DiskImage,
    current: &BTreeMap<PathBuf, InodeId>,
    target: &BTreeMap<PathBuf, InodeId>,
    link_folder: &Path,
) -> io::Result<()> {
    // A path also counts as changed if one of its folders has.
    let is_changed = |path: &Path| path.ancestors().any(|it| current.get(it) != target.get(it));
    let mut to_create = Vec::from_iter(target.clone());
    to_create.retain(|(path, _)| is_changed(path));

    fs::create_dir(link_folder)?;
    let mut needs_link = BTreeSet::from_iter(to_create.iter().map(|(_, id)| *id));
    let mut links = BTreeMap::new();
    for (path, id) in current {
        if needs_link.remove(id) && path.symlink_metadata()?.is_file() {
            let link = link_folder.join(id.to_string());
            fs::hard_link(path, &link)?;
            links.insert(*id, link);
        }
    }

    // Remove in reverse order, so that the content of a folder goes before the folder.
    for (path, id) in current.iter().rev().filter(|(path, _)| is_changed(path)) {
        if disk.inodes[*id].is_folder() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    disk.create(to_create, links)?;
    fs::remove_dir_all(link_folder)
}
