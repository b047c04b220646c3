//! Recorded histories: the requests of clients, and the answers that they got.
//!
//! | module | holds |
//! |---|---|
//! | [`event`] | the header and the events of a history |
//! | [`value`] | the values that operations carry |
//! | [`history`] | a whole history, and the errors of its file |
//! | [`operation`] | operations: each invocation with its completion |
//! | [`faults`] | the faults of a history, each with its start and end |
//! | [`objects`] | the names of operations |
//! | [`recorder`] | records a history while it happens |
//! | [`transactions`] | transactions in flat arrays, for histories with millions of them |
//! | [`shown`] | makes untrusted text safe for terminals and shells |
//! | [`formats`] | file formats: Tribunal's own, and those of other tools |
//! | `unpacked` | decompresses and decodes files |
//! | [`limits`] | limits on time and memory for reading a file |
//! | [`generate`] | generates histories with a known verdict, for tests of checkers |
//! | `strategies` | the same for proptest (feature `strategies`) |
//!
//! This crate never judges a history; `tribunal-checker` does.

pub mod event;
pub mod faults;
pub mod formats;
pub mod generate;
pub mod history;
pub mod limits;
pub mod moment;
mod named;
pub mod objects;
pub mod operation;
pub mod recorder;
pub mod shown;
#[cfg(feature = "strategies")]
pub mod strategies;
pub mod transactions;
mod unpacked;
pub mod value;
mod words;

pub use event::{Event, FailedCas, Header, Kind, Nil, Order, Process};
pub use faults::FaultSpan;
pub use formats::{Format, Input, Meanings, Written};
pub use history::{History, HistoryError, Truncated};
pub use limits::{Ended, Reading};
pub use operation::{Operation, Outcome, Pair};
pub use recorder::{Invoked, Recorder};
pub use value::Value;
