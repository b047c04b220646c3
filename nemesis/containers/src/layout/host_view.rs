//! The files that tests on the host see in place of the sources of bind mounts.
//!
//! Containers never change the user's folders: their writes go to an overlay or a copy in the
//! folder of the run. A user's test that reads such a folder must therefore see the containers'
//! version of it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_nemesis::container_paths::{LAYERS, resolve_within};

use super::storage::{SHARED, SHARED_MOUNTS};
use super::{Launch, RunLayout};
use crate::stack::MountSource;

/// The mounts of a test on the host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HostView {
    /// The source of each bind mount, with the place that has the containers' version of it.
    pub sources: BTreeMap<PathBuf, PathBuf>,
    /// The folders of the run that tests must not see. They may hold copies of the project, which a
    /// test runner would collect.
    pub hidden: BTreeSet<PathBuf>,
    /// The sources that some container can change.
    written: BTreeSet<PathBuf>,
}

impl HostView {
    /// Returns the file that holds the view while the run lasts.
    pub fn file(run: &Path) -> PathBuf {
        run.join(SHARED).join(SHARED_MOUNTS).join("view.json")
    }

    /// Adds the mounts of the container that `launch` describes.
    fn add_container(&mut self, launch: &Launch) {
        // `LAYERS` is the folder with the upper layers of overlays, which hold the changed files.
        self.hidden.insert(launch.node.data.join(LAYERS));

        // The first mount of a launch is its root folder.
        let mut bound: Vec<&Path> = Vec::new();
        for (mount, placed) in launch.service.mounts.iter().zip(&launch.mounts[1..]) {
            // Skip storage that the harness cannot see: a tmpfs, or an overlay that is mounted only
            // for its container.
            let Some(place) = placed.storage.shown_at() else {
                continue;
            };
            match &mount.source {
                MountSource::Bind(source) => {
                    bound.push(&mount.target);
                    let source = resolve_within(Path::new("/"), source);
                    if !mount.is_read_only {
                        self.written.insert(source.clone());
                    }
                    self.sources.insert(source, place.to_owned());
                }
                // Hide a volume inside a bind-mounted project. It holds the project's dependencies,
                // as `/app/node_modules` does.
                MountSource::Volume { .. }
                    if bound.iter().any(|it| mount.target.starts_with(it)) =>
                {
                    self.hidden.insert(place.to_owned());
                }
                _ => {}
            }
        }
    }

    /// Returns the sources that lie within no other.
    pub fn outermost_sources(&self) -> impl Iterator<Item = &Path> {
        let sources = self.sources.keys().map(PathBuf::as_path);
        sources.filter(|source| {
            !source
                .ancestors()
                .skip(1)
                .any(|it| self.sources.contains_key(it))
        })
    }
}

impl RunLayout {
    pub(super) fn complete_host_view(&mut self, run: &Path) {
        let Some(view) = &mut self.host_view else {
            return;
        };
        let shared = run.join(SHARED);
        // `SHARED_MOUNTS` is the folder in which the harness mounts the shared overlays.
        view.hidden
            .extend([LAYERS, SHARED_MOUNTS].map(|name| shared.join(name)));
        for launch in &self.launches {
            view.add_container(launch);
        }

        // A read-only mount of `./static` must not hide what a container writes there through `.`.
        let written = &view.written;
        view.sources.retain(|source, _| {
            written.contains(source) || !written.iter().any(|it| source.starts_with(it))
        });
    }
}
