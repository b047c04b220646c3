//! Reports that this platform cannot start nodes.

use crate::campaign::check_platform;
use crate::terminal::exit::Conclusion;
use crate::terminal::output::OutputFormat;

/// Stands for every command that starts nodes, whatever its arguments are.
pub fn run<A>(_: A, _: OutputFormat) -> anyhow::Result<Conclusion> {
    check_platform().map(|()| Conclusion::Unknown)
}

pub use self::{run as check_adapter, run as crashes, run as replay, run as shrink, run as soak};
