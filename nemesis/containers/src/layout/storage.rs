//! Decides where the volumes and bind mounts of containers keep their files.
//!
//! Storage that only one *lasting* node mounts is part of that node's disk. A lasting node is one
//! that keeps running, unlike a job (`is_once`). Storage that several mount belongs to no disk,
//! because a power loss of one node would take data from the others.
//!
//! A run must not change the user's own files. So a bind mount of a file gets a copy, and one of a
//! folder gets an overlay, which keeps the changes elsewhere.
//!
//! A run has a *host view* if tests on the host are to see the bind mounts as the containers do.
//! The harness then mounts their overlays itself. Otherwise the *launcher*, the process that starts
//! a node's container, mounts those that only its container needs.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_nemesis::container_paths::{LAYERS, below, join};

use super::{Member, RunLayout, RunNode};
use crate::stack::{ContainerService, Mount, MountSource, TextFile};

/// The layer that has the changes to an image.
const ROOT: &str = "root";

/// The folder of a disk that has its volumes.
const VOLUMES: &str = "volumes";

/// The folder that holds the copies of single files. It is removed after the run, because many are
/// secrets.
pub const FILES: &str = "mounted-files";

/// The folder of a run that holds the storage that several nodes mount.
pub const SHARED: &str = "shared";

/// The folder within `SHARED` in which overlays are mounted during the run.
pub const SHARED_MOUNTS: &str = "mounted";

/// A mount of one container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeMount {
    /// The path of the mount in the container.
    pub target: PathBuf,
    /// The storage of the mount's files.
    pub storage: Storage,
    /// True if the container cannot change the files.
    pub is_read_only: bool,
}

/// The location of a mount's files, and their initial content.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Storage {
    /// A plain folder.
    Folder {
        /// The path of the folder.
        path: PathBuf,
        /// The folder begins as a copy of the first of these folders that has files.
        seeds: Vec<PathBuf>,
    },
    /// An overlay over a folder that must not change.
    Overlay {
        /// The folder that must not change.
        lower: PathBuf,
        /// The folder that receives the changes.
        upper: PathBuf,
        /// The path at which the harness mounts the overlay, for several nodes or for tests. If
        /// `None`, the launcher mounts it.
        mounted_at: Option<PathBuf>,
    },
    /// A copy of a file.
    Copy {
        /// The path of the copy.
        path: PathBuf,
        /// The path of the original.
        of: PathBuf,
    },
    /// A file with a given content.
    Text {
        /// The path of the file.
        path: PathBuf,
        /// The content, owner and permissions of the file.
        file: TextFile,
    },
    /// A file with a given content, among the container's own files. It is not a mount, so a
    /// program can rename another file over it.
    InRoot {
        /// The path of the file.
        path: PathBuf,
        /// The content, owner and permissions of the file.
        file: TextFile,
    },
    /// A tmpfs with these options.
    Memory(Vec<String>),
}

/// The nodes that mount the same volume or folder, each with its mount.
struct Sharers<'a>(Vec<(&'a RunNode, &'a Mount)>);

impl Storage {
    /// Returns the path at which the harness sees all the files, if there is one.
    pub(super) fn shown_at(&self) -> Option<&Path> {
        match self {
            Storage::Overlay { mounted_at, .. } => mounted_at.as_deref(),
            other => other.place(),
        }
    }

    /// Returns the path that receives the changes, or `None` for a tmpfs.
    pub fn place(&self) -> Option<&Path> {
        match self {
            Storage::Folder { path, .. }
            | Storage::Copy { path, .. }
            | Storage::Text { path, .. }
            | Storage::InRoot { path, .. } => Some(path),
            Storage::Overlay { upper, .. } => Some(upper),
            Storage::Memory(_) => None,
        }
    }
}

