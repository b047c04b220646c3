//! A stand-in for platforms without leases on files. Only Linux has them.

use std::io;
use std::path::Path;
use std::time::Duration;

#[derive(Default)]
pub struct LeaseKeeper(());

pub enum Lease {}

impl LeaseKeeper {
    pub fn wait(&self, limit: Duration) {
        std::thread::sleep(limit);
    }

    pub fn create(&self, _: &Path) -> io::Result<Lease> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Lease {
    pub fn is_untouched(&self) -> bool {
        match *self {}
    }
}
