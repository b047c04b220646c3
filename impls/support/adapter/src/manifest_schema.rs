//! The tables and fields of a manifest.
//!
//! Nodes run on this machine or elsewhere. The harness starts and stops programs on this machine.
//! For nodes that run elsewhere, it has their addresses, and commands that control them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer, de};

use crate::contract::Contract;
use crate::readiness::{NodeProbe, Pattern};
use crate::settings::Settings;
use crate::span::parse_span;
use crate::system::NodeNumber;
use crate::template::Template;
use crate::toml_fields::parsed_from_text;

mod client;
mod cluster;
mod test;
mod workload;

pub use client::ClientTable;
pub use cluster::{ClusterTable, CommandList, HostName, MemberWord, MembershipTable, UpgradeTable};
pub use test::TestTable;
pub use workload::{HISTORY, WorkloadTable, WorkloadWord};

/// A whole manifest.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ManifestSchema {
    /// The version of the format.
    pub version: u32,
    /// The system's name: letters, digits and hyphens.
    pub name: Name,
    /// A description in one sentence.
    #[serde(default)]
    pub about: String,
    /// The operations that the driver performs. The default for a built-in driver is all.
    #[serde(default)]
    pub operations: Vec<String>,
    /// The number of nodes, or their addresses.
    #[serde(default)]
    pub nodes: Nodes,
    /// How a node runs.
    pub node: NodeTable,
    /// The client. A system that has only tests needs none; see [`ClientTable::has_driver`].
    #[serde(default)]
    pub client: ClientTable,
    /// The isolation level that it promises for transactions.
    pub level: Option<String>,
    /// Time limits.
    #[serde(default)]
    pub limits: LimitsTable,
    /// The faults that it promises to survive.
    #[serde(default)]
    pub contract: Contract,
    /// The settings, with their chosen values.
    #[serde(default)]
    pub settings: Settings,
    /// Its own faults, by name.
    #[serde(default, rename = "fault")]
    pub faults: BTreeMap<Name, FaultTable>,
    /// Its own workloads and checkers, by the name of the workload.
    #[serde(default, rename = "workload")]
    pub workloads: BTreeMap<Name, WorkloadTable>,
    /// Its own tests.
    pub test: Option<TestTable>,
    /// The names of its nodes, and its set-up.
    #[serde(default)]
    pub cluster: ClusterTable,
    /// Its next version.
    pub upgrade: Option<UpgradeTable>,
    /// The commands that change its members.
    pub membership: Option<MembershipTable>,
    /// The commands by which an operator maintains a running node, by name.
    #[serde(default)]
    pub maintenance: BTreeMap<Name, Command<Template>>,
    /// The text of the file, to read it again with other settings.
    #[serde(skip)]
    pub(crate) text: String,
}

/// The number of nodes, or their addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Nodes {
    /// The default number of nodes.
    Count(u8),
    /// The nodes run elsewhere, at these addresses, beginning with `n1`.
    Elsewhere(Vec<NodeAddress>),
    /// The host names of the nodes, from `[cluster]`. They also give the default number.
    Named(Vec<String>),
}

/// The address of a node that runs elsewhere: `10.0.0.1`, `db1.example.org` or `localhost:7001`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAddress {
    /// The text in the manifest, which also replaces `{address}`.
    pub text: String,
    /// The address without its port.
    pub host: String,
    /// The port, if there is one.
    pub port: Option<u16>,
}

/// How a node runs.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "NodeFields")]
pub struct NodeTable {
    /// The ports for clients and peers; the clients' port comes first.
    pub ports: Vec<u16>,
    /// The check for whether it is ready.
    pub ready: NodeProbe,
    /// The check for whether it leads.
    pub leader: Option<NodeProbe>,
    /// Whether a node may refuse all clients while others serve.
    pub standbys: bool,
    /// The command that prints the version of its program.
    pub version: Option<Command<Template>>,
    /// The command that installs missing programs.
    pub needs: String,
    /// Where and how it runs.
    pub runs: Deployment,
}

/// Where nodes run.
#[derive(Clone, Debug, PartialEq)]
pub enum Deployment {
    /// On this machine, as processes of the harness.
    Here(Box<Program>),
    /// Elsewhere, controlled by commands.
    Elsewhere(Box<Commands>),
}

