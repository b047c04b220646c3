//! Maps line numbers back to their files, when several files were read as one with continuous
//! numbering.

use std::path::{Path, PathBuf};

/// Each file with the number of lines before it. Empty if there is only one file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileLines(Vec<(PathBuf, usize)>);

impl FileLines {
    pub(crate) fn add(&mut self, path: &Path, lines_before: usize) {
        self.0.push((path.to_owned(), lines_before));
    }

    /// The file of a line, if there are several, and the line's own number there.
    pub(crate) fn locate(&self, line: usize) -> (Option<&Path>, usize) {
        let begun = self.0.partition_point(|(_, before)| *before < line);
        match self.0[..begun].last() {
            Some((path, before)) => (Some(path), line - before),
            None => (None, line),
        }
    }

    /// Formats a line: `line 5`, or `client-2.csv:5`.
    pub(crate) fn describe(&self, line: usize) -> String {
        match self.locate(line) {
            (Some(path), line) => format!("{}:{line}", path.display()),
            (None, line) => format!("line {line}"),
        }
    }
}
