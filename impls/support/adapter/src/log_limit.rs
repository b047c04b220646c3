//! Limits the size of a log, by cutting out its middle.
//!
//! A program writes straight to its log, because a pipe would slow it down whenever the harness is
//! busy. So a cut has two stages:
//!
//! 1. While the program runs, [`LogCutter::cut`] punches holes. They free the disk, and leave every
//!    other line at its offset, so that readers keep their positions.
//! 2. Afterwards, [`LogCutter::close`] replaces each hole with a line that says how much is missing.
//!
//! A node's log also keeps the blocks that are needed later (`kept`).

mod kept;

use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Instant;

use self::kept::KeptBlocks;
use crate::log_blocks::{BLOCK_BYTES, read_block};
use crate::readiness::Pattern;

/// The number of bytes that are kept at the start of a log, which shows how the program came up.
pub const HEAD_BYTES: u64 = 8 << 20;

/// The number of bytes that are kept at the end. The cause of a crash can be that far from the end,
/// above the stacks of a Go program.
pub const TAIL_BYTES: u64 = 32 << 20;

/// The most bytes by which a search may lag behind a log, before it skips ahead. A log is cut only
/// behind its searches, so this bounds its size on the disk during a run.
pub const BACKLOG_MAX: u64 = 256 << 20;

/// Keeps one log within its limit.
#[derive(Debug)]
pub struct LogCutter {
    path: PathBuf,
    /// The file, once it is too long.
    file: Option<File>,
    /// The whole lines between the head and the tail that have been looked at.
    middle: Range<u64>,
    /// `None` if the log is not a node's.
    kept: Option<KeptBlocks>,
}

/// The parts of a log that were cut.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogCuts {
    /// The number of bytes in these parts.
    pub bytes: u64,
    /// True if a part may have had the report of a panic.
    pub may_hide_panic: bool,
    /// The parts that [`LogCutter::close`] has removed, by their former offsets.
    removed: Vec<Range<u64>>,
}

impl LogCuts {
    /// Returns the present offset of the byte that was written at this offset.
    pub fn moved_offset(&self, offset: u64) -> u64 {
        let mut moved = offset;
        for cut in self.removed.iter().filter(|cut| cut.start < offset) {
            moved += marker(cut).len() as u64;
            moved -= cut.end.min(offset) - cut.start;
        }
        moved
    }
}

impl LogCutter {
    /// Creates a cutter for a log that need not exist yet.
    pub fn new(path: &Path) -> LogCutter {
        LogCutter {
            path: path.to_owned(),
            file: None,
            middle: 0..0,
            kept: None,
        }
    }

    /// Like [`new`](Self::new), for the output of a node whose probes look for these patterns.
    pub fn for_node(path: &Path, probes: Vec<Pattern>) -> LogCutter {
        LogCutter {
            kept: Some(KeptBlocks::new(probes)),
            ..LogCutter::new(path)
        }
    }

    /// Returns the path of the log.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Frees the disk space of the middle, but only before the offset `unread`. Works until about
    /// the deadline, and returns whether there is more to do.
    pub fn cut(&mut self, unread: u64, deadline: Instant) -> io::Result<bool> {
        let is_behind = self.extend_middle(deadline, BACKLOG_MAX)?;
        if let Some(file) = &self.file {
            for part in self.parts() {
                punch_hole(file, part.start..part.end.min(unread));
            }
        }
        Ok(is_behind)
    }

    /// Returns the cuts so far.
    pub fn cuts(&self) -> LogCuts {
        LogCuts {
            bytes: self.parts().iter().map(|part| part.end - part.start).sum(),
            may_hide_panic: self.kept.as_ref().is_some_and(|it| it.may_lack_panic),
            removed: Vec::new(),
        }
    }

