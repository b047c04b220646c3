//! The events at a node that can be the trigger point of a fault: calls on its files, and lines of
//! its logs.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use parking_lot::Mutex;
use tribunal_adapter::readiness::Pattern;

words! {
    /// Something that a node does to a file.
    FileAction, "an action on a file", {
        /// Creates a file, a link or a folder.
        Create = "create",
        /// Writes data.
        Write = "write",
        /// Makes written data durable.
        Sync = "sync",
        /// Gives a file another name.
        Rename = "rename",
        /// Deletes a file or a folder.
        Delete = "delete",
    }
}

impl FileAction {
    /// Returns whether the action changes the names in a folder, and not the data in a file.
    pub fn changes_names(self) -> bool {
        matches!(self, Self::Create | Self::Rename | Self::Delete)
    }

    /// Returns the action as a noun, with its files if they are given: `write to wal/*`.
    pub fn describe(self, files: Option<&str>) -> String {
        let (noun, preposition) = match self {
            Self::Create => ("creation", "of"),
            Self::Write => ("write", "to"),
            Self::Sync => ("sync", "of"),
            Self::Rename => ("rename", "to"),
            Self::Delete => ("deletion", "of"),
        };
        match files {
            Some(files) => format!(
                "{noun} {preposition} {}",
                files.trim_start_matches(FILE_KIND_PREFIX)
            ),
            None => noun.to_owned(),
        }
    }
}

/// The prefix of a `file` pattern in which each `*` matches only a number or an id: `kind:wal/*`
/// selects `wal/0017`, but neither `wal/tmp.17` nor `wal/old/0017`.
pub const FILE_KIND_PREFIX: &str = "kind:";

/// A regular expression for a part of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPattern(&'static str);

/// All patterns so far. They are leaked, each once, so that the events of a schedule are `Copy`.
static PATTERNS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

impl LogPattern {
    /// Returns the expression as it was written.
    pub fn as_str(self) -> &'static str {
        self.0
    }

    /// Compiles the expression, so that it can be matched.
    pub fn compile(self) -> Pattern {
        Pattern::new(self.0).expect("it was compiled when it was parsed")
    }
}

impl FromStr for LogPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<LogPattern, String> {
        Pattern::new(text)?;

        let mut patterns = PATTERNS.lock();
        let known = patterns.get(text).copied();
        let stored = known.unwrap_or_else(|| text.to_owned().leak());
        patterns.insert(stored);
        Ok(LogPattern(stored))
    }
}

impl fmt::Display for LogPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}

crate::as_typed!(LogPattern);
