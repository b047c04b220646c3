//! Reads the new lines of a file that another process writes. That process may write faster than
//! its lines can be read. So each read has a deadline, and skips ahead if it is far behind.

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use memchr::{memchr, memrchr};
use tribunal_adapter::log_blocks::{BLOCK_BYTES, skip_hole};
use tribunal_adapter::log_limit::{BACKLOG_MAX, TAIL_BYTES};

/// The time for which one file is read before the others get their turn.
pub const POLL_TIME: Duration = Duration::from_millis(100);

/// The time for reading the rest of the files at the end of a run. A longer wait would look like a
/// hang, and delay the response to SIGTERM.
pub const CATCH_UP_TIME: Duration = Duration::from_secs(4);

/// The number of bytes that are compared to detect a file that was truncated and has grown again.
const LAST_BYTES: u64 = 256;

/// The number of bytes by which the parts of an overlong line overlap, so that a word on the border
/// is whole in one of them. A mark at each cut keeps `^` and `$` from matching there.
const OVERLAP_BYTES: usize = 1 << 12;
const CUT_MARK: &[u8] = "…".as_bytes();

/// A callback that receives a line, and the time of the last write to its file before it was read.
pub type OnLine<'a> = dyn FnMut(&str, Instant) + 'a;

/// A callback that returns false if none of these whole lines need be passed on.
pub type MayMatter<'a> = dyn Fn(&[u8]) -> bool + 'a;

/// The state of reading one growing file.
pub struct FileTail {
    position: FilePosition,
    lines: LineBuffer,
    /// True if the harness cuts this file, so that bytes that were read may have become zeros.
    pub may_be_cut: bool,
    /// True if the last read reached its deadline.
    pub is_behind: bool,
    /// True if lines were ever left out, because they came too fast.
    pub has_skipped: bool,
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
    /// True if the beginning of the current line was skipped, so that its rest is no line.
    is_line_skipped: bool,
    written_at: Instant,
}

impl FileTail {
    pub fn new(line_bytes_max: usize) -> FileTail {
        FileTail {
            position: FilePosition::default(),
            lines: LineBuffer::new(line_bytes_max),
            may_be_cut: false,
            is_behind: false,
            has_skipped: false,
        }
    }

    /// Calls `on_line` for each complete line since the last call, for about `POLL_TIME`. If the
    /// file was truncated, reads it from its start and returns the earlier position.
    pub fn read(
        &mut self,
        file: &File,
        may_matter: &MayMatter<'_>,
        on_line: &mut OnLine<'_>,
    ) -> io::Result<Option<FilePosition>> {
        let mut lost_position = None;
        if !(self.position.is_in(file) || self.may_be_cut && self.position.was_cut_in(file)) {
            self.lines.finish(on_line);
            lost_position = Some(std::mem::take(&mut self.position));
        }
        self.read_new_bytes(file, may_matter, on_line)?;
        Ok(lost_position)
    }

    /// Moves on to the lines that begin at this offset or later.
    pub fn skip_to(&mut self, file: &File, offset: u64) {
        self.position = FilePosition::new(file, offset);
        self.is_behind = false;
        self.lines.partial.clear();
        self.lines.is_line_skipped = self
            .position
            .last_bytes
            .last()
            .is_some_and(|it| *it != b'\n');
    }

    /// Returns the number of bytes that this reader is done with.
    pub fn offset(&self) -> u64 {
        self.position.offset
    }

    /// Passes on a last line that has no end. Any unread lines count as skipped.
    pub fn finish(&mut self, on_line: &mut OnLine<'_>) {
        if self.is_behind {
            self.has_skipped = true;
        } else {
            self.lines.finish(on_line);
        }
    }

    pub fn has_partial_line(&self) -> bool {
        !self.lines.partial.is_empty()
    }

    pub fn written_at(&self) -> Instant {
        self.lines.written_at
    }

