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

/// The environment of a node: its addresses, files and timers. The node's state machine never sees
/// these options. It has its own configuration, with everything that the protocol needs.
#[derive(Clone, Debug)]
pub struct Options {
    /// The node.
    pub node: NodeId,
    /// The cluster's name.
    pub cluster: String,
    /// The address on which the node listens for peers.
    pub peer_listen: SocketAddr,
    /// The address on which the node listens for clients.
    pub client_listen: SocketAddr,
    /// The addresses of the other nodes.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The node's data folder.
    pub data: PathBuf,
    /// The durations of the node's timers.
    pub spans: TimerConfig,
    /// The seed for the jitter of timers, combined with node and incarnation.
    pub seed: u64,
    /// The length of the journal after which a checkpoint replaces it.
    pub checkpoint_bytes: u64,
    /// The artificial delay of the node's disk.
    pub disk: SlowDisk,
    /// True if a harness may make the node crash at a chosen place.
    pub crashable: bool,
    /// The node's clock, for machines that use one.
    pub clock: ClockOptions,
    /// The file for the trace, if any.
    pub trace: Option<PathBuf>,
    /// The seeded bug of the protocol, if any.
    pub bug: Option<String>,
    /// The automatic compaction, for machines with a log.
    pub compaction: Compaction,
    /// The settings of the system.
    pub settings: ChosenSettings,
    /// The seeded bug of the runtime, if any.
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

/// The duration of each kind of timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerConfig {
    /// The exact duration of [`Span::Heartbeat`](tribunal_machine::Span::Heartbeat).
    pub heartbeat: Duration,
    /// The shortest duration of [`Span::Election`](tribunal_machine::Span::Election), which is
    /// random up to twice this.
    pub election: Duration,
    /// The exact duration of [`Span::Retry`](tribunal_machine::Span::Retry).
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
    /// True if the clock shows the time of day, which can be set. Only seeded bugs use such a
    /// clock.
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
    /// A delay before each write to the journal.
    pub delay: Duration,
    /// A random additional delay, from zero to this.
    pub jitter: Duration,
}

#[doc(hidden)] // former names
pub use self::TimerConfig as Spans;
