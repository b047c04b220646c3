//! Checks, after a run, that the runtime has faithfully executed the state machine that the model
//! checker checks.
//!
//! Each node records its inputs, outputs and writes to disk in a file, its *trace*. The check has
//! two steps:
//!
//! 1. Each trace is replayed by itself (`replay.rs`). The state machine gets the recorded inputs,
//!    and must produce the recorded outputs. No output may have left before the writes that it
//!    waits for were durable.
//! 2. The traces are compared: no message was delivered more often than it was sent.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use tribunal_machine::{Machine, NodeId};

use super::line::{Fingerprint, NodeConfig, TraceLine, TraceStart};
use super::reader::TraceReader;
use super::replay::{DynReplay, TraceCounts};
use crate::untyped::{self, DynConfig, MachineType};

/// The reason why traces could not be checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TraceError {
    /// A trace could not be read.
    #[error("read {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// A line is not part of a trace.
    #[error("{}:{line}:{column}: expected a line of a trace: {why}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
        /// The error.
        why: String,
    },
}

/// The result of checking the traces of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceVerdict {
    /// The first violation, if there is one.
    pub violation: Option<Violation>,
    /// The checked events of each node.
    pub nodes: BTreeMap<NodeId, TraceCounts>,
}

/// An action that a correct runtime never takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The node.
    pub node: NodeId,
    /// The trace.
    pub trace: PathBuf,
    /// The line, from 1.
    pub line: usize,
    /// A description.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (trace, line) = (self.trace.display(), self.line);
        write!(f, "{}, {trace}:{line}: {}", self.node, self.what)
    }
}

impl TraceVerdict {
    /// Returns the total number of steps of all nodes.
    pub fn steps(&self) -> usize {
        self.nodes.values().map(|counts| counts.steps).sum()
    }
}

/// Checks the traces of a run of the state machine `M`. `config` builds its configuration from the
/// name, peers, settings and seeded bug that a trace records for its node.
///
/// For a built-in system, use [`BuiltIn::judge_traces`](crate::systems::BuiltIn::judge_traces). If
/// an earlier release has recorded the traces, that function replays them with the protocol's
/// behaviour of that release.
pub fn judge<M: Machine>(
    traces: &BTreeMap<NodeId, PathBuf>,
    config: &dyn Fn(&NodeConfig) -> Result<M::Config, String>,
) -> Result<TraceVerdict, TraceError> {
    // `role` is the `NodeConfig` in the line with which a trace records a start.
    let config = |start: &TraceStart| Ok(Box::new(config(&start.role)?) as DynConfig);
    judge_untyped(traces, untyped::machine_type::<M>(), &config)
}

/// Like `judge`, for a state machine that is described by `machine_type` instead of a type
/// parameter. So this code is compiled once for all protocols.
pub(crate) fn judge_untyped(
    traces: &BTreeMap<NodeId, PathBuf>,
    machine_type: &'static MachineType,
    config: &dyn Fn(&TraceStart) -> Result<DynConfig, String>,
) -> Result<TraceVerdict, TraceError> {
    let mut replays = Vec::new();
    let mut nodes = BTreeMap::new();
    for (node, path) in traces {
        let mut replay = DynReplay::new(machine_type, Box::new(config));
        let violation = replay_file(*node, path, &mut replay)?;
        if violation.is_some() {
            let nodes = [(*node, replay.tally)].into();
            return Ok(TraceVerdict { violation, nodes });
        }
        nodes.insert(*node, replay.tally);
        replays.push((*node, replay));
    }
    Ok(TraceVerdict {
        violation: find_unsent(traces, &replays),
        nodes,
    })
}

/// Replays one node's trace up to the first violation.
fn replay_file(
    node: NodeId,
    path: &Path,
    replay: &mut DynReplay<'_>,
) -> Result<Option<Violation>, TraceError> {
    let mut reader = TraceReader::open(path)?;
    while let Some(next) = reader.next()? {
        let result = match &next.line {
            TraceLine::Start(TraceStart { role: recorded, .. }) if recorded.node != node => {
                Err(format!("the trace is of {}, not of {node}", recorded.node))
            }
            _ => replay.check(&next),
        };
        if let Err(what) = result {
            return Ok(Some(Violation {
                node,
                trace: path.to_owned(),
                line: next.number,
                what,
            }));
        }
    }
    Ok(None)
}

/// Finds a message that was delivered more often than it was sent.
fn find_unsent(
    traces: &BTreeMap<NodeId, PathBuf>,
    nodes: &[(NodeId, DynReplay<'_>)],
) -> Option<Violation> {
    // Count the copies sent of each message, and then subtract one for each delivery.
    let mut in_flight: BTreeMap<(NodeId, NodeId, Fingerprint), usize> = BTreeMap::new();
    for (from, replay) in nodes {
        for (to, message) in &replay.sent {
            *in_flight.entry((*from, *to, *message)).or_default() += 1;
        }
    }
    for (to, replay) in nodes {
        for (from, message, line) in &replay.delivered {
            let undelivered = in_flight.entry((*from, *to, *message)).or_default();
            if *undelivered == 0 {
                return Some(Violation {
                    node: *to,
                    trace: traces[to].clone(),
                    line: *line,
                    what: format!(
                        "message {message} is delivered once more than {from} has sent it"
                    ),
                });
            }
            *undelivered -= 1;
        }
    }
    None
}

#[doc(hidden)] // former names
pub use self::TraceVerdict as Judged;
