//! Paths within the root folder of a container or an image.

use std::ffi::OsString;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// The folder within a data folder that holds the upper layer of each overlay. Files appear there
/// without a call that creates them, when the kernel copies them up.
pub const LAYERS: &str = "overlay-layers";

/// The maximum number of symbolic links in one path (`man 7 path_resolution`).
const LINKS_MAX: usize = 40;

/// Resolves the symbolic links in an absolute path, as a process with this root folder would. Names
/// that do not exist stay as they are written.
pub fn resolve_within(root: &Path, path: &Path) -> PathBuf {
    let mut resolved = PathBuf::from("/");
    // A stack of the names that are still to be resolved, with the next name on top.
    let mut left = reversed_names(path);
    let mut links = 0;

    while let Some(name) = left.pop() {
        if name == ".." {
            resolved.pop();
            continue;
        }

        resolved.push(name);
        if links < LINKS_MAX
            && let Ok(target) = fs::read_link(below(root, &resolved))
        {
            links += 1;
            // Replace the link's name with the names of its target.
            resolved.pop();
            if target.is_absolute() {
                resolved = PathBuf::from("/");
            }
            left.extend(reversed_names(&target));
        }
    }
    resolved
}

fn reversed_names(path: &Path) -> Vec<OsString> {
    let is_name =
        |part: &Component<'_>| matches!(part, Component::Normal(_) | Component::ParentDir);
    let names = path.components().rev().filter(is_name);
    names.map(|name| name.as_os_str().to_owned()).collect()
}

/// Returns the location of an absolute path within a root folder.
pub fn below(root: &Path, path: &Path) -> PathBuf {
    join(root, path.strip_prefix("/").unwrap_or(path))
}

/// Joins two paths. Adds no trailing slash if `rest` is empty, because such a slash is only valid
/// for a folder.
pub fn join(start: &Path, rest: &Path) -> PathBuf {
    start.components().chain(rest.components()).collect()
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_stay_within_the_root() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("var")).unwrap();
        symlink("/run", root.path().join("var/run")).unwrap();
        symlink("../../../etc", root.path().join("var/up")).unwrap();
        symlink("circle", root.path().join("circle")).unwrap();

        let resolve = |path: &str| resolve_within(root.path(), Path::new(path));
        assert_eq!(resolve("/var/run/db.pid"), Path::new("/run/db.pid"));
        assert_eq!(resolve("/var/up/./passwd"), Path::new("/etc/passwd"));
        assert_eq!(resolve("/var/run/../tmp"), Path::new("/tmp"));
        assert_eq!(resolve("/circle"), Path::new("/circle"));
    }
}