impl RunLayout {
    /// Chooses the storage for each mount of a container, beginning with its root folder.
    pub(super) fn place_mounts(
        &mut self,
        node: &RunNode,
        service: &ContainerService,
        members: &[Member<'_>],
        run: &Path,
    ) -> Vec<NodeMount> {
        let root = Storage::Overlay {
            lower: service.image.root.clone(),
            upper: node.data.join(LAYERS).join(ROOT),
            mounted_at: None,
        };
        let mut mounts = vec![NodeMount {
            target: "/".into(),
            storage: root,
            is_read_only: service.process.is_read_only,
        }];

        let shared = run.join(SHARED);
        for mount in &service.mounts {
            let sharers = Sharers::of(node, mount, members);
            let storage = match &mount.source {
                // Compose copies a config into the container, and does not mount it.
                MountSource::Config(file) if is_in_root(mount, service) => Storage::InRoot {
                    path: below(&node.data.join(LAYERS).join(ROOT), &mount.target),
                    file: file.clone(),
                },
                _ => choose_storage(node, mount, &sharers, &shared, self.host_view.is_some()),
            };
            if storage.shown_at().is_some_and(|it| it.starts_with(&shared))
                && !self.shared.contains(&storage)
            {
                self.add_shared(&storage, mount, &sharers);
            }

            mounts.push(NodeMount {
                target: mount.target.clone(),
                storage,
                is_read_only: mount.is_read_only,
            });
        }
        mounts
    }

    fn add_shared(&mut self, storage: &Storage, mount: &Mount, sharers: &Sharers<'_>) {
        self.shared.push(storage.clone());
        // Record the volumes that a lasting node shares and writes. `tribunal crashes` refuses such
        // a volume, because it cannot restore the volume to its state at a crash.
        if let MountSource::Volume {
            name: Some(name), ..
        } = &mount.source
            && sharers.writers().any(|node| !node.is_once)
        {
            self.written_shared_volumes.push(name.clone());
        }
    }
}

impl<'a> Sharers<'a> {
    fn of(node: &'a RunNode, mount: &'a Mount, members: &[Member<'a>]) -> Sharers<'a> {
        // An anonymous volume is never shared.
        if matches!(mount.source, MountSource::Volume { name: None, .. }) {
            return Sharers(vec![(node, mount)]);
        }

        let mut sharers = Vec::new();
        for member in members {
            let mounts = member.service.into_iter().flat_map(|it| &it.mounts);
            let same = mounts.filter(|other| is_same_source(&mount.source, &other.source));
            sharers.extend(same.map(|other| (member.node, other)));
        }
        Sharers(sharers)
    }

    fn writers(&self) -> impl Iterator<Item = &'a RunNode> {
        self.0
            .iter()
            .filter(|(_, mount)| !mount.is_read_only)
            .map(|(node, _)| *node)
    }

    /// Returns the node whose disk has the storage, with its mount: the lasting node among the
    /// sharers, if there is exactly one.
    fn owner(&self) -> Option<(&'a RunNode, &'a Mount)> {
        let mut lasting = self.0.clone();
        lasting.retain(|(node, _)| !node.is_once);
        // A database keeps its folder on its disk, even if another service mounts the whole project.
        if lasting
            .iter()
            .any(|(_, mount)| !mount.is_implied && !mount.is_read_only)
        {
            lasting.retain(|(_, mount)| !mount.is_implied);
        }

        let first = *lasting.first()?;
        lasting
            .iter()
            .all(|(node, _)| *node == first.0)
            .then_some(first)
    }

    fn has_implied_mount(&self) -> bool {
        self.0.iter().any(|(_, mount)| mount.is_implied)
    }

    /// Returns the folders from which the storage may get its initial files.
    fn seeds(&self) -> Vec<PathBuf> {
        let seed_of = |(_, mount): &(&RunNode, &Mount)| match &mount.source {
            MountSource::Volume { seed, .. } => seed.clone(),
            MountSource::Bind(source) => Some(source.clone()),
            MountSource::Text(_) | MountSource::Config(_) | MountSource::Memory(_) => None,
        };
        self.0.iter().filter_map(seed_of).collect()
    }
}

fn is_same_source(one: &MountSource, other: &MountSource) -> bool {
    match (one, other) {
        (MountSource::Volume { name, .. }, MountSource::Volume { name: other, .. }) => {
            name == other
        }
        (MountSource::Bind(source), MountSource::Bind(other)) => source == other,
        _ => false,
    }
}

/// Chooses the storage of one mount. `shared` is the run's folder for storage that is on no disk.
///
/// | source | storage |
/// |---|---|
/// | a tmpfs | memory |
/// | a secret or a config | a file in the node's scratch folder |
/// | a volume | a folder |
/// | a user's file | a copy |
/// | a user's empty folder | a folder |
/// | a user's folder within another mount, with one owner | one overlay for all, on its disk |
/// | a user's folder that several mount, and some write | one overlay for all |
/// | a user's folder that none writes, with a host view | one overlay for all |
/// | any other folder of the user's | an overlay on this node's disk |
fn choose_storage(
    node: &RunNode,
    mount: &Mount,
    sharers: &Sharers<'_>,
    shared: &Path,
    has_host_view: bool,
) -> Storage {
    let is_written = sharers.writers().next().is_some();
    let name_by_target = flat_name(&mount.target);
    // The disk of the storage's only lasting node, or else the shared folder.
    let home = sharers.owner().map_or(shared, |(owner, _)| &owner.data);

    match &mount.source {
        MountSource::Memory(options) => Storage::Memory(options.clone()),
        MountSource::Text(file) | MountSource::Config(file) => Storage::Text {
            path: node.scratch().join(FILES).join(name_by_target),
            file: file.clone(),
        },
        MountSource::Volume { name, part, .. } => {
            let path = match name {
                Some(name) => home.join(VOLUMES).join(name),
                None => node.data.join(VOLUMES).join(name_by_target),
            };
            Storage::Folder {
                path: join(&path, part),
                // `part` is the `subpath` that is mounted. Only a whole volume is filled from an
                // image.
                seeds: if part.as_os_str().is_empty() {
                    sharers.seeds()
                } else {
                    Vec::new()
                },
            }
        }
        MountSource::Bind(source) if source.is_file() => {
            // The copy goes to a disk if containers write it, to the shared folder if tests on the
            // host must see it, and otherwise to the node's scratch folder.
            let folder = if is_written {
                home.to_owned()
            } else if has_host_view {
                shared.to_owned()
            } else {
                node.scratch()
            };
            Storage::Copy {
                path: folder.join(FILES).join(shared_name(source)),
                of: source.clone(),
            }
        }
        // An empty or missing source becomes a plain folder. Any other folder gets an overlay.
        MountSource::Bind(source) if !has_entries(source) => Storage::Folder {
            path: home.join(VOLUMES).join(shared_name(source)),
            seeds: sharers.seeds(),
        },
        MountSource::Bind(source)
            if sharers.has_implied_mount()
                && let Some((owner, owners_mount)) = sharers.owner() =>
        {
            Storage::Overlay {
                lower: source.clone(),
                upper: owner
                    .data
                    .join(LAYERS)
                    .join(flat_name(&owners_mount.target)),
                mounted_at: Some(shared_mount_point(source, shared)),
            }
        }
        // Containers that share a written folder must see each other's changes, so they need the
        // same overlay.
        MountSource::Bind(source) if is_written && sharers.0.len() > 1 => {
            shared_overlay(source, shared)
        }
        // A folder that no container writes gets one overlay for the containers and the tests.
        MountSource::Bind(source) if !is_written && has_host_view => shared_overlay(source, shared),
        MountSource::Bind(source) => Storage::Overlay {
            lower: source.clone(),
            upper: node.data.join(LAYERS).join(name_by_target),
            mounted_at: if has_host_view {
                Some(shared_mount_point(source, shared))
            } else {
                None
            },
        },
    }
}

fn shared_overlay(source: &Path, shared: &Path) -> Storage {
    Storage::Overlay {
        lower: source.to_owned(),
        upper: shared.join(LAYERS).join(shared_name(source)),
        mounted_at: Some(shared_mount_point(source, shared)),
    }
}

fn shared_mount_point(source: &Path, shared: &Path) -> PathBuf {
    shared.join(SHARED_MOUNTS).join(shared_name(source))
}

/// Returns whether a mount lies in the root folder, and not within another mount.
fn is_in_root(mount: &Mount, service: &ContainerService) -> bool {
    let mut others = service
        .mounts
        .iter()
        .filter(|other| other.target != mount.target);
    !others.any(|other| mount.target.starts_with(&other.target))
}

/// Returns whether a folder has entries. A folder that cannot be read is assumed to have some.
pub fn has_entries(folder: &Path) -> bool {
    match folder.read_dir() {
        Ok(mut entries) => entries.next().is_some(),
        Err(_) => folder.exists(),
    }
}

/// Flattens a path into one name, which no volume can have: `/var/lib/db` is `@var@lib@db`.
fn flat_name(path: &Path) -> String {
    path.to_string_lossy().replace('/', "@")
}

/// Returns a unique name for a path of this host, which can be too long to flatten.
fn shared_name(source: &Path) -> String {
    let last = source.file_name().unwrap_or_default().to_string_lossy();
    format!(
        "{last:.40}@{:.8}",
        crate::short_hash(&source.to_string_lossy())
    )
}
