//! Reads the logs in the folder of a run, with a time for each line.
//!
//! The time comes from the index that the run has kept, which says how large each log was at which
//! time. A log without one, from another host or an earlier version, has only the times that its
//! lines state.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use tribunal_adapter::log_index::{self, LogGrowth};
use tribunal_adapter::log_times;

/// The most bytes that are read of one node's logs. They take about a tenth of a second.
const BYTES_MAX: u64 = 8 << 20;

/// The number of bytes at the start of a log in which its first time is looked for.
const FIRST_BYTES: u64 = 1 << 14;

/// The most characters that are kept of a line, enough for JSON with a few fields.
const LINE_LENGTH_MAX: usize = 1_000;

/// The file with a node's standard output and standard error.
pub(crate) const OUTPUT: &str = "log";

/// Milliseconds since the history began. The start of the nodes comes before that.
pub type LogTime = i64;

pub struct NodeFolder {
    pub name: String,
    path: PathBuf,
}

#[derive(Default)]
pub struct NodeLog {
    /// The lines that are not blank, in the order of their times.
    pub lines: Vec<LogLine>,
    /// True if the log was too long to read in full.
    pub is_partial: bool,
}

pub struct LogLine {
    pub at_ms: Option<LogTime>,
    pub text: String,
}

/// Lists the nodes of a run by their folders: `nodes/2` is `n2`, and `nodes/db` is `db`.
pub fn node_folders(run: &Path) -> Vec<NodeFolder> {
    let entries = fs::read_dir(run.join("nodes")).into_iter().flatten();
    let mut nodes = Vec::new();
    for entry in entries.flatten().filter(|entry| entry.path().is_dir()) {
        let folder = entry.file_name().to_string_lossy().into_owned();
        let name = match folder.parse::<u8>() {
            Ok(number) => format!("n{number}"),
            Err(_) => folder,
        };
        let path = entry.path();
        nodes.push(NodeFolder { name, path });
    }

    // Sort by length before text, so that `n10` comes after `n9`.
    nodes.sort_by_cached_key(|node| {
        let stem = node.name.trim_end_matches(|it: char| it.is_ascii_digit());
        (stem.to_owned(), node.name.len(), node.name.clone())
    });
    nodes
}

impl NodeFolder {
    /// Returns whether the folder is named after a service, and not numbered.
    pub fn has_name(&self) -> bool {
        self.path.ends_with(&self.name)
    }

    /// Reads the node's logs. Of a huge log, reads only the lines from the `wanted` spans of time,
    /// or its end if there are no such spans or no index. The caller lists the most important span
    /// first, because that one may take the most bytes.
    pub fn read_log(&self, began_unix_ms: u64, wanted: &[Range<LogTime>]) -> NodeLog {
        let mut index = log_index::read(&self.path);
        // Read the node's output even if the index does not list it.
        index.entry(OUTPUT.into()).or_default();
        let bytes_max = BYTES_MAX / index.len() as u64;

        let mut log = NodeLog::default();
        for (name, growth) in &index {
            let file = LogFile {
                path: self.path.join(name),
                growth,
                began_unix_ms,
            };
            // A log may have been rotated away.
            let _ = file.read_into(&mut log, wanted, bytes_max);
        }
        if index.len() > 1 {
            log.lines.sort_by_key(|line| line.at_ms);
        }
        log
    }
}

struct LogFile<'a> {
    path: PathBuf,
    /// The size of the file at each time, from the index.
    growth: &'a LogGrowth,
    began_unix_ms: u64,
}

