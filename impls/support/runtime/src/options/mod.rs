//! The options of a node, and its exit codes.

mod mutant;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tribunal_machine::NodeId;

pub use self::mutant::Mutant;
use crate::Compaction;
use crate::settings::ChosenSettings;

/// The exit code for invalid options, an address in use, or an unusable data folder.
pub const EXIT_REFUSED: u8 = 254;

/// The exit code of a node that could not write to its disk or its trace.
pub const EXIT_DISK: u8 = 255;

/// The exit code of a node that panicked.
pub const EXIT_PANIC: u8 = 255;

/// The exit code of a node that crashed at the requested place.
pub const EXIT_CRASH_AT: u8 = 86;

/// The environment of a node. The machine's own configuration contains everything for the protocol.
#[derive(Clone, Debug)]
pub struct Options {
    /// The node.
    pub node: NodeId,
    /// The cluster's name.
    pub cluster: String,
    /// The address on which it listens for peers.
    pub peer_listen: SocketAddr,
    /// The address on which it listens for clients.
    pub client_listen: SocketAddr,
    /// The addresses of the other nodes.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// Its data folder.
    pub data: PathBuf,
    /// The lengths of its timers.
    pub spans: TimerConfig,
    /// The seed for the jitter of timers, combined with node and incarnation.
    pub seed: u64,
    /// The length of the journal after which a checkpoint replaces it.
    pub checkpoint_bytes: u64,
    /// The artificial delay of its disk.
    pub disk: SlowDisk,
    /// Whether a harness may make it crash at a chosen place.
    pub crashable: bool,
    /// The node's clock, for machines that use one.
    pub clock: ClockOptions,
    /// The file for the trace, if any.
    pub trace: Option<PathBuf>,
    /// The wrong version, if any.
    pub bug: Option<String>,
    /// The automatic compaction, for machines with a log.
    pub compaction: Compaction,
    /// The settings of the system.
    pub settings: ChosenSettings,
    /// The rule of the runtime that is broken, if any.
    pub mutant: Option<Mutant>,
}

#[cfg(unix)]
impl Options {
    pub(crate) fn node_config(&self) -> crate::trace::NodeConfig {
        crate::trace::NodeConfig {
            node: self.node,
            peers: self.peers.keys().copied().collect(),
            bug: self.bug.clone(),
            compaction: self.compaction,
            settings: self.settings.clone(),
        }
    }
}

/// The default length of the journal after which a checkpoint replaces it.
pub const CHECKPOINT_BYTES: u64 = 16 << 20;

/// The length of each span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerConfig {
    /// [`Span::Heartbeat`](tribunal_machine::Span::Heartbeat), exactly.
    pub heartbeat: Duration,
    /// [`Span::Election`](tribunal_machine::Span::Election) is random, from this to twice this.
    pub election: Duration,
    /// [`Span::Retry`](tribunal_machine::Span::Retry), exactly.
    pub retry: Duration,
}

impl TimerConfig {
    /// Refuses lengths with which no node could work, and returns the reason.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.heartbeat >= self.election {
            Err("its heartbeat interval is not shorter than its election timeout")
        } else if self.heartbeat.is_zero() || self.retry.is_zero() {
            Err("a timer must be longer than 0 ms")
        } else {
            Ok(())
        }
    }
}

impl Default for TimerConfig {
    fn default() -> Self {
        TimerConfig {
            heartbeat: Duration::from_millis(50),
            election: Duration::from_millis(300),
            retry: Duration::from_millis(100),
        }
    }
}

/// The clock of a node, for machines that use one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOptions {
    /// The length of one of the protocol's time units.
    pub unit: Duration,
    /// The offset of this node's clock to others, in milliseconds.
    pub offset_ms: i64,
    /// Whether it shows the time of day, which can be set: only in wrong versions.
    pub can_be_set: bool,
}

impl Default for ClockOptions {
    fn default() -> Self {
        ClockOptions {
            unit: Duration::from_millis(1),
            offset_ms: 0,
            can_be_set: false,
        }
    }
}

/// The artificial delay of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlowDisk {
    /// A delay before each write of a frame.
    pub delay: Duration,
    /// A random additional delay, from zero to this.
    pub jitter: Duration,
}

#[doc(hidden)] // former names
pub use self::TimerConfig as Spans;
