//! Reads the new lines of a file that another process writes.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

/// A longer line is read in parts of this size.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// The number of bytes by which a file is told from one that was truncated and has grown again.
const LAST_BYTES: u64 = 256;

pub struct FileTail {
    path: PathBuf,
    /// It stays open, so that its end can still be read after a rotation.
    file: Option<File>,
    /// The number of bytes that were read, and the last of them.
    offset: u64,
    last_bytes: Vec<u8>,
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
            file: None,
            offset: 0,
            last_bytes: Vec::new(),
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
        let _ = self.follow(on_line);
        if is_last {
            self.end_line(on_line);
        }
    }

    /// Saves a descriptor until the next read, for a file that is never replaced.
    pub fn close(&mut self) {
        self.file = None;
    }

    fn follow(&mut self, on_line: &mut OnLine<'_>) -> io::Result<()> {
        if let Some(file) = self.file.take() {
            self.read_new_bytes(&file, on_line)?;
            let inode = file.metadata()?.ino();
            if !fs::metadata(&self.path).is_ok_and(|named| named.ino() != inode) {
                self.file = Some(file);
                return Ok(());
            }
            self.rewind(on_line);
        }

        let file = File::open(&self.path)?;
        self.read_new_bytes(&file, on_line)?;
        self.file = Some(file);
        Ok(())
    }

    fn read_new_bytes(&mut self, mut file: &File, on_line: &mut OnLine<'_>) -> io::Result<()> {
        if bytes_before(file, self.offset) != self.last_bytes {
            self.rewind(on_line);
        }
        let about = file.metadata()?;
        if about.len() <= self.offset {
            return Ok(());
        }

        // The time of this read could be after a kill that followed the write.
        let age = about.modified()?.elapsed().unwrap_or_default();
        self.written_at = Instant::now().checked_sub(age).unwrap_or(self.written_at);

        file.seek(SeekFrom::Start(self.offset))?;
        let mut new_bytes = BufReader::new(file.take(about.len() - self.offset));
        self.last_bytes = bytes_before(file, about.len());
        loop {
            let room = LINE_BYTES_MAX - self.partial.len() as u64;
            let count = (&mut new_bytes)
                .take(room)
                .read_until(b'\n', &mut self.partial)? as u64;
            self.offset += count;
            if self.partial.last() != Some(&b'\n') && count < room {
                return Ok(());
            }
            self.end_line(on_line);
        }
    }

    fn rewind(&mut self, on_line: &mut OnLine<'_>) {
        self.end_line(on_line);
        self.offset = 0;
        self.last_bytes.clear();
    }

    fn end_line(&mut self, on_line: &mut OnLine<'_>) {
        if !self.partial.is_empty() {
            let line = String::from_utf8_lossy(&self.partial);
            on_line(line.trim_end_matches(['\n', '\r']), self.written_at);
            self.partial.clear();
        }
    }
}

/// Empty if the file is shorter than `offset`.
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
    use super::*;

    #[test]
    fn each_line_comes_once_and_whole_also_after_a_truncation_or_a_rotation() {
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
        assert_eq!(after("a longer one\n", false), ["a longer one"]);

        // A rotation, after a line that has not been read.
        fs::write(&path, "a longer one\nlast\n").unwrap();
        fs::rename(&path, path.with_extension("1")).unwrap();
        assert_eq!(after("end", true), ["last", "end"]);
    }
}
