//! A stub of the interception of calls, for systems other than Linux.

use std::io;

use super::FaultyDisk;

const NEEDS_LINUX: &str = "that needs Linux";

#[derive(Debug)]
pub(crate) enum SeccompFilter {}

#[derive(Debug)]
pub(crate) enum SeccompServer {}

impl SeccompFilter {
    pub fn new(_: &FaultyDisk) -> io::Result<(SeccompFilter, SeccompServer)> {
        Err(io::Error::other(NEEDS_LINUX))
    }

    pub fn install(&self) -> io::Result<()> {
        match *self {}
    }
}

impl SeccompServer {
    pub fn serve(self, _: &FaultyDisk) {
        match self {}
    }
}

pub(super) fn probe() -> io::Result<()> {
    Err(io::Error::other(NEEDS_LINUX))
}
