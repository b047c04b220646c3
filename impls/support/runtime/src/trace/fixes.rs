//! Keeps the traces of earlier releases checkable after a protocol has changed.
//!
//! A *trace* records a real node's inputs and outputs. To check the runtime, a *replay* feeds the
//! inputs to the state machine again, and expects the same outputs and states. Any difference
//! counts as a bug of the runtime.
//!
//! Say that a later release fixes a bug in the protocol. Its state machine then reacts differently
//! to some inputs, and the replay of an old trace would wrongly blame the runtime. So each fixed
//! bug stays in the state machine, behind a switch. A trace records a
//! [`VERSION`](super::line::VERSION) each time that its node starts. If that version is older than
//! the fix, the replay turns the switch on. An old trace is thus compared as strictly as a new one.

use std::path::PathBuf;

use serde::Serialize;
use tribunal_machine::NodeId;
use tribunal_machine::later_bugs::LaterBug;

/// A protocol's declaration of a fix that has changed its outputs or its states since a release.
#[doc(hidden)] // for the built-in protocols
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fix {
    /// The switch that turns the fixed bug on again. It restores the earlier outputs and the
    /// earlier hashes of states. `LaterBug` is the type of every switch that was added later than
    /// the protocol's public configuration.
    pub bug: LaterBug,
    /// The first version of traces with the fix.
    pub since: u32,
    /// The earlier behaviour, in a few words.
    pub about: &'static str,
}

/// A finding for the report: an old run has really hit a bug that has since been fixed. A replay
/// with that `Fix` applied differs from the trace at this line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FixedBug {
    /// The name of the bug.
    pub bug: &'static str,
    /// The earlier behaviour.
    pub about: &'static str,
    /// The node.
    pub node: NodeId,
    /// The trace.
    pub trace: PathBuf,
    /// The first line of this trace that shows the difference, from 1.
    pub line: usize,
}
