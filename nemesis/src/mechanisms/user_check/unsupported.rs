//! A stub for systems that do not name the user at the other end of a TCP connection.

use std::net::SocketAddr;

/// Tells the connections of a listener's own user from those of other users.
#[derive(Debug)]
pub struct UserCheck(());

impl UserCheck {
    /// Returns `None`, because this system does not name the users of sockets.
    pub fn open(_: SocketAddr) -> Option<UserCheck> {
        None
    }

    /// Returns an invalid descriptor.
    #[cfg(unix)]
    pub fn descriptor(&self) -> std::os::fd::RawFd {
        -1
    }

    /// Creates a check that no connection passes.
    #[cfg(unix)]
    pub fn from_descriptor(_: std::os::fd::OwnedFd) -> UserCheck {
        UserCheck(())
    }

    /// Returns false.
    pub fn is_own_user(&self, _: SocketAddr, _: SocketAddr) -> bool {
        false
    }
}
