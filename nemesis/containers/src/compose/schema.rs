//! The JSON of `docker compose config`, in which every key has its long form.
//!
//! Source: the Compose Specification, github.com/compose-spec/compose-spec. A key that has no field
//! here ends up in `others`, and the user is told that it has no effect.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use serde_json::Value as Json;

use crate::stack::Condition;

pub type OtherKeys = BTreeMap<String, Json>;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Project {
    pub name: String,
    pub services: BTreeMap<String, Service>,
    pub networks: BTreeMap<String, Resource>,
    pub volumes: BTreeMap<String, Resource>,
    pub secrets: BTreeMap<String, FileSource>,
    pub configs: BTreeMap<String, FileSource>,
}

/// A network or a volume.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Resource {
    pub name: Option<String>,
    #[serde(flatten)]
    pub others: OtherKeys,
}

/// A secret or a config.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct FileSource {
    pub file: Option<PathBuf>,
    pub environment: Option<String>,
    pub content: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Service {
    pub image: Option<String>,
    pub build: Option<Json>,
    pub pull_policy: Option<String>,
    pub platform: Option<String>,

    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    pub environment: BTreeMap<String, Option<String>>,
    pub user: Option<String>,
    pub group_add: Vec<Word>,
    pub working_dir: Option<String>,
    pub init: bool,
    pub stdin_open: bool,
    pub read_only: bool,
    pub cap_add: Vec<String>,
    pub cap_drop: Vec<String>,
    pub ulimits: BTreeMap<String, Ulimit>,
    pub sysctls: BTreeMap<String, Word>,
    pub shm_size: Option<Word>,
    pub mem_limit: Option<Word>,
    pub stop_signal: Option<String>,

    pub restart: Option<String>,
    pub healthcheck: Option<HealthCheck>,
    pub depends_on: BTreeMap<String, Dependency>,
    pub scale: Option<u32>,
    pub deploy: Deploy,

    pub hostname: Option<String>,
    pub domainname: Option<String>,
    pub container_name: Option<String>,
    pub network_mode: Option<String>,
    pub networks: BTreeMap<String, Option<ServiceNetwork>>,
    pub links: Vec<String>,
    pub extra_hosts: ExtraHosts,
    pub ports: Vec<Port>,
    pub expose: Vec<Word>,

    pub volumes: Vec<Volume>,
    pub tmpfs: Vec<String>,
    pub secrets: Vec<FileUse>,
    pub configs: Vec<FileUse>,

    #[serde(flatten)]
    pub others: OtherKeys,
}

