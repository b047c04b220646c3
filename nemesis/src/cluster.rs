//! The interface between a nemesis and a cluster. The harness implements `Cluster` for the system
//! under test. The nemesis uses that trait to find targets, to inject faults and to verify their
//! heals.
//!
//! A cluster must list its nodes, say which of them lead and are ready, and give access to their
//! `Processes` and their `Network`. Most other methods serve one kind of fault, and have a default
//! for a cluster that lacks the ability. Three larger abilities have traits of their own:
//!
//! | trait | ability |
//! |---|---|
//! | `Administration` | requests to change the members or the leader, and to compact a log |
//! | `MemberChanges` | changes of the members, by the commands in a manifest |
//! | `VersionChanges` | a restart of a node with another version of its program |

use std::any::Any;
use std::collections::BTreeMap;
use std::time::Duration;

pub use tribunal_adapter::{Members, NodeStatus, Transactions};

pub use crate::mechanisms::commands::FaultCommand;
pub use crate::mechanisms::corrupt_file::DamageTargets;
pub use crate::mechanisms::{BoxFuture, Network, Processes};
use crate::vocabulary::{CrashPlace, Edge, LogPattern, Node};

/// A node that reports that it leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The node that leads.
    pub node: Node,
    /// The term, ballot or epoch in which the node leads.
    pub epoch: u64,
}

/// A service that must be ready when a node of another service starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The nodes of the service.
    pub nodes: Vec<Node>,
    /// The number of nodes that the service can lose and still serve.
    pub spare: usize,
}

/// A pause in the clients' requests, which begins with one last write.
pub struct QuietPeriod {
    /// True if the last write was acknowledged.
    pub is_acknowledged: bool,
    /// Reads the last write back. Await this when the nodes are back.
    pub read_back: BoxFuture<'static, ()>,
    /// A guard that keeps the clients paused. They resume when it is dropped.
    pub clients: Box<dyn Any + Send>,
}

/// Administrative requests to a cluster. `Ok` means success, and an error means failure or an
/// unknown outcome. The nemesis sets the time limits, and checks the effect in the status of the
/// nodes.
pub trait Administration: Send + Sync {
    /// Returns the status of each node that reports a status.
    fn standings(&self) -> BoxFuture<'_, BTreeMap<Node, NodeStatus>>;

    /// Asks the leader to remove a node from the cluster.
    fn remove(&self, leader: Node, node: Node) -> BoxFuture<'_, Result<(), String>>;

    /// Asks the leader for the next step that makes a node a voter.
    fn add(&self, leader: Node, node: Node) -> BoxFuture<'_, Result<(), String>>;

    /// Asks the leader to let another node lead.
    fn transfer(&self, leader: Node, to: Node) -> BoxFuture<'_, Result<(), String>>;

    /// Asks a node to compact its log as far as possible.
    fn compact(&self, node: Node) -> BoxFuture<'_, Result<(), String>>;
}

/// Membership changes through the commands of a third-party system. `Ok` describes a command that
/// has succeeded; after an error, the command's effect is unknown. Each command has its own time
/// limit.
pub trait MemberChanges: Send + Sync {
    /// Asks the member `via` to remove a node.
    fn remove(&self, node: Node, via: Node) -> BoxFuture<'_, Result<String, String>>;

    /// Prepares a node that is down to start as a new node, without data.
    fn reset(&self, node: Node) -> BoxFuture<'_, Result<(), String>>;

    /// Asks the member `via` to add a node.
    fn add(&self, node: Node, via: Node) -> BoxFuture<'_, Result<String, String>>;

    /// Checks whether a node serves as a member, or returns why not.
    fn has_joined(&self, node: Node) -> BoxFuture<'_, Result<(), String>>;
}

/// Changes between two versions of a system.
pub trait VersionChanges: Send + Sync {
    /// Checks whether a node can change its version, or returns why not.
    fn may_change(&self, node: Node) -> Result<(), String>;

    /// Makes a node that is down restart with the other version, and returns a description of the
    /// change.
    fn change(&self, node: Node) -> Result<String, String>;
}

/// The cluster under test, as a nemesis sees it.
pub trait Cluster: Send + Sync {
    /// Returns the nodes of the cluster, in order.
    fn nodes(&self) -> Vec<Node>;

    /// Returns the node that claims to lead in the highest epoch, if any. The caller sets a time
    /// limit. A node that does not respond must not delay the result for the other nodes.
    fn leader(&self) -> BoxFuture<'_, Option<Leader>>;

    /// Like [`Cluster::leader`], among the nodes of one service.
    fn leader_among<'a>(&'a self, nodes: &'a [Node]) -> BoxFuture<'a, Option<Leader>> {
        Box::pin(async { self.leader().await.filter(|it| nodes.contains(&it.node)) })
    }

    /// Returns the services without which the node would not survive its start.
    fn needed_at_start(&self, node: Node) -> Vec<Dependency> {
        let _ = node;
        Vec::new()
    }

    /// Records that a node is still running at the heal of a fault that may make it exit, such as a
    /// disk error. The node may already be on its way out. If it exits soon afterwards, the harness
    /// can then blame the fault, and need not report a crash.
    fn note_survivor(&self, node: Node) {
        let _ = node;
    }

    /// Records that a fault has just ended some nodes, so that the harness can expect the traces of
    /// a crash, such as half a line in a log.
    fn note_crash(&self) {}

