//! Turns a state machine into a server process, with a journal, links, timers and clients.
//!
//! # Start here
//!
//! `Protocol` of `tribunal-own` derives a server for you. For a plain state machine, implement
//! [`service::Service`], which translates the requests of clients. [`runtime::run`] then serves a
//! node, and a [`client::Connection`] talks to it:
//!
//! ```
//! # #[cfg(unix)]
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use tribunal_machine::Gate;
//! use tribunal_machine::examples::lock::{Config, GRANTOR, Lock};
//! use tribunal_runtime::client::Connection;
//! use tribunal_runtime::runtime::{CHECKPOINT_BYTES, Options, ReadyNode, run};
//! use tribunal_runtime::service::one_field;
//!
//! let data = tempfile::tempdir()?;
//! let options = Options {
//!     node: GRANTOR,
//!     cluster: "example".into(),
//!     peer_listen: "127.0.0.1:0".parse()?,
//!     client_listen: "127.0.0.1:0".parse()?,
//!     peers: [].into(),
//!     data: data.path().into(),
//!     checkpoint_bytes: CHECKPOINT_BYTES,
//!     seed: 1,
//!     spans: Default::default(),
//!     disk: Default::default(),
//!     clock: Default::default(),
//!     compaction: Default::default(),
//!     settings: Default::default(),
//!     crashable: false,
//!     trace: None,
//!     bug: None,
//!     mutant: None,
//! };
//! let config = Config { id: GRANTOR, grant: Gate::Durable };
//!
//! let (tell_address, address) = tokio::sync::oneshot::channel();
//! let on_ready = |node: &ReadyNode| tell_address.send(node.clients).unwrap();
//! let client = async {
//!     let mut connection = Connection::open(address.await.unwrap()).await.unwrap();
//!     let reply = connection.ask("n1", one_field("type", "status")).await.unwrap();
//!     assert_eq!(reply["type"], "status_ok");
//! };
//!
//! // The node stops when the client has finished.
//! run::<Lock>(options, config, on_ready, client).await?;
//! # Ok(())
//! # }
//! # #[cfg(not(unix))]
//! # fn main() {}
//! ```
//!
//! To put such nodes under faults, also implement [`systems::ServerMachine`], and describe the
//! server with [`systems::BuiltIn`].
//!
//! # All modules
//!
//! | module | holds |
//! |---|---|
//! | [`adapter`] | the interface between the harness and a system |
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
