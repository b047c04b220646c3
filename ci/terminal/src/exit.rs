//! Exit codes and error messages.
//!
//! A harness failure is not a verdict. Tribunal's own mistakes end with exit code 255, and those of a
//! user's model or checker with 254.

use std::fmt;
use std::io;
use std::path::Path;

use tribunal_histories::HistoryError;

pub use tribunal_checker::Conclusion;

use super::missing_path;
use super::output::joined;

pub fn code(conclusion: Conclusion) -> u8 {
    match conclusion {
        Conclusion::Valid => 0,
        Conclusion::Invalid => 1,
        Conclusion::Unknown => 2,
    }
}

/// A usage error, a bad configuration or unreadable input.
pub const USAGE: u8 = 254;

/// A failure of the harness, not of the system.
pub const HARNESS: u8 = 255;

/// A mistake that the user can correct, with the message for it. Inside an [`anyhow::Error`], it
/// distinguishes such mistakes from harness failures.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(pub String);

/// A question about a file, which the user can answer with flags.
#[derive(Clone, Debug)]
pub struct FileQuestion {
    /// The question, including the position in the file.
    pub text: String,
    /// The command to repeat with the flags of an answer.
    pub again: String,
    /// The flags for each possible answer.
    pub flags: Vec<String>,
    /// True if the answers are only suggestions.
    pub is_open_ended: bool,
}

impl fmt::Display for FileQuestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        let mut flags = self.flags.iter();
        flags.try_for_each(|flags| write!(f, "\n  {} {flags}", self.again))
    }
}

impl std::error::Error for FileQuestion {}

pub fn is_usage(error: &anyhow::Error) -> bool {
    error.is::<UsageError>() || error.is::<FileQuestion>()
}

pub fn usage(sentence: impl Into<String>) -> anyhow::Error {
    anyhow::Error::new(UsageError(sentence.into()))
}

pub fn read_error(error: HistoryError) -> anyhow::Error {
    match &error {
        HistoryError::Io { path, source } => {
            let hint = missing_path::hint(path);
            usage(format!("cannot read {}: {source}{hint}", path.display()))
        }
        // Reaching a limit is not a mistake in the file.
        HistoryError::Ended { .. } => error.into(),
        _ => usage(error.to_string()),
    }
}

pub fn write_error(path: &Path, error: &io::Error) -> anyhow::Error {
    usage(format!("cannot write {}: {error}", path.display()))
}

/// Prints an error to stderr, and returns the exit code.
pub fn report_error(error: &anyhow::Error) -> u8 {
    let (label, code) = match is_usage(error) {
        true => ("error", USAGE),
        false => ("harness failure", HARNESS),
    };
    eprintln!("{label}: {}", first_lines(&format!("{error:#}"), 7));
    code
}

/// The first `limit` lines that are not blank.
pub fn first_lines(text: &str, limit: usize) -> String {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    joined(lines.take(limit), "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_outranks_unknown_outranks_valid() {
        assert!(Conclusion::Invalid > Conclusion::Unknown);
        assert!(Conclusion::Unknown > Conclusion::Valid);
    }

    #[test]
    fn a_usage_error_keeps_its_kind_under_context() {
        let error = usage("no such file").context("read the schedule");
        assert!(error.downcast_ref::<UsageError>().is_some());
    }
}
