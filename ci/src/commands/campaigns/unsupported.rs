//! Reports that this platform cannot start nodes.

use tribunal_campaign::check_platform;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{Detail, OutputFormat};

/// Replaces every command that starts nodes, whatever its arguments are.
pub fn soak<A>(_: A, _: OutputFormat) -> anyhow::Result<Conclusion> {
    check_platform().map(|()| Conclusion::Unknown)
}

/// Replaces the commands that also take `--verbose`.
pub fn run<A>(args: A, format: OutputFormat, _: Detail) -> anyhow::Result<Conclusion> {
    soak(args, format)
}

pub use self::{
    run as replay, run as shrink, run as simulate, run as up, soak as check_adapter,
    soak as crashes, soak as down, soak as fault, soak as heal, soak as port,
};
