//! Everything between the program and the person or script that started it.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! | module | holds |
//! |---|---|
//! | [`output`] | text and JSON on stdout |
//! | [`output_file`] | the files that commands write |
//! | [`exit`] | exit codes and error messages |
//! | [`missing_path`] | the suggestion for a misspelt path |
//! | [`progress`], [`log`] | progress lines and log messages on stderr |
//! | [`interrupt`] | Ctrl-C, and the deadline of `--for` |
//! | [`program`] | the program's name |
//! | [`oom`] | the verdict when memory runs out |
//! | [`sparkline`] | a chart of one line |
//! | [`units`] | durations, sizes and shares, as users type and read them |

#![allow(missing_docs, reason = "only the program uses this crate")]
// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

/// Prints a line to stderr, and ignores errors.
///
/// With `#[macro_use]`, this replaces the standard macro in a whole crate. The standard macro
/// panics when the reader is gone (`2>&1 | head`), which would lose the verdict. Unit tests keep
/// the standard macro, because the test runner captures its output.
#[macro_export]
macro_rules! eprintln {
    ($($words:tt)*) => {
        if cfg!(test) {
            std::eprintln!($($words)*)
        } else {
            $crate::output::print_stderr(format_args!($($words)*))
        }
    };
}

/// Returns a usage error with this text, as `anyhow::bail!` returns other errors.
#[macro_export]
macro_rules! refuse {
    ($($words:tt)*) => {
        return Err($crate::exit::usage(format!($($words)*)))
    };
}

pub mod exit;
pub mod interrupt;
pub mod log;
pub mod missing_path;
pub mod oom;
pub mod output;
pub mod output_file;
pub mod program;
pub mod progress;
pub mod sparkline;
pub mod units;
