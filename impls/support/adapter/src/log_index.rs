//! The sizes of a node's logs over time. They give each log line a time, whatever the log's format.
//!
//! The index is a text file in the node's folder. Each of its lines says that a log had a size at a
//! time, in milliseconds since 1970: `1797754333123 4096 data/server.log`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};

use crate::log_tail::lossy_lines;

/// The name of the index in the folder of a node.
pub const FILE: &str = "log-times";

/// The growth of one log since it was last truncated or replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogGrowth(Vec<LogSize>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LogSize {
    unix_ms: u64,
    bytes: u64,
}

/// Returns a line of the index. `log` is relative to the folder of the node.
pub fn entry(unix_ms: u64, bytes: u64, log: &Path) -> String {
    format!("{unix_ms} {bytes} {}\n", log.display())
}

/// Reads the index in the folder of a node. Empty if there is none.
pub fn read(folder: &Path) -> BTreeMap<PathBuf, LogGrowth> {
    let mut logs: BTreeMap<PathBuf, LogGrowth> = BTreeMap::new();
    let Ok(file) = File::open(folder.join(FILE)) else {
        return logs;
    };

    for line in lossy_lines(file).map_while(Result::ok) {
        let Some((size, log)) = parse_entry(&line) else {
            continue;
        };
        let LogGrowth(sizes) = logs.entry(log.to_owned()).or_default();
        // A log that shrank was truncated or replaced, so its earlier sizes no longer apply.
        if sizes.last().is_some_and(|last| size.bytes < last.bytes) {
            sizes.clear();
        }
        sizes.push(size);
    }
    logs
}

/// Changes the sizes of one log in the index of a node, after parts of that log were removed.
pub fn move_sizes(folder: &Path, log: &Path, moved: impl Fn(u64) -> u64) -> io::Result<()> {
    let path = folder.join(FILE);
    let mut index = String::new();
    for line in lossy_lines(File::open(&path)?) {
        let line = line?;
        match parse_entry(&line) {
            Some((size, name)) if name == log => {
                index += &entry(size.unix_ms, moved(size.bytes), log);
            }
            _ => index += &(line + "\n"),
        }
    }
    fs::write(path, index)
}

fn parse_entry(line: &str) -> Option<(LogSize, &Path)> {
    let mut words = line.splitn(3, ' ');
    let size = LogSize {
        unix_ms: words.next()?.parse().ok()?,
        bytes: words.next()?.parse().ok()?,
    };

    // Accept only paths below the node's folder. A run's folder may come from anywhere, and its
    // HTML report must not show other files of this host.
    let log = Path::new(words.next()?);
    let is_name = |part| matches!(part, Component::Normal(_));
    log.components().all(is_name).then_some((size, log))
}

impl LogGrowth {
    /// The time by which the log had reached this size. `None` if it was never seen to reach it.
    pub fn time_of(&self, bytes: u64) -> Option<u64> {
        let place = self.0.partition_point(|size| size.bytes < bytes);
        self.0.get(place).map(|size| size.unix_ms)
    }

    /// The range of bytes that was written during this time.
    pub fn bytes_during(&self, unix_ms: Range<u64>) -> Range<u64> {
        self.size_before(unix_ms.start)..self.size_before(unix_ms.end)
    }

    fn size_before(&self, unix_ms: u64) -> u64 {
        let count = self.0.partition_point(|size| size.unix_ms < unix_ms);
        self.0[..count].last().map_or(0, |size| size.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_has_the_time_of_its_write_since_the_last_truncation() {
        let folder = tempfile::tempdir().unwrap();
        let index = "5 900 log\n10 0 log\n20 7 log\n25 3 a b.log\n30 12 log\n\
                     31 9 ../other\n32 9 /other\n33 1";
        std::fs::write(folder.path().join(FILE), index).unwrap();

        let logs = read(folder.path());
        let names = Vec::from_iter(logs.keys().flat_map(|log| log.to_str()));
        assert_eq!(names, ["a b.log", "log"]);

        let log = &logs[Path::new("log")];
        let times = [7, 8, 13].map(|bytes| log.time_of(bytes));
        assert_eq!(times, [Some(20), Some(30), None]);
        assert_eq!(log.bytes_during(21..31), 7..12);
    }
}
