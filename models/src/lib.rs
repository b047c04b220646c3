//! Model checking: every state of a bounded cluster.
//!
//! ```text
//!   machine (impls/protocol)      system: clients, ghosts, properties, goals
//!            \                      /
//!             node --- cluster --- model --- driver --- stateright
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`system`] | the part of a model that differs from system to system |
//! | [`bounds`] | bounds, granularities, reductions |
//! | [`node`] | a machine and its host |
//! | [`network`] | messages in flight |
//! | [`clients`] | client operations and their results |
//! | [`object`] | the object that clients use, which judges their history |
//! | [`cluster`] | the state |
//! | [`shared`] | cheap handles to the components of a state |
//! | [`model`] | the cluster as a `stateright::Model` |
//! | [`judge`] | judgement of states |
//! | [`search`], [`watch`] | searches within limits on time and memory |
//! | [`engine`] | Tribunal's own search loop, besides stateright's |
//! | [`mod@check`], [`report`], [`tally`] | the result of a search |
//! | [`mod@simulate`] | long random runs of larger clusters |
//! | `flaws`, `growth`, `hints` | common mistakes in machines |
//! | [`script`] | paths for real processes |
//! | [`registry`] | all systems by name |
//! | [`register`] | shared parts of systems that replicate the store |
//! | [`votes`] | shared parts of systems based on Paxos |
//! | [`plain`] | models without a cluster |
//!
//! Decisions that belong to a machine never belong here.

mod action;
mod beyond;
mod boot;
pub mod bounds;
mod change;
pub mod check;
pub mod clients;
pub mod cluster;
mod enabled;
pub mod engine;
mod error;
mod flaws;
mod frame;
mod growth;
mod hints;
pub mod judge;
mod labels;
mod memo;
pub mod model;
pub mod network;
pub mod node;
mod note;
pub mod object;
mod opaque;
mod panics;
mod path;
mod perform;
pub mod plain;
pub mod prefix;
mod profiles;
mod react;
mod recovery;
pub mod register;
pub mod registry;
pub mod report;
pub mod script;
pub mod search;
pub mod shared;
pub mod simulate;
mod store;
mod subject;
pub mod system;
pub mod tally;
mod typed;
pub mod votes;
pub mod watch;

pub use bounds::{Bounds, Granularity, Limit, Reductions};
pub use check::{CheckError, CheckOptions, check};
pub use cluster::Cluster;
pub use flaws::{both as differently, note as flawed};
pub use registry::System;
pub use report::Report;
pub use simulate::{Seeds, SimulateOptions};
pub use system::ModelSystem;
