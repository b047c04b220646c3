//! Notes how the logs of a node grow, so that a report knows when each line was written.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

use tribunal_adapter::{NodePlan, System, log_files, log_index};
use tribunal_terminal::units::unix_ms;

/// The interval between polls, and so the largest error in the time of a line.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The interval between searches for new logs. Matching a pattern reads a folder, which takes much
/// longer than asking for a size.
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);

/// Writes the sizes of one node's logs, with their times, to the node's log index.
pub struct LogIndexer {
    folder: PathBuf,
    /// The paths and patterns from the manifest's key `logs`.
    entries: Vec<PathBuf>,
    next_search: Instant,
    /// The known logs, by their paths below `folder`.
    logs: BTreeMap<PathBuf, SeenLog>,
}

/// The state of a log at the last poll.
#[derive(Default)]
struct SeenLog {
    inode: u64,
    bytes: u64,
    unix_ms: u64,
}

impl LogIndexer {
    pub fn new(system: &dyn System, plan: &NodePlan) -> LogIndexer {
        // `manners` says how the node's process is run, including which logs it writes.
        let entries = system.manners(plan).logs.into_iter();
        // The file `log` has the node's standard output and standard error, and is always followed.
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

        // Ignore a failed write. Without the index, a report uses the times in the lines, and a
        // full disk shows up elsewhere.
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
    /// Records the file's current state, and returns the sizes to add to the index. A 0 comes first
    /// if the file was replaced or truncated.
    fn update(&mut self, about: &Metadata) -> Vec<u64> {
        let mut sizes = Vec::new();
        // A smaller file or a new inode means that the log was rotated.
        if self.bytes > 0 && (about.ino() != self.inode || about.len() < self.bytes) {
            self.bytes = 0;
            sizes.push(0);
        }
        if about.len() > self.bytes {
            sizes.push(about.len());
        }

        // Use the modification time, which is right even if this poll is late. Clamp it, because
        // the index must stay sorted.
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
