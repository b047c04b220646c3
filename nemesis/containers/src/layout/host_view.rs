//! The files that tests on the host see in place of the sources of bind mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_nemesis::container_paths::{LAYERS, resolve_within};

use super::storage::{SHARED, SHARED_MOUNTS, shared_overlay};
use super::{Launch, RunLayout, Storage};
use crate::stack::MountSource;

/// A folder with fewer parts, such as `/home/user` or `/var/lib`, is no project.
const PROJECT_DEPTH_MIN: usize = 3;

/// The mounts of a test on the host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HostView {
    /// The source of each bind mount, with the place that has the containers' version of it.
    pub sources: BTreeMap<PathBuf, PathBuf>,
    /// The folders of the run that may have copies of the project, which a test runner would collect.
    pub hidden: BTreeSet<PathBuf>,
    /// The overlays that only give a missing source a place to be mounted on.
    pub parents: Vec<Storage>,
}

impl HostView {
    /// The file that has the view, as long as the run lasts.
    pub fn file(run: &Path) -> PathBuf {
        run.join(SHARED).join(SHARED_MOUNTS).join("view.json")
    }

    fn add_container(&mut self, launch: &Launch) {
        self.hidden.insert(launch.node.data.join(LAYERS));

        // The first mount of a launch is its root folder.
        let mut bound: Vec<&Path> = Vec::new();
        for (mount, placed) in launch.service.mounts.iter().zip(&launch.mounts[1..]) {
            let Some(place) = placed.storage.shown_at() else {
                continue;
            };
            match &mount.source {
                MountSource::Bind(source) => {
                    bound.push(&mount.target);
                    self.sources
                        .insert(resolve_within(Path::new("/"), source), place.to_owned());
                }
                // A volume within a project has its dependencies, as `/app/node_modules` does.
                MountSource::Volume { .. }
                    if bound.iter().any(|it| mount.target.starts_with(it)) =>
                {
                    self.hidden.insert(place.to_owned());
                }
                _ => {}
            }
        }
    }

    /// Docker would create a missing source. Here, it appears in an overlay over the folder above it.
    fn add_parent_of(&mut self, source: &Path, shared: &Path) {
        if source
            .ancestors()
            .skip(1)
            .any(|it| self.sources.contains_key(it))
        {
            return;
        }

        let parent = source.ancestors().find(|it| it.exists()).unwrap_or(source);
        let is_project = parent.iter().count() > PROJECT_DEPTH_MIN
            || crate::stack::compose_file_in(parent).is_some();
        if !is_project {
            self.sources.remove(source);
            return;
        }

        let overlay = shared_overlay(parent, shared);
        self.sources.extend(
            overlay
                .shown_at()
                .map(|place| (parent.to_owned(), place.to_owned())),
        );
        self.parents.push(overlay);
    }
}

impl RunLayout {
    pub(super) fn complete_host_view(&mut self, run: &Path) {
        let Some(view) = &mut self.host_view else {
            return;
        };
        let shared = run.join(SHARED);
        view.hidden
            .extend([LAYERS, SHARED_MOUNTS].map(|name| shared.join(name)));
        for launch in &self.launches {
            view.add_container(launch);
        }

        let missing = Vec::from_iter(view.sources.keys().filter(|it| !it.exists()).cloned());
        for source in missing {
            view.add_parent_of(&source, &shared);
        }
    }
}
