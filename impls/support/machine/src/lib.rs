//! Protocols as deterministic machines.
//!
//! A [`Machine`] is a plain value: it turns inputs into outputs, and does nothing else. The model
//! checker, the simulator and the server process all run the same machine, and this crate depends
//! on none of them.
//!
//! Machines use no clocks, sockets, files, threads, randomness or unordered maps. The file
//! `impls/clippy.toml` forbids those of the standard library, here and in every system.

pub mod activity;
pub mod bugs;
pub mod examples;
pub mod fingerprint;
pub mod golden_output;
pub mod machine;
pub mod object;
pub mod quorum;
pub mod snapshot;
pub mod sorted;
pub mod transition;

pub use activity::ActivityTracker;
pub use machine::{
    Channel, Clock, ClockUse, Context, Gate, Input, Machine, Members, NodeId, Outcome, Output,
    Outputs, RequestId, Span, Transactions, View,
};

#[doc(hidden)] // former names
pub use self::{
    ActivityTracker as RollCall, activity as roll_call, golden_output as trial, transition as turn,
};
