//! The services of a Compose file, with all that their images add. Nothing here depends on a run.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tribunal_nemesis::container_paths::{below, resolve_within};

/// The names under which Compose looks for its file, in its order.
pub const FILE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

/// The folder of an image that has the test templates for Antithesis.
pub const TEMPLATES: &str = "/opt/antithesis/test/v1";

/// All that a stack depends on, apart from the state of Docker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackRequest {
    /// The Compose files. Later ones override earlier ones.
    pub files: Vec<PathBuf>,
    /// The variables for Compose.
    pub variables: BTreeMap<String, String>,
    /// Those of them that only the command line has named, so that they may be misspelt.
    pub undeclared: Vec<String>,
    /// The services that are left out.
    pub without: Vec<String>,
}

/// A project of Compose that is ready to run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ContainerStack {
    /// The name of the project.
    pub project: String,
    /// Its services, by their names.
    pub services: Vec<ContainerService>,
    /// The OCI runtime.
    pub runtime: PathBuf,
}

/// A service of a Compose file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ContainerService {
    /// Its name in reports and flags. Few differ from that in the file.
    pub name: String,
    /// Its name in the file.
    pub compose_name: String,
    /// Its image.
    pub image: Image,
    /// Its number of containers.
    pub replicas: u8,
    /// Its first process.
    pub process: ContainerProcess,
    /// The signal that shuts it down.
    pub stop_signal: i32,
    /// When it is started again after it has ended by itself.
    pub restart: Restart,
    /// The sign that it serves.
    pub readiness: Readiness,
    /// The TCP ports that its file or its image names; those of the file first.
    pub ports: Vec<u16>,
    /// The services that start before it, by their names.
    pub depends_on: BTreeMap<String, Condition>,
    /// Its place in the networks.
    pub network: ServiceNetwork,
    /// Its volumes, bind mounts, secrets and so on.
    pub mounts: Vec<Mount>,
}

/// An image, and its files in the cache.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// Its name for Docker.
    pub name: String,
    /// Its id, such as `sha256:…`.
    pub id: String,
    /// The folder with its files.
    pub root: PathBuf,
    /// The minor version of its GNU C library, if it has one.
    pub glibc: Option<u32>,
}

/// The first process of a container. Commands that run in it later get the same.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ContainerProcess {
    /// The entry point, and then the command.
    pub arguments: Vec<String>,
    /// The files of the programs that both name, as far as the image has them.
    pub programs: Vec<PathBuf>,
    /// Its variables.
    pub environment: BTreeMap<String, String>,
    /// A name or a number, perhaps with a colon and a group. Empty for root.
    pub user: String,
    /// Its further groups.
    pub groups: Vec<String>,
    /// Its working folder.
    pub folder: String,
    /// The program that starts it and reaps orphans, if it asks for one.
    pub init: Option<PathBuf>,
    /// Its capabilities, such as `CAP_CHOWN`.
    pub capabilities: Vec<String>,
    /// Its soft and hard limits by their names, such as `nofile`.
    pub limits: BTreeMap<String, (u64, u64)>,
    /// Its settings of the kernel.
    pub sysctls: BTreeMap<String, String>,
    /// Whether its input stays open.
    pub has_input: bool,
    /// Whether it cannot change the files of its image.
    pub is_read_only: bool,
    /// The size of `/dev/shm`.
    pub shared_memory: u64,
    /// The limit on its memory in bytes. It is shown, and not enforced.
    pub memory_limit: Option<u64>,
}

/// When a container is started again after it has ended by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restart {
    /// Never.
    #[default]
    Never,
    /// After every end but an exit with 0.
    OnFailure,
    /// After every end.
    Always,
}

/// The sign that a container serves.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Readiness {
    /// Its health check passes.
    Health {
        /// The check.
        command: Vec<String>,
        /// Its times under Docker.
        times: HealthTimes,
        /// Its time limit.
        timeout: Duration,
        /// The time after which Docker would call a new container unhealthy.
        patience: Duration,
    },
    /// It listens on one of its ports.
    Listens,
    /// The same, or it stays up for this time. Only its image names the ports, and it may be a worker.
    MayListen(Duration),
    /// Its process stays up.
    #[default]
    StaysUp,
}

/// The times at which Docker checks the health of a new container.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct HealthTimes {
    /// The pause before each check, also before the first one.
    pub interval: Duration,
    /// The time in which `start_interval` replaces it.
    pub start_period: Duration,
    /// The pause before each check in that time.
    pub start_interval: Duration,
}

