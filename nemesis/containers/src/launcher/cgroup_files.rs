//! Fakes `/sys/fs/cgroup` in a container, so that its programs see their memory limit.
//!
//! JVMs and entry-point scripts read the limit there to choose the size of their heap. Tribunal
//! gives a container no cgroup of its own, because a real cgroup needs root, and would remain after
//! a SIGKILL. Instead, before a container starts, this file writes plain files that look like those
//! of a cgroup, and has them mounted over `/sys/fs/cgroup`. The limit is only shown, and not
//! enforced.
//!
//! The files imitate the version of cgroups that the host has. For example, if this process is in
//! the cgroup `/user.slice`, the container finds its limit in:
//!
//! ```text
//! v1   /sys/fs/cgroup/memory/memory.limit_in_bytes
//!      /sys/fs/cgroup/memory/user.slice/memory.limit_in_bytes
//! v2   /sys/fs/cgroup/memory.max
//!      /sys/fs/cgroup/user.slice/memory.max
//! ```

use std::fs;
use std::io;
use std::path::Path;

use serde_json::{Value as Json, json};
use tribunal_nemesis::container_paths::below;

use super::specification::bind;

const CGROUPS: &str = "/sys/fs/cgroup";

/// Cgroup v2 has one hierarchy for all controllers, which `/proc/self/cgroup` lists without a name.
const V2_CONTROLLER: &str = "";

/// The value that cgroup v1 shows without a limit, with pages of 4 KiB.
const UNLIMITED: u64 = 0x7fff_ffff_ffff_f000;

/// Writes the fake files into `folder` on the host, for a memory limit of `limit` bytes or for
/// none. Returns the mounts to add to the container's OCI configuration, in order. A host without
/// cgroups gets neither files nor mounts.
pub fn write(limit: Option<u64>, folder: &Path) -> io::Result<Vec<Json>> {
    let target = Path::new(CGROUPS);
    if !target.is_dir() {
        return Ok(Vec::new());
    }

    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let (hierarchy_root, cgroup, files) = match find_cgroup(&memberships, "memory") {
        // Only cgroup v1 has a separate hierarchy for memory.
        Some(cgroup) => (folder.join("memory"), cgroup, version_1_files(limit)),
        None => (
            folder.to_owned(),
            find_cgroup(&memberships, V2_CONTROLLER).unwrap_or("/"),
            version_2_files(limit),
        ),
    };

    // Scripts look at the root of the hierarchy. Runtimes such as the JVM look in the subfolder
    // that `/proc/self/cgroup` names. So both folders get the files.
    let cgroup_folder = below(&hierarchy_root, Path::new(cgroup));
    for destination in [cgroup_folder, hierarchy_root] {
        fs::create_dir_all(&destination)?;
        for (name, text) in &files {
            fs::write(destination.join(name), format!("{text}\n"))?;
        }
    }

    // A JVM finds the files by looking for a cgroup file system in the mount table, and a folder of
    // plain files is not listed as one. So mount the host's real cgroups first, and then cover them
    // with the fake files. Without a limit there is nothing to find, and the first mount is left
    // out.
    let mut mounts = Vec::new();
    if limit.is_some() {
        mounts.push(json!({"destination": CGROUPS, "type": "bind", "source": CGROUPS, "options": ["rbind"]}));
    }
    let is_read_only = true;
    mounts.push(bind(folder, target, is_read_only));
    Ok(mounts)
}

/// Returns the path of this process's cgroup in the hierarchy of `controller`.
///
/// `memberships` is the text of `/proc/self/cgroup`. Its lines have the form `id:controller:path`,
/// such as `4:memory:/user.slice` in v1, and `0::/user.slice` in v2.
fn find_cgroup<'a>(memberships: &'a str, controller: &str) -> Option<&'a str> {
    let mut rows = memberships.lines().filter_map(|line| {
        let (_id, controller_and_path) = line.split_once(':')?;
        controller_and_path.split_once(':')
    });
    // A cgroup outside this cgroup namespace has `..` in its path. Ignore such a path, because
    // `write` would follow it out of its folder.
    let (_, path) = rows.find(|(name, path)| *name == controller && !path.contains(".."))?;
    Some(path)
}

/// Returns the name and the content of each file for cgroup v1. The memory in use is always 0.
fn version_1_files(limit: Option<u64>) -> Vec<(&'static str, String)> {
    let limit = limit.unwrap_or(UNLIMITED);
    vec![
        ("memory.limit_in_bytes", limit.to_string()),
        ("memory.usage_in_bytes", "0".to_owned()),
        ("memory.stat", format!("hierarchical_memory_limit {limit}")),
    ]
}

/// Returns the same for cgroup v2, where `max` means no limit. The CPU is shown as unlimited.
fn version_2_files(limit: Option<u64>) -> Vec<(&'static str, String)> {
    vec![
        ("cgroup.controllers", "cpuset cpu memory".to_owned()),
        ("cpu.max", "max 100000".to_owned()),
        (
            "memory.max",
            limit.map_or("max".to_owned(), |bytes| bytes.to_string()),
        ),
        ("memory.current", "0".to_owned()),
        ("memory.stat", "anon 0".to_owned()),
    ]
}
