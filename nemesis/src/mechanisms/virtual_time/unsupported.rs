//! A stub of the supervisor, for hosts other than Linux on x86-64.

use std::io;
use std::process::Command;

use super::Origin;

const NEEDS: &str = "virtual time needs Linux on x86-64";

/// Returns why programs cannot run in virtual time on this host.
pub fn lacking() -> Option<String> {
    Some(NEEDS.to_owned())
}

/// Always fails on this host.
pub fn supervise(_: Command, _: Origin) -> io::Result<i32> {
    Err(io::Error::other(NEEDS))
}

#[derive(Debug)]
pub(super) struct DiskFilter;

impl DiskFilter {
    pub fn new(_: bool) -> DiskFilter {
        DiskFilter
    }

    pub fn install(&self) -> io::Result<()> {
        Err(io::Error::other(NEEDS))
    }
}
