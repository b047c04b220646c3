//! Protocols as deterministic state machines.
//!
//! A [`Machine`] is a plain value: it turns inputs into outputs, and does nothing else. The model
//! checker, the simulator and the server process all run the same state machine, as its *hosts*.
//! This crate depends on none of them.
//!
//! State machines use no clocks, sockets, files, threads, randomness or unordered maps. The file
//! `impls/clippy.toml` forbids those of the standard library, here and in every system.
//!
//! # Start here
//!
//! A new protocol is shorter with `Protocol` of `tribunal-own`. Use this crate to drive a state
//! machine yourself: [`Machine::recover`] starts it, [`Machine::step`] takes an [`Input`], and you
//! carry out each [`Output`]. Each message has a *gate*, which says whether it must wait until
//! earlier writes are on disk. [`machine`] lists what a host must guarantee.
//!
//! ```
//! use tribunal_machine::examples::lock::{Config, GRANTOR, Lock, Message};
//! use tribunal_machine::{Context, Gate, Input, Machine, NodeId, Output, Outputs};
//!
//! let config = Config { id: GRANTOR, grant: Gate::Durable };
//! let mut outputs = Outputs::new();
//! let mut grantor = Lock::recover(Context::untimed(&config), &None, &mut outputs);
//!
//! let request = Input::Message { from: NodeId(2), message: Message::Ask(0) };
//! grantor.step(Context::untimed(&config), request, &mut outputs);
//!
//! // The grant may leave only when the lease is on disk.
//! assert!(matches!(
//!     outputs.as_slice(),
//!     [Output::Persist(_), Output::Send { to: NodeId(2), gate: Gate::Durable, .. }]
//! ));
//! ```

pub mod activity;
pub mod assumptions;
pub mod bugs;
#[doc(hidden)] // for the hosts, and for `Protocol`
pub mod choices;
#[doc(hidden)] // for the built-in protocols
pub mod compaction;
pub mod examples;
pub mod fingerprint;
#[doc(hidden)] // for the hosts
pub mod folders;
pub mod golden_output;
#[doc(hidden)] // for the built-in protocols
pub mod later_bugs;
#[doc(hidden)] // for the built-in protocols
pub mod limits;
pub mod machine;
pub mod object;
pub mod quorum;
#[doc(hidden)] // for the built-in protocols
pub mod roster;
pub mod snapshot;
pub mod sorted;
pub mod transition;
#[doc(hidden)] // for the built-in protocols
pub mod weight;

pub use activity::ActivityTracker;
pub use assumptions::Assumption;
pub use machine::{
    Channel, Clock, ClockUse, Context, Gate, Input, Machine, Members, NodeId, Outcome, Output,
    Outputs, RequestId, Span, Transactions, View,
};

#[doc(hidden)] // former names
pub use self::{
    ActivityTracker as RollCall, activity as roll_call, golden_output as trial, transition as turn,
};
