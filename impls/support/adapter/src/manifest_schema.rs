//! The tables and fields of a manifest.
//!
//! Nodes are local or remote. The harness starts and stops the programs of local nodes itself. For
//! remote nodes, it has their addresses, and commands that control them.
//!
//! These types follow the file. [`crate::service`] groups them by the nodes that they describe. A
//! *stack* is the list of services, in a manifest that has `[service.NAME]` instead of `[node]`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use tribunal_histories::FailedCas;

use crate::contract::Contract;
use crate::service::Service;
use crate::settings::Settings;
use crate::span::parse_span;
use crate::stack::{Stack, StackService};
use crate::system::NodeNumber;
use crate::template::Template;
use crate::toml_fields::{TomlError, parsed_from_text};

mod client;
mod cluster;
mod compose;
mod localhost;
mod log_meanings;
mod node;
mod service;
mod shipped_service;
mod test;
mod vary;
mod workload;

pub use client::ClientTable;
pub use cluster::{ClusterTable, CommandList, HostName, MemberWord, MembershipTable, UpgradeTable};
pub(crate) use compose::add_compose_services;
pub use compose::{CONTAINER_COMMAND, ComposeKeys, container_command};
pub use localhost::LocalhostPorts;
pub use log_meanings::{ClaimKind, LogMeanings};
pub use node::{Commands, Deployment, NodeTable, Program, Restarts};
pub use service::{NodeCounts, service_name_for};
pub(crate) use service::{ServiceFields, ServiceTable, take_services};
pub(crate) use shipped_service::expand_shipped_services;
pub use test::TestTable;
pub use vary::OtherValues;
pub use workload::{HISTORY, WorkloadTable, WorkloadWord};

