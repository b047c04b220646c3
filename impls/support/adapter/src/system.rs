//! The interface between the harness of `tribunal run` and a system under test: how to start a
//! node, whether it is ready, which node leads, and how to perform one operation.
//!
//! [`System`] is the main trait. The built-in systems implement it, and so does `ManifestSystem`,
//! for any third-party system with a manifest. The other types here are its arguments and results.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use tribunal_histories::Value;

use crate::program_info::ProgramInfo;
use crate::settings::Settings;
use crate::stack::Stack;

/// The file that a node leaves in its folder when it notices that the nodes flood each other: they
/// send more messages than can ever be delivered. The file describes the evidence in words.
pub const FLOOD_FILE: &str = "flood.txt";

/// A future that a trait object can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The number of a node: 1 is `n1`.
pub type NodeNumber = u8;

/// The addresses and folders of a node.
#[derive(Clone, Debug)]
pub struct NodePlan {
    /// The node.
    pub node: NodeNumber,
    /// The address on which the node listens for peers.
    pub peer_listen: SocketAddr,
    /// The address on which the node listens for clients.
    pub client_listen: SocketAddr,
    /// The addresses at which the node reaches the other nodes. They belong to links that the
    /// harness controls, not to the nodes themselves.
    pub peers: BTreeMap<NodeNumber, SocketAddr>,
    /// The node's data folder, which is kept across restarts.
    pub data: PathBuf,
    /// The name of this cluster, which is unique on the host.
    pub cluster: String,
    /// The file for the node's *trace*, if it should write one. A trace records the inputs of a
    /// built-in node, so that its steps can be replayed and checked.
    pub trace: Option<PathBuf>,
}

impl NodePlan {
    /// The folder of the run, which has the data in `nodes/N/data`.
    pub fn run_folder(&self) -> &Path {
        self.data.ancestors().nth(3).unwrap_or(&self.data)
    }

    /// Returns a copy of this plan whose `peers` are the other nodes' addresses for clients. No
    /// partition cuts those.
    pub fn seen_by_clients(&self, plans: &[NodePlan]) -> NodePlan {
        let others = plans.iter().filter(|other| other.node != self.node);
        NodePlan {
            peers: others.map(|it| (it.node, it.client_listen)).collect(),
            ..self.clone()
        }
    }
}

/// A command line to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandLine {
    /// The program.
    pub program: PathBuf,
    /// The program's arguments.
    pub arguments: Vec<String>,
    /// Additional environment variables.
    pub environment: BTreeMap<String, String>,
}

/// The status that a node reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// Term, ballot or epoch.
    pub epoch: u64,
    /// True if the node leads in that epoch.
    pub leads: bool,
    /// The time for which the node has led, if the system reports it.
    pub led_for: Option<Duration>,
    /// The position up to which the node has applied decisions.
    pub applied: u64,
    /// A digest of the node's state at `applied`, if the system supports that.
    pub digest: Option<u64>,
    /// The position up to which the node's log is compacted; 0 if it has no log.
    pub compacted: u64,
    /// The members of the cluster, if they can change.
    pub members: Option<Members>,
    /// The open transactions that the node knows of, if the system supports that.
    pub transactions: Option<Transactions>,
    /// The time of day on the node's clock, since 1970, if the system supports that.
    pub time_of_day: Option<Duration>,
}

/// The open transactions that a node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The number of undecided transactions that the node coordinates.
    pub undecided: u64,
    /// The transactions that the node has prepared without knowing the outcome, with their
    /// coordinators.
    pub in_doubt: BTreeMap<String, NodeNumber>,
}

/// The latest committed members of the cluster that a node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The members that vote.
    pub voters: BTreeSet<NodeNumber>,
    /// The members that receive decisions without voting.
    pub learners: BTreeSet<NodeNumber>,
    /// True if the node knows of a later change that is not committed.
    pub is_changing: bool,
}