/// A value that some versions of Compose print as a number, and others as a text.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum Word {
    Number(i64),
    Text(String),
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum Ulimit {
    Both(i64),
    /// Separate soft and hard limits. Compose leaves out a zero.
    Each {
        #[serde(default)]
        soft: i64,
        #[serde(default)]
        hard: i64,
    },
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct HealthCheck {
    pub test: Vec<String>,
    pub disable: bool,
    pub interval: Option<GoDuration>,
    pub timeout: Option<GoDuration>,
    pub start_period: Option<GoDuration>,
    pub start_interval: Option<GoDuration>,
    pub retries: Option<u32>,
    #[serde(flatten)]
    pub others: OtherKeys,
}

/// A time as Go prints it, such as `1m0.5s`.
#[derive(Clone, Copy, Debug)]
pub struct GoDuration(pub Duration);

#[derive(Debug, Deserialize)]
pub struct Dependency {
    pub condition: Condition,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Deploy {
    pub replicas: Option<u32>,
    pub restart_policy: Option<RestartPolicy>,
    #[serde(flatten)]
    pub others: OtherKeys,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct RestartPolicy {
    pub condition: Option<String>,
    #[serde(flatten)]
    pub others: OtherKeys,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ServiceNetwork {
    pub aliases: Vec<String>,
    pub ipv4_address: Option<Ipv4Addr>,
    #[serde(flatten)]
    pub others: OtherKeys,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum ExtraHosts {
    /// Lines of `name=address` or `name:address`.
    List(Vec<String>),
    /// A map from names to addresses, as early versions of Compose print it.
    Table(BTreeMap<String, String>),
}

#[derive(Debug, Deserialize)]
pub struct Port {
    pub target: u16,
    pub published: Option<Word>,
    pub protocol: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Volume {
    #[serde(rename = "type")]
    pub kind: String,
    pub source: Option<String>,
    pub target: PathBuf,
    pub read_only: bool,
    pub volume: VolumeOptions,
    pub tmpfs: TmpfsOptions,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct VolumeOptions {
    pub nocopy: bool,
    pub subpath: PathBuf,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct TmpfsOptions {
    pub size: Option<Word>,
    pub mode: Option<Word>,
}

/// A secret or a config in a service.
#[derive(Debug, Deserialize)]
pub struct FileUse {
    pub source: String,
    pub target: Option<String>,
    pub uid: Option<Word>,
    pub gid: Option<Word>,
    pub mode: Option<Word>,
}

impl Default for ExtraHosts {
    fn default() -> ExtraHosts {
        ExtraHosts::List(Vec::new())
    }
}

impl ExtraHosts {
    /// Returns each name with its address, as written.
    pub fn pairs(&self) -> Vec<(&str, &str)> {
        match self {
            ExtraHosts::List(lines) => lines
                .iter()
                .filter_map(|it| it.split_once(['=', ':']))
                .collect(),
            ExtraHosts::Table(table) => table.iter().map(|(name, at)| (&**name, &**at)).collect(),
        }
    }
}

impl Port {
    pub fn is_tcp(&self) -> bool {
        self.protocol.as_deref().is_none_or(|it| it == "tcp")
    }
}

impl Service {
    pub fn replicas(&self) -> u32 {
        self.deploy.replicas.or(self.scale).unwrap_or(1)
    }
}

impl Project {
    /// Returns the name of a service's image. Unless the file names it, Compose calls it
    /// `PROJECT-SERVICE`.
    pub fn image_of(&self, service: &str) -> String {
        let named = self.services[service].image.clone();
        named.unwrap_or_else(|| format!("{}-{service}", self.name))
    }
}

impl Word {
    pub fn text(&self) -> String {
        match self {
            Word::Number(number) => number.to_string(),
            Word::Text(text) => text.clone(),
        }
    }

    /// Returns the value as file permissions. A text is read as octal.
    pub fn mode(&self) -> Option<u32> {
        match self {
            Word::Number(number) => u32::try_from(*number).ok(),
            Word::Text(text) => u32::from_str_radix(text, 8).ok(),
        }
    }
}

impl GoDuration {
    fn parse(mut text: &str) -> Option<Duration> {
        let is_digit = |it: char| it.is_ascii_digit() || it == '.';
        let mut seconds = 0.0;

        while !text.is_empty() {
            let (number, rest) = text.split_at(text.find(|it| !is_digit(it))?);
            let (unit, rest) = rest.split_at(rest.find(is_digit).unwrap_or(rest.len()));
            let unit = match unit {
                "h" => 3600.0,
                "m" => 60.0,
                "s" => 1.0,
                "ms" => 1e-3,
                "µs" | "us" => 1e-6,
                "ns" => 1e-9,
                _ => return None,
            };
            seconds += number.parse::<f64>().ok()? * unit;
            text = rest;
        }
        Duration::try_from_secs_f64(seconds).ok()
    }
}

impl<'de> Deserialize<'de> for GoDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let expected = || de::Error::custom(format!("expected a time such as 1m30s, not {text:?}"));
        GoDuration::parse(&text)
            .map(GoDuration)
            .ok_or_else(expected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_several_units() {
        let milliseconds = |text| GoDuration::parse(text).map(|it| it.as_millis());
        assert_eq!(milliseconds("1h1m0.5s"), Some(3_660_500));
        assert_eq!(milliseconds("250ms"), Some(250));
        assert_eq!(milliseconds("5"), None);
        assert_eq!(milliseconds("5d"), None);
    }
}
