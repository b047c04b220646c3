//! A *stack*: the services of a Compose file, with everything that their images add. Nothing here
//! depends on a run.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tribunal_nemesis::container_paths::{below, resolve_within};

/// The names under which Compose looks for its file, in order of preference.
pub const FILE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

/// The folder of an image that has the test templates for Antithesis.
pub const TEMPLATES: &str = "/opt/antithesis/test/v1";

/// The inputs from which a stack is resolved, apart from the state of Docker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackRequest {
    /// The Compose files. Later ones override earlier ones.
    pub files: Vec<PathBuf>,
    /// The variables for Compose.
    pub variables: BTreeMap<String, String>,
    /// The variables that only the command line names, and that may therefore be misspelt.
    pub undeclared: Vec<String>,
    /// The services that are left out.
    pub without: Vec<String>,
}

/// A Compose project that is ready to run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ContainerStack {
    /// The name of the project.
    pub project: String,
    /// The services, in the order of their names.
    pub services: Vec<ContainerService>,
    /// The OCI runtime.
    pub runtime: PathBuf,
    /// The variables of the request that feed a secret.
    pub secret_variables: Vec<String>,
}

/// A service of a Compose file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ContainerService {
    /// The service's name in reports and flags. It rarely differs from the name in the file.
    pub name: String,
    /// The service's name in the Compose file.
    pub compose_name: String,
    /// The image that the service runs.
    pub image: Image,
    /// The number of containers.
    pub replicas: u8,
    /// The first process of each container.
    pub process: ContainerProcess,
    /// The signal that shuts a container down.
    pub stop_signal: i32,
    /// The policy for restarting a container that has ended by itself.
    pub restart: Restart,
    /// The sign that a container is ready.
    pub readiness: Readiness,
    /// The TCP ports that the file or the image names, those of the file first.
    pub ports: Vec<u16>,
    /// The services that start before this one, by name, each with the state to wait for.
    pub depends_on: BTreeMap<String, Condition>,
    /// The service's names, networks and published ports.
    pub network: ServiceNetwork,
    /// The service's volumes, bind mounts, secrets and so on.
    pub mounts: Vec<Mount>,
}

/// An image, and its files in the cache.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The image's name in Docker.
    pub name: String,
    /// The image's id, such as `sha256:…`.
    pub id: String,
    /// The folder with the image's files.
    pub root: PathBuf,
    /// The minor version of the image's glibc, if it has one.
    pub glibc: Option<u32>,
}

/// The first process of a container. Commands that run in the container later get the same
/// settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ContainerProcess {
    /// The entry point, and then the command.
    pub arguments: Vec<String>,
    /// The files of the programs that the entry point and the command name, if the image has them.
    pub programs: Vec<PathBuf>,
    /// The environment variables.
    pub environment: BTreeMap<String, String>,
    /// The user: a name or a number, optionally with a colon and a group. Empty for root.
    pub user: String,
    /// The supplementary groups.
    pub groups: Vec<String>,
    /// The working folder.
    pub folder: String,
    /// The program that starts the process and reaps orphans, with `init: true`.
    pub init: Option<PathBuf>,
    /// The capabilities, such as `CAP_CHOWN`.
    pub capabilities: Vec<String>,
    /// The soft and hard resource limits by their names, such as `nofile`.
    pub limits: BTreeMap<String, (u64, u64)>,
    /// The kernel settings, by name.
    pub sysctls: BTreeMap<String, String>,
    /// True if standard input stays open.
    pub has_input: bool,
    /// True if the process cannot change the files of its image.
    pub is_read_only: bool,
    /// The size of `/dev/shm` in bytes.
    pub shared_memory: u64,
    /// The memory limit in bytes. The container sees it, but it is not enforced.
    pub memory_limit: Option<u64>,
}

/// The policy for restarting a container that has ended by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restart {
    /// Never.
    #[default]
    Never,
    /// After every exit except one with code 0.
    OnFailure,
    /// After every exit.
    Always,
}