/// An optional capability of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Capability {
    /// Nodes can compact their logs. Their status has the position.
    Compaction,
    /// The members of the cluster can change. Either the nodes report the members in their status,
    /// or the system has [`MemberCommands`].
    Membership,
    /// Leadership can be moved to another node.
    Transfer,
    /// Clients can read the data of one node, which can be stale. The response includes its
    /// position in the order of all writes.
    LocalReads,
    /// The status of the nodes shows which one leads.
    Leader,
    /// The status of a node has the transactions that it coordinates, and those in doubt.
    Transactions,
    /// A node can change to another version of the system.
    Upgrade,
}

impl Capability {
    /// The capabilities for operators, not for clients.
    pub const OPERATOR: &'static [Capability] = &[
        Capability::Compaction,
        Capability::Membership,
        Capability::Transfer,
    ];
}

/// An administrative request to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Administration {
    /// Compact the log as far as possible.
    Compact,
    /// Remove this node from the cluster.
    Remove(NodeNumber),
    /// Take the next step that makes this node a voter again: add it as a learner, and promote it
    /// when it has caught up. Repeated until the status shows that it votes.
    Add(NodeNumber),
    /// Hand over leadership to this node.
    Transfer(NodeNumber),
}

/// An action on a node or on the whole cluster, for which the system's manifest has a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdminCommand<'a> {
    /// Start the node with its existing data.
    Start,
    /// Shut the node down.
    Stop,
    /// Kill the node.
    Kill,
    /// Pause the node.
    Pause,
    /// Resume the paused node.
    Resume,
    /// Print the node's log.
    Logs,
    /// Install the manifest's fault with this name.
    Install(&'a str),
    /// Heal the manifest's fault with this name.
    Heal(&'a str),
}

/// Options for a node's process, apart from its command line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessOptions {
    /// The signal that shuts the process down, such as `SIGINT`; SIGTERM if there is none.
    pub stop: Option<String>,
    /// The user that the process sees itself as, instead of root.
    pub user: Option<String>,
    /// Log files, in addition to the process's output.
    pub logs: Vec<PathBuf>,
    /// True if the process is restarted when it ends with a failure.
    pub restarts: bool,
}

/// Time limits for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeTimeouts {
    /// The limit from the start of all nodes until the cluster serves.
    pub start: Duration,
    /// The limit from the restart of a node until it is ready.
    pub restart: Duration,
    /// The limit for a request for a node's status.
    pub status: Duration,
}

impl Default for NodeTimeouts {
    /// Limits for servers that start within milliseconds.
    fn default() -> NodeTimeouts {
        NodeTimeouts {
            start: Duration::from_secs(30),
            restart: Duration::from_secs(15),
            status: Duration::from_millis(500),
        }
    }
}

/// The output after which a node should crash itself. An *output* is a message, a response or a
/// write to disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashPlace<'a> {
    /// The kind of output:
    ///
    /// - `send`, `answer`: a message to a peer, or a response to a client.
    /// - `early-send`, `early-answer`: the same, but only if it leaves before an earlier write to
    ///   disk is durable.
    /// - `persist-asked`, `persist`: a write to disk, before any data is written, or once it is
    ///   durable.
    pub after: &'a str,
    /// The kind of message or record, if it matters.
    pub of: Option<&'a str>,
    /// The number of the matching output: 1 for the first after the node was asked to crash.
    pub ordinal: u64,
}

/// The kinds of messages and records that a crash can name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CrashKinds {
    /// Kinds of messages between nodes.
    pub messages: Vec<String>,
    /// Kinds of records on their disks.
    pub records: Vec<String>,
}

/// The bound on the time until other nodes suspect a failed node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DetectionBound {
    /// The time after which all other nodes suspect the failed node, if nothing slows them down.
    pub within: Duration,
    /// True if a node's opinion of another node does not depend on third nodes.
    pub pairwise: bool,
}

/// The two versions of a system between which its nodes can change. A node keeps its version until
/// the next change.
pub trait Versions: Send + Sync {
    /// The version of a node in words, such as `version=B`.
    fn version(&self, node: NodeNumber) -> String;

    /// Checks whether a node can change its version, or returns why not.
    fn may_change(&self, node: NodeNumber) -> Result<(), String>;

    /// Switches a node that is down to the other version. [`System::command`] then starts that
    /// version.
    fn change(&self, plan: &NodePlan) -> Result<(), String>;
}

