//! Recorded histories: the requests of clients, and the responses that they got.
//!
//! # Start here
//!
//! A [`Recorder`] writes a history while your clients run. [`History::open`] reads it, and
//! [`History::operations`] pairs each invocation with its completion. [`Input`] also reads the files
//! of other tools.
//!
//! ```
//! use tribunal_histories::{Header, History, Kind, Outcome, Recorder, Value};
//!
//! let folder = tempfile::tempdir()?;
//! let path = folder.path().join("history.jsonl");
//! let recorder = Recorder::create(&path, &Header::new("cas-register"))?;
//!
//! // Record the request before you send it. After a timeout, it may still take effect.
//! let write = recorder.invoke(0, "write", None, &Value::Int(7), Some("n1"))?;
//! recorder.complete(write, Kind::Info, &Value::Int(7), Some("timed out"), Some("n1"))?;
//!
//! let operations = History::open(&path)?.operations()?;
//! assert_eq!(operations[0].outcome, Outcome::Info);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # All modules
//!
//! | module | holds |
//! |---|---|
//! | [`event`] | the header and the events of a history |
//! | [`value`] | the values that operations carry |
//! | [`history`] | a whole history, and the errors of its file |
//! | [`operation`] | operations: each invocation with its completion |
//! | `origin` | the [`Origin`] of an operation in its file |
//! | `question` | a [`Question`] that a file leaves open |
//! | [`faults`] | the faults of a history, each with its start and end |
//! | [`objects`] | the names and signatures of operations |
//! | [`split`] | splits operations on several elements or keys into one for each |
//! | [`recorder`] | records a history while it happens |
//! | [`transactions`] | transactions in flat arrays, for histories with millions of them |
//! | [`packed`] | other events in a few bytes each, for the same purpose |
//! | [`numbers`] | fractions and large numbers in values |
//! | [`escape`] | makes untrusted text safe for terminals and shells |
//! | [`formats`] | file formats: Tribunal's own, and those of other tools |
//! | `decompress` | decompresses and decodes files |
//! | [`limits`] | limits on time and memory for reading a file |
//! | [`generate`] | generates histories with a known verdict, for tests of checkers |
//! | `strategies` | generates such histories for proptest (feature `strategies`) |
//!
//! This crate never checks a history; `tribunal-checker` does.

pub mod datetime;
mod decompress;
pub mod escape;
pub mod event;
pub mod faults;
pub mod formats;
pub mod generate;
pub mod history;
pub mod limits;
mod named;
pub mod numbers;
pub mod objects;
pub mod operation;
mod origin;
pub mod packed;
mod question;
pub mod recorder;
pub mod split;
#[cfg(feature = "strategies")]
pub mod strategies;
mod synonyms;
pub mod transactions;
pub mod value;

pub use event::{Event, FailedCas, Header, Kind, Nil, Order, Process};
pub use faults::FaultSpan;
pub use formats::{Format, Input, Meanings, WriteFormat};
pub use history::{History, HistoryError, OpenQuestion, Truncated};
pub use limits::{LimitReached, ReadOptions};
pub use operation::{Operation, Outcome, Pair};
pub use origin::Origin;
pub use packed::PackedHistory;
pub use question::{Answer, Choice, Question};
pub use recorder::{Invocation, Recorder};
pub use value::Value;

#[doc(hidden)] // former names
pub use self::{
    Invocation as Invoked, LimitReached as Ended, ReadOptions as Reading, WriteFormat as Written,
    datetime as moment, escape as shown,
};
