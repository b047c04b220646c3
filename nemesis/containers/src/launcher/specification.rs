//! Builds the `config.json` from which an OCI runtime, such as runc, starts the container of a
//! node.
//!
//! Images expect Docker, so the mounts, the hidden paths and the limits are Docker's wherever that
//! is possible without root. The input is a `Launch`, whose `service.process` holds what the image
//! and the Compose file declare. `container` returns the whole file, and the other functions its
//! parts.
//!
//! Source: the OCI Runtime Specification, github.com/opencontainers/runtime-spec, `config.md` and
//! `config-linux.md`.

use std::collections::BTreeMap;
use std::path::Path;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde_json::{Value as Json, json};

use super::user::ContainerUser;
use crate::disks::own_user;
use crate::layout::Launch;

/// The path in the container of the program for `init: true`.
const INIT: &str = "/sbin/docker-init";

/// The parts of `/proc` and `/sys` that Docker hides, because they belong to the whole host.
const MASKED_PATHS: [&str; 9] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/sys/firmware",
];
/// The parts of `/proc` that Docker makes read-only.
const READ_ONLY_PATHS: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];

/// The resource limits, by their names under `ulimits` in a Compose file.
const LIMITS: [(&str, Resource); 15] = [
    ("as", Resource::RLIMIT_AS),
    ("core", Resource::RLIMIT_CORE),
    ("cpu", Resource::RLIMIT_CPU),
    ("data", Resource::RLIMIT_DATA),
    ("fsize", Resource::RLIMIT_FSIZE),
    ("locks", Resource::RLIMIT_LOCKS),
    ("memlock", Resource::RLIMIT_MEMLOCK),
    ("msgqueue", Resource::RLIMIT_MSGQUEUE),
    ("nice", Resource::RLIMIT_NICE),
    ("nofile", Resource::RLIMIT_NOFILE),
    ("nproc", Resource::RLIMIT_NPROC),
    ("rss", Resource::RLIMIT_RSS),
    ("rtprio", Resource::RLIMIT_RTPRIO),
    ("sigpending", Resource::RLIMIT_SIGPENDING),
    ("stack", Resource::RLIMIT_STACK),
];

/// Docker's usual limit on open files.
const OPEN_FILES: u64 = 1 << 20;

/// Returns a bind mount, which shows the host's path `source` at `target` in the container.
pub fn bind(source: &Path, target: &Path, is_read_only: bool) -> Json {
    let access = if is_read_only { "ro" } else { "rw" };
    json!({"destination": target, "type": "bind", "source": source, "options": ["bind", access]})
}

/// Returns the mount of a tmpfs. `options` come after Docker's defaults, and override them.
pub fn memory(target: &Path, options: &[String]) -> Json {
    let all = ["noexec", "nosuid", "nodev"]
        .into_iter()
        .chain(options.iter().map(String::as_str));
    json!({"destination": target, "type": "tmpfs", "source": "tmpfs", "options": Vec::from_iter(all)})
}

/// Returns the description of the container's first process. The harness's environment variables
/// override those of the service.
pub fn process(
    launch: &Launch,
    root: &Path,
    harness_variables: &BTreeMap<String, String>,
) -> Result<Json, String> {
    let declared = &launch.service.process;
    let user = ContainerUser::find(root, &declared.user, &declared.groups)?;

    let mut environment = BTreeMap::from([
        ("HOME".to_owned(), user.home),
        ("HOSTNAME".to_owned(), launch.names.host_name.clone()),
    ]);
    environment.extend(declared.environment.clone());
    environment.extend(harness_variables.clone());

    let mut arguments = declared.arguments.clone();
    if declared.init.is_some() {
        arguments.splice(..0, [INIT.to_owned(), "--".to_owned()]);
    }

    // A container may run with the id of the user who runs Tribunal, in order to write to that
    // user's files. But inside the user namespace, these files belong to root. So such a container
    // needs extra capabilities. They must be *ambient*, because all others are lost when a user
    // other than root starts a program.
    let ambient = own_user::capabilities(launch, user.id);
    let capabilities = Vec::from_iter(
        declared
            .capabilities
            .iter()
            .map(String::as_str)
            .chain(ambient.iter().copied()),
    );

    Ok(json!({
        "args": arguments,
        "env": variable_list(&environment),
        "cwd": declared.folder,
        "user": {"uid": user.id, "gid": user.group, "additionalGids": user.groups},
        "capabilities": {"bounding": capabilities, "effective": capabilities, "permitted": capabilities, "inheritable": ambient, "ambient": ambient},
        "rlimits": limits(&declared.limits),
    }))
}

