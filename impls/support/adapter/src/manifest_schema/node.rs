//! Reads the table `[node]` of a manifest. A *local* node is a process that the harness starts with
//! the key `command`. A *remote* node runs elsewhere, and the harness only controls it, with
//! commands such as `start` and `kill`.
//!
//! serde reads the table into [`NodeFields`], which has the keys of both kinds. `NodeTable::read`
//! then checks them, and builds a [`NodeTable`]. [`local_program`] and [`remote_commands`] take the
//! fields apart without `..`, so a new key compiles only when each of them uses or refuses it.
//!
//! The doc comments of `NodeFields` become the manual's reference of these keys.

#![deny(dead_code, unused_variables)]

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, de};

use super::{
    Command, CommandList, FileName, FilePattern, LocalhostPorts, LogMeanings, NodeAddress, Nodes,
    Ports, StopSignal,
};
use crate::readiness::{NodeProbe, Pattern};
use crate::settings::Settings;
use crate::template::Template;
use crate::toml_fields;

/// The table `[node]`, after its keys were checked.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "NodeFields")]
pub struct NodeTable {
    /// The ports for clients and peers; the clients' port comes first.
    pub ports: Vec<u16>,
    /// The probe that passes when the node is ready.
    pub ready: NodeProbe,
    /// The probe that passes on the leader.
    pub leader: Option<NodeProbe>,
    /// The command that prints the node's state, which must be the same at all nodes in the end.
    pub digest: Option<Command<Template>>,
    /// True if a node may refuse all clients while others serve.
    pub standbys: bool,
    /// The command that prints the version of the node's program.
    pub version: Option<Command<Template>>,
    /// The command that installs missing programs.
    pub needs: String,
    /// The node's local program, or its remote commands.
    pub runs: Deployment,
}

/// The place where nodes run.
#[derive(Clone, Debug, PartialEq)]
pub enum Deployment {
    /// On this host, as processes of the harness.
    Here(Box<Program>),
    /// Elsewhere, controlled by commands.
    Elsewhere(Box<Commands>),
}

/// A node's process.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// The program and its arguments.
    pub command: Command<Template>,
    /// True if nodes tell each other their own addresses, which rules out a proxy between them.
    pub advertises: bool,
    /// The ports of each node, if all nodes listen on 127.0.0.1 instead of on addresses of their
    /// own.
    pub localhost_ports: Option<LocalhostPorts>,
    /// True if every message between nodes is a line, so that single messages can be lost.
    pub sends_lines: bool,
    /// Additional environment variables.
    pub environment: BTreeMap<String, Template>,
    /// Files to write into the node's folder before it starts, by name.
    pub files: BTreeMap<FileName, Template>,
    /// The user that the program sees instead of root.
    pub user: Option<String>,
    /// The signal that shuts the node down.
    pub stop: Option<StopSignal>,
    /// The policy for restarting the node after it has exited by itself.
    pub restarts: Option<Restarts>,
    /// Log files or patterns for them, in addition to the node's output.
    pub logs: Vec<Template>,
    /// The files in the data folder that the fault `damage` may corrupt.
    pub damage: Vec<FilePattern>,
    /// Other programs that the command starts.
    pub programs: Vec<String>,
    /// Folders that are searched for programs, before `PATH` unless `$PATH` is among them.
    pub path: Vec<String>,
    /// The commands that run before the node's first start.
    pub prepare: CommandList,
    /// The settings that differ for the first node of its service.
    pub on_first_node: Settings,
    /// The settings that differ for every start of a node after the cluster has first served.
    pub on_restart: Settings,
    /// Patterns that no log line may match.
    pub log_never: Vec<Pattern>,
    /// Patterns that some line of the logs should match.
    pub log_sometimes: Vec<Pattern>,
    /// Patterns for the log lines from which the protocol's invariants are checked.
    pub log_means: LogMeanings,
}

/// The policy by which a supervisor restarts a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Restarts {
    /// After every exit, except with the code 0.
    OnFailure,
    /// After every exit.
    Always,
}