/// The commands that change the members of a third-party system.
pub trait MemberCommands: Send + Sync {
    /// The command that asks the member `via` to remove a node.
    fn remove(&self, plan: &NodePlan, via: &NodePlan) -> CommandLine;

    /// The command that asks the member `via` to add a node.
    fn add(&self, plan: &NodePlan, via: &NodePlan) -> CommandLine;

    /// Empties the data folder of a node that is down. [`System::command`] then starts it as a
    /// node that joins.
    fn reset(&self, plan: &NodePlan) -> Result<(), String>;

    /// Checks whether a node that was added has become a member, or returns why not.
    fn has_joined<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<(), String>>;
}

/// The ways in which a single node can start differently.
pub trait StartChanges: Send + Sync {
    /// Checks whether a node could start with these settings, or returns why not.
    fn check_settings(&self, node: NodeNumber, settings: &Settings) -> Result<(), String>;

    /// Checks whether further arguments to a node's command would reach the server, or returns why
    /// not.
    fn check_arguments(&self, node: NodeNumber) -> Result<(), String>;

    /// Gives these settings to a node that is down, for all later starts. [`System::command`] then
    /// uses them.
    fn change_settings(&self, plan: &NodePlan, settings: &Settings) -> Result<(), String>;

    /// Restores the manifest's files that a node has lost with its data.
    fn restore_files(&self, plan: &NodePlan) -> Result<(), String>;
}

/// A kind of system under test.
///
/// Only `name`, `command`, `status` and `client` are required. The defaults of the other methods
/// mean that the system lacks the feature. A run uses the methods in these phases:
///
/// | phase | methods |
/// |---|---|
/// | planning | `capabilities`, `ports`, `stack`, `is_elsewhere`, `patience` |
/// | preparing the folders | `prepare`, `prepare_commands` |
/// | starting | `command`, `manners`, `status`, `setup_commands`, `start_clients`, `end_first_start` |
/// | the load | `client`, `gives_up` |
/// | faults | `crash_at`, `administer`, `deed`, `damageable`, `maintenance_command`, `versions`, `start_changes`, `member_commands` |
/// | the verdict | `digest_command`, `unreadable_answer`, `troubles` |
///
/// Some names are older than their meaning, and stay because users' programs implement them:
/// `manners` are a process's options, `patience` is time limits, and a `deed` is an administrative
/// command.
pub trait System: Send + Sync {
    /// The system's name on the command line.
    fn name(&self) -> &str;

    /// The command that starts a node.
    fn command(&self, plan: &NodePlan) -> CommandLine;

    /// Records that the next start of a node is a restart. Returns whether [`System::command`]
    /// differs for a restart.
    fn end_first_start(&self, plan: &NodePlan) -> Result<bool, String> {
        let _ = plan;
        Ok(false)
    }

    /// The programs that the nodes run, if they are files on this host.
    fn programs(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// The program that a node runs, and its version.
    fn program_info<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, ProgramInfo> {
        let _ = plan;
        let info = ProgramInfo {
            path: self.programs().into_iter().next(),
            version: None,
        };
        Box::pin(async { info })
    }

    /// The status of a running node, or an error while it is not ready.
    fn status<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<NodeStatus, ClientError>>;

    /// The exit code of a node that has crashed itself on request, if the system supports that.
    fn crash_code(&self) -> Option<i32> {
        None
    }

    /// The kinds of messages and records that a crash can name.
    fn crash_kinds(&self) -> CrashKinds {
        CrashKinds::default()
    }

    /// Asks a node to crash itself after an output. With `None`, withdraws the request.
    fn crash_at<'a>(
        &'a self,
        _plan: &'a NodePlan,
        _place: Option<CrashPlace<'a>>,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        let why = "its nodes cannot be asked to crash";
        Box::pin(async move { Err(ClientError::Protocol(why.to_owned())) })
    }

    /// The system's optional capabilities.
    fn capabilities(&self) -> &[Capability] {
        &[]
    }

