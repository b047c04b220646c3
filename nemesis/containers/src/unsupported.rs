//! Stubs for everything that needs Linux, so that the crate compiles elsewhere.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use crate::Progress;
use crate::layout::RunLayout;
use crate::stack::{CacheListing, ContainerStack, StackRequest};

const REFUSAL: &str = "the containers of a Compose file need Linux";

/// The disks of a run's containers, which cannot be created on this platform.
#[derive(Debug)]
pub struct RunDisks;

/// The session of a command with containers, which cannot be entered on this platform.
#[derive(Debug)]
pub struct Session;

impl RunDisks {
    /// Fails, because containers need Linux.
    pub fn create(_: &RunLayout, _: &Path) -> Result<RunDisks, String> {
        Err(REFUSAL.to_owned())
    }

    /// Fails, because containers need Linux.
    pub fn remount(&self, _: &RunLayout) -> Result<(), String> {
        Err(REFUSAL.to_owned())
    }
}

impl Session {
    /// Fails, because containers need Linux.
    pub fn enter() -> Result<Session, String> {
        Err(REFUSAL.to_owned())
    }

    /// Does nothing.
    pub fn end(self) {}
}

/// Fails, because containers need Linux.
pub fn resolve(_: &StackRequest, _: Progress<'_>) -> Result<Arc<ContainerStack>, String> {
    Err(REFUSAL.to_owned())
}

/// Fails, because containers need Linux.
pub fn list_cache() -> Result<CacheListing, String> {
    Err(REFUSAL.to_owned())
}

/// Fails, because containers need Linux.
pub fn clear_cache() -> Result<CacheListing, String> {
    Err(REFUSAL.to_owned())
}

/// Says that containers need Linux.
pub fn lacking_ids() -> Option<String> {
    Some(REFUSAL.to_owned())
}

/// Returns `None`, because this platform has no user namespaces.
pub fn outside_user() -> Option<u32> {
    None
}

/// Returns the exit code of a failed start, because containers need Linux.
pub fn run_helper(_: &[OsString]) -> u8 {
    crate::START_FAILURE
}
