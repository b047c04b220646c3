//! The `tribunal` program as a library, for programs with their own protocols: [`protocol`] has
//! what a protocol needs, and [`main_with`] is the whole command line. See `docs/own-protocol.md`.
//!
//! The source has floors. Each one imports only those below it, which `tests/floors/` checks.
//!
//! | floor | holds |
//! |---|---|
//! | `commands` | the command line: flags in, a report out |
//! | `pages` | all HTML, and its server |
//! | `campaign` | real processes under faults, for any system |
//! | `systems` | the systems by name, and all that is known about a certain one |
//! | `workload` | the operations of clients |
//! | `report` | the types of reports, and their text |
//! | `terminal` | output, exit codes, progress, Ctrl-C, quantities |
//! | `program` | the running program: its name, and the protocols that it adds |
//!
//! Logic that another crate could own does not belong here.

// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

/// Prints a line to stderr, and ignores errors.
///
/// Replaces the standard macro in all modules below, which panics when the reader is gone
/// (`2>&1 | head`) and would lose the verdict. Unit tests keep the standard one, because the test
/// runner captures its output.
#[cfg(not(test))]
macro_rules! eprintln {
    ($($words:tt)*) => {
        crate::terminal::output::print_stderr(format_args!($($words)*))
    };
}

/// Returns a usage error with this text, as `anyhow::bail!` returns other errors.
macro_rules! refuse {
    ($($words:tt)*) => {
        return Err(crate::terminal::exit::usage(format!($($words)*)))
    };
}

mod campaign;
mod commands;
mod pages;
mod program;
mod report;
mod systems;
mod terminal;
mod workload;

use std::ffi::OsString;
use std::panic;
use std::path::Path;
use std::process::ExitCode;

/// Everything that a protocol needs.
pub use tribunal_own as protocol;

pub use self::terminal::oom::OomAllocator;
pub use tribunal_own::Registration;
use tribunal_own::{HostedNode, Library, Protocol};

/// Your own protocol, for [`main_with`].
pub fn system<P: Protocol>() -> Registration {
    Registration::new::<P>()
}

/// A consensus library, for [`main_with`].
pub fn library<L: Library>() -> Registration {
    Registration::new::<HostedNode<L>>()
}

/// Runs the command line with the built-in systems.
pub fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    // Commands that the program prints begin with its path if the user typed one.
    let typed = words.first().map(Path::new);
    let by_path = typed.filter(|typed| typed.components().count() > 1);
    program::init(by_path, Vec::new(), false);
    ExitCode::from(exit_code(words))
}

/// Like [`main`], with your own protocols in addition. They replace built-in systems of the same
/// name.
///
/// ```no_run
/// # use tribunal::protocol::Protocol;
/// # fn main_of<MyProtocol: Protocol>() -> std::process::ExitCode {
/// tribunal::main_with([tribunal::system::<MyProtocol>()])
/// # }
/// ```
pub fn main_with(systems: impl IntoIterator<Item = Registration>) -> ExitCode {
    run_main(systems, false)
}

/// Like [`main_with`], without the built-in systems.
pub fn main_with_only(systems: impl IntoIterator<Item = Registration>) -> ExitCode {
    run_main(systems, true)
}

fn run_main(systems: impl IntoIterator<Item = Registration>, is_alone: bool) -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    let typed = words.first().map(Path::new);
    program::init(typed, systems.into_iter().collect(), is_alone);
    ExitCode::from(exit_code(words))
}

/// Runs a command line in a test of your protocol, and returns the exit code: 0 for valid, 1 for
/// invalid, 2 for unknown.
///
/// ```no_run
/// # use tribunal::protocol::Protocol;
/// # fn every_state_is_right<MyProtocol: Protocol>() {
/// let systems = [tribunal::system::<MyProtocol>()];
/// assert_eq!(tribunal::typed(systems, "check mine --crashes 2"), 0);
/// # }
/// ```
///
/// `run` does not work in tests: it starts nodes as processes of the running program, which must
/// begin with [`main_with`].
pub fn typed(systems: impl IntoIterator<Item = Registration>, words: &str) -> u8 {
    program::init(None, systems.into_iter().collect(), false);
    terminal::output::capture_in_tests();
    let words = std::iter::once("tribunal").chain(words.split_whitespace());
    exit_code(words.map(OsString::from).collect())
}

fn exit_code(words: Vec<OsString>) -> u8 {
    // A panic of the harness must not look like a verdict on the system.
    panic::catch_unwind(|| commands::main(&words)).unwrap_or_else(|_| {
        eprintln!("harness failure: the harness panicked; see the message above");
        terminal::exit::HARNESS
    })
}

#[doc(hidden)] // former names
pub use self::{OomAllocator as Memory, Registration as Added};
