//! Maps the paths of a process in a container to the paths at which the harness finds these files
//! in the node's data folder.
//!
//! ```text
//!   the process sees      the harness sees
//!   /etc/app.conf         data/overlay-layers/root/etc/app.conf
//!   /var/lib/db/log       data/volumes/orders/log
//! ```
//!
//! Each container has the table for this mapping in [`TABLE`]. The harness also intercepts the
//! calls of the programs that start a container, such as `runc`, which use the host's paths. Their
//! root folder has no table, which tells them apart.
//!
//! Code for disks must take every path of a process from `OpenFile` or `SystemCall`, which apply this table.

// Only Linux has containers.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::mechanisms::container_paths::{LAYERS, below, join, resolve_within};

/// The file in a container that holds the output of [`write_table`].
pub const TABLE: &str = "/.tribunal/mounts";

/// A mount of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerMount {
    /// The path of the mount in the container, without symbolic links.
    pub inside: PathBuf,
    /// The path in the node's data folder that receives the changes to the mount. `None` if the
    /// mount is not part of the node's disk.
    pub outside: Option<PathBuf>,
}

/// The mounts of the container in which a process runs.
pub(super) struct ContainerView {
    root: PathBuf,
    mounts: Vec<ContainerMount>,
}

/// Returns the content of [`TABLE`]: both paths of each mount, each followed by a zero byte.
pub fn write_table(mounts: &[ContainerMount]) -> Vec<u8> {
    let mut table = Vec::new();
    for mount in mounts {
        for path in [&mount.inside, &mount.outside.clone().unwrap_or_default()] {
            table.extend(path.as_os_str().as_bytes());
            table.push(0);
        }
    }
    table
}

fn read_table(table: &[u8]) -> Vec<ContainerMount> {
    let paths = table.split(|byte| *byte == 0).map(OsStr::from_bytes);
    let paths: Vec<&OsStr> = paths.collect();

    let read_mount = |&[inside, outside]: &[&OsStr; 2]| ContainerMount {
        inside: inside.into(),
        outside: (!outside.is_empty()).then(|| outside.into()),
    };
    paths.as_chunks().0.iter().map(read_mount).collect()
}

/// Returns whether a path is in the upper layer of an overlay.
pub(super) fn is_layered(path: &Path) -> bool {
    path.iter().any(|name| name == LAYERS)
}

impl ContainerView {
    /// Returns the view of a process, or `None` if the process is not in a container.
    pub fn of(process: u32) -> Option<ContainerView> {
        let root = PathBuf::from(format!("/proc/{process}/root"));
        let table = fs::read(below(&root, Path::new(TABLE))).ok()?;
        Some(ContainerView {
            root,
            mounts: read_table(&table),
        })
    }

    /// Resolves the symbolic links in a path of the process.
    pub fn resolve(&self, inside: &Path) -> PathBuf {
        resolve_within(&self.root, inside)
    }

    /// Returns a path that reaches `inside` through the container's own mounts. Changes must use
    /// this path, because an overlay does not notice direct changes to its layers.
    pub fn through_mounts(&self, inside: &Path) -> PathBuf {
        below(&self.root, inside)
    }

    /// Returns the location of a resolved path in the data folder. For a path outside the disk,
    /// falls back to the path through the container's mounts.
    pub fn outside(&self, inside: &Path) -> PathBuf {
        let covering = self
            .mounts
            .iter()
            .filter(|it| inside.starts_with(&it.inside));
        // The innermost mount, which has the longest path, wins.
        let Some(mount) = covering.max_by_key(|it| it.inside.as_os_str().len()) else {
            // A socket or a pipe has no path.
            return inside.to_owned();
        };

        match (&mount.outside, inside.strip_prefix(&mount.inside)) {
            (Some(outside), Ok(rest)) => join(outside, rest),
            _ => self.through_mounts(inside),
        }
    }
}

/// Returns whether a process runs in a container.
pub(in crate::mechanisms) fn is_contained(process: u32) -> bool {
    ContainerView::of(process).is_some()
}

/// Returns the path at which the harness finds a resolved path of a process.
pub(super) fn outside_path(process: u32, path: PathBuf) -> PathBuf {
    match ContainerView::of(process) {
        Some(view) => view.outside(&path),
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_has_a_path() {
        let mount = |inside: &str, outside: Option<&str>| ContainerMount {
            inside: inside.into(),
            outside: outside.map(PathBuf::from),
        };
        let mounts = [
            mount("/db/tmp", None),
            mount("/", Some("/data/root")),
            mount("/db", Some("/data/db")),
        ];
        let view = ContainerView {
            root: "/proc/7/root".into(),
            mounts: read_table(&write_table(&mounts)),
        };

        let outside = |path: &str| view.outside(Path::new(path)).into_os_string();
        assert_eq!(outside("/db/log"), "/data/db/log");
        assert_eq!(outside("/db"), "/data/db");
        assert_eq!(outside("/dbx"), "/data/root/dbx");
        assert_eq!(outside("/db/tmp/a"), "/proc/7/root/db/tmp/a");
        assert_eq!(outside("socket:[5]"), "socket:[5]");
    }
}
