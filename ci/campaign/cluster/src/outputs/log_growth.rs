//! Notes how the logs of a node grow, so that a report knows when each line was written.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

use tribunal_adapter::{NodePlan, System, log_files, log_index};
use tribunal_terminal::units::unix_ms;

/// The time of a line is late by this much at most.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Matching a pattern reads a folder, which takes much longer than asking for a size.
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);

pub struct LogIndexer {
    folder: PathBuf,
    /// The paths and patterns from `logs`.
    entries: Vec<PathBuf>,
    next_search: Instant,
    /// By their paths below the folder.
    logs: BTreeMap<PathBuf, SeenLog>,
}

/// A log at the last look.
#[derive(Default)]
struct SeenLog {
    inode: u64,
    bytes: u64,
    unix_ms: u64,
}

impl LogIndexer {
    pub fn new(system: &dyn System, plan: &NodePlan) -> LogIndexer {
        let entries = system.manners(plan).logs.into_iter();
        LogIndexer {
            folder: plan.data.with_file_name(""),
            entries: entries.map(|it| plan.data.with_file_name(it)).collect(),
            next_search: Instant::now(),
            logs: BTreeMap::from([("log".into(), SeenLog::default())]),
        }
    }

    pub fn poll(&mut self) {
        if Instant::now() >= self.next_search {
            self.find_new_logs();
            self.next_search = Instant::now() + SEARCH_INTERVAL;
        }

        let mut lines = String::new();
        for (log, seen) in &mut self.logs {
            let Ok(about) = self.folder.join(log).metadata() else {
                continue;
            };
            for bytes in seen.update(&about) {
                lines += &log_index::entry(seen.unix_ms, bytes, log);
            }
        }
        if lines.is_empty() {
            return;
        }

        // Without the index, a report uses the times in the lines. A full disk shows elsewhere.
        let path = self.folder.join(log_index::FILE);
        let index = File::options().create(true).append(true).open(path);
        let _ = index.and_then(|mut index| index.write_all(lines.as_bytes()));
    }

    fn find_new_logs(&mut self) {
        for file in self.entries.iter().flat_map(|it| log_files::matching(it)) {
            if let Ok(log) = file.strip_prefix(&self.folder) {
                self.logs.entry(log.to_owned()).or_default();
            }
        }
    }
}

impl SeenLog {
    /// Returns the sizes for the index. 0 comes first if the file is a new one.
    fn update(&mut self, about: &Metadata) -> Vec<u64> {
        let mut sizes = Vec::new();
        if self.bytes > 0 && (about.ino() != self.inode || about.len() < self.bytes) {
            self.bytes = 0;
            sizes.push(0);
        }
        if about.len() > self.bytes {
            sizes.push(about.len());
        }

        // The file's own time is right even if this look is late. The index must stay sorted.
        let modified = about.modified().ok();
        let modified = modified.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let written = modified.map_or(u64::MAX, |at| at.as_millis() as u64);
        *self = SeenLog {
            inode: about.ino(),
            bytes: about.len(),
            unix_ms: written.min(unix_ms()).max(self.unix_ms),
        };
        sizes
    }
}
