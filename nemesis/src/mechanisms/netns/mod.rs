//! Gives this program a network to itself. This needs Linux.
//!
//! [`run_again`] prepares for the virtual network, and [`enter_private_loopback`] for proxies.

#[cfg(target_os = "linux")]
pub(super) mod in_place;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod system;

#[cfg(target_os = "linux")]
pub use self::in_place::{enter_private_loopback, is_private};
#[cfg(not(target_os = "linux"))]
pub use self::system::{enter_private_loopback, is_private};
pub use self::system::{is_inside, probe, run_again};

/// The reason why this host does not let a program create namespaces.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this host does not allow it to {step}: {error}")]
pub struct NetnsError {
    /// The step that failed.
    pub step: String,
    /// The kernel's error.
    pub error: String,
}

impl NetnsError {
    /// Returns the command that would allow namespaces, or a hint.
    pub fn hint(&self) -> &'static str {
        hint()
    }

    #[doc(hidden)] // former name
    pub fn mend(&self) -> &'static str {
        hint()
    }
}

/// Returns the command that would allow namespaces on this host, or a hint.
pub fn hint() -> &'static str {
    system::hint()
}

/// The command that lets programs without root create networks on Ubuntu, such as GitHub's runners.
pub const ON_UBUNTU: &str = "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0";

tribunal_histories::named_enum! {
    /// The kind of device that connects a node to the virtual network. The better kind comes first.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Kind {
        /// A TUN device.
        Tun = "tun",
        /// An AF_PACKET socket.
        Packet = "packet",
    }
}

#[doc(hidden)] // former names
pub use self::{NetnsError as Obstacle, hint as mend};
