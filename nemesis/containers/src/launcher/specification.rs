//! The `config.json` of a container, as close to Docker's as a node allows.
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

/// Returns the description of the container's first process. `further` are the harness's variables.
pub fn process(
    launch: &Launch,
    root: &Path,
    further: &BTreeMap<String, String>,
) -> Result<Json, String> {
    let own = &launch.service.process;
    let user = ContainerUser::find(root, &own.user, &own.groups)?;

    let mut environment = BTreeMap::from([
        ("HOME".to_owned(), user.home),
        ("HOSTNAME".to_owned(), launch.names.host_name.clone()),
    ]);
    environment.extend(own.environment.clone());
    environment.extend(further.clone());

    let mut arguments = own.arguments.clone();
    if own.init.is_some() {
        arguments.splice(..0, [INIT.to_owned(), "--".to_owned()]);
    }

    // Only ambient capabilities survive the start of a program by an ordinary user. A container
    // with the user's own id needs some to write to the user's files, which belong to root in the
    // user namespace.
    let ambient = own_user::capabilities(launch, user.id);
    let all = Vec::from_iter(
        own.capabilities
            .iter()
            .map(String::as_str)
            .chain(ambient.iter().copied()),
    );

    Ok(json!({
        "args": arguments,
        "env": variable_list(&environment),
        "cwd": own.folder,
        "user": {"uid": user.id, "gid": user.group, "additionalGids": user.groups},
        "capabilities": {"bounding": all, "effective": all, "permitted": all, "inheritable": ambient, "ambient": ambient},
        "rlimits": limits(&own.limits),
    }))
}

pub fn variable_list(variables: &BTreeMap<String, String>) -> Vec<String> {
    variables
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect()
}

/// Returns the resource limits, each capped at what this user may have.
fn limits(wanted: &BTreeMap<String, (u64, u64)>) -> Vec<Json> {
    let mut wanted = wanted.clone();
    wanted
        .entry("nofile".to_owned())
        .or_insert((OPEN_FILES, OPEN_FILES));

    let mut limits = Vec::new();
    for (name, resource) in LIMITS {
        let (Some(&(soft, mut hard)), Ok((own_soft, own_hard))) =
            (wanted.get(name), getrlimit(resource))
        else {
            continue;
        };
        // Find out whether the hard limit can be raised by trying it on this process.
        if hard > own_hard && setrlimit(resource, own_soft, hard).is_err() {
            hard = own_hard;
        }
        let kind = format!("RLIMIT_{}", name.to_uppercase());
        limits.push(json!({"type": kind, "soft": soft.min(hard), "hard": hard}));
    }
    limits
}

/// Returns the whole `config.json`. The container has no network namespace of its own: it stays in
/// its node's.
pub fn container(launch: &Launch, root: &Path, process: &Json, own_mounts: Vec<Json>) -> Json {
    let own = &launch.service.process;
    let mut mounts = kernel_mounts(own.shared_memory);
    mounts.extend(
        own.init
            .iter()
            .map(|init| bind(init, Path::new(INIT), true)),
    );
    mounts.extend(own_mounts);

    // The runtime refuses network sysctls, because the network namespace is the node's. So this
    // process has already set them itself.
    let mut sysctls = own.sysctls.clone();
    sysctls.retain(|name, _| !name.starts_with("net."));

    json!({
        "ociVersion": "1.0.2",
        "root": {"path": root, "readonly": own.is_read_only},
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
