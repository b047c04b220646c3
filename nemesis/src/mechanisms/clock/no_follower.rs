//! A stub of `follower`, for hosts other than Linux on x86-64.

use std::io;
use std::path::Path;
use std::process::Command;

pub fn is_possible() -> bool {
    false
}

pub fn follow(_: &mut Command, _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
