//! Detects a file system in memory, where a failure after a power loss proves nothing.
//!
//! No sync has an effect there, so some stores leave theirs out. MariaDB does that in `/dev/shm`.
//! The simulated power failure would then take data that the store keeps on any real disk.

use std::path::Path;

use tribunal_catalog::SystemInfo;

/// Returns why this system may rightly lose data in a power failure, if its run is in this folder.
/// The folder need not exist yet.
pub fn doubt(info: &SystemInfo, folder: &Path) -> Option<String> {
    // A built-in node syncs on every file system.
    if info.is_built_in() || !is_in_memory(folder) {
        return None;
    }
    Some(format!(
        "{} is in memory (tmpfs), where stores may rightly skip their syncs, so a power failure \
         proves nothing; choose a folder on a disk with --out, such as /var/tmp/runs",
        folder.display()
    ))
}

/// Returns whether this folder, or the nearest one above it that exists, is on tmpfs or ramfs.
#[cfg(target_os = "linux")]
pub fn is_in_memory(folder: &Path) -> bool {
    use nix::sys::statfs::{FsType, TMPFS_MAGIC, statfs};

    /// From `linux/magic.h`.
    const RAMFS_MAGIC: FsType = FsType(0x8584_58f6);

    let folder = std::path::absolute(folder).unwrap_or_default();
    let file_system = folder.ancestors().find_map(|path| statfs(path).ok());
    file_system.is_some_and(|it| [TMPFS_MAGIC, RAMFS_MAGIC].contains(&it.filesystem_type()))
}

/// Only Linux has power failures.
#[cfg(not(target_os = "linux"))]
pub fn is_in_memory(_: &Path) -> bool {
    false
}