/// The commands that control a remote node.
#[derive(Clone, Debug, PartialEq)]
pub struct Commands {
    /// Starts the node with its existing data.
    pub start: Option<Command<Template>>,
    /// Shuts the node down.
    pub stop: Option<Command<Template>>,
    /// Kills the node.
    pub kill: Option<Command<Template>>,
    /// Pauses the node.
    pub pause: Option<Command<Template>>,
    /// Resumes the paused node.
    pub resume: Option<Command<Template>>,
    /// Prints the node's log.
    pub logs: Option<Command<Template>>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum MessageFraming {
    Lines,
}

/// All fields of `[node]`, for every kind of node.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct NodeFields {
    /// All ports that clients and other nodes connect to, with the clients' port first:
    /// `[2379, 2380]`. Required, unless the node has `localhost-ports`, is remote, or belongs to a
    /// service.
    ports: Option<Ports>,
    /// A probe that passes when the node is ready. By default, the node is ready when its first
    /// port accepts connections.
    ready: Option<NodeProbe>,
    // `leads` is a pattern under `log-means`: it matches the log line with which a node announces
    // that it leads. If the pattern has a group `shard`, the node leads only that shard, and not
    // the cluster.
    /// A probe that passes on the leader, so that the nemesis can target it. By default, the leader
    /// is the node with the highest term in the log pattern `leads`, unless that captures a
    /// `shard`.
    leader: Option<NodeProbe>,
    /// A command that prints the node's local state in a fixed order, without times or counters. In
    /// the end, it must print the same for all replicas, within 60 s each.
    digest: Option<Command<Template>>,
    // A *standby* is a healthy node that refuses clients, such as a replica that takes no writes.
    // Only the first sentence below defines the key. The rest tells users how a run manages without
    // it, in code that is not here. The "numbers" are keys of the store: 12 keys for three nodes.
    /// `true` if a node may refuse all clients while other nodes serve. The default is `false`.
    ///
    /// Without this key, a run learns before its first fault whether refusals are normal. While a
    /// node is unreachable, the run writes a sample of keys through the other nodes, because a
    /// write to another shard is no failover. The sample usually has four consecutive numbers for
    /// each node. Only the workloads for registers, sets, counters, queues and logs, `list-append`
    /// and `rw-register` have a sample.
    #[serde(default)]
    standbys: bool,
    /// A command that prints the program's version in its first line, for reports.
    version: Option<Command<Template>>,
    /// Advice that is shown if a program is missing: `"apt install etcd-server"`.
    #[serde(default)]
    needs: String,
    /// The program and its arguments. The program must stay in the foreground, and listen only on
    /// its own `{address}`. Required, unless the nodes are remote.
    command: Option<Command<Template>>,
    /// `true` if nodes tell each other their addresses. They then bypass Tribunal's proxies, so
    /// partitions need the virtual network. The default is `false`.
    advertises: Option<bool>,
    /// The fixed ports of each node on 127.0.0.1, in place of `ports`: `[7001, 7002, 7003]`, or
    /// `[[8081, 7001], [8082, 7002]]` with the clients' port first. It also sets the default number
    /// of nodes.
    localhost_ports: Option<LocalhostPorts>,
    /// `"lines"` if every message between nodes is one line on a one-way connection. This allows
    /// faults on single messages, with `--net router`.
    messages: Option<MessageFraming>,
    /// Additional environment variables: `{ PYTHONPATH = "{here}" }`.
    environment: Option<BTreeMap<String, Template>>,
    /// Files that Tribunal writes into the node's folder before its first start, and again if a
    /// setting in them changes: `{ "peers.txt" = "{lines:{number} {address}}" }`.
    files: Option<BTreeMap<FileName, Template>>,
    /// The user that a program sees if it refuses to run as root: `"postgres"`. Some containers
    /// forbid this, and `tribunal doctor` reports that.
    user: Option<String>,
    /// The files in `{data}` that the fault `damage` may corrupt: `["wal/*"]`. By default, there
    /// are none.
    damage: Option<Vec<FilePattern>>,
    /// Other programs that `command` starts. A run is refused if one of them is missing.
    programs: Option<Vec<String>>,
    /// Folders to search for programs before `PATH`: `["/usr/lib/postgresql/*/bin"]`. If `*`
    /// matches several folders, the newest version comes first. An entry `"$PATH"` moves `PATH` to
    /// that place in the list.
    path: Option<Vec<String>>,
    // A node that keeps exiting counts as crashed at its sixth exit within 10 s. But some servers
    // exit whenever a node that they depend on is unreachable, so the limit is off if that can be
    // the cause.
    /// `"on-failure"` restarts a node that fails, and `"always"` also one that exits with 0. By
    /// default, any exit is a crash. With this key, the sixth exit within 10 s is one, unless the
    /// node may only be missing another node.
    ///
    /// So a node restarts any number of times in containers, in a system of several services,
    /// during the cluster's first start, and during a fault on the network or on another node.
    restarts: Option<Restarts>,
    /// A command, or a list of commands, to run before each node's first start. Nodes take turns,
    /// each in its folder and with its `environment` and `user`.
    prepare: Option<CommandList>,
    /// Other values of settings for the first node of the cluster or service:
    /// `{ mode = "bootstrap" }`.
    on_first_node: Option<Settings>,
    /// Other values of settings for every start after the cluster has first served:
    /// `{ mode = "join" }`.
    on_restart: Option<Settings>,
    /// Regular expressions that no log line may match: `["ASSERTION FAILED", "^panic:"]`. A match
    /// is a violation.
    log_never: Option<Vec<Pattern>>,
    /// Regular expressions that must each match a log line in some run of a soak, or the soak is
    /// unknown: `["installed a snapshot"]`.
    log_sometimes: Option<Vec<Pattern>>,
    /// The table of log patterns for the invariants of the system's protocol.
    log_means: Option<LogMeanings>,
    /// The signal for a clean shutdown; `"SIGTERM"` by default. After it, only the exit code 101 or
    /// a signal such as SIGSEGV is a crash. For a remote node, it is the command that shuts the
    /// node down.
    stop: Option<StopField>,
    // After a loss of lines of any of the three kinds below, a forbidden line may have been missed.
    // One loss for each restart is harmless: a node may begin its log again at each start, and its
    // old lines were read while it was down.
    /// Log files or globs, relative to the node's folder: `["logs/*.log"]`. For a remote node, it
    /// is the command that prints the log.
    ///
    /// Files that were last written before the run are skipped. Patterns see a line without its
    /// escape sequences and control characters, and a line above 16 MiB in parts. Rotated logs,
    /// such as `app.log.1` or `app-2024-01-01.log.gz`, are followed. Lines can be lost with
    /// `copytruncate`, if a log is truncated without a copy, or if it is deleted within 50 ms of
    /// its rotation. If that happens more than once per restart, a run with `log-never` is unknown.
    logs: Option<Vec<Template>>,
    /// The command that starts a remote node with its existing data.
    start: Option<Command<Template>>,
    /// The command that kills a remote node. It needs `start`.
    kill: Option<Command<Template>>,
    /// The command that pauses a remote node. It needs `resume`.
    pause: Option<Command<Template>>,
    /// The command that resumes a paused remote node. It needs `pause`.
    resume: Option<Command<Template>>,
}

