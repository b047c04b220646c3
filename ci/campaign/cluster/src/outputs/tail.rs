//! Reads the new lines of a file that another process writes.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::time::Instant;

/// The number of bytes that are compared to detect a file that was truncated and has grown again.
const LAST_BYTES: u64 = 256;

/// The number of bytes by which the parts of an overlong line overlap, so that a word on the border
/// is whole in one of them. A mark at each cut keeps `^` and `$` from matching there.
const OVERLAP_BYTES: usize = 1 << 12;
const CUT_MARK: &[u8] = "…".as_bytes();

/// A callback that receives a line, and the time of the last write to its file before it was read.
pub type OnLine<'a> = dyn FnMut(&str, Instant) + 'a;

/// The state of reading one growing file.
pub struct FileTail {
    position: FilePosition,
    lines: LineBuffer,
}

/// The number of bytes that were read from a file, and the last few of those bytes.
#[derive(Default)]
pub struct FilePosition {
    offset: u64,
    last_bytes: Vec<u8>,
}

/// Divides bytes into lines.
pub struct LineBuffer {
    /// The longest line that is passed on whole. A longer line is passed on in parts.
    line_bytes_max: usize,
    /// The beginning of a line whose end has not been written yet.
    partial: Vec<u8>,
    written_at: Instant,
}

impl FileTail {
    pub fn new(line_bytes_max: usize) -> FileTail {
        FileTail {
            position: FilePosition::default(),
            lines: LineBuffer::new(line_bytes_max),
        }
    }

    /// Calls `on_line` for each complete line since the last call. If the file was truncated, reads
    /// it from its start and returns the earlier position.
    pub fn read(
        &mut self,
        file: &File,
        on_line: &mut OnLine<'_>,
    ) -> io::Result<Option<FilePosition>> {
        let mut lost_position = None;
        if !self.position.is_in(file) {
            self.lines.finish(on_line);
            lost_position = Some(std::mem::take(&mut self.position));
        }
        self.read_new_bytes(file, on_line)?;
        Ok(lost_position)
    }

    /// Passes on a last line that has no end.
    pub fn finish(&mut self, on_line: &mut OnLine<'_>) {
        self.lines.finish(on_line);
    }

    pub fn has_partial_line(&self) -> bool {
        !self.lines.partial.is_empty()
    }

    pub fn written_at(&self) -> Instant {
        self.lines.written_at
    }

    fn read_new_bytes(&mut self, mut file: &File, on_line: &mut OnLine<'_>) -> io::Result<()> {
        let (about, from) = (file.metadata()?, self.position.offset);
        if about.len() <= from {
            return Ok(());
        }

        // Date the lines by the file's modification time. The time of this read could be after a
        // kill that followed the write.
        let age = about.modified()?.elapsed().unwrap_or_default();
        if let Some(written_at) = Instant::now().checked_sub(age) {
            self.lines.written_at = written_at;
        }

        self.position = FilePosition {
            offset: about.len(),
            last_bytes: bytes_before(file, about.len()),
        };
        file.seek(SeekFrom::Start(from))?;
        self.lines.read(file.take(about.len() - from), on_line)
    }
}

impl FilePosition {
    /// Returns whether a file has the same bytes before this position as were read.
    pub fn is_in(&self, file: &File) -> bool {
        // Empty `last_bytes` after the start mean that they could not be read, which matches no
        // file.
        let is_known = self.offset == 0 || !self.last_bytes.is_empty();
        is_known && bytes_before(file, self.offset) == self.last_bytes
    }
}

impl LineBuffer {
    pub fn new(line_bytes_max: usize) -> LineBuffer {
        LineBuffer {
            line_bytes_max,
            partial: Vec::new(),
            written_at: Instant::now(),
        }
    }

    /// Passes on the lines that end in these bytes.
    pub fn read(&mut self, bytes: impl Read, on_line: &mut OnLine<'_>) -> io::Result<()> {
        let mut bytes = BufReader::new(bytes);
        loop {
            let room = self.line_bytes_max - self.partial.len();
            let mut limited = (&mut bytes).take(room as u64);
            let count = limited.read_until(b'\n', &mut self.partial)?;

            if self.partial.last() == Some(&b'\n') {
                self.finish(on_line);
            } else if count == room {
                self.pass_part(on_line);
            } else {
                return Ok(());
            }
        }
    }

    /// Passes on the current line, even if it has no end.
    pub fn finish(&mut self, on_line: &mut OnLine<'_>) {
        if !self.partial.is_empty() {
            let line = String::from_utf8_lossy(&self.partial);
            on_line(line.trim_end_matches(['\n', '\r']), self.written_at);
            self.partial.clear();
        }
    }

    /// Passes on the buffered part of an overlong line, and begins the next part with the overlap.
    fn pass_part(&mut self, on_line: &mut OnLine<'_>) {
        let overlap = &self.partial[self.partial.len() - OVERLAP_BYTES..];
        let next_part = [CUT_MARK, overlap].concat();

        self.partial.extend(CUT_MARK);
        self.finish(on_line);
        self.partial = next_part;
    }
}

/// Returns the last bytes before `offset`. Empty if the file is shorter than `offset`.
fn bytes_before(file: &File, offset: u64) -> Vec<u8> {
    let from = offset.saturating_sub(LAST_BYTES);
    let mut bytes = vec![0; (offset - from) as usize];
    match file.read_exact_at(&mut bytes, from) {
        Ok(()) => bytes,
        Err(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const LINE_BYTES_MAX: usize = 2 * OVERLAP_BYTES;

    #[test]
    fn each_line_comes_once_and_whole_also_after_a_truncation() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut tail = FileTail::new(LINE_BYTES_MAX);
        let mut after = |text: &str| {
            fs::write(file.path(), text).unwrap();
            let mut lines = Vec::new();
            let read = tail.read(file.as_file(), &mut |line, _| lines.push(line.to_owned()));
            (lines.join("|"), read.unwrap().is_some())
        };

        assert_eq!(after("one\ntw"), ("one".into(), false));
        assert_eq!(after("one\ntwo\r\nthr"), ("two".into(), false));
        assert_eq!(after("new\n"), ("thr|new".into(), true));
        assert_eq!(after("a longer one\n"), ("a longer one".into(), true));
    }

    #[test]
    fn a_word_on_the_border_of_two_parts_is_whole_in_one_and_starts_neither() {
        let line = format!("{}PANIC\n", "x".repeat(LINE_BYTES_MAX - 2));
        let mut parts = Vec::new();
        let mut on_line = |part: &str, _| parts.push(part.replace('x', ""));
        let mut buffer = LineBuffer::new(LINE_BYTES_MAX);
        buffer.read(line.as_bytes(), &mut on_line).unwrap();
        assert_eq!(parts, ["PA…", "…PANIC"]);
    }
}
