//! An environment variable that identifies a node's processes, even if they left its group and lost
//! their parent.
//!
//! The mark does not help for processes that clear or overwrite their environment, as some servers
//! do to show a title.

use std::hash::{BuildHasher, Hasher, RandomState};

pub(super) const VARIABLE: &str = "TRIBUNAL_NODE";

/// Returns a random prefix for the marks of one run. Each process that the run starts appends its
/// number.
pub(super) fn new_prefix() -> String {
    format!("{:016x}-", RandomState::new().build_hasher().finish())
}
