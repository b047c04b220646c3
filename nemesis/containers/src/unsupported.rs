//! Stands in for everything that needs Linux.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use crate::Progress;
use crate::layout::RunLayout;
use crate::stack::{CacheListing, ContainerStack, StackRequest};

const REFUSAL: &str = "the containers of a Compose file need Linux";

/// Never exists.
#[derive(Debug)]
pub struct RunDisks;

/// Never exists.
#[derive(Debug)]
pub struct Session;

impl RunDisks {
    /// Refuses.
    pub fn create(_: &RunLayout, _: &Path) -> Result<RunDisks, String> {
        Err(REFUSAL.to_owned())
    }
}

impl Session {
    /// Refuses.
    pub fn enter() -> Result<Session, String> {
        Err(REFUSAL.to_owned())
    }

    /// Does nothing.
    pub fn end(self) {}
}

/// Refuses.
pub fn resolve(_: &StackRequest, _: Progress<'_>) -> Result<Arc<ContainerStack>, String> {
    Err(REFUSAL.to_owned())
}

/// Refuses.
pub fn list_cache() -> Result<CacheListing, String> {
    Err(REFUSAL.to_owned())
}

/// Refuses.
pub fn clear_cache() -> Result<CacheListing, String> {
    Err(REFUSAL.to_owned())
}

/// Says that containers need Linux.
pub fn lacking_ids() -> Option<String> {
    Some(REFUSAL.to_owned())
}

/// There are no user namespaces.
pub fn outside_user() -> Option<u32> {
    None
}

/// Fails.
pub fn run_helper(_: &[OsString]) -> u8 {
    crate::START_FAILURE
}
