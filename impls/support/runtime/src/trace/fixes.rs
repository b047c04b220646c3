//! Support for traces that were recorded before a fix of their protocol.
//!
//! The recording node followed the rules of its own release, and today's rules would blame its
//! runtime for the difference. So each fixed bug stays in the state machine. A trace records a
//! [`VERSION`](super::line::VERSION) each time that its node starts. If that version is older than
//! the fix, the replay restores the bug. No comparison is skipped.

use std::path::PathBuf;

use serde::Serialize;
use tribunal_machine::NodeId;
use tribunal_machine::later_bugs::LaterBug;

/// A fix that has changed the outputs or the states of a released machine.
#[doc(hidden)] // for the built-in protocols
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fix {
    /// The switch that turns the fixed bug on again. It restores the earlier outputs and the
    /// earlier hashes of states.
    pub bug: LaterBug,
    /// The first version of traces with the fix.
    pub since: u32,
    /// The earlier behaviour, in a few words.
    pub about: &'static str,
}

/// A bug of an earlier release, and a step that today's machine takes differently because of its fix.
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