impl LogFile<'_> {
    /// Appends the file's lines to `log`. Reads at most `bytes_max` bytes for them.
    fn read_into(
        &self,
        log: &mut NodeLog,
        wanted: &[Range<LogTime>],
        bytes_max: u64,
    ) -> io::Result<()> {
        let length = fs::metadata(&self.path)?.len();
        log.is_partial |= length > bytes_max;

        let first = log.lines.len();
        for part in self.choose_parts(length, wanted, bytes_max) {
            let mut end = part.start;
            for line in self.read_part(part)?.split_inclusive(|byte| *byte == b'\n') {
                end += line.len() as u64;
                // Skip a line that the end of the part cuts off. Half of a common line would look
                // like a rare one.
                if end < length && !line.ends_with(b"\n") {
                    break;
                }
                let text = String::from_utf8_lossy(line);
                let text: String = text.trim_end().chars().take(LINE_LENGTH_MAX).collect();
                if !text.is_empty() {
                    let at_ms = self.growth.time_of(end).map(|at| self.since_begin(at));
                    log.lines.push(LogLine { at_ms, text });
                }
            }
        }

        if !self.has_index() {
            self.add_stated_times(&mut log.lines[first..])?;
        }
        Ok(())
    }

    fn has_index(&self) -> bool {
        *self.growth != LogGrowth::default()
    }

    /// Converts a time to a `LogTime`, which is negative before the history began.
    fn since_begin(&self, unix_ms: u64) -> LogTime {
        unix_ms.wrapping_sub(self.began_unix_ms) as LogTime
    }

    /// Returns the ranges of bytes to read, in order and without overlaps.
    fn choose_parts(
        &self,
        length: u64,
        wanted: &[Range<LogTime>],
        bytes_max: u64,
    ) -> Vec<Range<u64>> {
        if length <= bytes_max || wanted.is_empty() || !self.has_index() {
            return Vec::from_iter(Some(length.saturating_sub(bytes_max)..length));
        }

        let mut bytes_left = bytes_max;
        let mut parts = Vec::new();
        for time in wanted {
            let [from, until] =
                [time.start, time.end].map(|ms| self.began_unix_ms.saturating_add_signed(ms));
            let bytes = self.growth.bytes_during(from..until);
            // Each span takes at most half of the remaining bytes, which leaves some for the later
            // spans.
            let taken = bytes.end.saturating_sub(bytes.start).min(bytes_left / 2);
            bytes_left -= taken;
            parts.push(bytes.start..bytes.start + taken);
        }
        merge_ranges(parts)
    }

    fn read_part(&self, part: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        if !part.is_empty() {
            let mut file = File::open(&self.path)?;
            file.seek(SeekFrom::Start(part.start))?;
            file.take(part.end - part.start).read_to_end(&mut bytes)?;
        }
        Ok(bytes)
    }

    /// Gives each line the time that it states. A line without a time gets that of the line before
    /// it.
    fn add_stated_times(&self, lines: &mut [LogLine]) -> io::Result<()> {
        let began = self.began_unix_ms as f64;
        let start = self.read_part(0..FIRST_BYTES.min(fs::metadata(&self.path)?.len()))?;
        let start = String::from_utf8_lossy(&start);
        let first = start
            .lines()
            .find_map(|it| log_times::parse_time(it, began));
        // Infer the log's time zone from its first time, which is close to the start of the run.
        let zone = first.map_or(0.0, |first| log_times::utc_offset(first, began));

        let mut at_ms = None;
        for line in lines {
            let stated = log_times::parse_time(&line.text, began);
            at_ms = stated.map(|at| (at - zone - began) as LogTime).or(at_ms);
            line.at_ms = at_ms;
        }
        Ok(())
    }
}

/// Sorts ranges, and joins those that touch.
pub fn merge_ranges<T: Copy + Ord>(mut ranges: Vec<Range<T>>) -> Vec<Range<T>> {
    ranges.sort_by_key(|range| range.start);
    let mut merged: Vec<Range<T>> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => merged.push(range),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::write_log;

    #[test]
    fn only_the_wanted_seconds_of_a_huge_log_are_read() {
        let run = tempfile::tempdir().unwrap();
        let flood = "x".repeat(BYTES_MAX as usize);
        write_log(
            run.path(),
            "db",
            &[(5, "up"), (1_500, "oops"), (9_000, &flood)],
        );

        let log = node_folders(run.path())[0].read_log(0, &[1_000..2_000, 0..1]);
        let lines = Vec::from_iter(log.lines.iter().map(|it| (it.at_ms, &*it.text)));
        assert_eq!((lines, log.is_partial), (vec![(Some(1_500), "oops")], true));
    }

    #[test]
    fn without_an_index_a_line_has_its_own_time_or_that_of_the_one_before() {
        let run = tempfile::tempdir().unwrap();
        let folder = run.path().join("nodes/2");
        fs::create_dir_all(&folder).unwrap();
        let text = "up\n1970/01/01 01:00:02 panic\n  frame\n1970/01/01 01:00:03 later\n";
        fs::write(folder.join(OUTPUT), text).unwrap();

        let node = &node_folders(run.path())[0];
        let times = Vec::from_iter(node.read_log(0, &[]).lines.iter().map(|it| it.at_ms));
        assert_eq!(node.name, "n2");
        assert_eq!(times, [None, Some(2_000), Some(2_000), Some(3_000)]);
    }
}
