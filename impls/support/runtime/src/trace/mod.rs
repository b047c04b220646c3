//! Traces: the inputs and outputs of a node, recorded by the runtime and checked against the
//! machine.
//!
//! A state machine is a function of its inputs, so the check needs no search. It steps the state
//! machine with the recorded inputs. The real node must have performed the same outputs, in the
//! same order, and each only after the writes that it waits for were durable. [`line`](mod@line)
//! defines the format, [`recorder`] writes it, [`replay`] checks one node, and
//! [`judge`](mod@judge) all nodes of a run.
//!
//! A trace does not contain the actions of transport threads after an output has left, or those of
//! a disk after a sync. Messages are identified by content, so a repeated delivery is visible only
//! if the message was sent once.

mod fixes;
pub mod judge;
pub mod line;
#[doc(hidden)] // for `Protocol`
pub mod merge;
mod reader;
pub mod recorder;
pub mod replay;

pub use fixes::{Fix, FixedBug};
pub(crate) use judge::judge_untyped;
pub use judge::{TraceError, TraceVerdict, Violation, judge};
pub use line::{NodeConfig, TraceLine};
pub(crate) use reader::first_machine;
pub use recorder::Recorder;

/// The name of a trace in a node's folder.
pub const FILE: &str = "trace.jsonl";

#[doc(hidden)] // former names
pub use self::{NodeConfig as Role, TraceLine as Line, TraceVerdict as Judged};