    /// Lets clients work as fast as they can until the result is dropped, if the run allows that. A
    /// fault uses this while it waits for an event that needs many writes, such as a snapshot.
    fn hurry_clients(&self) -> Option<Box<dyn Any + Send>> {
        None
    }

    /// Stops polling these nodes until the result is dropped, so that the harness's own requests do not
    /// count as the effect of a fault.
    fn suspend_polls<'a>(
        &'a self,
        _nodes: &'a [Node],
    ) -> BoxFuture<'a, Option<Box<dyn Any + Send>>> {
        Box::pin(async { None })
    }

    /// Writes a *marker*: a key that no later write touches, so that later writes cannot hide its
    /// loss. The future completes when that write ends. Returns `None` if there are no clients.
    fn write_marker(&self) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Cuts or restores the power of a node. Without power, the node is silent, and nothing else
    /// restarts it.
    fn set_power(&self, node: Node, is_on: bool) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.network().set_power(node, is_on) })
    }

    /// Returns whether the node is restarted however often it exits by itself.
    fn is_kept_alive(&self, node: Node) -> bool {
        let _ = node;
        false
    }

    /// Returns the open transactions of each node that reports them. The caller sets a time limit,
    /// and a node that does not respond must not delay the result.
    fn transactions(&self) -> BoxFuture<'_, BTreeMap<Node, Transactions>> {
        Box::pin(async { BTreeMap::new() })
    }

    /// Checks whether the node is ready, or returns why not. Called repeatedly after a restart.
    fn ready(&self, node: Node) -> BoxFuture<'_, Result<(), String>>;

    /// Checks whether the node answers clients in any way, or returns why not. This shows that a
    /// node is responsive again after a heal, or that a fault has made it unresponsive. The default
    /// is [`Cluster::ready`].
    fn answers(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        self.ready(node)
    }

    /// Returns the node's time of day as the time since 1970, if the node reports it.
    fn time_of_day(&self, node: Node) -> BoxFuture<'_, Option<Duration>> {
        let _ = node;
        Box::pin(async { None })
    }

    /// Returns the exit code of a node that has crashed on request, if the system supports such
    /// requests.
    fn crash_code(&self) -> Option<i32>;

    /// Asks a node to end itself after an output of its protocol, such as a message or a write to
    /// its disk. `place` says which. With `None`, withdraws the request.
    fn crash_at(&self, node: Node, place: Option<&CrashPlace>)
    -> BoxFuture<'_, Result<(), String>>;

    /// Returns the interface for administrative requests, if the cluster supports them.
    fn administration(&self) -> Option<&dyn Administration> {
        None
    }

    /// Returns the interface for membership changes, if commands make them instead of
    /// [`Cluster::administration`].
    fn member_changes(&self) -> Option<&dyn MemberChanges> {
        None
    }

    /// Returns the interface for version changes, if the system has two versions.
    fn version_changes(&self) -> Option<&dyn VersionChanges> {
        None
    }

    /// Runs the commands of a fault that the user has defined in the manifest, on these nodes, and
    /// returns their results. `Edge::Begin` installs the fault, and `Edge::End` heals it.
    fn own_fault<'a>(
        &'a self,
        fault: &'a str,
        nodes: &'a [Node],
        edge: Edge,
    ) -> BoxFuture<'a, Vec<FaultCommand>> {
        let _ = (fault, nodes, edge);
        Box::pin(async { Vec::new() })
    }

    /// Returns the files of a node that can be damaged while it is down, if there are any.
    fn damageable(&self, node: Node) -> Option<DamageTargets> {
        let _ = node;
        None
    }

    /// Checks whether files can be damaged now, or returns why not. Every node must be up, and all
    /// earlier damage repaired.
    fn may_damage(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Prepares a node whose data folder is empty again, as before its first start.
    fn prepare_again(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        let _ = node;
        Box::pin(async { Ok(()) })
    }

    /// Reports that a node has restarted with damaged files, so that clients can read from that
    /// node.
    fn read_after_damage(&self, node: Node) {
        let _ = node;
    }

    /// Pauses the clients and makes one last write, if possible through one of `nodes`. Returns
    /// `None` if there are no clients.
    fn quiet_period(&self, nodes: &[Node]) -> BoxFuture<'_, Option<QuietPeriod>> {
        let _ = nodes;
        Box::pin(async { None })
    }

    /// Lets a crash interrupt *maintenance*: a command from the manifest, such as a compaction.
    /// `seed` decides whether one begins on these nodes. The future completes when the nodes should
    /// be crashed, with the name of the command, if one has begun.
    fn begin_maintenance(&self, nodes: &[Node], seed: u64) -> BoxFuture<'_, Option<String>> {
        let _ = (nodes, seed);
        Box::pin(async { None })
    }

    /// Waits until one of these nodes adds a line with this pattern to a log, and returns that node.
    fn await_log_line(
        &self,
        nodes: &[Node],
        pattern: LogPattern,
    ) -> BoxFuture<'_, Result<Node, String>> {
        let _ = (nodes, pattern);
        Box::pin(async { Err("the logs of the nodes cannot be followed".to_owned()) })
    }

    /// Returns the number of client operations that have taken effect so far.
    fn served(&self) -> u64 {
        0
    }

    /// Returns the interface that controls the node processes.
    fn processes(&self) -> &dyn Processes;

    /// Returns the interface that controls the links between the nodes.
    fn network(&self) -> &dyn Network;
}

#[doc(hidden)] // former names
pub use self::{
    BoxFuture as Pending, DamageTargets as Damageable, FaultCommand as Commanded,
    NodeStatus as Standing,
};
