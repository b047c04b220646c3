//! Reads a *trace*, a node's record of its inputs and outputs, for the replay that checks it.
//!
//! The reader stops at the length that the file had when it was opened. A running node may write
//! faster than its steps can be replayed, so the reader might otherwise never finish.
//!
//! A *call* of the state machine is a start or a step. A call may make *free choices*, such as a
//! vote. The line before the call records which *case* each choice took.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Take};
use std::path::Path;

use super::judge::TraceError;
use super::line::{ChoiceLine, TraceLine};

pub(super) struct TraceReader<'a> {
    path: &'a Path,
    length: u64,
    lines: BufReader<Take<File>>,
    text: Vec<u8>,
    number: usize,
    /// The cases of the next start or step.
    chosen: Vec<u8>,
}

pub(super) struct NumberedLine {
    /// The line's number, from 1.
    pub(super) number: usize,
    pub(super) line: TraceLine,
    /// For a start or a step, the cases of its free choices.
    pub(super) chosen: Vec<u8>,
}

impl<'a> TraceReader<'a> {
    pub(super) fn open(path: &'a Path) -> Result<Self, TraceError> {
        let metadata = path.metadata().map_err(|source| io_error(path, source))?;
        // A pipe or a device has no known length, so read it to its end.
        let length = if metadata.is_file() {
            metadata.len()
        } else {
            u64::MAX
        };
        TraceReader::open_up_to(path, length)
    }

    /// Opens a second reader of the same lines, from the first line.
    pub(super) fn reopen(&self) -> Result<Self, TraceError> {
        TraceReader::open_up_to(self.path, self.length)
    }

    fn open_up_to(path: &'a Path, length: u64) -> Result<Self, TraceError> {
        let file = File::open(path).map_err(|source| io_error(path, source))?;
        Ok(TraceReader {
            path,
            length,
            lines: BufReader::new(file.take(length)),
            text: Vec::new(),
            number: 0,
            chosen: Vec::new(),
        })
    }

    /// The next event; `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<NumberedLine>, TraceError> {
        // The error for an unreadable line, which may be incomplete because the process ended.
        let mut cut: Option<TraceError> = None;
        while self.read_line()? {
            let line = match serde_json::from_slice::<TraceLine>(&self.text) {
                Ok(line) => line,
                Err(error) => {
                    match serde_json::from_slice::<ChoiceLine>(&self.text) {
                        Ok(ChoiceLine { chose }) => self.chosen = chose,
                        Err(_) if cut.is_none() => cut = Some(self.malformed(&error)),
                        Err(_) => return Err(self.malformed(&error)),
                    }
                    continue;
                }
            };
            // A cut line is legitimate only at the end of the trace, or right before a restart.
            if let Some(error) = cut.filter(|_| !matches!(line, TraceLine::Start(_))) {
                return Err(error);
            }

            // The thread that writes to the disk may add a line between a choice and its step.
            let is_call = matches!(line, TraceLine::Start(_) | TraceLine::Step(_));
            let chosen = is_call.then(|| std::mem::take(&mut self.chosen));
            return Ok(Some(NumberedLine {
                number: self.number,
                line,
                chosen: chosen.unwrap_or_default(),
            }));
        }
        Ok(None)
    }

    /// Reads the next line into `text`. Returns whether there was one.
    fn read_line(&mut self) -> Result<bool, TraceError> {
        self.text.clear();
        self.number += 1;
        let read = self.lines.read_until(b'\n', &mut self.text);
        Ok(read.map_err(|source| io_error(self.path, source))? > 0)
    }

    fn malformed(&self, error: &serde_json::Error) -> TraceError {
        TraceError::Malformed {
            path: self.path.to_owned(),
            line: self.number,
            column: error.column(),
            why: error.to_string(),
        }
    }
}

/// Returns the name of the state machine in the first line of a trace.
pub(crate) fn first_machine(path: &Path) -> Option<String> {
    match TraceReader::open(path).ok()?.next().ok()??.line {
        TraceLine::Start(start) => Some(start.machine),
        _ => None,
    }
}

fn io_error(path: &Path, source: std::io::Error) -> TraceError {
    let path = path.to_owned();
    TraceError::Io { path, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_are_written_later_are_not_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("trace");
        let write = |lines| std::fs::write(&path, "{\"handed\":1}\n".repeat(lines)).unwrap();
        let count =
            |mut reader: TraceReader<'_>| std::iter::from_fn(|| reader.next().unwrap()).count();

        write(2);
        let reader = TraceReader::open(&path).unwrap();
        write(5);
        assert_eq!(count(reader.reopen().unwrap()), 2);
        assert_eq!(count(reader), 2);
    }
}
