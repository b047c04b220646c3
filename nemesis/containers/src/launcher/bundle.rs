//! The OCI bundle, which is the folder that a container runtime such as runc gets: the container's
//! root folder and its `config.json`. The *launcher*, the process that starts a node's container,
//! builds the bundle for each start. The bundle is on a tmpfs in the launcher's own mount
//! namespace, so the harness and the other nodes do not see it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use serde_json::Value as Json;
use tribunal_nemesis::container_paths::{LAYERS, below};
use tribunal_nemesis::disk::container::{self, ContainerMount};

use super::cgroup_files;
use super::harness_files::{self, HarnessFiles};
use super::resolver::RESOLV_CONF;
use super::specification::{self, bind, memory};
use crate::disks::{self, overlay};
use crate::layout::{Launch, NodeMount, Storage};
use crate::notes::Note;

const NONE: Option<&str> = None;

/// Docker's defaults: any user can listen on a low port, and can ping.
const USUAL_SYSCTLS: [(&str, &str); 2] = [
    ("net.ipv4.ip_unprivileged_port_start", "0"),
    ("net.ipv4.ping_group_range", "0 65535"),
];

pub struct Bundle {
    pub folder: PathBuf,
    /// The `process` object of the bundle's `config.json`.
    pub process: Json,
}

impl Bundle {
    /// Prepares the node's storage, enters a new mount namespace, collects the container's mounts,
    /// and writes `config.json`.
    pub fn create(launch: &Launch) -> Result<Bundle, String> {
        let folder = launch.node.scratch().join("bundle");
        let failed = |error: io::Error| {
            format!(
                "cannot prepare the container of {}: {error}",
                launch.node.name
            )
        };

        // A membership change empties the node's data folder, including `LAYERS`, the folder with
        // the upper layers of its overlays.
        let is_emptied = !launch.node.data.join(LAYERS).exists();
        disks::create_missing_storage(launch).map_err(failed)?;
        // The harness leaves the note after it has changed the disk, as in a power loss. A mounted
        // overlay does not notice such changes.
        if is_emptied || Note::DiskChanged.exists(&launch.node.data) {
            disks::renew_overlays(launch)?;
            Note::DiskChanged.remove(&launch.node.data);
        }

        enter_own_mounts(&folder).map_err(failed)?;
        set_network_sysctls(launch);
        if let Some(domain) = &launch.service.network.domain {
            set_domain(domain).map_err(failed)?;
        }

        // The libraries for faults, and the folders for Antithesis's SDKs.
        let harness = HarnessFiles::share(launch, &folder).map_err(failed)?;
        let mut mounts = write_standard_files(launch, &folder).map_err(failed)?;
        mounts.extend(harness.mounts);
        let memory_limit = launch.service.process.memory_limit;
        mounts.extend(cgroup_files::write(memory_limit, &folder.join("cgroup")).map_err(failed)?);

        // The first mount of a launch is its root folder.
        let root = source_of(launch, 0, &folder)?;
        for (index, node_mount) in launch.mounts.iter().enumerate().skip(1) {
            mounts.push(match &node_mount.storage {
                // Such a file is already in the root folder, so it needs no mount.
                Storage::InRoot { .. } => continue,
                Storage::Memory(options) => memory(&node_mount.target, options),
                _ => bind(
                    &source_of(launch, index, &folder)?,
                    &node_mount.target,
                    node_mount.is_read_only,
                ),
            });
        }

        let process = specification::process(launch, &root, &harness.environment)?;
        let configuration = specification::container(launch, &root, &process, mounts);
        fs::write(folder.join("config.json"), configuration.to_string()).map_err(failed)?;
        Ok(Bundle { folder, process })
    }
}

/// Enters a new mount namespace, and mounts a tmpfs at `folder`.
fn enter_own_mounts(folder: &Path) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Keep the mounts that follow from spreading to the harness's namespace.
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;
    protect_cgroups();

    fs::create_dir_all(folder)?;
    let tmpfs = Some("tmpfs");
    Ok(mount(
        tmpfs,
        folder,
        tmpfs,
        MsFlags::empty(),
        Some("mode=755"),
    )?)
}