/// A whole manifest.
///
/// In this type and the others that are read from a manifest, the first paragraph of the comment on
/// a key is its row in `docs/reference/manifest.md`.
///
/// # Keys that are read by hand
///
/// - `without`: The services of the Compose file to leave out: `["grafana"]`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ManifestSchema {
    /// The version of the format, which must be `1`. Required.
    pub version: u32,
    /// The system's name, of at most 40 letters, digits, hyphens and underscores. Required.
    pub name: Name,
    /// A description of the system in one sentence.
    #[serde(default)]
    pub about: String,
    /// The operations that the driver performs: `["read", "write", "cas"]`. They decide which
    /// workloads can run, and the first one decides the default workload. A built-in client has its
    /// own default list.
    #[serde(default)]
    pub operations: Vec<String>,
    /// The default number of nodes, which is otherwise 3. For remote nodes, it is a table of their
    /// addresses.
    #[serde(default)]
    pub nodes: Nodes,
    /// The table that says how to start and probe a node.
    ///
    /// In a manifest with services, this and `nodes` describe the first one that gets clients.
    #[serde(default = "NodeTable::absent")]
    pub node: NodeTable,
    /// A table `[service.NAME]` for each kind of node, in place of `[node]`.
    ///
    /// Services are read separately. The key is listed here so that a misspelling gets a hint.
    #[serde(default, rename = "service", deserialize_with = "read_apart")]
    pub(crate) service_tables: Vec<ServiceTable>,
    #[serde(skip)]
    pub(crate) stack: Option<Arc<Stack>>,
    /// The table that names the driver. A system that has only tests needs none.
    ///
    /// See [`ClientTable::has_driver`].
    #[serde(default)]
    pub client: ClientTable,
    /// The isolation level that the system promises for transactions, from `tribunal list levels`.
    /// The default is strict serializability.
    pub level: Option<String>,
    /// The guarantee to check in place of the usual one: a weaker consistency model for registers,
    /// such as `"regular"` for read-after-write or `"sequential"`; `"linearizable"` for sets; or
    /// `"at-least-once"` or `"exactly-once"` for queues and jobs.
    pub spec: Option<String>,
    /// The meaning of a cas that the driver reports as `fail` without an error. With `"observed"`,
    /// the default, the key held another value, and the run checks that. With `"fail"`, it says
    /// nothing about the key.
    #[serde(rename = "failed-cas")]
    pub failed_cas: Option<FailedCas>,
    /// The table of time limits.
    #[serde(default)]
    pub limits: LimitsTable,
    /// The table of the faults that the system claims to survive.
    #[serde(default)]
    pub contract: Contract,
    /// The table of settings, each with its default value as a string. `{set:NAME}` inserts a
    /// setting anywhere in the manifest, and `--set NAME=VALUE` changes it.
    ///
    /// Once the manifest is read, it has the chosen values.
    #[serde(default)]
    pub settings: Settings,
    /// Further settings that are secrets, and so are never printed or saved: `["api-key"]`.
    #[serde(default)]
    pub(crate) secrets: Vec<String>,
    /// Other values of settings, from which each run of a soak chooses:
    /// `snapshot-count = [1000, 100]`. The system must be correct with all of them. Not allowed
    /// with `compose`.
    #[serde(default)]
    pub vary: BTreeMap<String, OtherValues>,
    /// A table `[fault.NAME]` for each fault of your own.
    #[serde(default, rename = "fault")]
    pub faults: BTreeMap<Name, FaultTable>,
    /// A table `[workload.NAME]` for each workload or checker of your own.
    #[serde(default, rename = "workload")]
    pub workloads: BTreeMap<Name, WorkloadTable>,
    /// The table that names your own test.
    pub test: Option<TestTable>,
    /// The table of host names and set-up commands.
    #[serde(default)]
    pub cluster: ClusterTable,
    /// The table that describes an upgrade to another version.
    pub upgrade: Option<UpgradeTable>,
    /// The table of the commands that remove and add a member.
    pub membership: Option<MembershipTable>,
    /// The table of the commands that an operator runs on a live node.
    ///
    /// Each command runs once before the workload, and the run ends with an error if a command
    /// fails at every node. Most kills, terminations and power losses then come during or just
    /// after a command. `crashes` runs each command once between its writes, and cuts the power at
    /// each of its syncs.
    #[serde(default)]
    pub maintenance: BTreeMap<Name, Command<Template>>,
    /// The text of the file, to read it again with other settings.
    #[serde(skip)]
    pub(crate) text: String,
    /// A Compose file that describes the services, in place of `[node]`. In a list of files, later
    /// ones override earlier ones.
    ///
    /// [`ComposeKeys`] reads that key, which is listed here so that a misspelling gets a hint. This
    /// field has the tables that the Compose file has added, to read the manifest again with other
    /// settings.
    #[serde(default, rename = "compose")]
    pub(crate) compose_services: String,
}

impl ManifestSchema {
    /// Refuses a misspelt name in `secrets`, which would leave its setting unprotected.
    pub(crate) fn check_secrets(&self) -> Result<(), (&'static str, String)> {
        let mut names = self.secrets.iter();
        match names.find(|name| !self.settings.contains_key(*name)) {
            Some(name) => {
                let what = format!("there is no setting `{name}`; declare it under [settings]");
                Err(("secrets", what))
            }
            None => Ok(()),
        }
    }
}

/// Refuses the key `service`, which `take_services` removes before serde reads the rest.
fn read_apart<'de, D: Deserializer<'de>>(_: D) -> Result<Vec<ServiceTable>, D::Error> {
    Err(de::Error::custom("only `Manifest` can read services"))
}

/// The number of nodes, or their addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Nodes {
    /// The default number of nodes.
    Count(u8),
    /// The addresses of remote nodes, beginning with `n1`.
    Elsewhere(Vec<NodeAddress>),
    /// The host names of the nodes, from `[cluster]`. They also give the default number.
    Named(Vec<String>),
    /// The nodes of the service at this position in a stack.
    InStack(Arc<Stack>, usize),
}

/// The address of a remote node: `10.0.0.1`, `db1.example.org` or `localhost:7001`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAddress {
    /// The text in the manifest, which also replaces `{address}`.
    pub text: String,
    /// The address without its port.
    pub host: String,
    /// The port, if there is one.
    pub port: Option<u16>,
}

