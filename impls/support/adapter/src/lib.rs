//! The interface between the harness and the systems that it tests, and third-party systems that a
//! `system.toml` describes.
//!
//! # Start here
//!
//! To test your own system, you need no Rust: `tribunal adapter new` writes a manifest and a
//! driver. In a harness of your own, [`Manifest::read`] checks such a manifest. [`ManifestSystem`]
//! turns it into a [`System`], with the command and the [`Client`] of each node.
//!
//! ```
//! use tribunal_adapter::Manifest;
//!
//! let text = r#"
//!     version = 1
//!     name = "cache"
//!
//!     [node]
//!     command = ["redis-server", "--bind", "{address}", "--dir", "{data}"]
//!     ports = [6379]
//!
//!     [client]
//!     speaks = "redis"
//! "#;
//! let folder = tempfile::tempdir()?;
//! let path = folder.path().join("system.toml");
//! std::fs::write(&path, text)?;
//! assert_eq!(Manifest::read(&path)?.says.node.ports, [6379]);
//!
//! std::fs::write(&path, text.replace("{data}", "{date}"))?;
//! assert!(Manifest::read(&path).is_err_and(|error| error.contains("date")));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # All modules
//!
//! | module | holds |
//! |---|---|
//! | [`system`] | the traits [`System`] and [`Client`], and their types |
//! | [`contract`] | the faults that a system promises to survive |
//! | [`manifest`], [`manifest_schema`] | reads and checks a `system.toml`; its fields |
//! | [`service`] | the services of a manifest: how their nodes are started, probed and stopped |
//! | [`stack`], [`node_names`] | the numbers and names of the nodes of several services |
//! | [`settings`] | the settings of a manifest that users can choose |
//! | [`secrets`] | the settings that are never printed or saved |
//! | [`template`] | texts with placeholders, such as `{address}` |
//! | [`plain_path`] | paths that no program takes for code |
//! | [`readiness`] | checks whether a node is ready, or leads |
//! | `http` | the requests and answers of HTTP, for probes and drivers |
//! | [`manifest_system`] | implements the traits for the system of a manifest |
//! | [`command`] | runs commands that control a node |
//! | [`driver`] | runs a driver: a client program that exchanges lines of JSON |
//! | [`model_process`] | runs a model: a program that gives the responses of a correct system |
//! | [`own_checker`] | runs a command that checks a history |
//! | [`antithesis`] | reads the assertions that programs make with Antithesis's SDKs |
//! | `start_limit` | the time that a driver or a model has for its start |
//! | `python_helpers` | the modules that these programs can import |
//! | `python_modules` | finds a Python that has the modules of a driver |
//! | [`fd_exhaustion`] | detects whether the harness ran out of open files |
//! | [`log_blocks`] | reads a large log in blocks of whole lines |
//! | [`log_files`] | finds the files of a log, also after a rotation |
//! | [`log_index`] | the sizes of a log over time, which give each line a time |
//! | [`log_kinds`] | distinguishes the kinds of line in a log |
//! | [`log_limit`] | cuts the middle out of a long log |
//! | [`log_tail`] | the end of a log, including the line with the cause |
//! | [`log_times`] | reads the time of a line of a log |
//! | `needles` | the fixed texts of a pattern, which are quick to search for |
//! | [`process_group`] | protects programs from Ctrl-C at the harness's terminal |
//! | [`shipped`] | the manifests and drivers that are part of this program |
//! | [`skeleton`] | the files that `tribunal adapter new` writes |
//! | [`did_you_mean`] | suggests a name for a misspelt one |
//! | [`quantity`] | parses a number with a unit |
//! | [`span`] | parses and writes lengths of time |
//! | [`toml_fields`] | reads TOML files into structs, with the position of errors |
//! | `unclosed` | finds an unclosed bracket or quote |
//!
//! Except for [`shipped`], nothing here knows a particular system.

pub mod antithesis;
pub mod command;
pub mod contract;
pub mod did_you_mean;
pub mod driver;
pub mod fd_exhaustion;
mod go_dump;
mod http;
pub mod log_blocks;
pub mod log_files;
pub mod log_index;
pub mod log_kinds;
pub mod log_limit;
pub mod log_tail;
pub mod log_times;
pub mod manifest;
pub mod manifest_schema;
pub mod manifest_system;
pub mod model_process;
mod needles;
pub mod node_names;
pub mod own_checker;
pub mod plain_path;
pub mod process_group;
pub mod program_info;
mod python_helpers;
mod python_modules;
pub mod quantity;
pub mod readiness;
pub mod rust_panic;
pub mod secrets;
pub mod service;
pub mod settings;
pub mod shipped;
pub mod skeleton;
pub mod span;
pub mod stack;
mod start_limit;
pub mod system;
pub mod template;
pub mod toml_fields;
mod unclosed;

pub use contract::{Contract, Extent, FaultLimit};
pub use manifest::Manifest;
pub use manifest_system::ManifestSystem;
pub use system::*;

#[doc(hidden)] // former names
pub use self::{
    ManifestSystem as Foreign, did_you_mean as near, fd_exhaustion as files,
    log_tail as last_words, manifest_schema as says, manifest_system as foreign,
    process_group as group,
};
