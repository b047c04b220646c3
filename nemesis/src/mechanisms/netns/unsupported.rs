//! A stub for systems without network namespaces.

use std::ffi::OsString;

use super::{Kind, NetnsError};

/// Returns whether this process runs in its own namespaces, which is never the case on this system.
pub fn is_inside() -> bool {
    false
}

/// Returns whether this process has left the network of the host, which it cannot on this system.
pub fn is_private() -> bool {
    false
}

/// Fails, because this system has no namespaces.
///
/// # Errors
///
/// Always.
pub fn enter_private_loopback() -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

/// Tests whether this host allows namespaces, which this system never does.
///
/// # Errors
///
/// Always.
pub fn probe() -> Result<Kind, NetnsError> {
    Err(NetnsError {
        step: "have a network of its own".to_owned(),
        error: "that needs Linux".to_owned(),
    })
}

/// Fails, because this system has no namespaces.
///
/// # Errors
///
/// Always.
pub fn run_again(_: Vec<OsString>) -> Result<i32, NetnsError> {
    probe().map(|_| 0)
}

pub(super) fn hint() -> &'static str {
    "run the same command on Linux, in a virtual machine or a container"
}
