//! Changes the real files in place, so that they match a disk that a power failure could leave. The
//! node's *account*, the recording of its unsynced changes, supplies that disk. The files cannot be
//! written from scratch, because the account lacks most of their pages.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::disk::calls::PAGE;
use crate::disk::crash::image::{DiskImage, Inode, InodeId};
use crate::disk::crash::{Recording, attributes};

/// A temporary folder that holds a link to each file until the file has its earlier name back.
const WAITING_ROOM: &str = ".tribunal-power-failure";

impl Recording {
    /// Restores the content of the real files to that of `disk`, and then their names.
    pub(super) fn put_in_place(&mut self, disk: &DiskImage) -> io::Result<()> {
        // The pages that unsynced calls have touched, by file. Only these can differ from `disk`.
        // The account is closed afterwards, so they can be taken.
        let backed_up = std::mem::take(&mut self.account().backed_up);
        let before = BTreeMap::from_iter(self.latest.list(&self.folders));
        let after = BTreeMap::from_iter(disk.list(&self.folders));

        // Skip files that `disk` does not have. Such a file may have a hard link outside the data
        // folder, whose content must not change.
        let kept = BTreeSet::from_iter(after.values());
        for (path, id) in before.iter().filter(|(_, id)| kept.contains(id)) {
            let inode = &disk.inodes[*id];
            if let Some(numbers) = backed_up.get(id)
                && path.symlink_metadata()?.is_file()
            {
                restore_pages(path, inode, numbers)?;
            }
            if inode.attributes != self.latest.inodes[*id].attributes {
                attributes::write(&File::open(path)?, &inode.attributes)?;
            }
        }

        if before == after {
            return Ok(());
        }
        restore_names(disk, &before, &after, &self.folders[0].join(WAITING_ROOM))
    }
}

fn restore_pages(path: &Path, inode: &Inode, numbers: &BTreeSet<u64>) -> io::Result<()> {
    // Some stores make a file read-only as soon as it is written.
    let permissions = fs::metadata(path)?.permissions();
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    let file = File::options().write(true).open(path);
    fs::set_permissions(path, permissions)?;

    let file = file?;
    for number in numbers {
        file.write_all_at(inode.page(*number), number * PAGE)?;
    }
    file.set_len(inode.size)
}

fn restore_names(
    disk: &DiskImage,
    before: &BTreeMap<PathBuf, InodeId>,
    after: &BTreeMap<PathBuf, InodeId>,
    waiting_room: &Path,
) -> io::Result<()> {
    let is_changed = |path: &Path| path.ancestors().any(|it| before.get(it) != after.get(it));
    let mut missing = Vec::from_iter(after.clone());
    missing.retain(|(path, _)| is_changed(path));

    // A file that still exists must keep a name throughout, because only the real file has all its
    // pages.
    fs::create_dir(waiting_room)?;
    let mut wanted = BTreeSet::from_iter(missing.iter().map(|(_, id)| *id));
    let mut waiting = BTreeMap::new();
    for (path, id) in before {
        if wanted.remove(id) && path.symlink_metadata()?.is_file() {
            let place = waiting_room.join(id.to_string());
            fs::hard_link(path, &place)?;
            waiting.insert(*id, place);
        }
    }

    // Remove in reverse order, so that the content of a folder goes before the folder.
    for (path, id) in before.iter().rev().filter(|(path, _)| is_changed(path)) {
        if disk.inodes[*id].is_folder() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    disk.create(missing, waiting)?;
    fs::remove_dir_all(waiting_room)
}