impl NodeFields {
    /// Returns the probe that passes on the leader, if the manifest gives a way to find it.
    fn leader_probe(&self) -> Option<NodeProbe> {
        if let Some(probe) = &self.leader {
            return Some(probe.clone());
        }

        // `LogMeanings::leads` skips the patterns that capture a `shard`.
        let cluster_leader_pattern = self.log_means.as_ref().and_then(LogMeanings::leads);
        // Every running node passes this probe. The run picks the leader among them by their logs.
        cluster_leader_pattern.map(|_| NodeProbe::Running)
    }
}

/// The value of `stop`: a signal for a local node, or a command for a remote one.
enum StopField {
    Signal(StopSignal),
    Command(Command<Template>),
}

impl StopField {
    fn into_signal(self) -> Result<StopSignal, String> {
        match self {
            StopField::Signal(signal) => Ok(signal),
            StopField::Command(_) => {
                Err("expected `stop` to be a signal such as \"SIGINT\"".to_owned())
            }
        }
    }

    fn into_command(self) -> Result<Command<Template>, String> {
        match self {
            StopField::Command(command) => Ok(command),
            StopField::Signal(_) => {
                let why = "expected `stop` to be a command, because the nodes run elsewhere; \
                           or is `command` missing, which starts a node here?";
                Err(why.to_owned())
            }
        }
    }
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
        let table = NodeTable::read(fields)?;
        if matches!(table.runs, Deployment::Here(_)) && table.ports.is_empty() {
            return Err("missing field `ports`".to_owned());
        }
        Ok(table)
    }
}

/// The keys of `[node]` within a table `[service.NAME]`. Such a node is local, and need not have a
/// port.
#[derive(Deserialize)]
#[serde(try_from = "NodeFields")]
pub(super) struct ServiceNodeTable(pub NodeTable);

impl TryFrom<NodeFields> for ServiceNodeTable {
    type Error = String;