    /// Sends an administrative request to the node of `plan`, which must be the leader for anything
    /// except a compaction. `Ok` means success, and an error means failure or an unknown outcome.
    /// The caller checks the effect in the status, and sets the time limit.
    fn administer<'a>(
        &'a self,
        plan: &'a NodePlan,
        operation: Administration,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        let _ = (plan, operation);
        Box::pin(async { Err(ClientError::NotSupported) })
    }

    /// For a system with a failure detector, the time within which a failed node is suspected in a
    /// cluster of this size.
    fn detects(&self, nodes: NodeNumber) -> Option<DetectionBound> {
        let _ = nodes;
        None
    }

    /// The fixed ports of the nodes, each of which then has its own address. Empty if each node is
    /// assigned a port for peers and a port for clients.
    fn ports(&self) -> &[u16] {
        &[]
    }

    /// Like [`System::ports`], for one node. Empty for a node of a service without ports.
    fn ports_of(&self, node: NodeNumber) -> &[u16] {
        let _ = node;
        self.ports()
    }

    /// The system's services, if it has several kinds of node.
    fn stack(&self) -> Option<&Stack> {
        None
    }

    /// The file that describes the system, if there is one. Errors at the start of nodes refer to
    /// it.
    fn described_in(&self) -> Option<&Path> {
        None
    }

    /// Returns the options for a node's process apart from its command line, such as its user and
    /// the signal that stops it.
    fn manners(&self, plan: &NodePlan) -> ProcessOptions {
        let _ = plan;
        ProcessOptions::default()
    }

    /// The time limits for the nodes.
    fn patience(&self) -> NodeTimeouts {
        NodeTimeouts::default()
    }

    /// The time limits for one node. [`System::patience`] has the longest limits of all nodes.
    fn patience_with(&self, node: NodeNumber) -> NodeTimeouts {
        let _ = node;
        self.patience()
    }

    /// Returns whether the nodes run elsewhere, so that only an [`AdminCommand`] controls them.
    fn is_elsewhere(&self) -> bool {
        false
    }

    /// Checks whether a node is up and has repaired all damage, or returns why not.
    fn is_whole<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move { self.status(plan).await.map(drop) })
    }

    /// Patterns such as `wal/*` for the files in a node's data folder whose loss the node can
    /// survive. They can be damaged while the node is down.
    fn damageable(&self) -> Vec<String> {
        Vec::new()
    }

    /// Like [`System::damageable`], for one node.
    fn damageable_at(&self, node: NodeNumber) -> Vec<String> {
        let _ = node;
        self.damageable()
    }

    /// Returns the manifest's command for an administrative action on a node, if there is one.
    fn deed(&self, deed: AdminCommand<'_>, plan: &NodePlan) -> Option<CommandLine> {
        let _ = (deed, plan);
        None
    }

    /// Returns whether the user's own fault with this name, from `[fault.NAME]`, is installed on
    /// each target node, rather than once for the whole cluster.
    fn is_of_nodes(&self, fault: &str) -> bool {
        let _ = fault;
        false
    }

    /// Prepares a run with its files in `folder`, before any node starts. Errors are for the user.
    fn prepare<'a>(
        &'a self,
        plans: &'a [NodePlan],
        folder: &'a Path,
    ) -> BoxFuture<'a, Result<(), String>> {
        let _ = (plans, folder);
        Box::pin(async { Ok(()) })
    }

    /// The commands that run before the first start of a node, in its folder.
    fn prepare_commands(&self, plan: &NodePlan) -> Vec<CommandLine> {
        let _ = plan;
        Vec::new()
    }

    /// Starts the programs of the clients, so that their mistakes show before the first operation.
    /// They may need the files that [`System::prepare_commands`] have created. Errors are for the
    /// user.
    fn start_clients(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// The commands that run once, when all nodes are ready for the first time.
    fn setup_commands(&self, plans: &[NodePlan]) -> Vec<CommandLine> {
        let _ = plans;
        Vec::new()
    }

    /// The commands that run once, when all nodes of this node's service are ready for the first
    /// time. A system with a [`System::stack`] has these instead of [`System::setup_commands`].
    fn service_setup_commands(&self, plan: &NodePlan) -> Vec<CommandLine> {
        let _ = plan;
        Vec::new()
    }

    /// Returns the command with this name from the manifest's `[maintenance]`, if there is one.
    /// Such a command is an operator's routine work on a running node, such as a compaction.
    fn maintenance_command(&self, name: &str, plan: &NodePlan) -> Option<CommandLine> {
        let _ = (name, plan);
        None
    }

    /// The command that prints the state of a node, if replicas are compared that way.
    fn digest_command(&self, plan: &NodePlan) -> Option<CommandLine> {
        let _ = plan;
        None
    }

    /// The system's versions, if it has [`Capability::Upgrade`].
    fn versions(&self) -> Option<&dyn Versions> {
        None
    }

    /// The ways to start a single node differently, if a manifest has the nodes' command.
    fn start_changes(&self) -> Option<&dyn StartChanges> {
        None
    }

    /// The commands that change the system's members, if it needs commands for that.
    fn member_commands(&self) -> Option<&dyn MemberCommands> {
        None
    }

    /// Problems on the harness's side, such as a restarted driver. They say nothing about the
    /// system.
    fn troubles(&self) -> Vec<String> {
        Vec::new()
    }

    /// Describes the first response that was received but could not be read, if there was one. Its
    /// operation has an unknown outcome, so the run cannot be valid.
    fn unreadable_answer(&self) -> Option<String> {
        None
    }

    /// The reason why the run cannot continue, if the client side is broken.
    fn gives_up(&self) -> Option<String> {
        None
    }

    /// Creates a client that contacts the node of `plan` first. Redirects need all `plans`.
    fn client(
        &self,
        plan: &NodePlan,
        plans: &[NodePlan],
        options: &ClientOptions,
    ) -> Box<dyn Client>;
}

