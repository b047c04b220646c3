//! The keys of a Compose file that a run refuses, and those that have no effect in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use serde_json::Value as Json;

use super::schema::{OtherKeys, Project, Service};

/// Docker's default capabilities, without `MKNOD`: no cgroup would keep a container from using the
/// devices that it creates.
pub const USUAL_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// The capabilities that a file may add. They give no access to anything outside the run.
pub const FURTHER_CAPABILITIES: [&str; 7] = [
    "IPC_LOCK",
    "IPC_OWNER",
    "NET_ADMIN",
    "NET_BROADCAST",
    "SYS_NICE",
    "SYS_PTRACE",
    "SYS_RESOURCE",
];

/// The keys that give a container access to this host, each with a description of what it would
/// get.
const KEYS_FOR_THE_MACHINE: [(&str, &str); 5] = [
    ("privileged", "all of this host"),
    ("devices", "devices of this host"),
    ("device_cgroup_rules", "devices of this host"),
    ("gpus", "devices of this host"),
    ("use_api_socket", "Docker's socket"),
];

/// The keys that Compose has already applied when it prints the project.
const APPLIED_KEYS: [&str; 3] = ["profiles", "env_file", "extends"];

/// The folders that expose this host's kernel.
const KERNEL_FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];
/// The folders that hold the sockets of this host's daemons.
const SOCKET_FOLDERS: [&str; 3] = ["/", "/run", "/var/run"];

/// Returns the name of a capability in upper case, without `CAP_`.
pub fn capability_name(written: &str) -> String {
    written.to_uppercase().trim_start_matches("CAP_").to_owned()
}

/// Returns the reason why a service cannot be part of a run, if it cannot.
pub fn find_obstacle(service: &Service) -> Option<String> {
    for (key, part) in KEYS_FOR_THE_MACHINE {
        if service.others.get(key).is_some_and(is_set) {
            return Some(format!("`{key}` would give it {part}"));
        }
    }
    let resources = service.deploy.others.get("resources");
    if resources
        .and_then(|it| it.pointer("/reservations/devices"))
        .is_some()
    {
        return Some(
            "`deploy.resources.reservations.devices` would give it devices of this host".into(),
        );
    }

    match service.network_mode.as_deref() {
        Some("host") => {
            return Some("`network_mode: host` would put it outside the run's network".into());
        }
        // The modes `service:NAME` and `container:NAME` join the network of another container.
        Some(mode) if mode.contains(':') => {
            return Some(format!(
                "`network_mode: {mode}` shares a network, and each node has its own"
            ));
        }
        _ => {}
    }

    if let Some(platform) = service
        .platform
        .as_deref()
        .filter(|it| !it.starts_with("linux"))
    {
        return Some(format!(
            "its `platform` is {platform}, and only images for Linux can run"
        ));
    }
    if service.others.contains_key("volumes_from") {
        return Some("`volumes_from` is not supported; name the volumes under `volumes`".into());
    }
    if service.others.contains_key("provider") {
        return Some("its `provider` runs it outside of any container".into());
    }
    find_mount_obstacle(service)
}

fn find_mount_obstacle(service: &Service) -> Option<String> {
    for volume in &service.volumes {
        let source = volume.source.as_deref().unwrap_or_default();
        match &*volume.kind {
            "volume" | "tmpfs" => {}
            "bind" => {
                if let Some(what) = describe_machine_part(Path::new(source)) {
                    return Some(format!("it mounts {source}, which is {what}"));
                }
            }
            other => return Some(format!("a mount of the type `{other}` is not supported")),
        }
    }
    None
}

/// Describes the part of this host that a bind mount of `source` would expose, if any.
fn describe_machine_part(source: &Path) -> Option<&'static str> {
    if source.ends_with("docker.sock") {
        return Some("Docker's socket");
    }
    // Compose files mount `/dev/null` to hide a file of the image.
    if source == Path::new("/dev/null") {
        return None;
    }

    let is_kernel_folder = KERNEL_FOLDERS.iter().any(|it| source.starts_with(it));
    let is_socket_folder = SOCKET_FOLDERS.iter().any(|it| source == Path::new(it));
    if is_kernel_folder && !source.starts_with("/dev/shm") || is_socket_folder {
        return Some("a part of this host");
    }

    let kind = fs::metadata(source).ok()?.file_type();
    if kind.is_socket() || kind.is_fifo() {
        return Some("a way out of the run");
    }
    (kind.is_block_device() || kind.is_char_device()).then_some("a device")
}

/// Returns whether a key has a real value. Compose prints some keys although they are empty.
fn is_set(value: &Json) -> bool {
    match value {
        Json::Null | Json::Bool(false) => false,
        Json::Object(fields) => fields.values().any(is_set),
        Json::Array(items) => !items.is_empty(),
        _ => true,
    }
}

