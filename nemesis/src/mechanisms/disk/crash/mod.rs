//! Records every change to the nodes' data folders, and computes the disks that a crash can leave.
//!
//! ```text
//!   calls ── CallRecorder ──> Recording ── CrashPlan ──> CrashState ──> DiskImage ──> folders
//! ```
//!
//! The command `crashes` tries many such disks. A power loss in a run picks one at random, from an
//! undo log (`recording/undo_log.rs`): a recording that keeps only the changes that are not safe
//! yet.
//!
//! Both use the same rules, so there is one model of the disk. `docs/reference/disks-and-containers.md`
//! gives the reasons for them.

// Only Linux records calls.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

pub(crate) mod attributes;
mod dependencies;
mod foreign_syncs;
mod image;
#[cfg_attr(target_os = "linux", path = "machine/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "machine/unsupported.rs")]
mod machine;
mod plan;
mod recorder;
mod recording;
mod summary;
#[cfg(test)]
mod tests;
mod times;

pub use dependencies::DiskModel;
pub(crate) use image::InodeId;
#[cfg(target_os = "linux")]
pub(crate) use image::is_whiteout_at;
pub use image::{DiskImage, Owner};
pub use machine::PrivateMachine;
#[cfg(target_os = "linux")]
pub(crate) use machine::{enter_with_boot_id, generate_boot_id};
pub use plan::{CrashPlan, CrashState};
pub use recorder::CallRecorder;
pub use recording::DiskLoss;
pub(crate) use recording::{LossExtent, REFUSED};
pub use recording::{LostData, RecordedCall, Recording};
pub use summary::UnsyncedFile;
