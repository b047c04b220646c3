//! Reads and writes the times of real files. Some stores choose their newest file by them.

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_gettime};

/// The clock from which the kernel takes the time of a change.
#[cfg(target_os = "linux")]
const FILE_CLOCK: ClockId = ClockId::CLOCK_REALTIME_COARSE;
#[cfg(not(target_os = "linux"))]
const FILE_CLOCK: ClockId = ClockId::CLOCK_REALTIME;

/// The seconds and nanoseconds since 1970.
pub type FileTime = (i64, i64);

/// The times of a file that a program can set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Times {
    pub accessed: FileTime,
    pub modified: FileTime,
}

impl Times {
    pub fn of(file: &Metadata) -> Times {
        Times {
            accessed: (file.atime(), file.atime_nsec()),
            modified: (file.mtime(), file.mtime_nsec()),
        }
    }

    /// Returns the times of a file that is created now.
    pub fn now() -> Times {
        let now = clock_gettime(FILE_CLOCK).map(|it| (it.tv_sec(), it.tv_nsec()));
        let now = now.unwrap_or_default();
        Times {
            accessed: now,
            modified: now,
        }
    }

    /// Gives these times to a file, a folder or a symbolic link.
    pub fn write(self, path: &Path) -> io::Result<()> {
        let [accessed, modified] = [self.accessed, self.modified]
            .map(|(seconds, nanoseconds)| TimeSpec::new(seconds, nanoseconds));
        let flags = UtimensatFlags::NoFollowSymlink;
        Ok(utimensat(AT_FDCWD, path, &accessed, &modified, flags)?)
    }
}