/// A node's process.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// The program and its arguments.
    pub command: Command<Template>,
    /// Whether nodes tell each other their own addresses, which rules out a proxy between them.
    pub advertises: bool,
    /// Whether every message between nodes is a line, so that single ones can be lost.
    pub sends_lines: bool,
    /// Additional environment variables.
    pub environment: BTreeMap<String, Template>,
    /// Files to write into its folder before it starts, by name.
    pub files: BTreeMap<FileName, Template>,
    /// The user that it sees instead of root.
    pub user: Option<String>,
    /// The signal that shuts it down.
    pub stop: Option<StopSignal>,
    /// When it is restarted after it has ended by itself.
    pub restarts: Option<Restarts>,
    /// Log files or patterns for them, in addition to its output.
    pub logs: Vec<Template>,
    /// Files in its data folder that it can do without.
    pub damage: Vec<FilePattern>,
    /// Other programs that the command starts.
    pub programs: Vec<String>,
    /// Folders that are searched for programs, before `PATH` unless `$PATH` is among them.
    pub path: Vec<String>,
    /// The commands that run before its first start.
    pub prepare: CommandList,
    /// Patterns that no line of its logs may match.
    pub log_never: Vec<Pattern>,
    /// Patterns that some line of the logs should match.
    pub log_sometimes: Vec<Pattern>,
}

/// When a supervisor restarts a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Restarts {
    /// After every end but an exit with 0.
    OnFailure,
}

/// The commands that control a node that runs elsewhere.
#[derive(Clone, Debug, PartialEq)]
pub struct Commands {
    /// Starts it with its existing data.
    pub start: Option<Command<Template>>,
    /// Shuts it down.
    pub stop: Option<Command<Template>>,
    /// Kills it.
    pub kill: Option<Command<Template>>,
    /// Pauses it.
    pub pause: Option<Command<Template>>,
    /// Continues it.
    pub resume: Option<Command<Template>>,
    /// Prints its log.
    pub logs: Option<Command<Template>>,
}

/// A fault that the manifest defines.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultTable {
    /// Installs the fault.
    pub install: Command<Template>,
    /// Heals the fault.
    pub heal: Command<Template>,
}

impl FaultTable {
    /// Whether its commands name a node. If so, they run for each target.
    pub fn is_of_nodes(&self) -> bool {
        let words = self.install.0.iter().chain(&self.heal.0);
        words.into_iter().any(Template::is_for_one)
    }
}

/// Time limits, where they differ from the defaults.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LimitsTable {
    /// The start of all nodes, until the cluster serves.
    pub start: Option<Limit>,
    /// The restart of one node, until it is ready.
    pub restart: Option<Limit>,
    /// One check for whether a node is ready, or leads.
    pub probe: Option<Limit>,
    /// The time to recover between faults, if the first start takes longer than that.
    pub recovery: Option<Limit>,
}