    /// Replaces a long log with its kept parts. Later writes to the old file are lost.
    pub fn close(&mut self, deadline: Instant) -> io::Result<LogCuts> {
        if self.extend_middle(deadline, BACKLOG_MAX)? {
            let no_backlog = 0;
            self.extend_middle(deadline, no_backlog)?;
        }

        let removed = self.parts();
        if let Some(file) = &self.file
            && !removed.is_empty()
        {
            let copy = self.path.with_added_extension("cut");
            let written = write_without(file, &removed, &copy);
            written
                .and_then(|()| fs::rename(&copy, &self.path))
                .inspect_err(|_| drop(fs::remove_file(&copy)))?;
        }
        Ok(LogCuts {
            removed,
            ..self.cuts()
        })
    }

    /// Returns the parts of the middle that are not kept, in order.
    fn parts(&self) -> Vec<Range<u64>> {
        let mut parts = Vec::new();
        let mut from = self.middle.start;
        for kept in self.kept.iter().flat_map(KeptBlocks::ranges) {
            parts.push(from..kept.start);
            from = kept.end;
        }
        parts.push(from..self.middle.end);
        parts.retain(|part| !part.is_empty());
        parts
    }

    /// Extends the middle towards the tail. Skips ahead if that is more than `backlog_max` bytes
    /// away. Returns whether the deadline has come first.
    fn extend_middle(&mut self, deadline: Instant, backlog_max: u64) -> io::Result<bool> {
        let Some(tail_start) = self.open_if_long()? else {
            return Ok(false);
        };
        let Some(file) = &self.file else {
            return Ok(false);
        };

        if self.kept.is_none() || tail_start.saturating_sub(self.middle.end) > backlog_max {
            self.middle.end = self.middle.end.max(next_line_start(file, tail_start)?);
            self.kept.iter_mut().for_each(|it| it.may_lack_panic = true);
        }
        while self.middle.end < tail_start {
            if Instant::now() >= deadline {
                return Ok(true);
            }
            let Some(block) = read_block(file, self.middle.end..u64::MAX)? else {
                break;
            };
            self.middle.end = block.range.end;
            self.kept.iter_mut().for_each(|it| it.look_at(&block));
        }
        Ok(false)
    }

    /// Opens the log if it is too long, and returns the offset at which the search for the start of
    /// its tail begins. Starts again if the log was replaced or truncated.
    fn open_if_long(&mut self) -> io::Result<Option<u64>> {
        let about = fs::metadata(&self.path).ok();
        let length = about.as_ref().map_or(0, Metadata::len);
        if let Some(file) = &self.file
            && (length < self.middle.end || !is_same_file(&file.metadata()?, about.as_ref()))
        {
            self.file = None;
            self.middle = 0..0;
            self.kept.iter_mut().for_each(KeptBlocks::clear);
        }

        // The head and the middle each end up to a block beyond their offset.
        if length <= HEAD_BYTES + TAIL_BYTES + 4 * BLOCK_BYTES {
            return Ok(None);
        }
        if self.file.is_none() {
            let file = File::options().read(true).write(true).open(&self.path)?;
            let head_end = next_line_start(&file, HEAD_BYTES)?;
            self.middle = head_end..head_end;
            self.file = Some(file);
        }
        Ok(Some(length - TAIL_BYTES - 2 * BLOCK_BYTES))
    }
}

/// Cuts a log to which no program writes at the moment. A log that cannot be cut stays as it is.
pub fn shorten(path: &Path) {
    let _ = LogCutter::new(path).close(Instant::now());
}

/// Returns the start of a line about a block after this offset.
fn next_line_start(file: &File, offset: u64) -> io::Result<u64> {
    let block = read_block(file, offset..u64::MAX)?;
    Ok(block.map_or(offset, |block| block.range.end))
}

fn marker(cut: &Range<u64>) -> String {
    format!("-- tribunal cut {} bytes here --\n", cut.end - cut.start)
}

fn write_without(mut file: &File, cuts: &[Range<u64>], path: &Path) -> io::Result<()> {
    let length = file.metadata()?.len();
    let mut copy = File::create(path)?;
    copy.set_permissions(file.metadata()?.permissions())?;

    let mut from = file.seek(SeekFrom::Start(0))?;
    for cut in cuts {
        io::copy(&mut file.take(cut.start - from), &mut copy)?;
        copy.write_all(marker(cut).as_bytes())?;
        from = file.seek(SeekFrom::Start(cut.end))?;
    }
    io::copy(&mut file.take(length.saturating_sub(from)), &mut copy).map(drop)
}