/// Returns the keys that have a value, except extensions (`x-`) and those that Compose has applied.
fn set_keys<'a>(prefix: &'a str, keys: &'a OtherKeys) -> impl Iterator<Item = String> + 'a {
    let is_meant = |name: &str| !name.starts_with("x-") && !APPLIED_KEYS.contains(&name);
    let set = keys
        .iter()
        .filter(move |(name, value)| is_meant(name) && is_set(value));
    set.map(move |(name, _)| format!("{prefix}{name}"))
}

/// Lists each key that has no effect in a run, with the services, networks or volumes that use it.
pub fn describe_idle_keys(project: &Project) -> Option<String> {
    let mut places: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (name, service) in &project.services {
        for key in idle_keys_of(service) {
            places.entry(key).or_default().insert(name);
        }
    }

    // Every network is internal, and its addresses are those of the run.
    let is_implied =
        |key: &str| ["networks.internal", "networks.ipam", "networks.driver"].contains(&key);
    for (prefix, resources) in [
        ("networks.", &project.networks),
        ("volumes.", &project.volumes),
    ] {
        for (name, resource) in resources {
            for key in set_keys(prefix, &resource.others).filter(|key| !is_implied(key)) {
                places.entry(key).or_default().insert(name);
            }
        }
    }

    if places.is_empty() {
        return None;
    }
    let describe = |(key, names): (String, BTreeSet<&str>)| {
        format!("{key} ({})", Vec::from_iter(names).join(", "))
    };
    let keys: Vec<String> = places.into_iter().map(describe).collect();
    Some(format!("without effect in a run: {}", keys.join(", ")))
}

fn idle_keys_of(service: &Service) -> Vec<String> {
    let mut keys: Vec<String> = set_keys("", &service.others).collect();
    let mut deploy = service.deploy.others.clone();
    // The memory limit does have an effect. It is not enforced, but programs find it in the
    // container's cgroup files.
    if let Some(shown) = deploy
        .get_mut("resources")
        .and_then(|it| it.pointer_mut("/limits/memory"))
    {
        shown.take();
    }
    keys.extend(set_keys("deploy.", &deploy));
    if let Some(policy) = &service.deploy.restart_policy {
        keys.extend(set_keys("deploy.restart_policy.", &policy.others));
    }
    if let Some(check) = &service.healthcheck {
        keys.extend(set_keys("healthcheck.", &check.others));
    }
    for network in service.networks.values().flatten() {
        keys.extend(set_keys("networks.", &network.others));
    }

    if service
        .restart
        .as_deref()
        .is_some_and(|it| it.contains(':'))
    {
        keys.push("the number in restart".to_owned());
    }
    if service
        .ports
        .iter()
        .any(|port| port.published.is_some() && !port.is_tcp())
    {
        keys.push("published UDP ports".to_owned());
    }

    for name in service.cap_add.iter().map(|it| capability_name(it)) {
        if !USUAL_CAPABILITIES.contains(&&*name) && !FURTHER_CAPABILITIES.contains(&&*name) {
            keys.push(format!("cap_add {name}"));
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn obstacle(service: Json) -> String {
        find_obstacle(&serde_json::from_value(service).unwrap()).unwrap_or_default()
    }

    #[test]
    fn every_way_out_of_a_run_is_refused() {
        let bind =
            |source: &str| json!({"volumes": [{"type": "bind", "source": source, "target": "/a"}]});
        assert!(obstacle(json!({"network_mode": "host"})).contains("outside the run"));
        assert!(obstacle(json!({"privileged": true})).contains("`privileged`"));
        assert!(obstacle(json!({"devices": ["/dev/kvm"]})).contains("`devices`"));
        assert!(obstacle(bind("/home/a/.docker/docker.sock")).contains("Docker's socket"));
        assert!(obstacle(bind("/var/run")).contains("this host"));
        assert!(obstacle(bind("/sys/fs/cgroup")).contains("this host"));

        assert_eq!(obstacle(bind("/dev/null")), "");
        assert_eq!(
            obstacle(json!({"privileged": false, "network_mode": "none"})),
            ""
        );
    }

    #[test]
    fn a_key_without_effect_is_named_once() {
        let project = json!({
            "services": {
                "a": {"cpu_shares": "5", "x-own": 1, "deploy": {"placement": {}}, "cap_add": ["sys_admin", "NET_ADMIN"]},
                "b": {"cpu_shares": "6", "profiles": ["p"], "restart": "always"},
            },
            "networks": {"default": {"name": "n", "ipam": {}}},
            "volumes": {"kept": {"name": "v", "external": true}},
        });
        assert_eq!(
            describe_idle_keys(&serde_json::from_value(project).unwrap()).unwrap(),
            "without effect in a run: cap_add SYS_ADMIN (a), cpu_shares (a, b), volumes.external (kept)"
        );
    }
}