/// A fault that the manifest defines.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultTable {
    /// The command that injects the fault: `["ssh", "{address}", "cut-links", "on"]`. Both commands
    /// run for each target if one of them refers to a node, and otherwise once. Required.
    pub install: Command<Template>,
    /// The command that ends the fault. It must exit with 0, and the nodes must respond within
    /// `limits.restart`, or the run is unknown. Required.
    pub heal: Command<Template>,
}

impl FaultTable {
    /// Returns whether the fault's commands name a node. If so, they run for each target.
    pub fn is_of_nodes(&self) -> bool {
        let words = self.install.0.iter().chain(&self.heal.0);
        words.into_iter().any(Template::is_for_one)
    }
}

/// Time limits, where they differ from the defaults.
///
/// The comments are the rows of "Time limits" in `docs/reference/verdicts.md`. A test adds the
/// defaults.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LimitsTable {
    /// The time for a new cluster to serve, and for each `prepare` or `setup` command.
    pub start: Option<Limit>,
    /// The time for a restarted node to become ready. It also limits a change of members, a
    /// maintenance command, and the wait for nodes after a fault of your own.
    pub restart: Option<Limit>,
    /// The time for one probe of one node.
    pub probe: Option<Limit>,
    /// The time for the system to fail over, to serve or pass your tests again after a heal, and to
    /// respond to a final read. A value below the default does not shorten these waits.
    pub recovery: Option<Limit>,
    /// The time after the last heal for stale and eventual reads to become right, for replicas to
    /// converge, and for a queue to deliver a job again.
    pub settle: Option<Limit>,
}

impl LimitsTable {
    /// Returns these limits, with those of `other` in place of missing ones.
    pub(crate) fn or(&self, other: &LimitsTable) -> LimitsTable {
        LimitsTable {
            start: self.start.or(other.start),
            restart: self.restart.or(other.restart),
            probe: self.probe.or(other.probe),
            recovery: self.recovery.or(other.recovery),
            settle: self.settle.or(other.settle),
        }
    }
}

/// Declares a newtype whose values must pass a check. Its error says what was expected.
macro_rules! checked {
    ($(#[$about:meta])* $name:ident($inner:ty), $fits:expr, $expected:literal) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $name(pub $inner);

        impl $name {
            /// Checks a value. The error describes what was expected.
            pub fn new(given: $inner) -> Result<Self, String> {
                let fits: fn(&$inner) -> bool = $fits;
                match fits(&given) {
                    true => Ok($name(given)),
                    false => Err(format!(concat!("expected ", $expected, ", not {:?}"), given)),
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $name::new(<$inner>::deserialize(deserializer)?).map_err(de::Error::custom)
            }
        }
    };
}

checked! {
    /// A name for command lines and folders.
    Name(String),
    |name| {
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        !name.is_empty() && name.len() <= 40 && name.chars().all(fits)
    },
    "a name of at most 40 letters, digits and hyphens"
}

checked! {
    /// The ports of a node.
    Ports(Vec<u16>),
    |ports| !ports.is_empty() && !ports.contains(&0),
    "at least one port, each from 1"
}

checked! {
    /// The number of drivers.
    Processes(u16),
    |count| (1..=64).contains(count),
    "from 1 to 64 processes"
}

checked! {
    /// The name of a file in a node's folder.
    FileName(String),
    |name| !name.is_empty() && !name.starts_with('/') && !name.split('/').any(|part| part == ".."),
    "a file's name within the node's folder"
}

checked! {
    /// A pattern for files in a node's data folder.
    FilePattern(String),
    |files| FileName::new(files.clone()).is_ok() && glob::Pattern::new(files).is_ok(),
    "files within the node's data folder, as in \"*.wal\""
}

checked! {
    /// A signal that shuts down a process.
    StopSignal(String),
    |name| ["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGKILL"].contains(&&**name),
    "a signal such as \"SIGINT\""
}

/// A time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit(pub Duration);

parsed_from_text!(Limit, |text| {
    let given = parse_span(text).filter(|given| !given.is_zero());
    let expected = || format!("expected a time such as \"90s\", not {text:?}");
    given.map(Limit).ok_or_else(expected)
});

/// A program and its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command<T>(pub Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Command<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let words = Vec::deserialize(deserializer)?;
        match words.is_empty() {
            false => Ok(Command(words)),
            true => Err(de::Error::custom(
                "expected a program and its arguments, such as [\"python3\", \"{here}/server.py\"]",
            )),
        }
    }
}

