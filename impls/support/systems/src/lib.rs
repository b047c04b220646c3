//! Every system that ships with Tribunal, by name. Some crates were once modules of this one.
//!
//! # Start here
//!
//! [`all`] lists each [`System`] with its model and its server. This example checks one by its name:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let found = tribunal_systems::all().iter().find(|system| system.name == "raft");
//! let model = found.and_then(|raft| raft.model).expect("Raft has a model")();
//! let bounds = Bounds::of(2).with(Limit::Elections, 1).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```

#[cfg(feature = "built-in-systems")]
mod built_in;
mod list;
#[doc(hidden)] // for the crates of the program
pub mod registered;

pub use list::{System, all};
pub use tribunal_own::failure_detector;
#[cfg(feature = "built-in-systems")]
pub use {
    tribunal_balancer as balancer, tribunal_erasure as erasure, tribunal_files as files,
    tribunal_mvcc as mvcc,
};

#[doc(hidden)] // former names
pub use self::failure_detector as watch;