/// Options for a client.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The time limit for one operation.
    pub timeout: Duration,
    /// True if an operation with an unknown outcome is sent again until `timeout`, with the same
    /// session and serial number.
    pub retry: bool,
}

/// One operation of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    /// The name, such as `read`, `write` or `cas`.
    pub f: String,
    /// The key.
    pub key: Value,
    /// The value; null for a read, `[old, new]` for a cas.
    pub value: Value,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The operation took effect. The value is for the history.
    Ok(Value),
    /// The operation did not take effect, and never will.
    Fail(String),
    /// The operation did not take effect because of the data: a cas found a different value, or a
    /// transaction had a conflict. The system was available.
    Refused(String),
    /// The outcome is unknown: the operation may have taken effect, or may do so later.
    Info(String),
}

/// The words that mark a client's error as a timeout. Python and Rust use them in their own errors.
pub(crate) const TIMED_OUT: &str = "timed out";

impl Completion {
    /// Returns whether the operation failed because no response came.
    ///
    /// A timeout usually leaves the outcome unknown, and is an `Info`. But sometimes the client
    /// knows better: if a transaction times out before its commit is sent, it can never commit.
    /// That is a `Fail`. The harness must still tell it from an error that the node has reported,
    /// because this node may simply hang.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Completion::Fail(why) if why.contains(TIMED_OUT))
    }
}

/// A logical client, which performs one operation at a time.
pub trait Client: Send {
    /// Performs one operation. All errors are part of the completion.
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion>;

    /// The last node that the client contacted, for the history.
    fn node(&self) -> NodeNumber;

    /// The node that gave the last response, if a client follows redirects without moving there.
    fn answered_by(&self) -> NodeNumber {
        self.node()
    }
}

/// An error from a request to a node.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// There is no connection, or it broke.
    #[error("cannot reach the node")]
    Io(#[from] std::io::Error),
    /// The adapter does not understand the response.
    #[error("unexpected response from the node: {0}")]
    Protocol(String),
    /// The node is not ready, for this reason.
    #[error("{0}")]
    NotReady(String),
    /// The node refused the request, or does not know the outcome. The text is the node's.
    #[error("the request did not succeed: {0}")]
    Refused(String),
    /// The system does not support the request.
    #[error("the system does not support this request")]
    NotSupported,
    /// The node did not respond in time.
    #[error("no response within {0:?}")]
    Timeout(Duration),
}

#[doc(hidden)] // former names
pub use self::{
    AdminCommand as Deed, BoxFuture as Pending, DetectionBound as Detects,
    NodeTimeouts as Patience, ProcessOptions as Manners,
};
