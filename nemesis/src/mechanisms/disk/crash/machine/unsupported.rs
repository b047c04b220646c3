//! A stub of `PrivateMachine` for systems other than Linux, which have no namespaces.

use std::io;
use std::net::IpAddr;
use std::path::Path;

/// The mounts of a thread, with a boot id of their own.
#[derive(Debug)]
pub enum PrivateMachine {}

impl PrivateMachine {
    /// Always fails.
    pub fn obtain_rights() -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Always fails.
    pub fn enter(_: &Path) -> io::Result<PrivateMachine> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Always fails.
    pub fn enter_copy(_: &Path, _: &Path, _: IpAddr) -> io::Result<PrivateMachine> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Gives this thread shared memory that ends with the machine.
    pub fn isolate_shared_memory(&self, _: &Path) -> io::Result<()> {
        match *self {}
    }

    /// Changes the boot id.
    pub fn reboot(&self) -> io::Result<()> {
        match *self {}
    }
}
