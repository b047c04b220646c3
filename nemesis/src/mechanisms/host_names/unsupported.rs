//! A stub for systems other than Linux. They have no mount namespaces, which host names need.

use std::io;
use std::net::IpAddr;
use std::path::Path;

/// Always fails.
pub fn publish(_: &[(IpAddr, Vec<String>)], _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