    fn read_new_bytes(
        &mut self,
        file: &File,
        may_matter: &MayMatter<'_>,
        on_line: &mut OnLine<'_>,
    ) -> io::Result<()> {
        self.is_behind = false;
        let about = file.metadata()?;
        if about.len() <= self.offset() {
            return Ok(());
        }
        if about.len().saturating_sub(skip_hole(file, self.offset())) > BACKLOG_MAX {
            self.skip_to(file, about.len() - TAIL_BYTES);
            self.has_skipped = true;
        }

        // Date the lines by the file's modification time. The time of this read could be after a
        // kill that followed the write.
        let age = about.modified()?.elapsed().unwrap_or_default();
        if let Some(written_at) = Instant::now().checked_sub(age) {
            self.lines.written_at = written_at;
        }

        let deadline = Instant::now() + POLL_TIME;
        while self.offset() < about.len() && !self.is_behind {
            let from = skip_hole(file, self.offset());
            let mut block = vec![0; BLOCK_BYTES.min(about.len().saturating_sub(from)) as usize];
            let count = file.read_at(&mut block, from)?;
            if count == 0 {
                // The next read notices that the file was truncated.
                break;
            }

            self.position = FilePosition::new(file, from + count as u64);
            self.lines.add_block(&block[..count], may_matter, on_line)?;
            self.is_behind = self.offset() < about.len() && Instant::now() >= deadline;
        }
        Ok(())
    }
}

impl FilePosition {
    fn new(file: &File, offset: u64) -> FilePosition {
        FilePosition {
            offset,
            last_bytes: bytes_before(file, offset),
        }
    }

    /// Returns whether a file differs from the last bytes that were read only by a hole.
    fn was_cut_in(&self, file: &File) -> bool {
        let present = bytes_before(file, self.offset);
        let mut pairs = present.iter().zip(&self.last_bytes);
        !present.is_empty() && pairs.all(|(now, before)| now == before || *now == 0)
    }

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
            is_line_skipped: false,
            written_at: Instant::now(),
        }
    }

    /// Passes on the first line that ends in this block, and the others unless none can matter.
    pub fn add_block(
        &mut self,
        block: &[u8],
        may_matter: &MayMatter<'_>,
        on_line: &mut OnLine<'_>,
    ) -> io::Result<()> {
        let (first, rest) = block.split_at(memchr(b'\n', block).map_or(block.len(), |at| at + 1));
        let (whole_lines, last) = rest.split_at(memrchr(b'\n', rest).map_or(0, |at| at + 1));

        if self.is_line_skipped {
            self.is_line_skipped = !first.ends_with(b"\n");
        } else {
            self.read(first, on_line)?;
        }
        if !whole_lines.is_empty() && may_matter(whole_lines) {
            self.read(whole_lines, on_line)?;
        }
        self.read(last, on_line)
    }

    /// Passes on the lines that end in these bytes.
    fn read(&mut self, mut bytes: &[u8], on_line: &mut OnLine<'_>) -> io::Result<()> {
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
            let read = tail.read(file.as_file(), &|_| true, &mut |line, _| {
                lines.push(line.to_owned())
            });
            (lines.join("|"), read.unwrap().is_some())
        };

        assert_eq!(after("one\ntw"), ("one".into(), false));
        assert_eq!(after("one\ntwo\r\nthr"), ("two".into(), false));
        assert_eq!(after("new\n"), ("thr|new".into(), true));
        assert_eq!(after("a longer one\n"), ("a longer one".into(), true));
    }

    #[test]
    fn a_reader_that_is_far_behind_skips_to_whole_lines_near_the_end() {
        let file = tempfile::tempfile().unwrap();
        let tail_start = BACKLOG_MAX;
        file.write_all_at(b"first\n", 0).unwrap();
        file.write_all_at(b"term 12\nlast\n", tail_start - 5)
            .unwrap();
        file.write_all_at(b"\n", tail_start + TAIL_BYTES - 1)
            .unwrap();

        let (mut tail, mut lines) = (FileTail::new(LINE_BYTES_MAX), Vec::new());
        let mut on_line = |line: &str, _| lines.push(line.to_owned());
        tail.read(&file, &|_| true, &mut on_line).unwrap();
        assert!(tail.has_skipped);
        assert_eq!(lines[0], "last");
    }

    #[test]
    fn a_cut_behind_a_reader_is_no_truncation() {
        let file = tempfile::tempfile().unwrap();
        let mut tail = FileTail::new(LINE_BYTES_MAX);
        tail.may_be_cut = true;

        for text in ["kept\ncut\n", "kept\n\0\0\0\0new\n"] {
            file.write_all_at(text.as_bytes(), 0).unwrap();
            assert!(
                tail.read(&file, &|_| true, &mut |_, _| {})
                    .unwrap()
                    .is_none()
            );
        }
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