/// The sign that a container is ready.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Readiness {
    /// The container's health check passes.
    Health {
        /// The command of the health check.
        command: Vec<String>,
        /// The times at which Docker would run the check.
        times: HealthTimes,
        /// The time limit of one check.
        timeout: Duration,
        /// The time after which Docker would call a new container unhealthy.
        patience: Duration,
    },
    /// The container listens on one of its ports.
    Listens,
    /// The container listens on one of its ports, or stays up for this time. Only its image names
    /// the ports, so it may be a worker that opens none.
    MayListen(Duration),
    /// The container's process stays up.
    #[default]
    StaysUp,
}

/// The times at which Docker checks the health of a new container.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct HealthTimes {
    /// The pause before each check, also before the first one.
    pub interval: Duration,
    /// The time after the start in which `start_interval` replaces `interval`.
    pub start_period: Duration,
    /// The pause before each check during `start_period`.
    pub start_interval: Duration,
}

impl HealthTimes {
    /// Returns the pause before the next check of a container of this age (`monitor` in Moby's
    /// `health.go`).
    pub fn pause_at(self, age: Duration) -> Duration {
        if age >= self.start_period {
            return self.interval;
        }
        self.start_interval.min(self.start_period - age)
    }
}

/// The state of a dependency for which a service waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The dependency is running.
    #[serde(rename = "service_started")]
    Started,
    /// The dependency is ready.
    #[serde(rename = "service_healthy")]
    Healthy,
    /// The dependency has exited with 0.
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

/// The names, networks and published ports of a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceNetwork {
    /// `hostname` in the file.
    pub host_name: Option<String>,
    /// `domainname` in the file.
    pub domain: Option<String>,
    /// `container_name` in the file.
    pub container_name: Option<String>,
    /// The service's networks, by the names that Docker would give them.
    pub attachments: BTreeMap<String, Attachment>,
    /// The aliases that only this service has for other services, each with that service's name in
    /// the file.
    pub links: BTreeMap<String, String>,
    /// The lines that the service adds to `/etc/hosts`.
    pub extra_hosts: Vec<(IpAddr, String)>,
    /// The names in `/etc/hosts` for `host-gateway`.
    pub gateway_names: Vec<String>,
    /// The TCP ports that are also reachable at `localhost`.
    pub published: Vec<PublishedPort>,
}

/// The attachment of a service to one network.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Attachment {
    /// The service's further names in the network.
    pub aliases: Vec<String>,
    /// The fixed address that the file gives the service in the network.
    pub address: Option<Ipv4Addr>,
}

/// A port of a container that tests reach at `localhost`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The ports at `localhost`. Each replica takes the next one.
    pub outside: RangeInclusive<u16>,
    /// The port in the container.
    pub inside: u16,
}

/// A volume, file or folder that a container sees at a path.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mount {
    /// The path in the container, with the image's symbolic links resolved.
    pub target: PathBuf,
    /// The source of the files.
    pub source: MountSource,
    /// True if the container cannot change the files.
    pub is_read_only: bool,
    /// True if the Compose file does not have this mount. It shows the source of another bind mount
    /// at its place within one of this container's.
    pub is_implied: bool,
}

/// The kinds of [`Mount`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum MountSource {
    /// A volume.
    Volume {
        /// The name of the volume. Without a name, each container has its own volume.
        name: Option<String>,
        /// The folder within the volume that is mounted.
        part: PathBuf,
        /// The folder of the image that supplies the volume's initial files, if any.
        seed: Option<PathBuf>,
    },
    /// A file or folder of the user's.
    Bind(PathBuf),
    /// A secret whose content is in a variable.
    Text(TextFile),
    /// A config whose content is in the file or in a variable. Compose copies it into the container.
    Config(TextFile),
    /// A tmpfs with these options.
    Memory(Vec<String>),
}

/// A small file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TextFile {
    /// The content of the file.
    pub text: String,
    /// The permission bits.
    pub mode: u32,
    /// The ids of the owning user and group.
    pub owner: (u32, u32),
}

