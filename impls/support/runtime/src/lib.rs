//! Runs machines as server processes, and campaigns against any system.
//!
//! | module | holds |
//! |---|---|
//! | [`adapter`] | the interface between a campaign and a system |
//! | [`options`] | the options and exit codes of a node |
//! | [`runtime`] | a machine as a process: transport, disk, timers, clients; not on Windows |
//! | [`service`] | the interface between clients and the built-in servers |
//! | [`client`] | clients of the built-in servers, and the rules for outcomes |
//! | [`systems`] | the built-in systems |
//! | [`trace`] | records of a node's steps, and their check against its machine |

pub mod claims;
pub mod client;
mod compaction;
#[cfg_attr(not(unix), allow(dead_code))]
mod side_file;
// Windows has no nodes, so parts of these modules are unused there.
#[cfg_attr(not(unix), allow(dead_code))]
pub mod kinds;
pub mod options;
#[cfg(unix)]
pub mod runtime;
pub mod service;
pub mod settings;
pub mod systems;
pub mod trace;
#[cfg_attr(not(unix), allow(dead_code, unused_imports))]
mod untyped;

pub use compaction::Compaction;
pub use side_file::{BULK, Bulk};
pub use tribunal_adapter as adapter;