impl HealthTimes {
    /// The pause before the next check of a container of this age (`monitor` in Moby's `health.go`).
    pub fn pause_at(self, age: Duration) -> Duration {
        if age >= self.start_period {
            return self.interval;
        }
        self.start_interval.min(self.start_period - age)
    }
}

/// The state for which a service waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The other one runs.
    #[serde(rename = "service_started")]
    Started,
    /// The other one serves.
    #[serde(rename = "service_healthy")]
    Healthy,
    /// The other one has exited with 0.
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
    /// Its networks, by the names that Docker would give them.
    pub attachments: BTreeMap<String, Attachment>,
    /// The names that only it has for other services, each with the name of one in the file.
    pub links: BTreeMap<String, String>,
    /// The lines that it adds to `/etc/hosts`.
    pub extra_hosts: Vec<(IpAddr, String)>,
    /// The names there for `host-gateway`.
    pub gateway_names: Vec<String>,
    /// The TCP ports that it has at `localhost` too.
    pub published: Vec<PublishedPort>,
}

/// A service in one network.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Attachment {
    /// Its other names there.
    pub aliases: Vec<String>,
    /// The address that the file gives it there.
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

/// Something that a container sees at a path.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mount {
    /// That path, without the symbolic links of the image.
    pub target: PathBuf,
    /// What it sees there.
    pub source: MountSource,
    /// Whether it cannot change that.
    pub is_read_only: bool,
}

/// The kinds of [`Mount`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum MountSource {
    /// A volume.
    Volume {
        /// Its name. Without one, each container has its own.
        name: Option<String>,
        /// The folder within it that is mounted.
        part: PathBuf,
        /// The folder of the image with which it begins, if there is one.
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
    /// Its content.
    pub text: String,
    /// Its permissions.
    pub mode: u32,
    /// Its user and group.
    pub owner: (u32, u32),
}

/// The images in the cache.
#[derive(Clone, Debug, Default, Serialize)]
pub struct CacheListing {
    /// The folder of the cache.
    pub folder: PathBuf,
    /// Its limit.
    pub limit_bytes: u64,
    /// The images, beginning with the one that was used last.
    pub images: Vec<CachedImage>,
}

/// An image in the cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CachedImage {
    /// The name under which it was unpacked.
    pub name: String,
    /// Its id at that time.
    pub id: String,
    /// The size of its files.
    pub bytes: u64,
    /// The minor version of its GNU C library, if it has one.
    pub glibc: Option<u32>,
}

/// Whether the name of a service says that it works off a queue. Only programs for 0.3.0 use it.
pub fn is_named_as_worker(name: &str) -> bool {
    ["worker", "consumer", "sidekiq"]
        .iter()
        .any(|word| name.contains(word))
}

/// Whether a path has the ending of a Compose file.
pub fn is_compose_file(path: &Path) -> bool {
    path.extension()
        .is_some_and(|it| it == "yaml" || it == "yml")
}

/// The Compose file of a folder, if it has one.
pub fn compose_file_in(folder: &Path) -> Option<PathBuf> {
    let paths = FILE_NAMES.map(|name| folder.join(name));
    paths.into_iter().find(|path| path.is_file())
}

impl ContainerStack {
    /// The service with this name in reports.
    pub fn service(&self, name: &str) -> Option<&ContainerService> {
        self.services.iter().find(|it| it.name == name)
    }

    /// Whether another service waits until this one has exited.
    pub fn is_awaited_job(&self, name: &str) -> bool {
        let waits =
            |other: &ContainerService| other.depends_on.get(name) == Some(&Condition::Completed);
        self.services.iter().any(waits)
    }

    /// Whether an image has test templates for Antithesis.
    pub fn has_templates(&self) -> bool {
        self.services
            .iter()
            .any(|it| it.image.templates().is_some())
    }
}

impl Image {
    /// The folder of its test templates, if it has any.
    pub fn templates(&self) -> Option<PathBuf> {
        let folder = self.file(Path::new(TEMPLATES));
        let mut entries = folder.read_dir().ok()?;
        entries.next().map(|_| folder)
    }

    /// The place in the cache of what a container has at this path.
    pub fn file(&self, inside: &Path) -> PathBuf {
        below(&self.root, &resolve_within(&self.root, inside))
    }

    /// Why its programs cannot load a library of the harness, if they cannot.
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

/// The highest minor version among the symbol versions of a library, such as `GLIBC_2.34`.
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
