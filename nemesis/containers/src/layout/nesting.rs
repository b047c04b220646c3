//! Lets bind mounts share their changes if the source of one lies within that of another.
//!
//! Say that `app` mounts `.` at `/app`, and `db` mounts `./data`. In Docker, both see the same files
//! in `data`. Here, each source has a storage of its own. So `app` also gets an *implied* mount of
//! `./data` at `/app/data`. The storage of `./data` can then still be a part of `db`'s disk.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tribunal_nemesis::container_paths::resolve_within;

use crate::stack::{ContainerService, ContainerStack, Mount, MountSource};

/// Returns the stack with all implied mounts.
pub(super) fn with_implied_mounts(stack: &ContainerStack) -> ContainerStack {
    let mut stack = stack.clone();
    // A link can give a source a second name.
    for mount in stack.services.iter_mut().flat_map(|it| &mut it.mounts) {
        if let MountSource::Bind(source) = &mut mount.source {
            *source = resolve_within(Path::new("/"), source);
        }
    }

    let sources = changeable_sources(&stack);
    for service in &mut stack.services {
        let implied = implied_mounts(service, &sources);
        service.mounts.extend(implied);
        // Each mount must come after the one that contains it.
        service
            .mounts
            .sort_by(|one, other| one.target.cmp(&other.target));
    }
    stack
}

fn binds(service: &ContainerService) -> impl Iterator<Item = (&PathBuf, &Mount)> {
    service
        .mounts
        .iter()
        .filter_map(|mount| match &mount.source {
            MountSource::Bind(source) => Some((source, mount)),
            _ => None,
        })
}

/// Returns the sources of bind mounts that some container can write, directly or from above.
fn changeable_sources(stack: &ContainerStack) -> BTreeSet<PathBuf> {
    let all = || stack.services.iter().flat_map(binds);
    let is_changeable = |source: &&PathBuf| {
        all().any(|(outer, mount)| !mount.is_read_only && source.starts_with(outer))
    };
    all()
        .map(|(source, _)| source)
        .filter(is_changeable)
        .cloned()
        .collect()
}

fn implied_mounts(service: &ContainerService, sources: &BTreeSet<PathBuf>) -> Vec<Mount> {
    let mut implied = Vec::new();
    for (outer_source, outer) in binds(service) {
        for source in sources.iter().filter(|it| *it != outer_source) {
            let Ok(inner) = source.strip_prefix(outer_source) else {
                continue;
            };

            // Another mount may cover the place, as a volume at `/app/node_modules` does.
            let target = outer.target.join(inner);
            if mount_around(&service.mounts, &target) == Some(outer) {
                implied.push(Mount {
                    target,
                    source: MountSource::Bind(source.clone()),
                    is_read_only: outer.is_read_only,
                    is_implied: true,
                });
            }
        }
    }
    implied
}

/// Returns the innermost mount at or above a path in a container.
fn mount_around<'a>(mounts: &'a [Mount], path: &Path) -> Option<&'a Mount> {
    let around = mounts.iter().filter(|it| path.starts_with(&it.target));
    around.max_by_key(|it| &it.target)
}
