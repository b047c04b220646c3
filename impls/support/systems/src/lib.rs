//! Every system that ships with Tribunal, by name. Some crates were once modules of this one.

mod list;
#[doc(hidden)] // for the crates of the program
pub mod registered;

pub use list::{System, all};
pub use tribunal_balancer as balancer;
pub use tribunal_erasure as erasure;
pub use tribunal_files as files;
pub use tribunal_mvcc as mvcc;
pub use tribunal_own::failure_detector;

#[doc(hidden)] // former names
pub use self::failure_detector as watch;