    fn try_from(fields: NodeFields) -> Result<ServiceNodeTable, String> {
        if fields.command.is_none() {
            let what = "missing field `command`, which starts a node of the service, or `from`, \
                        which names a known system, as in from = \"etcd\"";
            return Err(what.to_owned());
        }
        if fields.messages.is_some() {
            let what = "expected no `messages`: services are linked by a virtual network, which forwards \
                        packets and knows no messages";
            return Err(what.to_owned());
        }
        if fields.localhost_ports.is_some() {
            return Err("expected `ports`: `localhost-ports` works only under [node]".to_owned());
        }

        let has_probe = fields.ready.is_some();
        let mut table = NodeTable::read(fields)?;
        // A node without a port, such as a background worker, cannot be probed by a connection. So
        // by default, it is ready while its process runs.
        if table.ports.is_empty() {
            if !has_probe {
                table.ready = NodeProbe::Running;
            }
            let mut probes = [&table.ready].into_iter().chain(&table.leader);
            if probes.any(NodeProbe::needs_first_port) {
                return Err(
                    "expected `ports`, or a port in the probe, as in \"7000/health\"".into(),
                );
            }
        }
        Ok(ServiceNodeTable(table))
    }
}

/// All keys of `[node]`.
pub(super) fn node_keys() -> &'static [&'static str] {
    toml_fields::field_names::<NodeFields>()
}

impl NodeTable {
    /// Returns a placeholder for `[node]`, which a manifest with services has until they are read.
    pub(super) fn absent() -> NodeTable {
        NodeTable::read(NodeFields::default()).expect("a node that runs elsewhere needs no key")
    }

    /// Checks the keys, and fills in the defaults. The node is local if it has a `command`.
    fn read(fields: NodeFields) -> Result<NodeTable, String> {
        let ports = match (&fields.ports, &fields.localhost_ports) {
            (Some(_), Some(_)) => {
                return Err("expected no `ports` next to `localhost-ports`".into());
            }
            (Some(ports), None) => ports.0.clone(),
            // Each node has other ports, and those of n1 stand for all.
            (None, Some(ports)) => ports.of(1).to_vec(),
            (None, None) => Vec::new(),
        };

        Ok(NodeTable {
            ports,
            ready: fields.ready.clone().unwrap_or(NodeProbe::Tcp(None)),
            leader: fields.leader_probe(),
            digest: fields.digest.clone(),
            standbys: fields.standbys,
            version: fields.version.clone(),
            needs: fields.needs.clone(),
            runs: match fields.command.clone() {
                Some(command) => Deployment::Here(Box::new(local_program(command, fields)?)),
                None => Deployment::Elsewhere(Box::new(remote_commands(fields)?)),
            },
        })
    }
}

/// Reads the keys of a local node, which `command` starts.
fn local_program(command: Command<Template>, fields: NodeFields) -> Result<Program, String> {
    let NodeFields {
        // These belong to every node.
        ports: _,
        ready: _,
        leader: _,
        digest: _,
        standbys: _,
        version: _,
        needs: _,
        // The caller has passed this key as `command`.
        command: _,
        advertises,
        localhost_ports,
        messages,
        environment,
        files,
        user,
        damage,
        programs,
        path,
        restarts,
        prepare,
        on_first_node,
        on_restart,
        log_never,
        log_sometimes,
        log_means,
        stop,
        logs,
        start,
        kill,
        pause,
        resume,
    } = fields;

    refuse_remote_key("start", start)?;
    refuse_remote_key("kill", kill)?;
    refuse_remote_key("pause", pause)?;
    refuse_remote_key("resume", resume)?;

    Ok(Program {
        command,
        advertises: advertises.unwrap_or(false),
        localhost_ports,
        sends_lines: messages.is_some(),
        environment: environment.unwrap_or_default(),
        files: files.unwrap_or_default(),
        user,
        stop: stop.map(StopField::into_signal).transpose()?,
        logs: logs.unwrap_or_default(),
        damage: damage.unwrap_or_default(),
        programs: programs.unwrap_or_default(),
        path: path.unwrap_or_default(),
        restarts,
        prepare: prepare.unwrap_or_default(),
        on_first_node: on_first_node.unwrap_or_default(),
        on_restart: on_restart.unwrap_or_default(),
        log_never: log_never.unwrap_or_default(),
        log_sometimes: log_sometimes.unwrap_or_default(),
        log_means: log_means.unwrap_or_default(),
    })
}