/// The images in the cache.
#[derive(Clone, Debug, Default, Serialize)]
pub struct CacheListing {
    /// The folder of the cache.
    pub folder: PathBuf,
    /// The size limit of the cache.
    pub limit_bytes: u64,
    /// The images, most recently used first.
    pub images: Vec<CachedImage>,
}

/// An image in the cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CachedImage {
    /// The name under which the image was unpacked.
    pub name: String,
    /// The image's id at that time.
    pub id: String,
    /// The total size of the image's files.
    pub bytes: u64,
    /// The minor version of the image's glibc, if it has one.
    pub glibc: Option<u32>,
}

/// Returns whether the name of a service suggests that it consumes a queue. Only programs written
/// for 0.3.0 use this.
#[doc(hidden)] // only for programs of earlier releases
pub fn is_named_as_worker(name: &str) -> bool {
    ["worker", "consumer", "sidekiq"]
        .iter()
        .any(|word| name.contains(word))
}

/// Returns whether a path has the extension of a Compose file.
pub fn is_compose_file(path: &Path) -> bool {
    path.extension()
        .is_some_and(|it| it == "yaml" || it == "yml")
}

/// Returns the Compose file in a folder, if there is one.
pub fn compose_file_in(folder: &Path) -> Option<PathBuf> {
    let paths = FILE_NAMES.map(|name| folder.join(name));
    paths.into_iter().find(|path| path.is_file())
}

impl ContainerStack {
    /// Returns the service that has this name in reports.
    pub fn service(&self, name: &str) -> Option<&ContainerService> {
        self.services.iter().find(|it| it.name == name)
    }

    /// Returns whether another service waits until the service `name` has exited.
    pub fn is_awaited_job(&self, name: &str) -> bool {
        let waits =
            |other: &ContainerService| other.depends_on.get(name) == Some(&Condition::Completed);
        self.services.iter().any(waits)
    }

    /// Returns whether any image has test templates for Antithesis.
    pub fn has_templates(&self) -> bool {
        self.services
            .iter()
            .any(|it| it.image.templates().is_some())
    }
}

impl Image {
    /// Returns the folder of the image's test templates, if it has any.
    pub fn templates(&self) -> Option<PathBuf> {
        let folder = self.file(Path::new(TEMPLATES));
        let mut entries = folder.read_dir().ok()?;
        entries.next().map(|_| folder)
    }

    /// Returns the path in the cache of the file that a container sees at `inside`.
    pub fn file(&self, inside: &Path) -> PathBuf {
        below(&self.root, &resolve_within(&self.root, inside))
    }

    /// Returns the reason why the image's programs cannot load a library of the harness, if they
    /// cannot.
    pub fn why_no_preload(&self, library: &[u8]) -> Option<String> {
        let needed = newest_glibc(library).unwrap_or(0);
        match self.glibc {
            None => Some(format!("the image {} has musl, or no C library", self.name)),
            Some(own) if own < needed => Some(format!(
                "the image {} has glibc 2.{own}, and the library needs 2.{needed}",
                self.name
            )),
            Some(_) => None,
        }
    }
}

/// Returns the highest minor version among the symbol versions of a library, such as `GLIBC_2.34`.
pub(crate) fn newest_glibc(library: &[u8]) -> Option<u32> {
    const PREFIX: &[u8] = b"GLIBC_2.";
    let minor_at = |place: usize| {
        let rest = &library[place + PREFIX.len()..];
        let digits = rest.iter().take_while(|it| it.is_ascii_digit()).count();
        str::from_utf8(&rest[..digits]).ok()?.parse().ok()
    };
    memchr::memmem::find_iter(library, PREFIX)
        .filter_map(minor_at)
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_loads_only_with_a_glibc_that_is_as_new() {
        let library = b"\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.4\0";
        let why_not = |glibc| {
            let name = "base".to_owned();
            Image {
                name,
                glibc,
                ..Image::default()
            }
            .why_no_preload(library)
        };

        assert_eq!(why_not(Some(34)), None);
        assert!(why_not(Some(31)).unwrap().contains("needs 2.34"));
        assert!(why_not(None).unwrap().contains("musl"));
    }
}