/// Makes the cgroup mounts read-only, so that runc creates no cgroup, which would remain on the
/// host after a SIGKILL. runc does without cgroups where it cannot create them.
fn protect_cgroups() {
    let table = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let is_cgroup =
        |fields: &Vec<&str>| fields.get(2).is_some_and(|kind| kind.starts_with("cgroup"));
    let rows = table.lines().map(|line| line.split(' ').collect());

    let read_only = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    // A user namespace cannot drop these flags of a mount, so a remount must repeat them.
    let locked = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    let flags = read_only | locked;
    for fields in rows.filter(is_cgroup) {
        let _ = mount(NONE, fields[1], NONE, flags, NONE);
    }
}

/// Sets the network sysctls directly. The runtime refuses them, because the network namespace is
/// the node's and not its own.
fn set_network_sysctls(launch: &Launch) {
    let set = |name: &str, value: &str| {
        fs::write(Path::new("/proc/sys").join(name.replace('.', "/")), value)
    };
    for (name, value) in USUAL_SYSCTLS {
        // A failure is ignored, because few programs need these.
        let _ = set(name, value);
    }

    let requested = launch.service.process.sysctls.iter();
    for (name, value) in requested.filter(|(name, _)| name.starts_with("net.")) {
        if let Err(error) = set(name, value) {
            println!("tribunal: the sysctl {name} cannot be set: {error}");
        }
    }
}

/// Sets the domain name, which the container inherits. The runtime could set it only as the host's
/// real root.
fn set_domain(domain: &str) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWUTS)?;
    // SAFETY: the length is that of the name.
    Errno::result(unsafe { libc::setdomainname(domain.as_ptr().cast(), domain.len()) })?;
    Ok(())
}

/// Returns the path that has the files of a mount, and mounts its overlay first if it has one.
fn source_of(launch: &Launch, index: usize, bundle: &Path) -> Result<PathBuf, String> {
    match &launch.mounts[index].storage {
        // The harness has already mounted an overlay that several nodes or the tests use.
        Storage::Overlay {
            mounted_at: Some(shared),
            ..
        } => Ok(shared.clone()),
        Storage::Overlay { lower, upper, .. } => {
            let work = launch.node.scratch().join(format!("work-{index}"));
            let target = bundle.join(format!("overlay-{index}"));
            overlay::mount(lower, upper, &work, &target)?;
            Ok(target)
        }
        other => Ok(other.place().map(Path::to_owned).unwrap_or_default()),
    }
}

/// Writes the files that Docker gives every container, and returns their mounts. Also writes the
/// table of mounts, by which disk faults translate a path in the container to one in the node's
/// data folder.
fn write_standard_files(launch: &Launch, bundle: &Path) -> io::Result<Vec<Json>> {
    let table = container::write_table(&disk_mounts(launch));
    fs::write(below(bundle, Path::new(container::TABLE)), table)?;

    let mut mounts = Vec::new();
    for (name, text) in [
        ("hosts", &*launch.names.hosts_file),
        ("hostname", &format!("{}\n", launch.names.host_name)),
        ("resolv.conf", RESOLV_CONF),
    ] {
        let path = bundle.join(name);
        fs::write(&path, text)?;
        harness_files::set_mode(&path, 0o644)?;
        mounts.push(bind(&path, &Path::new("/etc").join(name), false));
    }

    // Programs look for this file to learn that they run in a container.
    let marker = bundle.join("dockerenv");
    fs::write(&marker, "")?;
    mounts.push(bind(&marker, Path::new("/.dockerenv"), true));
    Ok(mounts)
}

/// Maps each mount of the container to its place on the node's disk, if it has one.
fn disk_mounts(launch: &Launch) -> Vec<ContainerMount> {
    let on_disk = |mount: &NodeMount| {
        let place = mount
            .storage
            .place()
            .filter(|it| it.starts_with(&launch.node.data));
        ContainerMount {
            inside: mount.target.clone(),
            outside: place.map(Path::to_owned),
        }
    };
    let not_on_disk = |inside: &str| ContainerMount {
        inside: inside.into(),
        outside: None,
    };

    let others = [
        "/dev",
        "/proc",
        "/sys",
        "/etc/hosts",
        "/etc/hostname",
        "/etc/resolv.conf",
        harness_files::FOLDER,
    ];
    let others = others.into_iter().map(not_on_disk);
    others.chain(launch.mounts.iter().map(on_disk)).collect()
}
