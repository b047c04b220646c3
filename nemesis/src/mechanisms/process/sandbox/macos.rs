//! The environment of a node on macOS. There are no namespaces. When the harness dies, only the
//! *guardian* ends the nodes: a helper process that outlives the harness.

use std::io;
use std::process::Command;

use nix::errno::Errno;
use nix::unistd::{Pid, geteuid, getpid, getppid};

use crate::mechanisms::process::NodeSetup;

pub(in crate::mechanisms::process) const ENDS_WITH_PARENT: bool = false;

pub(in crate::mechanisms::process) struct Sandbox {
    harness: Pid,
}

impl Sandbox {
    /// Refuses a network namespace.
    pub fn new(setup: &NodeSetup) -> io::Result<Sandbox> {
        let lacks = |what: String| Err(io::Error::new(io::ErrorKind::Unsupported, what));
        if setup.namespace.is_some() {
            return lacks("a network for each node needs Linux".to_owned());
        }
        match &setup.user {
            Some(user) if geteuid().is_root() => lacks(format!(
                "it refuses to run as root, and only Linux can run it as {user}; run tribunal as \
                 another user"
            )),
            _ => Ok(Sandbox { harness: getpid() }),
        }
    }

    /// Fails if the harness has died. Only makes a system call, so it is safe between fork and
    /// exec.
    pub fn enter(&self) -> io::Result<()> {
        match getppid() == self.harness {
            true => Ok(()),
            false => Err(Errno::ESRCH.into()),
        }
    }
}

/// Tests whether a node can run as another user. On macOS, this succeeds only if no other user is
/// needed.
///
/// # Errors
///
/// Always, for root.
pub fn try_user() -> io::Result<()> {
    match geteuid().is_root() {
        true => Err(io::Error::other("another user for nodes needs Linux")),
        false => Ok(()),
    }
}

/// Does nothing, because macOS cannot end a command together with this process. After the harness
/// is killed, such a command runs to its own end.
pub fn end_with_parent(_: &mut Command) {}

/// Fails, because on macOS only the first process adopts orphans.
pub(in crate::mechanisms::process) fn set_adopts_orphans(_: bool) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
