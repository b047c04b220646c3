//! The empty folder at which tests see a bind mount whose source is missing. Docker creates it too, and
//! leaves it behind.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// A reserved mount point. When dropped, it removes the folders that it created, unless another run
/// uses them.
#[derive(Debug)]
pub struct MountPoint {
    /// The folders that were created, innermost first.
    created: Vec<PathBuf>,
    lock: File,
}

impl MountPoint {
    /// Creates the folder if it is missing. Returns `None` for a file, and for a folder that the
    /// user cannot create; no container needs it.
    pub fn reserve(source: &Path) -> Option<MountPoint> {
        let missing = source.ancestors().take_while(|folder| !folder.exists());
        let created = missing.map(Path::to_owned).collect();
        fs::create_dir_all(source).ok()?;

        let lock = File::open(source).ok()?;
        // Lock only an empty folder. Others are never removed, and their owners may want to lock
        // them.
        if source.read_dir().ok()?.next().is_none() {
            let _ = lock.try_lock_shared();
        }
        Some(MountPoint { created, lock })
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        // The exclusive lock fails if another run holds a shared one.
        if !self.created.is_empty() && self.lock.try_lock().is_ok() {
            // A folder that has gained files is kept.
            let _ = self.created.iter().try_for_each(fs::remove_dir);
        }
    }
}