impl Default for Nodes {
    fn default() -> Nodes {
        Nodes::Count(3)
    }
}

impl Nodes {
    /// The number of nodes.
    pub fn count(&self) -> u8 {
        match self {
            Nodes::Count(count) => *count,
            Nodes::Elsewhere(places) => places.len() as u8,
            Nodes::Named(hosts) => hosts.len() as u8,
            Nodes::InStack(stack, index) => stack.services()[*index].count,
        }
    }

    /// The stack and the service, if the nodes are those of a service.
    pub(crate) fn in_stack(&self) -> Option<(&Stack, &StackService)> {
        match self {
            Nodes::InStack(stack, index) => Some((stack, &stack.services()[*index])),
            Nodes::Count(_) | Nodes::Elsewhere(_) | Nodes::Named(_) => None,
        }
    }

    /// The host name of a node: `n1`, unless the manifest gives another.
    pub fn host(&self, node: NodeNumber) -> String {
        let named = match self {
            Nodes::Count(_) => None,
            Nodes::Elsewhere(_) => self.place(node).map(|place| place.host.clone()),
            Nodes::Named(hosts) => hosts.get(usize::from(node).wrapping_sub(1)).cloned(),
            Nodes::InStack(stack, _) => stack.name_of(node),
        };
        named.unwrap_or_else(|| format!("n{node}"))
    }

    /// The address of a remote node.
    pub fn place(&self, node: NodeNumber) -> Option<&NodeAddress> {
        self.addresses().get(usize::from(node).checked_sub(1)?)
    }

    /// The addresses of all remote nodes.
    pub(crate) fn addresses(&self) -> &[NodeAddress] {
        match self {
            Nodes::Count(_) | Nodes::Named(_) | Nodes::InStack(..) => &[],
            Nodes::Elsewhere(places) => places,
        }
    }
}