/// Returns environment variables in the form `NAME=value`.
pub fn variable_list(variables: &BTreeMap<String, String>) -> Vec<String> {
    variables
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect()
}

/// Returns the resource limits, each capped at what this user may have. `wanted` has a soft and a
/// hard limit for each name.
fn limits(wanted: &BTreeMap<String, (u64, u64)>) -> Vec<Json> {
    let mut wanted = wanted.clone();
    wanted
        .entry("nofile".to_owned())
        .or_insert((OPEN_FILES, OPEN_FILES));

    let mut limits = Vec::new();
    for (name, resource) in LIMITS {
        let (Some(&(soft, mut hard)), Ok((current_soft, current_hard))) =
            (wanted.get(name), getrlimit(resource))
        else {
            continue;
        };
        // Find out whether the hard limit can be raised by trying it on this process.
        if hard > current_hard && setrlimit(resource, current_soft, hard).is_err() {
            hard = current_hard;
        }
        let kind = format!("RLIMIT_{}", name.to_uppercase());
        limits.push(json!({"type": kind, "soft": soft.min(hard), "hard": hard}));
    }
    limits
}

/// Returns the whole `config.json`. The container has no network namespace of its own: it stays in
/// its node's.
pub fn container(launch: &Launch, root: &Path, process: &Json, extra_mounts: Vec<Json>) -> Json {
    let declared = &launch.service.process;
    let mut mounts = kernel_mounts(declared.shared_memory);
    mounts.extend(
        declared
            .init
            .iter()
            .map(|init| bind(init, Path::new(INIT), true)),
    );
    mounts.extend(extra_mounts);

    // The runtime refuses network sysctls for a container without its own network namespace.
    // `bundle.rs` sets those directly, in the node's namespace.
    let mut sysctls = declared.sysctls.clone();
    sysctls.retain(|name, _| !name.starts_with("net."));

    json!({
        "ociVersion": "1.0.2",
        "root": {"path": root, "readonly": declared.is_read_only},
        "hostname": launch.names.host_name,
        "process": process,
        "mounts": mounts,
        "linux": {
            "namespaces": (["pid", "mount", "ipc", "uts"].map(|kind| json!({"type": kind}))),
            "maskedPaths": MASKED_PATHS,
            "readonlyPaths": READ_ONLY_PATHS,
            "sysctl": sysctls,
        },
    })
}

/// Returns the file systems that every container has. `shared_memory` is the size of `/dev/shm`.
fn kernel_mounts(shared_memory: u64) -> Vec<Json> {
    let shared_memory = format!("nosuid,noexec,nodev,mode=1777,size={shared_memory}");
    let table = [
        ("/proc", "proc", "nosuid,noexec,nodev"),
        ("/dev", "tmpfs", "nosuid,strictatime,mode=755,size=65536k"),
        (
            "/dev/pts",
            "devpts",
            "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620",
        ),
        ("/dev/shm", "tmpfs", &shared_memory),
        ("/dev/mqueue", "mqueue", "nosuid,noexec,nodev"),
        ("/sys", "sysfs", "nosuid,noexec,nodev,ro"),
    ];

    let describe = |(target, kind, options): (&str, &str, &str)| {
        let options = Vec::from_iter(options.split(','));
        json!({"destination": target, "type": kind, "source": kind, "options": options})
    };
    table.map(describe).into()
}