/// Declares a type with a check, and a text for what it expects.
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
        }
    }

    /// The host name of a node: `n1`, unless the manifest gives another.
    pub fn host(&self, node: NodeNumber) -> String {
        let named = match self {
            Nodes::Count(_) => None,
            Nodes::Elsewhere(_) => self.place(node).map(|place| &place.host),
            Nodes::Named(hosts) => hosts.get(usize::from(node).wrapping_sub(1)),
        };
        named.cloned().unwrap_or_else(|| format!("n{node}"))
    }

    /// The address of a node that runs elsewhere.
    pub fn place(&self, node: NodeNumber) -> Option<&NodeAddress> {
        match self {
            Nodes::Count(_) | Nodes::Named(_) => None,
            Nodes::Elsewhere(places) => places.get(usize::from(node).checked_sub(1)?),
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
                let known = u8::try_from(count).ok().filter(|count| *count > 0);
                let expected = || E::custom(format!("expected from 1 to 64 nodes, not {count}"));
                known.map(Nodes::Count).ok_or_else(expected)
            }

            fn visit_map<A: de::MapAccess<'de>>(self, mut fields: A) -> Result<Nodes, A::Error> {
                let mut places = BTreeMap::new();
                while let Some((NodeName(node), place)) = fields.next_entry()? {
                    places.insert(node, place);
                }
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

/// `n1` and the like.
struct NodeName(NodeNumber);

parsed_from_text!(NodeName, |text| {
    let digits = text.strip_prefix('n');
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

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum MessageFraming {
    Lines,
}

/// All fields of `[node]`, for every kind of node.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct NodeFields {
    ports: Option<Ports>,
    ready: Option<NodeProbe>,
    leader: Option<NodeProbe>,
    #[serde(default)]
    standbys: bool,
    version: Option<Command<Template>>,
    #[serde(default)]
    needs: String,
    command: Option<Command<Template>>,
    advertises: Option<bool>,
    messages: Option<MessageFraming>,
    environment: Option<BTreeMap<String, Template>>,
    files: Option<BTreeMap<FileName, Template>>,
    user: Option<String>,
    damage: Option<Vec<FilePattern>>,
    programs: Option<Vec<String>>,
    path: Option<Vec<String>>,
    restarts: Option<Restarts>,
    prepare: Option<CommandList>,
    log_never: Option<Vec<Pattern>>,
    log_sometimes: Option<Vec<Pattern>>,
    /// A signal here, a command elsewhere.
    stop: Option<StopField>,
    /// Files here, a command elsewhere.
    logs: Option<Vec<Template>>,
    start: Option<Command<Template>>,
    kill: Option<Command<Template>>,
    pause: Option<Command<Template>>,
    resume: Option<Command<Template>>,
}

enum StopField {
    Signal(StopSignal),
    Command(Command<Template>),
}

impl<'de> Deserialize<'de> for StopField {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = StopField;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a signal, or a command if nodes run elsewhere")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<StopField, E> {
                let signal = StopSignal::new(text.to_owned());
                signal.map(StopField::Signal).map_err(E::custom)
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, words: A) -> Result<StopField, A::Error> {
                let words = de::value::SeqAccessDeserializer::new(words);
                Command::deserialize(words).map(StopField::Command)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

impl TryFrom<NodeFields> for NodeTable {
    type Error = String;

    fn try_from(fields: NodeFields) -> Result<NodeTable, String> {
        let is_here = fields.command.is_some();
        let of_here = [
            ("advertises", fields.advertises.is_some()),
            ("messages", fields.messages.is_some()),
            ("environment", fields.environment.is_some()),
            ("files", fields.files.is_some()),
            ("user", fields.user.is_some()),
            ("damage", fields.damage.is_some()),
            ("programs", fields.programs.is_some()),
            ("path", fields.path.is_some()),
            ("restarts", fields.restarts.is_some()),
            ("prepare", fields.prepare.is_some()),
            ("log-never", fields.log_never.is_some()),
            ("log-sometimes", fields.log_sometimes.is_some()),
        ];
        let of_elsewhere = [
            ("start", fields.start.is_some()),
            ("kill", fields.kill.is_some()),
            ("pause", fields.pause.is_some()),
            ("resume", fields.resume.is_some()),
        ];
        let given = |names: &[(&'static str, bool)]| {
            let mut names = names.iter().filter(|(_, given)| *given);
            names.next().map(|(name, _)| *name)
        };
        if is_here && let Some(name) = given(&of_elsewhere) {
            return Err(format!(
                "expected no `{name}` next to `command`: it is for nodes that run elsewhere, \
                 with their addresses in [nodes]"
            ));
        }
        if !is_here && let Some(name) = given(&of_here) {
            return Err(format!(
                "missing field `command`, which starts a node here; `{name}` needs it"
            ));
        }
        for (one, other) in [("pause", "resume"), ("resume", "pause"), ("kill", "start")] {
            let has = |name| of_elsewhere.contains(&(name, true));
            if has(one) && !has(other) {
                return Err(format!("missing field `{other}`, which undoes `{one}`"));
            }
        }
        let ports = fields.ports.map_or_else(Vec::new, |ports| ports.0);
        let (stop_signal, stop_command) = match fields.stop {
            Some(StopField::Signal(signal)) => (Some(signal), None),
            Some(StopField::Command(words)) => (None, Some(words)),
            None => (None, None),
        };
        let runs = match fields.command {
            Some(_) if ports.is_empty() => return Err("missing field `ports`".to_owned()),
            Some(_) if stop_command.is_some() => {
                return Err("expected `stop` to be a signal such as \"SIGINT\"".to_owned());
            }
            None if stop_signal.is_some() => {
                let why = "expected `stop` to be a command, because the nodes run elsewhere; \
                           or is `command` missing, which starts a node here?";
                return Err(why.to_owned());
            }
            Some(command) => Deployment::Here(Box::new(Program {
                command,
                advertises: fields.advertises.unwrap_or(false),
                sends_lines: fields.messages.is_some(),
                environment: fields.environment.unwrap_or_default(),
                files: fields.files.unwrap_or_default(),
                user: fields.user,
                stop: stop_signal,
                logs: fields.logs.unwrap_or_default(),
                damage: fields.damage.unwrap_or_default(),
                programs: fields.programs.unwrap_or_default(),
                path: fields.path.unwrap_or_default(),
                restarts: fields.restarts,
                prepare: fields.prepare.unwrap_or_default(),
                log_never: fields.log_never.unwrap_or_default(),
                log_sometimes: fields.log_sometimes.unwrap_or_default(),
            })),
            None => Deployment::Elsewhere(Box::new(Commands {
                start: fields.start,
                stop: stop_command,
                kill: fields.kill,
                pause: fields.pause,
                resume: fields.resume,
                logs: fields.logs.filter(|words| !words.is_empty()).map(Command),
            })),
        };
        Ok(NodeTable {
            ports,
            ready: fields.ready.unwrap_or(NodeProbe::Tcp(None)),
            leader: fields.leader,
            standbys: fields.standbys,
            version: fields.version,
            needs: fields.needs,
            runs,
        })
    }
}

impl ManifestSchema {
    /// Finds fields that contradict each other. Returns one of them, and how to correct it.
    pub(crate) fn check(&self) -> Result<(), (&'static str, String)> {
        self.test.iter().try_for_each(TestTable::check)?;
        self.check_changes()?;

        let places = match (&self.nodes, &self.node.runs) {
            (Nodes::Count(_) | Nodes::Named(_), Deployment::Here(_)) => return Ok(()),
            (Nodes::Count(_) | Nodes::Named(_), Deployment::Elsewhere(_)) => {
                let what = "missing field `command`, which starts a node; if nodes run elsewhere, \
                            list their addresses in [nodes]";
                return Err(("node", what.to_owned()));
            }
            (Nodes::Elsewhere(_), Deployment::Here(_)) => {
                let what = "expected no addresses: nodes that `command` starts here get their own; \
                            for nodes that run elsewhere, use `start`, `kill` and so on instead";
                return Err(("nodes", what.to_owned()));
            }
            (Nodes::Elsewhere(places), Deployment::Elsewhere(_)) => places,
        };
        let has_port = |place: &NodeAddress| place.port.is_some() || !self.node.ports.is_empty();
        let without_port = places.iter().find(|place| !has_port(place));
        let what = match (&self.node.ready, without_port) {
            (
                NodeProbe::Tcp(None) | NodeProbe::Http(None, _) | NodeProbe::Https(None, _),
                Some(place),
            ) => format!(
                "expected `ports`, or a port in the address (\"{}:7000\"), to see when a node is ready",
                place.text
            ),
            (NodeProbe::Log(_), _) => {
                "expected `ready` to be tcp, http or command: nodes that run \
                                       elsewhere have no log here"
                    .to_owned()
            }
            _ => return Ok(()),
        };
        Err(("node", what))
    }

    /// All commands except those of the driver, of the tests and of `[membership]`.
    pub(crate) fn commands(&self) -> Vec<&Command<Template>> {
        let of_node: Vec<_> = match &self.node.runs {
            Deployment::Here(program) => [&program.command]
                .into_iter()
                .chain(&program.prepare.0)
                .collect(),
            Deployment::Elsewhere(it) => {
                let all = [
                    &it.start, &it.stop, &it.kill, &it.pause, &it.resume, &it.logs,
                ];
                all.into_iter().flatten().collect()
            }
        };
        let of_faults = self.faults.values();
        let of_faults = of_faults.flat_map(|fault| [&fault.install, &fault.heal]);
        let all = of_node.into_iter().chain(of_faults);
        let all = all
            .chain(&self.cluster.setup.0)
            .chain(self.maintenance.values());
        all.chain(&self.node.version).collect()
    }

    /// Whether nodes that run here must be reached by their host names.
    pub fn needs_host_names(&self) -> bool {
        let Some(program) = self.program() else {
            return false;
        };
        let tests = self.test.iter();
        let of_tests = tests
            .clone()
            .flat_map(|it| it.command.iter().chain(&it.finally));
        let commands = self.commands().into_iter().chain(of_tests);
        let of_members = self.membership.iter();
        let of_members = of_members.flat_map(|it| it.remove.0.iter().chain(&it.add.0));

        let mut texts = commands
            .flat_map(|command| &command.0)
            .chain(of_members.flat_map(MemberWord::parts))
            .chain(tests.flat_map(|it| it.environment.values()))
            .chain(program.environment.values())
            .chain(program.files.values());
        matches!(self.nodes, Nodes::Named(_)) || texts.any(Template::has_host)
    }

    /// The fault that the manifest defines with this name.
    pub fn fault(&self, name: &str) -> Option<&FaultTable> {
        let mut all = self.faults.iter();
        all.find(|(own, _)| own.0 == name).map(|(_, fault)| fault)
    }

    /// The program that the harness starts for each node, if it does.
    pub fn program(&self) -> Option<&Program> {
        match &self.node.runs {
            Deployment::Here(program) => Some(program),
            Deployment::Elsewhere(_) => None,
        }
    }
}

#[doc(hidden)] // former names
pub use self::{Deployment as Runs, ManifestSchema as Says, NodeAddress as Place};
