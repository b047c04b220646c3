//! Reads the new lines of a file that another process writes.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// A longer line is read in parts of this size.
const LINE_BYTES_MAX: u64 = 1 << 20;

pub struct FileTail {
    path: PathBuf,
    /// The inode that was read, and its length then.
    position: (u64, u64),
    /// The beginning of a line whose end has not been written yet.
    partial: Vec<u8>,
    written_at: Instant,
}

/// Receives a line, and the time of the last write to its file before it was read.
pub type OnLine<'a> = dyn FnMut(&str, Instant) + 'a;

impl FileTail {
    pub fn new(path: PathBuf) -> FileTail {
        FileTail {
            path,
            position: (0, 0),
            partial: Vec::new(),
            written_at: Instant::now(),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Passes on the lines since the last call; with `is_last`, also one without an end.
    pub fn read(&mut self, is_last: bool, on_line: &mut OnLine<'_>) {
        // The file may not exist yet.
        let _ = self.read_new_bytes(on_line);
        if is_last {
            self.end_line(on_line);
        }
    }

    fn read_new_bytes(&mut self, on_line: &mut OnLine<'_>) -> io::Result<()> {
        let about = fs::metadata(&self.path)?;
        let (inode, mut offset) = self.position;
        if about.ino() != inode || about.len() < offset {
            // The file was replaced or truncated.
            self.end_line(on_line);
            offset = 0;
            self.position = (about.ino(), 0);
        }
        if about.len() == offset {
            return Ok(());
        }

        // The time of this read could be after a kill that followed the write.
        let age = about.modified()?.elapsed().unwrap_or_default();
        self.written_at = Instant::now().checked_sub(age).unwrap_or(self.written_at);

        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(offset))?;
        let mut new_bytes = BufReader::new(file.take(about.len() - offset));
        loop {
            let room = LINE_BYTES_MAX - self.partial.len() as u64;
            let count = (&mut new_bytes)
                .take(room)
                .read_until(b'\n', &mut self.partial)? as u64;
            self.position.1 += count;
            if self.partial.last() != Some(&b'\n') && count < room {
                return Ok(());
            }
            self.end_line(on_line);
        }
    }

    fn end_line(&mut self, on_line: &mut OnLine<'_>) {
        if !self.partial.is_empty() {
            let line = String::from_utf8_lossy(&self.partial);
            on_line(line.trim_end_matches(['\n', '\r']), self.written_at);
            self.partial.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_comes_once_and_whole_also_after_a_truncation() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut tail = FileTail::new(path.clone());
        let mut after = |text: &str, is_last| {
            fs::write(&path, text).unwrap();
            let mut lines = Vec::new();
            tail.read(is_last, &mut |line, _| lines.push(line.to_owned()));
            lines
        };

        assert_eq!(after("one\ntw", false), ["one"]);
        assert_eq!(after("one\ntwo\r\nthr", false), ["two"]);
        assert_eq!(after("new\n", false), ["thr", "new"]);
        assert_eq!(after("new\nend", true), ["end"]);
    }
}
