//! Runs machines as server processes, and campaigns against any system.
//!
//! # Start here
//!
//! `Protocol` of `tribunal-own` derives a server for you. For a plain state machine, implement
//! [`service::Service`], which translates the requests of clients, and [`systems::ServerMachine`],
//! which configures a node. [`systems::BuiltIn`] is then its server. `runtime::run` serves one node
//! within your own process.
//!
//! ```
//! use tribunal_machine::examples::lock::{Acquire, BUGS, Lock};
//! use tribunal_runtime::service::{Body, Service, one_field};
//! use tribunal_runtime::systems::BuiltIn;
//!
//! // `SERVER.serve(options, …)` is the whole process of a node.
//! static SERVER: BuiltIn = BuiltIn::new::<Lock>("lock", "a lock with a lease", BUGS);
//!
//! // Clients send bodies of JSON, as in Maelstrom. The service knows their types.
//! assert_eq!(Lock::request("acquire", &Body::new()).ok(), Some(Acquire));
//! assert_eq!(Lock::reply("acquire", 9).ok(), Some(one_field("until", 9)));
//! assert!(Lock::request("steal", &Body::new()).is_err());
//! ```
//!
//! # All modules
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