#[cfg(unix)]
fn is_same_file(one: &Metadata, other: Option<&Metadata>) -> bool {
    use std::os::unix::fs::MetadataExt;

    other.is_some_and(|other| one.ino() == other.ino())
}

#[cfg(not(unix))]
fn is_same_file(_: &Metadata, other: Option<&Metadata>) -> bool {
    other.is_some()
}

/// Frees a part of a file. If the file system has no holes, the space stays in use until the log is
/// closed.
#[cfg(target_os = "linux")]
fn punch_hole(file: &File, part: Range<u64>) {
    use std::os::fd::AsRawFd;

    if !part.is_empty() {
        let mode = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        let (start, length) = (part.start as i64, (part.end - part.start) as i64);
        // SAFETY: the call takes only numbers.
        unsafe { libc::fallocate(file.as_raw_fd(), mode, start, length) };
    }
}

#[cfg(not(target_os = "linux"))]
fn punch_hole(_: &File, _: Range<u64>) {}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::unix::fs::{FileExt, MetadataExt};
    use std::time::Duration;

    use super::*;
    use crate::readiness::START_MARKER;

    const PANIC: &str = "thread 'main' panicked at a.rs:1:1:\n";

    /// Creates a log with each text at its MiB. Between the texts are holes, which save time.
    fn create_log(texts: &[(u64, &str)]) -> tempfile::NamedTempFile {
        let log = tempfile::NamedTempFile::new().unwrap();
        let filler = "x\n".repeat(BLOCK_BYTES as usize);
        for (mebibytes, text) in texts {
            let text = format!("{filler}{text}{filler}");
            let file = log.as_file();
            file.write_all_at(text.as_bytes(), mebibytes << 20).unwrap();
        }
        log
    }

    fn later() -> Instant {
        Instant::now() + Duration::from_secs(600)
    }

    #[test]
    fn a_node_keeps_its_start_its_end_its_panics_and_what_its_probes_need() {
        let restart = format!("{START_MARKER}\n");
        let log = create_log(&[
            (0, "first\n"),
            (8, ""),
            (10, "leads 1\n"),
            (11, PANIC),
            (12, "chatter\n"),
            (13, &restart),
            (14, "leads 2\n"),
            (15, ""),
            (46, "last\n"),
        ]);
        let used_before = log.as_file().metadata().unwrap().blocks();
        let mut cutter = LogCutter::for_node(log.path(), vec![Pattern::new("^leads").unwrap()]);
        let has = |text: &str| memchr::memmem::find(&fs::read(&log).unwrap(), text.as_bytes());

        let unread = 11 << 20;
        assert!(!cutter.cut(unread, later()).unwrap());
        assert!(log.as_file().metadata().unwrap().blocks() < used_before);
        let last = has("last").unwrap() as u64;
        assert!(has("chatter").is_some());

        // The tail has moved on.
        log.as_file().write_all_at(b"\n", 48 << 20).unwrap();
        let cuts = cutter.close(later()).unwrap();
        assert!(!cuts.may_hide_panic);
        assert_eq!(has("last").unwrap() as u64, cuts.moved_offset(last));
        for text in ["first", PANIC, START_MARKER, "leads 2", "tribunal cut"] {
            assert!(has(text).is_some(), "{text}");
        }
        assert_eq!((has("leads 1"), has("chatter")), (None, None));
    }

    #[test]
    fn a_part_that_is_cut_unread_may_hide_a_panic() {
        let log = create_log(&[(8, ""), (10, PANIC), (20, ""), (52, "")]);
        let cuts = LogCutter::for_node(log.path(), Vec::new()).close(Instant::now());

        assert!(cuts.unwrap().may_hide_panic);
        assert!(fs::metadata(&log).unwrap().len() < 41 << 20);
    }
}
