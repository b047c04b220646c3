//! Shows a container its memory limit, from which JVMs and entry points size their heaps.
//!
//! A real cgroup needs root, and would remain after a SIGKILL. So plain files cover the host's
//! cgroups. The host's cgroups are still mounted underneath, because a JVM finds its files through
//! the mount table.

use std::fs;
use std::io;
use std::path::Path;

use serde_json::{Value as Json, json};
use tribunal_nemesis::container_paths::below;

use super::specification::bind;

const CGROUPS: &str = "/sys/fs/cgroup";

/// The value that cgroup v1 shows without a limit, with pages of 4 KiB.
const UNLIMITED: u64 = 0x7fff_ffff_ffff_f000;

/// Writes the files into `folder`, and returns their mounts.
pub fn write(limit: Option<u64>, folder: &Path) -> io::Result<Vec<Json>> {
    let target = Path::new(CGROUPS);
    if !target.is_dir() {
        return Ok(Vec::new());
    }

    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    // A separate hierarchy for memory means cgroup v1.
    let (root, own, files) = match find_cgroup(&memberships, "memory") {
        Some(own) => (folder.join("memory"), own, version_1_files(limit)),
        None => (
            folder.to_owned(),
            find_cgroup(&memberships, "").unwrap_or("/"),
            version_2_files(limit),
        ),
    };

    // Scripts read the top folder, and runtimes the one that `/proc/self/cgroup` names.
    for place in [below(&root, Path::new(own)), root] {
        fs::create_dir_all(&place)?;
        for (name, text) in &files {
            fs::write(place.join(name), format!("{text}\n"))?;
        }
    }

    let mut mounts = Vec::new();
    // A program needs the entries of the host's cgroups in the mount table only to find a limit.
    if limit.is_some() {
        mounts.push(json!({"destination": CGROUPS, "type": "bind", "source": CGROUPS, "options": ["rbind"]}));
    }
    // With `true`, the mount is read-only.
    mounts.push(bind(folder, target, true));
    Ok(mounts)
}

/// Returns the process's cgroup in the hierarchy of `controller`. For cgroup v2, `controller` is
/// empty.
fn find_cgroup<'a>(memberships: &'a str, controller: &str) -> Option<&'a str> {
    let mut rows = memberships
        .lines()
        .filter_map(|line| line.split_once(':')?.1.split_once(':'));
    // A cgroup outside this cgroup namespace has `..` in its path, which would lead out of the
    // folder of files.
    let (_, path) = rows.find(|(name, path)| *name == controller && !path.contains(".."))?;
    Some(path)
}

fn version_1_files(limit: Option<u64>) -> Vec<(&'static str, String)> {
    let limit = limit.unwrap_or(UNLIMITED);
    vec![
        ("memory.limit_in_bytes", limit.to_string()),
        ("memory.usage_in_bytes", "0".to_owned()),
        ("memory.stat", format!("hierarchical_memory_limit {limit}")),
    ]
}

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
