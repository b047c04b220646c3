//! The lock with which one start of a *part* (see [`shard`](super::shard)) has its files to itself.
//!
//! A scheduler may start a part again while its first start still runs. Both would then overwrite
//! the same file, and each could erase a violation of the other.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use tribunal_terminal::exit::write_error;
use tribunal_terminal::output::shell_path;

/// The right to write the files of one part. It ends when the value is dropped, or its process is
/// killed.
pub struct PartLock {
    part_file: PathBuf,
    _locked: File,
}

impl PartLock {
    /// Locks the part whose results are in this file, or fails if another start has done so.
    pub(super) fn take(part_file: PathBuf) -> anyhow::Result<PartLock> {
        let folder = part_file.parent().unwrap_or(Path::new(""));
        fs::create_dir_all(folder).map_err(|error| write_error(folder, &error))?;

        // Each save replaces the part's file, so the lock needs a file of its own.
        let path = part_file.with_extension("lock");
        let opened = File::options().create(true).append(true).open(&path);
        let locked = opened.map_err(|error| write_error(&path, &error))?;

        let shown = shell_path(&part_file);
        match locked.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => refuse!(
                "the same command is already running, and writes {shown}; wait for it, stop it, or \
                 choose another folder with --out"
            ),
            Err(TryLockError::Error(error)) => refuse!(
                "cannot lock {shown}: {error}; choose a folder on another file system with --out"
            ),
        }
        Ok(PartLock {
            part_file,
            _locked: locked,
        })
    }

    pub fn part_file(&self) -> &Path {
        &self.part_file
    }
}