impl<'de> Deserialize<'de> for Nodes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Nodes;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a number of nodes, or a table such as n1 = \"10.0.0.1\"")
            }

            fn visit_i64<E: de::Error>(self, count: i64) -> Result<Nodes, E> {
                let most = Stack::NODES_MAX;
                let known = u8::try_from(count)
                    .ok()
                    .filter(|count| (1..=most).contains(count));
                let expected =
                    || E::custom(format!("expected from 1 to {most} nodes, not {count}"));
                known.map(Nodes::Count).ok_or_else(expected)
            }

            fn visit_map<A: de::MapAccess<'de>>(self, mut fields: A) -> Result<Nodes, A::Error> {
                let mut places = BTreeMap::new();
                while let Some((NodeName(node), place)) = fields.next_entry()? {
                    places.insert(node, place);
                }
                // The numbers must have no gap, and an empty table lacks n1.
                let missing =
                    (1..=places.len().max(1) as u8).find(|node| !places.contains_key(node));
                match missing {
                    None => Ok(Nodes::Elsewhere(places.into_values().collect())),
                    Some(node) => Err(de::Error::custom(format!(
                        "expected an address for n{node}: nodes are numbered n1, n2 and so on"
                    ))),
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// A node's name as a key of `[nodes]`, such as `n1`.
struct NodeName(NodeNumber);

parsed_from_text!(NodeName, |text| {
    let digits = text.strip_prefix('n');
    // `parse` alone would also accept `n01` and `n+1`.
    let digits = digits.filter(|digits| !digits.starts_with(['0', '+']));
    let node = digits.and_then(|digits| digits.parse().ok());
    let in_range = node.filter(|node| (1..=64).contains(node));
    let expected = || format!("expected a node from n1 to n64, not {text:?}");
    in_range.map(NodeName).ok_or_else(expected)
});

parsed_from_text!(NodeAddress, |text| {
    NodeAddress::parse(text).ok_or_else(|| {
        format!("expected an address such as \"10.0.0.1\" or \"localhost:7001\", not {text:?}")
    })
});

impl NodeAddress {
    pub(crate) fn parse(text: &str) -> Option<NodeAddress> {
        let (host, port) = match (text.strip_prefix('['), text.split_once(':')) {
            // An IPv6 address in brackets, as in `[::1]:7000`.
            (Some(rest), _) => {
                let (host, behind) = rest.split_once(']')?;
                (host, Some(behind).filter(|behind| !behind.is_empty()))
            }
            // An IPv6 address without brackets has no port.
            (None, Some((host, port))) if !port.contains(':') => (host, Some(port)),
            _ => (text, None),
        };
        let port = port.map(|port| port.trim_start_matches(':').parse());
        let fits = |c: char| c.is_ascii_alphanumeric() || ".:-_%".contains(c);
        (!host.is_empty() && host.chars().all(fits)).then_some(())?;
        Some(NodeAddress {
            text: text.to_owned(),
            host: host.to_owned(),
            port: port.transpose().ok()?.filter(|port| *port > 0),
        })
    }
}

impl ManifestSchema {
    /// Finds fields that contradict each other. The error has one such field, and advice.
    pub(crate) fn check(&self) -> Result<(), (&'static str, String)> {
        self.check_varied_settings()
            .map_err(|what| ("vary", what))?;
        if let Some(test) = &self.test {
            // With a Compose file, the images may contain the tests, so the table needs no command.
            test.check(!self.compose_services.is_empty())?;
            self.check_service_names(test.texts())
                .map_err(|what| ("test", what))?;
        }
        // `check_service_tables` checks the rest of a manifest with services.
        if self.stack.is_some() {
            return Ok(());
        }

        // Check the table `[membership]`.
        self.check_changes()?;
        self.node.check(&self.nodes)?;
        self.check_service(self.client_service())
    }

    /// Like [`ManifestSchema::check`], for each `[service.NAME]`.
    pub(crate) fn check_service_tables(&self) -> Result<(), TomlError> {
        for table in &self.service_tables {
            let checked = self.check_service(table.service());
            checked.map_err(|(_, what)| table.error(what))?;
        }
        Ok(())
    }

    fn check_service(&self, service: Service<'_>) -> Result<(), (&'static str, String)> {
        self.check_settings_of(service)?;
        service
            .check_contract()
            .map_err(|what| ("contract", what))?;
        // The inventory lists all the service's texts that may have placeholders.
        self.check_service_names(service.inventory().texts())
            .map_err(|what| ("node", what))
    }

    /// Checks that each service exists that these texts name, as in `{peers@etcd}`.
    pub fn check_service_names<'a>(
        &self,
        texts: impl IntoIterator<Item = &'a Template>,
    ) -> Result<(), String> {
        for name in texts.into_iter().flat_map(Template::services) {
            service::find_service(&self.service_tables, name)?;
        }
        Ok(())
    }

    /// Returns whether any local nodes must be reachable by their host names.
    pub fn needs_host_names(&self) -> bool {
        let is_used_by_tests = self.test.iter().any(TestTable::has_host);
        let mut local = self.services().filter(|service| !service.is_remote());
        local.any(|service| {
            let is_named = matches!(service.nodes, Nodes::Named(_) | Nodes::InStack(..));
            is_named || is_used_by_tests || service.inventory().has_host()
        })
    }

    /// The fault that the manifest defines with this name.
    pub fn fault(&self, name: &str) -> Option<&FaultTable> {
        self.services().find_map(|service| service.fault(name))
    }

    /// The program of the nodes that clients use. `None` if they are remote.
    pub fn program(&self) -> Option<&Program> {
        self.client_service().program()
    }
}

#[doc(hidden)] // former names
pub use self::{Deployment as Runs, ManifestSchema as Says, NodeAddress as Place};
