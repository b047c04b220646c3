//! Runs a protocol's state machine as a server process.
//!
//! One task, the *host*, owns the state machine and steps it. The tasks for transport, disk and
//! clients use queues. Nothing here depends on a protocol or the types of its state machine, so all
//! of it is compiled once. `sessions.rs` is used only for protocols that need their messages in
//! order.
//!
//! ```text
//!   peers.rs         links to other nodes ──┐                     ┌── gate.rs ──> peers, clients
//!   sessions.rs      (where order counts)   ├─ events ─> host.rs ─┤
//!   client_server.rs the client port ───────┘            machine  └── writer.rs ──> journal/
//! ```
//!
//! Other modules support the links. `founders` stores the nodes that began the cluster, `directory`
//! holds the peers' addresses, and `reliable` resends lost messages. `folders` and `announcer`
//! detect a peer that has lost data, and `incarnations` one whose successor already runs.
//!
//! The runtime is tested like a protocol. Its disk is a trait, and `journal/crash/` runs short
//! sequences of writes on a simulated disk, with a crash at every point. A *trace* records a real
//! node's inputs and outputs, and is compared with its state machine. `Mutant` lists deliberate
//! mistakes in the runtime, and a test detects each of them.

mod accept;
mod announcer;
mod client_server;
mod clock;
mod crash;
mod directory;
mod event;
mod folders;
mod founders;
mod framing;
mod gate;
mod host;
mod incarnations;
mod journal;
mod node;
mod outbox;
mod peers;
mod process;
mod reliable;
mod sessions;
mod stored_settings;
mod timers;
mod wire;
mod writer;

use std::io;
use std::net::SocketAddr;

use tribunal_machine::NodeId;

pub use self::crash::CrashAfter;
pub(crate) use self::founders::Claimed;
pub use self::host::scripted::{
    ScriptedInput, ScriptedOrder, ScriptedReply, ScriptedResult, SentOutput,
};
pub use self::journal::{
    Disk, DiskFile, FileSystem, Identity, Journal, JournalError, JournalSettings, Recovery,
};
use self::node::ServerNode;
pub(crate) use self::node::{Founding, Setup};
pub use self::process::serve;
pub(crate) use self::process::{run_node, run_script};
pub use crate::kinds::kinds;
pub use crate::options::{
    CHECKPOINT_BYTES, ClockOptions, EXIT_CRASH_AT, EXIT_DISK, EXIT_PANIC, EXIT_REFUSED, Mutant,
    Options, SlowDisk, TimerConfig,
};
use crate::service::Service;
use crate::trace::recorder::RecordError;
use crate::untyped;

/// A running node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadyNode {
    /// The node's address for peers.
    pub peers: SocketAddr,
    /// The node's address for clients.
    pub clients: SocketAddr,
    /// The findings of the recovery.
    pub recovery: Recovery,
}

/// The reason why a node did not start, or stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The options contradict each other.
    #[error("start {node}: {why}")]
    Options {
        /// The node.
        node: NodeId,
        /// The reason.
        why: String,
    },
    /// An address is in use, or not on this host.
    #[error("listen for {whom} on {address}")]
    Listen {
        /// `peers` or `clients`.
        whom: &'static str,
        /// The address.
        address: SocketAddr,
        /// The error.
        source: io::Error,
    },
    /// The data folder cannot be used. It was not changed.
    #[error("recover from the data folder")]
    Recover(#[source] JournalError),
    /// A write or sync failed. The node must stop, because the content of the disk is unknown.
    #[error("write to the disk")]
    Disk(#[source] JournalError),
    /// The trace could not be written.
    #[error("record what it does")]
    Trace(#[from] RecordError),
    /// The operating system refused a thread or another resource.
    #[error("get what a process needs")]
    System(#[from] io::Error),
}

/// Runs a node until `stop`: listens, recovers, calls `ready`, and serves.
///
/// If an address is in use, the data folder is not changed.
pub async fn run<M: Service>(
    options: Options,
    config: M::Config,
    ready: impl FnOnce(&ReadyNode),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let service = untyped::service_type::<M>();
    let node = ServerNode::start(options, service, Setup::Fixed(Box::new(config)), None).await?;
    ready(&node.ready);
    node.run(stop).await
}

#[doc(hidden)] // former names
pub use self::{
    JournalSettings as Settings, ReadyNode as Ready, ScriptedInput as Order,
    ScriptedResult as Done, SentOutput as Departed, TimerConfig as Spans,
};