/// Reads the keys of a remote node.
fn remote_commands(fields: NodeFields) -> Result<Commands, String> {
    let NodeFields {
        // These belong to every node.
        ports: _,
        ready: _,
        leader: _,
        digest: _,
        standbys: _,
        version: _,
        needs: _,
        // The caller has found no `command`.
        command: _,
        advertises,
        localhost_ports,
        messages,
        environment,
        files,
        user,
        damage,
        programs,
        path,
        restarts,
        prepare,
        on_first_node,
        on_restart,
        log_never,
        log_sometimes,
        log_means,
        stop,
        logs,
        start,
        kill,
        pause,
        resume,
    } = fields;

    refuse_local_key("advertises", advertises)?;
    refuse_local_key("localhost-ports", localhost_ports)?;
    refuse_local_key("messages", messages)?;
    refuse_local_key("environment", environment)?;
    refuse_local_key("files", files)?;
    refuse_local_key("user", user)?;
    refuse_local_key("damage", damage)?;
    refuse_local_key("programs", programs)?;
    refuse_local_key("path", path)?;
    refuse_local_key("restarts", restarts)?;
    refuse_local_key("prepare", prepare)?;
    refuse_local_key("on-first-node", on_first_node)?;
    refuse_local_key("on-restart", on_restart)?;
    refuse_local_key("log-never", log_never)?;
    refuse_local_key("log-sometimes", log_sometimes)?;
    refuse_local_key("log-means", log_means)?;

    // A fault must be able to heal.
    let missing_undo = |undo, key| Err(format!("missing field `{undo}`, which undoes `{key}`"));
    if pause.is_some() && resume.is_none() {
        return missing_undo("resume", "pause");
    }
    if resume.is_some() && pause.is_none() {
        return missing_undo("pause", "resume");
    }
    if kill.is_some() && start.is_none() {
        return missing_undo("start", "kill");
    }

    Ok(Commands {
        start,
        stop: stop.map(StopField::into_command).transpose()?,
        kill,
        pause,
        resume,
        logs: logs.filter(|words| !words.is_empty()).map(Command),
    })
}

/// Refuses a key that only remote nodes have, if it is given.
fn refuse_remote_key<T>(key: &str, value: Option<T>) -> Result<(), String> {
    if value.is_some() {
        return Err(format!(
            "expected no `{key}` next to `command`: it is for nodes that run elsewhere, \
             with their addresses in [nodes]"
        ));
    }
    Ok(())
}

/// Refuses a key that only local nodes have, if it is given.
fn refuse_local_key<T>(key: &str, value: Option<T>) -> Result<(), String> {
    if value.is_some() {
        return Err(format!(
            "missing field `command`, which starts a node here; `{key}` needs it"
        ));
    }
    Ok(())
}

impl NodeTable {
    /// Checks that the table fits `nodes`, the manifest's number or list of nodes: remote nodes
    /// need addresses there, and local ones must have none. The error has the wrong key, and
    /// advice.
    pub(super) fn check(&self, nodes: &Nodes) -> Result<(), (&'static str, String)> {
        match (nodes, &self.runs) {
            // The nodes of a `[service.NAME]` are always local.
            (Nodes::InStack(..), _) => Ok(()),
            (Nodes::Count(_) | Nodes::Named(_), Deployment::Here(_)) => Ok(()),
            (Nodes::Count(_) | Nodes::Named(_), Deployment::Elsewhere(_)) => {
                let what = "missing field `command`, which starts a node; if nodes run elsewhere, \
                            list their addresses in [nodes]";
                Err(("node", what.to_owned()))
            }
            (Nodes::Elsewhere(_), Deployment::Here(_)) => {
                let what = "expected no addresses: nodes that `command` starts here get their own; \
                            for nodes that run elsewhere, use `start`, `kill` and so on instead";
                Err(("nodes", what.to_owned()))
            }
            (Nodes::Elsewhere(addresses), Deployment::Elsewhere(_)) => self
                .check_remote_probe(addresses)
                .map_err(|what| ("node", what)),
        }
    }

    /// Checks that `ready` can reach the nodes at these addresses.
    fn check_remote_probe(&self, addresses: &[NodeAddress]) -> Result<(), String> {
        let has_port = |address: &NodeAddress| address.port.is_some() || !self.ports.is_empty();
        let without_port = addresses.iter().find(|address| !has_port(address));

        match (&self.ready, without_port) {
            (probe, Some(address)) if probe.needs_first_port() => Err(format!(
                "expected `ports`, or a port in the address (\"{}:7000\"), to see when a node is ready",
                address.text
            )),
            (NodeProbe::Log(_), _) => {
                let what = "expected `ready` to be tcp, http or command: nodes that run elsewhere \
                            have no log here";
                Err(what.to_owned())
            }
            _ => Ok(()),
        }
    }
}
