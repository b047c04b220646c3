//! The features of a platform that can start nodes.

pub use super::scripted_cluster::follow_scripts;
pub use tribunal_cluster::simulation::lacking as lacking_virtual_time;
/// The command that adds missing addresses for third-party nodes.
pub use tribunal_nemesis::loopback::lacking as lacking_addresses;
use tribunal_nemesis::process::try_user;

/// Succeeds, since this platform can run nodes.
pub fn check_platform() -> anyhow::Result<()> {
    Ok(())
}

/// Returns the reason, if any, why a node cannot run as a user other than root.
pub fn lacking_user() -> Option<String> {
    try_user().err().map(|error| error.to_string())
}
