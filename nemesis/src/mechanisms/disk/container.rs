//! The files of a process in a container, as the harness finds them in the node's data folder.
//!
//! ```text
//!   the process sees      the harness sees
//!   /etc/app.conf         data/overlay-layers/root/etc/app.conf
//!   /var/lib/db/log       data/volumes/orders/log
//! ```
//!
//! A container has the table for that in [`TABLE`]. So the programs that start it, which share its
//! filter and not its paths, are told apart by their root folder.
//!
//! Code for disks must take every path of a process from `OpenFile` or `SystemCall`, which apply this table.

// Only Linux has containers.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::mechanisms::container_paths::{LAYERS, below, join, resolve_within};

/// The file in a container that has the text of [`write_table`].
pub const TABLE: &str = "/.tribunal/mounts";

/// A mount of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerMount {
    /// Its path in the container, without symbolic links.
    pub inside: PathBuf,
    /// The place in the node's data folder that takes its changes, unless it is no part of the disk.
    pub outside: Option<PathBuf>,
}

/// The mounts of the container in which a process runs.
pub(super) struct ContainerView {
    root: PathBuf,
    mounts: Vec<ContainerMount>,
}

/// The content of [`TABLE`]: both paths of each mount, each with a zero at its end.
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

/// Whether a path is in the upper layer of an overlay.
pub(super) fn is_layered(path: &Path) -> bool {
    path.iter().any(|name| name == LAYERS)
}

impl ContainerView {
    /// `None` if the process runs in no container.
    pub fn of(process: u32) -> Option<ContainerView> {
        let root = PathBuf::from(format!("/proc/{process}/root"));
        let table = fs::read(below(&root, Path::new(TABLE))).ok()?;
        Some(ContainerView {
            root,
            mounts: read_table(&table),
        })
    }

    /// Replaces the symbolic links in a path of the process.
    pub fn resolve(&self, inside: &Path) -> PathBuf {
        resolve_within(&self.root, inside)
    }

    /// The way to a resolved path through the container's own mounts. Changes must take this one,
    /// because an overlay does not notice those of its layers.
    pub fn through_mounts(&self, inside: &Path) -> PathBuf {
        below(&self.root, inside)
    }

    /// The place of a resolved path in the data folder, or else the way to it.
    pub fn outside(&self, inside: &Path) -> PathBuf {
        let covering = self
            .mounts
            .iter()
            .filter(|it| inside.starts_with(&it.inside));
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

/// Whether a process runs in a container.
pub(in crate::mechanisms) fn is_contained(process: u32) -> bool {
    ContainerView::of(process).is_some()
}

/// The place at which the harness finds a resolved path of a process.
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
